"""Tests that a repair restores lost small objects, and changes nothing else."""

from datetime import timedelta

import pytest

from cinderbank.bank import layout
from cinderbank.bank.catalog import listing
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.format.records import VOID_RECORD, BaseRef, SessionIntent, Tombstone, TombstoneCause
from cinderbank.bank.maintenance import repair, second_copies
from cinderbank.bank.maintenance.defects import Defect, DefectKind
from cinderbank.bank.maintenance.gc import collect
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.store import redundancy
from cinderbank.facts import VolumeId
from tests.fakes.backups import BACKUP, CHUNK, READER, SITE, VOLUME, back_up, bank_on, sample, write_chunks
from tests.fakes.object_store import MemoryStore
from tests.fakes.volumes import BACKUPS, Volume

CONTENT = sample("tzrsrtr", tail=100)
COMMIT_RECORD = layout.commit_record(SITE, BACKUP, VOLUME)
MANIFEST = layout.manifest(SITE, BACKUP, VOLUME)


def run(store: MemoryStore, keys: Keyring | None = None, *, mends: bool = True) -> list[Defect]:
    return list(repair.Repair(store, keys, store.now, mends=mends).run())


@pytest.fixture
def store() -> MemoryStore:
    """A day later, with all copies there."""
    found = MemoryStore()
    back_up(found, CONTENT)
    found.now += timedelta(days=3)
    second_copies.repair_copies(found)
    return found


def small_objects(store: MemoryStore) -> list[str]:
    return [key for key in store.objects if "/chunks/" not in key]


def test_each_copy_comes_back_byte_for_byte(store: MemoryStore) -> None:
    whole = dict(store.objects)
    assert run(store) == []
    assert len(small_objects(store)) >= 12
    for key in small_objects(store):
        for harm in ("lost", "cut", "changed"):
            store.objects = dict(whole)
            if harm == "changed":
                store.flip(key, 8 * (len(whole[key]) // 2))
            elif harm == "cut":
                store.objects[key] = whole[key][:-7]
            else:
                del store.objects[key]
            damaged = dict(store.objects)
            [told] = run(store, mends=False)
            assert (told.kind, told.key, store.objects) == (DefectKind.COPY, key, damaged)
            if harm != "changed":
                assert second_copies.repair_copies(store) == 1
            else:
                run(store)
            assert store.objects == whole, (key, harm)


def test_copies_of_a_backup_that_is_deleted_meanwhile_stay_away(store: MemoryStore) -> None:
    del store.objects[COMMIT_RECORD]

    def delete_meanwhile(number: int, verb: str, key: str) -> None:
        if (verb, key) == ("PUT", COMMIT_RECORD):
            store.before_request = lambda number, verb, key: None
            bank_on(store).delete(SITE, BACKUP)

    store.before_request = delete_meanwhile
    second_copies.repair_copies(store)
    assert not [key for key in store.objects if "/seals/" in key]


def test_a_removed_key_never_comes_back() -> None:
    store, kek = MemoryStore(), KeyEncryptionKey(bytes(range(32)))
    back_up(store, CONTENT, keks=[kek])
    second_copies.repair_copies(store)
    [wrapped] = [key for key in store.objects if layout.parse_wrapped_key(key)]
    del store.objects[wrapped]
    store.objects[layout.retired_key(kek.id)] = b"{}"
    second_copies.repair_copies(store)
    assert wrapped not in store.objects


@pytest.mark.parametrize("how", ["lost", "damaged", "void"])
def test_a_whole_backup_without_its_commit_record_is_committed(store: MemoryStore, how: str) -> None:
    whole = dict(store.objects)
    if how == "damaged":
        store.spoil(COMMIT_RECORD)
    else:
        store.lose(COMMIT_RECORD)
    if how == "void":
        store.objects[COMMIT_RECORD] = VOID_RECORD.dump()
    [told] = run(store, mends=False)
    assert (told.kind, told.mendable) == (DefectKind.COMMIT_RECORD, True)
    assert "`cinderbank bank repair --run`" in told.problem
    run(store)
    assert store.objects == whole


def test_a_dead_session_with_its_manifest_becomes_the_backup_that_it_is() -> None:
    store = MemoryStore()
    bank = bank_on(store)
    bank.open_session(SITE, BACKUP, VOLUME)
    write_chunks(store, CONTENT, bank_id=bank.open().bank_id)
    assert [flaw for flaw in run(store) if flaw.kind is DefectKind.COMMIT_RECORD] == [], "somebody works at it"
    store.now += timedelta(days=2)
    assert [flaw.kind for flaw in run(store) if flaw.kind is not DefectKind.COPY] == [DefectKind.COMMIT_RECORD]
    assert bank.observe(SITE, BACKUP).committed
    assert not [key for key in store.objects if "/intents/" in key]


def test_what_has_lost_a_chunk_is_not_committed_and_says_what_to_do(store: MemoryStore) -> None:
    store.lose(COMMIT_RECORD)
    del store.objects[layout.chunk(SITE, BACKUP, 1, 2)]
    [told] = run(store)
    assert not told.mendable
    assert f"cinderbank bank delete {BACKUP}" in told.problem
    assert COMMIT_RECORD not in store.objects


def test_who_reused_what_a_gc_may_free_is_not_committed() -> None:
    """The session was voided, its base deleted and rolled without it; then its manifest came."""
    volume = Volume(sample("rtrs"))
    store = volume.store
    volume.back_up(0)
    volume.back_up(1)
    manifest = layout.manifest(SITE, BACKUPS[1], VOLUME)
    late = {key: body for key, body in store.objects.items() if BACKUPS[1] in key}
    for key in late:
        del store.objects[key]
    store.put(layout.intent(SITE, READER), SessionIntent(None, (BaseRef(SITE, BACKUPS[0], VOLUME),)).dump())
    bank_on(store).delete(SITE, BACKUPS[0])
    store.objects.update({key: body for key, body in late.items() if "/seals/" not in key})
    store.now += timedelta(days=2)
    told = [flaw for flaw in run(store) if flaw.key == manifest]
    assert [(flaw.kind, flaw.mendable) for flaw in told] == [(DefectKind.COMMIT_RECORD, False)]
    assert BACKUPS[0] in told[0].problem
    assert layout.commit_record(SITE, BACKUPS[1], VOLUME) not in store.objects


def test_a_lost_deletion_record_is_made_anew_and_the_space_is_freed() -> None:
    volume = Volume(sample("rtrs"))
    store = volume.store
    volume.back_up(0)
    volume.write(0, b"?" * CHUNK)
    volume.back_up(1)
    bank_on(store).delete(SITE, BACKUPS[0])
    deletion_records = [key for key in store.objects if "/rolls/" in key]
    assert deletion_records
    for key in deletion_records:
        del store.objects[key]
    told = [flaw for flaw in run(store) if flaw.kind is DefectKind.DELETION_RECORD]
    assert [flaw.mendable for flaw in told] == [True]
    assert [key for key in store.objects if "/rolls/" in key]
    assert volume.read(1) == volume.contents[1]
    assert [flaw for flaw in run(store) if flaw.kind is DefectKind.DELETION_RECORD] == []


def test_what_nothing_explains_is_told_and_kept(store: MemoryStore) -> None:
    for key in small_objects(store):
        if "/seals/" in key or "/backups/" in key:
            del store.objects[key]
    before = dict(store.objects)
    [told] = run(store)
    assert (told.kind, told.mendable) == (DefectKind.UNKNOWN, False)
    assert f"cinderbank bank delete {BACKUP} --site {SITE} --yes" in told.problem
    assert store.objects == before


@pytest.mark.parametrize("how", ["lost", "damaged"])
def test_a_backup_without_a_whole_manifest_is_named(store: MemoryStore, how: str) -> None:
    store.lose(MANIFEST) if how == "lost" else store.spoil(MANIFEST)
    before = dict(store.objects)
    [told] = run(store)
    assert (told.kind, told.key, told.mendable) == (DefectKind.MANIFEST, MANIFEST, False)
    assert f"cinderbank bank export {BACKUP} FILE --site {SITE} --salvage" in told.problem
    assert store.objects == before


def test_a_backup_that_is_completed_after_the_listing_has_its_manifest(store: MemoryStore) -> None:
    whole = dict(store.objects)
    for copy in redundancy.both_keys(MANIFEST):
        del store.objects[copy]

    def complete(number: int, verb: str, key: str) -> None:
        if verb == "GET" and "/backups/" in key:
            store.objects = whole

    store.before_request = complete
    assert run(store, mends=False) == []
    assert store.objects == whole


@pytest.mark.parametrize("copy", [COMMIT_RECORD, layout.second_copy(COMMIT_RECORD)])
def test_a_backup_is_listed_while_one_copy_of_its_commit_record_is_there(store: MemoryStore, copy: str) -> None:
    del store.objects[copy]
    found, _ = listing.list_newest_first(store, 10)
    assert [(entry.backup_id, entry.problem) for entry in found] == [(BACKUP, None)]


def test_the_commit_record_of_another_backup_in_the_place_of_its_own_is_found(store: MemoryStore) -> None:
    """A commit record does not say whose it is. The second copy is right, and a restore goes on by it."""
    other = BACKUPS[3]
    back_up(store, sample("tt"), backup_id=other)
    whole = dict(store.objects)
    store.objects[COMMIT_RECORD] = whole[layout.commit_record(SITE, other, VOLUME)]
    assert BackupReader.open(store, SITE, BACKUP).geometry.size_bytes == len(CONTENT)
    [told] = run(store)
    assert (told.kind, told.key, store.objects) == (DefectKind.COPY, COMMIT_RECORD, whole)


def test_the_tombstone_of_another_backup_does_not_move_a_session_to_its_volume() -> None:
    """Else repair writes a deletion record that the next garbage collection takes away, again and again."""
    store = MemoryStore()
    volume = Volume(CONTENT, store=store)
    for number in range(2):
        volume.write(number * CHUNK, b"x" * CHUNK)
        volume.back_up(number)
    bank_on(store).delete(SITE, BACKUPS[0])
    second_copies.repair_copies(store)
    assert run(store) == []
    other = VolumeId(READER)
    store.put(layout.tombstone(SITE, BACKUPS[0]), Tombstone(other, TombstoneCause.DELETED).dump())
    assert run(store) == []


def test_backups_that_have_lost_their_commit_records_and_a_deletion_record_are_mended_at_once() -> None:
    """Whether one may be committed is judged by the deletion records: these come first, also where nothing is written."""
    store = MemoryStore()
    volume = Volume(CONTENT, store=store)
    for number in range(3):
        volume.write(number * CHUNK, b"x" * CHUNK)
        volume.back_up(number)
    bank_on(store).delete(SITE, BACKUPS[0])
    store.now += timedelta(days=3)
    second_copies.repair_copies(store)
    for key in [key for key in store.objects if "/rolls/" in key or "/seals/" in key]:
        del store.objects[key]
    for mends in (False, True):
        found = run(store, mends=mends)
        assert [(flaw.kind, flaw.mendable) for flaw in found] == [
            (DefectKind.DELETION_RECORD, True), (DefectKind.COMMIT_RECORD, True), (DefectKind.COMMIT_RECORD, True),
        ]  # fmt: skip
    assert run(store) == []


@pytest.mark.parametrize("part", ["/index/", "/manifest", "/seals/", "/rolls/"])
def test_an_object_that_is_larger_than_any_of_ours_stops_nothing(part: str) -> None:
    """One copy is replaced; when both are too large, nothing is freed of that volume."""
    store = MemoryStore()
    volume = Volume(CONTENT, store=store)
    for number in range(3):
        volume.write(number * CHUNK, b"x" * CHUNK)
        volume.back_up(number)
    bank_on(store).delete(SITE, BACKUPS[0])
    second_copies.repair_copies(store)
    whole = dict(store.objects)
    first = next(key for key in sorted(whole) if part in key and "/second/" not in key)
    store.objects[first] = bytes(20 << 20)
    assert collect(store, SITE).mended_copies == 1
    assert store.objects[first] == whole[first]
    store.spoil(first, bytes(20 << 20))
    run(store, mends=False)
    assert collect(store, SITE).refusal is None
    assert volume.read(2) == volume.contents[2]


def test_an_object_of_a_newer_version_is_told_and_hides_no_other_flaw(store: MemoryStore) -> None:
    del store.objects[MANIFEST]
    store.rewrite(COMMIT_RECORD, b'"major":1', b'"major":2')
    back_up(store, sample("tt"), backup_id=BACKUPS[3])
    store.put(
        layout.tombstone(SITE, BACKUP),
        Tombstone(VOLUME).dump().replace(b'"major":1', b'"major":2').rpartition(b',"sum"')[0] + b"}",
    )
    del store.objects[layout.commit_record(SITE, BACKUPS[3], VOLUME)]
    assert [flaw.kind for flaw in run(store)] == [DefectKind.COPY, DefectKind.UNCHECKED]
