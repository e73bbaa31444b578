"""The Ceph transport as the chart installs it: the operator and its Jobs are Pods, and Ceph requires cephx.

Each test has its own namespace, bank and volumes. The node is that of `devices`, so that Device is available too.
"""

import json
import os
import random
import re
import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

import pytest
import yaml

from cinderbank.bank.format.crypto import encode_kek
from cinderbank.runs.intents import BACKUP_TAG, UNFINISHED
from tests.e2e.test_copies import is_copied
from tests.e2e.test_pods import DEPLOYMENT, HOOK, in_pod, pod
from tests.e2e.test_policy import children, policy
from tests.e2e.test_pvcs import STORAGE_CLASS, bound, gone_from_cinder, pvc_manifest
from tests.e2e.test_stolen_keys import is_locked
from tests.e2e.test_without_kubernetes import LocalShell
from tests.environment import s3
from tests.environment.helm import helm
from tests.environment.openstack import ceph
from tests.fakes.locked_site import KEK, LOCK
from tests.fixtures import devices, image
from tests.fixtures.bucket import Bucket
from tests.fixtures.ceph import cluster_entry, write_client_files
from tests.fixtures.cloud import GIB, MIB, Content, until
from tests.fixtures.databases import allow_hooks
from tests.fixtures.docs import blocks, prepared, shell
from tests.fixtures.gate import Gate
from tests.fixtures.locked_bucket import PREFIX, LockedBucket
from tests.fixtures.lying_cloud import LyingCloud
from tests.fixtures.namespace import TERMINAL, Namespace, Object, Refused, condition, phase_of, secret
from tests.fixtures.operator_process import ROOT
from tests.fixtures.site import CREDENTIALS, OPERATOR_NAMESPACE, RealSite, RealSites, backup, restore

pytestmark = [pytest.mark.timeout(3600), pytest.mark.alone, pytest.mark.disaster, pytest.mark.nightly]

LIMIT_SECONDS = 300
ALLOWED = ("policy", "mixed", "drill", "own-keystone", "own-cinder", "edited")
"""The namespaces that may use the Ceph cluster that works."""
CONTENT = Content(size_gib=1, used_mib=24, seed=5)
CHUNK_BYTES = 4 * MIB
VERIFIED_BYTES = 9 * CHUNK_BYTES
"""A thirtieth of the chunks of 1 GiB, rounded up."""
FORGED_IDS = ("01K00000000000000000000001", "01K00000000000000000000002")


def chart_values(site: RealSite, image_name: str) -> Object:
    """The clusters `other-pool` and `silent` each serve the namespace of that name."""
    repository, tag = image_name.rsplit(":", 1)
    clusters = (
        cluster_entry(site, "main", *ALLOWED),
        cluster_entry(site, "other-pool", "other-pool") | {"pools": [ceph.pool("b")]},
        cluster_entry(site, "silent", "silent"),
    )
    return {
        "image": {"repository": repository, "tag": tag},
        "persistentVolumes": True,
        "devices": {"enabled": True},
        "settings": {"CINDERBANK_CSI_AUTH_URLS": clusters[0]["authURL"]},
        "ceph": {"clusters": [{**each, "secretName": f"ceph-{each['name']}"} for each in clusters]},
    }


@pytest.fixture(scope="module")
def site(stage: RealSites, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealSite]:
    """Site A. Its cluster is emptied first, because Helm takes over no objects that kubectl has installed."""
    found, values = stage.site("a"), tmp_path_factory.mktemp("chart") / "values.json"
    system, files = found.namespace(OPERATOR_NAMESPACE), ceph.client_files(stage.test_env, "a")
    devices.empty_cluster(stage)
    with socket.create_server(("127.0.0.1", 0)) as silent_monitor, devices.nodes(stage):
        silent_conf = f"[global]\nmon_host = [v2:127.0.0.1:{silent_monitor.getsockname()[1]}]\n"
        system.apply(
            system.body,
            STORAGE_CLASS,
            secret("ceph-main", files),
            secret("ceph-other-pool", ceph.client_files(stage.test_env, "b")),
            secret("ceph-silent", {"ceph.conf": silent_conf, "read.keyring": files["read.keyring"]}),
        )
        values.write_text(json.dumps(chart_values(found, image.push(stage.test_env))))
        install = f"helm install cinderbank deploy/chart --namespace {system.name} --values {values}"
        shell(install, ROOT, helm(), KUBECONFIG=str(system.kubeconfig))
        try:
            wait_for_operator(system)
            yield found
        finally:
            keep_log(found)


def wait_for_operator(system: Namespace) -> None:
    system.wait(*DEPLOYMENT.split("/"), lambda found: found["status"].get("readyReplicas"), seconds=LIMIT_SECONDS)


def keep_log(site: RealSite) -> None:
    """Appends the log of the operator's Pod to the test environment's log `operator-ceph`."""
    with suppress(Refused), site.stage.test_env.log("operator-ceph").open("a") as log:
        log.write(site.namespace(OPERATOR_NAMESPACE).run("logs", DEPLOYMENT))


@contextmanager
def without_operator(site: RealSite) -> Iterator[None]:
    system = site.namespace(OPERATOR_NAMESPACE)
    keep_log(site)
    system.run("scale", DEPLOYMENT, "--replicas=0")
    try:
        until(
            lambda: not system.items("pod", "-l", "app.kubernetes.io/component=operator"), LIMIT_SECONDS, "no operator"
        )
        yield
    finally:
        system.run("scale", DEPLOYMENT, "--replicas=1")
        wait_for_operator(system)


@pytest.fixture(autouse=True)
def nothing_is_left(stage: RealSites) -> Iterator[None]:
    cloud = stage.cloud("a")
    before = {*cloud.temporaries()}
    yield
    assert {*cloud.temporaries()} <= before


@pytest.fixture
def volume_id(site: RealSite) -> Iterator[str]:
    found = site.make_volume("data", CONTENT)
    yield found
    site.cloud.delete_volume(found)


def furnished(site: RealSite, name: str) -> Namespace:
    home = site.namespace(name)
    site.furnish(home, prefix=f"ceph-{os.urandom(4).hex()}", maintenance={"suspend": True})
    return home


def history(home: Namespace, kind: str, name: str, phase: str = "Completed") -> list[Object]:
    """Every status from now on, until the object ends in this phase."""
    seen: list[Object] = []
    last = home.wait(kind, name, lambda it: phase_of(it) in TERMINAL, seconds=LIMIT_SECONDS, each=seen.append)
    assert phase_of(last) == phase, json.dumps(last["status"], indent=1)
    return [each.get("status", {}) for each in seen]


def ended(home: Namespace, body: Object, phase: str = "Completed") -> Object:
    home.apply(body)
    return history(home, body["kind"], body["metadata"]["name"], phase)[-1]


def temporary_ids(statuses: list[Object], kind: str) -> set[str]:
    return {each["id"] for status in statuses for each in status.get("temporaries", ()) if each["kind"] == kind}


def assert_transport(status: Object, transport: str) -> None:
    expected = ("Raw", "Vdi", "Qcow2") if transport == "Glance" else (transport,)
    assert status["transport"] in expected, (status.get("noCeph"), status.get("noDevice"))


def assert_restored(site: RealSite, status: Object, transport: str, sha256: str) -> None:
    """Also deletes the volume."""
    assert_transport(status, transport)
    volume = site.cloud.volume(status["volumeID"])
    assert volume.status == "available" and UNFINISHED not in volume.metadata
    assert site.volume_sha256(volume.id) == sha256
    site.cloud.delete_volume(volume.id)


def change_one_chunk(site: RealSite, volume_id: str, seed: int) -> None:
    offset, _ = next(CONTENT.pieces())
    site.stage.test_env.site(site.letter).write_volume(volume_id, [(offset, random.Random(seed).randbytes(64 << 10))])


def add_locked_bank(site: RealSite, home: Namespace, name: str) -> None:
    """It is encrypted, and has its own bucket and S3 credentials with the least permissions."""
    bucket = LockedBucket(s3.ready_store(site.stage.test_env, s3.MINIO))
    keys, place = bucket.keys(), {"endpoint": bucket.server.endpoint, "bucket": bucket.name}
    bank = site.bank(name, prefix=PREFIX, credentialsSecretRef={"name": name}, **place)
    bank["spec"] |= {
        "encryption": {"keySecretRef": {"name": "key"}},
        "lock": {"mode": LOCK.mode, "days": LOCK.days},
        "maintenance": {"suspend": True},
    }
    credentials = secret(name, {"access-key-id": keys.access_key, "secret-access-key": keys.secret_key})
    home.apply(credentials, secret("key", {"key": encode_kek(KEK).decode()}), bank)


def run_policy(home: Namespace, trigger: str) -> Object:
    """The status of the run's only backup, which has needed nothing but a snapshot."""
    body, earlier = policy("", trigger), children(home)
    body["spec"] |= {
        "selector": {"persistentVolumeClaims": {"matchLabels": {"app": "data"}}},
        "retention": {"keepLast": 2},
    }
    body["spec"]["template"]["spec"]["hooks"] = [HOOK]
    home.apply(body)
    home.wait("vbp", "nightly", lambda it: it["status"].get("lastTrigger") == trigger, seconds=LIMIT_SECONDS)
    [name] = children(home) - earlier
    *running, done = history(home, "vbk", name)
    assert_transport(done, "Ceph")
    steps = {each["step"] for status in running for each in status.get("intents", ())}
    assert steps & {"snapshot", "volume", "image", "device"} == {"snapshot"}
    assert condition({"status": done}, "Consistent")["status"] == "True" and is_locked(done)
    return done


def test_a_policy_with_hooks_reads_only_the_changes_of_a_pvc(stage: RealSites, site: RealSite) -> None:
    home, data = site.namespace("policy"), pvc_manifest("data", "cinder")
    data["metadata"]["labels"] = {"app": "data"}
    home.apply(home.body, secret("openstack", {"clouds.yaml": site.cloud.clouds_yaml}))
    home.wait("serviceaccount", "default", bool, seconds=LIMIT_SECONDS)
    home.apply(data, pod(stage, "data"))
    allow_hooks(home)
    for name in ("main", "copies"):
        add_locked_bank(site, home, name)

    in_pod(home, "data", "head -c 200M /dev/urandom > /data/table; sync -f /data")
    first = run_policy(home, "first")
    written = in_pod(home, "data", "head -c 1M /dev/urandom >> /data/table; sha256sum /data/table")
    second = run_policy(home, "second")
    assert second["baseBackupID"] == first["backupID"]
    assert 200 * MIB <= first["progress"]["bytesRead"] < GIB // 2
    # The file system also writes its journal and its tables.
    assert MIB <= second["progress"]["bytesRead"] <= VERIFIED_BYTES + 20 * CHUNK_BYTES

    home.patch("bank", "main", {"spec": {"copyTo": {"name": "copies"}}})
    assert home.wait("bank", "main", is_copied, seconds=LIMIT_SECONDS)["status"]["copies"]["missing"] == 0
    target = {"persistentVolumeClaim": {"name": "copy", "reclaimPolicy": "Delete"}}
    from_copy = restore("copy", backup_id=second["backupID"], target=target)
    from_copy["spec"]["source"]["bank"]["bankRef"]["name"] = "copies"
    assert_transport(ended(home, from_copy), "Ceph")
    home.apply(pod(stage, "copy"))
    assert in_pod(home, "copy", "cat /data/state; sha256sum /data/table") == f"frozen\n{written}"

    volumes = [bound(home, name)["spec"]["csi"]["volumeHandle"] for name in ("data", "copy")]
    home.run("delete", "vbp,pod,pvc", "--all")
    for each in volumes:
        gone_from_cinder(site, each)


def test_the_transports_build_on_each_other_and_restore_each_other(site: RealSite, volume_id: str) -> None:
    home, made, hashes = furnished(site, "mixed"), [], []
    for number, transport in enumerate(("Ceph", "Device", "Ceph", "Glance", "Ceph")):
        change_one_chunk(site, volume_id, number)
        done = ended(home, backup(f"backup-{number}", source={"volumeID": volume_id}, transport=transport))
        assert_transport(done, transport)
        if made:
            assert done["baseBackupID"] == made[-1]
            assert 0 < done["progress"]["bytesStored"] < 2 * CHUNK_BYTES
        made.append(done["backupID"])
        hashes.append(site.volume_sha256(volume_id))

    restores = {0: "Ceph", 1: "Ceph", 2: "Glance", 3: "Ceph", 4: "Device"}
    home.apply(*(restore(f"back-{at}", backup_id=made[at], transport=each) for at, each in restores.items()))
    for at, transport in restores.items():
        assert_restored(site, history(home, "vrs", f"back-{at}")[-1], transport, hashes[at])


def test_a_drill(site: RealSite, volume_id: str) -> None:
    home = furnished(site, "drill")
    done = ended(home, backup("data", source={"volumeID": volume_id}))
    drill = ended(home, restore("drill", backup_id=done["backupID"], drill=True))
    assert_transport(done, "Ceph")
    assert_transport(drill, "Ceph")
    assert drill["outcome"]["reason"] == "Verified" and "volumeID" not in drill


@pytest.mark.parametrize(
    ("cluster", "reason", "reason_of_restore"),
    [("other-pool", "CephUnusable", "CephUnusable"), ("silent", "CephUnavailable", "CephNotAllowed")],
)
def test_auto_falls_back_with_the_same_snapshot(
    site: RealSite, volume_id: str, cluster: str, reason: str, reason_of_restore: str
) -> None:
    """The cluster `silent` has no key that may write."""
    home = furnished(site, cluster)
    home.apply(backup("data", source={"volumeID": volume_id}))
    seen = history(home, "vbk", "data")
    assert_transport(seen[-1], "Device")
    assert seen[-1]["noCeph"]["reason"] == reason, seen[-1]["noCeph"]
    [snapshot_id] = temporary_ids([each for each in seen if each.get("transport") == "Ceph"], "snapshot")
    assert temporary_ids(seen, "snapshot") == {snapshot_id}

    restored = ended(home, restore("data", backup_id=seen[-1]["backupID"]))
    assert restored["noCeph"]["reason"] == reason_of_restore, restored["noCeph"]
    assert_restored(site, restored, "Device", site.volume_sha256(volume_id))


class Foreign(NamedTuple):
    volume_id: str
    snapshot_id: str


@pytest.fixture(scope="module")
def foreign(stage: RealSites) -> Iterator[Foreign]:
    """A volume of another project in the same pool. Its snapshot has the tag of a running backup."""
    other = stage.cloud("a-gamma")
    cinder, found = other.connection.block_storage, other.make_blank_volume("foreign", CONTENT.size_gib)
    stage.test_env.site("a").write_volume(found, CONTENT.pieces())
    snapshot = cinder.create_snapshot(volume_id=found, name="foreign", metadata={BACKUP_TAG: FORGED_IDS[0]})
    until(lambda: cinder.get_snapshot(snapshot.id).status == "available", LIMIT_SECONDS, "the foreign snapshot")
    yield Foreign(found, snapshot.id)
    cinder.delete_snapshot(snapshot.id, ignore_missing=False)
    until(lambda: cinder.get(f"/snapshots/{snapshot.id}").status_code == 404, LIMIT_SECONDS, "the end of the snapshot")
    other.delete_volume(found)


def assert_no_byte(stage: RealSites, home: Namespace, status: Object, reason: str) -> None:
    """No Job has started, and the bank has no data."""
    assert (status["outcome"]["reason"], status.get("transferAttempt", 0)) == (reason, 0), status["outcome"]
    [bank] = home.items("bank")
    assert [key for key in Bucket(stage.environment).keys(bank["spec"]["s3"]["prefix"]) if "chunks/" in key] == []


def test_a_namespace_with_its_own_keystone_gets_no_byte(stage: RealSites, site: RealSite, foreign: Foreign) -> None:
    home, source = furnished(site, "own-keystone"), {"volumeID": foreign.volume_id}
    with LyingCloud(*foreign) as cloud:
        home.secret("openstack", {"clouds.yaml": cloud.as_whole_cloud()})
        refused = ended(home, backup("ceph", source=source, transport="Ceph"), "Failed")
        assert_no_byte(stage, home, refused, "CephNotAllowed")
        assert "authURL" in refused["outcome"]["message"]
        done = ended(home, backup("auto", source=source))
    assert_transport(done, "Glance")
    assert done["noCeph"]["reason"] == "CephNotAllowed"
    assert done["progress"]["bytesStored"] < MIB, "it has only the few bytes that its own Glance has sent"


def test_a_namespace_with_its_own_cinder_gets_no_byte(stage: RealSites, site: RealSite, foreign: Foreign) -> None:
    home = furnished(site, "own-cinder")
    with LyingCloud(*foreign, site.cloud.connection.current_project_id) as cloud:
        home.secret("openstack", {"clouds.yaml": cloud.as_override(site.cloud.entry)})
        refused = ended(home, backup("ceph", source={"volumeID": foreign.volume_id}, transport="Ceph"), "Failed")
    assert_no_byte(stage, home, refused, "CephNotAllowed")
    assert "endpoint_override" in refused["outcome"]["message"]


def forged_statuses(foreign: Foreign) -> dict[str, Object]:
    """Two backups that seem to have chosen Ceph for the foreign volume, by the Secret with their credentials."""
    now = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"
    source = {"volumeID": foreign.volume_id, "sizeGiB": CONTENT.size_gib}
    chosen = {"site": "site-a", "startTime": now, "source": source, "transport": "Ceph"}
    intent = {"step": "snapshot", "time": now, "resourceID": foreign.snapshot_id, "seen": True}
    return {
        "openstack": {**chosen, "backupID": FORGED_IDS[0], "snapshotTime": now, "sizeBytes": GIB, "intents": [intent]},
        "lying": {**chosen, "backupID": FORGED_IDS[1]},
    }


def test_an_edited_status_gets_no_byte(stage: RealSites, site: RealSite, foreign: Foreign, volume_id: str) -> None:
    """The spec names the namespace's own volume, so a backup that ignored the status would end differently."""
    home = furnished(site, "edited")
    with LyingCloud(*foreign) as cloud:
        home.secret("lying", {"clouds.yaml": cloud.as_whole_cloud()})
        with without_operator(site):
            for name, status in forged_statuses(foreign).items():
                spec = {"transport": "Ceph", "cloudCredentialsRef": {**CREDENTIALS, "secretName": name}}
                home.apply(backup(name, source={"volumeID": volume_id}, **spec))
                home.run(
                    "patch", "vbk", name, "--subresource=status", "--type=merge", "-p", json.dumps({"status": status})
                )
        for name, reason in (("openstack", "SnapshotLost"), ("lying", "CephNotAllowed")):
            assert_no_byte(stage, home, history(home, "vbk", name, "Failed")[-1], reason)


def test_doctor_checks_the_keys_in_the_pod_of_the_operator(stage: RealSites, site: RealSite) -> None:
    script = "cinderbank doctor --ceph -o json; test $? = 1"
    said = site.namespace(OPERATOR_NAMESPACE).run("exec", DEPLOYMENT, "--", "sh", "-c", script)
    findings = json.loads(said)["findings"]
    bad = [each["text"] for each in findings if each["level"] not in ("ok", "note")]
    assert len(bad) == 1 and "CephUnavailable" in bad[0] and "silent" in bad[0], bad
    pool = ceph.pool("a")
    for text in (
        f"can read pool {pool} and cannot write",
        f"can read and write pool {pool}",
        "ceph auth get-or-create",
    ):
        assert text in said
    keys = re.findall(r"key = (\S+)", "".join(ceph.client_files(stage.test_env, "a").values()))
    assert [key in said for key in keys] == [False, False]


def test_the_cli_without_a_cluster(stage: RealSites, gate: Gate, tmp_path: Path) -> None:
    sh, options = (
        LocalShell(tmp_path, stage, gate),
        f"--ceph-conf ceph.conf --ceph-pool {ceph.pool('a')} --ceph-keyring",
    )
    write_client_files(sh.a, tmp_path)
    first = sh.status(f"{sh.backup} {options} read.keyring")
    change_one_chunk(sh.a, sh.volume_id, 1)
    second = sh.status(f"{sh.backup} {options} read.keyring")
    assert_transport(first, "Ceph")
    assert_transport(second, "Ceph")
    assert 0 < second["progress"]["bytesRead"] <= VERIFIED_BYTES + CHUNK_BYTES < first["progress"]["bytesRead"]

    restored = sh.status(
        f"restore {sh.name} --name {sh.name}-back --bank bank.yaml --os-cloud a --yes {options} write.keyring"
    )
    assert_restored(sh.a, restored, "Ceph", sh.a.volume_sha256(sh.volume_id))
    assert sh.left() == []
    sh.a.cloud.delete_volume(sh.volume_id)


def test_the_how_to_page(stage: RealSites, site: RealSite, volume_id: str, tmp_path: Path) -> None:
    """Only the pools and the cloud are replaced. This test is the last one, because it changes the chart's values."""
    system, (create_keys, configure) = site.namespace(OPERATOR_NAMESPACE), blocks("docs/ceph.md")
    [values] = map(yaml.safe_load, blocks("docs/ceph.md", "yaml"))
    values["ceph"]["clusters"][0] |= cluster_entry(site, "main", "team-a")
    (prepared(tmp_path, site) / "ceph-values.yaml").write_text(yaml.safe_dump(values))
    create_keys = create_keys.replace("=volumes", f"={ceph.pool('a')}").replace("=images", f"={ceph.image_pool('a')}")
    shell(create_keys, tmp_path, CEPH_CONF=str(ceph.settings(stage.test_env)))
    system.run("delete", "secret", "ceph-main")
    assert "and cannot write" in shell(configure, tmp_path, helm(), system.kubectl, KUBECONFIG=str(system.kubeconfig))

    home = furnished(site, "team-a")
    done = ended(home, backup("data", source={"volumeID": volume_id}))
    assert_transport(done, "Ceph")
    restored = ended(home, restore("back", backup_id=done["backupID"]))
    assert_restored(site, restored, "Ceph", site.volume_sha256(volume_id))
