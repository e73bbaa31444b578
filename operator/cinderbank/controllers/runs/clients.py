"""Opens the cloud and the bank of a backup or restore, and keeps them for its next reconciliation."""

from typing import Any, cast

from cinderbank.api.volume_restore import VolumeRestoreSpec
from cinderbank.backup.freeze_hooks import holds_freeze
from cinderbank.backup.reconcile import is_committed
from cinderbank.controllers.context.banks import OpenBank
from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.context.clouds import CloudClients
from cinderbank.controllers.context.cluster_access import (
    NamespaceCloud,
    for_next_reconciliation,
    is_same_cloud,
    require_same_owner,
)
from cinderbank.controllers.runs.recent_reads import RecentReads
from cinderbank.controllers.runs.standbys import StandbyBank
from cinderbank.controllers.runs.unavailable_bank import UnavailableBank, works_without_bank
from cinderbank.errors import BrokenInvariant, CinderbankError, Unsupported
from cinderbank.kube.client import find_object
from cinderbank.kube.inventory import ProjectKey
from cinderbank.kube.objects import VOLUME_BACKUP, Key, Raw
from cinderbank.ports.bank import Bank
from cinderbank.restore.pvc_state import PvcMode
from cinderbank.restore.standby_state import UNAVAILABLE, StandbyMode
from cinderbank.restore.steps import RestoreState
from cinderbank.runs import intents
from cinderbank.runs.state import RunState


class RunClients:
    """Thread-safe, as long as no two threads work on the same key."""

    def __init__(self, context: Context, recent: RecentReads) -> None:
        self._context = context
        self._recent = recent
        self._opened: dict[str, tuple[CloudClients, OpenBank | None]] = {}
        """Cloud and bank of each object that is worked on, by uid: its Secrets may be deleted with it."""
        self._opened_nodes: dict[str, CloudClients] = {}

    def forget(self, key: Key) -> None:
        self._opened.pop(key.uid, None)
        self._opened_nodes.pop(key.uid, None)

    def get(self, key: Key) -> tuple[CloudClients, OpenBank | None]:
        """Return the clients of a run after `open`."""
        return self._opened[key.uid]

    def find(self, key: Key) -> tuple[CloudClients | None, OpenBank | None]:
        return self._opened.get(key.uid, (None, None))

    def access_version(self, key: Key) -> object:
        """Return a value that changes with the Secrets of the run, and when its bank is lost or back."""
        cloud, bank = self.find(key)
        return cloud and cloud.secret, bank and bank.access.version

    def open(self, key: Key, raw: Raw, spec: Any, bank_name: str, state: RunState) -> Bank:
        """Open the clients, or reuse the last ones. Return the bank or its stand-in. Raises CinderbankError."""
        cloud, bank = self.find(key)
        if cloud and bank and self._recent.may_reuse_clients(key, bank_name):
            self._opened[key.uid] = for_next_reconciliation(cloud), bank
            return bank.bank
        return self._open_again(key, raw, spec, bank_name, state)

    def _open_again(self, key: Key, raw: Raw, spec: Any, bank_name: str, state: RunState) -> Bank:
        self._recent.record_opening(key, bank_name)
        cloud = self._open_cloud(key, raw, spec, state)
        bank = self._open_bank(key, raw, spec, bank_name, state, cloud)
        if isinstance(bank, UnavailableBank):
            self._opened[key.uid] = cloud, None
            return cast(Bank, bank)
        self._opened[key.uid] = cloud, bank
        return bank.bank

    def _open_cloud(self, key: Key, raw: Raw, spec: Any, state: RunState) -> CloudClients:
        """A run that is ending, or has an application to thaw, falls back on the cloud that it had opened before."""
        is_rolling_back = isinstance(state, RestoreState) and state.rollback is not None
        has_begun = bool(state.intents or state.outcome or is_rolling_back)
        project = ProjectKey.of(key.namespace, spec.cloud_credentials_ref)
        try:
            return self._context.open_cloud(project, has_begun=has_begun)
        except CinderbankError:
            previous, _ = self.find(key)
            if previous is None or not (_is_ending(raw, spec, state) or holds_freeze(state)):
                raise
            return previous

    def _open_bank(
        self, key: Key, raw: Raw, spec: Any, bank_name: str, state: RunState, cloud: CloudClients
    ) -> OpenBank | UnavailableBank:
        """Return a stand-in if the run reads no bank, or can go on without the one that fails to open."""
        if not bank_name:
            return UnavailableBank(BrokenInvariant("an undo has no bank"))
        if isinstance(spec, VolumeRestoreSpec) and spec.standby is StandbyMode.AS_IS:
            unread = Unsupported("spec.standby is AsIs, so the bank is not read", reason=UNAVAILABLE)
            return StandbyBank(unread, self._context, key.namespace, bank_name)
        try:
            bank = self._context.open_bank(key.namespace, bank_name)
            require_same_owner(bank, isinstance(cloud, NamespaceCloud))
            return bank
        except CinderbankError as error:
            _, previous = self.find(key)
            is_ending = _is_ending(raw, spec, state)
            if previous and is_ending and "deletionTimestamp" in raw["metadata"]:
                return previous  # a BackupBank is deleted with its namespace
            if not works_without_bank(state, is_ending=is_ending):
                raise
            return UnavailableBank(error)

    def confirm_reads(self, key: Key, raw: Raw, spec: Any, bank_name: str, state: RunState, is_locked: bool) -> bool:
        """Implement `ReconcileContext.confirm_reads`."""
        if not self._recent.is_resumed(key):
            return True
        old_cloud, old_bank = self._opened[key.uid]
        try:
            if not is_locked and not self._is_unchanged(key, raw):
                return False
            if key.kind == VOLUME_BACKUP and is_committed(state):
                return True  # it deletes its temporary resources whatever has become of its BackupBank and its Secrets
            if _is_releasing(spec, state):
                return True  # likewise
            self._open_again(key, raw, spec, bank_name, state)
        except CinderbankError:
            return False  # the next reconciliation reports it
        cloud, bank = self._opened[key.uid]
        return bank is old_bank and is_same_cloud(cloud, old_cloud)

    def _is_unchanged(self, key: Key, raw: Raw) -> bool:
        found = find_object(self._context.api, key)
        return found is not None and found["metadata"]["resourceVersion"] == raw["metadata"]["resourceVersion"]

    def open_nodes_cloud(self, key: Key, raw: Raw, spec: Any, state: RunState) -> CloudClients:
        """Open the project of the cluster's nodes. A run that is ending falls back on its previous clients."""
        reference = spec.cloud_credentials_ref
        try:
            self._opened_nodes[key.uid] = self._context.clouds.open(
                key.namespace, reference.secret_name, reference.nodes_cloud_name
            )
        except CinderbankError:
            if not _is_ending(raw, spec, state) or key.uid not in self._opened_nodes:
                raise
        return self._opened_nodes[key.uid]


def _is_releasing(spec: Any, state: RunState) -> bool:
    """Return True for a restore that has reserved its volume, and now gives up its Job, its image and its pin."""
    if not isinstance(state, RestoreState) or state.rollback is None or state.outcome is not None:
        return False
    pvc = spec.target.persistent_volume_claim
    return pvc is not None and pvc.mode is PvcMode.RESERVE and intents.may_hold_pin(state)


def _is_ending(raw: Raw, spec: Any, state: RunState) -> bool:
    if state.outcome is not None:
        return not intents.has_cleaned_up(state)
    return "deletionTimestamp" in raw["metadata"] or bool(spec.cancel)
