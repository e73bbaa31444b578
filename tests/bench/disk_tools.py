"""cinderbank, restic and rclone as commands that back up a disk that is a file, for the parts that need no test
environment.

Each method does at once what is not to be measured, and returns the shell command that is. A restore ends with a flush.
"""

import base64
import json
import os
import subprocess
import sys
from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from shlex import quote

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.chunk import DEFAULT_CHUNK_BYTES
from cinderbank.bank.format.crypto import parse_kek
from cinderbank.cli.bank_config.file import open_backup
from cinderbank.facts import BackupId, Device, VolumeFacts
from cinderbank.jobs.job import Job, JobAccess, Request
from cinderbank.jobs.processes import TUNING_ENV
from cinderbank.ports.jobs import BackupTransfer, CheckRequest, RestoreTransfer
from cinderbank.stores.config import BankConfig
from cinderbank.stores.s3.signed_http import S3Credentials, S3Location
from cinderbank.stores.s3.store import S3Store
from cinderbank.system.process import SystemClock, UlidGenerator
from tests.bench import names, shell
from tests.bench.local_store import LocalStore
from tests.bench.own_transfer import SITE, VOLUME
from tests.environment import conda
from tests.environment.paths import CLONE, cache
from tests.environment.s3 import BUCKET

RESTIC = "restic==0.18.1"
RCLONE = "rclone==1.73.3"
CINDERBANK = f"exec {quote(sys.executable)} -P -m cinderbank"


def backup_of(disk: Path, backup_id: BackupId) -> BackupTransfer:
    device = _device(disk)
    volume = VolumeFacts(id=VOLUME, name="bench", status="available", size_gib=max(1, device.size_bytes >> 30))
    return BackupTransfer(
        site=SITE,
        backup_id=backup_id,
        attempt=1,
        image=device,
        size_bytes=device.size_bytes,
        source=volume,
        backup_name="bench",
        description="",
        snapshot_at=datetime.now(UTC),
    )


def restore_into(target: Path, size_bytes: int, backup_id: BackupId) -> RestoreTransfer:
    """Also makes the target, empty as a new volume is."""
    with open(target, "wb") as file:
        file.truncate(size_bytes)
    return RestoreTransfer(SITE, backup_id, 1, _device(target), size_bytes)


def _device(disk: Path) -> Device:
    return Device(VOLUME, "bench", disk.stat().st_size, path=str(disk))


class DiskTool:
    """One tool with one disk, below a new prefix of the store."""

    name: str
    environment: Mapping[str, str]

    def __init__(self, store: LocalStore, disk: Path) -> None:
        self.prefix = f"bench-{os.urandom(4).hex()}"
        self.folder = store.folder / self.prefix
        self.folder.mkdir()
        self._disk = disk

    def backup(self) -> str:
        raise NotImplementedError

    def backed_up(self) -> None:
        """What follows the command of a backup."""

    def restore(self) -> str:
        """Of the last backup."""
        raise NotImplementedError

    def restored(self) -> list[Path]:
        """The files that together are the restored disk."""
        return [self.folder / self._disk.name]

    def run(self, words: str) -> None:
        shell.run(words, self.environment, self.folder)


class Own(DiskTool):
    """Jobs as the operator starts them, with the defaults of a new bank. The operator's own share is the session and
    the commit record; for those it reaches the store at `beside`."""

    def __init__(self, store: LocalStore, disk: Path, beside: LocalStore, name: str = names.OWN) -> None:
        super().__init__(store, disk)
        self.name = name
        self.environment = {**store.keys, "PYTHONPATH": str(CLONE / "operator"), **TUNING_ENV}
        described: dict[str, object] = {"endpoint": store.endpoint, "bucket": BUCKET, "prefix": self.prefix}
        keks = []
        if name == names.OWN_ENCRYPTED:
            key = base64.b64encode(os.urandom(32))
            described["keyFiles"] = [self._write("bank.key", key.decode()).name]
            keks.append(parse_kek(key, "the bench's key"))
        self._bank_file = self._write("bank.yaml", json.dumps(described))
        keys = S3Credentials(*store.keys.values())
        there = S3Location(store.endpoint, BUCKET, self.prefix)
        near = S3Location(beside.endpoint, BUCKET, self.prefix, ca_file=beside.ca_file and str(beside.ca_file))
        authorities = store.ca_file and store.ca_file.read_bytes()
        patches = False if name == names.OWN_WITHOUT_PATCHES else None
        self.access = BankConfig(there, keys, SITE, authorities=authorities, keks=tuple(keks), patches=patches)
        self._bank = StoredBank(S3Store(near, keys), SITE, keks=keks, patches=patches)
        self._mint = UlidGenerator(SystemClock())

    def connect_to(self, store: LocalStore) -> None:
        """Let the next Jobs reach the same store at another address."""
        self.access = replace(self.access, location=S3Location(store.endpoint, BUCKET, self.prefix))

    def backup(self) -> str:
        self._backup_id = self._mint.mint_backup_id()
        self._bank.open_session(SITE, self._backup_id, VOLUME)
        return self._job(backup_of(self._disk, self._backup_id))

    def backed_up(self) -> None:
        self._bank.commit(SITE, self._backup_id, VOLUME)

    def restore(self) -> str:
        return self._job(restore_into(self.restored()[0], self._disk.stat().st_size, self._backup_id))

    def check(self) -> str:
        return self._job(CheckRequest("full"))

    def export(self) -> str:
        [target] = self.restored()
        target.unlink(missing_ok=True)
        return f"{CINDERBANK} bank export {self.last_backup} {quote(str(target))}"

    @property
    def last_backup(self) -> str:
        """The arguments that name it to a command."""
        return f"--bank {quote(str(self._bank_file))} {self._backup_id}"

    def patched_chunks(self) -> int:
        """Of the last backup."""
        return sum(bool(each.packs) for each in self.open_last().entries())

    def open_last(self) -> BackupReader:
        return open_backup(self._bank, self._backup_id, SITE)

    def _job(self, request: Request) -> str:
        # An earlier release refuses the fields that it does not know.
        content = Job(request=request, access=JobAccess(self.access)).model_dump(mode="json", exclude_defaults=True)
        content["request"]["kind"] = request.kind
        job = self._write("job.json", json.dumps(content))
        # Its last event says why it failed.
        events = quote(str(self.folder / "events"))
        return f"({CINDERBANK} job {quote(str(job))} > {events}) || {{ tail -n 1 {events} >&2; false; }}"

    def _write(self, name: str, text: str) -> Path:
        path = self.folder / name
        path.touch(mode=0o600)
        path.write_text(text)
        return path


class Restic(DiskTool):
    """With its defaults: content-defined chunks, zstd, always encrypted, five connections."""

    name = names.RESTIC

    def __init__(self, store: LocalStore, disk: Path) -> None:
        super().__init__(store, disk)
        self._program, self.version = _program(RESTIC)
        self.environment = {
            "RESTIC_REPOSITORY": f"s3:{store.endpoint}/{BUCKET}/{self.prefix}",
            "RESTIC_PASSWORD": "bench",
            **store.keys,
        }
        self.run(f"{self._program} init -q")

    def backup(self) -> str:
        return f"cd {quote(str(self._disk.parent))} && {self._program} backup -q --force {quote(self._disk.name)}"

    def restore(self) -> str:
        return f"{self._program} restore -q latest --target {quote(str(self.folder))} && sync {quote(str(*self.restored()))}"


class Rclone(DiskTool):
    """Copies the disk as files of the size of our chunks, many at once, and does nothing else: what the line can carry."""

    name = names.RCLONE_32

    def __init__(self, store: LocalStore, disk: Path, transfers: int = 32) -> None:
        super().__init__(store, disk)
        program, self.version = _program(RCLONE)
        self._copy = f"cd {quote(str(self.folder))} && {program} copy --transfers {transfers} --checkers 32"
        if store.ca_file:
            self._copy += f" --ca-cert {quote(str(store.ca_file))}"
        self._there = f"bench:{BUCKET}/{self.prefix}"
        remote = {"TYPE": "s3", "PROVIDER": "Minio", "ENV_AUTH": "true", "ENDPOINT": store.endpoint}
        settings = {f"RCLONE_CONFIG_BENCH_{name}": value for name, value in remote.items()}
        self.environment = {"RCLONE_CONFIG": "/dev/null", **settings, **store.keys}

    def connect_to(self, store: LocalStore) -> None:
        """Let the next commands reach the same store at another address."""
        self.environment = {**self.environment, "RCLONE_CONFIG_BENCH_ENDPOINT": store.endpoint}

    def backup(self) -> str:
        pieces = self.folder / "pieces"
        pieces.mkdir()
        self.run(f"split -d -a 6 -b {DEFAULT_CHUNK_BYTES} {quote(str(self._disk))} {quote(str(pieces))}/")
        return f"{self._copy} pieces {self._there}"

    def restore(self) -> str:
        return f"{self._copy} {self._there} back && sync back/*"

    def restored(self) -> list[Path]:
        return sorted((self.folder / "back").iterdir())


def _program(requirement: str) -> tuple[str, str]:
    """The command of a package of conda-forge, and its version."""
    name, version = requirement.split("==")
    return quote(str(conda.install(requirement, cache()) / name)), version


def require_same(tool: DiskTool, disk: Path) -> None:
    """Raises ValueError unless the tool has restored exactly the bytes of the disk. Removes what it has restored."""
    files = tool.restored()
    with subprocess.Popen(["cat", "/dev/null", *files], stdout=subprocess.PIPE) as restored:
        differs = subprocess.run(["cmp", "-s", "-", disk], stdin=restored.stdout, check=False).returncode
    if differs:
        raise ValueError(f"{tool.name} restored other bytes: no figure of it means anything")
    for file in files:
        file.unlink()
