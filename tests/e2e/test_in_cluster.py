"""Installs the operator in an empty cluster with a real node, by the commands of the documentation. Then kills its parts."""

import json
import os
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from cinderbank.config import installed_version
from cinderbank.jobs.job import TRANSFER as TRANSFER_JOB
from cinderbank.kube.jobs import KIND_LABEL
from tests.e2e.test_pvcs import bound, pvc_manifest
from tests.environment import node
from tests.environment.helm import helm
from tests.environment.up import up
from tests.fixtures import runbook
from tests.fixtures.cloud import Content, until
from tests.fixtures.docs import bank_variables, blocks, cli_program, prepared, shell, with_openrc
from tests.fixtures.gate import LIMIT_SECONDS, Gate, Hold
from tests.fixtures.namespace import Namespace, Object, condition
from tests.fixtures.operator_process import ROOT
from tests.fixtures.site import OPERATOR_NAMESPACE, RealSite, RealSites, backup, restore

pytestmark = [pytest.mark.timeout(2400), pytest.mark.alone, pytest.mark.disaster, pytest.mark.nightly]

PUSH, WITH_HELM, WITH_KUBECTL, READY, UNINSTALL = blocks("docs/getting-started.md")
SECRETS, BANK, BACKUP, POLICY, RESTORE = blocks("docs/reference/installation.md")
HELM_UPGRADE, KUBECTL_UPGRADE, UPGRADED = blocks("docs/upgrade.md")
OPERATOR, TRANSFER = "app.kubernetes.io/component=operator", f"{KIND_LABEL}={TRANSFER_JOB.name}"
CONTENT = Content(size_gib=1, used_mib=64, seed=31)
STORED_BEFORE = 20
"""Chunks of 1 MiB that are in the bank when something goes wrong."""


@pytest.fixture(scope="module")
def image(stage: RealSites, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The repository to which the image was pushed."""
    up(only=("node", "helm"))
    registry = node.registry(stage.test_env)
    home = tmp_path_factory.mktemp("home")
    settings = home / ".config" / "containers" / "registries.conf"
    settings.parent.mkdir(parents=True)
    settings.write_text(f'[[registry]]\nlocation = "{registry}"\ninsecure = true\n')
    shell(PUSH, ROOT, IMAGE=f"{registry}/cinderbank", HOME=str(home), XDG_CACHE_HOME=str(stage.test_env.cache.parent))
    yield f"{registry}/cinderbank"
    node.remove(stage.test_env)


@pytest.fixture(scope="module")
def volume_id(stage: RealSites) -> Iterator[str]:
    site = stage.site("a")
    found = site.make_volume("in-cluster", CONTENT)
    yield found
    site.cloud.delete_volume(found)


class NewUser:
    """Has an empty cluster, a volume, and a folder with the credentials and the edited samples."""

    def __init__(self, site: RealSite, folder: Path, image: str, volume_id: str) -> None:
        node.remove(site.stage.test_env)
        up(only=("node",))
        self.site, self.image, self.volume_id = site, image, volume_id
        self.system, self.own = site.namespace(OPERATOR_NAMESPACE), site.namespace("default")
        self.folder = prepared(folder, site)
        self.prefix = f"in-cluster-{os.urandom(3).hex()}"
        for name, example, value in (
            ("bank", "https://s3.example.org:9000", site.stage.environment["S3_ENDPOINT"]),
            ("bank", "bucket: cinderbank", f"bucket: {site.stage.environment['S3_BUCKET']}"),
            ("bank", "prefix: backups", f"prefix: {self.prefix}"),
            ("backup", "00000000-0000-0000-0000-000000000000", volume_id),
        ):
            sample = folder / "deploy" / "samples" / f"{name}.yaml"
            sample.write_text(sample.read_text().replace(example, value))

    def runs(self, *commands: str, **variables: str) -> None:
        variables |= {"IMAGE": self.image, "VOLUME": self.volume_id, "KUBECONFIG": str(self.own.kubeconfig)}
        programs = (cli_program(self.folder), helm(), self.own.kubectl)
        for each in commands:
            print(shell(each, self.folder, *programs, OS_CLIENT_CONFIG_FILE="", **variables))

    def pods(self, label: str) -> list[Object]:
        found = json.loads(self.system.run("get", "pods", "-l", label, "-o", "json"))["items"]
        return [pod for pod in found if "deletionTimestamp" not in pod["metadata"]]

    def assert_runs_own_image(self) -> None:
        [pod] = self.pods(OPERATOR)
        [container] = pod["status"]["containerStatuses"]
        assert (container["image"], container["restartCount"]) == (f"{self.image}:{installed_version()}", 0)

    def transfer(self) -> Object:
        """Return the metadata of the only transfer's Pod."""
        [found] = self.pods(TRANSFER)
        return dict(found["metadata"])

    def holder(self) -> str:
        return self.system.run("get", "lease", "-o", "jsonpath={.items[0].spec.holderIdentity}")

    def leader(self) -> Object:
        """Return the metadata of the Pod that holds the Lease."""
        holder = self.holder()
        [found] = [pod["metadata"] for pod in self.pods(OPERATOR) if pod["metadata"]["name"] in holder]
        return dict(found)

    def completed(self, kind: str, name: str) -> Object:
        return dict(self.own.wait_phase(kind, name, "Completed", seconds=LIMIT_SECONDS)["status"])

    def compares(self, name: str) -> None:
        """The restore of that name gives the bytes of the volume, and nothing else is left."""
        restored = self.completed("vrs", name)["volumeID"]
        self.completed("vbk", name)
        self.compares_volume(restored)

    def compares_volume(self, restored: str) -> None:
        assert self.site.volume_sha256(restored) == self.site.volume_sha256(self.volume_id)
        assert self.site.cloud.temporaries() == []
        self.site.cloud.delete_volume(restored)
        left = ("get", "jobs,pods,secrets", "-l", TRANSFER, "-o", "name")
        until(lambda: not self.system.run(*left), LIMIT_SECONDS, "the end of all transfers")


def only_name(home: Namespace, kind: str) -> str:
    """Return the name of the only object of this kind, apart from dry runs."""
    [name] = [each["metadata"]["name"] for each in home.items(kind) if not each["spec"].get("dryRun")]
    return str(name)


def test_the_readme(stage: RealSites, tmp_path: Path, image: str, volume_id: str) -> None:
    """test_installed.py runs the first two blocks, which install the CLI, and test_cluster_bank.py those for PVCs."""
    push, _cluster_bank, _team, *quick_start = blocks("README.md")[2:]
    assert push == PUSH  # the fixture `image` has run it
    user = NewUser(stage.site("a"), tmp_path, image, volume_id)
    with_openrc(tmp_path)
    user.runs("".join(quick_start), **bank_variables(user.site, user.prefix))
    name = only_name(user.own, "vbk")
    user.completed("vbk", name)
    user.compares_volume(user.completed("vrs", only_name(user.own, "vrs"))["volumeID"])
    [policy] = user.own.items("vbp")
    assert (policy["spec"]["schedule"], policy["spec"]["retention"]["keepDaily"]) == ("0 2 * * *", 7)
    user.runs(HELM_UPGRADE, UPGRADED)
    user.assert_runs_own_image()
    user.runs("helm uninstall cinderbank -n cinderbank-system --wait")
    assert user.own.get("vbk", name) is not None


def test_the_tutorial(stage: RealSites, tmp_path: Path, image: str, volume_id: str) -> None:
    """Site B has no node: test_commands.py runs its block."""
    command, push, *steps, _, deletion = blocks("docs/tutorial.md")
    assert push == PUSH  # the fixture `image` has run it
    user = NewUser(stage.site("a"), tmp_path, image, volume_id)
    shutil.copytree(ROOT / "operator", tmp_path / "operator")
    for name in ("pyproject.toml", "README.md", "LICENSE"):
        shutil.copy(ROOT / name, tmp_path)
    bundle = "kubectl cinderbank support-bundle b.tgz; tar xf b.tgz; grep Seal cinderbank-support/*/*.log"
    with_openrc(tmp_path)
    logs = 'cinderbank logs "backup/$VOLUME" | grep "operator.*Seal"\n'
    user.runs(
        "".join([command, *steps, logs, deletion, bundle]), PYTHONPATH="", **bank_variables(user.site, user.prefix)
    )
    restored = user.own.run("get", "vrs", "-o", "jsonpath={.items[*].status.volumeID}")
    assert user.site.volume_sha256(restored) == user.site.volume_sha256(volume_id)
    user.site.cloud.delete_volume(restored)


def test_getting_started(stage: RealSites, tmp_path: Path, image: str, volume_id: str) -> None:
    user = NewUser(stage.site("a"), tmp_path, image, volume_id)
    user.runs(WITH_KUBECTL, READY, SECRETS, BANK, BACKUP, POLICY)
    user.runs(RESTORE, BACKUP_ID=user.completed("vbk", "db")["backupID"])
    user.compares("db")
    user.own.wait("vbp", "nightly", lambda o: condition(o, "Ready").get("status") == "True", seconds=LIMIT_SECONDS)
    user.runs(KUBECTL_UPGRADE, UPGRADED)
    user.assert_runs_own_image()
    user.runs(UNINSTALL)
    assert user.own.get("vbk", "db") is not None


def back_up_a_pvc(user: NewUser, pvc: Object) -> None:
    """Bind the PVC to the user's volume, and back it up. The namespace is named after the prefix of the bank."""
    user.runs(f"{WITH_HELM.rstrip()} --set persistentVolumes=true", READY)
    home = user.site.namespace(user.prefix)
    user.site.furnish(home, prefix=user.prefix, maintenance={"suspend": True})
    csi = {"driver": "cinder.csi.openstack.org", "volumeHandle": user.volume_id}
    spec = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "csi": csi}
    home.apply({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "static"}, "spec": spec}, pvc)
    name = pvc["metadata"]["name"]
    bound(home, name)
    home.apply(backup(name, source={"persistentVolumeClaim": {"name": name}}))
    home.wait_phase("vbk", name, "Completed", seconds=LIMIT_SECONDS)


def test_the_runbook(stage: RealSites, tmp_path: Path, image: str, volume_id: str) -> None:
    """An empty cluster replaces the lost one. test_disaster.py runs the block for sites without PVCs, in another cloud."""
    pvc = pvc_manifest("data", storage_class="")
    pvc["metadata"]["labels"] = {"app": "db"}
    lost = NewUser(stage.site("a"), tmp_path / "lost", image, volume_id)
    back_up_a_pvc(lost, pvc)

    user = NewUser(stage.site("a"), tmp_path / "new", image, volume_id)
    home = user.site.namespace(lost.prefix)
    variables = bank_variables(user.site, lost.prefix) | {
        "NAMESPACE": home.name,
        "SITE": "site-a",
        "SITE_B": "site-b",
        "KEYSTONE_URL": stage.test_env.site("a").auth_url,
    }
    user.runs(runbook.INSTALL, runbook.OPEN_BANK, runbook.RESTORE_PVCS, **variables)
    user.assert_runs_own_image()
    home.apply(pvc)
    restored = bound(home, "data")["spec"]["csi"]["volumeHandle"]
    done = home.wait_phase("vrs", only_name(home, "vrs"), "Completed", seconds=LIMIT_SECONDS)
    assert done["status"]["volumeID"] == restored != volume_id

    user.runs(runbook.CREATE_WRITABLE_BANKS, **variables)
    done = home.wait_phase("vbk", only_name(home, "vbk"), "Completed", seconds=LIMIT_SECONDS)
    assert done["status"]["source"]["volumeID"] == restored
    user.compares_volume(restored)


@pytest.fixture(scope="module")
def user(stage: RealSites, tmp_path_factory: pytest.TempPathFactory, image: str, volume_id: str) -> NewUser:
    """With two replicas of the operator."""
    found = NewUser(stage.site("a"), tmp_path_factory.mktemp("user"), image, volume_id)
    found.runs(WITH_HELM, READY, SECRETS)
    upgrade(found, "replicas=2")
    return found


def upgrade(user: NewUser, value: str = "settings.CINDERBANK_MAX_CONCURRENT_TRANSFERS=4") -> None:
    user.runs(f"helm upgrade cinderbank deploy/chart -n cinderbank-system --reuse-values --set {value}", READY)


def kill_operator(user: NewUser) -> None:
    holder = user.holder()
    node.kill(user.leader()["uid"])
    until(lambda: user.holder() not in ("", holder), LIMIT_SECONDS, "another leader")


def delete_operator_pod(user: NewUser) -> None:
    holder = user.holder()
    user.system.run("delete", "pod", user.leader()["name"], "--force", "--grace-period=0")
    until(lambda: user.holder() not in ("", holder), LIMIT_SECONDS, "another leader")


def kill_kubelet(user: NewUser) -> None:
    node.kill_daemon(user.site.stage.test_env, "kubelet")


def kill_containerd(user: NewUser) -> None:
    node.kill_daemon(user.site.stage.test_env, "containerd")


def kill_job(user: NewUser) -> None:
    node.kill(user.transfer()["uid"])


def delete_job_pod(user: NewUser) -> None:
    user.system.run("delete", "pod", user.transfer()["name"], "--now")


def drain(user: NewUser) -> None:
    # This is the only node, so the PodDisruptionBudget would keep the last operator on it for ever.
    upgrade(user, "replicas=1")
    user.system.run("drain", node.ADDRESS, "--delete-emptydir-data", "--timeout=230s")
    user.system.run("uncordon", node.ADDRESS)


def lose_the_node(user: NewUser) -> None:
    """kill -9 of kubelet and containerd, and of every container with them; then the node boots."""
    user.site.stage.test_env.supervisor.kill(f"{user.site.cluster.name}.{node.NAME}")
    up(only=("node",))


JOB_SURVIVES = (kill_operator, delete_operator_pod, upgrade, kill_kubelet, kill_containerd)


@pytest.mark.parametrize("fault", [*JOB_SURVIVES, kill_job, delete_job_pod, drain, lose_the_node])
def test_a_backup_continues_after(user: NewUser, gate: Gate, fault: Callable[[NewUser], None]) -> None:
    """A Job that still runs is not started again. One that was lost is, once."""
    name = fault.__name__.replace("_", "-")
    bank = user.site.bank(name, prefix=f"{user.prefix}/{name}", endpoint=gate.url)
    bank["spec"]["chunkSizeMiB"] = 1
    user.own.apply(bank)
    with gate.holding(Hold("PUT", "/chunks/", passing=STORED_BEFORE)) as hold:
        user.own.apply(backup(name, source={"volumeID": user.volume_id}, bankRef={"name": name}))
        hold.wait()
        fault(user)
    done = user.completed("vbk", name)
    assert done["transferAttempt"] == (1 if fault in JOB_SURVIVES else 2)

    body = restore(name, backup_id=done["backupID"])
    body["spec"]["source"]["bank"]["bankRef"]["name"] = name
    user.own.apply(body)
    user.compares(name)
    user.own.delete("bank", name)  # its gate closes
