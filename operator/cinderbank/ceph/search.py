"""Finds the RBD image of a Cinder volume by its name. Every pool is searched: only administrators see where a volume
is, and mirroring, a forced failover or an interrupted migration leaves the same name in several pools."""

from collections.abc import Sequence
from contextlib import ExitStack, suppress
from ctypes import byref, c_void_p
from dataclasses import dataclass

from cinderbank.ceph.cluster import connect, open_pool, translate_ceph_errors
from cinderbank.ceph.library import call, call_for_text
from cinderbank.ceph.mirroring import is_non_primary
from cinderbank.errors import CinderbankError, Unavailable, Unsupported
from cinderbank.facts import DELTA_NOT_USED
from cinderbank.ports.ceph import CEPH_UNAVAILABLE, CEPH_UNUSABLE, CephAccess, RbdVolume

_MANUAL = "docs/ceph.md#several-pools-or-clusters"


@dataclass(frozen=True, slots=True)
class Location:
    access: CephAccess
    pool: str

    def __str__(self) -> str:
        return f"pool {self.pool} of cluster {self.access.name}"


class ImageSearch:
    """Searches all pools without writing. For a snapshot, only the images that have it count."""

    def __init__(self, volume: RbdVolume) -> None:
        self._volume, self._name = volume, image_name(volume)
        self._primaries: list[Location] = []
        self._remarks: list[str] = []
        """Mirrors and missing pools, which may explain why there is no primary image."""
        self._pools: dict[tuple[str, str], Unsupported | None] = {}
        """Each pool's error, or None once it is searched. By fsid and name, as a pool can be configured twice."""
        self._errors: list[CinderbankError] = []
        for access in volume.clusters:
            try:
                self._search_cluster(access)
            except CinderbankError as error:
                self._errors.append(error)
        self._errors.extend(filter(None, self._pools.values()))

    def _search_cluster(self, access: CephAccess) -> None:
        """Search the cluster's pools that are not searched yet. A timeout ends the search of this cluster."""
        with connect(access) as cluster, translate_ceph_errors(f"identify Ceph cluster {access.name}"):
            fsid = call_for_text("rados_cluster_fsid", cluster)
            for pool in access.pools:
                if (fsid, pool) not in self._pools or self._pools[fsid, pool]:
                    self._pools[fsid, pool] = self._search_pool(cluster, Location(access, pool))

    def _search_pool(self, cluster: c_void_p, location: Location) -> Unsupported | None:
        """Record the image if the pool has it. Return the error if the pool may have it, but cannot be searched."""
        try:
            with ExitStack() as stack, translate_ceph_errors(f"look for {self._name} in {location}"):
                pool = stack.enter_context(open_pool(cluster, location.pool))
                handle = open_by_name(stack, pool, self._volume, writes=False)
                if handle and is_non_primary(handle):
                    self._remarks.append(
                        f"{self._name} in {location} is a non-primary mirror; configure the cluster that has the"
                        f" primary image ({_MANUAL})"
                    )
                elif handle:
                    self._primaries.append(location)
        except Unsupported as error:
            if not isinstance(error.__cause__, FileNotFoundError):
                return error
            self._remarks.append(error.message)
        return None

    def only_location(self) -> Location:
        """Return the location of the only image that is primary or not mirrored. Raises Unsupported (CephUnusable) if
        there are several or none, but Unavailable if there is none and a cluster may respond later. The reason
        is DeltaNotUsed if a pool refuses to open a clone."""
        if len(self._primaries) > 1:
            raise Unsupported(
                f"{self._name} exists in {' and in '.join(map(str, self._primaries))}, so none of them is used; rename"
                f" or demote each copy that Cinder does not use ({_MANUAL})",
                reason=CEPH_UNUSABLE,
            )
        if self._primaries:
            return self._primaries[0]
        if self._volume.is_clone and (refusals := [it.message for it in self._pools.values() if it]):
            advice = "the write key must be able to read the ancestors of a clone, which may be in Glance's pool"
            raise Unsupported(f"{advice}: {refusals[0]}", reason=DELTA_NOT_USED)
        if self._errors or self._remarks:
            raise self._combined_error(self._remarks)
        pools = ", ".join(f"{pool} of {access.name}" for access in self._volume.clusters for pool in access.pools)
        message = f"{self._name} is not in the Ceph pools ({pools}): the volume is on another back end, or was migrated"
        raise Unsupported(message, reason=CEPH_UNUSABLE)

    def incomplete_error(self) -> CinderbankError | None:
        """Return the error that the image may be a leftover copy, or None if every pool was searched."""
        message = (
            f"{self._name} in {self.only_location()} may be a leftover copy, because not every pool could be searched;"
            f" restore the access, or remove the lost cluster or pool from ceph.clusters ({_MANUAL})"
        )
        return self._combined_error([message]) if self._errors else None

    def _combined_error(self, messages: Sequence[str]) -> CinderbankError:
        message = "; ".join([*messages, *(error.message for error in self._errors)])
        if any(isinstance(error, Unavailable) for error in self._errors):
            return Unavailable(message, reason=CEPH_UNAVAILABLE)
        return Unsupported(message, reason=CEPH_UNUSABLE)


def open_by_name(stack: ExitStack, pool: c_void_p, volume: RbdVolume, *, writes: bool) -> c_void_p | None:
    """Return a handle that is valid until `stack` is closed, or None if the pool lacks the name. Raises OSError."""
    handle, function = c_void_p(), "rbd_open" if writes else "rbd_open_read_only"
    try:
        call(function, pool, f"volume-{volume.volume_id}".encode(), byref(handle), snapshot_name(volume))
    except FileNotFoundError:
        return None
    stack.callback(close_handle, handle)
    return handle


def close_handle(handle: c_void_p) -> None:
    with suppress(OSError):  # a writer has flushed already, or is raising a more useful error
        call("rbd_close", handle)


def snapshot_name(volume: RbdVolume) -> bytes | None:
    return f"snapshot-{volume.snapshot_id}".encode() if volume.snapshot_id else None


def image_name(volume: RbdVolume) -> str:
    return f"RBD image volume-{volume.volume_id}" + (f"@snapshot-{volume.snapshot_id}" if volume.snapshot_id else "")
