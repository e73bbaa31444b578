"""The one record of a backup from which restores are chosen, and the one order of backups. Pure functions.

`Backup.of` reads it from a manifest, and kube/backup_records.py from a RecoveryPoint, a VolumeBackup or a dry run.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

from cinderbank import lineage
from cinderbank.bank.catalog.runs import Run, read_run, read_server
from cinderbank.facts import BackupId, HistoryEntry, PointKey, VolumeId
from cinderbank.ports.bank import BackupDescription, UnreadableBackup
from cinderbank.text.time_format import format_time

KEY_REASONS = frozenset({"BankKeyMissing", "BankKeyWrong", "BankKeyRetired"})
"""The error reasons which mean that another encryption key would open the backup."""
DAMAGED = "a read, a check or a restore drill found it damaged"
MAX_CLOCK_SKEW = timedelta(days=1)
"""A time that is further in the future is not trusted: the clocks of sites differ by less."""
_UNREAD_RUN = Run("", "")

VolumeKey = tuple[str, str]
"""The site and the volume ID."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Backup:
    """What a choice needs to know of a backup. `name`, `metadata` and `bootable` are those of the volume."""

    key: PointKey
    at: datetime
    """Time of the snapshot. For an unreadable backup: when it was begun."""
    name: str = ""
    backup_name: str = ""
    tags: Mapping[str, str] = field(default_factory=dict)
    metadata: Mapping[str, str] = field(default_factory=dict)
    bootable: bool = True
    server: str | None = None
    """The server that had the volume: the JSON text of a `ServerDescription`."""
    fingerprint: str = ""
    """See `Manifest.fingerprint`. Empty if it is not known."""
    unreadable: UnreadableBackup | None = None
    fault: str = ""
    """Why it must not be restored, although it can be read."""
    is_future: bool = False
    """True if its time is too far in the future to be trusted. It then counts as the oldest."""
    committed_at: datetime | None = None
    """When the store received its commit record. Only set if its ID or its snapshot has a false date."""
    meets_objective: bool | None = None
    """In a history: whether it is recent enough to protect a PVC of its ClusterBackupBank. None in other banks."""

    # These default to what the tags and the metadata say. They are fields because `trimmed` removes most of those.
    run: Run = _UNREAD_RUN
    owner: str = field(default="", compare=False)
    """The namespace or project (`lineage.owner_tag`)."""
    objective: timedelta | None = None
    """For how long after its snapshot it meets the objective of its ClusterBackupBank; None in other banks."""
    is_restored: bool = False
    """True if a restore has created the volume. Older backups in its history may then have another volume ID."""
    origin: str = field(default="", compare=False, repr=False)
    """The first volume of its lineage."""

    # Computed once: a search reads it several times for each of thousands of backups.
    pvcs: tuple[tuple[str, str] | None, ...] = field(init=False, compare=False, repr=False)
    """The backup's PVC, and the PVC that its volume was created for."""

    def __post_init__(self) -> None:
        pvcs = lineage.source_pvc(self.tags, self.metadata), lineage.source_pvc({}, self.metadata)
        object.__setattr__(self, "pvcs", pvcs)
        if self.run is _UNREAD_RUN:
            object.__setattr__(self, "run", read_run(self.key, self.backup_name, self.tags, read_server(self.server)))
            object.__setattr__(self, "objective", read_objective(self.tags, self.at))
        object.__setattr__(self, "owner", self.owner or lineage.owner_tag(self.tags))
        object.__setattr__(self, "is_restored", self.is_restored or lineage.RESTORED_FROM in self.metadata)
        object.__setattr__(self, "origin", self.origin or lineage.origin_volume_id(self.volume_id, self.metadata))

    @classmethod
    def of(cls, about: BackupDescription, fault: str = "", fingerprint: str = "") -> Backup:
        return cls(
            key=PointKey(about.site, about.backup_id, about.volume_id),
            at=about.snapshot_at,
            name=about.volume_name,
            backup_name=about.backup_name,
            tags=about.tags,
            metadata=lineage_metadata(about.volume_metadata),
            bootable=about.bootable,
            server=about.server,
            fault=fault,
            fingerprint=fingerprint,
        )

    @property
    def site(self) -> str:
        return self.key.site

    @property
    def backup_id(self) -> BackupId:
        return self.key.backup_id

    @property
    def volume_id(self) -> VolumeId:
        return self.key.volume_id

    @property
    def volume(self) -> VolumeKey:
        return self.key.site, self.key.volume_id

    @property
    def rank(self) -> tuple[bool, datetime, str]:
        """Greater is newer. Every choice of the newest backup or set sorts by this."""
        return not self.is_future, self.at, self.key.backup_id

    @property
    def run_key(self) -> tuple[str, str, str]:
        """What the backups of one attempt share."""
        return self.key.site, self.run.policy, self.run.id

    @property
    def is_made_alone(self) -> bool:
        return self.run.id == self.key.backup_id

    @property
    def pvc(self) -> tuple[str, str] | None:
        return self.pvcs[0]

    @property
    def last_pvc(self) -> tuple[str, str] | None:
        """The backup's PVC, or else the PVC that its volume was created for."""
        return self.pvcs[0] or self.pvcs[1]

    @property
    def source_name(self) -> str:
        """NAMESPACE/NAME of its PVC, or else the name or the ID of its volume."""
        return "/".join(self.pvc or [self.name or self.key.volume_id])[:100]

    @property
    def is_locked(self) -> bool:
        return self.unreadable is not None and self.unreadable.reason in KEY_REASONS

    @property
    def problem(self) -> str:
        if self.unreadable:
            return f"it cannot be read ({self.unreadable.reason}): {self.unreadable.message[:500]}"
        return self.fault or ("its time is in the future" if self.is_future else "")

    def is_newer_than(self, other: Backup) -> bool:
        if self.committed_at is not None:
            return self.committed_at >= other.at  # whatever its date says, its snapshot came before its commit
        if self.unreadable or self.is_future:
            return self.at > other.at or self.key.backup_id > other.key.backup_id
        return self.rank > other.rank

    def seen_at(self, now: datetime) -> Backup:
        """Return the backup with `is_future` set if its snapshot is dated too far after `now`."""
        return replace(self, is_future=True) if self.at >= now + MAX_CLOCK_SKEW else self

    def is_run_complete_with(self, usable: Iterable[Backup], assumed_size: int = 0) -> bool:
        return self.run.is_complete_with(((each.volume_id, each.run) for each in usable), assumed_size)

    def trimmed(self, tags: Iterable[str] = ()) -> Backup:
        """Return the backup with only `tags` and the tags of its PVC, because thousands are kept in memory."""
        names = (*tags, lineage.PVC_NAMESPACE_TAG, lineage.PVC_NAME_TAG, lineage.UNBOUND_TAG)
        kept = {name: self.tags[name] for name in names if name in self.tags}
        return replace(self, tags=kept, metadata=lineage_metadata(self.metadata), server=None)

    def to_history_entry(self) -> HistoryEntry:
        return HistoryEntry(
            *self.key,
            snapshot_at=self.at,
            run=self.run.id,
            original_run=self.run.original_id,
            policy=self.run.policy,
            group=self.run.group,
            number=self.run.number,
            is_complete=self.run.is_complete,
            members=self.run.members,
            missing=self.run.missing,
            is_restored=self.is_restored,
            meets_objective=self.meets_objective,
        )

    def __str__(self) -> str:
        name = self.name if len(self.name) <= 80 else f"{self.name[:79]}…"  # it comes from a manifest
        detail = f"(site {self.key.site}), begun" if self.unreadable else f"({name!r}), of"
        return f"backup {self.key.backup_id} of volume {self.key.volume_id} {detail} {format_time(self.at)}"


def newest_first(backups: Iterable[Backup]) -> list[Backup]:
    return sorted(backups, key=lambda each: each.rank, reverse=True)


def lineage_metadata(metadata: Mapping[str, str]) -> dict[str, str]:
    names = (*lineage.RESTORE_METADATA_KEYS, lineage.CSI_PVC_NAMESPACE, lineage.CSI_PVC_NAME)
    return {name: metadata[name] for name in names if name in metadata}


def read_objective(tags: Mapping[str, str], snapshot_at: datetime) -> timedelta | None:
    if deadline := lineage.read_protects_until(tags):
        return deadline - snapshot_at
    if lineage.HOME_BANK_TAG in tags:
        # A manual backup, or one of version 0.6.0 or earlier. The objective may have been of any length.
        return timedelta(0)
    return None
