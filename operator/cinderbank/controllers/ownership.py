"""Decides whether a namespace may delete a backup. Retention and the deletion of a VolumeBackup both ask here.

The owner of a backup is the namespace whose uid is in its manifest. The status of an object proves nothing, because a
copy of the cluster has the same one.

| the manifest names | the backup may be deleted |
|---|---|
| this namespace | always |
| another namespace | if it was adopted, and no other writer is active |
| no namespace, or it cannot be read | if no other writer is active |

Another writer is a cluster that has written its marker under the site's name within a day, or another namespace of this
cluster that has made the backup or has a VolumeBackup for it. A cluster that has run at the same time as this one is not
its predecessor, so its silence more likely means an outage: it counts for as long as its marker is kept, except for a
backup without an owner that is younger than its VolumeBackup. Nothing is stored about an adoption, so an owner that comes
back is protected again.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime, timedelta
from functools import cached_property

from cinderbank import lineage
from cinderbank.api.view import BackupBank, VolumeBackup
from cinderbank.bank.bank import LOOK_SECONDS, StoredBank
from cinderbank.bank.catalog.listing import begun_at
from cinderbank.bank.metadata import state
from cinderbank.bank.verify import store_check
from cinderbank.controllers.backup_origins import home_of
from cinderbank.controllers.context.clients import Context, read_cluster_uid
from cinderbank.errors import CinderbankError
from cinderbank.facts import BackupId
from cinderbank.kube.client import may_exist
from cinderbank.kube.objects import BACKUP_BANK
from cinderbank.kube.paths import object_path
from cinderbank.lineage import BackupOrigin
from cinderbank.policy.adoption import Home

SETTLING = timedelta(hours=1)
"""After an outage of the store, or one that has stopped this operator too, other clusters get this long to write their
markers again."""
CLOCK_SKEW = timedelta(minutes=5)
"""Between the API server, which dates an object, and the operator, which dates its backup."""


class Ownership:
    """The answers for one BackupBank. Each fact is read at most once, so use it for one reconciliation only. Its methods
    raise what the API server and the store raise."""

    def __init__(self, context: Context, namespace: str, bank_name: str) -> None:
        self._context, self._namespace, self._bank_name = context, namespace, bank_name

    def refusal(self, site: str, backup_id: BackupId, *, is_adopted: bool, object_at: datetime | None) -> str:
        """Returns why the backup must not be deleted, as a clause; empty if it may be. `object_at` is when its
        VolumeBackup was created; None if that has only found it in the bank."""
        maker = self._maker(site, backup_id)
        if site != self._bank.site:
            return f"it belongs to site {site}, and BackupBank {self._bank_name} belongs to site {self._bank.site}"
        is_known = bool(maker.namespace_uid) and self._home is not None
        if self._home is not None and maker.namespace_uid == self._home.uid:
            return ""
        may_be_ours = not is_known and object_at is not None and object_at <= begun_at(backup_id) + CLOCK_SKEW
        why = self._neighbour(site, backup_id, maker) or self.other_writer
        if why := why or ("" if may_be_ours else self.concurrent_writer):
            whose = "another namespace created it" if is_known else "it does not record its owner"
            return f"{whose}, and {why}"
        if is_known and not is_adopted:
            return f"an earlier namespace ({maker.namespace_uid}) created it, and this one has not adopted it"
        return ""

    def refusal_for(self, backup: VolumeBackup, backup_id: BackupId) -> str:
        """As `refusal`, for the backup of an object that is being deleted, or for a copy of that backup."""
        site = backup.status.site or ""
        was_found = bool(backup.status.adopted)
        object_at = None if was_found else backup.metadata.creation_timestamp
        why = self.refusal(site, backup_id, is_adopted=was_found or asks_to_adopt(backup), object_at=object_at)
        # A deletion that has begun is finished.
        return "" if why and state.has_tomb(self._bank.store, site, backup_id) else why

    def knows(self, site: str, backup_id: BackupId) -> bool:
        """True if `refusal` need not read the manifest."""
        return (*self._reader, site, backup_id) in self._context.makers

    @cached_property
    def other_writer(self) -> str:
        """Says which other cluster is active under the site's name, as a clause; empty if none is."""
        bank, others = self._bank, self._other_markers
        if not others:
            return ""
        # Our own marker has the store's time, so a wrong clock here makes nobody look silent.
        own_times = [at for writer, at in self._markers.items() if writer not in others and not bank.read_only]
        if why := store_check.active_writer(others, bank.site, max(own_times, default=bank.now())):
            return why
        ready_at = self._object.condition("Ready").last_transition_time
        if self._context.clock.now() - max(ready_at, self._context.started_at or ready_at) < SETTLING:
            return (
                f"another cluster ({max(others, key=others.__getitem__)}) has written as site {bank.site}, and this"
                " operator has watched the bank for less than an hour"
            )
        return ""

    @cached_property
    def concurrent_writer(self) -> str:
        """As `other_writer`, for a cluster that has run at the same time as this one and may only have an outage."""
        for writer, at in self._other_markers.items():
            if writer in (self._object.status.concurrent_writers or ()):
                return (
                    f"another cluster ({writer}) has written as site {self._bank.site} at the same time as this one,"
                    f" last at {at:%FT%TZ}; if it is permanently gone, delete BackupBank {self._bank_name} and create"
                    " it again"
                )
        return ""

    @cached_property
    def _markers(self) -> Mapping[str, datetime]:
        return store_check.markers(self._bank.within(LOOK_SECONDS), self._bank.site)

    @cached_property
    def _other_markers(self) -> Mapping[str, datetime]:
        # An operator that may not read the uid of its cluster signs with those of its BackupBanks.
        own = {read_cluster_uid(self._context.api), *self._context.inventory.bank_uids()} if self._markers else ()
        return {writer: at for writer, at in self._markers.items() if writer not in own}

    @cached_property
    def _object(self) -> BackupBank:
        return BackupBank(self._context.api.get(object_path(BACKUP_BANK, self._namespace, self._bank_name)))

    def _neighbour(self, site: str, backup_id: BackupId, maker: BackupOrigin) -> str:
        if maker.namespace == self._namespace:
            return ""  # a cluster has one namespace of a name
        if maker.namespace and may_exist(self._context.api, maker.namespace):
            return f"its namespace {maker.namespace} still exists, or this operator lacks permission to check that"
        if neighbour := self._next_door.get((site, backup_id)):
            return f"namespace {neighbour} also has a VolumeBackup for it"
        return ""

    def _maker(self, site: str, backup_id: BackupId) -> BackupOrigin:
        def read() -> BackupOrigin:
            self._bank.open()  # its errors are not those of a manifest
            try:
                about = self._bank.find(backup_id, site)
            except CinderbankError as error:
                if state.is_of_store(error):
                    raise
                about = None
            return lineage.maker_of(about.tags if about else {})

        return self._context.makers.get((*self._reader, site, backup_id), read)

    @cached_property
    def _reader(self) -> tuple[str, str, str]:
        """A manifest never changes, but another address or other keys may show another one."""
        version = self._context.inventory.bank_version(self._namespace, self._bank_name)
        return self._namespace, self._bank_name, version

    @cached_property
    def _bank(self) -> StoredBank:
        return self._context.open_bank(self._namespace, self._bank_name).bank

    @cached_property
    def _home(self) -> Home | None:
        return home_of(self._context, self._namespace)

    @cached_property
    def _next_door(self) -> Mapping[tuple[str, BackupId], str]:
        return self._context.inventory.committed_outside(self._namespace)


def asks_to_adopt(backup: VolumeBackup) -> bool:
    return backup.metadata.annotations.get(lineage.ADOPT_ANNOTATION) == backup.metadata.uid
