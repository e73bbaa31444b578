"""Decides what status.size of a BackupBank shows. Pure functions."""

from datetime import datetime

from cinderbank.api.bank_status import BackupBankStatus, SizeStatus
from cinderbank.facts import JobFailed
from cinderbank.ports.jobs import GcEnded
from cinderbank.text.size_format import format_binary_size


def with_measured_size(status: BackupBankStatus, job: GcEnded | JobFailed, now: datetime) -> BackupBankStatus:
    """Return the status with the size that a garbage collection has measured."""
    if isinstance(job, JobFailed) or job.current_bytes is None:
        # Nothing was measured, as by a Job of version 0.5.0. The last size stays, and its time shows how old it is.
        return status
    if status.visibility is not None and status.visibility.hides_backups:
        return status.model_copy(update={"size": None})  # the job has measured the hidden backups too
    size = SizeStatus(
        current_bytes=job.current_bytes,
        current=format_binary_size(job.current_bytes),
        measured_time=now,
        backups=job.live_backups,
    )
    return without_outgrown_size(status.model_copy(update={"size": size}))


def without_outgrown_size(status: BackupBankStatus) -> BackupBankStatus:
    """Remove the size of an empty bank once it has backups. The first garbage collection runs when a bank is created,
    and its few bytes would be shown beside the first backups for a whole day."""
    was_empty = status.size is not None and status.size.backups == 0
    has_backups = status.counts is not None and status.counts.backups > 0
    if was_empty and has_backups:
        return status.model_copy(update={"size": None})
    return status
