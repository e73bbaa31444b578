"""The rolls of the model: the sessions that may still need chunks of deleted backups."""

from __future__ import annotations

from collections.abc import Generator, Set

from tests.model.place import Place
from tests.model.store import Key, Request, Roll, volume_of


def read_all(place: Place, volume: int) -> Generator[Request, None, dict[Key, Roll]]:
    found = {}
    yield Request("LIST", "roll")
    for key in place.store.listing(f"roll/{volume}"):
        yield Request("GET", "roll", key.session)
        if key in place.store.objects:
            found[key] = place.store.objects[key]
    return found


def make(
    place: Place, volume: int, deleted: Set[int], rows: int = 3
) -> Generator[Request, None, tuple[Roll, list[Key], set[int]] | None]:
    """The roll, the older ones that it takes the place of, the tombs that it knows. None: begin again."""
    rules, store = place.protocol, place.store
    older = yield from read_all(place, volume)
    tombs = set(deleted)
    if rules.tombs_are_listed_first:
        tombs |= yield from list_tombs(place, volume, rows)
    if rules.intents_are_read_before_manifests:
        known = yield from _writers(place, volume, rows)
        known |= {key.session for key in (yield from store.listed(f"manifest/{volume}", rows))}
    else:
        known = {key.session for key in (yield from store.listed(f"manifest/{volume}", rows))}
        known |= yield from _writers(place, volume, rows)
    again = yield from list_tombs(place, volume, rows)
    if not rules.tombs_are_listed_first:
        tombs |= again
    elif rules.tombs_are_listed_again and again - tombs:
        return None
    over = set(deleted) | (known & tombs)
    for roll in older.values():
        over |= roll.over
        if rules.members_of_older_rolls_stay:
            known |= roll.live
    return Roll(frozenset(known - tombs), frozenset(over)), list(older), tombs


def list_tombs(place: Place, volume: int, rows: int) -> Generator[Request, None, set[int]]:
    keys = yield from place.store.listed("tomb", rows)
    return {key.session for key in keys if volume_of(key.session) == volume}


def _writers(place: Place, volume: int, rows: int) -> Generator[Request, None, set[int]]:
    """Of this volume. One whose intent is gone when it is read has a manifest by now, or is over."""
    found = set()
    for key in (yield from place.store.listed("intent", rows)):
        yield Request("GET", "intent", key.session)
        intent = place.store.open_intent(key.session)
        if intent and not intent.reads_only and volume_of(key.session) == volume:
            found.add(key.session)
    return found
