"""The custom resource BackupBank: the bucket in which backups are stored, and the site that writes."""

from datetime import datetime
from enum import StrEnum
from typing import Annotated, Literal, Self

from pydantic import Field, model_validator
from pydantic_core import PydanticCustomError

from cinderbank.api.bank_check import SAMPLE_RULE, CheckLevel
from cinderbank.api.bank_status import BackupBankStatus
from cinderbank.bank.data.read_back_calendar import DEFAULT_READ_BACK_DAYS, MAX_READ_BACK_DAYS
from cinderbank.bank.object_lock.locks import MAX_LOCK_DAYS
from cinderbank.bank.store.consistency import ListingConsistency
from cinderbank.bank.store.versions import LockMode
from cinderbank.facts import VolumeId
from cinderbank.model import (
    AGE_COLUMN,
    INITIAL_CONDITIONS,
    MESSAGE_COLUMN,
    REASON_COLUMN,
    ApiModel,
    CASecretRef,
    Column,
    Duration,
    ObjectName,
    ObjectRef,
    RegexRule,
    Resource,
    SiteName,
    Tags,
    Time,
    VolumeUUID,
    condition_path,
    exactly_one_rule,
    immutable_rule,
    parse_duration,
    rule,
)
from cinderbank.ports.bank import CatalogFilter
from cinderbank.text.patterns import ENDPOINT_PATTERN, ROLE_PATTERN

MAX_CATALOG_ENTRIES = 10_000


class CatalogSelector(ApiModel):
    """Selects backups that match all fields that are set here."""

    sites: Annotated[tuple[SiteName, ...], Field(max_length=64)] = ()
    """Selects only backups that these sites wrote. If empty, all sites match."""
    volume_ids: Annotated[tuple[VolumeUUID, ...], Field(max_length=256)] = ()
    """Selects only backups of the volumes with these Cinder IDs. If empty, all volumes match."""
    tags: Annotated[Tags, Field(max_length=16)] = Field(default_factory=dict)
    """Selects only backups that have all of these tags (VolumeBackup.spec.tags). Tags are stored in the manifest, so
    the operator reads each backup once, and again after a restart."""
    max_age: Duration | None = None
    """Selects only backups that started at most this long ago, for example 168h. Older backups are not listed, which
    reduces the cost of syncing a large bank."""


DEFAULT_MAX_ENTRIES = 1000


class CatalogSpec(ApiModel):
    """Settings of the catalog, which mirrors the newest backups of all sites as RecoveryPoint objects."""

    interval: Duration = "10m"
    """Interval between catalog syncs, for example 10m. It also applies to the search for lost backups, regardless of
    the other catalog settings."""
    max_entries: Annotated[int, Field(ge=0, le=MAX_CATALOG_ENTRIES)] = DEFAULT_MAX_ENTRIES
    """Maximum number of RecoveryPoints, not counting those that everyVolume adds. The newest backups that match the
    selector get one. The value 0 disables all RecoveryPoints."""
    every_volume: bool | None = None
    """If true, the newest readable backup of each volume gets a RecoveryPoint even beyond maxEntries, for up to 10000
    volumes. `cinderbank restore --all-volumes` requires this. Defaults to true, unless maxEntries was changed. It has
    no effect if selector.tags is set."""
    selector: CatalogSelector | None = None
    """Selects the backups that get a RecoveryPoint. If unset, all backups match."""
    suspend: bool = False
    """Stops the sync; existing RecoveryPoints stay as they are. To remove them, set maxEntries to 0."""

    @property
    def shows_every_volume(self) -> bool:
        """The effective everyVolume. It defaults to False if the user has changed maxEntries, to honor that limit."""
        return self.max_entries == DEFAULT_MAX_ENTRIES if self.every_volume is None else self.every_volume

    @property
    def tags(self) -> dict[str, str]:
        return {} if self.selector is None else self.selector.tags

    def to_choice(self, now: datetime) -> CatalogFilter:
        """Return the filter for listing the catalog's backups, without tags. Raise InvalidSpec for a bad maxAge."""
        selector, since = self.selector or CatalogSelector(), None
        if selector.max_age is not None:
            since = now - parse_duration(selector.max_age, "spec.catalog.selector.maxAge")
        return CatalogFilter(
            limit=self.max_entries,
            sites=frozenset(selector.sites),
            volume_ids=frozenset(VolumeId(each.lower()) for each in selector.volume_ids),
            since=since,
        )


ACCESS_KEY_ID = "access-key-id"
SECRET_ACCESS_KEY = "secret-access-key"  # noqa: S105  # the key, not the secret
SESSION_TOKEN = "session-token"  # noqa: S105
"""Entries of the Secret that spec.s3.credentialsSecretRef names."""


class Addressing(StrEnum):
    AUTO = "Auto"
    PATH = "Path"
    VIRTUAL = "Virtual"


class AccessMode(StrEnum):
    READ_WRITE = "ReadWrite"
    READ_ONLY = "ReadOnly"


_CHARACTER = r"[^/\x00-\x1f\x7f]"
_FOLDER = rf"([^./\x00-\x1f\x7f]{_CHARACTER}*|\.[^./\x00-\x1f\x7f]{_CHARACTER}*|\.\.{_CHARACTER}+)"
"""Any name except . and .., as a pattern for RE2, which has no look-ahead."""

FolderName = Annotated[
    str,
    Field(max_length=256),
    RegexRule(
        f"^/?{_FOLDER}(/{_FOLDER})*/?$",
        "must be a path such as backups/team-a, without // and without . or .. as a part",
    ),
]

_IMMUTABLE_HINT = "create a new BackupBank instead: backups are not moved"


class ServerSideEncryption(ApiModel):
    """Server-side encryption, for a bucket whose policy requires it. It does not replace spec.encryption."""

    rules = (
        rule("!has(self.keyID) || self.algorithm != 'AES256'", "keyID needs the algorithm aws:kms or aws:kms:dsse"),
    )

    algorithm: Annotated[Literal["AES256", "aws:kms", "aws:kms:dsse"], Field(json_schema_extra={"type": "string"})]
    """AES256 uses keys that the object store manages (SSE-S3). aws:kms and aws:kms:dsse use a key in its key management
    service (SSE-KMS)."""
    key_id: Annotated[str, Field(min_length=1, max_length=2048)] | None = None
    """ID, alias or ARN of the KMS key. If unset, the object store uses its default key."""


class WebIdentityRole(ApiModel):
    """A role that the operator assumes with the token of its ServiceAccount."""

    role_arn: Annotated[
        str,
        Field(max_length=2048),
        RegexRule(ROLE_PATTERN, "must be an ARN, such as arn:aws:iam::123456789012:role/backups"),
    ]
    """ARN of the role. An administrator must have allowed it for this namespace."""
    sts_endpoint: (
        Annotated[
            str, Field(max_length=512), RegexRule(ENDPOINT_PATTERN, "must be a URL, such as https://sts.amazonaws.com")
        ]
        | None
    ) = None
    """URL of the Security Token Service (STS). It must be one of the endpoints that the administrator allows, and
    defaults to the first of them."""


class S3(ApiModel):
    """A bucket in an S3-compatible object store."""

    rules = (
        immutable_rule("bucket", _IMMUTABLE_HINT, required=True),
        immutable_rule("prefix", _IMMUTABLE_HINT),
        exactly_one_rule("credentialsSecretRef", "webIdentity"),
        rule(
            "!(has(self.caSecretRef) && has(self.insecureSkipVerify) && self.insecureSkipVerify)",
            "set caSecretRef or insecureSkipVerify, not both",
        ),
    )

    endpoint: Annotated[
        str,
        Field(max_length=512),
        RegexRule(ENDPOINT_PATTERN, "must be the store's URL without the bucket, such as https://s3.example.org:9000"),
    ]
    """URL of the S3 endpoint without the bucket, for example https://s3.example.org:9000."""
    bucket: Annotated[
        str,
        Field(max_length=255),
        RegexRule(
            "^[A-Za-z0-9._:-]+$",
            "must be the name of an S3 bucket: letters, digits, dots, _ and - (Ceph: tenant:bucket)",
        ),
    ]
    """Name of the bucket, which must exist. Cannot be changed."""
    prefix: FolderName | None = None
    """Key prefix of this bank in the bucket, for example backups/team-a. Cannot be changed."""
    region: Annotated[str, Field(min_length=1, max_length=64)] | None = None
    """Region of the bucket, for example eu-west-1. If unset, the region is detected."""
    credentials_secret_ref: ObjectRef | None = Field(
        default=None,
        description=f"Secret with the keys {ACCESS_KEY_ID} and {SECRET_ACCESS_KEY}, and for temporary credentials"
        f" {SESSION_TOKEN}. When it changes, running jobs get the new credentials.",
    )
    web_identity: WebIdentityRole | None = None
    """A role for which the operator obtains and renews temporary credentials. Set either this field or
    credentialsSecretRef."""
    ca_secret_ref: CASecretRef | None = None
    """Secret with the CA certificates that verify the TLS certificate of the object store. It is needed only for a
    private CA."""
    insecure_skip_verify: bool = False
    """Disables verification of the object store's TLS certificate. Use it only for tests, because anyone on the network
    path can then read and change the data."""
    addressing: Addressing = Addressing.AUTO
    """S3 addressing style: Path (https://store/bucket/key), Virtual (https://bucket.store/key), or Auto, which works
    with most object stores."""
    server_side_encryption: ServerSideEncryption | None = None
    """Requests server-side encryption for each object that is written. It does not replace spec.encryption. If unset,
    the configuration of the bucket applies."""
    storage_class: Annotated[str, Field(min_length=1, max_length=64)] | None = None
    """S3 storage class of new chunks, for example STANDARD_IA. The class must allow immediate reads, so archive classes
    are not supported. Other objects are small and use the default class."""
    listing_consistency: ListingConsistency | None = None
    """Eventual keeps deletions safe on an object store whose listings can be up to a week behind. Strong confirms that
    listings are current. If unset, OpenStack Swift is treated as Eventual, and all other object stores as Strong. See
    docs/stores.md."""

    @model_validator(mode="after")
    def _require_one_credential_source(self) -> Self:
        if (self.credentials_secret_ref is None) == (self.web_identity is None):
            raise PydanticCustomError("one_access", "set exactly one of credentialsSecretRef and webIdentity")
        return self


class PlainBackups(StrEnum):
    REFUSED = "Refused"
    READABLE = "Readable"


class Encryption(ApiModel):
    """Client-side encryption of new backups. Data is encrypted before it is sent to the object store."""

    key_secret_ref: ObjectRef
    """Secret with the encryption keys of the bank. Each entry is one key of 32 random bytes, raw or in base64
    (`cinderbank bank key generate` creates one). Any of the keys decrypts all backups. Keep a copy of a key outside the
    cluster, because the backups cannot be restored without one."""
    plain_backups: PlainBackups = PlainBackups.REFUSED
    """Whether unencrypted backups may be restored. Set Readable for a bank that was first used without a key. Anyone
    who can write to the bucket could then replace an encrypted backup by an unencrypted one."""


class ObjectLock(ApiModel):
    """S3 Object Lock for every object that a backup needs. The bucket must have Object Lock enabled."""

    mode: LockMode
    """Object Lock retention mode. With Compliance, nobody can remove a lock, not even the owner of the object store.
    With Governance, users with the permission s3:BypassGovernanceRetention can remove it. On MinIO, anyone who may set
    a lock can also remove a Governance lock."""
    days: Annotated[int, Field(ge=1, le=MAX_LOCK_DAYS)]
    """Minimum number of days for which each backup is immutable after it was created. Its objects stay locked, and
    incur storage costs, for up to 11 more days."""


class Validation(ApiModel):
    """Settings of the periodic validation, which tests whether the bank can be used."""

    interval: Duration = "5m"
    """Interval between validations, for example 5m. A ReadWrite bank is validated at least every 6 hours, which tells
    other clusters that the owner of its backups is still active."""


class ScheduledCheck(ApiModel):
    """Regular BankChecks of the whole bank."""

    rules = (SAMPLE_RULE,)

    interval: Duration = "168h"
    """Interval between BankChecks, for example 168h."""
    level: CheckLevel = CheckLevel.EXISTENCE
    """Level of the BankChecks. Sample and Full read stored data, which some stores charge for."""
    sample_percent: Annotated[int, Field(ge=1, le=100)] | None = None
    """Percentage of chunks that each BankCheck reads at level Sample. Each continues where the previous one ended."""


class Maintenance(ApiModel):
    """Periodic checks and garbage collection, which deletes the chunks of deleted and aborted backups."""

    interval: Duration = "24h"
    """Interval between garbage collections, for example 24h."""
    max_delete_percent: Annotated[int, Field(ge=1, le=100)] = 50
    """Safety limit for garbage collection. If it would delete more than this percentage of all chunks, it deletes
    nothing and reports an error."""
    check: ScheduledCheck = ScheduledCheck()
    """Schedules BankChecks of the whole bank. The first one is created one interval after the BackupBank was created.
    The newest 3 are kept."""
    suspend: bool = False
    """Suspends garbage collection and scheduled checks. If several ReadWrite BackupBanks use the same bank, only one of
    them needs to run maintenance, but it is safe for all of them to run it."""


class BankLimits(ApiModel):
    """Limits for the transfers of this bank."""

    concurrent_transfers: Annotated[int, Field(ge=1, le=1000)] | None = None
    """Maximum number of concurrent transfers of this bank. The limit of the operator
    (CINDERBANK_MAX_CONCURRENT_TRANSFERS) applies whether or not this field is set."""
    bandwidth_mib_per_second: Annotated[int, Field(ge=1, le=1 << 20)] | None = None
    """Maximum total bandwidth between this operator and the bank, in MiB per second in each direction. Each transfer
    gets this value divided by concurrentTransfers (or by the limit of the operator), even while fewer transfers are
    running. If unset, bandwidth is not limited."""
    concurrent_requests: Annotated[int, Field(ge=1, le=1000)] | None = None
    """Maximum number of concurrent S3 requests of each transfer, check or garbage collection. If unset, the number
    adapts to the throughput. See docs/reference/transports.md."""


class PlainCopy(StrEnum):
    REFUSED = "Refused"
    ALLOWED = "Allowed"


class CopyTo(ObjectRef):
    """Another BackupBank, which gets a copy of every backup."""

    plain_copy: PlainCopy = PlainCopy.REFUSED
    """Whether encrypted backups may be copied into a bank without encryption. Anyone who can read its bucket can then
    read them."""


class BackupBankSpec(ApiModel):
    """Location and settings of the bank, and the name under which this site writes to it."""

    rules = (
        immutable_rule("site", "create a new BackupBank instead", required=True),
        immutable_rule("clusterBank", "create a new BackupBank instead"),
        rule(
            "!has(oldSelf.encryption) || has(self.encryption)",
            "encryption can be added and its keys changed, but not removed; create a new BackupBank"
            " with another prefix for unencrypted backups",
            field="encryption",
        ),
        rule(
            "has(oldSelf.at) == has(self.at)",
            "at can be changed, but not added or removed; create another BackupBank for the same bucket",
            field="at",
        ),
        rule(
            "!has(self.at) || !has(self.copyTo)",
            "a BackupBank with at only restores; to copy, use `cinderbank bank copy --bucket-time`",
        ),
    )

    s3: S3
    """The bucket of the bank."""
    site: SiteName
    """Name of this site, for example paris-1. It is stored in every backup. Each site that writes to the bank needs its
    own name. Cannot be changed."""
    access_mode: AccessMode = AccessMode.READ_WRITE
    """ReadWrite allows backups and restores. ReadOnly allows only restores, for example from the bank of another site,
    and the S3 credentials then need no write permission. Can be changed."""
    encryption: Encryption | None = None
    """Encrypts new backups on the client side with AES-256-GCM. Can be added later, but not removed. If unset, backups
    are stored unencrypted."""
    chunk_size_mib: Annotated[Literal[1, 2, 4, 8, 16], Field(json_schema_extra={"type": "integer"})] = 4
    """Size in MiB of the chunks that a volume is split into. Small chunks deduplicate better, and large chunks need
    fewer requests. A change applies to new backups."""
    patches: bool | None = None
    """If true, new backups store only the changed blocks of a chunk. New banks have patches by default. For an older
    bank, read docs/banks.md first."""
    families: bool | None = None
    """If true, the first backup of a restored, moved or cloned volume reuses the chunks of a related volume. New banks
    have families by default. For an older bank, read docs/banks.md first."""
    read_back_days: Annotated[int, Field(ge=0, le=MAX_READ_BACK_DAYS)] = DEFAULT_READ_BACK_DAYS
    """Number of days in which the backups of a volume read back all the chunks that they reuse, and store damaged ones
    again. The value 0 turns it off. docs/verification.md has the cost."""
    limits: BankLimits = BankLimits()
    """Limits for the transfers of this bank. A change applies to new transfers."""
    validation: Validation = Validation()
    """Settings of the periodic validation, which tests whether the bank can be used."""
    catalog: CatalogSpec = CatalogSpec()
    """Controls which backups in the bank are mirrored as RecoveryPoint objects."""
    maintenance: Maintenance = Maintenance()
    """Settings of garbage collection and scheduled checks. Neither runs if accessMode is ReadOnly."""
    copy_to: CopyTo | None = None
    """Another BackupBank, which gets a copy of every backup of spec.site. It must have the same site and accessMode
    ReadWrite. A copy is deleted 7 days after its backup was deleted. Can be changed; existing copies stay."""
    lock: ObjectLock | None = None
    """Makes each new backup and copy in this bank immutable with S3 Object Lock, so that even the bank's own S3
    credentials cannot destroy it. The bucket must have Object Lock enabled. A change does not affect existing locks. If
    unset, nothing is locked."""
    at: Time | None = None
    """Opens a point-in-time view of a versioned bucket, for example 2026-03-01T04:00:00Z. The bank is then read-only,
    regardless of accessMode. See docs/stolen-keys.md."""
    cluster_bank: ObjectName | None = None
    """The ClusterBackupBank that maintains this object. The operator sets it, reads the Secrets from its own namespace,
    and reverts all changes of this spec."""


def is_read_only(spec: BackupBankSpec) -> bool:
    """Return whether the spec forbids writes. This is a function because views (`api/view.py`) have no methods."""
    return spec.access_mode == AccessMode.READ_ONLY or spec.at is not None


_NEWEST_PATH = ".status.{}.newestSnapshotTime"

BACKUP_BANK = Resource(
    kind="BackupBank",
    plural="backupbanks",
    short_name="bank",
    description="BackupBank is a backup repository in an S3 bucket, or under a prefix of one. Deleting the object"
    " does not delete any data in the bucket.",
    spec=BackupBankSpec,
    status=BackupBankStatus,
    status_default={"conditions": INITIAL_CONDITIONS},
    columns=(
        Column("Ready", condition_path("Ready"), "True if the bank can be used"),
        REASON_COLUMN,
        Column("Site", ".spec.site", "Name of this site"),
        Column("Bucket", ".spec.s3.bucket", "Bucket"),
        Column("Access", ".spec.accessMode", "ReadWrite or ReadOnly"),
        Column("Backups", ".status.counts.backups", "Backups in the bank", type="integer"),
        Column("Added", ".status.counts.stored", "Bytes that these backups added, without data of deleted backups"),
        Column("Size", ".status.size.current", "Current objects at the last garbage collection, without old versions"),
        Column("Newest", _NEWEST_PATH.format("counts"), "Snapshot time of the newest backup", type="date"),
        Column("Validated", ".status.lastValidationTime", "Last validation", type="date"),
        AGE_COLUMN,
        Column("Endpoint", ".spec.s3.endpoint", "URL of the S3 endpoint", wide=True),
        Column("Prefix", ".spec.s3.prefix", "Key prefix in the bucket", wide=True),
        Column("Own", ".status.siteCounts.backups", "Backups of spec.site", type="integer", wide=True),
        Column("Own-Newest", _NEWEST_PATH.format("siteCounts"), "Newest backup of spec.site", type="date", wide=True),
        Column("Measured", ".status.size.measuredTime", "When the size was measured", type="date", wide=True),
        Column("Copied", condition_path("Copied"), "True if every backup has a copy", wide=True),
        Column("Lock-Days", ".spec.lock.days", "Days for which each backup is locked", type="integer", wide=True),
        Column("At", ".spec.at", "Time of the read-only point-in-time view", wide=True),
        Column("Bank-ID", ".status.bankID", "ID of the bank", wide=True),
        MESSAGE_COLUMN,
    ),
)
