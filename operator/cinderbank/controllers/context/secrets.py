"""Reads the Secrets of clouds and banks, and writes their CA certificates to files."""

import hashlib
import os
import threading
from contextlib import suppress
from pathlib import Path

from cinderbank.errors import InvalidSpec
from cinderbank.kube.client import KubeSecret, KubeSecrets
from cinderbank.system.process import write_secret_files
from cinderbank.text.text_files import decode_pem

MAX_CA_FILE_BYTES = 512 << 10
"""Twice the complete CA bundle of a system."""

MAX_CA_TOTAL_BYTES = 16 << 20


def ensure_ca_file(folder: Path, content: bytes, where: str) -> Path:
    """Write CA certificates to a file named by their hash, and return its path. Raises InvalidSpec, with `where`.
    Call this in every reconciliation: each new socket reads the file, and the least recently requested files are
    deleted beyond `MAX_CA_TOTAL_BYTES`, so that frequent changes of a Secret cannot fill the small shared disk."""
    if len(content) > MAX_CA_FILE_BYTES:
        raise InvalidSpec(
            f"{where}: the CA certificates have {len(content)} bytes, the maximum is {MAX_CA_FILE_BYTES}; keep only"
            " those that this server needs"
        )
    content = decode_pem(content, where)
    path = folder / f"{hashlib.sha256(content).hexdigest()}.pem"
    try:
        os.utime(path)
    except FileNotFoundError:
        _write_atomically(path, content)
        _delete_oldest(folder)
    return path


def _write_atomically(path: Path, content: bytes) -> None:
    """Write a file so that other threads never see a part of it, even when the disk is full."""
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
    remaining_bytes = MAX_CA_TOTAL_BYTES
    for stat, path in sorted(files, key=lambda file: file[0].st_mtime_ns, reverse=True):
        remaining_bytes -= stat.st_size
        if remaining_bytes < 0:
            path.unlink(missing_ok=True)


def require_secret(secrets: KubeSecrets, namespace: str, name: str) -> KubeSecret:
    found = secrets.find(namespace, name)
    if found is None:
        raise InvalidSpec(
            f"Secret {namespace}/{name} does not exist; create it, and work continues automatically",
            reason="SecretNotFound",
        )
    return found
