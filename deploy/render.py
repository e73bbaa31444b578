#!/usr/bin/env python3
"""Renders the chart into the files for `kubectl apply -f`: cinderbank.yaml, and the optional rights beside it.

`make manifest` runs it. Needs `helm`: the one that the variable HELM names, else the one on PATH.
With --check nothing is written, and it exits with 1 when a file is not what the chart makes.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

DEPLOY = Path(__file__).resolve().parent
CHART = DEPLOY / "chart"
NAMESPACE = "cinderbank-system"
OBJECT = "---\n# Source: cinderbank/"

HEADERS = {
    "cinderbank.yaml": f"""\
# The whole operator, for all namespaces: kubectl apply -f cinderbank.yaml
# Rendered from deploy/chart by `make manifest`. Do not edit.
apiVersion: v1
kind: Namespace
metadata:
  name: {NAMESPACE}
  labels:
    # The strictest of the Pod Security Standards.
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/warn: restricted
""",
    "devices.yaml": """\
# Beside cinderbank.yaml, so that Jobs can read and write volumes as block devices (docs/transport.md).
# Rendered from deploy/chart by `make manifest`. Do not edit.
""",
    "persistent-volumes.yaml": """\
# Beside cinderbank.yaml, for backups and restores of PersistentVolumeClaims (docs/kubernetes-volumes.md).
# Rendered from deploy/chart by `make manifest`. Do not edit.
""",
}


def main(check: bool) -> None:
    helm = os.environ.get("HELM") or shutil.which("helm")
    if helm is None:
        sys.exit("render.py: needs helm, on PATH or named by the variable HELM")
    for name, header in HEADERS.items():
        path, text = DEPLOY / name, header + objects(helm, name)
        if not check:
            path.write_text(text, "utf-8")
        elif path.read_text("utf-8") != text:
            sys.exit(f"deploy/{name} is not what the chart makes: run `make manifest`")


def objects(helm: str, name: str) -> str:
    """The CRDs come last, and as they are in crds/, so that `make crds` can write them without Helm."""
    only = f"templates/{name}"
    if (CHART / only).exists():
        return rendered(helm, "--set", "persistentVolumes=true,devices.enabled=true", "--show-only", only)
    found = [OBJECT + each for each in rendered(helm).split(OBJECT)[1:] if not each.startswith("templates/crds.yaml")]
    return "".join([*found, *(path.read_text("utf-8") for path in sorted((DEPLOY.parent / "crds").iterdir()))])


def rendered(helm: str, *options: str) -> str:
    command = [helm, "template", "cinderbank", str(CHART), "--namespace", NAMESPACE, *options]
    said = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout
    return re.sub(r"\n+---\n", "\n---\n", said)  # Helm 4 leaves empty lines that Helm 3 does not


if __name__ == "__main__":
    main(check="--check" in sys.argv[1:])
