"""The settings of a bank. A BackupBank, a bank file and a URL each give one BankConfig."""

from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Annotated

from pydantic import Field

from cinderbank.bank.data.read_back_calendar import DEFAULT_READ_BACK_DAYS
from cinderbank.bank.format.chunk import DEFAULT_CHUNK_BYTES
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.object_lock.locks import LockSetting
from cinderbank.bank.store.interface import RETRIEVAL_FEE_CLASSES
from cinderbank.stores.s3.signed_http import S3Credentials, S3Location
from cinderbank.stores.s3.web_identity import WebIdentity


@dataclass(frozen=True, slots=True)
class Directory:
    path: str
    """Absolute, so that it means the same in every process."""


@dataclass(frozen=True, slots=True)
class BankConfig:
    """Everything that is needed to open a bank. This is also its form in a job file, which must not change for a
    bucket: jobs outlive an upgrade of the operator, and refuse unknown fields."""

    location: S3Location | Directory
    credentials: S3Credentials | WebIdentity | None
    """None for a directory."""
    site: str
    read_only: bool = False
    bank_id: str | None = None
    """The expected id of the bank."""
    authorities: bytes | None = field(default=None, repr=False)
    """CA certificates (PEM). They replace `location.ca_file`, because a job's Pod lacks the operator's files."""
    chunk_bytes: int = DEFAULT_CHUNK_BYTES
    keks: tuple[KeyEncryptionKey, ...] = ()
    """The bank's key-encryption keys; empty in a bank without encryption."""
    newest_data_key: str | None = None
    """The newest data key that has been used to encrypt; no older one is used for that again."""
    accepts_plain: bool = False
    bandwidth_bytes_per_second: Annotated[int, Field(ge=1)] | None = None
    """The bandwidth limit of each transfer to and from the bank; None for no limit."""
    concurrent_transfers: int | None = None
    """The maximum number of concurrent transfers with this bank, or None. The runner's slots apply too."""
    patches: bool | None = None
    """Whether new backups store patches. None: as bank.json says."""
    families: bool | None = None
    """Whether a volume's first backup may build on a related volume. None: as bank.json says."""
    concurrent_requests: Annotated[int, Field(ge=1)] | None = None
    """The maximum number of requests that a job has in flight to the bank; None for as many as its memory allows."""
    lock: LockSetting | None = None
    at: datetime | None = None
    read_back_days: Annotated[int, Field(ge=0)] = DEFAULT_READ_BACK_DAYS

    @property
    def read_back_period(self) -> timedelta | None:
        """The time in which backups read back all chunks that they reuse; None if they read none."""
        storage_class = self.location.writing.storage_class if isinstance(self.location, S3Location) else ""
        if not self.read_back_days or storage_class.upper() in RETRIEVAL_FEE_CLASSES:
            return None
        return timedelta(days=self.read_back_days)

    @property
    def place(self) -> str:
        """A key that identifies the location. It omits the name of the CA file, which differs between operators."""
        return repr(self.location if isinstance(self.location, Directory) else replace(self.location, ca_file=None))
