"""The manifest of a backup: describes the volume, and lists the parts of the index with their hashes.

Only an encrypted manifest may contain the key of an encrypted volume. Its encryption is bound to the bank and to its
own object key (bank.format.crypto), so the volume's key cannot be moved to another backup. See docs/adr/bank-format.md.
"""

import base64
import hashlib
import re
from dataclasses import asdict, dataclass, field, replace
from datetime import UTC, datetime
from typing import Any

from cinderbank.bank import layout
from cinderbank.bank.format.chunk import Envelope, EnvelopeKeys, is_envelope
from cinderbank.bank.format.index import Entry, Geometry, IndexedObject, StoredObject
from cinderbank.bank.format.records import PATCHES, VOLUME_ENCRYPTION, DeclaredLock, Fields, to_json
from cinderbank.bank.layout import AttemptRef, CommitKey, SessionRef
from cinderbank.errors import BrokenInvariant, DataCorrupt
from cinderbank.facts import BackupId, VolumeEncryption
from cinderbank.ports.bank import BackupDescription
from cinderbank.ports.cloud import MAX_PAYLOAD_BYTES, KeyManagerSecret

MAX_BASE64_CHARS = -(-MAX_PAYLOAD_BYTES // 3) * 4
MAX_KEY_BITS = 1 << 20
MAX_NAME_CHARS = 255


@dataclass(frozen=True, slots=True)
class EscrowedKey:
    """How the volume was encrypted, and the secret that decrypts the content of the backup."""

    encryption: VolumeEncryption
    secret: KeyManagerSecret

    def to_fields(self) -> dict[str, Any]:
        """Return the field `volume_encryption` of a manifest, without the id that the key has at its own site."""
        encryption, secret = asdict(self.encryption), asdict(self.secret)
        secret["payload"] = base64.b64encode(self.secret.payload).decode("ascii")
        del encryption["key_id"]
        return {**encryption, "key": secret}

    @classmethod
    def parse(cls, fields: Fields) -> EscrowedKey:
        """Parse a manifest's `volume_encryption`. Raises DataCorrupt, whose message never contains a value."""
        key = fields.object("key")
        try:
            payload = base64.b64decode(key.text("payload", MAX_BASE64_CHARS), validate=True)
        except ValueError:
            # The cause is not chained, because its message may contain the key.
            raise key.bad("payload", "not base64") from None
        if not 1 <= len(payload) <= MAX_PAYLOAD_BYTES:
            raise key.bad("payload", f"not 1 to {MAX_PAYLOAD_BYTES} bytes")
        return cls(
            VolumeEncryption(
                provider=fields.text("provider", MAX_NAME_CHARS),
                cipher=fields.text("cipher", MAX_NAME_CHARS),
                key_size_bits=fields.integer("key_size_bits", 0, MAX_KEY_BITS),
                control_location=fields.text("control_location", MAX_NAME_CHARS),
            ),
            KeyManagerSecret(
                payload=payload,
                secret_type=key.text("secret_type", MAX_NAME_CHARS),
                algorithm=key.text("algorithm", MAX_NAME_CHARS),
                bit_length=key.integer("bit_length", 0, MAX_KEY_BITS),
            ),
        )


NAME = "cinderbank-manifest"
MAX_MANIFEST_BYTES = 16 * 1024 * 1024
HASH_ALGORITHM = "blake3-256"
KEYED_HASH_ALGORITHM = "blake3-256-keyed"
MAX_SERVER_CHARS = 256 * 1024
MAX_SESSIONS = 0xFFFF
TRANSPORTS = frozenset({"Raw", "Qcow2", "Vdi"})
"""The values that the format allows. Backups with Qcow2 are not written any more."""
CONTENT_FIELDS = (
    "size_bytes", "content_hash", "data_bytes", "transport", "content_format", "stored_bytes", "reused_bytes",
)  # fmt: skip
"""The fields of a BackupDescription that a manifest stores under `content`."""


def _is_format_name(text: str) -> bool:
    return re.fullmatch("[a-z0-9]{1,16}", text) is not None


@dataclass(frozen=True, slots=True)
class PartRef:
    """The attempt that stored an index part, and the BLAKE3-256 hash of its plain bytes."""

    attempt: int
    hash: str


@dataclass(frozen=True, slots=True)
class StampsRef:
    parts: tuple[PartRef, ...]
    sequence: int
    """The number of earlier backups in a row that have stamps. It selects the chunks to verify."""
    earlier: tuple[BackupId, ...]
    """The last of these backups, oldest first."""


@dataclass(frozen=True, slots=True)
class SourceHash:
    """The hash that Glance states for the source image. `verified`: the bytes that were read have this hash."""

    algo: str | None = None
    value: str | None = None
    verified: bool = False


@dataclass(frozen=True, slots=True)
class Manifest:
    description: BackupDescription
    geometry: Geometry
    parts: tuple[PartRef, ...]
    sessions: tuple[SessionRef, ...]
    bank_id: str
    zero_bytes: int = 0
    source_hash: SourceHash = field(default_factory=SourceHash)
    hash_key: str | None = None
    """The data key that keys the chunk hashes, if encrypted. Hashes are comparable only under the same key."""
    escrow: EscrowedKey | None = None
    """Set if and only if `description.encryption` is; only in an encrypted manifest."""
    intent_id: str | None = None
    """The id of the intent that pinned the reused chunks; None if none were reused."""
    lock: DeclaredLock | None = None
    stamps: StampsRef | None = None
    unread_since: datetime | None = None
    """Set if this backup has left chunks that are due for read-back to the next: when the first of them became due."""

    @property
    def key(self) -> CommitKey:
        return CommitKey(self.description.site, self.description.backup_id, self.description.volume_id)

    @property
    def fingerprint(self) -> str:
        """METHOD:HASH, a short form of the content hash. Two can be compared only if their METHOD is equal."""
        method = hashlib.sha256(f"{self.geometry.chunk_bytes} {self.hash_key}".encode()).hexdigest()
        return f"{method[:8]}:{self.description.content_hash[:24]}"

    def owner(self, entry: Entry) -> AttemptRef:
        """Return the attempt that stored the chunk of this entry."""
        return AttemptRef(*self.sessions[entry.session], entry.attempt)

    def objects(self, entry: Entry) -> tuple[StoredObject, ...]:
        """Return the objects that a chunk needs: its full object, then the packs of its patches."""
        return StoredObject(self.owner(entry), entry.index, entry.stored_bytes), *map(self.resolved, entry.packs)

    def resolved(self, named: IndexedObject) -> StoredObject:
        return StoredObject(AttemptRef(*self.sessions[named.session], named.attempt), named.number, named.stored_bytes)


def object_digest(body: bytes) -> str:
    """Return the digest by which a commit record names a manifest: `sha256:<hex>` of the stored object."""
    return f"sha256:{hashlib.sha256(body).hexdigest()}"


def dump(manifest: Manifest) -> bytes:
    """Return the canonical bytes. Raises DataCorrupt for a description that the parser would refuse."""
    backup = asdict(manifest.description)
    encrypted_volume = backup.pop("encryption") is not None
    if encrypted_volume != (manifest.escrow is not None) or (encrypted_volume and manifest.hash_key is None):
        raise BrokenInvariant("the key of an encrypted volume is missing, or would be stored unencrypted")
    content = {name: backup.pop(name) for name in CONTENT_FIELDS} | {
        "zero_bytes": manifest.zero_bytes,
        "chunk_bytes": manifest.geometry.chunk_bytes,
        "chunk_hash": HASH_ALGORITHM,
        "source_hash": asdict(manifest.source_hash),
    }
    if manifest.hash_key is not None:
        content |= {"chunk_hash": KEYED_HASH_ALGORITHM, "hash_key": manifest.hash_key}
    if backup["server"] is None:
        del backup["server"]
    backup["snapshot_at"] = backup["snapshot_at"].astimezone(UTC).isoformat()
    fields = {
        "bank_id": manifest.bank_id,
        "intent_id": manifest.intent_id,
        "backup": backup,
        "content": content,
        "sessions": [{"site": s.site, "id": s.backup_id} for s in manifest.sessions],
        "data_keys": [],
        "index": {
            "entry_bytes": manifest.geometry.entry_bytes,
            "part_entries": manifest.geometry.part_entries,
            "parts": [{"attempt": p.attempt, "hash": p.hash} for p in manifest.parts],
        },
    }
    if manifest.lock is not None:
        fields["lock"] = manifest.lock.to_fields()
    if manifest.stamps is not None:
        fields["stamps"] = asdict(manifest.stamps)
    if manifest.unread_since is not None:
        fields["unread_since"] = manifest.unread_since.astimezone(UTC).isoformat()
    required = []
    if manifest.geometry.block_bytes:
        content["block_bytes"] = manifest.geometry.block_bytes
        required.append(PATCHES)
    if manifest.escrow is not None:
        fields["volume_encryption"] = manifest.escrow.to_fields()
        required.append(VOLUME_ENCRYPTION)
    body = to_json(fields, NAME, *required)
    # Fail now and not at restore, for example for a tag of 5000 characters.
    _parse_json(body, f"manifest of backup {backup['backup_id']}")
    return body


def parse(body: bytes, key: str, keys: EnvelopeKeys | None = None) -> Manifest:
    """Parse the manifest stored at `key`. Raises DataCorrupt or Unsupported, naming key and field, and InvalidSpec
    (BankKeyMissing, BankKeyWrong) when it is encrypted and `keys` do not decrypt it."""
    if len(body) > MAX_MANIFEST_BYTES:
        raise DataCorrupt(f"{key}: larger than {MAX_MANIFEST_BYTES} bytes")
    encrypted = is_envelope(body)
    if encrypted:
        body = bytes(Envelope(keys).decode(body, MAX_MANIFEST_BYTES, key, may_be_less=True))
    manifest = _parse_json(body, key)
    if encrypted != (manifest.hash_key is not None):
        raise DataCorrupt(
            f"{key}: the manifest is encrypted and its chunk hashes are not keyed, or the other way round"
        )
    if manifest.escrow is not None and not encrypted:
        raise DataCorrupt(f"{key}: contains the key of a volume, but is not encrypted")
    return manifest


def _parse_json(body: bytes, where: str) -> Manifest:
    document = Fields.parse(body, where, NAME)
    escrow = None
    if VOLUME_ENCRYPTION in document.required:
        escrow = EscrowedKey.parse(document.object("volume_encryption"))
    content, index = document.object("content"), document.object("index")
    algorithm, hash_key = content.text("chunk_hash"), None
    if algorithm == KEYED_HASH_ALGORITHM:
        hash_key = content.checked("hash_key", layout.is_data_key_id, "data key id")
    elif algorithm != HASH_ALGORITHM:
        raise content.bad("chunk_hash", f"not {HASH_ALGORITHM}")
    sizes = content.integer("size_bytes", 1), content.integer("chunk_bytes"), index.integer("part_entries")
    geometry = Geometry(*sizes, content.integer("block_bytes", 1) if PATCHES in document.required else 0)
    if index.integer("entry_bytes") != geometry.entry_bytes:
        raise index.bad("entry_bytes", f"not {geometry.entry_bytes}")
    parts = index.objects("parts", geometry.part_count)
    if len(parts) != geometry.part_count:
        raise index.bad("parts", f"{len(parts)} parts, the size needs {geometry.part_count}")
    source = content.object("source_hash")
    description = _parse_description(document.object("backup"), content)
    if escrow is not None:
        description = replace(description, encryption=escrow.encryption)
    return Manifest(
        description=description,
        geometry=geometry,
        parts=tuple(map(_parse_part, parts)),
        sessions=_parse_sessions(document, description),
        bank_id=document.text("bank_id"),
        zero_bytes=content.integer("zero_bytes", 0, geometry.size_bytes),
        source_hash=SourceHash(
            source.optional("algo", source.text), source.optional("value", source.text), source.boolean("verified")
        ),
        hash_key=hash_key,
        escrow=escrow,
        intent_id=document.optional("intent_id", document.uuid),
        lock=DeclaredLock.of(document),
        stamps=_parse_stamps(document, geometry),
        unread_since=_parse_unread_since(document),
    )


def _parse_part(fields: Fields) -> PartRef:
    return PartRef(fields.integer("attempt", 1, layout.MAX_ATTEMPT), fields.hex("hash", 64))


def _parse_stamps(document: Fields, geometry: Geometry) -> StampsRef | None:
    """Return the field `stamps`, or None if it is absent or invalid: a hint must never prevent a restore."""
    try:
        fields = document.object("stamps")
        parts = tuple(map(_parse_part, fields.objects("parts", geometry.part_count)))
        earlier = tuple(BackupId(each) for each in fields.texts("earlier") if layout.is_backup_id(each))
        return StampsRef(parts, fields.integer("sequence"), earlier)
    except DataCorrupt:
        return None


def _parse_unread_since(document: Fields) -> datetime | None:
    """Return the field `unread_since`, or None if it is absent or invalid: it is a hint, too."""
    try:
        return document.moment("unread_since")
    except DataCorrupt:
        return None


def _parse_sessions(document: Fields, own: BackupDescription) -> tuple[SessionRef, ...]:
    rows = document.objects("sessions", MAX_SESSIONS)
    sessions = tuple(SessionRef(row.site("site"), row.backup_id("id")) for row in rows)
    if not sessions or sessions[0] != (own.site, own.backup_id):
        raise document.bad("sessions", "the first one is not the backup's own")
    if any(session.site != own.site for session in sessions):
        # Before it deletes chunks, garbage collection reads only the backups of this site.
        raise document.bad("sessions", "names a session of another site")
    return sessions


def _parse_description(backup: Fields, content: Fields) -> BackupDescription:
    size_bytes = content.integer("size_bytes", 1)
    return BackupDescription(
        backup_id=backup.backup_id("backup_id"),
        volume_id=backup.volume_id("volume_id"),
        site=backup.site("site"),
        size_bytes=size_bytes,
        backup_name=backup.text("backup_name"),
        description=backup.text("description"),
        snapshot_at=backup.moment("snapshot_at"),
        content_hash=content.hex("content_hash", 64),
        volume_name=backup.text("volume_name"),
        volume_description=backup.text("volume_description"),
        volume_type=backup.text("volume_type"),
        availability_zone=backup.text("availability_zone"),
        bootable=backup.boolean("bootable"),
        volume_metadata=backup.text_map("volume_metadata"),
        image_metadata=backup.text_map("image_metadata"),
        tags=backup.text_map("tags"),
        server=backup.optional("server", lambda name: backup.text(name, MAX_SERVER_CHARS)),
        stored_bytes=content.integer("stored_bytes"),
        reused_bytes=content.optional("reused_bytes", content.integer) or 0,
        base_id=backup.optional("base_id", backup.backup_id),
        data_bytes=content.integer("data_bytes", 0, size_bytes),
        transport=content.optional(
            "transport", lambda name: content.checked(name, TRANSPORTS.__contains__, "transport")
        ),
        content_format=content.optional(
            "content_format", lambda name: content.checked(name, _is_format_name, "format's name")
        ),
    )
