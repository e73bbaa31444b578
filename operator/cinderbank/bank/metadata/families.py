"""Reads and writes the links between volumes, and reads the deletion records that are stored beside them.

Volumes that links connect are a *family*, and only the backups of one family share chunks. Most families have one
volume. A link has an end at each of its two volumes, counts only if both can be read, and is never changed or deleted.
The loss of a link loses no backup (`bank.maintenance.site_comparison`). docs/adr/0085 has the proof.
"""

import logging
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial

from cinderbank.bank import layout
from cinderbank.bank.format.records import MAX_DELETION_RECORD_BYTES, DeletionRecord, Link, parse_record_or_link
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ObjectStore, map_parallel
from cinderbank.errors import DataCorrupt
from cinderbank.facts import VolumeId

log = logging.getLogger(__name__)

PARALLEL_FOLDERS = 16

_Objects = dict[str, DeletionRecord | Link]


@dataclass(frozen=True, slots=True)
class Family:
    volumes: frozenset[VolumeId]
    records: dict[str, DeletionRecord]
    """The deletion records at all of its volumes, by key. Unreadable ones are left out: less is then deleted."""


def write_link(store: ObjectStore, link: Link) -> None:
    """Join the families of two volumes forever. Idempotent."""
    for end in (link.other_end, link):
        redundancy.put(store, end.key, end.dump())


def has_link(store: ObjectStore, link: Link) -> bool:
    """Return True if both ends can be read. Needs no listing."""
    return all(_read_object(store, end.key) == end for end in (link, link.other_end))


def read_family(store: ObjectStore, site: str, volume_id: VolumeId) -> Family:
    return read_families(store, site, [volume_id])[0]


def read_families(store: ObjectStore, site: str, volume_ids: Collection[VolumeId]) -> list[Family]:
    """Return the families of these volumes, each once. Sends two LISTs for each of their volumes."""
    objects: _Objects = {}
    listed: set[VolumeId] = set()
    pending = set(volume_ids)
    while pending:
        for found in map_parallel(partial(_read_folder, store, site), sorted(pending), PARALLEL_FOLDERS):
            objects |= found
        listed |= pending
        pending = {each.linked for each in objects.values() if isinstance(each, Link)} - listed
    return list(_group(objects, volume_ids))


def read_all_families(store: ObjectStore, site: str) -> list[Family]:
    """Return the families of a site that have a link or a deletion record."""
    objects = _read_folder(store, site, None)
    return list(_group(objects, set(map(_volume_of, objects))))


def _group(objects: Mapping[str, DeletionRecord | Link], volume_ids: Iterable[VolumeId]) -> Iterator[Family]:
    linked: dict[VolumeId, list[VolumeId]] = {}
    records: dict[VolumeId, dict[str, DeletionRecord]] = {}
    for name, found in objects.items():
        if isinstance(found, DeletionRecord):
            records.setdefault(_volume_of(name), {})[name] = found
        elif objects.get(found.other_end.key) == found.other_end:
            # With one end only, the deletions at the two volumes would not agree on their family.
            linked.setdefault(found.volume_id, []).append(found.linked)
    done: set[VolumeId] = set()
    for volume_id in sorted(volume_ids):
        if volume_id in done:
            continue
        volumes = _connected(volume_id, linked)
        done |= volumes
        own: dict[str, DeletionRecord] = {}
        for member in sorted(volumes):
            own |= records.get(member, {})
        yield Family(volumes, own)


def _connected(first: VolumeId, linked: Mapping[VolumeId, list[VolumeId]]) -> frozenset[VolumeId]:
    found = {first}
    pending = [first]
    while pending:
        new = set(linked.get(pending.pop(), ())) - found
        found |= new
        pending += new
    return frozenset(found)


def _volume_of(name: str) -> VolumeId:
    key = layout.parse_deletion_record(name)
    assert key is not None
    return key.volume_id


def _read_folder(store: ObjectStore, site: str, volume_id: VolumeId | None) -> _Objects:
    listed = redundancy.list_names(store, layout.deletion_records_prefix(site, volume_id))
    names = sorted(filter(layout.parse_deletion_record, listed))
    objects = zip(names, map_parallel(partial(_read_object, store), names), strict=True)
    return {name: found for name, found in objects if found is not None}


def read_record(store: ObjectStore, name: str) -> DeletionRecord | None:
    """Return the deletion record at this key; None if there is no readable one."""
    found = _read_object(store, name)
    return found if isinstance(found, DeletionRecord) else None


def _read_object(store: ObjectStore, name: str) -> DeletionRecord | Link | None:
    try:
        return redundancy.read(store, name, MAX_DELETION_RECORD_BYTES, partial(parse_record_or_link, where=name))
    except DataCorrupt as error:
        log.warning("a deletion record or link cannot be read; no needed chunk is deleted: %s", error.message)
        return None
