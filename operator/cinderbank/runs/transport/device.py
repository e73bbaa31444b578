"""Gives a volume to a Job as a block device, through the cluster's Cinder CSI driver, and takes it back.

    volume ─► (into the project of the nodes) ─► claim and PersistentVolume ─► Job ─► delete all three ─► detached

The volume is the temporary one of a backup, or the new one of a restore; never the user's own. If it cannot be attached,
`Memory.no_device` says why, and the transport is chosen again: Auto continues through Glance, Device fails.
docs/adr/0019-devices.md.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from cinderbank.errors import CinderbankError, OverQuota, Permanent, Retryable, Unsupported
from cinderbank.facts import GIB, Device, JobFailed, JobRunning, NoDevice, VolumeFacts
from cinderbank.runs import intents
from cinderbank.runs.retry import poll_seconds
from cinderbank.runs.rules import POLL_SECONDS, L, age_seconds, counted, delete_volumes, end_transfer, settling
from cinderbank.runs.state import M, Observed, Temporary, Transport, TransportChoice, known
from cinderbank.runs.steps import Effect, Step, TickContext, Wait, owner_of
from cinderbank.runs.wait_limits import worked_seconds

ATTACHED = frozenset({"reserved", "attaching", "in-use", "detaching"})
OFFERED = "awaiting-transfer"
NOT_MOVED = "an encrypted volume is not moved into the project of the nodes"
SLOW_DETACH_SECONDS = 20.0
DETACH_POLL_SECONDS = 1.0
"""A detach waits for the kubelet's report, which comes every 10 s. More frequent looks would only load the cloud."""
RELEASE_SECONDS = 600.0
"""How long a run waits for the end of its PersistentVolume if Cinder shows the volume as detached. Kubernetes itself
waits six minutes for a lost node."""
LONGEST_REATTACH_SECONDS = 12 * 3600


# What a tick observes.


def with_check(seen: L, context: TickContext, zone: str | None, *, is_needed: bool, is_encrypted: bool = False) -> L:
    """Adds whether a volume of this zone can be attached. `is_needed` is true if Glance cannot do the work: then an
    outage is raised, and does not decide."""
    asked = seen.request.transport
    if asked not in (Transport.AUTO, Transport.DEVICE) or seen.ceph or seen.memory.no_device or context.devices is None:
        return seen
    try:
        context.devices.check(zone)
        if is_encrypted and context.devices.other_project:
            raise Unsupported(NOT_MOVED, reason="VolumeTransferRefused")
    except CinderbankError as error:
        if isinstance(error, Retryable) and (is_needed or asked is Transport.DEVICE):
            raise
        return replace(seen, memory=replace(seen.memory, no_device=NoDevice(error.reason, error.message)))
    return replace(seen, can_attach=True)


def with_device(seen: L, context: TickContext, key: str, value: str) -> L:
    """Adds claim and PersistentVolume, and the volumes with this tag that are in the project of the nodes."""
    devices = context.devices
    if devices is None:
        return seen
    memory = seen.memory
    if memory.transport is Transport.DEVICE:
        memory = replace(memory, nodes_project=memory.nodes_project or devices.other_project)
    if memory.transport is Transport.DEVICE or intents.find(memory, intents.DEVICE):
        seen = replace(seen, memory=memory, device=devices.observe())
    if memory.nodes_project is None:
        return seen
    moved = {each.id: each for each in devices.cinder().volumes_tagged(key, value)}
    # A volume that came back between the two lists is in neither of them.
    own = seen.volumes if seen.volumes or moved else context.cinder.volumes_tagged(key, value)
    volumes = [*moved.values(), *(each for each in own if each.id not in moved)]
    return replace(seen, volumes=volumes, moved=frozenset(moved))


def device_temporaries(o: Observed) -> tuple[Temporary, ...]:
    found = o.device
    return () if found is None else tuple(Temporary(kind, uid, found.name) for kind, uid in found.uids.items())


# The steps.


@dataclass(frozen=True, slots=True)
class GiveUpDevice(Step):
    """Remember why the volume is not attached, so that the transport is chosen again. This is not a failure."""

    reason: str
    message: str

    def perform(self, o: Observed, context: TickContext, memory: M) -> M:
        context.records.event(self.reason, self.message, warning=True)
        memory = intents.drop(intents.tries_reset(memory, intents.VOLUME), intents.TRANSFER)
        return replace(memory, transport=None, transport_reason="", no_device=NoDevice(self.reason, self.message))


@dataclass(frozen=True, slots=True)
class CreateDevice(Effect):
    intent = intents.DEVICE
    durable = True
    volume: VolumeFacts

    def perform(self, o: Observed, context: TickContext, memory: M) -> M:
        try:
            known(context.devices).create(self.volume)
        except Permanent as error:
            return GiveUpDevice(error.reason, error.message).perform(o, context, memory)
        return memory


@dataclass(frozen=True, slots=True)
class DeleteDevice(Effect):
    intent = "delete-device"

    def begun(self, memory: M, now: datetime) -> M:
        return intents.begun(intents.drop(memory, self.intent), self.intent, now, creates=False)  # never a repeat

    def perform(self, o: Observed, context: TickContext, memory: M) -> M:
        known(context.devices).delete()
        return memory


@dataclass(frozen=True, slots=True)
class MoveVolume(Effect):
    """Move the volume into the project of the nodes, or back, by a Cinder volume transfer.

    Offer and acceptance are one step, because the key of the offer must not be stored. An offer that is left is withdrawn.
    """

    intent = intents.MOVE
    durable = True
    volume: VolumeFacts

    def perform(self, o: Observed, context: TickContext, memory: M) -> M:
        comes_back = self.volume.id in o.moved
        receiver = context.cinder if comes_back else known(context.devices).cinder()
        try:
            receiver.accept_volume(owner_of(self.volume.id, o, context).offer_volume(self.volume.id))
        except CinderbankError as error:
            if comes_back or not (isinstance(error, Permanent | OverQuota) or error.reason == "RequestRefused"):
                raise
            message = f"the volume cannot be moved into the project of the nodes: {error.message}"
            memory = GiveUpDevice("VolumeTransferRefused", message).perform(o, context, memory)
        return intents.done(memory, self.intent)


@dataclass(frozen=True, slots=True)
class WithdrawOffer(Effect):
    volume: VolumeFacts

    def perform(self, o: Observed, context: TickContext, memory: M) -> M:
        owner_of(self.volume.id, o, context).withdraw_offer(self.volume.id)
        return memory


# What comes next.


def device_choice(o: Observed) -> TransportChoice | None:
    """Device if the volume can be attached, else None. Raises Unsupported if it was requested and cannot be."""
    is_requested = o.request.transport is Transport.DEVICE
    if o.can_attach:
        reason = "Requested" if is_requested else "DeviceAvailable"
        return TransportChoice(Transport.DEVICE, reason, "the volume is attached to a Job as a block device")
    if not is_requested:
        return None
    why = why_no_device(o)
    message = f"spec.transport is Device: {why.message}. Or create a new object with transport Auto"
    raise Unsupported(message, reason=why.reason)


def why_no_device(o: Observed) -> NoDevice:
    if o.request.transport not in (Transport.AUTO, Transport.DEVICE):
        return NoDevice("Requested", f"spec.transport is {o.request.transport}")
    return o.memory.no_device or NoDevice("DevicesDisabled", "only an operator in a cluster can attach volumes")


def device_of(o: Observed, volume: VolumeFacts) -> Device | Step:
    """The device once a Job can ask for it, or the step that it needs before."""
    found, limit = o.device, _attach_limit(o)
    if found is not None and found.volume_id == volume.id and found.is_bound:
        return Device(volume.id, found.name, volume.size_gib * GIB, volume.encrypted)
    if found is not None and found.volume_id == volume.id and not found.is_broken:
        age = age_seconds(o, intents.DEVICE)
        if age > limit.total_seconds():
            return GiveUpDevice("AttachFailed", f"PersistentVolumeClaim {found.name} is not bound after {limit}")
        return Wait(poll_seconds(age), "Attaching", f"PersistentVolumeClaim {found.name} is not bound yet")
    if step := detach(o, [volume]):
        return step
    if kept := device_kept(o):  # a new one would have the same name
        is_late = age_seconds(o, DeleteDevice.intent) > limit.total_seconds()
        return GiveUpDevice("AttachFailed", kept.message) if is_late else kept
    if o.memory.nodes_project is None or volume.id in o.moved:
        return CreateDevice(volume)
    if volume.encrypted:
        return GiveUpDevice("VolumeTransferRefused", NOT_MOVED)
    return MoveVolume(volume)


def _attach_limit(o: Observed) -> timedelta:
    """spec.timeouts.attach. If a Job has had the device before, also the time that it would take to repeat the work."""
    memory = o.memory
    has_run = memory.furthest_bytes or any(
        intents.find(memory, each) for each in (intents.TRANSFER_OUTAGES, intents.WRITTEN)
    )
    more = min(worked_seconds(memory, o.now), LONGEST_REATTACH_SECONDS) if has_run else 0
    return o.request.timeouts.attach + timedelta(seconds=more)


def not_attached(o: Observed, step: str, *, is_needed: bool) -> Step | None:
    """What follows if the Job of `step` did not get a usable device. If nothing else can do the work, a Job that has not started
    is tried again, up to `retry_limit` times."""
    job, limit = o.transfer, _attach_limit(o)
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
        return counted(o, Retryable(message, reason="AttachFailed"))
    return GiveUpDevice("AttachFailed", message)


def detach(o: Observed, volumes: Sequence[VolumeFacts]) -> Step | None:
    """Delete Job, claim and PersistentVolume. None once they are gone, and no volume is attached or offered.

    The driver's attacher keeps a PersistentVolume until its last VolumeAttachment is gone. So nothing attaches later.
    A driver that fails keeps it for ever, but only tries to detach. After RELEASE_SECONDS it is left to `device_kept`.
    """
    found, age = o.device, age_seconds(o, DeleteDevice.intent)
    if found is not None and not (found.is_deleted and intents.find(o.memory, DeleteDevice.intent)):
        return end_transfer(o) or DeleteDevice()
    is_awaited = found is not None and age <= RELEASE_SECONDS
    if (is_awaited or (found is not None and o.memory.transport is Transport.DEVICE)) and (step := end_transfer(o)):
        return step
    left = [f"volume {each.id} is {each.status}" for each in volumes if each.status in ATTACHED]
    is_attached = any(each.status == "in-use" for each in volumes)
    left += [f"{each.kind} {each.name} still exists" for each in device_temporaries(o) if is_awaited]
    if left:
        message = f"waiting until the volume is detached: {', '.join(left)}"
        if age > SLOW_DETACH_SECONDS:
            message += (
                ". If this lasts, its node is down, the CSI driver fails, or another server has it: see"
                " `kubectl get volumeattachments` and `openstack volume show`"
            )
        if o.memory.no_device is not None:
            message += f". The Device transport was abandoned: {o.memory.no_device.message}"
        seconds = poll_seconds(age or age_seconds(o, intents.VOLUME))
        return Wait(max(seconds, DETACH_POLL_SECONDS) if is_attached else seconds, "Detaching", message)
    offered = (WithdrawOffer(each) for each in volumes if each.status == OFFERED)
    return settling(o, intents.MOVE) or next(offered, None)


def clean_device(o: Observed, volumes: Sequence[VolumeFacts]) -> Step | None:
    """Detach the volumes, and delete those in the project of the nodes. None if nothing of a device is in the way."""
    if not (o.device or o.memory.nodes_project or intents.find(o.memory, intents.DEVICE)):
        return None
    return detach(o, volumes) or delete_volumes(o, [each for each in volumes if each.id in o.moved])


def device_kept(o: Observed) -> Wait | None:
    """Wait for a deleted claim or PersistentVolume that Kubernetes keeps. An object that is being deleted does not wait:
    they disappear without its help."""
    if o.device is None or o.identity.deleting:
        return None
    message = (
        f"Kubernetes keeps the deleted {' and '.join(o.device.uids)} {o.device.name}, because the CSI driver has not"
        " confirmed that the volume is detached; `kubectl describe volumeattachments` shows its error"
    )
    return Wait(poll_seconds(age_seconds(o, DeleteDevice.intent)), "Detaching", message)
