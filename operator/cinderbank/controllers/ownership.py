"""Decides whether a namespace may delete a backup, by the table in docs/reference/policies.md#ownership.

The owner is the namespace whose uid is in the manifest. A status proves nothing, as a copy of the cluster has it too. A
cluster that has run at the same time as this one is not its predecessor and may only be down, so it counts as active
while its marker is kept, except for a backup without an owner that is newer than its VolumeBackup. An adoption is not
stored, so an owner that comes back is protected again. No namespace owns a copy in the bank of a ClusterBackupBank.
"""

import sys
from collections.abc import Mapping
from datetime import datetime, timedelta
from functools import cached_property

from cinderbank import lineage
from cinderbank.api.view import BackupBank, VolumeBackup
from cinderbank.bank.bank import MAX_SCAN_SECONDS, StoredBank
from cinderbank.bank.catalog.listing import begun_at
from cinderbank.bank.metadata import state
from cinderbank.bank.verify import store_check
from cinderbank.controllers.backup_origins import read_namespace
from cinderbank.controllers.context.banks import OpenBank
from cinderbank.controllers.context.clients import Context, read_cluster_uid
from cinderbank.errors import CinderbankError
from cinderbank.facts import BackupId
from cinderbank.kube.client import namespace_may_exist
from cinderbank.kube.objects import BACKUP_BANK
from cinderbank.kube.paths import object_path
from cinderbank.lineage import BackupOrigin
from cinderbank.policy.adoption import NamespaceIdentity
from cinderbank.text.time_format import format_time

MARKER_GRACE = timedelta(hours=1)
"""How long other clusters get to renew their writer markers after an outage of the store or of this operator too."""
CLOCK_SKEW = timedelta(minutes=5)
"""The tolerance between the API server, which dates an object, and the operator, which dates its backup."""


class Ownership:
    """Decides which backups of one BackupBank a namespace may delete. Each fact is read at most once, so use it for one
    reconciliation only. Its methods raise what the API server and the store raise."""

    def __init__(self, context: Context, namespace: str, bank_name: str) -> None:
        self._context, self._namespace, self._bank_name = context, namespace, bank_name
        self._tags: dict[tuple[str, BackupId], Mapping[str, str]] = {}

    def refusal(self, site: str, backup_id: BackupId, *, is_adopted: bool, object_at: datetime | None) -> str:
        """Return why the backup must not be deleted, as a clause; empty if it may be. `object_at` is when its
        VolumeBackup was created; None if that object has adopted the backup instead of creating it."""
        origin = self._read_origin(site, backup_id)
        if site != self._bank.site:
            return f"it belongs to site {site}, and BackupBank {self._bank_name} belongs to site {self._bank.site}"
        if self._is_cluster_copy(site, backup_id, was_made_by_object=object_at is not None):
            return (
                f"it is, or may be, a copy from another bank, and no team can delete the copies in ClusterBackupBank"
                f" {self._bank_name}"
            )
        knows_owner = bool(origin.namespace_uid) and self._own_namespace is not None
        if self._own_namespace is not None and origin.namespace_uid == self._own_namespace.uid:
            return ""
        may_be_ours = not knows_owner and object_at is not None and object_at <= begun_at(backup_id) + CLOCK_SKEW
        reason = self._namespace_conflict(site, backup_id, origin) or self.other_writer
        if reason := reason or ("" if may_be_ours else self.concurrent_writer):
            owner_clause = "another namespace created it" if knows_owner else "it does not record its owner"
            return f"{owner_clause}, and {reason}"
        if knows_owner and not is_adopted:
            return f"an earlier namespace ({origin.namespace_uid}) created it, and this one has not adopted it"
        return ""

    def refusal_for(self, backup: VolumeBackup, backup_id: BackupId) -> str:
        """Return why a deleted VolumeBackup must not delete its backup, or a copy of it; empty if it may."""
        site = backup.status.site or ""
        adopted = bool(backup.status.adopted)
        object_at = None if adopted else backup.metadata.creation_timestamp
        reason = self.refusal(site, backup_id, is_adopted=adopted or requests_adoption(backup), object_at=object_at)
        # A deletion that has already written its tombstone may be completed.
        return "" if reason and state.has_tombstone(self._bank.store, site, backup_id) else reason

    def has_cached_origin(self, site: str, backup_id: BackupId) -> bool:
        return (*self._cache_prefix, site, backup_id) in self._context.origins

    @cached_property
    def other_writer(self) -> str:
        """Return a clause that names another cluster that is active under the site's name; empty if there is none."""
        bank, others = self._bank, self._other_markers
        if not others:
            return ""
        # Our own marker has the store's time, so a wrong local clock cannot make another writer seem inactive.
        own_times = [at for writer, at in self._markers.items() if writer not in others and not bank.read_only]
        if reason := store_check.describe_active_writer(others, bank.site, max(own_times, default=bank.now())):
            return reason
        ready_at = self._backup_bank.condition("Ready").last_transition_time
        if self._context.clock.now() - max(ready_at, self._context.started_at or ready_at) < MARKER_GRACE:
            return (
                f"another cluster ({max(others, key=others.__getitem__)}) has written as site {bank.site}, and this"
                " operator has watched the bank for less than an hour"
            )
        return ""

    @cached_property
    def concurrent_writer(self) -> str:
        """Return a clause that names a cluster that ran at the same time as this one and may only be down; or empty."""
        for writer, at in self._other_markers.items():
            if writer in (self._backup_bank.status.concurrent_writers or ()):
                return (
                    f"another cluster ({writer}) has written as site {self._bank.site} at the same time as this one,"
                    f" last at {format_time(at)}; if it is permanently gone, delete BackupBank {self._bank_name} and create"
                    " it again"
                )
        return ""

    @cached_property
    def _markers(self) -> Mapping[str, datetime]:
        return store_check.list_writers(self._bank.within(MAX_SCAN_SECONDS), self._bank.site)

    @cached_property
    def _other_markers(self) -> Mapping[str, datetime]:
        # An operator that may not read the uid of its cluster names its markers after the uids of its BackupBanks.
        own = {read_cluster_uid(self._context.api), *self._context.inventory.bank_uids()} if self._markers else ()
        return {writer: at for writer, at in self._markers.items() if writer not in own}

    @cached_property
    def _backup_bank(self) -> BackupBank:
        return BackupBank(self._context.api.get(object_path(BACKUP_BANK, self._namespace, self._bank_name)))

    def _namespace_conflict(self, site: str, backup_id: BackupId, origin: BackupOrigin) -> str:
        if origin.namespace == self._namespace:
            return ""  # no other namespace of this cluster can have our name
        if origin.namespace and namespace_may_exist(self._context.api, origin.namespace):
            return f"its namespace {origin.namespace} still exists, or this operator lacks permission to check that"
        if other := self._other_namespaces.get((site, backup_id)):
            return f"namespace {other} also has a VolumeBackup for it"
        return ""

    def _is_cluster_copy(self, site: str, backup_id: BackupId, *, was_made_by_object: bool) -> bool:
        """Return True if the bank belongs to a ClusterBackupBank, and the backup is not known to have been made in it."""
        if self._opened.spec.cluster_bank is None:
            return False
        home = self._context.cluster_access.home_banks.get(
            (*self._cache_prefix, site, backup_id),
            lambda: sys.intern(self._read_tags(site, backup_id).get(lineage.HOME_BANK_TAG, "")),
        )
        if home:
            return not lineage.is_home_bank(home, self._bank_name, self._bank.open().bank_id)
        # Version 0.5.0 made the backup, or its manifest cannot be read. Only an adoption can have reached a copy.
        return not was_made_by_object and self._may_hold_copies

    @cached_property
    def _may_hold_copies(self) -> bool:
        return self._context.cluster_access.may_hold_copies(self._bank_name)

    def _read_origin(self, site: str, backup_id: BackupId) -> BackupOrigin:
        key = (*self._cache_prefix, site, backup_id)
        return self._context.origins.get(key, lambda: lineage.creator_from_tags(self._read_tags(site, backup_id)))

    def _read_tags(self, site: str, backup_id: BackupId) -> Mapping[str, str]:
        """Return the tags of a backup; none if it is gone or its manifest cannot be read."""
        if (site, backup_id) not in self._tags:
            self._bank.open()  # outside the try: its errors must not count as an unreadable manifest
            try:
                description = self._bank.find(backup_id, site)
            except CinderbankError as error:
                if state.is_store_failure(error):
                    raise
                description = None
            self._tags[site, backup_id] = description.tags if description else {}
        return self._tags[site, backup_id]

    @cached_property
    def _cache_prefix(self) -> tuple[str, str, str]:
        """Return the prefix of cache keys. A manifest never changes, but another address or key may show another."""
        version = self._context.inventory.bank_version(self._namespace, self._bank_name)
        return self._namespace, self._bank_name, version

    @cached_property
    def _opened(self) -> OpenBank:
        return self._context.open_bank(self._namespace, self._bank_name)

    @property
    def _bank(self) -> StoredBank:
        return self._opened.bank

    @cached_property
    def _own_namespace(self) -> NamespaceIdentity | None:
        return read_namespace(self._context, self._namespace)

    @cached_property
    def _other_namespaces(self) -> Mapping[tuple[str, BackupId], str]:
        return self._context.inventory.committed_outside(self._namespace)


def requests_adoption(backup: VolumeBackup) -> bool:
    return backup.metadata.annotations.get(lineage.ADOPT_ANNOTATION) == backup.metadata.uid
