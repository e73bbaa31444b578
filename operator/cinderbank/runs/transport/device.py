"""Attaches a volume to a Job as a block device, through the cluster's Cinder CSI driver, and detaches it.

    volume ─► (into the project of the nodes) ─► PVC and PersistentVolume ─► Job ─► delete all three ─► detached

The volume is the temporary one of a backup, or the new one of a restore; never the user's own. If it cannot be attached,
`RunState.no_device` says why, and the transport is chosen again: Auto continues through Glance, Device fails (see
docs/adr/0019-devices.md).
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from cinderbank.errors import CinderbankError, OverQuota, Permanent, Retryable, Unsupported
from cinderbank.facts import GIB, Device, JobFailed, JobRunning, NoDevice, VolumeFacts
from cinderbank.runs import intents
from cinderbank.runs.retry import poll_seconds
from cinderbank.runs.rules import (
    POLL_SECONDS,
    age_seconds,
    delete_volumes,
    end_transfer,
    retry_transfer,
    wait_for_create,
)
from cinderbank.runs.state import RunObserved, RunState, TempResource, Transport, TransportChoice, required
from cinderbank.runs.steps import Effect, ReconcileContext, Step, Wait, cinder_for
from cinderbank.runs.wait_limits import worked_seconds

ATTACHED = frozenset({"reserved", "attaching", "in-use", "detaching"})
OFFERED = "awaiting-transfer"
ENCRYPTED_NOT_MOVED = "an encrypted volume is not moved into the project of the nodes"
SLOW_DETACH_SECONDS = 20.0
DETACH_POLL_SECONDS = 1.0
"""A detach waits for the kubelet's report, which comes every 10 s. More frequent polls would only load the cloud."""
MAX_PV_WAIT_SECONDS = 600.0
"""How long a run waits for the deletion of its PersistentVolume if Cinder shows the volume as detached. Kubernetes
itself waits six minutes for a lost node."""
MAX_REATTACH_SECONDS = 12 * 3600


def with_attach_check[L: RunObserved](
    seen: L, context: ReconcileContext, zone: str | None, *, is_needed: bool, is_encrypted: bool = False
) -> L:
    """Add whether a volume in this zone can be attached. If a device `is_needed` because Glance cannot do the work, or
    was requested, raise on an outage instead of ruling the device out."""
    requested = seen.request.transport
    if (
        requested not in (Transport.AUTO, Transport.DEVICE)
        or seen.ceph
        or seen.state.no_device
        or context.devices is None
    ):
        return seen
    try:
        context.devices.check(zone)
        if is_encrypted and context.devices.other_project:
            raise Unsupported(ENCRYPTED_NOT_MOVED, reason="VolumeTransferRefused")
    except CinderbankError as error:
        if isinstance(error, Retryable) and (is_needed or requested is Transport.DEVICE):
            raise
        return replace(seen, state=replace(seen.state, no_device=NoDevice(error.reason, error.message)))
    return replace(seen, can_attach=True)


def with_device[L: RunObserved](seen: L, context: ReconcileContext, key: str, value: str) -> L:
    """Add the device's PVC and PersistentVolume, and the volumes with this tag in the project of the nodes."""
    devices = context.devices
    if devices is None:
        return seen
    state = seen.state
    if state.transport is Transport.DEVICE:
        state = replace(state, nodes_project=state.nodes_project or devices.other_project)
    if state.transport is Transport.DEVICE or intents.find(state, intents.DEVICE):
        seen = replace(seen, state=state, device=devices.observe())
    if state.nodes_project is None:
        return seen
    moved = {each.id: each for each in devices.cinder().volumes_tagged(key, value)}
    # A volume that came back between the two lists is in neither of them.
    own = seen.volumes if seen.volumes or moved else context.cinder.volumes_tagged(key, value)
    volumes = [*moved.values(), *(each for each in own if each.id not in moved)]
    return replace(seen, volumes=volumes, moved=frozenset(moved))


def device_temporaries(o: RunObserved) -> tuple[TempResource, ...]:
    device = o.device
    return () if device is None else tuple(TempResource(kind, uid, device.name) for kind, uid in device.uids.items())


@dataclass(frozen=True, slots=True)
class GiveUpDevice(Step):
    """Record why the volume is not attached, so that the transport is chosen again. This is not a failure."""

    reason: str
    message: str

    def perform[M: RunState](self, o: RunObserved, context: ReconcileContext, state: M) -> M:
        context.records.event(self.reason, self.message, warning=True)
        state = intents.drop(intents.reset_tries(state, intents.VOLUME), intents.TRANSFER)
        return replace(state, transport=None, transport_reason="", no_device=NoDevice(self.reason, self.message))


@dataclass(frozen=True, slots=True)
class CreateDevice(Effect):
    intent = intents.DEVICE
    durable = True
    volume: VolumeFacts

    def perform[M: RunState](self, o: RunObserved, context: ReconcileContext, state: M) -> M:
        try:
            required(context.devices).create(self.volume)
        except Permanent as error:
            return GiveUpDevice(error.reason, error.message).perform(o, context, state)
        return state


@dataclass(frozen=True, slots=True)
class DeleteDevice(Effect):
    intent = "delete-device"

    def begun[M: RunState](self, state: M, now: datetime) -> M:
        return intents.mark_begun(intents.drop(state, self.intent), self.intent, now, creates=False)  # tries stays 1

    def perform[M: RunState](self, o: RunObserved, context: ReconcileContext, state: M) -> M:
        required(context.devices).delete()
        return state


@dataclass(frozen=True, slots=True)
class MoveVolume(Effect):
    """Move the volume into the project of the nodes, or back, by a Cinder volume transfer. Offer and acceptance are one
    step, because the key of the offer must not be stored. A leftover offer is withdrawn."""

    intent = intents.MOVE
    durable = True
    volume: VolumeFacts

    def perform[M: RunState](self, o: RunObserved, context: ReconcileContext, state: M) -> M:
        comes_back = self.volume.id in o.moved
        receiver = context.cinder if comes_back else required(context.devices).cinder()
        try:
            receiver.accept_volume(cinder_for(self.volume.id, o, context).offer_volume(self.volume.id))
        except CinderbankError as error:
            if comes_back or not (isinstance(error, Permanent | OverQuota) or error.reason == "RequestRefused"):
                raise
            message = f"the volume cannot be moved into the project of the nodes: {error.message}"
            state = GiveUpDevice("VolumeTransferRefused", message).perform(o, context, state)
        return intents.mark_done(state, self.intent)


@dataclass(frozen=True, slots=True)
class WithdrawOffer(Effect):
    volume: VolumeFacts

    def perform[M: RunState](self, o: RunObserved, context: ReconcileContext, state: M) -> M:
        cinder_for(self.volume.id, o, context).withdraw_offer(self.volume.id)
        return state


def device_choice(o: RunObserved) -> TransportChoice | None:
    is_requested = o.request.transport is Transport.DEVICE
    if o.can_attach:
        reason = "Requested" if is_requested else "DeviceAvailable"
        return TransportChoice(Transport.DEVICE, reason, "the volume is attached to a Job as a block device")
    if not is_requested:
        return None
    cause = no_device_cause(o)
    message = f"spec.transport is Device: {cause.message}. Or create a new object with transport Auto"
    raise Unsupported(message, reason=cause.reason)


def no_device_cause(o: RunObserved) -> NoDevice:
    if o.request.transport not in (Transport.AUTO, Transport.DEVICE):
        return NoDevice("Requested", f"spec.transport is {o.request.transport}")
    return o.state.no_device or NoDevice("DevicesDisabled", "only an operator in a cluster can attach volumes")


def ensure_device(o: RunObserved, volume: VolumeFacts) -> Device | Step:
    """Return the device once its PVC is bound, so that a Job can use it, or else the next step towards that."""
    device, limit = o.device, _attach_timeout(o)
    if device is not None and device.volume_id == volume.id and device.is_bound:
        return Device(volume.id, device.name, volume.size_gib * GIB, volume.encrypted, clone_of=volume.source_volume_id)
    if device is not None and device.volume_id == volume.id and not device.is_broken:
        age = age_seconds(o, intents.DEVICE)
        if age > limit.total_seconds():
            return GiveUpDevice("AttachFailed", f"PersistentVolumeClaim {device.name} is not bound after {limit}")
        return Wait(poll_seconds(age), "Attaching", f"PersistentVolumeClaim {device.name} is not bound yet")
    if step := detach(o, [volume]):
        return step
    if wait := wait_for_pv_deletion(o):  # a new one would have the same name
        is_late = age_seconds(o, DeleteDevice.intent) > limit.total_seconds()
        return GiveUpDevice("AttachFailed", wait.message) if is_late else wait
    if o.state.nodes_project is None or volume.id in o.moved:
        return CreateDevice(volume)
    if volume.encrypted:
        return GiveUpDevice("VolumeTransferRefused", ENCRYPTED_NOT_MOVED)
    return MoveVolume(volume)


def _attach_timeout(o: RunObserved) -> timedelta:
    """Return spec.timeouts.attach, plus the time that repeating the work would take if a Job has had the device."""
    state = o.state
    has_run = state.furthest_bytes or any(
        intents.find(state, each) for each in (intents.TRANSFER_OUTAGES, intents.WRITTEN)
    )
    extra_seconds = min(worked_seconds(state, o.now), MAX_REATTACH_SECONDS) if has_run else 0
    return o.request.timeouts.attach + timedelta(seconds=extra_seconds)


def check_attachment(o: RunObserved, step: str, *, is_needed: bool) -> Step | None:
    """Return the step for a Job that has no usable device, else None: wait, then give up the transport. If the device
    `is_needed` or was requested, retry a Job that has not started instead, up to `retry_limit` times."""
    job, limit = o.transfer, _attach_timeout(o)
    if isinstance(job, JobFailed) and job.reason == "DeviceUnusable":
        return GiveUpDevice(job.reason, job.message)
    if not isinstance(job, JobRunning) or not job.waiting or job.is_suspended:
        return None
    age = age_seconds(o, step)
    if age <= limit.total_seconds():
        # The runner wakes the run when the Job starts.
        return Wait(max(poll_seconds(age), POLL_SECONDS), "Attaching", f"the Job has not started yet: {job.waiting}")
    message = f"the Job has not started within {limit} (see spec.timeouts.attach): {job.waiting}"
    if is_needed or o.request.transport is Transport.DEVICE:
        return retry_transfer(o, Retryable(message, reason="AttachFailed"))
    return GiveUpDevice("AttachFailed", message)


def detach(o: RunObserved, volumes: Sequence[VolumeFacts]) -> Step | None:
    """Return the next step to delete Job, PVC and PersistentVolume, or None once they are gone and no volume is
    attached or offered.

    The driver's attacher keeps a PersistentVolume until its last VolumeAttachment is gone, so nothing attaches later. A
    failing driver keeps it for ever, but only tries to detach, so this waits for it at most `MAX_PV_WAIT_SECONDS`.
    """
    device, age = o.device, age_seconds(o, DeleteDevice.intent)
    if device is not None and not (device.is_deleted and intents.find(o.state, DeleteDevice.intent)):
        return end_transfer(o) or DeleteDevice()
    is_awaited = device is not None and age <= MAX_PV_WAIT_SECONDS
    if (is_awaited or (device is not None and o.state.transport is Transport.DEVICE)) and (step := end_transfer(o)):
        return step
    obstacles = [f"volume {each.id} is {each.status}" for each in volumes if each.status in ATTACHED]
    is_attached = any(each.status == "in-use" for each in volumes)
    obstacles += [f"{each.kind} {each.name} still exists" for each in device_temporaries(o) if is_awaited]
    if obstacles:
        message = f"waiting until the volume is detached: {', '.join(obstacles)}"
        if age > SLOW_DETACH_SECONDS:
            message += (
                ". If this lasts, its node is down, the CSI driver fails, or another server has it: see"
                " `kubectl get volumeattachments` and `openstack volume show`"
            )
        if o.state.no_device is not None:
            message += f". The Device transport was abandoned: {o.state.no_device.message}"
        seconds = poll_seconds(age or age_seconds(o, intents.VOLUME))
        return Wait(max(seconds, DETACH_POLL_SECONDS) if is_attached else seconds, "Detaching", message)
    offered = (WithdrawOffer(each) for each in volumes if each.status == OFFERED)
    return wait_for_create(o, intents.MOVE) or next(offered, None)


def clean_device(o: RunObserved, volumes: Sequence[VolumeFacts]) -> Step | None:
    """Return the next step to detach the volumes and delete those in the nodes' project, or None when that is done."""
    if not (o.device or o.state.nodes_project or intents.find(o.state, intents.DEVICE)):
        return None
    return detach(o, volumes) or delete_volumes(o, [each for each in volumes if each.id in o.moved])


def wait_for_pv_deletion(o: RunObserved) -> Wait | None:
    """Return a wait while Kubernetes keeps the device's deleted PVC or PersistentVolume. An object that is being
    deleted does not wait, because they disappear without its help."""
    if o.device is None or o.identity.deleting:
        return None
    message = (
        f"Kubernetes keeps the deleted {' and '.join(o.device.uids)} {o.device.name}, because the CSI driver has not"
        " confirmed that the volume is detached; `kubectl describe volumeattachments` shows its error"
    )
    return Wait(poll_seconds(age_seconds(o, DeleteDevice.intent)), "Detaching", message)
