"""Step 1 of `--all-pvcs` and `--reserve`: finds the PVCs of one namespace that a request means."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from cinderbank.api.view import BackupBank
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.retirement import PvcActivity, activity_of_pvcs
from cinderbank.bank.catalog.selector import divergence_warnings, has_tags, is_in_time
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.catalog.source import outdated_list_problems
from cinderbank.client.pvc import disaster_recovery, recovery_order
from cinderbank.client.restore.backend import ClusterBackend
from cinderbank.client.restore.requests import AllPvcsRequest, ReserveRequest, require_one_volume
from cinderbank.client.run_specs import requested_pvcs
from cinderbank.errors import format_names
from cinderbank.facts import BackupSelector
from cinderbank.kube.objects import BACKUP_BANK
from cinderbank.kube.standby_backups import recovery_points
from cinderbank.lineage import MOVED_TO_TAG
from cinderbank.restore.standby_state import AHEAD_OF_BANK

SourcePvc = tuple[str, str]
"""The namespace and the name that a PVC has in the bank."""


@dataclass
class SelectedPvcs:
    """A label is NAMESPACE/PVC, with the names that the PVC gets here."""

    sources: dict[str, SourcePvc] = field(default_factory=dict)
    """The PVCs to restore, by label."""
    other_banks: dict[str, str] = field(default_factory=dict)
    """The BackupBank of each that the command's own bank lacks, by label."""
    backups: Sequence[Backup] = ()
    """What the command's bank lists of the wanted site. Empty for named PVCs."""
    listed: dict[SourcePvc | None, list[Backup]] = field(default_factory=dict)
    """The backups of each PVC, in whichever bank of the namespace has it."""
    activity: dict[str, PvcActivity] = field(default_factory=dict)
    left_out: list[str] = field(default_factory=list)
    """The labels of the retired and ephemeral PVCs that are not restored."""
    notes: list[str] = field(default_factory=list)
    problems: dict[str, ObjectProblem] = field(default_factory=dict)
    in_bank: dict[str, set[str]] = field(default_factory=dict)
    """The names of all PVCs of the command's bank, by their namespace here."""
    own_names: set[str] = field(default_factory=set)
    """The PVCs that any bank of this namespace has for it."""
    has_standby_only: bool = False

    @property
    def has_pvcs(self) -> bool:
        return bool(self.own_names) or self.has_standby_only

    def backups_of(self, label: str) -> Sequence[Backup]:
        return self.listed.get(self.sources[label], ())


def select_named(backend: ClusterBackend, request: ReserveRequest) -> SelectedPvcs:
    sources = requested_pvcs(request, backend.namespace)
    require_one_volume(sources, request)
    return SelectedPvcs({f"{backend.namespace}/{name}": source for name, source in sources.items()})


def select_all(backend: ClusterBackend, request: AllPvcsRequest, *, may_be_empty: bool = False) -> SelectedPvcs:
    """Select the PVCs that the banks of the namespace have. Raises InvalidSpec if some could be missed."""
    source = backend.source
    of_all_sites = source.sample()
    backups = [each for each in of_all_sites if _belongs_to_site(each, request.site)]
    selected = SelectedPvcs(backups=backups, problems=_standby_only_problems(backend, request, backups))
    selected.has_standby_only = bool(selected.problems)
    if backups or source.gaps() or not (may_be_empty or selected.has_standby_only):
        # Called only to refuse a list that may lack volumes, and a site that the bank does not have.
        source.volumes(request.site or min((each.site for each in of_all_sites), default=None))
    _add_listed(selected, backups)
    found = disaster_recovery.find_bank_pvcs(backups, dict(request.map_namespace))
    selected.in_bank = {namespace: set(pvcs) for namespace, pvcs in found.pvcs.items()}
    _report_other_volumes(selected, found)
    _add_sources(selected, backend, request, found.pvcs.get(backend.namespace, {}))
    selected.notes += [each.message for each in source.gaps()]
    label = f"catalog of {backend.namespace}"
    selected.problems |= outdated_list_problems(source, label, is_accepted=request.allow_incomplete)
    if request.site:
        forks = divergence_warnings(each for each in of_all_sites if each.at <= (request.as_of or each.at))
        selected.notes += [each.message for (site, _), each in forks.items() if site == request.site]
    _leave_out_ended(selected, request)
    return selected


def allowed_by(request: ReserveRequest, backups: Sequence[Backup]) -> list[Backup]:
    """Return the backups that --as-of and --tag allow."""
    wanted = BackupSelector(tags=dict(request.tag), as_of=request.as_of)
    return [each for each in backups if is_in_time(each, wanted) and has_tags(each, wanted)]


def _belongs_to_site(backup: Backup, site: str | None) -> bool:
    """Return True for a backup that the site has made, or that was made to move its PVC there."""
    return site in (None, backup.site, backup.tags.get(MOVED_TO_TAG))


def _add_listed(selected: SelectedPvcs, backups: Sequence[Backup]) -> None:
    for each in backups:
        selected.listed.setdefault(each.last_pvc, []).append(each)


def _standby_only_problems(
    backend: ClusterBackend, request: AllPvcsRequest, backups: Sequence[Backup]
) -> dict[str, ObjectProblem]:
    """Report the PVCs of which a standby has data, and the bank has none."""
    held = map(Backup.of, recovery_points(backend.cluster.api, backend.namespace, backend.bank_name))
    lost = {each.pvc for each in held if each.pvc and request.site in (None, each.site)}
    lost -= {each.last_pvc for each in backups}
    mapping = dict(request.map_namespace)
    own = sorted(each for each in lost if mapping.get(each[0], each[0]) == backend.namespace)
    if not own:
        return {}
    options = [*(f"--pvc={'/'.join(each)}" for each in own), *replace(request, standby="as-is").options()]
    problem = replace(
        explain_reason(AHEAD_OF_BANK, "the catalog has no backup of this PVC, but a standby has its data"),
        action=f"To take that data, run {backend.suggest('restore', '--reserve', '--wait', *options)}. If the PVC was"
        " retired, exclude it from the standby.",
    )
    return {f"{backend.namespace}/{name}": problem for _, name in own}


def _report_other_volumes(selected: SelectedPvcs, found: disaster_recovery.BankPvcs) -> None:
    if names := [f"{each.volume_id} ({each.name})" for each in found.without_pvc]:
        selected.notes.append(
            f"these volumes had no PVC, and are not restored; `cinderbank restore ID` restores one: {format_names(names)}"
        )
    for backup in found.unreadable:
        assert backup.unreadable is not None
        message = f"it is not known whether it had a PVC: {backup.problem}"
        selected.problems[f"volume {backup.volume_id}"] = explain_reason(backup.unreadable.reason, message)


def _add_sources(
    selected: SelectedPvcs, backend: ClusterBackend, request: AllPvcsRequest, in_own_bank: Mapping[str, Sequence[str]]
) -> None:
    """`in_own_bank` has the namespaces that each PVC had in the bank."""
    old_namespaces = dict(in_own_bank)
    for bank, pvcs in _pvcs_in_other_banks(selected, backend, request, old_namespaces):
        for name in sorted(pvcs.keys() - old_namespaces.keys()):
            old_namespaces[name] = pvcs[name]
            selected.other_banks[f"{backend.namespace}/{name}"] = bank
    selected.own_names.update(old_namespaces)
    for name, old in old_namespaces.items():
        label = f"{backend.namespace}/{name}"
        if len(old) == 1:
            selected.sources[label] = old[0], name
        else:
            message = f"--map-namespace gives this name to PVCs of the namespaces {', '.join(old)}"
            selected.problems[label] = explain_reason("NamespacesCollide", message)


def _pvcs_in_other_banks(
    selected: SelectedPvcs, backend: ClusterBackend, request: AllPvcsRequest, own: Collection[str]
) -> Iterator[tuple[str, Mapping[str, Sequence[str]]]]:
    """Yield each other BackupBank of the namespace with its PVCs, unless the user has chosen the bank. Copies
    outlive their originals, so a PVC that is no longer backed up and has only copies left gets just a note. That
    does not apply if the main bank has none of the namespace's PVCs (`own`): it may have been lost."""
    if request.bank:
        return
    banks = {each.metadata.name: each for each in map(BackupBank, backend.cluster.all(BACKUP_BANK))}
    chosen = banks.pop(backend.bank_name, None)
    copy_to = chosen and chosen.spec.copy_to
    for name, bank in banks.items():
        if bank.spec.at is not None:
            continue  # a point-in-time view has PVCs that were abandoned since
        other = backend.for_bank(backend.namespace, name).source
        selected.notes += [each.message for each in other.gaps()]
        backups = [each for each in other.sample() if request.site in (None, each.site)]
        _add_listed(selected, [each for each in backups if each.last_pvc and each.last_pvc[1] not in own])
        pvcs = disaster_recovery.find_bank_pvcs(backups, dict(request.map_namespace)).pvcs.get(backend.namespace, {})
        ended = disaster_recovery.abandoned_pvcs(backups) if own and copy_to and copy_to.name == name else set()
        expired = [pvc for pvc, old in pvcs.items() if pvc not in own and ended.issuperset((it, pvc) for it in old)]
        if expired:
            selected.notes.append(
                f"these PVCs of namespace {backend.namespace} are not restored, because they are no longer backed"
                f" up, and only the copies in BackupBank {name} are left; --bank {name} restores them:"
                f" {format_names(expired)}"
            )
        yield name, {pvc: old for pvc, old in pvcs.items() if pvc not in expired}


def _leave_out_ended(selected: SelectedPvcs, request: AllPvcsRequest) -> None:
    """The user has named no PVC, so those that are gone may be left out. Their backups stay in the bank."""
    # A Pod that came and went after --as-of has no allowed backup, and its PVC is not missing either.
    at_the_end = activity_of_pvcs(selected.backups)
    known = {pvc: each for pvc, each in at_the_end.items() if recovery_order.has_ended_with_pod(each)}
    known |= activity_of_pvcs(allowed_by(request, selected.backups))
    selected.activity = {label: known[source] for label, source in selected.sources.items() if source in known}
    ephemeral = [label for label, each in selected.activity.items() if recovery_order.has_ended_with_pod(each)]
    retired = []
    if request.skip_retired:
        retired = [label for label, each in selected.activity.items() if each.is_retired and label not in ephemeral]
    for labels, cause in ((ephemeral, "Pods owned them, and later runs lack them"), (retired, "they are retired")):
        if labels:
            selected.notes.append(
                f"these PVCs are not restored, because {cause}; --pvc NAME restores one: {format_names(labels)}"
            )
    selected.left_out = [*ephemeral, *retired]
    for label in selected.left_out:
        del selected.sources[label]
