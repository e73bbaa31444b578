"""Tests that today's command completes the runs that the command of a release has left (tests/golden)."""

import json
import re
from datetime import UTC, datetime
from pathlib import Path

import pytest

from cinderbank.bank.catalog import listing
from cinderbank.bank.data.reader import BackupReader
from cinderbank.local.records import FileRecords
from tests.fakes.backups import SITE, VOLUME
from tests.fakes.restoring_cloud import RestoringCloud
from tests.fakes.s3_server import serving
from tests.fixtures.releases import RELEASES
from tests.golden.make_runs import WORDS, run_folder, start

ROOT = Path(__file__).parents[3]


@pytest.fixture(params=RELEASES[1:])  # version 0.1.0 could not work without Kubernetes
def runs(request):
    return ROOT / "tests/golden" / request.param / "runs"


def as_of_now(record, killed_at):
    """Move the times of a record, as if its command had just been killed: a run of months ago would time out."""
    shift = datetime.now(UTC) - killed_at
    return re.sub(r"\d{4}-\d\d-\d\dT[\d:.]+Z", lambda at: f"{datetime.fromisoformat(at[0]) + shift:%FT%T.%fZ}", record)


def repeat(runs, verb, home):
    """Repeat the command that was killed. Returns the record that it found, the store and the cloud."""
    left = json.loads((runs / verb / "cloud.json").read_text())
    text = as_of_now((runs / verb / "run.json").read_text(), datetime.fromisoformat(left["killed_at"]))
    record = json.loads(text)
    with serving() as s3, RestoringCloud([]) as cloud:
        cloud.things = left["resources"]
        for path in (runs / verb / "bank").rglob("*"):
            if path.is_file():
                s3.store.put(path.relative_to(runs / verb / "bank").as_posix(), path.read_bytes())
        folder = run_folder(home, s3, cloud) / record["metadata"]["uid"]
        folder.mkdir(parents=True)
        (folder / "run.json").write_text(text)
        command = start(ROOT, home, s3, cloud, WORDS[verb])
        said, _ = command.communicate()
    assert command.returncode == 0, said
    assert record["metadata"]["name"] in said
    assert not folder.exists()
    assert cloud.things["snapshots"] == cloud.things["images"] == {}
    assert not any("/intents/" in key for key in s3.store.objects)
    return record, s3.store, cloud


@pytest.mark.parametrize("verb", WORDS)
def test_the_same_command_finds_its_record_with_all_intents(runs, verb):
    raw = json.loads((runs / verb / "run.json").read_text())
    run = FileRecords(runs / verb, raw)
    assert run.serves(raw["asked"])
    assert len(run.state.intents) == len(raw["status"]["intents"])


@pytest.mark.usefixtures("preloaded")
def test_a_backup_is_completed_from_the_snapshot_that_it_has(runs, tmp_path):
    record, store, cloud = repeat(runs, "backup", tmp_path)
    [key] = listing.list_backup_keys(store)
    assert key == (SITE, record["status"]["backupID"], VOLUME)
    reader = BackupReader.open(store, *key.session)
    chunks = [bytes(reader.read_chunk(entry)) for entry in reader.entries() if not entry.is_hole]
    assert [each.strip(b"\0") for each in chunks] == [b"boot", b"data"]
    assert cloud.asked("POST", "/snapshots") == []
    assert list(cloud.things["volumes"]) == [VOLUME]


@pytest.mark.usefixtures("preloaded")
def test_a_restore_is_completed(runs, tmp_path):
    _, _, cloud = repeat(runs, "restore", tmp_path)
    [volume] = [each for each in cloud.things["volumes"].values() if each["id"] != VOLUME]
    assert volume["name"] == "restored"
    image = cloud.uploaded[volume["imageRef"]]
    assert b"boot" in image and b"data" in image
