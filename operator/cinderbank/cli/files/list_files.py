"""The command `cinderbank files list`."""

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
from cinderbank.cli.files.opening import open_files, open_volume
from cinderbank.cli.files.options import SOURCE, SourceOptions, source_and_paths
from cinderbank.cli.output import formats
from cinderbank.errors import SourceGone
from cinderbank.file_restore.archive import escape_name
from cinderbank.file_restore.filesystems import GuestFile
from cinderbank.file_restore.tree import FileTree


@dataclass(frozen=True, kw_only=True)
class FilesListOptions(SourceOptions):
    file_systems: bool

    @property
    def direct_flags(self) -> dict[str, object]:
        return super().direct_flags | {"--file-systems": self.file_systems}


@options(
    FilesListOptions,
    *SOURCE,
    Option("--file-systems", action="store_true", help="list the file systems instead"),
    OUTPUT,
)
def list_files(arguments: FilesListOptions) -> int:
    """List directories in a backup.

    With guestfish and the credentials of the bank, the command reads directly from
    the bank. Otherwise it restores the backup of a PVC into a temporary PVC, and
    reads that through a Pod, which needs only the role edit in the namespace.

    Unprintable bytes in names are shown as `\\xNN`. To pass such a name in a shell,
    write it like `$'caf\\xe9'`.

    Examples:
      cinderbank files list db /etc
      cinderbank files list --pvc data-db-0 --as-of "yesterday 18:00"
    """
    source, paths = source_and_paths(arguments)
    if arguments.file_systems:
        _list_file_systems(source, arguments)
        return OK
    with open_files(source, arguments) as (tree, backup_id, file_system):
        rows = (row for path in paths or [b"/"] for row in _list_rows(tree, path))
        if arguments.output == "json":
            formats.print_json({"backupID": backup_id, "fileSystem": file_system, "files": list(rows)})
        else:
            formats.print_table(f"mode uid gid sizeBytes modified {'path' if len(paths) > 1 else 'name'} target", rows)
    return OK


def _list_file_systems(source: str, arguments: FilesListOptions) -> None:
    with open_volume(source, arguments) as (volume, backup_id):
        systems = [
            {"name": each.name, "type": each.type, "label": each.label, "sizeBytes": each.size_bytes}
            for each in volume.file_systems
        ]
    document = {"backupID": backup_id, "fileSystems": systems}
    formats.print_result(arguments.output, document, "name type label sizeBytes", systems)


def _list_rows(volume: FileTree, path: bytes) -> Iterator[dict[str, Any]]:
    real, file = volume.find(path)
    is_folder = file.kind == "folder"
    if file.kind == "link":
        with suppress(SourceGone):
            is_folder = volume.find(real + b"/")[1].kind == "folder"
    if not is_folder:
        yield _file_row(dirname(real), file)
        return
    for folder, each in volume.entries(real):
        yield _file_row(folder, each)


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
