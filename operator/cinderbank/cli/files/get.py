"""The command `cinderbank files get`."""

import os
import sys
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from posixpath import basename, dirname, join

from cinderbank.cli.command import OUTPUT, Option, options
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.files.opening import open_files
from cinderbank.cli.files.options import SOURCE, SourceOptions, source_and_paths
from cinderbank.cli.output import formats
from cinderbank.cli.output.destination import Destination, is_stdout
from cinderbank.errors import InvalidSpec, format_count
from cinderbank.file_restore.archive import TarMember, encode_name, escape_name, stream_tar
from cinderbank.file_restore.extract import (
    dropped_permissions,
    is_setgid_directory,
    require_unused_path,
    target_exists_error,
    write_tree,
)
from cinderbank.file_restore.filesystems import top_name
from cinderbank.text.size_format import format_binary_size

MAX_REPORTED_OMISSIONS = 20


@dataclass(frozen=True, kw_only=True)
class FilesGetOptions(SourceOptions):
    to: str
    tar: str | None
    allow_incomplete: bool


@options(
    FilesGetOptions,
    *SOURCE,
    [
        Option(
            "--to",
            default=".",
            metavar="DIRECTORY",
            help="target directory, or - to print one file to stdout (default: the current directory)",
        ),
        Option(
            "--tar", metavar="FILE", help="write one tar archive instead, which keeps owners and ACLs; use - for stdout"
        ),
    ],
    Option(
        "--allow-incomplete",
        action="store_true",
        help="accept that --to leaves out devices, FIFOs, ACLs and setuid bits, instead of exiting with 1",
    ),
    OUTPUT,
)
def get(arguments: FilesGetOptions) -> int:
    """Download files and directories from a backup.

    With guestfish and the credentials of the bank, the command reads directly from
    the bank. Otherwise it restores the backup of a PVC into a temporary PVC, and
    reads that through a Pod, which needs only the role edit in the namespace.

    Each PATH is saved under its own name once it is complete, and / is saved under
    the backup ID. Existing files are never overwritten. A symbolic link is saved as
    a link. Add a trailing slash to download the directory that it points to.

    Examples:
      cinderbank files get db /etc/postgresql --as-of "2 days ago"
      cinderbank files get --pvc uploads /2026/report.pdf --to /tmp/found
      cinderbank files get web / --tar - | zstd > web.tar.zst
    """
    source, paths = source_and_paths(arguments)
    destination = _check_target(arguments, paths)
    is_piped = is_stdout(arguments.tar or arguments.to)
    omissions = _Omissions()
    with open_files(source, arguments) as (volume, backup_id, _), formats.ProgressBar() as bar:
        found = [(path, file, top_name(path, backup_id)) for path, file in map(volume.find, paths)]
        if duplicates := [name for name, count in Counter(top for *_, top in found).items() if count > 1]:
            raise InvalidSpec(f"two paths end in {escape_name(duplicates[0])}; fetch them into different places")
        tally = _Tally(bar, sum(volume.used_bytes(path, file) for path, file, _ in found) if sys.stderr.isatty() else 0)
        streams = (tally.count_members(volume.members(*it)) for it in found)
        if destination and arguments.tar:
            destination.write(stream_tar(chain.from_iterable(streams)))
            saved = [Path(arguments.tar)]
        elif destination:
            if (kind := found[0][1].kind) != "file":
                raise InvalidSpec(f"--to - is for one file, and {escape_name(found[0][0])} is a {kind}; use --tar -")
            destination.write(piece for member in next(streams) for piece in member.content)
            saved = []
        else:
            saved = [Path(arguments.to, os.fsdecode(top)) for *_, top in found]
            for it in saved:
                require_unused_path(it)
            Path(arguments.to).mkdir(parents=True, exist_ok=True)
            for target, members in zip(saved, streams, strict=True):
                write_tree(target, omissions.note_permissions(members), omissions.note_skipped)
    for path, file, _ in found:
        if file.target is not None:
            hint = f"for its content, fetch {escape_name(join(dirname(path), file.target))}"
            print(f"{escape_name(path)} is a symbolic link, and was saved as a link; {hint}", file=sys.stderr)
    omissions.report()
    names, out = ([] if is_piped else [escape_name(bytes(it)) for it in saved], sys.stderr if is_piped else sys.stdout)
    if arguments.output == "json":
        counts = {
            "files": tally.files,
            "sizeBytes": tally.size_bytes,
            "leftOut": omissions.skipped,
            "permissionsLeftOut": omissions.without_permissions,
        }
        print(formats.json_text({"backupID": backup_id, "written": names, **counts}), file=out)
    else:
        note = f", {omissions.skipped} skipped" if omissions.skipped else ""
        print(f"{', '.join(names) or 'stdout'}: {tally}{note}", file=out)
    if omissions.count and not arguments.allow_incomplete:
        formats.say(
            "Everything else is saved. --tar keeps what was left out, and --allow-incomplete accepts the result."
        )
        return FAILED
    return OK


def _check_target(arguments: FilesGetOptions, paths: list[bytes]) -> Destination | None:
    """Check the target before the backup is opened. Return None for an extraction into a directory."""
    if not paths:
        raise InvalidSpec(
            "name the files or directories to fetch, such as /etc/fstab; `cinderbank files list` lists them"
        )
    if arguments.tar is not None:
        try:
            return Destination(arguments.tar, if_exists=target_exists_error(Path(arguments.tar)))
        except OSError as error:
            raise InvalidSpec(f"--tar {arguments.tar}: {error.strerror}") from error
    if is_stdout(arguments.to):
        if len(paths) > 1:
            raise InvalidSpec("--to - is for one file; use --tar - for several")
        return Destination(arguments.to, if_exists=None, is_text=True)
    if os.path.lexists(arguments.to) and not os.path.isdir(arguments.to):
        raise InvalidSpec(f"--to {arguments.to} is not a directory; each file keeps its own name")
    for name in set(map(basename, paths)) - {b"", b".", b".."}:
        require_unused_path(Path(arguments.to, os.fsdecode(name)))
    return None


class _Omissions:
    """What an extraction into a directory leaves out."""

    def __init__(self) -> None:
        self.skipped = 0
        self.without_permissions = 0
        self._setgid_directories = 0
        self._lines: list[str] = []

    @property
    def count(self) -> int:
        """Setgid directories do not count: fsGroup sets that bit on every directory of a volume, and sets it again
        when a Pod mounts the volume. It gives nobody access to a saved file."""
        return self.skipped + self.without_permissions

    def note_skipped(self, name: bytes) -> None:
        self.skipped += 1
        self._note("Skipped, because it is a device or FIFO", name)

    def note_permissions(self, members: Iterable[TarMember]) -> Iterator[TarMember]:
        for member in members:
            if is_setgid_directory(member.info):
                self._setgid_directories += 1
            if dropped := dropped_permissions(member.info):
                self.without_permissions += 1
                self._note(f"Saved without its {' and '.join(dropped)}", encode_name(member.info.name))
            yield member

    def _note(self, what: str, name: bytes) -> None:
        if len(self._lines) < MAX_REPORTED_OMISSIONS:
            self._lines.append(f"{what}: {escape_name(name)}")

    def report(self) -> None:
        for line in self._lines:
            print(line, file=sys.stderr)
        if self.count > len(self._lines):
            print(f"and {self.count - len(self._lines)} more", file=sys.stderr)
        if count := self._setgid_directories:
            noun = "directory" if count == 1 else "directories"
            print(f"The setgid bit of {count} {noun} was left out; --tar keeps it.", file=sys.stderr)


class _Tally:
    def __init__(self, bar: formats.ProgressBar, expected_bytes: int) -> None:
        self._bar, self._expected_bytes = bar, expected_bytes
        self.files = self.size_bytes = 0

    def __str__(self) -> str:
        return f"{format_count(self.files, 'file')}, {format_binary_size(self.size_bytes)}"

    def count_members(self, members: Iterable[TarMember]) -> Iterator[TarMember]:
        for info, content in members:
            if not info.isdir():
                self.files += 1
            yield TarMember(info, map(self._count_bytes, content))

    def _count_bytes(self, piece: bytes) -> bytes:
        self.size_bytes += len(piece)
        # Holes are not in the estimate.
        self._bar.tell(min(99.0, 100 * self.size_bytes / max(1, self._expected_bytes)), str(self))
        return piece
