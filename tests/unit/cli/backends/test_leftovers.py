"""A backup deletes what a killed command has left, even if its records are lost, and nothing that may be needed."""

import shutil
import time
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
import time_machine

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.client.clouds import open_connection
from cinderbank.local.leftovers import delete_leftovers, owner_tag
from cinderbank.openstack.cinder import OpenStackCinder
from cinderbank.openstack.glance import OpenStackGlance
from cinderbank.runs import intents
from cinderbank.stores.filesystem import FilesystemStore
from cinderbank.system.process import SystemClock, UlidGenerator
from tests.fakes.compute_api import ComputeApi
from tests.fixtures.cloud import until
from tests.unit.cli.conftest import VOLUME
from tests.unit.cli.forked import ended, hurry, started
from tests.unit.openstack.cloud import Answer, Silence

DAY = timedelta(days=1)


@pytest.fixture
def nova(cloud):
    Path("bank").mkdir()
    return ComputeApi(cloud)


def temporaries(nova):
    """Returns the ends of their names."""
    names = [each["name"] for things in nova.cloud.things.values() for each in things.values()]
    return sorted(name.rpartition("-")[2] for name in names if name.startswith("cinderbank-"))


def back_up(words, days_later=0):
    def travel():
        time_machine.travel(time.time() + days_later * DAY.total_seconds()).start()

    code, _, err = ended(f"backup {words} --bank ./bank", travel, hurry(5, hours=3))
    assert code == 0, err


def kill_and_lose_the_records(nova, words, is_last):
    """The command is killed while it waits for the answer to the first request that matches."""
    waiting = []

    def rule(request):
        if not is_last(request):
            return None
        waiting.append(request)
        return Silence()

    nova.rule = rule
    with started(f"backup {words} --bank ./bank", hurry(5, hours=3)):
        until(lambda: waiting, 60, "the request")
    nova.rule = lambda request: None
    [record] = Path().rglob("run.json")
    shutil.rmtree(record.parent)


def test_a_committed_backup_is_cleaned_up_at_once(nova):
    def is_last(request):
        return request.method == "DELETE" and any(Path("bank").rglob("manifest"))

    kill_and_lose_the_records(nova, "v0", is_last)
    assert temporaries(nova) == ["image", "snapshot", "volume"]
    back_up("v0")
    assert temporaries(nova) == []


@pytest.mark.sweep
def test_a_killed_transfer_is_cleaned_up_after_a_day_of_silence(nova):
    kill_and_lose_the_records(nova, "v0", lambda request: request.path.endswith("/file"))
    back_up("v0")
    assert temporaries(nova) == ["image", "snapshot", "volume"]
    back_up("v0", days_later=2)
    assert temporaries(nova) == []


@pytest.mark.sweep
def test_the_image_of_a_root_disk_is_found_without_a_volume(nova):
    nova.add("dns", 0)
    kill_and_lose_the_records(nova, "--server dns", lambda it: it.method == "POST" and it.path.endswith("/volumes"))
    assert temporaries(nova) == ["root"]
    back_up("--server dns", days_later=2)
    assert temporaries(nova) == []
    assert not any(b"owner_specified" in each.read_bytes() for each in Path("bank").rglob("manifest"))


class Lost:
    """The temporary resources of a backup that began three days ago by the clocks of the command and the cloud."""

    def __init__(self, nova):
        self.nova = nova
        self.bank = self.open_bank("bank")
        with time_machine.travel(datetime.now(UTC) - 3 * DAY):
            self.id = UlidGenerator(SystemClock()).mint_backup_id()
            tags = {intents.BACKUP_TAG: self.id, intents.OWNER_TAG: owner_tag(self.bank)}
            snapshot = {"name": intents.snapshot_name(self.id), "metadata": tags, "volume_id": VOLUME}
            self.snapshot = nova.cloud._add("snapshots", snapshot)
            self.volume = nova.cloud._add("volumes", {"name": intents.volume_name(self.id), "metadata": tags})
            nova.cloud._add("images", {"name": intents.image_name(self.id), "status": "active"})

    def open_bank(self, folder, site="here"):
        Path(folder).mkdir(exist_ok=True)
        return StoredBank(FilesystemStore(str(Path(folder).absolute()), 1), site)

    def clean(self, bank=None, recorded_ids=()):
        """Returns what remains."""
        self.said = []
        with open_connection(self.nova.access) as connection:
            cinder, glance = OpenStackCinder(connection), OpenStackGlance(connection)
            delete_leftovers(cinder, glance, bank or self.bank, recorded_ids, self.said.append)
        return temporaries(self.nova)


ALL = ["image", "snapshot", "volume"]


@pytest.fixture
def lost(nova, monkeypatch):
    monkeypatch.setattr("cinderbank.local.leftovers.POLL_SECONDS", 0.0)
    return Lost(nova)


def test_only_the_same_site_at_the_same_bank_deletes_them(lost):
    shutil.copytree("bank", "copy")
    for other in (lost.open_bank("other"), lost.open_bank("copy"), lost.open_bank("bank", site="there")):
        assert lost.clean(other) == ALL
    assert lost.clean(recorded_ids={lost.id}) == ALL
    assert lost.clean() == []


def test_those_of_an_operator_or_an_earlier_release_stay(lost):
    del lost.volume["metadata"][intents.OWNER_TAG]  # the snapshot shares this dictionary
    assert lost.clean() == ALL


@pytest.mark.parametrize("sign", ["intent", "heartbeat", "resource"])
def test_an_old_backup_with_a_recent_sign_of_life_keeps_them(lost, sign):
    if sign == "intent":
        lost.bank.open_session("here", lost.id, VOLUME)
    elif sign == "heartbeat":
        lost.bank.heartbeat(lost.id)
    else:
        lost.volume["created_at"] = f"{datetime.now(UTC):%FT%T}"
    assert lost.clean() == ALL
    with time_machine.travel(datetime.now(UTC) + 1.1 * DAY):
        assert lost.clean() == []


def test_a_backup_that_the_bank_has_ended_needs_no_silence(lost):
    lost.bank.heartbeat(lost.id)
    lost.bank.store.put(layout.tombstone("here", lost.id), b"{}")
    assert lost.clean() == []


def test_what_a_user_has_renamed_or_attached_stays(lost):
    lost.volume["status"] = "in-use"
    assert lost.clean() == ["snapshot", "volume"] and "is kept while it is in-use" in lost.said[-1]
    lost.volume |= {"status": "available", "name": "rescued"}
    assert lost.clean() == [] and lost.volume["id"] in lost.nova.cloud.things["volumes"]


def test_a_snapshot_stays_while_its_volume_is_busy(lost):
    lost.nova.cloud.things["volumes"][VOLUME]["status"] = "detaching"
    assert lost.clean() == ["snapshot"]


def test_the_tagged_resources_outlast_an_image_that_cannot_be_deleted(lost):
    lost.nova.rule = lambda it: Answer(403) if it.method == "DELETE" and "/images/" in it.path else None
    assert lost.clean() == ALL and lost.said[-1].startswith("Warning")
    lost.nova.rule = lambda request: None
    assert lost.clean() == []


@pytest.mark.nightly
def test_a_member_that_waits_with_its_snapshot_sends_heartbeats(nova):
    """Four members have the slots. Their volumes are never ready, so the fifth has a snapshot but no session."""
    nova.add("db", 5, image="")

    def never_finish_clones(request):
        for volume in [*nova.cloud.things["volumes"].values()]:
            if intents.BACKUP_TAG in volume["metadata"]:
                volume["status"] = "creating"

    nova.rule = never_finish_clones
    ended("backup --server db --set timeouts.clone=5h --timeout 70m --bank ./bank", hurry(60, hours=3))
    backup_ids = {each["metadata"][intents.BACKUP_TAG] for each in nova.cloud.things["snapshots"].values()}
    assert len(backup_ids) == 5 and len([*Path("bank/sites").glob("*/intents/*")]) == 4
    assert {each.name for each in Path("bank/sites").glob("*/beats/*")} == backup_ids
