"""Divides the bandwidth limit of a BackupBank among its transfers, and checks that each gets enough."""

from cinderbank.api.backup_bank import BackupBankSpec, BankLimits
from cinderbank.bank.store.concurrency import MAX_POOL_CHUNKS
from cinderbank.errors import InvalidSpec
from cinderbank.facts import MIB
from cinderbank.runs.state import RunTimeouts
from cinderbank.transfer.pipeline import limits_for

TIMEOUT_FRACTION = 0.5
"""A transfer must be able to store its chunks in flight in this fraction of timeouts.noProgress; the rest is a margin
for a slow network. A transfer that hits that timeout is ended, and its retry would be no faster."""


def bandwidth_share(limits: BankLimits, slots: int) -> int | None:
    """Return the bandwidth of each transfer in bytes per second; None without a limit. The share is the same when fewer
    transfers run, because a running transfer does not know how many others there are."""
    if limits.bandwidth_mib_per_second is None:
        return None
    return limits.bandwidth_mib_per_second * MIB // bank_transfer_slots(limits, slots)


def bank_transfer_slots(limits: BankLimits, slots: int) -> int:
    """Return how many transfers share the bandwidth. `slots` is the number that this operator runs at once."""
    return min(limits.concurrent_transfers or slots, slots)


def require_enough_bandwidth(spec: BackupBankSpec, slots: int) -> None:
    """Raise InvalidSpec (LimitsTooLow) if a transfer with its share of the bandwidth would always end in NoProgress.

    The chunks in flight share that bandwidth, and at worst none is stored before all are. The default of
    timeouts.noProgress applies, as the timeouts of later backups are unknown. Latency does not matter: a transfer sends
    more at once only if its connection carries that in half a minute (`bank.store.concurrency`).
    """
    limits = spec.limits
    share = bandwidth_share(limits, slots)
    chunk_bytes = spec.chunk_size_mib * MIB
    pending_bytes = min(limits_for(chunk_bytes).in_flight, limits.concurrent_requests or MAX_POOL_CHUNKS) * chunk_bytes
    timeout_seconds = RunTimeouts().no_progress.total_seconds()
    min_share = int(pending_bytes / (timeout_seconds * TIMEOUT_FRACTION)) + 1
    if share is None or share >= min_share:
        return
    limit, count = limits.bandwidth_mib_per_second or 0, bank_transfer_slots(limits, slots)
    raise InvalidSpec(
        f"spec.limits.bandwidthMiBPerSecond is {limit}, shared by {count} transfers (concurrentTransfers, and what"
        f" the operator runs at once): {share // 1024} KiB/s each. A transfer sends {pending_bytes // MIB} MiB at"
        f" once, which takes {pending_bytes / share:.0f} s, and it is stopped when nothing was stored for"
        f" {timeout_seconds:.0f} s (timeouts.noProgress). Set at least {-(-min_share * count // MIB)} MiB per second,"
        f" or concurrentTransfers to {limit * MIB // min_share} at most",
        reason="LimitsTooLow",
    )
