"""Changes an existing policy for the CLI and the web UI, without overwriting what somebody else has changed."""

from collections.abc import Iterator
from contextlib import suppress

from cinderbank.api.cluster_backup_bank import CLUSTER_BANK_LABEL
from cinderbank.api.suspension import reports_suspension
from cinderbank.api.view import VolumeBackupPolicy
from cinderbank.api.volume_backup_policy import RetentionSpec, VolumeBackupPolicySpec
from cinderbank.client.cluster import Cluster, title
from cinderbank.client.policy.specs import default_rpo
from cinderbank.errors import Conflict, InvalidSpec
from cinderbank.kube.objects import Raw
from cinderbank.model import ApiModel
from cinderbank.text.mappings import deep_merge

MAX_ATTEMPTS = 5
_MANAGERS = {
    "argocd.argoproj.io/tracking-id": "Argo CD application",
    "argocd.argoproj.io/instance": "Argo CD application",
    "kustomize.toolkit.fluxcd.io/name": "Flux Kustomization",
    "helm.toolkit.fluxcd.io/name": "Flux HelmRelease",
    "meta.helm.sh/release-name": "Helm release",
    "app.kubernetes.io/instance": "application",  # the default tracking label before Argo CD 3
    "app.kubernetes.io/managed-by": "",
}


def is_default_policy(policy: Raw) -> bool:
    metadata = VolumeBackupPolicy(policy).metadata
    return metadata.labels.get(CLUSTER_BANK_LABEL) == metadata.name


def require_lasting_change(policy: Raw, spec: Raw) -> None:
    """Raise InvalidSpec if the operator would revert this change, as it does for all of a default policy but `trigger`."""
    if is_default_policy(policy) and _build_patch(policy["spec"], spec).keys() - {"trigger"}:
        raise InvalidSpec(
            f"{title(policy)} belongs to the cluster, so the operator would revert this change. Create your own policy"
            " with `cinderbank schedule --selector LABELS`, which then takes over those PVCs, or ask an administrator"
        )


def manager_of(policy: Raw) -> str:
    """Return the tool that applies this policy according to its labels and annotations, or ""."""
    if is_default_policy(policy):
        return f"ClusterBackupBank {policy['metadata']['name']}"
    metadata = VolumeBackupPolicy(policy).metadata
    marks = {**metadata.labels, **metadata.annotations}
    return next((f"{it} {marks[key].partition(':')[0]}".strip() for key, it in _MANAGERS.items() if marks.get(key)), "")


def with_schedule(spec: Raw, cron: str) -> Raw:
    """Return the spec with a new schedule. The RPO follows the schedule, unless the user has chosen it."""
    changed = spec | {"schedule": cron}
    with suppress(InvalidSpec):  # the old schedule may be wrong; a wrong new one is reported later
        if spec.get("rpo") == default_rpo(spec):
            return deep_merge(changed, {"rpo": default_rpo(changed)})
    return changed


def _may_select_less(selector_patch: Raw | None) -> bool:
    harmless = {"servers": {"rootDisks": True, "skipEphemeralDisks": True}}
    return selector_patch is None or deep_merge(harmless, selector_patch) != harmless


def change_warnings(policy: Raw, spec: Raw) -> Iterator[str]:
    changed, retention = (
        _build_patch(policy["spec"], spec).keys(),
        RetentionSpec.read(spec.get("retention") or {}, "spec.retention"),
    )
    if _may_select_less(_build_patch(policy["spec"], spec).get("selector", {})):
        yield "Volumes that only the old selector matches get no more backups."
    if changed & {"retention", "timeZone"} and retention.has_rules and not retention.dry_run:
        yield "Existing backups that the new rules do not keep are deleted. With retention.dryRun they are only listed."
    if changed and reports_suspension(VolumeBackupPolicy(policy)):
        yield "The namespace is suspended, so no run starts until `cinderbank resume` (docs/suspend.md)."
    if changed and not is_default_policy(policy) and (manager := manager_of(policy)):
        if changed != {"trigger"}:
            yield f"This policy is managed by {manager}, whose next sync may undo the change. Make it in Git, too."
        elif "trigger" in policy["spec"]:
            yield f"This policy is managed by {manager}. If its manifest sets spec.trigger, a sync may start another run."


def change_policy(cluster: Cluster, policy: Raw, spec: Raw) -> Raw:
    """Replace a policy's spec. Idempotent. Raises Conflict if it changed since `policy` was read, and SourceGone."""
    require_lasting_change(policy, spec)
    return change_spec(cluster, policy, spec, VolumeBackupPolicySpec)


def change_spec(cluster: Cluster, raw: Raw, spec: Raw, model: type[ApiModel]) -> Raw:
    """Replace an object's spec. Idempotent. Raises Conflict if it changed since `raw` was read, and SourceGone."""
    for _ in range(MAX_ATTEMPTS):
        present = cluster.again(raw)
        if present["spec"] != raw["spec"]:
            with suppress(InvalidSpec):  # compares with the defaults that the API server adds
                if model.read(present["spec"], "spec") == model.read(spec, "spec"):
                    return present
            break
        version = {field: present["metadata"][field] for field in ("uid", "resourceVersion")}
        with suppress(Conflict):  # usually the operator has written the status
            body = {"metadata": version, "spec": _build_patch(present["spec"], spec)}
            return cluster.api.merge_patch(cluster.path(raw), body)
    raise Conflict(f"{title(raw)} was changed by somebody else in the meantime, so this change was not made")


def _build_patch(before: Raw, after: Raw) -> Raw:
    """Return the JSON Merge Patch between two objects."""
    return {
        field: _build_patch(old, new) if isinstance(old, dict) and isinstance(new, dict) else new
        for field in before | after
        if (old := before.get(field)) != (new := after.get(field))
    }
