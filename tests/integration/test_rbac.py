"""What the operator and users may do with deploy/cinderbank.yaml alone, asked of a real API server."""

import pytest

from cinderbank.api.kinds import RESOURCES
from tests.environment.cluster import Cluster
from tests.fixtures.cloud import until
from tests.fixtures.namespace import Namespace
from tests.integration.test_crds import GROUP, OPERATOR_NAMESPACE, ROOT, in_namespace
from tests.integration.test_crds import cluster as cluster
from tests.integration.test_crds import namespace as namespace

OPERATOR = f"system:serviceaccount:{OPERATOR_NAMESPACE}:cinderbank-operator"


def may(cluster: Cluster, user: str, verb: str, resource: str, namespace: str) -> bool:
    """`kubectl auth can-i`; resource is `group/plural[/subresource]`, group empty for core."""
    group, plural, *sub = resource.split("/")
    review = {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SubjectAccessReview",
        "spec": {
            "user": user,
            "groups": ["system:authenticated", f"system:serviceaccounts:{OPERATOR_NAMESPACE}"],
            "resourceAttributes": {
                "verb": verb,
                "group": group,
                "resource": plural,
                "subresource": "".join(sub),
                "namespace": namespace,
            },
        },
    }
    answer = cluster.request("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", review)
    return bool(answer["status"]["allowed"])


KINDS = [f"{GROUP}/{resource.plural}" for resource in RESOURCES if resource.kind != "RecoveryPoint"]
MIRROR = f"{GROUP}/recoverypoints"
BACKUPS = f"{GROUP}/volumebackups"
CHANGED = (BACKUPS, f"{GROUP}/volumerestores")
"""In their finalizers, and what a policy cancels or gives up."""
PATCHED = (*CHANGED, f"{GROUP}/volumebackuppolicies", f"{GROUP}/volumestandbys")
"""A standby has a finalizer, and version 0.1.0 leaves one on a policy."""
MADE = (*CHANGED, f"{GROUP}/bankchecks")
"""By policies and by the maintenance of a bank."""


@pytest.fixture(scope="module")
def without_optional_permissions(cluster: Cluster) -> None:
    """Other tests leave them installed."""
    files = [
        f"--filename={ROOT}/deploy/{each}.yaml" for each in ("replace-claims", "persistent-volumes", "cluster-banks")
    ]
    in_namespace(cluster, OPERATOR_NAMESPACE).run("delete", "--ignore-not-found", *files)
    until(lambda: not may(cluster, OPERATOR, "watch", "/namespaces", ""), 240, "the end of the rights")
    until(lambda: not may(cluster, OPERATOR, "watch", "/persistentvolumeclaims", "any"), 240, "the end of the rights")


def test_the_operator_may_do_what_it_does(cluster: Cluster) -> None:
    asked = [
        *((verb, kind) for kind in KINDS for verb in ("get", "list", "watch")),
        *(("patch", kind) for kind in PATCHED),
        *(("patch", f"{kind}/status") for kind in (*KINDS, MIRROR)),
        *((verb, MIRROR) for verb in ("get", "list", "create", "delete")),
        ("get", "/secrets"),
        ("get", "/namespaces"),  # is it being torn down?
        ("create", "events.k8s.io/events"),
        *((verb, kind) for kind in MADE for verb in ("create", "delete")),
        *((verb, "/persistentvolumeclaims") for verb in ("get", "list", "create", "delete")),
    ]
    assert [each for each in asked if not may(cluster, OPERATOR, *each, "any")] == []


@pytest.mark.usefixtures("without_optional_permissions")
def test_jobs_are_made_in_the_operator_s_own_namespace_only(cluster: Cluster) -> None:
    asked = [
        *((verb, "batch/jobs") for verb in ("get", "list", "create", "delete")),
        *((verb, "/pods") for verb in ("list", "delete")),
        ("get", "/pods/log"),
        *((verb, "/secrets") for verb in ("create", "patch")),
        *((verb, "/configmaps") for verb in ("list", "create", "delete")),
    ]
    assert [each for each in asked if not may(cluster, OPERATOR, *each, OPERATOR_NAMESPACE)] == []
    assert [each for each in asked if may(cluster, OPERATOR, *each, "any")] == []


@pytest.mark.usefixtures("without_optional_permissions")
def test_the_operator_may_do_no_more(cluster: Cluster) -> None:
    asked = [
        *(
            (verb, kind)
            for kind in KINDS
            for verb in ("create", "update", "delete", "deletecollection")
            if not (verb in ("create", "delete") and kind in MADE)
        ),
        *(("patch", kind) for kind in KINDS if kind not in PATCHED),
        *((verb, MIRROR) for verb in ("update", "patch", "watch", "deletecollection")),
        *((verb, "/secrets") for verb in ("list", "watch", "create", "patch", "delete")),
        *((verb, "/persistentvolumeclaims") for verb in ("update", "patch", "watch")),
        *((verb, "/persistentvolumes") for verb in ("list", "update", "patch", "watch")),
        *((verb, "/pods") for verb in ("get", "create")),
        ("patch", "events.k8s.io/events"),
        ("patch", "apps/statefulsets/status"),
        *((verb, "/namespaces") for verb in ("list", "watch", "delete")),
        ("create", "rbac.authorization.k8s.io/clusterroles"),
        ("get", "apiextensions.k8s.io/customresourcedefinitions"),
        ("patch", "apiextensions.k8s.io/customresourcedefinitions"),
    ]
    assert [each for each in asked if may(cluster, OPERATOR, *each, "any")] == []


@pytest.mark.parametrize(
    ("role", "verbs", "never"),
    [("view", ("get", "list", "watch"), ("create", "delete")), ("edit", ("get", "create", "delete"), ())],
)
def test_users_get_our_kinds_with_the_cluster_s_own_roles(
    cluster: Cluster, namespace: Namespace, role: str, verbs: tuple[str, ...], never: tuple[str, ...]
) -> None:
    user = f"jane-{role}"
    namespace.run("create", "rolebinding", user, f"--clusterrole={role}", f"--user={user}")
    for kind in KINDS:
        assert all(may(cluster, user, verb, kind, namespace.name) for verb in verbs)
        assert not any(may(cluster, user, verb, kind, namespace.name) for verb in never)
        assert not may(cluster, user, "patch", f"{kind}/status", namespace.name)
    assert may(cluster, user, "list", MIRROR, namespace.name)
    assert may(cluster, user, "delete", MIRROR, namespace.name) == ("delete" in verbs)
    assert not any(may(cluster, user, verb, f"{GROUP}/clusterbackupbanks", namespace.name) for verb in verbs)
    written = [(v, k) for v in ("create", "update", "patch") for k in (MIRROR, f"{MIRROR}/status")]
    assert not any(may(cluster, user, verb, kind, namespace.name) for verb, kind in written)
