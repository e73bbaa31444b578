"""Measures `cinderbank job` (backup) and `cinderbank bank export` (restore) without an operator."""

import base64
import json
import os
import shlex
import sys
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.format.crypto import parse_kek
from cinderbank.facts import ImageFacts, ImageId, VolumeFacts, VolumeId
from cinderbank.jobs.job import Job, JobAccess, JobCloud
from cinderbank.jobs.processes import MALLOC_ENV
from cinderbank.ports.jobs import BackupTransfer
from cinderbank.stores.config import BankConfig
from cinderbank.stores.s3.signed_http import S3Credentials, S3Location
from cinderbank.stores.s3.store import S3Store
from cinderbank.system.process import SystemClock, UlidGenerator
from tests.bench.cinderbank_job import remove_all
from tests.bench.names import OWN, OWN_ENCRYPTED
from tests.bench.tools import Source, Target
from tests.fixtures.operator_process import ROOT

SITE = "site-a"
VOLUME = VolumeId("11111111-2222-4333-8444-555555555555")
CLOUD = "a"


class OwnTransfer:
    """One backup of the image into a bank of its own."""

    def __init__(self, source: Source, target: Target, image_id: str, clouds_yaml: Path, encrypted: bool) -> None:
        self.name = OWN_ENCRYPTED if encrypted else OWN
        self._source = source
        self._target = target
        self._image_id = ImageId(image_id)
        self._clouds_yaml = clouds_yaml
        self._key = base64.b64encode(os.urandom(32)) if encrypted else None
        self._backup_id = UlidGenerator(SystemClock()).mint_backup_id()
        keys = target.keys
        self._access = BankConfig(
            S3Location(target.endpoint, target.bucket.name, target.prefix),
            S3Credentials(keys["AWS_ACCESS_KEY_ID"], keys["AWS_SECRET_ACCESS_KEY"]),
            SITE,
            keks=(parse_kek(self._key, "the bench's key"),) if self._key else (),
        )
        self._store = S3Store(self._access.location, self._access.credentials)
        self._bank = StoredBank(self._store, SITE, keks=self._access.keks)

    def setup(self) -> str:
        """The session's intent, which is the engine's; the job, and the bank file for the way back."""
        folder = self._target.folder
        self._bank.open_session(SITE, self._backup_id, VOLUME)
        folder.mkdir(parents=True, exist_ok=True)
        if self._key:
            _write(folder / "bank.key", self._key.decode())
        _write(folder / "job.json", self._job().model_dump_json())
        bank = {
            "endpoint": self._target.endpoint,
            "bucket": self._target.bucket.name,
            "prefix": self._target.prefix,
            **({"keyFiles": ["bank.key"]} if self._key else {}),
        }
        _write(folder / "bank.yaml", json.dumps(bank))
        return "true"

    def store(self) -> str:
        return f"exec {_cinderbank()} job {self._file('job.json')} > /dev/null"

    def read_back(self) -> str:
        self._bank.commit(SITE, self._backup_id, VOLUME)
        bank = f"--bank {self._file('bank.yaml')}"
        return f"exec {_cinderbank()} bank export {bank} {self._backup_id} - > /dev/null"

    def environment(self) -> Mapping[str, str]:
        return {**self._target.keys, "PYTHONPATH": str(ROOT / "operator"), **MALLOC_ENV, "OPENBLAS_NUM_THREADS": "1"}

    def clean(self) -> None:
        self._store.close()
        remove_all(self._target.bucket, self._target.prefix)

    def _file(self, name: str) -> str:
        return shlex.quote(str(self._target.folder / name))

    def _job(self) -> Job:
        size = self._source.size_bytes
        transfer = BackupTransfer(
            site=SITE,
            backup_id=self._backup_id,
            attempt=1,
            image=ImageFacts(id=self._image_id, name="bench", status="active", size_bytes=size),
            size_bytes=size,
            source=VolumeFacts(id=VOLUME, name="bench", status="available", size_gib=max(1, size >> 30)),
            backup_name="bench",
            description="",
            snapshot_at=datetime.now(UTC),
        )
        cloud = JobCloud(CLOUD, self._clouds_yaml.read_bytes())
        return Job(request=transfer, access=JobAccess(self._access, cloud))


def _cinderbank() -> str:
    return f"{shlex.quote(sys.executable)} -P -m cinderbank"


def _write(path: Path, text: str) -> None:
    path.touch(mode=0o600)
    path.write_text(text)
