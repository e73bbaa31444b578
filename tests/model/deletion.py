"""Deletes backups (steps D1 to D3 of docs/adr/bank-format.md) and unfinished sessions in the model."""

from collections.abc import Generator
from functools import partial

from tests.model import deletion_records
from tests.model.actors import Actor, close_intent
from tests.model.place import ModelLocation
from tests.model.store import VOLUMES, Key, Request, Tombstone, is_ok, volume_of


def delete(place: ModelLocation, session: int, rows: int = 3) -> Actor:
    """A user's wish. Its caller repeats it until it ends."""
    return delete_all(place, [session], rows)


def delete_all(place: ModelLocation, sessions: list[int], rows: int = 3) -> Actor:
    """Each step ends for all sessions before the next begins. Only a place with families gets more than one."""
    first = sessions if place.protocol.batch_puts_all_tombstones_first else sessions[:1]
    late = sessions[len(first) :]
    unrecorded = []
    for session in first:
        if (yield from _put_tombstone(place, session)):
            unrecorded.append(session)
    yield from _end(place, unrecorded)
    unrecorded += late
    if not unrecorded:
        return
    note = partial(_note_families, place, set(unrecorded)) if place.has_families else partial(_note, place, *unrecorded)
    while not (yield from note(rows)):
        pass
    for session in late:
        yield from _put_tombstone(place, session)
    yield from _end(place, late)
    for session in unrecorded:
        yield Request("PUT", "tomb", session)
        place.store.put(Key("tomb", session), Tombstone.ROLLED)


def _put_tombstone(place: ModelLocation, session: int) -> Generator[Request, None, bool]:
    """False if the session has a tombstone and a deletion record already."""
    store, volume = place.store, volume_of(session)
    yield Request("GET", "tomb", session)
    if store.get("tomb", session) in (None, Tombstone.NEVER_REUSED):
        yield Request("PUT", "tomb", session)
        place.deleted.add(session)
        store.put(Key("tomb", session), Tombstone.BEGUN)
    elif store.get("tomb", session) is Tombstone.ROLLED:
        known = yield from deletion_records.read_all(place, volume)
        if any(session in deletion_record.over - deletion_record.live for deletion_record in known.values()):
            return False
    return True


def _end(place: ModelLocation, sessions: list[int]) -> Actor:
    store = place.store
    for session in sessions:
        yield Request("GET", "seal", session)
        if place.protocol.deleted_backup_loses_its_commit_record and is_ok(store.get("seal", session)):
            yield Request("DELETE", "seal", session)
            store.delete(Key("seal", session))
    for session in sessions:
        if place.closes_intents:
            yield from close_intent(place, session)
        else:
            yield Request("DELETE", "intent", session)
            store.delete(Key("intent", session))


def _note_families(place: ModelLocation, sessions: set[int], rows: int) -> Generator[Request, None, bool]:
    """As `_note`, with one deletion record for each family."""
    store = place.store
    found = yield from deletion_records.make_for_families(place, sessions, rows)
    if found is None:
        return False
    made, volumes, tombstones = found
    for name, deletion_record, _ in made:
        yield Request("PUT", "roll", name.session)
        store.put(name, deletion_record)
    replaced = {key for _, _, older in made for key in older} - {name for name, _, _ in made}
    for key in sorted(replaced):
        yield Request("DELETE", "roll", key.session)
        store.answered(lambda key=key: store.delete(key))
    return not (yield from deletion_records.list_tombstones(place, volumes, rows)) - tombstones


def _note(place: ModelLocation, session: int, rows: int) -> Generator[Request, None, bool]:
    """D2 and D3; False: again, because another backup of the volume was deleted meanwhile."""
    store, rules, volume = place.store, place.protocol, volume_of(session)
    made = yield from deletion_records.make(place, volume, {session}, rows)
    if made is None:
        return False
    deletion_record, older, tombstones = made
    name = Key(f"roll/{volume}", session)
    yield Request("PUT", "roll", session)
    store.put(name, deletion_record)
    for key in older:
        if key != name:
            yield Request("DELETE", "roll", key.session)
            store.answered(lambda key=key: store.delete(key))  # type: ignore[misc]
    if not rules.tombstones_are_listed_after_the_deletion_record:
        return True
    return not (yield from deletion_records.list_tombstones(place, {volume}, rows)) - tombstones


def discard(place: ModelLocation, session: int, rows: int = 3) -> Actor:
    """An operator ends a session of its own. What was never reused goes at once."""
    store, rules = place.store, place.protocol
    yield Request("LIST", "chunk", session)
    chunks = store.chunks_of(session)
    yield Request("GET", "tomb", session)
    tombstone = store.get("tomb", session)
    yield Request("GET", "seal", session)
    if tombstone is None:
        if is_ok(store.get("seal", session)):
            return  # It is a backup.
        yield Request("PUT", "tomb", session)
        place.deleted.add(session)
        store.put(Key("tomb", session), Tombstone.BEGUN)
    was_deleted = tombstone not in (None, Tombstone.NEVER_REUSED) and rules.discard_asks_who_was_deleted
    if was_deleted or (yield from _may_be_reused(place, session)):
        yield from delete(place, session, rows)
        return
    yield Request("PUT", "tomb", session)
    store.put(Key("tomb", session), Tombstone.NEVER_REUSED)
    yield Request("DELETE", "intent", session)
    store.delete(Key("intent", session))
    if not rules.discard_lists_chunks_first:
        yield Request("LIST", "chunk", session)
        chunks = store.chunks_of(session)
    for chunk in chunks:
        yield Request("DELETE", "chunk", session)
        store.answered(lambda chunk=chunk: place.free(chunk))  # type: ignore[misc]


def _may_be_reused(place: ModelLocation, session: int) -> Generator[Request, None, bool]:
    """By what is there: a commit record, a manifest, or a deletion record that calls it over."""
    store, rules = place.store, place.protocol
    if rules.discard_looks_for_a_commit_record:
        yield Request("GET", "seal", session)
        if is_ok(store.get("seal", session)):
            return True
        yield Request("GET", "manifest", session)
        if store.manifest(session) is not None:
            return True
    if not rules.discard_asks_who_was_deleted:
        return False
    has_chunks = False
    if place.has_families and rules.discard_asks_the_whole_site:
        yield Request("LIST", "chunk", session)
        has_chunks = bool(store.chunks_of(session))
    if has_chunks:
        known = yield from deletion_records.read_at(place, set(range(VOLUMES + 1)))
    else:
        known = yield from deletion_records.read_all(place, volume_of(session))
    return any(session in deletion_record.over for deletion_record in known.values())
