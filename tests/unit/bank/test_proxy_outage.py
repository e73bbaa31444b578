"""A proxy answers every request with 404: no object counts as deleted."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

import pytest

from cinderbank.bank import layout
from cinderbank.bank.maintenance.gc import GcRules, collect
from cinderbank.errors import CinderbankError, Retryable
from tests.fakes.backups import BACKUP, OTHER_BACKUP, SITE, VOLUME, back_up, bank_on, sample, write_chunks
from tests.fakes.object_store import MemoryStore
from tests.fakes.s3_server import Answer, Request, S3Server, page, serving
from tests.sweeps import sample_and_all

CONTENT = sample("trtz")


@dataclass
class Outage:
    """Begins at one request and lasts for some; the clients try each five times."""

    begins: int
    lasts: int
    seen: int = 0

    def __call__(self, request: Request) -> Answer | None:
        self.seen += 1
        return page(404) if self.begins <= self.seen < self.begins + self.lasts else None


def begun() -> MemoryStore:
    """A backup that is complete, and a session at work."""
    store = MemoryStore()
    back_up(store, CONTENT, backup_id=OTHER_BACKUP)
    bank = bank_on(store)
    bank.open_session(SITE, BACKUP, VOLUME, incremental=False)
    bank.heartbeat(BACKUP, SITE)
    write_chunks(store, CONTENT, bank_id=bank.open().bank_id)
    return store


def during(outage: Outage, work: Callable[[S3Server], object], store: MemoryStore) -> object:
    with serving(store) as server:
        server.rules.append(outage)
        return work(server)


def collected(server: S3Server) -> object:
    return collect(server.client(), SITE, rules=GcRules(max_delete_percent=100))


@pytest.mark.parametrize(("lasts", "step"), [(1, 3), (1_000_000, 1)], ids=["a moment", "for good"])
@pytest.mark.parametrize("stride", sample_and_all(11, 1))
def test_a_gc_deletes_nothing_that_it_cannot_read(lasts: int, step: int, stride: int) -> None:
    whole = Outage(0, 0)
    during(whole, collected, begun())
    assert whole.seen > 10
    for begins in range(1, whole.seen + 1, step * stride):
        store = begun()
        kept = {key: body for key, body in store.objects.items() if "probes" not in key}
        with suppress(CinderbankError):
            during(Outage(begins, lasts), collected, store)
        assert kept.items() <= store.objects.items(), f"from request {begins} on"
        bank_on(store).commit(SITE, BACKUP, VOLUME)


def test_the_last_step_of_a_transfer_waits_for_the_store() -> None:
    def finish(server: S3Server) -> object:
        return write_chunks(server.client(), CONTENT, bank_id="x", attempt=2)

    whole = Outage(0, 0)
    during(whole, finish, begun())
    for begins in range(1, whole.seen + 1):
        during(Outage(begins, 2), finish, begun())
        with pytest.raises(Retryable):
            during(Outage(begins, 1_000_000), finish, begun())


@pytest.mark.parametrize("look", ["observe", "find"])
def test_a_backup_is_neither_broken_nor_gone(look: str) -> None:
    def looked(server: S3Server) -> object:
        bank = bank_on(server.client())
        if look == "observe":
            return bank.observe(SITE, BACKUP)
        return bank.find(OTHER_BACKUP, SITE)

    whole = Outage(0, 0)
    store = begun()
    right = during(whole, looked, store)
    assert right
    for begins in range(1, whole.seen + 1):
        assert during(Outage(begins, 2), looked, store) == right
        with pytest.raises(Retryable):
            during(Outage(begins, 1_000_000), looked, store)


def test_a_bank_is_not_begun_anew_where_one_may_be() -> None:
    store = begun()
    header = store.objects[layout.BANK]
    for lasts in (1, 1_000_000):
        with suppress(CinderbankError):
            during(Outage(1, lasts), lambda server: bank_on(server.client()).open(), store)
        assert store.objects[layout.BANK] == header
