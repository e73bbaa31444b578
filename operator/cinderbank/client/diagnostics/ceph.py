"""The checks of `cinderbank doctor` for the keys of the Ceph transport."""

from collections.abc import Callable, Iterator, Sequence
from functools import partial

from cinderbank.ceph.check import Permissions, create_key_command, probe_permissions, require_libraries
from cinderbank.ceph.credentials import CephFiles, read_access
from cinderbank.client.diagnostics.findings import Finding, Level
from cinderbank.config import CephCluster
from cinderbank.errors import CinderbankError
from cinderbank.ports.ceph import CephAccess

_TOPIC = "ceph"


def examine_files(files: CephFiles, glance_pools: Sequence[str]) -> Iterator[Finding]:
    """Check a key that may be meant for backups or for restores."""
    yield (libraries := _check_libraries())
    if libraries.level == "ok":
        yield from _check_key(lambda: files.access, glance_pools, writes=None)
    yield from _suggest_key_commands(files.pools, glance_pools)


def examine_clusters(clusters: Sequence[CephCluster], glance_pools: Sequence[str]) -> Iterator[Finding]:
    """Check the keys of the operator."""
    yield (libraries := _check_libraries())
    for cluster in clusters:
        if libraries.level == "ok":
            yield from _check_cluster(cluster, glance_pools)
        yield from _suggest_key_commands(cluster.pools, glance_pools)


def report_missing_key(pools: Sequence[str], glance_pools: Sequence[str]) -> Iterator[Finding]:
    text = (
        "There is no key to check. Add --ceph-keyring FILE, or set the chart's value `ceph.clusters` and run this"
        " command in the operator's Pod (docs/ceph.md)."
    )
    yield Finding("problem", _TOPIC, text)
    yield from _suggest_key_commands(pools, glance_pools)


def _check_libraries() -> Finding:
    try:
        require_libraries()
    except CinderbankError as error:
        return _error_finding(error)
    return Finding("ok", _TOPIC, "librados and librbd are installed.")


def _check_cluster(cluster: CephCluster, glance_pools: Sequence[str]) -> Iterator[Finding]:
    secret = f"The Secret of Ceph cluster {cluster.name}"
    if missing := [path.name for path in (cluster.conf, cluster.keyring(writes=False)) if not path.exists()]:
        text = (
            f"{secret} does not exist, or lacks {' and '.join(missing)}. Create it in the operator's namespace. Its"
            f" files can take two minutes to appear in {cluster.directory}."
        )
        yield Finding("problem", _TOPIC, text)
        return
    for writes in (False, True):
        if (keyring := cluster.keyring(writes=writes)).exists():
            read = partial(read_access, cluster.name, cluster.conf, keyring, cluster.pools)
            yield from _check_key(read, () if writes else glance_pools, writes=writes)
        else:
            yield Finding("note", _TOPIC, f"{secret} has no {keyring.name}, so restores use another transport.")


def _check_key(
    read: Callable[[], CephAccess], glance_pools: Sequence[str], *, writes: bool | None
) -> Iterator[Finding]:
    """Check a Ceph key's access to each pool. `writes` is True for a restore key, and None for an unknown purpose."""
    try:
        access = read()
        found = probe_permissions(access, [*access.pools, *glance_pools])
    except CinderbankError as error:
        yield _error_finding(error)
        return
    yield Finding("ok", _TOPIC, f"{access.client} connects to Ceph cluster {access.name}.")
    for pool, allowed in found.items():
        if pool in access.pools:
            level, text = _check_cinder_pool(access.client, pool, allowed, writes)
        else:
            level, text = _check_glance_pool(access.client, pool, allowed)
        yield Finding(level, _TOPIC, text)


def _check_cinder_pool(client: str, pool: str, allowed: Permissions | None, writes: bool | None) -> tuple[Level, str]:
    if allowed is None:
        where = "with --ceph-pool" if writes is None else "in `pools` of the chart's value `ceph.clusters`"
        return "problem", f"Pool {pool} does not exist. Name the rbd_pool of cinder.conf {where}."
    if not allowed.reads:
        return "problem", f"{client} cannot read the images in pool {pool}. Create a key as shown below."
    if not allowed.writes:
        if writes:
            return "problem", f"{client} in write.keyring cannot write to pool {pool}. Create a key as shown below."
        return "ok", f"{client} can read pool {pool} and cannot write to it, which suits backups."
    if writes is False:
        return "warning", f"{client} in read.keyring can write to pool {pool}. Create a read-only key as shown below."
    return "ok", f"{client} can read and write pool {pool}, which only restores need."


def _check_glance_pool(client: str, pool: str, allowed: Permissions | None) -> tuple[Level, str]:
    if allowed is None:
        return "note", f"Pool {pool} does not exist. If Glance stores images in Ceph, name its pool with --glance-pool."
    if not allowed.reads:
        return "warning", f"{client} cannot read Glance's pool {pool}, so it cannot back up the clones of images."
    if allowed.writes:
        return "warning", f"{client} can write to Glance's pool {pool}. Create a key as shown below."
    return "ok", f"{client} can read Glance's pool {pool} and cannot write to it."


def _suggest_key_commands(pools: Sequence[str], glance_pools: Sequence[str]) -> Iterator[Finding]:
    for purpose, writes in (("backups", False), ("restores", True)):
        command = create_key_command(pools, glance_pools, writes=writes)
        yield Finding("note", _TOPIC, f"To create a least-privilege key for {purpose}, run `{command}`.")


def _error_finding(error: CinderbankError) -> Finding:
    return Finding("problem", _TOPIC, f"{error.reason}: {error.message}.")
