"""Tests how a restore finds its backup from a RecoveryPoint, a VolumeBackup or an id."""

from types import SimpleNamespace
from typing import Any

import pytest

from cinderbank.api.volume_restore import VolumeRestoreSpec
from cinderbank.controllers.runs.restores import RestoreReconciler, source_from_backup, source_from_recovery_point
from cinderbank.errors import InvalidSpec, Unavailable
from cinderbank.facts import NamedBackup
from cinderbank.kube.objects import key_of
from cinderbank.metrics import Metrics
from tests.crash.simulation import RestoreSimulation
from tests.fakes.backups import BACKUP, VOLUME
from tests.fakes.context import FakeContext

POINT = {"bankRef": {"name": "main"}, "backupID": BACKUP, "site": "site-a", "volumeID": VOLUME}


@pytest.mark.parametrize("field", ["backupID", "site", "volumeID", "bankRef"])
@pytest.mark.parametrize("value", [None, 7, "../evil", {}])
def test_what_a_recovery_point_says_is_checked(field: str, value: object) -> None:
    with pytest.raises(InvalidSpec) as refused:
        source_from_recovery_point({"spec": {**POINT, field: value}}, "team/point")
    assert "team/point" in refused.value.message


def test_a_volume_backup_names_its_site() -> None:
    spec = {"bankRef": {"name": "main"}}
    status = {"phase": "Completed", "backupID": BACKUP, "site": "site-a"}
    found = source_from_backup({"spec": spec, "status": status}, "team/nightly")
    assert found == NamedBackup(BACKUP, "main", "site-a")
    with pytest.raises(InvalidSpec, match=r"status\.site"):
        source_from_backup({"spec": spec, "status": {**status, "site": "a/b"}}, "team/nightly")
    with pytest.raises(Unavailable) as early:
        source_from_backup({"spec": spec, "status": {"backupID": BACKUP}}, "team/nightly")
    assert early.value.reason == "BackupNotCompleted"
    for phase in ("Failed", "Canceled"):
        with pytest.raises(InvalidSpec, match="restore another backup"):
            source_from_backup({"spec": spec, "status": {"backupID": BACKUP, "phase": phase}}, "team/nightly")


@pytest.mark.parametrize(
    ("source", "asked"),
    [
        ({"recoveryPointRef": {"name": "point"}}, (BACKUP, "site-a", VOLUME)),
        ({"bank": {"bankRef": {"name": "main"}, "backupID": BACKUP, "site": "site-b"}}, (BACKUP, "site-b", None)),
        ({"bank": {"bankRef": {"name": "main"}, "backupID": BACKUP}}, (BACKUP, None, None)),
    ],
)
def test_the_bank_is_asked_for_that_sites_backup(
    source: dict[str, Any], asked: tuple[str, str | None, str | None]
) -> None:
    simulation = RestoreSimulation()
    api = SimpleNamespace(get=lambda path: {"spec": POINT})
    runs = RestoreReconciler(FakeContext(api=api, metrics=Metrics(), clock=simulation.clock))
    runs._open_context = lambda *about: simulation.world()  # type: ignore[method-assign]
    spec = {"source": source, "cloudCredentialsRef": {"secretName": "openstack", "cloudName": "openstack"}}
    VolumeRestoreSpec.read(spec, "spec")
    metadata = {"namespace": "team", "name": "r", "uid": "u-1", "resourceVersion": "1"}
    raw = {"kind": "VolumeRestore", "metadata": metadata, "spec": spec}
    runs.reconcile(key_of(raw), raw)
    assert simulation.bank.asked == [asked]
