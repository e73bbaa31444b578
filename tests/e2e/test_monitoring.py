"""Each alert fires in a real Prometheus for its real cause, and clears after what docs/alerts.md says to do. Each query
of the dashboard returns data. `make nightly PARTS=alerts` runs this.

Only the durations of the rules are shortened. tests/integration/test_alerts.py tests the real ones, on invented series.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from tests.environment.up import up
from tests.fixtures.bucket import Bucket
from tests.fixtures.ceph import cluster_entry, write_client_files
from tests.fixtures.cloud import Content, until
from tests.fixtures.docs import shell
from tests.fixtures.namespace import GROUP, Namespace, Object, condition
from tests.fixtures.operator_process import ROOT, OperatorProcess
from tests.fixtures.prometheus import DASHBOARD, QUERIES, RULES, Prometheus
from tests.fixtures.site import CREDENTIALS, OPERATOR_NAMESPACE, RealSite, RealSites, backup

pytestmark = pytest.mark.timeout(3600)

LIMIT_SECONDS = 900
NAME = "main"
"""Of the BackupBank and of the policy in each namespace."""
NO_MAINTENANCE = {"suspend": True}


@dataclass
class Monitored:
    """A site whose operator is scraped."""

    site: RealSite
    operator: OperatorProcess
    prometheus: Prometheus
    volume_id: str
    unused: list[str]
    """Names of namespaces that the operator serves."""

    def restart(self) -> None:
        self.operator.stop()
        self.operator.start()


@pytest.fixture(scope="module")
def monitored(stage: RealSites, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Monitored]:
    if shutil.which("prometheus") is None:
        up(only=("promtool",))
    site = stage.site("b")
    site.install()
    names = [f"alerts-{os.urandom(4).hex()}" for _ in range(len(RULES) + 2)]
    operator = site.operator({"CINDERBANK_NAMESPACES": ",".join(names), "CINDERBANK_BLOCKED_RETRY_SECONDS": "10"})
    volume_id = site.make_volume("monitored", Content(size_gib=1, used_mib=2))
    with ExitStack() as at_end:
        at_end.callback(site.cloud.delete_volume, volume_id)
        prometheus = at_end.enter_context(closing(Prometheus(tmp_path_factory.mktemp("prometheus"), operator.port)))
        at_end.callback(operator.stop)
        operator.start()
        prometheus.wait_for_operator()
        yield Monitored(site, operator, prometheus, volume_id, names)


@pytest.fixture
def home(monitored: Monitored) -> Iterator[Namespace]:
    """A namespace with a BackupBank that is Ready."""
    home = monitored.site.namespace(monitored.unused.pop())
    monitored.site.furnish(home, prefix=home.name, maintenance=NO_MAINTENANCE)
    wait_for(home, "bank", "Ready")
    yield home
    home.run("delete", "namespace", home.name)


@dataclass
class Alert:
    """One alert, with its section of docs/alerts.md."""

    name: str
    monitored: Monitored
    home: Namespace

    @property
    def runbook(self) -> str:
        return (ROOT / "docs/alerts.md").read_text().split(f"\n## {self.name}\n")[1].split("\n## ")[0]

    def states(self) -> list[str]:
        summary = RULES[self.name]["annotations"]["summary"]
        is_namespaced = "$labels.namespace" in summary  # a ClusterBackupBank is not called NAME
        labels = {"namespace": self.home.name, "name": NAME} if is_namespaced else {}
        about = {label: value for label, value in labels.items() if f"$labels.{label} " in summary}
        return [each["state"] for each in self.monitored.prometheus.alerts(alertname=self.name, **about)]

    def fires(self, *, showing: str = "", **names: str) -> None:
        """Waits until it fires. The first commands of its runbook must then show the cause."""
        until(lambda: self.states() == ["firing"], LIMIT_SECONDS, f"{self.name} to fire")
        assert showing in self.run(self.runbook.split("```")[1], **names)
        assert self.states() == ["firing"]

    def clears(self) -> None:
        until(lambda: not self.states(), LIMIT_SECONDS, f"{self.name} to clear")
        self.monitored.prometheus.wait_for_operator()  # alerts also end if the operator has crashed

    def follow(self, verb: str, **names: str) -> None:
        """Runs the command with this verb in the text of the runbook."""
        [command] = re.findall(rf"`(kubectl -n \S+ {verb} .*?)`", self.runbook)
        self.run(command, **names)

    def run(self, commands: str, **names: str) -> str:
        for word, value in {"NAMESPACE": self.home.name, "NAME": NAME, **names}.items():
            commands = re.sub(rf"\b{word}\b", value, commands)
        # This operator has no Pod.
        commands = re.sub(r"kubectl -n \S+ logs [^|\n]*", f"cat {self.monitored.operator.log} ", commands)
        return shell(commands, ROOT, self.home.kubectl, KUBECONFIG=str(self.home.kubeconfig))


@pytest.fixture
def alert(request: pytest.FixtureRequest, monitored: Monitored, home: Namespace) -> Alert:
    found = Alert(request.param, monitored, home)
    found.clears()
    return found


# These need an operator for all namespaces, so test_cluster_bank_views.py tests them alone.
WITH_SCENARIO = {"CinderbankClusterUnprotected", "CinderbankTeamBankFailing", "CinderbankTeamRPONotMet"}
[CLUSTER_QUERY] = [each for each in QUERIES if "cinderbank_cluster_bank" in each["expr"]]


def scenario(name: str) -> Callable[[Callable[..., None]], Callable[..., None]]:
    """Marks a nightly test, whose fixture `alert` is the alert of this name."""
    WITH_SCENARIO.add(name)
    return lambda test: pytest.mark.nightly(pytest.mark.parametrize("alert", [name], indirect=True)(test))


def test_every_alert_has_a_scenario() -> None:
    assert RULES.keys() == WITH_SCENARIO


def policy(volume_id: str, **spec: Any) -> Object:
    """It runs at once, and then only by its trigger."""
    spec |= {
        "schedule": "0 0 29 2 *",
        "trigger": "first",
        "selector": {"volumeIDs": [volume_id]},
        "template": {"spec": {"cloudCredentialsRef": CREDENTIALS, "bankRef": {"name": NAME}}},
    }
    return {"apiVersion": GROUP, "kind": "VolumeBackupPolicy", "metadata": {"name": NAME}, "spec": spec}


def patch(home: Namespace, kind: str, **spec: Any) -> None:
    home.run("patch", kind, NAME, "--type=merge", "-p", json.dumps({"spec": spec}))


def wait_for(home: Namespace, kind: str, type_: str) -> None:
    home.wait(kind, NAME, lambda o: condition(o, type_).get("status") == "True", seconds=LIMIT_SECONDS)


def back_up(home: Namespace, volume_id: str, name: str = "first") -> None:
    home.apply(backup(name, source={"volumeID": volume_id}, deletionPolicy="Delete"))
    home.wait_phase("vbk", name, "Completed", seconds=LIMIT_SECONDS)


def check(home: Namespace, name: str) -> None:
    sample = (ROOT / "deploy/samples/check.yaml").read_text()
    home.run("create", "-f", "-", stdin=sample.replace("name: all", f"name: {name}"))
    home.wait_phase("bchk", name, "Completed", seconds=LIMIT_SECONDS)


def add_second_bank(site: RealSite, home: Namespace) -> None:
    site.furnish(home, prefix=f"{home.name}-far", bank="far", maintenance=NO_MAINTENANCE)
    patch(home, "bank", copyTo={"name": "far"})


@scenario("CinderbankNoOperator")
def test_the_operator_is_killed(alert: Alert, monitored: Monitored) -> None:
    monitored.operator.kill()
    try:
        alert.fires()
    finally:
        monitored.operator.start()
    alert.clears()


@scenario("CinderbankBankNotReady")
def test_the_store_refuses_the_keys(alert: Alert, stage: RealSites, home: Namespace) -> None:
    keys = {"access-key-id": stage.environment["S3_ACCESS_KEY"]}
    patch(home, "bank", validation={"interval": "5s"})
    home.secret("bank", {**keys, "secret-access-key": "of-last-year"})
    alert.fires(showing="BankCredentialsRefused")
    home.secret("bank", {**keys, "secret-access-key": stage.environment["S3_SECRET_KEY"]})
    alert.clears()


@scenario("CinderbankBankNotIntact")
def test_the_store_loses_a_chunk(alert: Alert, stage: RealSites, monitored: Monitored, home: Namespace) -> None:
    back_up(home, monitored.volume_id)
    bucket = Bucket(stage.environment)
    chunk = next(key for key in bucket.keys(home.name) if "/chunks/" in key)
    bucket.client.remove_object(bucket.name, f"{home.name}/{chunk}")
    check(home, "before")
    alert.fires(showing="DamageFound")
    back_up(home, monitored.volume_id, "second")
    alert.follow("delete", BACKUP="first")
    check(home, "after")
    alert.clears()


@scenario("CinderbankCopiesLate")
def test_the_bank_of_the_copies_is_deleted(alert: Alert, monitored: Monitored, home: Namespace) -> None:
    """The banks cannot be compared any more, so the status still says that no copy is missing."""
    add_second_bank(monitored.site, home)
    wait_for(home, "bank", "Copied")
    home.delete("bank", "far")
    back_up(home, monitored.volume_id)
    alert.fires(showing="BankNotFound")
    add_second_bank(monitored.site, home)
    home.wait("bank", NAME, lambda o: "lastSuccessTime" in o["status"]["copies"], seconds=LIMIT_SECONDS)
    alert.clears()


@scenario("CinderbankRPONotMet")
def test_the_newest_backup_gets_too_old(alert: Alert, monitored: Monitored, home: Namespace) -> None:
    home.apply(policy(monitored.volume_id, rpo="3m"))
    home.wait("vbp", NAME, lambda o: "lastSuccessTime" in o["status"], seconds=LIMIT_SECONDS)
    alert.fires(showing="TooOld")
    assert not Alert("CinderbankNoGoodBackup", monitored, home).states()
    alert.follow("patch")
    wait_for(home, "vbp", "RPOMet")
    alert.clears()


@scenario("CinderbankNoGoodBackup")
def test_a_policy_has_no_credentials(alert: Alert, monitored: Monitored, home: Namespace) -> None:
    home.delete("secret", "openstack")
    home.apply(policy(monitored.volume_id))
    alert.fires(showing="SecretNotFound")
    home.secret("openstack", {"clouds.yaml": monitored.site.cloud.clouds_yaml})
    alert.clears()


@scenario("CinderbankPolicyFailing")
def test_a_policy_has_no_valid_schedule(alert: Alert, monitored: Monitored, home: Namespace) -> None:
    home.apply(policy(monitored.volume_id))
    patch(home, "vbp", schedule="61 * * * *")
    alert.fires(showing="InvalidSchedule")
    patch(home, "vbp", schedule="@yearly")
    alert.clears()


@scenario("CinderbankSuspendedInUse")
def test_a_volume_of_a_suspended_namespace_is_attached(alert: Alert, monitored: Monitored, home: Namespace) -> None:
    # The API server records field managers only in an object that already has one, as after a sync from Git.
    home.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": home.name, "labels": {"team": "shop"}}})
    alert.run(f"{sys.executable} -m cinderbank suspend -n NAMESPACE")
    assert "cinderbank-suspend" in home.run("get", "namespace", home.name, "--show-managed-fields", "-o", "yaml")
    home.apply(policy(monitored.volume_id))
    wait_for(home, "vbp", "Suspended")
    monitored.site.cloud.attach(monitored.volume_id)
    try:
        alert.fires(showing="SuspendedInUse")
    finally:
        monitored.site.cloud.detach(monitored.volume_id)
    alert.clears()
    assert not home.run("get", "vbk", "-o", "name")
    alert.run(f"{sys.executable} -m cinderbank resume -n NAMESPACE")
    wait_for(home, "vbp", "BackupsSucceeded")


@scenario("CinderbankMoveUnfinished")
def test_a_move_has_left_its_mark(alert: Alert, home: Namespace) -> None:
    """test_move.py shows that a killed move leaves this mark."""
    mark = {"sourceSite": "a", "targetSite": "b", "options": ["--from=a", "--to=b", f"--namespace={home.name}"]}
    home.run("annotate", "backupbank", NAME, f"cinderbank.io/unfinished-move={json.dumps(mark)}")
    alert.fires(showing="--from=a")
    alert.follow("annotate")
    alert.clears()


@scenario("CinderbankDrillFailed")
def test_drills_name_a_missing_volume_type(alert: Alert, monitored: Monitored, home: Namespace) -> None:
    home.apply(policy(monitored.volume_id, drill={"volumeType": "retired"}))
    alert.fires(showing="retired")
    patch(home, "vbp", drill={"volumeType": None})
    alert.run(f"{sys.executable} -m cinderbank drill -n NAMESPACE")
    wait_for(home, "vbp", "Drilled")
    alert.clears()


@pytest.fixture
def standby(stage: RealSites, monitored: Monitored, home: Namespace, tmp_path: Path) -> Iterator[Object]:
    """The manifest of a standby for the backups of this namespace. Its volume is in site A's cloud, which has Ceph."""
    site, settings = stage.site("a"), monitored.operator.settings
    home.secret("recovery", {"clouds.yaml": site.cloud.clouds_yaml})
    write_client_files(site, tmp_path)
    cluster = {**cluster_entry(site, "rig", home.name), "directory": str(tmp_path)}
    spec = {
        "bankRef": {"name": NAME},
        "site": home.run("get", "bank", NAME, "-o", "jsonpath={.spec.site}"),
        "cloudCredentialsRef": {**CREDENTIALS, "secretName": "recovery"},
        "interval": "5s",
        "deletionPolicy": "Delete",
    }
    settings["CINDERBANK_CEPH_CLUSTERS"] = json.dumps([cluster])
    try:
        monitored.restart()
        yield {"apiVersion": GROUP, "kind": "VolumeStandby", "metadata": {"name": NAME}, "spec": spec}
        home.run("delete", "vsb", "--all", "--timeout=200s")
    finally:
        del settings["CINDERBANK_CEPH_CLUSTERS"]
        monitored.restart()


@scenario("CinderbankStandbyLagging")
def test_a_standby_gets_no_new_backup(alert: Alert, monitored: Monitored, home: Namespace, standby: Object) -> None:
    back_up(home, monitored.volume_id)
    home.apply(standby)
    wait_for(home, "vsb", "Ready")
    patch(home, "vsb", maxLag="3m")
    alert.fires(showing="StandbyLagging")
    back_up(home, monitored.volume_id, "second")
    alert.clears()


@scenario("CinderbankStandbyNotReady")
def test_a_standby_volume_is_attached(
    alert: Alert, stage: RealSites, monitored: Monitored, home: Namespace, standby: Object
) -> None:
    back_up(home, monitored.volume_id)
    home.apply(standby)
    wait_for(home, "vsb", "Ready")
    alert.clears()  # the fill may take longer than the shortened day
    cloud = stage.site("a").cloud
    volume_id = home.run("get", "vsb", NAME, "-o", "jsonpath={.status.volumes[0].volumeID}")
    cloud.attach(volume_id)
    try:
        alert.fires(showing="StandbyInUse")
    finally:
        cloud.detach(volume_id)
    alert.clears()


@scenario("CinderbankChangeMissed")
def test_the_stamps_are_wrong(
    alert: Alert, stage: RealSites, monitored: Monitored, home: Namespace, tmp_path: Path
) -> None:
    """The jobs run from a copy of the code whose stamps say that the volume is empty."""
    site, settings = stage.site("a"), monitored.operator.settings  # only this cloud has its volumes in Ceph
    home.secret("openstack", {"clouds.yaml": site.cloud.clouds_yaml})
    shutil.copytree(ROOT / "operator/cinderbank", tmp_path / "cinderbank")
    with open(tmp_path / "cinderbank/ceph/object_versions.py", "a") as module:
        module.write("chunk_stamps = lambda image, geometry: iter([HOLE_STAMP] * geometry.chunk_count)\n")
    write_client_files(site, tmp_path)
    cluster = {**cluster_entry(site, "rig", home.name), "directory": str(tmp_path)}
    volume_id = site.make_volume("missed", Content(size_gib=1, used_mib=2, head=b"the first backup verifies this"))
    settings.update(PYTHONPATH=str(tmp_path), CINDERBANK_CEPH_CLUSTERS=json.dumps([cluster]))
    try:
        monitored.restart()
        back_up(home, volume_id)
        alert.fires(showing=f"{home.name}/first Completed")
    finally:
        del settings["PYTHONPATH"], settings["CINDERBANK_CEPH_CLUSTERS"]
        monitored.restart()
        site.cloud.delete_volume(volume_id)
    alert.clears()


@scenario("CinderbankStatusRefused")
def test_an_admission_policy_refuses_the_status(alert: Alert, home: Namespace) -> None:
    rule = {"apiGroups": ["cinderbank.io"], "apiVersions": ["*"], "operations": ["*"], "resources": ["*/status"]}
    here = {"matchLabels": {"kubernetes.io/metadata.name": home.name}}
    specs = {
        "ValidatingAdmissionPolicy": {
            "matchConstraints": {"resourceRules": [rule], "namespaceSelector": here},
            "validations": [{"expression": "false"}],
        },
        "ValidatingAdmissionPolicyBinding": {"policyName": home.name, "validationActions": ["Deny"]},
    }
    head = {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": home.name}}
    patch(home, "bank", validation={"interval": "5s"})
    home.apply(*({**head, "kind": kind, "spec": spec} for kind, spec in specs.items()))
    try:
        alert.fires(showing=f"ValidatingAdmissionPolicy '{home.name}'")
    finally:
        home.delete(",".join(specs), home.name)
    alert.clears()


@scenario("CinderbankInternalError")
def test_a_version_has_a_bug(alert: Alert, monitored: Monitored, home: Namespace, tmp_path: Path) -> None:
    """The operator runs from a copy of the code that lacks a function. Then the correct version is installed."""
    shutil.copytree(ROOT / "operator/cinderbank", tmp_path / "cinderbank")
    with open(tmp_path / "cinderbank/controllers/policy/reconciler.py", "a") as module:
        module.write("del decide_due_work\n")
    monitored.operator.settings["PYTHONPATH"] = str(tmp_path)
    try:
        monitored.restart()
        home.apply(policy(monitored.volume_id))
        alert.fires(showing=f"VolumeBackupPolicy {home.name}/{NAME}")
    finally:
        del monitored.operator.settings["PYTHONPATH"]
        monitored.restart()
    wait_for(home, "vbp", "Ready")
    alert.clears()


@pytest.mark.nightly
def test_every_query_of_the_dashboard_has_data(monitored: Monitored, home: Namespace, standby: Object) -> None:
    """With a policy, a standby and a bank that are well and have no alert, and another bank that has one."""
    monitored.restart()  # the first backup after a start must be counted too
    prometheus, started = monitored.prometheus, time.time()
    home.apply(monitored.site.bank("broken", prefix=home.name, bucket="no-such-bucket"))
    home.apply(policy(monitored.volume_id, rpo="24h", drill={}))
    wait_for(home, "vbp", "Drilled")
    home.apply(standby)
    wait_for(home, "vsb", "Ready")
    add_second_bank(monitored.site, home)
    wait_for(home, "bank", "Copied")
    patch(home, "bank", maintenance={"suspend": False})  # the garbage collection measures the size
    home.wait("bank", NAME, lambda o: "size" in o["status"], seconds=LIMIT_SECONDS)
    check(home, "all")
    until(lambda: prometheus.query(f'cinderbank_bank_intact{{namespace="{home.name}"}}'), 240, "a scrape of the check")
    until(lambda: not prometheus.alerts(namespace=home.name, name=NAME), 240, "no alert")

    [variable] = [each for each in DASHBOARD["templating"]["list"] if each["type"] == "query"]
    [(metric, label)] = re.findall(r"label_values\((.+), (\w+)\)", variable["query"])
    assert home.name in {labels[label] for labels, _ in prometheus.query(metric)}
    for query in (each for each in QUERIES if each is not CLUSTER_QUERY):
        expr = query["expr"].replace("$namespace", home.name).replace("$__rate_interval", "1m")
        samples = prometheus.query(expr, 0 if query.get("instant") else int(time.time() - started))
        assert samples, expr
        legend = set(re.findall(r"{{(\w+)}}", query["legendFormat"]))
        assert any(legend <= labels.keys() for labels, _ in samples), expr
        if re.search(r"\b(rate|increase)\(", expr):
            assert any(value > 0 for _, value in samples), expr

    page = monitored.operator.fetch("/metrics")
    done = subprocess.run(["promtool", "check", "metrics"], input=page, capture_output=True, text=True)
    assert (done.returncode, done.stdout + done.stderr) == (0, "")


@scenario("CinderbankLeftInCloud")
def test_a_namespace_is_deleted_during_a_backup(alert: Alert, monitored: Monitored) -> None:
    """Its Secrets are deleted while the operator is down, so the operator cannot clean up. It gives up after 15 minutes."""
    site = monitored.site
    cinder, glance = site.cloud.connection.block_storage, site.cloud.connection.image
    doomed = site.namespace(monitored.unused.pop())
    site.furnish(doomed, prefix=doomed.name, maintenance=NO_MAINTENANCE)
    doomed.apply(backup("db", source={"volumeID": monitored.volume_id}))
    until(lambda: list(cinder.snapshots(volume_id=monitored.volume_id)), LIMIT_SECONDS, "the snapshot")
    monitored.operator.kill()
    running = doomed.wait("vbk", "db", bool, seconds=240)
    doomed.delete("namespace", doomed.name)
    doomed.wait_gone("secret", "openstack", seconds=240)
    monitored.operator.start()
    alert.run(f"kubectl wait --for=delete namespace/{doomed.name} --timeout=24m")
    monitored.restart()  # it counts at its start, and then only every 10 minutes
    alert.fires(showing=f"{doomed.name}/db")

    name = f"left-{running['metadata']['uid']}"
    record = (site.namespace(OPERATOR_NAMESPACE).get("configmap", name) or {})["data"]
    for image in glance.images(name=record["images"]):
        glance.delete_image(image)
    key, value = record["tag"].split("=")
    left = [each for each in (*cinder.volumes(), *cinder.snapshots()) if each.metadata.get(key) == value]
    assert left
    for each in left:
        cinder.wait_for_delete(each.delete(cinder), wait=240)
    assert [each for each in site.cloud.temporaries() if value.lower() in each.lower()] == []
    alert.follow("delete", CONFIGMAP=name)
    monitored.restart()
    alert.clears()
