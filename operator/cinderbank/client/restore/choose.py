"""Step 2 of a plan: reads the history of each selected volume, and gives it the backup that `choose_backups` decides."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.run_choice import (
    NO_COMMON_RUN,
    Histories,
    RunChoice,
    RunChoiceMode,
    choose_backups,
    last_snapshot_at,
)
from cinderbank.client.catalog.source import BackupSource, selector_of
from cinderbank.client.restore.missing_backups import NO_BACKUP
from cinderbank.client.restore.planned import PlannedRestore
from cinderbank.client.restore.requests import RollbackRequest
from cinderbank.client.restore.run_messages import with_refusals, with_run_warnings
from cinderbank.client.run_specs import UserRestoreRequest
from cinderbank.errors import InvalidSpec
from cinderbank.kube.objects import Raw
from cinderbank.text.mappings import deep_merge

_MAX_PAGES = 16
_MAX_SNAPSHOT_SPREAD = timedelta(hours=1)


@dataclass(frozen=True, slots=True)
class Selection:
    """The result of step 1. All keys are labels."""

    request: UserRestoreRequest
    specs: Mapping[str, Raw] = field(default_factory=dict)
    """The restores whose backups are chosen together."""
    settled: Mapping[str, Raw] = field(default_factory=dict)
    """Those that take no part in that, such as the members of a server's set."""
    compared: Collection[str] = ()
    """The `specs` of PVCs that have data. Their backups are chosen only to be compared with that."""
    optional: Collection[str] = ()
    """In a rollback: the `specs` that are dropped if the run of the others lacks them."""
    with_moves: Histories = field(default_factory=dict)
    """See `choose_backups`."""


@dataclass(frozen=True, slots=True)
class Chosen:
    restores: list[PlannedRestore]
    choice: RunChoice


def choose(source: BackupSource, selection: Selection) -> Chosen:
    """Raises InvalidSpec (NoCommonRun) for a rollback without one run, and what `source` raises."""
    request = selection.request
    restores = _look_up(source, selection)
    if isinstance(request, RollbackRequest):
        chosen = _choose_for_rollback(source, restores, request, selection.optional)
    else:
        chosen = Chosen(restores, choose_backups(histories_of(restores), _mode_of(request), selection.with_moves))
    choice = chosen.choice
    explained = with_run_warnings(with_refusals(chosen.restores, choice), choice, request)
    settled = [PlannedRestore(label, spec) for label, spec in selection.settled.items()]
    return Chosen([*settled, *(_with_chosen_backup(each, choice) for each in explained)], choice)


def histories_of(restores: Sequence[PlannedRestore]) -> dict[str, list[Backup]]:
    return {each.label: list(each.history) for each in restores if each.history}


def _look_up(source: BackupSource, selection: Selection) -> list[PlannedRestore]:
    if not selection.specs:
        return []
    found = source.look_up(selection.specs)
    warnings = source.out_of_reach({label: each for label, each in found.items() if label not in selection.compared})
    return [PlannedRestore.of(label, each).noting(warnings.get(label, ())) for label, each in found.items()]


def _mode_of(request: UserRestoreRequest) -> RunChoiceMode:
    if request.mixed_runs:
        return RunChoiceMode.MIXED
    if isinstance(request, RollbackRequest):
        return RunChoiceMode.ONE_RUN
    if request.same_run:
        return RunChoiceMode.SAME_RUN
    # Whoever names one volume wants its newest data, and restores no other that would have to fit.
    return RunChoiceMode.MIXED if len(request.volumes) + len(request.pvc) == 1 else RunChoiceMode.GROUPS


def _with_chosen_backup(restore: PlannedRestore, choice: RunChoice) -> PlannedRestore:
    if restore.refusal or (backup := choice.backups.get(restore.label)) is None:
        return restore
    if restore.label in choice.moved:
        # What the search has found and warned of is from before the move.
        return PlannedRestore(restore.label, restore.spec, [backup], backup)
    return restore.with_backup(backup)


def _choose_for_rollback(
    source: BackupSource, restores: Sequence[PlannedRestore], request: RollbackRequest, optional: Collection[str]
) -> Chosen:
    """Choose the newest run that has all required PVCs, however old it is."""
    # An optional PVC may be dropped for lack of a backup, but not for another problem.
    spare = [it for it in restores if it.label in optional and (not it.problem or it.problem.reason == NO_BACKUP)]
    required = [each for each in restores if each not in spare]
    if any(each.problem for each in required):
        return Chosen(required, RunChoice({}))  # a rollback is all or nothing, so there is nothing to choose
    spare = [each for each in spare if not each.problem]
    pages = _HistoryPages(source, [*required, *spare])
    mode = _mode_of(request)
    labels = [each.label for each in required]
    run = pages.find_run(labels, mode)
    until = last_snapshot_at(run.values())
    pages.read_older([each.label for each in spare if pages.histories[each.label][-1].at > until], until)
    for each in spare:
        is_in_run = any(backup.run_key == run[labels[0]].run_key for backup in pages.histories[each.label])
        if is_in_run or request.mixed_runs:
            labels.append(each.label)
    # The user has said that these PVCs belong together, whichever policies have backed them up.
    choice = replace(choose_backups(pages.of(labels), mode), related=[labels])
    return Chosen([each for each in (*required, *spare) if each.label in labels], choice)


class _HistoryPages:
    """Extends histories backwards, because a lookup has only the recent backups of a volume."""

    def __init__(self, source: BackupSource, restores: Sequence[PlannedRestore]) -> None:
        self.histories = histories_of(restores)
        self._source = source
        self._specs = {each.label: each.spec for each in restores}
        self._failure = ""

    def of(self, labels: Sequence[str]) -> Histories:
        return {label: self.histories[label] for label in labels}

    def find_run(self, labels: Sequence[str], mode: RunChoiceMode) -> Mapping[str, Backup]:
        until = min(self.histories[label][0].at for label in labels)  # no later run can have them all
        choice = choose_backups(self.of(labels), mode)
        for _ in range(_MAX_PAGES):
            if choice.backups or not self.read_older(labels, until):
                break
            choice = choose_backups(self.of(labels), mode)
        if not choice.backups:
            raise InvalidSpec(
                f"{choice.held_back[0].message}{self._failure}. Add --mixed-runs to use the newest backup of each PVC,"
                " although they may not be consistent; name fewer PVCs with --pvc; or search older backups with --as-of",
                reason=NO_COMMON_RUN,
            )
        return choice.backups

    def read_older(self, labels: Sequence[str], until: datetime) -> bool:
        """Add the backups before each history, from the run at `until` on. Return False if there are none."""
        if not labels:
            return False
        older = self._source.look_up({label: self._spec_before(label, until) for label in labels})
        for label, found in older.items():
            self.histories[label] += found.history
            if found.problem and found.problem.reason != NO_BACKUP and not self._failure:
                self._failure = f". The search for older backups of {label} failed: {found.problem.message}"
        return any(each.history for each in older.values())

    def _spec_before(self, label: str, until: datetime) -> Raw:
        spec = self._specs[label]
        limits = [self.histories[label][-1].at - timedelta(microseconds=1), until + _MAX_SNAPSHOT_SPREAD]
        if (selector := selector_of(spec)) and selector.as_of:
            limits.append(selector.as_of)
        return deep_merge(spec, {"source": {"bank": {"selector": {"asOf": min(limits).isoformat()}}}})
