"""Tests that a check finds every kind of damage, and reports it once."""

import threading
from dataclasses import replace
from datetime import timedelta

import pytest

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog.listing import BackupFilter
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.format.records import Tombstone, TombstoneCause
from cinderbank.bank.layout import AttemptRef
from cinderbank.bank.maintenance import second_copies
from cinderbank.bank.metadata import damage_reports
from cinderbank.bank.verify.check import Checker, CheckOutcome, CheckPlan, CheckVerdict, Level
from cinderbank.errors import SourceGone, Unavailable
from cinderbank.facts import BackupId, BackupSelector, SelectedBackup, SelectionFailure
from cinderbank.ports.jobs import CheckProgress
from tests.fakes.backups import BACKUP, CHUNK, NOW, OTHER_BACKUP, SITE, VOLUME, back_up, bank_on, recommit, sample
from tests.fakes.object_store import MemoryStore
from tests.fakes.volumes import BACKUPS, Volume

CONTENT = sample("tzrsrtr", tail=100)
LEVELS = (Level.EXISTENCE, Level.SAMPLE, Level.FULL)


def check(store: MemoryStore, level: Level = Level.FULL, **options: object) -> Result:
    return check_with(bank_on(store), CheckPlan(level, **options))  # type: ignore[arg-type]


class Result:
    def __init__(self, verdicts: dict[str, CheckVerdict], tally: CheckProgress) -> None:
        self.verdicts = verdicts
        self.tally = tally

    def __getitem__(self, backup_id: str) -> CheckVerdict:
        return self.verdicts[backup_id]


def check_with(bank: StoredBank, plan: CheckPlan) -> Result:
    verdicts: list[CheckVerdict] = []
    checker = Checker(bank, plan, on_verdict=verdicts.append)
    tally = replace(checker.run())
    assert len({v.backup_id for v in verdicts}) == len(verdicts)
    return Result({v.backup_id: v for v in verdicts}, tally)


def chunk(index: int, backup_id: BackupId = BACKUP) -> str:
    return layout.chunk(SITE, backup_id, 1, index)


@pytest.fixture
def store() -> MemoryStore:
    found = MemoryStore()
    back_up(found, CONTENT)
    return found


def reports(store: MemoryStore) -> list[str]:
    return sorted({layout.first_copy(key) for key in store.objects if key.startswith("scrub/")})


@pytest.mark.parametrize("level", list(Level))
def test_a_whole_backup_is_ok_and_no_damage_is_noted(store: MemoryStore, level: Level) -> None:
    before = set(store.objects)
    found = check(store, level)
    assert found[BACKUP].outcome is CheckOutcome.OK
    assert (found.tally.ok, found.tally.damaged, found.tally.percent) == (1, 0, 100.0)
    assert set(store.objects) == before
    assert found.tally.chunks == (0 if level is Level.MANIFEST else 7)
    assert found.tally.chunks_read == {Level.FULL: 7, Level.SAMPLE: 7}.get(level, 0)


@pytest.mark.parametrize("level", LEVELS)
def test_a_missing_chunk_is_found_at_every_level_that_looks(store: MemoryStore, level: Level) -> None:
    del store.objects[chunk(2)]
    assert check(store, Level.MANIFEST)[BACKUP].outcome is CheckOutcome.OK
    found = check(store, level)[BACKUP]
    assert found.outcome is CheckOutcome.DAMAGED
    assert list(found.missing) == [(2, 2)]
    assert list(found.lost()) == [(2 * CHUNK, 3 * CHUNK - 1)]


def test_a_changed_chunk_is_found_by_reading_and_told_in_bytes(store: MemoryStore) -> None:
    last = len(CONTENT) // CHUNK
    store.flip(chunk(3), 400)
    store.flip(chunk(last), 400)
    assert check(store, Level.EXISTENCE)[BACKUP].outcome is CheckOutcome.OK
    found = check(store)[BACKUP]
    assert list(found.bad) == [(3, 3), (last, last)]
    assert list(found.lost())[-1] == (last * CHUNK, len(CONTENT) - 1)
    assert found.lost_bytes() == CHUNK + 100


@pytest.mark.parametrize("cut", [0, 20, 41, 100])
def test_a_cut_chunk_is_found_without_reading_all(store: MemoryStore, cut: int) -> None:
    store.objects[chunk(2)] = store.objects[chunk(2)][:cut]
    found = check(store, Level.EXISTENCE)
    assert list(found[BACKUP].bad) == [(2, 2)]
    assert found.tally.chunks_read <= 1


@pytest.mark.parametrize("level", list(Level))
def test_manifest_commit_record_and_index_are_looked_at_on_every_level(level: Level) -> None:
    keys = [layout.manifest(SITE, BACKUP, VOLUME), layout.commit_record(SITE, BACKUP, VOLUME)]
    keys.append(layout.index_part(SITE, BACKUP, VOLUME, 1, 0))
    for key in keys:
        store = MemoryStore()
        back_up(store, CONTENT)
        store.flip(key, 8 * 60)
        assert check(store, level)[BACKUP].outcome is CheckOutcome.OK, f"{key} lies twice"
        store.flip(layout.second_copy(key), 8 * 60)
        found = check(store, level)[BACKUP]
        assert found.outcome is CheckOutcome.DAMAGED, key
        assert BACKUP in found.problem
    store.lose(keys[0])
    assert "no manifest" in check(store, level)[BACKUP].problem


def test_a_lost_index_part_loses_what_it_tells_of(store: MemoryStore) -> None:
    store.lose(layout.index_part(SITE, BACKUP, VOLUME, 1, 1))
    found = check(store)[BACKUP]
    assert list(found.missing) == [(3, 7)]
    assert list(found.lost()) == [(3 * CHUNK, len(CONTENT) - 1)]


def test_what_a_newer_writer_made_is_not_called_damaged(store: MemoryStore) -> None:
    recommit(store, b'"required":[]', b'"required":["warp"]')
    found = check(store)
    assert found[BACKUP].outcome is CheckOutcome.UNCHECKED
    assert "warp" in found[BACKUP].problem
    assert reports(store) == []


def test_damage_is_reported_in_the_bank_and_known_to_later_backups(store: MemoryStore) -> None:
    store.flip(chunk(2), 400)
    check(store)
    assert len(reports(store)) == 1
    known = damage_reports.known_damage(store)
    assert known.has_chunk(AttemptRef(SITE, BACKUP, 1), 2)
    assert known.has_backup(SITE, BACKUP)
    assert bank_on(store).damaged_backups() == {(SITE, BACKUP)}
    check(store)
    assert len(reports(store)) == 1, "what is known is not told twice"
    assert check(store, Level.MANIFEST)[BACKUP].outcome is CheckOutcome.DAMAGED


@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("only", [True, False])
def test_a_later_clean_check_of_the_same_backup_clears_it(store: MemoryStore, level: Level, only: bool) -> None:
    store.flip(chunk(2), 400)
    check(store)
    store.flip(chunk(2), 400)
    options = {"backup_id": BACKUP} if only else {}
    assert check(store, level, sample_percent=0.0, **options)[BACKUP].outcome is CheckOutcome.OK
    assert reports(store) == []


def test_one_of_two_that_is_mended_leaves_the_other(store: MemoryStore) -> None:
    back_up(store, CONTENT, backup_id=OTHER_BACKUP)
    store.flip(chunk(2), 400)
    store.flip(chunk(4, OTHER_BACKUP), 400)
    check(store)
    store.flip(chunk(2), 400)
    assert check(store, backup_id=BACKUP)[BACKUP].outcome is CheckOutcome.OK
    known = damage_reports.known_damage(store)
    assert not known.has_backup(SITE, BACKUP)
    assert known.has_backup(SITE, OTHER_BACKUP)
    assert not known.has_chunk(AttemptRef(SITE, BACKUP, 1), 2)
    assert known.has_chunk(AttemptRef(SITE, OTHER_BACKUP, 1), 4)


def test_the_report_of_a_deleted_backup_goes_with_the_next_whole_check(store: MemoryStore) -> None:
    store.flip(chunk(2), 400)
    check(store)
    bank_on(store).delete(SITE, BACKUP)
    check(store, Level.MANIFEST)
    assert len(reports(store)) == 1
    check(store, Level.EXISTENCE)
    assert reports(store) == []


def test_a_check_that_could_not_read_a_manifest_forgets_nothing(store: MemoryStore) -> None:
    store.flip(chunk(2), 400)
    check(store)
    away = {key: body for key, body in store.objects.items() if key.endswith("/manifest")}
    for key in away:
        del store.objects[key]
    assert check(store)[BACKUP].outcome is CheckOutcome.DAMAGED
    store.objects.update(away)
    assert damage_reports.known_damage(store).has_chunk(AttemptRef(SITE, BACKUP, 1), 2)
    assert list(check(store)[BACKUP].bad) == [(2, 2)]


@pytest.mark.parametrize("which", ["first", "second"])
def test_damage_stays_known_when_one_copy_of_its_report_is_lost(store: MemoryStore, which: str) -> None:
    """Otherwise the next incremental reuses a chunk that is known to be bad, and cannot be restored."""
    store.flip(chunk(2), 400)
    check(store)
    [report] = reports(store)
    lost = report if which == "first" else layout.second_copy(report)
    body = store.objects.pop(lost)
    assert damage_reports.known_damage(store).has_chunk(AttemptRef(SITE, BACKUP, 1), 2)
    assert second_copies.repair_copies(store) == 1
    assert store.objects[lost] == body


def test_a_damaged_report_goes_once_every_chunk_was_read(store: MemoryStore) -> None:
    """While it is there nothing is reused; what it told must be known again before it goes."""
    store.flip(chunk(2), 400)
    check(store)
    [damaged] = reports(store)
    store.spoil(damaged)
    assert check(store, Level.SAMPLE, sample_percent=0.0)[BACKUP].outcome is CheckOutcome.OK
    assert damaged in reports(store)
    assert check(store, Level.FULL)[BACKUP].outcome is CheckOutcome.DAMAGED
    assert damaged not in reports(store)
    assert damage_reports.known_damage(store).has_chunk(AttemptRef(SITE, BACKUP, 1), 2)


@pytest.mark.parametrize("lost", ["seal", "tomb"])
def test_a_note_stays_while_anything_may_need_the_chunk(store: MemoryStore, lost: str) -> None:
    """A lost commit record is no deletion; and a deleted backup's chunk may still be reused as long as it is there."""
    store.flip(chunk(2), 400)
    check(store)
    if lost == "seal":
        store.lose(layout.commit_record(SITE, BACKUP, VOLUME))
    else:
        store.objects[layout.tombstone(SITE, BACKUP)] = Tombstone(VOLUME, TombstoneCause.DELETING).dump()
    store.now += timedelta(days=2)
    check(store)
    assert damage_reports.known_damage(store).has_chunk(AttemptRef(SITE, BACKUP, 1), 2)


def test_thousands_of_damaged_backups_make_few_reports(monkeypatch: pytest.MonkeyPatch) -> None:
    """In small: a report that holds 5 backups, and 23 damaged ones. Older reports are brought together."""
    monkeypatch.setattr(damage_reports, "MAX_BACKUPS", 5)
    monkeypatch.setattr("cinderbank.bank.metadata.damage_reports.MAX_BACKUPS", 5)
    monkeypatch.setattr("cinderbank.bank.metadata.damage_reports.MAX_UNMERGED_REPORTS", 5)
    store, ids = MemoryStore(), [BackupId(f"01KAPZ5J3VQ6Z0C4M8T2R7W9{n:02d}") for n in range(23)]
    for backup_id in ids:
        back_up(store, sample("t"), backup_id=backup_id)
        del store.objects[chunk(0, backup_id)]
    for backup_id in ids:
        check(store, backup_id=backup_id)
        assert len(reports(store)) <= 10
    assert check(store).tally.damaged == 23
    assert len(reports(store)) == 5
    assert len(bank_on(store).damaged_backups()) == 23
    check(store)
    assert len(reports(store)) == 5


def test_a_check_that_dies_leaves_what_was_known(store: MemoryStore) -> None:
    """In whatever order reports are put and deleted: never less than what is true."""
    store.flip(chunk(2), 400)
    store.flip(chunk(4), 400)
    check(store)
    store.flip(chunk(4), 400)
    begun = dict(store.objects)
    for stop in range(1000):
        store.objects = dict(begun)
        first = len(store.requests)

        def die(number: int, verb: str, key: str, at: int = first + stop) -> None:
            if number == at:
                raise Unavailable("away")

        store.before_request = die
        try:
            check(store)
        except Unavailable:
            assert damage_reports.known_damage(_calm(store)).has_chunk(AttemptRef(SITE, BACKUP, 1), 2)
        else:
            break
    assert stop > 10
    assert next(iter(damage_reports.known_damage(_calm(store)).chunks.values())).count() == 1


def _calm(store: MemoryStore) -> MemoryStore:
    store.before_request = lambda count, verb, key: None
    return store


def test_a_read_only_bank_tells_and_writes_nothing(store: MemoryStore) -> None:
    store.flip(chunk(2), 400)
    before = dict(store.objects)
    found = check_with(bank_on(store, read_only=True), CheckPlan(Level.FULL))
    assert found[BACKUP].outcome is CheckOutcome.DAMAGED
    assert store.objects == before


def test_a_report_that_is_locked_goes_on_being_believed(store: MemoryStore) -> None:
    store.flip(chunk(2), 400)
    check(store)
    store.flip(chunk(2), 400)
    [key] = reports(store)
    store.locked.add(key)
    checker = Checker(bank_on(store), CheckPlan(Level.FULL), on_verdict=lambda verdict: None)
    checker.run()
    assert checker.reports_kept == [key]
    assert key in checker.problems[0]
    assert reports(store) == [key]


def test_a_sample_is_the_same_for_the_same_seed_and_about_as_large_as_told() -> None:
    store = MemoryStore()
    back_up(store, sample("r" * 400), part_entries=65_536)
    read = {}
    for seed in (1, 2):
        for _ in range(2):
            first = len(store.requests)
            found = check(store, Level.SAMPLE, sample_percent=25.0, seed=seed)
            keys = {k for v, k in store.requests[first:] if v == "GET" and "/chunks/" in k}
            assert read.setdefault(seed, keys) == keys
            assert 60 <= found.tally.chunks_read <= 140
            assert found.tally.chunks == 400
    assert read[1] != read[2]


def test_existence_costs_a_list_and_no_request_for_each_chunk() -> None:
    store = MemoryStore()
    back_up(store, sample("r" * 400), part_entries=65_536)
    first = len(store.requests)
    check(store, Level.EXISTENCE)
    assert len(store.requests) - first < 60


def test_a_store_that_is_away_is_an_error_and_no_damage(store: MemoryStore) -> None:
    def away(number: int, verb: str, key: str) -> None:
        if key == chunk(3):
            raise Unavailable("away", reason="BankUnavailable")

    store.before_request = away
    with pytest.raises(Unavailable):
        check(store)
    assert reports(_calm(store)) == []


def test_a_backup_that_is_deleted_meanwhile_is_no_damage(store: MemoryStore) -> None:
    def delete_meanwhile(number: int, verb: str, key: str) -> None:
        if verb == "GET" and key == chunk(3):
            _calm(store)
            bank_on(store).delete(SITE, BACKUP)

    store.before_request = delete_meanwhile
    found = check(store)
    assert found.verdicts == {}
    assert reports(store) == []


def test_what_to_check_can_be_chosen(store: MemoryStore) -> None:
    back_up(store, CONTENT, backup_id=OTHER_BACKUP)
    assert set(check(store).verdicts) == {BACKUP, OTHER_BACKUP}
    assert set(check(store, backup_id=OTHER_BACKUP).verdicts) == {OTHER_BACKUP}
    assert check(store, wanted=BackupFilter(site="site-b")).verdicts == {}
    with pytest.raises(SourceGone) as caught:
        check(store, backup_id=BackupId("01KAPZ5J3VQ6Z0C4M8T2R7W9XG"))
    assert caught.value.reason == "BackupNotFound"


class Meeting(MemoryStore):
    """Returns the commit record of a backup only when those of all others are asked for at the same moment."""

    def __init__(self, backups: int) -> None:
        super().__init__()
        self.barrier = threading.Barrier(backups, timeout=60)

    def get(self, key: str, max_bytes: int) -> bytes | None:
        if "/seals/" in key and layout.first_copy(key) == key:
            self.barrier.wait()
        return super().get(key, max_bytes)


def test_the_small_objects_of_several_backups_are_read_side_by_side() -> None:
    store, ids = Meeting(3), BACKUPS[:3]
    whole = MemoryStore()
    for backup_id in ids:
        back_up(whole, CONTENT, backup_id=backup_id)
    store.objects = whole.objects
    assert check(store, Level.EXISTENCE).tally.ok == 3


def test_progress_grows_to_a_hundred(store: MemoryStore) -> None:
    progress: list[float] = []
    back_up(store, CONTENT, backup_id=OTHER_BACKUP)
    Checker(
        bank_on(store),
        CheckPlan(Level.FULL),
        on_verdict=lambda verdict: None,
        on_progress=lambda tally: progress.append(tally.percent),
    ).run()
    assert progress == sorted(progress)
    assert progress[-1] == 100.0


# Backups that share chunks.


def shared_volume() -> Volume:
    volume = Volume(sample("rtrsrtr", tail=100))
    volume.back_up(0)
    volume.write(4 * CHUNK, b"changed")
    volume.back_up(1)
    return volume


def test_a_shared_chunk_is_read_once_and_counts_for_all_that_need_it() -> None:
    volume = shared_volume()
    found = check(volume.store)
    assert found.tally.ok == 2
    assert found.tally.chunks_read == found.tally.chunks == 8 + 1
    volume.store.flip(layout.chunk(SITE, BACKUPS[0], 1, 2), 400)
    volume.store.flip(layout.chunk(SITE, BACKUPS[0], 1, 4), 400)
    found = check(volume.store)
    assert found.tally.chunks_read == 9
    assert list(found[BACKUPS[0]].bad) == [(2, 2), (4, 4)]
    assert list(found[BACKUPS[1]].bad) == [(2, 2)]
    known = damage_reports.known_damage(volume.store)
    assert {ref.backup_id for ref in known.backups} == set(BACKUPS[:2])


def test_the_next_backup_after_a_check_heals() -> None:
    """What is known to be lost is stored anew, and only that."""
    volume = shared_volume()
    volume.store.flip(layout.chunk(SITE, BACKUPS[0], 1, 2), 400)
    check(volume.store)
    puts = len(volume.chunk_puts())
    volume.back_up(2)
    assert len(volume.chunk_puts()) - puts == 1
    assert volume.read(2) == volume.contents[2]
    found = check(volume.store)
    assert found[BACKUPS[2]].outcome is CheckOutcome.OK
    assert found[BACKUPS[1]].outcome is CheckOutcome.DAMAGED


def test_many_sessions_are_asked_for_by_few_lists(monkeypatch: pytest.MonkeyPatch) -> None:
    """More sessions than listings may be open: still right, only dearer."""
    monkeypatch.setattr("cinderbank.bank.metadata.chunk_presence.MAX_OPEN_LISTINGS", 2)
    volume = Volume(sample("rrrrrrrr"))
    for number in range(6):
        volume.write((number % 7) * CHUNK, bytes([number + 1]) * 50)
        volume.back_up(number)
    del volume.store.objects[layout.chunk(SITE, BACKUPS[0], 1, 7)]
    found = check(volume.store, Level.EXISTENCE)
    assert found.tally.damaged == 6
    assert all(list(v.missing) == [(7, 7)] for v in found.verdicts.values())


# Encrypted banks.


def test_an_encrypted_backup_is_judged_with_its_key_only() -> None:
    store, kek = MemoryStore(), KeyEncryptionKey(bytes(range(32)))
    back_up(store, CONTENT, keks=[kek])
    assert check_with(bank_on(store, keks=[kek]), CheckPlan(Level.FULL)).tally.ok == 1
    blind = check_with(bank_on(store), CheckPlan(Level.FULL))
    assert blind[BACKUP].outcome is CheckOutcome.UNCHECKED
    store.flip(chunk(2), 999)
    found = check_with(bank_on(store, keks=[kek]), CheckPlan(Level.FULL))
    assert list(found[BACKUP].bad) == [(2, 2)]
    before = reports(store)
    assert len(before) == 1
    assert check_with(bank_on(store), CheckPlan(Level.FULL)).tally.unchecked == 1
    assert reports(store) == before, "who cannot judge takes nothing back"


def test_samples_with_consecutive_seeds_read_everything() -> None:
    """And the same seed the same again."""
    big = MemoryStore()
    back_up(big, sample("r" * 64))
    read: list[set[str]] = []
    for seed in (*range(10), 0):
        big.requests.clear()
        check(big, Level.SAMPLE, sample_percent=10.0, seed=seed)
        read.append({key for verb, key in big.requests if verb == "GET" and "/chunks/" in key})
    assert len(set().union(*read[:10])) == 64
    assert sum(len(each) for each in read[:10]) == 64, "none is read twice"
    assert read[10] == read[0]


# What restore drills report.

DRILL = "5a1f0000-0000-4000-8000-000000000001"
"""Uid of a VolumeRestore."""
DRILLED = {(SITE, BACKUP)}


def is_chosen(store: MemoryStore, here: str) -> bool:
    found = bank_on(store, here).select(BackupSelector(volume_id=VOLUME))
    if isinstance(found, SelectedBackup):
        return True
    assert isinstance(found, SelectionFailure) and "a restore drill found it damaged" in found.message
    return False


@pytest.mark.parametrize(("by", "bad_at"), [(SITE, {SITE, "site-b", "site-c"}), ("site-b", {"site-b"})])
def test_a_difference_counts_where_it_was_found_and_everywhere_when_the_writer_found_it(
    store: MemoryStore, by: str, bad_at: set[str]
) -> None:
    """A user of site-b whose cloud returns what he likes spoils no other site's backups."""
    sites = (SITE, "site-b", "site-c")
    assert all(is_chosen(store, here) for here in sites)
    for _ in range(2):
        assert bank_on(store, by).report_difference(SITE, BACKUP, VOLUME, DRILL)
    assert len(reports(store)) == 1, "idempotent"
    for here in sites:
        assert (bank_on(store, here).damaged_backups() == DRILLED) == (here in bad_at)
        assert is_chosen(store, here) == (here not in bad_at)


def test_only_a_full_check_of_the_backup_takes_a_difference_back(store: MemoryStore) -> None:
    back_up(store, CONTENT, backup_id=OTHER_BACKUP)
    bank_on(store).report_difference(SITE, BACKUP, VOLUME, DRILL)
    for level in (Level.MANIFEST, Level.EXISTENCE, Level.SAMPLE):
        check(store, level)
    check(store, Level.FULL, backup_id=OTHER_BACKUP)
    assert bank_on(store).damaged_backups() == DRILLED
    check(store, Level.FULL, backup_id=BACKUP)
    assert bank_on(store).damaged_backups() == frozenset()
    assert reports(store) == []


def test_a_difference_stays_beside_damage_that_a_check_finds(store: MemoryStore) -> None:
    bank_on(store).report_difference(SITE, BACKUP, VOLUME, DRILL)
    lost = store.objects.pop(chunk(2))
    check(store, Level.FULL)
    assert len(reports(store)) == 2
    store.objects[chunk(2)] = lost
    check(store, Level.EXISTENCE)
    assert bank_on(store).damaged_backups() == DRILLED, "the chunk is back, and not all was read"
    check(store, Level.FULL)
    assert bank_on(store).damaged_backups() == frozenset()


def test_reports_that_are_joined_leave_those_of_drills_alone(store: MemoryStore) -> None:
    bank_on(store).report_difference(SITE, BACKUP, VOLUME, DRILL)
    del store.objects[chunk(2)]
    for number in range(damage_reports.MAX_UNMERGED_REPORTS + 2):
        damage = damage_reports.Damage()
        damage.add_chunk(AttemptRef(SITE, BACKUP, 1), 2)
        store.put(layout.scrub(SITE, layout.ulid(number)), damage_reports.DamageReport(NOW, "full", damage).dump())
    check(store, Level.EXISTENCE)
    levels = [
        report.level
        for _, report in damage_reports.read_reports(store)
        if isinstance(report, damage_reports.DamageReport)
    ]
    assert sorted(levels) == ["drill", "existence"]


def test_the_report_of_a_deleted_backup_goes_with_a_check_of_the_bank(store: MemoryStore) -> None:
    back_up(store, CONTENT, backup_id=OTHER_BACKUP)
    bank_on(store).report_difference(SITE, BACKUP, VOLUME, DRILL)
    while not bank_on(store).delete(SITE, BACKUP):
        pass
    check(store, Level.FULL, backup_id=OTHER_BACKUP)
    assert len(reports(store)) == 1
    check(store, Level.EXISTENCE)
    assert reports(store) == []


def test_nothing_that_lies_in_the_bank_stops_the_report_of_a_difference(store: MemoryStore) -> None:
    store.objects[layout.commit_record(SITE, BACKUP, VOLUME)] = b"nonsense"
    assert bank_on(store).report_difference(SITE, BACKUP, VOLUME, DRILL)
    assert bank_on(store).damaged_backups() == DRILLED
    before = dict(store.objects)
    assert not bank_on(store, read_only=True).report_difference(SITE, BACKUP, VOLUME, DRILL)
    assert store.objects == before
