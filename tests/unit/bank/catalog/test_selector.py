"""Tests that a PVC or a name leads to its newest data across restores, and that nothing newer is left unnamed."""

from dataclasses import replace

import pytest

from cinderbank import lineage
from cinderbank.api.recovery_point import PointState, point_status
from cinderbank.bank import layout
from cinderbank.bank.catalog import search, selector
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.format.records import CommitRecord
from cinderbank.client.catalog import from_bank
from cinderbank.controllers.bank.recovery_points import parse_recovery_point
from cinderbank.errors import InvalidSpec
from cinderbank.facts import BackupSelector
from cinderbank.ports.bank import ReadableBackup
from tests.fakes.backups import READER, VOLUME, back_up, bank_on, sample
from tests.fakes.object_store import MemoryStore
from tests.unit.bank.catalog.test_search import (
    BY_ID,
    BY_NAME,
    KEK,
    LATER,
    add,
    backup_id,
    chosen,
    damaged,
    minute,
    none,
    select,
    volume_of,
)

A, B, C = VOLUME, volume_of(2), volume_of(3)
DAY = 24 * 60
TAGS = {lineage.PVC_NAMESPACE_TAG: "shop", lineage.PVC_NAME_TAG: "data"}
CSI = {lineage.CSI_PVC_NAMESPACE: "shop", lineage.CSI_PVC_NAME: "data"}
UNBOUND = {lineage.UNBOUND_TAG: "true"}
ONLY_UID = {lineage.RESTORE_UID: READER}
BY_PVC = BackupSelector(tags=TAGS)


def restored(at, source=A, origin=A):
    return ONLY_UID | lineage.restored_volume_metadata(source, {lineage.ORIGIN: origin}, minute(at))


def of(volume, minutes, metadata=(), name="db", **about):
    return [(each, volume, {"volume_metadata": dict(metadata), "volume_name": name, **about}) for each in minutes]


def bank_with(*volumes):
    store = MemoryStore()
    bank_on(store).open()
    for number, volume, about in (each for own in volumes for each in own):
        store.now = about.get("snapshot_at", minute(number))
        add(store, number, volume, **about)
    return store


F, P, S = selector.RESTORED_FOLLOWED, selector.NEWER_SKIPPED, selector.VOLUME_SUPERSEDED
INTO_PVC = of(B, [30], CSI | restored(20), "restored-b", tags=TAGS)
TRIAL = CSI | {lineage.CSI_PVC_NAME: "trial"} | restored(20)
HISTORIES = {
    "claim only in the metadata": (BY_PVC, 20, [], of(A, [10], CSI, tags=TAGS), of(A, [20], CSI)),
    "claim restored": (BY_PVC, 30, [], of(A, [10], CSI), INTO_PVC),
    "claim before its restore": (replace(BY_PVC, as_of=minute(25)), 10, [], of(A, [10], CSI), INTO_PVC),
    "claim restored by a release": (BY_PVC, 30, [], of(A, [10], tags=TAGS), of(B, [30], ONLY_UID, "r", tags=TAGS)),
    "twice by a release": (BY_PVC, 50, [], of(A, [10], CSI), of(B, [30], CSI | ONLY_UID), of(C, [50], CSI | ONLY_UID)),
    "middle volume pruned": (BY_PVC, 50, [], of(A, [10], CSI), of(C, [50], CSI | restored(40, B))),
    "old volume retained": (BY_PVC, 30, [], of(A, [10], CSI), of(A, [40], CSI, tags=UNBOUND), INTO_PVC),
    "retained with stale metadata": (BY_PVC, 30, [P], of(A, [10, 40], CSI), INTO_PVC),
    "old volume bound again": (BY_PVC, 40, [], of(A, [10, 40], CSI, tags=TAGS), INTO_PVC),
    "claim deleted": (BY_PVC, 10, [P], of(A, [5, 10], CSI), of(A, [40], CSI, tags=UNBOUND)),
    "static volume": (BY_PVC, 10, [P], of(A, [10], tags=TAGS), of(A, [40])),
    "trial bound to the claim for a while": (BY_PVC, 30, [P, P], of(A, [10], CSI), of(B, [25], TRIAL), of(B, [30], TRIAL, tags=TAGS), of(B, [40, 50], TRIAL)),
    "claim created anew": (BY_PVC, None, [], of(A, [10], CSI), of(C, [15], CSI, tags=TAGS)),
    "anew, old one retained": (BY_PVC, None, [], of(A, [5, 10], CSI), of(A, [12, 16], CSI, tags=UNBOUND), of(C, [15], CSI)),
    "anew, old one long retained": (BY_PVC, None, [], of(A, [1], CSI), of(A, [2, 3, 4], CSI, tags=UNBOUND), of(C, [15], CSI)),
    "anew, then restored": (BY_PVC, 30, [F], of(A, [10], CSI), of(C, [15], CSI, tags=TAGS), INTO_PVC),
    "claim moved to a site": (BY_PVC, 30, [F], of(A, [10], CSI), of(B, [30], CSI | restored(20), site="b")),
    "claim copied to a site": (BY_PVC, None, [], of(A, [10, 29], CSI), of(B, [30], CSI | restored(20), site="b")),
    "old name of a claim's volume": (BY_NAME, 30, [F], of(A, [10], CSI), INTO_PVC),
    "old name, retained": (BY_NAME, 30, [F, P], of(A, [10], CSI), of(A, [40], CSI, tags=UNBOUND), INTO_PVC),
    "old name, release": (BY_NAME, 30, [F], of(A, [10], CSI), of(B, [30], CSI | ONLY_UID, "restored-b")),
    "an id is not followed": (BY_ID, 10, [], of(A, [10], CSI), INTO_PVC),
    "rolled back twice": (BY_NAME, 50, [F], of(A, [10]), of(B, [30], restored(20)), of(C, [50], restored(40))),
    "release, then today": (BY_NAME, 50, [F], of(A, [10]), of(B, [30], ONLY_UID), of(C, [50], restored(40, B, B))),
    "side copy": (BY_NAME, None, [], of(A, [10, 29]), of(B, [30], restored(20))),
    "side copy by a release": (BY_NAME, None, [], of(A, [10, 35]), of(B, [30, 40, 50, 60], ONLY_UID)),
    "original missed a night": (BY_NAME, None, [], of(A, [29]), of(B, [30 + DAY], restored(20))),
    "original deleted later": (BY_NAME, 2 * DAY, [F], of(A, [29]), of(B, [2 * DAY], restored(20))),
    "side copy deleted": (BY_NAME, DAY, [], of(A, [DAY]), of(B, [30], restored(20))),
    "side copy with its own name": (BY_NAME, 29, [], of(A, [29]), of(B, [30], restored(20), "test")),
    "successor renamed": (BY_NAME, 10, [S], of(A, [10]), of(B, [30], restored(20)), of(B, [40], restored(20), "new")),
    "restored from a stranger": (BY_NAME, None, [], of(A, [10]), of(B, [30], restored(20, C, C))),
    "stranger after a release's restore": (BY_NAME, None, [], of(B, [10], ONLY_UID), of(C, [30])),
    "begun first, snapshot last": (BY_NAME, 1, [], of(A, [1], snapshot_at=minute(50)), of(A, [10, 20, 30])),
    "backup of an old snapshot": (BY_ID, 10, [], of(A, [10]), of(A, [20, 30], snapshot_at=minute(5))),
    "id from the future": (BY_ID, 30, [P], of(A, [10, 20, 30, 400 * DAY])),
}  # fmt: skip


@pytest.mark.parametrize("history", HISTORIES)
def test_what_a_selector_means(history):
    selector, number, reasons, *volumes = HISTORIES[history]
    if number is None:
        assert none(bank_with(*volumes), selector).reason == "SelectorAmbiguous"
    else:
        found = chosen(bank_with(*volumes), selector)
        assert (found.backup_id, [each.reason for each in found.warnings]) == (backup_id(number), reasons)


def test_a_pvc_is_found_after_months_of_backups_of_many():
    others = [{}, *(CSI | {lineage.CSI_PVC_NAME: f"other-{number}"} for number in range(28))]
    store = bank_with(*(of(volume_of(n), range(n, 2700, 30), each) for n, each in enumerate([CSI, *others])))
    store.requests.clear()
    found = chosen(store, BY_PVC)
    assert (found.backup_id, found.warnings) == (backup_id(2670), ())
    assert sum(key.endswith("/manifest") for _, key in store.requests) == 31


def test_each_newer_backup_is_named_with_its_reason():
    store = bank_with(of(A, [5, 10], CSI), of(B, [30, 40, 50], CSI | restored(20)))
    damaged(store, backup_id(30), B)
    for number, volume in ((5, A), (40, B), (50, B)):
        store.objects[layout.manifest("site-a", backup_id(number), volume)] = b"{"
    store.put(layout.commit_record("site-a", backup_id(50), B), CommitRecord("VOID", "sha256:" + "0" * 64, 0, 0).dump())
    found = chosen(store, BY_PVC)
    unreadable, spoiled = (each.message for each in found.warnings)
    assert found.backup_id == backup_id(10)
    assert backup_id(40) in unreadable and "DataCorrupt" in unreadable
    assert backup_id(30) in spoiled and "damaged" in spoiled


def test_many_passed_backups_are_counted():
    store = bank_with(of(A, range(21)))
    for number in range(1, 21):
        del store.objects[layout.manifest("site-a", backup_id(number), A)]
    *named, rest = chosen(store, BY_NAME).warnings
    assert len(named) == 7 and rest.message.startswith("13 more")


def test_an_unverified_backup_is_named():
    store = bank_with(of(A, [10]))
    back_up(store, sample("t"), backup_id=backup_id(0))
    [warned] = chosen(store, replace(BY_NAME, require_verified=True)).warnings
    assert backup_id(10) in warned.message


def test_a_limit_that_may_hide_a_newer_backup_is_told(monkeypatch):
    monkeypatch.setattr(search, "MAX_MANIFESTS", 5)
    found = chosen(bank_with(of(A, [1], CSI), of(B, range(10, 20))), BY_PVC)
    assert [each.reason for each in found.warnings] == [selector.NOT_ALL_SEARCHED]


def with_locked(*volumes):
    """Adds an encrypted backup of A, of minute 20."""
    store = bank_with(*volumes)
    back_up(store, sample("t"), backup_id=backup_id(20), keks=(KEK,))
    return store


@pytest.mark.parametrize("selector", [BY_ID, BY_NAME, BY_PVC])
@pytest.mark.parametrize(
    ("keks", "reason"), [((), "BankKeyMissing"), ((KeyEncryptionKey(bytes(range(1, 33))),), "BankKeyWrong")]
)
def test_a_newer_backup_that_needs_a_key_stops_the_restore(selector, keks, reason):
    store = with_locked(of(A, [10], CSI))
    with pytest.raises(InvalidSpec, match=f"{backup_id(20)}.*{backup_id(10)}.*--as-of") as raised:
        select(store, selector, keks=keks, accepts_plain=True)
    assert raised.value.reason == reason
    assert chosen(store, replace(selector, as_of=minute(10))).warnings == ()


def test_a_locked_backup_stops_only_what_it_may_be_of():
    assert chosen(with_locked(of(B, [10])), BackupSelector(volume_id=B)).warnings == ()
    assert chosen(with_locked(of(B, [30])), BY_NAME).warnings == ()
    assert chosen(with_locked(of(B, [10], site="b")), replace(BY_NAME, site="b")).warnings == ()
    [warned] = chosen(with_locked(of(B, [10]), of(A, [5], name="web")), BY_NAME).warnings
    assert "BankKeyMissing" in warned.message
    with pytest.raises(InvalidSpec, match="needs an encryption key"):
        select(with_locked(of(B, [10])), BY_NAME)


def test_a_volume_is_known_by_its_readable_backups_however_many_locked_ones_follow():
    store = with_locked(of(A, [5], name="web"), of(B, [10]))
    for number in range(21, 26):
        back_up(store, sample("t"), backup_id=backup_id(number), keks=(KEK,))
    found = chosen(store, BY_NAME)
    assert (found.backup_id, [each.reason for each in found.warnings]) == (backup_id(10), [P] * 6)


def test_a_namesake_with_many_unreadable_backups_is_still_a_question():
    store = bank_with(of(A, [5, 6, 7, 8, 9]), of(C, [10]))
    for number in (6, 7, 8, 9):
        store.objects[layout.manifest("site-a", backup_id(number), A)] = b"{"
    assert none(store, BY_NAME).reason == "SelectorAmbiguous"


def test_a_plain_backup_in_an_encrypted_bank_is_named():
    [warned] = select(with_locked(of(A, [30])), BY_NAME, keks=(KEK,)).warnings
    assert backup_id(30) in warned.message and "BankPlainBackup" in warned.message


def test_only_replaced_volumes_count_as_superseded():
    store = bank_with(of(A, [10], CSI), INTO_PVC, of(C, [40]))
    rows, _ = from_bank.sample_bank(bank_on(store, now=lambda: LATER), 9, None)
    found = selector.superseded_warnings(rows)
    assert list(found) == [("site-a", A)]
    assert backup_id(30) in found["site-a", A].message


def test_a_recovery_point_shows_its_pvc_and_one_of_a_release_is_read_again():
    about = bank_on(bank_with(of(A, [10], CSI))).find(backup_id(10))
    status = point_status(ReadableBackup(about, False), False, None, 1, LATER)
    raw = {"metadata": {"name": "p", "uid": "u"}, "status": status}
    assert (status["claim"], parse_recovery_point(raw, "", {}).state) == ("shop/data", PointState.READABLE)
    del status["claim"], status["lineage"]
    assert parse_recovery_point(raw, "", {}).state is PointState.UNSEEN
