"""Opens and validates the bank of a BackupBank with its Secrets, and caches its client."""

from collections.abc import Callable, Hashable
from dataclasses import dataclass, replace
from pathlib import Path

from cinderbank.api.backup_bank import (
    ACCESS_KEY_ID,
    SECRET_ACCESS_KEY,
    SESSION_TOKEN,
    BackupBankSpec,
    PlainBackups,
    is_read_only,
)
from cinderbank.api.bank_conditions import BankValidation
from cinderbank.api.bank_status import EncryptionStatus
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog.listing import BackupSizeCache, BankCounts, count_backups
from cinderbank.bank.format.crypto import KeyEncryptionKey, parse_kek
from cinderbank.bank.metadata.keyring import check_keys
from cinderbank.bank.object_lock.locks import LockSetting
from cinderbank.bank.verify.store_check import (
    BankHealth,
    OtherWriters,
    explain_denied_writes,
    register_writer,
    validate,
    validate_reads,
)
from cinderbank.bank.visible_bank import restrict, visibility_of
from cinderbank.controllers.context.bandwidth import bandwidth_share
from cinderbank.controllers.context.iam_roles import AllowedRoles
from cinderbank.controllers.context.secrets import ensure_ca_file, require_secret
from cinderbank.errors import InvalidSpec, StoreFull
from cinderbank.facts import StoreCapabilities
from cinderbank.kube.client import KubeSecrets
from cinderbank.ports.visibility import Visibility
from cinderbank.stores.config import BankConfig
from cinderbank.stores.opening import open_bank
from cinderbank.stores.s3.put_headers import PutOptions
from cinderbank.stores.s3.signed_http import S3Credentials, S3Location
from cinderbank.stores.s3.store import S3Store
from cinderbank.stores.s3.web_identity import WebIdentity
from cinderbank.system.cache import Cache
from cinderbank.text.text_files import decode_text

MAX_KEYS = 16
"""Maximum number of entries in the Secret that spec.encryption.keySecretRef names."""

LISTING_SECONDS = 300.0
COMMIT_READ_SECONDS = 20.0
"""The time limit for reading commit records in one count of the backups; the next count continues there."""
MAX_BANKS_WITH_SIZES = 2000
MAX_CACHED_SIZES = 300_000
"""The maximum number of backup sizes that are kept in memory, for all banks together: about 100 MiB."""


@dataclass(frozen=True, slots=True)
class BankAccess:
    """Location, credentials and keys of a bank. `version` changes when any of its Secrets changes."""

    location: S3Location
    credentials: S3Credentials | WebIdentity
    keks: tuple[KeyEncryptionKey, ...]
    """The keys in the Secret, without those that were removed from the bank."""
    version: str
    newest_data_key: str | None = None
    removed_key_ids: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class OpenBank:
    bank: StoredBank
    store: S3Store
    spec: BackupBankSpec
    access: BankAccess
    bank_id: str | None
    """The bankID in the status. Every later connection must find the same id."""

    def for_job(self, slots: int) -> BankConfig:
        """Return the configuration with which a job opens this bank. The operator runs `slots` transfers at once."""
        ca_file = self.access.location.ca_file
        return replace(
            _bank_config(self.spec, self.access, self.bank_id),
            read_only=self.bank.read_only,
            authorities=Path(ca_file).read_bytes() if ca_file else None,
            bandwidth_bytes_per_second=bandwidth_share(self.spec.limits, slots),
        )


class BankClients:
    """Caches one client per BackupBank. A changed spec or Secret gets a new client."""

    def __init__(
        self,
        secrets: KubeSecrets,
        size: int,
        authorities: Path,
        open_store: Callable[..., S3Store] | None = None,
        roles: AllowedRoles | None = None,
    ) -> None:
        self._roles = roles or AllowedRoles()
        self._open_store = open_store or S3Store
        self._secrets = secrets
        self._ca_directory = authorities
        # Sizes from the commit records that were read, so that a validation reads only new ones. BackupBanks with the
        # same cache key have the same bank; if they are validated at the same time, some records are read twice.
        self._sizes: Cache[Hashable, BackupSizeCache] = Cache(max(size, MAX_BANKS_WITH_SIZES))
        self._cache: Cache[Hashable, OpenBank] = Cache(size, lambda bank: bank.store.close())

    def open(
        self,
        namespace: str,
        spec: BackupBankSpec,
        bank_id: str | None,
        known: EncryptionStatus | None = None,
        visibility: Visibility | None = None,
    ) -> OpenBank:
        """Return the cached client of a bank. `bank_id` and `known` come from the BackupBank's status: a bucket with
        another id is refused at first use, and `known` overrides what the bucket records about encryption keys. Raises
        InvalidSpec (SecretNotFound, SecretKeyMissing, BankKeyRetired, ...), Unavailable, Forbidden."""
        access = self._read_access(namespace, spec, known)
        key = (namespace, spec.model_dump_json(), access.version, bank_id, visibility)
        return self._cache.get(key, lambda: self._open(spec, access, bank_id, visibility))

    def validate(
        self,
        namespace: str,
        spec: BackupBankSpec,
        bank_id: str | None,
        writer: str,
        known: EncryptionStatus | None = None,
        proven: StoreCapabilities | None = None,
    ) -> BankValidation:
        """Read the state of the bank with a new client, so that no cache hides a change.

        `writer` is the id of our writer marker. `proven` holds the store's tested capabilities: with it only the marker
        is written, and without it the store is tested by writing. For `known`, see `open`. Raises what `open` and
        `store_check.validate` raise. A full store is no error if the bank already exists.
        """
        access = self._read_access(namespace, spec, known)
        opened = self._open(spec, access, bank_id)
        try:
            health, others, full_message = self._check_health(opened, writer, proven)
            bank_id = opened.bank.open().bank_id
            keys = check_keys(opened.bank.store, opened.bank.keys, access.newest_data_key)
            counts = self.count_backups(namespace, spec, opened.bank)
        finally:
            opened.store.close()
        return BankValidation(
            bank_id=bank_id,
            counts=counts.all_sites,
            site_counts=counts.our_site,
            capabilities=health.capabilities,
            problems=(*health.problems, *keys.problems),
            keys=replace(keys, removed_kek_ids=tuple(sorted({*access.removed_key_ids, *keys.removed_kek_ids}))),
            others=others,
            full=full_message,
            expects_stale_listings=health.expects_stale_listings,
            has_patches=opened.bank.has_patches,
        )

    def count_backups(self, namespace: str, spec: BackupBankSpec, bank: StoredBank) -> BankCounts:
        """Count the backups of a bank whose Secrets are in `namespace`. Lists the commit records, and reads only new
        ones. Raises what the store raises."""
        key = (namespace, spec.s3.model_dump_json(), bank.open().bank_id, visibility_of(bank))
        sizes = self._sizes.get(key, BackupSizeCache)
        counts = count_backups(bank.store, spec.site, sizes, bank.keys, bank.within(COMMIT_READ_SECONDS), bank.now())
        self._sizes.shrink(lambda each: len(each.known), MAX_CACHED_SIZES)
        return counts

    def _check_health(
        self, opened: OpenBank, writer: str, tested: StoreCapabilities | None
    ) -> tuple[BankHealth, OtherWriters, str | None]:
        """Write our writer marker. Return the bank's health, its other writers, and the message of a full store."""
        bank, spec = opened.bank, opened.spec
        try:
            if tested is None:
                health = validate(bank, spec.chunk_size_mib << 20)
            else:
                health = validate_reads(bank, tested)
            if bank.read_only:
                return health, OtherWriters(), None
            with explain_denied_writes(bank):
                is_versioned = tested is not None and (bank.lock is not None or opened.store.has_named_version)
                return (
                    health,
                    register_writer(opened.store, spec.site, writer, bank.now() if is_versioned else None),
                    None,
                )
        except StoreFull as error:
            return validate_reads(bank, tested), OtherWriters(), error.message

    def resize(self, size: int) -> None:
        self._cache.resize(size)

    def close(self) -> None:
        self._cache.clear()

    def _open(
        self, spec: BackupBankSpec, access: BankAccess, bank_id: str | None, visibility: Visibility | None = None
    ) -> OpenBank:
        store = self._open_store(access.location, access.credentials, listing_seconds=LISTING_SECONDS)
        bank = open_bank(_bank_config(spec, access, bank_id), store)
        return OpenBank(restrict(bank, visibility), store, spec, access, bank_id)

    def _read_credentials(self, namespace: str, spec: BackupBankSpec) -> tuple[S3Credentials | WebIdentity, str]:
        if spec.s3.web_identity is not None:
            return self._roles.identity(namespace, spec.s3.web_identity), ""
        assert spec.s3.credentials_secret_ref is not None
        name = spec.s3.credentials_secret_ref.name
        secret = require_secret(self._secrets, namespace, name)
        # a Secret that was edited by hand often ends with a line feed
        access_key, secret_key, token = (
            decode_text(secret.data.get(key, b""), f"{secret}, {key}").strip()
            for key in (ACCESS_KEY_ID, SECRET_ACCESS_KEY, SESSION_TOKEN)
        )
        for key, value in ((ACCESS_KEY_ID, access_key), (SECRET_ACCESS_KEY, secret_key)):
            if not value:
                found = "an empty key" if key in secret.data else "no key"
                raise InvalidSpec(
                    f"Secret {namespace}/{name} has {found} {key}; it needs {ACCESS_KEY_ID} and {SECRET_ACCESS_KEY}",
                    reason="SecretKeyMissing",
                )
        source = f"{secret}, {ACCESS_KEY_ID} and {SECRET_ACCESS_KEY}"
        if token:
            source += f" with {SESSION_TOKEN}, which expire unless something renews the Secret"
        return S3Credentials(access_key, secret_key, token or None, source), f"{secret.uid} {secret.resource_version}"

    def _read_access(self, namespace: str, spec: BackupBankSpec, encryption: EncryptionStatus | None) -> BankAccess:
        credentials, credentials_version = self._read_credentials(namespace, spec)
        ca_file, ca_version = self._write_ca_file(namespace, spec)
        location = s3_location_of(spec, ca_file)
        keks, keys_version = self._read_keys(namespace, spec)
        encryption = encryption if spec.at is None else None  # the status may be newer than `spec.at`
        newest = None if encryption is None else encryption.newest_data_key_id
        removed = () if encryption is None else tuple(encryption.removed_key_ids)
        active_keks = tuple(kek for kek in keks if kek.id not in removed)
        if spec.encryption is not None and not active_keks:
            # It must not be opened as a bank without keys: that would accept plain backups.
            raise InvalidSpec(
                f"all keys in Secret {namespace}/{spec.encryption.key_secret_ref.name} were removed from the bank"
                f" ({', '.join(removed[:8])}), and a removed key is never accepted again; add one that opens the bank:"
                " `cinderbank bank key list` lists them",
                reason="BankKeyRetired",
            )
        version = f"{credentials_version} {ca_version} {keys_version} {newest} {removed}"
        return BankAccess(location, credentials, active_keks, version, newest, removed)

    def _read_keys(self, namespace: str, spec: BackupBankSpec) -> tuple[tuple[KeyEncryptionKey, ...], str]:
        if spec.encryption is None:
            return (), ""
        name = spec.encryption.key_secret_ref.name
        secret = require_secret(self._secrets, namespace, name)
        if not 1 <= len(secret.data) <= MAX_KEYS:
            raise InvalidSpec(
                f"Secret {namespace}/{name} (spec.encryption.keySecretRef) has {len(secret.data)}"
                f" entries; it needs 1 to {MAX_KEYS}, each a key from `cinderbank bank key generate`",
                reason="SecretKeyMissing",
            )
        keks = tuple(
            parse_kek(content, f"entry {entry} of Secret {namespace}/{name}")
            for entry, content in sorted(secret.data.items())
        )
        return keks, f"{secret.uid} {secret.resource_version}"

    def _write_ca_file(self, namespace: str, spec: BackupBankSpec) -> tuple[str | None, str]:
        reference = spec.s3.ca_secret_ref
        if reference is None:
            return None, ""
        secret = require_secret(self._secrets, namespace, reference.name)
        content = secret.data.get(reference.key)
        if not content:
            raise InvalidSpec(
                f"Secret {namespace}/{reference.name} has no key {reference.key} (spec.s3.caSecretRef)",
                reason="SecretKeyMissing",
            )
        path = ensure_ca_file(self._ca_directory, content, f"{secret}, {reference.key}")
        return str(path), f"{secret.uid} {secret.resource_version}"


def s3_location_of(spec: BackupBankSpec, ca_file: str | None) -> S3Location:
    sse = spec.s3.server_side_encryption
    return S3Location(
        endpoint_url=spec.s3.endpoint,
        bucket=spec.s3.bucket,
        prefix=spec.s3.prefix or "",
        region=spec.s3.region or "",
        addressing=spec.s3.addressing.value.lower(),
        ca_file=ca_file,
        insecure_skip_tls_verify=spec.s3.insecure_skip_verify,
        writing=PutOptions(*((sse.algorithm, sse.key_id or "") if sse else ("", "")), spec.s3.storage_class or ""),
        listing_consistency=spec.s3.listing_consistency,
    )


def _bank_config(spec: BackupBankSpec, access: BankAccess, bank_id: str | None) -> BankConfig:
    return BankConfig(
        access.location,
        access.credentials,
        spec.site,
        read_only=is_read_only(spec),
        bank_id=bank_id,
        chunk_bytes=spec.chunk_size_mib << 20,
        keks=access.keks,
        newest_data_key=access.newest_data_key,
        accepts_plain=spec.encryption is not None and spec.encryption.plain_backups is PlainBackups.READABLE,
        concurrent_transfers=spec.limits.concurrent_transfers,
        patches=spec.patches,
        families=spec.families,
        concurrent_requests=spec.limits.concurrent_requests,
        lock=LockSetting(spec.lock.mode, spec.lock.days) if spec.lock else None,
        at=spec.at,
        read_back_days=spec.read_back_days,
    )
