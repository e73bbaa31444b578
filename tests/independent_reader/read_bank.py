"""Restores a backup from a directory of objects, with code that was written from docs/adr/bank-format.md alone.

It imports nothing of cinderbank, which proves that the document is complete. It checks everything, reports what is
wrong, and never writes zeros in place of a missing chunk.

    read_bank.py DIRECTORY SITE BACKUP OUTPUT [KEY_FILE ...]
"""

import base64
import hashlib
import hmac
import io
import json
import re
import struct
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import zstandard
from blake3 import blake3
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

SITE = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?")
ULID = re.compile(r"[0-7][0-9A-HJKMNP-TV-Z]{25}")
UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
MAX_JSON = 16 << 20
PACK, WIDE_INDEX = 1, 3
GROUP = 64


class Refused(Exception):
    """The backup cannot be restored, and why."""


def need(condition: object, why: str) -> None:
    if not condition:
        raise Refused(why)


def derive(key: bytes, purpose: str) -> bytes:
    return hmac.digest(key, b"cinderbank/1 " + purpose.encode() + b"\x01", "sha256")


class Patch(NamedTuple):
    result: bytes
    below: list[tuple[str, int, int]]
    blocks: list[int]
    envelope: bytes


def parse_pack(key: str, plain: bytes, chunk_bytes: int, block_bytes: int) -> dict[int, Patch]:
    """The patches of a pack by their chunk index."""
    need(blake3(plain[:-32]).digest() == plain[-32:], f"{key}: hash of the pack")
    rest, count = io.BytesIO(plain[:-32]), chunk_bytes // block_bytes
    patches: dict[int, Patch] = {}

    def take(length: int) -> bytes:
        taken = rest.read(length)
        need(len(taken) == length, f"{key} ends within a patch")
        return taken

    while rest.tell() < len(plain) - 32:
        at, result, chunk_log, block_log, depth = struct.unpack("<I32sBBB", take(39))
        need((1 << chunk_log, 1 << block_log) == (chunk_bytes, block_bytes), f"{key}: other sizes than the manifest")
        need(1 <= depth <= 8 and at not in patches, f"{key}: patch of chunk {at}")
        below = [(name.decode(), *numbers) for name, *numbers in struct.iter_unpack("<26sHI", take(32 * depth))]
        bitmap = int.from_bytes(take(count // 8), "little")
        need(bitmap, f"{key}: the patch of chunk {at} has no block")
        envelope = take(int.from_bytes(take(4), "little"))
        patches[at] = Patch(result, below, [block for block in range(count) if bitmap >> block & 1], envelope)
    need(1 <= len(patches) <= GROUP, f"{key} has {len(patches)} patches")
    return patches


class Bank:
    """A directory whose files are the objects; `keks` are the 32 byte keys that we hold."""

    def __init__(self, directory: Path, keks: list[bytes]) -> None:
        self.directory = directory
        self.volume_key: bytes | None = None
        self.keks = {derive(kek, "key id")[:8].hex(): kek for kek in keks}
        self.data_keys: dict[str, bytes] = {}
        self.packs: dict[str, dict[int, Patch]] = {}
        header = self.mark(self.get("bank.json", 65536), "bank.json", "cinderbank")
        need(UUID.fullmatch(header["bank_id"]), "bank.json: no bank id")
        self.bank_id: str = header["bank_id"]

    def get(self, key: str, maximum: int) -> bytes:
        path = self.directory / key
        need(path.is_file(), f"{key} is missing")
        need(path.stat().st_size <= maximum, f"{key} is larger than {maximum} bytes")
        return path.read_bytes()

    @staticmethod
    def mark(body: bytes, key: str, name: str) -> dict[str, Any]:
        text, _, end = body.rpartition(b',"sum":"')
        summed = hashlib.sha256(text).hexdigest().encode()
        need(not text or summed == end[:64], f"{key} was changed after it was written")
        document: dict[str, Any] = json.loads(body)
        stamp = document["format"]
        need(stamp["name"] == name and stamp["major"] == 1, f"{key} is no {name} of format 1")
        unknown = set(stamp["required"]) - {"encryption", "volume-encryption", "patches"}
        need(not unknown, f"{key} needs {unknown}")
        return document

    def data_key(self, name: str) -> bytes:
        if name in self.data_keys:
            return self.data_keys[name]
        for kek_id, kek in self.keks.items():
            key = f"keys/{name}/{kek_id}"
            if not (self.directory / key).is_file():
                continue
            found = self.mark(self.get(key, 65536), key, "cinderbank-key")
            nonce, wrapped = bytes.fromhex(found["nonce"]), bytes.fromhex(found["wrapped"])
            try:
                use = " read" if found.get("use") == "read" else ""
                aad = f"{self.bank_id} {key}{use}".encode()
                secret = AESGCM(derive(kek, "wrap")).decrypt(nonce, wrapped, aad)
            except InvalidTag:
                raise Refused(f"{key} does not unwrap") from None
            commitment = derive(secret, f"commitment {self.bank_id} {name}")
            need(hmac.compare_digest(commitment.hex(), found["commitment"]), f"{key}: commitment")
            self.data_keys[name] = secret
            return secret
        raise Refused(f"no key of ours opens data key {name}")

    def open_envelope(self, key: str, body: bytes, length: int | None, encrypted: bool, kind: int = 0) -> bytes:
        """The plain bytes; `length` is how many there must be (None: the header may say)."""
        need(len(body) >= 40, f"{key} is too short")
        magic, version, packing, encryption, holds, name, plain, nonce = struct.unpack("<4sBBBB16sI12s", body[:40])
        need(magic == b"OSBK" and (version, holds) == (2 if kind else 1, kind), f"{key} is no envelope of kind {kind}")
        need(packing in (0, 1) and encryption in (0, 1), f"{key} is of a newer writer")
        need(encryption == encrypted, f"{key}: encrypted is {encryption}")
        need(plain == length if length is not None else plain <= MAX_JSON, f"{key}: plain length")
        payload = body[40:]
        if encryption:
            place = f"{self.bank_id} {key}"
            cipher = AESGCM(derive(self.data_key(name.hex()), f"object {place}"))
            try:
                payload = cipher.decrypt(nonce, payload, body[:40] + place.encode())
            except InvalidTag:
                raise Refused(f"{key} does not decrypt") from None
        else:
            need(not any(name) and not any(nonce), f"{key}: key or nonce without encryption")
        if packing == 1:
            claimed = zstandard.get_frame_parameters(payload).content_size
            need(claimed == plain, f"{key}: zstd frame claims {claimed} bytes")
            decompressor = zstandard.ZstdDecompressor(max_window_size=16 << 20)
            payload = decompressor.decompress(payload, allow_extra_data=False)
        need(len(payload) == plain, f"{key} holds {len(payload)} bytes, not {plain}")
        return payload

    def manifest(self, site: str, backup: str) -> tuple[dict[str, Any], bool]:
        need(SITE.fullmatch(site) and ULID.fullmatch(backup), "no such site or backup")
        base = f"sites/{site}"
        commit_records = list((self.directory / base / "seals").glob(f"{backup}.*"))
        need(len(commit_records) == 1, f"{backup} has {len(commit_records)} seals")
        need(not (self.directory / base / "tombs" / backup).exists(), f"{backup} is deleted")
        volume = commit_records[0].name.partition(".")[2]
        need(UUID.fullmatch(volume), f"{commit_records[0].name} is no seal")
        key = f"{base}/seals/{backup}.{volume}"
        commit_record = self.mark(self.get(key, 65536), key, "cinderbank-seal")
        need(commit_record["state"] == "OK", f"{backup} is {commit_record['state']}")
        key = f"{base}/backups/{volume}/{backup}/manifest"
        body = self.get(key, MAX_JSON)
        digest = "sha256:" + hashlib.sha256(body).hexdigest()
        need(digest == commit_record["manifest"], f"{key} is not the one that was sealed")
        encrypted = body.startswith(b"OSBK")
        if encrypted:
            body = self.open_envelope(key, body, None, True)
        found = self.mark(body, key, "cinderbank-manifest")
        about = found["backup"]
        named = (about["site"], about["volume_id"], about["backup_id"])
        need(named == (site, volume, backup), f"{key} is of another backup")
        if "volume-encryption" in found["format"]["required"]:
            need(encrypted, f"{key} holds the key of a volume in the clear")
            self.volume_key = base64.b64decode(found["volume_encryption"]["key"]["payload"], validate=True)
        return found, encrypted

    def read(self, site: str, backup: str) -> Iterator[bytes]:
        """The volume's bytes, chunk by chunk, each compared with its hash, then the hash over all of them."""
        found, encrypted = self.manifest(site, backup)
        content, index, whole = found["content"], found["index"], hashlib.sha256()
        size, step, per_part = content["size_bytes"], content["chunk_bytes"], index["part_entries"]
        hash_key = None
        algorithm = "blake3-256-keyed" if encrypted else "blake3-256"
        need(content["chunk_hash"] == algorithm, f"hash is {content['chunk_hash']}")
        if encrypted:
            hash_key = derive(self.data_key(content["hash_key"]), f"chunk hash {self.bank_id}")
        count, data = -(-size // step), 0
        need(len(index["parts"]) == -(-count // per_part), "too many or too few index parts")
        patched = "patches" in found["format"]["required"]
        width = index["entry_bytes"]
        need(width == (128 if patched else 64), f"entries of {width} bytes")
        need(not patched or per_part <= 32768, f"parts of {per_part} entries")
        need(not patched or content["block_bytes"] in [step >> n for n in range(3, 13)], "no such size of a block")
        base = f"sites/{site}/backups/{found['backup']['volume_id']}/{backup}"
        for number, part in enumerate(index["parts"]):
            first = number * per_part
            length = width * min(per_part, count - first)
            key = f"{base}/index/{part['attempt']:04x}/{number:08x}"
            body = self.open_envelope(key, self.get(key, length + 56), length, encrypted, WIDE_INDEX * patched)
            need(blake3(body, key=hash_key).hexdigest() == part["hash"], f"{key}: hash")
            for position in range(length // width):
                at = first + position
                entry = struct.unpack_from(f"<32sQIIHHHH8s{width - 64}s", body, position * width)
                if at % GROUP == 0:
                    self.packs.clear()
                whole.update(entry[0])
                data += self.data_bytes(entry[1], at * step, step // 64, size)
                yield self.chunk(found, entry, at, min(step, size - at * step), hash_key)
        need(whole.hexdigest() == content["content_hash"], "the hash over all chunks differs")
        need(data == content["data_bytes"], f"{data} bytes of data, {content['data_bytes']} expected")

    @staticmethod
    def data_bytes(allocation: int, first: int, piece: int, size: int) -> int:
        starts = (first + bit * piece for bit in range(64) if allocation >> bit & 1)
        return sum(min(piece, size - start) for start in starts)

    def chunk(self, found: dict[str, Any], entry: Any, at: int, length: int, hash_key: bytes | None) -> bytes:
        digest, _, own, _, session, attempt, reserved, flags, block_hashes, slots = entry
        need(own == at, f"entry {at} says it is {own}")
        need(not (reserved or flags & ~1) and (slots or not any(block_hashes)), f"entry {at}: newer writer")
        if flags & 1:
            need(not any(digest + block_hashes + slots), f"entry {at} is a hole with a hash or a patch")
            return bytes(length)
        key, name = self.place(found, session, attempt, at)
        plain = self.open_envelope(key, self.get(key, length + 56), length, hash_key is not None)
        packs = list(struct.iter_unpack("<HHB3s", slots))
        while packs and packs[-1] == (0, 0, 0, bytes(3)):
            packs.pop()
        below = [name]
        for session, attempt, place, _ in packs:
            need(place < GROUP, f"entry {at} names a pack of another group")
            key, name = self.place(found, session, attempt, at - at % GROUP + place)
            plain = self.patched(found["content"], key, at, plain, below, hash_key)
            below.append(name)
        need(blake3(plain, key=hash_key).digest() == digest, f"{key}: hash")
        return plain

    @staticmethod
    def place(found: dict[str, Any], session: int, attempt: int, number: int) -> tuple[str, tuple[str, int, int]]:
        """The key of an object, and how a patch names it."""
        need(session < len(found["sessions"]) and attempt, f"object {number}: no such session")
        owner = found["sessions"][session]
        need(SITE.fullmatch(owner["site"]) and ULID.fullmatch(owner["id"]), "bad session")
        return f"sites/{owner['site']}/chunks/{owner['id']}/{attempt:04x}/{number:08x}", (owner["id"], attempt, number)

    def patched(
        self, content: dict[str, Any], key: str, at: int, plain: bytes, below: list[Any], hash_key: bytes | None
    ) -> bytes:
        """The chunk after its patch in the pack `key`. What a patch repeats of the index must be true as well."""
        step, block = content["chunk_bytes"], content["block_bytes"]
        if key not in self.packs:
            pack = self.open_envelope(key, self.get(key, step + 56), None, hash_key is not None, PACK)
            need(len(pack) <= step, f"{key} is larger than a chunk")
            self.packs[key] = parse_pack(key, pack, step, block)
        need(at in self.packs[key], f"{key} has no patch of chunk {at}")
        patch = self.packs[key][at]
        need(patch.below == below, f"{key}: the patch of chunk {at} is for other objects")
        blocks = self.open_envelope(key, patch.envelope, len(patch.blocks) * block, False)
        chunk = bytearray(plain.ljust(step, b"\0"))
        for position, number in enumerate(patch.blocks):
            chunk[number * block : (number + 1) * block] = blocks[position * block : (position + 1) * block]
        result = bytes(chunk[: len(plain)])
        need(blake3(result, key=hash_key).digest() == patch.result, f"{key}: hash of chunk {at} after its patch")
        return result


def read_key(path: Path) -> bytes:
    content = path.read_bytes()
    return content if len(content) == 32 else base64.b64decode(content.strip(), validate=True)


def main(arguments: list[str]) -> int:
    directory, site, backup, output, *key_files = arguments
    try:
        bank = Bank(Path(directory), [read_key(Path(name)) for name in key_files])
        with Path(output).open("wb") as file:
            for plain in bank.read(site, backup):
                file.write(plain)
        if bank.volume_key is not None:
            # For `cryptsetup open` or qemu: what is in OUTPUT is a LUKS container, and this opens it.
            Path(f"{output}.passphrase").write_text(bank.volume_key.hex())
    except (Refused, ValueError, KeyError, TypeError, struct.error, zstandard.ZstdError) as error:
        print(f"refused: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    raise SystemExit(main(sys.argv[1:]))
