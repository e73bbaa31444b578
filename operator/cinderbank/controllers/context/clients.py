"""Opens the clouds and banks that an object names, and holds the clients that reconcilers share."""

from __future__ import annotations

import hashlib
import logging
import os
import threading
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from pathlib import Path

from cinderbank import facts
from cinderbank.address_filter import denied
from cinderbank.api.backup_bank import (
    ACCESS_KEY_ID,
    SECRET_ACCESS_KEY,
    SESSION_TOKEN,
    BackupBankSpec,
    Limits,
    PlainBackups,
    is_read_only,
)
from cinderbank.api.bank_conditions import BankFound, refusal
from cinderbank.api.bank_status import BackupBankStatus, EncryptionStatus
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog.listing import SealSizes, count
from cinderbank.bank.format.crypto import KeyEncryptionKey, parse_kek
from cinderbank.bank.metadata.keyring import opening
from cinderbank.bank.object_lock.locks import Lock
from cinderbank.bank.store.concurrency import MOST_CHUNKS
from cinderbank.bank.store.versions import keeps_versions
from cinderbank.bank.verify.store_check import BankHealth, OtherWriters, naming_missing_rights, read, sign, validate
from cinderbank.cache import Cache
from cinderbank.controllers.context.iam_roles import AllowedRoles
from cinderbank.controllers.context.orphans import OrphanCleaner
from cinderbank.controllers.context.owner_cache import OwnerCache
from cinderbank.controllers.context.restore_index import RestoreIndex
from cinderbank.controllers.context.set_index import SetIndex
from cinderbank.errors import Forbidden, InvalidSpec, StoreFull, naming
from cinderbank.facts import MIB, StoreCapabilities
from cinderbank.jobs.credential_renewal import PATIENCE_SECONDS
from cinderbank.jobs.job import JobAccess, JobCloud
from cinderbank.kube.client import KubeApi, KubeSecrets, Secret
from cinderbank.kube.inventory import Inventory
from cinderbank.kube.jobs import Runner
from cinderbank.kube.objects import BACKUP_BANK, Raw
from cinderbank.kube.paths import namespace_path, object_path
from cinderbank.kube.status_writer import KubeEvents, StatusWriter
from cinderbank.kube.work_queue import RunQueue
from cinderbank.lineage import BackupOrigin
from cinderbank.metrics import Metrics
from cinderbank.model import Condition, condition_of, merge_conditions
from cinderbank.openstack.cinder import OpenStackCinder
from cinderbank.openstack.compat import OpenStackGroups
from cinderbank.openstack.glance import OpenStackGlance
from cinderbank.openstack.key_manager import OpenStackKeyManager
from cinderbank.openstack.nova import OpenStackNova
from cinderbank.openstack.rate_limit import ProjectLists, RateLimiter
from cinderbank.openstack.session import TOKEN_TYPES, Connection, LogIns, connect, parse_cloud, whereabouts
from cinderbank.ports.clock import Clock, Identities
from cinderbank.process import write_secret_files
from cinderbank.runs.state import Timeouts
from cinderbank.stores.config import BankConfig
from cinderbank.stores.opening import open_bank
from cinderbank.stores.s3.put_headers import PutOptions
from cinderbank.stores.s3.signed_http import S3Credentials, S3Location
from cinderbank.stores.s3.store import S3Store
from cinderbank.stores.s3.web_identity import WebIdentity
from cinderbank.transfer.pipeline import limits_for

log = logging.getLogger(__name__)

CLOUDS_YAML = "clouds.yaml"
CACERT = "cacert"

AUTHORITY_BYTES = 512 << 10
"""Maximum size of one CA file: twice the complete CA bundle of a system."""

AUTHORITIES_BYTES = 16 << 20
"""Maximum size of all CA files together."""

MAX_KEYS = 16
"""Maximum number of entries in the Secret that spec.encryption.keySecretRef names."""

LISTING_SECONDS = 300.0
SEALS_SECONDS = 20.0
"""The time limit for reading seals in one check of a bank; the next check continues there."""
MOST_SEALS = 300_000
"""The maximum number of seals whose sizes are kept in memory, of all banks together: some 100 MiB."""

MOST_MAKERS = 100_000
"""The maximum number of backups whose makers are kept in memory: some 30 MiB."""

SHARE_OF_PATIENCE = 0.5
"""A transfer must be able to store all its chunks in this share of timeouts.noProgress; the rest is a margin for a slow
network. A transfer that stores nothing for timeouts.noProgress is ended, and its retry would be no faster."""

CLUSTER = "kube-system"
"""The uid of this namespace is the usual id of a cluster: it exists as long as the cluster does."""


# Clouds.


@dataclass(frozen=True, slots=True)
class Cloud:
    """Clients for one project of one OpenStack cloud, and the Secret with its credentials."""

    connection: Connection
    cinder: OpenStackCinder
    glance: OpenStackGlance
    key_manager: OpenStackKeyManager
    name: str
    secret: Secret
    auth_url: str
    project: str
    """Id of the project, region, and URL of Keystone."""
    has_endpoint_overrides: bool
    """True if clouds.yaml overrides the endpoint of a service, so that the catalogue of Keystone is not used."""
    origin: str
    """Everything that decides which project of which cloud answers, and how its certificate is checked. Only Secrets that
    agree in all of it share lists, so that none can read or forge those of another project."""
    whereabouts: str = ""
    """Cloud, project and region, for people."""

    @property
    def nova(self) -> OpenStackNova:
        return OpenStackNova(self.connection)

    @property
    def groups(self) -> OpenStackGroups:
        return OpenStackGroups(self.connection)

    def for_job(self) -> JobCloud:
        data = self.secret.data
        return JobCloud(self.name, data[CLOUDS_YAML], data.get(CACERT), str(self.secret))


class Clouds:
    """Caches one set of clients per cloud. A changed Secret gets new clients."""

    def __init__(self, secrets: KubeSecrets, size: int, authorities: Path, budget: RateLimiter) -> None:
        self._secrets = secrets
        self._authorities = authorities
        self._budget = budget
        self._lists: Cache[str, ProjectLists] = Cache(size)
        self._cache: Cache[tuple[str, str, str, str], Cloud] = Cache(size, lambda cloud: cloud.connection.close())
        self._log_ins = LogIns(size)

    def open(self, namespace: str, secret_name: str, cloud_name: str) -> Cloud:
        """Raises InvalidSpec (SecretNotFound, SecretKeyMissing, ...), AuthRefused, Unavailable, Forbidden."""
        secret = need_secret(self._secrets, namespace, secret_name)
        if CLOUDS_YAML not in secret.data:
            raise InvalidSpec(
                f"Secret {namespace}/{secret_name} has no key {CLOUDS_YAML}; put the file there under that key."
                f" Its keys are: {', '.join(sorted(secret.data)[:20]) or 'none'}",
                reason="SecretKeyMissing",
            )
        key = (namespace, secret.uid, secret.resource_version, cloud_name)
        cacert: Path | None = None
        if CACERT in secret.data:
            with naming(f"{secret}, {CACERT}"):
                cacert = authority_file(self._authorities, secret.data[CACERT])
        with naming(str(secret)):
            return self._cache.get(key, lambda: self._connect(secret, cloud_name, cacert))

    def projects(self) -> dict[str, tuple[OpenStackCinder, OpenStackGlance]]:
        """Returns the clients of each project that is open."""
        return {cloud.project: (cloud.cinder, cloud.glance) for cloud in self._cache.values()}

    def close(self) -> None:
        self._cache.clear()

    def _connect(self, secret: Secret, cloud_name: str, cacert: Path | None) -> Cloud:
        entry = parse_cloud(secret.data[CLOUDS_YAML], cloud_name)
        if entry.auth_type in TOKEN_TYPES:
            log.warning("%s: auth_type token is deprecated, as a token expires; use an application credential", secret)
        connection = connect(
            entry,
            cacert=cacert,
            watch=lambda plugin: self._log_ins.watch(plugin, entry, str(secret), secret.uid, secret.resource_version),
            paced=partial(self._budget.send, secret.namespace),
        )
        project_id = connection.session.get_project_id()
        where = entry.model_dump(exclude={"name", "auth", "auth_type"})
        origin = repr((project_id, connection.session.verify, where))
        lists = self._lists.get(origin, lambda: ProjectLists(self._budget.count))
        cinder, glance = OpenStackCinder(connection, lists), OpenStackGlance(connection, lists=lists)
        return Cloud(
            connection, cinder, glance, OpenStackKeyManager(connection),
            cloud_name, secret, entry.auth_url,
            f"{project_id} {entry.region_name or ''} {entry.auth_url}"[:1024],
            has_endpoint_overrides=bool(entry.endpoint_overrides), origin=origin, whereabouts=whereabouts(connection),
        )  # fmt: skip


def claims_refusal(cloud: Cloud, trusted_auth_urls: Collection[str]) -> str | None:
    """Returns why volumes of this cloud must not become PersistentVolumes; None if they may.

    The cluster's Cinder CSI driver uses its own credentials to work on a PersistentVolume's volume. Anyone who can
    write the Secret could name a cloud of their own that returns ids of other people's volumes. So an administrator
    lists the Keystone URLs that the driver uses, and the catalogue of that Keystone says where Cinder is.
    """
    trusted = {url.rstrip("/") for url in trusted_auth_urls}
    where = f"{cloud.secret}, cloud {cloud.name!r}"
    if cloud.auth_url.rstrip("/") not in trusted:
        return (
            f"{where}: auth_url {cloud.auth_url} is not in the operator's CINDERBANK_CSI_AUTH_URLS, so "
            "its volumes must not become PersistentVolumes; if the Cinder CSI driver of this cluster uses "
            "that cloud, an administrator can add the URL to the chart's value settings.CINDERBANK_CSI_AUTH_URLS"
        )
    if cloud.has_endpoint_overrides:
        return (
            f"{where}: it overrides an endpoint of the catalogue, so its volumes must not become "
            "PersistentVolumes; remove the ..._endpoint_override"
        )
    return None


def authority_file(folder: Path, content: bytes) -> Path:
    """Writes CA certificates to a file that is named by their content, and returns its path. Call it at every tick:
    each new socket reads the file, and when all files together exceed AUTHORITIES_BYTES, those not requested for the
    longest time are deleted. The limit is there because temporary files share one small file system, and a project can
    change its Secret as often as it likes.

    Raises InvalidSpec if the content is too long.
    """
    if len(content) > AUTHORITY_BYTES:
        raise InvalidSpec(
            f"the CA certificates have {len(content)} bytes, the maximum is {AUTHORITY_BYTES}; keep only"
            " those that this server needs"
        )
    path = folder / f"{hashlib.sha256(content).hexdigest()}.pem"
    try:
        os.utime(path)
    except FileNotFoundError:
        _write_atomically(path, content)
        _delete_oldest(folder)
    return path


def _write_atomically(path: Path, content: bytes) -> None:
    """Other threads never see a partly written file, even when the disk is full."""
    new = path.with_suffix(f".{threading.get_ident()}")
    try:
        write_secret_files(path.parent, {new.name: content})
        new.replace(path)
    finally:
        new.unlink(missing_ok=True)


def _delete_oldest(folder: Path) -> None:
    files = []
    for path in folder.glob("*.pem"):
        with suppress(FileNotFoundError):  # another thread does the same
            files.append((path.stat(), path))
    left_bytes = AUTHORITIES_BYTES
    for found, path in sorted(files, key=lambda file: file[0].st_mtime_ns, reverse=True):
        left_bytes -= found.st_size
        if left_bytes < 0:
            path.unlink(missing_ok=True)


def need_secret(secrets: KubeSecrets, namespace: str, name: str) -> Secret:
    found = secrets.find(namespace, name)
    if found is None:
        raise InvalidSpec(
            f"Secret {namespace}/{name} does not exist; create it, and work continues by itself",
            reason="SecretNotFound",
        )
    return found


# Banks.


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
        """What a job needs to connect to this bank. `slots` is the number of transfers that this operator runs at once."""
        ca_file = self.access.location.ca_file
        return replace(
            _config_of(self.spec, self.access, self.bank_id),
            read_only=self.bank.read_only,
            authorities=Path(ca_file).read_bytes() if ca_file else None,
            bandwidth_bytes_per_second=bandwidth_share(self.spec.limits, slots),
        )


class Banks:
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
        self._authorities = authorities
        # Sizes from the seals that were read, so that a validation reads only new ones. Two BackupBanks with the same
        # key here have the same bank; when they are validated at the same time, some seals are read twice.
        self._sizes: Cache[tuple[str, str, str], SealSizes] = Cache(size)
        self._cache: Cache[tuple[str, str, str, str | None], OpenBank] = Cache(size, lambda bank: bank.store.close())

    def open(
        self, namespace: str, spec: BackupBankSpec, bank_id: str | None, known: EncryptionStatus | None = None
    ) -> OpenBank:
        """`bank_id` is the one in the status of the BackupBank; a bucket with another id is refused at the first use.
        `known` is what that status says about the bank's keys; it overrides what the bucket says.

        Raises InvalidSpec (SecretNotFound, SecretKeyMissing, BankKeyRetired, ...), Unavailable, Forbidden.
        """
        access = self._access(namespace, spec, known)
        key = (namespace, spec.model_dump_json(), access.version, bank_id)
        return self._cache.get(key, lambda: self._open(spec, access, bank_id))

    def validate(
        self,
        namespace: str,
        spec: BackupBankSpec,
        bank_id: str | None,
        writer: str,
        known: EncryptionStatus | None = None,
        proven: StoreCapabilities | None = None,
    ) -> BankFound:
        """Reads the state of the bank with a new client, so that no cache hides a change.

        `writer` is the id that we sign with. If `proven` is None the store is tested by writing; else
        it is only read, except for the signature. Raises what `open` and `bank.health.validate` raise. A store that is
        full is no error if the bank already exists.
        """
        access = self._access(namespace, spec, known)
        opened = self._open(spec, access, bank_id)
        try:
            health, others, full = self._check_health(opened, writer, proven)
            bank_id = opened.bank.open().bank_id
            keys = opening(opened.bank.store, opened.bank.keys, access.newest_data_key)
            sizes = self._sizes.get((namespace, spec.s3.model_dump_json(), bank_id), SealSizes)
            seals = opened.bank.within(SEALS_SECONDS)
            counts = count(opened.bank.store, spec.site, sizes, opened.bank.keys, seals)
            self._sizes.shrink(lambda each: len(each.known), MOST_SEALS)
        finally:
            opened.store.close()
        return BankFound(
            bank_id=bank_id,
            counts=counts.all_sites,
            site_counts=counts.our_site,
            capabilities=health.capabilities,
            problems=(*health.problems, *keys.problems),
            keys=replace(keys, removed_kek_ids=tuple(sorted({*access.removed_key_ids, *keys.removed_kek_ids}))),
            others=others,
            full=full,
            has_patches=opened.bank.has_patches,
        )

    def _check_health(
        self, opened: OpenBank, writer: str, proven: StoreCapabilities | None
    ) -> tuple[BankHealth, OtherWriters, str | None]:
        """Returns the health of the bank, who else writes to it, and the store's message if it is full."""
        bank, spec = opened.bank, opened.spec
        try:
            if proven is None:
                health = validate(bank, spec.chunk_size_mib << 20)
            else:
                health = read(bank, proven)
            if bank.read_only:
                return health, OtherWriters(), None
            with naming_missing_rights(bank):
                spares = proven is not None and (bank.lock is not None or keeps_versions(opened.store))
                return health, sign(opened.store, spec.site, writer, bank.now() if spares else None), None
        except StoreFull as error:
            return read(bank, proven), OtherWriters(), error.message

    def close(self) -> None:
        self._cache.clear()

    def _open(self, spec: BackupBankSpec, access: BankAccess, bank_id: str | None) -> OpenBank:
        store = self._open_store(access.location, access.credentials, listing_seconds=LISTING_SECONDS)
        return _bank_in(store, spec, access, bank_id)

    def _credentials(self, namespace: str, spec: BackupBankSpec) -> tuple[S3Credentials | WebIdentity, str]:
        if spec.s3.web_identity is not None:
            return self._roles.identity(namespace, spec.s3.web_identity), ""
        assert spec.s3.credentials_secret_ref is not None
        name = spec.s3.credentials_secret_ref.name
        secret = need_secret(self._secrets, namespace, name)
        for key in (ACCESS_KEY_ID, SECRET_ACCESS_KEY):
            if not secret.data.get(key, b"").strip():
                found = "an empty key" if key in secret.data else "no key"
                raise InvalidSpec(
                    f"Secret {namespace}/{name} has {found} {key}; it needs {ACCESS_KEY_ID} and {SECRET_ACCESS_KEY}",
                    reason="SecretKeyMissing",
                )
        # a Secret that was edited by hand often ends with a line feed
        access_key, secret_key, token = (
            secret.data.get(key, b"").decode(errors="replace").strip()
            for key in (ACCESS_KEY_ID, SECRET_ACCESS_KEY, SESSION_TOKEN)
        )
        source = f"{secret}, {ACCESS_KEY_ID} and {SECRET_ACCESS_KEY}"
        if token:
            source += f" with {SESSION_TOKEN}, which expire unless something renews the Secret"
        return S3Credentials(access_key, secret_key, token or None, source), f"{secret.uid} {secret.resource_version}"

    def _access(self, namespace: str, spec: BackupBankSpec, known: EncryptionStatus | None) -> BankAccess:
        credentials, credentials_version = self._credentials(namespace, spec)
        ca_file, ca_version = self._authority(namespace, spec)
        location = location_of(spec, ca_file)
        keks, keys_version = self._keys(namespace, spec)
        known = known if spec.at is None else None  # `at` may have been moved back since
        newest = None if known is None else known.newest_data_key_id
        removed = () if known is None else tuple(known.removed_key_ids)
        left = tuple(kek for kek in keks if kek.id not in removed)
        if spec.encryption is not None and not left:
            # It must not be opened as a bank without keys: that would accept plain backups.
            raise InvalidSpec(
                f"all keys in Secret {namespace}/{spec.encryption.key_secret_ref.name} were removed from the bank"
                f" ({', '.join(removed[:8])}), and a removed key is never accepted again; add one that opens the"
                " bank: `cinderbank bank key ls` lists them",
                reason="BankKeyRetired",
            )
        version = f"{credentials_version} {ca_version} {keys_version} {newest} {removed}"
        return BankAccess(location, credentials, left, version, newest, removed)

    def _keys(self, namespace: str, spec: BackupBankSpec) -> tuple[tuple[KeyEncryptionKey, ...], str]:
        if spec.encryption is None:
            return (), ""
        name = spec.encryption.key_secret_ref.name
        secret = need_secret(self._secrets, namespace, name)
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

    def _authority(self, namespace: str, spec: BackupBankSpec) -> tuple[str | None, str]:
        reference = spec.s3.ca_secret_ref
        if reference is None:
            return None, ""
        secret = need_secret(self._secrets, namespace, reference.name)
        content = secret.data.get(reference.key)
        if not content:
            raise InvalidSpec(
                f"Secret {namespace}/{reference.name} has no key {reference.key} (spec.s3.caSecretRef)",
                reason="SecretKeyMissing",
            )
        with naming(f"{secret}, {reference.key}"):
            path = authority_file(self._authorities, content)
        return str(path), f"{secret.uid} {secret.resource_version}"


def location_of(spec: BackupBankSpec, ca_file: str | None) -> S3Location:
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
    )


def _config_of(spec: BackupBankSpec, access: BankAccess, bank_id: str | None) -> BankConfig:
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
        concurrent_requests=spec.limits.concurrent_requests,
        lock=Lock(spec.lock.mode, spec.lock.days) if spec.lock else None,
        at=spec.at,
    )


def _bank_in(store: S3Store, spec: BackupBankSpec, access: BankAccess, bank_id: str | None) -> OpenBank:
    return OpenBank(open_bank(_config_of(spec, access, bank_id), store), store, spec, access, bank_id)


# spec.limits of a BackupBank: the bandwidth of each transfer, and whether it is enough.


def bandwidth_share(limits: Limits, slots: int) -> int | None:
    """Bandwidth of each transfer in bytes per second; None without a limit. Every transfer gets the same share even
    when fewer run, because a running transfer does not know how many others there are."""
    if limits.bandwidth_mib_per_second is None:
        return None
    return limits.bandwidth_mib_per_second * MIB // sharing_transfers(limits, slots)


def sharing_transfers(limits: Limits, slots: int) -> int:
    """How many transfers share the bandwidth. `slots` is the number that this operator runs at once."""
    return min(limits.concurrent_transfers or slots, slots)


def require_enough(spec: BackupBankSpec, slots: int) -> None:
    """Raises InvalidSpec (LimitsTooLow) if a transfer with its share of the bandwidth would always end in NoProgress.

    All chunks that a transfer sends at once share its bandwidth. In the worst case none is stored before all of them
    are. The default of timeouts.noProgress decides, as the timeouts of later backups are not known. Distance does not
    matter: a transfer sends more at once only when its line carries that in half a minute (`bank.store.concurrency`).
    """
    limits = spec.limits
    share = bandwidth_share(limits, slots)
    chunk_bytes = spec.chunk_size_mib * MIB
    in_flight_bytes = min(limits_for(chunk_bytes).in_flight, limits.concurrent_requests or MOST_CHUNKS) * chunk_bytes
    patience_seconds = Timeouts().no_progress.total_seconds()
    least = int(in_flight_bytes / (patience_seconds * SHARE_OF_PATIENCE)) + 1
    if share is None or share >= least:
        return
    given, sharers = limits.bandwidth_mib_per_second or 0, sharing_transfers(limits, slots)
    raise InvalidSpec(
        f"spec.limits.bandwidthMiBPerSecond is {given}, shared by {sharers} transfers (concurrentTransfers,"
        f" and what the operator runs at once): {share // 1024} KiB/s each. A transfer sends {in_flight_bytes // MIB} MiB"
        f" at once, which takes {in_flight_bytes / share:.0f} s, and it is ended when nothing was stored for"
        f" {patience_seconds:.0f} s (timeouts.noProgress). Set at least {-(-least * sharers // MIB)} MiB per second, or"
        f" concurrentTransfers to {given * MIB // least} at most",
        reason="LimitsTooLow",
    )


def read_cluster_uid(api: KubeApi) -> str | None:
    """Returns the uid of this cluster; None for an operator that may not read it, as it serves single namespaces. Raises
    Unavailable, AuthRefused."""
    try:
        raw = api.get(namespace_path(CLUSTER))
    except Forbidden:
        return None
    return None if raw is None else str(raw["metadata"]["uid"])


@dataclass(frozen=True, slots=True)
class DeviceSettings:
    """Whether and where Jobs get volumes as devices; see `config.Settings`."""

    are_enabled: bool = False
    namespace: str = ""
    cross_az_attach: bool = False


@dataclass
class Context:
    """What every reconciler uses: the API server, clouds, banks and jobs."""

    api: KubeApi
    writer: StatusWriter
    events: KubeEvents
    metrics: Metrics
    inventory: Inventory
    clouds: Clouds
    banks: Banks
    transfers: Runner
    checks: Runner
    collections: Runner
    clock: Clock
    identities: Identities
    transfer_slots: int
    """Number of transfers that this operator runs at once."""
    retry_seconds: float
    """The longest delay before an object is processed again that waits for something whose changes are not watched."""
    left: OrphanCleaner
    turns: RunQueue
    sets: SetIndex
    csi_auth_urls: tuple[str, ...] = ()
    devices: DeviceSettings = field(default_factory=DeviceSettings)
    claim_restores: RestoreIndex = field(default_factory=RestoreIndex)
    surveys: OwnerCache = field(default_factory=OwnerCache)
    makers: Cache[tuple[str, ...], BackupOrigin] = field(default_factory=lambda: Cache(MOST_MAKERS))
    """What the manifests of backups say about their makers; see `controllers.ownership`."""
    started_at: datetime | None = None
    """When this operator began to work."""

    def open_bank(self, namespace: str, name: str) -> OpenBank:
        """Opens the bank of a BackupBank. Raises CinderbankError with a reason if it does not exist or cannot be used."""
        raw = self.api.get(object_path(BACKUP_BANK, namespace, name))
        if raw is None:
            raise InvalidSpec(
                f"BackupBank {namespace}/{name} does not exist; create it, and work continues by itself",
                reason="BankNotFound",
            )
        spec = BackupBankSpec.read(raw.get("spec"), "spec")
        # An unreadable bankID must not count as a missing one.
        status = BackupBankStatus.read(raw.get("status"), "status")
        ready, stalled = condition_of(status.conditions, "Ready"), condition_of(status.conditions, "Stalled")
        not_ready = ready is not None and ready.status == "False"
        refused = refusal(
            f"{namespace}/{name}",
            bank_id=status.bank_id,
            not_ready=(ready.reason, ready.message) if ready is not None and not_ready else None,
            stalled=stalled is not None and stalled.status == "True",
            deleting="deletionTimestamp" in raw["metadata"],
        )
        if refused is not None:
            if spec.copy_to is not None and not_ready:
                refused.message += (
                    f". BackupBank {spec.copy_to.name} has copies of its backups: a VolumeRestore with"
                    " source.bank restores them"
                )
            raise refused
        return self.banks.open(namespace, spec, status.bank_id, status.encryption)

    def job_access(self, bank: OpenBank, cloud: Cloud | None = None, *, target: OpenBank | None = None) -> JobAccess:
        return JobAccess(
            bank.for_job(self.transfer_slots),
            None if cloud is None else cloud.for_job(),
            None if target is None else target.for_job(self.transfer_slots),
            denied(),
            PATIENCE_SECONDS,
        )


def merged(raw: Raw, found: Iterable[facts.Condition], now: datetime) -> tuple[Condition, ...]:
    """Converts `found` to conditions for the status of `raw`; unchanged conditions keep their transition times."""
    previous = (raw.get("status") or {}).get("conditions")
    return merge_conditions(found, previous, raw["metadata"].get("generation", 0), now)
