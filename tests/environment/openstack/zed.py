"""A third site, "z", on an older release: Zed as Debian 12 packages it (Keystone 22, Glance 25, Cinder 21).

An optional part: `up(only=("zed",))`, beside a test environment that is up. It has the back end of site A, and no
cluster. Debian's packages are not installed, but unpacked into a Python environment in the cache, which has the
programs and settings files at the same places as that of the other sites.
"""

import hashlib
import shutil
import time
from pathlib import Path
from typing import TYPE_CHECKING

from tests.environment import apt
from tests.environment.commands import run
from tests.environment.locks import exclusive
from tests.environment.openstack import ceph, installation, site
from tests.environment.openstack.services import site_services
from tests.environment.part import Part

if TYPE_CHECKING:
    from tests.environment.real_environment import RealEnvironment

NAME = "zed"
LETTER = "z"
PACKAGES = ("python3-keystone", "glance-common", "cinder-common", "python3-gunicorn")
LIBRARIES = ("libxslt1.1", "libyaml-0-2")
"""What the compiled modules load, and a machine may lack. Only these are installed."""
PROGRAMS = {
    "cinder-api": ("cinder.cmd.api", "main"),
    "cinder-manage": ("cinder.cmd.manage", "main"),
    "cinder-scheduler": ("cinder.cmd.scheduler", "main"),
    "cinder-volume": ("cinder.cmd.volume", "main"),
    "glance-manage": ("glance.cmd.manage", "main"),
    "gunicorn": ("gunicorn.app.wsgiapp", "run"),
    "keystone-manage": ("keystone.cmd.manage", "main"),
    "privsep-helper": ("oslo_privsep.daemon", "helper_main"),
}
"""Debian's own scripts would start the machine's Python, which does not have the modules."""
SETTINGS = {"cinder": ("api-paste.ini", "resource_filters.json", "rootwrap.conf"), "glance": ("glance-api-paste.ini",)}
APPLICATIONS = {
    "keystone": "keystone.server.wsgi:initialize_public_application()",
    "glance": "glance.common.wsgi_app:init_app()",
}


class ZedSite(site.OpenStackSite):
    """What differs from the current release."""

    def __init__(self, test_env: RealEnvironment) -> None:
        super().__init__(test_env, LETTER)

    @property
    def venv(self) -> Path:
        made_of = (PACKAGES, PROGRAMS, SETTINGS, installation.find_python())
        return self.test_env.cache / NAME / hashlib.sha256(repr(made_of).encode()).hexdigest()[:16]

    @property
    def backend(self) -> str:
        return self.test_env.backend("a")

    @property
    def volume_service(self) -> tuple[str, str]:
        """As clouds of that time have it."""
        return "volumev3", f"{self.volume_url}/%(project_id)s"

    def application(self, service: str) -> str:
        return APPLICATIONS[service]


def announce(test_env: RealEnvironment) -> list[str]:
    venv, lacking = test_env.site(LETTER).venv, apt.missing(LIBRARIES)
    lines = [] if _complete(venv).exists() else [f"OpenStack Zed from Debian, only unpacked, 0.5 GiB, into {venv}"]
    return lines + ([f"Debian packages: {' '.join(lacking)}"] if lacking else [])


def before_start(test_env: RealEnvironment) -> None:
    zed = test_env.site(LETTER)
    apt.ensure(test_env, LIBRARIES)
    with exclusive(zed.venv.with_suffix(".lock"), "the packages of Zed", test_env.say):
        if not _complete(zed.venv).exists():
            _make(test_env, zed.venv)
    if zed.backend == "rbd":
        ceph.make_pool(test_env, ceph.pool(LETTER))
    site.before_start(zed)
    # This Glance wants it beside its settings, whatever they say.
    shutil.copy(zed.venv / "etc" / "glance" / "glance-api-paste.ini", zed.folder / "etc")


def stop(test_env: RealEnvironment) -> None:
    """Ends the site's processes. Its data stays for the next `up`."""
    for service in site_services(test_env.site(LETTER)):
        test_env.supervisor.kill(service.name)
    test_env.mark_up()


def part() -> Part:
    return Part(
        NAME,
        needs=("namespace", "databases", "ceph"),
        services=lambda test_env: site_services(test_env.site(LETTER)),
        before_start=before_start,
        start=lambda test_env: site.start(test_env.site(LETTER)),
        announce=announce,
        optional=True,
    )


def _make(test_env: RealEnvironment, venv: Path) -> None:
    """A half made environment has no mark, and is made again."""
    began = time.monotonic()
    test_env.say("unpacking Debian's packages of Zed (once per machine)")
    shutil.rmtree(venv, ignore_errors=True)
    found = installation.find_python()
    assert found is not None, "preflight has looked for it"
    run(found[0], "-m", "venv", "--without-pip", venv)
    debian = venv / "debian"
    apt.unpack(test_env, PACKAGES, _is_needed, debian)

    [modules] = venv.glob("lib/python3*/site-packages")
    modules.rmdir()
    modules.symlink_to(debian / installation.DEBIAN_MODULES.relative_to("/"))
    # Debian compiles when it installs. Here the first start does, also if PYTHONDONTWRITEBYTECODE is set.
    (modules / "bytecode.pth").write_text("import sys; sys.dont_write_bytecode = False\n")
    for name, (module, function) in PROGRAMS.items():
        script = venv / "bin" / name
        script.write_text(f"#!{venv}/bin/python\nfrom {module} import {function}\nraise SystemExit({function}())\n")
        script.chmod(0o755)
    for service, names in SETTINGS.items():
        (venv / "etc" / service).mkdir(parents=True)
        for name in names:
            [shipped] = [*debian.glob(f"etc/{service}/{name}"), *debian.glob(f"usr/share/{service}-common/{name}")]
            shutil.copy(shipped, venv / "etc" / service)
    _complete(venv).touch()
    test_env.say(f"Zed is unpacked ({time.monotonic() - began:.0f} s)")


def _is_needed(package: str) -> bool:
    """Python's modules with their data; not the interpreter, programs or libraries."""
    return package in PACKAGES or package.startswith(("python3-", "python-"))


def _complete(venv: Path) -> Path:
    return venv / ".complete"
