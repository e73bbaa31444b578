"""An OpenStack project on loopback that completes every request at once. It supports whole backups."""

from __future__ import annotations

import ast
import uuid
from collections.abc import Iterable, Mapping
from typing import Any

from cinderbank.facts import GIB
from tests.fakes.disk_images import vdi_of
from tests.unit.openstack.cloud import PROJECT, Answer, Cloud, Request, Reset, Silence

IMAGE = vdi_of(GIB, {0: b"boot", 700: b"data"})
"""What every volume holds."""
OWNERS = ("os-vol-tenant-attr:tenant_id", "os-extended-snapshot-attributes:project_id", "owner")


class SmallCloud(Cloud):
    """Volumes of 1 GiB with these ids."""

    def __init__(self, volume_ids: Iterable[str]) -> None:
        super().__init__()
        self.answers_with_data = True
        """False: a download of an image gets no answer."""
        self.things: dict[str, dict[str, dict[str, Any]]] = {"volumes": {}, "snapshots": {}, "images": {}}
        for number, volume_id in enumerate(volume_ids):
            self._add("volumes", {"id": volume_id, "name": f"v{number}", "size": 1, "status": "in-use"})

    def answer_to(self, request: Request) -> Answer | Reset | Silence:
        self.requests.append(request)
        if (built_in := self._built_in(request)) is not None:
            return built_in
        _, _, path = request.path.partition(f"/{PROJECT}/" if PROJECT in request.path else "/image/v2/")
        kind, name, action = [*path.split("/", 2), "", ""][:3]
        things = self.things.get(kind, {})
        if request.method == "POST" and not name:
            return Answer(202, {kind[:-1]: self._add(kind, request.json[kind[:-1]])})
        if request.method == "GET" and name in ("", "detail"):
            return Answer(body={kind: self._found(kind, request.query)})
        if name not in things:
            return Answer(404, {"itemNotFound": {"code": 404, "message": f"no {kind} {name}"}})
        if request.method == "POST":
            return self._upload(request)
        if request.method == "DELETE":
            del things[name]
            return Answer(204 if kind == "images" else 202)
        if action == "file":
            headers = {"Content-Type": "application/octet-stream"}
            return Answer(body=IMAGE, headers=headers) if self.answers_with_data else Silence()
        return Answer(body=things[name] if kind == "images" else {kind[:-1]: things[name]})

    def _found(self, kind: str, query: Mapping[str, str]) -> list[dict[str, Any]]:
        """By name or by metadata, as both services filter."""
        wanted = ast.literal_eval(query.get("metadata", "{}")).items()
        return [
            each
            for each in [*self.things.get(kind, {}).values()]
            if query.get("name", each["name"]) == each["name"] and wanted <= each["metadata"].items()
        ]

    def _add(self, kind: str, body: Mapping[str, Any]) -> dict[str, Any]:
        usual = {"id": str(uuid.uuid4()), "status": "available", "size": 1, "metadata": {}}
        made = {**usual, "created_at": "2026-11-22T20:00:00", **dict.fromkeys(OWNERS, PROJECT), **body}
        self.things[kind][made["id"]] = made
        return made

    def _upload(self, request: Request) -> Answer:
        ((action, asked),) = request.json.items()
        image = {"name": asked["image_name"], "disk_format": asked["disk_format"], "status": "active"}
        made = self._add("images", {**image, "size": len(IMAGE), "virtual_size": GIB})
        return Answer(202, {action: {"image_id": made["id"], "status": "uploading"}})
