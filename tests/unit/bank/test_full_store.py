"""Tests a store without free space: reads and deletes still work, backups wait."""

from collections.abc import Iterator

import pytest

from cinderbank.bank import layout
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.maintenance.gc import GcRules, collect
from cinderbank.bank.store import redundancy
from cinderbank.errors import SourceGone, StoreFull
from tests.fakes.backups import BACKUP, OTHER_BACKUP, READER, SITE, VOLUME, back_up, bank_on, sample
from tests.fakes.s3_server import Answer, S3Server, error, on, serving
from tests.fakes.volumes import BACKUPS, Volume

CONTENT = sample("trt")
FULL = [
    error(403, "QuotaExceeded"),
    error(507, "XMinioStorageFull"),
    error(403, "AccessDenied", "Cannot upload files, storage cap exceeded"),
]


@pytest.fixture(params=FULL, ids=lambda answer: f"{answer.status} {answer.body[13:30].decode()}")
def server(request: pytest.FixtureRequest) -> Iterator[S3Server]:
    refusal: Answer = request.param
    with serving() as server:
        back_up(server.store, CONTENT)
        server.rules.append(on(refusal, "PUT"))
        yield server


def test_a_restore_needs_no_space(server: S3Server) -> None:
    bank = bank_on(server.client())
    before = set(server.store.objects)
    bank.pin(SITE, BACKUP, READER)
    bank.heartbeat(READER)
    reader = BackupReader.open(bank.store, SITE, BACKUP)
    found = [bytes(reader.read_chunk(each)) for each in reader.entries()]
    assert b"".join(found) == CONTENT
    bank.unpin(READER)
    assert set(server.store.objects) == before
    with pytest.raises(SourceGone):
        bank.pin(SITE, OTHER_BACKUP, READER)


def test_a_backup_waits_for_space(server: S3Server) -> None:
    bank = bank_on(server.client())
    with pytest.raises(StoreFull) as caught:
        bank.open_session(SITE, OTHER_BACKUP, VOLUME)
    assert caught.value.reason == "BankFull"
    assert "delete backups" in caught.value.message
    server.rules.clear()
    bank.open_session(SITE, OTHER_BACKUP, VOLUME)


def chunks_of(server: S3Server, backup_id: str) -> list[str]:
    return [key for key in server.store.objects if f"/chunks/{backup_id}/" in key]


def test_a_deletion_makes_space(server: S3Server) -> None:
    bank = bank_on(server.client())
    assert bank.delete(SITE, BACKUP)
    assert set(server.store.objects) == {*redundancy.both_keys(layout.BANK)}


def test_a_deletion_spares_what_is_shared_and_is_completed_when_there_is_space(server: S3Server) -> None:
    rules, server.rules[:] = list(server.rules), []
    bank_on(server.store).delete(SITE, BACKUP)
    volume = Volume(CONTENT + sample("s"), store=server.store)
    volume.back_up(1)
    volume.write(0, b"another beginning")
    volume.back_up(2)
    server.rules[:] = rules
    bank = bank_on(server.client())
    before = len(chunks_of(server, BACKUPS[1]))
    with pytest.raises(StoreFull):
        bank.delete(SITE, BACKUPS[1])
    assert len(chunks_of(server, BACKUPS[1])) == before - 1
    assert bank.find(BACKUPS[1], SITE) is None
    assert volume.read(2) == volume.contents[2]
    server.rules.clear()
    assert bank.delete(SITE, BACKUPS[1])
    assert volume.read(2) == volume.contents[2]


def test_a_gc_makes_space(server: S3Server) -> None:
    rules, server.rules[:] = list(server.rules), []
    bank = bank_on(server.client())
    bank.pin(SITE, BACKUP, READER)
    bank.delete(SITE, BACKUP)
    bank.unpin(READER)
    assert chunks_of(server, BACKUP)
    server.rules[:] = rules
    report = collect(bank.store, SITE, rules=GcRules(max_delete_percent=100))
    assert (report.refusal, report.kept, chunks_of(server, BACKUP)) == (None, [], [])
