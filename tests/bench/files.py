"""Part `files`: what `files get` fetches for one small file, and the speed and memory of `bank serve`. Needs no test
environment."""

import filecmp
import os
import random
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from functools import partial
from itertools import product
from pathlib import Path
from shlex import quote

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.format.index import Geometry
from cinderbank.nbd.server import MAX_CLIENTS, nbd_uri
from cinderbank.stores.s3.signed_http import S3Credentials, S3Location
from cinderbank.stores.s3.store import S3Store
from tests.bench import file_systems, names, shell
from tests.bench.bench import Bench
from tests.bench.cost import Watch
from tests.bench.disk_tools import CINDERBANK, Own
from tests.bench.local_store import LocalStore, local_store
from tests.bench.measurement import Measurement
from tests.bench.own_transfer import SITE
from tests.bench.wire import wire
from tests.environment import debian_tree
from tests.environment.debian_tree import Tree
from tests.environment.paths import CLONE
from tests.environment.s3 import BUCKET
from tests.fixtures.backed_up import back_up_image

MIB, GIB = 1 << 20, 1 << 30
SMALL_FILE = "usr/lib/os-release"
NOISE_BYTES, QUICK_NOISE_BYTES = 256 * MIB, 16 * MIB
SERVED_BYTES, QUICK_SERVED_BYTES = 2 * GIB, 256 * MIB
PATCHED_DAYS, PATCH_BYTES = 3, 4096
READS_OF_CLIENT = 96
READ_BYTES = (4096, 64 << 10, 2 * MIB)


def run(bench: Bench, _stage: object) -> None:
    tree = debian_tree.ensure()
    bench.versions["guestfish"] = tree.run("guestfish", "--version").split()[-1]
    bench.versions["nbdcopy"] = tree.run("nbdcopy", "--version").split()[1]
    # The programs of the tree see this folder, and not that of the store.
    with tempfile.TemporaryDirectory(prefix="cinderbank-bench-") as folder:
        with local_store() as store:
            _small_files(bench, tree, store, Path(folder))
        for case in names.SERVED_CASES:
            with local_store() as store:
                _served(bench, tree, store, Path(folder), case)


def _as_user(tree: Tree, store: LocalStore) -> dict[str, str]:
    """Without the settings for memory that the operator gives its Jobs."""
    return {**store.keys, "PYTHONPATH": str(CLONE / "operator"), "PATH": tree.path}


def _small_files(bench: Bench, tree: Tree, store: LocalStore, folder: Path) -> None:
    """Once, whatever `rounds` says: counts hardly vary."""
    source, disk, is_quick = folder / "source", folder / "disk", bench.options.quick
    file_systems.fill(tree, source, QUICK_NOISE_BYTES if is_quick else NOISE_BYTES)
    for kind, size_gib in product(names.FILE_SYSTEMS, names.FILE_SYSTEMS_GIB[: 1 if is_quick else None]):
        prefix = f"{kind}-{size_gib}"
        file_systems.make(tree, kind, source, disk, size_gib * GIB)
        location = S3Location(store.endpoint, BUCKET, prefix)
        with closing(S3Store(location, S3Credentials(*store.keys.values()))) as direct:
            backup_id = back_up_image(StoredBank(direct, SITE), disk)
        disk.unlink()
        about = Measurement(names.SMALL_FILE, names.OWN, names.file_system_case(kind, size_gib), size_gib=size_gib)
        stored_bytes, found = sum(store.sizes(f"{prefix}/").values()), folder / prefix
        with wire(store.port) as seen:
            bank = folder / "bank.yaml"
            bank.write_text(f"{{endpoint: '{seen.endpoint}', bucket: {BUCKET}, prefix: {prefix}, site: {SITE}}}")
            words = (
                f"{CINDERBANK} files get {backup_id} /{SMALL_FILE} --bank {quote(str(bank))} --to {quote(str(found))}"
            )
            if shell.measured(bench, about, words, _as_user(tree, store), folder):
                fetched = {names.FETCHED_BYTES: seen.answered_bytes, names.REQUESTS: len(seen.take())}
                bench.count({**fetched, names.STORED_BYTES: stored_bytes})
                bench.confirm(partial(_require_equal, source / SMALL_FILE, found / Path(SMALL_FILE).name))


def _require_equal(expected: Path, found: Path) -> None:
    if not filecmp.cmp(expected, found, shallow=False):
        raise ValueError(f"{found.name} has other bytes than were backed up")


def _served(bench: Bench, tree: Tree, store: LocalStore, folder: Path, case: str) -> None:
    disk, socket, environment = folder / "disk", folder / "disk.sock", _as_user(tree, store)
    size_bytes, uri = QUICK_SERVED_BYTES if bench.options.quick else SERVED_BYTES, quote(nbd_uri(socket))
    own = _backed_up(store, disk, size_bytes, case)
    about = Measurement(names.READ_ALL, names.SERVED, case, size_gib=size_bytes / GIB)

    def served(about: Measurement, client: str) -> bool:
        """The time is from the server's start to its end. Memory and CPU are the server's alone."""
        pids: set[int] = set()
        watch = Watch(lambda look: look.pid in pids, lambda: [*map(str, pids)])

        def act() -> None:
            with _serving(own, socket, environment) as pid:
                pids.add(pid)
                shell.run(client, environment, folder)
                watch.look()

        return bench.measure(about, act, watch)

    # First, so that both tools find the store's files in the page cache.
    with _serving(own, socket, environment):
        shell.run(f"nbdcopy {uri} - | cmp - {quote(str(disk))}", environment, folder)
    disk.unlink()
    for turn in range(bench.options.rounds):
        for tool in (names.EXPORTED, names.SERVED)[:: -1 if turn % 2 else 1]:
            if tool == names.SERVED:
                served(replace(about, round=turn), f"nbdcopy {uri} null:")
            else:
                words = f"{CINDERBANK} bank export {own.last_backup} - >/dev/null"
                shell.measured(bench, replace(about, tool=tool, round=turn), words, environment, folder)
    served(replace(about, action=names.RANDOM_READS), _random_reads(tree, uri, size_bytes))
    bench.calibrate()


def _backed_up(store: LocalStore, disk: Path, size_bytes: int, case: str) -> Own:
    """Random data, by our Job. Raises ValueError if the case is to have patches, and most chunks have none."""
    chance, geometry, has_patches = random.Random(0), Geometry(size_bytes), case == names.WITH_PATCHES
    own = Own(store, disk, store, names.OWN_ENCRYPTED if has_patches else names.OWN)
    with disk.open("wb", buffering=0) as file:
        for _ in range(size_bytes // MIB):
            file.write(os.urandom(MIB))
        for day in range(1 + PATCHED_DAYS * has_patches):
            for offset in range(0, size_bytes if day else 0, geometry.chunk_bytes):
                file.seek(offset + chance.randrange(0, geometry.chunk_bytes, PATCH_BYTES))
                file.write(os.urandom(PATCH_BYTES))
            own.run(own.backup())
            own.backed_up()
    if has_patches and 2 * (patched := own.patched_chunks()) < geometry.chunk_count:
        raise ValueError(f"only {patched} of {geometry.chunk_count} chunks have patches")
    return own


@contextmanager
def _serving(own: Own, socket: Path, environment: dict[str, str]) -> Iterator[int]:
    """Yields the pid of a server that is ready. Raises SubprocessError unless it ends well."""
    words = f"{CINDERBANK} bank serve {own.last_backup} --socket {quote(str(socket))} >&2"
    with shell.command(words, environment, own.folder) as server:
        assert server.stderr is not None
        said = b""
        while not (line := server.stderr.readline()).startswith(b"nbd+unix:"):
            if not line:
                raise subprocess.SubprocessError(f"the server has ended: {said.decode(errors='replace')[-400:]}")
            said += line
        yield server.pid
        os.kill(server.pid, signal.SIGTERM)
        shell.finish(server)


def _random_reads(tree: Tree, uri: str, size_bytes: int) -> str:
    """A command that starts the clients at once, and fails if a read does."""
    chance, clients = random.Random(0), []
    for _ in range(MAX_CLIENTS):
        lengths = chance.choices(READ_BYTES, k=READS_OF_CLIENT)
        reads = " ".join(f"-c 'read -q {chance.randrange(0, size_bytes - each, 512)} {each}'" for each in lengths)
        clients.append(f"{quote(str(tree.bin / 'inside'))} qemu-io -r -f raw {reads} {uri} & pids+=($!);")
    return " ".join([*clients, 'for pid in "${pids[@]}"; do wait $pid || exit; done'])
