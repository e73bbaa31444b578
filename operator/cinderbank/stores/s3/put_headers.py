"""The headers with which an object is written: encryption by the store, storage class, lock and checksum. Pure."""

import base64
import hashlib
import re
import zlib
from dataclasses import dataclass
from enum import IntEnum

from minio.time import to_iso8601utc

from cinderbank.bank import layout
from cinderbank.bank.store.interface import Body, body_bytes
from cinderbank.bank.store.versions import LockRetention
from cinderbank.errors import InvalidSpec

ALGORITHMS = ("AES256", "aws:kms", "aws:kms:dsse")
ARCHIVE_CLASSES = ("GLACIER", "DEEP_ARCHIVE")
CHUNK_PROBE_BYTES = 64 << 10
"""A probe of at least this size stands for a chunk, so that a validation tests the storage class."""
_CLASS = re.compile(r"[A-Za-z0-9_.-]{1,64}", re.ASCII)
_KEY_ID = re.compile(r"[!-~]{1,2048}", re.ASCII)


@dataclass(frozen=True, slots=True)
class PutOptions:
    """What the owner of a bucket demands of a PUT. An empty text leaves that to the store."""

    algorithm: str = ""
    """The algorithm of the server-side encryption."""
    key_id: str = ""
    storage_class: str = ""
    """Applies to chunks only. Small objects are read often, and the cheaper classes charge a minimum size."""

    def check(self) -> None:
        """Raise InvalidSpec, which names the invalid field."""
        if self.algorithm not in ("", *ALGORITHMS):
            raise invalid_field("serverSideEncryption.algorithm", self.algorithm, f"one of {', '.join(ALGORITHMS)}")
        if self.key_id and not (self.algorithm.startswith("aws:kms") and _KEY_ID.fullmatch(self.key_id)):
            expected = "the id, alias or ARN of a key, and the algorithm must be aws:kms or aws:kms:dsse"
            raise invalid_field("serverSideEncryption.keyID", self.key_id, expected)
        if self.storage_class.upper() in ARCHIVE_CLASSES:
            raise invalid_field(
                "storageClass", self.storage_class, "a class that can be read immediately, such as GLACIER_IR"
            )
        if self.storage_class and not _CLASS.fullmatch(self.storage_class):
            raise invalid_field("storageClass", self.storage_class, "the name of a class, such as STANDARD_IA")

    def headers(self, key: str, body: Body) -> dict[str, str]:
        """Return the encryption and storage class headers for an object. `key` is relative to the bank."""
        is_chunk = layout.is_chunk(key) or (layout.is_probe(key) and body_bytes(body) >= CHUNK_PROBE_BYTES)
        found = {
            "x-amz-server-side-encryption": self.algorithm,
            "x-amz-server-side-encryption-aws-kms-key-id": self.key_id,
            "x-amz-storage-class": self.storage_class if is_chunk else "",
        }
        return {name: value for name, value in found.items() if value}

    def listed_class(self, name: str) -> str:
        """Return the storage class of a listed object, or "" for the configured class, which is known to be readable
        immediately. INTELLIGENT_TIERING is always returned, because it can move objects into an archive."""
        return "" if name == self.storage_class.upper() != "INTELLIGENT_TIERING" else name


def invalid_field(name: str, value: str, expected: str) -> InvalidSpec:
    return InvalidSpec(f"bank {name} {value[:200]!r}: it must be {expected}")


def lock_headers(retention: LockRetention) -> dict[str, str]:
    return {
        "x-amz-object-lock-mode": retention.mode.upper(),
        "x-amz-object-lock-retain-until-date": str(to_iso8601utc(retention.until)),
    }


class Checksum(IntEnum):
    """The checksums of a PUT, in the order of their cost: CRC32 takes 0.3 CPU seconds for a GiB, MD5 takes 2."""

    NONE = 0
    CRC32 = 1
    MD5 = 2

    def headers(self, body: Body) -> dict[str, str]:
        pieces = body if isinstance(body, tuple) else (body,)
        if self is Checksum.CRC32:
            crc = 0
            for piece in pieces:
                crc = zlib.crc32(piece, crc)
            return {"x-amz-checksum-crc32": base64.b64encode(crc.to_bytes(4, "big")).decode()}
        if self is Checksum.MD5:
            md5 = hashlib.md5(usedforsecurity=False)
            for piece in pieces:
                md5.update(piece)
            return {"Content-MD5": base64.b64encode(md5.digest()).decode()}
        return {}
