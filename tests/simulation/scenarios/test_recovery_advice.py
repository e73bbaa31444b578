"""Scenarios of what the commands around a cluster's recovery report and advise."""

import pytest

from cinderbank.errors import Forbidden
from cinderbank.kube.paths import namespace_path, persistent_volume_path, pvc_path
from tests.simulation.scenarios import test_recovery_of_all_namespaces
from tests.simulation.scenarios.test_recovery_of_all_namespaces import PARENT
from tests.simulation.support.clock import MINUTE
from tests.simulation.support.control_plane import CLASSES, DRIVER

prepare = test_recovery_of_all_namespaces.prepare


def _says(site, line, code):
    done = site.command(*line.split())
    assert done.code == code, done.text
    return done.text


@pytest.mark.sweep
def test_slow_restores_are_not_reported_as_unseen(site):
    site.fail_over()
    create = site.kube.create

    def create_slowly(path, body):
        created = create(path, body)
        if body.get("kind") == "VolumeRestore" and not body["spec"].get("dryRun"):
            site.run(MINUTE)
        return created

    site.kube.create = create_slowly
    assert "NotSeen" not in site.restore("--yes", "--wait").text


def test_a_refused_namespace_is_not_blamed_on_openstack(site):
    site.fail_over()
    create = site.kube.create

    def admit(path, body):
        if body.get("kind") == "Namespace":
            code = 403 if body["metadata"]["name"] == "team" else 400
            raise Forbidden("admission webhook owners denied the request", status_code=code)
        return create(path, body)

    site.kube.create = admit
    text = " ".join(site.restore("--yes", code=1).text.split())
    assert text.count("create it yourself") == 2 and "member" not in text, text


def test_a_terminating_namespace_needs_no_init(site):
    site.kube.put(namespace_path("old"), {"metadata": {"name": "old", "deletionTimestamp": "2027-01-04T12:00:00Z"}})
    text = _says(site, "restore --all-pvcs -n old --yes", 66)
    assert "Terminating" in text and "init" not in text, text


@pytest.mark.sweep
def test_an_outdated_pvc_is_moved_back(site):
    original = site.plane.volume_of("data", "shop")["spec"]["csi"]["volumeHandle"]
    site.fail_over()
    site.restore("--yes", "--wait")
    site.sync()
    site.back_up_all()
    site.fail_over(bank={"site": "site-c"})
    site.add_pvc("team", "data", "empty")
    site.add_pvc("shop", "data", "prices")
    name = site.plane.volume_of("data", "shop")["metadata"]["name"]
    site.kube.merge_patch(persistent_volume_path(name), {"spec": {"csi": {"volumeHandle": original}}})
    problems = {it["name"]: it for it in site.plan("--site=site-b", code=1)["problems"]}
    assert "cinderbank move" in problems["shop/data"]["action"] and "empty" not in str(problems["shop/data"]), problems
    assert "cinderbank move" not in problems["team/data"]["action"] and "empty" in problems["team/data"]["meaning"]


def test_missing_chunks_are_shown_before_the_confirmation(site):
    store = site.stores["backups"]
    store.delete_many([it for it in store.objects if "/shop/" in it and "/chunks/" in it])
    site.fail_over()
    site.restore(code=1, says=["chunks are missing", "cannot be queried from here", "Nothing was restored"])


@pytest.mark.sweep
def test_unbound_pvcs_do_not_spoil_a_manual_run(site):
    site.kube.create(
        CLASSES, {"metadata": {"name": "late"}, "provisioner": DRIVER, "volumeBindingMode": "WaitForFirstConsumer"}
    )
    site.add_pvc("team", "waiting", labels={"app": "new"}, storageClassName="late")
    site.volume("team", "data").content = "last orders"
    assert "waiting" in _says(site, "backup -l app=new -n team", 65)
    for name in ("data", "logs"):
        site.kube.merge_patch(pvc_path("team", name), {"metadata": {"labels": {"app": "new"}}})
    assert "waiting is not backed up" in _says(site, "backup -l app=new -n team --timeout=10m", 0)
    site.add_pvc("team", "lost", labels={"app": "new"}, volumeName="gone")
    assert "ClaimNotBound" in _says(site, "backup -l app=new -n team --timeout=10m", 1)
    site.fail_over()
    site.restore("--yes", "--wait", "--same-run")
    site.sync({("team", "data"): "last orders"})


def test_a_selector_that_matches_nothing_is_a_problem(site):
    assert "NothingSelected" not in _says(site, "get -A --problems", 0)
    site.edit(PARENT, "", namespaceSelector={"matchLabels": {"backup": "typo"}})
    site.run(2 * MINUTE)
    assert "NothingSelected" in _says(site, "get -A --problems", 0)
    assert "namespaceSelector" in _says(site, "describe cbank/cluster", 0)
