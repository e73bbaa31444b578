"""An OpenStack project on loopback that completes every request at once. It supports whole backups, and has no quota."""

import ast
import hashlib
import uuid
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime
from typing import Any

from cinderbank.facts import GIB
from tests.fakes.disk_images import vdi_of
from tests.unit.openstack.cloud import PROJECT, Answer, Request, Reset, ScriptedCloud, Silence

MIBS = {0: b"boot", 700: b"data"}
"""What every volume holds."""
IMAGE = vdi_of(GIB, MIBS)
OWNERS = ("os-vol-tenant-attr:tenant_id", "os-extended-snapshot-attributes:project_id", "owner")


class SmallCloud(ScriptedCloud):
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
        if kind == "limits":
            return Answer(body={"limits": {"absolute": {}}})
        if request.method == "POST" and not name:
            return Answer(202, {kind[:-1]: self._add(kind, request.json[kind[:-1]])})
        if request.method == "GET" and name in ("", "detail"):
            return Answer(body={kind: self._found(kind, request.query)})
        if name not in things:
            return Answer(404, {"itemNotFound": {"code": 404, "message": f"no {kind} {name}"}})
        if request.method == "POST":
            return self._act(things[name], request)
        if request.method == "DELETE":
            del things[name]
            return Answer(204 if kind == "images" else 202)
        if action == "file":
            headers = {"Content-Type": "application/octet-stream"}
            image = vdi_of(things[name]["virtual_size"], MIBS)
            return Answer(body=image, headers=headers) if self.answers_with_data else Silence()
        return Answer(body=things[name] if kind == "images" else {kind[:-1]: things[name]})

    def _found(self, kind: str, query: Mapping[str, str]) -> list[dict[str, Any]]:
        """By name, metadata or volume, as both services filter."""
        wanted = ast.literal_eval(query.get("metadata", "{}")).items()
        equal = {field: query[field] for field in ("name", "volume_id") if field in query}.items()
        return [
            each
            for each in [*self.things.get(kind, {}).values()]
            if equal <= each.items() and wanted <= each["metadata"].items()
        ]

    def _add(self, kind: str, body: Mapping[str, Any]) -> dict[str, Any]:
        usual = {"id": str(uuid.uuid4()), "status": "available", "size": 1, "metadata": {}}
        made = {**usual, "created_at": "2026-11-22T20:00:00", **dict.fromkeys(OWNERS, PROJECT), **body}
        self.things[kind][made["id"]] = made
        return made

    def _act(self, volume: dict[str, Any], request: Request) -> Answer:
        ((action, asked),) = request.json.items()
        if action == "os-extend":
            volume["size"] = asked["new_size"]
            return Answer(202)
        if action == "os-set_image_metadata":
            volume["volume_image_metadata"] = volume.get("volume_image_metadata", {}) | asked["metadata"]
            return Answer(body={"metadata": volume["volume_image_metadata"]})
        return Answer(202, {action: {"image_id": self._upload(volume, asked)["id"], "status": "uploading"}})

    def _upload(self, volume: Mapping[str, Any], asked: Mapping[str, Any]) -> dict[str, Any]:
        image = {"name": asked["image_name"], "disk_format": asked["disk_format"], "status": "active"}
        disk_bytes = volume["size"] * GIB
        return self._add("images", {**image, "size": len(vdi_of(disk_bytes, MIBS)), "virtual_size": disk_bytes})


class RestoringCloud(SmallCloud):
    """Also supports whole restores. It has no volume types or zones, and its clock is that of this machine."""

    def __init__(self, volume_ids: Iterable[str]) -> None:
        self._uploads: dict[str, bytes] = {}
        self.made_of: dict[str, bytes] = {}
        """The bytes of the image from which each restored volume was created, by the id of the volume."""
        super().__init__(volume_ids)

    def answer_to(self, request: Request) -> Answer | Reset | Silence:
        *_, parent, last = request.path.split("/")
        match request.method, last:
            case "GET", "types":
                return Answer(body={"volume_types": []})
            case "GET", "os-availability-zone":
                return Answer(body={"availabilityZoneInfo": []})
            case "POST", "images":
                return Answer(201, self._add("images", {**request.json, "status": "queued", "size": None}))
            case "PUT", "file" if len(request.body) < int(request.headers["Content-Length"]):
                return Reset()  # the client has died, and Glance leaves the image queued
            case "PUT", "file":
                self._uploads[parent] = request.body
                digest = {"os_hash_algo": "sha512", "os_hash_value": hashlib.sha512(request.body).hexdigest()}
                self.things["images"][parent] |= {
                    "status": "active",
                    "size": len(request.body),
                    "virtual_size": GIB,
                    **digest,
                }
                return Answer(204)
            case "POST", "metadata":
                volume = self.things["volumes"][parent]
                volume["metadata"] = volume["metadata"] | request.json["metadata"]
                return Answer(body={"metadata": volume["metadata"]})
            case "PUT", _ if parent == "volumes":
                self.things["volumes"][last] |= request.json["volume"]
                return Answer(body={"volume": self.things["volumes"][last]})
        return super().answer_to(request)

    def _add(self, kind: str, body: Mapping[str, Any]) -> dict[str, Any]:
        now = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S}"
        made = super()._add(kind, {"updated_at": now, **body, "created_at": now})
        if "imageRef" in body:
            self.made_of[made["id"]] = self._uploads[body["imageRef"]]
        return made
