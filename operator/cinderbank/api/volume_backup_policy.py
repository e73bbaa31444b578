"""The custom resource VolumeBackupPolicy: scheduled backups of many volumes, and their retention."""

import json
from collections.abc import Mapping
from datetime import timedelta
from typing import TYPE_CHECKING, Annotated, Any, Literal

from pydantic import Field, PrivateAttr, ValidationError

from cinderbank.api.unsupported_fields import PolicyVerify, VerifyStatus
from cinderbank.api.volume_backup import VolumeBackupSpec
from cinderbank.api.volume_restore import EmptyIfNone, Mappings
from cinderbank.backup.sets import OnError
from cinderbank.errors import InvalidSpec
from cinderbank.model import (
    AGE_COLUMN,
    DEFAULTED,
    INITIAL_CONDITIONS,
    MESSAGE_COLUMN,
    REASON_COLUMN,
    ApiModel,
    CloudID,
    Column,
    Conditions,
    Count,
    Duration,
    FieldRule,
    ObjectName,
    ObjectRef,
    RegexRule,
    Resource,
    SiteName,
    Time,
    VolumeUUID,
    condition_path,
    exactly_one_rule,
    model_with_fields_of,
    parse_duration,
    rule,
    uuid_checks,
)
from cinderbank.policy import retention as rules_of_retention
from cinderbank.policy.age import AGE_ADVICE, AGE_PATTERN, parse_age
from cinderbank.policy.drills import DrillHistory
from cinderbank.policy.objective import Objective
from cinderbank.policy.retention import RetentionReason
from cinderbank.policy.schedule import Concurrency, RunRules, ScheduleState, jitter_of, parse_schedule
from cinderbank.policy.volume_selection import is_reserved_label, trigger_digest

MAX_LISTED = 20
MAX_RELEASED_VOLUMES = 10_000
MAX_GONE_VOLUMES = 2000
MAX_SELECTED_IDS = 10_000
VolumeName = Annotated[str, Field(max_length=255)]


class ActiveRunStatus(ApiModel):
    """A run whose backups are still being created."""

    at: Time = Field(alias="time")
    """Scheduled time of the run, or the time at which a run outside the schedule began."""
    trigger: Annotated[str, Field(max_length=256)] | None = None
    """The spec.trigger that started it; unset for a scheduled run."""
    repeat: bool | None = None
    """For internal use. True if the run only retries failed backups."""


class PolicyVolume(ApiModel):
    """A volume that the policy selects."""

    volume_id: CloudID
    """ID of the volume in Cinder."""
    name: VolumeName | None = None
    """Name of the volume in Cinder."""
    recovery_point: Time | None = None
    """Snapshot time of the newest good backup of the volume. Unset if it has none."""
    created_time: Time | None = None
    """For internal use. When the volume was created; only set if it has no good backup."""


class RetentionPreviewEntry(ApiModel):
    """The decision of retention about one backup."""

    name: ObjectName
    """Name of the VolumeBackup."""
    recovery_point: Time
    """Snapshot time of the backup."""
    kept: bool
    """True if the backup is kept."""
    why: Annotated[tuple[Annotated[str, Field(max_length=32)], ...], Field(max_length=10)]
    """Why the backup is kept or deleted. docs/reference/policies.md explains the values."""


class RetentionStatus(ApiModel):
    """Result of the retention rules."""

    kept: Count
    """Number of VolumeBackups that are kept."""
    to_delete: Count = 0
    """Number of VolumeBackups that will be deleted or, with dryRun, that would be deleted."""
    preview: Annotated[tuple[RetentionPreviewEntry, ...], Field(max_length=MAX_LISTED)] = ()
    """A partial list of the retention decisions. It begins with the VolumeBackups to delete, oldest first, followed by
    the newest ones that are kept."""
    going: Count | None = None
    """For internal use. Written only by version 0.6.0 and earlier. Use toDelete."""
    deleted_in_run: Count | None = None
    """For internal use. Written only by version 0.6.0 and earlier. Use status.deletedInRun."""


class EarlierBackups(ApiModel):
    """Backups in the bank that have no VolumeBackup, for example because the cluster was rebuilt."""

    count: Count
    """Number of such backups that this policy created. spec.retention.adopt creates VolumeBackups for them."""
    volumes: Count = 0
    """Number of volumes that these backups belong to."""
    oldest_time: Time | None = None
    """Snapshot time of the oldest of these backups."""
    newest_time: Time | None = None
    """Snapshot time of the newest of these backups."""
    unproven: Count = 0
    """Number of other backups that may belong to this policy, but do not record it. They are never adopted."""


class GoneVolume(ApiModel):
    """A volume with backups of this policy that Cinder does not have any more."""

    volume_id: CloudID
    """ID that the volume had in Cinder."""
    since_time: Time
    """When Cinder first reported the volume as missing. spec.retention.expireGoneAfter counts from this time."""


class UnprotectedStatus(ApiModel):
    """Volumes of the project that no policy of this namespace backs up."""

    count: Count
    """Number of these volumes."""
    volumes: Annotated[tuple[PolicyVolume, ...], Field(max_length=MAX_LISTED)] = ()
    """A partial list of these volumes, sorted by ID."""


class RootDisksLeftOut(ApiModel):
    """Selected servers whose root disk is not a volume, and is not backed up."""

    count: Count
    """Number of these servers."""
    servers: Annotated[tuple[VolumeName, ...], Field(max_length=MAX_LISTED)] = ()
    """A partial list of their names."""


class VolumeBackupPolicyStatus(ApiModel):
    """The state of the policy. Only the operator writes it."""

    # Fields with an alias have the names of ScheduleState, so that `remembering` and `to` need no translation.

    observed_generation: Count | None = None
    """The metadata.generation that this status describes."""
    conditions: Conditions | None = None
    """Ready is True if the policy works as specified. RPOMet is True if the newest good backup of every volume is
    younger than spec.rpo. RetentionApplied is True if all expired backups have been deleted. BackupsMade is present,
    and False, only if the last run could not create all its backups. Drilled is True if the last drill of each volume
    restored identical data. BackupsSucceeded is False if the last backup of a volume failed, is Stalled or is lost.
    Consistent is present only with hooks, and is True if the newest good backups of all volumes were taken during the
    same freeze. TeamPoliciesOnTime is present, and False, only while a default policy stands in for a team's policy.
    Suspended is present only while the whole namespace is suspended (docs/suspend.md)."""
    next_run_time: Time | None = None
    """When the next scheduled run starts."""
    last_run_at: Time | None = Field(alias="lastRunTime", default=None)
    """Scheduled time of the last run."""
    last_success_time: Time | None = None
    """When the last good backup was completed."""
    resume_time: Time | None = None
    """For internal use. When the last suspension of the namespace ended."""
    missed: Count = Field(alias="missedRuns", default=0)
    """Total number of missed runs."""
    last_missed_at: Time | None = Field(alias="lastMissedTime", default=None)
    """Scheduled time of the last missed run."""
    last_trigger: Annotated[str, Field(max_length=256)] | None = None
    """The last spec.trigger whose run is done."""
    run: ActiveRunStatus | None = None
    """The current run."""
    judged_until: Time | None = Field(alias="scheduledUntil", default=None)
    """For internal use. All scheduled times up to this one were run, missed or suspended."""
    fingerprint: Annotated[str, Field(max_length=256)] | None = Field(alias="observedSchedule", default=None)
    """For internal use. The schedule and time zone that scheduledUntil refers to."""
    last_repeat_at: Time | None = Field(alias="lastRepeatTime", default=None)
    """For internal use. When the failed backups of the last run were last retried."""
    next_repeat_time: Time | None = None
    """When failed backups will be retried next."""
    deleted_in_run: Count = 0
    """Number of VolumeBackups that retention has deleted since the last run began."""
    volumes_selected: Count = 0
    """Number of volumes that the selector matches."""
    volumes_covered: Count = 0
    """Number of selected volumes with a good backup."""
    volumes: Annotated[tuple[PolicyVolume, ...], Field(max_length=MAX_LISTED)] = ()
    """A partial list of the selected volumes, beginning with the oldest recovery point."""
    selected_volume_ids: Annotated[tuple[CloudID, ...], Field(max_length=MAX_SELECTED_IDS)] | None = None
    """For internal use. IDs of all selected volumes. Set only if status.volumes does not list them all."""
    late_volume_ids: Annotated[tuple[CloudID, ...], Field(max_length=MAX_SELECTED_IDS)] | None = None
    """IDs of the volumes that miss spec.rpo. Unset if there are none."""
    oldest_recovery_point: Time | None = None
    """The oldest recovery point among the selected volumes, which is compared with spec.rpo. For a volume without a
    backup, the creation time of the volume or of the policy is used."""
    lost_volumes: Annotated[tuple[PolicyVolume, ...], Field(max_length=MAX_LISTED)] | None = None
    """A partial list of the volumes that have stopped matching the selector but still exist."""
    released_volume_ids: Annotated[tuple[CloudID, ...], Field(max_length=MAX_RELEASED_VOLUMES)] | None = None
    """For internal use. Volumes that were deliberately removed from the selection by exclude, a change of the selector,
    or a restore."""
    observed_selector: Annotated[str, Field(max_length=64)] | None = None
    """For internal use. Digest of spec.selector without exclude, which the operator uses to detect changes."""
    retention: RetentionStatus | None = None
    """Result of the retention rules."""
    earlier_backups: EarlierBackups | None = None
    """Backups of this policy in the bank that have no VolumeBackup, for example because the cluster was rebuilt. Unset
    if there are none."""
    gone_volumes: Annotated[tuple[GoneVolume, ...], Field(max_length=MAX_GONE_VOLUMES)] | None = None
    """Volumes that are missing from Cinder and whose backups will expire. Set only with
    spec.retention.expireGoneAfter."""
    unprotected: UnprotectedStatus | None = None
    """Volumes of the project that no policy in this namespace backs up. If several policies use the same cloud
    credentials, only the first one by name reports them."""
    root_disks_left_out: RootDisksLeftOut | None = None
    """Selected servers whose root disk is not backed up. Unset if spec.selector.servers.rootDisks is true or false."""
    verify: VerifyStatus | None = None
    """For internal use. Written only by version 0.6.0 and earlier, for spec.verify. Use status.nextCheckTime of the
    BackupBank."""

    @classmethod
    def readable(cls, raw: Mapping[str, Any] | None) -> VolumeBackupPolicyStatus:
        """Parse a JSON status, and drop its invalid fields, because a policy can continue without any of them."""
        values = raw or {}
        if isinstance(values.get("retention"), Mapping):
            # Version 0.1.0 stored these two counts only here. They are read, and not written again.
            retention = dict(values["retention"])
            retention.setdefault("toDelete", retention.pop("going", 0))
            deleted_in_run = retention.pop("deletedInRun", 0)
            values = {"deletedInRun": deleted_in_run, **values, "retention": retention}
        try:
            return cls.model_validate(values)
        except ValidationError as error:
            unreadable = {each["loc"][0] for each in error.errors()}
            return cls.read({key: value for key, value in values.items() if key not in unreadable}, "status")

    def remembering(self, schedule_state: ScheduleState) -> VolumeBackupPolicyStatus:
        """Return a copy with the fields of `schedule_state`, which must survive a restart. `to` reads it back."""
        run = None if schedule_state.run is None else ActiveRunStatus.model_validate(schedule_state.run)
        values = self.values_of(schedule_state)
        return self.model_copy(update={**values, "run": run})


KeepCount = Annotated[int, Field(ge=0, le=10_000)] | None
Age = Annotated[str, Field(max_length=30), RegexRule(AGE_PATTERN, AGE_ADVICE)]
CinderName = Annotated[str, Field(min_length=1, max_length=255)]
_Metadata = Annotated[dict[str, Annotated[str, Field(max_length=255)]], Field(max_length=32)]
Labels = Annotated[dict[str, Annotated[str, Field(max_length=63)]], Field(max_length=32)]

ServerUUID = Annotated[
    str, *uuid_checks("must be a server's UUID as shown by `openstack server list`; for a name use names")
]

PER_BACKUP_FIELDS = ("source", "server", "set", "cancel", "hold", "backup_id")
"""Fields of a VolumeBackup that a template cannot set, as they concern a single backup."""


class PvcPattern(ApiModel):
    """Selects PersistentVolumeClaims of this namespace."""

    match_labels: Annotated[
        Labels,
        FieldRule("self.size() > 0", "set at least one label; an empty map would match no or all PVCs by mistake"),
    ]
    """A PVC must have all of these labels."""


class ServerPattern(ApiModel):
    """Selects servers of the project. A server matches if any of the fields matches it."""

    rules = (
        rule("has(self.ids) || has(self.names) || has(self.metadata)", "set at least one of ids, names and metadata"),
    )

    ids: Annotated[tuple[ServerUUID, ...], Field(max_length=256)] = ()
    """IDs (UUIDs) of servers in Nova."""
    names: Annotated[tuple[CinderName, ...], Field(max_length=64)] = ()
    """Names of servers in Nova, with patterns as in volumeNames."""
    metadata: _Metadata = Field(default_factory=dict)
    """A server must have all of these metadata entries in Nova."""


class ServerSelector(ServerPattern):
    """Selects servers of the project. A server matches if any of ids, names and metadata matches it."""

    root_disks: bool | None = None
    """If true, the root disks of servers that boot from an image are backed up too. Some clouds suspend the guest for
    that. If false, they are left out. If unset, they are left out, and the policy is not Ready while
    status.rootDisksLeftOut names a server."""
    skip_ephemeral_disks: bool | None = None
    """Unless this is true, the policy is not Ready while a selected server has an ephemeral disk, which Nova cannot
    copy."""


class VolumePattern(ApiModel):
    """Selects volumes of the project. A volume matches if any of the fields matches it."""

    rules = (
        rule(
            "has(self.volumeIDs) || has(self.volumeNames) || has(self.metadata) || has(self.persistentVolumeClaims)"
            " || has(self.servers)",
            "set at least one of volumeIDs, volumeNames, metadata, persistentVolumeClaims and servers",
        ),
    )

    volume_ids: Annotated[tuple[VolumeUUID, ...], Field(max_length=256)] = ()
    """IDs (UUIDs) of volumes in Cinder."""
    volume_names: Annotated[tuple[CinderName, ...], Field(max_length=64)] = ()
    """Names of volumes in Cinder. Patterns are allowed: * matches any text, ? one character, and [ab] one of the listed
    characters. Case-sensitive."""
    metadata: _Metadata = Field(default_factory=dict)
    """A volume must have all of these metadata entries in Cinder."""
    persistent_volume_claims: PvcPattern | None = None
    """Volumes of bound PersistentVolumeClaims in this namespace (driver cinder.csi.openstack.org). At most 5000 are
    used."""
    servers: ServerPattern | None = None
    """All volumes that are attached to these servers. See docs/servers.md."""


class VolumeSelector(VolumePattern):
    """Selects volumes of the project, except those that exclude matches."""

    rules = (
        rule(
            f"{VolumePattern.rules[0]['rule']} || has(self.remainingPVCs) && self.remainingPVCs",
            f"{VolumePattern.rules[0]['message']}, or remainingPVCs",
        ),
    )

    servers: ServerSelector | None = None
    """All volumes that are attached to these servers, and optionally their root disks. See docs/servers.md."""
    remaining_pvcs: bool | None = Field(alias="remainingPVCs", default=None)
    """If true, selects the bound PVCs of this namespace that no other working policy selects. See
    docs/reference/policies.md."""
    exclude: VolumePattern | None = None
    """Volumes to leave out, even if other fields match them."""
    exclude_ephemeral: bool | None = None
    """If true, leaves out the generic ephemeral volumes of this namespace: the PVCs that a Pod owns."""

    def digest(self) -> str:
        """Hash the selector without exclude. Defaults are omitted, so a release's new field is not seen as an edit."""
        criteria = self.model_dump(
            mode="json", by_alias=True, exclude_defaults=True, exclude={"exclude", "exclude_ephemeral"}
        )
        return trigger_digest(json.dumps(criteria, sort_keys=True))


class TemplateMetadata(ApiModel):
    """Metadata of the VolumeBackups of a policy, in addition to the operator's own labels."""

    labels: Annotated[
        Labels,
        FieldRule(
            # Uses startsWith, because the CEL cost of contains depends on the longest key and exceeds the budget.
            "self.all(key, key.size() <= 317 && !key.startsWith('argocd.argoproj.io/')"
            " && !key.startsWith('kustomize.toolkit.fluxcd.io/')"
            " && !key.startsWith('helm.toolkit.fluxcd.io/') && !key.startsWith('cinderbank.io/')"
            " && key != 'app.kubernetes.io/instance')",
            "labels of Argo CD, Flux and cinderbank are not allowed: a GitOps tool would regard the"
            " backups as its own and prune them",
        ),
    ] = Field(default_factory=dict)
    """Labels for each VolumeBackup."""


if TYPE_CHECKING:
    TemplateSpec = VolumeBackupSpec
else:
    TemplateSpec = model_with_fields_of(
        VolumeBackupSpec,
        VolumeBackupSpec.model_fields.keys() - PER_BACKUP_FIELDS,
        "TemplateSpec",
        "The spec of a VolumeBackup, without source, server, set, cancel, hold and backupID.",
    )


class BackupTemplate(ApiModel):
    """Template for the VolumeBackups of a policy."""

    metadata: TemplateMetadata = TemplateMetadata()
    """Labels for the VolumeBackups."""
    spec: Annotated[TemplateSpec, DEFAULTED]
    """Spec of the VolumeBackups, without source, server, set, cancel, hold and backupID. A change applies to new
    VolumeBackups."""

    def to_labels(self) -> dict[str, str]:
        """Return the template's labels without forbidden ones, in case the policy was stored without validation."""
        return {key: v for key, v in self.metadata.labels.items() if not is_reserved_label(key)}


class RetentionSpec(ApiModel):
    """Which good backups of each volume are kept. A backup is kept if any keep rule matches it. Without any keep rule
    all are kept."""

    keep_last: KeepCount = None
    """Keeps this many of the newest backups."""
    keep_hourly: KeepCount = None
    """Keeps the newest backup of each of the last N hours that have a backup. Hours, days, weeks, months and years
    follow spec.timeZone."""
    keep_daily: KeepCount = None
    """Keeps the newest backup of each of the last N days that have a backup."""
    keep_weekly: KeepCount = None
    """Keeps the newest backup of each of the last N weeks that have a backup. Weeks begin on Monday."""
    keep_monthly: KeepCount = None
    """Keeps the newest backup of each of the last N months that have a backup."""
    keep_yearly: KeepCount = None
    """Keeps the newest backup of each of the last N years that have a backup."""
    keep_within: Age | None = None
    """Keeps all backups that are at most this much older than the newest good one of their volume, for example 36h, 90d
    or 1y6mo. A month has 31 days, a year 366."""
    min_good: Annotated[int, Field(ge=1, le=1000)] = 1
    """Always keeps this many of the newest good backups, regardless of the keep rules. A backup is good if it is
    Completed, is present in the bank, and no check has found damage."""
    failed_last: Annotated[int, Field(ge=0, le=1000)] = 3
    """Keeps this many of the newest failed VolumeBackups, so that users can read their errors; they have no data in the
    bank. The newest one is always kept until there is a newer good backup."""
    max_deletes_per_run: Annotated[int, Field(ge=0, le=10_000)] | None = None
    """Maximum number of VolumeBackups to delete between two runs. Failed ones are deleted first, then the oldest.
    Defaults to twice the number of volumes with backups, and at least 10."""
    dry_run: bool = False
    """If true, retention deletes nothing, and status.retention.preview shows what it would delete."""
    include_replaced: bool | None = None
    """If true, the retention rules treat the backups of a volume and of the restored volume that replaced it as one
    history. Otherwise all backups of the old volume are kept, because after a rollback they are the only backups of its
    later data."""
    adopt: Literal["Keep", "Prune"] | None = None
    """Creates VolumeBackups for the backups in status.earlierBackups. The bank does not record which of them had
    spec.hold. With Keep, retention does not delete adopted backups, so that you can set spec.hold again. With Prune, it
    applies to them. If unset, nothing is adopted, and previously adopted backups are kept. See docs/policies.md."""
    expire_gone_after: Age | None = None
    """Deletes all backups of a volume after it has been missing from Cinder for this long, for example 90d or 6mo.
    docs/reference/policies.md has the exceptions. If unset, the last backups of a deleted volume do not expire."""

    def to_domain(self) -> rules_of_retention.RetentionRules:
        """Convert to the retention rules. Raise InvalidSpec (RetentionKeepsNothing) if all keep rules are 0."""
        counts = {
            each: getattr(self, f"keep_{each.lower()}")
            for each in (RetentionReason.LAST, *rules_of_retention.PERIOD_FORMATS)
        }
        keep = {each: number for each, number in counts.items() if number is not None}
        within = None if self.keep_within is None else parse_age(self.keep_within, "spec.retention.keepWithin")
        if keep and not any(keep.values()) and within is None:
            raise InvalidSpec(
                "spec.retention: all keep rules are 0, which would delete all backups except"
                " minGood; nothing is deleted. Set one of them to a higher number, or remove spec.retention"
                " to keep everything",
                reason="RetentionKeepsNothing",
            )
        return rules_of_retention.RetentionRules(
            keep=keep,
            min_good=self.min_good,
            failed_last=self.failed_last,
            max_deletes_per_run=self.max_deletes_per_run,
            within=within,
        )

    @property
    def has_rules(self) -> bool:
        """False if every good backup is kept."""
        counts = (
            getattr(self, f"keep_{each.lower()}") for each in (RetentionReason.LAST, *rules_of_retention.PERIOD_FORMATS)
        )
        return any(counts) or bool(self.keep_within or self.expire_gone_after)

    def to_expiry(self) -> timedelta | None:
        """Return expireGoneAfter as a duration, or None if it is unset. Raise InvalidSpec if it is invalid."""
        after = self.expire_gone_after
        return None if after is None else parse_age(after, "spec.retention.expireGoneAfter")


class VolumeGroup(ApiModel):
    """A Cinder group whose volumes are backed up as a set."""

    group_id: Annotated[str, *uuid_checks("must be a group's UUID as shown by `openstack volume group list`")]
    """ID (UUID) of the group in Cinder. A run backs up the volumes that the group has at that time."""
    consistency: Literal["Preferred", "Declared", "Required"] = "Preferred"
    """Whether the backups must capture the same point in time, which requires hooks. If it is Declared or Required and
    there are no hooks, the backups are still created, but the policy is not Ready. The condition OneMoment shows the
    result."""


class PolicyDrill(ApiModel):
    """Restore drills: backups are restored into a scratch volume, which is compared with the backup and deleted."""

    interval: Duration = "168h"
    """Minimum time between two drilled backups of a volume. A drill tests the newest good backup when it is at least
    this much newer than the last backup that was tested."""
    max_concurrent: Annotated[int, Field(ge=1, le=100)] = 1
    """Maximum number of drills of this policy that run concurrently. They use the same transfer slots of the operator
    as backups."""
    volume_type: CinderName | None = None
    """Volume type of the scratch volumes. An encrypted type requires the Device transport. Defaults to the type of the
    backed-up volume."""
    availability_zone: CinderName | None = None
    """Availability zone of the scratch volumes. Defaults to the zone of the volume."""
    every: Annotated[int, Field(ge=1, le=1_000_000)] | None = None
    """Number of runs from one drilled backup of a volume to the next. It overrides interval."""
    successful_history_limit: Annotated[int, Field(ge=1, le=100)] | None = None
    """Number of passed drills to keep per volume. The last drill of each volume is always kept."""
    failed_history_limit: Annotated[int, Field(ge=0, le=100)] | None = None
    """Number of drills that could not run to keep per volume. Defaults to 3 if `every` is set."""

    def to_history(self) -> DrillHistory:
        """Return how many passed and failed drills are kept per volume."""
        passed, failed = (0, 0) if self.every is None else (1, 3)
        return DrillHistory(
            self.successful_history_limit or passed,
            failed if self.failed_history_limit is None else self.failed_history_limit,
        )


class PolicyRepeat(ApiModel):
    """How failed backups are repeated before the next run."""

    limit: Annotated[int, Field(ge=0, le=6)] = 3
    """Maximum number of retries after each run. The value 0 disables retries. Each retry runs the hooks again."""
    delay: Duration = "10m"
    """Delay between a failure and the first retry. Each further delay is four times as long as the previous one."""


class PolicyRestore(ApiModel):
    """How to populate a new PVC whose dataSourceRef names this policy."""

    bank_ref: ObjectRef | None = None
    """The BackupBank to read from. Defaults to that of the template."""
    site: SiteName | None = None
    """Selects only backups that this site wrote. Defaults to any site."""
    as_of: Time | None = None
    """Selects the newest backup whose snapshot was taken at or before this time. Defaults to the current time."""
    mappings: Mappings | None = None
    """Volume types and zones to use instead of those of the backed-up volume."""
    empty_if_none: EmptyIfNone | None = None
    """Gives a PVC an empty volume if the bank has no backup of it. If unset, such a PVC stays Pending."""


class VolumeBackupPolicySpec(ApiModel):
    """The schedule, volumes, backup settings and retention rules. Every field can be changed at any time."""

    rules = (exactly_one_rule("selector", "group"),)

    schedule: Annotated[str, Field(min_length=1, max_length=128)]
    """Cron schedule with five fields (minute, hour, day of month, month, day of week), or one of @hourly, @daily,
    @weekly, @monthly and @yearly. See docs/reference/policies.md."""
    time_zone: Annotated[str, Field(min_length=1, max_length=64)] = "Etc/UTC"
    """Time zone of schedule and retention, for example Europe/Paris."""
    jitter: Duration | None = None
    """Delays each run by a time between zero and this duration. The delay differs between policies and is constant for
    each of them, so that many policies do not start at once."""
    starting_deadline: Duration | None = None
    """How late a run may start, for example after an outage of the operator or the cloud. A later run is skipped and
    counts as missed. If unset, there is no deadline."""
    suspend: bool = False
    """Suspends scheduled runs. See docs/policies.md."""
    trigger: Annotated[str, Field(max_length=256)] | None = None
    """Change it to any new text to start a run now. Once the VolumeBackups of that run are created, status.lastTrigger
    has the same text (condition BackupsMade reports any that were rejected). If no volume is selected, the trigger
    waits."""
    selector: VolumeSelector | None = None
    """Selects the volumes to back up. A volume is selected if it matches any of the fields and does not match exclude.
    This field is required, unless group is set."""
    max_volumes: Annotated[int, Field(ge=1, le=10_000)] = 1000
    """Maximum number of volumes to back up, as a protection against a selector that matches far too many. Condition
    Ready says how many are left out."""
    template: Annotated[BackupTemplate, DEFAULTED]
    """Template for the VolumeBackups of this policy."""
    retention: RetentionSpec = RetentionSpec()
    """Retention rules, which apply to each volume separately. A good backup is kept if any keep rule matches it, or if
    there are no keep rules. If unset, all good backups and the newest 3 failed backups of each volume are kept. In the
    bank of a ClusterBackupBank, its keep rules apply too."""
    repeat: PolicyRepeat | None = None
    """How failed backups are retried before the next run. The volumes of a server are retried together. If the policy
    has hooks, all volumes are."""
    drill: PolicyDrill | None = None
    """Schedules drills (restore tests). See docs/verification.md."""
    restore: PolicyRestore | None = None
    """How to populate a new PVC whose dataSourceRef names this policy. See docs/restore-pvc.md."""
    rpo: Duration | None = None
    """Recovery point objective: the maximum age of the newest good backup of each volume, made by this policy.
    Condition RPOMet says whether it is met, also during an outage of the cloud."""
    group: VolumeGroup | None = None
    """Selects the volumes of a Cinder group instead of selector. They are backed up as a set, without a group snapshot."""
    verify: PolicyVerify | None = None
    """Not supported: use spec.maintenance.check of the BackupBank. No BankCheck is started, and the policy is not Ready."""
    concurrency_policy: Concurrency | None = None
    """What a run does with a volume whose previous backup is still running. Forbid, the default, skips the volume.
    Allow creates another backup, and Replace also cancels the previous one. Both skip a volume with 10 running backups.
    The field has no effect with group."""

    _group_members: VolumeSelector | None = PrivateAttr(None)

    @property
    def volumes(self) -> VolumeSelector:
        """The selector; for a group it matches nothing until the members are known."""
        return self.selector or self._group_members or VolumeSelector()

    def with_group_members(self, volume_ids: tuple[str, ...]) -> VolumeBackupPolicySpec:
        """Return a copy whose `volumes` are these. Its fields stay as the user wrote them, so it is still valid."""
        copy = self.model_copy()
        copy._group_members = VolumeSelector.model_construct(volume_ids=volume_ids)
        return copy

    def with_optional_hooks(self) -> VolumeBackupPolicySpec:
        """Return a copy whose hooks all have onError: Continue."""
        backup = self.template.spec
        if not backup.hooks:
            return self
        hooks = tuple(each.model_copy(update={"on_error": OnError.CONTINUE}) for each in backup.hooks)
        template = self.template.model_copy(update={"spec": backup.model_copy(update={"hooks": hooks})})
        return self.model_copy(update={"template": template})

    @property
    def is_one_unit(self) -> bool:
        """Whether all selected volumes must be backed up together, because of hooks or a Cinder group."""
        return bool(self.template.spec.hooks or self.group)

    def writes_to_cluster_bank(self, name: str) -> bool:
        template = self.template.spec
        return template.bank_ref.name == name and bool(template.cloud_credentials_ref.cluster_bank)

    def to_objective(self, uid: str) -> Objective:
        """Raises InvalidSpec for an invalid schedule or duration."""
        return Objective(None if self.rpo is None else parse_duration(self.rpo, "spec.rpo"), self.to_rules(uid))

    def to_rules(self, uid: str) -> RunRules:
        """Return the scheduling rules, with a jitter derived from the policy's `uid`. Raise InvalidSpec if invalid."""
        if (self.selector is None) == (self.group is None):
            raise InvalidSpec("spec.selector: set exactly one of selector and group")
        if self.volumes.servers and self.volumes.servers.root_disks and self.template.spec.hooks:
            raise InvalidSpec(
                "spec.selector.servers.rootDisks is true, but a root disk is not copied during a freeze; remove"
                " spec.template.spec.hooks, or use two policies"
            )
        jitter = _parse_optional_duration(self.jitter, "spec.jitter") or timedelta()
        return RunRules(
            parse_schedule(self.schedule, self.time_zone),
            jitter_of(uid, jitter),
            _parse_optional_duration(self.starting_deadline, "spec.startingDeadline"),
            self.suspend,
            self.trigger,
        )


def _parse_optional_duration(text: str | None, field: str) -> timedelta | None:
    return None if text is None else parse_duration(text, field)


VOLUME_BACKUP_POLICY = Resource(
    kind="VolumeBackupPolicy",
    plural="volumebackuppolicies",
    short_name="vbp",
    description="VolumeBackupPolicy creates VolumeBackups of the selected volumes on a schedule, and"
    " deletes old ones. Deleting the policy does not delete its backups.",
    spec=VolumeBackupPolicySpec,
    status=VolumeBackupPolicyStatus,
    status_default={"conditions": INITIAL_CONDITIONS},
    columns=(
        Column("Ready", condition_path("Ready"), "True if the policy works as specified"),
        REASON_COLUMN,
        Column("RPO-Met", condition_path("RPOMet"), "True if every volume has a recent good backup"),
        Column("Schedule", ".spec.schedule", "Schedule"),
        Column("Suspend", ".spec.suspend", "True if the schedule is suspended", type="boolean"),
        Column("Volumes", ".status.volumesSelected", "Number of selected volumes", type="integer"),
        Column("Covered", ".status.volumesCovered", "Selected volumes with a good backup", type="integer"),
        Column("Last-Success", ".status.lastSuccessTime", "When the last good backup was completed", type="date"),
        AGE_COLUMN,
        Column("Drilled", condition_path("Drilled"), "True if the last drills restored identical data", wide=True),
        Column("Next-Run", ".status.nextRunTime", "Next scheduled run", wide=True),
        Column("Missed", ".status.missedRuns", "Number of missed runs", type="integer", wide=True),
        MESSAGE_COLUMN,
    ),
)
