"""Checks the bank after a soak test: every promised backup is there, and nothing was deleted wrongly."""

import hashlib
import re
import struct
from pathlib import Path
from typing import Any

from tests.fixtures.bucket import Bucket
from tests.fixtures.gate import Gate
from tests.independent_reader.read_bank import Bank
from tests.soak.ledger import Ledger, State

KEPT = re.compile("(second/)?bank[.]json|sites/[^/]+/(second/)?(tombs|writers|seals|rolls)/.*")
"""What needs no backup that names it; which commit records there are is compared by itself."""


class Reader(Bank):
    """The independent reader; remembers every object that it was asked for, and the block hashes that entries name."""

    def __init__(self, directory: Path) -> None:
        self.needed_keys: set[str] = set()
        super().__init__(directory, [])

    def get(self, key: str, maximum: int) -> bytes:
        self.needed_keys.add(key)
        return super().get(key, maximum)

    def chunk(self, found: dict[str, Any], entry: Any, at: int, length: int, hash_key: bytes | None) -> bytes:
        *_, block_hashes, _ = entry
        if any(block_hashes):
            self.needed_keys.add(self.place(found, *struct.unpack("<HHI", block_hashes))[0])
        return super().chunk(found, entry, at, length, hash_key)


def audit_bank(bucket: Bucket, prefix: str, ledger: Ledger, directory: Path) -> int:
    """Every backup that must be there is, with the right bytes; nothing else is. Returns how many.

    For a bank that nobody works in any more and that was collected. `directory` gets a copy of it.
    """
    # The scratch of a self-test may be gone before it can be read.
    keys = [key for key in bucket.keys(prefix) if "/probes/" not in key]
    for key in keys:
        target = directory / key
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_bytes(bucket.read(f"{prefix}/{key}"))
    for key in keys:
        first = directory / key.replace("second/", "", 1)
        assert not first.exists() or first.read_bytes() == (directory / key).read_bytes(), f"{key}: the copies differ"
    there = ledger.entries(State.THERE)
    tombstones = {key.rpartition("/")[2] for key in keys if "/tombs/" in key}
    committed = {(key.split("/")[1], key.rpartition("/")[2].partition(".")[0]) for key in keys if "/seals/" in key}
    assert {(f"site-{entry.site}", entry.backup_id) for entry in there} == committed
    gone = {entry.backup_id for entry in ledger.entries(State.GONE)}
    assert gone <= tombstones, "each that was deleted has its tomb"
    assert not tombstones & {entry.backup_id for entry in there}

    reader = Reader(directory)
    for entry in there:
        whole = hashlib.sha256()
        for plain in reader.read(f"site-{entry.site}", entry.backup_id):
            whole.update(plain)
        assert whole.hexdigest() == entry.sha256, f"{entry} has other bytes"
    left = {key for key in keys if not KEPT.fullmatch(key)}
    # A second copy is needed as long as the first one is.
    unneeded = {key for key in left if key.replace("/second/", "/") not in reader.needed_keys}
    assert not unneeded, f"{len(unneeded)} objects that no backup needs, such as {min(unneeded)}"
    assert reader.needed_keys <= set(keys), f"block hashes are gone, such as {min(reader.needed_keys - set(keys))}"
    return len(there)


def audit_trace(gate: Gate, site: str, other: str, ledger: Ledger) -> int:
    """All that `site` (a letter) did to the other's part of the bank was to free what the other's user had
    deleted before: it deleted such objects, and put such tombstones and deletion records again. Returns how many
    objects it deleted.

    A tombstone is put again with its own bytes when the last of its data goes: its 30 days begin then.

    It may also put second copies. A garbage collection restores those that it finds missing, and one that the other site is
    about to write looks missing too. `audit_bank` checks that all copies are equal.
    """
    part = f"/sites/site-{other}/"
    deleted_by_user = {e.backup_id for e in ledger.entries(State.GOING, State.GONE)}
    deleted = gate.done("DELETE", part)
    for verb, done, kinds in (
        ("wrote", gate.done("PUT", part), ("tombs", "rolls")),
        ("deleted", deleted, ("chunks", "journal", "backups", "seals", "rolls")),
    ):
        for key in done:
            if verb == "wrote" and f"{part}second/" in key:
                continue
            kind, _, rest = key.rpartition(part)[2].removeprefix("second/").partition("/")
            assert kind in kinds, f"site {site} {verb} {key}"
            assert deleted_by_user & set(re.split("[/.]", rest)[:2]), f"site {site} {verb} {key}"
    own = f"/sites/site-{site}/"
    assert gate.done("PUT", own), "the gate saw nothing: it is not in front of this site"
    return len(deleted)
