"""Decides whether the operator has stopped updating a status. Such a status keeps its last, often healthy, values."""

from datetime import datetime

from cinderbank.api.protection_status import MAX_REPORT_AGE
from cinderbank.api.view import BackupBank, ClusterBackupBank
from cinderbank.errors import InvalidSpec
from cinderbank.model import parse_duration
from cinderbank.text.time_format import format_time


def why_bank_is_stale(bank: BackupBank, now: datetime) -> str:
    """Return a message if the validation of a ready bank is long overdue, else "". A team has no other sign."""
    last = bank.status.last_validation_time
    if last is None or not bank.holds("Ready"):
        return ""
    try:
        interval = parse_duration(bank.spec.validation.interval, "spec.validation.interval")
    except InvalidSpec:  # the operator reports that
        return ""
    return _stale_message(last) if now - last > interval + MAX_REPORT_AGE else ""


def why_cluster_bank_is_stale(parent: ClusterBackupBank, now: datetime) -> str:
    """Return a message if the status is out of date, else "". An operator of version 0.5.0 writes no time of check."""
    last = parent.status.last_check_time
    return _stale_message(last) if last and now - last > MAX_REPORT_AGE else ""


def _stale_message(last: datetime) -> str:
    return f"the operator has not confirmed this status since {format_time(last)}, so backups may have stopped"
