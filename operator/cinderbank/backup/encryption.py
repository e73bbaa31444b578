"""Refuses backups of encrypted volumes that cannot work, and deletes the copies of keys that Cinder makes for them.

A device has the plain text, which only a bank with a key may store (spec.encryptedVolumes: Reencrypt). Without a device,
Cinder copies the ciphertext (a LUKS container) into Glance, only as `raw`, and creates a copy of the key in the key
manager (Barbican). With spec.encryptedVolumes: EscrowKey the key goes into the backup's manifest, which the bank
encrypts (docs/adr/0011-key-escrow.md).
"""

from collections.abc import Sequence
from datetime import timedelta

from cinderbank.backup.steps import BackupObserved, EncryptedVolumes
from cinderbank.errors import InvalidSpec, Unsupported
from cinderbank.facts import ImageFacts, ImageId, VolumeFacts
from cinderbank.runs import intents
from cinderbank.runs.state import RunState, required
from cinderbank.runs.steps import DeleteImage, DeleteSecret, Step
from cinderbank.runs.transport.device import no_device_cause
from cinderbank.runs.transport.traits import traits_of

LUKS_PROVIDERS = frozenset({"luks", "luks2"})
"""A LUKS container records its own cipher, so it can be decrypted at another site."""

MAX_LUKS_HEADER_BYTES = 64 << 20
"""Measured on RBD, a LUKS1 header has 2,068,480 bytes. A LUKS2 header has 16 MiB."""

GLANCE_CLOCK_SKEW_SECONDS = 60.0


def check_encrypted_source(o: BackupObserved, source: VolumeFacts) -> None:
    """Raise if this encrypted volume cannot be backed up. Call it before anything is created for the backup."""
    mode, transport = o.request.encrypted_volumes, o.request.transport
    prefix = f"volume {source.id} is encrypted"
    if mode is EncryptedVolumes.REFUSE:
        message = f"{prefix}, and spec.encryptedVolumes is Refuse. Set Reencrypt or EscrowKey in a new VolumeBackup"
        raise Unsupported(message, reason="EncryptedVolume")
    if mode is EncryptedVolumes.REENCRYPT:
        require_device(o, source)
        if not o.keeps_secrets or source.encryption is None:
            cause = (
                "Cinder does not report the type of encryption"
                if o.keeps_secrets
                else "the bank is not encrypted, so it would store the plaintext"
            )
            advice = "Use a BackupBank with spec.encryption.keySecretRef"
            raise InvalidSpec(f"{prefix}, and {cause}. {advice}", reason="EncryptedVolume")
        return
    if not o.keeps_secrets:
        raise InvalidSpec(
            f"{prefix}, and spec.encryptedVolumes: EscrowKey would store its key unencrypted, because "
            "the bank has no encryption. Set spec.encryption.keySecretRef of the BackupBank, or use another "
            "bank",
            reason="EscrowNeedsEncryptedBank",
        )
    if transport.is_sparse or traits_of(transport).sees_plaintext:
        raise InvalidSpec(
            f"{prefix}, and spec.transport is {transport}: Cinder copies an encrypted volume only into a raw image. Set "
            "Raw or Auto in a new VolumeBackup",
            reason="EncryptedNeedsRaw",
        )
    if source.encryption is None or source.encryption.provider not in LUKS_PROVIDERS:
        provider = "" if source.encryption is None else source.encryption.provider[:60]
        raise Unsupported(
            f'{prefix} by the provider "{provider}"; only volumes encrypted by {" and ".join(sorted(LUKS_PROVIDERS))} '
            "can be decrypted at another site. Back it up from inside a server",
            reason="EncryptionUnsupported",
        )


def require_device(o: BackupObserved, source: VolumeFacts) -> None:
    if not o.can_attach:
        raise Unsupported(
            f"volume {source.id} is encrypted, and only the Device transport can read its plaintext:"
            f" {no_device_cause(o).message}. Or set spec.encryptedVolumes: EscrowKey in a new VolumeBackup, to store its"
            " ciphertext and its key in the bank",
            reason="EncryptedVolume",
        )


def check_clone_encryption(o: BackupObserved, volume: VolumeFacts) -> None:
    """Raise if only the temporary volume is encrypted, because its image would leave a copy of the key in Barbican."""
    if not volume.encrypted or required(o.state.source).encryption is not None:
        return
    raise Unsupported(
        f"the temporary volume {volume.id} is encrypted, but the source volume was not when this backup"
        " began: it was retyped, or status.source was changed. Create a new VolumeBackup with"
        " spec.encryptedVolumes: EscrowKey",
        reason="EncryptedVolume",
    )


def delete_key_first(o: BackupObserved, step: Step) -> Step:
    """Return `step`, unless it deletes an image that still owns a copy of the volume's key: then delete the copy first.

    Glance should delete the copy, but cannot with the token of an application credential: castellan requests another
    token with it, which Keystone refuses (measured, glance 33).

    Deleting the wrong key would destroy a volume, and a status can be forged. So we delete only a key that Glance
    itself would delete and that our image names right now, never the volume's own key. Our image is identified by the
    ID that Cinder returned, because anyone who may create images, but not delete secrets, can give an image our name.
    """
    if not isinstance(step, DeleteImage):
        return step
    image = next((each for each in o.images if each.id == step.resource_id), None)
    intent = intents.find(o.state, intents.IMAGE)
    if image is None or intent is None or intent.resource_id != image.id:
        return step
    key_id = _key_to_delete(image, o.state)
    return step if key_id is None or _is_key_deleted(key_id, o.state) else DeleteSecret(key_id)


def own_image_ids(images: Sequence[ImageFacts], state: RunState) -> list[ImageId]:
    """Return the IDs of the images that our upload may have created, even if its response was lost. For an encrypted
    volume, exclude images older than the request, because a key is deleted with the image (`delete_key_first`)."""
    intent = intents.find(state, intents.IMAGE)
    if intent is None or state.source is None or state.source.encryption is None:
        return [image.id for image in images]
    since = intent.at - timedelta(seconds=GLANCE_CLOCK_SKEW_SECONDS)
    return [
        image.id
        for image in images
        if image.id == intent.resource_id or (image.created_at is not None and image.created_at >= since)
    ]


def _key_to_delete(image: ImageFacts, state: RunState) -> str | None:
    encryption = None if state.source is None else state.source.encryption
    if encryption is None or not image.owns_key or image.encryption_key_id == encryption.key_id:
        return None
    return image.encryption_key_id


def _is_key_deleted(key_id: str, state: RunState) -> bool:
    last = intents.find(state, DeleteSecret.intent)
    return last is not None and last.seen and last.resource_id == key_id
