"""Applies `policy.stuck_cleanup` to the records of earlier commands, so that stuck snapshots do not use up the quota."""

from collections.abc import Iterable
from contextlib import suppress

from cinderbank.api.view import VolumeBackup
from cinderbank.errors import CinderbankError
from cinderbank.facts import VolumeId
from cinderbank.local.records import FileRecords
from cinderbank.policy.stuck_cleanup import quota_held_by, volumes_lacking_quota
from cinderbank.ports.cloud import Cinder
from cinderbank.runs.quota import QuotaNeed


def find_blocking_backups(runs: Iterable[FileRecords], cinder: Cinder) -> list[FileRecords]:
    """Return the backups whose stuck clean-up blocks new backups of their volume. Call Cinder only if any is stuck."""
    stuck: list[tuple[VolumeId, FileRecords]] = []
    leftovers: dict[VolumeId, list[QuotaNeed]] = {}
    for run in (each for each in runs if each.is_backup and each.is_over and not each.has_ended):
        kinds = {each.kind for each in VolumeBackup(run.raw).status.temporaries} & {"snapshot", "volume"}
        if kinds and (volume := run.state.source) is not None:
            stuck.append((volume.id, run))
            leftovers.setdefault(volume.id, []).append(quota_held_by(volume, kinds))
    if stuck:
        with suppress(CinderbankError):  # the backups themselves report a cloud that does not respond
            skipped = volumes_lacking_quota(leftovers, cinder.quota_left())
            return [run for volume_id, run in stuck if volume_id in skipped]
    return []
