"""Warnings about irreversible steps: a new bank, a new key, the first key of a bank with backups, and locks."""

from cinderbank.bank.catalog import listing
from cinderbank.bank.format.crypto import list_keys
from cinderbank.bank.object_lock.locks import LockSetting
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.bank.store.versions import LockMode

KEEP_KEY_ADVICE = "Keep a copy of the key in another place: without it nobody can restore the backups that it encrypts."


def new_bank_warning(where: str, site: str, *, is_encrypted: bool) -> str:
    store, place = ("directory", "the path") if where.startswith("/") else ("bucket", "bucket and prefix")
    how = (
        f"encrypted. {KEEP_KEY_ADVICE}"
        if is_encrypted
        else f"not encrypted: whoever can read the {store} can read them."
    )
    return (
        f"This creates a new bank at {where}. If you expected backups there, correct {place}. New backups"
        f" belong to site {site}, and are {how}"
    )


def first_key_warning(store: ObjectStore, way_to_read: str) -> str:
    """Return a warning if the bank has backups but no key, else "". `way_to_read` says how to keep them readable."""
    if list_keys(store).wrapped or next(listing.list_backup_keys(store), None) is None:
        return ""
    return (
        f"Warning: the bank has backups, and they stay unencrypted. With a key, a restore refuses them unless you {way_to_read}."
        f" Every site needs the key from now on, and encryption cannot be turned off again. {KEEP_KEY_ADVICE}"
    )


def lock_warning(lock: LockSetting, chunk_size_mib: int) -> str:
    who = (
        "Nobody can end or shorten such a lock, not even the owner of the store, and the bucket cannot be deleted meanwhile."
        if lock.mode is LockMode.COMPLIANCE
        else "Credentials with s3:BypassGovernanceRetention can remove such a lock. On MinIO, so can this site's."
    )
    return (
        f"Each new backup is locked for {lock.days} to {lock.max_days} days in {lock.mode} mode. {who} You pay for its data"
        " that long, even if it is deleted or was made by mistake. Unchanged data costs one request per chunk every"
        f" {lock.generation_days} days: {(1 << 20) // chunk_size_mib:,} for a TiB. Space is freed only by a lifecycle rule,"
        " which `cinderbank bank policy --lifecycle` prints."
    )
