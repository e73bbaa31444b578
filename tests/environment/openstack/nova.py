"""Starts Nova and Placement at both sites. An optional part: `up(only=("nova",))`, beside a test environment that is up.

drivers/rig_compute.py replaces libvirt. Without the part of neutron.py there are no networks, and servers are
created with `networks: none`. The end of nova-compute takes all devices away. On NFS, the snapshot of an attached volume
also gets later writes (drivers/rig_nfs.py). hypervisor.py adds a host with the real libvirt driver.
"""

import os
import sys
import time
from dataclasses import replace
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING
from uuid import UUID

from tests.environment import apt
from tests.environment.openstack import ceph, databases, disks, installation, neutron, schemas
from tests.environment.openstack.rest import RestClient
from tests.environment.openstack.services import DRIVERS, READY_TIMEOUT_SECONDS, service_environment, web_service
from tests.environment.openstack.site import OpenStackSite
from tests.environment.part import Part, start_all
from tests.environment.paths import CLONE
from tests.environment.service import Service, ServiceFailed

if TYPE_CHECKING:
    from tests.environment.real_environment import RealEnvironment

NAME = "nova"
FLAVOR_ID = "rig"
IMAGE_ID = "11111111-1111-4111-8111-111111111111"
"""A public image to create servers from."""
PACKAGES = installation.Extra(NAME)
QEMU = ("qemu-system-common", "qemu-block-extra")
# Database -> the command that creates its tables.
SYNC = {
    "placement": ("placement-manage", "db", "sync"),
    "nova_api": ("nova-manage", "api_db", "sync"),
    "nova": ("nova-manage", "db", "sync", "--local_cell"),
}


def server(site: OpenStackSite, project: str, name: str) -> str:
    """Return the id of the project's server of this name, once it is active. Creates it if there is none."""
    member = RestClient(site.auth_url, project, f"rig-{project}", project)
    url = f"{site.compute_url}/servers"
    found = [each for each in member.call("GET", url)["servers"] if each["name"] == name]
    body = {"server": {"name": name, "imageRef": IMAGE_ID, "flavorRef": FLAVOR_ID, "networks": "none"}}
    made = found[0] if found else member.call("POST", url, body, {"OpenStack-API-Version": "compute 2.37"})["server"]
    deadline = time.monotonic() + READY_TIMEOUT_SECONDS
    while (now := member.call("GET", f"{url}/{made['id']}")["server"])["status"] != "ACTIVE":
        if now["status"] != "BUILD" or time.monotonic() > deadline:
            raise ServiceFailed(f"server {name} at {site.name} is {now['status']}: {now.get('fault')}")
        time.sleep(0.5)
    return str(made["id"])


def disks_of(site: OpenStackSite, server_id: str) -> Path:
    """Return the folder that is the server's /dev/disk/by-id."""
    return site.folder / NAME / "disks" / server_id


def remove_disks(state: Path) -> None:
    """Release the loop devices that outlive the processes of a test environment."""
    for device in state.glob(f"site-*/{NAME}/disks/*/*"):
        disks.remove(device)


def announce(test_env: RealEnvironment) -> list[str]:
    lacking = apt.missing(QEMU)
    return PACKAGES.announce(test_env) + ([f"Debian packages: {' '.join(lacking)}"] if lacking else [])


def before_start(test_env: RealEnvironment) -> None:
    apt.ensure(test_env, QEMU)
    for site in test_env.sites:
        for name in ("nova.conf", "placement.conf"):
            site.fill(
                "nova.conf", site.folder / NAME / name, PACKAGES=PACKAGES.folder(test_env),
                PLACEMENT_PORT=site.port("placement"), NEUTRON_PORT=site.port(neutron.NAME),
                **{f"{each.upper()}_DATABASE": _database_url(site, each) for each in SYNC},
            )  # fmt: skip
        loaded = site.folder / NAME / "tables.loaded"
        if not loaded.exists():
            _create_databases(site)
            loaded.touch()


def services(test_env: RealEnvironment) -> list[Service]:
    return [*map(neutron.stand_in, test_env.sites), *chain.from_iterable(_steps(test_env))]


def start(test_env: RealEnvironment) -> None:
    for site in test_env.sites:
        neutron.ensure_answers(site)
    for step in _steps(test_env):
        start_all(test_env, step)


def after_start(test_env: RealEnvironment) -> None:
    """Create the flavor and the image."""
    for site in test_env.sites:
        flavors, images = f"{site.compute_url}/flavors", f"{site.image_url}/v2/images"
        if not site.admin.call("GET", flavors)["flavors"]:
            flavor = {"id": FLAVOR_ID, "name": FLAVOR_ID, "ram": 64, "vcpus": 1, "disk": 1}
            site.admin.call("POST", flavors, {"flavor": flavor})
        if not site.admin.call("GET", f"{images}?id={IMAGE_ID}")["images"]:
            formats = {"disk_format": "raw", "container_format": "bare"}
            site.admin.call("POST", images, {"id": IMAGE_ID, "name": "rig", "visibility": "public", **formats})
        if site.admin.call("GET", f"{images}/{IMAGE_ID}")["status"] == "queued":
            binary = {"Content-Type": "application/octet-stream"}
            site.admin.call("PUT", f"{images}/{IMAGE_ID}/file", bytes(1 << 20), binary)


def part() -> Part:
    module = Part.of_module(sys.modules[__name__], needs=("site-a", "site-b", neutron.NAME))
    return replace(module, prepare=PACKAGES.install, optional=True)


def _create_databases(site: OpenStackSite) -> None:
    test_env, letter = site.test_env, site.letter
    commands = {name: (*_command(site, program), *words) for name, (program, *words) in SYNC.items()}
    dumps = schemas.create(test_env, letter, PACKAGES.folder(test_env).name, commands, _environment(site))
    databases.load(test_env, schemas.database("nova_cell0", letter), dumps["nova"])
    # `nova-manage cell_v2` writes the same rows, but takes seconds for each.
    databases.sql(
        test_env,
        f"""use nova_api_{letter};
        insert into cell_mappings (id, uuid, name, transport_url, database_connection, disabled) values
          (1, '{UUID(int=0)}', 'cell0', 'none:///', '{_database_url(site, "nova_cell0")}', 0),
          (2, uuid(), 'cell1', '{databases.transport_url(test_env, letter)}', '{_database_url(site, "nova")}', 0);
        insert into host_mappings (cell_id, host) values (2, 'rig-{letter}')""",
    )


def _database_url(site: OpenStackSite, name: str) -> str:
    return databases.database_url(site.test_env, schemas.database(name, site.letter))


def _steps(test_env: RealEnvironment) -> list[list[Service]]:
    """Nova's daemons end if they find no Placement, and nova-compute waits long if it finds no conductor."""
    first, second, third = [], [], []
    for site in test_env.sites:
        registered = f"nova_{site.letter}.services where topic ="
        first.append(_api(site, "placement", "placement.wsgi.api"))
        second.append(daemon(site, "nova-conductor", f"{registered} 'conductor'"))
        second.append(daemon(site, "nova-scheduler", f"{registered} 'scheduler'"))
        third.append(_api(site, "nova", "nova.wsgi.osapi_compute"))
        is_up = has_heartbeat(site, f"rig-{site.letter}")
        compute = daemon(site, "nova-compute", f"placement_{site.letter}.inventories where {is_up}")
        # Its FUSE mounts end with the namespace.
        third.append(replace(compute, argv=_command(site, DRIVERS / "rig_compute.py"), in_namespace=True))
    return [first, second, third]


def has_heartbeat(site: OpenStackSite, host: str) -> str:
    """Return an SQL condition. Placement's rows outlast a restart, but the scheduler skips a host until it reports."""
    return (
        f"exists (select 1 from nova_{site.letter}.services s where s.topic = 'compute' and s.host = '{host}'"
        " and coalesce(s.last_seen_up, s.created_at) > utc_timestamp() - interval 5 minute)"
    )


def _environment(site: OpenStackSite) -> dict[str, str]:
    packages = PACKAGES.folder(site.test_env)
    return {
        **service_environment(site),
        "PYTHONPATH": os.pathsep.join(map(str, (DRIVERS, packages, CLONE))),
        "OS_NOVA_DISABLE_EVENTLET_PATCHING": "true",
        "OS_NOVA_CONFIG_DIR": str(site.folder / NAME),
        "OS_NOVA_CONFIG_FILES": f"{packages}/etc/nova/api-paste.ini;nova.conf",
        "OS_PLACEMENT_CONFIG_DIR": str(site.folder / NAME),
        "CEPH_CONF": str(ceph.settings(site.test_env)),
    }


def _command(site: OpenStackSite, program: str | Path) -> tuple[str, ...]:
    python, script = installation.program(site.test_env, "python"), PACKAGES.folder(site.test_env) / "bin" / program
    return str(python), str(script), "--config-file", str(site.folder / NAME / "nova.conf")


def _api(site: OpenStackSite, kind: str, module: str) -> Service:
    service = web_service(site, kind, f"http://127.0.0.1:{site.port(kind)}/", (200,), 8)
    env = {**service.env, **_environment(site), "RIG_APPLICATION": f"{module}:application"}
    if kind == "placement":
        # Nova does not retry a request on an idle connection that Placement is just closing, and the server fails.
        env["GUNICORN_CMD_ARGS"] += " --keep-alive 0"
    return replace(service, env=env)


def daemon(site: OpenStackSite, program: str, rows_when_ready: str) -> Service:
    """Return a Nova daemon, which is ready once `select 1 from ROWS_WHEN_READY` finds a row."""
    name = f"{site.name}.{program}"
    return Service(
        name=name,
        argv=_command(site, program),
        cwd=site.folder,
        log=site.test_env.log(name),
        env=_environment(site),
        ready=lambda: databases.has_rows(site.test_env, rows_when_ready),
        ready_timeout_seconds=READY_TIMEOUT_SECONDS,
        stop_timeout_seconds=2,
    )
