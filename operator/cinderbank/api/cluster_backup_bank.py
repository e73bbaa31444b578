"""The custom resource ClusterBackupBank: a bank and a default policy for every selected namespace."""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Annotated, Any, Literal

from pydantic import Field

from cinderbank.api.backup_bank import BackupBankSpec
from cinderbank.api.protection_status import RetainedVolume
from cinderbank.api.volume_backup_policy import Labels, PvcPattern, VolumeBackupPolicySpec
from cinderbank.api.volume_restore import Mappings
from cinderbank.model import (
    AGE_COLUMN,
    GROUP,
    INITIAL_CONDITIONS,
    MESSAGE_COLUMN,
    REASON_COLUMN,
    ApiModel,
    CloudName,
    Column,
    Conditions,
    Count,
    ObjectName,
    Resource,
    ShortText,
    Time,
    condition_path,
    model_with_fields_of,
    rule,
)
from cinderbank.runs.pvc.creator import creator_tags, is_owned_by_pod

CLUSTER_BANK_LABEL = f"{GROUP}/cluster-bank"
"""On the BackupBanks and policies that a ClusterBackupBank maintains. Teams can write it, so it grants nothing."""
MAX_LISTED_ENTRIES = 50
_MAX_PREFIX_CHARACTERS = 190
"""Leaves space for a namespace within the limit of a BackupBank's prefix."""
_POLICY_FIELDS = ("schedule", "time_zone", "jitter", "suspend", "trigger", "retention", "rpo", "drill")


class LabelRequirement(ApiModel):
    """A condition on one label."""

    rules = (
        rule(
            "(self.operator in ['In', 'NotIn']) == (has(self.values) && self.values.size() > 0)",
            "In and NotIn need values, and Exists and DoesNotExist forbid them",
        ),
    )

    key: Annotated[str, Field(min_length=1, max_length=317)]
    """Name of the label. Every namespace has its own name in the label kubernetes.io/metadata.name."""
    operator: Literal["In", "NotIn", "Exists", "DoesNotExist"]
    """How the label is tested."""
    values: Annotated[tuple[Annotated[str, Field(max_length=63)], ...], Field(max_length=1000)] = ()
    """The values for In and NotIn."""

    def matches(self, labels: Mapping[str, str]) -> bool:
        is_found = labels.get(self.key) in self.values if self.operator in ("In", "NotIn") else self.key in labels
        return is_found == (self.operator in ("In", "Exists"))


class NamespaceSelector(ApiModel):
    """A standard Kubernetes label selector."""

    match_labels: Labels = Field(default_factory=dict)
    """A namespace must have all of these labels."""
    match_expressions: Annotated[tuple[LabelRequirement, ...], Field(max_length=32)] = ()
    """A namespace must meet all of these conditions."""

    def matches(self, labels: Mapping[str, str]) -> bool:
        return self.match_labels.items() <= labels.items() and all(it.matches(labels) for it in self.match_expressions)


class ClusterCredentialsRef(ApiModel):
    """The cloud to use, and the Secret with its credentials."""

    secret_name: ObjectName
    """Name of a Secret in the operator's namespace, with the key clouds.yaml and optionally cacert."""
    cloud_name: CloudName
    """Name of the entry under `clouds:` in clouds.yaml, for example openstack."""


if TYPE_CHECKING:
    _PolicyFields = VolumeBackupPolicySpec
else:
    _PolicyFields = model_with_fields_of(VolumeBackupPolicySpec, _POLICY_FIELDS, "_PolicyFields")


class DefaultPolicy(_PolicyFields):
    """The policy for the PVCs that no policy of a team backs up within this policy's objective."""

    exclude: PvcPattern | None = None
    """PVCs that need no backup, such as caches."""
    exclude_ephemeral: bool | None = None
    """If true, generic ephemeral volumes need no backup either. These are the PVCs that a Pod owns."""

    def excludes(self, metadata: Mapping[str, Any]) -> bool:
        """Return True if the PVC with this ObjectMeta needs no backup."""
        if self.exclude_ephemeral and is_owned_by_pod(creator_tags(metadata)):
            return True
        labels = metadata.get("labels") or {}
        return self.exclude is not None and self.exclude.match_labels.items() <= labels.items()


class ClusterBackupBankSpec(ApiModel):
    """The object store, the credentials and the namespaces that may use them."""

    rules = (
        rule("!has(self.bank.clusterBank)", "bank.clusterBank is set only by the operator; remove it"),
        rule(
            f"!has(self.bank.s3.prefix) || self.bank.s3.prefix.size() <= {_MAX_PREFIX_CHARACTERS}",
            f"bank.s3.prefix must be at most {_MAX_PREFIX_CHARACTERS} characters, because a namespace is appended",
        ),
    )

    bank: BackupBankSpec
    """Spec of the BackupBank of each namespace, whose prefix is PREFIX/NAMESPACE. The Secrets are in the operator's
    namespace. The prefix must not be a bank itself. copyTo names another ClusterBackupBank."""
    cloud_credentials_ref: ClusterCredentialsRef
    """Credentials for the OpenStack project of the Cinder CSI driver."""
    namespace_selector: NamespaceSelector
    """Selects the namespaces that are served. The empty selector {} selects all. The operator's own namespace is never
    served."""
    mappings: Mappings | None = None
    """Default mappings for all restores and standbys."""
    policy: DefaultPolicy | None = None
    """The policy for the PVCs that no policy of a team backs up within this policy's objective. If unset, teams schedule
    their own backups."""

    def bank_for(self, name: str, namespace: str) -> BackupBankSpec:
        """Return the only spec with which a namespace may use the ClusterBackupBank `name`."""
        prefix = f"{(self.bank.s3.prefix or '').strip('/')}/{namespace}".lstrip("/")
        s3 = self.bank.s3.model_copy(update={"prefix": prefix})
        return self.bank.model_copy(update={"s3": s3, "cluster_bank": name})

    def policy_for(self, name: str) -> VolumeBackupPolicySpec | None:
        """Return the spec of the default policy of the ClusterBackupBank `name`, if it has one."""
        if self.policy is None:
            return None
        fields = self.policy.dump()
        exclude = {"persistentVolumeClaims": fields.pop("exclude")} if self.policy.exclude else None
        fields["selector"] = {
            "remainingPVCs": True,
            "exclude": exclude,
            "excludeEphemeral": self.policy.exclude_ephemeral,
        }
        fields["template"] = {"spec": {"bankRef": {"name": name}, "cloudCredentialsRef": {"clusterBank": name}}}
        return VolumeBackupPolicySpec.read(fields, "spec.policy")


class PvcCounts(ApiModel):
    """The PVCs of the whole cluster, except those in the operator's namespace. Each bound PVC is in exactly one of the
    counts protected, pending, unprotected and skipped."""

    protected: Count = 0
    """PVCs that an active policy selects, and that a restore from this bank gives recent data."""
    pending: Count = 0
    """PVCs whose first backup is not overdue yet."""
    unprotected: Count = 0
    """PVCs of selected namespaces that lack a policy, a usable bank or a recent good backup, or that are in use while
    their namespace is suspended."""
    skipped: Count = 0
    """PVCs that are excluded and have no backups here, are in a namespace that is not selected, or are not Cinder
    volumes. Suspended PVCs also count as skipped."""
    suspended: Count = 0
    """Skipped PVCs whose namespace is suspended at this site, and whose volume is not attached."""
    unbound: Count = 0
    """PVCs of selected namespaces that have no volume yet, and are not excluded. They do not affect Protected."""
    lost: Count = 0
    """PVCs of selected namespaces that have the phase Lost, and are not excluded. They make Protected False."""
    own_bank_only: Count = 0
    """For internal use. Always 0: only backups in the cluster's bank protect a PVC."""


class PvcEntry(ApiModel):
    """A PVC that is not protected."""

    namespace: ShortText
    """Namespace of the PVC."""
    name: ShortText
    """Name of the PVC."""
    reason: ShortText
    """Unprotected: NoPolicy, BankNotReady, BackupsFailed, TooOld or SuspendedInUse. Pending: NoBackupYet. Skipped:
    NamespaceSuspended, Excluded, NamespaceNotSelected or NotCinder. Not bound: PVCLost or Unbound."""
    has_earlier_backups: bool | None = None
    """True if its volume has no backup and was not restored, but an earlier PVC of this name has backups. It may have
    been recreated empty."""


class NamespaceProblem(ApiModel):
    """Why the BackupBank or the default policy of a namespace does not work."""

    namespace: ShortText
    """Name of the namespace."""
    reason: ShortText
    """Stable, machine-readable reason, for example ChildNameTaken."""
    message: ShortText
    """What happened, and what to do about it."""


class ClusterBackupBankStatus(ApiModel):
    """The state of the cluster's backups. Only the operator writes it."""

    observed_generation: Count | None = None
    """The metadata.generation that this status describes."""
    conditions: Conditions | None = None
    """Ready is True if the object store and the cloud can be used. Accepted is True once the prefix is known not to be
    a bank. Protected is False if a PVC is unprotected or Lost, and Unknown while one waits for its first backup. A read-only
    bank, or one that only receives copies, has no condition Protected."""
    secrets_namespace: ShortText | None = None
    """For internal use. The operator's namespace, from which the Secrets are read."""
    max_concurrent_transfers: Count | None = None
    """For internal use. The operator's CINDERBANK_MAX_CONCURRENT_TRANSFERS. The CLI estimates the duration of a
    recovery from it."""
    cloud_requests_per_second: Count | None = None
    """For internal use. The operator's CINDERBANK_CLOUD_REQUESTS_PER_SECOND, rounded down, for the same estimate."""
    namespaces: Count | None = None
    """Number of selected namespaces whose BackupBank is Ready."""
    pvcs: PvcCounts | None = None
    """Number of PVCs by their protection."""
    not_protected: Annotated[tuple[PvcEntry, ...], Field(max_length=MAX_LISTED_ENTRIES)] | None = None
    """A partial list of the PVCs that are Lost, unprotected, pending, skipped or unbound, in this order."""
    own_bank_only: Annotated[tuple[PvcEntry, ...], Field(max_length=MAX_LISTED_ENTRIES)] | None = None
    """For internal use. No longer set."""
    retained_volume_count: Count | None = None
    """Number of volumes that rollbacks have retained in all namespaces."""
    retained_volumes: Annotated[tuple[RetainedVolume, ...], Field(max_length=MAX_LISTED_ENTRIES)] | None = None
    """A partial list of these volumes. status.protection of each namespace's BackupBank lists those of the namespace."""
    last_check_time: Time | None = None
    """When the operator last confirmed this status, which it does every five minutes. After 15 minutes, the other
    fields are out of date."""
    problems: Annotated[tuple[NamespaceProblem, ...], Field(max_length=MAX_LISTED_ENTRIES)] | None = None
    """A partial list of the namespaces whose BackupBank or default policy does not work, that have diverged PVCs, or in
    which the default policy stands in for a policy of the team."""
    unserved_banks: Annotated[tuple[ShortText, ...], Field(max_length=1000)] | None = None
    """Names under the prefix whose namespace does not exist or is not selected, up to 1000. Nothing deletes their
    backups."""


_PENDING = "Waiting for the operator, which needs the chart's value clusterBanks=true"

CLUSTER_BACKUP_BANK = Resource(
    kind="ClusterBackupBank",
    plural="clusterbackupbanks",
    short_name="cbank",
    description="ClusterBackupBank gives each selected namespace a BackupBank and a default policy, without giving it"
    " any credentials. It is cluster-scoped. Deleting the object does not delete any backup.",
    spec=ClusterBackupBankSpec,
    status=ClusterBackupBankStatus,
    status_default={"conditions": [{**INITIAL_CONDITIONS[0], "message": _PENDING}]},
    watched=False,
    is_namespaced=False,
    columns=(
        Column("Ready", condition_path("Ready"), "True if the object store and the cloud can be used"),
        REASON_COLUMN,
        Column("Site", ".spec.bank.site", "Name of this site"),
        Column("Namespaces", ".status.namespaces", "Namespaces with a usable bank", type="integer"),
        Column("Protected", ".status.pvcs.protected", "PVCs with a recent good backup", type="integer"),
        Column("Pending", ".status.pvcs.pending", "PVCs that wait for their first backup", type="integer"),
        Column("Unprotected", ".status.pvcs.unprotected", "PVCs without a recent good backup", type="integer"),
        Column("Skipped", ".status.pvcs.skipped", "PVCs that are not selected", type="integer"),
        Column("Suspended", ".status.pvcs.suspended", "Skipped PVCs of suspended namespaces", type="integer"),
        Column("Lost", ".status.pvcs.lost", "PVCs whose PersistentVolume is gone", type="integer"),
        Column("Checked", ".status.lastCheckTime", "Over 15 minutes means that no operator works", type="date"),
        AGE_COLUMN,
        Column("Unbound", ".status.pvcs.unbound", "PVCs without a volume", type="integer", wide=True),
        Column("Retained", ".status.retainedVolumeCount", "Volumes that rollbacks retain", type="integer", wide=True),
        Column("Schedule", ".spec.policy.schedule", "Schedule of the default policy", wide=True),
        Column("Protection", condition_path("Protected", "message"), "Which PVCs are unprotected", wide=True),
        MESSAGE_COLUMN,
    ),
)
