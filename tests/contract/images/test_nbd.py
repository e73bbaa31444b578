"""Real clients read backups from `cinderbank bank serve`. The tests with nbdcopy need the Debian tree, and run nightly."""

import hashlib
import json
import os
import random
import re
import socket
import subprocess
import sys
import tempfile
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from cinderbank.bank import layout
from cinderbank.bank.data.reader import BackupReader
from cinderbank.nbd.server import MAX_CLIENTS, nbd_uri, serve_backup
from tests.environment import debian_tree
from tests.fakes.backups import SITE, bank_on
from tests.fakes.object_store import MemoryStore
from tests.fakes.s3_server import CREDENTIALS, serving
from tests.fixtures.backed_up import back_up_image
from tests.fixtures.operator_process import ROOT
from tests.fixtures.required import missing
from tests.unit.bank.data.test_round_trip import read_all
from tests.unit.bank.test_golden_banks import GOLDEN, Golden

BANKS = sorted(
    str(each.parent.relative_to(GOLDEN)) for each in GOLDEN.glob("*/*/expected.json") if (each.parent / "bank").is_dir()
)
CLIENTS = ["qemu-img", pytest.param("nbdcopy", marks=pytest.mark.nightly)]
MIB = 1 << 20


@pytest.fixture
def folder():
    """With a short path, for sockets."""
    with tempfile.TemporaryDirectory() as path:
        yield Path(path)


def run(*words):
    try:
        return subprocess.run(list(map(str, words)), capture_output=True, text=True, timeout=300)
    except FileNotFoundError:
        missing(f"{words[0]} is not installed: python3 -m tests.environment up")


def is_identical(client, uri, original):
    if client == "qemu-img":
        return run("qemu-img", "compare", "-f", "raw", "-F", "raw", uri, original).returncode == 0
    copy = original.with_name("copy")
    return (
        run(debian_tree.ensure().bin / "nbdcopy", uri, copy).returncode == 0
        and run("cmp", copy, original).returncode == 0
    )


@pytest.mark.parametrize("client", CLIENTS)
@pytest.mark.parametrize("name", BANKS)
def test_the_backups_of_every_release_are_identical(name, client, folder):
    golden = Golden(name)
    bank = golden.bank(read_only=True)
    assert golden.backups
    for (site, backup_id), sha512 in golden.backups.items():
        (folder / "original").write_bytes(content := read_all(golden.store, bank.keys, site=site, backup_id=backup_id))
        assert hashlib.sha512(content).hexdigest() == sha512
        with serve_backup(bank, BackupReader.open(golden.store, site, backup_id, bank.keys), folder / "s", print):
            assert is_identical(client, nbd_uri(folder / "s"), folder / "original")


def test_one_client_too_many_is_refused_with_the_reason(folder, caplog):
    golden, greetings = Golden(BANKS[0]), []
    bank, (site, backup_id) = golden.bank(read_only=True), next(iter(golden.backups))
    reader = BackupReader.open(golden.store, site, backup_id, bank.keys)
    with serve_backup(bank, reader, folder / "s", print), ExitStack() as clients:
        for _ in range(MAX_CLIENTS + 1):
            client = clients.enter_context(socket.socket(socket.AF_UNIX))
            client.connect(str(folder / "s"))
            greetings.append(client.recv(8, socket.MSG_WAITALL))
    assert greetings == [b"NBDMAGIC"] * MAX_CLIENTS + [b""]
    assert re.search(rf"WARNING.* {MAX_CLIENTS} .*connections", caplog.text)


@contextmanager
def command(server, folder, *words, code=0):
    """Yields the URI."""
    (folder / "bank.yaml").write_text(server.bank_file)
    keys = {"AWS_ACCESS_KEY_ID": CREDENTIALS.access_key, "AWS_SECRET_ACCESS_KEY": CREDENTIALS.secret_key}
    argv = [sys.executable, "-m", "cinderbank", "bank", "serve", *words, "--bank", "bank.yaml", "--socket", "a b"]
    environment = {**os.environ, **keys, "PYTHONPATH": str(ROOT / "operator")}
    with subprocess.Popen(argv, cwd=folder, env=environment, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process.stdout.readline().strip()
        finally:
            process.terminate()
    assert process.returncode == code
    assert not (folder / "a b").exists() and not [key for key in server.store.objects if "/intents/" in key]


@pytest.mark.parametrize("client", CLIENTS)
def test_the_command_serves_a_sparse_volume_and_reports_a_loss(client, folder):
    rng, image, store = random.Random(1), folder / "original", MemoryStore()
    written = [(0, 9 * MIB), (20 * MIB + 65_536, 65_536), (63 * MIB, MIB)]
    with image.open("wb") as file:
        for offset, length in written:
            file.seek(offset)
            file.write(rng.randbytes(length))
    backup_id = back_up_image(bank_on(store), image)
    with serving(store) as server:
        with command(server, folder, "db") as uri:
            assert is_identical(client, uri, image)
            extents = json.loads(run("qemu-img", "map", "--output=json", "-f", "raw", uri).stdout)
            assert [(each["start"], each["length"]) for each in extents if each["data"]] == written
            assert run("qemu-io", "-f", "raw", "-c", "write 0 512", uri).returncode == 1
        del store.objects[layout.chunk(SITE, backup_id, 1, 5)]
        with open(image, "r+b") as file:  # as a server would show it that sends zeros for a loss
            file.seek(20 * MIB)
            file.write(bytes(MIB))
        with command(server, folder, backup_id, code=1) as uri:
            assert not is_identical(client, uri, image)
