"""Reads the Secrets of clouds and banks, and writes their CA certificates to files."""

from __future__ import annotations

import hashlib
import os
import threading
from contextlib import suppress
from pathlib import Path

from cinderbank.errors import InvalidSpec
from cinderbank.kube.client import KubeSecrets, Secret
from cinderbank.process import write_secret_files

AUTHORITY_BYTES = 512 << 10
"""Maximum size of one CA file: twice the complete CA bundle of a system."""

AUTHORITIES_BYTES = 16 << 20
"""Maximum size of all CA files together."""


def authority_file(folder: Path, content: bytes) -> Path:
    """Writes CA certificates to a file that is named by their content, and returns its path. Call it in every
    reconciliation: each new socket reads the file, and when all files together exceed AUTHORITIES_BYTES, those not
    requested for the longest time are deleted. The limit is there because temporary files share one small file system,
    and a project can change its Secret as often as it likes.

    Raises InvalidSpec if the content is too long.
    """
    if len(content) > AUTHORITY_BYTES:
        raise InvalidSpec(
            f"the CA certificates have {len(content)} bytes, the maximum is {AUTHORITY_BYTES}; keep only"
            " those that this server needs"
        )
    path = folder / f"{hashlib.sha256(content).hexdigest()}.pem"
    try:
        os.utime(path)
    except FileNotFoundError:
        _write_atomically(path, content)
        _delete_oldest(folder)
    return path


def _write_atomically(path: Path, content: bytes) -> None:
    """Other threads never see a partly written file, even when the disk is full."""
    new = path.with_suffix(f".{threading.get_ident()}")
    try:
        write_secret_files(path.parent, {new.name: content})
        new.replace(path)
    finally:
        new.unlink(missing_ok=True)


def _delete_oldest(folder: Path) -> None:
    files = []
    for path in folder.glob("*.pem"):
        with suppress(FileNotFoundError):  # another thread does the same
            files.append((path.stat(), path))
    left_bytes = AUTHORITIES_BYTES
    for found, path in sorted(files, key=lambda file: file[0].st_mtime_ns, reverse=True):
        left_bytes -= found.st_size
        if left_bytes < 0:
            path.unlink(missing_ok=True)


def need_secret(secrets: KubeSecrets, namespace: str, name: str) -> Secret:
    found = secrets.find(namespace, name)
    if found is None:
        raise InvalidSpec(
            f"Secret {namespace}/{name} does not exist; create it, and work continues automatically",
            reason="SecretNotFound",
        )
    return found
