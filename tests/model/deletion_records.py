"""The deletion records of the model: the sessions that may still need chunks of deleted backups."""

from collections.abc import Generator, Set

from tests.model.families import family_of
from tests.model.place import ModelLocation
from tests.model.store import DeletionRecord, Key, Request, volume_of


def read_all(place: ModelLocation, volume: int) -> Generator[Request, None, dict[Key, DeletionRecord]]:
    """Those of the volume's family."""
    return (yield from read_at(place, (yield from family_of(place, volume))))


def read_at(place: ModelLocation, volumes: Set[int]) -> Generator[Request, None, dict[Key, DeletionRecord]]:
    found = {}
    for volume in sorted(volumes):
        yield Request("LIST", "roll")
        for key in place.store.listing(f"roll/{volume}"):
            yield Request("GET", "roll", key.session)
            if key in place.store.objects:
                found[key] = place.store.objects[key]
    return found


def make_for_families(place: ModelLocation, deleted: Set[int], rows: int):
    """D2 as F4 has it, with shared listings. Returns name, deletion record and older deletion records for each family,
    all their volumes, and the tombstones that they know. None: begin again."""
    rules, store = place.protocol, place.store
    families = []

    def read_families():
        for volume in sorted(set(map(volume_of, deleted))):
            if not any(volume in family for family, _ in families):
                family = (yield from family_of(place, volume)) if rules.deletion_records_cover_the_family else {volume}
                families.append((family, (yield from read_at(place, family))))

    if not rules.links_are_read_after_the_tombstones:
        yield from read_families()
    tombstones = {key.session for key in (yield from store.listed("tomb", rows))} | deleted
    yield from read_families()
    volumes = set().union(*(family for family, _ in families))
    sessions = yield from _writers(place, volumes, rows)
    for volume in sorted(volumes):
        sessions |= {key.session for key in (yield from store.listed(f"manifest/{volume}", rows))}
    if (yield from list_tombstones(place, volumes, rows)) - tombstones:
        return None
    made = []
    for family, older in families:
        own = {each for each in deleted if volume_of(each) in family}
        known = {each for each in sessions if volume_of(each) in family}
        over = own.union(known & tombstones, *(deletion_record.over for deletion_record in older.values()))
        live = known.union(*(deletion_record.live for deletion_record in older.values())) - tombstones
        name = Key(f"roll/{volume_of(min(own))}", min(own))
        made.append((name, DeletionRecord(frozenset(live), frozenset(over)), list(older)))
    return made, volumes, tombstones


def make(
    place: ModelLocation, volume: int, deleted: Set[int], rows: int = 3
) -> Generator[Request, None, tuple[DeletionRecord, list[Key], set[int]] | None]:
    """The deletion record, the older ones that it takes the place of, the tombstones that it knows. None: begin again."""
    rules, store = place.protocol, place.store
    older = yield from read_all(place, volume)
    tombstones = set(deleted)
    if rules.tombstones_are_listed_first:
        tombstones |= yield from list_tombstones(place, {volume}, rows)
    if rules.intents_are_read_before_manifests:
        known = yield from _writers(place, {volume}, rows)
        known |= {key.session for key in (yield from store.listed(f"manifest/{volume}", rows))}
    else:
        known = {key.session for key in (yield from store.listed(f"manifest/{volume}", rows))}
        known |= yield from _writers(place, {volume}, rows)
    again = yield from list_tombstones(place, {volume}, rows)
    if not rules.tombstones_are_listed_first:
        tombstones |= again
    elif rules.tombstones_are_listed_again and again - tombstones:
        return None
    over = set(deleted) | (known & tombstones)
    for deletion_record in older.values():
        over |= deletion_record.over
        if rules.members_of_older_deletion_records_stay:
            known |= deletion_record.live
    return DeletionRecord(frozenset(known - tombstones), frozenset(over)), list(older), tombstones


def list_tombstones(place: ModelLocation, volumes: Set[int], rows: int) -> Generator[Request, None, set[int]]:
    keys = yield from place.store.listed("tomb", rows)
    return {key.session for key in keys if volume_of(key.session) in volumes}


def _writers(place: ModelLocation, volumes: Set[int], rows: int) -> Generator[Request, None, set[int]]:
    """Of these volumes. One whose intent is gone when it is read has a manifest by now, or is over."""
    found = set()
    for key in (yield from place.store.listed("intent", rows)):
        yield Request("GET", "intent", key.session)
        intent = place.store.open_intent(key.session)
        if intent and not intent.reads_only and volume_of(key.session) in volumes:
            found.add(key.session)
    return found
