"""Runs the model of the bank's protocol with stale listings. Without any one of their rules, a backup must be lost."""

import pytest

from tests.model.director import DirectedModel
from tests.model.place import Violation
from tests.model.protocol import PROTOCOL
from tests.model.replicas import ReplicatedStore
from tests.model.schedule import StaleSchedule
from tests.model.settling import SETTLING_DAYS
from tests.model.store import Key, manifest_key
from tests.sweeps import sampled

BLOCKS = 20
SCHEDULES = 2000
OLD, BASE, NEW = 10, 30, 2
"""Sessions of one volume. A garbage collection reads the manifest of NEW first."""


@pytest.mark.parametrize("block", sampled(range(BLOCKS), 1))
def test_stale_listings_lose_nothing(block):
    size = SCHEDULES // BLOCKS
    schedules = [StaleSchedule(seed) for seed in range(block * size, (block + 1) * size)]
    assert sum(each.run() for each in schedules) > 5 * size
    assert sum(each.home.store.stale_pages for each in schedules) > 50 * size


def test_random_schedules_lose_backups_if_deletions_need_not_settle():
    with pytest.raises(Violation, match="has lost"):
        for seed in range(100):
            StaleSchedule(seed, PROTOCOL.without("deletions_must_settle")).run()


def base_of_an_unlisted_backup_is_deleted(stage, store):
    stage.back_up(BASE)
    with store.missing():
        stage.back_up(NEW, BASE)
    stage.delete(BASE)
    stage.collect()


def deletion_record_is_listed_before_its_tombstone(stage, store):
    stage.back_up(BASE)
    with store.missing("tomb", "manifest", "intent", "chunk"):
        stage.back_up(NEW, BASE)
        stage.delete(BASE)
    stage.collect()


def start_backup_whose_base_is_deleted(stage, store):
    """The deletion record of BASE omits NEW, which is still running when that deletion is settled. Only its intent is
    listed."""
    stage.back_up(BASE)
    with store.missing():
        writer = stage.writer(NEW, BASE).until("PUT", "chunk")
    stage.delete(BASE)
    store.day += SETTLING_DAYS
    return writer


def backup_ends_long_after_its_base_was_deleted(stage, store):
    writer = start_backup_whose_base_is_deleted(stage, store)
    with store.missing("chunk", "manifest", "seal"):
        writer.finish()
    stage.collect(breaks_percent=100)


def backup_ends_between_two_reads_of_a_gc(stage, store):
    writer = start_backup_whose_base_is_deleted(stage, store)
    slow = stage.gc().until("GET", "manifest", BASE)
    writer.finish()
    stage.collect()
    slow.finish()


def settle_deletion_of_old(stage, store):
    """BASE has chunks of OLD, whose deletion record omits it."""
    stage.back_up(OLD)
    with store.missing():
        stage.back_up(BASE, OLD)
    stage.delete(OLD)
    store.day += SETTLING_DAYS


def back_up_through_base(stage, store):
    with store.missing():
        stage.back_up(NEW, BASE)
    assert OLD in {chunk.session for chunk in store.manifest(NEW).names}


def unlisted_backup_reuses_through_a_deleted_one(stage, store):
    settle_deletion_of_old(stage, store)
    back_up_through_base(stage, store)
    stage.delete(BASE)
    stage.collect()


def base_is_deleted_because_its_manifest_is_lost(stage, store):
    settle_deletion_of_old(stage, store)
    back_up_through_base(stage, store)
    stage.lose(manifest_key(BASE).kind, BASE)
    stage.delete(BASE)
    stage.collect()


def gc_pauses_for_a_week(stage, store):
    settle_deletion_of_old(stage, store)
    slow = stage.gc().until("GET", "manifest", BASE)
    back_up_through_base(stage, store)
    stage.delete(BASE)
    store.day += SETTLING_DAYS
    stage.collect()
    slow.finish()


def tombstone_of_an_undeleted_backup_is_still_listed(stage, store):
    stage.back_up(BASE)
    commit_record = store.get("seal", BASE)
    stage.delete(BASE)
    store.day += SETTLING_DAYS
    with store.missing():
        store.put(Key("seal", BASE), commit_record)
        store.delete(Key("tomb", BASE))
    stage.place.deleted.remove(BASE)
    stage.collect()


def late_manifest_is_repaired(stage, store):
    """NEW was ended before it wrote its manifest. The repair lists neither the tombstone of BASE nor its deletion
    record."""
    stage.back_up(BASE)
    writer = stage.writer(NEW, BASE).until("PUT", "chunk")
    stage.collect(breaks_percent=100)
    with store.missing():
        stage.delete(BASE)
    store.day += SETTLING_DAYS - 2
    with store.missing():
        writer.finish()
    stage.repair()
    store.day += 2
    stage.collect()


DIRECTED = {
    "deletion_frees_nothing": base_of_an_unlisted_backup_is_deleted,
    "deletions_must_settle": base_of_an_unlisted_backup_is_deleted,
    "unlisted_tombstone_is_recent": deletion_record_is_listed_before_its_tombstone,
    "intents_are_closed": backup_ends_long_after_its_base_was_deleted,
    "intents_stay_until_settled": backup_ends_long_after_its_base_was_deleted,
    "intents_lead_to_manifests": backup_ends_long_after_its_base_was_deleted,
    "running_backups_are_asked": backup_ends_between_two_reads_of_a_gc,
    "recent_deletions_are_pinned": unlisted_backup_reuses_through_a_deleted_one,
    "unreadable_recent_deletion_keeps": base_is_deleted_because_its_manifest_is_lost,
    "plan_takes_a_day_at_most": gc_pauses_for_a_week,
    "settled_tombstones_are_read": tombstone_of_an_undeleted_backup_is_still_listed,
    "repair_reads_the_tombstones_of_bases": late_manifest_is_repaired,
}


def play(rule, protocol):
    stage = DirectedModel(protocol, ReplicatedStore)
    DIRECTED[rule](stage, stage.place.store)


@pytest.mark.parametrize("rule", DIRECTED)
def test_a_directed_schedule_loses_a_backup_without_its_rule(rule):
    with pytest.raises(Violation, match="has lost"):
        play(rule, PROTOCOL.without(rule))
    play(rule, PROTOCOL)
