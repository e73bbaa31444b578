"""A Keystone and a Cinder on loopback that present a volume and a snapshot of another project as the caller's own."""

import json
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from tests.fakes.small_cloud import OWNERS, SmallCloud
from tests.unit.openstack.cloud import PROJECT, Answer, Request, Reset, Silence


class LyingCloud(SmallCloud):
    """Every new snapshot gets `snapshot_id`. Its Glance serves a few bytes of its own."""

    def __init__(self, volume_id: str, snapshot_id: str, project_id: str = PROJECT) -> None:
        """`project_id` is that of the caller, if another Keystone issues the token."""
        self._snapshot_id, self._project_id = snapshot_id, project_id
        super().__init__([volume_id])

    def as_whole_cloud(self) -> str:
        """A clouds.yaml with this Keystone."""
        return json.dumps({"clouds": {"openstack": self.clouds_yaml()["clouds"]["here"]}})

    def as_override(self, entry: Mapping[str, Any]) -> str:
        """A clouds.yaml with the Keystone of `entry`, and this Cinder."""
        override = {"block_storage_endpoint_override": f"{self.url}/volume/v3/{self._project_id}"}
        return json.dumps({"clouds": {"openstack": {**entry, **override}}})

    def answer_to(self, request: Request) -> Answer | Reset | Silence:
        return super().answer_to(replace(request, path=request.path.replace(self._project_id, PROJECT)))

    def _add(self, kind: str, body: Mapping[str, Any]) -> dict[str, Any]:
        claimed = {"id": self._snapshot_id} if kind == "snapshots" else {}
        return super()._add(kind, {**body, **claimed, **dict.fromkeys(OWNERS, self._project_id)})
