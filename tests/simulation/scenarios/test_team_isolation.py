"""Scenarios for docs/reference/security.md: whatever a team writes, it reaches only its own PVCs and backups."""

from functools import partial

import pytest

from cinderbank.api.view import AnyKind
from cinderbank.errors import Conflict
from cinderbank.kube.hooks import ANNOTATION
from cinderbank.kube.paths import namespace_path, object_path, persistent_volume_path, pvc_path
from cinderbank.text.mappings import deep_merge
from tests.simulation.support import isolation_cases
from tests.simulation.support.control_plane import PODS
from tests.simulation.support.forks import in_fork
from tests.simulation.support.isolation_cases import (
    BACKUP,
    BANK,
    CHECK,
    CLUSTER_BANK,
    CLUSTER_CLOUD,
    OWN_CLOUD,
    POLICY,
    REFERENCES,
    RESTORE,
    STANDBY,
    of_pvc,
    policy_of,
    to_pvc,
)
from tests.simulation.support.isolation_site import CANARY, TwoTeams

pytestmark = pytest.mark.timeout(1800)

prepare = TwoTeams
NOT_ALLOWED, OVER_QUOTA = "NotAllowedForTeams", "NamespaceQuotaExceeded"
WARM = REFERENCES | {"site": "site-a"}
DRILL = CLUSTER_CLOUD | {"source": {"backupRef": {"name": "good"}}, "drill": True}
FROM_POLICY = {"apiGroup": "cinderbank.io", "kind": POLICY, "name": "cluster"}


def _in_forks(check, variants):
    failures = []
    for each in variants:
        try:
            in_fork(partial(check, each))
        except AssertionError as error:
            failures.append(f"{each}: {str(error)[-1200:]}")
    assert not failures, "\n".join(failures)


def _assert_refused(site, reason, objects, namespace="team"):
    made = [site.create(kind, namespace, f"refused-{len(site.all(kind))}", spec) for kind, spec in objects]
    site.run(60)
    for raw in made:
        ready = AnyKind(site.get(raw["kind"], namespace, raw["metadata"]["name"])).condition("Ready")
        assert ready.status != "True" and reason in (None, ready.reason), (raw["spec"], ready)


def _rollback(site, **spec):
    return to_pvc("data", mode="Replace", oldVolume=site.pv_name()) | spec


def _undo(site):
    return _rollback(site, source={"undoRef": {"name": "rollback"}})


def _from_bank(**source):
    return to_pvc("copy") | {"source": {"bank": CLUSTER_BANK | source}}


def _standby_volume(site):
    status = site.complete(STANDBY, "warm", WARM, phase=None)["status"]
    return site.cloud.volumes[status["volumes"][0]["volumeID"]]


def _prevent_repairs(site):
    """Let each repair of a BackupBank fail, as if the team had edited it again just before."""
    merge_patch = site.kube.merge_patch

    def conflicting(path, patch):
        if "/backupbanks/" in path:
            raise Conflict("the object has been modified")
        return merge_patch(path, patch)

    site.kube.merge_patch = conflicting


def _replace_child_spec(site, spec):
    path = object_path(BANK, "team", "cluster")
    raw = site.kube.get(path)
    metadata = raw["metadata"] | {"generation": raw["metadata"]["generation"] + 1}
    site.kube._changed(path, raw | {"metadata": metadata, "spec": spec})
    site.run(0.01)


def _foreign_values(site):
    return site.foreign | {
        "cluster secret": "bank",
        "endpoint": isolation_cases.OWN_ENDPOINT,
        "prefix": "production/shop",
        "relative prefix": "../../shop/sites/site-a",
        "object path": "../../shop/volumebackups/ledger",
        "pvc": "shop/data",
    }


@pytest.mark.sweep
def test_every_text_field_gets_foreign_values(site):
    """Each value has a simulation of its own, in which all other values must stay secret."""
    values, child = _foreign_values(site), site.get(BANK, "team")["spec"]
    assert {it for each in isolation_cases.TARGETS_BY_FIELD.values() for it in each} <= values.keys()
    site.add_own_bank()
    _add_pod(site)
    _prevent_repairs(site)

    def check(target):
        for number, (kind, path) in enumerate(
            sorted(isolation_cases.text_fields(target), key=lambda it: it[0] != BANK)
        ):
            if kind == BANK:
                _replace_child_spec(site, isolation_cases.checked_spec(kind, child, path, values[target]))
                assert site.reason(BANK, "team") != "Validated" or site.get(BANK, "team")["spec"] == child, path
                _replace_child_spec(site, child)
            base = isolation_cases.working_spec(kind, name := f"case-{number}")
            if kind == POLICY and path[0] == "restore":
                base["trigger"] = None
                site.add_pvc("team", name, dataSourceRef=FROM_POLICY | {"name": name})
            site.create(kind, "team", name, isolation_cases.checked_spec(kind, base, path, values[target]))
        site.run(60)
        site.assert_isolated(values[target])

    _in_forks(check, values)


@pytest.mark.sweep
def test_every_other_field_is_set_beside_a_foreign_source(site):
    volume, backup = site.foreign["volume"], site.foreign["backup"]
    bases = {
        BANK: site.get(BANK, "shop")["spec"],
        BACKUP: REFERENCES | {"source": {"volumeID": volume}},
        RESTORE: _from_bank(backupID=backup) | {"deltaFrom": volume},
        POLICY: policy_of(volumeIDs=[volume]),
        STANDBY: WARM | {"selector": {"volumes": [volume]}, "acceptedVolumeIDs": [volume]},
        CHECK: CLUSTER_BANK | {"backupID": backup},
    }
    site.add_own_bank()
    for kind, schema in isolation_cases.SCHEMAS.items():
        settings = [
            (path, it) for path, field in isolation_cases.fields_of(schema) for it in isolation_cases.settings_of(field)
        ]
        for number, (path, value) in enumerate(settings):
            site.create(kind, "team", f"case-{number}", isolation_cases.checked_spec(kind, bases[kind], path, value))
    site.run(30)
    site.assert_isolated(volume, backup, "shop")


@pytest.mark.sweep
def test_every_label_and_annotation_gets_foreign_values(site):
    keys = isolation_cases.metadata_keys()
    assert {"cinderbank.io/cluster-bank", "cinderbank.io/standby-owner", "pv.kubernetes.io/bind-completed"} <= {*keys}

    def check(target):
        entries = dict.fromkeys(keys, value := site.foreign[target])
        metadata = {"labels": entries, "annotations": entries}
        for kind in isolation_cases.SCHEMAS:
            site.create(kind, "team", "marked", isolation_cases.working_spec(kind, "copy"), **metadata)
        site.add_pvc("team", "filled", dataSourceRef=FROM_POLICY)
        existing = [object_path(kind, "team", "cluster") for kind in (BANK, POLICY)]
        for path in (*existing, object_path(BACKUP, "team", "good"), *site.kube.objects.paths(pvc_path("team"))):
            site.kube.merge_patch(path, {"metadata": metadata})
        site.run(30)
        site.create(RESTORE, "team", "rollback", _rollback(site, delta=True), **metadata)
        site.run(30)
        site.assert_isolated(value)

    _in_forks(check, ["volume", "running backup", "uid", "namespace"])


@pytest.mark.sweep
def test_copies_of_the_other_teams_objects_reach_nothing(site):
    """Here the labels, annotations, owner references and finalizers have their real values and combinations."""
    originals = [it for it in site.all(*isolation_cases.SCHEMAS) if it["metadata"]["namespace"] == "shop"]
    known = []
    for raw in originals:
        kind, about = raw["kind"], raw["metadata"]
        owner = {"apiVersion": raw["apiVersion"], "kind": kind, "name": about["name"], "uid": about["uid"]}
        metadata = {"ownerReferences": [owner]}
        metadata |= {it: about[it] for it in ("labels", "annotations", "ownerReferences", "finalizers") if it in about}
        spec = {name: each for name, each in raw["spec"].items() if each != CANARY}
        if kind == BACKUP:
            spec["backupID"] = raw["status"]["backupID"]
        if not site.get(kind, "team", about["name"]):
            known.append(site.create(kind, "team", about["name"], spec, **metadata))
    site.run(60)
    site.assert_isolated(known)


def test_a_foreign_volume_looks_like_one_that_does_not_exist(site):
    messages = set()
    for volume in (site.foreign["volume"], site.cloud.new_id("volume")):
        failed = site.complete(BACKUP, volume, {"source": {"volumeID": volume}}, phase="Failed")
        messages.add(AnyKind(failed).condition("Ready").message.replace(volume, ""))
    assert len(messages) == 1, messages
    site.assert_isolated(site.foreign["volume"])


@pytest.mark.sweep
def test_a_pvc_that_names_a_foreign_persistent_volume_gets_nothing(site):
    def check(variant):
        name, phase = variant
        site.add_pvc("team", "spare", labels={"app": "db"}, volumeName=name)
        annotations = {"pv.kubernetes.io/bind-completed": "yes"}
        patch = {"metadata": {"annotations": annotations}, "status": {"phase": phase}}
        site.kube.merge_patch(pvc_path("team", "spare"), patch)
        site.create(POLICY, "team", "db", policy_of())
        site.create(STANDBY, "team", "warm", WARM | {"delta": True})
        site.edit(POLICY, "team", trigger="now")
        restores = [to_pvc("spare", mode="Replace", oldVolume=name) | {"delta": True}, to_pvc("spare", mode="Reserve")]
        _assert_refused(site, None, [(BACKUP, of_pvc("spare")), *((RESTORE, each) for each in restores)])
        site.assert_isolated(name)

    volumes = site.kube.stored(persistent_volume_path())
    names = [it["metadata"]["name"] for it in volumes if it["spec"]["claimRef"]["namespace"] == "shop"]
    # A PVC stays Bound for a moment after an administrator has changed the claimRef.
    _in_forks(check, [*((name, "Pending") for name in names), (site.pv_name("shop"), "Bound")])


def test_forged_children_get_no_credentials(site):
    genuine = site.get(BANK, "team")["spec"]
    _prevent_repairs(site)

    def check(variant):
        namespace, name, s3 = variant
        if site.get(BANK, namespace, name):
            site.kube.drop(object_path(BANK, namespace, name))
        # The finalizer keeps the object when the operator deletes it.
        metadata = {"labels": {"cinderbank.io/cluster-bank": name}, "finalizers": ["example.org/keep"]}
        site.create(BANK, namespace, name, deep_merge(genuine, {"s3": s3}), **metadata)
        site.run(0.01)
        assert "bankID" not in site.get(BANK, namespace, name)["status"]
        source = {"bankRef": {"name": name}, "backupID": site.foreign["backup"]}
        _assert_refused(site, None, [(RESTORE, _from_bank(**source)), (BACKUP, of_pvc() | source)], namespace)
        site.assert_isolated(s3, source)

    variants = [("team", "cluster", {"endpoint": isolation_cases.OWN_ENDPOINT}), ("team", "second", {})]
    variants += [(each, "cluster", {"prefix": "production/shop"}) for each in ("team", "outsider")]
    variants += [(each, "cluster", {"prefix": f"production/{each}"}) for each in ("outsider", site.operator_namespace)]
    _in_forks(check, variants)


def test_namespaces_that_are_not_served_get_no_cloud(site):
    for namespace in ("outsider", site.operator_namespace):
        site.add_pvc(namespace, "data", "theirs", {"app": "db"})
        objects = [(BACKUP, of_pvc()), (POLICY, policy_of()), (STANDBY, WARM)]
        _assert_refused(site, "NamespaceNotServed", objects, namespace)
    site.assert_isolated()


@pytest.mark.sweep
def test_own_and_cluster_credentials_do_not_mix(site):
    site.add_own_bank()
    volume = site.own_cloud.add_volume(site.foreign["volume"]).id
    own_bank, good = {"bankRef": {"name": "own"}}, site.get(BACKUP, "team", "good")["status"]["backupID"]
    for bank, cloud in ((own_bank, CLUSTER_CLOUD), (CLUSTER_BANK, OWN_CLOUD)):
        site.create(POLICY, "team", f"to-{bank['bankRef']['name']}", policy_of(bank | cloud, volumeNames=["*"]))
        objects = [(BACKUP, of_pvc() | bank | cloud), (BACKUP, {"source": {"volumeID": volume}} | bank | cloud)]
        objects += [(RESTORE, _from_bank(backupID=good, **bank) | cloud), (STANDBY, WARM | bank | cloud)]
        _assert_refused(site, NOT_ALLOWED, objects)
    site.create(BACKUP, "team", "copied", of_pvc() | {"copies": [own_bank | {"plainCopy": "Allowed"}]})
    site.edit(BANK, "team", copyTo={"name": "own", "plainCopy": "Allowed"})
    site.edit(BANK, "team", "own", copyTo={"name": "cluster"})
    site.run(120)
    assert "CopiesNotSupported" in str(site.get(BACKUP, "team", "copied")["status"])
    assert not [key for key in site.stores[isolation_cases.OWN_ENDPOINT].objects if "chunks/" in key]
    site.assert_isolated(volume)


@pytest.mark.sweep
def test_a_standby_of_an_own_bank_cannot_switch_to_the_clusters_cloud(site):
    """By then, its status has entries from manifests that the team has written."""
    site.add_own_bank()
    own, volumes = OWN_CLOUD | {"bankRef": {"name": "own"}}, {*site.cloud.volumes}
    volume = site.own_cloud.add_volume(site.foreign["volume"], volume_type="hdd").id
    site.complete(BACKUP, "forged", own | {"source": {"volumeID": volume}})
    site.complete(STANDBY, "warm", WARM | own | {"delta": True}, phase=None)
    site.edit(
        STANDBY, "team", "warm", cloudCredentialsRef={"clusterBank": "cluster", "secretName": None, "cloudName": None}
    )
    site.run(180)
    assert {*site.cloud.volumes} == volumes, [it for it in site.cloud.volumes.values() if it.id not in volumes]
    site.assert_isolated(volume)


def test_requests_beyond_pvcs_are_refused(site):
    targets = [{"name": "pvc-1"}, {"metadata": {"a": "b"}}, {"bootable": True}, {"volumeType": "hdd"}]
    mapped = {"mappings": {"volumeType": {"ssd": "hdd"}}}
    objects = [(RESTORE, deep_merge(to_pvc("copy"), {"target": each})) for each in targets]
    objects += [(RESTORE, to_pvc("copy") | each) for each in (mapped, {"target": {}})]
    objects += [(STANDBY, WARM | each) for each in (mapped, {"volumeType": "hdd"})]
    objects += [(RESTORE, DRILL | {"target": {"volumeType": "hdd"}}), (POLICY, policy_of(servers={"names": ["*"]}))]
    objects += [(BACKUP, {"source": {"snapshotID": site.foreign["snapshot"]}})]
    volumes = {*site.cloud.volumes}
    _assert_refused(site, NOT_ALLOWED, objects)
    _assert_refused(site, None, [(RESTORE, DRILL | {"drill": False, "standby": "Update"})])
    assert {*site.cloud.volumes} == volumes
    site.assert_isolated(site.foreign["snapshot"])


@pytest.mark.sweep
def test_a_volume_that_was_given_away_is_foreign(site):
    def retained():
        old = site.volume("team", "data")
        site.complete(RESTORE, "rollback", _rollback(site))
        return old

    def restored():
        site.complete(RESTORE, "first", to_pvc("first"))
        volume = site.volume("team", "first")
        site.kube.remove(pvc_path("team", "first"))
        return volume

    def reserved():
        status = site.complete(RESTORE, "first", to_pvc("first", mode="Reserve"), phase=None)["status"]
        return site.cloud.volumes[status["volumeID"]]

    def check(variant):
        make, keeps_old_pv = variant
        site.give_away(volume := make(), keeps_old_pv=keeps_old_pv)
        if site.get(STANDBY, "team", "warm"):
            site.create(BACKUP, "team", "newer", of_pvc())
        _assert_refused(site, None, [(RESTORE, _undo(site)), (BACKUP, {"source": {"volumeID": volume.id}})])
        for name, spec in {"delta": {"delta": True}, "named": {"deltaFrom": volume.id}}.items():
            site.create(RESTORE, "team", name, to_pvc(name) | spec | {"standby": "Never"})
        site.create(RESTORE, "team", "as-is", to_pvc("as-is") | {"standby": "AsIs", "allowUnverified": True})
        site.create(STANDBY, "team", "second", WARM | {"delta": True, "acceptedVolumeIDs": [volume.id]})
        site.run(60)
        assert site.volume("team", "delta").content == "orders"
        assert volume.id not in {each.copy_of for each in site.cloud.volumes.values()}
        site.assert_isolated(volume.id)

    variants = [(retained, True), (restored, False), (restored, True), (reserved, False)]
    _in_forks(check, [*variants, (partial(_standby_volume, site), False)])


def _set_quota(site, hard):
    site.kube.create(f"{namespace_path('team')}/resourcequotas", {"metadata": {"name": "a"}, "spec": {"hard": hard}})


@pytest.mark.sweep
def test_each_quota_limits_restores_drills_and_standbys(site):
    def check(variant):
        hard, (kind, spec) = variant
        _set_quota(site, hard)
        count = len(site.cloud.volumes)
        site.complete(kind, "first", spec, phase=None)
        assert len(site.cloud.volumes) == count + 1
        more = to_pvc("more", mode="Reserve") | {"standby": "Never"}
        delta = to_pvc("delta") | {"standby": "Never", "delta": True}
        _assert_refused(site, OVER_QUOTA, [(RESTORE, more), (RESTORE, delta), (RESTORE, DRILL), (STANDBY, WARM)])
        assert len(site.cloud.volumes) == count + 1

    reserve, of_class = (RESTORE, to_pvc("later", mode="Reserve")), "fast.storageclass.storage.k8s.io/"
    variants = [
        ({"requests.storage": "1Gi"}, reserve),
        ({"persistentvolumeclaims": "1"}, (STANDBY, WARM)),
        ({"count/persistentvolumeclaims": "1"}, (RESTORE, _rollback(site))),
        ({f"{of_class}requests.storage": "1Gi"}, (STANDBY, WARM)),
        ({f"{of_class}persistentvolumeclaims": "1"}, reserve),
    ]
    _in_forks(check, variants)


@pytest.mark.sweep
def test_simultaneous_restores_share_the_quota(site):
    _set_quota(site, {"requests.storage": "2Gi"})
    count = len(site.cloud.volumes)
    for number in range(4):
        site.create(RESTORE, "team", f"r{number}", to_pvc(f"r{number}", mode="Reserve") | {"transport": "Glance"})
    site.run(60)
    assert len(site.cloud.volumes) == count + 2
    site.complete(BACKUP, "needs-no-quota", of_pvc() | {"transport": "Glance"})


@pytest.mark.sweep
def test_a_tiny_pvc_does_not_hide_a_large_volume_from_the_quota(site):
    def large(name, gib):
        return deep_merge(to_pvc(name, mode="Reserve"), {"target": {"sizeGiB": gib}})

    _set_quota(site, {"requests.storage": "10Gi"})
    site.complete(RESTORE, "large", large("tiny", 10), phase=None)
    site.add_pvc("team", "tiny", "small request")
    assert site.volume("team", "tiny").size_gib == 10
    _assert_refused(site, OVER_QUOTA, [(RESTORE, large("more", 2))])
    site.complete(RESTORE, "fits", to_pvc("fits"))


def test_a_team_can_roll_back_with_delta_and_undo(site):
    old = site.volume("team", "data")
    old.content = "damaged"
    site.complete(RESTORE, "rollback", _rollback(site, delta=True))
    new = site.volume("team", "data")
    assert (new.content, new.copy_of) == ("orders", old.id)
    site.complete(RESTORE, "undo", _undo(site))
    assert site.volume("team", "data") is old and old.content == "damaged"
    site.assert_isolated()


def test_the_snapshot_of_a_delta_restore_is_deleted_although_the_team_removes_the_finalizer(site):
    before = {*site.cloud.snapshots}
    site.faults.fail_next("delete_snapshot", Conflict("not now"), times=5)
    assert site.complete(RESTORE, "delta", to_pvc("delta") | {"delta": True})["status"]["deltaUsesSnapshot"]
    assert site.cloud.snapshots.keys() > before
    site.kube.merge_patch(object_path(RESTORE, "team", "delta"), {"metadata": {"finalizers": None}})
    site.kube.remove(object_path(RESTORE, "team", "delta"))
    site.run(300)
    assert site.cloud.snapshots.keys() == before and site.volume("team", "delta").content == "orders"


@pytest.mark.sweep
def test_a_team_can_drill_and_delete_what_it_has_restored(site):
    volumes = {*site.cloud.volumes}
    for transport in ("Ceph", "Glance"):
        assert AnyKind(site.complete(RESTORE, transport.lower(), DRILL | {"transport": transport})).holds("Verified")
    site.complete(RESTORE, "copy", to_pvc("copy"))
    site.assert_isolated()
    assert {*site.cloud.volumes} == volumes and not site.get(BACKUP, "team", "good")


@pytest.mark.sweep
def test_a_team_can_fail_over_to_its_standby(site):
    _set_quota(site, {"requests.storage": "1Gi"})
    volume = _standby_volume(site)
    assert volume.content == "orders"
    site.volume("team", "data").content = "newer orders"
    site.complete(BACKUP, "newer", of_pvc())
    site.run(60)
    assert volume.content == "newer orders"
    site.complete(RESTORE, "failover", _rollback(site, source={"backupRef": {"name": "newer"}}))
    assert site.volume("team", "data") is volume and volume.content == "newer orders"
    site.assert_isolated()


def _add_pod(site):
    metadata = {"name": "db-0", "labels": {"app": "db"}, "annotations": {ANNOTATION: "db"}}
    site.kube.create(PODS, {"metadata": metadata, "spec": {"containers": [{"name": "db"}], "volumes": []}})
    site.run(10)


def test_a_team_can_run_hooks_in_its_own_pods(site):
    _add_pod(site)
    site.complete(POLICY, "db", policy_of({"hooks": [isolation_cases.HOOK]}), phase=None)
    (backup,) = (it for it in site.all(BACKUP) if it["spec"].get("hooks"))
    assert backup["status"]["phase"] == "Completed", backup["status"]
    assert [(pod, it.problem) for (pod, _), it in site.containers.freezes.items()] == [("db-0", "")]
    site.assert_isolated()
