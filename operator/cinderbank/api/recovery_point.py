"""The custom resource RecoveryPoint: a read-only object that shows one backup of a bank.

Its texts come from the bank, where other sites write. So each text is shortened and stripped of characters that a
terminal would interpret, the operator never acts on any of them, and a restore reads the bank again.
"""

from __future__ import annotations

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

from cinderbank.backup.server_metadata import Server
from cinderbank.bank.catalog.selector import lineage_in
from cinderbank.facts import Condition, PointKey
from cinderbank.lineage import CLAIM_METADATA_TAG, CSI_CLAIM_NAME, ORIGIN, claim_of, origin_of
from cinderbank.model import (
    AGE,
    GROUP,
    LOCKED_UNTIL,
    MESSAGE,
    WAITING,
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
    clipped,
    condition_path,
    immutable,
    merge_conditions,
)
from cinderbank.ports.bank import Described, Unreadable

BANK_LABEL = f"{GROUP}/bank"
SITE_LABEL = f"{GROUP}/site"
VOLUME_ID_LABEL = f"{GROUP}/volume-id"
BACKUP_ID_LABEL = f"{GROUP}/backup-id"
VOLUME_NAME_LABEL = f"{GROUP}/volume-name"

DAMAGE_FOUND = "DamageFound"
"""Reason of the condition Ready of a damaged backup."""

REVISION = 2
"""Raise it with each field of the status that existing RecoveryPoints must get: their backups are then read again."""

MAX_TAGS = 32
MAX_TAG_NAME = 63
MAX_TAGS_CHARACTERS = 4096
"""Maximum length of all tags together, names included: ten thousand RecoveryPoints must fit into etcd, whatever the
writers of a bank store."""
MAX_SERVER_BYTES = 16 << 10
"""A longer description of a server is left out, for the same reason. One with 128 volumes takes 10 KiB."""
MAX_NAME = 255
MAX_CLAIM = 63 + 1 + 253
MAX_MARK = 64
MAX_DESCRIPTION = 1024
MAX_MESSAGE = 512

_LABEL_VALUE = re.compile(r"[A-Za-z0-9](?:[A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?", re.ASCII)
_MIRROR = "a RecoveryPoint mirrors the bank; it can only be deleted, and is then created again"

Name = Annotated[str, Field(max_length=MAX_NAME)]


class RecoveryPointSpec(ApiModel):
    """Identifies the backup. Written by the operator only, and never changed."""

    rules = tuple(immutable(each, _MIRROR, required=True) for each in ("bankRef", "backupID", "site", "volumeID"))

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
    description: Annotated[str, Field(max_length=MAX_DESCRIPTION)] | None = None
    """Description of the backup."""
    volume_name: Name | None = None
    """Name of the volume when it was backed up."""
    claim: Annotated[str, Field(max_length=MAX_CLAIM)] | None = None
    """NAMESPACE/NAME of the PVC that was bound to the volume, if any."""
    lineage: Annotated[dict[str, Name], Field(max_length=8)] | None = None
    """Volume metadata that records the origin of the volume: the restore that created it, the original volume that it
    descends from (cinderbank.io/origin), and the PVC that it was created for."""
    volume_type: Name | None = None
    """Volume type of the volume at that site."""
    bootable: bool | None = None
    """True if the volume was bootable."""
    tags: Annotated[dict[str, Name], Field(max_length=MAX_TAGS)] = Field(default_factory=dict)
    """Tags of the backup, limited to 32 tags and 4096 characters in total."""
    server: Server | None = None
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
    """When the S3 Object Lock of the backup in this bank expires, according to its commit record. The field remains set
    after that time. Unset if the backup has no lock."""
    revision: Count | None = None
    """For internal use. Records which fields the operator supported when it read the backup."""
    looked_at_time: Time | None = None
    """Deprecated: use lastReadTime."""


def status_of(
    found: Described | Unreadable, degraded: bool, previous: object, generation: int, now: datetime
) -> dict[str, Any]:
    """Returns the status as JSON. Besides `server` it has at most 8 KiB of ASCII text or 28 KiB of any text, whatever
    the bank contains."""
    conditions = merge_conditions(_conditions(found, degraded), previous, generation, now)
    if isinstance(found, Unreadable):
        return RecoveryPointStatus(conditions=conditions, last_read_time=now, looked_at_time=now).dump()
    about = found.about
    server = Server.from_text(about.server)
    claim = claim_of(about.tags, about.volume_metadata)
    marks = lineage_in(about.volume_metadata) | {ORIGIN: origin_of(about.volume_id, about.volume_metadata)}
    return RecoveryPointStatus(
        conditions=conditions,
        last_read_time=now,
        looked_at_time=now,
        backup_name=shown_text(about.backup_name, MAX_NAME),
        description=shown_text(about.description, MAX_DESCRIPTION),
        volume_name=shown_text(about.volume_name, MAX_NAME),
        claim=shown_text("/".join(claim), MAX_CLAIM) if claim else None,
        lineage={
            name: shown_text(value, MAX_NAME if name == CSI_CLAIM_NAME else MAX_MARK) for name, value in marks.items()
        },
        volume_type=shown_text(about.volume_type, MAX_NAME),
        bootable=about.bootable,
        tags=shown_tags(about.tags),
        server=server if server and len(server.to_text().encode()) <= MAX_SERVER_BYTES else None,
        snapshot_time=about.snapshot_at,
        size_gib=-(-about.size_bytes >> 30),
        size_bytes=about.size_bytes,
        data_bytes=about.data_bytes,
        stored_bytes=about.stored_bytes,
        encrypted=found.encrypted,
        content_format=about.content_format,
        fingerprint=found.fingerprint or None,
        base_backup_id=about.base_id,
        locked_until=found.locked_until,
        revision=REVISION,
    ).dump()


def _conditions(found: Described | Unreadable, degraded: bool) -> tuple[Condition, ...]:
    """As kstatus defines it: Stalled if only a human can solve the problem."""
    if isinstance(found, Unreadable):
        reason, message = found.reason, shown_text(found.message, MAX_MESSAGE)
    elif degraded:
        reason = DAMAGE_FOUND
        message = (
            "A check found that some of its data is lost (VolumeRestore.spec.salvage restores the rest),"
            " or a restore drill returned different bytes"
        )
    else:
        return (Condition("Ready", "True", "Mirrored", "The bank has this backup"),)
    return (Condition("Ready", "False", reason, message), Condition("Stalled", "True", reason, message))


def labels_of(bank: str, key: PointKey, found: Described | Unreadable) -> dict[str, str]:
    """Returns the labels of a RecoveryPoint, for label selectors. Tags never become labels: others choose their names,
    and tools act on labels."""
    labels = {BANK_LABEL: bank, SITE_LABEL: key.site, VOLUME_ID_LABEL: key.volume_id, BACKUP_ID_LABEL: key.backup_id}
    if isinstance(found, Described) and _LABEL_VALUE.fullmatch(found.about.volume_name):
        labels[VOLUME_NAME_LABEL] = found.about.volume_name
    return labels


def shown_text(text: str, limit: int) -> str:
    """Returns `text` for display in a terminal: shortened, and without control, direction and format characters."""
    return clipped("".join(map(_shown, text[: limit + 1])), limit)


def _shown(character: str) -> str:
    # C*: control, format (bidi), surrogates, private, unassigned; Zl, Zp: line and paragraph ends.
    hidden = unicodedata.category(character)[0] == "C" or character in "\u2028\u2029"
    return "\N{REPLACEMENT CHARACTER}" if hidden else character


def shown_tags(tags: Mapping[str, str]) -> dict[str, str]:
    """Returns our own tags and then the others by name, as many as fit into MAX_TAGS_CHARACTERS."""
    shown, left = {}, MAX_TAGS_CHARACTERS
    names = (name for name in tags if not name.startswith(CLAIM_METADATA_TAG))
    for each in sorted(names, key=lambda name: (not name.startswith(f"{GROUP}/"), name))[:MAX_TAGS]:
        name, value = shown_text(each, MAX_TAG_NAME), shown_text(tags[each], MAX_NAME)
        left -= len(name) + len(value)
        if left < 0:
            break
        shown[name] = value
    return shown


RECOVERY_POINT = Resource(
    kind="RecoveryPoint",
    plural="recoverypoints",
    short_name="rp",
    description="RecoveryPoint represents one backup in a BackupBank, from any site. The operator creates and"
    " deletes RecoveryPoints according to spec.catalog of the BackupBank. Deleting a RecoveryPoint does not delete"
    " the backup.",
    spec=RecoveryPointSpec,
    status=RecoveryPointStatus,
    status_default={"conditions": WAITING},
    watched=False,
    columns=(
        Column("Bank", ".spec.bankRef.name", "The BackupBank"),
        Column("Site", ".spec.site", "Site that wrote the backup"),
        Column("Volume", ".status.volumeName", "Name of the volume"),
        Column("Snapshot-Time", ".status.snapshotTime", "When the snapshot was taken", type="date"),
        Column("Size-GiB", ".status.sizeGiB", "Size of the volume", type="integer"),
        Column("Ready", condition_path("Ready"), "True if the backup is readable and not damaged"),
        AGE,
        Column("Claim", ".status.claim", "The PersistentVolumeClaim that had the volume"),
        Column("Volume-ID", ".spec.volumeID", "ID of the volume in Cinder", wide=True),
        Column("Backup-ID", ".spec.backupID", "ID of the backup, valid at any site", wide=True),
        Column("Name", ".status.backupName", "Name of the backup", wide=True),
        Column("Tags", ".status.tags", "Tags of the backup", wide=True),
        Column("Data", ".status.dataBytes", "Bytes that are not zeros", type="integer", wide=True),
        LOCKED_UNTIL,
        MESSAGE,
    ),
)


# Decides which RecoveryPoints to create, update and delete. Pure functions.
#
# The name of a RecoveryPoint contains the name of the BackupBank and a digest of everything that identifies the backup.
# So two BackupBanks in one namespace never use the same name, and if a bank has the same backup id twice (only a
# hostile or a copied bank does), one backup cannot hide the other.

_BANK_CHARACTERS = 27
_DIGEST_BYTES = 5


def point_name(bank: str, key: PointKey) -> str:
    """Returns metadata.name of the RecoveryPoint for `key`: at most 63 characters, lower case, and never changing.

    Backup ids are upper case, which object names must not be. Two ids never differ only in case.
    """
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
class Present:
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
class Plan:
    """The changes that a sync has to make."""

    delete: tuple[Present, ...]
    create: tuple[tuple[str, PointKey], ...]
    """Newest first."""
    outdated: tuple[tuple[Present, PointKey], ...]
    """To be read again: they have no status, or the result of a check has changed."""
    unreadable: tuple[tuple[Present, PointKey], ...]
    """To be tried again, those with the oldest attempt first."""
    taken: int
    """Number of backups whose name another object already has."""
    kept: int
    """Number of RecoveryPoints that are up to date."""


def plan(bank: str, newest: Iterable[PointKey], present: Iterable[Present], damaged: Set[PointKey]) -> Plan:
    """Compares the backups that should have a RecoveryPoint (`newest`, newest first) with those that have one. After
    all changes are made, the next plan for the same bank is empty, except for `unreadable`."""
    wanted: dict[str, PointKey] = {}
    for key in newest:
        wanted.setdefault(point_name(bank, key), key)
    left = dict(wanted)
    delete: list[Present] = []
    again: list[tuple[Present, PointKey]] = []
    unreadable: list[tuple[Present, PointKey]] = []
    taken = kept = 0
    for each in present:
        found = wanted.get(each.name)
        if not each.ours:
            taken += left.pop(each.name, None) is not None
        elif each.deleting:
            left.pop(each.name, None)  # created again once it is gone
        elif found is None or each.key != found:
            delete.append(each)  # if it names another backup, it is created again
        else:
            left.pop(each.name, None)
            if not each.chosen:
                delete.append(each)
            elif each.state is PointState.UNREADABLE:
                unreadable.append((each, found))
            elif each.state is (PointState.DEGRADED if found in damaged else PointState.READABLE):
                kept += 1
            else:
                again.append((each, found))
    unreadable.sort(key=lambda pair: (pair[0].read_at.timestamp() if pair[0].read_at else 0.0, pair[0].name))
    return Plan(tuple(delete), tuple(left.items()), tuple(again), tuple(unreadable), taken, kept)
