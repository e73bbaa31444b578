"""Compares the permissions that deploy/ gives to the operator with the requests that it sent during the tests.

`python -m tests.permissions`, after the other suites. It finds permissions that no request has used, and requests that were
refused because a right is missing. The exit code is 1 if there are any.
"""

import json
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import yaml

from tests.environment import kubernetes
from tests.environment.real_environment import RealEnvironment

DEPLOY = Path(__file__).resolve().parent.parent / "deploy"
MANIFESTS = (
    "cinderbank.yaml",
    "persistent-volumes.yaml",
    "replace-claims.yaml",
    "devices.yaml",
    "hooks.yaml",
    "cluster-banks.yaml",
)
ACCOUNT = "cinderbank-operator"


class Right(NamedTuple):
    group: str
    resource: str
    """With its subresource: `pods/log`."""
    verb: str

    def __str__(self) -> str:
        return f"{self.verb} {self.resource}" + (f".{self.group}" if self.group else "")


MAY_BE_UNUSED = {
    Right("", "pods/exec", "create"),  # the audit log shows an exec over WebSocket as a get
    Right("storage.k8s.io", "volumeattachments", "get"),  # asked only while a Pod waits for its volume
    Right("events.k8s.io", "events", "list"),  # only for a Pod that is slow to start; the nightly part `waits` has one
}


def granted() -> set[Right]:
    """By every role that the manifests bind to the operator's ServiceAccount."""
    objects = [each for name in MANIFESTS for each in yaml.safe_load_all((DEPLOY / name).read_text()) if each]
    bound = {
        (each["roleRef"]["kind"], each["roleRef"]["name"])
        for each in objects
        if each["kind"].endswith("RoleBinding") and any(who["name"] == ACCOUNT for who in each["subjects"])
    }
    return {
        Right(group, resource, verb)
        for each in objects
        if (each["kind"], each["metadata"]["name"]) in bound
        for rule in each["rules"]
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
    }


def asked(folder: Path) -> Iterator[tuple[Right, bool]]:
    """Each request of an operator in a cluster's audit logs, and true if it was allowed. Tests install some in other
    namespaces."""
    for log in sorted(folder.glob("audit*.log")):
        with log.open() as lines:
            for line in lines:
                event: dict[str, Any] = json.loads(line)
                what = event.get("objectRef")
                if what is None or not event["user"]["username"].endswith(f":{ACCOUNT}") or "impersonatedUser" in event:
                    continue
                resource = "/".join(filter(None, (what["resource"], what.get("subresource"))))
                # A request that ends before its authorization has no decision.
                if decision := event.get("annotations", {}).get("authorization.k8s.io/decision"):
                    yield Right(what.get("apiGroup", ""), resource, event["verb"]), decision == "allow"


def main() -> int:
    permissions = granted()
    counts: Counter[tuple[Right, bool]] = Counter()
    for cluster in kubernetes.clusters(RealEnvironment.open()):
        counts.update(asked(cluster.folder))
    for right in sorted(permissions):
        print(f"{counts[right, True]:8} {right}")
    unused = sorted(right for right in permissions - MAY_BE_UNUSED if not counts[right, True])
    lacking = sorted({right for right, is_allowed in counts if not is_allowed} - permissions)
    for right in unused:
        print(f"never used: {right}")
    for right in lacking:
        print(f"refused {counts[right, False]} times, and deploy/ does not grant it: {right}")
    return int(bool(unused or lacking))


if __name__ == "__main__":
    sys.exit(main())
