"""Describes the backups that VolumeStandbys can hand over, without reading the bank."""

from collections.abc import Iterator
from dataclasses import replace

from cinderbank.api.view import BackupBank, VolumeRestore, VolumeStandby
from cinderbank.api.volume_standby import StandbyContent, StandbyVolume
from cinderbank.errors import Forbidden, SourceGone
from cinderbank.facts import GIB, BackupId, VolumeId
from cinderbank.kube.client import KubeApi
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_RESTORE, VOLUME_STANDBY
from cinderbank.kube.paths import kind_path, object_path
from cinderbank.lineage import PVC_NAME_TAG, PVC_NAMESPACE_TAG
from cinderbank.ports.bank import BackupDescription
from cinderbank.restore.standby_state import UNDESCRIBED_TAG
from cinderbank.runs.intents import STANDBY_TAG


def standbys_of(api: KubeApi, namespace: str, bank_name: str) -> list[VolumeStandby]:
    """List the VolumeStandbys of a bank, including those that read it through another BackupBank."""
    try:
        found = [*map(VolumeStandby, api.list_all(kind_path(VOLUME_STANDBY, namespace)))]
    except Forbidden, SourceGone:  # narrow RBAC rules, or the installed CRDs, may lack this kind
        return []

    def bank_id(name: str) -> str:
        return BackupBank(api.get(object_path(BACKUP_BANK, namespace, name))).status.bank_id or name

    return [it for it in found if (name := it.spec.bank_ref.name) == bank_name or bank_id(name) == bank_id(bank_name)]


def recovery_points(api: KubeApi, namespace: str, bank_name: str, backup_id: str = "") -> Iterator[BackupDescription]:
    """Yield the standbys' recovery points, or those with this ID. The details come from the update that wrote each."""
    listed = () if backup_id else api.list_all(kind_path(VOLUME_RESTORE, namespace), STANDBY_TAG)
    updates = {raw["metadata"]["name"]: raw for raw in listed}
    for standby in standbys_of(api, namespace, bank_name):
        for entry in standby.status.volumes:
            point = entry.recovery_point
            if point and not entry.handover and backup_id in ("", point.backup_id):
                path = object_path(VOLUME_RESTORE, namespace, point.restore)
                update = api.get(path) if backup_id and point.restore else updates.get(point.restore)
                yield _with_details(_describe_from_entry(standby.spec.site, entry, point), VolumeRestore(update))


def _describe_from_entry(site: str, entry: StandbyVolume, point: StandbyContent) -> BackupDescription:
    namespace, _, pvc = entry.source.partition("/")
    pvc_tags = {PVC_NAMESPACE_TAG: namespace, PVC_NAME_TAG: pvc} if pvc else {}
    return BackupDescription(
        backup_id=BackupId(point.backup_id),
        volume_id=VolumeId(entry.source_volume_id),
        site=site,
        size_bytes=point.size_gib * GIB,
        backup_name="",
        description="",
        snapshot_at=point.snapshot_at,
        content_hash=point.content_hash,
        volume_name=entry.name,
        volume_description="",
        volume_type=entry.properties.volume_type,
        availability_zone=entry.properties.availability_zone,
        bootable=entry.properties.bootable,
        volume_metadata={},
        image_metadata={},
        tags={**entry.properties.tags, **pvc_tags, UNDESCRIBED_TAG: "true"},
        stored_bytes=0,
    )


def _with_details(found: BackupDescription, update: VolumeRestore) -> BackupDescription:
    status, source = update.status, update.status.source
    if not (source and status.standby) or status.backup_id != found.backup_id:
        return found
    return replace(
        found,
        volume_id=VolumeId(source.id),
        size_bytes=status.size_bytes or found.size_bytes,
        backup_name=status.standby.backup_name,
        volume_name=source.name,
        volume_description=source.description,
        volume_metadata=source.metadata,
        image_metadata=source.image_metadata,
        tags=status.standby.tags or {},
    )
