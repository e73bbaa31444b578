"""Refuses backups of encrypted volumes that cannot work, and deletes the copies of keys that Cinder makes for them.

A device has the plain text, which only a bank with a key may store (spec.encryptedVolumes: Reencrypt). Without a device,
Cinder copies the ciphertext (a LUKS container) into Glance, only as `raw`, and creates a copy of the key in the key
manager (Barbican). With spec.encryptedVolumes: EscrowKey the key goes into the backup's manifest, which the bank
encrypts. docs/adr/0011-key-escrow.md.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta

from cinderbank.backup.steps import BackupObserved, EncryptedVolumes
from cinderbank.errors import InvalidSpec, Unsupported
from cinderbank.facts import ImageFacts, ImageId, VolumeFacts
from cinderbank.runs import intents
from cinderbank.runs.state import Memory, Transport, known
from cinderbank.runs.steps import DeleteImage, DeleteSecret, Step
from cinderbank.runs.transport.device import why_no_device

PROVIDERS = frozenset({"luks", "luks2"})
"""With these the volume contains a LUKS container, which records its own cipher."""

MOST_HEADER_BYTES = 64 << 20
"""The header of an encryption. Measured on RBD with LUKS1: 2,068,480; LUKS2 has 16 MiB."""

CLOCKS_APART_SECONDS = 60.0
"""Glance's clock may be behind ours by this much."""


def refuse_source(o: BackupObserved, source: VolumeFacts) -> None:
    """Raises if this encrypted volume cannot be backed up. Called before anything is created for it."""
    wanted, asked = o.request.encrypted_volumes, o.request.transport
    what = f"volume {source.id} is encrypted"
    if wanted is EncryptedVolumes.REFUSE:
        message = f"{what}, and spec.encryptedVolumes is Refuse. Set Reencrypt or EscrowKey in a new VolumeBackup"
        raise Unsupported(message, reason="EncryptedVolume")
    if wanted is EncryptedVolumes.REENCRYPT:
        require_device(o, source)
        if not o.keeps_secrets or source.encryption is None:
            why = (
                "Cinder does not report the type of encryption"
                if o.keeps_secrets
                else "the bank is not encrypted, so it would store the plaintext"
            )
            advice = "Use a BackupBank with spec.encryption.keySecretRef"
            raise InvalidSpec(f"{what}, and {why}. {advice}", reason="EncryptedVolume")
        return
    if not o.keeps_secrets:
        raise InvalidSpec(
            f"{what}, and spec.encryptedVolumes: EscrowKey would store its key unencrypted, because "
            "the bank has no encryption. Set spec.encryption.keySecretRef of the BackupBank, or use another "
            "bank",
            reason="EscrowNeedsEncryptedBank",
        )
    if asked.is_sparse or asked is Transport.DEVICE:
        raise InvalidSpec(
            f"{what}, and spec.transport is {asked}: Cinder copies an encrypted volume only into a raw image. Set "
            "Raw or Auto in a new VolumeBackup",
            reason="EncryptedNeedsRaw",
        )
    if source.encryption is None or source.encryption.provider not in PROVIDERS:
        provider = "" if source.encryption is None else source.encryption.provider[:60]
        raise Unsupported(
            f'{what} by the provider "{provider}"; only volumes encrypted by {" and ".join(sorted(PROVIDERS))} '
            "can be decrypted at another site. Back it up from inside a server",
            reason="EncryptionUnsupported",
        )


def require_device(o: BackupObserved, source: VolumeFacts) -> None:
    """Raises unless the encrypted volume can be read as a device."""
    if not o.can_attach:
        raise Unsupported(
            f"volume {source.id} is encrypted, and only the Device transport can read its plaintext:"
            f" {why_no_device(o).message}. Or set spec.encryptedVolumes: EscrowKey in a new VolumeBackup, to store its"
            " ciphertext and its key in the bank",
            reason="EncryptedVolume",
        )


def refuse_upload(o: BackupObserved, volume: VolumeFacts) -> None:
    """Raises if the temporary volume is encrypted and the source was not. Its image would come with a copy of the key,
    which stays in the key manager when the image is deleted."""
    if not volume.encrypted or known(o.memory.source).encryption is not None:
        return
    raise Unsupported(
        f"the temporary volume {volume.id} is encrypted, but the source volume was not when this backup"
        " began: it was retyped, or status.source was changed. Create a new VolumeBackup with"
        " spec.encryptedVolumes: EscrowKey",
        reason="EncryptedVolume",
    )


def key_first(o: BackupObserved, step: Step) -> Step:
    """The step, unless it deletes an image of an encrypted volume: then first delete the copy of the key that belongs
    to the image.

    Glance should delete that key, but cannot with the token of an application credential: castellan requests another
    token with it, which Keystone refuses (measured, glance 33).

    Deleting the wrong key would destroy a volume. So only a key is deleted that Glance itself would delete, never the
    volume's own one, and only if our image names it at this moment: a status can be forged. Our image is the one whose
    id Cinder returned: anyone who may create images, but not delete secrets, can give an image our name.
    """
    if not isinstance(step, DeleteImage):
        return step
    image = next((each for each in o.images if each.id == step.resource_id), None)
    made = intents.find(o.memory, intents.IMAGE)
    if image is None or made is None or made.resource_id != image.id:
        return step
    key_id = _key_to_delete(image, o.memory)
    return step if key_id is None or _is_deleted(key_id, o.memory) else DeleteSecret(key_id)


def own_image_ids(images: Sequence[ImageFacts], memory: Memory) -> list[ImageId]:
    """Ids of the images with our name that the upload may have created, if its answer was lost. For an encrypted
    volume, images that are older than the request are excluded, because a key is deleted with the image; see
    key_first."""
    asked = intents.find(memory, intents.IMAGE)
    if asked is None or memory.source is None or memory.source.encryption is None:
        return [image.id for image in images]
    since = asked.at - timedelta(seconds=CLOCKS_APART_SECONDS)
    return [
        image.id
        for image in images
        if image.id == asked.resource_id or (image.created_at is not None and image.created_at >= since)
    ]


def _key_to_delete(image: ImageFacts, memory: Memory) -> str | None:
    encryption = None if memory.source is None else memory.source.encryption
    if encryption is None or not image.owns_key or image.encryption_key_id == encryption.key_id:
        return None
    return image.encryption_key_id


def _is_deleted(key_id: str, memory: Memory) -> bool:
    last = intents.find(memory, DeleteSecret.intent)
    return last is not None and last.seen and last.resource_id == key_id
