"""Backs up and restores a file as a device in its own process, and prints its peak memory as JSON.

    python virtual_device.py FOLDER CHUNK_MIB

This is the worst case: the bank is slow and encrypts, the data hardly compresses, and there are many cores.
"""

import base64
import json
import os
import sys
import time
from dataclasses import replace
from pathlib import Path

import numpy as np

import cinderbank.cli.job  # noqa: F401  so that everything is loaded that a Job loads
from cinderbank.bank.format.crypto import parse_kek
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.store.interface import Body
from cinderbank.facts import MIB, Device
from cinderbank.ports.jobs import RestoreTransfer
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.restore import run_restore
from cinderbank.transfer.transport.device import device_limits
from tests.fakes.backups import BACKUP, SITE, VOLUME, backup_transfer, bank_on
from tests.fakes.object_store import MemoryStore
from tests.unit.transfer.virtual_backup import peak_rss_mib

SIZE_BYTES = 256 * MIB


class ChunksInFiles(MemoryStore):
    def put(self, key: str, body: Body, if_absent: bool = False) -> bool:
        if "/chunks/" not in key:
            return super().put(key, body, if_absent)
        time.sleep(0.05)
        with open(key.replace("/", "-"), "wb") as file:
            file.writelines(body if isinstance(body, tuple) else [body])
        return super().put(key, b"")

    def get(self, key: str, max_bytes: int) -> bytes | None:
        return Path(key.replace("/", "-")).read_bytes() if "/chunks/" in key else super().get(key, max_bytes)


def main() -> None:
    os.chdir(sys.argv[1])
    geometry, device = Geometry(SIZE_BYTES, int(sys.argv[2]) * MIB), Device(VOLUME, "", SIZE_BYTES, path="device")
    with open(device.path, "wb") as file:
        file.writelines((np.frombuffer(os.urandom(MIB), np.uint8) >> 1).tobytes() for _ in range(SIZE_BYTES // MIB))
    bank = bank_on(ChunksInFiles(), keks=[parse_kek(base64.b64encode(os.urandom(32)), "key")])
    meter, limits = ProgressMeter(SIZE_BYTES, lambda progress: None), device_limits(geometry.chunk_bytes, cores=64)
    bank.open_session(SITE, BACKUP, VOLUME)
    transfer = replace(backup_transfer(b""), image=device, size_bytes=SIZE_BYTES)
    run_backup(transfer, bank, None, meter, geometry, limits=limits)
    bank.commit(SITE, BACKUP, VOLUME)
    run_restore(RestoreTransfer(SITE, BACKUP, 1, device, SIZE_BYTES), bank, None, meter)
    print(json.dumps({"rss_mib": peak_rss_mib()}))


if __name__ == "__main__":
    main()
