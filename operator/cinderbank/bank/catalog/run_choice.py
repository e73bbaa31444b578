"""The one choice of backups: for volumes, PVCs, servers, rollbacks, standbys and the web UI. Pure functions.

Every volume starts with its newest backup. `_decide` then moves some volumes back to an older run, or leaves them without
a backup. Whether a run is complete is an input, which `run_members` has checked. docs/reference/runs.md is the manual.
"""

from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from enum import Enum, auto

from cinderbank.bank.catalog.backup import Backup
from cinderbank.errors import format_names
from cinderbank.lineage import MOVED_TO_TAG
from cinderbank.text.time_format import format_time

RUNS_DIFFER = "BackupsOfDifferentRuns"
NO_COMMON_RUN = "NoCommonRun"
MAX_RUNS_BACK = 2
GROUP_LIFETIME = timedelta(hours=36)
"""A volume leaves its group once another policy's backup of it is this much newer, so that an old set holds nothing back."""

Histories = Mapping[str, Sequence[Backup]]
"""The usable backups of each requested volume, newest first. The key is the name that messages use."""
_RunBackups = Mapping[str, Backup]
"""The backups of one run, by the same names."""


class RunChoiceMode(Enum):
    GROUPS = auto()
    """Each consistency group gets its newest complete run, and every other volume its newest backup."""
    SAME_RUN = auto()
    """The other volumes also go back to a complete run, if it is recent and meets the objective."""
    ONE_RUN = auto()
    """All volumes get the newest run that has a backup of each."""
    MIXED = auto()
    """Every volume gets its newest backup."""


@dataclass(frozen=True, slots=True)
class HeldBackVolumes:
    """Volumes that do not get the newest run. They have no backup in the choice if no run is complete."""

    names: Sequence[str]
    message: str
    needs_consent: bool
    """True if a restore leaves these volumes out until the user has chosen between old data and mixed runs."""


@dataclass(slots=True)
class RunChoice:
    backups: dict[str, Backup]
    groups: list[Sequence[str]] = field(default_factory=list)
    """The volumes that were chosen together because they need each other."""
    held_back: list[HeldBackVolumes] = field(default_factory=list)
    related: list[Sequence[str]] = field(default_factory=list)
    """The volumes that share a policy, a run or a group. A plan mixes runs if their backups are of different ones."""
    moved: list[str] = field(default_factory=list)
    """The PVCs that get the final backup of a move."""

    def without_consent(self) -> set[str]:
        """Return the volumes that get nothing until the user has chosen between old data and mixed runs."""
        return set[str]().union(*(held.names for held in self.held_back if held.needs_consent))


@dataclass(frozen=True, slots=True)
class _Decision:
    """These volumes get their backups of `run`, or none at all if that is empty."""

    volumes: Histories
    run: _RunBackups
    is_group: bool = False
    joined_group: Histories | None = None
    """For volumes that are new in a group: the whole group, so that the message can say what its newest run lacks."""


def choose_backups(
    histories: Histories, mode: RunChoiceMode = RunChoiceMode.GROUPS, with_moves: Histories | None = None
) -> RunChoice:
    """Choose a backup for each volume according to `mode`. Every history must have at least one backup. `with_moves`
    has the usable backups of PVCs in any order, including those that other sites made to move them to the wanted one."""
    choice = _choose_runs(histories, mode)
    final_backups = {}
    for name, listed in (with_moves or {}).items():
        if final := _newer_final_backup(listed, choice.backups.get(name)):
            final_backups[name] = final
    if not final_backups:
        return choice
    # Their own histories are outdated, and must not hold back the other volumes.
    choice = _choose_runs(_only((name for name in histories if name not in final_backups), histories), mode)
    choice.backups |= final_backups
    choice.moved.extend(final_backups)
    return choice


def _newer_final_backup(listed: Sequence[Backup], chosen: Backup | None) -> Backup | None:
    """Return the final backup of a move that a PVC gets instead of `chosen`, if any. Until the target of the move has
    backed the PVC up, its own backups are from before the failover, or it has none."""
    final = max((each for each in listed if MOVED_TO_TAG in each.tags), key=_rank, default=None)
    if final is None:
        return None
    if chosen is None:
        # The target has no backup, or its stale one makes the name ambiguous. Later backups need the user's decision.
        return final if all(each.rank <= final.rank for each in listed) else None
    if chosen.site == final.site:
        return None  # the search has seen the final run, and has passed it over only if it is incomplete
    return final if chosen.at < final.at else None


def _choose_runs(histories: Histories, mode: RunChoiceMode) -> RunChoice:
    choice = RunChoice({name: history[0] for name, history in histories.items()})
    groups = _current_groups(histories)
    for decision in _decide(histories, groups, mode):
        for name in decision.volumes:
            if decision.run:
                choice.backups[name] = decision.run[name]
            else:
                # No run has all of them. Their newest backups may not fit together, so only the user may pick those.
                del choice.backups[name]
        if decision.is_group:
            choice.groups.append(list(decision.volumes))
        if _skipped_backups(decision):
            names = list(decision.volumes)
            choice.held_back.append(HeldBackVolumes(names, _explain(decision), _needs_consent(decision, mode)))
    choice.related.extend(_related_names(histories, groups, choice.backups))
    return choice


def _decide(histories: Histories, groups: Mapping[str, set[Hashable]], mode: RunChoiceMode) -> list[_Decision]:
    """Return at most one decision about each volume. A volume without one keeps its newest backup."""
    if mode is RunChoiceMode.MIXED:
        return []
    if mode is RunChoiceMode.ONE_RUN:
        # In a rollback the user has said which volumes belong together. The run may lack others.
        return [_Decision(histories, _newest_common_run(histories))]
    decisions = []
    # Groups that share a volume are decided as one, because that volume can get only one backup.
    for names in _connected_names(groups):
        decisions += _choose_for_group(_only(names, histories))
    ungrouped = {name: history for name, history in histories.items() if not groups[name]}
    for position, decision in enumerate(decisions):
        if unseen := _unseen_members(decision, ungrouped):
            volumes = {**decision.volumes, **_only(unseen, histories)}
            decisions[position] = replace(decision, volumes=volumes, run={**decision.run, **unseen})
            ungrouped = {name: history for name, history in ungrouped.items() if name not in unseen}
    if mode is RunChoiceMode.SAME_RUN:
        decisions += _choose_same_run(ungrouped)
    return decisions


def _needs_consent(decision: _Decision, mode: RunChoiceMode) -> bool:
    if not decision.run:
        return True
    if mode is RunChoiceMode.ONE_RUN:
        return False  # a rollback is meant to go back in time
    if all(each.meets_objective for each in decision.run.values()):
        return False  # the group counts as protected by this run, so its administrator accepts that loss
    # One volume has been failing for a while. Going back would silently lose much data of the others.
    return _count_runs_back(decision.volumes, decision.run) > MAX_RUNS_BACK


# Which volumes are in a consistency group


def _current_groups(histories: Histories) -> dict[str, set[Hashable]]:
    """Return the site and name of each volume's groups: those that any of its backups names, unless it has left.
    Each volume leaves on its own, so one can remain in a group that all others have left."""
    last_complete = {(each.site, each.run.group): each for each in _complete_oldest_first(histories)}
    groups: dict[str, set[Hashable]] = {name: set() for name in histories}
    for name, history in histories.items():
        for position, backup in enumerate(history):
            if not backup.run.group:
                continue
            if _was_removed_from_group(backup, last_complete.get((backup.site, backup.run.group))):
                continue
            if any(_ends_group(newer, backup) for newer in history[:position]):
                continue
            groups[name].add((backup.site, backup.run.group))
    return groups


def _was_removed_from_group(backup: Backup, last_complete: Backup | None) -> bool:
    """Return True if the group has since been complete without this volume, which was deselected or detached."""
    if last_complete is None:
        return False
    return last_complete.at > backup.at and backup.volume_id not in last_complete.run.members


def _ends_group(newer: Backup, older: Backup) -> bool:
    """Return True if the newer backup of a volume shows that the group of the older one no longer applies."""
    if newer.run.group and not newer.run.is_complete:
        # The volume may have to go back to the older backup, and then needs the members of that time.
        return False
    if not newer.run.policy:
        # A manual backup says nothing about a policy. But a complete manual group replaces an earlier manual one.
        return bool(newer.run.group) and not older.run.policy
    if newer.run.policy == older.run.policy:
        # The policy's later run shows its current group, or that its hooks were removed.
        return True
    if newer.volume_id != older.volume_id:
        # The volume was restored, and another policy has taken over.
        return True
    # A second policy may run beside the group's own. Only time shows that it has replaced that.
    return newer.at - older.at > GROUP_LIFETIME


# Which run a consistency group gets


def _choose_for_group(group: Histories) -> list[_Decision]:
    """Give all volumes the newest run in which each has a backup that is safe for the group, however old it is."""
    safe = _safe_backups(group)
    if run := _newest_common_run(safe):
        return [_Decision(group, run, is_group=True)]
    # A volume that has joined since the last complete run must not take that run from the others. It gets no backup,
    # because none of its own fits theirs. If the others have no common run either, they get none too.
    joined = _joined_since_last_complete_run(group, safe)
    others = [name for name in group if name not in joined]
    return [
        _Decision(_only(joined, group), run={}, joined_group=group),
        _Decision(_only(others, group), _newest_common_run(_only(others, safe)), is_group=True),
    ]


def _unseen_members(decision: _Decision, ungrouped: Histories) -> _RunBackups:
    """Return the backups of the volumes that must go back with a group whose run is from before it was formed.

    A member that has failed in every run of the group has no backup that names the group. So each volume of the chosen
    run counts as a member, unless one of the group's runs has backed it up outside the group."""
    chosen = next(iter(decision.run.values()), None)
    if chosen is None or chosen.run.group:
        return {}
    grouped = [each for each in _all_backups(decision.volumes) if each.run.group]
    if not grouped or chosen.at > min(each.at for each in grouped):
        return {}  # a later run outside the group, which is trusted
    runs_of_group = set(map(_run_with_repeats, grouped))
    unseen = {}
    for name, history in ungrouped.items():
        in_run = next((each for each in history if each.run_key == chosen.run_key), None)
        if in_run and runs_of_group.isdisjoint(map(_run_with_repeats, history)):
            unseen[name] = in_run
    return unseen


def _safe_backups(group: Histories) -> Histories:
    """Return the histories without the backups that the group must not get. A later run outside the group is
    trusted unless it is known to be incomplete; any other must be known to be complete."""
    grouped = [each for each in _all_backups(group) if each.run.group]
    complete_runs = {(each.run_key, each.run.group) for each in grouped if each.run.is_complete}
    formed_at = min(each.at for each in grouped)

    def is_safe(backup: Backup) -> bool:
        if backup.run.group:
            # The check of one member counts for all. That of another may have stopped at a newer run.
            return (backup.run_key, backup.run.group) in complete_runs
        if backup.at > formed_at:
            # A manual run or a second policy, such as the last backup before a planned move. It has newer data.
            return not backup.run.missing
        # The run is from before the hooks were added. If the group has never been complete, some members are unknown,
        # and only a complete run can have them all. A backup that was made alone is complete, but has no others.
        return backup.run.is_complete and not backup.is_made_alone

    return {name: list(filter(is_safe, history)) for name, history in group.items()}


def _joined_since_last_complete_run(group: Histories, safe: Histories) -> list[str]:
    """Return the volumes that were added to the group after its last complete run. Without such a run, return none."""
    complete_runs = {(each.run_key, each.run.group): each for each in _complete_oldest_first(group) if each.run.group}
    if not complete_runs:
        return []
    members = max(complete_runs.values(), key=_rank).run.members
    requested_ids = {each.volume_id for each in _all_backups(group)}
    is_member_absent = not requested_ids.issuperset(members)
    joined = []
    for name, history in group.items():
        was_in_complete_group = any(each.run.group for each in safe[name])
        is_listed_as_member = any(each.run.group and each.volume_id in members for each in history)
        # After a failback, a restored volume may be the absent member under a new ID. The run is then outdated.
        may_replace_member = history[0].is_restored and is_member_absent
        if not (was_in_complete_group or is_listed_as_member or may_replace_member):
            joined.append(name)
    return joined


# Which run the other volumes get with SAME_RUN


def _choose_same_run(ungrouped: Histories) -> list[_Decision]:
    """Move each volume back to its newest complete run. These volumes do not need each other, so wherever that run is
    of no use, they keep their newest backups."""
    last_of_policy = {
        (each.site, each.run.policy): each for each in _complete_oldest_first(ungrouped) if each.run.policy
    }
    runs: dict[Hashable, dict[str, Backup]] = defaultdict(dict)
    for name, history in ungrouped.items():
        backup = next((each for each in history if each.run.is_complete), None)
        if backup is None:
            continue
        if backup.meets_objective is False and backup != history[0]:
            continue  # the PVC has counted as protected by its newer backup, whatever became of the others
        last = last_of_policy.get((backup.site, backup.run.policy))
        if last is not None and last.run.original_id != backup.run.original_id:
            continue  # the policy has a later complete run, so it no longer selects this volume
        runs[_run_with_repeats(backup)][name] = backup
    recent = [run for run in runs.values() if _count_runs_back(ungrouped, run) <= MAX_RUNS_BACK]
    return [_Decision(_only(run, ungrouped), run) for run in recent]


# Runs and histories


def _newest_common_run(histories: Histories) -> _RunBackups:
    """Return the newest run that has a backup in each of these histories, or an empty one."""
    runs: dict[Hashable, dict[str, Backup]] = defaultdict(dict)
    for name, history in histories.items():
        for backup in history:
            runs[backup.run_key].setdefault(name, backup)
    # A common run is in the first history, so these are ordered newest first.
    common = [run for run in runs.values() if len(run) == len(histories)]
    return common[0] if common else {}


def _count_runs_back(histories: Histories, run: _RunBackups) -> int:
    """Count the runs that are newer than `run`. Run numbers also reveal those that retention has deleted."""
    chosen = next(iter(run.values()))
    newer = _newer_runs(histories, run)
    of_same_policy = [each for each in newer if (each.site, each.run.policy) == (chosen.site, chosen.run.policy)]
    newest_number = max((each.run.number for each in of_same_policy), default=chosen.run.number)
    return max(len(newer), newest_number - chosen.run.number)


def _newer_runs(histories: Histories, run: _RunBackups) -> list[Backup]:
    """Return one backup of each run in which a volume of `run` has a newer backup. A run and its repeats count once."""
    newer: dict[Hashable, Backup] = {}
    for name, chosen in run.items():
        history = histories[name]
        for backup in history[: history.index(chosen)]:
            newer[_run_with_repeats(backup)] = backup
    return list(newer.values())


def _run_with_repeats(backup: Backup) -> Hashable:
    return backup.site, backup.run.policy, backup.run.original_id


def _only(names: Iterable[str], histories: Histories) -> Histories:
    return {name: histories[name] for name in names}


def _all_backups(histories: Histories) -> Iterator[Backup]:
    for history in histories.values():
        yield from history


def _complete_oldest_first(histories: Histories) -> list[Backup]:
    """Return the backups of complete runs. A dictionary that is built from them has the newest for each key."""
    return sorted((each for each in _all_backups(histories) if each.run.is_complete), key=_rank)


def _rank(backup: Backup) -> tuple[bool, datetime, str]:
    return backup.rank


def _connected_names(links: Mapping[str, set[Hashable]]) -> Iterator[list[str]]:
    """Yield the names that share a link, directly or through others. Names without links are left out."""
    unvisited: dict[Hashable, list[str]] = defaultdict(list)
    for name, own_links in links.items():
        for link in own_links:
            unvisited[link].append(name)
    while unvisited:
        connected: set[str] = set()
        links_to_follow = [next(iter(unvisited))]
        while links_to_follow:
            for name in unvisited.pop(links_to_follow.pop(), []):
                connected.add(name)
                links_to_follow.extend(links[name])
        yield sorted(connected)


# What the user is told. Nothing below changes which backup a volume gets.


def _related_names(
    histories: Histories, groups: Mapping[str, set[Hashable]], chosen: Mapping[str, Backup]
) -> Iterator[list[str]]:
    """Connect the volumes that share a group or a policy, or of which one has a backup in the run that another gets."""
    chosen_runs = {each.run_key for each in chosen.values()}
    links: dict[str, set[Hashable]] = {}
    for name, backup in chosen.items():
        own_runs = {each.run_key for each in histories[name]}
        links[name] = groups[name].union(own_runs & chosen_runs)
        if backup.run.policy:
            links[name].add(backup.run.policy)
    return _connected_names(links)


def _skipped_backups(decision: _Decision) -> list[Backup]:
    """Return the newest backup of each volume that does not get it."""
    return [history[0] for name, history in decision.volumes.items() if history[0] != decision.run.get(name)]


def _explain(decision: _Decision) -> str:
    names = format_names(list(decision.volumes))
    newest = max(_skipped_backups(decision), key=_rank)
    missing = _describe_missing(newest, decision.joined_group or decision.volumes)
    cause = f"the newest, of {format_time(newest.at)}, is skipped because it has no usable backup of {missing}"
    if not decision.run:
        return f"no complete run of {names} was found; {cause}"
    in_bank = len(_newer_runs(decision.volumes, decision.run))
    runs_back = _count_runs_back(decision.volumes, decision.run)
    age = format_time(last_snapshot_at(decision.run.values()))
    if runs_back > in_bank:
        age += f", {runs_back} runs back"
    noun = "runs" if in_bank > 1 else "run"
    return f"the last complete run of {names} is of {age}. The bank has {in_bank} newer {noun}; {cause}"


def _describe_missing(backup: Backup, histories: Histories) -> str:
    """Name the requested volumes that the backup's run lacks, or else the others that it lacks."""
    absent = []
    for name, history in histories.items():
        if all(each.run_key != backup.run_key for each in history):
            absent.append(name)
    return format_names(absent) or backup.run.missing or "at least one volume"


def describe_mixed_runs(backups: Mapping[str, Backup]) -> str:
    """Return a warning that lists the runs of these backups, or "" if they are of one run."""
    runs: dict[Hashable, list[str]] = defaultdict(list)
    for name in sorted(backups, key=lambda name: backups[name].at):
        runs[backups[name].run_key].append(name)
    if len(runs) <= 1:
        return ""
    listed = [f"{format_names(names)} of {format_time(backups[names[0]].at)}" for names in runs.values()]
    return (
        f"the backups are from different runs, and may not be consistent with each other: {format_names(listed, '; ')}"
    )


def last_snapshot_at(backups: Iterable[Backup]) -> datetime:
    return max(each.at for each in backups)
