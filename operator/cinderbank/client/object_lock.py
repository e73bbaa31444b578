"""Describes until when a backup is locked, and what that means for its deletion. Pure functions."""

from __future__ import annotations

from datetime import datetime

from cinderbank.api.backup_bank import BackupBankSpec


def shown_time(moment: datetime) -> str:
    """Format a time that is already in UTC, as the times of an object's view are."""
    return f"{moment:%Y-%m-%d %H:%M:%S}Z"


def is_locked(until: datetime | None, now: datetime) -> bool:
    return until is not None and until > now


def shown_lock(until: datetime | None, now: datetime) -> str:
    """Return the end of a backup's lock, prefixed with "ended" if it is past, or "" if it never had a lock."""
    if until is None:
        return ""
    return shown_time(until) if is_locked(until, now) else f"ended {shown_time(until)}"


def shown_setting(spec: BackupBankSpec) -> str:
    """Describe the lock that new backups of a bank get, or return "". With `at` there are no new backups."""
    if spec.lock is None or spec.at is not None:
        return ""
    return f"{spec.lock.mode}, {spec.lock.days} day{'s' * (spec.lock.days != 1)}"


def after_deletion(whose: str, until: datetime | None, now: datetime) -> str:
    """Return sentences to append, on the locked data that outlasts a deletion, or "". `whose` is their subject."""
    if until is None or not is_locked(until, now):
        return ""
    return (
        f" {whose} is locked: its data stays in the bucket, and is billed, until {shown_time(until)}. Until then"
        " `--bucket-time` with a time before the deletion can still read it."
    )
