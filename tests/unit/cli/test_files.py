"""Tests what `cinderbank files` does before libguestfs starts. tests/contract/files has the rest."""

import re
import shutil
import uuid
from contextlib import suppress
from datetime import UTC, datetime, timedelta

import psutil
import pytest

from cinderbank import cli
from cinderbank.file_restore import filesystems
from tests.fakes.backups import bank_on
from tests.fixtures.backed_up import back_up_image


@pytest.fixture
def files(s3, tmp_path, monkeypatch, capsys):
    """Runs `files` with a guestfish that cannot start. Returns stderr."""
    (program := tmp_path / "guestfish").write_text('#!/bin/sh\necho "no kernel $AWS_SECRET_ACCESS_KEY." >&2; exit 1\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))

    def run(*words, code=65):
        assert cli.main(["files", *words]) == code
        assert not [key for key in s3.store.objects if "/intents/" in key]
        return capsys.readouterr().err

    return run


@pytest.fixture
def made(s3, tmp_path):
    (image := tmp_path / "image").write_bytes(b"data")
    now = datetime.now(UTC)

    def make(name, pvc="", hours=0, **more):
        tags = dict(zip(("cinderbank.io/pvc-namespace", "cinderbank.io/pvc-name"), pvc.split("/"), strict=False))
        about = {
            "volume_id": str(uuid.uuid5(uuid.NAMESPACE_DNS, name)),
            "volume_name": name,
            "tags": tags if pvc else {},
        }
        return back_up_image(bank_on(s3.store), image, snapshot_at=now - timedelta(hours=hours), **about, **more)

    return make


def test_the_backup_is_chosen_as_for_a_restore(files, made):
    old, new, other = made("db", "shop/data", 5), made("db", "shop/data"), made("pvc-1", "blog/uploads")
    for words, backup_id in (
        (["db"], new),
        (["db", "--as-of", "2 hours ago"], old),
        ([old], old),
        ([str(uuid.uuid5(uuid.NAMESPACE_DNS, "db")).upper()], new),
        (["--pvc", "data", "/etc", "--as-of", "2h"], old),
        (["claim/blog/uploads"], other),
        (["uploads"], other),
    ):
        assert f"Backup {backup_id} of" in files("list", *words)
    assert re.search(r"BackupNotFound.* (claim|pvc)/none", files("list", "--pvc", "none"))
    said = files("list", "none", "--as-of", "1h")
    assert "none: no backup matches" in said and not re.search("spec|VolumeRestore|asOf|selector", said)
    made("pvc-2", "blog/data")
    assert "specify blog/data or shop/data" in files("list", "--pvc", "data", code=64)
    assert "is a specific backup" in files("list", old, "--as-of", "2h", code=64)
    assert "needs a cluster" in files("list", "backup/db", code=64)


SLEEP = shutil.which("sleep")
HANGS = f"{SLEEP} 600 & echo $! >> ${{0%/*}}/pids; wait"
GUESTFISH = """#!/bin/sh
echo $$ >> ${0%%/*}/pids
while read -r command word rest; do
  case $command/$LIBGUESTFS_BACKEND_SETTINGS in
    echo/*) echo "$word";;
    exit/*) exit;;
    -run/force_tcg) %s;;
    -run/*) %s;;
  esac
done
"""


@pytest.mark.parametrize(
    ("with_kvm", "without_kvm", "said"),
    [
        (HANGS, ":", "FileSystemUnknown"),  # it has started, and shows no disk
        ("echo KVM: entry failed >&2; exit 1", ":", "FileSystemUnknown"),
        (HANGS, HANGS, "machine did not answer"),
    ],
    ids=["hangs", "crashes", "hangs twice"],
)
def test_a_machine_that_does_not_start_is_tried_without_kvm(
    files, made, tmp_path, monkeypatch, with_kvm, without_kvm, said
):
    made("db")
    (tmp_path / "guestfish").write_text(GUESTFISH % (without_kvm, with_kvm))
    monkeypatch.delenv("LIBGUESTFS_BACKEND_SETTINGS", raising=False)
    monkeypatch.setattr(filesystems, "KVM_DEVICE", str(tmp_path))
    monkeypatch.setattr(filesystems, "KVM_START_SECONDS", 1)
    if without_kvm == HANGS:
        monkeypatch.setattr(filesystems, "EMULATED_START_SECONDS", 1)
    assert said in files("list", "db")
    for pid in (tmp_path / "pids").read_text().split():
        with suppress(psutil.NoSuchProcess):
            while psutil.Process(int(pid)).status() != psutil.STATUS_ZOMBIE:
                psutil.wait_procs([psutil.Process(int(pid))], timeout=0.05)


def test_without_guestfish_it_says_what_to_install(files, made, tmp_path):
    made("db")
    assert "libguestfs cannot start: no kernel .." in files("get", "db", "/a")
    (tmp_path / "guestfish").unlink()
    assert "apt-get install guestfish" in files("get", "db", "/a", code=64)


def test_a_luks_container_is_refused_at_once(files, made):
    made("db", content_format="luks")
    assert "FileSystemEncrypted" in files("list", "db")


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ([], "name a volume"),
        (["db"], "name the files"),
        (["db", "/etc/bank.yaml"], "never overwritten"),
        (["db", "/a", "--tar", "bank.yaml"], "never overwritten"),
        (["db", "/a", "--tar", "no/a.tar"], "does not exist"),
        (["db", "/a", "--to", "bank.yaml"], "not a directory"),
        (["db", "/a", "/b", "--to", "-"], "for one file"),
        (["db", "/a", "/b", "--to", "/dev/stdout"], "for one file"),
    ],
)
def test_a_wrong_target_is_refused_before_anything_starts(files, s3, words, said):
    assert said in files("get", *words, code=64)
    assert s3.requests == []
