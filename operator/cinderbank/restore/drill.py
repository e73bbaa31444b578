"""What a restore drill does with every transport: its scratch volume, the comparison, and the report of a difference.

The scratch volume is created like that of any restore. Then a job reads it through the transport and compares it with the
backup byte by byte, and everything is deleted (`restore.rules`).

Cinder may unpack data that looks like a disk image when it converts the volume. So a difference in a converted image
counts only if a raw image shows it, too.
"""

from dataclasses import dataclass, replace

from cinderbank.errors import CinderbankError, DataCorrupt, Retryable
from cinderbank.facts import GIB, Device, ImageId, LostRanges, TransferSucceeded, size_gib
from cinderbank.ports.ceph import RbdVolume
from cinderbank.ports.jobs import CompareTransfer
from cinderbank.restore.steps import CreateVolume, RestoreObserved, RestoreState, target_id
from cinderbank.runs import intents
from cinderbank.runs.cleanup import try_observe
from cinderbank.runs.image_format import raw_fallback
from cinderbank.runs.intents import DRILL_TAG, RESTORE_TAG, drill_volume_name
from cinderbank.runs.state import Phase, RunOutcome, Transport, required
from cinderbank.runs.steps import Conclude, Effect, FallBack, ReconcileContext, Step
from cinderbank.runs.transport.traits import traits_of

NOT_REPORTED = "DifferenceNotReported"
MAX_REPORT_TRIES = 100
"""These tries take some hours, in which a user can grant a role or correct the bank."""


@dataclass(frozen=True, slots=True)
class StartComparison(Effect):
    intent = intents.COMPARE
    durable = True
    target: ImageId | Device | RbdVolume
    disk_bytes: int | None = None
    """The size of the disk in the image."""

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        state = intents.record_id(state, self.intent, target_id(self.target))
        context.transfers.start(
            CompareTransfer(
                site=required(state.site),
                backup_id=required(state.backup_id),
                target=self.target,
                size_bytes=required(state.size_bytes),
                volume_bytes=self.disk_bytes or scratch_bytes(state),
                no_progress_seconds=o.request.timeouts.no_progress.total_seconds(),
            )
        )
        return state


@dataclass(frozen=True, slots=True)
class Compared(Step):
    outcome: RunOutcome
    different: LostRanges | None

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        return replace(Conclude(self.outcome).perform(o, context, state), different=self.different)


@dataclass(frozen=True, slots=True)
class ReportDifference(Effect):
    intent = intents.REPORT

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        try:
            if not context.bank.report_difference(
                required(state.site), o.backup_id, required(state.source).id, o.identity.uid
            ):
                note = "the bank is ReadOnly here, so the difference is not recorded in it"
                context.records.event(NOT_REPORTED, note)
        except CinderbankError as error:
            # Retry during an outage, which ends eventually and would also block the unpin. Any other error must not
            # block this drill, and the next one of its policy, forever.
            if isinstance(error, Retryable) or intents.count_tries(state, self.intent) < MAX_REPORT_TRIES:
                raise
            context.records.event(NOT_REPORTED, error.message, warning=True)
            # The status still shows the difference. Its reader has to know that other sites do not learn of it.
            outcome = required(state.outcome)
            message = f"{outcome.message}. The difference could not be reported in the bank: {error.message}"
            state = replace(state, outcome=replace(outcome, message=message))
        return intents.mark_done(state, self.intent)


def scratch_bytes(state: RestoreState) -> int:
    return size_gib(required(state.size_bytes)) * GIB


def with_drill_images(seen: RestoreObserved, context: ReconcileContext) -> RestoreObserved:
    """Add the drill's images, and exclude volumes that are not its scratch volume. A scratch volume has our name in
    addition to our tags: the copy of a volume may inherit its metadata, and must not be deleted."""
    uid = seen.identity.uid
    volumes = [
        it for it in seen.volumes if it.name == intents.drill_volume_name(uid) and intents.DRILL_TAG in it.metadata
    ]
    seen, name = replace(seen, volumes=volumes), intents.drill_image_name(uid)
    if traits_of(seen.state.transport).opens_storage and intents.find(seen.state, intents.DRILL_IMAGE) is None:
        return seen
    return try_observe(seen, lambda o: replace(o, drill_images=context.glance.images_named(name)), "image")


def as_scratch_volume(o: RestoreObserved, volume: CreateVolume) -> CreateVolume:
    identity = o.identity
    return replace(
        volume,
        name=drill_volume_name(identity.uid),
        description=f"scratch volume of the drill {identity.namespace}/{identity.name}; cinderbank"
        " deletes it automatically, so do not use it",
        metadata={RESTORE_TAG: identity.uid, DRILL_TAG: o.backup_id},
    )


def read_back_format(state: RestoreState) -> Transport:
    """Return the image format in which a drill reads its scratch volume: VDI, which contains only used data, or raw if
    it was restored raw or its content looks like a disk image, which Cinder would unpack."""
    return Transport.RAW if state.transport is Transport.RAW or state.content_format else Transport.VDI


def next_step_for_report(o: RestoreObserved) -> ReportDifference | None:
    """Return the step that reports a difference in the bank, if one is pending. It follows the cloud clean-up."""
    if o.state.different is None or intents.is_done(o.state, intents.REPORT):
        return None
    return ReportDifference()


def step_after_comparison(o: RestoreObserved, ended: TransferSucceeded) -> Step:
    """Return the step that records the comparison's result, or that rechecks a difference with a raw image."""
    if ended.content_hash != o.state.content_hash:
        message = (
            "the index that the volume was compared with does not match the backup's manifest "
            f"({ended.content_hash} instead of {o.state.content_hash}). Check the bank"
        )
        raise DataCorrupt(message, reason="ContentHashMismatch")
    if ended.different is not None and not o.state.is_direct:
        image_format = read_back_format(o.state)
        cause = f"a {image_format} image of the volume differs; checking with a raw one"
        if choice := raw_fallback(Transport.AUTO, image_format, "DifferenceSeen", cause):
            return FallBack(choice)
    return Compared(_drill_outcome(o, ended.different), ended.different)


def _drill_outcome(o: RestoreObserved, different: LostRanges | None) -> RunOutcome:
    backup = f"backup {o.backup_id} (site {o.state.site})"
    if different is None:
        message = (
            f"{backup} was restored into a scratch volume, and all {o.state.size_bytes} bytes match the backup; the"
            " volume is deleted"
        )
        return RunOutcome(Phase.COMPLETED, "Verified", message, o.now)
    ranges = ", ".join(f"{first}-{last}" for first, last in different.ranges[:3])
    message = (
        f"{backup} was restored into a scratch volume that differs from it. The chunks that differ have"
        f" {different.lost_bytes} bytes in {different.count} ranges, the first: {ranges}; status.different lists them."
        " The backup counts as damaged until a full check finds it intact. docs/verification.md explains what to do"
    )
    return RunOutcome(Phase.FAILED, "DrillFoundDifference", message, o.now)
