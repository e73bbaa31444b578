"""Writes the Secrets of `cinderbank init`."""

import base64
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Literal

from cinderbank.cli.output.formats import say
from cinderbank.client.cluster import Cluster
from cinderbank.client.diagnostics.findings import is_unreachable
from cinderbank.errors import CinderbankError, Conflict, Forbidden
from cinderbank.kube.paths import namespace_path, secret_path
from cinderbank.kube.velero import with_exclusion

SecretData = dict[str, dict[str, bytes]]
"""The entries to write, by the name of their Secret. An entry with an empty value is removed."""


@contextmanager
def tolerate_unreachable() -> Iterator[None]:
    """End a test of credentials without an error if only this machine may be unable to reach the server."""
    try:
        yield
    except CinderbankError as error:
        if not is_unreachable(error):
            error.message = f"{error.message.rstrip('.')}. Nothing was changed"
            raise
        say(f"The endpoint cannot be used from here, but the cluster may reach it: {error.message}")


def store_secrets(cluster: Cluster, secrets: SecretData) -> None:
    create_namespace(cluster)
    for name, entries in secrets.items():
        if outcome := write_secret(cluster, name, entries):
            say(f"{outcome} Secret {name}.")


def create_namespace(cluster: Cluster) -> None:
    with suppress(Conflict, Forbidden):  # it exists, or only an administrator may create it
        cluster.api.create("/api/v1/namespaces", {"metadata": {"name": cluster.namespace}})
        say(f"Created namespace {cluster.namespace}.")


def write_secret(cluster: Cluster, name: str, entries: Mapping[str, bytes]) -> Literal["Created", "Changed"] | None:
    """Write these entries in one request, and keep the others. Return None if the Secret already has them."""
    stored = cluster.secret(name)
    changed = {key: value for key, value in entries.items() if value != (stored or {}).get(key, b"")}
    body = {"data": {key: base64.b64encode(value).decode() or None for key, value in changed.items()}}
    if stored is None:
        # Only a new Secret gets the label: Velero may have the only other copy of a key in an existing one.
        metadata = {"name": name, "labels": with_exclusion({})}
        cluster.api.create(f"{namespace_path(cluster.namespace)}/secrets", {**body, "metadata": metadata})
        return "Created"
    if changed:
        cluster.api.merge_patch(secret_path(cluster.namespace, name), body)
        return "Changed"
    return None


def delete_if_empty(cluster: Cluster, name: str) -> None:
    path = secret_path(cluster.namespace, name)
    found = cluster.api.get(path)
    if found and not found.get("data"):
        with suppress(Conflict, Forbidden):  # somebody has filled it meanwhile, or the user may only write Secrets
            cluster.api.delete(path, found["metadata"]["uid"], found["metadata"]["resourceVersion"])
