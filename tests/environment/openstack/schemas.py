"""Creates the databases of OpenStack's services, once per machine. Later rigs load a dump."""

import hashlib
import os
import threading
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING

from tests.environment.commands import run
from tests.environment.locks import exclusive
from tests.environment.openstack import databases
from tests.environment.openstack.template import TEMPLATES

if TYPE_CHECKING:
    from tests.environment.openstack.site import OpenStackSite
    from tests.environment.real_environment import RealEnvironment

# Service -> the command that makes its tables; the settings file follows --config-file.
SYNC: dict[str, tuple[str, tuple[str, ...]]] = {
    "keystone": ("keystone-manage", ("db_sync",)),
    "glance": ("glance-manage", ("db_sync",)),
    "cinder": ("cinder-manage", ("db", "sync")),
}
# Of our two sites: the file lock is for other clones, and waiting for those is worth a line.
_turn = threading.Lock()


def load(site: OpenStackSite) -> None:
    """Makes the site's three databases."""
    commands = {
        service: (str(site.venv / "bin" / program), "--config-file", str(site.settings(service)), *words)
        for service, (program, words) in SYNC.items()
    }
    # Cinder writes the default quotas of its settings into its tables.
    settings = hashlib.sha256((TEMPLATES / "cinder.conf").read_bytes()).hexdigest()[:8]
    create(site.test_env, site.letter, f"{site.venv.name}-{settings}", commands, {"PYTHONWARNINGS": "ignore"})


def create(
    test_env: RealEnvironment, site: str, key: str, commands: Mapping[str, Sequence[str]], env: Mapping[str, str]
) -> dict[str, Path]:
    """Makes a database for each service from a dump in the cache, and returns the dumps.

    The first test environment of a machine makes the dump with the service's command. `key` names the versions of the
    services.
    """
    folder = test_env.cache / "schemas" / key
    dumps = {service: folder / f"{service}.sql" for service in commands}
    lock = folder.with_name(f"{key}.lock")
    with _turn, exclusive(lock, "the database tables", test_env.say), ThreadPoolExecutor(len(commands)) as pool:
        list(pool.map(lambda s: _ensure_dump(test_env, s, site, dumps[s], commands[s], env), commands))
    for service, dump in dumps.items():
        databases.load(test_env, database(service, site), dump)
    return dumps


def database(service: str, site: str) -> str:
    return f"{service}_{site}"


def _ensure_dump(
    test_env: RealEnvironment, service: str, site: str, path: Path, command: Sequence[str], env: Mapping[str, str]
) -> None:
    if path.exists():
        return
    began = time.monotonic()
    databases.make_empty(test_env, database(service, site))
    # The settings name the site's own database: it is filled, dumped and then loaded like others.
    run(*command, env=env)
    path.parent.mkdir(parents=True, exist_ok=True)
    aside = path.with_name(f"{path.name}.new")
    databases.dump(test_env, database(service, site), aside)
    os.replace(aside, path)
    test_env.say(f"{service}: database tables made ({time.monotonic() - began:.1f} s, once per machine)")
