"""The admission policies that guard a PVC during a rollback and a reservation, on a real API server without an operator.

Policy and CRD are copies in an API group of their own, so that the CRD can be deleted while other tests run.
"""

import json
import os
import re
from functools import partial

import pytest
import yaml

from tests.fixtures.cloud import until
from tests.fixtures.namespace import Refused
from tests.fixtures.site import ROOT, restore

SECONDS = 240
GIB = 1 << 30
TIME = "2026-01-01T00:00:00Z"


@pytest.fixture
def installed(stage, request):
    file, policy_name = request.param
    name = f"guard-{os.urandom(3).hex()}"
    team, group = stage.site("a").namespace(name), f"{name}.example.org"
    crd = yaml.safe_load((ROOT / "crds/volumerestores.cinderbank.io.yaml").read_text())
    crd["metadata"] = {"name": f"guarded.{group}"}
    crd["spec"] |= {"group": group, "names": {"kind": "Guarded", "plural": "guarded"}}
    shipped = yaml.safe_load_all((ROOT / "deploy" / file).read_text())
    policy, binding = (each for each in shipped if each and policy_name in each["metadata"]["name"])
    policy["metadata"] = binding["metadata"] = {"name": name}
    policy["spec"]["paramKind"] = {"apiVersion": f"{group}/v1alpha1", "kind": "Guarded"}
    binding["spec"]["policyName"] = name
    team.apply(team.body, crd, policy, binding)
    team.run("wait", "--for=condition=Established", f"crd/guarded.{group}", f"--timeout={SECONDS}s")
    yield team, group
    team.delete("validatingadmissionpolicybinding,validatingadmissionpolicy,namespace", name)
    team.delete("crd", f"guarded.{group}")


def refusal(namespace, name, labels=None, size="1Gi", **fields):
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}, **fields}
    body = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name, "labels": labels}}
    try:
        namespace.run("create", "--dry-run=server", "-f", "-", stdin=json.dumps(body | {"spec": spec}))
    except Refused as error:
        return str(error)
    return ""


def add_restore(team, group, name, mode="Replace", status=None, **spec):
    target = {"persistentVolumeClaim": {"name": name, "mode": mode}}
    target["persistentVolumeClaim"] |= {"oldVolume": "old"} if mode == "Replace" else {}
    body = restore(name, backup_id="01JD0000000000000000000404", target=target, **spec)
    team.apply(body | {"apiVersion": f"{group}/v1alpha1", "kind": "Guarded"})
    pvc = {"name": name, "persistentVolume": "new", "accessModes": ["ReadWriteOnce"], "volumeMode": "Filesystem"}
    change = {"status": {"persistentVolumeClaim": pvc, **(status or {})}}
    team.run("patch", f"guarded.{group}", name, "--subresource=status", "--type=merge", "--patch", json.dumps(change))


def reserved(capacity_gib):
    return {"sizeBytes": GIB, "swap": {"stage": "Reserved", "time": TIME, "capacityGiB": capacity_gib}}


@pytest.mark.parametrize("installed", [("persistent-volumes.yaml", "reservation-guard")], indirect=True, ids=["pv"])
def test_only_a_pvc_that_binds_to_its_reserved_volume_is_admitted(installed):
    team, _ = installed
    add = partial(add_restore, *installed, mode="Reserve")
    add("planned", status=reserved(1), dryRun=True)
    add("ended", status={**reserved(1), "outcome": {"phase": "Canceled", "reason": "No", "message": "", "time": TIME}})
    add("running", status={"sizeBytes": GIB + 1})
    add("extending", status=reserved(0))
    add("data", status=reserved(2))
    until(lambda: refusal(team, "data", size="3Gi"), SECONDS, "the guard")

    assert [refusal(team, "data", size=size) for size in ("1500Mi", "2Gi", "2G", "1.1Gi", 1024)] == [""] * 5
    for size, gib in ((2 * GIB + 1, 3), ("3Gi", 3), ("2.1Gi", 3), ("5G", 5), ("1Ti", 1024)):
        assert f"`cinderbank extend restore/data -n {team.name} --size-gib {gib}`" in refusal(team, "data", size=size)
    for modes in ({"volumeMode": "Block"}, {"accessModes": ["ReadWriteOnce", "ReadOnlyMany"]}):
        assert "ReadWriteOnce. Request those in its manifest" in refusal(team, "data", **modes)
    assert "has no volumeAttributesClassName" in refusal(team, "data", volumeAttributesClassName="gold")
    assert "is being extended" in refusal(team, "extending")
    assert refusal(team, "running", size="2Gi") == "" and "only 2 GiB" in refusal(team, "running", size="3Gi")
    assert [refusal(team, name, size="3Gi") for name in ("other", "planned", "ended")] == [""] * 3
    assert refusal(team, "data", size="3Gi", volumeName="chosen") == ""


@pytest.mark.parametrize("installed", [("replace-claims.yaml", "swap-guard")], indirect=True, ids=["replace"])
def test_the_guard_holds_one_name_until_it_is_lifted_and_none_without_the_crd(stage, installed):
    team, group = installed
    kind = f"guarded.{group}"
    add = partial(add_restore, team, group)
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
