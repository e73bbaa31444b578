"""Collects the files of a support bundle: our objects, their Events, and the Pods and logs of the operator. It has no
Secrets. Fields in which people keep passwords are removed, and all other texts are redacted like a log."""

import json
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import asdict
from functools import partial
from typing import Any

from cinderbank.api.kinds import PLURALS
from cinderbank.client.cluster import Cluster
from cinderbank.client.diagnostics.doctor import examine
from cinderbank.client.diagnostics.operator_status import APP_SELECTOR, find_operators
from cinderbank.config import installed_version
from cinderbank.errors import CinderbankError
from cinderbank.kube.objects import CLUSTER_BACKUP_BANK
from cinderbank.kube.paths import events_path, namespace_path
from cinderbank.logs import REDACTED, redact
from cinderbank.text.mappings import value_at

MAX_LOG_LINES = 10_000
FREE_TEXT_FIELDS = frozenset(
    {
        "annotations",
        "managedFields",
        "description",
        "tags",
        "imageMetadata",
        "server",
        "serverDescription",
        "sourceTags",
        "before",
        "after",
        "args",
        "command",
    }
)
"""Fields whose content users choose freely. `before` and `after` are the shell commands of hooks."""


def without_secrets(value: Any, depth: int = 0) -> Any:
    if isinstance(value, list):
        return [without_secrets(each, depth) for each in value]
    if not isinstance(value, dict):
        return redact(value) if isinstance(value, str) else value
    hidden = set(FREE_TEXT_FIELDS)
    if depth > 0:
        hidden.add("metadata")  # of a volume or a server
    if not str(value.get("name")).startswith("CINDERBANK_"):
        hidden.add("value")  # of an environment variable
    return {key: REDACTED if key in hidden else without_secrets(each, depth + 1) for key, each in value.items()}


def collect_bundle(cluster: Cluster) -> dict[str, str]:
    """Return the bundle's files by name; missing.txt lists failed reads. Raises if the API server is unreachable."""
    api, missing = cluster.api, []
    files = {
        "versions.txt": f"cinderbank {installed_version()}\nKubernetes {value_at(api.get('/version'), 'gitVersion')}\n"
    }

    def add(name: str, read: Callable[[], Iterable[Any]]) -> list[Any]:
        try:
            found = list(read())
        except CinderbankError as error:
            missing.append(f"{name}: {error.message}\n")
            return []
        files[f"{name}.json"] = json.dumps(without_secrets(found), indent=1)
        return found

    add("doctor", lambda: map(asdict, examine(cluster, None, None)))
    for kind, plural in PLURALS.items():
        add(plural, partial(cluster.all, kind))
    with suppress(CinderbankError):  # most clusters have none, and only administrators can read them
        if parents := list(cluster.all(CLUSTER_BACKUP_BANK)):
            add("clusterbackupbanks", lambda: parents)
    events = api.list_all(events_path(cluster.namespace))
    add("events", lambda: (each for each in events if value_at(each, "regarding.kind") in PLURALS))
    for namespace in {value_at(it, "metadata.namespace") for it in add("operators", partial(find_operators, cluster))}:
        pods = f"{namespace_path(namespace)}/pods"
        for pod in add(f"{namespace}/pods", partial(api.list_all, pods, APP_SELECTOR)):
            name = pod["metadata"]["name"]
            try:
                log = api.log(f"{pods}/{name}", pod["spec"]["containers"][0]["name"], MAX_LOG_LINES)
                files[f"{namespace}/{name}.log"] = redact(log.decode(errors="replace"))
            except CinderbankError as error:
                missing.append(f"log of {name}: {error.message}\n")
    return files | ({"missing.txt": redact("".join(missing))} if missing else {})
