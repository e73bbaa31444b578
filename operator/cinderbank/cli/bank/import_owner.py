"""The owner of imports. No cloud and no cluster takes part in an import, so it is the host, unless the user names one."""

from __future__ import annotations

import hmac
import os
import re
import socket
from contextlib import suppress
from pathlib import Path

from cinderbank.cli.command import text
from cinderbank.errors import InvalidSpec

OWNER_VARIABLE = "CINDERBANK_OWNER"
MACHINE_ID_FILES = (Path("/etc/machine-id"), Path("/var/lib/dbus/machine-id"))
_FORM = "1 to 63 letters, digits, dots, dashes or underscores"


def is_owner(given: str) -> bool:
    return re.fullmatch("[A-Za-z0-9_][A-Za-z0-9._-]{0,62}", given) is not None


OWNER = text(is_owner, f"owner ({_FORM})")


def owner_of_host(host_name: str, machine_id: bytes) -> str:
    """Many hosts are called localhost, and clones share a machine id, so it takes both. machine-id(5) asks that the id
    itself is not disclosed."""
    readable = re.sub("[^a-z0-9-]", "", host_name.partition(".")[0].lower()).strip("-")[:40] or "host"
    return f"{readable}-{hmac.digest(machine_id, b'cinderbank ' + os.fsencode(host_name), 'sha256').hex()[:12]}"


def default_owner() -> str:
    """The owner in the environment, or that of this host. Raises InvalidSpec."""
    if given := os.environ.get(OWNER_VARIABLE):
        if not is_owner(given):
            raise InvalidSpec(f"{OWNER_VARIABLE}={given!r} is not a valid owner; use {_FORM}")
        return given
    return owner_of_host(socket.gethostname(), _machine_id())


def _machine_id() -> bytes:
    """Empty in most containers."""
    for path in MACHINE_ID_FILES:
        with suppress(OSError):
            if found := path.read_bytes().strip():
                return found
    return b""
