"""Selects the sources of a standby, and the newest complete run of each. Pure functions.

The bank does not say how many backups a run has, except for a set. So a run counts as complete once it has every volume of
the two runs before it. A volume that has missed two runs in a row no longer holds the others back, unless they form a set.
"""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Collection, Iterable, Mapping, Sequence

from cinderbank import lineage
from cinderbank.api.volume_standby import StandbySelector
from cinderbank.ports.bank import BackupDescription
from cinderbank.restore.standby_state import source_name

Run = Mapping[str, BackupDescription]
"""By source."""


def selects(selector: StandbySelector, namespace: str, source: str, volume_id: str, volume_name: str) -> bool:
    """`namespace` is that of the VolumeStandby."""
    volume = {volume_id, volume_name}
    claim = {source, source.removeprefix(f"{namespace}/")} if "/" in source else set()
    if not (volume | claim).isdisjoint(selector.exclude):
        return False
    if not (selector.volumes or selector.pvcs or selector.namespaces):
        return True
    is_named = not volume.isdisjoint(selector.volumes) or not claim.isdisjoint(selector.pvcs)
    return is_named or source.rpartition("/")[0] in selector.namespaces


def run_name(backup: BackupDescription) -> str:
    """As `lineage.run_of`, but the repeat of a failed backup completes its run, and a single backup is a run."""
    run = lineage.run_of(backup.tags, backup.backup_name) or backup.backup_id
    repeated = backup.tags.get(lineage.RUN_TAG, "").partition("-")[0][:14]
    return f"{_policy(run)}/{repeated}" if repeated and _policy(run) else run


def _policy(run: str) -> str:
    name, _, time = run.partition("/")
    return name if len(time) == 14 and time.isdecimal() else ""


def newest_complete(backups: Sequence[BackupDescription], sources: Collection[str]) -> dict[str, BackupDescription]:
    """The backup that each of `sources` should have. One without a complete run is left out."""
    runs: dict[str, dict[str, BackupDescription]] = defaultdict(dict)
    for each in sorted(_of_whole_sets(backups), key=lambda each: each.snapshot_at):
        if (source := source_name(each)) in sources:
            runs[run_name(each)][source] = each
    chosen: dict[str, BackupDescription] = {}
    last_of_policy: dict[str, deque[Run]] = defaultdict(lambda: deque(maxlen=2))
    last_of_source: dict[str, str] = {}
    for name, run in runs.items():
        if policy := _policy(name):
            expected = {each for earlier in last_of_policy[policy] for each in earlier}
            last_of_policy[policy].append(run)
        else:
            expected = {other for each in run if each in last_of_source for other in runs[last_of_source[each]]}
        # Manual backups of some volumes do not separate those of a policy.
        last_of_source |= {each: name for each in run if policy or not _policy(last_of_source.get(each, ""))}
        if expected <= run.keys():
            chosen |= run
    return chosen


def _of_whole_sets(backups: Sequence[BackupDescription]) -> Iterable[BackupDescription]:
    members = Counter(each.tags.get(lineage.SET_TAG) for each in backups)
    for each in backups:
        size = each.tags.get(lineage.SET_SIZE_TAG, "")[:3]
        if not size.isdecimal() or members[each.tags.get(lineage.SET_TAG)] >= int(size):
            yield each
