"""Reads the bank configuration file, which names files with secrets but holds none, and opens banks and backups."""

import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from datetime import datetime
from pathlib import Path
from typing import Annotated

from pydantic import (
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    PrivateAttr,
    ValidationError,
    field_validator,
    model_validator,
)

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank, find_header, no_bank_error
from cinderbank.bank.data.read_back_calendar import DEFAULT_READ_BACK_DAYS, MAX_READ_BACK_DAYS
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.crypto import KeyEncryptionKey, parse_kek
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.state import StoredCommit, site_of, with_recovery_hint
from cinderbank.bank.object_lock.locks import MAX_LOCK_DAYS, LockSetting, require_locking
from cinderbank.bank.store.consistency import ListingConsistency
from cinderbank.bank.store.versions import HISTORY_ADVICE, LockMode
from cinderbank.cli.bank_config.fields import MAX_FILE_BYTES, format_url, parse_url_fields, read_file_fields
from cinderbank.cli.bank_config.location import BankPlace, ClusterBank, parse_path_or_url
from cinderbank.cli.bank_config.warnings import new_bank_warning
from cinderbank.cli.output.formats import camel_case, say
from cinderbank.cli.patience import current_patience
from cinderbank.client.times import parse_exact_time
from cinderbank.errors import DataCorrupt, InvalidSpec, SourceGone
from cinderbank.facts import BackupId
from cinderbank.stores import directories, opening
from cinderbank.stores.config import BankConfig, Directory
from cinderbank.stores.filesystem import FilesystemStore
from cinderbank.stores.opening import Store
from cinderbank.stores.patience import Patience
from cinderbank.stores.s3.credential_renewal import Renewal
from cinderbank.stores.s3.put_headers import PutOptions
from cinderbank.stores.s3.signed_http import S3Credentials, S3Location
from cinderbank.stores.s3.user_credentials import (
    CREDENTIALS_HINT,
    find_keys,
    find_web_identity,
    key_in_file,
    unusable_keys_hint,
    user_web_identity,
)
from cinderbank.stores.s3.web_identity import WebIdentity


class _LockFields(BaseModel, extra="forbid"):
    mode: Annotated[LockMode, BeforeValidator(lambda word: word.capitalize() if isinstance(word, str) else word)]
    days: Annotated[int, Field(ge=1, le=MAX_LOCK_DAYS)]


class _ServerSideEncryption(BaseModel, extra="forbid", alias_generator=camel_case):
    algorithm: str
    key_id: str = ""


class _WebIdentity(BaseModel, extra="forbid", alias_generator=camel_case):
    role_arn: str
    token_file: str
    sts_endpoint: str = ""


_SECTION_MODELS: dict[object, type[BaseModel]] = {
    ("lock",): _LockFields,
    ("serverSideEncryption",): _ServerSideEncryption,
    ("webIdentity",): _WebIdentity,
}


_S3_FIELDS = (
    "endpoint", "bucket", "prefix", "region", "addressing", "accessKeyIDFile", "secretAccessKeyFile", "sessionTokenFile",
    "webIdentity", "caFile", "insecureSkipVerify", "lock", "at", "serverSideEncryption", "storageClass",
    "listingConsistency",
)  # fmt: skip


class BankFile(BaseModel):
    """A bank configuration file: YAML with field names in camel case. Paths are relative to the file's directory."""

    model_config = ConfigDict(alias_generator=camel_case, extra="forbid", strict=True)

    endpoint: str
    bucket: str
    directory: str | None = None
    prefix: str = ""
    region: str = ""
    addressing: str = "auto"
    site: str = "shell"
    bank_id: str | None = None
    read_only: bool = False
    access_key_id_file: str | None = None
    secret_access_key_file: str | None = None
    session_token_file: str | None = None
    web_identity: _WebIdentity | None = None
    ca_file: str | None = None
    insecure_skip_verify: bool = False
    key_files: list[str] = []
    plain_backups: bool = False
    newest_data_key_id: str | None = None
    patches: bool | None = None
    families: bool | None = None
    read_back_days: int = Field(default=DEFAULT_READ_BACK_DAYS, ge=0, le=MAX_READ_BACK_DAYS)
    concurrent_requests: int | None = Field(default=None, ge=1, le=1000)
    lock: _LockFields | None = None
    at: datetime | None = None
    server_side_encryption: _ServerSideEncryption | None = None
    storage_class: str = ""
    listing_consistency: ListingConsistency | None = None
    _source: Path | None = PrivateAttr(default=None)
    _contents: Mapping[str, bytes] = PrivateAttr(default_factory=dict)
    _origin: str = PrivateAttr(default="bank configuration file")
    _reread: Callable[[], S3Credentials] | None = PrivateAttr(default=None)
    _patience: Patience = PrivateAttr(default_factory=current_patience)
    """Taken when the file is read, because another thread may open the store."""

    @model_validator(mode="before")
    @classmethod
    def _validate_store_kind(cls, fields: object) -> object:
        if not isinstance(fields, dict) or fields.get("directory") is None:
            return fields
        if name := next((name for name in _S3_FIELDS if name in fields), None):
            raise ValueError(f"{name}: needs an S3 bucket, and this bank is a directory; remove the field")
        return {**fields, "endpoint": "", "bucket": ""}

    @field_validator("directory")
    @classmethod
    def _validate_directory(cls, value: str | None) -> str | None:
        if value is not None and (not value.strip() or "\0" in value or "://" in value):
            raise ValueError("not a path, such as /mnt/backups")
        return value

    @field_validator("site")
    @classmethod
    def _validate_site(cls, value: str) -> str:
        if not layout.is_site(value):
            raise ValueError("not a DNS label, such as paris-1")
        return value

    @field_validator("newest_data_key_id")
    @classmethod
    def _validate_data_key_id(cls, value: str | None) -> str | None:
        if value is not None and not layout.is_data_key_id(value):
            raise ValueError("not the ID of a data key, as shown by `key list`")
        return value

    @field_validator("listing_consistency", mode="before")
    @classmethod
    def _parse_consistency(cls, value: object) -> ListingConsistency | None:
        try:
            return None if value is None else ListingConsistency(str(value).strip().capitalize())
        except ValueError:
            raise ValueError(
                "neither Eventual nor Strong; omit it to recognize OpenStack Swift automatically"
            ) from None

    @field_validator("at", mode="before")
    @classmethod
    def _parse_time(cls, value: object) -> object:
        try:
            return parse_exact_time(value) if isinstance(value, str) else value
        except InvalidSpec:
            raise ValueError("not a date with a time, such as 2026-03-01T04:00:00Z") from None

    @classmethod
    def read(cls, path: Path | str) -> BankFile:
        """Read a configuration file, URL or directory path. Raises InvalidSpec, which quotes no (secret) value."""
        place = parse_path_or_url(str(path)) if isinstance(path, str) or os.path.isdir(path) else path
        origin = (
            f"bank configuration file {place}"
            if isinstance(place, Path)
            else f"the {place.partition(':')[0].lower()}:// URL"
        )
        try:
            file = cls.model_validate(read_file_fields(place) if isinstance(place, Path) else parse_url_fields(place))
        except ValidationError as error:
            problem = error.errors(include_url=False, include_input=False)[0]
            part = _SECTION_MODELS.get(problem["loc"][:-1], cls)
            messages = {
                "missing": "missing",
                "model_type": "not a mapping; docs/bank-cli.md has an example",
                "extra_forbidden": f"unknown; the known fields are {', '.join(map(camel_case, part.model_fields))}",
            }
            message = messages.get(problem["type"], problem["msg"].removeprefix("Value error, "))
            if problem["loc"] == ("endpoint",) and message == "missing":
                message += "; a bank configuration file needs endpoint and bucket, or directory"
            where = [str(part)[:80] for part in problem["loc"]]
            raise InvalidSpec(": ".join((origin, *where, message))) from None
        if isinstance(place, Path):
            file._source = place
        elif file.directory == place:  # unlike a URL, a plain path does not say that it means a directory
            directories.refuse_missing_config(directories.absolute_path(file._resolve(place)))
        return file

    def holding(
        self, contents: Mapping[str, bytes], origin: str, reread: Callable[[], S3Credentials] | None = None
    ) -> BankFile:
        """Make this configuration read the files that it names from `contents` instead of the disk, and return it.
        `origin` names the source in messages, and `reread` fetches the current S3 credentials from that source."""
        self._contents, self._origin, self._reread = contents, origin, reread
        return self

    def _resolve(self, name: str) -> Path:
        return (self._source.parent if self._source else Path()) / os.path.expanduser(name)

    def url_of_folder(self, folder: str) -> str:
        """Return the URL of a bank with these settings, in a folder below this location."""

        def absolute(name: str) -> str:
            return str(self._resolve(name).absolute())

        fields = self.model_dump(mode="json", by_alias=True, exclude_unset=True, exclude_none=True)
        for name in fields:
            if name.endswith("File"):
                fields[name] = absolute(fields[name])
        fields["keyFiles"] = [absolute(name) for name in self.key_files]
        if self.web_identity:
            fields["webIdentity"]["tokenFile"] = absolute(self.web_identity.token_file)
        if self.directory is None:
            fields["prefix"] = f"{self.prefix.strip('/')}/{folder}".lstrip("/")
        else:
            del fields["endpoint"], fields["bucket"]
            fields["directory"] = os.path.join(absolute(self.directory), folder)
        return format_url(fields)

    def local_paths(self) -> list[Path]:
        """Return what the bank needs on this machine: this file, the files that it names, and any stored objects."""
        token_file = self.web_identity.token_file if self.web_identity else None
        credentials = (self.access_key_id_file, self.secret_access_key_file, self.session_token_file, token_file)
        names = (*self.key_files, *credentials, self.ca_file)
        paths = [self._resolve(name) for name in names if name and name not in self._contents]
        if self._source:
            paths.append(self._source)
        if self.directory is not None:
            paths += directories.reserved_paths(self._resolve(self.directory))
        return paths

    def _read_file(self, name: str, field: str) -> bytes:
        if name in self._contents:
            return self._contents[name]
        path = self._resolve(name)
        try:
            with path.open("rb") as file:
                return file.read(MAX_FILE_BYTES)
        except OSError as error:
            raise InvalidSpec(
                f"bank configuration file: {field}: {path} cannot be read: {error.strerror}",
                reason="CredentialsMissing",
            ) from None

    def _read_key(self, field: str) -> str | None:
        if (name := getattr(self, field)) is None:
            return None
        where = f"{self._origin}: {camel_case(field)}: {name}"
        if not (key := key_in_file(self._read_file(name, camel_case(field)), where)) and field != "session_token_file":
            raise InvalidSpec(f"{where} is empty; write the key into it", reason="CredentialsMissing")
        return key

    def _load_credentials(self) -> S3Credentials | WebIdentity:
        """Return the configured S3 credentials or web identity, or else the user's defaults. Raises InvalidSpec."""
        if (role := self.web_identity) is not None:
            if self.access_key_id_file or self.secret_access_key_file or self.session_token_file:
                raise InvalidSpec(
                    f"{self._origin}: it has webIdentity and files with S3 credentials; remove one of them"
                )
            return user_web_identity(
                role.role_arn, self._resolve(role.token_file), role.sts_endpoint, self.endpoint, self.region
            )
        access, secret, token = map(
            self._read_key, ("access_key_id_file", "secret_access_key_file", "session_token_file")
        )
        files = "accessKeyIDFile and secretAccessKeyFile of the bank configuration file"
        source = f"the Secret of {self._origin}" if self._contents else files
        if access is None and secret is None and (default := find_keys()):
            return replace(default, session_token=token or default.session_token)
        if access is None and secret is None and (identity := find_web_identity(self.endpoint, self.region)):
            return identity
        if access is None and secret is None and self._origin != "bank configuration file":
            raise InvalidSpec(
                f"{self._origin} has spec.s3.webIdentity, which only the operator can use."
                f" Use your own credentials: {CREDENTIALS_HINT}" + unusable_keys_hint(),
                reason="CredentialsMissing",
            )
        if access is None:  # a token belongs to its access key, and is never sent with another
            access, token = _getenv("AWS_ACCESS_KEY_ID"), token or _getenv("AWS_SESSION_TOKEN")
        secret = _getenv("AWS_SECRET_ACCESS_KEY") if secret is None else secret
        if (not access or not secret) and (self.access_key_id_file or self.secret_access_key_file):
            missing = (
                "secretAccessKeyFile nor AWS_SECRET_ACCESS_KEY" if access else "accessKeyIDFile nor AWS_ACCESS_KEY_ID"
            )
            raise InvalidSpec(
                f"{self._origin} names the file of one S3 key, but neither {missing} is set; set one of them",
                reason="CredentialsMissing",
            )
        if not access or not secret:
            raise InvalidSpec(
                f"no S3 credentials: {CREDENTIALS_HINT}, or name files in accessKeyIDFile and secretAccessKeyFile of the bank"
                " configuration file" + unusable_keys_hint(),
                reason="CredentialsMissing",
            )
        return S3Credentials(access, secret, token or None, source)

    def _location(self) -> S3Location | Directory:
        if self.directory is not None:
            return Directory(directories.absolute_path(self._resolve(self.directory)))
        sse = self.server_side_encryption
        return S3Location(
            self.endpoint.rstrip("/"),
            self.bucket,
            self.prefix.strip("/"),
            self.region,
            self.addressing.lower(),
            str(self._resolve(self.ca_file).absolute()) if self.ca_file else None,
            self.insecure_skip_verify,
            PutOptions(*((sse.algorithm, sse.key_id) if sse else ("", "")), self.storage_class),
            self.listing_consistency,
        )

    def _config(self, *, with_credentials: bool) -> BankConfig:
        """Return the `BankConfig` without encryption keys. Credentials are optional: loading them may run a program."""
        return BankConfig(
            self._location(),
            self._load_credentials() if with_credentials and self.directory is None else None,
            self.site,
            read_only=self.read_only,
            bank_id=self.bank_id,
            newest_data_key=self.newest_data_key_id,
            accepts_plain=self.plain_backups,
            patches=self.patches,
            families=self.families,
            read_back_days=self.read_back_days,
            concurrent_requests=self.concurrent_requests,
            lock=LockSetting(self.lock.mode, self.lock.days) if self.lock else None,
            at=self.at,
        )

    def store(self) -> Store:
        """Open the bank's store, which reloads rejected S3 credentials. Raises InvalidSpec (CredentialsMissing)."""
        if self._source:
            directories.remember_config(self._source)
        renewal = Renewal(self._reread or self._load_credentials)
        return opening.open_store(self._config(with_credentials=True), renewal, self._patience)

    def for_job(self, bank: StoredBank) -> BankConfig:
        """Return what a job needs to open `bank`, which is the bank of this file."""
        return replace(
            self._config(with_credentials=True),
            site=bank.site,
            read_only=bank.read_only,
            bank_id=bank.open().bank_id,
            keks=tuple(bank.keks),
            lock=bank.lock,
            at=bank.at,
        )

    def keks(self) -> tuple[KeyEncryptionKey, ...]:
        """Read the key encryption keys from `keyFiles`. Raises InvalidSpec (BankKeyInvalid)."""
        return tuple(
            parse_kek(self._read_file(name, "keyFiles"), f"{self._origin}: keyFiles: {name}") for name in self.key_files
        )

    def bank(self, store: Store, *, writes: bool, at: datetime | None = None) -> StoredBank:
        """Return the bank, not yet opened. `at` overrides the file's `at`. Raises InvalidSpec (BankKeyInvalid)."""
        config, read_only = self._config(with_credentials=False), self.read_only or not writes
        return opening.open_bank(replace(config, read_only=read_only, keks=self.keks(), at=at or self.at), store)


def _getenv(name: str) -> str:
    return os.environ.get(name, "").strip()


@contextmanager
def open_store(path: BankPlace, *, listings_are_current: bool = False) -> Iterator[tuple[BankFile, Store]]:
    """Yield the configuration at `path` and its store, which need not contain a bank. Raises InvalidSpec."""
    with ExitStack() as stack:
        if isinstance(path, ClusterBank):
            from cinderbank.cli.bank_config.from_cluster import load_bank_file  # Kubernetes is slow to import

            found = stack.enter_context(load_bank_file(path))
            file = BankFile.model_validate(found.fields).holding(found.contents, found.title, found.reread)
        else:
            file = BankFile.read(path)
        if listings_are_current:
            file.listing_consistency = ListingConsistency.STRONG
        yield file, stack.enter_context(closing(file.store()))


@contextmanager
def open_bank(
    path: BankPlace,
    *,
    writes: bool = False,
    creates: bool = False,
    at: datetime | None = None,
    listings_are_current: bool = False,
) -> Iterator[StoredBank]:
    """Open the bank at `path`, and close its connections on exit. A missing bank is created only with `creates`.
    Without `writes`, the bank is always read-only. Raises InvalidSpec and what `StoredBank.open` raises."""
    with open_store(path, listings_are_current=listings_are_current) as (file, store):
        yield open_bank_in(file, store, writes=writes, creates=creates, at=at)


def open_bank_in(
    file: BankFile, store: Store, *, writes: bool, creates: bool, at: datetime | None = None
) -> StoredBank:
    bank = file.bank(store, writes=writes, at=at)
    if isinstance(store, FilesystemStore):
        directories.prepare_directory(store, creates=creates and not bank.read_only and file.bank_id is None)
    header = find_header(bank.store)
    if isinstance(store, FilesystemStore) and header is not None and file.bank_id not in (None, header.bank_id):
        raise InvalidSpec(
            f"{store.path} holds bank {header.bank_id}, but bankID is {file.bank_id}; mount the disk of that bank, or"
            " correct the path or bankID",
            reason="BankIdMismatch",
        )
    is_new = header is None
    if is_new and (not creates or bank.at is not None):
        raise no_bank_error(bank.store)
    if is_new and bank.lock is not None and not bank.read_only:
        require_locking(store, bank.site, bank.lock, bank.now())
    bank.open()
    if isinstance(store, FilesystemStore):
        directories.remember_bank(store.path)
    if is_new:
        say(new_bank_warning(store.where(), file.site, is_encrypted=bool(file.key_files)))
    return bank


def volume_backups_by_id(place: BankPlace) -> Mapping[str, str]:
    """Map backup IDs to the VolumeBackups in the bank's namespace. Return {} unless `place` is a BackupBank."""
    if not isinstance(place, ClusterBank):
        return {}
    from cinderbank.cli.bank_config import from_cluster

    return from_cluster.volume_backups_by_id(place)


def open_backup(bank: StoredBank, backup_id: BackupId, site: str | None) -> BackupReader:
    """Open the backup with this ID. Raises SourceGone (BackupNotFound; BackupAmbiguous when no site is given and
    several sites have it), DataCorrupt, InvalidSpec (BankKeyMissing, BankKeyWrong, ...)."""
    backup_site = site or _find_site(bank, backup_id)
    with add_damage_advice(backup_site, backup_id):
        return bank.open_backup(backup_site, backup_id)


@contextmanager
def add_damage_advice(site: str, backup_id: BackupId) -> Iterator[None]:
    try:
        yield
    except DataCorrupt as error:
        message = with_recovery_hint(error, site, backup_id)
        raise DataCorrupt(message, reason=error.reason) from error


def find_commit_record(bank: StoredBank, backup_id: BackupId, site: str | None) -> StoredCommit:
    """Return the commit record of a backup. Raises SourceGone as `open_backup` does, and DataCorrupt."""
    backup_site = site or _find_site(bank, backup_id)
    committed = state.read_live_commit(bank.store, backup_site, backup_id)
    if committed is None:
        raise _not_found_error(bank, backup_id, f" of site {backup_site}")
    return committed


def _find_site(bank: StoredBank, backup_id: BackupId) -> str:
    site = site_of(bank.store, backup_id, way_out="Select one with --site")
    if site is None:
        raise _not_found_error(bank, backup_id)
    return site


def _not_found_error(bank: StoredBank, backup_id: BackupId, of_site: str = "") -> SourceGone:
    return SourceGone(
        f"the bank at {bank.store.where()} holds no backup {backup_id}{of_site}; `cinderbank bank list` lists them, and"
        f" `cinderbank bank repair` finds those that have lost their commit record. {HISTORY_ADVICE}",
        reason="BackupNotFound",
    )
