"""Checks what the API server would refuse during a rollback. Every write here is a dry run. Admission precedes the name
check, so creating a PVC that still exists returns any refusal, and otherwise 409."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any
from urllib.parse import quote

from cinderbank.errors import Conflict, Forbidden, InvalidSpec
from cinderbank.kube.client import KubeApi
from cinderbank.kube.paths import namespace_path, pvc_path
from cinderbank.kube.pvc.quota import ResourceQuota, quota_usage, read_quotas, shortages
from cinderbank.runs.intents import RESTORE_TAG
from cinderbank.runs.pvc.interface import ROLLBACK_GUARD, PodFacts, PvcFacts

Object = Mapping[str, Any]

_QUOTA_EXCEEDED = re.compile(r"exceeded quota: (\S+), requested: \S+, used: (\S+), limited: (\S+)")


def find_pvc_templates(api: KubeApi, namespace: str, pvc: str) -> Iterator[tuple[str, Object]]:
    """Yield the name of each StatefulSet that would create a PVC of this name, and its template."""
    prefix, _, ordinal = pvc.rpartition("-")
    for stateful_set in api.list_all(f"/apis/apps/v1/namespaces/{quote(namespace, safe='')}/statefulsets"):
        name = stateful_set["metadata"]["name"]
        for template in stateful_set["spec"].get("volumeClaimTemplates") or ():
            if ordinal.isdigit() and prefix == f"{template.get('metadata', {}).get('name')}-{name}":
                yield name, template


def is_guarded(api: KubeApi, namespace: str, body: Object) -> bool:
    """Return True if the admission policy that guards rollbacks refuses this PVC without the label of its restore."""
    labels = {key: value for key, value in body["metadata"]["labels"].items() if key != RESTORE_TAG}
    return ROLLBACK_GUARD in dry_run_create(
        api, namespace, {**body, "metadata": {**body["metadata"], "labels": labels}}
    )


def creation_refusal(api: KubeApi, body: Object, new: PvcFacts, old: PvcFacts | None) -> str:
    """Return why the new PVC would be refused once `old` is gone; empty if it would be admitted."""
    quotas = read_quotas(api, new.namespace)
    refusal = dry_run_create(api, new.namespace, body)
    # The dry run counts both PVCs, and names only the first quota that they exceed. That may be one which is not listed.
    if exceeded := _QUOTA_EXCEEDED.search(refusal):
        used, hard = (dict(re.findall("([^,=]+)=([^,=]+)", text)) for text in exceeded.groups()[1:])
        quotas.append(ResourceQuota(exceeded[1], used, hard))
    elif refusal:
        return refusal
    freed = quota_usage(old.storage_class, old.requested_bytes) if old else {}
    return next(shortages(quotas, quota_usage(new.storage_class, new.requested_bytes), freed), "")


def deletion_refusal(api: KubeApi, old: PvcFacts, pods: Sequence[PodFacts]) -> str:
    """Return why the PVC or one of its Pods cannot be deleted; empty if all can."""
    uids = {pvc_path(old.namespace, old.name): old.uid}
    uids |= {f"{namespace_path(old.namespace)}/pods/{quote(pod.name, safe='')}": pod.uid for pod in pods}
    refusals = (_refusal_message(partial(api.delete, path, uid, dryRun=["All"])) for path, uid in uids.items())
    return next(filter(None, refusals), "")


def dry_run_create(api: KubeApi, namespace: str, body: Object) -> str:
    """Return why the PVC would be refused; empty if it would be admitted."""
    return _refusal_message(partial(api.create, f"{pvc_path(namespace)}?dryRun=All", body))


def _refusal_message(request: Callable[[], object]) -> str:
    try:
        with suppress(Conflict):
            request()
    except (Forbidden, InvalidSpec) as error:
        return re.sub(r"^Kubernetes API: \S+ \S+ \d+ ", "", error.message)
    return ""
