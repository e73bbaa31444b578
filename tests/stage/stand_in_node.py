"""Runs the Pods of one namespace as processes on this machine, because most tests have no kubelet.

To the API server it is scheduler and kubelet. It binds the Pods that name it as their scheduler, waits for their
Secrets and follows their changes, reports the state of the container, serves its log, ends it with SIGTERM and SIGKILL,
and keeps 4096 bytes of its termination message. It has no images, isolation or mounts: in arguments, paths below a mount
are replaced by local folders. The Job controller, garbage collection and admission are real.
"""

import base64
import os
import ssl
import subprocess
import sys
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

from cinderbank.kube.jobs import TEMPLATE
from cinderbank.kube.pvc.client import quantity_bytes
from tests.rig.cluster import ApiError, Cluster
from tests.stage.site import OPERATOR_NAMESPACE, Site

TERMINATION_MESSAGE_BYTES = 4096


@dataclass
class _Pod:
    folder: Path
    process: subprocess.Popen[bytes]
    started_at: str
    deadline: float | None = None
    """The time of SIGKILL, once SIGTERM was sent."""
    is_reported: bool = False
    """True once its termination was reported to the API server."""
    mounted_at: float = field(default_factory=time.monotonic)


@dataclass
class StandInNode:
    """A Pod selects it by `schedulerName`. Close it at the end."""

    cluster: Cluster
    namespace: str
    folder: Path
    name: str
    keeps_logs: bool = True
    answers: bool = True
    """False: like a node without network. Its processes continue."""
    _pods: dict[str, _Pod] = field(default_factory=dict)

    def start(self) -> None:
        node = self

        class Logs(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                url = urlsplit(self.path)
                found = node._log(url.path.split("/")[3], int(parse_qs(url.query)["tailLines"][0]))
                self.send_response(404 if found is None else 200)
                self.end_headers()
                self.wfile.write(found or b"")

            def log_message(self, format: str, *arguments: object) -> None:
                """Keep the output of tests clean."""

        self._server = ThreadingHTTPServer(("127.0.0.1", 0), Logs)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.cluster.pki_folder / "apiserver.crt", self.cluster.pki_folder / "apiserver.key")
        self._server.socket = context.wrap_socket(self._server.socket, server_side=True)
        body = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": self.name}}
        self.cluster.request("POST", "/api/v1/nodes", body)
        status = {
            "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": self._server.server_address[1]}},
            "conditions": [{"type": "Ready", "status": "True", "reason": "StandIn", "message": ""}],
        }
        self.cluster.request("PATCH", f"/api/v1/nodes/{self.name}/status", {"status": status})
        self._closed = threading.Event()
        self._threads = [threading.Thread(target=each) for each in (self._server.serve_forever, self._work)]
        for thread in self._threads:
            thread.start()

    def close(self) -> None:
        """Kill all processes and delete the Node."""
        self._closed.set()
        self._server.shutdown()
        for thread in self._threads:
            thread.join()
        self._server.server_close()
        for pod in self._pods.values():
            pod.process.kill()
            pod.process.wait()
        self.cluster.request("DELETE", f"/api/v1/nodes/{self.name}")

    def running(self) -> int:
        """Return the number of running processes."""
        return sum(pod.process.poll() is None for pod in self._pods_now())

    def drain(self) -> None:
        """Evict all Pods, like `kubectl drain`."""
        pods = f"/api/v1/namespaces/{self.namespace}/pods"
        for pod in self.cluster.request("GET", pods)["items"]:
            if pod["spec"].get("nodeName") == self.name:
                metadata = {"name": pod["metadata"]["name"], "namespace": self.namespace}
                eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": metadata}
                try:
                    self.cluster.request("POST", f"{pods}/{metadata['name']}/eviction", eviction)
                except ApiError as error:
                    if error.status != 404:  # it ended by itself
                        raise

    def _pods_now(self) -> list[_Pod]:
        """Return a copy, because the node's own thread adds Pods at any time."""
        return list(self._pods.values())

    def _log(self, name: str, lines: int) -> bytes | None:
        pod = next((pod for pod in self._pods_now() if pod.folder.name == name), None)
        if pod is None or not self.answers:
            return None
        return (
            b"".join((pod.folder / "log").read_bytes().splitlines(keepends=True)[-lines:]) if self.keeps_logs else b""
        )

    def _work(self) -> None:
        while not self._closed.wait(0.1):
            if not self.answers:
                continue
            pods = self.cluster.request("GET", f"/api/v1/namespaces/{self.namespace}/pods")["items"]
            for uid in self._pods.keys() - {pod["metadata"]["uid"] for pod in pods}:
                self._pods[uid].process.kill()  # deleted by force
            for pod in pods:
                if pod["spec"]["schedulerName"] == self.name:
                    try:
                        self._sync(pod)
                    except ApiError as error:  # the Pod was deleted or changed after it was listed
                        if error.status not in (404, 409):
                            raise

    def _sync(self, pod: Mapping[str, Any]) -> None:
        metadata, path = pod["metadata"], f"/api/v1/namespaces/{self.namespace}/pods/{pod['metadata']['name']}"
        if "nodeName" not in pod["spec"]:
            target = {"apiVersion": "v1", "kind": "Node", "name": self.name}
            self.cluster.request("POST", f"{path}/binding", {"metadata": {"name": metadata["name"]}, "target": target})
            return
        ours = self._pods.get(metadata["uid"])
        if "deletionTimestamp" in metadata:
            if ours is not None and ours.process.poll() is None:
                self._end(ours, metadata["deletionGracePeriodSeconds"])
                return
            if ours is None or ours.is_reported:
                options = {"gracePeriodSeconds": 0, "preconditions": {"uid": metadata["uid"]}}
                self.cluster.request("DELETE", path, options)
                return
        if ours is None:
            if (ours := self._start(pod)) is None:
                return
            self._pods[metadata["uid"]] = ours
            self._report(pod, path, "Running", {"running": {"startedAt": ours.started_at}})
        elif (code := ours.process.poll()) is not None and not ours.is_reported:
            message = (ours.folder / "termination-log").read_bytes()[-TERMINATION_MESSAGE_BYTES:]
            ended = {
                "exitCode": 128 - code if code < 0 else code,
                "message": message.decode(errors="replace"),
                "startedAt": ours.started_at,
                "finishedAt": _now(),
            }
            self._report(pod, path, "Failed" if code else "Succeeded", {"terminated": ended})
            ours.is_reported = True
        elif code is None and time.monotonic() - ours.mounted_at > 1:
            self._mount(pod)
            ours.mounted_at = time.monotonic()

    def _end(self, pod: _Pod, grace_seconds: float) -> None:
        if pod.deadline is None:
            pod.deadline = time.monotonic() + grace_seconds
            pod.process.terminate()
        elif time.monotonic() > pod.deadline:
            pod.process.kill()

    def _mount(self, pod: Mapping[str, Any]) -> dict[str, Path] | None:
        """Write the volumes, and return their local places. Returns None while a Secret is missing."""
        folder, [container] = self.folder / pod["metadata"]["name"], pod["spec"]["containers"]
        places = {"/dev/termination-log": folder / "termination-log"}
        for mount in container["volumeMounts"]:
            places[mount["mountPath"]] = place = folder / "volumes" / mount["name"]
            place.mkdir(parents=True, exist_ok=True)
            [volume] = [each for each in pod["spec"]["volumes"] if each["name"] == mount["name"]]
            if "secret" in volume:
                where = f"/api/v1/namespaces/{self.namespace}/secrets/{volume['secret']['secretName']}"
                try:
                    secret = self.cluster.request("GET", where)
                except ApiError:
                    return None
                for name, value in secret["data"].items():
                    (folder / "next").write_bytes(base64.b64decode(value))
                    (folder / "next").replace(place / name)
        return places

    def _start(self, pod: Mapping[str, Any]) -> _Pod | None:
        """Start the process. Returns None while a Secret is missing."""
        folder, [container] = self.folder / pod["metadata"]["name"], pod["spec"]["containers"]
        if (places := self._mount(pod)) is None:
            return None
        (folder / "termination-log").touch()
        with open(folder / "log", "wb") as log:
            process = subprocess.Popen(
                # The command is this machine's own Python, which may lie in /tmp.
                [*container["command"], *(_local(each, places) for each in container["args"])],
                env={
                    **{each["name"]: _value_of(each, container) for each in container.get("env", ())},
                    # An image would have these.
                    "PATH": os.environ["PATH"],
                    "PYTHONPATH": os.pathsep.join(filter(None, sys.path)),
                    "TMPDIR": str(places.get("/tmp", folder)),
                },
                cwd=folder,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        return _Pod(folder, process, _now())

    def _report(self, pod: Mapping[str, Any], path: str, phase: str, state: Mapping[str, Any]) -> None:
        [container] = pod["spec"]["containers"]
        container_status = {
            "name": container["name"], "image": container["image"], "imageID": "", "restartCount": 0,
            "ready": phase == "Running", "started": phase == "Running", "state": state,
        }  # fmt: skip
        status = {"phase": phase, "startTime": _now(), "containerStatuses": [container_status]}
        self.cluster.request("PATCH", f"{path}/status", {"status": status})


@contextmanager
def node_for_jobs(site: Site, folder: Path) -> Iterator[StandInNode]:
    """A node that runs the jobs of the installed operator, from the installed PodTemplate."""
    node = StandInNode(site.cluster, OPERATOR_NAMESPACE, folder, f"node-{os.urandom(3).hex()}")
    path = f"/api/v1/namespaces/{OPERATOR_NAMESPACE}/podtemplates/{TEMPLATE}"
    template = site.cluster.request("GET", path)
    template["template"]["spec"]["schedulerName"] = node.name
    template["template"]["spec"]["containers"][0]["command"] = [sys.executable, "-m", "cinderbank"]
    site.cluster.request("PUT", path, template)
    node.start()
    try:
        yield node
    finally:
        node.answers = True
        site.namespace(OPERATOR_NAMESPACE).run("delete", "jobs", "--all", "--cascade=foreground")
        node.close()
        site.cluster.request("DELETE", path)
        site.install()


def _local(argument: str, places: Mapping[str, Path]) -> str:
    for inside, place in places.items():
        if argument == inside or argument.startswith(f"{inside}/"):
            return f"{place}{argument.removeprefix(inside)}"
    return argument


def _now() -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())


def _value_of(variable, container) -> str:
    """Resolve an entry of `env`. As in the kubelet, a missing request is 0, and a missing limit the node's memory."""
    if "valueFrom" not in variable:
        return variable["value"]
    kind, resource = variable["valueFrom"]["resourceFieldRef"]["resource"].split(".")
    default = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") if kind == "limits" else 0
    return str(quantity_bytes(container.get("resources", {}).get(kind, {}).get(resource, str(default))))
