"""Finds the buttons that the user may not use, so that the page can disable them. Each action checks again.

It asks about each permission. A SelfSubjectRulesReview would be one request, but it omits what a webhook grants, such as
that of Keystone."""

from collections.abc import Iterator, Sequence
from functools import cache
from typing import get_args

from cinderbank.api.view import BackupBank
from cinderbank.client.cluster import Cluster
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_RESTORE
from cinderbank.model import GROUP
from cinderbank.ui.mutations import MUTATIONS
from cinderbank.ui.plans import KindPermission, is_allowed, missing_permission

RESTORE_PERMISSIONS = [("create", VOLUME_RESTORE)]
SYNC_PERMISSIONS = [("patch", BACKUP_BANK)]
_FILES_OF_A_TEAM = "With the role `edit`, `cinderbank files get --pvc NAME PATH` gets the files of a PVC."


def find_refusals(cluster: Cluster, banks: Sequence[BackupBank]) -> dict[str, str]:
    """Return why the user may not do something in the namespace, which has these banks, by the name of the action: that
    of a mutation, MUTATION/WHAT, restore, sync or files/BANK. Raises what KubeApi raises."""
    refusal_of = cache(lambda permission: missing_permission(cluster, [permission]))
    refusals = {}
    for action, permissions in _actions():
        refusals[action] = next(filter(None, map(refusal_of, permissions)), "")
    for bank in banks:
        refusals[f"files/{bank.metadata.name}"] = _files_refusal(cluster, bank)
    return {action: refusal for action, refusal in refusals.items() if refusal}


def may_do_everything(cluster: Cluster) -> bool:
    """Return True for an administrator of all namespaces, which then need not be asked about one by one."""
    return is_allowed(cluster, {"group": GROUP, "resource": "*", "verb": "*"}) and is_allowed(
        cluster, {"resource": "secrets", "verb": "get"}
    )


def _actions() -> Iterator[tuple[str, Sequence[KindPermission]]]:
    yield "restore", RESTORE_PERMISSIONS
    yield "sync", SYNC_PERMISSIONS
    for name, mutation in MUTATIONS.items():
        if what := mutation.model_fields.get("what"):
            for word in get_args(what.annotation):
                yield f"{name}/{word}", mutation.model_construct(None, what=word).permissions()
        else:
            yield name, mutation.model_construct().permissions()


def _files_refusal(cluster: Cluster, bank: BackupBank) -> str:
    """The file browser opens the bank on the user's machine, so it needs the bank's keys."""
    name = f"{cluster.namespace}/{bank.metadata.name}"
    if parent := bank.spec.cluster_bank:
        if is_allowed(cluster, {"group": GROUP, "resource": "clusterbackupbanks", "verb": "get", "name": parent}):
            return ""
        return f"Bank {name} belongs to the cluster, so only administrators can browse it. {_FILES_OF_A_TEAM}"
    secrets = [bank.spec.s3.credentials_secret_ref.name] if bank.spec.s3.credentials_secret_ref else []
    if bank.spec.encryption:
        secrets.append(bank.spec.encryption.key_secret_ref.name)
    for secret in secrets:
        if not is_allowed(
            cluster, {"resource": "secrets", "verb": "get", "namespace": cluster.namespace, "name": secret}
        ):
            return f"You may not get the Secrets of bank {name}, which browsing its files needs. {_FILES_OF_A_TEAM}"
    return ""
