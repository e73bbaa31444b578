"""A simulated OpenStack project whose volumes, snapshots and images have content."""

import hashlib
import uuid
from collections import defaultdict
from collections.abc import Mapping
from typing import Any

from cinderbank.facts import GIB
from tests.fakes.disk_images import MIB, clusters_in, vdi_of
from tests.fakes.small_cloud import RestoringCloud
from tests.unit.openstack.cloud import Answer, Request, Reset, Silence

ZEROS = bytes(MIB)


class Disk:
    """The bytes of a volume of 1 GiB. Only the MiBs that were written take memory."""

    def __init__(self) -> None:
        self._mibs: dict[int, bytearray] = defaultdict(lambda: bytearray(MIB))

    def write(self, offset: int, data: bytes) -> None:
        """`data` must not cross the boundary of a MiB."""
        number, start = divmod(offset, MIB)
        memoryview(self._mibs[number])[start : start + len(data)] = data

    def copy(self) -> Disk:
        disk = Disk()
        disk._mibs.update((number, data.copy()) for number, data in self._mibs.items())
        return disk

    def as_vdi(self, size_bytes: int) -> bytes:
        return vdi_of(size_bytes, dict(sorted(self._mibs.items())))

    def sha256(self) -> str:
        digest = hashlib.sha256()
        for number in range(GIB // MIB):
            digest.update(self._mibs.get(number, ZEROS))
        return digest.hexdigest()


class SimulatedCloud(RestoringCloud):
    """Keystone, Cinder and Glance on loopback. As in a real cloud, data leaves as a VDI image and arrives as qcow2."""

    def __init__(self) -> None:
        super().__init__([])
        self.disks: dict[str, Disk] = {}
        """Of volumes, snapshots and the images made of volumes, by id."""

    def create_volume(self, name: str) -> Disk:
        return self.disks[self._add("volumes", {"id": str(uuid.uuid4()), "name": name, "status": "in-use"})["id"]]

    def volumes(self) -> dict[str, Disk]:
        return {each["name"]: self.disks[each["id"]] for each in self.things["volumes"].values()}

    def count_resources(self) -> int:
        return sum(map(len, self.things.values()))

    def answer_to(self, request: Request) -> Answer | Reset | Silence:
        *_, parent, last = request.path.split("/")
        if (request.method, last) == ("GET", "file") and parent in self.things["images"]:
            image = self.disks[parent].as_vdi(self.things["images"][parent]["virtual_size"])
            return Answer(body=image, headers={"Content-Type": "application/octet-stream"})
        return super().answer_to(request)

    def _add(self, kind: str, body: Mapping[str, Any]) -> dict[str, Any]:
        made = super()._add(kind, body)
        source = body.get("volume_id") or body.get("snapshot_id")
        disk = self.disks[made["id"]] = self.disks[source].copy() if source else Disk()
        if "imageRef" in body:
            for offset, data in clusters_in(self.made_of[made["id"]]):
                disk.write(offset, data)
        return made

    def _upload(self, volume: Mapping[str, Any], asked: Mapping[str, Any]) -> dict[str, Any]:
        image = super()._upload(volume, asked)
        disk = self.disks[image["id"]] = self.disks[volume["id"]]
        image["size"] = len(disk.as_vdi(image["virtual_size"]))
        return image
