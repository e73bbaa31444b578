"""Records the owners of the banks that no BackupBank has opened, so that a later namespace of their name is a successor.

A BackupBank records its own namespace. That leaves the namespaces that are not selected, and those that were deleted
before the operator kept records.
"""

from collections.abc import Collection, Mapping

from cinderbank.bank import layout
from cinderbank.bank.store.interface import ObjectStore, map_parallel
from cinderbank.controllers.cluster_bank.namespaces import NamespaceState
from cinderbank.kube.namespace_grants import NamespaceGrants


def record_unserved_owners(
    grants: NamespaceGrants,
    store: ObjectStore,
    site: str,
    unserved: Collection[str],
    namespaces: Mapping[str, NamespaceState],
) -> None:
    """`unserved` are names of banks under the prefix of `store`. Idempotent. Raises API errors and those of the store."""
    unrecorded = sorted(set(unserved) - grants.first_owners().keys())

    def was_written_here(name: str) -> bool:
        return store.head(f"{name}/{layout.writer(site, grants.cluster_uid)}") is not None

    for name, is_ours in zip(unrecorded, map_parallel(was_written_here, unrecorded), strict=True):
        # Any other bank is another cluster's, and the first namespace that is served here gets its backups.
        if is_ours:
            grants.record_first_owner(name, namespaces[name].uid if name in namespaces else "")
