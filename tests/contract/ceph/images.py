"""Creates RBD images and snapshots with the names that Cinder gives them. Ceph takes about a second for each snapshot."""

import json
import pickle
import subprocess
import uuid
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from cinderbank.ceph.credentials import read_access
from cinderbank.facts import SnapshotId, VolumeId
from cinderbank.ports.ceph import CephAccess, RbdVolume
from tests.contract.ceph.clusters import Ceph
from tests.environment.openstack.ceph import image_pool
from tests.environment.openstack.ceph import pool as volume_pool

ORDER = 16
OBJECT = 1 << ORDER
SIZE = 64 * OBJECT


@dataclass
class Pools:
    """A pool for volumes, one for Glance's images, and the two keys of the transport."""

    volumes: str
    images: str
    reader: CephAccess
    writer: CephAccess
    process: subprocess.Popen[bytes]
    ceph: Ceph

    def admin(self, function: str, *arguments: object, **options: object) -> Any:
        """Calls a function of rig_ceph_admin.py."""
        assert self.process.stdin and self.process.stdout
        pickle.dump((function, arguments, options), self.process.stdin, protocol=5)
        self.process.stdin.flush()
        result, error = pickle.load(self.process.stdout)
        assert not error, error
        return result

    def query(self, prefix: str, **arguments: object) -> Any:
        return json.loads(self.admin("command", prefix, format="json", **arguments))

    @contextmanager
    def new_pool(self, name: str, **options: object) -> Iterator[None]:
        self.admin("command", "osd pool create", pool=name, pg_num=2, **options)
        try:
            yield
        finally:
            self.admin("command", "osd pool rm", pool=name, pool2=name, yes_i_really_really_mean_it=True)

    @contextmanager
    def another_client(self) -> Iterator[Pools]:
        """The same pools with a second process for `admin`."""
        with subprocess.Popen(self.process.args, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
            try:
                yield replace(self, process=process)
            finally:
                process.kill()

    def create(self, size_bytes: int = SIZE, pool: str = "", order: int = ORDER, **options: object) -> Volume:
        volume = Volume(self, pool or self.volumes)
        self.admin("create", *volume.path, size_bytes, order=order, **options)
        return volume


@dataclass
class Volume:
    pools: Pools
    pool: str
    id: VolumeId = field(default_factory=lambda: VolumeId(str(uuid.uuid4())))

    @property
    def path(self) -> tuple[str, str]:
        return self.pool, f"volume-{self.id}"

    def call(self, method: str, *arguments: object) -> Any:
        """Calls a method of rbd.Image."""
        return self.pools.admin("change", *self.path, method, *arguments)

    def content(self, snapshot: RbdVolume | None = None) -> bytes:
        return self.pools.admin("content", *self.path, snapshot and name_of(snapshot))

    def target(self) -> RbdVolume:
        return RbdVolume(volume_id=self.id, size_bytes=self.call("size"), clusters=(self.pools.writer,))

    def snapshot(self) -> RbdVolume:
        snapshot = RbdVolume(
            volume_id=self.id,
            size_bytes=self.call("size"),
            clusters=(self.pools.reader,),
            snapshot_id=SnapshotId(str(uuid.uuid4())),
        )
        self.call("create_snap", name_of(snapshot))
        return snapshot

    def clone(self, snapshot: RbdVolume, clone_format: int = 2, **options: object) -> Volume:
        if clone_format == 1:
            self.call("protect_snap", name_of(snapshot))
        child = Volume(self.pools, self.pools.volumes)
        self.pools.admin("clone", *self.path, name_of(snapshot), *child.path, clone_format, **options)
        return child


def name_of(snapshot: RbdVolume) -> str:
    return f"snapshot-{snapshot.snapshot_id}"


def with_access(volume: RbdVolume, **changes: Any) -> RbdVolume:
    return replace(volume, clusters=(replace(volume.clusters[0], **changes),))


@contextmanager
def own_pools(ceph: Ceph, folder: Path) -> Iterator[Pools]:
    site = f"test-{uuid.uuid4().hex[:8]}"
    for name, text in ceph.client_files(site).items():
        (folder / name).write_text(text)
    reader, writer = (
        read_access("rig", folder / "ceph.conf", folder / f"{kind}.keyring", [volume_pool(site)])
        for kind in ("read", "write")
    )
    with (
        subprocess.Popen(ceph.admin_command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process,
        ExitStack() as undo,
    ):
        undo.callback(process.kill)
        pools = Pools(volume_pool(site), image_pool(site), reader, writer, process, ceph)
        for name in (pools.volumes, pools.images):
            undo.enter_context(pools.new_pool(name))
        yield pools
