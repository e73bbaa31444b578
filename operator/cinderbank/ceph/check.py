"""Finds out what a Ceph key may do, without changing anything, and which capabilities a key needs."""

import shlex
import uuid
from collections.abc import Sequence
from contextlib import suppress
from ctypes import c_void_p
from dataclasses import dataclass

from cinderbank.ceph.cluster import connect, open_pool, translate_ceph_errors
from cinderbank.ceph.library import call
from cinderbank.errors import Unsupported
from cinderbank.ports.ceph import CephAccess


@dataclass(frozen=True, slots=True)
class Permissions:
    """What a key may do with every object of one pool."""

    reads: bool
    writes: bool


def require_libraries() -> None:
    """Raise Unsupported (CephUnusable) unless librados and librbd have every function that is used."""
    call("rados_version", None, None, None)


def probe_permissions(access: CephAccess, pools: Sequence[str]) -> dict[str, Permissions | None]:
    """Return the key's permissions by pool; None for a missing pool. Raises as `translate_ceph_errors`."""
    with connect(access) as cluster:
        return {name: _probe_pool(cluster, name) for name in pools}


def _probe_pool(cluster: c_void_p, name: str) -> Permissions | None:
    # An OSD checks the capabilities before it looks for the object, and no object has this name.
    absent_object = f"cinderbank-probe.{uuid.uuid4()}".encode()
    try:
        with open_pool(cluster, name) as pool, translate_ceph_errors(f"probe Ceph pool {name}"):
            return Permissions(
                reads=_is_permitted("rados_exec", pool, absent_object, b"rbd", b"get_id", None, 0, None, 0),
                writes=_is_permitted("rados_remove", pool, absent_object),
            )
    except Unsupported as error:
        if isinstance(error.__cause__, FileNotFoundError):
            return None
        raise


def _is_permitted(function: str, *arguments: object) -> bool:
    try:
        with suppress(FileNotFoundError):
            call(function, *arguments)
    except PermissionError:
        return False
    return True


def create_key_command(pools: Sequence[str], glance_pools: Sequence[str], *, writes: bool) -> str:
    """Return the shell command that creates a keyring with the least capabilities."""
    if writes:
        role, mon, osd = "write", "profile rbd", [f"profile rbd pool={name}" for name in pools]
    else:
        # The monitors' `profile rbd` would let this key blocklist other clients. A volume may be a clone of an image.
        role, mon, osd = "read", "allow r", [f"profile rbd-read-only pool={name}" for name in (*pools, *glance_pools)]
    capabilities = shlex.join(["mon", mon, "osd", ", ".join(dict.fromkeys(osd))])
    return f"ceph auth get-or-create client.cinderbank-{role} {capabilities} -o {role}.keyring"
