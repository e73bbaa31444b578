"""Finds which volumes and backups the list may lack. Pure functions."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

from cinderbank.api.bank_status import CatalogStatus
from cinderbank.api.view import BackupBank, VolumeBackupPolicy, or_empty
from cinderbank.client.root_disks import left_out_warning
from cinderbank.client.volumes.objects import ByKind
from cinderbank.client.volumes.pvcs import Surroundings, has_complete_report
from cinderbank.client.volumes.summaries import VolumeSummary
from cinderbank.errors import format_names
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_BACKUP_POLICY, Name


@dataclass(frozen=True, slots=True)
class Gap:
    """Volumes that exist, or may exist, and are not in the list."""

    name: str
    message: str
    hides_pvcs: bool = False
    """True if they may be PVCs although the PVCs were asked for."""
    at_risk: int = 0
    """How many volumes are at least known to be at risk because of it, including the listed ones."""
    namespaces: tuple[str, ...] = ()
    """The namespaces whose projects would have to be listed to close it."""


def find_gaps(by_kind: ByKind, summaries: Mapping[Name, VolumeSummary], surroundings: Surroundings) -> list[Gap]:
    banks = [BackupBank(each.raw) for each in by_kind[BACKUP_BANK]]
    gaps = list(_unlisted_volumes(by_kind, summaries, surroundings))
    with_project = {each.metadata.namespace for each in banks if not each.spec.cluster_bank}
    if unknown := with_project - _surveyed_namespaces(by_kind) - surroundings.projects.keys():
        message = (
            f"The volumes of the project are unknown in namespace {format_names(sorted(unknown), maximum=5)}. Only a"
            " working policy finds those that were never backed up."
        )
        gaps.append(Gap("projects", message, namespaces=tuple(sorted(unknown))))
    served = {each.metadata.namespace for each in banks if each.spec.cluster_bank}
    reported = {each.metadata.namespace for each in banks if has_complete_report(each)}
    if unknown := {each for each in served - reported if not surroundings.lists_pvcs_of(each)}:
        names = format_names(sorted(unknown), maximum=5)
        gaps.append(Gap("claims", f"The operator does not list all PVCs of namespace {names}.", hides_pvcs=True))
    if not banks and not by_kind[VOLUME_BACKUP_POLICY] and surroundings.pvcs is None:
        gaps.append(Gap("volumes", "The volumes are unknown, because there is no bank.", hides_pvcs=True))
    return gaps


def listed_projects(by_kind: ByKind, surroundings: Surroundings) -> set[str]:
    """Return the namespaces for which every volume of the project is known."""
    partial = set()
    for item in by_kind[VOLUME_BACKUP_POLICY]:
        unprotected = VolumeBackupPolicy(item.raw).status.unprotected
        if unprotected and unprotected.count > len(unprotected.volumes):
            partial.add(item.namespace)
    return (_surveyed_namespaces(by_kind) - partial) | surroundings.projects.keys()


def _surveyed_namespaces(by_kind: ByKind) -> set[str]:
    """Return the namespaces in which a policy has counted the volumes that no policy selects."""
    return {it.namespace for it in by_kind[VOLUME_BACKUP_POLICY] if VolumeBackupPolicy(it.raw).status.unprotected}


def _unlisted_volumes(
    by_kind: ByKind, summaries: Mapping[Name, VolumeSummary], surroundings: Surroundings
) -> Iterator[Gap]:
    """Yield a gap for each policy that counts more volumes than its status and those of other namespaces name."""
    known: dict[str, set[str]] = defaultdict(set)
    selected: dict[str, set[str]] = defaultdict(set)
    for (namespace, volume_id), summary in summaries.items():
        if summary.is_in_project:
            known[namespace].add(volume_id)
        if summary.policies:
            selected[namespace].add(volume_id)
    for item in by_kind[VOLUME_BACKUP_POLICY]:
        if item.namespace in surroundings.projects:
            continue
        status = VolumeBackupPolicy(item.raw).status
        name = f"{item.namespace}/{item.name}"
        if status.unprotected and status.unprotected.count > len(status.unprotected.volumes):
            listed = {each.volume_id for each in status.unprotected.volumes}
            elsewhere = _selected_in_project(known[item.namespace], selected.values()) - selected[item.namespace]
            count = status.unprotected.count - len(elsewhere)
            if count > len(listed - elsewhere):
                yield _partial_list(name, count, len(listed - elsewhere), "a policy")
        count = status.volumes_selected - status.volumes_covered
        listed_count = len(status.selected_volume_ids or status.volumes)
        if count > listed_count:
            yield _partial_list(name, count, listed_count, "a backup")


def _selected_in_project(known: set[str], selections: Iterable[set[str]]) -> set[str]:
    """Join the selections of the namespaces that share a volume, and thus the project, with `known`."""
    return set().union(*(each for each in selections if not each.isdisjoint(known)))


def _partial_list(policy: str, count: int, listed_count: int, lack: str) -> Gap:
    message = f"Policy {policy} has found {count} volumes without {lack}, but lists only {listed_count} of them."
    return Gap(f"policy/{policy}", message, at_risk=count, namespaces=(policy.partition("/")[0],))


def find_notes(by_kind: ByKind) -> Iterator[str]:
    """Yield the root disks that policies leave out, and the backups that catalogs lack."""
    yield from filter(None, (left_out_warning(VolumeBackupPolicy(each.raw)) for each in by_kind[VOLUME_BACKUP_POLICY]))
    for bank in by_kind[BACKUP_BANK]:
        name = f"{bank.namespace}/{bank.name}"
        catalog = or_empty(BackupBank(bank.raw).status.catalog, CatalogStatus)
        if catalog.pending:
            yield f"The catalog of bank {name} is still being read."
        elif count := catalog.left_out:
            yield (
                f"The catalog of bank {name} leaves out the {count} oldest backups. They are missing here unless"
                " they have a VolumeBackup. Raise `spec.catalog.maxEntries` to see them."
            )
