"""Tests that the rules use no clock, no random numbers, no files and no network."""

import ast
import sys
from pathlib import Path

import pytest

import cinderbank

ROOT = Path(cinderbank.__file__).parent
RULES = [
    "errors",
    "facts",
    "lineage",
    "text/time_format",
    "kube/velero",
    "ports/bank",
    "ports/ceph",
    "ports/clock",
    "ports/cloud",
    "ports/jobs",
    "ports/visibility",
    "bank/catalog/selector",
    "bank/store/concurrency",
    "bank/catalog/name_resolution",
    "bank/catalog/divergence",
    "bank/catalog/diverged_pvcs",
    "bank/catalog/backup",
    "bank/catalog/runs",
    "bank/catalog/run_choice",
    "bank/catalog/run_members",
    "runs/pvc/interface",
    "runs/cleanup",
    "runs/conditions",
    "runs/wait_limits",
    "runs/transport/disk_size",
    "runs/volume_properties",
    "restore/handover",
    "restore/delta",
    "restore/delta_snapshot",
    "restore/delta_source",
    "runs/intents",
    "runs/state",
    "runs/rules",
    "runs/image_format",
    "runs/qcow2_layout",
    "runs/transport/glance",
    "runs/transport/ceph",
    "runs/transport/device",
    "runs/transport/interface",
    "runs/transport/traits",
    "backup/snapshot",
    "backup/flattening",
    "backup/transport/ceph",
    "backup/transport/device",
    "backup/transport/glance",
    "backup/transport/registry",
    "restore/new_volume",
    "restore/transport/ceph",
    "restore/transport/device",
    "restore/transport/direct",
    "restore/transport/glance",
    "restore/transport/registry",
    "restore/unfinished",
    "backup/encryption",
    "backup/rules",
    "backup/freeze_hooks",
    "backup/set_back_off",
    "backup/set_rules",
    "backup/set_yield",
    "backup/sets",
    "backup/size",
    "restore/pvc/binding",
    "restore/drill",
    "restore/encryption",
    "restore/image_properties",
    "restore/unfinished_flattening",
    "restore/placement",
    "restore/pvc/extension",
    "restore/pvc/file_system",
    "restore/pvc/recorded",
    "restore/pvc/reservation",
    "restore/rules",
    "restore/standby_state",
    "restore/standby/plan",
    "restore/standby/rules",
    "restore/pvc/rollback",
    "restore/pvc_state",
    "restore/pvc/rollback_checks",
    "restore/pvc/rollback_binding",
    "restore/pvc/rollback_revert",
    "restore/pvc/rollback_set",
    "restore/pvc/checks",
    "restore/pvc/without_backup",
    "runs/pvc/storage_class",
    "runs/pvc/creator",
    "runs/pvc/metadata",
    "runs/pvc/temporary",
    "runs/quota",
    "runs/quota_order",
    "kube/objects",
    "policy/clock_jumps",
    "policy/cluster_rules",
    "policy/coverage",
    "policy/histories",
    "policy/restorable",
    "policy/growth",
    "policy/rollbacks",
    "policy/adoption",
    "policy/deleted_volumes",
    "policy/health",
    "policy/floor",
    "policy/objective",
    "policy/pod_groups",
    "policy/retry",
    "policy/consistency_groups",
    "policy/retention",
    "policy/rpo",
    "policy/drills",
    "policy/schedule",
    "policy/volume_selection",
]
HANDED = [
    "runs/retry",
    "runs/steps",
    "runs/reconcile",
    "backup/adoption",
    "backup/steps",
    "restore/steps",
    "restore/standby/steps",
    "restore/pvc/rollback_steps",
    "runs/quota_steps",
    "backup/quota",
    "backup/image_proof",
    "restore/quota",
    "restore/unwritten",
    "backup/source",
    "backup/root_disk",
    "backup/root_volume",
]
"""What carries effects, by the ports that it is handed: as pure in all else."""
STANDBY = sorted(f"standby/{path.stem}" for path in (ROOT / "standby").glob("*.py"))
MODELS = ["model", "api/view", "api/recovery_point", "api/volume_restore", "api/volume_standby"]
"""The standby's rules work on its status, so they alone may also import these pydantic models."""
IMPURE = {"logging", "os", "random", "secrets", "socket", "subprocess", "threading", "time", "uuid"}


def imported(path: Path) -> set[str]:
    names: set[str] = set()
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Import):
            names |= {alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom):
            module = node.module or ""
            names |= {f"{module}.{a.name}" if f"{module}.{a.name}" in OURS else module for a in node.names}
    return names


OURS = {"cinderbank." + name.replace("/", ".") for name in RULES + HANDED}


@pytest.mark.parametrize("name", RULES + HANDED + STANDBY)
def test_imports(name: str) -> None:
    allowed = OURS | {"cinderbank." + each.replace("/", ".") for each in STANDBY + MODELS if name in STANDBY}
    for module in imported(ROOT / f"{name}.py"):
        top = module.split(".")[0]
        # cronsim reads expressions: no clock, input or output
        assert top in sys.stdlib_module_names or module in allowed or top == "cronsim", module
        assert top not in IMPURE, module


@pytest.mark.parametrize("name", RULES + HANDED + STANDBY + MODELS)
def test_no_clock(name: str) -> None:
    """The only clock is the port `ports.Clock` that a reconciliation is given."""
    called = {
        node.func.attr
        for node in ast.walk(ast.parse((ROOT / f"{name}.py").read_text()))
        if isinstance(node, ast.Call)
        and isinstance(node.func, ast.Attribute)
        and not ast.unparse(node.func.value).endswith(".clock")
    }
    assert not called & {"now", "utcnow", "today"}
