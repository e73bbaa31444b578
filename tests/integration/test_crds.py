"""Tests CRDs and samples on a real API server."""

import json
import os
import re
from collections.abc import Iterator
from dataclasses import fields, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
import yaml

from cinderbank.api.kinds import RESOURCES
from cinderbank.api.volume_backup import VolumeBackupStatus
from cinderbank.api.volume_restore import VolumeRestoreStatus
from cinderbank.backup.steps import BackupState
from cinderbank.facts import (
    BackupId,
    ChunkPresence,
    Condition,
    FreeQuota,
    ImageId,
    ResolvedBackup,
    RunWarning,
    TransferProgress,
    VolumeFacts,
    VolumeId,
)
from cinderbank.kube.status_writer import apply_status
from cinderbank.restore.placement import DryRunPlan, PlacementReason, VolumePlacement
from cinderbank.restore.steps import RestoreState
from cinderbank.runs.state import (
    Phase,
    RecordedError,
    RunOutcome,
    RunReport,
    RunState,
    StepIntent,
    TempResource,
    Transport,
)
from tests.environment.cluster import ApiError, Cluster
from tests.environment.kubernetes import cluster as env_cluster
from tests.fixtures.namespace import Namespace, Refused
from tests.fixtures.required import required_test_env
from tests.fixtures.site import install

ROOT = Path(__file__).resolve().parents[2]
OPERATOR_NAMESPACE = "cinderbank-system"
OPERATOR_ACCOUNT = "cinderbank-operator"
GROUP = "cinderbank.io"
VOLUME = "0f6c2d7e-6d3e-4a52-9d6c-0a4e5b1f7c11"
OTHER_VOLUME = "1f6c2d7e-6d3e-4a52-9d6c-0a4e5b1f7c11"
BACKUP = BackupId("01JD0000000000000000000000")
NOW = datetime(2026, 11, 22, 20, 0, 0, 123456, tzinfo=UTC)
Object = dict[str, Any]


@pytest.fixture(scope="module")
def cluster() -> Cluster:
    """The cluster of site a, with deploy/ applied; no OpenStack is needed here."""
    found = env_cluster(required_test_env(), "a")
    install(in_namespace(found, OPERATOR_NAMESPACE))
    return found


def in_namespace(cluster: Cluster, name: str) -> Namespace:
    return Namespace(cluster.kubectl, cluster.kubeconfig, name)


@pytest.fixture(scope="module")
def namespace(cluster: Cluster) -> Iterator[Namespace]:
    """One that the tests of this file share; no operator works in it while they run alone."""
    found = in_namespace(cluster, f"crds-{os.urandom(3).hex()}")
    found.create()
    yield found
    found.delete("namespace", found.name)


def with_changes(body: Object, changes: Object) -> Object:
    """`body` with `changes` merged in, as a merge patch would; None takes a field out."""
    merged = dict(body)
    for name, value in changes.items():
        if value is None:
            merged.pop(name, None)
        elif isinstance(value, dict) and isinstance(merged.get(name), dict):
            merged[name] = with_changes(merged[name], value)
        else:
            merged[name] = value
    return merged


def an_object(kind: str, spec: Object, changes: Object) -> Object:
    body = {
        "apiVersion": f"{GROUP}/v1alpha1",
        "kind": kind,
        "metadata": {"name": f"x-{os.urandom(4).hex()}"},
        "spec": spec,
    }
    return with_changes(body, changes)


CLOUD = {"secretName": "openstack", "cloudName": "openstack"}


def backup(**spec: Any) -> Object:
    # A bank that is not there, so that an operator beside us leaves the object alone.
    minimum = {"source": {"volumeID": VOLUME}, "cloudCredentialsRef": CLOUD, "bankRef": {"name": "none"}}
    return an_object("VolumeBackup", minimum, {"spec": spec})


def restore(**spec: Any) -> Object:
    minimum = {"source": {"backupRef": {"name": "none"}}, "cloudCredentialsRef": CLOUD}
    return an_object("VolumeRestore", minimum, {"spec": spec})


def bank(s3: Object | None = None, **spec: Any) -> Object:
    store = {"endpoint": "http://127.0.0.1:9", "bucket": "none", "credentialsSecretRef": {"name": "none"}}
    return an_object("BackupBank", {"site": "a", "s3": store}, {"spec": {**spec, "s3": s3 or {}}})


def path_of(namespace: Namespace, body: Object, part: str = "") -> str:
    plural = body["kind"].lower() + "s"
    whole = f"/apis/{GROUP}/v1alpha1/namespaces/{namespace.name}/{plural}"
    return f"{whole}/{body['metadata']['name']}{part}"


def create(cluster: Cluster, namespace: Namespace, body: Object) -> Object:
    list_path = path_of(namespace, body).rsplit("/", 1)[0]
    made: Object = cluster.request("POST", list_path, body)
    return made


# --- CRDs ------------------------------------------------------------------------------------------


def test_the_crds_are_established(cluster: Cluster) -> None:
    for resource in RESOURCES:
        found = cluster.request("GET", f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{resource.crd_name}")
        conditions = {each["type"]: each for each in found["status"]["conditions"]}
        assert conditions["Established"]["status"] == "True"
        assert conditions["NamesAccepted"]["status"] == "True"
        assert "NonStructuralSchema" not in conditions


def undescribed(schema: Object, path: str) -> Iterator[str]:
    if path.endswith((".apiVersion", ".kind", ".metadata")):
        return
    if not schema.get("description"):
        yield path
    for name, part in schema.get("properties", {}).items():
        yield from undescribed(part, f"{path}.{name}")
    if "properties" in schema.get("items", {}):
        yield from undescribed(schema["items"], f"{path}[]")


def test_explain_has_words_for_every_field(cluster: Cluster, namespace: Namespace) -> None:
    """`kubectl explain` reads what the API server publishes as OpenAPI."""
    published = cluster.request("GET", f"/openapi/v3/apis/{GROUP}/v1alpha1")["components"]["schemas"]
    for resource in RESOURCES:
        [schema] = [
            each
            for name, each in published.items()
            if name.startswith("io.cinderbank") and name.endswith(f".{resource.kind}")
        ]
        assert list(undescribed(schema, resource.kind)) == []
    said = namespace.run("explain", "vbk.spec.deletionPolicy")
    assert "Retain keeps it" in " ".join(said.split())


# --- what is refused, and in which words -----------------------------------------------------------

ONE_BACKUP = "set exactly one of backupRef, bank, recoveryPointRef and undoRef"
ONE_OF_BANK = "set exactly one of backupID and selector"


def by_selector(selector: Object | None, **bank: Any) -> Object:
    named = {"bankRef": {"name": "none"}, **bank}
    if selector is not None:
        named["selector"] = selector
    return restore(source={"backupRef": None, "bank": named})


ONE_SOURCE = "volumeID, volumeName, persistentVolumeClaim, snapshotID and rootDiskOf"
ONE_ACCESS = "set exactly one of credentialsSecretRef and webIdentity"
DURATION = "1s to 720h"

BAD: list[tuple[str, Object, str]] = [
    ("no keys", bank(s3={"credentialsSecretRef": None}), ONE_ACCESS),
    ("keys and role", bank(s3={"webIdentity": {"roleARN": "arn:aws:iam::1:role/a"}}), ONE_ACCESS),
    ("role", bank(s3={"credentialsSecretRef": None, "webIdentity": {"roleARN": "a"}}), "must be an ARN"),
    ("no source", backup(source={"volumeID": None}), ONE_SOURCE),
    ("two sources", backup(source={"volumeName": "db"}), ONE_SOURCE),
    ("volume id", backup(source={"volumeID": "db"}), "must be a volume's UUID"),
    ("two kinds", backup(source={"persistentVolumeClaim": {"name": "data"}}), ONE_SOURCE),
    (
        "claim to make",
        restore(target={"persistentVolumeClaim": {"name": "data", "accessModes": ["Often"]}}),
        "Unsupported value",
    ),
    (
        "class of a claim",
        restore(target={"persistentVolumeClaim": {"name": "data", "storageClassName": "a/b"}}),
        "must be the name of a StorageClass",
    ),
    ("two ways", backup(source={"snapshotID": VOLUME}), ONE_SOURCE),
    ("empty volume name", backup(source={"volumeID": None, "volumeName": ""}), "at least 1 chars"),
    ("bank name", backup(bankRef={"name": "a/b"}), "Kubernetes object"),
    ("secret", backup(cloudCredentialsRef={"secretName": None}), "set either secretName and cloudName"),
    ("cloud name", backup(cloudCredentialsRef={"cloudName": "a b"}), "an entry below `clouds:`"),
    ("duration", backup(timeouts={"clone": "5"}), DURATION),
    ("ISO duration", backup(timeouts={"image": "PT5M"}), DURATION),
    ("no time", backup(timeouts={"snapshot": "0s"}), DURATION),
    ("long time", backup(timeouts={"noProgress": "9999999h9999999h"}), DURATION),
    ("too many days", backup(timeouts={"image": "4w2d1s"}), DURATION),
    ("no days", backup(timeouts={"image": "0d"}), DURATION),
    ("retries", backup(retryLimit=101), "less than or equal to 100"),
    ("policy", backup(deletionPolicy="Drop"), 'supported values: "Retain", "Delete"'),
    ("transport", backup(transport="Vmdk"), 'supported values: "Auto", "Ceph", "Device", "Glance", "Raw", "Vdi"'),
    ("tag name", backup(tags={"": "x"}), "1 to 63 characters"),
    ("tag value", backup(tags={"a": "x" * 256}), "may not be more than 255"),
    ("many tags", backup(tags={f"t{n}": "" for n in range(33)}), "at most 32"),
    ("drill and plan", restore(drill=True, dryRun=True), "drill cannot be combined with dryRun"),
    ("drill and salvage", restore(drill=True, salvage=True), "drill cannot be combined with"),
    ("drill that deletes", restore(drill=True, onDelete="Delete"), "drill cannot be combined with"),
    ("drill with a name", restore(drill=True, target={"name": "mine"}), "only volumeType and availabilityZone"),
    ("drill with metadata", restore(drill=True, target={"metadata": {"a": "b"}}), "with drill, only volumeType"),
    ("name", with_changes(backup(), {"metadata": {"name": "x" * 64}}), "at most 63 characters"),
    ("no spec", {**backup(), "spec": {}}, "spec.source: Required value"),
    ("no restore source", restore(source={"backupRef": None}), ONE_BACKUP),
    ("two restore sources", restore(source={"bank": {"bankRef": {"name": "m"}, "backupID": BACKUP}}), ONE_BACKUP),
    ("id and selector", by_selector({"volumeName": "db"}, backupID=BACKUP), ONE_OF_BANK),
    ("neither id nor selector", by_selector(None), ONE_OF_BANK),
    ("empty selector", by_selector({}), "set at least one of volumeID"),
    ("no tags", by_selector({"tags": {}, "site": "a"}), "set at least one of volumeID"),
    (
        "volume id and name",
        by_selector({"volumeID": VOLUME, "volumeName": "db"}),
        "set volumeID or volumeName, not both",
    ),
    ("asOf", by_selector({"volumeName": "db", "asOf": "12:00"}), "asOf"),
    ("asOf without zone", by_selector({"volumeName": "db", "asOf": "2026-11-22T12:00:00"}), "asOf"),
    ("recovery point", restore(source={"recoveryPointRef": {"name": "x"}}), ONE_BACKUP),
    ("mapping", restore(mappings={"volumeType": {"": "x"}}), "1 to 255 characters"),
    (
        "a site beside a selector",
        restore(
            source={
                "backupRef": None,
                "bank": {"bankRef": {"name": "m"}, "site": "paris", "selector": {"volumeName": "db"}},
            }
        ),
        "site can only be set with backupID",
    ),
    (
        "backup id",
        restore(source={"backupRef": None, "bank": {"bankRef": {"name": "m"}, "backupID": "../x"}}),
        "backup ID: 26",
    ),
    ("size", restore(target={"sizeGiB": 0}), "greater than or equal to 1"),
    ("metadata key", restore(target={"metadata": {"k" * 256: ""}}), "1 to 255 characters"),
    ("onDelete", restore(onDelete="Drop"), 'supported values: "Detach", "Delete"'),
    ("endpoint", bank({"endpoint": "s3.example.org"}), "must be the store's URL"),
    ("endpoint query", bank({"endpoint": "https://s3/?a=b"}), "must be the store's URL"),
    ("endpoint user", bank({"endpoint": "https://a:b@s3"}), "must be the store's URL"),
    ("bucket", bank({"bucket": "my bucket"}), "S3 bucket"),
    ("prefix", bank({"prefix": "a//b"}), "must be a path such as backups/team-a"),
    ("prefix dots", bank({"prefix": "a/../b"}), "must be a path such as backups/team-a"),
    ("site", bank(site="Paris 1"), "short name"),
    ("no site", bank(site=None), "spec.site: Required value"),
    ("no key", bank(encryption={}), "keySecretRef: Required value"),
    (
        "plain backups",
        bank(encryption={"keySecretRef": {"name": "keys"}, "plainBackups": "Yes"}),
        'supported values: "Refused", "Readable"',
    ),
    ("copy to nowhere", bank(copyTo={}), "spec.copyTo.name: Required value"),
    ("plain copy", bank(copyTo={"name": "far", "plainCopy": "Yes"}), 'supported values: "Refused", "Allowed"'),
    ("chunk size", bank(chunkSizeMiB=3), 'supported values: "1", "2", "4", "8", "16"'),
    (
        "CA and no check",
        bank({"caSecretRef": {"name": "ca"}, "insecureSkipVerify": True}),
        "set caSecretRef or insecureSkipVerify, not both",
    ),
]


@pytest.mark.parametrize(("body", "says"), [pytest.param(b, s, id=i) for i, b, s in BAD])
def test_a_bad_object_is_refused_with_a_way_out(
    cluster: Cluster, namespace: Namespace, body: Object, says: str
) -> None:
    with pytest.raises(ApiError) as refused:
        create(cluster, namespace, body)
    assert refused.value.status == 422
    assert says in str(refused.value)


FROZEN: list[tuple[Object, Object, str]] = [
    (backup(), {"source": {"volumeID": OTHER_VOLUME}}, "source cannot be changed"),
    (backup(), {"bankRef": {"name": "other"}}, "bankRef cannot be changed"),
    (backup(), {"cloudCredentialsRef": {"cloudName": "o"}}, "cloudCredentialsRef cannot be"),
    (backup(), {"backupName": "n"}, "backupName cannot be changed"),
    (backup(description="d"), {"description": None}, "description cannot be changed"),
    (backup(), {"timeouts": {"clone": "2h"}}, "timeouts cannot be changed"),
    (backup(), {"retryLimit": 4}, "retryLimit cannot be changed"),
    (backup(tags={"a": "b"}), {"tags": {"a": "c"}}, "tags cannot be changed"),
    (backup(cancel=True), {"cancel": False}, "cancel cannot be set back to false"),
    (backup(cancel=True), {"cancel": None}, "cancel cannot be set back to false"),
    (restore(), {"source": {"backupRef": {"name": "o"}}}, "source cannot be changed"),
    (restore(), {"target": {"name": "n"}}, "target cannot be changed"),
    (restore(target={"name": "n"}), {"target": {"name": "o"}}, "target cannot be changed"),
    (restore(), {"mappings": {"volumeType": {"a": "b"}}}, "mappings cannot be changed"),
    (restore(dryRun=True), {"dryRun": False}, "dryRun cannot be changed"),
    (restore(drill=True), {"drill": False}, "drill cannot be changed"),
    (restore(), {"timeouts": {"clone": "2h"}}, "timeouts cannot be changed"),
    (restore(), {"retryLimit": 4}, "retryLimit cannot be changed"),
    (restore(cancel=True), {"cancel": False}, "cancel cannot be set back to false"),
    (bank(), {"site": "b"}, "site cannot be changed"),
    (bank(), {"s3": {"bucket": "other"}}, "bucket cannot be changed"),
    (bank(), {"s3": {"prefix": "a"}}, "prefix cannot be changed"),
    (bank({"prefix": "a"}), {"s3": {"prefix": None}}, "prefix cannot be changed"),
    (bank(encryption={"keySecretRef": {"name": "keys"}}), {"encryption": None}, "encryption can be added"),
]


@pytest.mark.parametrize(
    ("body", "change", "says"), [pytest.param(b, c, s, id=f"{b['kind']}-{json.dumps(c)}") for b, c, s in FROZEN]
)
def test_what_was_asked_stays_asked(
    cluster: Cluster, namespace: Namespace, body: Object, change: Object, says: str
) -> None:
    body = with_changes(body, {"metadata": {"name": f"frozen-{os.urandom(4).hex()}"}})
    create(cluster, namespace, body)
    with pytest.raises(ApiError) as refused:
        cluster.request("PATCH", path_of(namespace, body), {"spec": change})
    assert refused.value.status == 422
    assert says in str(refused.value)


@pytest.mark.parametrize(
    ("body", "changes"),
    [
        (
            backup(),
            [
                {"deletionPolicy": "Delete"},
                {"hold": True},
                {"hold": None},
                {"cancel": True},
                {"deletionPolicy": "Retain"},
            ],
        ),
        (restore(), [{"onDelete": "Delete"}, {"onDelete": "Detach"}, {"cancel": True}]),
        (
            bank(),
            [
                {"s3": {"endpoint": "https://new.example.org"}},
                {"s3": {"region": "eu"}},
                {"accessMode": "ReadOnly"},
                {"chunkSizeMiB": 8},
                {"encryption": {"keySecretRef": {"name": "keys"}}},
                {"encryption": {"keySecretRef": {"name": "new-keys"}, "plainBackups": "Readable"}},
                {"validation": {"interval": "1m"}},
                {"copyTo": {"name": "far"}},
                {"copyTo": {"name": "near", "plainCopy": "Allowed"}},
                {"copyTo": None},
            ],
        ),
    ],
    ids=["VolumeBackup", "VolumeRestore", "BackupBank"],
)
def test_what_may_be_changed_can_be(
    cluster: Cluster, namespace: Namespace, body: Object, changes: list[Object]
) -> None:
    create(cluster, namespace, body)
    for change in changes:
        cluster.request("PATCH", path_of(namespace, body), {"spec": change})


NO_BACKUP = {"backupRef": None}
UNDO = {**NO_BACKUP, "undoRef": {"name": "rollback"}}
OR_EMPTY = {"bankRef": {"name": "none"}, "emptyIfNone": {"bankID": BACKUP}}
MAY_BE_EMPTY = {**NO_BACKUP, "bank": {**OR_EMPTY, "selector": {"tags": {"a": "b"}}}}
REPLACE = {"mode": "Replace", "oldVolume": "pv"}
SET = {"name": "db", "size": 3}


def into_pvc(pvc: Object, **spec: Any) -> Object:
    return restore(target={"persistentVolumeClaim": {"name": "data", **pvc}}, **spec)


@pytest.mark.parametrize(
    "body",
    [
        into_pvc({"mode": "Reserve", "reclaimPolicy": "Inherit"}, source=MAY_BE_EMPTY),
        into_pvc({"mode": "Create"}, mappings={"storageClass": {f"{n:0255}": "x" * 255 for n in range(64)}}),
        into_pvc({**REPLACE, "oldVolume": "", "set": SET}),
        into_pvc(REPLACE, source=UNDO),
    ],
)
def test_each_way_into_a_pvc_is_accepted(cluster: Cluster, namespace: Namespace, body: Object) -> None:
    made = create(cluster, namespace, body)
    assert with_changes(made["spec"], body["spec"]) == made["spec"]


@pytest.mark.parametrize(
    ("body", "words"),
    [
        (into_pvc({"mode": "Replace"}), "Replace needs oldVolume"),
        (into_pvc({"oldVolume": "pv"}), "Replace needs oldVolume"),
        (into_pvc({**REPLACE, "mode": "Reserve"}), "Replace needs oldVolume"),
        (into_pvc({"mode": "Reserve", "set": SET}), "set needs the mode Replace"),
        (into_pvc({**REPLACE, "set": {**SET, "size": 0}}), "greater than or equal to 1"),
        (into_pvc(REPLACE, drill=True), "with drill, only volumeType"),
        (into_pvc(REPLACE, source={"undoRef": {"name": "rollback"}}), ONE_BACKUP),
        (into_pvc({"mode": "Reserve"}, source=UNDO), "source.undoRef needs"),
        (restore(source=UNDO), "source.undoRef needs"),
        (into_pvc(REPLACE, source=MAY_BE_EMPTY), "source.bank.emptyIfNone needs"),
        (restore(source=MAY_BE_EMPTY), "source.bank.emptyIfNone needs"),
        (
            into_pvc({"mode": "Reserve"}, source={**NO_BACKUP, "bank": {**OR_EMPTY, "backupID": BACKUP}}),
            "emptyIfNone needs a selector",
        ),
    ],
)
def test_a_wrong_way_into_a_pvc_is_refused(cluster: Cluster, namespace: Namespace, body: Object, words: str) -> None:
    with pytest.raises(ApiError, match=re.escape(words)):
        create(cluster, namespace, body)


# --- status ----------------------------------------------------------------------------------------


def test_an_object_that_nobody_has_seen_says_so(cluster: Cluster, namespace: Namespace) -> None:
    body = backup()
    create(cluster, namespace, body)
    status = cluster.request("GET", path_of(namespace, body))["status"]
    ready = next(each for each in status["conditions"] if each["type"] == "Ready")
    # An operator beside us may already have looked, and found that there is no such bank.
    assert ready["status"] != "True"
    assert status["phase"] == "Pending"


FULL = BackupState(
    backup_id=BACKUP,
    site="paris-1",
    started_at=NOW,
    source=VolumeFacts(
        id=VolumeId(VOLUME),
        name="db",
        status="in-use",
        size_gib=20,
        description="d",
        volume_type="ssd",
        availability_zone="nova",
        bootable=True,
        encrypted=False,
        created_at=NOW,
        metadata={"a": "b"},
        image_metadata={"hw_firmware_type": "uefi"},
    ),
    snapshot_taken_at=NOW,
    size_bytes=20 << 30,
    content_hash="ab" * 64,
    intents=(StepIntent("CreateSnapshot", NOW),),
    transfer_attempt=2,
    failures=1,
    next_try_at=NOW,
    last_error=RecordedError("QuotaExceeded", "too much", NOW, retryable=True, request_id="req-1"),
    manifest_digest="sha256:" + "0" * 64,
    outcome=RunOutcome(Phase.COMPLETED, "Completed", "all is well", NOW, final=True),
    completed_at=NOW,
)
REPORT = RunReport(
    Phase.COMPLETED,
    (Condition("Ready", "True", "Completed", "all is well"),),
    TransferProgress(20 << 30, 20 << 30, 1 << 30, 1 << 20, 0, 2e8, 0.0),
    (TempResource("image", ImageId("1f6c"), "n"),),
)


def test_a_full_status_is_kept_to_the_last_field(cluster: Cluster, namespace: Namespace) -> None:
    """A field that the schema does not know is dropped by the API server, without a word."""
    body = backup()
    create(cluster, namespace, body)
    status = VolumeBackupStatus.of(FULL, REPORT, None, 1, NOW).dump()
    cluster.request("PATCH", path_of(namespace, body, "/status"), {"status": status})
    found = cluster.request("GET", path_of(namespace, body))["status"]
    assert found == status
    assert VolumeBackupStatus.remembered(found) == FULL

    warned = (RunWarning("VolumeTypeSubstituted", "another"),)
    shared = {each.name: getattr(FULL, each.name) for each in fields(RunState)}
    restored = RestoreState(
        **shared | {"transport": Transport.QCOW2},
        created_volume_id=VolumeId(OTHER_VOLUME),
        image_proven=ImageId("i-1"),
        resolved=ResolvedBackup(
            backup_id=BACKUP, bank_name="main", site="paris-1", snapshot_at=NOW, reason="NewestThatFits", message="of 3"
        ),
        placement=VolumePlacement(None, PlacementReason.DEFAULT, "nova", PlacementReason.SAME_NAME, warned),
        plan=DryRunPlan(20, 4096, FreeQuota(1, None), ChunkPresence(9, 9, 1, "p"), warned),
    )
    body = restore()
    create(cluster, namespace, body)
    status = VolumeRestoreStatus.of(restored, REPORT, None, 1, NOW).dump()
    cluster.request("PATCH", path_of(namespace, body, "/status"), {"status": status})
    found = cluster.request("GET", path_of(namespace, body))["status"]
    assert found == status
    assert VolumeRestoreStatus.remembered(found) == restored


def test_status_by_server_side_apply_replaces_the_default(cluster: Cluster, namespace: Namespace) -> None:
    """The default is nobody's, so the first apply meets no conflict; what is left out goes."""
    body = backup()
    create(cluster, namespace, body)
    words = ("apply", "--server-side", "--subresource=status", "--field-manager=test", "-f", "-")
    identity = {key: body[key] for key in ("apiVersion", "kind", "metadata")}
    for report, state in ((REPORT, replace(FULL, intents=())), (REPORT, BackupState(backup_id=BACKUP))):
        status = VolumeBackupStatus.of(state, report, None, 1, NOW).dump()
        namespace.run(*words, stdin=json.dumps({**identity, "status": status}))
        assert cluster.request("GET", path_of(namespace, body))["status"] == status


def test_the_operator_clears_a_field_that_someone_else_has_written(cluster, namespace, api):
    body = backup()
    create(cluster, namespace, body)
    edited = api.merge_patch(f"{path_of(namespace, body)}/status", {"status": {"transport": "Ceph"}})
    assert edited["status"]["transport"] == "Ceph"
    status = VolumeBackupStatus.of(BackupState(backup_id=BACKUP), REPORT, None, 1, NOW).dump()
    assert apply_status(api, edited, status)["status"] == status


def test_a_final_phase_never_changes(cluster: Cluster, namespace: Namespace) -> None:
    body = backup()
    create(cluster, namespace, body)
    path = path_of(namespace, body, "/status")
    for phase in ("Queued", "Failed", "Failed"):
        cluster.request("PATCH", path, {"status": {"phase": phase}})
    for status in ({"phase": "Pending"}, {"phase": None}):
        with pytest.raises(ApiError, match="are final"):
            cluster.request("PATCH", path, {"status": status})
    cluster.request("PATCH", path, {"status": {"phase": "Deleting"}})


def test_a_backup_id_never_changes(cluster: Cluster, namespace: Namespace) -> None:
    body = backup()
    create(cluster, namespace, body)
    path = path_of(namespace, body, "/status")
    cluster.request("PATCH", path, {"status": {"backupID": BACKUP}})
    with pytest.raises(ApiError, match="backupID cannot be changed"):
        cluster.request("PATCH", path, {"status": {"backupID": BACKUP[:-1] + "1"}})


def test_the_columns_show_how_it_goes(cluster: Cluster, namespace: Namespace) -> None:
    body = backup()
    create(cluster, namespace, body)
    moving = RunReport(
        Phase.TRANSFERRING,
        (Condition("Ready", "False", "InProgress", "copying"),),
        TransferProgress(100, 41, rate_bytes_per_second=212 * 2**20, eta_seconds=200),
    )
    state = BackupState(backup_id=BACKUP, source=FULL.source, snapshot_taken_at=NOW)
    status = VolumeBackupStatus.of(state, moving, None, 1, NOW).dump()
    cluster.request("PATCH", path_of(namespace, body, "/status"), {"status": status})
    said = namespace.run("get", "vbk", body["metadata"]["name"], "-o", "wide")
    heads, line = said.strip().splitlines()
    for head in ("PHASE", "REASON", "PROGRESS", "SIZE-GIB", "BANK", "SNAPSHOT-TIME", "BACKUP-ID", "MESSAGE"):
        assert head in heads
    for word in ("Transferring", "41 %  212 MiB/s  ETA 3m", "db", "20", "none", BACKUP, "copying"):
        assert word in line
    assert BACKUP not in namespace.run("get", "cinderbank")


# --- deploy/ ---------------------------------------------------------------------------------------


SAMPLES = sorted((ROOT / "deploy/samples").glob("*.yaml"))


@pytest.mark.parametrize("path", SAMPLES, ids=lambda p: p.name)
def test_a_sample_is_accepted(namespace: Namespace, path: Path) -> None:
    if path.name == "kustomization.yaml":
        namespace.run("apply", "--dry-run=server", "-k", str(path.parent))
    else:
        namespace.run("create", "--dry-run=server", "-f", str(path))


def test_the_comment_s_way_to_another_volume_works(namespace: Namespace) -> None:
    patch = {"metadata": {"name": "web"}, "spec": {"source": {"volumeID": OTHER_VOLUME}}}
    sample = str(ROOT / "deploy/samples/backup.yaml")
    words = ("patch", "--local", "-f", sample, "--type", "merge", "-o", "yaml")
    patched = namespace.run(*words, "-p", json.dumps(patch))
    assert yaml.safe_load(patched)["spec"]["source"] == {"volumeID": OTHER_VOLUME}
    namespace.run("create", "--dry-run=server", "-f", "-", stdin=patched)


def test_the_pod_meets_pod_security_restricted(cluster: Cluster) -> None:
    """The Deployment is taken in any case; only a Pod of it would be refused, and silently."""
    home = in_namespace(cluster, OPERATOR_NAMESPACE)
    deployment, jobs = home.get("deployment", OPERATOR_ACCOUNT), home.get("podtemplate", "cinderbank-job")
    assert deployment is not None and jobs is not None
    for spec in (jobs["template"]["spec"], deployment["spec"]["template"]["spec"]):
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "x"}, "spec": spec}
        cluster.request("POST", f"/api/v1/namespaces/{OPERATOR_NAMESPACE}/pods?dryRun=All", pod)
    pod["spec"] = {**pod["spec"], "hostNetwork": True}
    with pytest.raises(ApiError, match="violates PodSecurity"):
        cluster.request("POST", f"/api/v1/namespaces/{OPERATOR_NAMESPACE}/pods?dryRun=All", pod)


def test_a_file_by_kubectl_is_refused_in_our_words(namespace: Namespace) -> None:
    """What a person at a terminal reads."""
    with pytest.raises(Refused, match=rf"spec\.source: .*{ONE_SOURCE}"):
        namespace.run("create", "-f", "-", stdin=json.dumps(backup(source={"volumeName": "db"})))
