#!/usr/bin/python3 -IS
"""Wraps runc, so that each container on the test environment's node uses the network of the machine.

The test environment's servers listen on loopback, and OpenStack's catalogue names them so. A Pod with `hostNetwork` would
reach them too, but Pod Security `restricted` refuses it. There is no kube-proxy: the containers' variables name
the API server itself, not the Service in front of it. Two settings tell the operator about this network, so that the
documented installation runs unchanged.
"""

from __future__ import annotations

import json
import os
import sys
from pathlib import Path

API_SERVER = ("KUBERNETES_SERVICE_HOST", "KUBERNETES_SERVICE_PORT")


def move_to_machine(config: Path, api_server: dict[str, str]) -> None:
    """Changes the container's OCI configuration."""
    spec = json.loads(config.read_text())
    spec["linux"]["namespaces"] = [each for each in spec["linux"]["namespaces"] if each["type"] != "network"]
    added = {**api_server, "CINDERBANK_ALLOW_LOOPBACK": "true"}
    for mount in spec["mounts"]:
        if mount["destination"] == "/etc/hosts":  # its last line has the Pod's address
            added["CINDERBANK_LISTEN_ADDRESS"] = Path(mount["source"]).read_text().splitlines()[-1].split()[0]
    others = [each for each in spec["process"].get("env", ()) if each.split("=")[0] not in added]
    spec["process"]["env"] = others + [f"{name}={value}" for name, value in added.items()]
    config.write_text(json.dumps(spec))


if __name__ == "__main__":
    words = sys.argv[1:]
    if "create" in words:
        bundle = words[words.index("--bundle") + 1]
        move_to_machine(Path(bundle, "config.json"), {name: os.environ[name] for name in API_SERVER})
    os.execvp("runc", ["runc", *words])
