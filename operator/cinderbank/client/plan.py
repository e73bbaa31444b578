"""Finds out what restores would do, before anything is created in the cloud.

The operator makes the plan, as a VolumeRestore with spec.dryRun. So the user needs no access to the bank or the cloud,
and the plan follows the same rules as the restore.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from typing import Any

from cinderbank.api.volume_restore import Selector
from cinderbank.bank.choice import Point, bounded, has_tags, is_in_time, passed_over
from cinderbank.client.advice import Problem, explained, is_ready, problems
from cinderbank.client.cluster import Cluster, at, new, title
from cinderbank.client.points import point_of
from cinderbank.errors import CinderbankError, InvalidSpec
from cinderbank.facts import BackupSelector, Warned
from cinderbank.kube.objects import RECOVERY_POINT, VOLUME_BACKUP, VOLUME_RESTORE, Raw, time_of

PATIENCE_SECONDS = 150.0
"""Dry runs are given up if none of them changes for this long. The search and the check of chunks take a minute each at
most."""


@dataclass(frozen=True, slots=True)
class Planned:
    """The plan of one restore."""

    label: str
    dry_run: Raw
    noted: tuple[Warned, ...] = ()
    """Warnings about the choice of the backup that the command has, and the dry run cannot know."""

    def noting(self, warnings: Iterable[Warned]) -> Planned:
        return replace(self, noted=bounded((*self.noted, *warnings)))

    @property
    def volume(self) -> tuple[str, str]:
        """Site and id of the backed-up volume. Only without a problem."""
        return at(self.dry_run, "status.resolved.site"), at(self.dry_run, "status.source.volumeID")

    @property
    def problem(self) -> Problem | None:
        """Why the restore is not possible now; None if it is."""
        if is_ready(self.dry_run):
            return None
        return next(iter(problems(self.dry_run)), explained("NotSeen", "the operator has not finished the plan"))

    @property
    def warnings(self) -> list[str]:
        planned = (each["message"] for each in at(self.dry_run, "status.plan.warnings") or ())
        return [*(each.message for each in self.noted), *planned]

    @property
    def row(self) -> dict[str, Any]:
        """What the restore would do. Only without a problem."""
        status, target = self.dry_run["status"], at(self.dry_run, "spec.target")
        claim = at(target, "persistentVolumeClaim.name")
        return {
            "volume": at(status, "source.name") or at(status, "source.volumeID"),
            "site": at(status, "resolved.site"),
            "snapshotAt": time_of(at(status, "resolved.snapshotTime")),
            "backupID": at(status, "resolved.backupID"),
            "target": at(target, "name") or ("(generated)" if claim else at(status, "source.name")),
            "claim": claim,
            "type": at(status, "placement.volumeType") or "(default)",
            "zone": at(status, "placement.availabilityZone") or "(default)",
            "sizeBytes": at(status, "plan.sizeGiB") << 30,
            "transferBytes": at(status, "plan.bytesToMove"),
        }

    @property
    def body(self) -> Raw:
        """The VolumeRestore to create. It names the backup of the plan, even if a newer one exists by then, and
        keeps the warnings about that choice."""
        resolved = self.dry_run["status"]["resolved"]
        bank = {"bankRef": {"name": resolved["bank"]}, "backupID": resolved["backupID"], "site": resolved["site"]}
        if warnings := bounded((*self.noted, *(Warned(**each) for each in resolved.get("warnings", ())))):
            bank["warnings"] = list(map(asdict, warnings))
        spec = {name: value for name, value in self.dry_run["spec"].items() if name != "dryRun"}
        return new(VOLUME_RESTORE, self.row["claim"] or self.row["target"] or "", {**spec, "source": {"bank": bank}})


def plan(cluster: Cluster, specs: Mapping[str, Raw]) -> list[Planned]:
    """Returns a plan for each label and spec of a VolumeRestore. Deletes its dry runs, also when it is interrupted."""
    runs: list[Raw] = []
    try:
        for label, spec in specs.items():
            runs.append(cluster.create(new(VOLUME_RESTORE, f"plan-{label}", {**spec, "dryRun": True})))
        changed_at = time.monotonic()
        for current in cluster.follow(runs):
            if current != runs:
                runs, changed_at = current, time.monotonic()
            if _are_answered(runs) or time.monotonic() - changed_at > PATIENCE_SECONDS:
                break
        return list(map(Planned, specs, runs))
    finally:
        for raw in runs:
            with suppress(CinderbankError):  # a dry run that stays holds nothing in the cloud
                cluster.api.delete(cluster.path(raw), raw["metadata"]["uid"])


def _are_answered(runs: Sequence[Raw]) -> bool:
    seen = [bool(at(raw, "status.observedGeneration")) for raw in runs]
    if any(seen) and not all(seen):  # the operator runs, and has many to do
        return False
    return all(is_ready(raw) or any(map(_is_answer, problems(raw))) for raw in runs)


def _is_answer(problem: Problem) -> bool:
    return not problem.passes or problem.reason == "BackupNotCompleted"  # a backup may take hours


def with_lost(planned: Planned, lost: Iterable[Point]) -> Planned:
    """Adds a warning for each of these backups that the selector would have preferred. Only their VolumeBackups tell of
    them: the bank has no trace."""
    selector, taken = (
        at(planned.dry_run, "spec.source.bank.selector"),
        time_of(at(planned.dry_run, "status.resolved.snapshotTime")),
    )
    if not selector or taken is None:
        return planned
    wanted = Selector.read(selector, "selector").to(BackupSelector)
    return planned.noting(
        passed_over(
            (each, each.fault)
            for each in lost
            if each.at > taken and is_in_time(each, wanted) and has_tags(each, wanted)
            if wanted.site in (None, each.key.site) and wanted.volume_id in (None, each.key.volume_id)
            if each.volume == planned.volume or wanted.volume_name in (None, each.name)
        )
    )


def quota_warning(plans: Sequence[Planned]) -> str | None:
    """Each dry run compares only its own volume with the quota. This compares all of them together."""
    found = [each.dry_run["status"]["plan"] for each in plans if each.problem is None]
    if len(found) < 2:
        return None
    for field, needed, unit in (
        ("volumeGiB", sum(each["sizeGiB"] for each in found), "GiB"),
        ("volumes", len(found), "volumes"),
    ):
        left = at(found[0], f"quotaLeft.{field}")
        if left is not None and left < needed:
            return f"the restores need {needed} {unit}, and the quota has {left} left; some wait until it is raised"
    return None


def volumes_in(cluster: Cluster, bank: Raw, site: str | None) -> list[tuple[str, str]]:
    """Returns site and id of each volume in the catalogue of the bank, or with a completed VolumeBackup. That may be
    newer than the catalogue, or lost: the plan then says that its volume cannot be restored.

    Raises InvalidSpec if the catalogue is not complete, as volumes would be left out unnoticed.
    """
    name, catalog = bank["metadata"]["name"], at(bank, "status.catalog") or {}
    if catalog.get("leftOut"):
        raise InvalidSpec(
            f"the catalogue of {title(bank)} leaves out {catalog['leftOut']} backups, so it may lack volumes. Run"
            f" `cinderbank init --bank {name} --set catalog.maxEntries=10000`, or name the volumes"
        )
    if not catalog.get("lastSyncTime") or catalog.get("pending") or catalog.get("reason"):
        raise InvalidSpec(
            f"the catalogue of {title(bank)} is not complete yet; `cinderbank describe {title(bank)}` shows its state."
            " Try again later, or name the volumes"
        )
    found = {
        (at(raw, "spec.site") or at(raw, "status.site"), at(raw, "spec.volumeID") or at(raw, "status.source.volumeID"))
        for kind in (RECOVERY_POINT, VOLUME_BACKUP)
        for raw in cluster.all(kind)
        if at(raw, "spec.bankRef.name") == name and (kind == RECOVERY_POINT or is_ready(raw) or point_of(raw))
    }
    sites = sorted({each for each, _ in found})
    if site not in sites and (site or len(sites) != 1):
        raise InvalidSpec(f"choose a site with --site; {title(bank)} has backups of: {', '.join(sites) or 'none'}")
    return sorted(each for each in found if site in (None, each[0]))
