"""Reads a ceph.conf and a keyring."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from cinderbank.errors import InvalidSpec
from cinderbank.ports.ceph import CEPH_UNUSABLE, CephAccess
from cinderbank.text.text_files import read_text

MAX_FILE_BYTES = 64 << 10
_CLIENT = re.compile(r"^[ \t]*\[[ \t]*(client\.[!-Z^-~]+)[ \t]*\]", re.MULTILINE)
_KEY = re.compile(r"^[ \t]*key[ \t]*=[ \t]*\"?([A-Za-z0-9+/]{38,200}={0,2})\"?[ \t]*(?:[#;].*)?$", re.MULTILINE)


@dataclass(frozen=True)
class CephFiles:
    """Where the CLI finds one cluster and its key. The paths are absolute."""

    conf: str
    keyring: str
    pools: Sequence[str]

    @cached_property
    def access(self) -> CephAccess:
        """The parsed files. They are read only once, because they may be pipes. Raises as `read_access`."""
        return read_access(Path(self.conf).stem, Path(self.conf), Path(self.keyring), self.pools)


def read_access(name: str, conf: Path, keyring: Path, pools: Sequence[str]) -> CephAccess:
    """Read a ceph.conf and a keyring. Raises InvalidSpec (CephUnusable), which names the file and never quotes it."""
    text = _read_file(keyring)
    clients, keys = _CLIENT.findall(text), _KEY.findall(text)
    if len(clients) != 1 or len(keys) != 1:
        raise InvalidSpec(
            f"{keyring} has {len(clients)} [client.NAME] sections and {len(keys)} valid keys, but needs exactly one of"
            " each; create it with `ceph auth get client.NAME`",
            reason=CEPH_UNUSABLE,
        )
    if not (settings := _read_file(conf)).strip():
        raise InvalidSpec(f"{conf} is empty; create it with `ceph config generate-minimal-conf`", reason=CEPH_UNUSABLE)
    return CephAccess(name, settings, clients[0], keys[0], tuple(pools))


def _read_file(path: Path) -> str:
    """Return the text with a line end after every line, which Ceph's parser requires. Raises InvalidSpec."""
    try:
        return read_text(path, MAX_FILE_BYTES).removesuffix("\n") + "\n"
    except OSError as error:
        raise InvalidSpec(f"cannot read {path}: {error.strerror}", reason=CEPH_UNUSABLE) from error
    except InvalidSpec as error:
        raise InvalidSpec(error.message, reason=CEPH_UNUSABLE) from error
