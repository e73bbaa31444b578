"""Records which Namespace had a name first in this cluster, and which later ones were granted the earlier backups.

Both records are ConfigMaps in the operator's namespace. No team can write there, Git does not know them, and they
outlast the namespaces and the ClusterBackupBanks. They are only ever created. Every method may raise API errors.
"""

import secrets
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property

from cinderbank.api.view import EPOCH, AnyKind
from cinderbank.errors import Conflict
from cinderbank.kube import velero
from cinderbank.kube.client import KubeApi
from cinderbank.kube.objects import Raw
from cinderbank.kube.paths import namespace_path
from cinderbank.model import GROUP
from cinderbank.ports.visibility import Grant, Tenure

NAMESPACE_LABEL = f"{GROUP}/namespace"
"""On a record: the name that it is about."""
_FIRST, _GRANTED, _KEPT, _CLUSTER = "firstUID", "grantedUID", "keptSuccessors", "cluster"
_LATER = "laterOwners"


@dataclass(frozen=True)
class NamespaceGrants:
    api: KubeApi
    operator_namespace: str

    @cached_property
    def cluster_uid(self) -> str:
        return AnyKind(self.api.get(namespace_path("kube-system"))).metadata.uid

    def first_owners(self) -> dict[str, str]:
        """Return the UID of the first Namespace of each name that has a record."""
        records = self._records(NAMESPACE_LABEL)
        return {it["metadata"]["labels"][NAMESPACE_LABEL]: it["data"][_FIRST] for it in records if _FIRST in it["data"]}

    def first_owner(self, name: str) -> str | None:
        records = self._records(f"{NAMESPACE_LABEL}={name}")
        return next((each["data"][_FIRST] for each in records if _FIRST in each["data"]), None)

    def record_first_owner(self, name: str, uid: str) -> bool:
        """Record the Namespace, or return False if the name has a record. `uid` is empty for one that is gone."""
        try:
            self._create(f"namespace-{name}.{self.cluster_uid}", name, {_FIRST: uid})
        except Conflict:
            return False
        return True

    def read_tenure(self, namespace: Raw) -> Tenure:
        metadata = AnyKind(namespace).metadata
        has_predecessor = False
        grants = []
        for record in self._records(f"{NAMESPACE_LABEL}={metadata.name}"):
            data = record["data"]
            if data.get(_FIRST, metadata.uid) != metadata.uid:
                has_predecessor = True
            if data.get(_GRANTED) == metadata.uid:
                granted_at = AnyKind(record).metadata.creation_timestamp or EPOCH
                kept = frozenset(data.get(_KEPT, "").split())
                grants.append(Grant(granted_at, kept, frozenset(data.get(_LATER, "").split())))
        return Tenure(metadata.name, metadata.uid, metadata.creation_timestamp or EPOCH, has_predecessor, tuple(grants))

    def grant(
        self, name: str, uid: str, kept: Collection[str], later_owners: Collection[str] = (), *, dry_run: bool = False
    ) -> None:
        """Grant the earlier backups to the Namespace with this UID; see `Grant`. Raises Forbidden for a team."""
        data = {_GRANTED: uid, _KEPT: " ".join(sorted(kept))}
        if later_owners:
            data[_LATER] = " ".join(sorted(later_owners))
        self._create(f"grant-{name}.{secrets.token_hex(4)}", name, data, "?dryRun=All" if dry_run else "")

    @property
    def _path(self) -> str:
        return f"{namespace_path(self.operator_namespace)}/configmaps"

    def _records(self, selector: str) -> Iterator[Raw]:
        for each in self.api.list_all(self._path, selector):
            # A backup tool may have brought the records of a lost cluster into this one, where no name has a past.
            if (each.get("data") or {}).get(_CLUSTER) == self.cluster_uid:
                yield each

    def _create(self, record: str, name: str, data: Mapping[str, str], query: str = "") -> None:
        metadata = {"name": record, "labels": velero.with_exclusion({NAMESPACE_LABEL: name})}
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}
        self.api.create(self._path + query, body | {"data": {**data, _CLUSTER: self.cluster_uid}})
