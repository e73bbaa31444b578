"""The admission policy that guards the name of a PVC during a swap, on a real API server without an operator.

Policy and CRD are copies in an API group of their own, so that the CRD can be deleted while other tests run.
"""

import json
import os
import re

import pytest
import yaml

from tests.stage.cloud import until
from tests.stage.namespace import Refused
from tests.stage.site import ROOT, restore

SECONDS = 240


@pytest.fixture
def installed(stage):
    name = f"guard-{os.urandom(3).hex()}"
    team, group = stage.site("a").namespace(name), f"{name}.example.org"
    crd = yaml.safe_load((ROOT / "crds/volumerestores.cinderbank.io.yaml").read_text())
    crd["metadata"] = {"name": f"guarded.{group}"}
    crd["spec"] |= {"group": group, "names": {"kind": "Guarded", "plural": "guarded"}}
    shipped = yaml.safe_load_all((ROOT / "deploy/replace-claims.yaml").read_text())
    policy, binding = (each for each in shipped if each and "swap-guard" in each["metadata"]["name"])
    policy["metadata"] = binding["metadata"] = {"name": name}
    policy["spec"]["paramKind"] = {"apiVersion": f"{group}/v1alpha1", "kind": "Guarded"}
    binding["spec"]["policyName"] = name
    team.apply(team.body, crd, policy, binding)
    team.run("wait", "--for=condition=Established", f"crd/guarded.{group}", f"--timeout={SECONDS}s")
    yield team, group
    team.delete("validatingadmissionpolicybinding,validatingadmissionpolicy,namespace", name)
    team.delete("crd", f"guarded.{group}")


def refusal(namespace, name, labels=None):
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    body = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name, "labels": labels}}
    try:
        namespace.run("create", "--dry-run=server", "-f", "-", stdin=json.dumps(body | {"spec": spec}))
    except Refused as error:
        return str(error)
    return ""


def test_the_guard_holds_one_name_until_it_is_lifted_and_none_without_the_crd(stage, installed):
    team, group = installed
    kind = f"guarded.{group}"

    def add(name, mode="Replace", status=None, **spec):
        target = {"persistentVolumeClaim": {"name": name, "mode": mode}}
        target["persistentVolumeClaim"] |= {"oldVolume": "old"} if mode == "Replace" else {}
        body = restore(name, backup_id="01JD0000000000000000000404", target=target, **spec)
        team.apply(body | {"apiVersion": f"{group}/v1alpha1", "kind": "Guarded"})
        change = {"status": {"persistentVolumeClaim": {"name": name, "persistentVolume": "new"}, **(status or {})}}
        team.run("patch", kind, name, "--subresource=status", "--type=merge", "--patch", json.dumps(change))

    add("reserved", "Reserve")
    add("planned", dryRun=True)
    add("ended", status={"outcome": {"phase": "Failed", "reason": "No", "message": "", "time": "2026-01-01T00:00:00Z"}})
    add("wal")
    add("data")
    until(lambda: "is replacing the volume" in refusal(team, "data"), SECONDS, "the guard")
    assert refusal(team, "data", {"cinderbank.io/restore-uid": "of-an-earlier-swap"})
    assert refusal(team, "data", {"cinderbank.io/restore-uid": team.get(kind, "data")["metadata"]["uid"]}) == ""
    assert [refusal(team, name) for name in ("other", "reserved", "planned", "ended")] == [""] * 4
    assert refusal(stage.site("a").namespace("default"), "data", {"a": "b"}).count(team.name) == 0

    [documented] = re.findall("(?m)^kubectl (label .*guard=off)$", (ROOT / "docs/rollback.md").read_text())
    assert documented.replace("NAME", "data") in refusal(team, "data")
    team.run(*documented.replace("volumerestore NAME", f"{kind} data").split())
    until(lambda: not refusal(team, "data"), SECONDS, "the end of the guard")
    assert refusal(team, "wal")

    team.run("delete", "crd", kind)
    until(lambda: not refusal(team, "wal"), SECONDS, "the end of the guard")
    assert refusal(team, "other") == ""
