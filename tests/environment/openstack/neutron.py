"""Starts Neutron's API at both sites. An optional part: `up(only=("networks",))` starts it together with Nova.

It has the ML2 plugin and the default policies, but no agents and no routers. drivers/rig_neutron.py binds the ports, and
no packet flows. Until this part starts, a folder of empty lists answers on its port, because Nova needs an answer.
"""

import json
import os
import sys
from dataclasses import replace
from typing import TYPE_CHECKING

from tests.environment import loopback
from tests.environment.openstack import databases, installation, schemas, seed
from tests.environment.openstack.services import DRIVERS, service_environment, web_service
from tests.environment.openstack.site import OpenStackSite
from tests.environment.part import Part
from tests.environment.service import Service

if TYPE_CHECKING:
    from tests.environment.real_environment import RealEnvironment

NAME = "neutron"
PACKAGES = installation.Extra(NAME)


def before_start(test_env: RealEnvironment) -> None:
    for site in test_env.sites:
        settings = site.folder / NAME / "neutron.conf"
        database = databases.database_url(test_env, schemas.database(NAME, site.letter))
        site.fill(settings.name, settings, PACKAGES=PACKAGES.folder(test_env), NEUTRON_DATABASE=database)
        _register_driver(site)
        loaded = site.folder / NAME / "tables.loaded"
        if not loaded.exists():
            manage = PACKAGES.folder(test_env) / "bin" / "neutron-db-manage"
            words = (installation.program(test_env, "python"), manage, "--config-file", settings, "upgrade", "heads")
            schemas.create(
                test_env, site.letter, PACKAGES.folder(test_env).name, {NAME: [*map(str, words)]}, _environment(site)
            )
            loaded.touch()
        test_env.supervisor.stop(stand_in(site).name)


def services(test_env: RealEnvironment) -> list[Service]:
    return [_api(site) for site in test_env.sites]


def after_start(test_env: RealEnvironment) -> None:
    for site in test_env.sites:
        seed.add_to_catalog(site, NAME, "network", _url(site))


def part() -> Part:
    module = Part.of_module(sys.modules[__name__], needs=("site-a", "site-b"))
    return replace(module, prepare=PACKAGES.install, announce=PACKAGES.announce, optional=True)


def stand_in(site: OpenStackSite) -> Service:
    name = f"{site.name}.no-networks"
    return Service(
        name=name,
        argv=(sys.executable, "-m", "http.server", "--bind", "127.0.0.1", str(site.port(NAME))),
        cwd=site.folder / "no-networks",
        log=site.test_env.log(name),
        ports=(site.port(NAME),),
        ready=lambda: loopback.answers(f"{_url(site)}/v2.0/ports"),
    )


def ensure_answers(site: OpenStackSite) -> None:
    """Start the stand-in, unless the real Neutron runs."""
    if site.test_env.supervisor.is_running(_api(site).name):
        return
    service = stand_in(site)
    lists = service.cwd / "v2.0"
    lists.mkdir(parents=True, exist_ok=True)
    for kind in ("ports", "networks", "extensions", "security-groups", "floatingips"):
        (lists / kind).write_text(json.dumps({kind.replace("-", "_"): []}))
    site.test_env.supervisor.start(service.name)
    site.test_env.wait_ready(service.name)


def _url(site: OpenStackSite) -> str:
    return f"http://127.0.0.1:{site.port(NAME)}"


def _register_driver(site: OpenStackSite) -> None:
    """Neutron loads mechanism drivers only through the entry points of a package."""
    package = site.folder / NAME / "python" / "rig_neutron-1.dist-info"
    package.mkdir(parents=True, exist_ok=True)
    (package / "METADATA").write_text("Metadata-Version: 2.1\nName: rig-neutron\nVersion: 1\n")
    (package / "entry_points.txt").write_text("[neutron.ml2.mechanism_drivers]\nrig = rig_neutron:Driver\n")


def _environment(site: OpenStackSite) -> dict[str, str]:
    folder = site.folder / NAME
    return {
        **service_environment(site),
        "PYTHONPATH": os.pathsep.join(map(str, (DRIVERS, PACKAGES.folder(site.test_env), folder / "python"))),
        "OS_NEUTRON_CONFIG_DIR": str(folder),
        "OS_NEUTRON_CONFIG_FILES": "neutron.conf",
        "TMPDIR": str(folder),  # each start leaves files there
    }


def _api(site: OpenStackSite) -> Service:
    service = web_service(site, NAME, f"{_url(site)}/", (200,), 8)
    env = {**service.env, **_environment(site)}
    # Nova does not retry a request on an idle connection that is just being closed.
    env["GUNICORN_CMD_ARGS"] += " --keep-alive 0"
    return replace(service, env=env)
