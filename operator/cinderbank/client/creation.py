"""Creates objects so that a repeated request creates no second one."""

from __future__ import annotations

import secrets

from cinderbank.client.cluster import Cluster
from cinderbank.errors import Conflict
from cinderbank.kube.objects import Raw


def with_name(body: Raw) -> Raw:
    """Returns the object with a random name from its generateName, if it has one. That stays for the name of a repeat."""
    metadata = dict(body["metadata"])
    if prefix := metadata.get("generateName"):
        metadata["name"] = prefix + secrets.token_hex(4)
    return {**body, "metadata": metadata}


def create_once(cluster: Cluster, body: Raw) -> Raw:
    """Creates an object whose name follows from its purpose, or returns the one that has this name already."""
    try:
        return cluster.create(body)
    except Conflict:
        if (found := cluster.get(body["kind"], body["metadata"]["name"])) is None:  # a ResourceQuota can cause it, too
            raise
        return found
