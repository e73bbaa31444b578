"""What a backup is of: its claim, and the line of volumes that restores have made from each other.

A restore marks its volume with Cinder metadata. Every backup of that volume stores the metadata, so the line can be
followed in a bank alone, at any site.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import NamedTuple

RESTORE_UID = "cinderbank.io/restore-uid"
RESTORED_FROM = "cinderbank.io/restored-from"
"""Volume metadata: the id of the volume whose backup was restored."""
ORIGIN = "cinderbank.io/origin"
"""Volume metadata: the id of the first volume of the line."""
RESTORED_AT = "cinderbank.io/restored-at"
"""Volume metadata: when the volume was created, as in 2026-01-31T02:00:00Z."""
CREATED_EMPTY = "cinderbank.io/created-empty"
"""Volume metadata, in place of all these: the uid of a VolumeRestore that found no backup of its claim."""
MARKS = (RESTORE_UID, RESTORED_FROM, ORIGIN, RESTORED_AT)
RESTORED_BACKUP = "cinderbank.io/restored-backup"
"""Annotation of a PersistentVolume: site, ID and snapshot time of its backup, separated by spaces."""

CLAIM_NAMESPACE_TAG = "cinderbank.io/pvc-namespace"
CLAIM_NAME_TAG = "cinderbank.io/pvc-name"
UNBOUND_TAG = "cinderbank.io/pvc-unbound"
"""Tag of a backup: the claim that the volume's metadata names did not have the volume any more."""
CLAIM_METADATA_TAG = "cinderbank.io/pvc-metadata-"
"""Prefix of the tags with the claim's labels and annotations. They are long, and not meant for lists."""

SET_TAG = "cinderbank.io/set"
TOGETHER_TAG = "cinderbank.io/together"
CONSISTENT_TAG = "cinderbank.io/consistent"
GROUP_TAG = "cinderbank.io/group"
BATCH_TAG = "cinderbank.io/batch"
"""Tag of a backup: the same for all volumes of one `cinderbank backup`."""
_OF_POLICY = re.compile("(.+)-[0-9a-f]{8}-[0-9a-f]{4}-([0-9]{14})")
"""The name that a policy gives to a backup or a set: its own, the start of a volume's id, and the time of the run."""

# Tags that tell which VolumeBackup made a backup, so that a rebuilt cluster finds it again.
OBJECT_TAG = "cinderbank.io/object"
"""namespace/name"""
NAMESPACE_UID_TAG = "cinderbank.io/namespace-uid"
RUN_TAG = "cinderbank.io/run"
"""Only if a policy created the object: its run; for a repeat the value of the label cinderbank.io/repeat."""
SET_SIZE_TAG = "cinderbank.io/set-size"
SET_LEADER_TAG = "cinderbank.io/set-leader"
"""The backup ID of the leader of a set that no policy made. It distinguishes sets that were given the same name."""
RUN_SIZE_TAG = "cinderbank.io/run-size"
"""The number of volumes that a policy or a command selected, including those that it had to skip."""
RUN_NUMBER_TAG = "cinderbank.io/run-number"
"""Counts the runs of a policy, so that their distance is known after retention has deleted those in between."""
RUN_TAGS = (RUN_SIZE_TAG, RUN_NUMBER_TAG)
"""They come from the annotations of the same names on the VolumeBackup."""
PROJECT_TAG = "cinderbank.io/project"
"""Only on a backup that was made without Kubernetes: the id of its OpenStack project."""
IMPORTER_TAG = "cinderbank.io/imported-by"
"""Only on a backup that `bank import` has made: its owner, which is a host."""
MAKER_TAGS = (OBJECT_TAG, NAMESPACE_UID_TAG, RUN_TAG, SET_SIZE_TAG, PROJECT_TAG, IMPORTER_TAG, *RUN_TAGS)

NOT_OWNER = "NotOwner"
"""The reason of a refusal to delete or adopt a backup of another owner."""
ADOPT_ANNOTATION = "cinderbank.io/adopt"
"""On a VolumeBackup that is about to be deleted: it may delete a backup whose owner is gone. The value is the uid of the
object, so neither a copy of it nor a manifest in Git can have it."""

# Tags of the backup of an attached volume that was not ordered as a part of its server.
SERVER_ID_TAG = "cinderbank.io/server-id"
SERVER_NAME_TAG = "cinderbank.io/server-name"
SERVER_DEVICE_TAG = "cinderbank.io/server-device"
SERVER_BOOT_TAG = "cinderbank.io/server-boot"

# The CSI driver writes this metadata when it creates a volume, and never updates it.
CSI_CLAIM_NAMESPACE = "csi.storage.k8s.io/pvc/namespace"
CSI_CLAIM_NAME = "csi.storage.k8s.io/pvc/name"
CSI_PERSISTENT_VOLUME = "csi.storage.k8s.io/pv/name"


class BackupOrigin(NamedTuple):
    """Who has made a backup, as far as it records that."""

    namespace: str = ""
    namespace_uid: str = ""
    project: str = ""


def maker_of(tags: Mapping[str, str]) -> BackupOrigin:
    found = tags.get(OBJECT_TAG, "").partition("/")[0], tags.get(NAMESPACE_UID_TAG, ""), tags.get(PROJECT_TAG, "")
    return BackupOrigin(*(sys.intern(each[:64]) for each in found))


def owner_of(tags: Mapping[str, str]) -> str:
    """NAME=VALUE of the tag that tells two clusters or projects with one site name apart. Empty if there is none, or if
    the backup is of a claim of another namespace."""
    maker = maker_of(tags)
    if maker.namespace_uid and maker.namespace in ("", tags.get(CLAIM_NAMESPACE_TAG, maker.namespace)):
        return sys.intern(f"{NAMESPACE_UID_TAG}={maker.namespace_uid}")
    return maker.project and sys.intern(f"{PROJECT_TAG}={maker.project}")


def claim_of(tags: Mapping[str, str], volume_metadata: Mapping[str, str]) -> tuple[str, str] | None:
    """Namespace and name of the claim that a backup is of. None if it is of none."""
    namespace, name = tags.get(CLAIM_NAMESPACE_TAG), tags.get(CLAIM_NAME_TAG)
    if not name and UNBOUND_TAG not in tags:
        namespace, name = volume_metadata.get(CSI_CLAIM_NAMESPACE), volume_metadata.get(CSI_CLAIM_NAME)
    return (namespace, name) if namespace and name else None


def run_of(tags: Mapping[str, str], backup_name: str) -> str | None:
    """What the backups of one run have in common, at one site: POLICY/TIME, set/NAME or batch/ID. None for a backup that
    was made alone. The repeat of a failed backup is a run of its own, as its snapshot is later."""
    in_set = tags.get(SET_TAG, "")
    if found := _OF_POLICY.fullmatch(in_set or backup_name):
        return f"{found[1][:63]}/{found[2]}"
    if in_set:
        return f"set/{in_set[:63]}"
    return f"batch/{tags[BATCH_TAG][:63]}" if tags.get(BATCH_TAG) else None


def read_count(tags: Mapping[str, str], name: str) -> int:
    """Returns 0 if the tag is missing or is not a number."""
    text = tags.get(name, "")
    return int(text) if text.isdecimal() and len(text) < 10 else 0


def run_tags(tags: Mapping[str, str]) -> dict[str, str]:
    """Returns the valid RUN_TAGS among these tags or annotations."""
    return {name: str(count) for name in RUN_TAGS if (count := read_count(tags, name))}


def origin_of(volume_id: str, volume_metadata: Mapping[str, str]) -> str:
    """The id of the first volume of this volume's line. Its own, if no restore made it."""
    origin = volume_metadata.get(ORIGIN, "")
    return origin if re.fullmatch("[A-Za-z0-9._-]{1,64}", origin) else volume_id


def marks_of_restored(volume_id: str, volume_metadata: Mapping[str, str], now: datetime) -> dict[str, str]:
    """The metadata of a volume that is restored from a backup of this one."""
    return {
        RESTORED_FROM: volume_id,
        ORIGIN: origin_of(volume_id, volume_metadata),
        RESTORED_AT: f"{now.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}",
    }
