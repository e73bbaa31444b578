"""Keeps the import paths of earlier releases working. The project's own code never uses them.

A module that has moved as a whole is the same object under both names. One that was split looks each name up in its
successors. Nothing is imported before somebody asks for it.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any

MOVED: dict[str, tuple[str, ...]] = {
    "backup.api": ("api.volume_backup",),
    "banks": (),
    "banks.backup_bank": ("api.backup_bank",),
    "banks.bank_check": ("api.bank_check",),
    "banks.catalogue": ("controllers.recovery_points",),
    "banks.copies": ("controllers.bank_copies",),
    "banks.losses": ("controllers.bank_losses",),
    "banks.recovery_point": ("api.recovery_point",),
    "banks.work": ("controllers.bank",),
    "cli.bank_export": ("cli.bank.export",),
    "cli.bank_key": ("cli.bank.key_add", "cli.bank.key_generate", "cli.bank.key_ls", "cli.bank.key_remove"),
    "cli.bank_read": (
        "cli.bank.check",
        "cli.bank.ls",
        "cli.bank.show",
        "cli.bank.stats",
        "cli.bank.verify_store",
        "cli.bank.as_job",
    ),
    "cli.bank_write": ("cli.bank.copy", "cli.bank.delete", "cli.bank.gc", "cli.bank.repair", "cli.bank.as_job"),
    "cli.runs": (
        "cli.backup",
        "cli.restore",
        "cli.wait",
        "cli.retry",
        "cli.cancel",
        "cli.agreement",
        "cli.backend",
        "cli.in_cluster",
        "cli.where",
        "client.run_specs",
    ),
    "kube.context": ("controllers.context",),
    "kube.devices": ("controllers.devices",),
    "kube.failing": ("controllers.failing",),
    "kube.kinds": ("kube.paths", "api.kinds", "api.crds"),
    "kube.left": ("controllers.left",),
    "kube.runs": ("controllers.runs",),
    "kube.sets": ("controllers.sets",),
    "kube.without_bank": ("controllers.without_bank",),
    "local.runs": ("local.loop",),
    "people": (),
    "people.advice": ("client.advice",),
    "people.bundle": ("client.bundle",),
    "people.clouds": ("client.clouds",),
    "people.cluster": ("client.cluster",),
    "people.doctor": ("client.doctor",),
    "people.operators": ("client.operators",),
    "people.plan": ("client.plan",),
    "people.points": ("client.points",),
    "people.reasons": ("client.reasons",),
    "people.servers": ("client.servers",),
    "people.specs": ("client.specs",),
    "policy.api": ("api.volume_backup_policy",),
    "policy.objects": ("controllers.policy_objects",),
    "policy.proofs": ("controllers.policy_proofs",),
    "policy.sets": ("controllers.policy_sets",),
    "policy.status": ("controllers.policy_status",),
    "policy.work": ("controllers.policy",),
    "restore.api": ("api.volume_restore",),
    "restore.shortcut": ("restore.former_shortcut", "runs.retired"),
    "runs.model": ("model",),
    "runs.shortcut": ("runs.former_shortcut", "runs.retired"),
    "runs.speed": ("runs.retired",),
    "runs.status": ("api.run_status",),
}
"""The modules that are gone, and where their names are now. A package has no successor."""

# Of version 0.1.0, the modules that a script can use: errors, resources, clients and the bank's format. They have
# the names that still exist.
MOVED |= {
    "adapters": (),
    "adapters.openstack": (),
    "adapters.openstack.cinder": ("openstack.cinder",),
    "adapters.openstack.clouds": ("openstack.session",),
    "adapters.openstack.glance": ("openstack.glance",),
    "adapters.openstack.key_manager": ("openstack.key_manager",),
    "adapters.s3": ("s3.store", "s3.http"),
    "adapters.s3_location": ("s3.http",),
    "api.crd": ("api.crds",),
    "api.v1alpha1": (),
    "api.v1alpha1.backup_bank": ("api.backup_bank",),
    "api.v1alpha1.bank_catalog": ("api.backup_bank",),
    "api.v1alpha1.bank_check": ("api.bank_check",),
    "api.v1alpha1.bank_status": ("api.backup_bank",),
    "api.v1alpha1.conditions": ("model",),
    "api.v1alpha1.duration": ("model",),
    "api.v1alpha1.model": ("model",),
    "api.v1alpha1.progress": ("api.run_status",),
    "api.v1alpha1.recovery_point": ("api.recovery_point",),
    "api.v1alpha1.references": ("model",),
    "api.v1alpha1.resource": ("model",),
    "api.v1alpha1.restore_source": ("api.volume_restore",),
    "api.v1alpha1.run_status": ("api.run_status",),
    "api.v1alpha1.volume_backup": ("api.volume_backup",),
    "api.v1alpha1.volume_backup_policy": ("api.volume_backup_policy",),
    "api.v1alpha1.volume_restore": ("api.volume_restore",),
    "bank.chunk_listing": ("bank.listing",),
    "bank.content": ("bank.index",),
    "bank.escrow": ("bank.manifest",),
    "bank.geometry": ("bank.index",),
    "bank.json_object": ("bank.marks",),
    "bank.key_layout": ("bank.layout",),
    "bank.one_site": ("bank.state",),
    "bank.ranges": ("bank.scrub",),
    "bank.timed_store": ("bank.store",),
    "bank.wrapped_keys": ("bank.crypto",),
    "bank.writers": ("bank.health",),
    "domain": (),
    "domain.errors": ("errors",),
    "domain.facts": ("facts",),
    "domain.names": ("runs.intents",),
    "domain.policy": (),
    "domain.policy.retention": ("policy.retention",),
    "domain.policy.schedule": ("policy.schedule",),
    "domain.selection": ("facts",),
    "ports.cinder": ("ports.cloud",),
    "ports.glance": ("ports.cloud",),
    "ports.key_manager": ("ports.cloud",),
    "ports.transfers": ("ports.jobs",),
}

SPLIT: dict[str, tuple[str, ...]] = {
    "api.backup_bank": ("api.bank_status", "api.bank_verdict"),
    "bank.writer": ("bank.index_parts",),
    "cli": ("cli.table", "cli.dispatch"),
    "cli.bank": ("cli.command", "cli.exit_codes", "cli.bank.arguments"),
    "cli.bank_place": ("cli.suggestions",),
    "cli.cluster": ("cli.command", "cli.exit_codes"),
    "cli.doctor": ("cli.support_bundle",),
    "cli.local": ("cli.dispatch",),
    "cli.look": ("cli.get", "cli.describe"),
    "cli.reference": ("cli.completion",),
    "client.points": ("client.bank_points",),
    "client.specs": ("client.times",),
    "kube.inventory": ("kube.objects", "kube.known"),
    "openstack.session": ("user_yaml",),
    "ports": ("ports.cloud", "ports.bank", "ports.jobs", "ports.clock"),
    "process": ("logs", "cache"),
}
"""The modules that still exist, and where the names are that have left them. Each ends with `names_of`."""

PREFIX = "cinderbank."


def names_of(module: str) -> Callable[[str], Any]:
    """Returns the `__getattr__` of a module that was split."""
    key = module.removeprefix(PREFIX)
    successors = {**MOVED, **SPLIT}[key]

    def find(name: str) -> Any:
        if name == "__all__":  # for `import *`
            places = (module, *(PREFIX + each for each in successors))
            return sorted({each for place in places for each in vars(import_module(place)) if each[0] != "_"})
        if not name.startswith("__"):
            if f"{key}.{name}" in MOVED:
                return import_module(f"{module}.{name}")
            for successor in successors:
                if name in (found := vars(import_module(PREFIX + successor))):
                    return found[name]
        raise AttributeError(f"module {module!r} has no attribute {name!r}")

    return find


class Finder(MetaPathFinder, Loader):
    """Finds and loads the modules of MOVED."""

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        successors = MOVED.get(name.removeprefix(PREFIX)) if name.startswith(PREFIX) else None
        return None if successors is None else ModuleSpec(name, self, is_package=not successors)

    def exec_module(self, module: ModuleType) -> None:
        successors = MOVED[module.__name__.removeprefix(PREFIX)]
        if len(successors) == 1:
            # The import system returns what is in sys.modules afterwards.
            sys.modules[module.__name__] = import_module(PREFIX + successors[0])
        else:
            vars(module)["__getattr__"] = names_of(module.__name__)
