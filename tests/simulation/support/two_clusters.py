"""A cluster with teams that can be lost, and replaced by one at a recovery site."""

import threading

from cinderbank.text.mappings import deep_merge
from tests.fakes import s3_server
from tests.simulation.support.shared_cluster import SECRETS, SPEC, SharedCluster

PARENT = "ClusterBackupBank"


class ReplaceableCluster(SharedCluster):
    is_replaced = False

    def create(self, kind, namespace, name, spec, **metadata):
        """Serve the bucket of a recovery site on loopback, because the CLI reads it. The server ends with the scenario."""
        if kind == PARENT and (self.is_replaced or spec["bank"]["site"] != "site-a"):
            bucket = spec["bank"]["s3"]["bucket"]
            server = s3_server.S3Server(self.stores[bucket])
            server.bucket, server.secrets = bucket, [SECRETS["bank"]["secret-access-key"].decode()]
            threading.Thread(target=server.serve_forever, daemon=True).start()
            self.s3_requests = server.requests
            spec = deep_merge(spec, {"bank": {"s3": {"endpoint": server.url}}})
        return super().create(kind, namespace, name, spec, **metadata)

    def fail_over(self, name="cluster", **changes):
        """Lose the cluster, and apply the manifest in a new one. The operator has not seen it yet."""
        self.new_cluster()
        self.is_replaced = True
        self.cloud.volumes.clear()
        self.create(PARENT, "", name, deep_merge(deep_merge(SPEC, {"bank": {"site": "site-b"}}), changes))
