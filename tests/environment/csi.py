"""Starts the real Cinder CSI driver and external-provisioner at both sites.

An optional part: the tests that need it bring it up (`up(only=("csi",))`), beside a test environment that is up.
Per site one driver, with the credentials of that site's first project, and one provisioner, as the
cluster's administrator. A Pod can mount their volumes only with the part `devices`. Without Nova the driver
only wants to find a `compute` service in the catalogue.
"""

import socket
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from tests.environment import gobuild, kubernetes, loopback, wheels
from tests.environment.openstack import seed
from tests.environment.part import Part
from tests.environment.service import Service

if TYPE_CHECKING:
    from tests.environment.openstack.site import OpenStackSite
    from tests.environment.real_environment import RealEnvironment

NAME = "csi"
PROGRAMS = (gobuild.CINDER_CSI, gobuild.CSI_PROVISIONER)

CLOUD_CONF = """\
[Global]
auth-url = {auth_url}
application-credential-id = {application_credential_id}
application-credential-secret = {application_credential_secret}
region = {region}

[BlockStorage]
bs-version = v3
"""


def announce(test_env: RealEnvironment, programs: Sequence[gobuild.Program] = PROGRAMS) -> list[str]:
    return [
        f"{', '.join(program.packages)} from Go modules, into {test_env.cache}"
        for program in programs
        if not gobuild.is_built(program, test_env.cache)
    ]


def build(test_env: RealEnvironment, programs: Sequence[gobuild.Program]) -> None:
    """Builds what is not built, and links it into .rig/bin."""
    for program in programs:
        built = gobuild.build(program, test_env.cache, test_env.say)
        for binary in program.packages:
            wheels.link(built / binary, test_env.state / "bin")


def before_start(test_env: RealEnvironment) -> None:
    """Each site's settings have its application credential in them."""
    build(test_env, PROGRAMS)
    for site in test_env.sites:
        folder = _folder(site)
        folder.mkdir(exist_ok=True)
        credential = site.projects[seed.PROJECTS[site.letter][0]]
        target = folder / "cloud.conf"
        target.touch(mode=0o600)
        target.write_text(CLOUD_CONF.format(auth_url=site.auth_url, region=site.region, **credential))


def services(test_env: RealEnvironment) -> list[Service]:
    return [service for site in test_env.sites for service in (_driver(site), _provisioner(site))]


def start(test_env: RealEnvironment) -> None:
    """Drivers first: a provisioner that finds no socket gives up."""
    names = [service.name for service in services(test_env)]
    for binary in (".cinder-csi-plugin", ".csi-provisioner"):
        step = [name for name in names if name.endswith(binary)]
        for name in step:
            test_env.supervisor.start(name)
        for name in step:
            test_env.wait_ready(name)


def part() -> Part:
    return Part(
        NAME,
        needs=("packages", "kubernetes", "site-a", "site-b"),
        services=services,
        before_start=before_start,
        start=start,
        announce=announce,
        optional=True,
    )


def _folder(site: OpenStackSite) -> Path:
    return site.test_env.state / f"csi-{site.letter}"


def _driver(site: OpenStackSite) -> Service:
    address = _folder(site) / "csi.sock"
    return _service(
        site,
        "cinder-csi-plugin",
        f"--endpoint=unix://{address}",
        f"--cloud-config={_folder(site) / 'cloud.conf'}",
        f"--cluster=site-{site.letter}",
        "--provide-node-service=false",
        ready=lambda: _accepts(address),
    )


def _provisioner(site: OpenStackSite) -> Service:
    # There may be no node, and so no topology to choose from.
    return sidecar(site, "provisioner", "--feature-gates=Topology=false", "--extra-create-metadata=true")


def sidecar(site: OpenStackSite, kind: str, *arguments: str) -> Service:
    """external-provisioner or external-attacher, connected to the site's driver."""
    test_env = site.test_env
    port = test_env.ports[f"csi-{site.letter}.{kind}"]
    metrics = f"http://127.0.0.1:{port}/metrics"
    return _service(
        site,
        f"csi-{kind}",
        f"--csi-address={_folder(site) / 'csi.sock'}",
        f"--kubeconfig={kubernetes.cluster(test_env, site.letter).kubeconfig}",
        *arguments,
        f"--http-endpoint=127.0.0.1:{port}",
        port=port,
        ready=lambda: loopback.answers(metrics),
    )


def _service(
    site: OpenStackSite, binary: str, *arguments: str, ready: Callable[[], bool], port: int | None = None
) -> Service:
    name = f"csi-{site.letter}.{binary}"
    state = site.test_env.state
    return Service(
        name=name,
        argv=(str(state / "bin" / binary), *arguments),
        cwd=_folder(site),
        env={"KUBECONFIG": ""},  # the provisioner prefers the caller's variable to --kubeconfig
        log=state / "log" / f"{name}.log",
        ready=ready,
        ports=() if port is None else (port,),
    )


def _accepts(address: Path) -> bool:
    with socket.socket(socket.AF_UNIX) as probe:
        try:
            probe.connect(str(address))
        except OSError:
            return False
        return True
