"""The tags and metadata that record a backup's PVC, run, owner and lineage (volumes restored from one another).

A restore marks its volume with Cinder metadata. Every backup of that volume stores the metadata, so the lineage can be
followed in a bank alone, at any site.
"""

import re
import sys
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from hashlib import sha256
from typing import NamedTuple

RESTORE_UID = "cinderbank.io/restore-uid"
RESTORED_FROM = "cinderbank.io/restored-from"
"""Volume metadata: the id of the volume whose backup was restored."""
ORIGIN = "cinderbank.io/origin"
"""Volume metadata: the id of the first volume of the lineage."""
RESTORED_FROM_BACKUP = "cinderbank.io/restored-from-backup"
"""Volume metadata: the id of the backup that was restored. It is only a hint for the volume's first backup."""
RESTORED_AT = "cinderbank.io/restored-at"
"""Volume metadata: when the volume was created, as in 2026-01-31T02:00:00Z."""
CREATED_EMPTY = "cinderbank.io/created-empty"
"""Volume metadata, instead of the keys above: the UID of a VolumeRestore that found no backup of its PVC."""
RESTORE_METADATA_KEYS = (RESTORE_UID, RESTORED_FROM, ORIGIN, RESTORED_AT)
RESTORED_BACKUP_ID = "cinderbank.io/restored-backup-id"
"""Metadata of a volume without a PVC: the backup that it gets in full. It is set before the data is written."""
UNWRITTEN_AT = "cinderbank.io/unwritten-at"
"""Metadata of such a volume: Cinder's `updated_at` at the end of its restore; see restore/unwritten.py."""
RESTORED_BACKUP = "cinderbank.io/restored-backup"
"""Annotation of a PersistentVolume: site, ID and snapshot time of its backup, separated by spaces."""

PVC_NAMESPACE_TAG = "cinderbank.io/pvc-namespace"
PVC_NAME_TAG = "cinderbank.io/pvc-name"
UNBOUND_TAG = "cinderbank.io/pvc-unbound"
"""Tag of a backup: the PVC that the volume's metadata names did not have the volume any more."""
PVC_METADATA_TAG = "cinderbank.io/pvc-metadata-"
"""Prefix of the tags with the PVC's labels and annotations. They are long, and not meant for lists."""

SET_TAG = "cinderbank.io/set"
TOGETHER_TAG = "cinderbank.io/together"
CONSISTENT_TAG = "cinderbank.io/consistent"
GROUP_TAG = "cinderbank.io/group"
BATCH_TAG = "cinderbank.io/batch"
"""Tag of a backup: the same for all volumes of one `cinderbank backup`."""
MOVED_TO_TAG = "cinderbank.io/moved-to"
"""Tag of the final backups of a move: the name of the target site. The move may have failed afterwards."""
_POLICY_RUN_NAME = re.compile("(.+)-[0-9a-f]{8}-[0-9a-f]{4}-([0-9]{14})")
"""Matches the name of a policy's backup or set: the policy's name, the start of a volume ID, and the run's time."""

# Tags that record which VolumeBackup made a backup, so that a rebuilt cluster finds it again.
OBJECT_TAG = "cinderbank.io/object"
"""NAMESPACE/NAME of the VolumeBackup."""
NAMESPACE_UID_TAG = "cinderbank.io/namespace-uid"
RUN_TAG = "cinderbank.io/run"
"""The run of the policy that created the object, if any. For a repeat, the label cinderbank.io/repeat."""
SET_SIZE_TAG = "cinderbank.io/set-size"
SET_LEADER_TAG = "cinderbank.io/set-leader"
"""The backup ID of the leader of a set that no policy made. It distinguishes sets that were given the same name."""
RUN_SIZE_TAG = "cinderbank.io/run-size"
"""The number of volumes that a policy or a command selected, including those that it had to skip."""
RUN_NUMBER_TAG = "cinderbank.io/run-number"
"""Counts the runs of a policy, so that their distance is known after retention has deleted those in between."""
STAND_IN_TAG = "cinderbank.io/stands-in-for"
"""Only on a backup that a default policy made for a member of a team's consistency group: POLICY/SIZE, the name of the
team's policy and the number of members in this run."""
PROTECTS_UNTIL_TAG = "cinderbank.io/protects-until"
"""Only on a policy's backup in a ClusterBackupBank: when it misses the objective, as in 2026-01-31T02:00:00Z. A recovery
site has only the bank, and learns the lost cluster's objective from this."""
POD_GROUP_TAG = "cinderbank.io/pod-group"
"""Only on the backup of a PVC that shares a Pod with others of its policy; see `PodGroup`."""
SCHEDULED_TAG = "cinderbank.io/scheduled"
"""`false` on the backups of a policy's run outside its schedule, and on those made at a terminal without Kubernetes.
`true` where a scheduled run could be taken for an unscheduled one."""
RUN_TAGS = (RUN_SIZE_TAG, RUN_NUMBER_TAG, STAND_IN_TAG, PROTECTS_UNTIL_TAG, POD_GROUP_TAG, SCHEDULED_TAG)
"""The tags that are copied from the VolumeBackup's annotations of the same names."""
PROJECT_TAG = "cinderbank.io/project"
"""Only on a backup that was made without Kubernetes: the id of its OpenStack project."""
IMPORTER_TAG = "cinderbank.io/imported-by"
"""Only on a backup that `bank import` has made: its owner, which is a host."""
HOME_BANK_TAG = "cinderbank.io/home-bank"
"""Only on a backup that was made through a ClusterBackupBank: NAME/BANK_ID of its bank. A copy keeps all tags, so this
distinguishes it from its original."""
_MAX_HOME_NAME_CHARACTERS = 190
"""Leaves space for the ID within the 255 characters of a tag."""
CREATOR_TAGS = (
    OBJECT_TAG, NAMESPACE_UID_TAG, RUN_TAG, SET_SIZE_TAG, PROJECT_TAG, IMPORTER_TAG, HOME_BANK_TAG, *RUN_TAGS,
)  # fmt: skip

NOT_OWNER = "NotOwner"
"""The reason of a refusal to delete or adopt a backup of another owner."""
ADOPT_ANNOTATION = "cinderbank.io/adopt"
"""On a VolumeBackup that is about to be deleted: it may delete a backup whose owner is gone. The value is the uid of the
object, so neither a copy of it nor a manifest in Git can have it."""

# Tags of the backup of an attached volume that was selected on its own, not through its server.
SERVER_ID_TAG = "cinderbank.io/server-id"
SERVER_NAME_TAG = "cinderbank.io/server-name"
SERVER_DEVICE_TAG = "cinderbank.io/server-device"
SERVER_BOOT_TAG = "cinderbank.io/server-boot"

ROOT_IMAGE_TAG = "cinderbank.io/root-image"
"""Only on the backup of a root disk: the id of the Glance image from which its server was built."""

# The CSI driver writes this metadata when it creates a volume, and never updates it.
CSI_PVC_NAMESPACE = "csi.storage.k8s.io/pvc/namespace"
CSI_PVC_NAME = "csi.storage.k8s.io/pvc/name"
CSI_PERSISTENT_VOLUME = "csi.storage.k8s.io/pv/name"


class BackupOrigin(NamedTuple):
    """The namespace or OpenStack project that created a backup. Fields that its tags do not record are empty."""

    namespace: str = ""
    namespace_uid: str = ""
    project: str = ""


def creator_from_tags(tags: Mapping[str, str]) -> BackupOrigin:
    found = tags.get(OBJECT_TAG, "").partition("/")[0], tags.get(NAMESPACE_UID_TAG, ""), tags.get(PROJECT_TAG, "")
    return BackupOrigin(*(sys.intern(each[:64]) for each in found))


def home_bank_tags(name: str, bank_id: str) -> dict[str, str]:
    return {HOME_BANK_TAG: f"{name[:_MAX_HOME_NAME_CHARACTERS]}/{bank_id}"}


def is_home_bank(tag: str, name: str, bank_id: str) -> bool:
    """Return True if the `HOME_BANK_TAG` of a backup names this bank. One part is enough: an administrator may rename
    a ClusterBackupBank, or point it at the copies after its bucket was lost."""
    home_name, _, home_id = tag.partition("/")
    return home_name == name[:_MAX_HOME_NAME_CHARACTERS] or home_id == bank_id


def owner_tag(tags: Mapping[str, str]) -> str:
    """Return NAME=VALUE of the tag that distinguishes two clusters or projects that share a site name. The namespace
    UID does not count if the backup's PVC is in another namespace. Return "" if there is no such tag."""
    creator = creator_from_tags(tags)
    if creator.namespace_uid and creator.namespace in ("", tags.get(PVC_NAMESPACE_TAG, creator.namespace)):
        return sys.intern(f"{NAMESPACE_UID_TAG}={creator.namespace_uid}")
    return creator.project and sys.intern(f"{PROJECT_TAG}={creator.project}")


def source_pvc(tags: Mapping[str, str], volume_metadata: Mapping[str, str]) -> tuple[str, str] | None:
    """Return the namespace and name of the backed-up PVC, from the tags or the CSI driver's metadata, or None."""
    namespace, name = tags.get(PVC_NAMESPACE_TAG), tags.get(PVC_NAME_TAG)
    if not name and UNBOUND_TAG not in tags:
        namespace, name = volume_metadata.get(CSI_PVC_NAMESPACE), volume_metadata.get(CSI_PVC_NAME)
    return (namespace, name) if namespace and name else None


MADE_AS_SET = "set"
MADE_AS_BATCH = "batch"


@dataclass(frozen=True, slots=True)
class TaggedRun:
    """The run that a backup's tags name. The repeat of a failed backup is a separate run, as its snapshot is later."""

    maker: str
    """The name of a policy, `MADE_AS_SET` or `MADE_AS_BATCH`."""
    label: str
    """The time of the policy's run, the name of the set, or the ID of the command."""
    is_of_policy: bool = False
    first_attempt: str = ""
    """The time of the policy's run, or of the run that it repeats. Empty without `RUN_TAG`."""
    leader: str = ""
    """See `SET_LEADER_TAG`."""

    @property
    def id(self) -> str:
        """What the backups of this run share at a site: POLICY/TIME, set/NAME or batch/ID."""
        return f"{self.maker}/{self.label}"

    @property
    def original_id(self) -> str:
        """What a policy's run shares with its repeats."""
        return f"{self.maker}/{self.first_attempt or self.label}"

    @property
    def id_with_leader(self) -> str:
        return f"{self.id}#{self.leader}" if self.leader else self.id


def without_leader(run_id: str) -> str:
    """Turn a `TaggedRun.id_with_leader` into the `id`."""
    return run_id.partition("#")[0]


def run_from_tags(tags: Mapping[str, str], *names: str) -> TaggedRun | None:
    """Return the run of a backup, or None if it was made alone. A policy's run shows in the name of the set or, without
    a set, in one of the backup's own `names`."""
    set_name = tags.get(SET_TAG, "")
    first_attempt = tags.get(RUN_TAG, "")[:14]
    for name in [set_name] if set_name else names:
        if found := _POLICY_RUN_NAME.fullmatch(name):
            return TaggedRun(found[1][:63], found[2], is_of_policy=True, first_attempt=first_attempt)
    if set_name:
        leader = tags.get(SET_LEADER_TAG, "")[:26]
        return TaggedRun(MADE_AS_SET, set_name[:63], first_attempt=first_attempt, leader=leader)
    if batch := tags.get(BATCH_TAG):
        return TaggedRun(MADE_AS_BATCH, batch[:63], first_attempt=first_attempt)
    return None


def run_id_from_tags(tags: Mapping[str, str], backup_name: str) -> str | None:
    """Return only the ID of `run_from_tags`, as a status shows it."""
    run = run_from_tags(tags, backup_name)
    return run.id if run else None


def read_count(tags: Mapping[str, str], name: str) -> int:
    text = tags.get(name, "")
    return int(text) if text.isdecimal() and len(text) < 10 else 0


@dataclass(frozen=True, slots=True)
class StandIn:
    """The value of `STAND_IN_TAG`."""

    policy: str
    size: int

    def to_tag(self) -> str:
        return f"{self.policy}/{self.size}"

    @classmethod
    def read(cls, tags: Mapping[str, str]) -> StandIn | None:
        found = re.fullmatch("([a-z0-9.-]{1,63})/([1-9][0-9]{0,4})", tags.get(STAND_IN_TAG, ""))
        return None if found is None else cls(found[1], int(found[2]))


def protects_until_tags(deadline: datetime) -> dict[str, str]:
    return {PROTECTS_UNTIL_TAG: f"{deadline.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}"}


def read_protects_until(tags: Mapping[str, str]) -> datetime | None:
    try:
        return datetime.strptime(tags.get(PROTECTS_UNTIL_TAG, ""), "%Y-%m-%dT%H:%M:%SZ").replace(tzinfo=UTC)
    except ValueError:
        return None


@dataclass(frozen=True, slots=True)
class PodGroup:
    """The value of `POD_GROUP_TAG`: NAME/SIZE, or NAME/SIZE/inherited."""

    name: str
    """A digest of the names of its PVCs, so it depends neither on Pods, nor on volume IDs, nor on the policy."""
    size: int
    is_inherited: bool = False
    """True if the Pods did not show the whole group in this run, so that it was taken over from an earlier one."""

    @classmethod
    def of(cls, pvcs: Collection[str], *, is_inherited: bool = False) -> PodGroup:
        """Return the group of these PVCs, each given as NAMESPACE/NAME."""
        return cls(sha256(" ".join(sorted(pvcs)).encode()).hexdigest()[:16], len(pvcs), is_inherited)

    def to_tag(self) -> str:
        suffix = "/inherited" if self.is_inherited else ""
        return f"{self.name}/{self.size}{suffix}"

    @classmethod
    def read(cls, tags: Mapping[str, str]) -> PodGroup | None:
        found = re.fullmatch("([0-9a-f]{16})/([1-9][0-9]{0,4})(/inherited)?", tags.get(POD_GROUP_TAG, ""))
        return None if found is None else cls(sys.intern(found[1]), int(found[2]), is_inherited=bool(found[3]))


def run_tags(tags: Mapping[str, str]) -> dict[str, str]:
    found = {name: str(count) for name in (RUN_SIZE_TAG, RUN_NUMBER_TAG) if (count := read_count(tags, name))}
    if stand_in := StandIn.read(tags):
        found[STAND_IN_TAG] = stand_in.to_tag()
    if deadline := read_protects_until(tags):
        found |= protects_until_tags(deadline)
    if pod_group := PodGroup.read(tags):
        found[POD_GROUP_TAG] = pod_group.to_tag()
    if tags.get(SCHEDULED_TAG) in ("true", "false"):
        found[SCHEDULED_TAG] = tags[SCHEDULED_TAG]
    return found


def is_unscheduled_run(tags: Mapping[str, str], run_time: str, *, has_trigger: bool = False) -> bool:
    """Return True if a backup of a policy is from a run outside its schedule. `run_time` is that of the run's first
    attempt, as in `RUN_TAG`. Version 0.6.0 and earlier wrote no `SCHEDULED_TAG`, but schedules have only whole minutes."""
    if SCHEDULED_TAG in tags:
        return tags[SCHEDULED_TAG] == "false"
    return has_trigger or not run_time.endswith("00")


def origin_volume_id(volume_id: str, volume_metadata: Mapping[str, str]) -> str:
    """Return the ID of the first volume in this volume's lineage, which is its own ID if no restore created it."""
    origin = volume_metadata.get(ORIGIN, "")
    return origin if re.fullmatch("[A-Za-z0-9._-]{1,64}", origin) else volume_id


def restored_volume_metadata(volume_id: str, volume_metadata: Mapping[str, str], now: datetime) -> dict[str, str]:
    """Return the lineage metadata for a new volume that is restored from a backup of the given volume."""
    return {
        RESTORED_FROM: volume_id,
        ORIGIN: origin_volume_id(volume_id, volume_metadata),
        RESTORED_AT: f"{now.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}",
    }


@dataclass(frozen=True, slots=True)
class Kinship:
    """What suggests that a volume has much the same data as another. Unknown fields are empty; none is validated."""

    owner: tuple[str, ...]
    """Who makes its backups. Those of different owners never share chunks."""
    volume_id: str = ""
    backup_id: str = ""
    """The backup from which its data came."""
    restored_from: str = ""
    cloned_from: str = ""
    origin: str = ""
    pvc: tuple[str, str] | None = None
    image_id: str = ""

    @classmethod
    def of(
        cls,
        volume_id: str,
        tags: Mapping[str, str],
        volume_metadata: Mapping[str, str],
        image_metadata: Mapping[str, str],
    ) -> Kinship:
        """Return what a backup with these properties tells. It does not record the source of a clone."""
        pvc = source_pvc(tags, volume_metadata)
        owner: tuple[str, ...] = (*creator_from_tags(tags), tags.get(IMPORTER_TAG, ""))
        if pvc is not None and not any(owner):
            owner = (pvc[0],)  # a backup that does not name its creator belongs to the namespace of its PVC
        return cls(
            owner=owner,
            volume_id=volume_id,
            backup_id=volume_metadata.get(RESTORED_FROM_BACKUP, ""),
            restored_from=volume_metadata.get(RESTORED_FROM, ""),
            origin=volume_metadata.get(ORIGIN, ""),
            pvc=pvc,
            image_id=tags.get(ROOT_IMAGE_TAG) or image_metadata.get("image_id", ""),
        )

    def has_same_lineage(self, other: Kinship) -> bool:
        """Return True if both volumes descend from the same one through restores, or have belonged to the same PVC."""
        has_same_origin = (self.origin or self.volume_id) == (other.origin or other.volume_id)
        return has_same_origin or (self.pvc is not None and self.pvc == other.pvc)


def root_disk_id(server_id: str) -> str:
    """Return the volume ID under which a server's local root disk is backed up. Banks store it, so it must never
    change. It is a UUID of version 8, which Cinder does not generate."""
    digits = sha256(f"cinderbank.io/root-disk/{server_id.lower()}".encode()).hexdigest()
    return f"{digits[:8]}-{digits[8:12]}-8{digits[13:16]}-8{digits[17:20]}-{digits[20:32]}"


def is_root_disk_id(volume_id: str) -> bool:
    return volume_id[13:15] == "-8"
