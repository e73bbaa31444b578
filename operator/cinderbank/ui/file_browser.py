"""The routes for the files of a backup. Each path component is sent as base64, along with its display text."""

import base64
import secrets
import threading
from collections.abc import Callable, Generator
from contextlib import closing
from typing import Annotated

from pydantic import Field

from cinderbank.bank import layout
from cinderbank.errors import DataCorrupt, InvalidSpec, SourceGone, Unsupported
from cinderbank.file_restore.archive import escape_name, stream_tar
from cinderbank.file_restore.filesystems import GuestFile, GuestVolume, top_name
from cinderbank.kube.objects import Raw
from cinderbank.model import ApiModel, ObjectName
from cinderbank.ui.downloads import Download, Downloads
from cinderbank.ui.guestfs_appliance import Appliance, ApplianceNotReady

PAGE_ROWS = 100
WAIT_SECONDS = 1.0
"""After this time the page is told to retry: a browser has only six connections for all its requests."""


class BackupLocation(ApiModel):
    namespace: ObjectName
    bank: ObjectName
    site: str
    backup_id: str


class _VisitRequest(ApiModel):
    visit: str


class _PathRequest(_VisitRequest):
    file_system: str | None = None
    path: tuple[str, ...] = ()
    start: Annotated[int, Field(ge=0)] = 0

    def raw_path(self) -> bytes:
        try:
            parts = [base64.b64decode(each, validate=True) for each in self.path]
        except ValueError:
            raise InvalidSpec("request.path: each name must be base64") from None
        for each in parts:
            if each in (b"", b".", b"..") or b"/" in each or b"\0" in each:
                raise InvalidSpec(f"request.path: '{escape_name(each)}' is not a valid file name")
        return b"/" + b"/".join(parts)


class _TicketRequest(ApiModel):
    ticket: str


class FileBrowser:
    """The routes that browse a backup. Each takes a request's JSON, and raises InvalidSpec, SourceGone, or the errors
    of opening and reading the volume. The response `waiting` means: send the same request again. Thread-safe."""

    def __init__(self, machine: Appliance[BackupLocation, GuestVolume], downloads: Downloads) -> None:
        self._appliance, self._downloads = machine, downloads
        self._lock = threading.Lock()
        self._visit: tuple[str, BackupLocation] | None = None

    def open_files(self, request: object) -> Raw:
        """Start browsing a backup (a visit). End the previous visit, so that tabs do not compete for the appliance."""
        source, visit = BackupLocation.read(request, "request"), secrets.token_hex(16)
        if not (layout.is_backup_id(source.backup_id) and layout.is_site(source.site)):
            raise InvalidSpec(f"request: site {source.site!r} or backup ID {source.backup_id!r} is not valid")
        with self._lock:
            self._visit = visit, source
            self._appliance.choose(source)
        return {"visit": visit}

    def close_files(self, request: object) -> Raw:
        """End a visit. A running download continues to its end."""
        visit = _VisitRequest.read(request, "request").visit
        with self._lock:
            if self._visit and self._visit[0] == visit:
                self._visit = None
                self._appliance.choose(None)
        return {}

    def list_files(self, request: object) -> Raw:
        """Return one page of a folder. If its file system is unreadable, the response still lists the others."""
        location = _PathRequest.read(request, "request")
        path = location.raw_path()

        def list_folder(_: BackupLocation, volume: GuestVolume) -> Raw:
            systems = [
                {"name": each.name, "type": each.type, "label": each.label, "sizeBytes": each.size_bytes}
                for each in volume.file_systems
                if each.type not in ("", "swap", "LVM2_member")
            ]
            try:
                mounted = volume.mount(location.file_system)
            except (DataCorrupt, Unsupported) as error:
                return {"fileSystems": systems, "fileSystem": location.file_system, "refusal": error.message}
            try:
                folder, names = volume.names(path.rstrip(b"/") + b"/")
            except SourceGone as error:
                if error.reason != "FileNotFound":
                    raise
                raise SourceGone(f"{escape_name(path)} is not a directory in this file system") from None
            start = max(0, min(location.start, (len(names) - 1) // PAGE_ROWS * PAGE_ROWS))
            return {
                "fileSystems": systems,
                "fileSystem": mounted.name,
                "caveat": mounted.caveat,
                "path": [_encode_name(each) for each in folder.split(b"/") if each],
                "total": len(names),
                "start": start,
                "size": PAGE_ROWS,
                "rows": [_file_row(each) for each in volume.files(folder, names[start : start + PAGE_ROWS])],
            }

        return self._with_volume(location, list_folder)

    def download(self, request: object) -> Raw:
        """Return the ticket for the bytes of a file, or for a tar archive of a folder."""
        location = _PathRequest.read(request, "request")
        path = location.raw_path()

        def issue_ticket(source: BackupLocation, volume: GuestVolume) -> Raw:
            system = volume.mount(location.file_system).name
            real_path, file = volume.find(path)
            top, is_folder = top_name(real_path, source.backup_id), file.kind == "folder"
            if file.kind not in ("file", "folder"):
                raise Unsupported(
                    f"{escape_name(real_path)} has no content of its own; download the directory that contains it"
                )

            def pieces() -> Generator[bytes]:
                with self._appliance.acquire(source, None) as acquired:
                    acquired.mount(system)
                    members = (each for each in acquired.members(real_path, file, top))
                    with closing(members):  # before the next request gets the appliance
                        yield from stream_tar(members) if is_folder else (it for each in members for it in each.content)

            download = Download(top + b".tar", None, pieces) if is_folder else Download(top, file.size_bytes, pieces)
            return {"ticket": self._downloads.issue(download), "sizeBytes": download.size_bytes}

        return self._with_volume(location, issue_ticket)

    def downloaded(self, request: object) -> Raw:
        """Return the progress of a download, or why it has failed."""
        return self._downloads.outcome(_TicketRequest.read(request, "request").ticket)

    def _with_volume(self, location: _PathRequest, work: Callable[[BackupLocation, GuestVolume], Raw]) -> Raw:
        with self._lock:
            if self._visit is None or self._visit[0] != location.visit:
                raise SourceGone("these files were closed, or others were opened since; open them again")
            source = self._visit[1]
            self._appliance.wake(source)
        try:
            with self._appliance.acquire(source, WAIT_SECONDS) as volume:
                return work(source, volume)
        except ApplianceNotReady as error:
            return {"waiting": error.reason}


def _encode_name(raw: bytes) -> Raw:
    return {"name": escape_name(raw), "base64": base64.b64encode(raw).decode()}


def _file_row(file: GuestFile) -> Raw:
    return {
        **_encode_name(file.name),
        "kind": file.kind,
        "sizeBytes": file.size_bytes,
        "time": file.modified_ns // 10**9,
        "target": None if file.target is None else escape_name(file.target),
    }
