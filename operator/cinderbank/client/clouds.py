"""Reads the user's own cloud, and logs in to a cloud from the user's machine."""

import os
import re
import sys
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from getpass import getpass
from pathlib import Path

import yaml

from cinderbank.errors import InvalidSpec, prefix_errors
from cinderbank.jobs.job import JobCloud
from cinderbank.openstack.session import SYSTEM_CA_FILES, Connection, auth_plugin, connect, parse_cloud, recognized_keys
from cinderbank.openstack.user_clouds import VARIABLES, UserCloud, find_cloud, unusable_variables_hint
from cinderbank.system.process import secret_files
from cinderbank.text.text_files import read_pem


def read_cloud(path: Path | None, name: str | None, warn: Callable[[str], None] = lambda _: None) -> JobCloud:
    """Return one cloud as a self-contained clouds.yaml, with the content of its `cacert`. Path and name default as in
    OpenStack's clients. On a terminal, prompt for a missing password. Raises InvalidSpec, OSError."""
    try:
        return _read_cloud(path, name, warn)
    except InvalidSpec as error:
        error.message += unusable_variables_hint()
        raise


def _read_cloud(path: Path | None, name: str | None, warn: Callable[[str], None]) -> JobCloud:
    found = find_cloud(path, name)
    if found.warning:
        warn(found.warning)
    entry, source = dict(found.entry), str(found.path or VARIABLES)
    auth, cacert = entry["auth"], entry.pop("cacert", None)
    is_by_password = "password" in entry.get("auth_type", "password") and auth.keys() & {"username", "user_id"}
    if is_by_password and not auth.keys() & {"password", "token", "application_credential_secret"}:
        if not sys.stdin.isatty():
            notes = [f"auth.{key} is misspelled" for key in recognized_keys(auth, ["password"])]
            if os.environ.get("OS_PASSWORD"):
                notes.append("OS_PASSWORD is for the other cloud that OS_AUTH_URL names")
            raise InvalidSpec(
                f"{source}: the password is missing{''.join(f' ({each})' for each in notes)}; set OS_PASSWORD, or"
                " auth.password in secure.yaml. A password that begins with # needs quotes"
            )
        entry["auth"] = auth | {"password": getpass(f"Password for cloud {found.name!r}: ")}
    content = yaml.safe_dump({"clouds": {found.name: entry}}).encode()
    with _prefix_errors(source):
        auth_plugin(parse_cloud(content, found.name))
    return JobCloud(found.name, content, _read_ca_bundle(found, str(cacert or "")), source)


def _read_ca_bundle(cloud: UserCloud, cacert: str) -> bytes | None:
    if not cacert or cacert in SYSTEM_CA_FILES:
        return None
    path = Path(os.path.expanduser(cacert))
    if cloud.path and (sibling := cloud.path.parent / path).exists():
        path = sibling
    return read_pem(path)


@contextmanager
def _prefix_errors(source: str) -> Iterator[None]:
    """Prefix errors with `source`. For an openrc, replace the keys of a clouds.yaml in them with variable names."""
    try:
        with prefix_errors(source):
            yield
    except InvalidSpec as error:
        if source == VARIABLES:
            text = re.sub(r"clouds\.yaml, cloud '\w+': | of clouds\.yaml", "", error.message)
            keys = r"auth\.(\w+)|\b(region_name)\b"
            error.message = re.sub(keys, lambda key: f"OS_{(key[1] or key[2]).upper()}", text)
        raise


@contextmanager
def open_connection(cloud: JobCloud) -> Iterator[Connection]:
    """Log in to the cloud and yield the connection. Raises InvalidSpec, AuthRefused, Forbidden, Unavailable."""
    with secret_files({"cacert": cloud.authorities} if cloud.authorities else {}) as folder:
        with _prefix_errors(cloud.secret):
            entry = parse_cloud(cloud.clouds_yaml, cloud.name)
            connection = connect(entry, cacert=folder / "cacert" if cloud.authorities else None)
        with closing(connection):
            yield connection
