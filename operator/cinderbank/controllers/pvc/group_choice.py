"""Gives one run to the PVCs of a consistency group that are populated through dataSourceRef.

Each PVC has its own VolumeRestore, and they may be created minutes apart. So each decides alone, from the same facts:

| the other PVCs of the group | the PVC gets |
|---|---|
| One has just got a backup. | its backup of that run |
| All are Pending, or do not exist yet. | what `restore --all-pvcs` would give it |
| Some are live, so no run fits them. | what `restore --pvc` of the Pending ones would give it: alone, its newest backup |

If there is no such backup, its restore fails, and the PVC stays Pending.
"""

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Any

from cinderbank.api.view import EPOCH, AnyKind, VolumeRestore, or_empty, raw_json
from cinderbank.api.volume_restore import BankSource, VolumeRestoreSpec
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.run_choice import (
    NO_COMMON_RUN,
    Histories,
    RunChoice,
    RunChoiceMode,
    choose_backups,
    last_snapshot_at,
)
from cinderbank.bank.catalog.search import VolumeHistory
from cinderbank.bank.catalog.selector import NEWER_SKIPPED, limit_warnings
from cinderbank.errors import format_names
from cinderbank.facts import BackupId, BackupSelector, RunWarning, Selection, SelectionFailure
from cinderbank.kube.client import KubeApi
from cinderbank.kube.objects import VOLUME_RESTORE
from cinderbank.kube.paths import kind_path, pvc_path
from cinderbank.lineage import PVC_NAME_TAG
from cinderbank.runs.intents import persistent_volume_name
from cinderbank.runs.state import Phase, required
from cinderbank.text.mappings import value_at
from cinderbank.text.time_format import format_time

_LIVE_AFTER = timedelta(hours=1)
"""A PVC that was restored so long before another is created has gone on without it. A StatefulSet needs only minutes."""
_MAX_NAMES_CHARACTERS = 450
"""An Event has space for only 1,024 characters. In a larger group, the command of each PVC restores only that one."""


@dataclass
class _OtherPvcs:
    """The other PVCs of the group, by name. Those that do not exist are in none of these."""

    live: list[str] = field(default_factory=list)
    pending: list[str] = field(default_factory=list)
    restored: dict[str, VolumeRestore] = field(default_factory=dict)


@dataclass(frozen=True)
class GroupBank:
    """The bank of a VolumeRestore that populates the PVC `name`. Only `select` differs."""

    bank: StoredBank
    api: KubeApi
    namespace: str
    name: str
    spec: VolumeRestoreSpec

    def __getattr__(self, attribute: str) -> Any:
        return getattr(self.bank, attribute)

    def select(self, selector: BackupSelector) -> Selection:
        own = self.bank.history(selector)
        if isinstance(own, SelectionFailure):
            return own
        if not _shows_group(own.backups):
            return own.to_selection()
        candidates = self._candidates(own)
        others = self._read_others(candidates, own.newest, selector)
        is_known_group = any(each.run.group and each.run.is_complete for each in own.backups)
        if is_known_group and (joined := self._join(own, others.restored)):
            return joined  # the usual case for all but the first PVC, which saves a search for each member
        histories = self._read_histories(own, candidates, selector)
        choice = choose_backups(histories)
        members = self._members_in(choice)
        pending = [self.name, *(name for name in others.pending if name in members)]
        if restored := {name: each for name, each in others.restored.items() if name in members}:
            if joined := self._join(own, restored):
                return joined
            cause = f"it has no usable backup in the run from which {format_names(restored)} of its group is restored"
            return self._refusal(cause, pending, {}, selector)
        if any(name in members for name in others.live):
            mode = RunChoiceMode.GROUPS if len(pending) > 1 else RunChoiceMode.MIXED
            choice = choose_backups({name: histories[name] for name in pending}, mode)
        if unaware := [name for name in _unaware_pvcs(choice, histories) if name in members]:
            cause = f"{format_names(unaware)} has no backup with its group yet, and gets a newer run than the group"
            return self._refusal(cause, pending, {}, selector)
        return self._to_selection(own, choice, selector)

    def _candidates(self, own: VolumeHistory) -> list[str]:
        pvcs = {each.pvc for each in own.possible_members if each.pvc}
        return sorted(name for namespace, name in pvcs if namespace == self.namespace and name != self.name)

    def _read_histories(self, own: VolumeHistory, names: Sequence[str], selector: BackupSelector) -> Histories:
        histories = {self.name: own.backups}
        for name in names:
            found = self.bank.history(replace(selector, tags={**selector.tags, PVC_NAME_TAG: name}))
            if not isinstance(found, SelectionFailure) and found.backups:  # its own restore reports a failure
                histories[name] = found.backups
        return histories

    def _members_in(self, choice: RunChoice) -> Sequence[str]:
        """Return the PVCs that are chosen together with this one. None if it has left its group."""
        decided = (*choice.groups, *(each.names for each in choice.held_back))
        return next((names for names in decided if self.name in names), ())

    def _read_others(self, members: Sequence[str], newest: Backup, selector: BackupSelector) -> _OtherPvcs:
        # The restores are read before the PVCs: if one has completed, its PVC is seen with its volume.
        restores = [*map(VolumeRestore, self.api.list_all(kind_path(VOLUME_RESTORE, self.namespace)))]
        listed = self.api.list_all(pvc_path(self.namespace))
        pvcs = {raw["metadata"]["name"]: raw for raw in listed if not AnyKind(raw).is_deleting}
        created_at = AnyKind(pvcs.get(self.name)).metadata.creation_timestamp or EPOCH
        last_backup_here_at = newest.at if newest.site == self.bank.site else EPOCH
        others = _OtherPvcs()
        for name in members:
            volume = value_at(pvcs.get(name), "spec.volumeName") or ""
            restore = _find_restore(restores, name, volume)
            if restore and _is_for(restore, selector) and not _has_gone_on(restore, created_at, last_backup_here_at):
                others.restored[name] = restore
            elif volume:
                others.live.append(name)
            elif name in pvcs:
                others.pending.append(name)
        return others

    def _join(self, own: VolumeHistory, restored: Mapping[str, VolumeRestore]) -> Selection | None:
        """Return the PVC's backup in the run that other members have got, even if the bank has a newer one by now."""
        histories: dict[str, Sequence[Backup]] = {self.name: own.backups}
        for name, restore in restored.items():
            resolved = required(restore.status.resolved)
            about = self.bank.find(BackupId(resolved.backup_id), resolved.site)
            if about is None:
                return None  # it was deleted, so its run is unknown
            histories[name] = [Backup.of(about)]
        if not restored or (chosen := choose_backups(histories, RunChoiceMode.ONE_RUN).backups.get(self.name)) is None:
            return None
        reason = (
            f"{format_names(restored)} of its consistency group is restored from the run of {format_time(chosen.at)}"
        )
        return _select(own, chosen, f"the newer {own.newest}, is skipped: {reason}")

    def _to_selection(self, own: VolumeHistory, choice: RunChoice, selector: BackupSelector) -> Selection:
        held = next((each for each in choice.held_back if self.name in each.names), None)
        if held and held.needs_consent:
            run = {name: choice.backups[name] for name in held.names if name in choice.backups}
            return self._refusal(held.message, held.names, run, selector)
        return _select(own, choice.backups[self.name], held.message if held else "")

    def _refusal(
        self, cause: str, names: Sequence[str], old_run: Mapping[str, Backup], selector: BackupSelector
    ) -> SelectionFailure:
        as_of = [f"--as-of={selector.as_of.isoformat()}"] if selector.as_of else []
        mixed = self._command(names, selector, *as_of, "--mixed-runs")
        message = f"the PVC stays Pending. For the newest backups, which may not be consistent, run `{mixed}`"
        if old_run:
            at = last_snapshot_at(old_run.values())
            message += f". For the run of {format_time(at)}, use --as-of={at.isoformat()} instead of --mixed-runs"
        return SelectionFailure(NO_COMMON_RUN, f"{message}. The cause: {cause}")

    def _command(self, names: Sequence[str], selector: BackupSelector, *options: str) -> str:
        words = ["cinderbank", "restore", "--reserve", "--wait", "-n", self.namespace]
        words.append(f"--bank={required(self.spec.source.bank).bank_ref.name}")
        if selector.site:
            words.append(f"--site={selector.site}")
        words += [f"--map-type={old}={new}" for old, new in self.spec.mappings.volume_type.items()]
        words += [f"--map-zone={old}={new}" for old, new in self.spec.mappings.availability_zone.items()]
        pvcs = [f"--pvc={name}" for name in sorted(names)]
        if len(" ".join(pvcs)) > _MAX_NAMES_CHARACTERS:
            pvcs = [f"--pvc={self.name}"]
        return shlex.join([*words, *pvcs, *options])


def _shows_group(history: Sequence[Backup]) -> bool:
    return bool(history) and bool(choose_backups({"": history}).groups)


def _unaware_pvcs(choice: RunChoice, histories: Histories) -> list[str]:
    """Return the PVCs that the choice takes back, although their own restores see no group and take the newest."""
    moved = [name for name, chosen in choice.backups.items() if chosen.key != histories[name][0].key]
    return [name for name in moved if not _shows_group(histories[name])]


def _select(own: VolumeHistory, chosen: Backup, why_not_newest: str) -> Selection:
    newest = own.to_selection()
    if chosen.key == own.newest.key:
        return newest
    return replace(
        newest,
        backup_id=chosen.backup_id,
        site=chosen.site,
        snapshot_at=chosen.at,
        message=f"{chosen}, is of the run that its consistency group gets",
        warnings=limit_warnings([RunWarning(NEWER_SKIPPED, why_not_newest), *newest.warnings]),
    )


def _is_for(restore: VolumeRestore, selector: BackupSelector) -> bool:
    """Return False if the policy has asked for another time or site since that restore. Its run is then unwanted."""
    asked = or_empty(restore.spec.source.bank, BankSource).selector
    if not raw_json(asked):
        return True  # a command has named its backup
    return (required(asked).as_of, required(asked).site) == (selector.as_of, selector.site)


def _find_restore(restores: Sequence[VolumeRestore], pvc: str, volume: str) -> VolumeRestore | None:
    """Return the restore that has given the PVC this PersistentVolume or, if it has none, has chosen its backup."""
    for each in restores:
        target = each.spec.target.persistent_volume_claim
        if target is None or target.name != pvc or each.spec.dry_run or each.status.resolved is None:
            continue
        if volume and persistent_volume_name(each.metadata.uid) == volume:
            return each
        if not volume and each.status.outcome is None and not each.is_deleting:
            return each
    return None


def _has_gone_on(restore: VolumeRestore, created_at: datetime, last_backup_here_at: datetime) -> bool:
    """Return True if the application has run on this restore before the PVC that is now populated was created."""
    outcome = restore.status.outcome
    if outcome is None or outcome.phase != Phase.COMPLETED.value:
        return False
    return created_at - outcome.at > _LIVE_AFTER or last_backup_here_at > outcome.at
