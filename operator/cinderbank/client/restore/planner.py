"""The one planner. Every restore, rollback and move takes the same five steps:

| step | where | result |
|---|---|---|
| 1. select | `Target.select` | the spec of a VolumeRestore for each volume that the request means |
| 2. choose | choose.py | a backup for each, and refusals where the user has to decide between runs |
| 3. find what is already back | `Target.is_back` | the volumes that need no new restore |
| 4. check | `check_restores` | one dry run for each of the others, by the ID of its backup |
| 5. run | `start_restores`, after the user has confirmed `Target.to_plan` | the VolumeRestores |

A target adds only its own refusals and effects. Steps 1 to 4 create nothing but dry runs.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Protocol

from cinderbank.client.cluster import Cluster
from cinderbank.client.creation import create_once
from cinderbank.client.dry_runs import Checker
from cinderbank.client.restore.backend import PlanningBackend
from cinderbank.client.restore.choose import Chosen, Selection, choose
from cinderbank.client.restore.planned import PlannedRestore
from cinderbank.client.run_specs import with_backup_id
from cinderbank.kube.objects import Raw
from cinderbank.text.mappings import value_at


class Target[P](Protocol):
    """What is restored: volumes, PVCs, a rollback or servers. Every member may raise CinderbankError."""

    def select(self) -> Selection: ...

    def is_back(self, restore: PlannedRestore) -> bool:
        """Return True if an earlier command has restored this volume, or is restoring it."""

    def to_plan(self, chosen: Chosen) -> P:
        """`chosen` has all selected restores. Those that are not back are checked."""


def make_plan[P](backend: PlanningBackend, target: Target[P]) -> P:
    """Take the steps 1 to 4. Raises CinderbankError."""
    chosen = choose(backend.source, target.select())
    back = {each.label for each in chosen.restores if target.is_back(each)}
    return target.to_plan(replace(chosen, restores=check_restores(backend.check, chosen.restores, skipped=back)))


def check_restores(
    check: Checker, restores: Sequence[PlannedRestore], *, skipped: Collection[str] = ()
) -> list[PlannedRestore]:
    """Check all restores in one round. One that the source has checked with the same backup is not checked again."""
    unchecked = (each for each in restores if not each.check and not each.search_problem)
    specs = {each.label: _spec_by_id(each) for each in unchecked if each.label not in skipped}
    checks = check(specs) if specs else {}
    return [each.with_check(checks[each.label]) if each.label in checks else each for each in restores]


def check_named(check: Checker, specs: Mapping[str, Raw]) -> list[PlannedRestore]:
    """Plan restores that name their backups, and of which none is back. That leaves only step 4."""
    return check_restores(check, [PlannedRestore(label, spec) for label, spec in specs.items()])


def _spec_by_id(restore: PlannedRestore) -> Raw:
    if restore.backup is None:
        return restore.spec  # it names its source itself
    bank_name = value_at(restore.spec, "source.bank.bankRef.name")
    return with_backup_id(restore.spec, bank_name, restore.backup.site, restore.backup.backup_id)


def start_restores(cluster: Cluster, bodies: Iterable[Raw]) -> Iterator[Raw]:
    """Create and yield the VolumeRestores one by one, so that the caller knows which exist after an error. One with a
    fixed name is created only once."""
    for body in bodies:
        yield create_once(cluster, body) if "name" in body["metadata"] else cluster.create(body)
