"""Copies the backup of a generated volume into an encrypted bank, in its own process.

    python virtual_copy.py MIB

Neither bank stores chunks, so that only the memory of the copy grows. Prints one JSON object.
"""

import json
import os
import sys
from dataclasses import replace

from cinderbank.bank.data.writer import BackupWriter, encode_chunk
from cinderbank.bank.format.chunk import Envelope
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.format.manifest import SourceHash
from cinderbank.bank.layout import SessionRef
from cinderbank.ports.jobs import CopyTransfer
from cinderbank.transfer.copy import run_copy
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes.backups import BACKUP, SITE, VOLUME, bank_on, describe, put_chunk
from tests.unit.transfer.virtual_backup import MIB, DiscardingStore, blocks, peak_rss_mib

ALL_DATA = (1 << 64) - 1


def main() -> None:
    mib = int(sys.argv[1])
    source, target = DiscardingStore(), DiscardingStore()
    bank = bank_on(source)
    bank.open_session(SITE, BACKUP, VOLUME)
    writer = BackupWriter(source, SessionRef(SITE, BACKUP), VOLUME, 1, Geometry(mib * MIB))
    meter = ProgressMeter(mib * MIB, lambda progress: None)
    envelope, chunk = Envelope(), b"".join(blocks(4, "pattern"))
    for index in range(mib // 4):
        key = writer.chunk_key(index)
        put_chunk(writer, encode_chunk(envelope, index, chunk, ALL_DATA, key))
    about = replace(describe(b"x"), size_bytes=mib * MIB)
    writer.finish(about, bank.open().bank_id, 0, SourceHash())
    bank.commit(SITE, BACKUP, VOLUME)
    idle = peak_rss_mib()
    copy = run_copy(
        CopyTransfer(SITE, BACKUP, BACKUP, mib * MIB),
        bank,
        bank_on(target, keks=[KeyEncryptionKey(os.urandom(32))]),
        meter,
    )
    told = {"rss_mib": peak_rss_mib(), "idle_mib": idle, "stored_bytes": copy.description.stored_bytes}
    print(json.dumps(told))


if __name__ == "__main__":
    main()
