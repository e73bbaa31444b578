"""Estimates how long the recovery of a cluster takes, and which limit decides that. Pure functions."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from cinderbank.api.run_status import format_binary_size, format_short_duration
from cinderbank.api.view import ClusterBackupBank
from cinderbank.config import DEFAULT_CLOUD_REQUESTS_PER_SECOND
from cinderbank.controllers.context.bandwidth import bandwidth_share, bank_transfer_slots
from cinderbank.facts import MIB

JOB_BYTES_PER_SECOND = 200 * MIB
"""An assumption for a Job with the chart's resources. Nothing is known about the store and the nodes beforehand."""
JOB_START_SECONDS = 15
CLOUD_REQUESTS_PER_PVC = 12
"""To the busiest endpoint, without the polls of a long transfer."""
_DEFAULT_SLOTS = 8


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


def estimate_recovery(data_bytes: Mapping[str, Sequence[int]], parent: ClusterBackupBank) -> RecoveryEstimate:
    """`data_bytes` has the data of each volume, by namespace, and must not be empty. The limits apply at the same
    time, so the tightest one decides."""
    # An operator of an earlier release does not report its settings.
    slots = parent.status.max_concurrent_transfers or _DEFAULT_SLOTS
    cloud_rate = parent.status.cloud_requests_per_second or DEFAULT_CLOUD_REQUESTS_PER_SECOND
    limits = parent.spec.bank.limits
    job_rate = min(bandwidth_share(limits, slots) or JOB_BYTES_PER_SECOND, JOB_BYTES_PER_SECOND)
    job_seconds = {name: _job_seconds(sizes, job_rate) for name, sizes in data_bytes.items()}

    bounds = _transfer_bounds(job_seconds, slots, bank_transfer_slots(limits, slots))
    seconds, setting, cause = max(bounds, key=lambda bound: bound[0])
    if job_rate < JOB_BYTES_PER_SECOND:  # more slots would only divide the same bandwidth
        setting = "spec.bank.limits.bandwidthMiBPerSecond"
        cause = "the bank's bandwidth"
    cloud_seconds = sum(map(len, data_bytes.values())) * CLOUD_REQUESTS_PER_PVC / cloud_rate
    if cloud_seconds > seconds:
        seconds = cloud_seconds
        setting = "CINDERBANK_CLOUD_REQUESTS_PER_SECOND"
        cause = f"the rate of {cloud_rate} requests per second to the cloud"
    return RecoveryEstimate(math.ceil(seconds), setting, cause, sum(map(sum, data_bytes.values())), job_rate)


def _job_seconds(data_bytes: Sequence[int], bytes_per_second: int) -> list[float]:
    return [JOB_START_SECONDS + each / bytes_per_second for each in data_bytes]


def _transfer_bounds(
    job_seconds: Mapping[str, Sequence[float]], slots: int, bank_slots: int
) -> Iterator[tuple[float, str, str]]:
    """Yield the seconds that each limit needs at least, its setting and its description. Of equal ones, the first
    counts."""
    yield max(map(max, job_seconds.values())), "the chart's jobs.resources", "the Job of the largest volume"
    operator_setting = "CINDERBANK_MAX_CONCURRENT_TRANSFERS"
    cluster_slots = slots + 1  # one is spare, for a second namespace
    total_seconds = sum(map(sum, job_seconds.values()))
    yield total_seconds / cluster_slots, operator_setting, f"the number of Jobs, {cluster_slots} at once"
    bank_setting = "spec.bank.limits.concurrentTransfers" if bank_slots < slots else operator_setting
    for name, seconds in job_seconds.items():
        yield sum(seconds) / bank_slots, bank_setting, f"the number of Jobs of namespace {name}, {bank_slots} at once"
