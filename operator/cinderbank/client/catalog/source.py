"""The one interface through which a plan learns of backups. bank_source.py implements it where the CLI reads the bank,
and operator_source.py where only the operator can."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import Protocol

from cinderbank.api.volume_restore import RestoreSelector
from cinderbank.bank.catalog.backup import Backup, VolumeKey
from cinderbank.bank.catalog.selector import group_by_volume, has_tags, is_in_time, skip_warnings
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.dry_runs import RestoreCheck
from cinderbank.facts import BackupSelector, RunWarning
from cinderbank.kube.objects import Raw
from cinderbank.restore.standby_state import StandbyMode
from cinderbank.text.mappings import value_at


@dataclass(frozen=True, slots=True)
class Lookup:
    """What the source of one VolumeRestore spec means."""

    spec: Raw
    backup: Backup | None = None
    """The newest backup that matches."""
    history: Sequence[Backup] = ()
    """That and the recent ones before it, each with the state of its run."""
    warnings: Sequence[RunWarning] = ()
    """Newer backups that were skipped, and other volumes that the user may have meant."""
    problem: ObjectProblem | None = None
    """Why there is no backup."""
    check: RestoreCheck | None = None
    """The check of a restore of `backup`, if the source had to make one anyway."""


class BackupSource(Protocol):
    """The backups of one bank. Every member may raise CinderbankError."""

    def volumes(self, site: str | None) -> list[VolumeKey]:
        """Return each volume of one site that has backups. Without `site` there must be only one."""

    def sample(self) -> list[Backup]:
        """Return enough backups to find every volume and PVC, and to determine which have replaced which."""

    def all_backups(self) -> list[Backup]:
        """Return the backups from which sets are made. Those with a `fault` only explain why a set is not the newest."""

    def recent_backups(self, volume_ids: Collection[str], max_age: timedelta) -> list[Backup]:
        """Return at least the backups of these volumes up to this age."""

    def gaps(self) -> list[RunWarning]:
        """Return warnings if the lists above may lack backups."""

    def list_problem(self) -> ObjectProblem | None:
        """Return why a restore of all volumes may miss some: a requested sync of the catalog has failed, or their
        backups were deleted before the time of a point-in-time view."""

    def look_up(self, specs: Mapping[str, Raw]) -> dict[str, Lookup]:
        """Return the history of the volume that each spec selects, from the present state of the bank."""

    def out_of_reach(self, found: Mapping[str, Lookup]) -> dict[str, list[RunWarning]]:
        """Return warnings about newer backups that these lookups cannot see: lost, in another bank, or excluded."""

    def unlisted(self, listed: Mapping[str, Lookup]) -> dict[str, Lookup]:
        """Compare backups that were chosen from `all_backups` with what their specs select. Return warnings about newer
        ones that the list lacks, or a problem if one needs an encryption key."""


def outdated_list_problems(source: BackupSource, label: str, *, is_accepted: bool) -> dict[str, ObjectProblem]:
    """Return the problem of a command that means all volumes, and may not know the newest. It restores the others."""
    if is_accepted:
        return {}
    problem = source.list_problem()
    return {label: problem} if problem else {}


def deleted_before_view_problem(backups: str) -> ObjectProblem:
    message = (
        f"{backups} were the newest of their volumes, but were deleted or destroyed before --bucket-time."
        " `cinderbank bank history` shows the time at which each can be restored"
    )
    return explain_reason("DeletedBeforeBucketTime", message)


def selector_of(spec: Raw) -> BackupSelector | None:
    """Raises InvalidSpec."""
    selector = value_at(spec, "source.bank.selector")
    return RestoreSelector.read(selector, "selector").to(BackupSelector) if selector else None


def lost_warnings(found: Lookup, lost: Iterable[Backup]) -> list[RunWarning]:
    """Return a warning for each `lost` backup that the selector would have preferred. Only VolumeBackups record them."""
    newest = found.backup
    if newest is None or (wanted := selector_of(found.spec)) is None:
        return []

    def matches(backup: Backup) -> bool:
        if wanted.site not in (None, backup.site) or wanted.volume_id not in (None, backup.volume_id):
            return False
        has_name = backup.volume == newest.volume or wanted.volume_name in (None, backup.name)
        return has_name and is_in_time(backup, wanted) and has_tags(backup, wanted)

    return skip_warnings((each, each.fault) for each in lost if each.at > newest.at and matches(each))


def excluded_warnings(
    found: Mapping[str, Lookup], listed: Iterable[Backup], wanted: BackupSelector
) -> dict[str, list[RunWarning]]:
    """Warn of newer backups of the same data that a lookup cannot see, because of --site or --standby as-is."""
    usable = (each for each in listed if not each.fault and is_in_time(each, wanted) and has_tags(each, wanted))
    lineages: dict[str, list[Backup]] = defaultdict(list)
    for own in group_by_volume(usable).values():
        lineages[own[0].origin].append(own[0])
    warnings = {}
    for label, lookup in found.items():
        if newest := lookup.backup:
            newer = [each for each in lineages[newest.origin] if each.at > newest.at]
            reasons = [(each, _why_excluded(each, newest.site, lookup.spec)) for each in newer]
            warnings[label] = skip_warnings((each, reason) for each, reason in reasons if reason)
    return warnings


def _why_excluded(newer: Backup, site: str, spec: Raw) -> str:
    if newer.site != site and newer.is_restored:
        return f"the data has since been restored at another site; --site {newer.site} selects it"
    if newer.site == site and spec.get("standby") == StandbyMode.AS_IS:
        return "the standby does not have it. If the bank can be read, omit --standby as-is"
    return ""
