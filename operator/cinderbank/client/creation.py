"""Creates objects so that a repeated request creates no second one."""

import secrets

from cinderbank.client.cluster import Cluster
from cinderbank.errors import Conflict
from cinderbank.kube.objects import Raw


def with_name(body: Raw) -> Raw:
    """Return the object with a random name from its generateName, if any. That field stays, to name a retry."""
    metadata = dict(body["metadata"])
    if prefix := metadata.get("generateName"):
        metadata["name"] = prefix + secrets.token_hex(4)
    return {**body, "metadata": metadata}


def create_once(cluster: Cluster, body: Raw) -> Raw:
    """Create an object whose name follows from its purpose, or return the one that has this name already."""
    try:
        return cluster.create(body)
    except Conflict:
        if (found := cluster.get(body["kind"], body["metadata"]["name"])) is None:  # a ResourceQuota can cause it, too
            raise
        return found
