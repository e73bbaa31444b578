"""Reads the bank file, which tells the commands where a bank is and how to access it.

It contains names of files, and never a secret. This module also finds the backup whose id is given on the command line.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import yaml
from pydantic import BaseModel, ConfigDict, Field, PrivateAttr, ValidationError, field_validator

from cinderbank.bank import layout, state
from cinderbank.bank.bank import StoredBank, find_header
from cinderbank.bank.crypto import parse_kek
from cinderbank.bank.flight import Line
from cinderbank.bank.reader import BackupReader
from cinderbank.bank.state import Sealed, site_of, with_ways_out
from cinderbank.cli.answers import camel
from cinderbank.errors import DataCorrupt, InvalidSpec, SourceGone
from cinderbank.facts import BackupId
from cinderbank.jobs.job import JobBank
from cinderbank.s3.http import S3Credentials, S3Location
from cinderbank.s3.store import S3Store

MAX_FILE_BYTES = 64 * 1024


class BankFile(BaseModel):
    """The fields of a bank file, which is YAML with names in camel case. Paths are relative to the file's folder."""

    model_config = ConfigDict(alias_generator=camel, extra="forbid", strict=True)

    endpoint: str
    bucket: str
    prefix: str = ""
    region: str = ""
    addressing: str = "auto"
    site: str = "shell"
    bank_id: str | None = None
    read_only: bool = False
    access_key_id_file: str | None = None
    secret_access_key_file: str | None = None
    session_token_file: str | None = None
    ca_file: str | None = None
    insecure_skip_verify: bool = False
    key_files: list[str] = []
    plain_backups: bool = False
    newest_data_key_id: str | None = None
    patches: bool | None = None
    concurrent_requests: int | None = Field(default=None, ge=1, le=1000)
    _folder: Path = PrivateAttr(default=Path())

    @field_validator("site")
    @classmethod
    def _is_site(cls, value: str) -> str:
        if not layout.is_site(value):
            raise ValueError("not a DNS label, such as paris-1")
        return value

    @field_validator("newest_data_key_id")
    @classmethod
    def _is_data_key(cls, value: str | None) -> str | None:
        if value is not None and not layout.is_data_key_id(value):
            raise ValueError("not the id of a data key, as shown by `key ls`")
        return value

    @classmethod
    def read(cls, path: Path) -> BankFile:
        """Read a bank file. Raises InvalidSpec, which names the file and the field, but no value: it may be a
        secret."""
        try:
            with path.open("rb") as file:
                found = cls.model_validate(yaml.safe_load(file.read(MAX_FILE_BYTES)))
        except OSError as error:
            raise InvalidSpec(f"bank file {path}: {error.strerror}") from error
        except ValidationError as error:
            problem = error.errors(include_url=False, include_input=False)[0]
            known = {
                "missing": "missing",
                "model_type": "not a mapping; docs/bank-cli.md has an example",
                "extra_forbidden": f"unknown; the known fields are {', '.join(map(camel, cls.model_fields))}",
            }
            why = known.get(problem["type"], problem["msg"].removeprefix("Value error, "))
            where = [str(part)[:80] for part in problem["loc"]]
            raise InvalidSpec(": ".join((f"bank file {path}", *where, why))) from None
        except (yaml.YAMLError, RecursionError, ValueError) as error:
            raise InvalidSpec(f"bank file {path} is not YAML: {str(error)[:300]}") from error
        found._folder = path.parent
        return found

    def _path(self, name: str) -> Path:
        return self._folder / Path(name).expanduser()

    def _bytes(self, name: str, field: str) -> bytes:
        path = self._path(name)
        try:
            with path.open("rb") as file:
                return file.read(MAX_FILE_BYTES)
        except OSError as error:
            raise InvalidSpec(
                f"bank file: {field}: {path} cannot be read: {error.strerror}", reason="CredentialsMissing"
            ) from None

    def _credential(self, field: str, variable: str) -> str | None:
        """Read a credential from the file that `field` names, or from the environment when the field is not set."""
        name = getattr(self, field)
        if name is None:
            return os.environ.get(variable)
        # files that were edited by hand often end with a line feed
        return self._bytes(name, camel(field)).decode("utf-8", "replace").strip()

    def store(self) -> S3Store:
        """Return the store of the bank. Raises InvalidSpec (CredentialsMissing)."""
        return S3Store(*self._access(), line=Line(self.concurrent_requests))

    def for_job(self, bank: StoredBank) -> JobBank:
        """Return what a job needs to open `bank`, which is the bank of this file."""
        return JobBank(
            *self._access(),
            site=bank.site,
            read_only=bank.read_only,
            bank_id=bank.open().bank_id,
            keks=tuple(bank.keks),
            newest_data_key=self.newest_data_key_id,
            accepts_plain=self.plain_backups,
            patches=self.patches,
            concurrent_requests=self.concurrent_requests,
        )

    def _access(self) -> tuple[S3Location, S3Credentials]:
        access = self._credential("access_key_id_file", "AWS_ACCESS_KEY_ID")
        secret = self._credential("secret_access_key_file", "AWS_SECRET_ACCESS_KEY")
        token = self._credential("session_token_file", "AWS_SESSION_TOKEN")
        if not access or not secret:
            raise InvalidSpec(
                "no S3 credentials: set accessKeyIDFile and secretAccessKeyFile in the bank file, or"
                " AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment",
                reason="CredentialsMissing",
            )
        location = S3Location(
            self.endpoint.rstrip("/"),
            self.bucket,
            self.prefix.strip("/"),
            self.region,
            self.addressing.lower(),
            str(self._path(self.ca_file).absolute()) if self.ca_file else None,
            self.insecure_skip_verify,
        )
        files = "accessKeyIDFile and secretAccessKeyFile of the bank file"
        source = files if self.access_key_id_file else "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
        return location, S3Credentials(access, secret, token or None, source)

    def bank(self, store: S3Store, *, writes: bool) -> StoredBank:
        """Return the bank, not yet opened. Raises InvalidSpec (BankKeyInvalid)."""
        return StoredBank(
            store,
            self.site,
            read_only=self.read_only or not writes,
            expected_bank_id=self.bank_id,
            keks=tuple(
                parse_kek(self._bytes(name, "keyFiles"), f"bank file: keyFiles: {name}") for name in self.key_files
            ),
            accepts_plain=self.plain_backups,
            newest_data_key=self.newest_data_key_id,
            patches=self.patches,
        )


@contextmanager
def open_store(path: Path) -> Iterator[tuple[BankFile, S3Store]]:
    """Open the store of a bank file, whether or not it contains a bank. Raises InvalidSpec."""
    file = BankFile.read(path)
    store = file.store()
    try:
        yield file, store
    finally:
        store.close()


@contextmanager
def open_bank(path: Path, *, writes: bool = False, creates: bool = False) -> Iterator[StoredBank]:
    """Open the bank of a bank file; its connections are closed at the end.

    Creates a bank only with `creates`; without `writes` it is read-only whatever the file says. Raises InvalidSpec and
    what `StoredBank.open` raises.
    """
    with open_store(path) as (file, store):
        if not creates and find_header(store) is None:
            raise InvalidSpec(
                f"{store.where()} holds no bank; correct endpoint, bucket and prefix in {path}", reason="BankNotFound"
            )
        bank = file.bank(store, writes=writes)
        bank.open()
        yield bank


def open_backup(bank: StoredBank, backup_id: BackupId, site: str | None) -> BackupReader:
    """Open the backup with this id. Raises SourceGone (BackupNotFound; BackupAmbiguous when no site is given and
    several sites have it), DataCorrupt, InvalidSpec (BankKeyMissing, BankKeyWrong, ...)."""
    found = site or _only_site(bank, backup_id)
    with way_out_of_damage(found, backup_id):
        return BackupReader.open(bank.store, found, backup_id, bank.keys)


@contextmanager
def way_out_of_damage(site: str, backup_id: BackupId) -> Iterator[None]:
    """Add the commands that help to the message of a DataCorrupt."""
    try:
        yield
    except DataCorrupt as error:
        message = with_ways_out(error, site, backup_id)
        raise DataCorrupt(message, reason=error.reason) from error


def find_seal(bank: StoredBank, backup_id: BackupId, site: str | None) -> Sealed:
    """Return the seal of the backup with this id. Raises SourceGone as `open_backup`, DataCorrupt."""
    found = site or _only_site(bank, backup_id)
    sealed = state.committed(bank.store, found, backup_id)
    if sealed is None:
        raise _not_found(bank, backup_id, f" of site {found}")
    return sealed


def _only_site(bank: StoredBank, backup_id: BackupId) -> str:
    site = site_of(bank.store, backup_id, way_out="Select one with --site")
    if site is None:
        raise _not_found(bank, backup_id)
    return site


def _not_found(bank: StoredBank, backup_id: BackupId, of_site: str = "") -> SourceGone:
    return SourceGone(
        f"the bank at {bank.store.where()} holds no backup {backup_id}{of_site}; `cinderbank bank ls` lists them, and"
        " `cinderbank bank repair` those that have lost their seal",
        reason="BackupNotFound",
    )
