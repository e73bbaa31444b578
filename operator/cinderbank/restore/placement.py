"""Chooses the volume type and availability zone of the new volume, and writes the plan of a dry run."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from cinderbank.errors import InvalidSpec, OverQuota, format_names
from cinderbank.facts import GIB, ChunkPresence, FreeQuota, RunWarning, VolumeFacts, VolumeTypeFacts
from cinderbank.runs.image_format import DEFAULT_IMAGE_CAP_GIB
from cinderbank.runs.quota import Allocation, QuotaNeed, find_shortage
from cinderbank.runs.quota_steps import quota_too_small_error
from cinderbank.runs.transport.disk_size import cinder_size_bytes, is_plausible_size

MAX_NAMES_SHOWN = 30
SUBSTITUTION_REASONS = ("VolumeTypeSubstituted", "AvailabilityZoneSubstituted")


class PlacementReason(StrEnum):
    REQUESTED = "Requested"
    MAPPED = "Mapped"
    SAME_NAME = "SameName"
    DEFAULT = "Default"
    PVC = "Claim"


@dataclass(frozen=True, slots=True)
class PlacementOptions:
    """What this project can choose from. Zones are None if the cloud does not list them."""

    volume_types: Sequence[VolumeTypeFacts]
    availability_zones: Sequence[str] | None


@dataclass(frozen=True, slots=True)
class VolumePlacement:
    """The type and zone to request from Cinder. None means the cloud's default."""

    volume_type: str | None
    volume_type_why: PlacementReason
    availability_zone: str | None
    availability_zone_why: PlacementReason
    warnings: tuple[RunWarning, ...] = ()


@dataclass(frozen=True, slots=True)
class PlacementRequest:
    """What the user has set in spec.target and spec.mappings."""

    volume_type: str | None = None
    availability_zone: str | None = None
    volume_types: Mapping[str, str] | None = None
    availability_zones: Mapping[str, str] | None = None


def choose_placement(wanted: PlacementRequest, source: VolumeFacts, offered: PlacementOptions) -> VolumePlacement:
    """Choose the type and zone: the requested name, else the mapped one, else the original if it exists (for a zone, if
    the type allows it), else the default, with a warning. Raise InvalidSpec for an unknown requested or mapped name."""
    names = [each.name for each in offered.volume_types]
    ids = frozenset(each.id for each in offered.volume_types)  # Cinder takes either
    volume_type, type_reason = _choose_name(wanted.volume_type, wanted.volume_types, source.volume_type, names)
    if type_reason in (PlacementReason.REQUESTED, PlacementReason.MAPPED) and volume_type not in ids:
        _require_offered(volume_type, type_reason, "volumeType", "volume type", names, "VolumeTypeNotFound")
    zones = offered.availability_zones
    allowed = _allowed_zones(volume_type, offered)
    zone, zone_reason = _choose_name(
        wanted.availability_zone,
        wanted.availability_zones,
        source.availability_zone,
        [each for each in zones or () if allowed is None or each in allowed],
    )
    if zone_reason in (PlacementReason.REQUESTED, PlacementReason.MAPPED) and zones is not None:
        noun = "availability zone"
        _require_offered(zone, zone_reason, "availabilityZone", noun, zones, "AvailabilityZoneNotFound")
    warnings = []
    if type_reason is PlacementReason.DEFAULT and source.volume_type:
        message = _substitution_message("volume type", source.volume_type, "volumeType")
        warnings.append(RunWarning("VolumeTypeSubstituted", message))
    if zone_reason is PlacementReason.DEFAULT and source.availability_zone and zones is not None:
        message = _substitution_message("availability zone", source.availability_zone, "availabilityZone")
        warnings.append(RunWarning("AvailabilityZoneSubstituted", message))
    return VolumePlacement(volume_type, type_reason, zone, zone_reason, tuple(warnings))


def _choose_name(
    requested: str | None, mapping: Mapping[str, str] | None, original: str, offered: Collection[str]
) -> tuple[str | None, PlacementReason]:
    if requested is not None:
        return requested, PlacementReason.REQUESTED
    if mapping and original in mapping:
        return mapping[original], PlacementReason.MAPPED
    return (original, PlacementReason.SAME_NAME) if original in offered else (None, PlacementReason.DEFAULT)


def _allowed_zones(volume_type: str | None, offered: PlacementOptions) -> Collection[str] | None:
    """Return the zones in which the type is allowed. None means any."""
    for each in offered.volume_types:
        if volume_type in (each.name, each.id):
            return each.availability_zones
    return None


def _require_offered(
    name: str | None, chosen_by: PlacementReason, field: str, noun: str, offered: Sequence[str], reason: str
) -> None:
    if name in offered:
        return
    path = f"spec.{'target' if chosen_by is PlacementReason.REQUESTED else 'mappings'}.{field}"
    names = format_names(offered, maximum=MAX_NAMES_SHOWN) or "none"
    raise InvalidSpec(
        f'{path} names the {noun} "{name}", which does not exist for this project; it has {names}.'
        " Use one of them in a new VolumeRestore",
        reason=reason,
    )


def _substitution_message(noun: str, original: str, field: str) -> str:
    return (
        f'this site does not have the {noun} "{original[:255]}" of the backed-up volume, so its default is used.'
        f" To choose another, set spec.target.{field} or spec.mappings.{field}"
    )


@dataclass(frozen=True, slots=True)
class PreflightFacts:
    """What is checked before data moves. `quota_left` is read only for a dry run, if the cloud reports it."""

    quota_left: FreeQuota | None
    chunks: ChunkPresence
    namesakes: Sequence[VolumeFacts] = ()
    """For a dry run: the volumes that have the name of the new one."""


@dataclass(frozen=True, slots=True)
class DryRunPlan:
    """What a restore would do. Its backup, placement and transport are in `RestoreState`."""

    size_gib: int
    bytes_to_move: int
    """Bytes to transfer from the bank into Glance, before compression."""
    quota_left: FreeQuota | None
    chunks: ChunkPresence
    warnings: tuple[RunWarning, ...]
    run: str | None = None
    """See `lineage.run_id_from_tags`."""


MAX_WARNINGS = 16
"""The limit of the list in the status."""


def with_warning(placement: VolumePlacement, warning: RunWarning) -> VolumePlacement:
    return replace(placement, warnings=(*placement.warnings[: MAX_WARNINGS - 1], warning))


def make_plan(
    *,
    size_gib: int,
    bytes_to_move: int,
    placement: VolumePlacement,
    survey: PreflightFacts,
    salvage: bool,
    of_choice: Sequence[RunWarning] = (),
    run: str | None = None,
    image_bytes: int = 0,
) -> DryRunPlan:
    """Return the plan of a dry run with all its warnings. `of_choice` are those about the choice of the backup."""
    quota, chunks = survey.quota_left, survey.chunks
    warnings = list(placement.warnings)
    if error := quota_error(quota, size_gib, placement.volume_type or ""):
        warnings.append(RunWarning(error.reason, error.message))
    warnings += damage_warnings(chunks, salvage=salvage)
    warnings += image_size_warnings(image_bytes)
    for other in survey.namesakes[:1]:
        message = (
            f"volume {other.id} already has the name {other.name!r}, and with two of them a backup by that name fails."
            " Choose another name (--name), or rename the old volume afterwards"
        )
        warnings.append(RunWarning("VolumeNameTaken", message))
    if chunks.looked < chunks.total and not chunks.problem:
        warnings.append(RunWarning("NotAllLookedAt", f"only {chunks.looked} of {chunks.total} chunks were checked"))
    first = of_choice[: max(MAX_WARNINGS - len(warnings), 0)]  # status.resolved has all of these
    return DryRunPlan(size_gib, bytes_to_move, quota, chunks, (*first, *warnings)[:MAX_WARNINGS], run)


def dry_run_summary(plan: DryRunPlan) -> str:
    message = "dry run: nothing was created; status.plan shows what a restore would do"
    return "; ".join([message, *(each.message for each in plan.warnings)])


def quota_error(quota: FreeQuota | None, size_gib: int, volume_type: str = "") -> OverQuota | None:
    found = find_shortage(quota, [QuotaNeed(size_gib, volume_type, snapshot=Allocation.NONE)])
    return None if found is None else quota_too_small_error(found, "until then a restore waits")


def size_warnings(size_bytes: int, size_gib: int) -> list[RunWarning]:
    """Return a warning if the new volume must be larger than the size that Cinder reported for the old one."""
    stated_bytes = cinder_size_bytes(size_bytes)
    if stated_bytes in (0, size_bytes) or not is_plausible_size(stated_bytes, size_bytes):
        return []
    message = (
        f"the back end of the backed-up volume made it {size_bytes - stated_bytes} bytes larger than a whole number of"
        f" GiB, so the new volume has {size_gib} GiB"
    )
    return [RunWarning("VolumeGrows", message)]


def image_size_warnings(image_bytes: int) -> list[RunWarning]:
    """Return a warning if Glance would by default refuse an image of this size, which it does only after the upload."""
    if image_bytes <= DEFAULT_IMAGE_CAP_GIB * GIB:
        return []
    message = (
        f"the restore uploads an image of up to {-(-image_bytes // GIB)} GiB to Glance, whose image_size_cap is"
        f" {DEFAULT_IMAGE_CAP_GIB} GiB by default. It fails there, unless the cloud's administrator has raised that"
        " limit. The transports Device and Ceph need no image (docs/transport.md)"
    )
    return [RunWarning("ImageTooLarge", message)]


SALVAGE_ADVICE = "set spec.salvage to restore the rest"
"""A command that has no such field removes this from the message."""


def damage_warnings(look: ChunkPresence, *, salvage: bool) -> list[RunWarning]:
    warnings = []
    if look.problem:
        warnings.append(RunWarning(look.problem_reason, look.problem))
    if look.missing:
        advice = "they would be replaced by zeros" if salvage else SALVAGE_ADVICE
        message = f"{look.missing} of {look.looked} checked chunks are missing: {advice}"
        warnings.append(RunWarning("BackupDamaged", ". ".join(filter(None, (message, look.cause)))))
    return warnings
