"""The root disks of the servers that drivers/rig_compute.py runs. A test writes them, and chooses how a snapshot ends."""

from enum import Enum
from pathlib import Path

from tests.environment.files import write_atomically


class Snapshot(Enum):
    """What the compute driver does when it is asked for an image."""

    RAW = "raw"
    QCOW2 = "qcow2"
    COMPRESSED = "compressed"
    FAIL = "fail"
    """It raises an error, so Nova deletes the image."""
    ABANDON = "abandon"
    """The image stays queued and the server loses its task_state, as after a restart of nova-compute."""
    HOLD = "hold"
    """It waits in the task_state image_pending_upload until the test chooses something else or deletes the server."""


class RootDisk:
    def __init__(self, nova_state: Path, server_id: str) -> None:
        self.folder = nova_state / "root-disks" / server_id
        self.file = self.folder / "disk"
        """Raw and sparse. It starts as zeros, whatever the server's image contains."""

    def create(self, size_gib: int) -> None:
        self.folder.mkdir(parents=True, exist_ok=True)
        with self.file.open("wb") as file:
            file.truncate(size_gib << 30)

    @property
    def snapshot(self) -> Snapshot:
        try:
            return Snapshot((self.folder / "snapshot").read_text())
        except FileNotFoundError:
            return Snapshot.QCOW2

    @snapshot.setter
    def snapshot(self, chosen: Snapshot) -> None:
        write_atomically(self.folder / "snapshot", chosen.value)
