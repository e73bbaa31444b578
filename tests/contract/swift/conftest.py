"""A Swift with three replicas and the region RegionOne, and the command line of a user who has a bucket in it."""

import json
import os
import subprocess
import sys
import uuid
from pathlib import Path

import pytest

from tests.contract.bank.conftest import ENV_FILE
from tests.contract.bank.extra_server import EXTRA
from tests.environment import paths, swift, swift_tree
from tests.environment.s3 import SWIFT, Store

VERSION = ".".join(EXTRA.version.split(".")[:2]) if EXTRA and EXTRA.kind == SWIFT else swift_tree.NEWEST
PREFIX = "team a+b/é"

collect_ignore = ["test_cinder.py"] if EXTRA and not ENV_FILE.exists() else []


class SwiftUser:
    """The bank configuration names no region."""

    def __init__(self, server: Store, folder: Path) -> None:
        self.bucket, self.folder, self._keys = f"bank-{uuid.uuid4().hex}", folder, server.keys
        server.make_bucket(self.bucket)
        self.bank = {"endpoint": server.endpoint, "bucket": self.bucket, "prefix": PREFIX, "site": "site-a"}

    def run(self, *words: object, code: int = 0) -> subprocess.CompletedProcess[str]:
        (self.folder / "bank.yaml").write_text(json.dumps(self.bank))
        variables = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")} | {
            "AWS_ACCESS_KEY_ID": self._keys.access_key,
            "AWS_SECRET_ACCESS_KEY": self._keys.secret_key,
            "KUBECONFIG": os.devnull,
            "PYTHONPATH": str(paths.CLONE / "operator"),
            "XDG_STATE_HOME": str(self.folder),
        }
        argv = [sys.executable, "-m", "cinderbank", *map(str, words), "--bank", "bank.yaml"]
        done = subprocess.run(argv, cwd=self.folder, env=variables, capture_output=True, text=True)
        print("$ cinderbank", *words, f"\n{done.stdout}{done.stderr}")
        assert done.returncode == code
        return done

    def json(self, *words: object, code: int = 0) -> dict:
        return json.loads(self.run(*words, "-o", "json", code=code).stdout)

    def back_up(self, content: bytes) -> str:
        (self.folder / "disk").write_bytes(content)
        return self.json("bank", "import", "disk", "--name", "web", "--format", "raw")["backups"][0]["backupID"]

    def restores(self, backup_id: str, content: bytes) -> bool:
        (target := self.folder / "restored").unlink(missing_ok=True)
        self.run("bank", "export", backup_id, target)
        return target.read_bytes() == content


@pytest.fixture(scope="session")
def cluster():
    with swift.running(VERSION, replicas=3, region="RegionOne") as found:
        yield found


@pytest.fixture
def user(cluster, tmp_path):
    return SwiftUser(cluster.store, tmp_path)
