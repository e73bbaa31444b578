"""Builds the list of volumes and PVCs from the objects of a cluster. Pure functions.

| Step | File |
|---|---|
| List the backups, and which are usable | backups.py |
| Collect what each namespace says about each volume | summaries.py |
| Find the PVCs and their volumes | pvcs.py |
| Judge each volume once, whatever the number of namespaces | verdicts.py, with health.py |
| Put the former volumes of a PVC below it | folding.py |
| Say what is not known | gaps.py |
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from cinderbank.api.cluster_backup_bank import MAX_LISTED_ENTRIES
from cinderbank.api.view import BackupBank, ClusterBackupBank
from cinderbank.bank.catalog.backup import Backup
from cinderbank.client.protection import PROTECTED
from cinderbank.client.volumes.backups import BackupRow, find_successions, list_backups, restore_warnings
from cinderbank.client.volumes.drills import last_drills
from cinderbank.client.volumes.folding import fold_volumes
from cinderbank.client.volumes.gaps import Gap, find_gaps, find_notes, listed_projects
from cinderbank.client.volumes.health import Health
from cinderbank.client.volumes.objects import ByKind, CachedObject, group_by_kind, whole_objects
from cinderbank.client.volumes.pvcs import Pvc, Surroundings, find_pvcs, has_complete_report
from cinderbank.client.volumes.summaries import VolumeSummary, merge_summaries, protecting, summarize_volumes
from cinderbank.client.volumes.verdicts import (
    NO_BACKUP,
    NOT_SELECTED,
    ONLY_IN_BANK,
    OTHER_SITE,
    UNKNOWN,
    Verdict,
    judge_report,
    judge_summaries,
)
from cinderbank.client.volumes.volume import Volume
from cinderbank.facts import RunWarning
from cinderbank.kube.objects import BACKUP_BANK, CLUSTER_BACKUP_BANK, VOLUME_RESTORE, Name
from cinderbank.lineage import is_root_disk_id, source_pvc

NO_SURROUNDINGS = Surroundings()


@dataclass(frozen=True, slots=True, kw_only=True)
class Counts:
    protected: int
    at_risk: int | None
    """None if no volume is known to be at risk, but some volumes are not known."""
    other_sites: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Overview:
    volumes: list[Volume]
    """The least protected first, and the replaced ones last."""
    counts: Counts
    gaps: list[Gap]
    notes: list[str]
    """What else the list may lack."""
    health: Health
    backups: list[BackupRow]
    """The newest first."""
    by_bank: Mapping[Name, list[Backup]] = field(repr=False)
    warnings: Mapping[tuple[str, ...], tuple[RunWarning, ...]]
    """What is newer than the newest usable backup of a volume, by namespace, bank, site and ID of that backup."""
    records: Mapping[Name, VolumeSummary]
    """What one namespace says about a volume, by namespace and ID."""
    objects: ByKind = field(repr=False)
    surroundings: Surroundings = field(repr=False)
    knows_drills: bool = True
    """False if the user may not list VolumeRestores."""

    @property
    def current(self) -> list[Volume]:
        """The volumes that nothing has replaced. A PVC that exists has exactly one."""
        return [each for each in self.volumes if not (each.is_replaced or each.is_folded)]

    @property
    def pvcs(self) -> list[Volume]:
        return [each for each in self.volumes if each.pvc]


def build_overview(items: Iterable[CachedObject], now: float, surroundings: Surroundings = NO_SURROUNDINGS) -> Overview:
    items = list(items)
    by_kind = group_by_kind(items)
    health = Health(items, now, surroundings.operators)
    backups, by_bank = list_backups(by_kind, now)
    successions = find_successions(backups, by_bank)
    records = summarize_volumes(by_kind, backups, surroundings.projects, now)
    pvcs = find_pvcs(by_kind, records, surroundings, now)

    builder = _VolumeBuilder(by_kind, records, surroundings, health, now)
    bound_ids = {each.volume_id for each in pvcs}
    volumes = [builder.build(each.volume_id, each) for each in pvcs]
    volumes += (builder.build(each, None) for each in builder.volume_ids if each not in bound_ids)
    volumes = sorted(fold_volumes(volumes, successions, listed_projects(by_kind, surroundings)), key=_order)

    gaps = find_gaps(by_kind, records, surroundings)
    return Overview(
        volumes=volumes,
        counts=_count(volumes, gaps, by_kind),
        gaps=gaps,
        notes=list(find_notes(by_kind)),
        health=health,
        backups=backups,
        by_bank=by_bank,
        warnings=dict(restore_warnings(by_bank, successions)),
        records=records,
        objects=by_kind,
        surroundings=surroundings,
    )


class _VolumeBuilder:
    """Makes one entry of all that the namespaces say about a volume. Its ID is the same in each of them."""

    def __init__(
        self,
        by_kind: ByKind,
        records: Mapping[Name, VolumeSummary],
        surroundings: Surroundings,
        health: Health,
        now: float,
    ) -> None:
        self._surroundings = surroundings
        self._health = health
        self._now = now
        self._drills = last_drills(whole_objects(by_kind[VOLUME_RESTORE]))
        self._records: dict[str, dict[str, VolumeSummary]] = defaultdict(dict)
        for (namespace, volume_id), summary in records.items():
            if volume_id:  # an invalid object may lack it
                self._records[volume_id][namespace] = summary
        self.volume_ids = list(self._records)
        banks = [BackupBank(each.raw) for each in by_kind[BACKUP_BANK]]
        self._served = {each.metadata.namespace for each in banks if each.spec.cluster_bank}
        self._reported = {each.metadata.namespace for each in banks if has_complete_report(each)}
        self._parents = [ClusterBackupBank(each.raw) for each in by_kind[CLUSTER_BACKUP_BANK]]

    def build(self, volume_id: str, pvc: Pvc | None) -> Volume:
        records = self._records.get(volume_id, {})
        namespaces = sorted(records, key=lambda each: _home_order(each, records[each]))
        if pvc and (pvc.report or not namespaces):
            namespaces.sort(key=lambda each: each != pvc.namespace)
            home = pvc.namespace
        else:
            home = namespaces[0]
        summaries = [records[each] for each in namespaces]
        summary = merge_summaries(summaries)
        restorable = (row for row in summary.counted if not row["fault"])
        newest = next(iter(protecting(summary.counted, self._now)), None) or next(restorable, None)
        return Volume(
            volume_id=volume_id,
            namespace=home,
            pvc=pvc,
            pvc_label=pvc.label if pvc else _former_pvc(summary, newest),
            summary=summary,
            verdict=self._judge_pvc(pvc, summaries) if pvc else self._judge_volume(volume_id, home, summary, summaries),
            newest=newest,
            last_drill=self._drills.get(volume_id),
        )

    def _judge_pvc(self, pvc: Pvc, summaries: Sequence[VolumeSummary]) -> Verdict:
        if pvc.report:
            return judge_report(pvc.report, self._health, self._now, merge_summaries(summaries))
        if pvc.lack:
            return Verdict.of(pvc.lack)
        if not any(each.policies for each in summaries) and self._is_left_out(pvc):
            return Verdict.of(NOT_SELECTED)
        if pvc.volume_id:
            return judge_summaries(summaries, self._health, self._now)
        # A backup of the provisioned volume would have revealed its ID. Any other volume may have backups.
        return Verdict.of(NO_BACKUP if pvc.has_first_volume else UNKNOWN)

    def _is_left_out(self, pvc: Pvc) -> bool:
        """Return True if the ClusterBackupBanks have seen the PVC, and do not select its namespace."""
        parents = [each for each in self._parents if each.status.pvcs]
        return bool(parents) and pvc.namespace not in self._served and all(_skips(each, pvc) for each in parents)

    def _judge_volume(
        self, volume_id: str, home: str, summary: VolumeSummary, summaries: Sequence[VolumeSummary]
    ) -> Verdict:
        if summary.backups and not summary.is_in_project:
            if not summary.is_own:
                return Verdict.of(OTHER_SITE if any(not row["fault"] for row in summary.backups) else NO_BACKUP)
            if self._is_gone(volume_id, home, summary):
                return Verdict.of(ONLY_IN_BANK)
        return judge_summaries(summaries, self._health, self._now)

    def _is_gone(self, volume_id: str, home: str, summary: VolumeSummary) -> bool:
        """Return True if a volume that no PVC has and no list names needs no more backups."""
        if all(row["inClusterBank"] for row in summary.backups):  # such a bank protects only PVCs
            return home in self._reported or self._surroundings.lists_pvcs_of(home)
        return home in self._surroundings.projects and not is_root_disk_id(volume_id)


def _skips(parent: ClusterBackupBank, pvc: Pvc) -> bool:
    entries = parent.status.not_protected or ()
    for entry in entries:
        if entry.name == pvc.name and entry.namespace == pvc.namespace:
            return entry.reason == NOT_SELECTED
    # The list begins with the least protected. If it is cut among the skipped PVCs, the rest is skipped too.
    is_cut = len(entries) == MAX_LISTED_ENTRIES and Verdict.of(entries[-1].reason).severity == "plain"
    checked_at = parent.status.last_check_time
    return is_cut and bool(checked_at and pvc.created_at and pvc.created_at < checked_at)


def _home_order(namespace: str, summary: VolumeSummary) -> tuple[object, ...]:
    """Return a sort key that puts the namespace first which does most for the volume."""
    is_running = any(each.is_running for each in summary.policies)
    newest_at = summary.backups[0]["time"] if summary.backups else 0
    return not is_running, not summary.policies, not summary.has_volume_backup, -newest_at, namespace


def _former_pvc(summary: VolumeSummary, newest: BackupRow | None) -> str:
    """Return the PVC that the volume's backups name. They are more reliable than Cinder's metadata."""
    if backup := newest or next(iter(summary.counted), None):
        return backup["claim"]
    return "/".join(source_pvc({}, summary.facts.metadata) or ()) if summary.facts else ""


def _order(volume: Volume) -> tuple[object, ...]:
    newest_at = volume.newest["time"] if volume.newest else 0
    if volume.is_replaced:
        return True, 0, -newest_at, volume.name
    return False, volume.verdict.rank, newest_at, volume.name


def _count(volumes: Sequence[Volume], gaps: Sequence[Gap], by_kind: ByKind) -> Counts:
    verdicts = [each.verdict for each in volumes if not (each.is_replaced or each.is_folded)]
    # These overlap with the list and with each other, so each is only a lower bound.
    bounds = [sum(each.is_at_risk for each in verdicts), *(each.at_risk for each in gaps)]
    for item in by_kind[CLUSTER_BACKUP_BANK]:
        if pvcs := ClusterBackupBank(item.raw).status.pvcs:
            bounds.append(pvcs.unprotected + pvcs.lost)
    at_risk = max(bounds)
    return Counts(
        protected=sum(each.reason == PROTECTED for each in verdicts),
        at_risk=None if gaps and not at_risk else at_risk,
        other_sites=sum(each.verdict.reason == OTHER_SITE and not each.is_replaced for each in volumes),
    )
