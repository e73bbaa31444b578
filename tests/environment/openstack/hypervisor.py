"""Adds a second compute host to each site, which runs Nova's real libvirt driver: `up(only=("libvirt",))`.

Servers of the flavor FLAVOR_ID run there, and all others stay with drivers/rig_compute.py. QEMU emulates the guests, so
no /dev/kvm is needed. A port is a tap device that leads nowhere. Root disks are qcow2 files, except within
`root_disks_on_ceph`, and QEMU opens the Cinder volumes.
"""

import os
import re
import shutil
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from tests.environment import apt
from tests.environment.commands import succeeds
from tests.environment.openstack import ceph, databases, installation, nova
from tests.environment.openstack.services import DRIVERS
from tests.environment.openstack.site import OpenStackSite
from tests.environment.part import Part
from tests.environment.service import Service

if TYPE_CHECKING:
    from tests.environment.real_environment import RealEnvironment

NAME = "hypervisor"
FLAVOR_ID = "guest"
PACKAGES = ("iproute2", "libvirt-daemon", "libvirt-daemon-driver-qemu", "python3-libvirt", "qemu-system-x86", "ovmf")
TRAIT = "COMPUTE_STORAGE_BUS_VIRTIO"
"""Only the libvirt driver reports it, so a flavor chooses its host by requiring or forbidding it."""
SECRET = "<secret><uuid>{uuid}</uuid><usage type='ceph'><name>cinder</name></usage></secret>"
ROOT_DISK_POOL = "root-disks"
ON_CEPH = """\
[libvirt]
images_type = rbd
images_rbd_pool = {pool}
images_rbd_ceph_conf = {settings}
rbd_user = admin
rbd_secret_uuid = {uuid}
"""


def announce(test_env: RealEnvironment) -> list[str]:
    lacking = apt.missing(PACKAGES)
    return [f"Debian packages: {' '.join(lacking)}"] if lacking else []


def before_start(test_env: RealEnvironment) -> None:
    apt.ensure(test_env, PACKAGES)
    for site in test_env.sites:
        folder, host = site.folder / NAME, _host(site)
        site.fill("hypervisor.conf", folder / "hypervisor.conf", HOST=host, FOLDER=folder)
        # A copy, because Nova would take the other host's compute_id from the folder of the original.
        shutil.copy(site.folder / nova.NAME / "nova.conf", folder)
        (folder / "instances").mkdir(exist_ok=True)
        _link_binding(folder / "python")
        if ceph.wanted(test_env):
            _write_ceph_secret(test_env, folder / "etc/secrets")
        databases.sql(
            test_env, f"insert ignore into nova_api_{site.letter}.host_mappings (cell_id, host) values (2, '{host}')"
        )
        _create_flavor(site)


def services(test_env: RealEnvironment) -> list[Service]:
    return [_compute(site) for site in test_env.sites]


def part() -> Part:
    return replace(Part.of_module(sys.modules[__name__], needs=(nova.NAME,)), optional=True)


@contextmanager
def root_disks_on_ceph(site: OpenStackSite) -> Iterator[None]:
    """Inside, new root disks at this site are RBD images. The host restarts before and after, so it must be empty."""
    ceph.make_pool(site.test_env, ROOT_DISK_POOL)
    uuid, _key = ceph.admin_secret(site.test_env)
    settings = site.folder / NAME / "hypervisor.conf"
    usual = settings.read_text()
    try:
        settings.write_text(
            usual + ON_CEPH.format(pool=ROOT_DISK_POOL, settings=ceph.settings(site.test_env), uuid=uuid)
        )
        _restart(site)
        yield
    finally:
        settings.write_text(usual)
        _restart(site)


def remove_taps(state: Path) -> None:
    """Delete the tap devices of the guests that were not deleted. They outlive the processes of a test environment."""
    for guest in state.glob(f"site-*/{NAME}/etc/qemu/*.xml"):
        for device in re.findall("<target dev='(tap[^']+)'", guest.read_text()):
            succeeds("ip", "link", "delete", device)


def _restart(site: OpenStackSite) -> None:
    name = _compute(site).name
    site.test_env.supervisor.stop(name)
    # The host counts as ready once it has reported the trait.
    forget = f"delete from resource_provider_traits where trait_id = (select id from traits where name = '{TRAIT}')"
    databases.sql(site.test_env, f"use placement_{site.letter}; {forget}")
    site.test_env.supervisor.restart(name)


def _link_binding(folder: Path) -> None:
    """Make Debian's module `libvirt` importable. Its whole folder would shadow the pinned packages."""
    folder.mkdir(exist_ok=True)
    for module in installation.DEBIAN_MODULES.glob("libvirt*"):
        if not (folder / module.name).is_symlink():
            (folder / module.name).symlink_to(module)


def _write_ceph_secret(test_env: RealEnvironment, folder: Path) -> None:
    """Cinder tells Nova to use the libvirt secret whose UUID is the ID of the Ceph cluster."""
    uuid, key = ceph.admin_secret(test_env)
    folder.mkdir(parents=True, exist_ok=True)
    (folder / f"{uuid}.xml").write_text(SECRET.format(uuid=uuid))
    (folder / f"{uuid}.base64").write_text(key)


def _create_flavor(site: OpenStackSite) -> None:
    url = f"{site.compute_url}/flavors"
    if all(each["id"] != FLAVOR_ID for each in site.admin.call("GET", url)["flavors"]):
        site.admin.call(
            "POST", url, {"flavor": {"id": FLAVOR_ID, "name": FLAVOR_ID, "ram": 256, "vcpus": 1, "disk": 1}}
        )
    for flavor, rule in ((FLAVOR_ID, "required"), (nova.FLAVOR_ID, "forbidden")):
        site.admin.call("POST", f"{url}/{flavor}/os-extra_specs", {"extra_specs": {f"trait:{TRAIT}": rule}})


def _host(site: OpenStackSite) -> str:
    return f"libvirt-{site.letter}"


def _compute(site: OpenStackSite) -> Service:
    folder, name, placement = site.folder / NAME, f"{site.name}.{NAME}", f"placement_{site.letter}"
    reported = f"{placement}.resource_provider_traits join {placement}.traits on id = trait_id where name = '{TRAIT}'"
    usual = nova.daemon(site, "nova-compute", f"{reported} and {nova.has_heartbeat(site, _host(site))}")
    command = (installation.program(site.test_env, "python"), DRIVERS / "rig_libvirt.py")
    settings = (f"--config-file={folder / each}" for each in ("nova.conf", "hypervisor.conf"))
    unshare = ("unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc")
    return replace(
        usual,
        name=name,
        argv=(*unshare, str(Path(__file__).with_suffix(".sh")), *map(str, command), *settings),
        cwd=folder,
        log=site.test_env.log(name),
        env={**usual.env, "PYTHONPATH": f"{usual.env['PYTHONPATH']}{os.pathsep}{folder / 'python'}"},
        in_namespace=True,  # for mount.nfs
    )
