"""Measures what one update of the largest standby writes to a real etcd.

The real operator runs on a fake cloud in simulated time, so that the update takes as long as a real one. Its writes are
then repeated on a real API server, and etcd reports the size of all keys and values that it has stored.
"""

import json
import os
import re
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

from cinderbank.api.volume_standby import MAX_STANDBY_VOLUMES
from cinderbank.facts import MIB
from cinderbank.kube.client import KubeApi, connect
from cinderbank.kube.status_writer import apply_status
from tests.environment import loopback
from tests.fixtures.namespace import Object
from tests.fixtures.site import RealSite
from tests.simulation.support.processes import ROOT, environment

LIMIT_MIB = 100


class Replay:
    """Repeats recorded writes in a namespace of its own."""

    def __init__(self, api: KubeApi, namespace: str) -> None:
        self.api, self.namespace = api, namespace
        self.last: dict[str, tuple[Object, Object]] = {}
        """The recorded and the real object of each path."""

    def write(self, path: str, raw: Object) -> None:
        path = re.sub("/namespaces/[^/]+/", f"/namespaces/{self.namespace}/", path)
        if raw.get("kind") == "Event":
            raw["metadata"]["namespace"] = raw["regarding"]["namespace"] = self.namespace
            self.api.create(path.rpartition("/")[0], raw)
        elif raw.get("kind") in ("VolumeStandby", "VolumeRestore"):
            self._write_resource(path, raw)
        else:
            # Kubernetes would act on the PVCs and PersistentVolumes of the jobs, so each version becomes a ConfigMap.
            body = {"metadata": {"generateName": "other-"}, "data": {"object": json.dumps(raw)}}
            self.api.create(f"/api/v1/namespaces/{self.namespace}/configmaps", body)

    def _write_resource(self, path: str, raw: Object) -> None:
        """Finalizers and owners go into an annotation, so that they neither block nor cause a deletion."""
        about = {name: raw["metadata"].get(name) for name in ("finalizers", "ownerReferences", "deletionTimestamp")}
        metadata = {"labels": raw["metadata"].get("labels"), "annotations": {"recorded": json.dumps(about)}}
        before, real = self.last.get(path, ({}, {}))
        if not real:
            body = {**raw, "metadata": {**metadata, "name": raw["metadata"]["name"]}}
            real = self.api.create(path.rpartition("/")[0], body)
        elif raw["status"] == before["status"]:
            real = self.api.merge_patch(path, {"metadata": metadata})
        if raw["status"] and raw["status"] != before.get("status"):
            real = apply_status(self.api, real, raw["status"])
        self.last[path] = raw, real


def stored_bytes(site: RealSite) -> float:
    """Not from etcd_disk_wal_write_bytes_total, which counts small writes twice (etcd-io/etcd#14506)."""
    text = loopback.request("GET", f"http://127.0.0.1:{site.cluster.port('etcd-client')}/metrics").body.decode()
    [value] = re.findall(r"^etcd_debugging_mvcc_total_put_size_in_bytes (\S+)$", text, re.MULTILINE)
    return float(value)


def measure_mib(site: RealSite, api: KubeApi, recording: Path) -> float:
    namespace = site.namespace(f"standby-etcd-{os.urandom(3).hex()}")
    namespace.create()
    replay, writes, start_bytes = Replay(api, namespace.name), Counter[str](), 0.0
    try:
        for verb, path, raw in map(json.loads, recording.read_text().splitlines()):
            if verb == "write":
                start_bytes = start_bytes or stored_bytes(site)
                writes[path.split("/")[-2]] += 1
            replay.write(path, raw)
        mib = (stored_bytes(site) - start_bytes) / MIB
        print(f"{mib:.1f} MiB in these writes: {dict(writes)}")
    finally:
        namespace.run("delete", "namespace", namespace.name, "--timeout=600s")
    return mib


@pytest.mark.nightly
def test_one_update_of_the_largest_standby(site: RealSite, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The backups arrive over an hour, which needs more writes than if they came at once."""
    recording = tmp_path / "writes"
    command = [
        sys.executable,
        "-m",
        "tests.simulation.support.standby_writes",
        str(recording),
        str(MAX_STANDBY_VOLUMES),
        "60",
    ]
    subprocess.run(command, cwd=ROOT, env=environment(), check=True)
    monkeypatch.setenv("KUBECONFIG", str(site.cluster.kubeconfig))
    assert 1 < measure_mib(site, connect(5, 60, pool_size=1), recording) < LIMIT_MIB
