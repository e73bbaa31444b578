"""Tests how banks and backups are found from custom resources."""

import re
from types import SimpleNamespace
from typing import Any

import pytest

from cinderbank.api.volume_restore import VolumeRestoreSpec
from cinderbank.controllers.bank.copies import CopyReconciler
from cinderbank.controllers.policy.backup_presence import holds_backup
from cinderbank.controllers.runs.restores import RestoreReconciler
from cinderbank.errors import InvalidSpec, SourceGone, Unavailable
from cinderbank.facts import BackupId, BankFacts, NamedBackup, VolumeId
from cinderbank.kube.objects import Key
from cinderbank.restore.steps import RestoreState
from tests.fakes.context import FakeContext

BACKUP = "01JD0000000000000000000000"
VOLUME = "11111111-2222-4333-8444-555555555555"
CLOUD = {"secretName": "openstack", "cloudName": "a"}
GOOD = {"bankRef": {"name": "main"}, "backupID": BACKUP, "site": "a", "volumeID": VOLUME}


class Api:
    def __init__(self, found: dict[str, Any] | None) -> None:
        self.found = found
        self.paths: list[str] = []

    def get(self, path: str) -> dict[str, Any] | None:
        self.paths.append(path)
        return self.found


def one_bank(facts: BankFacts, accepts_plain: bool = False) -> Any:
    """A bank whose look at a backup is given."""
    return SimpleNamespace(observe=lambda site, backup_id: facts, accepts_plain=accepts_plain)


@pytest.mark.parametrize(
    ("facts", "held"),
    [
        (BankFacts(manifest=True, committed=True), True),
        (BankFacts(manifest=True, committed=True, not_ours="it is not"), False),
        (BankFacts(manifest=False, committed=True), False),
        (BankFacts(manifest=True, committed=True, has_tombstone=True), False),
        (BankFacts(intent=True, manifest=True), False),
    ],
)
def test_what_counts_as_held_by_a_bank(facts: BankFacts, held: bool) -> None:
    assert holds_backup(one_bank(facts), "a", BackupId(BACKUP)) is held


@pytest.mark.parametrize(
    ("facts", "held"),
    [
        (BankFacts(manifest=True, committed=True, not_ours="plain"), True),
        (BankFacts(manifest=False, committed=True, not_ours="plain"), False),
        (BankFacts(manifest=True, committed=True, not_ours="x", not_ours_reason="DataCorrupt"), False),
    ],
)
def test_those_from_before_the_key_are_held_where_they_may_be_read(facts: BankFacts, held: bool) -> None:
    assert holds_backup(one_bank(facts, accepts_plain=True), "a", BackupId(BACKUP)) is held


def test_of_one_that_can_not_be_read_nobody_says_that_it_is_held() -> None:
    wrong = InvalidSpec("another key", reason="BankKeyWrong")
    facts = BankFacts(manifest=True, committed=True, unreadable=wrong)
    with pytest.raises(InvalidSpec, match="another key"):
        holds_backup(one_bank(facts), "a", BackupId(BACKUP))


def named_by_point(api: Api) -> NamedBackup:
    spec = {"source": {"recoveryPointRef": {"name": "db-1"}}, "cloudCredentialsRef": CLOUD}
    wish = VolumeRestoreSpec.read(spec, "spec")
    return RestoreReconciler(FakeContext(api=api)).named("team", wish, RestoreState())


def test_a_recovery_point_names_backup_and_bank() -> None:
    api = Api({"spec": GOOD})
    named = named_by_point(api)
    assert named == NamedBackup(BackupId(BACKUP), "main", "a", VolumeId(VOLUME))
    assert api.paths == ["/apis/cinderbank.io/v1alpha1/namespaces/team/recoverypoints/db-1"]


def test_one_that_is_not_there() -> None:
    with pytest.raises(SourceGone, match="team/db-1 does not exist") as refused:
        named_by_point(Api(None))
    assert refused.value.reason == "RecoveryPointNotFound"


@pytest.mark.parametrize("unread", [{}, {"protection": "not validated, because it lists each PVC"}])
def test_who_restores_from_a_bank_that_is_gone_is_told_of_its_copies(unread) -> None:
    s3 = {"endpoint": "https://s3", "bucket": "b", "credentialsSecretRef": {"name": "keys"}}
    spec = {"s3": s3, "site": "a", "copyTo": {"name": "offsite"}}
    gone = {"type": "Ready", "status": "False", "reason": "BucketNotFound", "message": "no bucket"}
    status = {"conditions": [{**gone, "lastTransitionTime": "2026-11-22T12:00:00Z"}], **unread}
    api = Api({"metadata": {}, "spec": spec, "status": status})
    with pytest.raises(Unavailable) as refused:
        FakeContext(api=api).open_bank("team", "main")
    assert re.search(r"no bucket.*BackupBank offsite.*copies", refused.value.message)


@pytest.mark.parametrize("target", ["main", "far"])
def test_copies_that_would_come_back_are_refused(target: str) -> None:
    api = Api({"metadata": {}, "spec": {"copyTo": {"name": "main"}}})
    key = Key("BackupBank", "team", "main", "u-1")
    with pytest.raises(InvalidSpec, match="leads back to main") as refused:
        CopyReconciler(FakeContext(api=api), lambda key, raw: None)._open_banks(key, target)
    assert refused.value.reason == "CopyInCircle"
