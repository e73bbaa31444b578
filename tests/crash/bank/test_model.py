"""Runs the model of the bank's protocol. Without any one of its rules, the tests must find a lost backup."""

from collections.abc import Callable
from dataclasses import fields

import pytest

from tests.crash.bank.test_family_model import DIRECTED as DIRECTED_FAMILIES
from tests.crash.bank.test_stale_model import DIRECTED as DIRECTED_STALE
from tests.model.director import DirectedModel
from tests.model.place import Violation
from tests.model.protocol import BELTS, MUTANTS, PROTOCOL, Mutant, Protocol
from tests.model.schedule import Schedule, violation
from tests.model.store import Key, Manifest, Tombstone, manifest_key
from tests.sweeps import sampled

BLOCKS = 10
SCHEDULES = 2000
OLD, BASE, NEW, LAST = 10, 30, 60, 2
"""Sessions of one volume. LAST lies in front of the page that somebody reads after OLD, the others behind."""


@pytest.mark.parametrize("block", sampled(range(BLOCKS), 1))
def test_the_protocol_loses_nothing(block: int) -> None:
    size = SCHEDULES // BLOCKS
    completed = sum(Schedule(seed).run() for seed in range(block * size, (block + 1) * size))
    # A model in which nothing happens would lose nothing either.
    assert completed > 5 * size


def test_a_schedule_is_the_same_for_the_same_seed() -> None:
    assert Schedule(7).run() == Schedule(7).run()
    found = MUTANTS[0]
    assert violation(found.seed, found.protocol) == violation(found.seed, found.protocol)


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.name)
def test_a_random_schedule_loses_a_backup_without_its_rule(mutant: Mutant) -> None:
    assert violation(mutant.seed, mutant.protocol) is not None
    assert violation(mutant.seed) is None


def intent_is_lost_and_put_again(protocol: Protocol) -> None:
    """The first attempt reused chunks under an intent that nobody saw when BASE was deleted."""
    stage = DirectedModel(protocol)
    stage.back_up(BASE)
    first = stage.writer(NEW, BASE).until("PUT", "manifest")
    stage.lose("intent", NEW)
    stage.delete(BASE)
    gc = stage.gc().until("DELETE", "chunk")
    second = stage.writer(NEW, BASE, attempt=2).until("GET", "intent", NEW)
    first.finish()
    gc.finish()
    second.finish()


def deleted_backup_is_discarded(protocol: Protocol) -> None:
    """A backup that was deleted has no commit record, and looks like one that never was."""
    stage = DirectedModel(protocol)
    stage.back_up(BASE)
    stage.back_up(NEW, BASE)
    stage.delete(BASE)
    stage.collect()
    stage.discard(BASE)


def deletion_is_undone(protocol: Protocol) -> None:
    """The commit record is brought back and the tombstone is removed; the deletion record stays."""
    stage = DirectedModel(protocol)
    store = stage.place.store
    stage.back_up(BASE)
    stage.back_up(NEW, BASE)
    commit_record = store.get("seal", BASE)
    stage.delete(BASE)
    store.put(Key("seal", BASE), commit_record)
    store.delete(Key("tomb", BASE))
    stage.collect()
    stage.delete(NEW)
    stage.collect()
    if not (stage.is_backup(BASE) and stage.place.whole(BASE)):
        raise Violation(f"backup {BASE} was brought back, and a collection has deleted it")


def tombstone_is_lost_while_its_chunks_go(protocol: Protocol) -> None:
    stage = DirectedModel(protocol)
    stage.back_up(BASE)
    stage.delete(BASE)
    gc = stage.gc().until("DELETE", "chunk")
    stage.lose("tomb", BASE)
    stage.back_up(NEW, BASE)
    gc.finish()


def deleted_base_is_reused_before_its_deletion_record_is_there(protocol: Protocol) -> None:
    """NEW is not on the deletion record; it is reused by LAST, and is gone, when a slow garbage collection comes to its
    page."""
    stage = DirectedModel(protocol)
    stage.back_up(OLD)
    stage.back_up(BASE)
    deletion = stage.deletion(BASE).until("PUT", "roll")
    stage.back_up(NEW, BASE)
    deletion.finish()
    slow = stage.gc().until("LIST", "manifest")
    slow.step()
    slow.step()
    stage.back_up(LAST, NEW)
    stage.delete(NEW)
    stage.collect()
    slow.finish()


def deletion_is_copied_halfway(protocol: Protocol) -> None:
    """The copy has the tombstone of BASE, not its deletion record, and nothing yet of NEW, which needs BASE."""
    stage = DirectedModel(protocol)
    stage.back_up(BASE)
    stage.back_up(NEW, BASE)
    stage.deletion(BASE).until("PUT", "roll")
    stage.half_copy(BASE).collect()


def member_of_a_deletion_record_is_not_copied_yet(protocol: Protocol) -> None:
    stage = DirectedModel(protocol)
    stage.back_up(BASE)
    stage.back_up(NEW, BASE)
    stage.delete(BASE)
    stage.half_copy(BASE).collect()


def base_of_an_open_member_is_not_copied_yet(protocol: Protocol) -> None:
    stage = DirectedModel(protocol)
    stage.back_up(BASE)
    new = stage.writer(NEW, BASE).until("PUT", "manifest")
    stage.delete(BASE)
    copy = stage.half_copy(BASE, NEW)
    copy.place.store.delete(manifest_key(BASE))
    new.finish()
    copy.collect()


def session_is_taken_for_dead_at_a_copy(protocol: Protocol) -> None:
    """Its manifest and commit record are still to come there."""
    stage = DirectedModel(protocol)
    new = stage.writer(NEW).until("PUT", "manifest")
    copy = stage.half_copy(NEW)
    new.finish()
    copy.collect(breaks_percent=100)


def backup_is_deleted_while_it_is_restored(protocol: Protocol) -> None:
    stage = DirectedModel(protocol)
    stage.back_up(BASE)
    reader = stage.reader(LAST, BASE).until("GET", "chunk")
    stage.delete(BASE)
    stage.collect()
    reader.finish()


def session_is_committed_while_it_is_voided(protocol: Protocol) -> None:
    stage = DirectedModel(protocol)
    new = stage.writer(NEW).until("PUT", "manifest")
    gc = stage.gc(breaks_percent=100).until("PUT", "seal", NEW)
    gc.step()
    new.finish()
    gc.finish()


def session_is_committed_while_it_is_discarded(protocol: Protocol) -> None:
    """An attempt that was taken for dead ends well, and another backup reuses chunks of it."""
    stage = DirectedModel(protocol)
    attempt = stage.writer(BASE).until("PUT", "seal", BASE)
    discarding = stage.discarding(BASE).until("PUT", "tomb", BASE)
    attempt.finish()
    stage.back_up(NEW, BASE)
    discarding.finish()


def discard_outlives_its_tombstone(protocol: Protocol) -> None:
    """So does somebody who has seen no tombstone before, and who opens the session again."""
    stage = DirectedModel(protocol)
    late = stage.writer(BASE).until("PUT", "intent")
    discarding = stage.discarding(BASE).until("DELETE", "intent")
    discarding.step()
    stage.place.store.day += 31
    stage.collect()
    late.finish()
    stage.back_up(NEW, BASE)
    discarding.finish()


def gc_outlives_a_tombstone(protocol: Protocol) -> None:
    """BASE was a backup for a while, and is one again when somebody wakes up who began before."""
    stage = DirectedModel(protocol)
    late = stage.writer(BASE, attempt=2).until("PUT", "intent")
    stage.back_up(BASE)
    stage.delete(BASE)
    slow = stage.gc().until("LIST", "chunk", BASE)
    for _ in range(2):
        stage.collect()
        stage.place.store.day += 31
    stage.collect()
    late.finish()
    stage.back_up(NEW, BASE)
    slow.finish()


def tombstone_of_a_discarded_session_is_lost(protocol: Protocol) -> None:
    """BASE ends well after its discard has looked, and offers a chunk that is about to go."""
    stage = DirectedModel(protocol)
    attempt = stage.writer(BASE).until("PUT", "manifest")
    discarding = stage.discarding(BASE).until("LIST", "roll")
    attempt.finish()
    discarding.until("DELETE", "chunk", BASE)
    stage.lose("tomb", BASE)
    stage.back_up(NEW, BASE)
    discarding.finish()


def voided_session_is_repaired(protocol: Protocol) -> None:
    """It has reused chunks of BASE, and nobody knew of it when BASE was deleted."""
    stage = DirectedModel(protocol)
    stage.back_up(BASE)
    new = stage.writer(NEW, BASE).until("PUT", "manifest")
    stage.collect(breaks_percent=100)
    stage.delete(BASE)
    gc = stage.gc().until("DELETE", "chunk", BASE)
    new.finish()
    stage.repair()
    gc.finish()


def base_is_committed_after_its_discard_has_looked(protocol: Protocol) -> None:
    stage = DirectedModel(protocol)
    attempt = stage.writer(BASE).until("PUT", "manifest")
    new = stage.writer(NEW, BASE).until("GET", "seal", BASE)
    discarding = stage.discarding(BASE).until("DELETE", "intent")
    attempt.finish()
    new.finish()
    discarding.finish()


def member_was_deleted_and_its_deletion_record_is_not_copied_yet(protocol: Protocol) -> None:
    """BASE is on the deletion record, and has passed on to LAST what it had from OLD."""
    stage = DirectedModel(protocol)
    stage.back_up(OLD)
    stage.back_up(BASE, OLD)
    stage.delete(OLD)
    copy = stage.half_copy(OLD)
    stage.back_up(LAST, BASE)
    stage.delete(BASE)
    copy.place.store.put(Key("tomb", BASE), Tombstone.ROLLED)
    copy.collect()


def backup_is_deleted_at_a_copy(protocol: Protocol) -> None:
    """NEW is on the deletion record that was copied, and is not there itself."""
    stage = DirectedModel(protocol)
    stage.back_up(LAST)
    stage.back_up(BASE)
    stage.back_up(NEW, BASE)
    stage.delete(BASE)
    copy = stage.half_copy(BASE, LAST)
    copy.delete(LAST)
    copy.collect()


def another_attempt_is_repaired_at_a_copy(protocol: Protocol) -> None:
    """Its manifest came late to an emptied place, where the commit record of BASE, and NEW, are still to come."""
    stage = DirectedModel(protocol)
    stage.back_up(BASE)
    stage.back_up(NEW, BASE)
    copy, chunk = stage.half_copy(BASE), Key("chunk", BASE, 200)
    copy.place.store.delete(Key("seal", BASE))
    copy.place.store.put(chunk, 1)
    copy.place.store.put(manifest_key(BASE), Manifest(0, frozenset([chunk])))
    copy.repair()
    assert copy.is_backup(BASE)
    copy.collect()


def copy_in_use_is_copied_into_again(protocol: Protocol) -> None:
    """The first place deletes what a backup of the second one needs."""
    stage = DirectedModel(protocol)
    stage.back_up(BASE)
    copy = stage.half_copy(BASE)
    copy.place.original = None
    copy.back_up(NEW, BASE)
    stage.delete(BASE)
    for key, value in stage.place.store.objects.items():
        copy.place.store.put(key, value)
    copy.collect()


def base_is_deleted_while_a_deletion_record_is_made(protocol: Protocol) -> None:
    """LAST came when the manifests had been listed, and its base BASE has a tombstone when the tombstones are."""
    stage = DirectedModel(protocol)
    stage.back_up(OLD)
    stage.back_up(BASE)
    deletion = stage.deletion(OLD).until("LIST", "manifest")
    for _ in range(3):
        deletion.step()
    stage.back_up(LAST, BASE)
    stage.deletion(BASE).until("PUT", "roll")
    deletion.until("PUT", "roll").step()
    stage.collect()


def backup_is_committed_while_a_deletion_record_is_made(protocol: Protocol) -> None:
    stage = DirectedModel(protocol)
    stage.back_up(BASE)
    new = stage.writer(NEW, BASE).until("PUT", "manifest")
    deletion = stage.deletion(BASE).until("LIST", "manifest")
    if not protocol.intents_are_read_before_manifests:
        deletion.until("LIST", "intent")
    new.finish()
    deletion.finish()
    stage.collect()


def patched(protocol: Protocol) -> tuple[DirectedModel, Key]:
    """Returns the pack of BASE too."""
    stage = DirectedModel(protocol)
    stage.place.has_patches = True
    stage.back_up(OLD)
    stage.back_up(BASE, OLD)
    manifest = stage.place.store.manifest(BASE)
    assert manifest is not None
    [pack] = {chain[1] for chain in manifest.places if chain[1:]}
    return stage, pack


def backup_below_a_patch_is_deleted(protocol: Protocol) -> None:
    stage, _ = patched(protocol)
    stage.delete(OLD)
    stage.place.store.day += 31
    stage.collect()


def pack_of_a_base_is_lost(protocol: Protocol) -> None:
    stage, pack = patched(protocol)
    stage.place.lost.add(pack)
    stage.place.store.delete(pack)
    for session in range(NEW, NEW + 10, 2):
        stage.back_up(session, BASE)


Play = Callable[[Protocol], None]

DIRECTED: tuple[tuple[Play, tuple[str, ...]], ...] = (
    (intent_is_lost_and_put_again, ("intent_must_be_the_same_before_the_commit_record",)),
    (intent_is_lost_and_put_again, ("intent_must_be_there_before_the_commit_record",)),
    (deleted_backup_is_discarded, ("discard_asks_who_was_deleted",)),
    (backup_below_a_patch_is_deleted, ("packs_are_live",)),
    (pack_of_a_base_is_lost, ("every_object_of_a_chunk_is_listed",)),
    (deletion_is_undone, ("existing_backups_are_live",)),
    (deletion_is_copied_halfway, ("interrupted_deletion_waits",)),
    (member_of_a_deletion_record_is_not_copied_yet, ("missing_member_keeps",)),
    (member_of_a_deletion_record_is_not_copied_yet, ("members_are_asked",)),
    (base_of_an_open_member_is_not_copied_yet, ("open_members_need_what_their_bases_name",)),
    (session_is_taken_for_dead_at_a_copy, ("void_waits",)),
    (backup_is_deleted_while_it_is_restored, ("pins_keep_deleted_backups",)),
    (session_is_committed_while_it_is_voided, ("void_is_create_only",)),
    (session_is_committed_while_it_is_discarded, ("discard_looks_for_a_commit_record",)),
    (discard_outlives_its_tombstone, ("discard_lists_chunks_first",)),
    (gc_outlives_a_tombstone, ("old_gc_ends",)),
    (tombstone_of_a_discarded_session_is_lost, ("tombstone_is_looked_for_before_the_commit_record",)),
    (voided_session_is_repaired, ("repair_asks_the_deletion_records",)),
    (
        base_is_committed_after_its_discard_has_looked,
        ("tombstone_is_looked_for_after_the_bases_commit_record", "tombstone_is_looked_for_before_the_commit_record"),
    ),
    (member_was_deleted_and_its_deletion_record_is_not_copied_yet, ("deleted_member_keeps",)),
    (backup_is_deleted_at_a_copy, ("members_of_older_deletion_records_stay",)),
    (another_attempt_is_repaired_at_a_copy, ("unused_attempts_wait",)),
    (copy_in_use_is_copied_into_again, ("other_manifests_are_live",)),
    (base_is_deleted_while_a_deletion_record_is_made, ("tombstones_are_listed_first", "other_manifests_are_live")),
    (
        backup_is_committed_while_a_deletion_record_is_made,
        ("intents_are_read_before_manifests", "other_manifests_are_live"),
    ),
    (tombstone_is_lost_while_its_chunks_go, ("base_must_not_be_called_over", "deleted_backup_loses_its_commit_record")),
    (
        deleted_base_is_reused_before_its_deletion_record_is_there,
        ("base_must_have_no_tombstone", "deleted_backup_loses_its_commit_record"),
    ),
)


def _name(value: object) -> str:
    return "+".join(value) if isinstance(value, tuple) else getattr(value, "__name__", "?")


@pytest.mark.parametrize(("play", "rules"), DIRECTED, ids=_name)
def test_a_directed_schedule_loses_a_backup_without_its_rule(play: Play, rules: tuple[str, ...]) -> None:
    with pytest.raises(Violation):
        play(PROTOCOL.without(*rules))
    play(PROTOCOL)
    if len(rules) > 1:
        for rule in rules:
            play(PROTOCOL.without(rule))  # two locks on one door


def test_every_rule_is_missed_or_known_as_a_belt() -> None:
    missed = {rule for _, rules in DIRECTED for rule in rules}
    missed |= DIRECTED_STALE.keys() | DIRECTED_FAMILIES.keys()
    missed |= {rule for mutant in MUTANTS for rule in mutant.rules}
    assert {field.name for field in fields(Protocol)} - missed == BELTS
