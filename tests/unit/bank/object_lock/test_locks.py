"""Tests that a backup has the lock that it states, whatever came before it."""

import math
import random
import uuid
from collections import Counter
from contextlib import suppress
from copy import deepcopy
from datetime import timedelta
from itertools import count, product

import pytest

from cinderbank.bank import layout
from cinderbank.bank.data.commit import HeartbeatWriter
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.crypto import KeyEncryptionKey, list_keys
from cinderbank.bank.format.records import CommitRecord, with_sum
from cinderbank.bank.maintenance.defects import DefectKind
from cinderbank.bank.maintenance.gc import GcRules, collect
from cinderbank.bank.maintenance.repair import Repair
from cinderbank.bank.metadata import state
from cinderbank.bank.object_lock.locks import LockSetting, lock_entire_backup
from cinderbank.bank.store.versions import LockMode, LockRetention
from cinderbank.bank.verify.check import Checker, CheckPlan, Level
from cinderbank.bank.verify.store_check import register_writer, validate
from cinderbank.errors import Forbidden, Unsupported
from cinderbank.ports.jobs import CopyTransfer
from cinderbank.transfer.copy import run_copy
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes.backups import BACKUP, NOW, READER, SITE, VOLUME, bank_on, rotate_kek
from tests.fakes.locked_site import DAY, KEK, LOCK, LockedSite, ravage
from tests.fakes.object_store import Crash, MemoryStore
from tests.fakes.versioned_store import VersionedMemoryStore
from tests.sweeps import sample_and_all, sampled

both_ways = pytest.mark.parametrize("is_encrypted", [False, True], ids=["plain", "encrypted"])
GOVERNANCE = LockSetting(LockMode.GOVERNANCE, 30)


def new_site(**options):
    return LockedSite(VersionedMemoryStore(), **options)


def lacking(site, backup_id):
    """The objects whose present bytes have no version with what the commit record states."""
    wanted, kept = site.pvc(backup_id).retention, site.store.kept
    return {
        key
        for key in site.needs(backup_id)
        if not any(it.body == kept[key][0].body and it.retention and it.retention.covers(wanted) for it in kept[key])
    }


def assert_locked(site, backup_id, lock=LOCK):
    if lock is None:
        assert site.pvc(backup_id) is None
        return
    pvc = site.pvc(backup_id).retention
    assert pvc.mode == lock.mode and lock.days * DAY <= pvc.until - site.store.now <= lock.max_days * DAY
    assert lacking(site, backup_id) == set()


def kill_from(store, requests):
    """The process dies after so many more requests."""
    last = len(store.requests) + requests

    def kill(number, *_):
        if number >= last:
            raise Crash

    store.before_request = kill


def flaws_of(site, level=Level.EXISTENCE, **options):
    flaws = []
    Checker(site.bank(**options), CheckPlan(level), lambda _: None, flaws.append).run()
    return flaws


def test_a_generation_has_one_end_which_is_late_enough():
    rng = random.Random(1)
    for days in (1, 2, 9, 10, 30, 3650):
        lock, volume = LockSetting(LockMode.COMPLIANCE, days), str(uuid.UUID(int=rng.getrandbits(128)))
        hours = [NOW + timedelta(hours=each, microseconds=rng.randrange(10**6)) for each in range(24 * 40)]
        ends = [lock.of_backup(volume, now).until for now in hours]
        assert all(now + days * DAY < end <= lock.of_shared(now).until for now, end in zip(hours, ends, strict=True))
        assert len(set(ends)) <= 40 // lock.generation_days + 1


def test_volumes_do_not_extend_on_the_same_day():
    rng = random.Random(1)
    days = Counter(LOCK.of_backup(str(uuid.UUID(int=rng.getrandbits(128))), NOW).until.date() for _ in range(1000))
    assert max(days.values()) < 140


@pytest.mark.parametrize("is_encrypted", sampled([False, True], 1))
def test_each_day_is_locked_with_one_request_for_an_object_in_a_generation(is_encrypted):
    site, asked = new_site(is_encrypted=is_encrypted, part_entries=64), Counter()
    for day in range(45):
        if is_encrypted and day == 23:
            keys = site.bank().keys
            keys.new_data_key(list_keys(keys.store))
        site.store.requests.clear()
        [made] = site.days(1)
        asked.update((site.pvc(made).retention, key) for verb, key in site.store.requests if "RETENTION" in verb)
        assert_locked(site, made)
        if len(site.contents) > 3:
            site.bank().delete(SITE, oldest := next(iter(site.contents)))
            del site.contents[oldest]
            collect(site.store, SITE, site.bank().keys, GcRules(max_delete_percent=100))
    assert set(asked.values()) == {1}
    assert len({generation for generation, _ in asked}) in (5, 6)
    assert flaws_of(site, Level.FULL) == []
    needed = set().union(*map(site.needs, site.contents))
    left = filter(layout.is_chunk, site.store.objects.keys() - needed)
    assert {key[-8:] for key in left} == {"00000006"}, "only block hashes are left"


def test_markers_and_journals_get_no_lock():
    site = new_site()
    first, _ = site.days(2)
    site.bank().heartbeat(READER)
    site.bank().delete(SITE, first)
    locked = {layout.first_copy(key) for key, kept in site.store.kept.items() if any(each.retention for each in kept)}
    assert {key.split("/")[2] for key in locked - {layout.BANK}} == {"backups", "chunks", "seals"}


@pytest.mark.parametrize(
    ("is_encrypted", "before", "commit_after_days"),
    [
        (True, "nothing", 0),
        (False, "no lock", 0),
        (False, "this generation", 0),
        (True, "this generation", 12),
        (True, "an older generation", 0),
        (False, "governance", 0),
    ],
)
@pytest.mark.parametrize("stride", sample_and_all(17, 1))
def test_a_kill_between_any_two_requests_leaves_no_false_pvc(is_encrypted, before, commit_after_days, stride):
    start = new_site(
        is_encrypted=is_encrypted, chunks=5, lock={"no lock": None, "governance": GOVERNANCE}.get(before, LOCK)
    )
    start.days(0 if before == "nothing" else 2)
    start.store.now += 10 * DAY * (before != "this generation")
    start.change()
    backup_id, committed = start.new_id(), 0
    for kill_at in count(stride // 2, stride):
        site = new_site(is_encrypted=is_encrypted)
        site.content, site.store.now = start.content, start.store.now
        for name in ("kept", "objects", "modified", "_ids"):
            setattr(site.store, name, deepcopy(getattr(start.store, name)))
        kill_from(site.store, kill_at)
        try:
            site.transfer(backup_id)
            site.store.now += commit_after_days * DAY
            site.commit(backup_id)
            break
        except Crash:
            kill_from(site.store, math.inf)
        if state.read_live_commit(site.store, SITE, backup_id):
            committed += 1
            assert_locked(site, backup_id)
        else:
            site.transfer(backup_id, attempt=2)
        assert_locked(site, site.commit(backup_id))
        assert site.read(backup_id) == site.content
    assert kill_at > 30 and committed >= 4 // stride


@both_ways
@pytest.mark.parametrize("days", sample_and_all(2, 12))
def test_a_copy_is_locked_as_its_own_bank_says_also_after_a_kill(is_encrypted, days):
    source, target = (
        LockedSite(MemoryStore(), lock=None, is_encrypted=is_encrypted),
        new_site(is_encrypted=is_encrypted),
    )
    for made in source.days(days):
        target.store.now, size = source.store.now, len(source.content)
        for kill_at in count(3, 5):
            kill_from(target.store, kill_at)
            try:
                transfer, meter = CopyTransfer(SITE, made, made, size), ProgressMeter(size, lambda _: None)
                run_copy(transfer, source.bank(), target.bank(), meter)
                break
            except Crash:
                kill_from(target.store, math.inf)
                if state.read_live_commit(target.store, SITE, made):
                    assert_locked(target, made)
        kill_from(target.store, math.inf)
        assert_locked(target, made)
        assert (target.read(made), source.pvc(made)) == (source.contents[made], None)


LOCKS_IN_TURN = [
    (LOCK, GOVERNANCE, LOCK),
    (None, LOCK, None, LOCK),
    (LockSetting(LockMode.COMPLIANCE, 300), LockSetting(LockMode.COMPLIANCE, 2)),
]


@pytest.mark.parametrize(("locks", "has_own_etags"), sampled(product(LOCKS_IN_TURN, (False, True)), 1, unpack=True))
def test_the_setting_can_be_changed(locks, has_own_etags):
    site = LockedSite(VersionedMemoryStore(has_own_etags=has_own_etags), is_encrypted=True)
    for lock in locks:
        site.options["lock"] = lock
        for _ in range(11):
            [made] = site.days(1)
            assert_locked(site, made, lock)
    site.store.now += timedelta(seconds=1)
    at, live = (
        site.store.now,
        [it for it in site.contents if site.pvc(it) and site.pvc(it).retention.until > site.store.now],
    )
    ravage(site.store, site.store.destroy, at)
    assert live and all(site.read(each, at=at) == site.contents[each] for each in live)


def test_a_chunk_that_was_overwritten_is_stored_again_and_not_locked_for_ever():
    site = new_site(read_back_period=None)  # the read-back would find it first
    [first] = site.days(1)
    victim = layout.chunk(SITE, first, 1, 0)
    site.store.put(victim, b"?" * len(site.store.objects[victim]))
    [second] = site.days(1)
    assert victim not in site.needs(second) and site.read(second) == site.content
    assert [(flaw.kind, flaw.key) for flaw in flaws_of(site)] == [(DefectKind.LOCK, victim)]


@pytest.mark.parametrize("setting", [LOCK, GOVERNANCE, None], ids=["fewer days", "other mode", "no lock"])
def test_a_key_that_replaces_another_lasts_as_long_as_every_backup(setting):
    site, new = new_site(is_encrypted=True, lock=LockSetting(LockMode.COMPLIANCE, 300)), KeyEncryptionKey(bytes(32))
    [made] = site.days(1)
    site.options["lock"] = setting
    rotate_kek(site.bank().keys, KEK.id, new)
    site.options["keks"] = [new]
    assert flaws_of(site) == []
    at = site.store.now = site.store.now + 200 * DAY
    ravage(site.store, site.store.destroy, at)
    assert site.read(made, at=at) == site.content


@pytest.mark.parametrize("stride", sample_and_all(7, 1))
def test_a_change_of_the_key_without_the_setting_can_be_killed_at_any_request(stride):
    first, new = new_site(is_encrypted=True), KeyEncryptionKey(bytes(32))
    [made] = first.days(1)
    for requests in count(stride // 2, stride):
        site = new_site(keks=[KEK, new], lock=None)
        for name in ("kept", "objects", "modified", "now", "_ids"):
            setattr(site.store, name, deepcopy(getattr(first.store, name)))
        kill_from(site.store, requests)
        with suppress(Crash):
            rotate_kek(site.bank(keks=[KEK]).keys, KEK.id, new)
            break
        site.store.before_request = lambda *_: None
        rotate_kek(site.bank().keys, KEK.id, new)
        at = site.store.now = site.store.now + 20 * DAY
        ravage(site.store, site.store.destroy, at)
        assert site.read(made, at=at, keks=[new]) == first.content, requests
    assert requests > 20


@pytest.mark.parametrize("lock", [None, LOCK], ids=["never locked", "all locks have ended"])
def test_a_key_gets_no_lock_that_no_backup_has(lock):
    site, new = new_site(is_encrypted=True, lock=lock), KeyEncryptionKey(bytes(32))
    site.days(1)
    site.store.now += (LOCK.max_days + 1) * DAY
    rotate_kek(site.bank(lock=None).keys, KEK.id, new)
    assert {tuple(it.retention for it in kept) for key, kept in site.store.kept.items() if new.id in key} == {(None,)}


def test_a_key_that_was_added_without_the_permissions_is_locked_by_the_next_backup():
    site, new = new_site(is_encrypted=True), KeyEncryptionKey(bytes(32))
    site.days(1)

    def refuse(_, verb, key):
        if verb == "GET RETENTION":
            raise Forbidden(key)

    site.store.before_request = refuse
    rotate_kek(site.bank(lock=None).keys, KEK.id, new)
    site.store.before_request = lambda *_: None
    site.options["keks"] = [new]
    assert [flaw.kind for flaw in flaws_of(site)] == [DefectKind.LOCK]
    assert_locked(site, site.back_up())
    assert flaws_of(site) == []


@both_ways
def test_the_pvcs_of_a_bucket_that_was_copied_are_not_believed(is_encrypted):
    old, site = new_site(is_encrypted=is_encrypted), new_site(is_encrypted=is_encrypted)
    made = old.days(2)
    site.store.now, site.content, site.rng = old.store.now, old.content, old.rng
    site.store.put("other ids than those of the old bucket", b"")
    for key, body in sorted(old.store.objects.items(), reverse=True):
        site.store.put(key, body)
    assert [(flaw.kind, flaw.backup.backup_id) for flaw in flaws_of(site)] == [(DefectKind.LOCK, each) for each in made]
    assert_locked(site, site.back_up())
    for each in made:
        reader = BackupReader.open(site.store, SITE, each, site.bank().keys)
        lock_entire_backup(site.store, reader.manifest, reader.entries(), reader.lock.retention)
    assert flaws_of(site, Level.FULL) == []


@both_ways
def test_a_check_finds_each_object_whose_lock_was_ended(is_encrypted):
    site = new_site(is_encrypted=is_encrypted)
    *_, made = site.days(3)
    for key in {layout.first_copy(each) for each in site.needs(made)}:
        copies = [site.store.kept[each][0] for each in (key, layout.second_copy(key)) if each in site.store.kept]
        locks = [each.retention for each in copies]
        for each in copies:
            each.retention = LockRetention(LockMode.COMPLIANCE, site.store.now + DAY)
        assert (key, made) in [(flaw.key, flaw.backup.backup_id) for flaw in flaws_of(site)]
        assert bool(flaws_of(site, Level.MANIFEST)) is not layout.is_chunk(key)
        for each, lock in zip(copies, locks, strict=True):
            each.retention = lock
    site.store.kept[layout.commit_record(SITE, made, VOLUME)][0].retention = None
    assert flaws_of(site) == [], "one copy is enough"


def test_a_check_skips_locks_that_have_ended_and_says_if_it_may_not_ask():
    site = new_site()
    site.days(2)
    site.store.fail_next("GET RETENTION", Forbidden("access denied", reason="BankAccessDenied"))
    assert [flaw.kind for flaw in flaws_of(site)] == [DefectKind.UNCHECKED]
    site.store.now += 50 * DAY
    site.store.requests.clear()
    assert flaws_of(site) == [] and not any("RETENTION" in verb for verb, _ in site.store.requests)


@pytest.mark.parametrize("lock", [LOCK, None])
def test_a_repair_pvcs_only_what_it_locks(lock):
    site = new_site()
    site.days(2)
    site.transfer(made := site.new_id())
    site.store.now += 20 * DAY
    assert [flaw.kind for flaw in Repair(site.store, None, site.store.now, mends=True, lock=lock).run()] == [
        DefectKind.COMMIT_RECORD
    ]
    assert_locked(site, made, lock)


def test_a_store_that_cannot_lock_is_refused_before_anything_is_stored():
    bank = bank_on(store := MemoryStore(), lock=LOCK)
    with pytest.raises(Unsupported, match="S3 Object Lock is not enabled") as refused:
        bank.open_session(SITE, BACKUP, VOLUME)
    assert refused.value.reason == "BankCannotLock" and not any(key.startswith("sites/") for key in store.objects)


def test_a_store_that_forgets_locks_is_refused():
    class Forgetful(VersionedMemoryStore):
        def put_locked(self, key, body, retention, if_absent=False):
            return super().put_locked(key, body, None, if_absent)

    assert validate(new_site().bank(), 4096).problems == ()
    with pytest.raises(Unsupported, match="written with a lock has none"):
        validate(LockedSite(Forgetful()).bank(), 4096)


@pytest.mark.parametrize("lock", [7, {}, {"mode": "Forever", "until": "x"}, {"mode": "Compliance", "until": "2026"}])
def test_a_pvc_that_is_not_understood_is_none(lock):
    stamp = {"name": CommitRecord.NAME, "major": 1, "required": [], "optional": []}
    fields = {"state": "OK", "manifest": "sha256:" + "0" * 64, "size_bytes": 1, "stored_bytes": 1}
    assert CommitRecord.parse(with_sum({"format": stamp, "lock": lock, **fields}), "seal").lock is None


def test_routine_markers_leave_few_versions():
    store, other, seconds = VersionedMemoryStore(), str(uuid.uuid4()), 0
    beats = HeartbeatWriter(store, lambda: seconds)
    for seconds in range(0, 2 * 86400, 300):
        store.now = NOW + timedelta(seconds=seconds)
        beats.heartbeat(SITE, BACKUP)
        assert register_writer(store, SITE, READER, store.now).beside_us == ()
    assert [len(store.kept[key]) for key in (layout.writer(SITE, READER), layout.heartbeat(SITE, BACKUP))] == [4, 48]
    seen = set()
    for _ in range(14):
        store.now += timedelta(minutes=5)
        seen |= {it for writer in (other, READER) for it in register_writer(store, SITE, writer, store.now).beside_us}
    assert seen == {other, READER}


def test_a_later_data_key_needs_no_lock_of_earlier_backups():
    site = new_site(is_encrypted=True, lock=LockSetting(LockMode.COMPLIANCE, 365))
    site.days(1)
    site.options["lock"] = LOCK
    site.store.now += 91 * DAY
    site.days(1)
    assert len(list_keys(site.store).wrapped) == 2 and flaws_of(site) == []


@pytest.mark.parametrize("days_later", [0, 10])
def test_a_later_attempt_extends_the_finished_parts_only_in_a_new_generation(days_later):
    site = new_site(part_entries=64)
    site.days(1)
    site.store.now += 10 * DAY

    def kill(_, verb, key):
        if verb == "PUT" and key.endswith("/manifest"):
            raise Crash

    site.store.before_request = kill
    with pytest.raises(Crash):
        site.transfer(made := site.new_id())
    kill_from(site.store, math.inf)
    site.store.now += days_later * DAY
    site.transfer(made, attempt=2)
    asked = Counter(key for verb, key in site.store.requests if verb == "PUT RETENTION" and layout.is_chunk(key))
    assert set(asked.values()) == {2 if days_later else 1}
    assert_locked(site, site.commit(made))


def test_a_removed_key_is_not_kept_locked():
    site, new = new_site(is_encrypted=True), KeyEncryptionKey(bytes(32))
    site.days(1)
    wrapped = [kept[0] for key, kept in site.store.kept.items() if key.endswith(KEK.id)]
    rotate_kek(site.bank().keys, KEK.id, new)
    site.options["keks"] = [new]
    site.store.now += LOCK.max_days * DAY
    site.days(1)
    assert len(wrapped) == 2 and not any(map(site.store.is_locked, wrapped))


@pytest.mark.parametrize("has_own_etags", [False, True])
@pytest.mark.parametrize("days", [0, 1])
@pytest.mark.parametrize(
    ("before", "after"),
    [
        (LockSetting(LockMode.GOVERNANCE, 300), LockSetting(LockMode.COMPLIANCE, 5)),
        (LOCK, LockSetting(LockMode.GOVERNANCE, 60)),
        (GOVERNANCE, LOCK),
    ],
)
def test_after_a_change_of_the_mode_a_new_key_keeps_each_pvc(before, after, days, has_own_etags):
    site = LockedSite(store := VersionedMemoryStore(has_own_etags=has_own_etags), is_encrypted=True, lock=before)
    [first] = site.days(1)
    content, site.options["lock"] = site.content, after
    site.days(days)
    rotate_kek(site.bank().keys, KEK.id, new := KeyEncryptionKey(bytes(32)))
    site.options["keks"] = [new]
    site.days(1)
    assert flaws_of(site, Level.FULL) == []
    for lock in filter(None, (each.retention for kept in store.kept.values() for each in kept)):
        assert any(asked.of_shared(store.now).covers(lock) for asked in (before, after))

    store.requests.clear()
    for each in site.contents:
        reader = BackupReader.open(store, SITE, each, site.bank().keys)
        lock_entire_backup(store, reader.manifest, reader.entries(), reader.lock.retention)
    assert not [key for verb, key in store.requests if verb == "PUT" and layout.is_chunk(key)]

    at = store.now = site.pvc(first).retention.until - DAY
    ravage(store, store.destroy, at)
    assert site.read(first, at=at) == content


@pytest.mark.parametrize("has_own_etags", [False, True])
def test_two_sites_with_different_modes_keep_one_version_in_each(has_own_etags):
    store = VersionedMemoryStore(has_own_etags=has_own_etags)
    sites = [
        LockedSite(store, 3, is_encrypted=True, lock=lock, volume_id=str(uuid.UUID(int=number)))
        for number, lock in enumerate((LOCK, GOVERNANCE))
    ]
    for _ in range(25):
        newest = [site.days(1)[0] for site in sites]
    assert {len(kept) for key, kept in store.kept.items() if layout.is_shared(layout.first_copy(key))} == {2}
    assert flaws_of(sites[0], Level.FULL) == []
    at = store.now = store.now + 29 * DAY
    store.end_governance()
    ravage(store, store.destroy, at)
    assert sites[0].read(newest[0], at=at) == sites[0].content


def test_a_bank_in_governance_mode_extends_no_lock_in_compliance_mode():
    site = new_site(is_encrypted=True, lock=(short := LockSetting(LockMode.COMPLIANCE, 2)))
    site.days(1)
    site.options["lock"] = LockSetting(LockMode.GOVERNANCE, 365)
    rotate_kek(site.bank().keys, KEK.id, new := KeyEncryptionKey(bytes(32)))
    site.options["keks"] = [new]
    site.back_up()
    locks = filter(None, (each.retention for kept in site.store.kept.values() for each in kept))
    assert max(it.until for it in locks if it.mode is short.mode) <= short.of_shared(site.store.now).until


@both_ways
def test_a_bank_that_was_moved_between_transfer_and_commit_record_is_locked_by_the_commit_record(is_encrypted):
    site = new_site(is_encrypted=is_encrypted)
    site.days(1)
    site.transfer(made := site.new_id())
    old, site.store = site.store, VersionedMemoryStore()
    site.store.now = old.now
    for key, body in reversed(old.objects.items()):
        site.store.put(key, body)
    assert_locked(site, site.commit(made))
