"""An application moves to site B and back by the commands of the manual. On real nodes."""

import json
import os
import re
from pathlib import Path

import pytest

from tests.e2e.test_rebuild import TABLE, serving, write
from tests.fixtures import runbook
from tests.fixtures.docs import bank_variables, blocks, cli_program, shell
from tests.fixtures.namespace import Object, condition
from tests.fixtures.person import Person
from tests.fixtures.shop import Shop
from tests.fixtures.site import RealSites

pytestmark = [pytest.mark.timeout(3600), pytest.mark.alone, pytest.mark.pods, pytest.mark.usefixtures("shared_nodes")]
STOP_TARGET, CREATE_STANDBY, PLAN, STOP_SOURCE, MOVE, START_TARGET, REVERSE_STANDBY = blocks("docs/failback.md")
[LIST_RETAINED] = blocks("docs/reference/move.md")


def move_variables(to: str) -> dict[str, str]:
    """The variables of docs/failback.md, except the namespace, for a move to site "a" or "b"."""
    source = "b" if to == "a" else "a"
    sites = {"FROM": source, "TO": to, "FROM_SITE": f"site-{source}", "TO_SITE": f"site-{to}"}
    return sites | {"REPLICAS": "1"}


def forced_move(refusal: str, namespace: str, pvcs: list[str]) -> str:
    """The manual's `move` with the options that a refusal has printed, which must name exactly these PVCs."""
    assert "TargetMayBeNewer" in refusal and "No later backup shows another change" in " ".join(refusal.split())
    options = re.findall(r"--force-pvc=\S+", refusal)
    assert sorted(options) == [f"--force-pvc={namespace}/{each}" for each in sorted(pvcs)]
    return " ".join([MOVE.strip(), *options])


def restore_statuses(shop: Shop) -> dict[str, Object]:
    """For each PVC, the status of the VolumeRestore that created its present volume."""
    statuses = (each.get("status", {}) for each in shop.home.items("vrs"))
    by_volume = {each.get("volumeID"): each for each in statuses}
    return {pvc: by_volume[volume_id] for pvc, volume_id in shop.volumes().items()}


def kubeconfig_of(**people: Person) -> str:
    """A kubeconfig with a context for each keyword. The last one is the current context."""
    merged = {"apiVersion": "v1", "kind": "Config", "clusters": [], "users": [], "contexts": []}
    for name, person in people.items():
        own = json.loads(person.kubeconfig.read_text())
        for part in ("clusters", "users"):
            merged[part].append(own[part][0] | {"name": name})
        merged["contexts"].append({"name": name, "context": {"cluster": name, "user": name}})
        merged["current-context"] = name
    return json.dumps(merged)


def test_a_gets_the_last_rows_of_b_and_is_protected_again(stage: RealSites, tmp_path: Path) -> None:
    a, b, name = stage.site("a"), stage.site("b"), f"failback-{os.urandom(3).hex()}"
    with serving(a, name) as running_a, serving(b, name):
        first, second = (Shop(site, site.namespace(name)) for site in (a, b))
        at_a, at_b = Person(a, first.home, tmp_path / "a"), Person(b, second.home, tmp_path / "b")
        second.home.delete("bank", "main")
        program, kubeconfig = cli_program(tmp_path), tmp_path / "kubeconfig"
        kubeconfig.write_text(kubeconfig_of(a=at_a, b=at_b))
        variables = bank_variables(b, name) | move_variables(to="a")
        variables |= {"KUBECONFIG": str(kubeconfig), "SITE_B": "site-b", "NAMESPACE": name}

        def follow(block: str, code: int = 0) -> str:
            said = shell(f"exec 2>&1\n{block}", at_b.folder, first.home.kubectl, program, code=code, **variables)
            print(block, said)
            return said

        first.helm("install")
        first.wait_until_up()
        first.databases[0].sql(TABLE)
        write(first, 1)
        first.start_run("before the loss")
        first.wait_until_protected()
        write(first, 2)
        old_volumes = first.volumes()
        running_a.operator.kill_and_wait_for_its_children()

        at_b.inits("--bank=lost", "--read-only", "--site=recovery")
        at_b.runs("restore", "--all-pvcs", "--site=site-a", "--yes", "--wait")
        second.helm("install")
        second.wait_until_up()
        write(second, 3)
        follow(runbook.CREATE_WRITABLE_BANKS)
        second.wait_until_protected()

        first.start_run("missed during the outage")
        running_a.operator.start()
        first.wait_until_protected()
        rollback = ("rollback", "-l", "app=shop", "--dry-run")
        refusal = at_a.runs(*rollback, code=1)
        assert "at site-b has changed" in refusal and "--site site-a or --site site-b" in refusal

        follow(STOP_TARGET)
        refusal = follow(PLAN, code=1)  # A has backed up row 2, which B lacks
        assert "deployment/web" in refusal and "statefulset/db" in refusal
        write(second, 4)
        first.expect_run()
        follow(STOP_SOURCE)
        follow(forced_move(refusal, name, first.pvcs))
        follow(START_TARGET)
        # These operators have only Glance, so there is no standby, and the move cannot use clones.
        for status in restore_statuses(first).values():
            [warning] = (each for each in status["placement"]["warnings"] if each["reason"] == "DeltaNotUsed")
            assert "Glance" in warning["message"] and not status.get("deltaFrom")
        first.wait_until_up()
        assert first.databases[0].rows() == [1, 3, 4]
        assert first.in_web("cat /data/numbers").split() == ["1", "3", "4"]
        first.wait_until_protected()
        assert not condition(first.home.get("vbp", "shop"), "Suspended")
        assert condition(second.home.get("vbp", "shop"), "Suspended")["status"] == "True"
        assert {line.split()[-1] for line in follow(LIST_RETAINED).splitlines()} == {*old_volumes.values()}
        assert {a.cloud.volume(each).status for each in old_volumes.values()} == {"available"}
        made = {it["status"]["backupID"]: it["status"]["source"]["volumeID"] for it in first.home.items("vbk")}
        plan = json.loads(at_a.runs(*rollback, "-o", "json"))["plan"]
        assert {row["claim"]: made[row["backupID"]] for row in plan} == first.volumes()
