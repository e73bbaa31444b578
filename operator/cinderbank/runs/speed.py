"""Says whether Glance moves a volume faster than a device does. Pure functions.

A device costs a fixed wait for the kubelet. Glance costs time for each GiB, which Cinder and Glance copy and hash. The
waits of runs that work at once pass together, while their copies add up. So with N runs each saves only 1/N of the wait.

The constants are least-squares fits to the seconds by which the two transports differed in `make bench PARTS=peers`.
docs/adr/0035-auto-takes-the-faster-transport.md has the measurements.
"""

from __future__ import annotations

from dataclasses import dataclass

from cinderbank.facts import GIB


@dataclass(frozen=True, slots=True)
class Costs:
    """What one transport takes longer than the other."""

    device_seconds: float
    glance_seconds_per_gib: float
    """For each GiB of the volume's size."""
    glance_seconds_per_data_gib: float
    """In addition, for each GiB that is not zeros."""


BACKUP_COSTS = Costs(device_seconds=10.3, glance_seconds_per_gib=0.7, glance_seconds_per_data_gib=11.6)
"""With a VDI image. No volume above 14 GiB goes through Glance, which limits the loss if it has filled up since."""
RESTORE_COSTS = Costs(device_seconds=17.2, glance_seconds_per_gib=2.5, glance_seconds_per_data_gib=18.7)
"""With a qcow2 image."""


def glance_saves_seconds(costs: Costs, size_bytes: int, data_bytes: int, runs_at_once: int = 1) -> float:
    """How much sooner the run is expected to end through Glance. Negative if a device is faster."""
    copying = (costs.glance_seconds_per_gib * size_bytes + costs.glance_seconds_per_data_gib * data_bytes) / GIB
    return costs.device_seconds / max(runs_at_once, 1) - copying
