"""One project at one site: creates volumes with known content, and lists what is left over."""

import random
import subprocess
import tempfile
import time
import uuid
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import openstack
import yaml

GIB = 1 << 30
MIB = 1 << 20
BINARY = {"Content-Type": "application/octet-stream"}


@dataclass(frozen=True)
class Content:
    """What a volume holds: `used_mib` MiB of random data in pieces of 1 MiB, the rest zeros.

    The pieces are spread over the volume by `seed`; `head` overwrites the first bytes. Each piece repeats `random_bytes`
    random ones: with a few, it is compressed to almost nothing.
    """

    size_gib: int
    used_mib: int
    seed: int = 1
    head: bytes = b""
    random_bytes: int = MIB

    def pieces(self) -> Iterator[tuple[int, bytes]]:
        """Offset and bytes of each piece of data. A later piece overwrites an earlier one."""
        chance = random.Random(self.seed)
        for piece in chance.sample(range(self.size_gib * 1024), self.used_mib):
            yield piece * MIB, chance.randbytes(self.random_bytes) * (MIB // self.random_bytes)
        if self.head:
            yield 0, self.head

    def write(self, path: Path) -> None:
        """A sparse file of the whole content."""
        with open(path, "wb") as file:
            file.truncate(self.size_gib * GIB)
            for offset, data in self.pieces():
                file.seek(offset)
                file.write(data)


def without_keep_alive(connection):
    """A request fails if the server closes its idle TCP connection at that moment. The operator retries; tests do not."""
    connection.session.additional_headers["Connection"] = "close"
    return connection


class Cloud:
    """A project as its own user sees it, by the clouds.yaml of the rig."""

    def __init__(self, clouds_yaml: Path, name: str) -> None:
        self.name = name
        self.entry: dict[str, Any] = yaml.safe_load(clouds_yaml.read_text())["clouds"][name]
        self.connection = without_keep_alive(openstack.connect(cloud=name, load_yaml_config=True))

    @property
    def clouds_yaml(self) -> str:
        """Return the clouds.yaml for the Secret. It has only this cloud, named `openstack`."""
        return yaml.safe_dump({"clouds": {"openstack": self.entry}})

    def make_volume(self, name: str, content: Content, volume_type: str | None = None) -> str:
        """Create a volume with this content through a Glance image. Returns its id."""
        with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
            raw, qcow2 = Path(folder, "raw"), Path(folder, "qcow2")
            content.write(raw)
            if content.used_mib > content.size_gib * 1000:
                # As qcow2 it would be larger than the volume, and Cinder refuses to make one of it.
                image = self.make_image(f"content-of-{name}", raw, "raw")
            else:
                convert = ["qemu-img", "convert", "-f", "raw", "-O", "qcow2", str(raw), str(qcow2)]
                subprocess.run(convert, check=True)
                raw.unlink()
                image = self.make_image(f"content-of-{name}", qcow2, "qcow2")
        return self.make_volume_of(image, name, content.size_gib, volume_type)

    def make_volume_of(self, image: str, name: str, size_gib: int, volume_type: str | None = None) -> str:
        """Create a volume from the image, and delete the image. Returns the volume's id."""
        more = {"volume_type": volume_type} if volume_type else {}
        cinder = self.connection.block_storage
        volume = cinder.create_volume(size=size_gib, image_id=image, name=name, metadata={"owner": "stage"}, **more)
        self._until_available(volume.id, name)
        self.connection.image.delete_image(image)
        return str(volume.id)

    def make_blank_volume(
        self, name: str, size_gib: int, volume_type: str | None = None, metadata: Mapping[str, str] = {}
    ) -> str:
        more: dict[str, Any] = {"volume_type": volume_type} if volume_type else {}
        more["metadata"] = dict(metadata)
        cinder = self.connection.block_storage
        volume = cinder.create_volume(size=size_gib, name=name, **more)
        self._until_available(volume.id, name)
        return str(volume.id)

    def _until_available(self, volume_id: str, name: str) -> None:
        def is_available() -> bool:
            status = self.volume(volume_id).status
            assert status != "error", f"volume {name} ({volume_id}) went into error"
            return bool(status == "available")

        until(is_available, 600, f"volume {name}")

    def import_image(self, name: str, path: Path, disk_format: str, properties: Mapping[str, str]) -> str:
        """Like `make_image`, but through Glance's import, which leaves properties of its own on the image."""
        glance = self.connection.image
        body = {"name": name, "disk_format": disk_format, "container_format": "bare", **properties}
        image = glance.post("/images", json=body).json()["id"]
        with open(path, "rb") as data:
            answer = glance.put(f"/images/{image}/stage", data=data, headers=BINARY)
        assert answer.status_code == 204, answer.text
        answer = glance.post(f"/images/{image}/import", json={"method": {"name": "glance-direct"}})
        assert answer.status_code == 202, answer.text
        until(lambda: glance.get_image(image).status == "active", 240, f"image {name}")
        return str(image)

    def make_image(self, name: str, path: Path, disk_format: str) -> str:
        """Upload the file as an image. Returns its id."""
        glance = self.connection.image
        body = {"name": name, "disk_format": disk_format, "container_format": "bare"}
        image = glance.post("/images", json=body).json()["id"]
        with open(path, "rb") as data:
            answer = glance.put(f"/images/{image}/file", data=data, headers=BINARY)
        assert answer.status_code == 204, answer.text
        until(lambda: glance.get_image(image).status == "active", 240, f"image {name}")
        return str(image)

    def volume(self, volume_id: str) -> Any:
        return self.connection.block_storage.get_volume(volume_id)

    def attach(self, volume_id: str) -> None:
        """Make it `in-use` as a server would; no Nova is needed for that."""
        body = {"instance_uuid": str(uuid.uuid4()), "mountpoint": "/dev/vdb", "mode": "rw"}
        self._action(volume_id, {"os-attach": body})
        until(lambda: self.volume(volume_id).status == "in-use", 240, "in-use")

    def detach(self, volume_id: str) -> None:
        self._action(volume_id, {"os-detach": {}})

    def _action(self, volume_id: str, body: dict[str, Any]) -> None:
        answer = self.connection.block_storage.post(f"/volumes/{volume_id}/action", json=body)
        assert answer.status_code < 300, answer.text

    def delete_volume(self, volume_id: str) -> None:
        self.connection.block_storage.delete_volume(volume_id)

    def temporaries(self) -> list[str]:
        """Return kind, name and status of every snapshot, volume and image that cinderbank has left."""
        cinder = self.connection.block_storage
        found = [f"snapshot {s.name} {s.status}" for s in cinder.snapshots() if is_ours(s.name)]
        found += [f"volume {v.name} {v.status}" for v in cinder.volumes() if is_ours(v.name)]
        images = self.connection.image.images()
        return found + [f"image {i.name} {i.status}" for i in images if is_ours(i.name)]


def is_ours(name: str | None) -> bool:
    return (name or "").startswith("cinderbank-")


def until(awaited: Callable[[], object], seconds: float, what: str) -> None:
    """Poll until the condition is true. Raises TimeoutError."""
    deadline, pause_seconds = time.monotonic() + seconds, 0.01
    while not awaited():
        if time.monotonic() > deadline:
            raise TimeoutError(f"{what}: not after {seconds:.0f} s")
        time.sleep(pause_seconds := min(2 * pause_seconds, 0.2))
