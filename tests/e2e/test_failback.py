"""An application moves to site B and back by the commands of the manual. On real nodes."""

from __future__ import annotations

import json
import os
from pathlib import Path

import pytest

from tests.e2e.test_rebuild import TABLE, serving, write
from tests.stage.docs import bank_variables, blocks, cli_program, shell
from tests.stage.person import Person
from tests.stage.shop import Shop
from tests.stage.site import Stage

pytestmark = [pytest.mark.timeout(3600), pytest.mark.alone, pytest.mark.pods, pytest.mark.usefixtures("shared_nodes")]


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


def test_a_gets_the_last_rows_of_b_and_is_protected_again(stage: Stage, tmp_path: Path) -> None:
    a, b, name = stage.site("a"), stage.site("b"), f"failback-{os.urandom(3).hex()}"
    with serving(a, name) as running_a, serving(b, name):
        first, second = (Shop(site, site.namespace(name)) for site in (a, b))
        at_a, at_b = Person(a, first.home, tmp_path / "a"), Person(b, second.home, tmp_path / "b")
        second.home.delete("bank", "main")
        program, kubeconfig = cli_program(tmp_path), tmp_path / "kubeconfig"
        kubeconfig.write_text(kubeconfig_of(a=at_a, b=at_b))
        variables = bank_variables(b, name) | {
            "KUBECONFIG": str(kubeconfig), "A": "a", "B": "b", "SITE_B": "site-b", "NAMESPACE": name,
            "LABELS": "app=shop", "WORKLOADS": "statefulset/db deployment/web", "REPLICAS": "1",
            "POLICY_A": "shop", "POLICY_B": "shop",
        }  # fmt: skip

        def follow(block: str) -> str:
            said = shell(f"exec 2>&1\n{block}", at_b.folder, first.home.kubectl, program, **variables)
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
        at_b.runs("restore", "--all", "--claims", "--site=site-a", "--yes", "--wait")
        second.helm("install")
        second.wait_until_up()
        write(second, 3)
        [protect] = [each for each in blocks("docs/disaster-recovery.md") if "--failover-from" in each]
        follow(protect)
        second.wait_until_protected()

        first.start_run("missed during the outage")
        running_a.operator.start()
        first.wait_until_protected()
        rollback = ("restore", "-l", "app=shop", "--replace", "--dry-run")
        refusal = at_a.runs(*rollback, code=1)
        assert "at site-b has changed" in refusal and "--site site-a or --site site-b" in refusal

        write(second, 4)
        first.expect_run()
        *_, retained = map(follow, blocks("docs/failback.md"))
        first.wait_until_up()
        assert first.databases[0].rows() == [1, 3, 4]
        assert first.in_web("cat /data/numbers").split() == ["1", "3", "4"]
        first.wait_until_protected()
        assert not first.home.get("vbp", "shop")["spec"].get("suspend")
        assert {line.split()[-1] for line in retained.splitlines()} == {*old_volumes.values()}
        assert {a.cloud.volume(each).status for each in old_volumes.values()} == {"available"}
        made = {it["status"]["backupID"]: it["status"]["source"]["volumeID"] for it in first.home.items("vbk")}
        plan = json.loads(at_a.runs(*rollback, "-o", "json"))["plan"]
        assert {row["claim"]: made[row["backupID"]] for row in plan} == first.volumes()
