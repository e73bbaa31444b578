"""Fills the bucket for part `recovery` with the code of a backup Job. An operator would take half an hour for that."""

import uuid
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import groupby

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.facts import GIB, ImageFacts, VolumeFacts
from cinderbank.ports.jobs import BackupTransfer
from cinderbank.system.process import SystemClock, UlidGenerator
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.progress import ProgressMeter
from tests.bench.cluster_site import KEY, NAME, PREFIX, SITE, STORAGE_CLASS, Pvc
from tests.fakes.disk_images import MIB, clusters_in, cut, vdi_of
from tests.fakes.object_store import MemoryStore


def content_of(pvc: Pvc) -> dict[int, bytes]:
    """Return how each MiB with data begins. No two PVCs have the same data, so that a mix-up is noticed."""
    return {number: f"MiB {number} of {pvc.namespace}/{pvc.name}".encode() for number in (0, 700)}


def has_content_of(pvc: Pvc, qcow2: bytes) -> bool:
    """Return True if the image has the data of this PVC, and zeros everywhere else."""
    found = {offset: data.rstrip(b"\0") for offset, data in clusters_in(qcow2) if any(data)}
    return found == {number * MIB: data for number, data in content_of(pvc).items()}


def fill(bucket: MemoryStore, pvcs: Mapping[str, Pvc]) -> None:
    """Store one run of the default policy for each namespace. `pvcs` is sorted by namespace."""
    for namespace, members in groupby(pvcs.items(), key=lambda item: item[1].namespace):
        store = MemoryStore()
        _write_run(StoredBank(store, SITE, keks=[KeyEncryptionKey(KEY)]), dict(members))
        for key, body in store.objects.items():
            bucket.put(f"{PREFIX}/{namespace}/{key}", body)


def _write_run(bank: StoredBank, pvcs: Mapping[str, Pvc]) -> None:
    now = datetime.now(UTC)
    run = f"{now:%Y%m%d%H%M%S}"
    backup_names = {volume_id: f"{NAME}-{volume_id[:13]}-{run}" for volume_id in pvcs}
    run_tags = {
        "home-bank": f"{NAME}/{bank.open().bank_id}",
        "namespace-uid": str(uuid.uuid4()),
        "run": run,
        "run-number": "1",
        "run-size": str(len(pvcs)),
        "set": min(backup_names.values()),
        "set-size": str(len(pvcs)),
        "together": "true",
    }
    for volume_id, pvc in pvcs.items():
        name = backup_names[volume_id]
        tags = {**run_tags, **_pvc_tags(pvc), "object": f"{pvc.namespace}/{name}"}
        glance = _OneImage(vdi_of(GIB, content_of(pvc)))
        transfer = BackupTransfer(
            site=SITE,
            backup_id=UlidGenerator(SystemClock()).mint_backup_id(),
            attempt=1,
            image=glance.show(str(uuid.uuid4())),
            size_bytes=GIB,
            source=VolumeFacts(id=volume_id, name=f"pv-{volume_id}", status="in-use", size_gib=1),
            backup_name=name,
            description="",
            snapshot_at=now,
            tags={f"cinderbank.io/{tag}": value for tag, value in tags.items()},
        )
        bank.open_session(SITE, transfer.backup_id, volume_id)
        run_backup(transfer, bank, glance, ProgressMeter(GIB, lambda _: None))
        bank.commit(SITE, transfer.backup_id, volume_id)


def _pvc_tags(pvc: Pvc) -> dict[str, str]:
    return {
        "pvc-access-modes": "ReadWriteOnce",
        "pvc-fs-type": "ext4",
        "pvc-manager": "kubectl-client-side-apply",
        "pvc-metadata-0": "{}",
        "pvc-name": pvc.name,
        "pvc-namespace": pvc.namespace,
        "pvc-owner": "none",
        "pvc-storage-class": STORAGE_CLASS,
        "pvc-volume-mode": "Filesystem",
    }


@dataclass(frozen=True, slots=True)
class _OneImage:
    """The methods of `ImageData` that a backup calls."""

    vdi: bytes

    def show(self, image_id: str) -> ImageFacts:
        return ImageFacts(
            id=image_id,
            name="image",
            status="active",
            disk_format="vdi",
            size_bytes=len(self.vdi),
            virtual_size_bytes=GIB,
        )

    @contextmanager
    def download(self, image_id: str, size_bytes: int, block_bytes: int = MIB) -> Iterator[Iterator[bytes]]:
        yield cut(self.vdi, block_bytes)
