"""The client for Glance, the OpenStack image service: ports.Glance and ports.ImageData over its API v2. The SDK's proxy
does not raise on 4xx and 5xx, so the status of every response is checked here."""

import time
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from datetime import datetime
from typing import Any

from openstack.connection import Connection

from cinderbank.errors import (
    CinderbankError,
    DataCorrupt,
    OutcomeUnknown,
    OverQuota,
    SourceGone,
    Unavailable,
    Unsupported,
)
from cinderbank.facts import ImageFacts, ImageId
from cinderbank.openstack import http
from cinderbank.openstack.http import (
    Call,
    error_for_response,
    list_items,
    oldest_first,
    parse_created,
    protocol_error,
    read,
    require_uuid,
    translate_errors,
    write,
)
from cinderbank.openstack.rate_limit import ProjectLists
from cinderbank.ports.cloud import ReplayableBody

BLOCK_BYTES = 1 << 20
CONNECT_SECONDS = 10.0
READ_SECONDS = 120.0
NEW_TOKEN_SECONDS = 60.0
MAX_DOWNLOAD_RESUMES = 16
_IMAGE_FIELDS = frozenset(
    {"id", "name", "status", "visibility", "owner", "checksum", "os_hash_algo", "os_hash_value", "disk_format"}
    | {"container_format", "created_at", "updated_at", "self", "file", "schema", "direct_url", "stores"}
)
_IMPORT_TASK = "os_glance_import_task"
"""Glance sets this property before it answers Nova or Cinder, and removes it when its task has succeeded or failed."""
_ABOVE_SIZE_CAP = "image is too large"
"""In Glance's 413 for image_size_cap. Those for a quota or a full store, which may pass, have other texts."""

COMMIT_SECONDS = 1800.0
"""After the last byte, Glance may take this long to store the object before it responds."""


class OpenStackGlance:
    """The images of one project. Threads may share it, as they may share its Connection."""

    def __init__(
        self, connection: Connection, monotonic: Callable[[], float] = time.monotonic, lists: ProjectLists | None = None
    ) -> None:
        self._image = connection.image
        self._session = connection.session
        self._lists = lists or ProjectLists()
        self._monotonic = monotonic
        self._token_since = monotonic()

    def show(self, image_id: ImageId) -> ImageFacts:
        call = Call("show", f"image {image_id}")
        found = read_image(read(self._image, f"/images/{require_uuid(image_id, 'image')}", call), call)
        if found.id != image_id:
            raise protocol_error(call, "it is of another image")
        return found

    def images_named(self, name: str) -> Sequence[ImageFacts]:
        """List the project's own images with this name, except hidden ones (os_hidden). Glance interprets a name that
        begins with an operator (`in:`), so the names in the response are compared again."""
        call = Call("list", f"images named {name!r}")
        with translate_errors(call):
            owner = self._session.get_project_id() or ""  # connect() has checked that there is one

        def read_named(names: Sequence[str]) -> list[tuple[str, ImageFacts]]:
            name_filter = name if len(names) == 1 else f"in:{','.join(names)}"
            found = list_items(self._image, "/images", call, key="images", params={"name": name_filter, "owner": owner})
            matching = [item for item in found if item.get("name") in names and item.get("owner") == owner]
            return [(image.name, image) for image in (read_image(item, call) for item in matching)]

        return oldest_first(self._lists.images.get(name, read_named))

    def images_since(self, created_at: datetime) -> Sequence[ImageFacts]:
        call = Call("list", "recent images")
        with translate_errors(call):
            params = {"owner": self._session.get_project_id() or "", "created_at": f"gte:{created_at:%FT%T}Z"}
        return [read_image(it, call) for it in list_items(self._image, "/images", call, key="images", params=params)]

    def create_image(self, *, name: str, disk_format: str, encryption_key_id: str | None = None) -> ImageFacts:
        """Create a private image without data. The SDK's create_image is not used, because it adds
        owner_specified.openstack.* properties that volumes created from the image would inherit."""
        call = Call("create", f"{disk_format} image {name!r}", makes=True, disk_format=disk_format)
        json = {"name": name, "disk_format": disk_format, "container_format": "bare", "visibility": "private"}
        if encryption_key_id is not None:
            json |= {
                "cinder_encryption_key_id": require_uuid(encryption_key_id, "secret"),
                "cinder_encryption_key_deletion_policy": "do_not_delete",
            }
        response = write(self._image, "POST", "/images", call, expected=(201,), json=json)
        return parse_created(response, call, lambda body: read_image(body, call))

    def delete_image(self, image_id: ImageId) -> None:
        call = Call("delete", f"image {image_id}")
        path = f"/images/{require_uuid(image_id, 'image')}"
        with suppress(SourceGone):
            write(self._image, "DELETE", path, call, expected=(204,))

    @contextmanager
    def download(self, image_id: ImageId, size_bytes: int, block_bytes: int = BLOCK_BYTES) -> Iterator[Iterator[bytes]]:
        call = Call("read", f"data of image {image_id}")
        with closing(self._get_data(image_id, 0, call)) as response:
            if response.status_code == 204:
                raise DataCorrupt(f"image {image_id} is active, but Glance has no data for it (204)")
            if response.status_code != 200:
                raise error_for_response(response, call)
            announced = response.headers.get("Content-Length")
            if announced is not None and announced != str(size_bytes):
                raise DataCorrupt(f"image {image_id}: Glance announces {announced[:32]} bytes, expected {size_bytes}")
            with closing(self._read_with_resume(response, image_id, size_bytes, block_bytes, call)) as blocks:
                yield blocks

    def _get_data(self, image_id: ImageId, start: int, call: Call) -> Any:
        headers = {"Accept": "application/octet-stream", "Accept-Encoding": "identity"}
        if start:
            headers["Range"] = f"bytes={start}-"
        path, timeout = f"/images/{image_id}/file", (CONNECT_SECONDS, READ_SECONDS)
        with translate_errors(call):
            return self._image.get(path, headers=headers, stream=True, timeout=timeout)

    def _read_with_resume(
        self, response: Any, image_id: ImageId, size_bytes: int, block_bytes: int, call: Call
    ) -> Generator[bytes]:
        position = resumed_at = resumes = 0
        while True:
            read_error: CinderbankError | None = None
            try:
                blocks = response.iter_content(block_bytes)
                while True:
                    # Only reads are covered: an exception of the consumer between two blocks is not Glance's.
                    with translate_errors(call):
                        block = next(blocks, None)
                    if block is None:
                        break
                    position += len(block)
                    yield block
            except (Unavailable, OutcomeUnknown) as error:
                read_error = error
            finally:
                response.close()
            if position >= size_bytes:
                return  # the caller detects excess data
            # Give up if the last connection brought no data.
            resumed = None
            if position != resumed_at and resumes < MAX_DOWNLOAD_RESUMES:
                resumed = self._resume_download(image_id, position, size_bytes, call)
            if resumed is None:
                if read_error is not None:
                    raise read_error
                return
            response, resumed_at, resumes = resumed, position, resumes + 1

    def _resume_download(self, image_id: ImageId, position: int, size_bytes: int, call: Call) -> Any:
        """Return a response with the data from `position` on, or None. Old versions of Glance respond with 206 and all
        of the data, others with 400 or 200. So only a response with exactly the requested range is used."""
        try:
            response = self._get_data(image_id, position, call)
        except CinderbankError:
            return None
        actual = response.headers.get("Content-Range"), response.headers.get("Content-Length")
        expected = f"bytes {position}-{size_bytes - 1}/{size_bytes}", str(size_bytes - position)
        if response.status_code == 206 and actual == expected:
            return response
        response.close()
        return None

    def upload(self, image_id: ImageId, body: ReplayableBody) -> None:
        call = Call("write", f"data of image {image_id}")
        with translate_errors(call):
            self._renew_token_if_old()
            response = self._image.put(
                f"/images/{image_id}/file",
                data=body,
                headers={"Content-Type": "application/octet-stream", "X-OpenStack-Image-Size": str(len(body))},
                connect_retries=0,
                status_code_retries=0,
                redirect=False,
                log=False,
                timeout=(CONNECT_SECONDS, COMMIT_SECONDS),
            )
        if response.status_code != 204:
            raise _upload_error(error_for_response(response, call), image_id)

    def _renew_token_if_old(self) -> None:
        """Log in again, because some stores of Glance use the token after the last byte of an upload. A login costs
        Keystone about 0.3 s (bcrypt), so a recent token is kept."""
        if self._monotonic() - self._token_since < NEW_TOKEN_SECONDS:
            return
        self._session.invalidate()
        self._session.get_token()
        self._token_since = self._monotonic()


def _upload_error(error: CinderbankError, image_id: ImageId) -> CinderbankError:
    if error.status_code == 415:
        return Unsupported(
            f"{error.message}; the content of image {image_id} looks like a disk image or a partition table that Glance"
            " does not accept. Restore with transport Device, or Qcow2 and a target.sizeGiB that is 1 GiB larger; or ask"
            " the cloud's administrator to relax [image_format] of Glance, such as gpt_safety_checks_nonfatal",
            reason="ImageContentRefused",
            status_code=415,
            request_id=error.request_id,
        )
    if error.status_code == 413 and _ABOVE_SIZE_CAP in error.message:
        return Unsupported(
            f"{error.message}; restore with transport Device or Ceph, or ask the cloud's administrator to raise"
            " image_size_cap of Glance",
            reason="ImageTooLarge",
            status_code=413,
            request_id=error.request_id,
        )
    if error.status_code == 413:
        message = "delete images, or ask the cloud's administrator for more space, such as image_size_total of Glance"
        return OverQuota(f"{error.message}; {message}", status_code=413, request_id=error.request_id)
    return error


def read_image(content: object, call: Call) -> ImageFacts:
    """Parse GET /v2/images/{id}, or an entry of the list. A `queued` image may have neither formats nor sizes."""
    body = http.JsonBody(content, call)
    status = body.needed_text("status")
    return ImageFacts(
        id=ImageId(body.id()),
        name=body.text("name"),
        status=status,
        disk_format=body.text("disk_format"),
        size_bytes=body.number("size"),
        virtual_size_bytes=body.number("virtual_size"),
        hash_algo=body.text("os_hash_algo") or None,
        hash_value=body.text("os_hash_value") or None,
        created_at=body.time("created_at"),
        encryption_key_id=body.text("cinder_encryption_key_id") or None,
        owns_key=body.text("cinder_encryption_key_deletion_policy") == "on_image_deletion",
        is_importing=status in ("queued", "importing") and bool(body.text(_IMPORT_TASK)),
        min_disk_gib=body.number("min_disk") or 0,
        properties=_read_properties(content) if body.text("instance_uuid") else {},
    )


def _read_properties(content: Any) -> dict[str, str]:
    custom = {key: value for key, value in content.items() if isinstance(value, str) and key not in _IMAGE_FIELDS}
    return custom | ({"min_ram": str(content["min_ram"])} if content.get("min_ram") else {})
