"""Keeps status.visibility of the BackupBanks of a ClusterBackupBank current. `Context.open_bank` obeys it."""

import logging
from dataclasses import replace
from functools import partial
from typing import cast

from cinderbank.api.backup_bank import BackupBankSpec
from cinderbank.api.bank_conditions import BankValidation
from cinderbank.api.bank_status import BackupBankStatus
from cinderbank.api.visibility_status import VisibilityStatus
from cinderbank.bank import successions
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.visible_bank import VisibleBank
from cinderbank.controllers.context.clients import Context
from cinderbank.errors import CinderbankError, Permanent, Unavailable
from cinderbank.kube.objects import Key, Raw
from cinderbank.kube.paths import namespace_path
from cinderbank.kube.summaries import sync_request_of
from cinderbank.ports.visibility import Succession, Tenure

log = logging.getLogger(__name__)


class VisibilityFinder:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._requests: dict[Key, str] = {}
        """The sync request that each BackupBank had when its visibility was last found."""
        self._is_first: dict[Key, bool] = {}
        """For each BackupBank whose name has a record: True if its namespace is the first of that name."""

    def forget(self, key: Key) -> None:
        self._requests.pop(key, None)
        self._is_first.pop(key, None)

    def follow(self, key: Key, raw: Raw, spec: BackupBankSpec, status: BackupBankStatus, *, is_sync_due: bool) -> bool:
        """Update the status before a sync of the catalog, and when a client asks for it after a grant. Return True if
        it was written."""
        request = sync_request_of(raw)
        if not spec.cluster_bank or (self._requests.get(key) == request and not is_sync_due):
            return False
        try:
            found = _describe(self._open_visible(key, spec, status))
        except CinderbankError as error:  # the last result stays, and the sync reports an outage
            log.warning("the grants of the namespace were not read: %s", error.message)
            return False
        has_changed = found != status.visibility
        if has_changed:
            self._context.writer.write_now(raw, status.model_copy(update={"visibility": found}).dump())
        self._requests[key] = request
        return has_changed

    def record_owner(self, key: Key) -> None:
        """Record the namespace of a genuine BackupBank before it sees any backup, so that no later one of its name
        counts as the first. Raises API errors that may pass."""
        if key in self._is_first:
            return
        grants = self._context.cluster_access.grants
        uid = self._read_namespace(key)["metadata"]["uid"]
        try:
            is_new = grants.first_owner(key.namespace) is None and grants.record_first_owner(key.namespace, uid)
        except Permanent as error:  # a quota or a webhook in the operator's namespace must not stop all backups
            log.warning("the owner of the namespace's name cannot be recorded: %s", error.message)
        else:
            self._is_first[key] = is_new or grants.first_owner(key.namespace) == uid

    def apply_to(
        self, key: Key, spec: BackupBankSpec, status: BackupBankStatus, validation: BankValidation
    ) -> tuple[BankValidation | CinderbankError, BackupBankStatus]:
        """Return a validation that counts only the visible backups, and the status with their visibility. An error
        fails the validation."""
        try:
            visible = self._open_visible(key, spec, status.model_copy(update={"bank_id": validation.bank_id}))
            status = status.model_copy(update={"visibility": _describe(visible)})
            if visible is None:
                return validation, status
            counts = self._context.banks.count_backups(self._context.cluster_access.secrets_namespace, spec, visible)
        except CinderbankError as error:
            return error, status
        return replace(validation, counts=counts.all_sites, site_counts=counts.our_site), status

    def _open_visible(self, key: Key, spec: BackupBankSpec, status: BackupBankStatus) -> VisibleBank | None:
        """Return what the namespace may see of a valid bank; None for everything. Raises CinderbankError."""
        context = self._context
        secrets_namespace = context.secrets_namespace(key.namespace, key.name, spec, status.bank_id)
        self.record_owner(key)
        open_bank = partial(context.banks.open, secrets_namespace, spec, status.bank_id, status.encryption)
        bank = open_bank().bank
        bank.open()
        stored = successions.list_successions(bank)
        if not stored and self._is_first.get(key):
            return None  # the usual case needs no request to the API server
        tenure = context.cluster_access.grants.read_tenure(self._read_namespace(key))
        visibility = successions.find_visibility(bank, tenure, stored)
        _update_markers(bank, tenure, stored)
        return None if visibility is None else cast(VisibleBank, open_bank(visibility).bank)

    def _read_namespace(self, key: Key) -> Raw:
        namespace = self._context.api.get(namespace_path(key.namespace))
        if namespace is None:
            raise Unavailable(f"namespace {key.namespace} is gone", reason="BankNotReady")
        return namespace


def _describe(bank: VisibleBank | None) -> VisibilityStatus | None:
    return None if bank is None else VisibilityStatus.of(bank.visibility, hides_backups=bank.hides_any())


def _update_markers(bank: StoredBank, tenure: Tenure, stored: list[Succession]) -> None:
    if bank.read_only:
        return
    try:
        successions.update_markers(bank, tenure, stored)
    except CinderbankError as error:  # a full store must not prevent restores, and the next sync tries again
        log.warning("other sites cannot learn yet who owns the namespace: %s", error.message)
