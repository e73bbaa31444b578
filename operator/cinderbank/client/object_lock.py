"""Describes until when a backup is locked, and what that means for its deletion. Pure functions."""

from datetime import datetime

from cinderbank.api.backup_bank import BackupBankSpec
from cinderbank.errors import format_count
from cinderbank.text.time_format import format_time


def is_locked(until: datetime | None, now: datetime) -> bool:
    return until is not None and until > now


def format_lock(until: datetime | None, now: datetime) -> str:
    if until is None:
        return ""
    return format_time(until) if is_locked(until, now) else f"ended {format_time(until)}"


def format_lock_setting(spec: BackupBankSpec) -> str:
    """Describe the lock that new backups of a bank get, or return "". With `at` there are no new backups."""
    if spec.lock is None or spec.at is not None:
        return ""
    return f"{spec.lock.mode}, {format_count(spec.lock.days, 'day')}"


def locked_data_note(whose: str, until: datetime | None, now: datetime) -> str:
    """Return sentences to append, on the locked data that outlasts a deletion, or "". `whose` is their subject."""
    if until is None or not is_locked(until, now):
        return ""
    return (
        f" {whose} is locked: its data stays in the bucket, and is billed, until {format_time(until)}. Until then"
        " `--bucket-time` with a time before the deletion can still read it."
    )
