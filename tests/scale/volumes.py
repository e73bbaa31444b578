"""Measures `cinderbank get volumes -A` for many PVCs: `python -m tests.scale.volumes`.

The command is a process of its own, and reads from the fake API server on loopback. The table is for docs/benchmarks.md.
"""

import json
import subprocess
import sys
import tempfile
from functools import cache
from pathlib import Path

from tests.fakes.kube_server import WatchedKube, serving
from tests.ui.pvc_samples import operator, path_of, protected_namespace

PVCS_PER_NAMESPACE = 10
SIZES = ((100, 7), (1000, 7))
"""PVCs, and backups of each."""
OBJECT_BYTES = {"VolumeBackup": 6656, "VolumeRestore": 6656, "RecoveryPoint": 3072}


def _pad(raw):
    """Give an object its size on a real API server, where managedFields are half of it."""
    missing = OBJECT_BYTES.get(raw["kind"], 0) - len(json.dumps(raw))
    raw["metadata"]["managedFields"] = _managed_fields(max(0, missing) // 22)


@cache
def _managed_fields(count):
    return [{"fieldsV1": {f"f:someField{number:04}": {} for number in range(count)}}]


def measure(pvc_count, backup_count, kubeconfig):
    objects = [operator(1)]
    for number in range(pvc_count // PVCS_PER_NAMESPACE):
        objects += protected_namespace(f"team-{number}", PVCS_PER_NAMESPACE, backup_count)
    kube = WatchedKube()
    for raw in objects:
        _pad(raw)
        kube.objects[path_of(raw)] = raw
    with serving(kube) as config:
        kubeconfig.write_text(json.dumps(config))
        command = [sys.executable, "-m", "cinderbank", "get", "volumes", "-A", f"--kubeconfig={kubeconfig}"]
        # GNU time starts the command afresh. A fork of this process would count the server's memory as its own.
        done = subprocess.run(["/usr/bin/time", "-f", "%U %S %M", *command], capture_output=True, text=True, check=True)
    assert done.stdout.count(" Protected ") == pvc_count, done.stderr
    user, system, peak_kib = map(float, done.stderr.split()[-3:])
    return f"| {pvc_count:,} | {backup_count} | {len(kube.requests)} | {user + system:.1f} | {peak_kib / 1024:.0f} |"


if __name__ == "__main__":
    print("| PVCs | Backups of each | Requests | CPU seconds | Memory, MiB |\n| ---: | ---: | ---: | ---: | ---: |")
    with tempfile.TemporaryDirectory() as folder:
        for size in SIZES:
            print(measure(*size, Path(folder, "kubeconfig")), flush=True)
