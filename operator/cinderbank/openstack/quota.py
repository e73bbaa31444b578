"""Reads a project's free quota for volumes and snapshots from Cinder."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any
from urllib.parse import quote

from openstack.connection import Connection

from cinderbank.errors import AuthRefused, CinderbankError, Forbidden, SourceGone, Unsupported
from cinderbank.facts import FreeQuota, VolumeTypeFacts
from cinderbank.openstack.http import Call, JsonBody, read, translate_errors

SUMMARY_MICROVERSION = "3.12"
PER_TYPE_PREFIXES = ("volumes_", "snapshots_", "gigabytes_")


class QuotaReader:
    """The quotas of one project. Threads may share it."""

    def __init__(self, connection: Connection, volume_types: Callable[[], Sequence[VolumeTypeFacts]]) -> None:
        self._connection = connection
        self._volume_types = volume_types
        self._snapshots_take_gib: bool | None = None
        """Cached, because it can be inferred only while the project has a snapshot."""

    def left(self) -> FreeQuota | None:
        """Return the free quota, or None if the cloud hides it. The fallback, /limits, lacks per-type quotas."""
        call = Call("read", "the quota of this project")
        try:
            return self._read_quota_set(call)
        except AuthRefused:
            raise  # another attempt could lock the account
        except CinderbankError:
            with suppress(SourceGone, Unsupported, Forbidden):
                return read_limits(read(self._connection.block_storage, "/limits", call), call)
        return None

    def _read_quota_set(self, call: Call) -> FreeQuota:
        with translate_errors(call):
            path = f"/os-quota-sets/{quote(str(self._connection.session.get_project_id()), safe='')}"
        content = read(self._connection.block_storage, path, call, params={"usage": "true"})
        JsonBody(content, call).inner("quota_set").inner("gigabytes")  # raises if the response has no usage
        rows = {name: row for name, row in content["quota_set"].items() if isinstance(row, dict)}
        free = {
            name: _free_quota(row.get("limit"), row.get("in_use"), row.get("reserved", 0)) for name, row in rows.items()
        }
        of_types = {
            name: count for name, count in free.items() if name.startswith(PER_TYPE_PREFIXES) and count is not None
        }
        with suppress(CinderbankError):
            self._infer_snapshots_take_gib({name: row.get("in_use") for name, row in rows.items()}, call)
        quota = FreeQuota(
            volumes=free.get("volumes"),
            gib=free.get("gigabytes"),
            snapshots=free.get("snapshots"),
            per_volume_gib=free.get("per_volume_gigabytes"),
            of_types=of_types,
            snapshots_take_gib=self._snapshots_take_gib,
        )
        return replace(quota, type_names=self._type_names(call)) if of_types else quota

    def _infer_snapshots_take_gib(self, in_use: Mapping[str, Any], call: Call) -> None:
        """Infer Cinder's hidden option no_snapshot_gb_quota: it is set if the volumes account for all GiB in use."""
        snapshots, gib = in_use.get("snapshots"), in_use.get("gigabytes")
        if not isinstance(snapshots, int) or not isinstance(gib, int) or snapshots <= 0:
            return
        content = read(self._connection.block_storage, "/volumes/summary", call, microversion=SUMMARY_MICROVERSION)
        summary = JsonBody(content, call).inner("volume-summary")
        unexplained_gib = gib - summary.needed_number("total_size")
        # Otherwise a volume was created or deleted between the two requests, or Cinder's count has drifted.
        if summary.number("total_count") == in_use.get("volumes") and unexplained_gib >= 0:
            self._snapshots_take_gib = unexplained_gib > 0

    def _type_names(self, call: Call) -> dict[str, str]:
        names: dict[str, str] = {}
        with suppress(CinderbankError):
            names |= {each.id: each.name for each in self._volume_types()}
            default = JsonBody(read(self._connection.block_storage, "/types/default", call), call)
            names[""] = default.inner("volume_type").text("name")
        return names


def read_limits(content: Any, call: Call) -> FreeQuota:
    JsonBody(content, call).inner("limits").inner("absolute")  # raises if it is missing
    value = content["limits"]["absolute"].get
    return FreeQuota(
        volumes=_free_quota(value("maxTotalVolumes"), value("totalVolumesUsed")),
        gib=_free_quota(value("maxTotalVolumeGigabytes"), value("totalGigabytesUsed")),
        snapshots=_free_quota(value("maxTotalSnapshots"), value("totalSnapshotsUsed")),
        snapshots_take_gib=None,
    )


def _free_quota(limit: Any, *used: Any) -> int | None:
    """Return `limit` minus the usage, or None if it is unlimited or unknown. A usage that has drifted below zero counts
    as zero, because Cinder recounts at the next create."""
    if any(type(each) is not int for each in (limit, *used)) or not 0 <= limit < 1 << 63:
        return None
    return max(0, int(limit - sum(max(0, each) for each in used)))
