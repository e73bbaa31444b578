"""Finds the links that manifests need: a backup that reuses chunks of another volume must be in its family."""

import threading
from collections.abc import Iterator, Mapping, Set
from contextlib import suppress
from datetime import datetime

from cinderbank.bank import layout
from cinderbank.bank.format import manifest as manifests
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.format.records import Link
from cinderbank.bank.layout import CommitKey, SessionRef
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.families import has_link, read_family
from cinderbank.bank.metadata.inventory import BankInventory, Volume
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.consistency import SETTLING_TIME
from cinderbank.bank.store.interface import ObjectStore, is_older, map_parallel
from cinderbank.facts import BackupId, VolumeId


class SharedSessions:
    """Collects whose chunks the backups of each volume reuse. Manifests that cannot be read here are left out."""

    def __init__(self, store: ObjectStore, keys: Keyring | None) -> None:
        self._store = store
        self._keys = keys
        self._lock = threading.Lock()
        self._noted: set[CommitKey] = set()
        self._first_users: dict[Volume, dict[SessionRef, CommitKey]] = {}
        """For each volume: the sessions that its backups name, each with the oldest of these backups."""

    def note(self, key: CommitKey, body: bytes) -> None:
        """Add a stored manifest that the caller has read anyway. Thread-safe."""
        if key in self._noted:
            return
        self._noted.add(key)
        with suppress(*redundancy.DAMAGE_ERRORS):
            keys = None if self._keys is None else self._keys.reading()
            self._add(manifests.parse(body, layout.manifest(*key), keys))

    def _read(self, key: CommitKey) -> None:
        with suppress(*redundancy.DAMAGE_ERRORS):
            if (read := state.read_manifest(self._store, *key, self._keys)) is not None:
                self._add(read[0])

    def _add(self, manifest: Manifest) -> None:
        key = manifest.key
        with self._lock:
            users = self._first_users.setdefault((key.site, key.volume_id), {})
            for session in manifest.sessions[1:]:
                users[session] = min(key, users.get(session, key))

    def find_lost_links(
        self, known: BankInventory, families: Mapping[Volume, Set[BackupId]], now: datetime
    ) -> Iterator[tuple[Link, CommitKey]]:
        """Yield each missing link with a backup that needs it. If the caller writes one before it takes the next, those
        that this makes needless are left out. Reads the manifests that were not noted. `families` has the stored sessions
        of each family."""
        map_parallel(self._read, sorted(key for key in known.parts.keys() - self._noted if not known.is_deleted(key)))
        first_volumes: dict[SessionRef, VolumeId] = {}
        for (site, volume_id), sessions in families.items():
            first_volumes |= {SessionRef(site, each): volume_id for each in sessions}
        for (site, volume_id), users in sorted(self._first_users.items()):
            strangers: dict[VolumeId, CommitKey] = {}
            for session, user in users.items():
                # Of a deleted backup, perhaps only the family is known.
                other = known.volume_ids.get(session) or first_volumes.get(session)
                if other is not None and known.family(site, other) != known.family(site, volume_id):
                    strangers[other] = min(user, strangers.get(other, user))
            for other, user in sorted(strangers.items()):
                link = Link(site, volume_id, other)
                if self._is_lost(link, known.commit_records.get(user), now):
                    yield link, user

    def _is_lost(self, link: Link, committed_at: datetime | None, now: datetime) -> bool:
        """Look again, because the links may have been written since the bank was listed."""
        if self._store.has_stale_listings() and not is_older(committed_at, SETTLING_TIME, now):
            return False  # the links that connect the two volumes may only be unlisted
        family = read_family(self._store, link.site, link.volume_id)
        return link.linked not in family.volumes and not has_link(self._store, link)
