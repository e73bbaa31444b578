"""Shows a VolumeRestore what the VolumeStandbys of its namespace have for it (the interface `Standbys`)."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from functools import cache

from cinderbank.api.view import VolumeStandby
from cinderbank.api.volume_restore import VolumeRestoreSpec
from cinderbank.api.volume_standby import Content, StandbyVolume, VolumeState
from cinderbank.bank.bank import LOOK_SECONDS, StoredBank
from cinderbank.bank.catalog.selector import Point, choose
from cinderbank.bank.data.difference import bytes_to_fetch
from cinderbank.bank.data.reader import BackupReader
from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.error_status import NOT_RECONCILED
from cinderbank.controllers.runs.standby_protection import (
    has_newer_data,
    is_unrelated,
    only_copy_message,
    why_protected,
)
from cinderbank.controllers.runs.unavailable_bank import ClosedBank
from cinderbank.errors import CinderbankError, Permanent, SourceGone, format_names
from cinderbank.facts import BackupId, BackupSelector, Chosen, NoneChosen, RunBackup, Selection, VolumeId, Warned
from cinderbank.kube.objects import VOLUME_STANDBY, Key
from cinderbank.kube.paths import object_path
from cinderbank.kube.standby_backups import recovery_points, standbys_of
from cinderbank.ports.bank import BackupDescription
from cinderbank.restore.standby_state import MODIFIED, UNAVAILABLE, Base, Offer, StandbyMode, StandbyUse, source_name
from cinderbank.runs.state import Transport


def is_same_project(one: str | None, other: str) -> bool:
    """Compares id and region. Two Secrets may spell the URL of one Keystone differently, and may omit the only region."""
    pairs = zip((one or "?").split(" ")[:2], other.split(" "), strict=False)
    return all(first == second for first, second in pairs if first and second)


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

    def offers(self, found: BackupDescription) -> Sequence[Offer]:
        return [
            self._checked_offer(standby, entry, found)
            for standby in standbys_of(self.context.api, self.key.namespace, self.bank_name)
            for entry in standby.status.volumes
            if standby.spec.site == found.site
            if entry.source == source_name(found) or entry.source_volume_id == found.volume_id
            if self.mode is not StandbyMode.UPDATE or entry.update == self.key.name
        ]

    def offer(self, use: StandbyUse) -> Offer | None:
        standby = VolumeStandby(self.context.api.get(object_path(VOLUME_STANDBY, self.key.namespace, use.name)))
        return next((self._offer(standby, each) for each in standby.status.volumes if each.source == use.source), None)

    def seconds_since_seen(self, expected: str, found: str) -> float:
        now, last_at = self.context.clock.now(), self.seen_at.get(expected)
        self.seen_at[found] = now
        return math.inf if last_at is None else abs((now - last_at).total_seconds())

    def _checked_offer(self, standby: VolumeStandby, entry: StandbyVolume, found: BackupDescription) -> Offer:
        """The standby's status may be older than a loss in the bank, so the plan also asks the bank itself."""
        offer, entries = self._offer(standby, entry), standby.status.volumes
        if offer.refusal or self.mode is not StandbyMode.AUTO:
            return offer
        bank = self.context.open_bank(self.key.namespace, self.bank_name).bank
        refusal = (
            why_protected(entry, entries, found.backup_id, found.snapshot_at)
            or _why_unrelated(entry, found)
            or _why_irreplaceable(entry, entries, found, bank)
        )
        if self.spec.dry_run and not refusal and offer.base and offer.base.backup_id != found.backup_id:
            return replace(offer, fetch_bytes=_fetch_bytes(found, offer.base, bank))
        return replace(offer, refusal=refusal)

    def _offer(self, standby: VolumeStandby, entry: StandbyVolume) -> Offer:
        lease = entry.lease if entry.lease and entry.lease.uid == self.key.uid else None
        is_as_is = self.mode is StandbyMode.AS_IS
        content = entry.recovery_point if is_as_is and not lease else entry.content
        refusal = _why_blocked(standby) or ("" if lease else next(self._refusals(standby, entry), ""))
        return Offer(
            name=standby.metadata.name,
            uid=standby.metadata.uid,
            source=entry.source,
            volume_id=entry.volume_id or "",
            size_gib=content.size_gib if content and is_as_is else entry.size_gib,
            volume_types=(entry.volume_type, entry.requested_type),
            availability_zones=(entry.availability_zone, entry.requested_zone),
            base=_base(content) if content else None,
            lease=entry.sequence if lease else 0,
            is_released=lease is not None and lease.stage == "Released",
            refusal=refusal,
            message=entry.message or standby.condition("Ready").message,
            warnings=tuple(self._as_is_warnings(standby, entry)) if is_as_is else (),
            skips_verification=lease is not None and lease.skips_verification,
            busy_until=released.release_by if (released := lease or entry.handover) else None,
        )

    def _as_is_warnings(self, standby: VolumeStandby, entry: StandbyVolume) -> Iterator[Warned]:
        if message := _other_run(standby, entry):
            yield Warned("BackupsOfDifferentRuns", message)
        if self.spec.allow_unverified:
            yield Warned(MODIFIED, "the volume is taken even if somebody has written to it; check its data")

    def _refusals(self, standby: VolumeStandby, entry: StandbyVolume) -> Iterator[str]:
        if entry.handover:
            yield f"VolumeRestore {entry.handover.restore} has already taken it"
        if standby.is_deleting:
            yield "that object is being deleted"
        if not is_same_project(standby.status.project, self.project):
            yield "it is in another project"
        if entry.refusal and entry.refusal.uid == self.key.uid:
            yield entry.refusal.message
        if entry.volume_id is None:
            yield "it does not exist yet"
        if self.mode is StandbyMode.UPDATE and entry.update != self.key.name:
            yield "this update is no longer needed"
        if entry.lease and entry.lease.mode != StandbyMode.UPDATE:
            yield f"VolumeRestore {entry.lease.restore} has it; cancel that one to free the volume"
        if self.mode is StandbyMode.AUTO and entry.state is VolumeState.IN_USE:
            yield entry.message
        if self.mode is StandbyMode.AS_IS and not entry.snapshot_id:
            if entry.state is VolumeState.IN_USE:
                yield entry.message
            if entry.state is VolumeState.MODIFIED and not self.spec.allow_unverified:
                yield unverifiable(entry)


def unverifiable(entry: StandbyVolume) -> str:
    """Why a restore with AsIs is refused, and how to get the data all the same."""
    why = f"volume {entry.volume_id} may have been written by somebody else, and cannot be verified without the bank"
    point, content = entry.recovery_point, entry.content
    if not entry.snapshot_id and not (point and content and point.backup_id == content.backup_id):
        return why
    return (
        f"{why}. A restart of cinder-volume can look the same. To take it anyway, repeat the restore with"
        " --set allowUnverified=true"
    )


def _why_unrelated(entry: StandbyVolume, found: BackupDescription) -> str:
    message = f"it has the data of volume {entry.source_volume_id}, which is unrelated to volume {found.volume_id}"
    return message if is_unrelated(entry, found) else ""


def _why_irreplaceable(
    entry: StandbyVolume, entries: Sequence[StandbyVolume], found: BackupDescription, bank: StoredBank
) -> str:
    """Older data may replace a run only if the bank can still restore that run, or the next one, for every member."""
    if not has_newer_data(entry, found.snapshot_at):
        return ""
    damaged, run = cache(bank.damaged_backups), entry.target and entry.target.run

    def is_intact(backup_id: BackupId) -> bool:
        with suppress(Permanent):
            return (found.site, backup_id) not in damaged() and bank.find_chunks(found.site, backup_id).is_whole
        return False

    for each in entries:
        copies = [it for it in (each.content, each.recovery_point) if it]
        if copies and each.target and each.target.run == run and not each.handover:
            held = max(copies, key=lambda it: it.snapshot_at)
            as_new = {BackupId(it.backup_id) for it in (held, each.target) if it.snapshot_at >= held.snapshot_at}
            if not any(map(is_intact, sorted(as_new))):
                return only_copy_message(each, held)
    return ""


def _fetch_bytes(found: BackupDescription, base: Base, bank: StoredBank) -> int | None:
    with suppress(CinderbankError):  # the base may have expired
        store = bank.within(LOOK_SECONDS)
        new, old = (BackupReader.open(store, found.site, it.backup_id, bank.keys) for it in (found, base))
        return bytes_to_fetch(new, old)
    return found.stored_bytes if found.base_id == base.backup_id else None


def _base(it: Content) -> Base:
    return Base(BackupId(it.backup_id), it.content_hash, it.size_gib, Transport(it.transport), it.updated_at, it.stamp)


def _why_blocked(standby: VolumeStandby) -> str:
    """A restore must not wait for a standby that can grant no lease until somebody corrects it."""
    message = standby.condition("Stalled").message
    return message if standby.holds("Accepted") is False or message.startswith(NOT_RECONCILED) else ""


def _other_run(standby: VolumeStandby, entry: StandbyVolume) -> str:
    """The name of a run is POLICY/TIME, with a suffix for a volume that advances alone."""
    for other in standby.status.volumes:
        own, theirs = entry.recovery_point, other.recovery_point
        if entry.target and other.target and own and theirs and own.run.split("/")[:2] != theirs.run.split("/")[:2]:
            policy = entry.target.run.partition("/")[0]
            if other.target.run == entry.target.run or (
                other.target.run.startswith(f"{policy}/") and policy not in ("set", "batch")
            ):
                return f"{other.source} belongs with this volume, but has the backup of {theirs.snapshot_at:%FT%TZ}"
    return ""


@dataclass(frozen=True, slots=True)
class StandbyBank(ClosedBank):
    """In place of the bank, for spec.standby AsIs. Its backups are the recovery points of the standbys."""

    context: Context
    namespace: str
    bank_name: str

    def find(
        self, backup_id: BackupId, site: str | None = None, volume_id: VolumeId | None = None
    ) -> BackupDescription:
        for each in recovery_points(self.context.api, self.namespace, self.bank_name, backup_id):
            if site in (None, each.site) and volume_id in (None, each.volume_id):
                return each
        raise SourceGone(self._lacks(f"backup {backup_id}"), reason=UNAVAILABLE)

    def select(self, selector: BackupSelector) -> Selection:
        found = recovery_points(self.context.api, self.namespace, self.bank_name)
        points = (
            Point.of(it)
            for it in found
            if selector.site in (None, it.site) and selector.volume_id in (None, it.volume_id)
        )
        if (point := choose(points, selector).chosen) is None:
            return NoneChosen(UNAVAILABLE, self._lacks("exactly one matching backup"))
        message, history = "the recovery point of the standby is used", tuple(self._incomplete_run(point))
        return Chosen(point.key.backup_id, point.key.site, point.at, message, history=history[:1] or None)

    def _incomplete_run(self, point: Point) -> Iterator[RunBackup]:
        """Yields the backup if its consistency group is split, because a member was handed over with another run."""
        for standby in standbys_of(self.context.api, self.namespace, self.bank_name):
            held = [
                (it, it.target.run, it.recovery_point)
                for it in standby.status.volumes
                if it.target and it.recovery_point
            ]
            for _, group, own in (each for each in held if each[2].backup_id == point.key.backup_id):
                if apart := [
                    it.source for it, run, theirs in held if it.handover and run == group and theirs.run != own.run
                ]:
                    yield RunBackup(*point.key, point.at, own.run, own.run, group=group, missing=format_names(apart))

    def _lacks(self, what: str) -> str:
        return (
            f"spec.standby is AsIs, and the VolumeStandbys of BackupBank {self.bank_name} do not have {what} as a"
            " recovery point; see their status.volumes"
        )
