"""A fake of Nova."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from cinderbank.backup.server_metadata import AttachedVolume, ServerDescription
from cinderbank.errors import Conflict, SourceGone, Unavailable
from cinderbank.facts import GIB, Attachment, ImageId, ServerFacts, ServerList, VolumeId
from tests.fakes.cloud import FakeCloud, Image


class FakeNova:
    def __init__(self, cloud: FakeCloud) -> None:
        self.cloud = cloud

    def find_server(self, server_id: str) -> ServerFacts | None:
        self.cloud.faults.read("find_server")
        if server_id in self.cloud.unreachable_servers:
            raise Unavailable("Unexpected API Error.", status_code=500)
        server = self.cloud.servers.get(server_id)
        disk = server and server.has_image and self.cloud.root_disks.get(server_id)
        is_copied = disk and disk.copied_until and self.cloud.clock.now() < disk.copied_until
        return replace(server, task_state="image_uploading") if is_copied else server

    find_own_server = find_server

    def has_root_disk(self, server: ServerFacts) -> bool:
        return server.has_image and server.id in self.cloud.root_disks

    def create_image(self, server_id: str, name: str, properties: Mapping[str, str] | None = None) -> ImageId:
        """`turn_out("root image", ...)`: "gone" if the upload fails, and "queued" if Nova abandons the image."""
        cloud = self.cloud
        with cloud.faults.effect("create_root_image"):
            if (server := self.find_server(server_id)) is None:
                raise SourceGone(f"Instance {server_id} could not be found.", status_code=404)
            if server.task_state or server.status not in ("ACTIVE", "SHUTOFF", "PAUSED", "SUSPENDED"):
                raise Conflict(f"Cannot 'createImage' instance {server_id}", status_code=409)
            disk, times = cloud.root_disks[server_id], (cloud.clock.now(), cloud.visible_at("root image"))
            image_id, size_bytes = ImageId(cloud.new_id("image")), max(1, server.disk_gib) * GIB
            image = cloud.images[image_id] = Image(
                image_id, name, "queued", disk.content, size_bytes, *times, disk.disk_format
            )
            image.properties = {"instance_uuid": server_id, "image_type": "snapshot", "user_id": "u", **disk.properties}
            image.properties |= properties or {}
            disk.copied_until, disk.images_made = cloud.after(cloud.upload_seconds), disk.images_made + 1
            active_at = disk.copied_until
            if cloud.import_seconds is not None:
                image.handed_over_at = disk.copied_until
                active_at = cloud.after(cloud.upload_seconds + cloud.import_seconds)
            image.next = [(active_at, cloud.becomes("root image", "active"))]
        return image_id

    def attachment(self, server_id: str, volume_id: VolumeId, set_id: str) -> Attachment | None:
        server = self.find_server(server_id)
        return None if server is None else self.describe(server, set_id).attachment_of(volume_id)

    def describe(self, server: ServerFacts, set_id: str) -> ServerDescription:
        volumes = tuple(AttachedVolume(volume_id=each) for each in server.volume_ids)
        return ServerDescription(
            id=server.id,
            name=server.name,
            set_id=set_id,
            volumes=volumes,
            image="debian" if self.has_root_disk(server) else None,
        )

    def servers(self) -> Sequence[ServerFacts]:
        self.cloud.faults.read("servers")
        found = (each for each in self.cloud.servers.values() if each.id not in self.cloud.unreachable_servers)
        return sorted(found, key=lambda each: (each.name, each.id))

    def list_servers(self, expected_ids=()) -> ServerList:
        return ServerList(self.servers(), tuple(sorted(self.cloud.unreachable_servers)))
