"""Reads a ceph.conf and a keyring."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path

from cinderbank.errors import InvalidSpec
from cinderbank.ports.ceph import CEPH_UNUSABLE, CephAccess
from cinderbank.text_files import text_of

MOST_FILE_BYTES = 64 << 10
_CLIENT = re.compile(r"^[ \t]*\[[ \t]*(client\.[!-Z^-~]+)[ \t]*\]", re.MULTILINE)
_KEY = re.compile(r"^[ \t]*key[ \t]*=[ \t]*\"?([A-Za-z0-9+/]{38,200}={0,2})\"?[ \t]*(?:[#;].*)?$", re.MULTILINE)


def read_access(name: str, conf: Path, keyring: Path, pools: Sequence[str]) -> CephAccess:
    """Raises InvalidSpec (CephUnusable), which names the file and never quotes it."""
    text = read_text(keyring)
    clients, keys = _CLIENT.findall(text), _KEY.findall(text)
    if len(clients) != 1 or len(keys) != 1:
        raise InvalidSpec(
            f"{keyring} has {len(clients)} [client.NAME] sections and {len(keys)} valid keys, but needs exactly one of"
            " each; create it with `ceph auth get client.NAME`",
            reason=CEPH_UNUSABLE,
        )
    return CephAccess(name, read_text(conf), clients[0], keys[0], tuple(pools))


def read_text(path: Path) -> str:
    """Return the text with a Unix line end after every line, which Ceph's parser requires. Raises InvalidSpec."""
    try:
        with path.open("rb") as file:
            content = file.read(MOST_FILE_BYTES + 1)
    except OSError as error:
        raise InvalidSpec(f"cannot read {path}: {error.strerror}", reason=CEPH_UNUSABLE) from error
    if len(content) > MOST_FILE_BYTES:
        raise InvalidSpec(f"{path} is longer than {MOST_FILE_BYTES} bytes", reason=CEPH_UNUSABLE)
    return "".join(f"{line}\n" for line in text_of(content, str(path)).splitlines())
