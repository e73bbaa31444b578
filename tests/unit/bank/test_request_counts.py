"""How many requests the work in an old bank takes, and how many of them wait for each other."""

import pytest

from cinderbank.bank import layout
from cinderbank.bank.format.records import Tombstone
from cinderbank.bank.maintenance import freeing
from cinderbank.bank.maintenance.references import ENDED_SESSION_RETENTION
from tests.fakes.backups import SITE
from tests.fakes.far_store import Cost
from tests.scale.aged_bank import AgedBank, backup_id, volume_id

DAYS = 48
"""More than the month after which tombstones, and unused attempts, are deleted."""


@pytest.fixture(scope="module")
def new() -> dict[str, Cost]:
    return AgedBank(1, 2).costs()


def assert_within(found: dict[str, Cost], new: dict[str, Cost], **more: tuple[float, float]) -> None:
    """`more` has the requests and round trips that each kind of work may take beyond those in a new bank."""
    assert found.keys() == more.keys()
    for name, (requests, round_trips) in more.items():
        assert found[name].requests <= new[name].requests + requests, name
        assert found[name].round_trips <= new[name].round_trips + round_trips, name


def test_a_bank_that_keeps_every_night(new: dict[str, Cost]) -> None:
    assert_within(
        AgedBank(1, DAYS).costs(),
        new,
        backup=(DAYS, 1),
        restore=(DAYS, 1),
        deletion=(3 * DAYS, DAYS / 2),
        check=(8 * DAYS, DAYS / 3),
        gc=(3 * DAYS, DAYS / 3),
    )


def test_a_bank_that_deletes_a_backup_each_day(new: dict[str, Cost]) -> None:
    """Each deleted backup still has a chunk that is needed, so it costs a listing."""
    assert_within(
        AgedBank(1, DAYS, kept=4).costs(),
        new,
        backup=(DAYS, 2),
        restore=(DAYS, 1),
        deletion=(16, 8),
        check=(3 * DAYS, DAYS / 3),
        gc=(1.5 * DAYS, DAYS / 3),
    )


def test_other_volumes_cost_no_backup_or_restore_anything(new: dict[str, Cost]) -> None:
    """A deletion in a small site reads their manifests, in case a link is lost."""
    volumes = 16
    assert_within(
        AgedBank(volumes, 2).costs(),
        new,
        backup=(0, 0),
        restore=(0, 0),
        deletion=(2 * volumes, 2),
        check=(22 * volumes, 4 * volumes),
        gc=(6 * volumes, 2 * volumes),
    )


def test_a_gc_reads_indexes_only_for_chunks_that_may_go() -> None:
    aged = AgedBank(2, 3)
    aged.store.now += 2 * ENDED_SESSION_RETENTION
    assert aged.store.cost(aged.collect).requests and not indexes_read(aged)
    given_up = layout.chunk(SITE, backup_id(1, 1), 2, 0)
    aged.store.put(given_up, b"of another attempt")
    aged.store.cost(aged.collect)
    assert indexes_read(aged) == {backup_id(1, 1), backup_id(1, 2)}
    assert given_up not in aged.store.objects


def indexes_read(aged: AgedBank) -> set[str]:
    return {key.split("/")[4] for verb, key in aged.store.requests if verb == "GET" and "/index/" in key}


def test_a_deletion_that_leaves_the_space_to_a_gc_reads_one_manifest(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(freeing, "MAX_PARTS_TO_READ", 3)
    aged = AgedBank(1, 8)
    aged.store.cost(lambda: aged.bank.delete(SITE, backup_id(0, 0)))
    assert sum(verb == "GET" and key.endswith("/manifest") for verb, key in aged.store.requests) == 1
    assert [each.backup_id for each in aged.collect().sessions] == [backup_id(0, 0)]


def test_old_tombstones_are_deleted_together() -> None:
    aged = AgedBank(1, 1)
    before = aged.store.cost(aged.collect)
    for day in range(1, 1000):
        aged.store.put(layout.tombstone(SITE, backup_id(0, day)), Tombstone(volume_id(0)).dump())
    aged.store.now += 2 * ENDED_SESSION_RETENTION
    assert aged.store.cost(aged.collect).requests == before.requests + 1
    assert not [key for key in aged.store.objects if "/tombs/" in key]
