"""A fake of Nova."""

from __future__ import annotations

from collections.abc import Sequence

from cinderbank.backup.server_metadata import AttachedVolume, ServerDescription
from cinderbank.facts import Attachment, ServerFacts, VolumeId
from tests.fakes.cloud import FakeCloud


class FakeNova:
    def __init__(self, cloud: FakeCloud) -> None:
        self.cloud = cloud

    def find_server(self, server_id: str) -> ServerFacts | None:
        self.cloud.faults.read("find_server")
        return self.cloud.servers.get(server_id)

    def attachment(self, server_id: str, volume_id: VolumeId, set_id: str) -> Attachment | None:
        server = self.find_server(server_id)
        return None if server is None else self.describe(server, set_id).attachment_of(volume_id)

    def describe(self, server: ServerFacts, set_id: str) -> ServerDescription:
        volumes = tuple(AttachedVolume(volume_id=each) for each in server.volume_ids)
        return ServerDescription(id=server.id, name=server.name, set_id=set_id, volumes=volumes)

    def servers(self) -> Sequence[ServerFacts]:
        self.cloud.faults.read("servers")
        return sorted(self.cloud.servers.values(), key=lambda each: (each.name, each.id))
