"""Installs and starts the processes of the S3 servers. Their users and buckets are in s3.py."""

import json
from pathlib import Path
from typing import TYPE_CHECKING

from tests.environment import conda, loopback, pki
from tests.environment.files import write_atomically
from tests.environment.ports import BLOCK_PORTS
from tests.environment.service import Service
from tests.environment.sigv4 import Keys

if TYPE_CHECKING:
    from tests.environment.real_environment import RealEnvironment

MINIO = "minio"
MINIO_TLS = "minio-tls"
SEAWEEDFS = "seaweedfs"

ROOT_KEYS = Keys("rig-root", "rig-root-secret")
# Ports that only this module uses lie at the end of the test environment's block, which names fill from its
# beginning.
MINIO_TLS_PORT_FROM_END = 1
SEAWEEDFS_S3_GRPC_PORT_FROM_END = 2


def services(test_env: RealEnvironment) -> list[Service]:
    """All that can be started; which of them is, s3.py says."""
    return [_minio(test_env), _minio_tls(test_env), _seaweedfs(test_env)]


def install(test_env: RealEnvironment, server: str) -> None:
    """What the server's process needs: its binary in .rig/bin, its certificates or keys."""
    if server == SEAWEEDFS:
        conda.link(conda.SEAWEEDFS, ("weed",), test_env.cache, test_env.state / "bin", test_env.say)
        _write_seaweedfs_keys(test_env)
        return
    conda.link(conda.MINIO, ("minio",), test_env.cache, test_env.state / "bin", test_env.say)
    if server == MINIO_TLS:
        _make_certificates(test_env)


def endpoint(test_env: RealEnvironment, server: str) -> str:
    if server == MINIO_TLS:
        return f"https://127.0.0.1:{_port_from_end(test_env, MINIO_TLS_PORT_FROM_END)}"
    name = {MINIO: "minio", SEAWEEDFS: "seaweedfs-s3"}[server]
    return f"http://127.0.0.1:{test_env.ports[name]}"


def authority(test_env: RealEnvironment) -> Path:
    """The CA that signed for minio-tls."""
    return test_env.state / MINIO_TLS / "pki" / "ca.crt"


def _minio(test_env: RealEnvironment) -> Service:
    return _minio_service(test_env, MINIO, test_env.ports["minio"])


def _minio_tls(test_env: RealEnvironment) -> Service:
    """A second MinIO with data of its own: two processes on one folder spoil each other's data."""
    port = _port_from_end(test_env, MINIO_TLS_PORT_FROM_END)
    return _minio_service(test_env, MINIO_TLS, port, f"--certs-dir={test_env.state / MINIO_TLS / 'certs'}")


def _minio_service(test_env: RealEnvironment, name: str, port: int, *more: str) -> Service:
    folder = test_env.state / name
    address = f"127.0.0.1:{port}"
    health = f"{endpoint(test_env, name)}/minio/health/ready"
    return Service(
        name=name,
        argv=(
            *(str(test_env.state / "bin" / "minio"), "server", "--quiet", "--address", address),
            *more,
            str(folder / "data"),
        ),
        cwd=folder,
        log=test_env.log(name),
        # Whether it holds the right certificate is for the tests to see; here it only has to live.
        ready=lambda: loopback.answers(health, loopback.unverified()),
        env={
            "MINIO_ROOT_USER": ROOT_KEYS.access_key,
            "MINIO_ROOT_PASSWORD": ROOT_KEYS.secret_key,
            "MINIO_BROWSER": "off",
            "MINIO_UPDATE": "off",
            "HOME": str(folder),  # it would write ~/.minio
        },
        ports=(port,),
    )


def _make_certificates(test_env: RealEnvironment) -> None:
    """MinIO serves TLS when its certificates folder holds these two names."""
    folder = test_env.state / MINIO_TLS
    server = pki.Certificate("server", "/CN=minio", "IP:127.0.0.1,DNS:localhost")
    made = pki.make_authority(folder / "pki", [server])
    certificates = folder / "certs"
    certificates.mkdir(parents=True, exist_ok=True)
    for name, source in (("public.crt", "server.crt"), ("private.key", "server.key")):
        write_atomically(certificates / name, (made / source).read_text())


def _seaweedfs(test_env: RealEnvironment) -> Service:
    folder = test_env.state / SEAWEEDFS
    ports = {
        "master.port": test_env.ports["seaweedfs-master"],
        "master.port.grpc": test_env.ports["seaweedfs-master-grpc"],
        "volume.port": test_env.ports["seaweedfs-volume"],
        "volume.port.grpc": test_env.ports["seaweedfs-volume-grpc"],
        "filer.port": test_env.ports["seaweedfs-filer"],
        "filer.port.grpc": test_env.ports["seaweedfs-filer-grpc"],
        "s3.port": test_env.ports["seaweedfs-s3"],
        # By default ten thousand above its S3 port: in another clone's block.
        "s3.port.grpc": _port_from_end(test_env, SEAWEEDFS_S3_GRPC_PORT_FROM_END),
    }
    return Service(
        name=SEAWEEDFS,
        argv=(
            str(test_env.state / "bin" / "weed"),
            f"-logdir={folder / 'log'}",
            "server",
            *("-ip=127.0.0.1", "-ip.bind=127.0.0.1", f"-dir={folder / 'data'}"),
            *("-filer=true", "-s3=true", f"-s3.config={_seaweedfs_keys(test_env)}"),
            *(f"-{option}={port}" for option, port in ports.items()),
            *("-s3.port.iceberg=0", "-master.telemetry=false"),
            # Its sockets would lie in /tmp.
            *(f"-filer.localSocket={folder / 'filer'}", f"-s3.localSocket={folder / 's3'}"),
            # Volumes are allocated in steps of 30 GB each by default, and too few of them.
            *("-volume.max=100", "-master.volumeSizeLimitMB=256"),
        ),
        cwd=folder,
        log=test_env.log(SEAWEEDFS),
        ready=lambda: loopback.answers(f"{endpoint(test_env, SEAWEEDFS)}/healthz"),
        ports=tuple(ports.values()),
        ready_timeout_seconds=300,  # 3 s from empty, 18 s seen after a kill
    )


def _seaweedfs_keys(test_env: RealEnvironment) -> Path:
    return test_env.state / SEAWEEDFS / "keys.json"


def _write_seaweedfs_keys(test_env: RealEnvironment) -> None:
    keys = {"accessKey": ROOT_KEYS.access_key, "secretKey": ROOT_KEYS.secret_key}
    actions = ["Admin", "Read", "Write", "List", "Tagging"]
    target = _seaweedfs_keys(test_env)
    for folder in ("data", "log"):  # it refuses to make its own
        (target.parent / folder).mkdir(parents=True, exist_ok=True)
    identities = [{"name": "root", "credentials": [keys], "actions": actions}]
    write_atomically(target, json.dumps({"identities": identities}))


def _port_from_end(test_env: RealEnvironment, position: int) -> int:
    return test_env.ports.first + BLOCK_PORTS - position
