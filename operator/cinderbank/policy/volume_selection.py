"""Selects the volumes of a policy, and recognizes the backups that a policy has created."""

import json
import re
import sys
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from enum import StrEnum
from fnmatch import fnmatchcase
from hashlib import blake2b

from cinderbank.facts import BackupId, ServerFacts, VolumeFacts, VolumeId
from cinderbank.lineage import PodGroup, StandIn, origin_volume_id, source_pvc
from cinderbank.runs.intents import is_temporary

MAX_SELECTED_PVCS = 5000
"""If a selector matches more PVCs, the first by name are used and the status reports it."""

NOTHING_REMAINS = "NoRemainingPVCs"
"""The reason of a Ready policy with selector.remainingPVCs that has nothing to back up."""
TRANSIENT_STATUSES = frozenset({"creating", "deleting", "error_deleting"})


@dataclass(frozen=True, slots=True)
class Pattern:
    """Matches volumes, or servers, by any of its fields. An empty one matches none."""

    ids: frozenset[str] = frozenset()
    """For volumes, this includes the volume IDs of the selected PVCs and servers."""
    names: tuple[str, ...] = ()
    """Patterns: * matches any text, ? one character, [ab] one of the listed characters. Case-sensitive."""
    metadata: Mapping[str, str] = field(default_factory=dict)
    """All of these entries must be there."""

    def matches(self, found: VolumeFacts | ServerFacts) -> bool:
        return (
            found.id in self.ids
            or any(fnmatchcase(found.name, glob) for glob in self.names)
            or (bool(self.metadata) and self.metadata.items() <= found.metadata.items())
        )


@dataclass(frozen=True, slots=True)
class PvcVolumes:
    volumes: frozenset[VolumeId] = frozenset()
    cut: bool = False
    """True if more than `MAX_SELECTED_PVCS` PVCs match, so that `volumes` is truncated."""
    names: Mapping[VolumeId, str] = field(default_factory=dict)
    """The PVC of each volume, as namespace/name."""
    ephemeral: frozenset[VolumeId] = frozenset()
    """The volumes whose PVC a Pod owns."""


@dataclass(frozen=True, slots=True, eq=False)
class Floor:
    """What the default policy of a ClusterBackupBank does in place of the team's policies; see `policy.floor`."""

    volumes: frozenset[VolumeId] = frozenset()
    """The volumes that it backs up, although a working policy of the team selects them."""
    groups: Mapping[str, Sequence[VolumeId]] = field(default_factory=dict)
    """Those of `volumes` that form a consistency group, by the name of the team's policy. None is in two."""
    late_policies: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """The names of the PVCs for which each policy of the team misses the objective."""
    next_lapse_at: datetime | None = None
    """When the next policy of the team misses the objective, unless it completes a run."""
    overdue_at: Mapping[VolumeId, datetime] = field(default_factory=dict)
    """When each volume that was left to the team has no backup within the objective any more, by whichever policy."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Selection:
    volumes: tuple[VolumeFacts, ...]
    """Sorted by id."""
    absent: tuple[str, ...]
    """Ids that the selector or a PVC names and that do not exist in the project; sorted."""
    pvcs_truncated: bool = False
    servers: tuple[ServerFacts, ...] = ()
    """The selected servers, without excluded ones. Their `volume_ids` include the root disks that are selected."""
    excluded: frozenset[VolumeId] = frozenset()
    """The volumes that `exclude` matches, and our temporary ones, which may be attached to a server that is a node."""
    unseen: Mapping[VolumeId, str] = field(default_factory=dict)
    """Selected PVCs whose volumes the project does not have, by volume."""
    root_disks_left_out: tuple[str, ...] = ()
    """The names of the servers whose root disk is left out, although the user has not chosen that."""
    ephemeral_disks_left_out: tuple[str, ...] = ()
    """The names of the servers that have ephemeral disks, unless the user has accepted their loss."""
    unreachable_servers: tuple[str, ...] = ()
    """The IDs of the servers that may be selected, but that Nova cannot describe because their cell is down."""
    floor: Floor = field(default=Floor(), compare=False)

    def server_of(self, volume_id: VolumeId) -> ServerFacts | None:
        """Return the server that the volume's backup describes. For a multi-attach volume, that is the one with the
        fewest disks, which may have no other backup to describe it."""
        attached = [each for each in self.servers if volume_id in each.volume_ids]
        return min(attached, key=lambda each: len(set(each.volume_ids) - self.excluded), default=None)


def select_volumes(
    volumes: Iterable[VolumeFacts], include: Pattern, exclude: Pattern, *, pvcs_truncated: bool = False
) -> Selection:
    """Select what `include` matches and `exclude` does not. Skip temporary volumes and those in a transient status."""
    present: set[VolumeId] = set()
    chosen, excluded = [], []
    for volume in volumes:
        present.add(volume.id)
        if is_temporary(volume) or exclude.matches(volume):
            excluded.append(volume.id)
        elif volume.status not in TRANSIENT_STATUSES and include.matches(volume):
            chosen.append(volume)
    return Selection(
        volumes=tuple(sorted(chosen, key=lambda each: each.id)),
        absent=tuple(sorted(include.ids - present)),
        pvcs_truncated=pvcs_truncated,
        excluded=frozenset(excluded),
    )


def limit_volumes(volumes: Iterable[VolumeFacts], maximum: int, known: Collection[VolumeId]) -> tuple[VolumeId, ...]:
    """Return up to `maximum` IDs. Prefer `known` volumes, which have backups, so that new ones never displace them."""
    ids = sorted((each.id for each in volumes), key=lambda each: (each not in known, each))
    return tuple(sorted(ids[:maximum]))


def protectable_ids(volumes: Iterable[VolumeFacts]) -> frozenset[VolumeId]:
    """Return all volumes that a policy could select; the report of unprotected volumes is based on them."""
    return frozenset(each.id for each in volumes if not is_temporary(each) and each.status not in TRANSIENT_STATUSES)


# A policy's children are its VolumeBackups and drills. They have three labels (policy, volume, time of the run) and a
# name derived from them. So a policy continues after a GitOps tool recreates it or its status is lost, and a user's
# object with our labels is not mistaken for a child and deleted. Anybody can imitate both, so a backup must also be of
# the volume that its label names (`kube.summaries`).

POLICY_LABEL = "cinderbank.io/policy"
VOLUME_LABEL = "cinderbank.io/volume-id"
RUN_LABEL = "cinderbank.io/run"
TRIGGER_LABEL = "cinderbank.io/trigger"
"""Digest of the trigger that started the run. If the status is lost, the same trigger does not start another one."""
SELECTOR_LABEL = "cinderbank.io/selector"
"""A digest of the selector that chose the volume. It outlasts the status of the policy."""
REPEAT_LABEL = "cinderbank.io/repeat"
"""`RUN-NUMBER`: the run that this backup retries, and the number of the retry."""
REQUESTED_DRILL_LABEL = "cinderbank.io/requested-drill"
"""`true` on a drill of the CLI or the web UI. It has any name. A policy counts it, but never deletes it."""

MAX_NAME_LENGTH = 63
DRILL_SUFFIX = "-drill"
_RUN_FORMAT = "%Y%m%d%H%M%S"
_LABEL = re.compile(r"[a-z0-9]([a-z0-9-]*[a-z0-9])?")
_VOLUME_ID_CHARS = 13
"""Number of characters of the volume's UUID in a name: 48 bits, enough to distinguish the volumes of a project."""


class PolicyBackupState(StrEnum):
    WORKING = "Working"
    GOOD = "Good"
    """Completed. For a drill, the restored data matched the backup."""
    FAILED = "Failed"
    """Failed or Canceled: a backup has no data in the bank, and a drill says nothing about its backup."""
    DIFFERENT = "Different"
    """A drill whose restored data differed from the backup. It is kept until a user deletes it."""
    LOST = "Lost"
    """Completed, but missing from the bank or damaged there. It does not count as a copy and is left alone."""
    UNREADABLE = "Unreadable"
    """Completed and not known to be damaged, but it cannot be read now: a key is missing, it is archived, or the bank
    refuses its credentials. It does not count as a copy and is left alone."""
    LEAVING = "Leaving"
    """Being deleted; it is ignored."""


@dataclass(frozen=True, slots=True)
class VolumeIdentity:
    """What identifies a volume across restores: the first volume of its lineage, its name and its PVC."""

    origin: str
    name: str = ""
    pvc: str = ""
    """namespace/name"""

    def is_called(self, other: VolumeIdentity) -> bool:
        """Return True if both have the same PVC or, without PVCs, the same name."""
        return self.pvc == other.pvc and bool(self.pvc or (self.name and self.name == other.name))


def identity_of(volume_id: str, name: str, metadata: Mapping[str, str], pvc: str = "") -> VolumeIdentity:
    pvc = pvc or "/".join(source_pvc({}, metadata) or ())
    return VolumeIdentity(*map(sys.intern, (origin_volume_id(volume_id, metadata), name, pvc)))


@dataclass(frozen=True, slots=True)
class RetryAttempt:
    """The value of REPEAT_LABEL."""

    run_at: datetime
    number: int

    def to_label(self) -> str:
        return f"{run_label(self.run_at)}-{self.number}"

    @classmethod
    def read(cls, label: str) -> RetryAttempt | None:
        run, _, number = label.partition("-")
        run_at = read_run_label(run)
        return cls(run_at, int(number)) if run_at is not None and number.isdecimal() else None


@dataclass(frozen=True, slots=True, kw_only=True)
class PolicyBackup:
    """One VolumeBackup that a policy has created, or the VolumeRestore that drills it."""

    name: str
    uid: str
    volume_id: VolumeId
    run_at: datetime
    state: PolicyBackupState
    point_at: datetime
    """When its snapshot was taken; until that is known, the time of its run."""
    ended_at: datetime | None = None
    hold: bool = False
    encrypted: bool = False
    """True if it has the ciphertext of an encrypted volume; it cannot be drilled then."""
    bank: str = ""
    """Name of its BackupBank."""
    stored: tuple[str, BackupId] | None = None
    """Site and id of the backup in the bank; None until its status has them."""
    reason: str = ""
    """The reason of its condition Ready, if it has failed or cannot continue, or is a drill that has ended. For the
    state UNREADABLE, that of the error."""
    trigger: str = ""
    """Value of TRIGGER_LABEL; empty for a scheduled run."""
    no_status_since: datetime | None = None
    """When it was created, as long as the operator has never written its status."""
    server_id: str = ""
    server_volumes: tuple[VolumeId, ...] = ()
    """The volumes that a restore of that server needs from this run."""
    set_name: str = ""
    set_size: int = 1
    has_hooks: bool = False
    is_consistent: bool = False
    """True if its snapshot was taken while the hooks held."""
    is_apart: bool = False
    """True if the members of its set did not all take their snapshots together."""
    is_canceled: bool = False
    attempt: RetryAttempt | None = None
    identity: VolumeIdentity | None = None
    """None until it has found its volume."""
    selector: str = ""
    """Value of SELECTOR_LABEL; empty for a backup of an earlier release."""
    is_requested: bool = False
    """True for a drill with REQUESTED_DRILL_LABEL."""
    is_adopted: bool = False
    """True if the VolumeBackup was created for a backup that already existed in the bank."""
    size_gib: int = 0
    """The size of its volume; 0 until it has found that."""
    project: str = ""
    """The OpenStack project in which it found its volume; empty if that is not known."""
    leftover_kinds: tuple[str, ...] = ()
    """The kinds of resources (`snapshot`, `volume`) that its clean-up keeps failing to delete."""
    created_at: datetime | None = field(default=None, compare=False)
    run_size: int = 0
    run_number: int = 0
    """See `lineage.RUN_TAGS`. Both are 0 for a backup of version 0.4.0 or earlier."""
    is_unsupported: bool = False
    """True for a root disk that cannot be backed up. A retry would only copy it, and may suspend the guest."""
    has_volume_group: bool = False
    """True if its policy has spec.group."""
    stand_in: StandIn | None = None
    """Set if a default policy has made it for a member of a team's consistency group."""
    pod_group: PodGroup | None = None
    """Set if its PVC shares a Pod with other PVCs of its policy."""
    cluster_bank: str = ""
    """The ClusterBackupBank whose cloud it uses, and so its bank is the cluster's too. Empty for a cloud Secret."""
    is_unscheduled: bool = False
    """True if its run, or the run that it retries, was outside the schedule; see `lineage.is_unscheduled_run`."""
    snapshot_at: datetime | None = field(default=None, compare=False)
    """The time of its snapshot by the cloud's clock."""
    uncorrected: PolicyBackup | None = field(default=None, compare=False)
    """Set if `policy.clock_jumps` has corrected its times."""

    @property
    def as_recorded(self) -> PolicyBackup:
        """Return the backup with the times that its object has."""
        if self.uncorrected is None:
            return self
        return replace(self, point_at=self.uncorrected.point_at, ended_at=self.uncorrected.ended_at, uncorrected=None)

    @property
    def began_at(self) -> datetime:
        """Return the time of its run, unless the clock was ahead then. `run_at` only identifies the run."""
        return min(self.run_at, self.point_at)

    @property
    def run_order(self) -> tuple[datetime, datetime]:
        """Return the key that sorts backups by their runs, the oldest first."""
        return self.began_at, self.run_at

    @property
    def first_run_at(self) -> datetime:
        """Return the time of the backup's run or, for a retry, of the original run."""
        return self.run_at if self.attempt is None else self.attempt.run_at


CREATED_ANNOTATION = "cinderbank.io/created-for-run-at"
"""The creation time, as a `run_label`, of a backup that a policy creates long after the time of its run."""


def run_number(children: Collection[PolicyBackup], run_at: datetime) -> int:
    """Return the number that the backups of this run have, or else the next one."""
    # Once the policy counts on its own, a jump to the adopted numbers would look like lost runs to a restore.
    counted = [each for each in children if not each.is_adopted] or children
    last_number = max((each.run_number for each in counted), default=0)
    numbers = (each.run_number for each in children if each.first_run_at == run_at)
    return max(numbers, default=last_number + 1)


def run_label(at: datetime) -> str:
    return at.astimezone(UTC).strftime(_RUN_FORMAT)


def read_run_label(text: str) -> datetime | None:
    if not re.fullmatch("[0-9]{14}", text):
        return None
    try:
        return datetime.strptime(text, _RUN_FORMAT).replace(tzinfo=UTC)
    except ValueError:
        return None


def child_name(policy: str, volume_id: VolumeId, run_at: datetime) -> str:
    """Return the name of a child: a DNS label of at most 63 characters, different for each policy, volume and run."""
    suffix = f"-{volume_id[:_VOLUME_ID_CHARS].lower()}-{run_label(run_at)}"
    max_length = MAX_NAME_LENGTH - len(suffix)
    if len(policy) <= max_length and _LABEL.fullmatch(policy):
        return policy + suffix
    digest = blake2b(policy.encode(), digest_size=5).hexdigest()
    prefix = re.sub("[^a-z0-9-]", "-", policy.lower())[: max_length - len(digest) - 1].strip("-") or "p"
    return f"{prefix}-{digest}{suffix}"


def drill_name(backup: str) -> str:
    """Return the name of the drill of a VolumeBackup: at most 63 characters, and different for each backup."""
    max_length = MAX_NAME_LENGTH - len(DRILL_SUFFIX)
    if len(backup) <= max_length:
        return backup + DRILL_SUFFIX
    digest = blake2b(backup.encode(), digest_size=5).hexdigest()
    return f"{backup[: max_length - len(digest) - 1].rstrip('-')}-{digest}{DRILL_SUFFIX}"


def trigger_digest(trigger: str) -> str:
    """Return a digest of the trigger that is a valid label value."""
    return blake2b(trigger.encode(), digest_size=8).hexdigest()


def selection_digest(*criteria: object) -> str:
    """Return `ServerRun.selection` for these JSON values."""
    return trigger_digest(json.dumps(criteria, sort_keys=True))


def child_labels(policy: str, volume_id: VolumeId, run_at: datetime) -> dict[str, str]:
    """Return the labels that say, together with its name, whose child an object is."""
    return {POLICY_LABEL: policy, VOLUME_LABEL: volume_id.lower(), RUN_LABEL: run_label(run_at)}


def is_child(name: str, labels: Mapping[str, str], *, drill: bool = False) -> bool:
    """Return True if a policy would give a VolumeBackup, or a drill, this name and these labels. A requested drill
    needs only the labels."""
    policy, volume_id = labels.get(POLICY_LABEL, ""), labels.get(VOLUME_LABEL, "")
    run_at = read_run_label(labels.get(RUN_LABEL, ""))
    if not policy or not volume_id or run_at is None:
        return False
    backup = child_name(policy, VolumeId(volume_id), run_at)
    if drill:
        return name == drill_name(backup) or is_requested_drill(labels)
    return name == backup


def is_requested_drill(labels: Mapping[str, str]) -> bool:
    return labels.get(REQUESTED_DRILL_LABEL) == "true"


RESERVED_LABEL_PREFIXES = ("argocd.argoproj.io/", "app.kubernetes.io/instance", "cinderbank.io/")
_FLUX = re.compile(r"[a-z.]*\.toolkit\.fluxcd\.io/.*")


def is_reserved_label(key: str) -> bool:
    """Return True for labels that a template must not set: ours, and those by which Argo CD and Flux prune objects."""
    return key.startswith(RESERVED_LABEL_PREFIXES) or _FLUX.fullmatch(key) is not None


def last_by_volume(children: Iterable[PolicyBackup]) -> dict[VolumeId, PolicyBackup]:
    return {each.volume_id: each for each in sorted(children, key=lambda each: each.run_order)}


def newest_good_backups(children: Iterable[PolicyBackup]) -> dict[VolumeId, PolicyBackup]:
    found: dict[VolumeId, PolicyBackup] = {}
    for child in children:
        if child.state is PolicyBackupState.GOOD:
            best = found.get(child.volume_id)
            if best is None or (child.point_at, child.name) > (best.point_at, best.name):
                found[child.volume_id] = child
    return found
