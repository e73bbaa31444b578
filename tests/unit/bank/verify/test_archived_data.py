"""Tests data that is not damaged, but cannot be read now: the store has archived it, or its data key is damaged."""

from collections.abc import Iterator
from datetime import timedelta

import pytest

from cinderbank.bank import layout
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.maintenance.gc import GcRules, collect
from cinderbank.bank.maintenance.repair import Repair
from cinderbank.bank.metadata import damage_reports
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import DataWithheld
from cinderbank.bank.verify.check import Checker, CheckOutcome, CheckPlan, CheckVerdict, Level
from tests.crash.bank.whole_bank import DATA, DISK, PARIS, WholeBank, numbered
from tests.fakes.backups import READER, back_up, bank_on, sample
from tests.fakes.object_store import MemoryStore
from tests.fakes.s3_server import S3Server, error, on, serving
from tests.unit.bank.data.test_round_trip import read_all

CONTENT = sample("tzrs", tail=7)
FIRST, SECOND, OTHER = numbered(1), numbered(2), numbered(3)


@pytest.fixture
def server() -> Iterator[S3Server]:
    """SECOND has reused chunks of FIRST, which was deleted; so was OTHER, of another volume."""
    whole = WholeBank()
    whole.back_up(PARIS, FIRST, DISK, "abcd")
    whole.back_up(PARIS, SECOND, DISK, "abcX")
    whole.back_up(PARIS, OTHER, DATA, "efgh")
    whole.bank(PARIS).pin(PARIS, OTHER, READER)
    for backup_id in (FIRST, OTHER):
        whole.bank(PARIS).delete(PARIS, backup_id)
    whole.bank(PARIS).unpin(READER)
    with serving(whole.store) as server:
        yield server


KINDS = {
    "seal": layout.commit_record(PARIS, SECOND, DISK),
    "manifest": layout.manifest(PARIS, SECOND, DISK),
    "index": layout.index_prefix(PARIS, SECOND, DISK),
    "chunks": layout.session_chunks_prefix(PARIS, SECOND),
}


def archive(server: S3Server, key: str) -> None:
    """As a lifecycle rule does it: a GET is refused, and a new PUT makes a readable object."""
    for place in redundancy.both_keys(key):
        server.rules.append(on(error(403, "InvalidObjectState"), "GET", key=place))


def verdicts(server: S3Server) -> dict[str, CheckVerdict]:
    found: dict[str, CheckVerdict] = {}
    bank = bank_on(server.client(), PARIS)
    Checker(bank, CheckPlan(Level.FULL), on_verdict=lambda each: found.update({each.backup_id: each})).run()
    return found


@pytest.mark.parametrize("kind", KINDS)
def test_what_is_archived_is_no_damage_and_stops_no_other_volume(server: S3Server, kind: str) -> None:
    archive(server, KINDS[kind])
    found = verdicts(server)[SECOND]
    assert found.outcome is CheckOutcome.UNCHECKED
    assert "archive" in found.problem
    assert "delete" not in found.problem
    assert not [key for key in server.store.objects if key.startswith(layout.SCRUBS)]
    list(Repair(server.client(), None, server.store.now, mends=False).run())
    for _ in range(2):
        server.store.now += timedelta(days=31)
        report = collect(server.client(), PARIS, rules=GcRules(max_delete_percent=100))
        assert report.refusal is None
    assert not [key for key in server.store.objects if layout.session_chunks_prefix(PARIS, OTHER) in key]
    server.rules.clear()
    assert verdicts(server)[SECOND].outcome is CheckOutcome.OK


def test_one_archived_copy_is_written_again(server: S3Server) -> None:
    key = KINDS["manifest"]
    server.rules.append(lambda request: error(403, "InvalidObjectState") if request.key == key else None)
    server.rules.insert(0, lambda request: server.answer(request) if request.method == "PUT" else None)
    told = list(Repair(server.client(), None, server.store.now, mends=True).run())
    assert [flaw.key for flaw in told] == [key]
    assert ("PUT", key) in server.store.requests


def test_a_damaged_data_key_condemns_no_backup() -> None:
    """The key may be restored from a copy or from object versions: then every backup can be read again."""
    store, kek = MemoryStore(), KeyEncryptionKey(bytes(range(32)))
    back_up(store, CONTENT, keks=[kek])
    names = [key for key in store.objects if layout.parse_wrapped_key(key)]
    whole = dict(store.objects)
    for name in names:
        store.spoil(name)
    bank = bank_on(store, keks=[kek])
    with pytest.raises(DataWithheld, match="until then delete nothing"):
        read_all(store, bank.keys)
    found: list[CheckVerdict] = []
    Checker(bank_on(store, keks=[kek]), CheckPlan(Level.FULL), on_verdict=found.append).run()
    assert [each.outcome for each in found] == [CheckOutcome.UNCHECKED]
    assert not damage_reports.known_damage(store)
    store.objects.update({name: whole[name] for name in names})
    assert read_all(store, bank_on(store, keks=[kek]).keys) == CONTENT
