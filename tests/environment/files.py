"""Writes the files of the test environment, which several test processes write and read at once."""

import os
import tempfile
from pathlib import Path

PRIVATE = 0o600
READABLE_BY_ALL = 0o644


def write_atomically(path: Path, content: str, mode: int = READABLE_BY_ALL) -> None:
    """Replace the file in one step. Readers see one writer's whole content, however many write at once."""
    # Each writer has its own temporary file. With a shared name, one renames it while another still needs it.
    descriptor, temporary = tempfile.mkstemp(prefix=f".{path.name}.", dir=path.parent)
    try:
        with open(descriptor, "w") as file:
            os.fchmod(descriptor, mode)
            file.write(content)
        os.replace(temporary, path)
    finally:
        Path(temporary).unlink(missing_ok=True)
