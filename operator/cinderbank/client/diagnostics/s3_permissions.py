"""Finds out whether the S3 keys of a site could destroy a backup."""

import uuid
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.object_lock.locks import LockSetting
from cinderbank.bank.store.interface import MAX_CONTROL_BYTES, delete_on_exit
from cinderbank.bank.store.versions import BucketLock, LockMode, LockRetention
from cinderbank.client.diagnostics.findings import Finding
from cinderbank.errors import Forbidden
from cinderbank.stores.s3.store import S3Store

TOPIC = "S3 keys"
RESTRICT_ADVICE = "Give them only the permissions that `cinderbank bank policy` prints."


@dataclass(frozen=True, slots=True)
class S3Exposure:
    lock: LockSetting | None
    is_read_only: bool
    bucket: BucketLock | None
    """The bucket's Object Lock configuration, or None if the keys may not read it."""
    has_versions: bool
    may_delete_versions: bool
    may_end_locks: bool | None = None
    """Whether the keys can shorten a lock in Governance mode. None if it was not tried."""


def probe_exposure(bank: StoredBank, store: S3Store, *, writes: bool = False) -> S3Exposure:
    """Test what the S3 keys of the bank's `store` may destroy. Read-only unless `writes`. Raises the store's errors."""
    store.get(layout.BANK, MAX_CONTROL_BYTES)  # the response shows whether objects have versions
    bucket = None
    with suppress(Forbidden):
        bucket = store.bucket_lock()
    has_versions = store.has_named_version or (bucket is not None and bucket.is_enabled)
    may_delete = has_versions and store.may_delete_versions(layout.probe(bank.site, str(uuid.uuid4())))
    tries = writes and not bank.read_only and bank.lock is not None and bank.lock.mode is LockMode.GOVERNANCE
    may_end = _may_end_locks(bank, store) if tries else None
    return S3Exposure(bank.lock, bank.read_only, bucket, has_versions, may_delete, may_end)


def _may_end_locks(bank: StoredBank, store: S3Store) -> bool | None:
    """Try to shorten the lock of a probe object, which leaves a version of a few bytes. Only an attempt is reliable:
    MinIO lets all keys that may extend a lock shorten it, whatever their policy denies."""
    key, now = layout.probe(bank.site, str(uuid.uuid4())), bank.now().replace(microsecond=0)
    shorter, longer = (LockRetention(LockMode.GOVERNANCE, now + timedelta(hours=each)) for each in (1, 2))
    with delete_on_exit(store, key):
        store.put_locked(key, key.encode(), longer)
        version = next(store.list_versions(key), None)
        return None if version is None else store.retain(version, shorter, bypasses=True)


def exposure_findings(found: S3Exposure, name: str) -> Iterator[Finding]:
    """Report whether the S3 keys can destroy backups. `name` is the bank's name in the messages."""
    keys, lock = f"The S3 credentials of {name}", found.lock
    if found.is_read_only:
        if found.may_delete_versions:
            yield Finding(
                "warning",
                TOPIC,
                f"{keys} are only used for restores, but can destroy backups that are not locked. {RESTRICT_ADVICE}",
            )
        else:
            yield Finding(
                "note",
                TOPIC,
                f"{keys} are only used for restores. If they have write permission, they can damage backups. {RESTRICT_ADVICE}",
            )
    elif lock is None:
        yield _no_lock_finding(found, keys)
        if found.bucket is not None and found.bucket.default_days:
            text = (
                f"The bucket of {name} has a default retention of {found.bucket.default_days} days, but the bank has no"
                " `lock`. That does not protect a backup: the chunks and keys that it shares with older ones lose their"
                " lock first. Set `lock`, and remove the default retention (docs/locks.md)."
            )
            yield Finding("warning", TOPIC, text)
    elif found.bucket is not None and not found.bucket.is_enabled:
        yield Finding(
            "problem", TOPIC, f"{keys} can destroy every backup: the bucket has no S3 Object Lock (docs/locks.md)."
        )
    elif found.may_end_locks:
        text = (
            f"{keys} can remove the lock of every backup, and so destroy it, at the latest through the lifecycle rule."
            f" {RESTRICT_ADVICE} If they have only those permissions, as on MinIO, use Compliance mode."
        )
        yield Finding("warning", TOPIC, text)
    elif lock.mode is LockMode.GOVERNANCE and found.may_delete_versions:
        text = (
            f"{keys} may delete object versions. They can destroy every backup if they may also bypass Governance."
            f" {RESTRICT_ADVICE}"
        )
        yield Finding("warning", TOPIC, text)
    elif lock.mode is LockMode.GOVERNANCE and found.may_end_locks is None:
        text = (
            f"{keys} cannot delete versions. If they can remove a lock in Governance mode, as on MinIO, they can"
            " destroy backups through the lifecycle rule. `cinderbank bank verify-store` tests that."
        )
        yield Finding("note", TOPIC, text)
    else:
        text = f"{keys} cannot destroy a backup while it is locked, for {lock.days} days or more."
        yield Finding(
            "ok", TOPIC, f"{text} They can destroy all others. {RESTRICT_ADVICE}" if found.may_delete_versions else text
        )


def _no_lock_finding(exposure: S3Exposure, keys: str) -> Finding:
    if not exposure.has_versions:
        reason = "the bucket is not versioned"
    elif exposure.may_delete_versions:
        reason = "they may delete versions"
    else:
        text = (
            f"{keys} cannot delete versions. They can destroy backups if they may change the bucket's versioning or"
            " lifecycle, or once a lifecycle rule has removed old versions. `lock` prevents both (docs/locks.md)."
        )
        return Finding("note", TOPIC, text)
    return Finding(
        "note", TOPIC, f"{keys} can destroy every backup: {reason}, and the bank has no `lock` (docs/locks.md)."
    )
