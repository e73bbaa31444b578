"""Reads the user's own clouds.yaml, and logs in to a cloud from the user's machine."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import yaml

from cinderbank.client.specs import merged
from cinderbank.errors import InvalidSpec, naming
from cinderbank.jobs.job import JobCloud
from cinderbank.openstack.session import SYSTEM_AUTHORITIES, Connection, auth_plugin, connect, load_clouds, parse_cloud
from cinderbank.process import secret_files

FOLDERS = (".", "~/.config/openstack", "/etc/openstack")
"""Where OpenStack's clients look for clouds.yaml."""


def read_cloud(path: Path | None, name: str | None) -> JobCloud:
    """Returns one cloud of a clouds.yaml, without the other clouds of the file, and with the content of its `cacert`.

    Path and name default as in OpenStack's clients; the name also to the only cloud. A secure.yaml in the same folder
    and OS_PASSWORD complete the entry. Raises InvalidSpec, OSError.
    """
    path = path or _find()
    clouds = _clouds_in(path)
    name = name or os.environ.get("OS_CLOUD") or (next(iter(clouds)) if len(clouds) == 1 else None)
    if name is None or not isinstance(clouds.get(name), dict):
        problem = f"{path} has no cloud {name!r}" if name else f"{path} has {len(clouds)} clouds"
        raise InvalidSpec(f"{problem}; choose one with --cloud: {', '.join(clouds)}")
    secure = path.with_name("secure.yaml")
    entry = merged(clouds, _clouds_in(secure) if secure.exists() else {})[name]
    auth = entry.get("auth")
    if isinstance(auth, dict) and auth.keys() & {"username", "user_id"} and "OS_PASSWORD" in os.environ:
        auth.setdefault("password", os.environ["OS_PASSWORD"])
    cacert, authorities = entry.pop("cacert", None), None
    if cacert and str(cacert) not in SYSTEM_AUTHORITIES:
        authorities = (path.parent / Path(str(cacert)).expanduser()).read_bytes()
    content = yaml.safe_dump({"clouds": {name: entry}}).encode()
    auth_plugin(parse_cloud(content, name))
    return JobCloud(name, content, authorities, str(path))


def _find() -> Path:
    if named := os.environ.get("OS_CLIENT_CONFIG_FILE"):
        return Path(named)
    for folder in FOLDERS:
        if (path := Path(folder, "clouds.yaml").expanduser()).exists():
            return path
    raise InvalidSpec(f"there is no clouds.yaml in any of the folders {' '.join(FOLDERS)}; name it with --clouds")


def _clouds_in(path: Path) -> dict[str, Any]:
    with naming(str(path)):
        clouds = load_clouds(path.read_bytes()).get("clouds")
        if not isinstance(clouds, dict) or not clouds:
            raise InvalidSpec("there is no entry under `clouds`")
        return clouds


@contextmanager
def connected(cloud: JobCloud) -> Iterator[Connection]:
    """Logs in. Raises InvalidSpec, AuthRefused, Forbidden, Unavailable."""
    with secret_files({"cacert": cloud.authorities} if cloud.authorities else {}) as folder:
        with naming(cloud.secret):
            entry = parse_cloud(cloud.clouds_yaml, cloud.name)
            connection = connect(entry, cacert=folder / "cacert" if cloud.authorities else None)
        with closing(connection):
            yield connection
