"""The function with which `files get --tar` wrote its archive up to 0.4.0."""

from __future__ import annotations

import os
from collections.abc import Iterable
from pathlib import Path

from cinderbank.file_restore.extract import create_atomically


def write_file(path: Path, pieces: Iterable[bytes]) -> None:
    """Write a private file atomically. Raises as `create_atomically`."""
    with (
        create_atomically(path) as aside,
        open(aside, "xb", opener=lambda name, flags: os.open(name, flags, 0o600)) as file,
    ):
        file.writelines(pieces)
        file.flush()
        os.fsync(file.fileno())
