"""Takes the banks that releases have written (tests/golden) through maintenance, losses and deletions."""

import hashlib
import json
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from cinderbank.bank import layout
from cinderbank.bank.catalog import listing
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.format.records import VOID_RECORD, SessionIntent, Tombstone, canonical_json
from cinderbank.bank.maintenance.defects import DefectKind
from cinderbank.bank.maintenance.gc import GcRules, collect
from cinderbank.bank.maintenance.repair import Repair
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.keyring import read_key_file
from cinderbank.bank.salvage.backup import BackupSalvage
from cinderbank.bank.salvage.lookup import find_traces
from cinderbank.bank.verify.check import Checker, CheckOutcome, CheckPlan, Level
from cinderbank.errors import DataCorrupt
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes.backups import CHUNK, IMAGE, SITE, VOLUME, backup_transfer, bank_on
from tests.fakes.glance_images import FakeGlance
from tests.fakes.object_store import Crash, MemoryStore
from tests.fixtures.releases import RELEASES
from tests.unit.bank.data.test_round_trip import read_all
from tests.unit.bank.test_independent_reader import restore

GOLDEN = Path(__file__).parents[2] / "golden"
DELETIONS = [f"{release}/deletion" for release in RELEASES]
HISTORIES = [f"{release}/history" for release in RELEASES]
WITHOUT_SECOND_COPIES = ["format-1/plain", "format-1/incremental", "format-1/encrypted", "40f5e9e/deletion"]


def numbered(number):
    """The id of a session of tests/golden/make_banks.py."""
    return f"01KAPZ5J3VQ6Z0C4M8T2R7W9{number:02}"


FIRST_TOMBSTONE = GOLDEN / "40f5e9e/deletion/bank" / layout.tombstone(SITE, numbered(1))


class Golden:
    def __init__(self, name):
        self.folder, self.store = GOLDEN / name, MemoryStore()
        for path in (self.folder / "bank").rglob("*"):
            if path.is_file():
                self.store.put(path.relative_to(self.folder / "bank").as_posix(), path.read_bytes())
        rows = json.loads((self.folder / "expected.json").read_text())
        self.backups = {(row["site"], row["id"]): row["sha512"] for row in rows}
        self.key_files = sorted(self.folder.glob("*.key"))

    def bank(self, site=SITE, **options):
        keks = [read_key_file(path) for path in self.key_files]
        return bank_on(self.store, site, keks=keks, now=lambda: self.store.now, **options)

    def maintain(self, *pauses_days):
        """Collect after each pause; returns why the last garbage collection has kept chunks."""
        for days in pauses_days:
            self.store.now += timedelta(days=days)
            report = collect(self.store, SITE, self.bank().keys, GcRules(max_delete_percent=100))
            assert report.refusal is None
        return [each.message for each in report.kept]

    def flaws(self, *, read_only=True):
        verdicts, flaws = [], []
        checker = Checker(self.bank(read_only=read_only), CheckPlan(Level.FULL), verdicts.append, flaws.append)
        checker.run()
        assert checker.problems == []
        assert {each.outcome for each in verdicts} <= {CheckOutcome.OK}
        return [(each.kind, each.key) for each in flaws]

    def contents(self):
        keys = self.bank(read_only=True).keys
        return {
            key.session: hashlib.sha512(read_all(self.store, keys, site=key.site, backup_id=key.backup_id)).hexdigest()
            for key in listing.list_backup_keys(self.store)
            if state.exists(self.store, key)
        }

    def keys(self, *parts):
        return sorted(key for key in self.store.objects if all(part in key for part in parts))

    def take(self, keys):
        return {key: self.store.objects.pop(key) for key in keys}

    def delete_as_the_first_release(self, number, *chunks):
        """It writes a tombstone without a cause, and deletes first copies and the chunks that nothing needs."""
        self.store.put(layout.tombstone(SITE, numbered(number)), FIRST_TOMBSTONE.read_bytes())
        self.take(self.keys(f"{SITE}/seals/{numbered(number)}") + self.keys(f"{SITE}/backups/", numbered(number)))
        self.take(layout.chunk(SITE, numbered(session), 1, index) for session, index in chunks)
        del self.backups[SITE, numbered(number)]

    def void_as_the_first_release(self, number):
        """When it finds a manifest without the first copy of its commit record, it writes a VOID commit record and a
        tombstone."""
        commit_record = json.loads(VOID_RECORD.dump())
        del commit_record["sum"]
        self.store.put(layout.commit_record(SITE, numbered(number), VOLUME), canonical_json(commit_record))
        self.store.put(layout.tombstone(SITE, numbered(number)), FIRST_TOMBSTONE.read_bytes())
        return self.backups.pop((SITE, numbered(number)))

    def salvaged(self, number):
        remains = BackupSalvage(self.store, find_traces(self.store, SITE, numbered(number)), None)
        return hashlib.sha512(
            b"".join(
                bytes(piece.read() if piece.read else remains.geometry.chunk_length(piece.index))
                for piece in remains.pieces()
            )
        ).hexdigest()


@pytest.mark.parametrize("name", DELETIONS + HISTORIES)
def test_both_readers_restore_every_backup(name, tmp_path):
    golden = Golden(name)
    before = dict(golden.store.objects)
    assert golden.contents() == golden.backups
    assert golden.store.objects == before
    for (site, backup_id), digest in golden.backups.items():
        done = restore(golden.folder / "bank", tmp_path / "out", *golden.key_files, site=site, backup_id=backup_id)
        assert (done.returncode, done.stderr) == (0, "")
        assert hashlib.sha512((tmp_path / "out").read_bytes()).hexdigest() == digest


@pytest.mark.parametrize("name", [*WITHOUT_SECOND_COPIES, *DELETIONS[1:]])
def test_a_bank_is_clean_before_and_after_its_first_maintenance(name):
    golden = Golden(name)
    before = dict(golden.store.objects)
    assert golden.flaws() == golden.flaws(read_only=False) == []
    assert golden.maintain(0) == golden.flaws() == []
    assert before.items() <= golden.store.objects.items()


@pytest.mark.parametrize("name", [*WITHOUT_SECOND_COPIES, *DELETIONS[1:], *HISTORIES])
def test_maintenance_loses_nothing_and_deletions_free_everything(name):
    golden = Golden(name)
    assert golden.maintain(2, 31, 31) == golden.flaws(read_only=False) == []
    while golden.backups:
        assert golden.contents() == golden.backups
        site, backup_id = oldest = min(golden.backups)
        assert golden.bank(site).delete(site, backup_id)
        del golden.backups[oldest]
        assert golden.maintain(1) == golden.flaws() == []
    golden.maintain(31)
    void_commit_records = [layout.commit_record(SITE, numbered(each), VOLUME) for each in (4, 7) if name in HISTORIES]
    assert golden.keys("sites/") + golden.keys("scrub/") == void_commit_records


@pytest.mark.parametrize("name", [*WITHOUT_SECOND_COPIES, *DELETIONS[1:]])
def test_each_lost_copy_is_reported_after_the_first_maintenance(name):
    golden = Golden(name)
    golden.maintain(0)
    for second in golden.keys("second/"):
        for key in (second, layout.first_copy(second)):
            lost = golden.take([key])
            assert golden.flaws() == [(DefectKind.COPY, key)]
            golden.store.objects |= lost


def test_a_backup_of_a_later_release_without_any_second_copy_has_lost_them():
    golden = Golden("1ea27619/deletion")
    lost = golden.take(golden.keys("second/"))
    assert sorted(golden.flaws()) == [(DefectKind.COPY, key) for key in lost]


def test_an_interrupted_first_maintenance_leaves_at_most_one_backup_with_some_of_its_copies():
    golden = Golden("40f5e9e/deletion")

    def die(count, verb, key):
        if verb == "PUT" and "second/" in key and numbered(3) in key:
            raise Crash

    golden.store.before_request = die
    with pytest.raises(Crash):
        golden.maintain(0)
    assert len(golden.keys("second/", numbered(2))) == 3
    assert golden.flaws() == []


def test_a_deletion_without_a_deletion_record_is_completed_after_30_days_or_by_deleting_again():
    for days, deletes in ((31, False), (0, True)):
        golden = Golden("40f5e9e/deletion")
        unneeded = layout.chunk(SITE, numbered(1), 1, 1)
        golden.bank().delete(SITE, numbered(2))
        assert golden.maintain(0, 29) == []
        assert unneeded in golden.store.objects
        if deletes:
            golden.bank().delete(SITE, numbered(1))
        assert golden.maintain(days) == golden.flaws() == []
        assert golden.keys("chunks/", numbered(1)) == [layout.chunk(SITE, numbered(1), 1, 0)]


def test_a_bank_that_is_being_copied_keeps_the_chunks_of_backups_that_have_not_arrived():
    golden = Golden("40f5e9e/deletion")
    late = golden.take(golden.keys(numbered(2)) + golden.keys(numbered(3)))
    golden.maintain(0, 29)
    golden.store.objects |= late
    assert golden.maintain(2) == []
    assert golden.contents() == golden.backups


@pytest.mark.parametrize("left", ["seals/", "/index/", "/manifest", "chunks/"])
def test_any_trace_of_a_lost_backup_keeps_the_chunks_of_a_deletion_without_a_deletion_record(left):
    golden = Golden("40f5e9e/deletion")
    lost = golden.take(key for key in golden.keys(numbered(2)) if left not in key)
    [why] = golden.maintain(0, 31, 31)
    assert numbered(2) in why
    golden.store.objects |= lost
    assert golden.contents() == golden.backups


def test_repair_commits_a_backup_that_reuses_from_a_deletion_without_a_deletion_record():
    golden = Golden("40f5e9e/deletion")
    golden.take([layout.commit_record(SITE, numbered(2), VOLUME)])
    assert DefectKind.COMMIT_RECORD in dict(golden.flaws())
    assert all(flaw.mendable for flaw in Repair(golden.store, None, golden.store.now, mends=True).run())
    assert golden.contents() == golden.backups


@pytest.mark.parametrize("earlier_pauses_days", [(), (0,), (0, 31)], ids=["single", "second copies", "on a roll"])
@pytest.mark.parametrize(("voided", "other"), [(2, 3), (3, 2)])
def test_a_backup_that_the_first_release_has_voided_is_reported_and_kept(voided, other, earlier_pauses_days):
    golden = Golden("40f5e9e/deletion")
    if earlier_pauses_days:
        golden.maintain(*earlier_pauses_days)
    digest = golden.void_as_the_first_release(voided)
    objects = golden.keys(numbered(voided))
    reported = [(DefectKind.COMMIT_RECORD, layout.manifest(SITE, numbered(voided), VOLUME))]
    assert golden.flaws() == reported
    assert golden.maintain(0, 31, 31) == []
    assert [flaw.mendable for flaw in Repair(golden.store, None, golden.store.now, mends=True).run()] == [False]
    assert golden.bank().delete(SITE, numbered(other))
    assert golden.maintain(0, 31, 31) == []
    assert golden.flaws() == reported
    assert golden.keys(numbered(voided)) == objects
    assert golden.salvaged(voided) == digest
    assert golden.bank().delete(SITE, numbered(voided))
    assert golden.maintain(0) == golden.flaws() == golden.keys("chunks/") == []


def test_repair_commits_a_backup_that_reuses_from_one_that_the_first_release_has_voided():
    golden = Golden("40f5e9e/deletion")
    digest = golden.void_as_the_first_release(2)
    golden.take([layout.commit_record(SITE, numbered(3), VOLUME)])
    list(Repair(golden.store, None, golden.store.now, mends=True).run())
    golden.maintain(0, 31)
    assert golden.contents() == golden.backups
    assert golden.salvaged(2) == digest


def test_second_copies_do_not_bring_back_what_the_first_release_deletes():
    golden = Golden("40f5e9e/deletion")
    golden.maintain(0)
    golden.delete_as_the_first_release(3, (3, 1))
    assert golden.flaws() == golden.maintain(1) == []
    golden.take([layout.tombstone(SITE, numbered(3))])  # as its garbage collection does after 30 days
    assert golden.contents() == golden.backups
    assert golden.flaws() == []


def test_no_deletion_record_is_written_while_the_first_release_deletes_at_a_site():
    golden = Golden("40f5e9e/deletion")
    golden.store.now += timedelta(days=20)
    golden.delete_as_the_first_release(3, (3, 1))
    assert golden.maintain(20) == golden.keys("rolls/") == []
    assert golden.maintain(11) == []
    assert len(golden.keys("rolls/")) == 2


def test_a_deletion_record_is_replaced_when_the_first_release_has_deleted_one_of_its_members():
    golden = Golden("40f5e9e/deletion")
    golden.maintain(31)
    golden.delete_as_the_first_release(3, (3, 1))
    golden.delete_as_the_first_release(2, (2, 3))
    assert golden.maintain(1) == golden.flaws() == []
    assert golden.maintain(31) == golden.keys("chunks/") == []


@pytest.mark.parametrize("name", HISTORIES)
def test_the_damage_that_a_release_has_found_counts_until_a_full_check(name):
    golden = Golden(name)
    golden.maintain(0)
    assert golden.bank().damaged_backups() == {(SITE, numbered(3)), (SITE, numbered(6))}
    golden.flaws(read_only=False)
    golden.maintain(0)
    assert golden.bank().damaged_backups() == set()


@pytest.mark.parametrize("name", HISTORIES)
def test_a_backup_that_a_release_has_begun_is_completed(name):
    golden, glance = Golden(name), FakeGlance()
    data = b"".join(each * CHUNK for each in (b"a", b"i", b"\0", b"h"))
    glance.add(IMAGE, data, "sha512")
    bank, transfer = golden.bank(), replace(backup_transfer(data, attempt=2), backup_id=numbered(7))
    bank.open_session(SITE, numbered(7), VOLUME)
    run_backup(transfer, bank, glance.api(), ProgressMeter(len(data), lambda _: None), Geometry(len(data), CHUNK, 8))
    bank.commit(SITE, numbered(7), VOLUME)
    assert bank.find(numbered(7)).reused_bytes > 0
    assert golden.maintain(0, 31, 31) == golden.flaws() == []
    assert golden.contents() == golden.backups | {(SITE, numbered(7)): hashlib.sha512(data).hexdigest()}


@pytest.mark.parametrize(
    ("kind", "part", "field"), [(Tombstone, "tombs/", "cause"), (SessionIntent, "intents/", "intent_id")]
)
def test_only_an_object_without_a_checksum_may_lack_a_later_field(kind, part, field):
    golden = Golden("1ea27619/history")
    key = golden.keys(part)[0]
    golden.store.rewrite(key, f'"{field}"'.encode(), b'"other"')
    with pytest.raises(DataCorrupt, match=f"field {field}: missing"):
        kind.parse(golden.store.objects[key], key)
