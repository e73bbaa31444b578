"""The rules of garbage collection and repair for the deletions of version 0.1.0.

That version wrote no deletion records, so its deletions count as interrupted ones. Its tombstone next to a VOID commit
record and a manifest is no deletion: that session counts as pinned (`BankInventory.voided`).
"""

from collections.abc import Callable, Iterable, Mapping, Set
from dataclasses import dataclass, field
from datetime import datetime

from cinderbank.bank.first_format import has_legacy_tombstone
from cinderbank.bank.format.records import Tombstone
from cinderbank.bank.layout import CommitKey, SessionRef
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.inventory import BankInventory, Volume
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.facts import BackupId

RECORD_NOT_DUE = (
    "cinderbank 0.1.0 has deleted backups of this volume. Their chunks are freed 30 days after its last"
    " deletion at this site, or by `cinderbank bank delete` for each of them"
)
"""The only reason for keeping chunks that is not a fault and requires no action."""


@dataclass(eq=False, repr=False)
class LegacyDeletions:
    _store: ObjectStore
    _inventory: BankInventory
    _is_old: Callable[[datetime | None], bool]
    _may_run_at_site: dict[str, bool] = field(default_factory=dict)

    def among(self, volume: Volume, sessions: Iterable[BackupId]) -> set[BackupId]:
        """Return those of the sessions that version 0.1.0 has deleted or discarded."""
        keys = (self._inventory.key(volume, each) for each in sessions)
        return {key.backup_id for key in keys if self._inventory.is_deleted(key) and self._is_legacy(key.session)}

    def is_record_due(self, site: str, deleted: Set[BackupId]) -> bool:
        """Return False while version 0.1.0 may still run at this site. It frees its own chunks, and would invalidate a
        deletion record: it deletes members of `live`, and later their tombstones."""
        tombstones = self._inventory.tombstones
        if not all(self._is_old(tombstones[SessionRef(site, each)]) for each in deleted):
            return False
        if site not in self._may_run_at_site:
            young = (each for each, at in tombstones.items() if each.site == site and not self._is_old(at))
            self._may_run_at_site[site] = any(map(self._is_legacy, young))
        return not self._may_run_at_site[site]

    def find_stray(self, volume: Volume, existing: Callable[[Volume, set[BackupId]], set[BackupId]]) -> BackupId | None:
        """Return a session that may be a backup of this volume, but that a new deletion record would omit because only
        its commit record or its chunks remain."""
        known = self._inventory
        described = (
            {key.session for key in (*known.parts, *known.commit_records)}
            | known.tombstones.keys()
            | known.intents.keys()
        )
        unknown = {each.backup_id for each in known.sessions - described if each.site == volume[0]}
        bare = {
            key.backup_id for key in known.commit_records.keys() - known.parts.keys() if known.family_of(key) == volume
        }
        return min(unknown | existing(volume, bare), default=None)

    def _is_legacy(self, session: SessionRef) -> bool:
        return has_legacy_tombstone(self._store, self._inventory, session)


def deletions_to_record(
    store: ObjectStore,
    known: BankInventory,
    volume: Volume,
    tombstones: Mapping[BackupId, Tombstone | None],
    inactive: Iterable[BackupId],
) -> set[BackupId]:
    """Return the deletions whose record a repair must write now, because an `inactive` session needs it to commit."""
    site = volume[0]
    legacy = {each for each, tombstone in tombstones.items() if tombstone and tombstone.cause is None}
    legacy -= {key.backup_id for key in known.voided if key.site == site}
    keys = (known.key(volume, each) for each in inactive if (site, each) not in known.tombstones)
    return legacy if legacy and any(state.has_manifest(store, key) for key in keys) else set()


def describe_voided(key: CommitKey) -> str:
    """Describe a voided session. A repair never commits it, because version 0.1.0 may be deleting it,
    whatever is written now."""
    args = f"{key.backup_id} FILE --site {key.site}"
    return (
        f"{key.backup_id} of site {key.site} has a manifest, but cinderbank 0.1.0 found no commit record and ended it;"
        f" it may be a backup whose commit record was lost. `cinderbank bank export {args} --salvage` writes what is"
        f" left of it. Its chunks are kept until `cinderbank bank delete {key.backup_id} --site {key.site} --yes`"
        " deletes it"
    )
