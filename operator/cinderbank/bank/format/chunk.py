"""Encodes and decodes the binary objects of a bank: compression, encryption and a header of 40 bytes.

docs/adr/bank-format.md lists the fields of the header. An encrypted payload is bound to the header, the bank and the
object's own key: an object that was moved to another key, backup, site or bank does not decrypt.

Decoding trusts no input: the length that the caller expects limits every allocation, and a zstd frame that declares
another content size is refused before it is decompressed.
"""

import os
import struct
from dataclasses import dataclass
from enum import IntEnum
from typing import Protocol

import zstandard
from blake3 import blake3

from cinderbank.bank.format.crypto import NONCE_BYTES, TAG_BYTES, DataKey
from cinderbank.bank.store.interface import Buffer, join_body
from cinderbank.errors import DataCorrupt, InvalidSpec, Unsupported

MAGIC = b"OSBK"
VERSION = 1
VERSION_OF_PATCHES = 2
"""The version of every envelope that a reader without support for patches would misinterpret."""
HASH_BYTES = 32
COMPRESSION_NONE = 0
COMPRESSION_ZSTD = 1
ENCRYPTION_NONE = 0
ENCRYPTION_AES_256_GCM = 1
HEADER = struct.Struct("<4sBBBB16sI12s")
HEADER_BYTES = HEADER.size
MIN_CHUNK_BYTES = 4 * 1024
MAX_CHUNK_BYTES = 16 * 1024 * 1024
DEFAULT_CHUNK_BYTES = 4 * 1024 * 1024
ZSTD_LEVEL = 1
"""The level for small objects, and for data that STRONG_ZSTD_LEVEL hardly improves. ADR 52 has the measurements."""
STRONG_ZSTD_LEVEL = 5
"""The lowest level that stores less text than cinder-backup, which has level 3 and objects larger than a chunk."""
MAX_COMPRESSED_PERCENT = 97
"""The compressed form is stored only when it is at least 3 % smaller: a raw chunk costs no CPU at restore."""
MIN_SAMPLED_BYTES = 1 << 20
SAMPLES = 32
SAMPLE_BYTES = 4096
_MAX_SAMPLE_PERCENT = 99
"""One compressible sample is enough to try the whole chunk."""
_MAX_STRONG_PERCENT = 97
"""The strong level takes four times the CPU, so its samples must be at least 3 % smaller than those of ZSTD_LEVEL."""
_NO_KEY = bytes(16)
_NO_NONCE = bytes(12)


class EnvelopeKind(IntEnum):
    """What an envelope contains. `BY_KEY` means that the object key identifies the content."""

    BY_KEY = 0
    PATCHES = 1
    BLOCK_HASHES = 2
    WIDE_ENTRIES = 3


def may_be_chunk(stored_bytes: int | None, plain_bytes: int) -> bool:
    """Return False when a chunk of `plain_bytes` is missing (None), or when its object has an impossible size."""
    return stored_bytes is not None and HEADER_BYTES < stored_bytes <= max_object_bytes(plain_bytes)


def max_object_bytes(plain_bytes: int) -> int:
    return HEADER_BYTES + plain_bytes + TAG_BYTES


def digest(plain: Buffer, hash_key: bytes | None = None) -> bytes:
    return blake3(plain).digest() if hash_key is None else blake3(plain, key=hash_key).digest()


def is_envelope(body: bytes) -> bool:
    """Check only the magic number. True does not prove that the object is valid or encrypted."""
    return body.startswith(MAGIC)


class EnvelopeKeys(Protocol):
    """The keys of one encrypted backup; thread-safe."""

    @property
    def hash_key_id(self) -> str | None:
        """The id of the data key behind `hash_key`. Backups can compare and share chunks only if it is equal."""

    @property
    def hash_key(self) -> bytes:
        """The key of the backup's chunk hashes (32 bytes)."""

    @property
    def current(self) -> DataKey:
        """The data key that encrypts new objects."""

    def data_key(self, data_key_id: bytes) -> DataKey:
        """Return the data key of this id. Raises InvalidSpec (BankKeyWrong) when none of our keys decrypts it."""


class Envelope:
    """Encodes and decodes objects. Not thread-safe because of its zstd contexts: create one per worker. With `keys` it
    writes and accepts only encrypted objects, and without `keys` only unencrypted ones."""

    def __init__(self, keys: EnvelopeKeys | None = None) -> None:
        self._keys = keys
        self._compressor = zstandard.ZstdCompressor(level=ZSTD_LEVEL, write_content_size=True)
        self._strong_compressor = zstandard.ZstdCompressor(level=STRONG_ZSTD_LEVEL, write_content_size=True)
        # 2^24 is MAX_CHUNK_BYTES: no frame of ours can want a larger window.
        self._decompressor = zstandard.ZstdDecompressor(max_window_size=MAX_CHUNK_BYTES)

    def digest(self, plain: Buffer) -> bytes:
        """Return the hash of these bytes as index and manifest store it: keyed in an encrypted backup."""
        return digest(plain, None if self._keys is None else self._keys.hash_key)

    def encode(self, plain: Buffer, key: str, holds: EnvelopeKind = EnvelopeKind.BY_KEY) -> bytes:
        """Return the object for `plain` (at most MAX_CHUNK_BYTES). It can be decoded only when it is stored at `key`.
        Holds no reference to `plain` afterwards."""
        return join_body(self.pieces(plain, key, holds))

    def pieces(self, plain: Buffer, key: str, holds: EnvelopeKind = EnvelopeKind.BY_KEY) -> tuple[Buffer, ...]:
        """Encode `plain` as a tuple of buffers. One may be `plain` itself, which must not change until stored."""
        length = len(plain)
        compression, payload = (COMPRESSION_NONE, plain) if holds is EnvelopeKind.PATCHES else self._try_compress(plain)
        if self._keys is None:
            return _pack_header(compression, length, holds), payload
        # The nonce is random and never derived from the content: another version of zstd compresses the same plain text
        # to other bytes, and two messages under one nonce can both be decrypted.
        nonce, data_key = os.urandom(NONCE_BYTES), self._keys.current
        header = _pack_header(compression, length, holds, ENCRYPTION_AES_256_GCM, data_key.id, nonce)
        return header, data_key.encrypt(payload, header, nonce, key)

    def with_hash(self, plain: bytes, key: str, holds: EnvelopeKind) -> tuple[Buffer, ...]:
        """Append the hash of `plain` and encode both, for an object whose hash is in no index. The hash is not keyed,
        so that it can be verified without the manifest."""
        return self.pieces(plain + digest(plain), key, holds)

    def hashed(self, body: bytes, max_bytes: int, key: str, holds: EnvelopeKind) -> Buffer:
        """Decode an object of `with_hash`, and verify and strip its trailing hash. Raises what `decode` raises."""
        plain = memoryview(self.decode(body, max_bytes, key, may_be_less=True, holds=holds))
        if digest(plain[:-HASH_BYTES]) != plain[-HASH_BYTES:]:
            raise DataCorrupt(f"{key}: does not match the hash at its end")
        return plain[:-HASH_BYTES]

    def compress(self, plain: Buffer) -> bytes:
        """Return an unencrypted envelope, for use inside of another one."""
        compression, payload = self._try_compress(plain)
        return b"".join((_pack_header(compression, len(plain)), payload))

    def expand(self, body: bytes, plain_bytes: int, key: str) -> Buffer:
        """Return the plain bytes of an unencrypted envelope from `compress`. Raises what `decode` raises."""
        header = Header.parse(body, key)
        if (header.plain_bytes, header.encryption, header.holds) != (plain_bytes, ENCRYPTION_NONE, EnvelopeKind.BY_KEY):
            raise DataCorrupt(f"{key}: a part of it does not hold {plain_bytes} plain bytes")
        return self._unpack_payload(header, memoryview(body)[HEADER_BYTES:], key)

    def _try_compress(self, plain: Buffer) -> tuple[int, Buffer]:
        if (compressor := self._choose_compressor(plain)) is None:
            return COMPRESSION_NONE, plain
        payload = compressor.compress(plain)
        if len(payload) * 100 > len(plain) * MAX_COMPRESSED_PERCENT:
            return COMPRESSION_NONE, plain
        return COMPRESSION_ZSTD, payload

    def _choose_compressor(self, plain: Buffer) -> zstandard.ZstdCompressor | None:
        """Return the compressor that suits samples of the data, or None for random and already compressed data."""
        if len(plain) < MIN_SAMPLED_BYTES:
            return self._compressor
        # Each sample lies one block further into its section, or all would see the same part of aligned records.
        view, step = memoryview(plain), len(plain) // SAMPLES
        offsets = (number * step + number * SAMPLE_BYTES % step for number in range(SAMPLES))
        sample = b"".join(view[at : at + SAMPLE_BYTES] for at in offsets)
        fast_bytes = len(self._compressor.compress(sample))
        if fast_bytes * 100 > len(sample) * _MAX_SAMPLE_PERCENT:
            return None
        # In hexadecimal hashes and IDs, a higher level finds short accidental matches that cost more than they save.
        if len(self._strong_compressor.compress(sample)) * 100 > fast_bytes * _MAX_STRONG_PERCENT:
            return self._compressor
        return self._strong_compressor

    def decode(
        self,
        body: bytes | bytearray,
        plain_bytes: int,
        key: str,
        *,
        may_be_less: bool = False,
        holds: EnvelopeKind = EnvelopeKind.BY_KEY,
    ) -> Buffer:
        """Return the plain bytes of the envelope at `key`, which must hold exactly `plain_bytes` of them; with
        `may_be_less` at most that many, as only the header states the length.

        The caller still has to compare the hash. Raises DataCorrupt, Unsupported for a newer version or algorithm,
        InvalidSpec (BankKeyMissing, BankKeyWrong) without the right key.
        """
        header = Header.parse(body, key)
        if header.holds is not holds:
            raise DataCorrupt(f"{key}: is an envelope of kind {header.holds:d}, expected {holds:d}")
        if header.plain_bytes > plain_bytes or (header.plain_bytes < plain_bytes and not may_be_less):
            raise DataCorrupt(f"{key}: header says {header.plain_bytes} plain bytes, expected {plain_bytes}")
        payload: Buffer = memoryview(body)[HEADER_BYTES:]
        if header.encryption != ENCRYPTION_NONE:
            payload = self._decrypt(header, bytes(body[:HEADER_BYTES]), payload, key)
        elif self._keys is not None:
            raise DataCorrupt(f"{key}: is not encrypted, but its backup is")
        return self._unpack_payload(header, payload, key)

    def _unpack_payload(self, header: Header, payload: Buffer, key: str) -> Buffer:
        if header.compression == COMPRESSION_ZSTD:
            return self._decompress(payload, header.plain_bytes, key)
        if len(payload) != header.plain_bytes:
            raise DataCorrupt(f"{key}: payload has {len(payload)} bytes, the header says {header.plain_bytes}")
        return payload

    def _decrypt(self, header: Header, raw: bytes, payload: Buffer, key: str) -> bytes:
        if self._keys is None:
            raise InvalidSpec(
                f"{key} is encrypted (data key {header.data_key_id.hex()}), and no key is configured",
                reason="BankKeyMissing",
            )
        data_key = self._keys.data_key(header.data_key_id)
        plain = data_key.decrypt(payload, raw, header.nonce, key)
        if plain is None:
            raise DataCorrupt(f"{key}: does not decrypt: it was changed, or was stored under another key")
        return plain

    def _decompress(self, payload: Buffer, plain_bytes: int, key: str) -> bytes:
        try:
            declared_bytes = zstandard.get_frame_parameters(payload).content_size
            # The decompressor allocates the size that the frame declares, so that is compared first.
            if declared_bytes != plain_bytes:
                raise DataCorrupt(f"{key}: zstd frame does not declare {plain_bytes} bytes")
            plain = self._decompressor.decompress(payload, allow_extra_data=False)
        except zstandard.ZstdError as error:
            raise DataCorrupt(f"{key}: zstd frame is damaged: {error}") from error
        if len(plain) != plain_bytes:
            raise DataCorrupt(f"{key}: zstd frame holds {len(plain)} bytes, not {plain_bytes}")
        return plain


def _pack_header(
    compression: int,
    plain_bytes: int,
    kind: EnvelopeKind = EnvelopeKind.BY_KEY,
    encryption: int = ENCRYPTION_NONE,
    data_key_id: bytes = _NO_KEY,
    nonce: bytes = _NO_NONCE,
) -> bytes:
    version = VERSION_OF_PATCHES if kind else VERSION
    return HEADER.pack(MAGIC, version, compression, encryption, kind, data_key_id, plain_bytes, nonce)


@dataclass(frozen=True, slots=True)
class Header:
    """The header of an envelope: its first 40 bytes. `parse` checks every field but the plain length."""

    compression: int
    encryption: int
    data_key_id: bytes
    plain_bytes: int
    nonce: bytes
    holds: EnvelopeKind = EnvelopeKind.BY_KEY

    @classmethod
    def parse(cls, body: bytes | bytearray, key: str) -> Header:
        """Parse the header of an object. Raises DataCorrupt, or Unsupported for a header of a newer version."""
        if len(body) < HEADER_BYTES:
            raise DataCorrupt(f"{key}: {len(body)} bytes are too few for a header")
        magic, version, compression, encryption, kind, data_key, length, nonce = HEADER.unpack_from(body)
        if magic != MAGIC:
            raise DataCorrupt(f"{key}: magic is not OSBK")
        if version != VERSION and not (
            version == VERSION_OF_PATCHES and EnvelopeKind.BY_KEY < kind <= max(EnvelopeKind)
        ):
            raise Unsupported(f"{key}: envelope version {version} is not known; use a newer cinderbank")
        if encryption not in (ENCRYPTION_NONE, ENCRYPTION_AES_256_GCM) or compression not in (
            COMPRESSION_NONE,
            COMPRESSION_ZSTD,
        ):
            raise Unsupported(
                f"{key}: compression {compression} or encryption {encryption} is not known; use a newer cinderbank"
            )
        unset = data_key == _NO_KEY and nonce == _NO_NONCE
        if (kind and version == VERSION) or (encryption == ENCRYPTION_NONE and not unset):
            raise DataCorrupt(f"{key}: key id, nonce or reserved byte is set without encryption")
        return cls(compression, encryption, data_key, length, nonce, EnvelopeKind(kind))
