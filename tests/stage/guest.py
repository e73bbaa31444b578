"""Creates and controls Nova servers as a member of the project, on either of the rig's compute drivers."""

import re
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from itertools import chain
from typing import Any

from tests.rig.openstack import nova
from tests.rig.openstack.root_disks import RootDisk
from tests.stage.cloud import until
from tests.stage.guest_image import IDLE
from tests.stage.site import Site

LIMIT_SECONDS = 900
COPYING = "image_pending_upload"
"""The task_state while Nova copies a root disk."""


class Guest:
    """The server of this name at one site. It need not exist."""

    def __init__(self, site: Site, name: str) -> None:
        self.site, self.name = site, name
        self._in_rig = site.stage.rig.site(site.letter)

    def _call(self, method: str, path: str, body: object = None) -> Any:
        url, version = f"{self._in_rig.compute_url}/servers{path}", {"OpenStack-API-Version": "compute 2.47"}
        answer = self.site.cloud.connection.session.request(url, method, json=body, headers=version)
        return answer.content and answer.json()

    def read(self) -> Any:
        return next(iter(self._call("GET", f"/detail?name=^{self.name}$")["servers"]), None)

    @property
    def id(self) -> str:
        return str(self._call("GET", f"?name=^{self.name}$")["servers"][0]["id"])

    @property
    def task_state(self) -> str | None:
        return self.read()["OS-EXT-STS:task_state"]

    @property
    def root_disk(self) -> RootDisk:
        """Only servers of the flavor `nova.FLAVOR_ID` have one that a test can write."""
        return RootDisk(self._in_rig.folder / nova.NAME, self.id)

    def create(self, image_id: str, flavor_id: str, **fields: object) -> None:
        """`fields` are added to Nova's request."""
        server = {"name": self.name, "imageRef": image_id, "flavorRef": flavor_id, "networks": "none", **fields}
        self._call("POST", "", {"server": server})
        self.wait_for("ACTIVE")

    def act(self, action: str, arguments: object = None) -> Any:
        return self._call("POST", f"/{self.id}/action", {action: arguments})

    def wait_for(self, status: str, task_state: str | None = None) -> None:
        def is_reached() -> bool:
            found = self.read()
            assert found["status"] != "ERROR", found.get("fault")
            return (found["status"], found["OS-EXT-STS:task_state"]) == (status, task_state)

        until(is_reached, LIMIT_SECONDS, f"server {self.name} {status} with the task_state {task_state}")

    def images_requested(self) -> int:
        """How often Nova has accepted createImage. Each time, some clouds would suspend the guest."""
        actions = self._call("GET", f"/{self.id}/os-instance-actions")["instanceActions"]
        return sum(each["action"] == "createImage" for each in actions)

    def volumes(self) -> list[str]:
        """In the order of their devices."""
        found = self._call("GET", f"/{self.id}/os-volume_attachments")["volumeAttachments"]
        return [each["volumeId"] for each in sorted(found, key=lambda each: each["device"])]

    def ports(self) -> list[Any]:
        """Neutron's ports, in the order in which Nova lists their addresses."""
        server = self.read()
        macs = [each["OS-EXT-IPS-MAC:mac_addr"] for each in chain.from_iterable(server["addresses"].values())]
        found = self.site.cloud.connection.network.ports(device_id=server["id"])
        return sorted(found, key=lambda port: macs.index(port.mac_address))

    def attach(self, volume_id: str) -> None:
        self._call("POST", f"/{self.id}/os-volume_attachments", {"volumeAttachment": {"volumeId": volume_id}})
        volume = partial(self.site.cloud.volume, volume_id)
        until(lambda: volume().status not in ("reserved", "attaching"), LIMIT_SECONDS, f"the attachment of {volume_id}")
        assert volume().status == "in-use", "see the log of nova-compute"

    def _wait_for_volume(self, volume_id: str, status: str) -> None:
        until(lambda: self.site.cloud.volume(volume_id).status == status, LIMIT_SECONDS, f"{volume_id} {status}")

    def console(self, awaited: str) -> str:
        """Return the console log once it contains this text."""
        deadline = time.monotonic() + LIMIT_SECONDS
        while awaited not in (log := self.act("os-getConsoleOutput", {})["output"]):
            has_failed = re.search("Kernel panic|No bootable|UEFI Interactive Shell", log)
            assert not has_failed and time.monotonic() < deadline, f"no {awaited!r} on the console:\n{log}"
            time.sleep(2)  # faster polling takes the processor from the guest
        return log

    def files(self, verb: str) -> dict[str, str]:
        """Return the text, by disk, of the files that the guest of guest_image.py reports with this verb."""
        return dict(re.findall(rf"{verb} (root|data): (\S+)", self.console(IDLE)))

    def delete(self) -> None:
        """Delete the server with its volumes, if it exists."""
        if self.read():
            volumes = self.volumes()
            self._call("DELETE", f"/{self.id}")
            until(lambda: not self.read(), LIMIT_SECONDS, f"the deletion of {self.name}")
            for each in volumes:
                self._wait_for_volume(each, "available")
                self.site.cloud.delete_volume(each)


@contextmanager
def booted(
    site: Site, name: str, image_id: str = nova.IMAGE_ID, flavor_id: str = nova.FLAVOR_ID, **fields: object
) -> Iterator[Guest]:
    """An active server that boots from an image, or `from_volume`. It is deleted at the end of the block."""
    guest = Guest(site, name)
    try:
        guest.create(image_id, flavor_id, **fields)
        yield guest
    finally:
        guest.delete()


def from_volume(volume_id: str) -> dict[str, Any]:
    """Return the arguments of `booted` for a server that boots from this volume."""
    disk = {"uuid": volume_id, "source_type": "volume", "destination_type": "volume", "boot_index": 0}
    return {"image_id": "", "block_device_mapping_v2": [disk]}


def inventory(site: Site) -> set[str]:
    """Return every image, volume and snapshot that the project sees, whatever its name."""
    cinder, glance = site.cloud.connection.block_storage, site.cloud.connection.image
    kinds = {"image": glance.images(), "volume": cinder.volumes(), "snapshot": cinder.snapshots()}
    return {f"{kind} {each.name} {each.id}" for kind, found in kinds.items() for each in found}


@contextmanager
def nothing_left(site: Site) -> Iterator[None]:
    """Fail if the project has a new image, volume or snapshot at the end of the block."""
    before = inventory(site)
    yield
    assert not (left := inventory(site) - before), left
