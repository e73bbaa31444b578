"""Runs `cinderbank ui` against a real API server, without a browser."""

import os

from cinderbank.kube.paths import kind_path
from tests.fixtures.cloud import until
from tests.fixtures.site import RealSite
from tests.ui import samples
from tests.ui.command import command, store, user


def test_it_follows_the_cluster_with_the_permissions_of_the_user(site: RealSite) -> None:
    namespace = site.namespace(f"ui-{os.urandom(4).hex()}")
    namespace.create()
    first = store(site.cluster, namespace.name, samples.point("first", 2))
    with (
        command(kubeconfig := user(site.cluster, namespace.name, "cinderbank-view")) as reader,
        command(kubeconfig, "-n", "default") as stranger,
    ):

        def rows() -> list[dict[str, str]]:
            return reader.call("view", lists=["backups"])["lists"]["backups"]["rows"]

        until(lambda: [row["volume"] for row in rows()] == ["first"], 120, "the list")
        store(site.cluster, namespace.name, samples.point("second", 1))
        site.cluster.request("DELETE", first)
        until(lambda: [row["volume"] for row in rows()] == ["second"], 120, "the changes")

        assert "You may not create volumerestores" in reader.call("prepare", **rows()[0])["refusal"]
        assert "drill" in reader.call("permissions", namespace=namespace.name)["refusals"]
        assert "403" in reader.call("plan", backup=rows()[0], credentials="openstack")["error"]
        assert "show the plan first" in reader.call("start", restore="second")["error"]
        assert "request.lists" in reader.call("view", lists=["secrets"])["error"]

        until(lambda: not stranger.call("view", lists=[])["loading"], 120, "the refusals")
        refused = stranger.call("view", lists=[])
        assert not refused["complete"]
        assert "in namespace default" in refused["forbidden"][0]
    namespace.delete("namespace", namespace.name)


def test_each_mutation_needs_the_session_the_permissions_and_a_plan_and_happens_once(site: RealSite) -> None:
    """The plan of a rollback needs an operator: tests/ui/mutation_scenarios.py and tests/e2e/test_ui.py have the rest of it."""
    namespace = site.namespace(f"ui-{os.urandom(4).hex()}")
    namespace.create()
    good, failed, running = samples.made("db", 9), samples.backup("db", 2, fault="VolumeBusy"), samples.running("db", 5)
    for each in (samples.bank(), good, failed, running):
        store(site.cluster, namespace.name, each)
    volume = {"volume": samples.volume_id("db"), "bank": "main", "credentials": "openstack"}
    mutations = {
        "backup": volume,
        "protect": volume,
        "drill": {"bank": "main", "site": "paris", "backupID": good["status"]["backupID"]},
        "retry": {"what": "backup", "name": failed["metadata"]["name"]},
        "cancel": {"what": "backup", "name": running["metadata"]["name"]},
        "delete": {"what": "backup", "name": good["metadata"]["name"]},
        "rollback": {"bank": "main", "site": "paris", "backupID": good["status"]["backupID"]},
    }

    def versions() -> dict[str, str]:
        paths = (kind_path(kind, namespace.name) for kind in ("VolumeBackup", "VolumeBackupPolicy", "VolumeRestore"))
        found = (each["metadata"] for path in paths for each in site.cluster.request("GET", path)["items"])
        return {each["name"]: each["resourceVersion"] for each in found}

    with (
        command(user(site.cluster, namespace.name, "cinderbank-view")) as reader,
        command(user(site.cluster, namespace.name, "cinderbank-view", "cinderbank-edit")) as editor,
    ):
        until(lambda: editor.call("view", lists=[])["complete"], 120, "the lists")
        for mutation, fields in mutations.items():
            request, before = {"deed": mutation, "namespace": namespace.name, **fields}, versions()
            assert "You may not" in reader.call("offer", **request)["refusal"]
            assert "You may not" in reader.call("propose", **request)["error"]
            assert "You may not" in editor.call("propose", **request | {"namespace": "default"})["error"]
            if mutation == "rollback":
                continue
            plan = {"plan": editor.call("propose", **request)["plan"]}
            for action in ("offer", "propose", "confirm"):
                assert editor.send(action, request | plan, Authorization="")[0] == 401
                assert editor.send(action, request | plan, Origin="http://other.example")[0] == 403
            assert "request.plan" in editor.call("confirm", **request)["error"]
            assert "show the plan first" in reader.call("confirm", **plan)["error"]
            assert versions() == before
            result, after = editor.call("confirm", **plan), versions()
            assert "done" in result and len(after.items() - before.items()) == 1, (mutation, result)
            assert (editor.call("confirm", **plan), versions()) == (result, after)
    deleted = namespace.get("vbk", good["metadata"]["name"])
    assert deleted["spec"]["deletionPolicy"] == "Delete" and "deletionTimestamp" in deleted["metadata"]
    assert namespace.get("vbk", running["metadata"]["name"])["spec"]["cancel"] is True
    assert namespace.get("vbp", "db")["spec"]["selector"] == {"volumeNames": ["db"]}
    namespace.patch("vbk", good["metadata"]["name"], {"metadata": {"finalizers": None}})
    namespace.delete("namespace", namespace.name)
