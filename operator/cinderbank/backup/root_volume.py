"""The temporary volume through which a root disk is read: its type, its zone, and what to do if Cinder refuses it.

A root disk has no type or zone in Cinder. Its backup records the type that the user has named and the zone of the
temporary volume, so that a restore places it like any other volume, and does not depend on the cloud's defaults.
"""

import re
from dataclasses import dataclass, replace
from typing import Any

from cinderbank.backup.steps import BackupObserved, BackupState, CreateVolume
from cinderbank.errors import CinderbankError, Forbidden, InvalidSpec, OverQuota, Unsupported, format_names
from cinderbank.facts import ImageId, VolumeFacts
from cinderbank.ports.cloud import Cinder
from cinderbank.runs import intents
from cinderbank.runs.retry import COPY_FROM_IMAGE, FORMAT_UNACCEPTABLE, has_message_about
from cinderbank.runs.state import required
from cinderbank.runs.steps import ReconcileContext

ROOT_DISK_UNSUPPORTED = "RootDiskUnsupported"
"""A policy does not repeat a backup with this reason: that would only copy the disk again."""
_NAME_A_TYPE = (
    "Name an unencrypted volume type with free quota in spec.rootDiskVolumeType (--set rootDiskVolumeType=TYPE; for a"
    " policy, --set template.spec.rootDiskVolumeType=TYPE)"
)
_MAX_TYPES_SHOWN = 30

# Texts of cinder/exception.py.
_INVALID_ZONE = re.compile(r"Availability zone .* is invalid")
_ZERO_QUOTA = re.compile(r"volumes allowed \(0\)|quota is 0G")
_CAUSED_BY_TYPE = re.compile(r"volume.type|key manager|encrypt|\b(volumes|gigabytes)_", re.IGNORECASE)


def resolve_volume_type(name_or_id: str | None, cinder: Cinder) -> str:
    """Return the name of the type in spec.rootDiskVolumeType, or "" without one. Raise if it does not exist."""
    if name_or_id is None:
        return ""
    try:
        offered = cinder.volume_types()
    except Forbidden:
        return name_or_id  # Cinder checks it when the volume is created
    for each in offered:
        if name_or_id in (each.name, each.id):
            return each.name
    names = format_names([each.name for each in offered], maximum=_MAX_TYPES_SHOWN) or "none"
    raise Unsupported(
        f'spec.rootDiskVolumeType names the volume type "{name_or_id}", which does not exist for this project; it has'
        f" {names}. Use one of them",
        reason=ROOT_DISK_UNSUPPORTED,
    )


def with_root_zone(o: BackupObserved, state: BackupState) -> BackupState:
    """Return the state with the zone of the temporary volume as that of the root disk."""
    if not o.request.root_disk_of or state.source is None or not o.volumes:
        return state
    return replace(state, source=replace(state.source, availability_zone=o.volumes[-1].availability_zone))


def check_root_volume(o: BackupObserved, volume: VolumeFacts) -> None:
    """Raise if the disk cannot be read through this volume, nor through another one of its type."""
    if volume.encrypted:
        origin = "It is the project's default type, or the one that the image property cinder_img_volume_type names. "
        if o.request.root_disk_volume_type:
            origin = ""
        raise Unsupported(
            f'a root disk is read through a temporary volume, whose type "{volume.volume_type}" is encrypted.'
            f" {origin}{_NAME_A_TYPE}",
            reason=ROOT_DISK_UNSUPPORTED,
        )
    if has_message_about(o, volume.id, COPY_FROM_IMAGE, FORMAT_UNACCEPTABLE):
        raise Unsupported(
            "Cinder converts no images (image_conversion_disable), and Nova's image of the root disk is not raw. Ask"
            " the cloud's administrator to set snapshot_image_format = raw in Nova, or back up the guest from inside",
            reason=ROOT_DISK_UNSUPPORTED,
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class CreateVolumeFromImage(CreateVolume):
    volume_type: str | None = None
    zone: str | None = None

    def send(self, cinder: Cinder, **labels: Any) -> VolumeFacts:
        try:
            return cinder.create_volume(
                ImageId(self.snapshot.id),
                size_gib=self.snapshot.size_gib,
                volume_type=self.volume_type,
                availability_zone=self.zone,
                **labels,
            )
        except CinderbankError as error:
            if _CAUSED_BY_TYPE.search(error.message):
                error.message = f"{error.message.rstrip('.')}. {_NAME_A_TYPE}"
            if isinstance(error, OverQuota) and _ZERO_QUOTA.search(error.message):
                # No deletion can free this quota, so waiting would only hold the image for hours.
                raise Unsupported(error.message, reason=ROOT_DISK_UNSUPPORTED, request_id=error.request_id) from error
            raise

    def perform(self, o: BackupObserved, context: ReconcileContext, state: BackupState) -> BackupState:
        try:
            return CreateVolume.perform(self, o, context, state)
        except InvalidSpec as error:
            # Only this refusal shows a member that neither Cinder nor the type has a default zone. It created nothing.
            zones = _candidate_zones(o, context) if _INVALID_ZONE.search(error.message) else []
            if not zones:
                raise
        # A volume fails in a zone where its type has no back end, so the next one is created in the next zone.
        failed_volumes = intents.count_tries(state, self.intent) - 1
        return CreateVolume.perform(replace(self, zone=zones[failed_volumes % len(zones)]), o, context, state)


def _candidate_zones(o: BackupObserved, context: ReconcileContext) -> list[str]:
    """Return Cinder's zones, that of the server first. Nova's zones need not have the same names."""
    server = required(context.nova)().find_own_server(required(o.request.root_disk_of))
    server_zone = server.availability_zone if server else ""
    zones = context.cinder.availability_zones()
    if zones is None:  # the cloud does not list them
        return [server_zone] if server_zone else []
    return sorted(zones, key=lambda each: each != server_zone)
