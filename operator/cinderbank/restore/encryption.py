"""Restores of encrypted volumes: brings the key to this site, and checks that the new volume can use it.

    key in the bank ──► secret (ours, marked) ──► image that names it ──► volume, with Cinder's own copy

If an image names a secret, Cinder copies its ciphertext unchanged. Otherwise it would encrypt the ciphertext again. The
secret is deleted together with the image, at the end. docs/adr/0011-key-escrow.md.

A backup that was read from a device has the plain text and no key. Its new volume only has to be encrypted as before.
"""

from dataclasses import dataclass, replace

from cinderbank.backup.encryption import MAX_LUKS_HEADER_BYTES
from cinderbank.errors import CinderbankError, InvalidSpec, ResourceFailed, Unsupported
from cinderbank.facts import ENCRYPTION_TAG, GIB, RunWarning, VolumeEncryption, VolumeFacts, VolumeId
from cinderbank.ports.bank import BackupDescription
from cinderbank.restore.placement import PlacementReason, VolumePlacement
from cinderbank.restore.steps import CREATING_STATUSES, RestoreObserved, RestoreRequest, RestoreState
from cinderbank.runs import intents
from cinderbank.runs.image_format import ENCRYPTED_AS_RAW
from cinderbank.runs.rules import existing_images, remove_failed, throttle_delete, wait_before_retry, wait_for_create
from cinderbank.runs.state import Transport, TransportChoice, required
from cinderbank.runs.steps import BackOff, DeleteImage, DeleteSecret, Effect, ReconcileContext, Step
from cinderbank.runs.transport.device import no_device_cause
from cinderbank.runs.transport.traits import traits_of


@dataclass(frozen=True, slots=True)
class CreateSecret(Effect):
    intent = intents.SECRET
    durable = True

    def perform(self, o: RestoreObserved, context: ReconcileContext, state: RestoreState) -> RestoreState:
        key = context.bank.escrowed_key(required(state.site), required(state.backup_id))
        secret_id = context.key_manager.create_secret(secret_mark(o.identity.uid), key)
        return intents.record_id(state, self.intent, secret_id)


def with_secrets(seen: RestoreObserved, context: ReconcileContext, *, cleaning: bool) -> RestoreObserved:
    """Add our secret and the encryption of the new volumes, if the backup is of an encrypted volume."""
    source = seen.state.source
    if seen.state.required_encryption and not cleaning:
        return replace(seen, encryptions=_read_encryptions(seen, context))
    if intents.find(seen.state, intents.SECRET) is None and (cleaning or source is None or source.encryption is None):
        return seen  # a missing key manager must not block the clean-up
    try:
        return replace(
            seen,
            secrets=context.key_manager.marked_secrets(secret_mark(seen.identity.uid)),
            encryptions=_read_encryptions(seen, context),
        )
    except CinderbankError as error:
        if not cleaning:
            raise
        return replace(seen, secrets_error=error)


def _read_encryptions(o: RestoreObserved, context: ReconcileContext) -> dict[VolumeId, VolumeEncryption | None]:
    volume_ids = (each.id for each in o.volumes if each.status not in CREATING_STATUSES)
    return {each: context.cinder.volume_encryption(each) for each in volume_ids}


def is_encrypted(o: RestoreObserved) -> bool:
    return o.state.source is not None and o.state.source.encryption is not None


def require_encryption_status(o: RestoreObserved) -> None:
    source = o.state.source
    if source is None or not source.encrypted or source.encryption is not None:
        return
    message = (
        "status.source.encryption is missing, and the backup is of an encrypted volume: someone changed"
        " the status, or the installed CRD is older than the operator and drops the field. Apply the operator's"
        " CRDs and create a new VolumeRestore"
    )
    raise ResourceFailed(message, reason="StatusLost")


def next_step_for_secret(o: RestoreObserved) -> Step | None:
    """Return the next step to create the secret that the image will name. None if it exists or is not needed."""
    if not is_encrypted(o) or o.secrets:
        return None
    error = ResourceFailed("the temporary secret disappeared", reason="EncryptionKeyLost")
    return wait_for_create(o, intents.SECRET) or wait_before_retry(o, intents.SECRET, error) or CreateSecret()


def delete_wrong_key_image(o: RestoreObserved) -> Step | None:
    """Return the step that deletes an image that does not name our secret, or None. Cinder would create a volume from
    it that is encrypted twice, or that nobody can decrypt."""
    if not is_encrypted(o):
        return None
    for image in existing_images(o.images):
        if image.encryption_key_id not in o.secrets:
            message = f"image {image.id} names a key that does not exist any more"
            error = ResourceFailed(message, reason="EncryptionKeyLost")
            return remove_failed(o, intents.IMAGE, DeleteImage(image.id, because=error), error)
    return None


def delete_unused_secret(o: RestoreObserved) -> Step | None:
    """Return the step that deletes our secret, unless a volume uses it. Call this once no image names the secret."""
    if o.secrets_error is not None:
        return BackOff(o.secrets_error)
    used = {each.key_id for each in o.encryptions.values() if each is not None}
    for secret in o.secrets:
        if secret not in used:
            return throttle_delete(o, DeleteSecret(secret))
    return None


def check_volume_encryption(o: RestoreObserved, volume: VolumeFacts) -> None:
    """Raise InvalidSpec if the new volume is encrypted differently from the backed-up one, or may be truncated."""
    if volume.encrypted and not (is_encrypted(o) or o.request.drill or o.state.is_direct):
        require_header_space(volume.size_gib, required(o.state.size_bytes))
    wanted, found = (required(o.state.source).encryption or o.state.required_encryption, o.encryptions.get(volume.id))
    if wanted is None:
        return
    if found is None or not volume.encrypted:
        raise InvalidSpec(
            f'the new volume {volume.id} of type "{volume.volume_type[:255]}" is not encrypted, but the '
            f"backed-up one was: set spec.target.volumeType to a type with {wanted} in a new VolumeRestore",
            reason="VolumeNotEncrypted",
        )
    if str(wanted) == str(found):
        return
    raise InvalidSpec(
        f'the volume type "{volume.volume_type[:255]}" encrypts with {found}, but the backed-up '
        f"volume has {wanted}: set spec.target.volumeType to a type with the same encryption in a new "
        "VolumeRestore",
        reason="EncryptionDiffers",
    )


def require_header_space(volume_gib: int, size_bytes: int) -> None:
    """Raise InvalidSpec unless Cinder can encrypt a plain image of this size into the volume. Its Ceph driver truncates
    header and data to the volume's size, and silently loses the last 2 MiB (measured with Cinder 29)."""
    if volume_gib * GIB < size_bytes + MAX_LUKS_HEADER_BYTES:
        raise InvalidSpec(
            f"the new volume is encrypted and has {volume_gib} GiB. When Cinder creates it from an image, the"
            f" encryption header may leave no space for the last bytes; set spec.target.sizeGiB: {volume_gib + 1} in a"
            " new VolumeRestore",
            reason="TargetTooSmall",
        )


def secret_mark(restore_uid: str) -> str:
    """Return the mark by which a restore finds its own secret. Cinder copies the name of a secret, but not the mark, so
    searching by name could find the key of the restored volume."""
    return f"cinderbank-restore-{restore_uid}"


def encrypted_transport(request: RestoreRequest) -> TransportChoice:
    """Return the transport for a backup of ciphertext, which is always Raw. Raise InvalidSpec for Qcow2 or Device, and
    Unsupported for a drill, whose scratch volume would be larger than the backup by the encryption header."""
    if request.drill:
        raise Unsupported(
            "the backup is of an encrypted volume, which a drill cannot verify. Restore it without spec.drill and open"
            " it, or check its data in the bank with a BankCheck of level Full",
            reason="EncryptedVolume",
        )
    if request.transport is Transport.QCOW2 or traits_of(request.transport).sees_plaintext:
        raise InvalidSpec(
            f"the backup is the ciphertext of an encrypted volume, and spec.transport is {request.transport}: Cinder "
            "creates such volumes only from raw images. Set Raw or Auto in a new VolumeRestore",
            reason="EncryptedNeedsRaw",
        )
    return ENCRYPTED_AS_RAW


def plain_text_transport(o: RestoreObserved, volume_gib: int, size_bytes: int) -> TransportChoice:
    """Return the transport for the plaintext of an encrypted volume when no device is available. Raise Unsupported
    unless the user has chosen Raw, because the image in Glance is not encrypted."""
    if o.request.transport is not Transport.RAW or o.request.drill:
        advice = (
            f"Or set spec.transport: Raw and spec.target.sizeGiB: {size_bytes // GIB + 1} in a new VolumeRestore; the"
            " plaintext is then in a private Glance image until the restore ends"
        )
        raise Unsupported(
            "the backup contains the plaintext of an encrypted volume, so it needs a device:"
            f" {no_device_cause(o).message}. {'' if o.request.drill else advice}".rstrip(),
            reason="EncryptedVolume",
        )
    require_header_space(volume_gib, size_bytes)
    return ENCRYPTED_AS_RAW


def encrypted_scratch_error(volume: VolumeFacts) -> Unsupported:
    """Return the error for an encrypted scratch volume: its image would have ciphertext and a copy of its key."""
    return Unsupported(
        f'the scratch volume {volume.id} is of type "{volume.volume_type[:255]}", which Cinder encrypts, so'
        " its image is ciphertext and cannot be compared. This says nothing about the backup. Set a type that is"
        " not encrypted in spec.target.volumeType of a new VolumeRestore, or in spec.drill.volumeType of the"
        " policy",
        reason="EncryptedVolume",
    )


def encrypted_placement(placement: VolumePlacement, found: BackupDescription, size_gib: int) -> VolumePlacement:
    """Return the placement for an encrypted volume, with a warning if the volume gets larger. Raise InvalidSpec if the
    type would be the cloud's default, which is rarely encrypted."""
    if placement.volume_type_why is PlacementReason.DEFAULT:
        raise InvalidSpec(
            f'the backup is of an encrypted volume of type "{found.volume_type[:255]}", which this site '
            f"does not have. Set spec.target.volumeType or spec.mappings.volumeType to a type with "
            f"{found.encryption or found.tags[ENCRYPTION_TAG][:255]} in a new VolumeRestore",
            reason="EncryptedTypeNeeded",
        )
    header_bytes = found.size_bytes % GIB
    if not header_bytes:
        return placement
    message = (
        f"with its encryption header, the volume is {header_bytes} bytes larger than a whole number of GiB, so the new"
        f" volume has {size_gib} GiB"
    )
    warning = RunWarning("EncryptedVolumeGrows", message)
    return replace(placement, warnings=(*placement.warnings, warning))
