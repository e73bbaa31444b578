"""Starts cinder-backup with its S3 driver at both sites, for comparison in `make bench`.

An optional part: `up` brings it up only when it is named. A site has two services, one for each
compression, and a backup chooses one by its availability zone. What the driver needs beside Cinder
(boto3) has a folder of its own, so that the environment of the sites is the same with and without.
"""

import os
from itertools import product
from pathlib import Path
from typing import TYPE_CHECKING

from tests.environment import s3
from tests.environment.openstack import installation
from tests.environment.openstack.cinder_state import fresh_service
from tests.environment.openstack.services import READY_TIMEOUT_SECONDS, service_environment
from tests.environment.openstack.template import render
from tests.environment.part import Part
from tests.environment.service import Service

if TYPE_CHECKING:
    from tests.environment.openstack.site import OpenStackSite
    from tests.environment.real_environment import RealEnvironment

NAME = "cinder-backup"
BUCKET = "cinder-backup"
COMPRESSIONS = ("zlib", "zstd")
"""zlib is Cinder's default; each is also the name of an availability zone of backups."""

PACKAGES = installation.Extra(NAME)


def service_name(site: str, compression: str) -> str:
    return f"site-{site}.{NAME}-{compression}"


def services(test_env: RealEnvironment) -> list[Service]:
    return [_service(site, compression) for site in test_env.sites for compression in COMPRESSIONS]


def before_start(test_env: RealEnvironment) -> None:
    store = s3.store(test_env, s3.chosen())
    store.make_bucket(BUCKET)
    for site, compression in product(test_env.sites, COMPRESSIONS):
        render(
            "cinder-backup.conf", _settings(site, compression),
            SITE=site.letter, COMPRESSION=compression, BUCKET=BUCKET, ENDPOINT=store.endpoint,
            ACCESS_KEY=store.keys.access_key, SECRET_KEY=store.keys.secret_key,
        )  # fmt: skip


def part() -> Part:
    return Part(
        NAME,
        needs=("site-a", "site-b", "s3"),
        services=services,
        prepare=PACKAGES.install,
        before_start=before_start,
        announce=PACKAGES.announce,
        optional=True,
    )


def _service(site: OpenStackSite, compression: str) -> Service:
    name = service_name(site.letter, compression)
    environment = service_environment(site)
    modules = os.pathsep.join([environment["PYTHONPATH"], str(PACKAGES.folder(site.test_env))])

    def ready() -> bool:
        began = site.test_env.supervisor.started_at(name)
        host = f"rig-{site.letter}-{compression}"
        return began is not None and fresh_service(site, NAME, began, host)

    return Service(
        name=name,
        argv=(
            str(installation.folder(site.test_env) / "bin" / NAME),
            *("--config-file", str(site.settings("cinder"))),
            *("--config-file", str(_settings(site, compression))),
            *("--log-file", str(site.test_env.log(f"{name}.app"))),
        ),
        cwd=site.folder,
        log=site.test_env.log(name),
        env={**environment, "PYTHONPATH": modules},
        ready=ready,
        ready_timeout_seconds=READY_TIMEOUT_SECONDS,
        stop_timeout_seconds=5,
        in_namespace=True,
    )


def _settings(site: OpenStackSite, compression: str) -> Path:
    return site.folder / "etc" / f"cinder-backup-{compression}.conf"
