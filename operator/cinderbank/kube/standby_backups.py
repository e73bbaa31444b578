"""Describes the backups that VolumeStandbys can hand over, without reading the bank."""

from __future__ import annotations

from collections.abc import Iterator

from cinderbank.api.view import BackupBank, VolumeRestore, VolumeStandby
from cinderbank.errors import Forbidden, SourceGone
from cinderbank.facts import BackupId, VolumeId
from cinderbank.kube.client import KubeApi
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_RESTORE, VOLUME_STANDBY
from cinderbank.kube.paths import collection_path, object_path
from cinderbank.ports.bank import BackupDescription
from cinderbank.runs.intents import STANDBY_TAG


def standbys_of(api: KubeApi, namespace: str, bank_name: str) -> list[VolumeStandby]:
    """Also those that read the same bank through another BackupBank."""
    try:
        found = [*map(VolumeStandby, api.list_all(collection_path(VOLUME_STANDBY, namespace)))]
    except (Forbidden, SourceGone):  # the RBAC rules and CRDs of an earlier release lack this kind
        return []

    def bank_id(name: str) -> str:
        return BackupBank(api.get(object_path(BACKUP_BANK, namespace, name))).status.bank_id or name

    return [
        each for each in found if (name := each.spec.bank_ref.name) == bank_name or bank_id(name) == bank_id(bank_name)
    ]


def recovery_points(api: KubeApi, namespace: str, bank_name: str, backup_id: str = "") -> Iterator[BackupDescription]:
    """All of them, or those with this id. The VolumeRestore of the update that wrote a backup has its description."""
    entries = (it for each in standbys_of(api, namespace, bank_name) for it in each.status.volumes if not it.handover)
    names = {
        it.restore for each in entries if (it := each.recovery_point) and it.restore and backup_id in ("", it.backup_id)
    }
    updates = (
        (api.get(object_path(VOLUME_RESTORE, namespace, name)) for name in sorted(names))
        if backup_id
        else api.list_all(collection_path(VOLUME_RESTORE, namespace), STANDBY_TAG)
    )
    for update in map(VolumeRestore, updates):
        status, source = update.status, update.status.source
        if update.metadata.name in names and source and status.standby and status.resolved:
            yield BackupDescription(
                backup_id=BackupId(status.resolved.backup_id),
                volume_id=VolumeId(source.id),
                site=status.resolved.site,
                size_bytes=status.size_bytes or 0,
                backup_name=status.standby.backup_name,
                description="",
                snapshot_at=status.resolved.snapshot_at,
                content_hash=status.content_hash or "",
                volume_name=source.name,
                volume_description=source.description,
                volume_type=source.volume_type,
                availability_zone=source.availability_zone,
                bootable=source.bootable,
                volume_metadata=source.metadata,
                image_metadata=source.image_metadata,
                tags=status.standby.tags or {},
                stored_bytes=0,
            )
