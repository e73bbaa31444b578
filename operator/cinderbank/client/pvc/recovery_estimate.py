"""Estimates how long the recovery of a cluster takes, and which limit decides that. Pure functions."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from cinderbank.api.backup_bank import BankLimits
from cinderbank.api.run_status import format_short_duration
from cinderbank.config import DEFAULT_CLOUD_REQUESTS_PER_SECOND
from cinderbank.controllers.context.bandwidth import bandwidth_share, bank_transfer_slots
from cinderbank.facts import MIB
from cinderbank.text.size_format import format_binary_size

JOB_BYTES_PER_SECOND = 200 * MIB
"""An assumption for a Job with the chart's resources. Nothing is known about the store and the nodes beforehand."""
JOB_START_SECONDS = 15
CLOUD_REQUESTS_PER_PVC = 12
"""To the busiest endpoint, without the polls of a long transfer."""
_DEFAULT_SLOTS = 8
_SLOTS_SETTING = "CINDERBANK_MAX_CONCURRENT_TRANSFERS"


@dataclass(frozen=True, slots=True)
class RecoveryLimits:
    """The settings that slow a recovery down. One that is unknown counts as its default."""

    banks: Mapping[str, BankLimits]
    """By namespace."""
    banks_field: str
    """Where the user sets those."""
    slots: int | None = None
    cloud_requests_per_second: int | None = None


@dataclass(frozen=True, slots=True)
class RecoveryEstimate:
    seconds: int
    setting: str
    """The setting that shortens the recovery if it is raised."""
    cause: str
    data_bytes: int
    job_bytes_per_second: int

    def __str__(self) -> str:
        duration = format_short_duration(math.ceil(self.seconds / 60) * 60)
        return (
            f"about {duration} for {format_binary_size(self.data_bytes)}, if each Job transfers"
            f" {format_binary_size(self.job_bytes_per_second)}/s and no standby has the data. The limit is"
            f" {self.cause}; to shorten it, raise {self.setting}"
        )


@dataclass(frozen=True, slots=True)
class _Bound:
    """The time that one limit needs at least."""

    seconds: float
    setting: str
    cause: str
    job_bytes_per_second: int


def estimate_recovery(data_bytes: Mapping[str, Sequence[int]], limits: RecoveryLimits) -> RecoveryEstimate:
    """`data_bytes` has the data of each volume, by namespace, and must not be empty. The limits apply at the same
    time, so the tightest one decides."""
    bound = max(_transfer_bounds(data_bytes, limits), key=lambda each: each.seconds)
    if bound.job_bytes_per_second < JOB_BYTES_PER_SECOND:  # more slots would only divide the same bandwidth
        bound = replace(bound, setting=f"{limits.banks_field}.bandwidthMiBPerSecond", cause="the bank's bandwidth")
    cloud_rate = limits.cloud_requests_per_second or DEFAULT_CLOUD_REQUESTS_PER_SECOND
    cloud_seconds = sum(map(len, data_bytes.values())) * CLOUD_REQUESTS_PER_PVC / cloud_rate
    if cloud_seconds > bound.seconds:
        cause = f"the rate of {cloud_rate} requests per second to the cloud"
        bound = replace(bound, seconds=cloud_seconds, setting="CINDERBANK_CLOUD_REQUESTS_PER_SECOND", cause=cause)
    total_bytes = sum(map(sum, data_bytes.values()))
    return RecoveryEstimate(
        math.ceil(bound.seconds), bound.setting, bound.cause, total_bytes, bound.job_bytes_per_second
    )


def _transfer_bounds(data_bytes: Mapping[str, Sequence[int]], limits: RecoveryLimits) -> list[_Bound]:
    """Return the bounds of the single Jobs, the cluster and the banks. Of equal ones, the first counts."""
    slots = limits.slots or _DEFAULT_SLOTS
    of_jobs = []
    of_banks = []
    total_seconds = 0.0
    for name, sizes in data_bytes.items():
        bank = limits.banks.get(name) or BankLimits()
        job_rate = min(bandwidth_share(bank, slots) or JOB_BYTES_PER_SECOND, JOB_BYTES_PER_SECOND)
        seconds = [JOB_START_SECONDS + each / job_rate for each in sizes]
        total_seconds += sum(seconds)
        of_jobs.append(_Bound(max(seconds), "the chart's jobs.resources", "the Job of the largest volume", job_rate))

        bank_slots = bank_transfer_slots(bank, slots)
        setting = f"{limits.banks_field}.concurrentTransfers" if bank_slots < slots else _SLOTS_SETTING
        cause = f"the number of Jobs of namespace {name}, {bank_slots} at once"
        of_banks.append(_Bound(sum(seconds) / bank_slots, setting, cause, job_rate))

    cluster_slots = slots + 1  # one is spare, for a second namespace
    cause = f"the number of Jobs, {cluster_slots} at once"
    fastest_rate = max(each.job_bytes_per_second for each in of_jobs)  # more slots help unless all banks are limited
    return [*of_jobs, _Bound(total_seconds / cluster_slots, _SLOTS_SETTING, cause, fastest_rate), *of_banks]
