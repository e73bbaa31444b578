"""The mutations of the page with the real operator, on the fakes of tests/simulation: `python -m
tests.ui.mutation_scenarios`.

The scenes follow each other on one site. The last line has the result of each as JSON.
"""

import json
import random
import tempfile
import traceback
from pathlib import Path

import pytest

from tests.simulation.support.clock import MINUTE, ProcessClock

clock = ProcessClock(1)

from cinderbank.client.cluster import Cluster  # noqa: E402
from cinderbank.client.volumes.objects import to_cached_object  # noqa: E402
from cinderbank.errors import Forbidden, InvalidSpec, Unavailable  # noqa: E402
from cinderbank.facts import JobFailed  # noqa: E402
from cinderbank.kube.client import connect_as_user  # noqa: E402
from cinderbank.kube.paths import object_path  # noqa: E402
from cinderbank.text.mappings import deep_merge  # noqa: E402
from cinderbank.ui.lists import build_lists  # noqa: E402
from cinderbank.ui.mutations import Mutations  # noqa: E402
from tests.simulation.support.cached_functions import remember_results  # noqa: E402
from tests.simulation.support.cluster import copied  # noqa: E402
from tests.simulation.support.site import SimulatedSite  # noqa: E402
from tests.simulation.support.team import Team  # noqa: E402

KINDS = ("BackupBank", "VolumeBackup", "VolumeRestore", "BankCheck", "VolumeBackupPolicy", "RecoveryPoint")
SCENES = []


def scene(function):
    SCENES.append(function)
    return function


class Page:
    """The PVCs had the data `first` and `second` in two runs of their policy, and have `live` now."""

    def __init__(self, folder):
        self.site = SimulatedSite(clock, random.Random(1), folder)
        self.team, self.kube = Team(self.site, random.Random(1)), self.site.kube
        self.site.cloud.quotas[""]["volumes"] = 100
        self.lacks, self.loses_answer = None, False
        self._answer, self.kube.answer = self.kube.answer, self.answer
        self.mutations = Mutations(Cluster(*connect_as_user(None, None)), self.lists)
        for text in ("first", "second", "live"):
            for disk in self.team.of("db"):
                self.team.volume_of(disk).content = text
            if text != "live":
                self.change("VolumeBackupPolicy", "db", trigger=text, retention={"keepLast": 9})
                self.site.run(11 * MINUTE)

    def answer(self, verb, path, query, body):
        if path.endswith("/selfsubjectaccessreviews"):
            return json.dumps({"status": {"allowed": body["spec"]["resourceAttributes"]["verb"] != self.lacks}})
        answer = self._answer(verb, path, query, body)
        if verb != "GET" and self.loses_answer:
            self.loses_answer = False
            raise ConnectionResetError
        return answer

    def change(self, kind, name, **spec):
        self.kube.merge_patch(object_path(kind, "team", name), {"spec": spec})

    def lists(self):
        return build_lists(map(to_cached_object, copied(self.site.all(*KINDS))), clock.now().timestamp())

    def rows(self, name, /, **wanted):
        return [row for row in self.lists().rows[name] if (wanted | {"namespace": "team"}).items() <= row.items()]

    def specs(self):
        return {(it["kind"], it["metadata"]["name"]): it["spec"] for it in self.site.all(*KINDS[:-1])}

    def plan(self, mutation, **request):
        request |= {"deed": mutation, "namespace": "team"}
        return self.mutations.propose(self.mutations.offer(request)["values"] | request)

    def do(self, mutation, right, **request):
        """Takes the mutation through each guard. The answer to its first write is lost. Returns the plan and the result."""
        before, self.lacks = self.specs(), right
        whole = request | {"deed": mutation, "namespace": "team"}
        assert f"You may not {right} " in self.mutations.offer(whole)["refusal"]
        with pytest.raises(Forbidden):
            self.mutations.propose(whole)
        self.lacks = None
        plan = self.plan(mutation, **request)
        assert "problem" not in plan, plan
        with pytest.raises(InvalidSpec, match="show the plan first"):
            self.mutations.confirm(whole | {"plan": plan["plan"][::-1]})
        assert self.specs() == before
        self.loses_answer = True
        with pytest.raises(Unavailable):
            self.mutations.confirm(plan)
        result, writes = self.mutations.confirm(plan), len(self.kube.writes)
        assert (self.mutations.confirm(plan), len(self.kube.writes)) == (result, writes)
        self.new = sorted(self.specs().keys() - before.keys())
        return plan, result

    def contents(self):
        return [self.team.volume_of(each).content for each in self.team.of("db")]

    def fail_jobs(self, fails):
        for jobs in self.site.jobs.values():
            jobs.failure_of = lambda request: JobFailed("DataCorrupt", "no", False) if fails else None

    def backup_of_pvc(self, pvc, position):
        row = self.rows("backups", claim=f"team/{pvc}", policy="db")[position]
        return {each: row[each] for each in ("bank", "site", "backupID")}


@scene
def a_backup_has_the_hooks_of_its_policy(page):
    [volume] = page.rows("volumes", claim="team/wal")
    plan, result = page.do("backup", "create", volume=volume["volumeID"])
    assert plan["lines"]["Hooks that run"] and page.new == [("VolumeBackup", result["search"])]
    page.site.run(1)
    assert "has not finished" in page.plan("backup", volume=volume["volumeID"])["warnings"][0]
    page.site.run(3 * MINUTE)
    [row] = page.rows("backups", name=result["search"])
    assert (row["volumeID"], row["fault"], row["consistent"]) == (volume["volumeID"], "", True)


@scene
def a_backup_by_a_typed_name_has_the_hooks_too(page):
    name = page.team.volume_of(page.team.disks["wal"]).name
    assert "db" in page.plan("backup", volume=name)["lines"]["Hooks that run"]


@scene
def a_backup_is_canceled_and_retried(page):
    name = page.mutations.confirm(page.plan("backup", volume="files"))["search"]
    with pytest.raises(InvalidSpec, match="only a Failed or Canceled"):
        page.plan("retry", what="backup", name=name)
    page.do("cancel", "patch", what="backup", name=name)
    page.site.run(MINUTE)
    assert page.rows("activity", name=name, phase="Canceled")
    with pytest.raises(InvalidSpec, match="has finished"):
        page.plan("cancel", what="backup", name=name)
    again = page.do("retry", "create", what="backup", name=name)[1]["search"]
    assert page.new == [("VolumeBackup", again)]
    late = page.plan("cancel", what="backup", name=again)
    page.site.run(11 * MINUTE)
    with pytest.raises(InvalidSpec, match="has finished"):
        page.mutations.confirm(late)
    assert page.rows("backups", name=again, volume="files", fault="")


@scene
def a_deletion_takes_the_data_and_spares_what_has_changed(page):
    files, [row] = page.team.disks["files"], page.rows("backups", volume="files", bank="main")
    plan = page.plan("delete", what="backup", name=row["name"])
    assert "from the bank permanently" in plan["effect"] and "only usable backup" in plan["warnings"][0], plan
    page.change("VolumeBackup", row["name"], hold=True)
    with pytest.raises(InvalidSpec, match="is held"):
        page.mutations.confirm(plan)
    page.change("VolumeBackup", row["name"], hold=False)
    assert row["point"] and page.team.stored(files)
    page.do("delete", "patch", what="backup", name=row["name"])
    page.site.run(MINUTE)
    assert not page.team.stored(files) and not page.rows("backups", volume="files", bank="main")

    name = page.mutations.confirm(page.plan("backup", volume="files"))["search"]
    while_it_runs = page.plan("delete", what="backup", name=name)
    page.site.run(11 * MINUTE)
    with pytest.raises(InvalidSpec, match="has changed since this plan"):
        page.mutations.confirm(while_it_runs)

    page.kube.drop(object_path("VolumeBackup", "team", name))
    [row] = page.rows("backups", volume="files", bank="main", name="")
    page.do("delete", "create", what="point", name=row["point"])
    page.site.run(MINUTE)
    assert not page.team.stored(files) and not page.rows("backups", volume="files", bank="main")


@scene
def a_policy_protects_the_volume_of_that_name_and_no_other(page):
    cloud = page.site.cloud
    ids = [cloud.add_volume(cloud.new_id("volume"), name=name, size_gib=1).id for name in ("logs*", "logs-2")]
    page.mutations.confirm(page.plan("backup", volume=ids[0]))
    page.site.run(3 * MINUTE)
    for wrong, said in (
        ({"schedule": "every night"}, "schedule"),
        ({"timeZone": "Paris"}, "Paris"),
        ({"keepDaily": 0, "keepWeekly": 0, "keepMonthly": 0}, "all keep rules are 0"),
        ({"keepDaily": "many"}, "keepDaily"),
        ({"name": "Logs"}, "lower-case"),
        ({"name": "db"}, "has a policy 'db' already"),
    ):
        with pytest.raises(InvalidSpec, match=said):
            page.plan("protect", volume=ids[0], **wrong)
    rival = page.plan("protect", volume=ids[1], name="logs")
    plan, _ = page.do("protect", "create", volume=ids[0], timeZone="Europe/Paris", atOnce=True)
    assert plan["lines"]["Next runs"][:2] == ["now", "2027-01-05 02:00:00+01:00"], plan
    assert page.new == [("VolumeBackupPolicy", "logs")]
    with pytest.raises(InvalidSpec, match="already"):
        page.mutations.confirm(rival)
    page.site.run(5 * MINUTE)
    assert [(row["volumeID"], row["state"]) for row in page.rows("volumes", policy="logs")] == [(ids[0], "Protected")]
    assert page.rows("policies", name="logs", selected=1, covered=1)
    page.do("delete", "delete", what="policy", name="logs")
    assert not page.rows("policies", name="logs") and len(page.rows("backups", volumeID=ids[0], bank="main")) == 2


@scene
def a_policy_selects_by_no_name_that_means_another_volume(page):
    cloud = page.site.cloud
    twins = [cloud.add_volume(cloud.new_id("volume"), name="twin", size_gib=1).id for _ in range(2)]
    for each in twins:
        page.mutations.confirm(page.plan("backup", volume=each))
    assert page.site.command("backup", "--pvc=wal", "--wait", "--set=hooks=[]").code == 0
    of_pvc = page.team.volume_of(page.team.disks["wal"])
    for volume_id, selector in ((twins[0], {"volumeIDs": twins[:1]}), (of_pvc.id, {"volumeNames": [of_pvc.name]})):
        page.mutations.confirm(page.plan("protect", volume=volume_id, name="one"))
        assert page.specs()["VolumeBackupPolicy", "one"]["selector"] == selector
        page.kube.drop(object_path("VolumeBackupPolicy", "team", "one"))


@scene
def a_space_after_a_typed_name_is_dropped(page):
    page.mutations.confirm(page.plan("protect", volume="logs-2 ", name="typed"))
    assert page.specs()["VolumeBackupPolicy", "typed"]["selector"] == {"volumeNames": ["logs-2"]}
    page.kube.drop(object_path("VolumeBackupPolicy", "team", "typed"))


@scene
def a_drill_tests_one_backup_and_leaves_no_volume(page):
    backup, volumes = page.backup_of_pvc("wal", -1), set(page.site.cloud.volumes)
    plan, result = page.do("drill", "create", **backup)
    assert page.new == [("VolumeRestore", result["search"])] and plan["lines"]["Volume"] == "team/wal"
    assert "has not finished" in page.plan("drill", **backup)["warnings"][-1]
    page.site.run(10 * MINUTE)
    lists = page.lists()
    assert lists.proofs.of(lists.backup("team", *backup.values()))["drilled"] == "good"
    assert page.rows("volumes", claim="team/wal")[0]["lastDrill"]["result"] == "Passed"
    assert set(page.site.cloud.volumes) == volumes and page.contents() == ["live"] * 2


@scene
def pvcs_that_were_frozen_together_go_back_together(page):
    first = page.backup_of_pvc("data-db-0", -1)
    alone = page.plan("rollback", **first, others="")
    assert alone["lines"]["Pods that restart"] == "db-0" and "current data: wal" in alone["warnings"][-1], alone
    assert page.plan("rollback", **first, others="absent")["problem"]["reason"] == "NoBackupFits"
    plan, _ = page.do("rollback", "create", **first)
    assert plan["lines"]["Pods that restart"] == "db-0, wal-0" and len(page.new) == 2
    with pytest.raises(InvalidSpec, match="another restore is in progress"):
        page.mutations.confirm(alone)
    page.site.run(10 * MINUTE)
    assert page.contents() == ["first"] * 2 and page.site.plane.history.count("stop") == 2
    undone = page.site.command(*plan["lines"]["To undo"].split()[1:], "--yes")
    assert (undone.code, page.contents()) == (0, ["live"] * 2), undone.text


@scene
def a_failed_rollback_is_retried_as_a_whole(page):
    page.change("VolumeBackupPolicy", "db", suspend=True)  # a later scene needs a restored volume without a backup
    page.fail_jobs(True)
    page.mutations.confirm(page.plan("rollback", **page.backup_of_pvc("wal", -2)))
    page.site.run(10 * MINUTE)
    page.fail_jobs(False)
    assert page.contents() == ["live"] * 2
    failed = page.rows("activity", what="restore", phase="Failed")
    plan, _ = page.do("retry", "create", what="restore", name=failed[0]["name"])
    assert plan["lines"]["Pods that restart"] == "db-0, wal-0" and len(page.new) == 2
    page.site.run(10 * MINUTE)
    assert page.contents() == ["second"] * 2


@scene
def a_policy_is_suspended_run_and_resumed(page):
    page.do("suspend", "patch", name="nightly")
    assert page.rows("policies", name="nightly", suspended=True)
    with pytest.raises(InvalidSpec, match="already suspended"):
        page.plan("suspend", name="nightly")
    for runs in (1, 2):
        assert "stays suspended" in page.do("run", "patch", name="nightly")[0]["effect"]
        page.site.run(3 * MINUTE)
        assert len(page.rows("backups", policy="nightly", volume="files")) == runs
    assert len(page.do("resume", "patch", name="nightly")[0]["lines"]["Next runs"]) == 3
    assert page.rows("policies", name="nightly", suspended=False)


@scene
def an_edit_changes_only_its_fields_and_counts_the_deletions(page):
    for wrong, said in (
        ({}, "no changes"),
        ({"schedule": "nightly"}, "schedule"),
        ({"timeZone": "Paris"}, "Paris"),
        ({"keepLast": "-1"}, "keepLast"),
        ({"keepLast": "0", "keepDaily": ""}, "all keep rules are 0"),
        ({"rpo": "soon"}, "rpo"),
        ({"labels": "db"}, "LABEL=VALUE"),
        ({"labels": ""}, "select nothing"),
        ({"volumeIDs": "db"}, "volumeIDs"),
        ({"template": ""}, "request.form"),
    ):
        with pytest.raises(InvalidSpec, match=said):
            page.plan("edit", name="db", form=wrong)
    page.change("VolumeBackupPolicy", "nightly", selector={"volumeNames": ["a, b"]})
    form = page.mutations.offer({"deed": "edit", "namespace": "team", "name": "nightly"})["values"]["form"]
    assert form["volumeNames"] == '"a, b"'
    assert "About" not in str(page.plan("edit", name="nightly", form=form | {"keepLast": "1"})["warnings"])
    page.change("VolumeBackupPolicy", "nightly", suspend=True)  # so the triggers of the last scene are its schedule
    before, count = page.team.policy("nightly")["spec"], len(page.rows("backups", policy="nightly"))
    plan, _ = page.do("edit", "patch", name="nightly", form=form | {"keepLast": "1", "labels": "a=b"})
    assert f"About {count // 2} of the {count} backups" in plan["warnings"][-1], plan
    page.do("edit", "patch", name="nightly", form={"labels": "c=d", "schedule": "0 4 * * SUN", "rpo": ""})
    selector = {"persistentVolumeClaims": {"matchLabels": {"c": "d"}}}
    changes = {"retention": {"keepLast": 1}, "selector": selector, "schedule": "0 4 * * SUN", "rpo": None}
    assert page.team.policy("nightly")["spec"] == deep_merge(before, changes)
    page.site.run(MINUTE)
    assert len(page.rows("backups", policy="nightly")) == count // 2
    assert page.rows("policies", name="nightly", runs="on Sunday at 04:00")


@scene
def a_change_of_a_policy_respects_git_and_other_users(page):
    path, request = (
        object_path("VolumeBackupPolicy", "team", "web"),
        {"deed": "edit", "namespace": "team", "name": "web"},
    )
    opened, planned = page.mutations.offer(request)["values"], page.plan("edit", name="web", form={"keepLast": "7"})
    page.change("VolumeBackupPolicy", "web", retention={"keepLast": 30})
    with pytest.raises(InvalidSpec, match="after you opened this form"):
        page.mutations.propose(request | opened)
    with pytest.raises(InvalidSpec, match="changed by somebody else"):
        page.mutations.confirm(planned)
    assert page.team.policy("web")["spec"]["retention"]["keepLast"] == 30

    page.kube.merge_patch(path, {"metadata": {"labels": {"kustomize.toolkit.fluxcd.io/name": "apps"}}})
    planned = page.plan("suspend", name="web")
    assert "managed by Flux Kustomization apps" in planned["warnings"][0]
    assert not page.plan("run", name="web")["warnings"]
    page.site.run(MINUTE)  # a new status is no change
    page.mutations.confirm(planned)

    page.change("BackupBank", "main", accessMode="ReadOnly")
    with pytest.raises(InvalidSpec, match="read-only"):
        page.plan("run", name="web")
    page.change("BackupBank", "main", accessMode="ReadWrite")


@scene
def a_restored_volume_is_marked_before_and_after_its_first_backup(page):
    original, restored = page.team.disks["wal"].volume.id, page.team.volume_of(page.team.disks["wal"]).id
    assert page.rows("volumes", volumeID=original, origin="")
    assert page.rows("volumes", volumeID=restored, origin=f"restored from {original[:8]}")
    assert page.site.command("backup", "--pvc=wal", "--wait", "--set=hooks=[]").code == 0
    for name in ("volumes", "backups"):
        assert page.rows(name, volumeID=restored)[0]["origin"].endswith(f"Z from {original[:8]}")


@scene
def what_the_page_does_not_offer_is_refused(page):
    of_no_pvc = page.rows("backups", volume="logs*")[0]
    for mutation, request, said in (
        ("format", {}, "there are: backup, protect"),
        ("delete", {"what": "bank", "name": "main"}, "request.what"),
        ("delete", {"what": "backup", "name": "../secrets/bank"}, "request.name"),
        ("backup", {"volume": "files", "bank": "absent"}, "no BackupBank 'absent'"),
        ("backup", {}, "Enter the name or ID"),
        ("protect", {"volume": "  ", "name": "blank"}, "Enter the name or ID"),
        ("rollback", of_no_pvc, "is not a backup of a PVC"),
    ):
        with pytest.raises(InvalidSpec, match=said):
            page.plan(mutation, **request)


def result_of(function, page):
    try:
        function(page)
    except Exception, pytest.fail.Exception:
        return traceback.format_exc()
    return "ok"


remember_results()
with tempfile.TemporaryDirectory() as folder:
    prepared = Page(Path(folder))
    print(json.dumps({each.__name__: result_of(each, prepared) for each in SCENES}))
