"""The command `cinderbank files list`."""

from __future__ import annotations

import base64
import stat
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from posixpath import dirname, join
from typing import Any

from cinderbank.cli.command import OUTPUT, Option, options
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.files.arguments import SOURCE, SourceOptions, mount, open_volume, source_and_paths
from cinderbank.cli.output import formats
from cinderbank.errors import SourceGone
from cinderbank.file_restore.archive import escape_name
from cinderbank.file_restore.filesystems import GuestFile, GuestVolume

FILES_PER_BATCH = 1000


@dataclass(frozen=True, kw_only=True)
class FilesListOptions(SourceOptions):
    file_systems: bool


@options(
    FilesListOptions,
    *SOURCE,
    Option("--file-systems", action="store_true", help="list the file systems instead"),
    OUTPUT,
)
def ls(arguments: FilesListOptions) -> int:
    """List directories in a backup.

    The command reads directly from the bank. It needs guestfish, but neither cloud
    access nor root privileges.

    Unprintable bytes in names are shown as `\\xNN`. To pass such a name in a shell,
    write it like `$'caf\\xe9'`.

    Examples:
      cinderbank files list db /etc
      cinderbank files list --pvc data-db-0 --as-of "yesterday 18:00"
    """
    source, paths = source_and_paths(arguments)
    with open_volume(source, arguments) as (volume, backup_id):
        if arguments.file_systems:
            systems = [
                {"name": each.name, "type": each.type, "label": each.label, "sizeBytes": each.size_bytes}
                for each in volume.file_systems
            ]
            document = {"backupID": backup_id, "fileSystems": systems}
            formats.print_result(arguments.output, document, "name type label sizeBytes", systems)
            return OK
        mount(volume, arguments)
        rows = (row for path in paths or [b"/"] for row in _list_rows(volume, path))
        if arguments.output == "json":
            mounted = volume.mounted and volume.mounted.name
            formats.print_json({"backupID": backup_id, "fileSystem": mounted, "files": list(rows)})
        else:
            formats.print_table(f"mode uid gid sizeBytes modified {'path' if len(paths) > 1 else 'name'} target", rows)
    return OK


def _list_rows(volume: GuestVolume, path: bytes) -> Iterator[dict[str, Any]]:
    real, file = volume.find(path)
    is_folder = file.kind == "folder"
    if file.kind == "link":
        with suppress(SourceGone):
            is_folder = volume.find(real + b"/")[1].kind == "folder"
    if not is_folder:
        yield _file_row(dirname(real), file)
        return
    folder, names = volume.names(real)
    for first in range(0, len(names), FILES_PER_BATCH):
        yield from (_file_row(folder, each) for each in volume.files(folder, names[first : first + FILES_PER_BATCH]))


def _file_row(folder: bytes, file: GuestFile) -> dict[str, Any]:
    modified = None
    with suppress(ValueError, OverflowError, OSError):
        modified = datetime.fromtimestamp(file.modified_ns // 10**9, UTC)
    return {
        "name": escape_name(file.name),
        "path": escape_name(join(folder, file.name)),
        "pathBase64": base64.b64encode(join(folder, file.name)).decode(),
        "type": file.kind,
        "mode": stat.filemode(file.mode),
        "uid": file.uid,
        "gid": file.gid,
        "sizeBytes": file.size_bytes,
        "modified": modified,
        "target": None if file.target is None else escape_name(file.target),
    }
