"""A fake of the part of the OpenStack SDK that uploads and downloads image data.

After an interrupted PUT the image stays queued; after a complete one it is active, with size and hash.
`unauthorized_next_puts` answers 401 after a part of the body, and the session sends it again, as keystoneauth does.
"""

import hashlib
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

import requests

from cinderbank.openstack.glance import OpenStackGlance


@dataclass
class Image:
    status: str = "queued"
    data: Any = b""
    size: int | None = None
    hash_algo: str | None = "sha512"
    hash_value: str | None = None
    disk_format: str = "raw"
    encryption_key_id: str | None = None
    statuses: list[str] = field(default_factory=list)
    """The statuses that the next reads return, before `status` applies."""


class Answer(requests.Response):
    def __init__(self, status: int, body: Any = None, headers: dict[str, str] | None = None, blocks: Any = ()) -> None:
        super().__init__()
        self.status_code = status
        self.headers.update({"x-openstack-request-id": "req-1"} | (headers or {}))
        self._content = b""
        self.closed = False
        self._body = body
        self._blocks = blocks

    def json(self, **options: Any) -> Any:
        return self._body

    def iter_content(self, *arguments: Any, **options: Any) -> Iterator[bytes]:
        return iter(self._blocks)

    def close(self) -> None:
        self.closed = True


class FakeGlance:
    """One project's images; `api` is what production code gets."""

    def __init__(self) -> None:
        self.images: dict[str, Image] = {}
        self.unauthorized_next_puts = 0
        self.put_answer: int | None = None
        self.put_hash_algo = "sha512"
        self.truncate_reads_to: int | None = None
        self.announced: str | None = "right"
        self.read_status = 200
        self.puts = 0
        self.image = self
        self.session = self
        self.tokens = 0
        self.monotonic = 0.0

    def api(self) -> OpenStackGlance:
        return OpenStackGlance(self, lambda: self.monotonic)  # type: ignore[arg-type]

    def add(self, image_id: str, data: bytes, algo: str | None = "sha512") -> None:
        value = hashlib.new(algo, data).hexdigest() if algo else None
        self.images[image_id] = Image("active", data, len(data), algo, value)

    # What keystoneauth's session does.

    def invalidate(self) -> None:
        self.tokens += 1

    def get_token(self) -> str:
        return f"token-{self.tokens}"

    # What the image proxy does.

    def request(self, url: str, method: str, **options: Any) -> Answer:
        assert method == "GET"
        return self.get(url)

    def get(self, url: str, **options: Any) -> Answer:
        image_id = url.split("/")[2]
        image = self.images.get(image_id)
        if image is None:
            return Answer(404)
        if url.endswith("/file"):
            return self._read(image)
        status = image.statuses.pop(0) if image.statuses else image.status
        return Answer(
            200,
            {
                "id": image_id,
                "status": status,
                "size": image.size,
                "disk_format": image.disk_format,
                "cinder_encryption_key_id": image.encryption_key_id,
                "os_hash_algo": image.hash_algo,
                "os_hash_value": image.hash_value,
            },
        )

    def _read(self, image: Image) -> Answer:
        if self.read_status != 200:
            return Answer(self.read_status)
        data = image.data[: self.truncate_reads_to]
        headers = {}
        if self.announced is not None:
            right = str(len(image.data))
            headers["Content-Length"] = right if self.announced == "right" else self.announced
        blocks = [data[i : i + 10_000] for i in range(0, len(data), 10_000)]
        return Answer(200, headers=headers, blocks=blocks)

    def put(self, url: str, data: Any, headers: dict[str, str], **options: Any) -> Answer:
        image = self.images[url.split("/")[2]]
        self.puts += 1
        if self.put_answer is not None:
            return Answer(self.put_answer)
        assert headers["X-OpenStack-Image-Size"] == str(len(data))
        if self.unauthorized_next_puts:
            self.unauthorized_next_puts -= 1
            for count, _ in enumerate(data):
                if count == 2:
                    break
            return self.put(url, data, headers)
        content = b"".join(bytes(block) for block in data)
        image.status, image.data, image.size = "active", content, len(content)
        image.hash_algo = self.put_hash_algo or None
        image.hash_value = hashlib.new(self.put_hash_algo, content).hexdigest() if self.put_hash_algo else None
        return Answer(204)
