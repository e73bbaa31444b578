"""The cryptography of a bank: data keys, and the key-encryption keys (KEKs) that encrypt ("wrap") them.

Keys are never used directly: each purpose has a key of its own, derived with HKDF-Expand (RFC 5869, SHA-256) from the
key and a label. docs/adr/bank-format.md lists the labels. AES-GCM does not commit to its key (a ciphertext can be
crafted that decrypts under two keys), so a commitment is compared before a data key is used. Each object has a key of
its own, so the limit of 2^32 messages with random nonces under one key cannot be reached, however many sites share a
data key.

A data key encrypts new data only for the KEKs that it was created for. A KEK that was added later can only read old
backups with it, and this restriction is authenticated in the wrapped key. So somebody who knows a data key from an
older KEK can delete and replay objects, but can never make an operator with the new KEK encrypt under that data key.

A deleted object key is never written again, because a late request could delete it a second time. So a removed KEK can
not be added again: the marker of its removal is written before its wrapped keys are deleted.
"""

import base64
import hmac
import os
import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from itertools import batched

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from cinderbank.bank import layout
from cinderbank.bank.format.records import Fields, to_json
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import MAX_CONTROL_BYTES, MAX_DELETE_KEYS, Buffer, ObjectStore, delete_or_raise
from cinderbank.errors import DataCorrupt, InvalidSpec
from cinderbank.text.text_files import ENCODING_PROBLEM, decode_text

KEY_BYTES = 32
NONCE_BYTES = 12
TAG_BYTES = 16
DATA_KEY_ID_BYTES = 16
KEK_ID_BYTES = 8
_LABEL = b"cinderbank/1 "


def derive(key: bytes, purpose: str, length: int = KEY_BYTES) -> bytes:
    """Return HKDF-Expand-SHA256, at most 32 bytes. `key` must be random: the Extract step is left out."""
    return hmac.digest(key, _LABEL + purpose.encode("ascii") + b"\x01", "sha256")[:length]


@dataclass(frozen=True, slots=True)
class DataKey:
    """A key that encrypts a bank's objects during one period. Thread-safe. `id` is its creation time (6 bytes,
    milliseconds since 1970) followed by random bytes, so ids sort by age."""

    id: bytes
    bank_id: str
    secret: bytes = field(repr=False)
    reads_only: bool = field(default=False, compare=False)
    """True when it was unwrapped by a KEK that was added later: then it must not encrypt new data."""

    @classmethod
    def new(cls, bank_id: str, made_milliseconds: int) -> DataKey:
        timestamp = made_milliseconds.to_bytes(6, "big")
        return cls(timestamp + os.urandom(DATA_KEY_ID_BYTES - len(timestamp)), bank_id, os.urandom(KEY_BYTES))

    @property
    def made_seconds(self) -> float:
        """The creation time in seconds since 1970, by the creating site's clock. Safety does not depend on it."""
        return key_created_seconds(self.id.hex())

    def commitment(self) -> bytes:
        return derive(self.secret, f"commitment {self.bank_id} {self.id.hex()}")

    def hash_key(self) -> bytes:
        """Return the BLAKE3 key for the chunks of backups whose manifest names this data key as `hash_key`."""
        return derive(self.secret, f"chunk hash {self.bank_id}")

    def encrypt(self, plain: Buffer, header: bytes, nonce: bytes, object_key: str) -> bytes:
        """Return ciphertext and tag. `nonce` must be random; `object_key` is the object's key in the bank."""
        return self._cipher(object_key).encrypt(nonce, plain, self._aad(header, object_key))

    def decrypt(self, encrypted: Buffer, header: bytes, nonce: bytes, object_key: str) -> bytes | None:
        """Decrypt the ciphertext `encrypted`. Return None if the key, header, bank, object key or any bit differs."""
        try:
            return self._cipher(object_key).decrypt(nonce, encrypted, self._aad(header, object_key))
        except InvalidTag:
            return None

    def _cipher(self, object_key: str) -> AESGCM:
        return AESGCM(derive(self.secret, f"object {self.bank_id} {object_key}"))

    def _aad(self, header: bytes, object_key: str) -> bytes:
        return header + f"{self.bank_id} {object_key}".encode("ascii")


@dataclass(frozen=True, slots=True)
class KeyEncryptionKey:
    """A key-encryption key (KEK), held in a file or a Secret. It wraps data keys and encrypts nothing else."""

    secret: bytes = field(repr=False)

    @property
    def id(self) -> str:
        """The public id of this key: 16 hex digits that reveal nothing about the key."""
        return derive(self.secret, "key id", KEK_ID_BYTES).hex()

    def wrap(self, data_key: DataKey, object_key: str, *, reads_only: bool = False) -> tuple[bytes, bytes]:
        """Encrypt a data key for storage at `object_key`. Return the nonce (12 bytes) and the wrapped key (48 bytes).
        `reads_only` is authenticated, so a key that was wrapped to read old backups can never encrypt."""
        nonce = os.urandom(NONCE_BYTES)
        aad = _wrap_aad(data_key.bank_id, object_key, reads_only)
        return nonce, AESGCM(derive(self.secret, "wrap")).encrypt(nonce, data_key.secret, aad)

    def unwrap(
        self, bank_id: str, object_key: str, nonce: bytes, wrapped: bytes, *, reads_only: bool = False
    ) -> bytes | None:
        """Return the 32 bytes of the data key; None when this KEK did not wrap it for this object key and use."""
        aad = _wrap_aad(bank_id, object_key, reads_only)
        try:
            secret = AESGCM(derive(self.secret, "wrap")).decrypt(nonce, wrapped, aad)
        except InvalidTag:
            return None
        return secret if len(secret) == KEY_BYTES else None


def _wrap_aad(bank_id: str, object_key: str, reads_only: bool) -> bytes:
    return f"{bank_id} {object_key}{' read' if reads_only else ''}".encode("ascii")


KEY_NAME = "cinderbank-key"
RETIRED_NAME = "cinderbank-key-retired"
SPENT_NAME = "cinderbank-key-spent"
USE_READ = "read"
ALGORITHM = "AES-256-GCM"
MAX_KEY_FILE_BYTES = 4096
MAX_KEY_OBJECTS = 100_000


def parse_kek(content: bytes, where: str) -> KeyEncryptionKey:
    """Parse a key from a file or a Secret, which `where` names: 32 raw bytes, or a text with them in base64 or hex.
    Raises InvalidSpec (BankKeyInvalid), also for 32 printable characters: a password is not a key."""
    secret = content if len(content) == KEY_BYTES else _key_in_text(content, where)
    problem = ""
    if len(secret) != KEY_BYTES:
        problem = f"is neither 32 bytes nor base64 of 32 bytes: {_describe_invalid_key(content, secret)}"
    elif len(set(secret)) < 8 or (secret.isascii() and secret.decode("ascii").isprintable()):
        problem = "is not random: a password or a pattern cannot be used as a key"
    if problem:
        raise InvalidSpec(
            f"{where} {problem}. An encrypted bank opens only with a key that it was given; for a new bank, create one"
            " with `cinderbank bank key generate FILE`",
            reason="BankKeyInvalid",
        )
    return KeyEncryptionKey(secret)


def _key_in_text(content: bytes, where: str) -> bytes:
    """Return the bytes that a text spells in hex or base64. They are empty if it is neither."""
    try:
        text = "".join(decode_text(content, where).split())
        if re.fullmatch(f"[0-9a-fA-F]{{{2 * KEY_BYTES}}}", text):
            return bytes.fromhex(text)
        return base64.b64decode(text, validate=True)
    except InvalidSpec, ValueError:
        return b""


def _describe_invalid_key(content: bytes, decoded: bytes) -> str:
    if len(content.removesuffix(b"\n").removesuffix(b"\r")) == KEY_BYTES:
        return "it has 32 bytes and a line break"
    try:
        text = decode_text(content, "the key").strip()
    except InvalidSpec:
        return f"it has {len(content)} bytes, and {ENCODING_PROBLEM}"
    if not text:
        return "it is empty"
    if text.startswith("-----BEGIN"):
        return "it is a PEM file, such as a certificate or a private key"
    if re.fullmatch(rb"[A-Za-z0-9+/]{43}=\s*", decoded):
        return "it is encoded in base64 twice"
    return f"it is base64 of {len(decoded)} bytes" if decoded else "it is not valid base64, or is cut off"


def encode_kek(kek: KeyEncryptionKey) -> bytes:
    return base64.b64encode(kek.secret) + b"\n"


OTHER_BANK_REASON = "BankKeyOfAnotherBank"


@dataclass(frozen=True, slots=True)
class WrappedKey:
    """A data key encrypted by a KEK: the object at `keys/<data key>/<kek>`."""

    bank_id: str
    data_key_id: str
    kek_id: str
    nonce: bytes
    wrapped: bytes
    commitment: bytes
    reads_only: bool = False

    @classmethod
    def make(cls, data_key: DataKey, kek: KeyEncryptionKey, *, reads_only: bool = False) -> WrappedKey:
        name = data_key.id.hex()
        nonce, wrapped = kek.wrap(data_key, layout.wrapped_key(name, kek.id), reads_only=reads_only)
        ids = data_key.bank_id, name, kek.id
        return cls(*ids, nonce, wrapped, data_key.commitment(), reads_only)

    def dump(self) -> bytes:
        return to_json(
            {
                **({"use": USE_READ} if self.reads_only else {}),
                "bank_id": self.bank_id,
                "data_key": self.data_key_id,
                "key_encryption_key": self.kek_id,
                "algorithm": ALGORITHM,
                "nonce": self.nonce.hex(),
                "wrapped": self.wrapped.hex(),
                "commitment": self.commitment.hex(),
            },
            KEY_NAME,
        )

    @classmethod
    def parse(cls, body: bytes, where: str) -> WrappedKey:
        document = Fields.parse(body, where, KEY_NAME)
        if document.text("algorithm") != ALGORITHM:
            raise document.bad("algorithm", f"not {ALGORITHM}")
        use = document.optional("use", document.text)
        if use not in (None, USE_READ):
            raise document.bad("use", f"not {USE_READ}")
        return cls(
            document.uuid("bank_id"),
            document.checked("data_key", layout.is_data_key_id, "data key id"),
            document.checked("key_encryption_key", layout.is_kek_id, "kek id"),
            bytes.fromhex(document.hex("nonce", 2 * NONCE_BYTES)),
            bytes.fromhex(document.hex("wrapped", 2 * (KEY_BYTES + TAG_BYTES))),
            bytes.fromhex(document.hex("commitment", 64)),
            use == USE_READ,
        )


@dataclass(frozen=True, slots=True)
class KeyListing:
    """The ids below `keys/`: which KEK wraps which data key. One of the two copies of an object is enough."""

    wrapped: dict[str, frozenset[str]]
    """KEK ids by data key id, oldest data key first."""
    retired: frozenset[str]
    """KEKs that were removed."""
    spent: frozenset[str] = frozenset()
    """Data keys that never encrypt again, because a removed KEK could unwrap them."""
    once: frozenset[tuple[str, str]] = frozenset()
    """Data key and KEK of the wrapped keys of which only one copy is left."""

    @property
    def kek_ids(self) -> frozenset[str]:
        return frozenset().union(*self.wrapped.values())

    def may_encrypt(self, data_key_id: str) -> bool:
        """Return False when a removed KEK can or could unwrap this data key: anybody who has that KEK may know it."""
        return data_key_id not in self.spent and not self.wrapped[data_key_id] & self.retired

    def is_of_nobody(self, data_key_id: str) -> bool:
        """Return True if only removed KEKs unwrap this data key. It is ignored, as a holder of one has planted it."""
        return self.wrapped[data_key_id] <= self.retired

    def returned(self) -> frozenset[str]:
        """Return the removed KEKs that again wrap a data key which a current KEK also wraps."""
        ours = (kek_ids for name, kek_ids in self.wrapped.items() if not self.is_of_nobody(name))
        return frozenset().union(*ours) & self.retired


def key_created_seconds(data_key_id: str) -> float:
    return int(data_key_id[:12], 16) / 1000


def list_keys(store: ObjectStore) -> KeyListing:
    """List the bank's keys with two LISTs, skipping foreign objects. Raises DataCorrupt above `MAX_KEY_OBJECTS`."""
    copies: Counter[str] = Counter()
    for prefix in redundancy.both_keys(layout.KEYS):
        for number, row in enumerate(store.list_keys(prefix)):
            if number >= MAX_KEY_OBJECTS:
                raise DataCorrupt(f"{store.where()}: more than {MAX_KEY_OBJECTS} objects in keys/")
            copies[layout.first_copy(row.key)] += 1
    wrapped: dict[str, set[str]] = {}
    single_copies = set()
    for key in sorted(copies):
        if (pair := layout.parse_wrapped_key(key)) is not None:
            wrapped.setdefault(pair[0], set()).add(pair[1])
            if copies[key] == 1:
                single_copies.add(pair)
    return KeyListing(
        {name: frozenset(kek_ids) for name, kek_ids in wrapped.items()},
        frozenset(filter(None, map(layout.parse_retired_key, copies))),
        frozenset(filter(None, map(layout.parse_spent_key, copies))),
        frozenset(single_copies),
    )


def mark_spent(store: ObjectStore, data_key_id: str) -> None:
    """Write the marker that this data key never encrypts again. Idempotent."""
    redundancy.put(store, layout.spent_key(data_key_id), to_json({"data_key": data_key_id}, SPENT_NAME))


def unwrap(store: ObjectStore, bank_id: str | None, data_key_id: str, kek: KeyEncryptionKey) -> DataKey | None:
    """Return a data key, unwrapped by this KEK, after comparing its commitment; None when this KEK does not wrap it.
    Raises DataCorrupt when neither copy can be unwrapped, InvalidSpec (BankKeyOfAnotherBank) unless `bank_id` is None."""
    key = layout.wrapped_key(data_key_id, kek.id)
    return redundancy.read(store, key, MAX_CONTROL_BYTES, lambda body: unwrap_body(body, bank_id, data_key_id, kek))


def unwrap_body(body: bytes, bank_id: str | None, data_key_id: str, kek: KeyEncryptionKey) -> DataKey:
    """Return the data key in one stored copy, after verifying its commitment. Raises what `unwrap` raises."""
    key = layout.wrapped_key(data_key_id, kek.id)
    found = WrappedKey.parse(body, key)
    if (found.data_key_id, found.kek_id) != (data_key_id, kek.id):
        raise DataCorrupt(f"{key}: contains another data key, or one wrapped by another key-encryption key")
    if bank_id is not None and found.bank_id != bank_id:
        raise _other_bank_error(key, found.bank_id, bank_id)
    secret = kek.unwrap(found.bank_id, key, found.nonce, found.wrapped, reads_only=found.reads_only)
    if secret is None:
        raise DataCorrupt(f"{key}: cannot be unwrapped: it was changed, or was stored under another key")
    data_key = DataKey(bytes.fromhex(data_key_id), found.bank_id, secret, found.reads_only)
    if not hmac.compare_digest(data_key.commitment(), found.commitment):
        raise DataCorrupt(f"{key}: the unwrapped key does not match its commitment")
    return data_key


def _other_bank_error(key: str, other_id: str, our_id: str) -> InvalidSpec:
    """Return the error for two banks copied to one location, or a bank created before a copy arrived."""
    return InvalidSpec(
        f"{key} belongs to bank {other_id}, but bank.json here to bank {our_id}: encrypted backups can be read in their"
        f" own bank only. They are not lost, so delete none of them: copy bank {other_id} to an empty location,"
        " including its bank.json, before anything opens a bank there (docs/copies.md)",
        reason=OTHER_BANK_REASON,
    )


def put_wrapped(store: ObjectStore, data_key: DataKey, kek: KeyEncryptionKey, *, reads_only: bool) -> list[str]:
    """Store both copies of the data key wrapped by this KEK, keeping intact ones, and read it back. Return the object
    keys written, which the caller must pass to `undo_retired_wraps`. Idempotent. Raises DataCorrupt."""
    written = []
    data_key_id = data_key.id.hex()
    key = layout.wrapped_key(data_key_id, kek.id)
    if unwrap(store, data_key.bank_id, data_key_id, kek) is None:
        body = WrappedKey.make(data_key, kek, reads_only=reads_only).dump()
        store.put(key, body, if_absent=True)
        written.append(key)
    written += redundancy.repair(store, key, MAX_CONTROL_BYTES, lambda body: WrappedKey.parse(body, key))
    found = unwrap(store, data_key.bank_id, data_key_id, kek)
    if found is None or not hmac.compare_digest(found.secret, data_key.secret):
        raise DataCorrupt(f"data key {data_key_id} was stored for kek {kek.id}, but does not exist")
    return written


def undo_retired_wraps(store: ObjectStore, put: Iterable[str]) -> frozenset[str]:
    """Delete the newly written wrapped keys in `put` whose KEK was removed meanwhile. Return the ids of these KEKs.

    To remove a KEK, its marker is written first, and then its wrapped keys are listed. To wrap by a KEK, the wrapped
    key is written first, and then the markers are listed. So at least one of the two sees the other. Nothing else is
    deleted: a marker alone proves nothing.
    """
    put = list(put)
    retired = list_keys(store).retired if put else frozenset()
    to_delete, kek_ids = [], set()
    for key in put:
        pair = layout.parse_wrapped_key(layout.first_copy(key))
        if pair is not None and (pair[1] in retired or _has_unlisted_marker(store, pair[1])):
            # For a moment the removed KEK could unwrap this data key.
            mark_spent(store, pair[0])
            to_delete.append(key)
            kek_ids.add(pair[1])
    for batch in batched(to_delete, MAX_DELETE_KEYS, strict=False):
        delete_or_raise(store, batch)
    return frozenset(kek_ids)


def _has_unlisted_marker(store: ObjectStore, kek_id: str) -> bool:
    return store.has_stale_listings() and redundancy.exists(store, layout.retired_key(kek_id))


def format_kek_ids(kek_ids: Iterable[str]) -> str:
    ids = sorted(kek_ids)
    return ", ".join(ids[:8]) + (", ..." if len(ids) > 8 else "") or "none"


def key_missing_error(store: ObjectStore, what: str) -> InvalidSpec:
    return InvalidSpec(
        f"{what} is encrypted, but no key is configured; the bank at {store.where()} is opened by key(s)"
        f" {format_kek_ids(list_keys(store).kek_ids)}: name a Secret with one of them in the BackupBank's"
        " spec.encryption.keySecretRef, or its file in keyFiles of the bank configuration file or URL"
        " (file:///PATH?keyFiles=FILE)",
        reason="BankKeyMissing",
    )
