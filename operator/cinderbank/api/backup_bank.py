"""The custom resource BackupBank: the bucket in which backups are stored, and the site that writes."""

from __future__ import annotations

from datetime import datetime
from enum import StrEnum
from typing import Annotated, Literal, Self

from pydantic import Field, model_validator
from pydantic_core import PydanticCustomError

from cinderbank.api.bank_check import SAMPLE_RULE, CheckLevel
from cinderbank.api.bank_status import BackupBankStatus
from cinderbank.bank.object_lock.locks import MOST_DAYS
from cinderbank.bank.store.versions import LockMode
from cinderbank.config import ENDPOINT_PATTERN, ROLE_PATTERN
from cinderbank.facts import VolumeId
from cinderbank.model import (
    AGE,
    MESSAGE,
    REASON,
    WAITING,
    ApiModel,
    CASecretRef,
    Column,
    Duration,
    Matching,
    ObjectRef,
    Resource,
    SiteName,
    Tags,
    Time,
    VolumeUUID,
    condition_path,
    exactly_one,
    immutable,
    parse_duration,
    rule,
)
from cinderbank.ports.bank import Choice

MAX_ENTRIES = 10_000


class CatalogSelector(ApiModel):
    """Selects backups that match all fields that are set here."""

    sites: Annotated[tuple[SiteName, ...], Field(max_length=64)] = ()
    """Only backups of these sites. Empty: of all sites."""
    volume_ids: Annotated[tuple[VolumeUUID, ...], Field(max_length=256)] = ()
    """Only backups of these volumes, by their ids in Cinder. Empty: of all volumes."""
    tags: Annotated[Tags, Field(max_length=16)] = Field(default_factory=dict)
    """Only backups that have all of these tags (VolumeBackup.spec.tags). Tags are stored in the manifest, so the
    operator reads each backup once, and again after a restart."""
    max_age: Duration | None = None
    """Only backups that started within this time, for example 168h. Older ones are not even listed, which makes the
    sync of a large bank cheap."""


DEFAULT_ENTRIES = 1000


class Catalog(ApiModel):
    """RecoveryPoints: objects that mirror the newest backups of the bank, of all sites."""

    interval: Duration = "10m"
    """Time between two syncs with the bank, for example 10m. Completed VolumeBackups are compared with the bank as
    often, whatever the other fields here say."""
    max_entries: Annotated[int, Field(ge=0, le=MAX_ENTRIES)] = DEFAULT_ENTRIES
    """Maximum number of RecoveryPoints, apart from those of everyVolume. The newest backups that match the selector get
    one. With 0 there are none at all."""
    every_volume: bool | None = None
    """The newest readable backup of each volume, for up to 10000 volumes, gets a RecoveryPoint even beyond maxEntries.
    `cinderbank restore --all` needs that. Defaults to true, unless maxEntries was changed. It has no effect with
    selector.tags."""
    selector: CatalogSelector | None = None
    """Selects the backups that get a RecoveryPoint. Unset: all backups."""
    suspend: bool = False
    """Stops the sync; existing RecoveryPoints stay as they are. To remove them, set maxEntries to 0."""

    @property
    def shows_every_volume(self) -> bool:
        """A limit that somebody has chosen stays a limit."""
        return self.max_entries == DEFAULT_ENTRIES if self.every_volume is None else self.every_volume

    @property
    def tags(self) -> dict[str, str]:
        """Tags that a backup must have."""
        return {} if self.selector is None else self.selector.tags

    def to_choice(self, now: datetime) -> Choice:
        """Raises InvalidSpec."""
        selector, since = self.selector or CatalogSelector(), None
        if selector.max_age is not None:
            since = now - parse_duration(selector.max_age, "spec.catalog.selector.maxAge")
        return Choice(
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
    Matching(
        f"^/?{_FOLDER}(/{_FOLDER})*/?$",
        "must be a path such as backups/team-a, without // and without . or .. as a part",
    ),
]

_NEW_BANK = "create a new BackupBank instead: backups are not moved"


class ServerSideEncryption(ApiModel):
    """Encryption by the store, for a bucket whose policy demands it. It does not replace spec.encryption."""

    rules = (
        rule("!has(self.keyID) || self.algorithm != 'AES256'", "keyID needs the algorithm aws:kms or aws:kms:dsse"),
    )

    algorithm: Annotated[Literal["AES256", "aws:kms", "aws:kms:dsse"], Field(json_schema_extra={"type": "string"})]
    """AES256 for keys of the store, aws:kms or aws:kms:dsse for a key in its key management."""
    key_id: Annotated[str, Field(min_length=1, max_length=2048)] | None = None
    """Id, alias or ARN of that key. Unset: the default key of the store."""


class WebIdentityRole(ApiModel):
    """A role that the operator assumes with the token of its ServiceAccount."""

    role_arn: Annotated[
        str,
        Field(max_length=2048),
        Matching(ROLE_PATTERN, "must be an ARN, such as arn:aws:iam::123456789012:role/backups"),
    ]
    """ARN of the role. An administrator must have allowed it for this namespace."""
    sts_endpoint: (
        Annotated[
            str, Field(max_length=512), Matching(ENDPOINT_PATTERN, "must be a URL, such as https://sts.amazonaws.com")
        ]
        | None
    ) = None
    """URL of the Security Token Service, one of those that the administrator allows. Unset: the first of them."""


class S3(ApiModel):
    """A bucket of an S3 store."""

    rules = (
        immutable("bucket", _NEW_BANK, required=True),
        immutable("prefix", _NEW_BANK),
        exactly_one("credentialsSecretRef", "webIdentity"),
        rule(
            "!(has(self.caSecretRef) && has(self.insecureSkipVerify) && self.insecureSkipVerify)",
            "set caSecretRef or insecureSkipVerify, not both",
        ),
    )

    endpoint: Annotated[
        str,
        Field(max_length=512),
        Matching(ENDPOINT_PATTERN, "must be the store's URL without the bucket, such as https://s3.example.org:9000"),
    ]
    """URL of the S3 store without the bucket, for example https://s3.example.org:9000."""
    bucket: Annotated[
        str,
        Field(max_length=255),
        Matching(
            "^[A-Za-z0-9._:-]+$",
            "must be the name of an S3 bucket: letters, digits, dots, _ and - (Ceph: tenant:bucket)",
        ),
    ]
    """Name of the bucket, which must exist. Cannot be changed."""
    prefix: FolderName | None = None
    """Folder in the bucket for this bank, for example backups/team-a. Cannot be changed."""
    region: Annotated[str, Field(min_length=1, max_length=64)] | None = None
    """Region of the bucket, for example eu-west-1. Detected if not set."""
    credentials_secret_ref: ObjectRef | None = Field(
        default=None,
        description=f"Secret with the keys {ACCESS_KEY_ID} and {SECRET_ACCESS_KEY}, and for temporary credentials"
        f" {SESSION_TOKEN}. When it changes, running jobs get the new credentials.",
    )
    web_identity: WebIdentityRole | None = None
    """Instead of credentialsSecretRef: temporary credentials of a role, which the operator gets and renews itself."""
    ca_secret_ref: CASecretRef | None = None
    """CA certificates that the store's certificate is checked with, if it is not from a public CA."""
    insecure_skip_verify: bool = False
    """Do not verify the store's TLS certificate. For tests only: anyone on the network path can then read and change
    the data."""
    addressing: Addressing = Addressing.AUTO
    """Position of the bucket in URLs: Path (https://store/bucket/key), Virtual (https://bucket.store/key), or Auto,
    which is right for most stores."""
    server_side_encryption: ServerSideEncryption | None = None
    """Asks the store to encrypt each object that is written. Unset: as the bucket is configured."""
    storage_class: Annotated[str, Field(min_length=1, max_length=64)] | None = None
    """Storage class of new chunks, for example STANDARD_IA. It must be one that is read at once, not an archive. Other
    objects are small and keep the default class."""

    @model_validator(mode="after")
    def _has_one_access(self) -> Self:
        if (self.credentials_secret_ref is None) == (self.web_identity is None):
            raise PydanticCustomError("one_access", "set exactly one of credentialsSecretRef and webIdentity")
        return self


class PlainBackups(StrEnum):
    REFUSED = "Refused"
    READABLE = "Readable"


class Encryption(ApiModel):
    """Encryption of new backups. The operator encrypts them before it sends them to the store."""

    key_secret_ref: ObjectRef
    """Secret with the keys that open the bank. Each entry is one key: 32 random bytes, or their base64 (`cinderbank
    bank key generate` creates one). Any of the keys opens all backups. Store a copy of one outside of the cluster:
    without a key the backups are lost."""
    plain_backups: PlainBackups = PlainBackups.REFUSED
    """Whether unencrypted backups may be restored. Set Readable for a bank that was first used without a key. Anyone
    who can write to the bucket could then replace an encrypted backup by an unencrypted one."""


class ObjectLock(ApiModel):
    """Object lock for every object that a backup needs. The bucket must have object lock enabled."""

    mode: LockMode
    """Compliance: nobody can end a lock, not even the owner of the store. Governance: whoever has the right
    s3:BypassGovernanceRetention can, and on MinIO whoever may set a lock."""
    days: Annotated[int, Field(ge=1, le=MOST_DAYS)]
    """Each backup can be restored for at least this many days after it was made. Its objects are locked, and paid for, up
    to 11 days longer."""


class Validation(ApiModel):
    """Regular validation: tests whether the bank can be used."""

    interval: Duration = "5m"
    """Time between two validations, for example 5m. A ReadWrite bank is validated at least every 6 hours, which shows
    other clusters that its backups have an owner."""


class ScheduledCheck(ApiModel):
    """Regular BankChecks of the whole bank."""

    rules = (SAMPLE_RULE,)

    interval: Duration = "168h"
    """Time between two BankChecks, for example 168h."""
    level: CheckLevel = CheckLevel.EXISTENCE
    """Level of the BankChecks: Manifest, Existence, Sample or Full. Sample and Full read stored data, which some stores
    charge for."""
    sample_percent: Annotated[int, Field(ge=1, le=100)] | None = None
    """For level Sample: the share of chunks that each BankCheck reads, in percent. Each BankCheck continues where the
    last one ended, so 100/samplePercent BankChecks read everything."""


class Maintenance(ApiModel):
    """Regular maintenance: collections, which delete chunks of deleted backups and of aborted sessions, and checks."""

    interval: Duration = "24h"
    """Time between two collections, for example 24h."""
    max_delete_percent: Annotated[int, Field(ge=1, le=100)] = 50
    """A collection that would delete a larger share of all chunks, in percent, deletes nothing and reports an error."""
    check: ScheduledCheck = ScheduledCheck()
    """BankChecks of the whole bank. The first one is created one interval after the BackupBank. The newest 3 are kept.
    """
    suspend: bool = False
    """Stops collections and checks. If several ReadWrite BackupBanks use the same bank, one of them with maintenance is
    enough; more do no harm."""


class Limits(ApiModel):
    """Limits for the transfers of this bank."""

    concurrent_transfers: Annotated[int, Field(ge=1, le=1000)] | None = None
    """Maximum number of transfers of this bank that run at once. The limit of the operator
    (CINDERBANK_MAX_CONCURRENT_TRANSFERS) holds as well. Unset: only that limit holds."""
    bandwidth_mib_per_second: Annotated[int, Field(ge=1, le=1 << 20)] | None = None
    """Maximum bandwidth between this operator and the bank in MiB per second, in each direction, for all transfers
    together. Each transfer gets an equal share: this value divided by concurrentTransfers, or by the limit of the
    operator, even while fewer transfers run. A value with which a transfer could never end is rejected (LimitsTooLow).
    Unset: no limit."""
    concurrent_requests: Annotated[int, Field(ge=1, le=1000)] | None = None
    """Maximum number of requests that each transfer, check or collection has in flight to this bank. Unset: about 6 for
    a store nearby, and for a distant one as many as fit into the memory of a Job, about 40. SlowDown lowers both."""


class PlainCopy(StrEnum):
    REFUSED = "Refused"
    ALLOWED = "Allowed"


class CopyTo(ObjectRef):
    """Another BackupBank, which gets a copy of every backup."""

    plain_copy: PlainCopy = PlainCopy.REFUSED
    """Whether encrypted backups may be copied into a bank without encryption. Anyone who can read its bucket can then
    read them."""


class BackupBankSpec(ApiModel):
    """The bucket, and the site that writes to it with this object."""

    rules = (
        immutable("site", "create a new BackupBank instead", required=True),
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
            "a BackupBank with at only restores; `cinderbank bank copy --at` copies",
        ),
    )

    s3: S3
    """The bucket of the bank."""
    site: SiteName
    """Name of this site, for example paris-1. It is stored in every backup. Each site that writes to the bank needs its
    own name. Cannot be changed."""
    access_mode: AccessMode = AccessMode.READ_WRITE
    """ReadWrite, or ReadOnly to only restore from the bank of another site; the S3 credentials then need no write
    permission. Can be changed."""
    encryption: Encryption | None = None
    """Encrypts new backups with AES-256-GCM. Can be added later, but not removed. Unset: backups are stored
    unencrypted."""
    chunk_size_mib: Annotated[Literal[1, 2, 4, 8, 16], Field(json_schema_extra={"type": "integer"})] = 4
    """Size in MiB of the chunks that a volume is split into (1, 2, 4, 8 or 16). With small chunks more unchanged data
    is found; large ones need fewer requests. Applies to new backups."""
    patches: bool | None = None
    """Stores only the changed blocks of a chunk. Unset: on in a bank that was created with patches, as all new ones are.
    Upgrade every site of an older bank before you set it: versions before 0.3.0 cannot read such backups. Applies to new
    backups."""
    limits: Limits = Limits()
    """Limits for the transfers of this bank. A change applies to new transfers."""
    validation: Validation = Validation()
    """Regular validation: tests whether the bank can be used."""
    catalog: Catalog = Catalog()
    """RecoveryPoints: which backups of the bank are mirrored as objects."""
    maintenance: Maintenance = Maintenance()
    """Frees space in the bank and checks it. Never runs if accessMode is ReadOnly."""
    copy_to: CopyTo | None = None
    """Another BackupBank, which gets a copy of every backup of spec.site. It must have the same site and accessMode
    ReadWrite. A copy is deleted 7 days after its backup was deleted. Can be changed; existing copies stay."""
    lock: ObjectLock | None = None
    """Locks each new backup and copy in this bank, so that not even these S3 keys can destroy it. Can be changed; existing
    locks stay. Unset: nothing is locked."""
    at: Time | None = None
    """Opens a bucket with versions as it was at this time, for example 2026-03-01T04:00:00Z, to restore after its objects
    were deleted or overwritten. `cinderbank bank history` finds the time. The bank is then ReadOnly, whatever accessMode
    says."""


def is_read_only(spec: BackupBankSpec) -> bool:
    """Also for a view of a spec."""
    return spec.access_mode == AccessMode.READ_ONLY or spec.at is not None


_NEWEST = ".status.{}.newestSnapshotTime"

BACKUP_BANK = Resource(
    kind="BackupBank",
    plural="backupbanks",
    short_name="bank",
    description="BackupBank is a place where backups are stored: a bucket of an S3 store, or a folder in"
    " it. Deleting the object deletes nothing in the bucket.",
    spec=BackupBankSpec,
    status=BackupBankStatus,
    status_default={"conditions": WAITING},
    columns=(
        Column("Ready", condition_path("Ready"), "True if the bank can be used"),
        REASON,
        Column("Site", ".spec.site", "Site that writes with this object"),
        Column("Bucket", ".spec.s3.bucket", "Bucket"),
        Column("Access", ".spec.accessMode", "ReadWrite or ReadOnly"),
        Column("Backups", ".status.counts.backups", "Backups in the bank", type="integer"),
        Column("Stored", ".status.counts.stored", "Size of these backups in the bank"),
        Column("Newest", _NEWEST.format("counts"), "Snapshot time of the newest backup", type="date"),
        Column("Validated", ".status.lastValidationTime", "Last validation", type="date"),
        AGE,
        Column("Endpoint", ".spec.s3.endpoint", "The S3 store", wide=True),
        Column("Prefix", ".spec.s3.prefix", "Folder in the bucket", wide=True),
        Column("Own", ".status.siteCounts.backups", "Backups of spec.site", type="integer", wide=True),
        Column("Own-Newest", _NEWEST.format("siteCounts"), "Newest backup of spec.site", type="date", wide=True),
        Column("Copied", condition_path("Copied"), "True if every backup has a copy", wide=True),
        Column("Lock-Days", ".spec.lock.days", "Days for which each backup is locked", type="integer", wide=True),
        Column("At", ".spec.at", "It shows the bank as it was then, read-only", wide=True),
        Column("Bank-ID", ".status.bankID", "Id of the bank", wide=True),
        MESSAGE,
    ),
)
