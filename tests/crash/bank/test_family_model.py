"""Runs the model with families and batches. Without any one of their rules, a schedule must lose a backup."""

import pytest

from tests.model.director import DirectedModel
from tests.model.place import Violation
from tests.model.protocol import PROTOCOL
from tests.model.replicas import ReplicatedStore
from tests.model.schedule import FamilySchedule, StaleFamilySchedule
from tests.model.settling import SETTLING_DAYS
from tests.model.store import ModelStore, Request
from tests.sweeps import sampled

BLOCKS, BLOCK_SIZE = 10, 40
OLD, BASE, NEW = 10, 30, 60
"""Sessions of one volume."""
CLONE, NEXT = 31, 61
"""Sessions of another."""


@pytest.mark.parametrize("kind", [FamilySchedule, StaleFamilySchedule])
@pytest.mark.parametrize("block", sampled(range(BLOCKS), 1))
def test_the_protocol_loses_nothing(kind, block):
    schedules = [kind(seed) for seed in range(block * BLOCK_SIZE, (block + 1) * BLOCK_SIZE)]
    assert sum(each.run() for each in schedules) > 3 * BLOCK_SIZE
    # A model without links, or in which nothing is freed, would lose nothing either.
    linked = [each.home for each in schedules if any(key.kind.startswith("link") for key in each.home.store.put_on)]
    assert sum(bool(place.freed) for place in linked) > BLOCK_SIZE / 2


def clone_is_not_copied_yet(stage):
    stage.back_up(OLD)
    stage.back_up(CLONE, OLD)
    stage.delete(OLD)
    stage.half_copy(OLD).collect()


def clone_begins_during_a_deletion(stage):
    stage.back_up(OLD)
    stage.back_up(BASE, OLD)
    deletion = stage.deletion(OLD).until("LIST", "tomb")
    stage.back_up(CLONE, BASE)
    stage.delete(BASE)
    deletion.finish()
    stage.half_copy(OLD, BASE).collect()


def backup_begins_during_a_batch(stage):
    stage.back_up(OLD)
    stage.back_up(BASE, OLD)
    batch = stage.batch(OLD, BASE).until("PUT", "roll")
    stage.back_up(NEW, BASE)
    batch.finish()
    stage.half_copy(OLD, BASE).collect()


def lose_link_and_delete(stage):
    stage.back_up(OLD)
    stage.back_up(CLONE, OLD)
    stage.lose_links()
    stage.delete(OLD)


def link_is_lost(stage):
    lose_link_and_delete(stage)
    stage.collect()


def base_of_a_running_clone_is_deleted(stage):
    lose_link_and_delete(stage)
    running = stage.writer(NEXT, CLONE).until("PUT", "manifest")
    stage.delete(CLONE)
    stage.collect()
    running.finish()


def clone_is_replaced_during_the_comparison(stage):
    lose_link_and_delete(stage)
    slow = stage.gc().until("GET", "any manifest")
    stage.back_up(NEXT, CLONE)
    stage.delete(CLONE)
    stage.collect()
    slow.finish()


def unlisted_backup_replaces_the_clone(stage):
    lose_link_and_delete(stage)
    stage.place.store.day += SETTLING_DAYS
    with stage.place.store.missing():
        stage.back_up(NEXT, CLONE)
    stage.delete(CLONE)
    stage.collect()


def slow_backup_of_the_clone_has_an_unlisted_manifest(stage):
    lose_link_and_delete(stage)
    slow = stage.writer(NEXT, CLONE).until("PUT", "manifest")
    stage.delete(CLONE)
    stage.place.store.day += SETTLING_DAYS
    with stage.place.store.missing("manifest"):
        slow.finish()
    stage.collect()


def discard_is_overtaken_by_a_deletion(stage):
    writer = stage.writer(OLD).until("PUT", "seal")
    slow = stage.discarding(OLD).until("PUT", "tomb")
    writer.finish()
    stage.back_up(CLONE, OLD)
    stage.back_up(NEXT)
    stage.delete(OLD)
    stage.delete(NEXT)  # moves the deletion record to the other volume
    stage.collect()  # removes the manifest, which would tell the discard that the session's chunks are reused
    stage.lose_links()
    slow.finish()


def discarded_session_loses_its_tombstone_and_is_repaired(stage):
    writer = stage.writer(OLD).until("PUT", "manifest")
    stage.discarding(OLD).until("DELETE", "intent")  # it is killed here
    writer.finish()
    slow = stage.gc()
    while slow.next not in (None, Request("LIST", "chunk", OLD)):
        slow.step()
    stage.lose("tomb", OLD)
    stage.repair()
    stage.back_up(CLONE, OLD)
    slow.finish()


DIRECTED = {
    "discarded_session_has_no_manifest": (discarded_session_loses_its_tombstone_and_is_repaired, ModelStore),
    "batch_puts_all_tombstones_first": (backup_begins_during_a_batch, ModelStore),
    "bases_are_linked": (clone_is_not_copied_yet, ModelStore),
    "deletion_records_cover_the_family": (clone_is_not_copied_yet, ModelStore),
    "links_are_read_after_the_tombstones": (clone_begins_during_a_deletion, ModelStore),
    "sweep_is_compared_with_the_site": (link_is_lost, ModelStore),
    "comparison_reads_pinned_bases": (base_of_a_running_clone_is_deleted, ModelStore),
    "comparison_lists_tombstones_again": (clone_is_replaced_during_the_comparison, ModelStore),
    "discard_asks_the_whole_site": (discard_is_overtaken_by_a_deletion, ModelStore),
    "comparison_reads_recent_deletions": (unlisted_backup_replaces_the_clone, ReplicatedStore),
    "comparison_follows_intents": (slow_backup_of_the_clone_has_an_unlisted_manifest, ReplicatedStore),
}


@pytest.mark.parametrize("rule", DIRECTED)
def test_a_directed_schedule_loses_a_backup_without_its_rule(rule):
    schedule, kind = DIRECTED[rule]

    def play(protocol):
        # The seed decides which chunks a backup reuses.
        for seed in range(5):
            schedule(DirectedModel(protocol, kind, has_families=True, seed=seed))

    with pytest.raises(Violation):
        play(PROTOCOL.without(rule))
    play(PROTOCOL)
