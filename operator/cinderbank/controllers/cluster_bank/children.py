"""Creates, repairs and deletes the BackupBank and the default policy of one namespace.

They have no owner reference and none of the parent's labels or annotations. So neither Kubernetes nor a GitOps tool
deletes a bank while its runs still need it.
"""

from collections.abc import Mapping
from contextlib import suppress

from cinderbank.api.cluster_backup_bank import CLUSTER_BANK_LABEL
from cinderbank.api.view import AnyKind, BackupBank, VolumeBackupPolicy, raw_json
from cinderbank.api.volume_backup_policy import VolumeBackupPolicySpec
from cinderbank.errors import Conflict, InvalidSpec
from cinderbank.kube import velero
from cinderbank.kube.client import KubeApi, create_object
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_BACKUP_POLICY, Key, Raw, key_of
from cinderbank.kube.paths import object_path
from cinderbank.model import GROUP, ApiModel

TRIGGER_ANNOTATION = f"{GROUP}/cluster-trigger"
"""The last trigger that the parent has passed on. Until that changes, spec.trigger belongs to the team."""


def is_child(raw: Raw) -> bool:
    """Return True if the ClusterBackupBank of the same name maintains this BackupBank or policy."""
    metadata = AnyKind(raw).metadata
    is_bank = raw["kind"] == BACKUP_BANK
    return metadata.name == (BackupBank(raw).spec.cluster_bank if is_bank else metadata.labels.get(CLUSTER_BANK_LABEL))


def delete_child(api: KubeApi, raw: Raw | None) -> None:
    if raw is not None and is_child(raw) and not AnyKind(raw).is_deleting:
        key = key_of(raw)
        api.delete(object_path(key.kind, key.namespace, key.name), key.uid)


def ensure_policy(
    api: KubeApi, namespace: str, name: str, spec: VolumeBackupPolicySpec, raw: Raw | None, *, is_stored: bool
) -> Raw:
    """Keep the team's trigger and spec.restore. A namespace that returns to a bank which `is_stored` does not get an
    old trigger, because its PVCs may still be empty."""
    policy = VolumeBackupPolicy(raw)
    trigger = spec.trigger or ""
    is_passed_on = policy.metadata.annotations.get(TRIGGER_ANNOTATION) == trigger
    is_returning = raw is None and is_stored
    if is_passed_on or is_returning:
        spec = spec.model_copy(update={"trigger": policy.spec.trigger})
    with suppress(InvalidSpec):
        spec = spec.read(spec.dump() | {"restore": raw_json(policy.spec).get("restore")}, "spec")
    return ensure_child(api, Key(VOLUME_BACKUP_POLICY, namespace, name, ""), spec, raw, {TRIGGER_ANNOTATION: trigger})


def ensure_child(api: KubeApi, key: Key, spec: ApiModel, raw: Raw | None, annotations: Mapping[str, str]) -> Raw:
    """Give the object `raw` this spec, or create it, and return it. Raises InvalidSpec (ChildNameTaken) and API errors."""
    labels = velero.with_exclusion({CLUSTER_BANK_LABEL: key.name})
    metadata = {"labels": labels, "annotations": dict(annotations)}
    if raw is None:
        return create_object(api, key.kind, key.namespace, key.name, spec.dump(), **metadata)
    if not is_child(raw) or AnyKind(raw).is_deleting:
        raise InvalidSpec(
            f"{key.kind} {key.name} of this namespace does not belong to the ClusterBackupBank, or a finalizer delays"
            " its deletion; delete it, or give the ClusterBackupBank another name",
            reason="ChildNameTaken",
        )
    present = AnyKind(raw).metadata
    has_metadata = labels.items() <= present.labels.items() and annotations.items() <= present.annotations.items()
    with suppress(InvalidSpec):
        if has_metadata and spec.read(raw["spec"], "spec") == spec:
            return raw
    version = {"resourceVersion": raw["metadata"]["resourceVersion"]}
    patch = {"metadata": {**metadata, **version}, "spec": _replacement_patch(raw["spec"], spec.dump())}
    try:
        return api.merge_patch(object_path(key.kind, key.namespace, key.name), patch)
    except InvalidSpec as error:
        if key.kind != BACKUP_BANK or not changed_immutable_fields(raw["spec"], spec.dump()):
            raise
        # A team has created this BackupBank, or an earlier parent of the same name has left it. No patch can repair it.
        # Its deletion removes no backup, and the next reconciliation creates it again.
        delete_child(api, raw)
        raise Conflict(error.message) from error


def changed_immutable_fields(old: Raw, new: Raw) -> list[str]:
    """Return the fields that the CRD does not let change from one spec of a BackupBank to the other.

    A test compares this with the CRD's rules. None of these fields has a default, and a policy has no such field.
    """
    is_changed = {
        "site": old.get("site") != new.get("site"),
        "clusterBank": old.get("clusterBank") != new.get("clusterBank"),
        "s3.bucket": old["s3"].get("bucket") != new["s3"].get("bucket"),
        "s3.prefix": old["s3"].get("prefix") != new["s3"].get("prefix"),
        "encryption": "encryption" in old and "encryption" not in new,  # it can be added or changed
        "at": ("at" in old) != ("at" in new),  # its value can be changed
    }
    return [name for name in is_changed if is_changed[name]]


def _replacement_patch(old: object, new: object) -> object:
    if not (isinstance(old, dict) and isinstance(new, dict)):
        return new
    return {name: _replacement_patch(old.get(name), new.get(name)) for name in {**old, **new}}
