#!/usr/bin/env python3
"""Renders the chart into the files for kubectl: cinderbank.yaml, the optional rights beside it, and the resources of the
kustomizations in base/, overlays/ and persistent-volumes/.

`make manifest` runs it. Needs `helm`: the one that the variable HELM names, else the one on PATH.
With --check nothing is written, and it exits with 1 when a file is not what the chart makes.
"""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

DEPLOY = Path(__file__).resolve().parent
CHART = DEPLOY / "chart"
NAMESPACE = "cinderbank-system"
OBJECT = "---\n# Source: cinderbank/templates/"
RENDERED = "# Rendered from deploy/chart by `make manifest`. Do not edit.\n"
CLAIMS = ("persistentVolumes=true", "replaceClaims=true")
THE_OPERATOR = f"username == 'system:serviceaccount:{NAMESPACE}:cinderbank-operator'"
ANY_OPERATOR = "username.matches('^system:serviceaccount:[^:]+:cinderbank-operator$')"
"""A kustomization can move the account of a binding to another namespace, but not that of an admission policy."""

NAMESPACE_OBJECT = f"""\
apiVersion: v1
kind: Namespace
metadata:
  name: {NAMESPACE}
  labels:
    # The strictest of the Pod Security Standards.
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/warn: restricted
"""


class Chart(NamedTuple):
    """The text of each object that the chart makes with some values."""

    objects: list[str]

    def of(self, *templates: str, kind: str = "") -> str:
        sources = tuple(f"{OBJECT}{each}.yaml\n" for each in templates)
        found = [each for each in self.objects if not sources or each.startswith(sources)]
        found.sort(key=lambda each: bool(sources) and "\nkind: ValidatingAdmissionPolicy" not in each)  # limits first
        text = "".join(each for each in found if not kind or f"\nkind: {kind}\n" in each)
        return text.replace(THE_OPERATOR, ANY_OPERATOR)


def main(check: bool) -> None:
    helm = os.environ.get("HELM") or shutil.which("helm")
    if helm is None:
        sys.exit("render.py: needs helm, on PATH or named by the variable HELM")
    for name, text in (manifests(helm) | kustomize_resources(helm)).items():
        path = DEPLOY / name
        if not check:
            path.write_text(text, "utf-8")
        elif not path.is_file() or path.read_text("utf-8") != text:
            sys.exit(f"deploy/{name} is not what the chart makes: run `make manifest`")


def manifests(helm: str) -> dict[str, str]:
    """The CRDs come last, and as they are in crds/, so that `make crds` can write them without Helm."""
    crds = "".join(path.read_text("utf-8") for path in sorted(DEPLOY.parent.glob("crds/*.cinderbank.io.yaml")))
    optional = rendered(helm, *CLAIMS, "devices.enabled=true", "clusterBanks=true")
    beside = "# Apply with cinderbank.yaml,"
    return {
        "cinderbank.yaml": "# The whole operator, for all namespaces: kubectl apply -f cinderbank.yaml\n"
        f"{RENDERED}{NAMESPACE_OBJECT}{rendered(helm).of()}{crds}",
        "devices.yaml": f"{beside} so that Jobs can read and write volumes as block devices (docs/transport.md).\n"
        f"{RENDERED}{optional.of('devices')}",
        "persistent-volumes.yaml": f"{beside} for backups and restores of PersistentVolumeClaims"
        f" (docs/kubernetes-volumes.md).\n{RENDERED}{optional.of('persistent-volumes', 'watch-claims')}",
        "cluster-banks.yaml": "# Apply with persistent-volumes.yaml, for ClusterBackupBanks (docs/cluster-bank.md).\n"
        f"{RENDERED}{optional.of('cluster-banks')}",
        "replace-claims.yaml": "# Apply with persistent-volumes.yaml, to replace the volumes of PVCs that are in use"
        f" (docs/rollback.md).\n{RENDERED}{optional.of('replace-volumes', 'swap-guard', 'replace-claims')}",
    }


def kustomize_resources(helm: str) -> dict[str, str]:
    """kustomize lets a folder use neither a file nor a kustomization above it, so each folder has its objects."""
    chart = rendered(helm, *CLAIMS, "image.repository=cinderbank")
    # Without a namespace, the account of a RoleBinding is that of its own, wherever a kustomization puts it.
    own_rights = chart.of("jobs", "replicas", "running").replace(f"  namespace: {NAMESPACE}\n", "")
    files = {
        "base/namespace.yaml": NAMESPACE_OBJECT,
        "base/service-account.yaml": chart.of("operator", kind="ServiceAccount"),
        "base/service.yaml": chart.of("operator", kind="Service"),
        "base/deployment.yaml": chart.of("operator", kind="Deployment"),
        "base/jobs-and-lease.yaml": own_rights,
        "overlays/namespaced/role.yaml": as_role(chart.of("rights")),
        "overlays/namespaced/watch-claims.yaml": as_role(chart.of("watch-claims")),
        "overlays/namespaced/replace-claims.yaml": (
            chart.of("replace-volumes", "swap-guard") + as_role(chart.of("replace-claims"))
        ),
        # Without the watch of claims: the operator beside it may serve single namespaces.
        "persistent-volumes/operator.yaml": chart.of("persistent-volumes"),
    }
    return {name: RENDERED + without_namespace(text) for name, text in files.items()}


def as_role(text: str) -> str:
    return text.replace("kind: ClusterRole", "kind: Role")


def without_namespace(text: str) -> str:
    """A kustomization or `kubectl -n` says where an object goes. Roles and admission policies lose the namespace in
    their names: installations of these folders have roles without it, and the role of a binding cannot be changed."""
    return re.sub(rf"[:.]{NAMESPACE}\b.*", "", re.sub(rf"(?m)^  namespace: {NAMESPACE}\n(?=  labels:)", "", text))


def rendered(helm: str, *values: str) -> Chart:
    """Without the CRDs, and without the empty lines that Helm 4 leaves and Helm 3 does not."""
    command = [helm, "template", "cinderbank", str(CHART), "--namespace", NAMESPACE, *(f"--set={v}" for v in values)]
    said = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout
    return Chart([f"{OBJECT}{each.rstrip()}\n" for each in said.split(OBJECT)[1:] if not each.startswith("crds.yaml")])


if __name__ == "__main__":
    main(check="--check" in sys.argv[1:])
