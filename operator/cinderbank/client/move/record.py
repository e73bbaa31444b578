"""The record of a move. It is an annotation of the source's Namespace, so the command can continue on any machine."""

from contextlib import suppress

from pydantic import Field, ValidationError

from cinderbank.api.view import AnyKind
from cinderbank.client.cluster import Cluster
from cinderbank.facts import VolumeFacts
from cinderbank.kube.paths import namespace_path
from cinderbank.model import GROUP, ApiModel, Time

MOVE_ANNOTATION = f"{GROUP}/move"
_FIELD_MANAGER = "cinderbank-move"


class Attempt(ApiModel):
    """A move that has begun, and has neither succeeded nor been reverted."""

    bank: str
    """The source's BackupBank."""
    run: str
    """The batch tag of the final backups."""
    volumes: dict[str, str]
    """Cinder's `updated_at` of each volume, read while it was detached and before its final backup."""
    was_suspended: bool = False
    """True if the source was suspended before, so that a failure does not resume it."""


class MovedVolume(ApiModel):
    updated_at: str
    snapshot_at: Time
    """The time of its final backup."""


class MoveRecord(ApiModel):
    """The moves out of a namespace. An attempt is written before anything else changes at the source."""

    source_site: str
    target_site: str
    attempt: Attempt | None = None
    moved: dict[str, MovedVolume] = Field(default_factory=dict)
    """The volumes that completed moves have left behind, by ID."""

    def with_attempt(self, attempt: Attempt | None) -> MoveRecord:
        return self.model_copy(update={"attempt": attempt})


def is_untouched(volume: VolumeFacts, updated_at: str) -> bool:
    """Return True if nobody has attached the volume since Cinder showed this time."""
    return is_detached(volume) and volume.updated_at == updated_at


def is_detached(volume: VolumeFacts) -> bool:
    return volume.status == "available" and not volume.is_attached


def read_record(cluster: Cluster, site: str) -> MoveRecord | None:
    """Return the record of this site. Velero may have brought that of another site with the Namespace."""
    annotations = AnyKind(cluster.api.get(namespace_path(cluster.namespace))).metadata.annotations
    with suppress(ValidationError):  # without a record, a move assumes nothing
        record = MoveRecord.model_validate_json(annotations.get(MOVE_ANNOTATION, ""))
        return record if record.source_site == site else None
    return None


def write_record(cluster: Cluster, record: MoveRecord, *, dry_run: bool = False) -> None:
    """Store the record, or remove it if it is empty. Raises what KubeApi raises."""
    text = record.model_dump_json(by_alias=True, exclude_none=True) if record.attempt or record.moved else None
    query = "dryRun=All" if dry_run else f"fieldManager={_FIELD_MANAGER}"
    patch = {"metadata": {"annotations": {MOVE_ANNOTATION: text}}}
    cluster.api.merge_patch(f"{namespace_path(cluster.namespace)}?{query}", patch)
