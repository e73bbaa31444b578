"""Opens the store and the bank of a BankConfig. Nothing is read or written before their first use."""

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.bank.store.limiter import RequestLimiter
from cinderbank.errors import InvalidSpec
from cinderbank.stores.config import BankConfig, Directory
from cinderbank.stores.filesystem import FilesystemStore
from cinderbank.stores.patience import Patience
from cinderbank.stores.s3.bandwidth import Bandwidth
from cinderbank.stores.s3.credential_renewal import Renewal
from cinderbank.stores.s3.store import S3Store

Store = S3Store | FilesystemStore


def open_store(config: BankConfig, renewal: Renewal | None = None, patience: Patience | None = None) -> Store:
    """Return the store, which the caller closes. `renewal` replaces refused S3 keys, and `patience` waits out an outage
    of S3. Raises InvalidSpec."""
    if isinstance(config.location, Directory):
        return FilesystemStore(config.location.path, config.concurrent_requests)
    if config.credentials is None:
        raise InvalidSpec(f"bucket {config.location.bucket} needs S3 credentials", reason="CredentialsMissing")
    limit = config.bandwidth_bytes_per_second
    return S3Store(
        config.location,
        config.credentials,
        bandwidth=Bandwidth(limit) if limit is not None else None,
        limiter=RequestLimiter(config.concurrent_requests, limit),
        renewal=renewal,
        patience=patience,
    )


def open_bank(config: BankConfig, store: ObjectStore) -> StoredBank:
    """Return the bank in `store`, which `config` locates. Raises Unsupported for `at` in a store without versions."""
    return StoredBank(
        store,
        config.site,
        config.read_only,
        config.bank_id,
        keks=config.keks,
        accepts_plain=config.accepts_plain,
        newest_data_key=config.newest_data_key,
        patches=config.patches,
        families=config.families,
        lock=config.lock,
        at=config.at,
        read_back_period=config.read_back_period,
    )
