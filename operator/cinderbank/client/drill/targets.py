"""Decides which PVCs and volumes a drill command covers, and which backup of each it tests."""

import json
import time
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from hashlib import blake2b

from cinderbank.api.view import VolumeBackup, raw_json
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.backup_age import MAX_CLOCK_SKEW
from cinderbank.client.catalog.sync import sync_and_wait
from cinderbank.client.cluster import Cluster
from cinderbank.client.drill.objects import DrillOrder
from cinderbank.client.drill.recovery_gaps import recovery_gaps
from cinderbank.client.exclusion import Exclusion
from cinderbank.client.protection import NOT_CINDER, NOT_CONFIRMED, PVC_LOST, UNBOUND
from cinderbank.client.volumes.backups import BackupRow
from cinderbank.client.volumes.overview import Overview
from cinderbank.client.volumes.reading import read_overview
from cinderbank.client.volumes.verdicts import NO_BACKUP, NOT_SELECTED, ONLY_IN_BANK
from cinderbank.client.volumes.volume import Volume
from cinderbank.errors import SourceGone
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_BACKUP, Raw

_MAX_LIST_AGE_SECONDS = 120.0
_WITHOUT_VOLUME = {
    NOT_CINDER: "it is not a Cinder volume",
    UNBOUND: "it has no volume yet",
    PVC_LOST: "it has lost its PersistentVolume",
}
_SKIPPED = _WITHOUT_VOLUME | {
    "Excluded": "the ClusterBackupBank excludes it",
    NOT_SELECTED: "the ClusterBackupBank does not select its namespace",
}


@dataclass(frozen=True, kw_only=True)
class DrillRequest:
    """Fields are named after the CLI's options."""

    volumes: Sequence[str] = ()
    pvc: Sequence[str] = ()
    all_namespaces: bool = False
    exclude: Sequence[str] = ()
    bank: str | None = None
    volume_type: str | None = None
    availability_zone: str | None = None
    credentials: Raw | None = None
    dry_run: bool = False

    @property
    def has_names(self) -> bool:
        return bool(self.volumes or self.pvc)

    @property
    def digest(self) -> str:
        """Identifies a repeat of the command. A user may exclude more in the repeat, and keeps the other results."""
        names = sorted(self.volumes), sorted(self.pvc), self.all_namespaces
        settings = self.bank, self.volume_type, self.availability_zone, self.credentials
        return blake2b(json.dumps([names, settings], sort_keys=True).encode(), digest_size=8).hexdigest()

    def describe(self, namespace: str) -> str:
        scope = "all namespaces" if self.all_namespaces else f"namespace {namespace}"
        if self.has_names:
            scope = f"{', '.join([*self.pvc, *self.volumes])} in {scope}"
        return f"{scope}, bank {self.bank}" if self.bank else scope


@dataclass(frozen=True, slots=True, kw_only=True)
class DrillTarget:
    """One row of the report. It has a backup to test unless it has a problem."""

    namespace: str
    pvc: str
    volume_name: str
    volume_id: str
    backup: BackupRow | None = None
    problem: ObjectProblem | None = None
    is_excluded: bool = False

    @property
    def drill_namespace(self) -> str:
        """The namespace of its backup, which may differ from that of its PVC."""
        return self.backup["namespace"] if self.backup else self.namespace

    @property
    def snapshot_at(self) -> datetime | None:
        return datetime.fromtimestamp(self.backup["time"], UTC) if self.backup else None


class TargetFinder:
    """Reads the targets from the list of volumes. Every method may raise what Cluster raises."""

    def __init__(self, cluster: Cluster, request: DrillRequest) -> None:
        self._cluster = cluster
        self._request = request
        self._lists: dict[str, tuple[float, dict[str, Volume]]] = {}
        """The time of the last list of each namespace, and its volumes by ID."""

    def find(self) -> tuple[list[DrillTarget], list[ObjectProblem]]:
        """Return the targets, and why there may be more. Raises SourceGone for a name that matches nothing."""
        request = self._request
        outdated = self._sync_named_bank()
        overview = read_overview(self._cluster, everywhere=request.all_namespaces)
        targets = choose_targets(overview, request, time.time())
        listed = time.monotonic(), _by_id(overview)
        self._lists = {each.drill_namespace: listed for each in targets}
        return targets, outdated if request.has_names else outdated + _gaps(overview, targets)

    def _sync_named_bank(self) -> list[ObjectProblem]:
        """Update the catalog of --bank, and return why that has failed. Nothing else shows the backups of a copy."""
        request = self._request
        if not request.bank or request.dry_run:
            return []
        problems = []
        for bank in list(self._cluster.all(BACKUP_BANK, everywhere=request.all_namespaces)):
            if bank["metadata"]["name"] == request.bank:
                synced = sync_and_wait(Cluster(self._cluster.api, bank["metadata"]["namespace"]), bank)
                problems += [explain_reason(each.reason, each.message) for each in synced.warnings]
        return problems

    def renew(self, target: DrillTarget) -> DrillTarget:
        """Return the target with its newest backup by now. Its turn may come after retention has deleted the first."""
        namespace = target.drill_namespace
        listed_at, volumes = self._lists[namespace]
        if time.monotonic() - listed_at > _MAX_LIST_AGE_SECONDS:
            volumes = _by_id(read_overview(Cluster(self._cluster.api, namespace), everywhere=False))
            self._lists[namespace] = time.monotonic(), volumes
        volume = volumes.get(target.volume_id)
        backup = _newest_backup(volume, self._request, time.time()) if volume else None
        return _with_backup(target, backup, self._request)

    def order(self, target: DrillTarget, backup: BackupRow) -> DrillOrder:
        request = self._request
        cluster = Cluster(self._cluster.api, backup["namespace"])
        # A namespace may use several clouds, and only the VolumeBackup says which one has this volume.
        made = VolumeBackup(cluster.get(VOLUME_BACKUP, backup["name"]))
        return DrillOrder(
            bank=backup["bank"],
            site=backup["site"],
            backup_id=backup["backupID"],
            volume_id=target.volume_id,
            pvc=target.pvc,
            volume_name=target.volume_name,
            volume_type=request.volume_type,
            availability_zone=request.availability_zone,
            credentials=request.credentials or dict(raw_json(made.spec.cloud_credentials_ref)),
        )


def choose_targets(overview: Overview, request: DrillRequest, now: float) -> list[DrillTarget]:
    """Return the targets in the order of the report. Raises SourceGone for a name that matches nothing."""
    volumes = _named_volumes(overview, request) if request.has_names else filter(_is_covered, overview.current)
    targets = (_to_target(each, request, now) for each in volumes)
    return sorted(targets, key=lambda each: (each.namespace, not each.pvc, each.pvc, each.volume_name, each.volume_id))


def _is_covered(volume: Volume) -> bool:
    """Return True for a PVC, and for another volume that this site backs up. The rest of a project may be anybody's."""
    if volume.pvc or volume.policies:
        return True
    is_meant = bool(volume.backups) or volume.summary.has_volume_backup  # also if every backup has failed
    return is_meant and volume.is_own and volume.verdict.reason != ONLY_IN_BANK


def _named_volumes(overview: Overview, request: DrillRequest) -> list[Volume]:
    current = overview.current
    matches = {f"PVC {name!r}": [each for each in current if name in _pvc_names(each)] for name in request.pvc}
    for word in request.volumes:
        with_id = [each for each in overview.volumes if each.volume_id and each.volume_id == word.lower()]
        matches[f"volume {word!r}"] = with_id or [each for each in current if word in _names(each)]
    found: dict[tuple[str, str], Volume] = {}
    for name, volumes in matches.items():
        if not volumes:
            raise SourceGone(f"there is no {name}; `cinderbank get volumes` lists them, and -n selects the namespace")
        found |= {(each.pvc_label, each.volume_id): each for each in volumes}
    return list(found.values())


def _pvc_names(volume: Volume) -> set[str]:
    return {volume.pvc_label, volume.pvc_label.partition("/")[2]} - {""}


def _names(volume: Volume) -> set[str]:
    return {volume.name, volume.summary.cinder_name, *_pvc_names(volume)} - {""}


def _to_target(volume: Volume, request: DrillRequest, now: float) -> DrillTarget:
    namespace, _, pvc = volume.pvc_label.partition("/")
    target = DrillTarget(
        namespace=namespace or volume.namespace, pvc=pvc, volume_name=volume.name, volume_id=volume.volume_id
    )
    exclusion = Exclusion(request.exclude)
    if exclusion.matches_id(volume.volume_id) or any(map(exclusion.matches_name, _names(volume))):
        return replace(target, problem=explain_reason("Excluded", "--exclude matches it"), is_excluded=True)
    reason = volume.verdict.reason
    # A team may exclude a PVC from the cluster's backups because a policy of its own backs it up.
    if volume.verdict.is_skipped and not (request.has_names or volume.policies):
        return replace(target, problem=explain_reason(reason, _SKIPPED[reason]), is_excluded=True)
    if reason in _WITHOUT_VOLUME:
        return replace(target, problem=explain_reason(reason, _WITHOUT_VOLUME[reason]))
    return _with_backup(target, _newest_backup(volume, request, now), request)


def _newest_backup(volume: Volume, request: DrillRequest, now: float) -> BackupRow | None:
    """Return the newest backup, even if it is damaged: an older one that passes would hide that."""
    # A point-in-time view shows deleted backups, and one from the future would stay the newest.
    latest = now + MAX_CLOCK_SKEW.total_seconds()
    backups = [row for row in volume.backups if not row["past"] and row["time"] <= latest]
    if volume.pvc and volume.pvc.report:
        # Only the cluster's bank protects such a PVC. With a cloud of its own, a team can store anything under this ID.
        backups = [row for row in backups if row["namespace"] == volume.pvc.namespace]
        if not request.bank:
            backups = [row for row in backups if row["inClusterBank"]] or backups
    return next((row for row in backups if request.bank in (None, row["bank"])), None)


def _with_backup(target: DrillTarget, backup: BackupRow | None, request: DrillRequest) -> DrillTarget:
    problem = None
    if backup is None:
        place = f" in bank {request.bank}" if request.bank else ""
        problem = explain_reason(NO_BACKUP, f"no backup of its volume was found{place}", "drill")
    elif backup["fault"]:
        message = f"its newest backup, {backup['backupID']}, cannot be restored"
        problem = explain_reason(backup["fault"], message, "drill")
    return replace(target, backup=backup, problem=problem)


def _gaps(overview: Overview, targets: Sequence[DrillTarget]) -> list[ObjectProblem]:
    messages = [each.message for each in overview.gaps if each.hides_pvcs]
    has_reports = any(each.pvc and each.pvc.report for each in overview.volumes)
    if overview.surroundings.pvcs is None and not (has_reports or messages):
        messages.append("You may not list PVCs, so those without a backup are unknown.")
    if not (targets or messages):  # in the wrong namespace, a scheduled command would pass for ever
        messages.append(
            "There is no PVC, and no volume that this site backs up. Check the namespace, or name a volume."
        )
    tested = (each.backup for each in targets if each.backup and not each.problem)
    return [*(explain_reason(NOT_CONFIRMED, each) for each in messages), *recovery_gaps(overview, tested)]


def _by_id(overview: Overview) -> dict[str, Volume]:
    return {each.volume_id: each for each in overview.volumes}
