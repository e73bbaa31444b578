"""Part `jobs`: many backups at once, with transfers as Kubernetes Jobs and as processes of the operator.

It needs only the test environment's Kubernetes. Cloud, S3 store and node are stand-ins in this process.
"""

import json
import os
import tempfile
import threading
from contextlib import ExitStack
from pathlib import Path

from cinderbank.api.backup_bank import ACCESS_KEY_ID, SECRET_ACCESS_KEY
from cinderbank.controllers.context.clouds import CLOUDS_YAML
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_BACKUP
from cinderbank.kube.paths import kind_path
from tests.bench.backups import spec, watch
from tests.bench.bench import Bench, Done
from tests.bench.ground import SITE
from tests.bench.measurement import Measurement
from tests.bench.names import AS_JOBS, AS_PROCESSES, OWN
from tests.fakes import s3_server
from tests.fakes.small_cloud import SmallCloud
from tests.fixtures.namespace import GROUP, Object, secret
from tests.fixtures.site import RealSite, RealSites
from tests.fixtures.stand_in_node import node_for_jobs
from tests.unit.openstack.cloud import Answer, Request, Reset, Silence
from tests.unit.policy.children import volume_id

DOWNLOAD_SECONDS = 20.0
LIMIT_SECONDS = 600.0


class SlowCloud(SmallCloud):
    """Each download of an image takes DOWNLOAD_SECONDS, however many there are."""

    def __init__(self, volumes: int) -> None:
        super().__init__(map(volume_id, range(volumes)))
        self.max_downloads = 0
        self._downloads = 0
        self._lock = threading.Lock()

    def answer_to(self, request: Request) -> Answer | Reset | Silence:
        if request.path.endswith("/file"):
            self._count(1)
            self.ending.wait(DOWNLOAD_SECONDS)
            self._count(-1)
        return super().answer_to(request)

    def _count(self, change: int) -> None:
        with self._lock:
            self._downloads += change
            self.max_downloads = max(self.max_downloads, self._downloads)


def run(bench: Bench, stage: RealSites) -> None:
    """Once each, whatever `rounds` says."""
    many = 4 if bench.options.quick else 12
    site = stage.site(SITE)
    site.install()
    with tempfile.TemporaryDirectory(prefix="bench-") as folder, node_for_jobs(site, Path(folder)):
        _measure(bench, site, AS_JOBS, "kubernetes", many, slots=many)
    _measure(bench, site, AS_PROCESSES, "processes", many, slots=2)


def _measure(bench: Bench, site: RealSite, action: str, runner: str, many: int, slots: int) -> None:
    with ExitStack() as opened:
        cloud = opened.enter_context(SlowCloud(many))
        store = opened.enter_context(s3_server.serving())
        home = site.namespace(f"bench-{os.urandom(3).hex()}")
        keys = s3_server.CREDENTIALS
        s3 = {"endpoint": store.url, "bucket": s3_server.BUCKET, "credentialsSecretRef": {"name": "s3"}}
        home.apply(
            home.body,
            secret("openstack", {CLOUDS_YAML: json.dumps(cloud.clouds_yaml())}),
            secret("s3", {ACCESS_KEY_ID: keys.access_key, SECRET_ACCESS_KEY: keys.secret_key}),
            _object(BACKUP_BANK, "main", {"site": "site-a", "s3": {**s3, "addressing": "Path"}}),
        )
        operator = site.operator(
            {
                "CINDERBANK_NAMESPACES": home.name,
                "CINDERBANK_JOB_RUNNER": runner,
                "CINDERBANK_MAX_CONCURRENT_TRANSFERS": str(slots),
            }
        )
        opened.callback(operator.stop)
        opened.callback(home.delete, "namespace", home.name)
        opened.callback(bench.tidy, lambda: home.run("delete", "vbk,bank", "--all"))  # they may have finalizers
        operator.start()
        home.wait("bank", "main", lambda bank: "maintenance" in bank.get("status", {}), seconds=LIMIT_SECONDS)

        def back_up() -> Done:
            s3_before = len(store.requests)
            home.apply(*(_object(VOLUME_BACKUP, f"backup-{number}", spec(number)) for number in range(many)))
            for number in range(many):
                home.wait_phase("vbk", f"backup-{number}", "Completed", seconds=LIMIT_SECONDS)
            one = site.cluster.request("GET", kind_path(VOLUME_BACKUP, home.name))["items"][0]
            counts = {
                "slots": slots,
                "transfers at once": cloud.max_downloads,
                "cloud requests": len(cloud.requests),
                "S3 requests": len(store.requests) - s3_before,
                "bytes of one object": len(json.dumps(one, separators=(",", ":"))),
            }
            return Done(counts=counts)

        bench.measure(Measurement(action, OWN, f"{many} backups"), back_up, watch(operator))


def _object(kind: str, name: str, body: Object) -> Object:
    return {"apiVersion": GROUP, "kind": kind, "metadata": {"name": name}, "spec": body}
