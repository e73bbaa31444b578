"""Starts a real node in the cluster of site A, so that Pods run there.

An optional part: the tests that need it bring it up (`up(only=("node",))`), beside a test environment that is up. The part
`devices` adds a node at site B.

Pods reach the test environment's servers on 127.0.0.1 (runc.py says how), and each has an address of its own there, so
that two that listen on the same port do so side by side if they listen on `status.podIP`. The node pulls images from a
registry on loopback. Services have no addresses that lead anywhere.

The node is one service: `stop` and `kill` are a power cut, with every container, and `start` is a boot. For logs and
exec the API server finds the kubelet by the name of the node, 127.0.0.1.
"""

import hashlib
import io
import json
import os
import shutil
import signal
import tarfile
from pathlib import Path
from typing import TYPE_CHECKING, Any

from tests.environment import apt, conda, kubernetes, loopback
from tests.environment.cluster import ApiError, Cluster
from tests.environment.commands import run
from tests.environment.part import Part
from tests.environment.ports import BLOCK_PORTS, FIRST_PORT, Ports
from tests.environment.service import Service

if TYPE_CHECKING:
    from tests.environment.real_environment import RealEnvironment

NAME = "node"
ADDRESS = "127.0.0.1"
"""Also its name in the cluster."""
SITE = "a"
HERE = Path(__file__).parent
PAUSE_IMAGE = "localhost/pause:1"
PROGRAMS = {conda.KUBERNETES: ("kube-scheduler",), conda.KUBELET: ("kubelet",)}
CGROUPS = Path("/sys/fs/cgroup")
# Program -> Debian package. A program of another vendor will do; Debian's would have apt remove it.
PACKAGES = {
    "containerd": "containerd",
    "runc": "runc",
    "/usr/lib/cni/host-local": "containernetworking-plugins",
    "catatonit": "catatonit",
    "docker-registry": "docker-registry",
    "skopeo": "skopeo",
    # `make image`, where no registry can be reached.
    "buildah": "buildah",
    "mmdebstrap": "mmdebstrap",
}


def announce(test_env: RealEnvironment) -> list[str]:
    found = conda.announce(test_env.cache, *PROGRAMS)
    lacking = _lacking()
    return [*found, f"Debian packages: {' '.join(lacking)}"] if lacking else found


def before_start(test_env: RealEnvironment, site: str = SITE) -> None:
    apt.ensure(test_env, _lacking())
    for requirement, binaries in PROGRAMS.items():
        conda.link(requirement, binaries, test_env.cache, test_env.state / "bin", test_env.say)
    cluster = _cluster(test_env, site)
    folder = _folder(cluster)
    (folder / "cni").mkdir(parents=True, exist_ok=True)
    (folder / "containerd.toml").write_text(CONTAINERD.format(folder=folder, runc=HERE / "runc.py", pause=PAUSE_IMAGE))
    (folder / "kubelet.json").write_text(json.dumps(_kubelet_settings(cluster), indent=1))
    (folder / "cni" / "rig.conflist").write_text(json.dumps(_pod_addresses(cluster), indent=1))
    stored = {"filesystem": {"rootdirectory": str(folder / "registry")}}
    (folder / "registry.json").write_text(
        json.dumps({"version": 0.1, "storage": stored, "http": {"addr": registry(test_env)}})
    )
    _write_pause_image(folder / "pause.tar")


def services(test_env: RealEnvironment, site: str = SITE) -> list[Service]:
    """One registry serves the nodes of both sites."""
    return [_scheduler(test_env, site), *([_registry(test_env)] if site == SITE else []), _node(test_env, site)]


def server_folder(cluster: Cluster) -> Path:
    """Return the folder that makes the node a Nova server. devices.py fills it."""
    return _folder(cluster) / "server"


def registry(test_env: RealEnvironment) -> str:
    """Return the host and port of the registry. It has no TLS, which containerd accepts on loopback."""
    return f"127.0.0.1:{_cluster(test_env).port('registry')}"


def kill(pod_uid: str) -> None:
    """`kill -9` of all processes of a Pod's containers, but not of the Pod itself (its pause process)."""
    for entry in Path("/proc").glob("[0-9]*"):
        try:
            mine = pod_uid in (entry / "cgroup").read_text() and b"catatonit" not in (entry / "cmdline").read_bytes()
        except OSError:
            continue  # it has just ended
        if mine:
            os.kill(int(entry.name), signal.SIGKILL)


def kill_daemon(test_env: RealEnvironment, program: str) -> None:
    """`kill -9` of the node's `kubelet` or `containerd` alone. It is started again; the containers keep running."""
    pid = test_env.supervisor.pid(_node(test_env, SITE).name)
    inside = (_folder(_cluster(test_env)) / "run" / f"{program}.pid").read_text().strip()
    run("nsenter", f"--pid=/proc/{pid}/ns/pid_for_children", "sh", "-c", f"kill -9 {inside}")


def remove(test_env: RealEnvironment, site: str = SITE) -> None:
    """Ends the node, and replaces its cluster by an empty one."""
    cluster = _cluster(test_env, site)
    for name in test_env.supervisor.recorded():
        if name.startswith(f"{cluster.name}."):
            test_env.supervisor.kill(name)
    shutil.rmtree(cluster.folder / "etcd")
    shutil.rmtree(server_folder(cluster), ignore_errors=True)
    kubernetes.start(test_env)
    test_env.mark_up()


def remove_cgroups(ports: Ports) -> None:
    """Removes what a node that has ended leaves in the machine's cgroups."""
    pattern = cgroup(ports, "?")
    for root in (*CGROUPS.glob(pattern), *CGROUPS.glob(f"*/{pattern}")):
        for folder, _, _ in os.walk(root, topdown=False):
            os.rmdir(folder)  # it holds only files of the kernel's, which go with it


def part() -> Part:
    return Part(
        NAME,
        needs=("packages", "kubernetes"),
        services=services,
        before_start=before_start,
        announce=announce,
        optional=True,
    )


def _lacking() -> list[str]:
    return [package for program, package in PACKAGES.items() if shutil.which(program) is None]


def _cluster(test_env: RealEnvironment, site: str = SITE) -> Cluster:
    return kubernetes.cluster(test_env, site)


def _folder(cluster: Cluster) -> Path:
    return cluster.folder / NAME


def cgroup(ports: Ports, site: str) -> str:
    return f"cinderbank-rig-{ports.first}-{site}"


def _scheduler(test_env: RealEnvironment, site: str) -> Service:
    cluster = _cluster(test_env, site)
    port = cluster.port("kube-scheduler")
    name = f"{cluster.name}.kube-scheduler"
    return Service(
        name=name,
        argv=(
            str(test_env.state / "bin" / "kube-scheduler"),
            f"--kubeconfig={cluster.kubeconfig}",
            "--bind-address=127.0.0.1",
            f"--secure-port={port}",
            "--leader-elect=false",
        ),
        cwd=cluster.folder,
        log=test_env.log(name),
        ports=(port,),
        ready=lambda: loopback.answers(f"https://127.0.0.1:{port}/readyz", loopback.unverified()),
    )


def _registry(test_env: RealEnvironment) -> Service:
    cluster = _cluster(test_env)
    name = f"{cluster.name}.registry"
    return Service(
        name=name,
        argv=("docker-registry", "serve", "registry.json"),
        cwd=_folder(cluster),
        log=test_env.log(name),
        ports=(cluster.port("registry"),),
        ready=lambda: loopback.answers(f"http://{registry(test_env)}/v2/"),
    )


def _node(test_env: RealEnvironment, site: str) -> Service:
    cluster = _cluster(test_env, site)
    name = f"{cluster.name}.{NAME}"
    # --kill-child: whoever kills `unshare` alone has killed the node, too.
    unshare = ("unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc")
    return Service(
        name=name,
        argv=(*unshare, str(HERE / "node.sh"), str(_folder(cluster)), cgroup(cluster.ports, cluster.site)),
        cwd=_folder(cluster),
        log=test_env.log(name),
        env={"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": str(cluster.port("kube-apiserver"))},
        ports=(cluster.port("kubelet"),),
        ready=lambda: _is_ready(cluster),
    )


def _is_ready(cluster: Cluster) -> bool:
    """Asks the kubelet, too: of a node that has just died the cluster says Ready for up to 50 s."""
    context = loopback.unverified()
    context.load_cert_chain(str(cluster.pki_folder / "admin.crt"), str(cluster.pki_folder / "admin.key"))
    if not loopback.answers(f"https://127.0.0.1:{cluster.port('kubelet')}/healthz", context):
        return False
    try:
        node = cluster.request("GET", f"/api/v1/nodes/{ADDRESS}", timeout_s=10)
    except ApiError, OSError:
        return False
    return any(each["type"] == "Ready" and each["status"] == "True" for each in node["status"]["conditions"])


# Not all machines may lower an oom_score_adj, have AppArmor or mount the hugetlb controller.
CONTAINERD = """\
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]

[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "{pause}"
  restrict_oom_score_adj = true
  disable_apparmor = true
  disable_hugetlb_controller = true
  netns_mounts_under_state_dir = true

[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"

[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
  BinaryName = "{runc}"

[plugins."io.containerd.grpc.v1.cri".cni]
  bin_dir = "/usr/lib/cni"
  conf_dir = "{folder}/cni"
"""


def _kubelet_settings(cluster: Cluster) -> dict[str, Any]:
    return {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "address": "127.0.0.1",
        "port": cluster.port("kubelet"),
        "healthzPort": 0,
        # Who has a certificate of the cluster's may do everything: the API server, the administrator.
        "authentication": {
            "anonymous": {"enabled": False},
            "webhook": {"enabled": False},
            "x509": {"clientCAFile": str(cluster.pki_folder / "ca.crt")},
        },
        "authorization": {"mode": "AlwaysAllow"},
        "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
        "cgroupRoot": f"/{cgroup(cluster.ports, cluster.site)}",
        "failCgroupV1": False,
        "failSwapOn": False,
        "makeIPTablesUtilChains": False,
        # Its usual values need the capability CAP_SYS_RESOURCE.
        "oomScoreAdj": 0,
        "maxOpenFiles": 20_000,
        # The disk is the machine's, and no image could be had again.
        "imageGCHighThresholdPercent": 100,
        "evictionHard": {"memory.available": "100Mi", "nodefs.available": "1%", "imagefs.available": "1%"},
    }


def _pod_addresses(cluster: Cluster) -> dict[str, Any]:
    """A CNI configuration that only hands out addresses: 127.RIG.SITE.0/24."""
    number = 1 + (cluster.ports.first - FIRST_PORT) // BLOCK_PORTS
    ipam = {"type": "host-local", "ranges": [[{"subnet": f"127.{number}.{kubernetes.SITES.index(cluster.site)}.0/24"}]]}
    return {"cniVersion": "0.4.0", "name": "rig", "plugins": [{"type": "host-local", "ipam": ipam}]}


def _write_pause_image(target: Path) -> None:
    """The image of the container that holds a Pod's namespaces: one static program that waits."""
    program = shutil.which("catatonit")
    assert program is not None, "installed above"
    layer = _tar({"catatonit": Path(program).read_bytes()})
    settings = {
        "architecture": "amd64",
        "os": "linux",
        "config": {"Entrypoint": ["/catatonit", "-P"]},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
    }
    manifest = [{"Config": "config.json", "RepoTags": [PAUSE_IMAGE], "Layers": ["layer.tar"]}]
    parts = {"config.json": json.dumps(settings), "manifest.json": json.dumps(manifest)}
    target.write_bytes(_tar({"layer.tar": layer, **{name: text.encode() for name, text in parts.items()}}))


def _tar(files: dict[str, bytes]) -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(content), 0o755
            archive.addfile(entry, io.BytesIO(content))
    return packed.getvalue()
