"""The writers and readers of the model. Each `yield` is one request; others may run before it."""

from collections.abc import Generator

from tests.model import deletion_records, families
from tests.model.place import ModelLocation, Violation
from tests.model.store import Commit, Intent, Key, Manifest, Request, is_ok, manifest_key, volume_of

Actor = Generator[Request]
Chain = tuple[Key, ...]
PACK, HASHES = 50, 99
"""The numbers of these objects in an attempt."""


def writer(place: ModelLocation, session: int, bases: tuple[int, ...], attempt: int = 1) -> Actor:
    """W1 to W7. `bases` were chosen a while ago; an intent that is there already says its own."""
    store = place.store
    yield Request("GET", "tomb", session)
    if store.get("tomb", session):
        return
    yield Request("GET", "seal", session)
    commit_record = store.get("seal", session)
    if commit_record:
        if isinstance(commit_record, Commit):
            yield from _commit(place, session, commit_record.manifest)
        return
    own, checks_links = volume_of(session), place.protocol.bases_are_linked
    for base in bases:
        if checks_links and volume_of(base) != own:
            yield from families.link(place, own, volume_of(base))
    yield Request("PUT", "intent", session)
    store.create(Key("intent", session), Intent(store.chance.getrandbits(30), bases))
    yield Request("GET", "intent", session)
    intent = store.open_intent(session)
    if intent is None:
        return
    reused: list[Chain] = []
    hints: set[Key] = set()
    for base in intent.bases:
        if checks_links and volume_of(base) != own and not (yield from families.is_linked(place, own, volume_of(base))):
            continue
        reused += yield from _reused(place, base, hints)
    if (yield from _store(place, session, attempt, intent.pin, reused, hints)):
        manifest = yield from _to_be_committed(place, session)
        if manifest is not None:
            yield from _commit(place, session, manifest)


def _store(
    place: ModelLocation, session: int, attempt: int, pin: int, reused: list[Chain], hints: set[Key]
) -> Generator[Request, None, bool]:
    """W3 and W4; False when it gave up."""
    store = place.store
    own = [Key("chunk", session, attempt * 100 + i) for i in range(store.chance.randint(1, 3))]
    places: list[Chain] = [(key,) for key in own]
    pack, written = Key("chunk", session, attempt * 100 + PACK), set[Key]()
    for chain in reused:
        if place.has_patches and hints and place.patching.random() < 0.7:
            # It may merge the newest patches into its own.
            places.append((*chain[: place.patching.randint(1, len(chain) + 1)], pack))
        else:
            places.append(chain)
    own += [pack] * any(pack in chain for chain in places)
    if place.has_patches:
        written = {Key("chunk", session, attempt * 100 + HASHES)}
        hints = written | {each for each in sorted(hints) if place.patching.random() < 0.5}
    for key in (*own, *written):
        yield Request("PUT", "chunk", session)
        if not store.answered(lambda key=key: store.put(key, 1)):  # type: ignore[misc]
            yield Request("PUT", "chunk", session)
            store.put(key, 1)
    yield Request("LIST", "chunk", session)
    looks = place.protocol.own_chunks_are_listed_before_the_manifest
    if looks and any(key not in store.objects for key in own):
        return False
    yield Request("PUT", "manifest", session)
    body = Manifest(pin, frozenset(key for chain in places for key in chain), tuple(places), frozenset(hints))
    if not store.answered(lambda: store.create(manifest_key(session), body)):
        if store.chance.random() < 0.5:
            return False  # The manifest may land later.
        yield Request("PUT", "manifest", session)
        store.create(manifest_key(session), body)
    return True


def _reused(place: ModelLocation, base: int, hints: set[Key]) -> Generator[Request, None, list[Chain]]:
    """W2: what a base offers for reuse. Its block hashes are added to `hints`, whether they exist or not."""
    store = place.store
    manifest = yield from backup_manifest(place, base)
    if manifest is None:
        return []
    yield Request("LIST", "chunk", base)
    reusable = store.chance.sample(sorted(manifest.places), min(2, len(manifest.places)))
    hints |= manifest.hints
    looked_at = slice(None) if place.protocol.every_object_of_a_chunk_is_listed else slice(1)
    found = [chain for chain in reusable if all(each in store.objects for each in chain[looked_at])]
    if gone := [each for chain in found for each in chain if each not in store.objects]:
        raise Violation(f"{gone} is borrowed, although it does not exist")
    return found


def backup_manifest(place: ModelLocation, session: int) -> Generator[Request, None, Manifest | None]:
    """None unless it is a backup: no deletion record calls it over, it is committed, and has no tombstone."""
    store, rules = place.store, place.protocol
    if rules.base_must_not_be_called_over:
        known = yield from deletion_records.read_all(place, volume_of(session))
        if any(session in deletion_record.over for deletion_record in known.values()):
            return None
    if rules.base_must_have_no_tombstone and not rules.tombstone_is_looked_for_after_the_bases_commit_record:
        yield Request("GET", "tomb", session)
        if store.get("tomb", session):
            return None
    yield Request("GET", "seal", session)
    if not is_ok(store.get("seal", session)):
        return None
    yield Request("GET", "manifest", session)
    manifest = store.manifest(session)
    if rules.base_must_have_no_tombstone and rules.tombstone_is_looked_for_after_the_bases_commit_record:
        yield Request("GET", "tomb", session)
        if store.get("tomb", session):
            return None
    return manifest


def _to_be_committed(place: ModelLocation, session: int) -> Generator[Request, None, Manifest | None]:
    """W5, about the manifest that is there: it may be that of another attempt."""
    store, rules = place.store, place.protocol
    yield Request("GET", "manifest", session)
    manifest = store.manifest(session)
    if manifest is None:
        return None
    if rules.intent_must_be_there_before_the_commit_record:
        yield Request("GET", "intent", session)
        intent = store.open_intent(session)
        if intent is None:
            return None
        if intent.pin != manifest.pin and rules.intent_must_be_the_same_before_the_commit_record:
            return None
    if rules.tombstone_is_looked_for_before_the_commit_record:
        yield Request("GET", "tomb", session)
        if store.get("tomb", session):
            return None
    return manifest


def _commit(place: ModelLocation, session: int, manifest: Manifest) -> Actor:
    store, rules, bank = place.store, place.protocol, place.bank
    yield Request("PUT", "seal", session)
    store.answered(lambda: store.create(Key("seal", session), Commit(manifest)))
    if rules.commit_record_is_read_back:
        yield Request("GET", "seal", session)
        if store.get("seal", session) != Commit(manifest):
            return
        yield Request("GET", "manifest", session)
        if store.manifest(session) != manifest:
            return
    if rules.tombstone_is_looked_for_after_the_commit_record:
        yield Request("GET", "tomb", session)
        if store.get("tomb", session):
            return
    place.known.add(session)
    if place.bank == bank:
        place.completed.add(session)
    if place.closes_intents:
        yield from close_intent(place, session)
        return
    yield Request("DELETE", "intent", session)
    store.answered(lambda: store.delete(Key("intent", session)))


def close_intent(place: ModelLocation, session: int) -> Actor:
    """S2."""
    store = place.store
    yield Request("GET", "intent", session)
    if store.open_intent(session):
        yield Request("PUT", "intent", session)
        store.answered(lambda: store.put(Key("intent", session), Intent(0, (), is_closed=True)))


def reader(place: ModelLocation, session: int, backup: int) -> Actor:
    """A restore: as long as its pin was never taken away it finds every chunk."""
    store = place.store
    pin = Key("intent", session)
    bank = place.bank
    yield Request("PUT", "intent", session)
    if backup in place.deleted | place.cut_off or backup not in place.own | place.copied:
        return  # Deleted already, or half a copy: nothing is promised.
    store.put(pin, Intent(0, (backup,), reads_only=True))
    manifest = yield from backup_manifest(place, backup)
    for chunk in sorted(manifest.names) if manifest else ():
        yield Request("GET", "chunk", chunk.session)
        kept = place.original is None and place.bank == bank and chunk not in place.lost
        if chunk not in store.objects and kept and pin in store.objects:
            raise Violation(f"reader {session} holds a pin, and {chunk} is gone")
    yield Request("DELETE", "intent", session)
    store.delete(pin)
