"""Writes tests/golden/<release>/runs: what the command of that release leaves when it is killed during a transfer.

    git archive RELEASE | tar x -C TREE
    python -m tests.golden.make_runs TREE tests/golden/RELEASE/runs

Each of `backup` and `restore` has the run's record, the objects of the bank, and the resources in the cloud. It is run
once for each release.
"""

import hashlib
import json
import os
import signal
import subprocess
import sys
from datetime import UTC, datetime
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.fakes.backups import SITE, VOLUME
from tests.fakes.restoring_cloud import RestoringCloud
from tests.fakes.s3_server import BUCKET, CREDENTIALS, serving
from tests.unit.openstack.cloud import PROJECT

WORDS = {"backup": ["backup", VOLUME], "restore": ["restore", "v0", "--name", "restored", "--yes"]}


def start(source, home, s3, cloud, words):
    """Start the command of the tree `source`, with its files in `home`."""
    (home / "bank.yaml").write_text(f"endpoint: {s3.url}\nbucket: {BUCKET}\nsite: {SITE}\n")
    (home / "clouds.yaml").write_text(json.dumps(cloud.clouds_yaml()))
    env = {
        "HOME": str(home),
        "PYTHONPATH": str(source / "operator"),
        "AWS_ACCESS_KEY_ID": CREDENTIALS.access_key,
        "AWS_SECRET_ACCESS_KEY": CREDENTIALS.secret_key,
    }
    command = [
        sys.executable,
        "-m",
        "cinderbank",
        *words,
        "--bank=bank.yaml",
        "--clouds-file=clouds.yaml",
        "--os-cloud=here",
    ]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    return subprocess.Popen(command, cwd=home, env=env, text=True, start_new_session=True, **pipes)


def run_folder(home, s3, cloud):
    """Where the release keeps the runs between this cloud and this bank. The name depends on the cloud's port."""
    bank_id = json.loads(s3.store.objects["bank.json"])["bank_id"]
    name = repr(((PROJECT, f"{cloud.url}/volume/v3/{PROJECT}"), bank_id, SITE))
    return home / ".local/state/cinderbank" / hashlib.sha256(name.encode()).hexdigest()[:16]


def make(source, verb, folder):
    with TemporaryDirectory() as name, serving() as s3, RestoringCloud([VOLUME]) as cloud:
        home = Path(name)
        if verb == "restore":
            backup = start(source, home, s3, cloud, WORDS["backup"])
            assert backup.wait() == 0, backup.stdout.read()
        cloud.answers_with_data = False
        command = start(source, home, s3, cloud, WORDS[verb])
        has_begun = cloud.heard_in_silence.wait(120)
        os.killpg(command.pid, signal.SIGKILL)
        assert has_begun, command.stdout.read()
        [record] = run_folder(home, s3, cloud).glob("*/run.json")
        folder.mkdir(parents=True)
        (folder / "run.json").write_bytes(record.read_bytes())
        state = {"killed_at": datetime.now(UTC).isoformat(), "resources": cloud.things}
        (folder / "cloud.json").write_text(json.dumps(state, indent=2) + "\n")
        for key, body in s3.store.objects.items():
            (folder / "bank" / key).parent.mkdir(parents=True, exist_ok=True)
            (folder / "bank" / key).write_bytes(body)


if __name__ == "__main__":
    for each in WORDS:
        make(Path(sys.argv[1]).resolve(), each, Path(sys.argv[2]) / each)
