"""What a ClusterBackupBank reports about the PVCs of one namespace, in the status of that namespace's BackupBank."""

from datetime import timedelta
from typing import Annotated

from pydantic import Field

from cinderbank.model import ApiModel, Count, ShortText, Time

MAX_LISTED_PVCS = 1000
MAX_LISTED_RETAINED_VOLUMES = 100
MAX_REPORT_AGE = timedelta(minutes=15)
"""A ClusterBackupBank whose status.lastCheckTime is older than this has no working operator."""


class PvcProtection(ApiModel):
    """The operator's verdict on one PVC."""

    name: ShortText
    """Name of the PVC."""
    volume_id: ShortText | None = None
    """ID of its volume in Cinder; unset if it is not bound to a Cinder volume."""
    reason: ShortText | None = None
    """Why it is not protected, as in status.notProtected of the ClusterBackupBank. Unset if it is protected."""
    protected_until: Time | None = None
    """When the backup that a restore would choose becomes too old. Set only if it is protected."""
    own_bank_only: bool | None = None
    """For internal use. No longer set."""
    has_earlier_backups: bool | None = None
    """True if its volume has no backup and was not restored, but an earlier PVC of this name has backups. It may have
    been recreated empty."""


class RetainedVolume(ApiModel):
    """A volume that a rollback has replaced. It uses quota until an administrator deletes it."""

    namespace: ShortText
    """Namespace of the PVC that had the volume."""
    pvc: ShortText
    """Name of the PVC that had the volume."""
    persistent_volume: ShortText
    """Name of its PersistentVolume."""
    volume_id: ShortText
    """ID of the volume in Cinder."""
    size_bytes: Count
    """Capacity of the PersistentVolume."""
    is_static: bool | None = None
    """True if no provisioner deletes this PersistentVolume, so that its Cinder volume must be deleted separately."""


class NamespaceProtection(ApiModel):
    """The PVCs and the retained volumes of a namespace."""

    pvc_count: Count = 0
    """Number of PVCs in the namespace, except excluded ones that have no volume."""
    pvcs: Annotated[tuple[PvcProtection, ...], Field(max_length=MAX_LISTED_PVCS)] = ()
    """Up to 1000 of these PVCs, beginning with the least protected."""
    retained_volume_count: Count = 0
    """Number of volumes that rollbacks have retained."""
    retained_volumes: Annotated[tuple[RetainedVolume, ...], Field(max_length=MAX_LISTED_RETAINED_VOLUMES)] = ()
    """Up to 100 of these volumes."""
