"""Finds the labels by which a policy selects the PVCs of a StatefulSet, including those of later replicas."""

from collections.abc import Mapping
from urllib.parse import quote

from cinderbank.client.cluster import Cluster
from cinderbank.client.policy.descriptions import format_labels
from cinderbank.client.pvc.lookup import pvcs_of_stateful_set
from cinderbank.errors import Forbidden, InvalidSpec, SourceGone, format_names
from cinderbank.kube.objects import Raw
from cinderbank.kube.paths import pvc_path
from cinderbank.text.mappings import value_at


def labels_of_stateful_set(cluster: Cluster, name: str) -> dict[str, str]:
    """Return labels that select exactly the PVCs of a StatefulSet. Raises Forbidden, SourceGone, InvalidSpec."""
    path = f"/apis/apps/v1/namespaces/{quote(cluster.namespace, safe='')}/statefulsets/{quote(name, safe='')}"
    try:
        found, pvcs = cluster.api.get(path), list(cluster.api.list_all(pvc_path(cluster.namespace)))
    except Forbidden as error:
        raise Forbidden(
            "--statefulset needs permission to get StatefulSets and list PVCs, which the ClusterRole `view` has; or"
            f" give the labels of the PVCs with --selector ({error.message})"
        ) from error
    if found is None:
        raise SourceGone(f"namespace {cluster.namespace} has no StatefulSet {name!r}; `kubectl get sts` lists them")
    labels = {value_at(each, "metadata.name"): value_at(each, "metadata.labels") or {} for each in pvcs}
    return exact_labels(found, labels, cluster.namespace)


def exact_labels(stateful_set: Raw, pvcs: Mapping[str, Mapping[str, str]], namespace: str) -> dict[str, str]:
    """Return labels that select all PVCs of the StatefulSet and no other, or raise InvalidSpec. `pvcs` has the labels
    of each PVC of the namespace."""
    name, templates = value_at(stateful_set, "metadata.name"), value_at(stateful_set, "spec.volumeClaimTemplates")
    if not templates:
        raise InvalidSpec(
            f"StatefulSet {name} has no volumeClaimTemplates; select its PVCs with --selector LABEL=VALUE"
        )
    own = pvcs.keys() & pvcs_of_stateful_set(stateful_set, pvcs).names

    def matching(labels: Mapping[str, str]) -> set[str]:
        return {pvc for pvc, has in pvcs.items() if labels.items() <= has.items()}

    # The controller gives a new PVC the labels of its template and the matchLabels of the selector. Those of a template
    # are the second choice, because they often contain a version.
    labels: dict[str, str] = dict(value_at(stateful_set, "spec.selector.matchLabels") or {})
    shared = set.intersection(*(set((value_at(each, "metadata.labels") or {}).items()) for each in templates))
    for key, value in sorted(shared):
        narrower = {key: value} | labels
        if own <= matching({key: value}) and (not labels or matching(narrower) < matching(labels)):
            labels = narrower
    text = format_labels(labels)
    if not labels:
        raise InvalidSpec(
            f"StatefulSet {name} gives its PVCs no common label; label them, and use --selector LABEL=VALUE"
        )
    if missed := sorted(own - matching(labels)):
        raise InvalidSpec(
            f"some PVCs of StatefulSet {name} lack its labels, so the policy would miss them. Run"
            f" `kubectl label pvc -n {namespace} {' '.join(missed)} {text.replace(',', ' ')}` first"
        )
    mounted = _mounted_by_name(stateful_set) & pvcs.keys()
    if missed := sorted(mounted - matching(labels)):
        raise InvalidSpec(
            f"the Pods of StatefulSet {name} also mount PVCs that lack its labels, so the policy would miss them. Run"
            f" `kubectl label pvc -n {namespace} {' '.join(missed)} {text.replace(',', ' ')}` first, or use"
            f" --selector {text} to leave them out"
        )
    if others := sorted(matching(labels) - own - mounted):
        raise InvalidSpec(
            f"the labels of StatefulSet {name} also select other PVCs: {format_names(others)}. Use --selector {text}"
            " to back up all of them, or give its PVCs a label of their own for --selector"
        )
    return labels


def _mounted_by_name(stateful_set: Raw) -> set[str]:
    """Return the PVCs that all replicas share. A volumeClaimTemplate replaces the Pod's volume of the same name."""
    templates = {value_at(each, "metadata.name") for each in value_at(stateful_set, "spec.volumeClaimTemplates")}
    names = set()
    for volume in value_at(stateful_set, "spec.template.spec.volumes") or ():
        name = value_at(volume, "persistentVolumeClaim.claimName")
        if name and volume.get("name") not in templates:
            names.add(name)
    return names
