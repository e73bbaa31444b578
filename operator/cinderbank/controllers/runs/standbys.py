"""Shows a VolumeRestore what the VolumeStandbys of its namespace have for it (the interface `Standbys`)."""

import math
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from functools import cache

from cinderbank.api.view import VolumeStandby
from cinderbank.api.volume_restore import VolumeRestoreSpec
from cinderbank.api.volume_standby import StandbyVolume
from cinderbank.bank.bank import MAX_SCAN_SECONDS, StoredBank
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.selector import choose
from cinderbank.bank.data.difference import bytes_to_fetch
from cinderbank.bank.data.reader import BackupReader
from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.error_status import NOT_RECONCILED
from cinderbank.controllers.runs.unavailable_bank import UnavailableBank
from cinderbank.errors import CinderbankError, Permanent, SourceGone, format_names
from cinderbank.facts import (
    BackupId,
    BackupSelector,
    HistoryEntry,
    SelectedBackup,
    Selection,
    SelectionFailure,
    VolumeId,
)
from cinderbank.kube.objects import VOLUME_STANDBY, Key
from cinderbank.kube.paths import object_path
from cinderbank.kube.standby_backups import recovery_points, standbys_of
from cinderbank.ports.bank import BackupDescription
from cinderbank.restore.standby_state import (
    UNAVAILABLE,
    StandbyMode,
    StandbyOffer,
    StandbyUseState,
    WrittenBackup,
    source_name,
)
from cinderbank.standby.holds import has_newer_data, is_unrelated, only_copy_message, why_protected
from cinderbank.standby.offers import make_offer


@dataclass(frozen=True, slots=True)
class KubeStandbys:
    context: Context
    key: Key
    spec: VolumeRestoreSpec
    bank_name: str
    project: str
    seen_at: dict[str, datetime]
    """When this restore last saw each `updated_at` of its volume."""

    @property
    def mode(self) -> StandbyMode:
        return self.spec.standby or StandbyMode.AUTO

    def offers(self, found: BackupDescription) -> Sequence[StandbyOffer]:
        return [
            self._checked_offer(standby, entry, found)
            for standby in standbys_of(self.context.api, self.key.namespace, self.bank_name)
            for entry in standby.status.volumes
            if standby.spec.site == found.site
            if entry.source == source_name(found) or entry.source_volume_id == found.volume_id
            if self.mode is not StandbyMode.UPDATE or entry.update == self.key.name
        ]

    def offer(self, use: StandbyUseState) -> StandbyOffer | None:
        standby = VolumeStandby(self.context.api.get(object_path(VOLUME_STANDBY, self.key.namespace, use.name)))
        return next((self._offer(standby, each) for each in standby.status.volumes if each.source == use.source), None)

    def seconds_since_seen(self, expected: str, found: str) -> float:
        now, last_at = self.context.clock.now(), self.seen_at.get(expected)
        self.seen_at[found] = now
        return math.inf if last_at is None else abs((now - last_at).total_seconds())

    def _checked_offer(self, standby: VolumeStandby, entry: StandbyVolume, found: BackupDescription) -> StandbyOffer:
        """Return the offer for the restore's plan. The bank is checked too, in case the standby has not noticed a loss."""
        offer, entries = self._offer(standby, entry), standby.status.volumes
        if offer.refusal or self.mode is not StandbyMode.AUTO:
            return offer
        bank = self.context.open_bank(self.key.namespace, self.bank_name).bank
        refusal = why_protected(entry, entries, found.backup_id, found.snapshot_at)
        if not refusal and is_unrelated(entry, found):
            own = entry.source_volume_id
            refusal = f"it has the data of volume {own}, which is unrelated to volume {found.volume_id}"
        refusal = refusal or _why_irreplaceable(entry, entries, found, bank)
        if self.spec.dry_run and not refusal and offer.base and offer.base.backup_id != found.backup_id:
            return replace(offer, fetch_bytes=_estimate_fetch_bytes(found, offer.base, bank))
        return replace(offer, refusal=refusal)

    def _offer(self, standby: VolumeStandby, entry: StandbyVolume) -> StandbyOffer:
        offer = make_offer(standby, entry, self.key, self.spec, self.project)
        message = standby.condition("Stalled").message
        # A restore must not wait for a standby that can grant no lease until somebody corrects it.
        is_blocked = standby.holds("Accepted") is False or message.startswith(NOT_RECONCILED)
        return replace(offer, refusal=message) if is_blocked and message else offer


def _why_irreplaceable(
    entry: StandbyVolume, entries: Sequence[StandbyVolume], found: BackupDescription, bank: StoredBank
) -> str:
    """Return a refusal if older data would overwrite a run, unless the bank can restore that run or its successor for
    every member that was not handed over."""
    if not has_newer_data(entry, found.snapshot_at):
        return ""
    damaged, run = cache(bank.damaged_backups), entry.target and entry.target.run

    def is_intact(backup_id: BackupId) -> bool:
        with suppress(Permanent):
            return (found.site, backup_id) not in damaged() and bank.find_chunks(found.site, backup_id).is_intact
        return False

    for each in entries:
        copies = [it for it in (each.content, each.recovery_point) if it]
        if copies and each.target and each.target.run == run and not each.handover:
            held = max(copies, key=lambda it: it.snapshot_at)
            as_new = {BackupId(it.backup_id) for it in (held, each.target) if it.snapshot_at >= held.snapshot_at}
            if not any(map(is_intact, sorted(as_new))):
                return only_copy_message(each, held)
    return ""


def _estimate_fetch_bytes(found: BackupDescription, base: WrittenBackup, bank: StoredBank) -> int | None:
    with suppress(CinderbankError):  # the base may have expired
        store = bank.within(MAX_SCAN_SECONDS)
        new, old = (BackupReader.open(store, found.site, it.backup_id, bank.keys) for it in (found, base))
        return bytes_to_fetch(new, old)
    return found.stored_bytes if found.base_id == base.backup_id else None


@dataclass(frozen=True, slots=True)
class StandbyBank(UnavailableBank):
    """Replaces the bank for a restore with AsIs. Its backups are the recovery points of the standbys."""

    context: Context
    namespace: str
    bank_name: str

    def find(
        self, backup_id: BackupId, site: str | None = None, volume_id: VolumeId | None = None
    ) -> BackupDescription:
        for each in recovery_points(self.context.api, self.namespace, self.bank_name, backup_id):
            if site in (None, each.site) and volume_id in (None, each.volume_id):
                return each
        raise SourceGone(self._missing_message(f"backup {backup_id}"), reason=UNAVAILABLE)

    def select(self, selector: BackupSelector) -> Selection:
        found = recovery_points(self.context.api, self.namespace, self.bank_name)
        of_site = (each for each in found if selector.site in (None, each.site))
        points = (Backup.of(each) for each in of_site if selector.volume_id in (None, each.volume_id))
        if (point := choose(points, selector).chosen) is None:
            return SelectionFailure(UNAVAILABLE, self._missing_message("exactly one matching backup"))
        message, history = "the recovery point of the standby is used", tuple(self._incomplete_run(point))
        return SelectedBackup(point.key.backup_id, point.key.site, point.at, message, history=history[:1] or None)

    def _incomplete_run(self, point: Backup) -> Iterator[HistoryEntry]:
        """Yield the backup if its consistency group is split, because a member was handed over with another run."""
        for standby in standbys_of(self.context.api, self.namespace, self.bank_name):
            entries = standby.status.volumes
            held = [(it, it.target.run, it.recovery_point) for it in entries if it.target and it.recovery_point]
            for _, group, own in (each for each in held if each[2].backup_id == point.key.backup_id):
                apart = [it.source for it, run, other in held if it.handover and run == group and other.run != own.run]
                if apart:
                    yield HistoryEntry(*point.key, point.at, own.run, own.run, group=group, missing=format_names(apart))

    def _missing_message(self, what: str) -> str:
        return (
            f"spec.standby is AsIs, and the VolumeStandbys of BackupBank {self.bank_name} do not have {what} as a"
            " recovery point; see their status.volumes"
        )
