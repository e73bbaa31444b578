"""The owner of imports. It defaults to the host, because an import involves neither a cloud nor a cluster."""

import hmac
import os
import re
import socket
from contextlib import suppress
from pathlib import Path

from cinderbank.cli.command import text_arg
from cinderbank.errors import InvalidSpec

OWNER_VARIABLE = "CINDERBANK_OWNER"
MACHINE_ID_FILES = (Path("/etc/machine-id"), Path("/var/lib/dbus/machine-id"))
_OWNER_SYNTAX = "1 to 63 letters, digits, dots, dashes or underscores"


def is_valid_owner(given: str) -> bool:
    return re.fullmatch("[A-Za-z0-9_][A-Za-z0-9._-]{0,62}", given) is not None


OWNER = text_arg(is_valid_owner, f"owner ({_OWNER_SYNTAX})")


def owner_of_host(host_name: str, machine_id: bytes) -> str:
    """Derive an owner name from a host's name and machine ID. Both are needed: many hosts are called localhost, and
    clones share a machine ID. The ID is hashed because machine-id(5) says that it must not be disclosed."""
    readable = re.sub("[^a-z0-9-]", "", host_name.partition(".")[0].lower()).strip("-")[:40] or "host"
    return f"{readable}-{hmac.digest(machine_id, b'cinderbank ' + os.fsencode(host_name), 'sha256').hex()[:12]}"


def default_owner() -> str:
    """Return $CINDERBANK_OWNER, or else the owner name of this host. Raises InvalidSpec."""
    if given := os.environ.get(OWNER_VARIABLE):
        if not is_valid_owner(given):
            raise InvalidSpec(f"{OWNER_VARIABLE}={given!r} is not a valid owner; use {_OWNER_SYNTAX}")
        return given
    return owner_of_host(socket.gethostname(), _read_machine_id())


def _read_machine_id() -> bytes:
    for path in MACHINE_ID_FILES:
        with suppress(OSError):
            if found := path.read_bytes().strip():
                return found
    return b""
