"""The custom resource RecoveryPoint: a read-only object that shows one backup of a bank.

Its texts come from the bank, where other sites write. So each text is shortened and stripped of characters that a
terminal would interpret, the operator never acts on any of them, and a restore reads the bank again.
"""

import base64
import re
import unicodedata
from collections.abc import Iterable, Mapping, Set
from dataclasses import dataclass
from datetime import datetime
from enum import Enum, auto
from hashlib import blake2b
from typing import Annotated, Any

from pydantic import Field

from cinderbank.backup.server_metadata import ServerDescription
from cinderbank.bank.catalog.backup import lineage_metadata
from cinderbank.facts import Condition, PointKey
from cinderbank.lineage import CSI_PVC_NAME, ORIGIN, PVC_METADATA_TAG, origin_volume_id, source_pvc
from cinderbank.model import (
    AGE_COLUMN,
    GROUP,
    INITIAL_CONDITIONS,
    LOCKED_UNTIL_COLUMN,
    MESSAGE_COLUMN,
    ApiModel,
    BackupULID,
    Column,
    Conditions,
    Count,
    ObjectRef,
    Resource,
    SiteName,
    Time,
    VolumeUUID,
    condition_path,
    immutable_rule,
    merge_conditions,
    truncate_text,
)
from cinderbank.ports.bank import ReadableBackup, UnreadableBackup

BANK_LABEL = f"{GROUP}/bank"
SITE_LABEL = f"{GROUP}/site"
VOLUME_ID_LABEL = f"{GROUP}/volume-id"
BACKUP_ID_LABEL = f"{GROUP}/backup-id"
VOLUME_NAME_LABEL = f"{GROUP}/volume-name"

DAMAGE_FOUND = "DamageFound"
"""Reason of the condition Ready of a damaged backup."""

REVISION = 3
"""Increment this for each new status field that existing RecoveryPoints need. Their backups are then read again."""

MAX_TAGS = 32
MAX_TAG_NAME_LENGTH = 63
MAX_TAGS_CHARACTERS = 4096
"""Limit for all tag names and values together, so that 10,000 RecoveryPoints fit into etcd whatever the bank holds."""
MAX_SERVER_BYTES = 16 << 10
"""A longer server description is cut or omitted to save space in etcd. A server with 128 volumes takes 10 KiB."""
MAX_NAME_LENGTH = 255
MAX_PVC_LENGTH = 63 + 1 + 253
MAX_LINEAGE_LENGTH = 64
MAX_DESCRIPTION_LENGTH = 1024
MAX_MESSAGE_LENGTH = 512

_LABEL_VALUE = re.compile(r"[A-Za-z0-9](?:[A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?", re.ASCII)
_IMMUTABLE_HINT = "a RecoveryPoint mirrors the bank; it can only be deleted, and is then created again"

Name = Annotated[str, Field(max_length=MAX_NAME_LENGTH)]


class RecoveryPointSpec(ApiModel):
    """Identifies the backup. Written by the operator only, and never changed."""

    rules = tuple(
        immutable_rule(each, _IMMUTABLE_HINT, required=True) for each in ("bankRef", "backupID", "site", "volumeID")
    )

    bank_ref: ObjectRef
    """The BackupBank with the backup."""
    backup_id: BackupULID
    """ID of the backup. It can be restored at any site with this ID."""
    site: SiteName
    """Site that wrote the backup."""
    volume_id: VolumeUUID
    """ID of the volume in Cinder at that site."""


class RecoveryPointStatus(ApiModel):
    """Description of the backup, as read from the bank. Written by the operator only, which never acts on it."""

    conditions: Conditions | None = None
    """Ready is True if the backup can be read here and no check or restore drill has found damage."""
    last_read_time: Time | None = None
    """When the operator last read the manifest of the backup."""
    backup_name: Name | None = None
    """Name of the backup."""
    description: Annotated[str, Field(max_length=MAX_DESCRIPTION_LENGTH)] | None = None
    """Description of the backup."""
    volume_name: Name | None = None
    """Name of the volume when it was backed up."""
    pvc: Annotated[Annotated[str, Field(max_length=MAX_PVC_LENGTH)] | None, Field(alias="claim")] = None
    """NAMESPACE/NAME of the PVC that was bound to the volume, if any."""
    lineage: Annotated[dict[str, Name], Field(max_length=8)] | None = None
    """For internal use. Volume metadata that records the origin of the volume: the restore that created it, the
    original volume that it descends from (cinderbank.io/origin), and the PVC that it was created for."""
    volume_type: Name | None = None
    """Volume type of the volume at that site."""
    bootable: bool | None = None
    """True if the volume was bootable."""
    tags: Annotated[dict[str, Name], Field(max_length=MAX_TAGS)] = Field(default_factory=dict)
    """Tags of the backup, limited to 32 tags and 4096 characters in total."""
    server: ServerDescription | None = None
    """The Nova server that the volume was attached to, if the backup is part of a server backup."""
    snapshot_time: Time | None = None
    """When the snapshot was taken: the recovery point."""
    size_gib: Count | None = None
    """Size of the volume in GiB, rounded up."""
    size_bytes: Count | None = None
    """Size of the volume in bytes."""
    data_bytes: Count | None = None
    """Number of bytes that are not zeros, which a restore has to transfer."""
    stored_bytes: Count | None = None
    """Number of bytes that this backup added to the bank."""
    encrypted: bool | None = None
    """True if the backup is encrypted in the bank."""
    content_format: Annotated[str, Field(max_length=16)] | None = None
    """Disk image format that the content of the volume looks like, if any."""
    fingerprint: Annotated[str, Field(max_length=64)] | None = None
    """Fingerprint of the content, in the form METHOD:HASH. Two backups with the same METHOD and HASH contain the same
    data."""
    base_backup_id: Annotated[str, Field(max_length=26)] | None = None
    """ID of the earlier backup whose unchanged chunks this one shares. A restore does not need that backup."""
    locked_until: Time | None = None
    """When the S3 Object Lock of the backup in this bank expires or has expired, according to its commit record. Unset
    if it has no lock."""
    revision: Count | None = None
    """For internal use. Records which fields the operator supported when it read the backup."""


def point_status(
    found: ReadableBackup | UnreadableBackup, degraded: bool, previous: object, generation: int, now: datetime
) -> dict[str, Any]:
    """Return the JSON status for the backup `found`. `degraded` means damaged, and `previous` are the old conditions.
    Apart from `server`, it has at most 8 KiB of ASCII text or 28 KiB of any text, whatever the bank contains."""
    conditions = merge_conditions(_point_conditions(found, degraded), previous, generation, now)
    if isinstance(found, UnreadableBackup):
        return RecoveryPointStatus(conditions=conditions, last_read_time=now).dump()
    backup = found.about
    server = ServerDescription.from_text(backup.server)
    pvc = source_pvc(backup.tags, backup.volume_metadata)
    lineage = lineage_metadata(backup.volume_metadata) | {
        ORIGIN: origin_volume_id(backup.volume_id, backup.volume_metadata)
    }
    return RecoveryPointStatus(
        conditions=conditions,
        last_read_time=now,
        backup_name=sanitize_text(backup.backup_name, MAX_NAME_LENGTH),
        description=sanitize_text(backup.description, MAX_DESCRIPTION_LENGTH),
        volume_name=sanitize_text(backup.volume_name, MAX_NAME_LENGTH),
        pvc=sanitize_text("/".join(pvc), MAX_PVC_LENGTH) if pvc else None,
        lineage={
            name: sanitize_text(value, MAX_NAME_LENGTH if name == CSI_PVC_NAME else MAX_LINEAGE_LENGTH)
            for name, value in lineage.items()
        },
        volume_type=sanitize_text(backup.volume_type, MAX_NAME_LENGTH),
        bootable=backup.bootable,
        tags=sanitize_tags(backup.tags),
        server=server.within(MAX_SERVER_BYTES) if server else None,
        snapshot_time=backup.snapshot_at,
        size_gib=-(-backup.size_bytes >> 30),
        size_bytes=backup.size_bytes,
        data_bytes=backup.data_bytes,
        stored_bytes=backup.stored_bytes,
        encrypted=found.encrypted,
        content_format=backup.content_format,
        fingerprint=found.fingerprint or None,
        base_backup_id=backup.base_id,
        locked_until=found.locked_until,
        revision=REVISION,
    ).dump()


def _point_conditions(backup: ReadableBackup | UnreadableBackup, is_damaged: bool) -> tuple[Condition, ...]:
    """Return Ready, and Stalled for an unreadable or damaged backup, which in kstatus means that a human must act."""
    if isinstance(backup, UnreadableBackup):
        reason, message = backup.reason, sanitize_text(backup.message, MAX_MESSAGE_LENGTH)
    elif is_damaged:
        reason = DAMAGE_FOUND
        message = (
            "A check found that some of its data is lost (VolumeRestore.spec.salvage restores the rest),"
            " or a restore drill returned different bytes"
        )
    else:
        return (Condition("Ready", "True", "Mirrored", "The bank has this backup"),)
    return (Condition("Ready", "False", reason, message), Condition("Stalled", "True", reason, message))


def point_labels(bank: str, key: PointKey, found: ReadableBackup | UnreadableBackup) -> dict[str, str]:
    """Return the labels of a RecoveryPoint. Tags never become labels: they are untrusted, and tools act on labels."""
    labels = {BANK_LABEL: bank, SITE_LABEL: key.site, VOLUME_ID_LABEL: key.volume_id, BACKUP_ID_LABEL: key.backup_id}
    if isinstance(found, ReadableBackup) and _LABEL_VALUE.fullmatch(found.about.volume_name):
        labels[VOLUME_NAME_LABEL] = found.about.volume_name
    return labels


def sanitize_text(text: str, limit: int) -> str:
    """Return `text` for display in a terminal: shortened, and without control, direction and format characters."""
    return truncate_text("".join(map(_sanitize_character, text[: limit + 1])), limit)


def _sanitize_character(character: str) -> str:
    # C*: control, format (bidi), surrogates, private, unassigned; Zl, Zp: line and paragraph ends.
    hidden = unicodedata.category(character)[0] == "C" or character in "\u2028\u2029"
    return "\N{REPLACEMENT CHARACTER}" if hidden else character


def sanitize_tags(tags: Mapping[str, str]) -> dict[str, str]:
    """Return our own tags and then the others by name, as many as fit into MAX_TAGS_CHARACTERS."""
    sanitized, remaining = {}, MAX_TAGS_CHARACTERS
    names = (name for name in tags if not name.startswith(PVC_METADATA_TAG))
    for each in sorted(names, key=lambda name: (not name.startswith(f"{GROUP}/"), name))[:MAX_TAGS]:
        name, value = sanitize_text(each, MAX_TAG_NAME_LENGTH), sanitize_text(tags[each], MAX_NAME_LENGTH)
        remaining -= len(name) + len(value)
        if remaining < 0:
            break
        sanitized[name] = value
    return sanitized


RECOVERY_POINT = Resource(
    kind="RecoveryPoint",
    plural="recoverypoints",
    short_name="rp",
    description="RecoveryPoint represents one backup in a BackupBank, from any site. The operator creates and"
    " deletes RecoveryPoints according to spec.catalog of the BackupBank. Deleting a RecoveryPoint does not delete"
    " the backup.",
    spec=RecoveryPointSpec,
    status=RecoveryPointStatus,
    status_default={"conditions": INITIAL_CONDITIONS},
    watched=False,
    columns=(
        Column("Bank", ".spec.bankRef.name", "The BackupBank"),
        Column("Site", ".spec.site", "Site that wrote the backup"),
        Column("Volume", ".status.volumeName", "Name of the volume"),
        Column("Snapshot-Time", ".status.snapshotTime", "When the snapshot was taken", type="date"),
        Column("Size-GiB", ".status.sizeGiB", "Size of the volume", type="integer"),
        Column("Ready", condition_path("Ready"), "True if the backup is readable and not damaged"),
        AGE_COLUMN,
        Column("Claim", ".status.claim", "The PersistentVolumeClaim that had the volume"),
        Column("Volume-ID", ".spec.volumeID", "ID of the volume in Cinder", wide=True),
        Column("Backup-ID", ".spec.backupID", "ID of the backup, valid at any site", wide=True),
        Column("Name", ".status.backupName", "Name of the backup", wide=True),
        Column("Tags", ".status.tags", "Tags of the backup", wide=True),
        Column("Data", ".status.dataBytes", "Bytes that are not zeros", type="integer", wide=True),
        LOCKED_UNTIL_COLUMN,
        MESSAGE_COLUMN,
    ),
)


# Planning of the catalog sync. A RecoveryPoint's name has a digest of its BackupBank and its backup's identity, so two
# BackupBanks never share a name, and a duplicate backup id in a hostile or copied bank cannot hide a backup.

_BANK_CHARACTERS = 27
_DIGEST_BYTES = 5


def point_name(bank: str, key: PointKey) -> str:
    """Return the stable name of a RecoveryPoint, of at most 63 characters. Backup ids never differ only in case."""
    identity = "/".join((bank, key.site, key.volume_id, key.backup_id))
    digest = base64.b32encode(blake2b(identity.encode(), digest_size=_DIGEST_BYTES).digest())
    first = bank[:_BANK_CHARACTERS].rstrip("-.")
    return f"{first}-{key.backup_id.lower()}-{digest.decode().lower()}"


class PointState(Enum):
    UNSEEN = auto()
    """Created, but its status has not been written."""
    READABLE = auto()
    DEGRADED = auto()
    UNREADABLE = auto()


@dataclass(frozen=True, slots=True)
class ExistingPoint:
    """An existing RecoveryPoint with the labels of this bank."""

    name: str
    uid: str
    ours: bool
    """True if this BackupBank owns it. Others are never changed or deleted."""
    key: PointKey | None
    state: PointState
    read_at: datetime | None = None
    deleting: bool = False
    """True if it was deleted and a finalizer still keeps it."""
    chosen: bool = True
    """True if its tags match the selector, or if they cannot be read."""


@dataclass(frozen=True, slots=True)
class CatalogSyncPlan:
    delete: tuple[ExistingPoint, ...]
    create: tuple[tuple[str, PointKey], ...]
    """The names and backups of the missing RecoveryPoints, newest first."""
    outdated: tuple[tuple[ExistingPoint, PointKey], ...]
    """RecoveryPoints to read again, because they have no status or the result of a check has changed."""
    unreadable: tuple[tuple[ExistingPoint, PointKey], ...]
    """RecoveryPoints whose backup could not be read, to be retried with the oldest attempt first."""
    taken: int
    """Number of backups whose name another object already has."""
    kept: int
    """Number of RecoveryPoints that are up to date."""


def plan_catalog_sync(
    bank: str, newest: Iterable[PointKey], present: Iterable[ExistingPoint], damaged: Set[PointKey]
) -> CatalogSyncPlan:
    """Compare the backups that should have a RecoveryPoint (`newest`, newest first) with those that have one. After
    all changes are made, the next plan for the same bank is empty, except for `unreadable`."""
    wanted: dict[str, PointKey] = {}
    for key in newest:
        wanted.setdefault(point_name(bank, key), key)
    create = dict(wanted)
    delete: list[ExistingPoint] = []
    outdated: list[tuple[ExistingPoint, PointKey]] = []
    unreadable: list[tuple[ExistingPoint, PointKey]] = []
    taken = kept = 0
    for each in present:
        wanted_key = wanted.get(each.name)
        if not each.ours:
            if create.pop(each.name, None) is not None:
                taken += 1  # another object has the name, and is left alone
        elif each.deleting:
            create.pop(each.name, None)  # created again once it is gone
        elif wanted_key is None or each.key != wanted_key:
            delete.append(each)  # if it names another backup, it is created again
        else:
            create.pop(each.name, None)
            if not each.chosen:
                delete.append(each)
            elif each.state is PointState.UNREADABLE:
                unreadable.append((each, wanted_key))
            elif each.state is (PointState.DEGRADED if wanted_key in damaged else PointState.READABLE):
                kept += 1
            else:
                outdated.append((each, wanted_key))
    unreadable.sort(key=lambda pair: (pair[0].read_at.timestamp() if pair[0].read_at else 0.0, pair[0].name))
    return CatalogSyncPlan(tuple(delete), tuple(create.items()), tuple(outdated), tuple(unreadable), taken, kept)
