"""`cinderbank backup` and `restore` with a bank file, on the real clouds, without an API server or an operator.

The proxy in front of the S3 server holds back a request, so that each signal comes at an exact point.
"""

import json
import os
import re
import shlex
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from cinderbank.cli.backends.local import MAX_PARALLEL_RUNS
from tests.environment import s3
from tests.fixtures.bank_shell import BankShell
from tests.fixtures.bucket import Bucket
from tests.fixtures.cloud import Content, until
from tests.fixtures.docs import blocks, shell
from tests.fixtures.gate import LIMIT_SECONDS, Gate, Hold
from tests.fixtures.operator_process import ROOT
from tests.fixtures.site import RealSites


class LocalShell:
    """A folder with a bank file, and a volume at site A. `name` is that of the volume and of the bank."""

    def __init__(self, folder: Path, stage: RealSites, gate: Gate) -> None:
        self.folder, self.gate = folder, gate
        self.a, self.b = stage.site("a"), stage.site("b")
        self.name = f"shell-{os.urandom(3).hex()}"
        self.bucket = Bucket(stage.environment)
        self.bank_file = BankShell(folder, stage.environment, self.name, "site-a", endpoint=gate.url).file
        self.volume_id = self.a.make_volume(self.name, Content(size_gib=1, used_mib=12))
        self.variables = {"XDG_STATE_HOME": str(folder), "TMPDIR": str(folder), "KUBECONFIG": os.devnull}
        self.backup = f"backup {self.name} --bank bank.yaml --os-cloud a"
        self.restore = f"restore {self.name} --bank bank.yaml --os-cloud b --yes"

    @contextmanager
    def started(self, words: str) -> Iterator[subprocess.Popen[str]]:
        with subprocess.Popen(
            [sys.executable, "-m", "cinderbank", *shlex.split(words)],
            env={**os.environ, **self.variables, "PYTHONPATH": str(ROOT / "operator")},
            cwd=self.folder, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
        ) as process:  # fmt: skip
            try:
                yield process
            finally:
                process.kill()

    @contextmanager
    def held(self, words: str, hold: Hold) -> Iterator[subprocess.Popen[str]]:
        """Runs the command up to that request, and kills it at the end of the block."""
        with self.gate.holding(hold), self.started(words) as process:
            until(lambda: hold.has_come or process.poll() is not None, LIMIT_SECONDS, str(hold))
            assert process.poll() is None, process.communicate()
            yield process

    def run(self, words: str, code: int = 0) -> tuple[str, str]:
        with self.started(words) as process:
            return ended(process, code)

    def status(self, words: str) -> dict[str, Any]:
        [item] = json.loads(self.run(f"{words} -o json")[0])["items"]
        return item["status"]

    def configure(self, **fields: object) -> None:
        self.bank_file.write_text(json.dumps(json.loads(self.bank_file.read_text()) | fields))

    def restored(self) -> list[str]:
        return [each.id for each in self.b.cloud.connection.block_storage.volumes(name=self.name)]

    def assert_restored_once(self) -> None:
        [restored] = self.restored()
        assert self.b.volume_sha256(restored) == self.a.volume_sha256(self.volume_id)

    def temporaries(self) -> list[str]:
        """Those of the runs that have written to this bank. Operators of earlier tests work in the same projects."""
        runs = [key.rpartition("/")[2] for key in self.gate.done("PUT", "/intents/")]
        found = [*self.a.cloud.temporaries(), *self.b.cloud.temporaries()]
        return [each for each in found if any(run in each for run in runs)]

    def left(self) -> list[object]:
        """Everything temporary: in both clouds, in the bank, and on this machine."""
        intents = [key for key in self.bucket.keys(self.name) if "/intents/" in key]
        files = [*self.folder.rglob("run.json"), *self.folder.rglob("job.json")]
        return [*self.temporaries(), *intents, *files]


def ended(process: subprocess.Popen[str], code: int) -> tuple[str, str]:
    out, err = process.communicate(timeout=LIMIT_SECONDS)
    print("$ cinderbank", *process.args[3:], f"\n{err}{out[:600]}")  # type: ignore[index]
    assert process.returncode == code
    return out, err


@pytest.fixture
def sh(tmp_path: Path, stage: RealSites, gate: Gate) -> Iterator[LocalShell]:
    found = LocalShell(tmp_path, stage, gate)
    yield found
    left = found.left()
    for each in found.restored():
        found.b.cloud.delete_volume(each)
    assert left == []
    found.a.cloud.delete_volume(found.volume_id)


def test_the_same_command_continues_after_kill_9_and_is_refused_before(sh: LocalShell) -> None:
    with sh.held(sh.backup, Hold("PUT", "/chunks/", passing=4)):
        assert "AlreadyRunning" in sh.run(sh.backup, 75)[1]
    assert sh.temporaries() != []
    assert sh.status(sh.backup)["transferAttempt"] == 2
    sh.run(sh.restore)
    sh.assert_restored_once()


@pytest.mark.nightly
def test_a_killed_restore_keeps_its_backup_and_makes_one_volume(sh: LocalShell) -> None:
    sh.run("bank key generate bank.key")
    sh.configure(keyFiles=["bank.key"])
    with sh.held(sh.backup, Hold("PUT", "/seals/")):
        pass
    first = sh.status(sh.backup)
    with sh.held(sh.restore, Hold("GET", "/chunks/", passing=4)):
        pass
    assert sh.status(sh.backup)["baseBackupID"] == first["backupID"]
    with sh.held(sh.restore, Hold("DELETE", "/intents/")):
        pass
    assert sh.status(sh.restore)["backupID"] == first["backupID"]
    sh.assert_restored_once()

    with sh.held(sh.restore, Hold("GET", "/chunks/", passing=4)) as process:
        process.send_signal(signal.SIGINT)
        ended(process, 130)
    assert len(sh.restored()) == 1


@pytest.mark.nightly
def test_ctrl_c_cleans_up_and_other_ends_leave_that_to_a_later_command(sh: LocalShell) -> None:
    with sh.held(sh.backup, Hold("PUT", "/chunks/", passing=4)) as process:
        process.send_signal(signal.SIGINT)
        assert "Canceled" in ended(process, 130)[0]
    assert sh.left() == []

    with sh.held(sh.backup, Hold("PUT", "/chunks/")) as process:
        process.terminate()
        _, said = ended(process, 130)
    assert list(sh.folder.rglob("job.json")) == []
    wait, cancel = re.findall("To [a-z ]+: cinderbank (.*)", said)
    with sh.gate.holding(Hold("PUT", "/chunks/")):
        sh.run(f"{wait} --timeout 1s", 75)
    sh.run(cancel)
    assert sh.left() == []

    with sh.held(sh.backup, Hold("PUT", "/chunks/")) as process:
        process.send_signal(signal.SIGINT)
        next(line for line in process.stderr if "Canceling" in line)
        process.send_signal(signal.SIGINT)
        ended(process, 130)
    assert sh.left() != []
    assert (
        "VolumeNotFound"
        in sh.run("backup any --set source.volumeName=no-such-volume --bank bank.yaml --os-cloud a", 1)[1]
    )


@pytest.mark.nightly
def test_a_missing_right_ends_the_command_and_keys_that_only_read_can_restore(sh: LocalShell, stage: RealSites) -> None:
    permissions = {"Effect": "Allow", "Action": ["s3:ListBucket", "s3:GetObject"], "Resource": ["arn:aws:s3:::*"]}
    keys = s3.restricted_keys(s3.store(stage.test_env, s3.MINIO), {"Version": "2012-10-17", "Statement": [permissions]})
    BankShell(sh.folder / "reader", stage.environment, sh.name, "site-a", keys=keys)
    with sh.held(sh.backup, Hold("PUT", "/chunks/", passing=4)) as process:
        process.terminate()
        [wait] = re.findall("To continue: cinderbank (.*)", ended(process, 130)[1])
    assert "BankAccessDenied" in sh.run(f"{wait} --bank reader/bank.yaml", 75)[1]
    sh.run(wait)

    sh.configure(accessKeyIDFile="reader/id", secretAccessKeyFile="reader/secret")
    assert "readOnly: true" in sh.run(sh.restore, 66)[1]
    sh.configure(readOnly=True)
    sh.run(sh.restore)
    sh.assert_restored_once()


@pytest.mark.nightly
def test_two_commands_at_once_begin_one_bank_and_one_has_more_volumes_than_slots(sh: LocalShell) -> None:
    others = [sh.a.cloud.make_blank_volume(f"{sh.name}-{number}", 1) for number in range(MAX_PARALLEL_RUNS + 1)]
    with sh.started(sh.backup) as process:
        sh.run(f"backup {' '.join(others)} --bank bank.yaml --os-cloud a")
        ended(process, 0)
    listed = json.loads(sh.run("bank list --bank bank.yaml -o json")[0])["backups"]
    assert sorted(each["volumeID"] for each in listed) == sorted([sh.volume_id, *others])
    for each in others:
        sh.a.cloud.delete_volume(each)


@pytest.mark.nightly
def test_the_file_of_a_release_runs_the_commands_of_the_docs(sh: LocalShell) -> None:
    built = shell("deploy/executable.sh", ROOT, Path(sys.executable), PYTHONPATH="").strip()
    command = sh.folder / "bin/cinderbank"
    command.parent.mkdir()
    command.symlink_to(ROOT / built)
    names = {"VOLUME": sh.name, "CLOUD_A": "a", "CLOUD_B": "b", "PEX_ROOT": str(sh.folder / "pex"), "PYTHONPATH": ""}
    print(shell(blocks("docs/bank-cli.md")[0], sh.folder, command, **sh.variables, **names))
    sh.assert_restored_once()
