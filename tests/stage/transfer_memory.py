"""Measures the peak memory of the transfer processes on this machine."""

import json
import re
import threading
from pathlib import Path


class TransferMemory(threading.Thread):
    """Polls VmHWM of every transfer. The last value is its peak."""

    def __init__(self) -> None:
        super().__init__(daemon=True)
        self.peaks_kib: dict[tuple[str, int], int] = {}
        """By kind (backup, restore) and the volume's size in bytes."""
        self._ended = threading.Event()

    def run(self) -> None:
        while not self._ended.wait(0.5):
            for process in Path("/proc").glob("[0-9]*"):
                try:
                    self._look(process)
                except OSError, ValueError, LookupError:
                    continue  # the process has just ended

    def stop(self) -> None:
        self._ended.set()
        self.join()

    def _look(self, process: Path) -> None:
        *_, job_file, _ = (process / "cmdline").read_bytes().decode().split("\0")
        if "/transfer-" not in job_file:
            return
        request = json.loads(Path(job_file).read_text())["request"]
        key = (request["kind"], request["size_bytes"])
        peak = re.search(r"VmHWM:\s+(\d+) kB", (process / "status").read_text())
        if peak is not None:
            self.peaks_kib[key] = max(self.peaks_kib.get(key, 0), int(peak[1]))
