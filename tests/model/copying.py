"""Copies the model's bank as any tool might, and repairs an incomplete copy."""

from tests.model.actors import Actor
from tests.model.place import ModelLocation, Violation
from tests.model.settling import gc_at
from tests.model.store import Commit, DeletionRecord, Key, Request, is_ok


def copier(source: ModelLocation, target: ModelLocation, passes: int, *, overwrites: bool) -> Actor:
    """Each pass lists the source and copies what is missing, or different, in any order."""
    for _ in range(passes):
        there = set(source.backups())
        yield from _copy_once(source, target, overwrites=overwrites)
    if target.original is None:
        return  # The copy was in use already: only what it had is promised.
    brought = there & set(source.backups()) - target.deleted - target.cut_off
    for session in brought:
        if not target.whole(session):
            raise Violation(f"the copy has not the whole of backup {session}")
        if Key("tomb", session) in target.store.objects:
            raise Violation(f"the copy says that backup {session} is deleted")
    target.copied |= brought
    target.original = None


def _copy_once(source: ModelLocation, target: ModelLocation, *, overwrites: bool) -> Actor:
    ours, theirs = source.store, target.store
    yield Request("LIST", "everything")
    keys = list(ours.objects)
    theirs.chance.shuffle(keys)
    for key in keys:
        if key not in ours.objects:
            continue
        if key in theirs.objects and not (overwrites and theirs.objects[key] != ours.objects[key]):
            continue
        yield Request("GET", key.kind, key.session)
        value = ours.objects.get(key)
        if value is None:
            continue
        yield Request("PUT", key.kind, key.session)
        if key.kind == "tomb":
            target.deleted.add(key.session)
        elif isinstance(value, DeletionRecord):
            target.deleted |= value.over
        theirs.put(key, value)


def repairer(place: ModelLocation) -> Actor:
    """`bank repair`: a whole manifest without an OK commit record gets one."""
    store = place.store
    for session in sorted({k.session for k in store.objects if k.kind.startswith("manifest")}):
        yield Request("GET", "seal", session)
        if is_ok(store.get("seal", session)):
            continue
        yield Request("GET", "tomb", session)
        manifest = store.manifest(session)
        if store.get("tomb", session) or manifest is None or not place.whole(session):
            continue
        is_kept = yield from gc_at(place).keeps(session, manifest)
        if not is_kept and place.protocol.repair_asks_the_deletion_records:
            continue
        yield Request("PUT", "seal", session)
        store.put(Key("seal", session), Commit(manifest))
