"""Runs `cinderbank ui` as a process, and sends it requests without a browser."""

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cached_property
from pathlib import Path
from typing import Any

from cinderbank.kube.paths import kind_path
from tests.environment import loopback
from tests.environment.cluster import Cluster
from tests.fixtures.namespace import Namespace, Object


def post(url: str, secret: str, request: object, **headers: str) -> tuple[int, Any]:
    answer = loopback.request(
        "POST", url, {"Authorization": f"Bearer {secret}", **headers}, json.dumps(request).encode()
    )
    return answer.status, json.loads(answer.body)


class Command:
    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.process = process

    def link(self) -> str:
        """The next link that the command prints."""
        return self.process.stdout.readline().strip()

    @cached_property
    def _session(self) -> tuple[str, str]:
        url, code = self.link().split("#code=")
        return url, post(f"{url}api/login", code, {})[1]["token"]

    def send(self, action: str, request: object, **headers: str) -> tuple[int, Any]:
        url, token = self._session
        return post(f"{url}api/{action}", token, request, **headers)

    def call(self, action: str, /, **request: Any) -> Any:
        return self.send(action, request)[1]


@contextmanager
def command(kubeconfig: Path, *options: str) -> Iterator[Command]:
    words = [sys.executable, "-m", "cinderbank", "ui", f"--kubeconfig={kubeconfig}", *options]
    with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield Command(process)
        finally:
            process.terminate()


def user(cluster: Cluster, namespace: str, *roles: str) -> Path:
    """Returns the kubeconfig of a user who has only these ClusterRoles, and only in this namespace."""
    kubectl, name = Namespace(cluster.kubectl, cluster.kubeconfig, namespace), "-".join(("user", *roles))
    for role in roles:
        kubectl.run(
            "create", "rolebinding", f"{name}.{role}", f"--clusterrole={role}", f"--serviceaccount={namespace}:{name}"
        )
    kubectl.run("create", "serviceaccount", name)
    return cluster.kubeconfig_for_service_account(namespace, name)


def store(cluster: Cluster, namespace: str, sample: Object) -> str:
    """Creates the object with its status. Returns its path."""
    path, metadata = kind_path(sample["kind"], namespace), {**sample["metadata"], "namespace": namespace}
    cluster.request("POST", path, {**sample, "metadata": metadata})
    cluster.request("PATCH", f"{path}/{metadata['name']}/status", {"status": sample["status"]})
    return f"{path}/{metadata['name']}"
