"""The links of the model, and the comparison of a sweep with its whole site. A place without families sends no request
for either, as the releases before them."""

from tests.model.store import MANIFESTS, Key, Request

MAX_PASSES = 5


def ends(one, other):
    return Key(f"link/{other}", one), Key(f"link/{one}", other)


def link(place, own, other):
    """F2."""
    store = place.store
    if other in (yield from family_of(place, own)):
        return
    for end in ends(own, other):
        yield Request("PUT", "link")
        if not store.answered(lambda end=end: store.put(end, True)):
            yield Request("PUT", "link")
            store.put(end, True)


def is_linked(place, own, other):
    """F3. A listing may omit a new link."""
    if other in (yield from family_of(place, own)):
        return True
    yield Request("GET", "link")
    return all(end in place.store.objects for end in ends(own, other))


def family_of(place, volume):
    """The volumes that links with both of their ends connect with this one."""
    if not place.has_families:
        return {volume}
    found, listed, pending = set(), set(), [volume]
    while pending:
        here = pending.pop()
        listed.add(here)
        yield Request("LIST", "link")
        others = [key.session for key in place.store.listing(f"link/{here}") if key in place.store.objects]
        found.update((here, other) for other in others)
        pending += [other for other in others if other not in listed and other not in pending]
    family = {volume}
    for _ in listed:
        family |= {other for here, other in found if here in family and (other, here) in found}
    return family


def named_at_site(place, intents, deleted, rows):
    """F5: every chunk that the backups of the site name, or None if that cannot be found out. `deleted` were listed
    before `intents`, which has the closed ones too."""
    store, rules, read = place.store, place.protocol, {}

    def read_all(sessions):
        for session in sorted(sessions - read.keys()):
            yield Request("GET", "any manifest", session)
            if manifest := store.manifest(session):
                read[session] = manifest.names | manifest.hints

    for _ in range(MAX_PASSES):
        if rules.comparison_reads_pinned_bases:
            yield from read_all({base for intent in intents.values() for base in intent.bases})
        sessions = set(intents) if rules.comparison_follows_intents else set()
        for kind in MANIFESTS:
            sessions |= {key.session for key in (yield from store.listed(kind, rows))}
        yield from read_all(sessions - deleted)
        tombstones = set()
        if rules.comparison_lists_tombstones_again and not store.has_stale_listings:
            tombstones = {key.session for key in (yield from store.listed("tomb", rows))}
        if tombstones - deleted <= read.keys():
            return set().union(*read.values())
        deleted = deleted | tombstones
        intents = {}
        for key in (yield from store.listed("intent", rows)):
            yield Request("GET", "intent", key.session)
            if key in store.objects:
                intents[key.session] = store.objects[key]
    return None
