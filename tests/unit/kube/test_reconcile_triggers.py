"""Tests which events start a reconcile, and of which objects."""

from typing import Any

import pytest

from cinderbank.facts import VolumeId
from cinderbank.kube.inventory import ResourceInventory
from cinderbank.kube.objects import BACKUP_BANK, BANK_CHECK, VOLUME_BACKUP, VOLUME_BACKUP_POLICY, key_of
from cinderbank.kube.summaries import child_of, summarize
from cinderbank.policy.volume_selection import child_labels, child_name
from tests.fakes.clock import START

VOLUME = VolumeId("11111111-2222-4333-8444-555555555555")


def raw(
    kind: str = VOLUME_BACKUP,
    name: str = "nightly",
    uid: str = "u-1",
    spec: dict[str, Any] | None = None,
    status: dict[str, Any] | None = None,
    **metadata: Any,
) -> dict[str, Any]:
    return {
        "kind": kind,
        "metadata": {"namespace": "team", "name": name, "uid": uid, "generation": 1, **metadata},
        "spec": spec or {},
        "status": status or {},
    }


READY = {"conditions": [{"type": "Ready", "status": "True"}]}


def test_our_own_status_writes_are_no_reason_to_run() -> None:
    known = ResourceInventory()
    assert known.see(raw()).must_run
    assert not known.see(raw(status={"phase": "Imaging"})).must_run
    assert known.see(raw(generation=2)).must_run
    assert known.see(raw(generation=2, deletionTimestamp="now")).must_run


def test_a_re_created_object_is_another_one() -> None:
    known = ResourceInventory()
    known.see(raw())
    assert known.see(raw(uid="u-2")).must_run
    assert len(known.keys()) == 2


def test_finished_objects_rest() -> None:
    status = {"phase": "Completed", "outcome": {"final": True}, "observedGeneration": 1}
    known = ResourceInventory()
    assert not known.see(raw(status=status)).must_run
    assert known.see(raw(status=status, generation=2)).must_run
    assert known.see(raw(status=status, deletionTimestamp="now")).must_run


def test_a_bank_that_becomes_ready_wakes_who_needs_it() -> None:
    known = ResourceInventory()
    waiting = key_of(raw(spec={"bankRef": {"name": "main"}}))
    known.see(raw(spec={"bankRef": {"name": "main"}}))
    known.see(raw(name="other", uid="u-2", spec={"bankRef": {"name": "second"}}))
    bank = raw(BACKUP_BANK, "main", "b-1")
    assert known.see(bank).wakes == (waiting,)
    assert known.see(bank).wakes == ()
    assert known.see({**bank, "status": READY}).wakes == (waiting,)
    assert known.see({**bank, "status": {**READY, "lastValidationTime": "x"}}).wakes == ()
    assert known.forget(key_of(bank)) == (waiting,)


def test_restores_name_their_bank_or_their_backup() -> None:
    by_id = {"source": {"bank": {"bankRef": {"name": "main"}}}}
    by_object = {"source": {"backupRef": {"name": "nightly"}}}
    assert summarize(raw(spec=by_id)).references == ((BACKUP_BANK, "main"),)
    assert summarize(raw(spec=by_object)).references == ((VOLUME_BACKUP, "nightly"),)


def test_nonsense_in_a_status_harms_nothing() -> None:
    for status in ({"conditions": 7}, {"phase": []}, {"conditions": [None]}, {"outcome": "x"}):
        summarize(raw(status=status))
    summarize({**raw(), "status": None, "spec": None})


def test_what_a_list_does_not_show_any_more_is_found() -> None:
    known = ResourceInventory()
    kept, lost = raw(), raw(name="lost", uid="u-2")
    known.see(kept)
    known.see(lost)
    before = known.keys()
    late = raw(name="late", uid="u-3")
    known.see(late)  # came while the list was on its way
    assert known.missing({key_of(kept)}, VOLUME_BACKUP, before) == [key_of(lost)]


def test_phases_are_counted_with_their_zeros() -> None:
    known = ResourceInventory()
    known.see(raw())
    known.see(raw(uid="u-2", status={"phase": "Completed"}))
    counted = known.phases(VOLUME_BACKUP)
    assert (counted["Pending"], counted["Completed"], counted["Failed"]) == (1, 1, 0)
    assert "Failed" in counted


def test_a_bank_is_as_intact_as_its_last_check_found_it() -> None:
    known = ResourceInventory()

    def check(day: int, intact: str, phase: str = "Completed", **spec: str) -> None:
        status = {
            "phase": phase,
            "completedTime": f"2026-11-{day}T00:00:00Z",
            "conditions": [{"type": "Intact", "status": intact}],
        }
        whole = {"bankRef": {"name": "main"}, **spec}
        known.see(raw(BANK_CHECK, f"c-{day}", f"u-{day}", whole, status))

    bank = known.see(raw(BACKUP_BANK, "main", "b-1")).key
    check(19, "Unknown", phase="Running")
    assert known.banks_intact() == {}
    check(12, "False")
    check(11, "True")
    assert known.banks_intact() == {("team", "main"): False}
    check(13, "True")
    check(14, "False", backupID="one")
    assert known.banks_intact() == {("team", "main"): True}
    known.forget(bank)
    assert known.banks_intact() == {}, "no later check could end its alert"


def test_who_needs_another_object_now_is_woken_by_that_one_only() -> None:
    known = ResourceInventory()
    waiting = key_of(raw())
    known.see(raw(spec={"bankRef": {"name": "main"}}))
    known.see(raw(spec={"bankRef": {"name": "second"}}, generation=2))
    assert known.see(raw(BACKUP_BANK, "main", "b-1")).wakes == ()
    assert known.see(raw(BACKUP_BANK, "second", "b-2")).wakes == (waiting,)
    known.forget(waiting)
    assert known.forget(key_of(raw(BACKUP_BANK, "second", "b-2"))) == ()


OTHER = "99999999-0000-4000-8000-000000000000"


@pytest.mark.parametrize(
    ("source", "found", "counts"),
    [
        ({"volumeID": VOLUME}, None, True),
        ({"volumeID": OTHER}, None, False),
        ({"rootDiskOf": OTHER}, None, False),
        ({"persistentVolumeClaim": {"name": "data"}}, None, False),
        ({"persistentVolumeClaim": {"name": "data"}}, VOLUME, True),
        ({"volumeName": "data"}, OTHER, False),
        ({"snapshotID": OTHER}, OTHER, False),
    ],
)
def test_a_backup_counts_only_for_its_own_volume(source, found, counts):
    labels = child_labels("daily", VOLUME, START)
    backup = raw(name=child_name("daily", VOLUME, START), labels=labels, spec={"source": source})
    backup["status"] = {"source": {"volumeID": found}} if found else {}
    assert (child_of(backup) is not None) is counts


def test_an_existing_snapshot_keeps_its_age():
    labels = child_labels("daily", VOLUME, START)
    backup = raw(name=child_name("daily", VOLUME, START), labels=labels, spec={"source": {"snapshotID": OTHER}})
    backup["status"] = {"source": {"volumeID": VOLUME}, "snapshotTime": "2020-01-01T00:00:00Z"}
    assert child_of(backup).point_at.year == 2020


def test_what_a_policy_has_made_is_known_until_it_goes_or_loses_its_labels() -> None:
    known = ResourceInventory()
    name = child_name("daily", VOLUME, START)
    labels = child_labels("daily", VOLUME, START)
    policy = raw(VOLUME_BACKUP_POLICY, "daily", "p-1")
    known.see(policy)
    first, second = raw(name=name, labels=labels), raw(name=name, uid="u-2", labels=labels)
    assert known.see(first).policy == key_of(policy)
    assert known.see(first).policy is None, "nothing has changed for it"
    known.see(second)
    known.forget(key_of(first))
    assert [child.uid for child in known.children("team", "daily")] == ["u-2"]
    known.see(raw(name=name, uid="u-2"))
    assert known.children("team", "daily") == ()
    known.see(second)
    known.forget(key_of(second))
    assert known.children("team", "daily") == ()


def test_one_secret_may_have_the_keys_and_the_certificate() -> None:
    both = {"credentialsSecretRef": {"name": "s3"}, "caSecretRef": {"name": "s3"}}
    bank = {"kind": "BackupBank", "metadata": {"namespace": "team", "name": "main", "uid": "u"}, "spec": {"s3": both}}
    inventory = ResourceInventory()
    [secret] = inventory.see(bank).secrets
    changed = inventory.see({**bank, "spec": {"s3": both, "copyTo": {"name": "far"}}})
    inventory.forget(changed.key)
    assert inventory.waiting_for(secret) == ()


def test_the_first_event_of_a_created_backup_still_starts_it_and_wakes_its_policy():
    known = ResourceInventory()
    policy = raw(VOLUME_BACKUP_POLICY, "daily", "p-1")
    known.see(policy)
    backup = raw(name=child_name("daily", VOLUME, START), labels=child_labels("daily", VOLUME, START))
    known.add_created(backup)
    assert known.children("team", "daily") == (child_of(backup),)
    update = known.see(backup)
    assert (update.must_run, update.policy) == (True, key_of(policy))
    assert known.children("team", "daily") == (child_of(backup),)


def test_the_response_to_a_creation_does_not_replace_what_the_watch_has_reported():
    known = ResourceInventory()
    created = raw(name=child_name("daily", VOLUME, START), labels=child_labels("daily", VOLUME, START))
    failed = {**created, "status": {"phase": "Failed", "outcome": {"final": True}}}
    known.see(failed)
    known.add_created(created)
    assert known.children("team", "daily") == (child_of(failed),) != (child_of(created),)
