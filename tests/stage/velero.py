"""Runs the real Velero server with its AWS plugin as a process, and reads its bucket.

The server always listens on port 8080, so only one can run at a time.
"""

import gzip
import io
import json
import tarfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.rig import gobuild
from tests.stage.bucket import Bucket
from tests.stage.controllers import installed_crds, remove_finalizers, running
from tests.stage.namespace import Namespace, Object
from tests.stage.site import Site

MODULE = "github.com/vmware-tanzu/velero"
PLUGIN = "velero-plugin-for-aws"
DEPLOYMENT = ("deployment", "velero", "--image=localhost/velero", "--replicas=0")
"""Every restore reads the name of Velero's image from its Deployment."""


@contextmanager
def server(site: Site, folder: Path, prefix: str, access_mode: str) -> Iterator[Namespace]:
    """Yield Velero's namespace. Its backups are under `prefix` in the rig's bucket, and its CLI is in `folder`."""
    rig = site.stage.rig
    binaries = gobuild.build(gobuild.VELERO, rig.cache, rig.say)
    crds = (gobuild.source_of(gobuild.VELERO, MODULE, rig.cache) / "config/crd").glob("*/bases")
    (folder / "velero").symlink_to(binaries / "velero")
    (folder / "plugins").mkdir()
    (folder / "plugins" / PLUGIN).symlink_to(binaries / PLUGIN)
    home = site.namespace("velero")
    environment = {
        "KUBECONFIG": str(home.kubeconfig),
        "HOME": str(folder),
        "AWS_ACCESS_KEY_ID": site.stage.environment["S3_ACCESS_KEY"],
        "AWS_SECRET_ACCESS_KEY": site.stage.environment["S3_SECRET_KEY"],
        "AWS_EC2_METADATA_DISABLED": "true",
    }
    options = [f"--plugin-dir={folder / 'plugins'}", "--metrics-address=127.0.0.1:0", "--profiler-address="]
    with ExitStack() as stack:
        stack.enter_context(installed_crds(home, *crds))
        stack.callback(remove_finalizers, home, "restores.velero.io")
        home.apply(home.body, _storage_location(site, prefix, access_mode))
        home.run("create", *DEPLOYMENT)
        stack.callback(home.delete, "deployment", "velero")
        stack.enter_context(running(site, [str(binaries / "velero"), "server", *options], folder, environment))
        home.wait_phase("backupstoragelocations.velero.io", "default", "Available", seconds=240)
        yield home


def _storage_location(site: Site, prefix: str, access_mode: str) -> Object:
    s3 = site.stage.environment
    spec = {
        "provider": "aws",
        "default": True,
        "accessMode": access_mode,
        "objectStorage": {"bucket": s3["S3_BUCKET"], "prefix": prefix},
        "config": {"s3Url": s3["S3_ENDPOINT"], "s3ForcePathStyle": "true", "region": "us-east-1"},
    }
    return {
        "apiVersion": "velero.io/v1",
        "kind": "BackupStorageLocation",
        "metadata": {"name": "default"},
        "spec": spec,
    }


def stored_bytes(bucket: Bucket, prefix: str) -> bytes:
    """Return everything that Velero has stored, uncompressed."""
    parts = []
    for key in bucket.keys(prefix):
        content = bucket.read(f"{prefix}/{key}")
        parts.append(gzip.decompress(content) if key.endswith(".gz") else content)
    return b"\n".join(parts)


def stored_objects(bucket: Bucket, prefix: str, backup: str) -> list[Object]:
    """Return the Kubernetes objects of a backup. Velero stores most of them twice."""
    with tarfile.open(fileobj=io.BytesIO(bucket.read(f"{prefix}/backups/{backup}/{backup}.tar.gz"))) as archive:
        files = [archive.extractfile(each) for each in archive if each.name.endswith(".json")]
        return [json.load(each) for each in files if each is not None]
