"""The files of a Ceph cluster that nothing connects to."""

import base64
from pathlib import Path

from cinderbank.config import CephCluster

_HEADER = b"\1\0" + bytes(8) + b"\x10\0"
KEYS = {use: base64.b64encode(_HEADER + use.encode().ljust(16, b".")).decode() for use in ("read", "write")}


def configured_cluster(directory: Path, auth_url: str, **changes: object) -> CephCluster:
    """A cluster with both keys, which the namespace `team` may use."""
    directory.mkdir(exist_ok=True)
    (directory / "ceph.conf").write_text("[global]\nmon_host = mon.example\n")
    for use, key in KEYS.items():
        (directory / f"{use}.keyring").write_text(f"[client.{use}]\nkey = {key}\n")
    entry = {"name": "main", "authURL": auth_url, "namespaces": ["team"], "directory": directory}
    return CephCluster.model_validate(entry | changes)
