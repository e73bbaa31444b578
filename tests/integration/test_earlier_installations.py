"""Installs each earlier release with kubectl, as its docs said, and then today's manifests or chart over it.

The releases come from the history of the repository. No Pod starts: this is about what the API server accepts and allows.
"""

import json
import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import yaml

from tests.environment.helm import helm
from tests.fixtures.cloud import until
from tests.fixtures.docs import shell
from tests.fixtures.namespace import Namespace, Refused
from tests.fixtures.releases import RELEASES
from tests.fixtures.site import OPERATOR_ACCOUNT, OPERATOR_NAMESPACE, ROOT, RealSite, backup

FIRST, SECOND, THIRD, FOURTH, FIFTH, SIXTH = RELEASES
WHOLE = "kubectl apply -k deploy/; kubectl apply -k deploy/persistent-volumes"
PARTS = "kubectl apply -k crds/; kubectl apply -k deploy/base; kubectl apply -k deploy/rbac-cluster"
NAMESPACED = """
kubectl apply -k crds/; kubectl apply -k deploy/overlays/namespaced; kubectl apply -k deploy/persistent-volumes
kubectl -n "$TEAM" apply -f deploy/overlays/namespaced/role.yaml"""
ONE_FILE = "kubectl apply --server-side -f deploy/cinderbank.yaml -f deploy/persistent-volumes.yaml"
RELEASE = f"cinderbank deploy/chart --namespace {OPERATOR_NAMESPACE}"
TAKE_OVER = f"helm install {RELEASE} --take-ownership --server-side=false"

TODAY = {
    (each["kind"], each["metadata"]["name"]): each
    for each in yaml.load_all((ROOT / "deploy/cinderbank.yaml").read_text(), yaml.CSafeLoader)
}
NO_PODS = {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "no-pods"}, "spec": {"hard": {"pods": 0}}}
OURS = "--selector=app.kubernetes.io/name=cinderbank"
nightly = pytest.mark.nightly
"""For what needs the git history: `make test` also runs in a shallow clone, or in an archive."""


class UpgradedCluster:
    """Site A's, with the namespace of a team."""

    def __init__(self, site: RealSite, folder: Path) -> None:
        self.site, self.folder = site, folder
        self.home = site.namespace(OPERATOR_NAMESPACE)
        self.team = site.namespace(f"earlier-{os.urandom(3).hex()}")

    def run(self, commands: str, tree: Path = ROOT) -> str:
        return shell(
            commands, tree, helm(), self.home.kubectl, KUBECONFIG=str(self.home.kubeconfig), TEAM=self.team.name
        )

    def install(self, release: str, commands: str) -> None:
        shell(f"git -C {ROOT} archive {release} crds deploy | tar -x", self.folder)
        self.run(commands, self.folder)

    def uninstall(self) -> None:
        """Leaves the CRDs, which other tests have objects of, but not Helm's marks on them."""
        kinds = (
            "deployment,service,serviceaccount,podtemplate,configmap,role,rolebinding,clusterrole,clusterrolebinding"
        )
        kinds += ",validatingadmissionpolicy,validatingadmissionpolicybinding"
        self.home.run("delete", kinds, OURS, "--wait=false")
        self.home.run("delete", "role,rolebinding", OPERATOR_ACCOUNT, "--ignore-not-found")
        self.run(f"helm uninstall cinderbank --namespace {OPERATOR_NAMESPACE} --ignore-not-found")
        self.home.run("label", "crd", OURS, "app.kubernetes.io/managed-by-")
        self.home.run("annotate", "crd", OURS, "meta.helm.sh/release-name-", "meta.helm.sh/release-namespace-")

    def lacks(self, role: tuple[str, str], namespace: str) -> set[tuple[str, str]]:
        """The permissions of that role of today's manifest that the operator does not have in a namespace."""
        return permissions(TODAY[role]["rules"]) - self.has(namespace)

    def has(self, namespace: str) -> set[tuple[str, str]]:
        review = {"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectRulesReview"}
        account = f"--as=system:serviceaccount:{OPERATOR_NAMESPACE}:{OPERATOR_ACCOUNT}"
        body = json.dumps({**review, "spec": {"namespace": namespace}})
        said = self.home.run("create", account, "--validate=false", "-f", "-", "-o", "json", stdin=body)
        return permissions(json.loads(said)["status"]["resourceRules"])

    def assert_is_today_s(self) -> None:
        for crd in json.loads(self.home.run("get", "crd", OURS, "-o", "json"))["items"]:
            [version] = TODAY["CustomResourceDefinition", crd["metadata"]["name"]]["spec"]["versions"]
            assert crd["spec"]["versions"][0]["schema"] == version["schema"]
        wanted = TODAY["Deployment", OPERATOR_ACCOUNT]["spec"]
        found = self.home.get("deployment", OPERATOR_ACCOUNT)["spec"]
        assert found["strategy"] == wanted["strategy"]
        pods = [found["template"], self.home.get("podtemplate", "cinderbank-job")["template"]]
        [operator] = wanted["template"]["spec"]["containers"]
        assert [each["image"] for pod in pods for each in pod["spec"]["containers"]] == [operator["image"]] * 2
        assert pods[0]["spec"]["containers"][0]["resources"] == operator["resources"]
        assert self.lacks(SERVING, self.team.name) == set()
        for role in ("cinderbank-jobs", "cinderbank-lease"):
            assert self.lacks(("Role", role), OPERATOR_NAMESPACE) == set()

    def assert_limits_persistent_volumes(self) -> None:
        """The operator has the right, and an admission policy refuses a volume of a node's files."""
        spec = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "hostPath": {"path": "/none"}}
        body = json.dumps({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "none"}, "spec": spec})
        account = f"--as=system:serviceaccount:{OPERATOR_NAMESPACE}:{OPERATOR_ACCOUNT}"

        def refusal() -> str:
            try:
                return self.home.run("create", account, "--dry-run=server", "--validate=false", "-f", "-", stdin=body)
            except Refused as error:
                return str(error)

        until(lambda: "only PersistentVolumes of the Cinder CSI driver" in refusal(), 240, "the admission policy")

    @contextmanager
    def keeping_a_backup(self) -> Iterator[None]:
        self.team.apply(backup("db", source={"volumeID": "11111111-2222-4333-8444-555555555555"}))
        before = self.team.get("vbk", "db")["metadata"]
        yield
        assert self.team.get("vbk", "db")["metadata"] == before


SERVING = ("ClusterRole", f"cinderbank-operator:{OPERATOR_NAMESPACE}")


def permissions(rules) -> set[tuple[str, str]]:
    return {(verb, resource) for rule in rules for resource in rule["resources"] for verb in rule["verbs"]}


@contextmanager
def without_pods(namespace: Namespace) -> Iterator[None]:
    namespace.apply(NO_PODS)
    try:
        yield
    finally:
        namespace.delete("resourcequota", "no-pods")


@pytest.fixture
def cluster(site: RealSite, tmp_path: Path) -> Iterator[UpgradedCluster]:
    found = UpgradedCluster(site, tmp_path)
    found.team.create()
    try:
        with without_pods(found.home):
            found.uninstall()
            yield found
            found.uninstall()
    finally:
        found.team.delete("namespace", found.team.name)
        site.install()


@nightly
def test_the_namespaced_overlay_gives_no_right_in_other_namespaces(cluster: UpgradedCluster) -> None:
    cluster.install(FIRST, NAMESPACED)
    with cluster.keeping_a_backup():
        cluster.run(NAMESPACED)
    cluster.assert_is_today_s()
    cluster.assert_limits_persistent_volumes()
    cluster.run(
        'for each in watch replace; do kubectl -n "$TEAM" apply -f deploy/overlays/namespaced/$each-claims.yaml; done'
    )
    for_pvcs = {("watch", "persistentvolumeclaims"), ("patch", "persistentvolumeclaims"), ("delete", "pods")}
    for_pvcs.add(("list", "pods"))
    until(lambda: for_pvcs <= cluster.has(cluster.team.name), 240, "the rights for claims")
    assert not for_pvcs & cluster.has("default")
    assert cluster.lacks(SERVING, "default") == permissions(TODAY[SERVING]["rules"])
    assert ("create", "jobs") in cluster.lacks(("Role", "cinderbank-jobs"), cluster.team.name)
    [container] = cluster.home.get("deployment", OPERATOR_ACCOUNT)["spec"]["template"]["spec"]["containers"]
    assert container["env"] == [{"name": "CINDERBANK_NAMESPACES", "value": OPERATOR_NAMESPACE}]


@nightly
@pytest.mark.parametrize(
    ("release", "earlier", "now"),
    [(FIRST, WHOLE, WHOLE), (FIRST, PARTS, WHOLE), (FIRST, WHOLE, ONE_FILE), (SECOND, ONE_FILE, ONE_FILE), (SECOND, ONE_FILE, WHOLE),
     (THIRD, ONE_FILE, ONE_FILE), (THIRD, WHOLE, WHOLE), (FOURTH, ONE_FILE, ONE_FILE), (FOURTH, WHOLE, WHOLE),
     (FIFTH, ONE_FILE, ONE_FILE), (FIFTH, WHOLE, WHOLE), (SIXTH, ONE_FILE, ONE_FILE), (SIXTH, WHOLE, WHOLE)],
    ids=["first-whole", "first-parts", "first-to-one-file", "second-one-file", "second-to-whole", "third-one-file", "third-whole",
         "fourth-one-file", "fourth-whole", "fifth-one-file", "fifth-whole", "sixth-one-file", "sixth-whole"],
)  # fmt: skip
def test_kubectl_upgrades_an_installation(release: str, earlier: str, now: str, cluster: UpgradedCluster) -> None:
    # Other tests have applied the CRDs, under managers that a user's cluster does not have.
    cluster.install(release, earlier.replace("--server-side", "--server-side --force-conflicts"))
    with cluster.keeping_a_backup():
        cluster.run(now)
    cluster.assert_is_today_s()
    if "persistent-volumes" in now:
        cluster.assert_limits_persistent_volumes()


@nightly
@pytest.mark.parametrize(
    ("release", "earlier"),
    [(FIRST, WHOLE), (SECOND, ONE_FILE), (THIRD, ONE_FILE), (FOURTH, ONE_FILE), (FIFTH, ONE_FILE), (SIXTH, ONE_FILE)],
    ids=["first", "second", "third", "fourth", "fifth", "sixth"],
)
def test_the_chart_takes_over_an_installation(release: str, earlier: str, cluster: UpgradedCluster) -> None:
    cluster.install(release, earlier.replace("--server-side", "--server-side --force-conflicts"))
    with cluster.keeping_a_backup():
        notes = cluster.run(f"{TAKE_OVER} --set persistentVolumes=true")
        cluster.assert_is_today_s()
        advised = [line for line in notes.splitlines() if "kubectl delete" in line]
        assert len(advised) == (2 if release == FIRST else 0)
        cluster.run("\n".join(advised))
        cluster.assert_limits_persistent_volumes()
        # Both change what kubectl has set.
        values = f"--set replicas=2 --set 'namespaces={{{cluster.team.name}}}'"
        assert "WARNING" not in cluster.run(f"helm upgrade {RELEASE} {values}")
        assert cluster.home.get("deployment", OPERATOR_ACCOUNT)["spec"]["replicas"] == 2
        until(
            lambda: cluster.lacks(SERVING, "default") == permissions(TODAY[SERVING]["rules"]), 240, "the end of rights"
        )
        cluster.run(f"helm uninstall cinderbank --namespace {OPERATOR_NAMESPACE}")
        assert cluster.home.get("deployment", OPERATOR_ACCOUNT) is None


@pytest.mark.parametrize(
    ("resource", "named"),
    [("deploy", ""), ("deploy", f"namespace: {OPERATOR_NAMESPACE}"), ("deploy/overlays/namespaced", "")],
)
def test_a_kustomization_of_a_user_patches_and_moves_the_operator(
    resource, named, site: RealSite, tmp_path: Path
) -> None:
    shutil.copytree(ROOT / "deploy", tmp_path / "deploy")
    metadata = f"{{name: {OPERATOR_ACCOUNT}, {named}}}"
    patch = f"{{apiVersion: apps/v1, kind: Deployment, metadata: {metadata}, spec: {{replicas: 3}}}}"
    kustomization = {
        "resources": [resource],
        "namespace": "backup",
        "images": [{"name": "localhost/cinderbank", "newName": "localhost/mine"}],
        "patches": [{"patch": patch}],
    }
    (tmp_path / "kustomization.yaml").write_text(json.dumps(kustomization))
    objects = list(yaml.load_all(shell("kubectl kustomize", tmp_path, site.cluster.kubectl), yaml.CSafeLoader))
    [deployment] = [each["spec"] for each in objects if each["kind"] == "Deployment"]
    [job] = [each for each in objects if each["kind"] == "PodTemplate"]
    assert deployment["replicas"] == 3
    for each in (deployment, job):
        assert each["template"]["spec"]["containers"][0]["image"].startswith("localhost/mine:")
    own = [each for each in objects if each["metadata"]["name"] in ("cinderbank-jobs", "cinderbank-lease")]
    assert [who["namespace"] for each in own for who in each.get("subjects", ())] == ["backup"] * 2
