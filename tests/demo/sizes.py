"""Accounts for every MiB of the demo's volume."""

from collections.abc import Mapping
from typing import Any

MIB = 1 << 20
OVERHEAD = 0.05
"""The share by which the bank may be larger than the data, because it also has headers and block hashes."""


class DemoFailed(Exception):
    """It did not do what it is to show; the message says what."""


def sizes(progress: Mapping[str, Any], data_mib: int) -> list[tuple[str, str]]:
    """Returns the rows for `status.progress` of a first backup: the volume's size, then the parts that add up to it.

    bytesZero counts only whole chunks. The zeros that share a chunk with data have no figure in the status, so they are the
    remainder. That is true only if the bank holds just the `data_mib` of random data; otherwise DemoFailed is raised.
    """
    total, skipped, stored = (round(progress[name] / MIB) for name in ("bytesTotal", "bytesZero", "bytesStored"))
    if not data_mib <= stored <= data_mib * (1 + OVERHEAD) or skipped + stored > total or progress["bytesReused"]:
        raise DemoFailed(f"the sizes do not add up for a volume with {data_mib} MiB of data: {dict(progress)}")
    rows = {
        "volume": total,
        "  zeros in empty chunks, skipped": skipped,
        "  zeros next to data, removed by compression": total - skipped - stored,
        "  stored in the bank": stored,
    }
    return [(name, f"{mib:,} MiB") for name, mib in rows.items()]
