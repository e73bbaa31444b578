"""Rollbacks beside other controllers, with the real operator and commands."""

from contextlib import suppress

import pytest

from cinderbank.client.pvc.rollbacks import build_named_restore, with_replace_mode
from cinderbank.errors import Conflict, Forbidden, InvalidSpec
from cinderbank.kube.paths import kind_path, pvc_path
from cinderbank.text.mappings import deep_merge
from tests.simulation.scenarios import test_rollback_undo_and_reservation
from tests.simulation.scenarios.test_rollback_undo_and_reservation import REPLACE, UNDO
from tests.simulation.support.clock import MINUTE
from tests.simulation.support.control_plane import PODS, STATEFUL_SETS, is_deleting, name_of
from tests.simulation.support.messages import mentions

PVC = pvc_path("team", "data-db-0")
FINALIZER = "snapshot.storage.kubernetes.io/pvc-as-source-protection"
LARGER = {"spec": {"resources": {"requests": {"storage": "5Gi"}}}}
prepare = test_rollback_undo_and_reservation.prepare


def _says(shop, words, code=0):
    return " ".join(shop.runs(words, code).split())


def _is_refused(shop, *facts, words=REPLACE):
    before = list(shop.site.plane.history)
    assert mentions(shop.runs(words, 1), *facts)
    shop.site.run(MINUTE)
    assert shop.site.plane.history == before and not any(map(is_deleting, shop.kube.stored(pvc_path("team"))))


def _before_each_new_pvc(shop, act):
    create = shop.kube.create

    def creating(path, body):
        if path.startswith(pvc_path("team")):
            act(create, body, "dryRun" in path)
        return create(path, body)

    shop.kube.create = creating


def _template(shop):
    return shop.kube.get(f"{STATEFUL_SETS}/db")["spec"]["volumeClaimTemplates"][0]


def _add_finalizer(shop):
    if FINALIZER not in (has := shop.kube.get(PVC)["metadata"]["finalizers"]):
        shop.kube.merge_patch(PVC, {"metadata": {"finalizers": [*has, FINALIZER]}})


@pytest.mark.sweep
def test_a_controller_that_is_always_first_does_not_get_the_name(shop):
    own = {
        "labels": {"backup": "nightly", "topology.kubernetes.io/zone": "a"},
        "annotations": {"argocd.argoproj.io/sync-options": "Delete=false", "kapp.k14s.io/original": "{}"},
    }
    shop.kube.merge_patch(PVC, {"metadata": own, "spec": {"volumeAttributesClassName": "gold"}})
    manifest, tries = deep_merge(_template(shop), LARGER | {"metadata": {"name": "data-db-0"}}), []

    def sync(create, body, is_dry):
        with suppress(Forbidden, Conflict):
            tries.append(shop.kube.get(PVC))
            create(pvc_path("team"), manifest)

    _before_each_new_pvc(shop, sync)
    for words, data in ((REPLACE, "second"), (UNDO, "live")):
        said = _says(shop, words)
        assert mentions(said, "ready again", "pod/db-0") and "Kubernetes API" not in said
        assert ("may be a full backup" in said) == (words == REPLACE)
        shop.has(data)
        pvc = shop.kube.get(PVC)
        assert all(pairs.items() <= pvc["metadata"][part].items() for part, pairs in own.items())
        assert pvc["spec"]["volumeAttributesClassName"] == "gold"
    assert None in tries


def test_a_fitting_pvc_that_passes_a_failed_guard_is_no_error(shop):
    def sync(create, body, is_dry):
        if not is_dry and body["metadata"]["name"] == "data-db-0" and "volumeName" in body["spec"]:
            shop.kube.has_guard = False
            create(pvc_path("team"), deep_merge(_template(shop), {"metadata": {"name": "data-db-0"}}))

    _before_each_new_pvc(shop, sync)
    assert "already exists" not in _says(shop, REPLACE) and not shop.kube.has_guard
    shop.has("second")


def test_a_template_that_does_not_fit_is_refused_in_every_mode(shop):
    shop.kube.merge_patch(
        f"{STATEFUL_SETS}/db", {"spec": {"volumeClaimTemplates": [deep_merge(_template(shop), LARGER)]}}
    )
    for how in ("--statefulset db", "--pvc data-db-0", "-l app=db"):
        _is_refused(shop, "--size-gib 5", words=f"rollback {how} --yes")
    shop.runs(f"{REPLACE} --size-gib 5")
    _is_refused(shop, "--cascade=orphan", words=UNDO)


def test_a_foreign_finalizer_stops_the_plan_and_a_manifest(shop):
    _add_finalizer(shop)
    [*_, backup] = (each for each in shop.site.all("VolumeBackup") if "data-db-0" in str(each["status"]))
    spec = {
        "source": {"backupRef": {"name": name_of(backup)}},
        "cloudCredentialsRef": backup["spec"]["cloudCredentialsRef"],
    }
    spec = with_replace_mode(spec, "data-db-0", shop.kube.get(PVC)["spec"]["volumeName"])
    shop.kube.create(kind_path("VolumeRestore", "team"), build_named_restore("data-db-0", "manifest", spec))
    shop.site.run(MINUTE)
    [restore] = shop.restores()
    assert restore["status"]["outcome"]["reason"] == "SwapBlocked" and "volumeID" not in restore["status"]
    _is_refused(shop, FINALIZER)


@pytest.mark.sweep
def test_a_finalizer_that_appears_during_the_transfer_leaves_the_application_alone(shop):
    shop.site.on_reconciliation = lambda key: (
        any(it["status"].get("phase") == "Transferring" for it in shop.restores()) and _add_finalizer(shop)
    )
    _is_refused(shop, FINALIZER)
    assert shop.phases() == ["Failed"] * 2


def test_a_webhook_that_refuses_the_new_pvc_stops_the_plan(shop):
    def admit(create, body, is_dry):
        raise InvalidSpec('admission webhook "labels.example.org" denied the request: no cost-center', status_code=400)

    _before_each_new_pvc(shop, admit)
    _is_refused(shop, "no cost-center")


def test_a_webhook_that_protects_the_pod_stops_the_plan(shop):
    delete = shop.kube.delete

    def deleting(path, *more, **options):
        if path.startswith(PODS):
            raise Forbidden("the primary must not be deleted", status_code=403)
        delete(path, *more, **options)

    shop.kube.delete = deleting
    _is_refused(shop, "the primary must not be deleted")


def test_a_full_quota_is_enough_but_an_exceeded_one_is_not(shop):
    def admit(create, body, is_dry):
        if (used := len(shop.kube.stored(pvc_path("team")))) >= limit:
            key = "persistentvolumeclaims"
            raise Forbidden(f"exceeded quota: count, requested: {key}=1, used: {key}={used}, limited: {key}={limit}")

    _before_each_new_pvc(shop, admit)
    limit = len(shop.kube.stored(pvc_path("team"))) - 1
    _is_refused(shop, "quota count", "persistentvolumeclaims", str(limit))
    limit += 1
    path, key = "/api/v1/namespaces/team/resourcequotas/size", "fast.storageclass.storage.k8s.io/requests.storage"
    shop.kube.put(path, {"metadata": {"name": "size"}, "spec": {"hard": {key: "2G"}}, "status": {"used": {key: "2Gi"}}})
    _is_refused(shop, "quota size", "requests.storage")
    shop.kube.merge_patch(path, {"spec": {"hard": {key: "2048Mi"}}})
    shop.runs(REPLACE)
    shop.has("second")


@pytest.mark.sweep
def test_nothing_is_deleted_without_the_guard(shop):
    shop.kube.has_guard = False
    _is_refused(shop, "cinderbank-swap-guard")


@pytest.mark.sweep
def test_a_rollback_that_cannot_bind_is_reverted_by_cancel_and_by_time(shop):
    plane, bind = shop.site.plane, shop.site.plane._bind
    plane._bind = lambda path, pvc: pvc["spec"].get("volumeName", "").startswith("restored-") or bind(path, pvc)
    volumes = set(shop.site.cloud.volumes)
    shop.runs(f"{REPLACE} --timeout 4m", 75)
    assert "db-0" not in plane.mounted
    shop.runs(f"cancel {shop.names()[0]}")
    shop.site.run(3 * MINUTE)
    assert shop.phases() == ["Canceled", "Failed"] and "db-0" in plane.mounted
    assert "SwapReverted" in _says(shop, REPLACE, 1)
    shop.site.run(3 * MINUTE)
    shop.has("live")
    assert "db-0" in plane.mounted and set(shop.site.cloud.volumes) == volumes


@pytest.mark.sweep
def test_the_command_tells_that_a_pod_does_not_start_and_its_repetition_replaces_nothing(shop):
    plane, run = shop.site.plane, shop.site.plane._run
    plane._run = lambda path, pod: is_deleting(pod) and run(path, pod)
    assert mentions(_says(shop, f"{REPLACE} --timeout 5m", 75), "not ready", "pod/db-0 (Pending)")
    assert "not ready" in _says(shop, f"wait {shop.names()[0]} --timeout 5s", 75)
    plane._run, shop.kube.is_stirred = run, True
    assert mentions(_says(shop, REPLACE), "ready again", "pod/db-0") and shop.phases() == ["Completed"] * 2
