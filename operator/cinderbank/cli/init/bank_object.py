"""Writes the BackupBank of `cinderbank init`, and waits until the operator has validated it."""

import time

from cinderbank.api.view import BackupBank
from cinderbank.cli.output.formats import say
from cinderbank.client.advice import find_problems, is_ready
from cinderbank.client.cluster import Cluster, title
from cinderbank.kube.objects import BACKUP_BANK, Raw
from cinderbank.model import API_VERSION

VALIDATION_SECONDS = 180.0


def put_bank(cluster: Cluster, old: Raw | None, metadata: Raw, spec: Raw) -> Raw:
    if old is not None:
        path, before = cluster.path(old), old["metadata"]
        metadata = metadata | {"labels": before.get("labels", {})}
        if BackupBank(old).status.bank_id:
            changes = [
                {"op": "test", "path": "/metadata/generation", "value": before["generation"]},
                {"op": "add", "path": "/metadata/annotations", "value": metadata["annotations"]},
                {"op": "replace", "path": "/spec", "value": spec},
            ]
            return cluster.api.json_patch(path, changes, "cinderbank-init")
        # The bank was never opened, so nothing is lost. Only a new object can have another bucket, prefix or site.
        cluster.api.delete(path, before["uid"], before["resourceVersion"])
    return cluster.create({"apiVersion": API_VERSION, "kind": BACKUP_BANK, "metadata": metadata, "spec": spec})


def await_bank(cluster: Cluster, bank: Raw) -> Raw:
    """Return the BackupBank once it is ready with a synced catalog, a new validation has failed, or time is up."""
    say(f"Waiting for the operator to validate {title(bank)}.")
    deadline = time.monotonic() + VALIDATION_SECONDS

    def is_settled(raw: Raw) -> bool:
        current = BackupBank(raw)
        generation, catalog = current.metadata.generation, current.status.catalog
        if current.status.observed_generation != generation:
            return any(each.reason == "NotSeen" for each in find_problems(raw))
        if not is_ready(raw):
            return bool(raw["status"] != bank.get("status"))
        is_read = catalog is not None and catalog.observed_generation == generation and not catalog.pending
        return is_read or current.spec.catalog.suspend

    return next(raw for [raw] in cluster.follow([bank]) if is_settled(raw) or time.monotonic() > deadline)
