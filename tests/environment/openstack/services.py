"""Starts the processes of a site, and waits until they are ready."""

import os
from pathlib import Path
from typing import TYPE_CHECKING

from tests.environment.service import Service

if TYPE_CHECKING:
    from tests.environment.openstack.site import OpenStackSite

DRIVERS = Path(__file__).with_name("drivers")
# A busy machine of two cores takes most of a minute for ten Python services at once.
READY_TIMEOUT_SECONDS = 600
# Keystone's AuthContextMiddleware keeps the caller's token in an attribute that all threads share. With several
# threads, a request can get the roles of another caller.
KEYSTONE_THREADS = 1


def site_services(site: OpenStackSite) -> list[Service]:
    """In the order in which they are best started."""
    return [
        web_service(site, "keystone", f"{site.auth_url}", (200,), KEYSTONE_THREADS),
        web_service(site, "glance", f"{site.image_url}/versions", (200, 300), 16),
        _cinder(site, "cinder-volume"),
        _cinder(site, "cinder-scheduler"),
        _cinder(site, "cinder-api"),
    ]


def service_environment(site: OpenStackSite) -> dict[str, str]:
    programs = site.venv / "bin"
    return {
        "PATH": f"{programs}:{os.environ.get('PATH', '/usr/sbin:/usr/bin:/sbin:/bin')}",
        "PYTHONPATH": str(DRIVERS),
        "PYTHONWARNINGS": "ignore",
        # Nothing here uses TLS, but each new client would parse all certificate authorities.
        "SSL_CERT_FILE": os.devnull,
        # Otherwise glibc gets new pages from the kernel for each MiB of an image.
        "MALLOC_MMAP_THRESHOLD_": str(16 << 20),
        "MALLOC_TRIM_THRESHOLD_": str(32 << 20),
        "NO_PROXY": "127.0.0.1,localhost",
        "no_proxy": "127.0.0.1,localhost",
    }


def web_service(site: OpenStackSite, kind: str, probe: str, good: tuple[int, ...], threads: int) -> Service:
    name = f"{site.name}.{kind}"
    return Service(
        name=name,
        argv=(str(site.venv / "bin" / "gunicorn"),),
        cwd=site.folder,
        log=site.test_env.log(name),
        env={
            **service_environment(site),
            "GUNICORN_CMD_ARGS": f"--config {DRIVERS / 'gunicorn_settings.py'}",
            "RIG_APPLICATION": site.application(kind),
            "RIG_BIND": f"127.0.0.1:{site.port(kind)}",
            "RIG_THREADS": str(threads),
            f"OS_{kind.upper()}_CONFIG_DIR": str(site.folder / "etc"),
        },
        ports=(site.port(kind),),
        ready=lambda: site.answers(probe, *good),
        ready_timeout_seconds=READY_TIMEOUT_SECONDS,
    )


def _cinder(site: OpenStackSite, binary: str) -> Service:
    name = f"{site.name}.{binary}"
    is_api = binary == "cinder-api"

    def ready() -> bool:
        if is_api:
            return site.answers(f"http://127.0.0.1:{site.port('cinder')}/", 300)
        return site.cinder_service_ready(binary, name)

    return Service(
        name=name,
        argv=(
            str(site.venv / "bin" / binary),
            "--config-file",
            str(site.settings("cinder")),
            "--log-file",
            str(site.test_env.log(f"{name}.app")),
        ),
        cwd=site.folder,
        log=site.test_env.log(name),
        env=service_environment(site),
        ports=(site.port("cinder"),) if is_api else (),
        ready=ready,
        ready_timeout_seconds=READY_TIMEOUT_SECONDS,
        # The scheduler ignores SIGTERM for long when RabbitMQ goes at the same time.
        stop_timeout_seconds=5,
        in_namespace=not is_api,
    )
