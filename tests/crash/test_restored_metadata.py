"""What a restored volume inherits of its source, and what a plan says about a PVC that was not recorded."""

from dataclasses import replace

import pytest

from cinderbank import lineage
from cinderbank.restore.steps import PvcRequest
from cinderbank.runs.pvc.interface import PvcVolume, VolumeMode, pvc_to_tags
from cinderbank.runs.pvc.metadata import PvcMetadata
from tests.builders import BACKUP_ID
from tests.crash.simulation import OLD, RestoreSimulation, run
from tests.fakes.devices import FakeDevices

MARKS = {*lineage.RESTORE_METADATA_KEYS, lineage.RESTORED_FROM_BACKUP, lineage.RESTORED_BACKUP_ID, lineage.UNWRITTEN_AT}


@pytest.fixture(params=["Glance", "Device"])
def restored(request):
    def metadata(had, of_driver=()):
        site = RestoreSimulation(replace(OLD, metadata=had))
        if request.param == "Device":
            site.transfers.devices = FakeDevices(site.cloud)
        [volume] = run(site, until=lambda s: bool(s.cloud.volumes)).cloud.volumes.values()
        volume.metadata.update(of_driver)
        assert run(site).stored.record.state.outcome.phase == "Completed"
        return volume.metadata

    return metadata


@pytest.mark.parametrize(
    ("had", "of_driver", "wanted"),
    [
        ({"LUNIndex": "source"}, {"LUNIndex": "own"}, {"LUNIndex": "own"}),
        ({}, {"LUNIndex": "own"}, {"LUNIndex": "own"}),
        ({"unlisted": "source", "app": "db"}, {"unlisted": "own"}, {"unlisted": "own", "app": "db"}),
        ({"vol_hex_id": "0A", "replication": "{}", "app": "db"}, {}, {"app": "db"}),
        ({"replication": "primary", "Workload": "db"}, {}, {"replication": "primary", "Workload": "db"}),
    ],
)
def test_a_volume_has_the_metadata_of_its_own_driver_only(restored, had, of_driver, wanted):
    assert {key: value for key, value in restored(had, of_driver).items() if key not in MARKS} == wanted


@pytest.mark.parametrize(("had", "origin"), [("", OLD.id), ("first", "first"), ("x" * 300, OLD.id)], ids=len)
def test_a_volume_names_its_source_and_the_first_of_its_line(restored, had, origin):
    found = restored({lineage.ORIGIN: had, lineage.RESTORED_FROM: "earlier"})
    assert (found[lineage.RESTORED_FROM], found[lineage.ORIGIN], set(found)) == (OLD.id, origin, MARKS)


def warnings_of(site):
    return {each.reason: each.message for each in run(site).stored.record.state.plan.warnings}


@pytest.mark.parametrize(
    ("asked", "unknown"),
    [
        ({"storage_class": "fast"}, []),
        ({"volume_mode": VolumeMode.FILESYSTEM, "storage_class": ""}, ["fsType"]),
        ({"volume_mode": VolumeMode.BLOCK}, ["storageClassName"]),
        ({"fs_type": "xfs", "storage_class": "fast"}, []),
    ],
)
def test_the_plan_names_each_default_for_a_backup_that_has_only_the_name_of_its_pvc(asked, unknown):
    old = replace(OLD, metadata={lineage.CSI_PVC_NAMESPACE: "shop", lineage.CSI_PVC_NAME: "data"})
    site = RestoreSimulation(old, pvc=PvcRequest("data", **asked), dry_run=True)
    if "volume_mode" in asked:
        site.bank.sessions[BACKUP_ID].start = b"unknown"
    found = warnings_of(site)
    said = found.get("ClaimNotRecorded", "")
    assert [field for field in ("volumeMode", "fsType", "storageClassName") if field in said] == unknown
    assert "ClaimLabelsNotRestored" in found


def test_the_plan_names_the_labels_that_an_existing_pvc_lacks():
    site = RestoreSimulation(pvc=PvcRequest("data"), dry_run=True)
    had = PvcVolume("data", "", metadata=PvcMetadata({"app": "db", "backup": "daily"}))
    site.bank.sessions[BACKUP_ID].tags = pvc_to_tags(had, "shop")
    site.pvcs.add_pvc("data", labels={"app": "db"})
    assert "does not get backup, because it exists" in warnings_of(site)["ClaimLabelsNotRestored"]


def test_the_plan_says_that_a_backup_has_its_pvc_but_not_the_labels():
    site = RestoreSimulation(pvc=PvcRequest("data"), dry_run=True)
    site.bank.sessions[BACKUP_ID].tags = pvc_to_tags(PvcVolume("data", "", "fast"), "shop")
    assert "backup has none" in warnings_of(site)["ClaimLabelsNotRestored"]
