"""Reads a file system that a container has mounted, with its `realpath`, GNU `find` and GNU `tar`.

Their output is untrusted: it comes from an image and a volume that others may have written.
"""

import re
import stat
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cached_property
from posixpath import basename, dirname, join

from cinderbank.errors import CinderbankError, DataCorrupt, Forbidden, ResourceFailed, SourceGone
from cinderbank.file_restore.archive import TarMember, escape_name
from cinderbank.file_restore.filesystems import GuestFile, is_absent, not_found_error, not_regular_error
from cinderbank.file_restore.guestfish import MAX_OUTPUT_BYTES
from cinderbank.file_restore.tar_input import read_tree

TOOLS_CHECK = "realpath --version && find --version && tar --version | grep GNU"
"""A shell command that fails in an image without the programs."""
_UNREADABLE_REASON = "FilesUnreadable"
_LOST_AND_FOUND = b"/lost+found"
_FORMAT = rb"%y %m %s %U %G %T@ %p\0%l\0"
_RECORD = re.compile(
    rb"(?P<type>\w) (?P<mode>[0-7]{1,4}) (?P<size>\d{1,20}) (?P<uid>\d{1,10}) (?P<gid>\d{1,10})"
    rb" (?P<seconds>-?\d{1,20})\.(?P<ns>\d{9})\d* (?P<path>[^\0]+)\0(?P<target>[^\0]*)\0"
)
_FILE_TYPES = {
    b"f": stat.S_IFREG,
    b"d": stat.S_IFDIR,
    b"l": stat.S_IFLNK,
    b"b": stat.S_IFBLK,
    b"c": stat.S_IFCHR,
    b"p": stat.S_IFIFO,
    b"s": stat.S_IFSOCK,
}
_IS_UNREADABLE = b"( -type f ! -readable -o -type d ( ! -readable -o ! -executable ) )".split()
_IS_CLOSED = (b"!", b"-executable")
_TAR = b"tar --create --file=- --format=pax --numeric-owner --xattrs --acls --no-unquote".split()


@dataclass(frozen=True)
class MountedFiles:
    """Implements `FileTree`. A file that the container's user cannot read raises Forbidden (FileNotReadable)."""

    run: Callable[[Sequence[bytes]], Iterator[bytes]]
    """Yields the output of a command. Raises ResourceFailed with its error output unless it exits with 0."""
    mount_path: bytes
    user: str
    """Whom the commands run as, for messages."""
    note: Callable[[str], None]

    def find(self, path: bytes) -> tuple[bytes, GuestFile]:
        folder, _, name = path.rpartition(b"/")
        is_followed = name in (b"", b".", b"..")
        real = self._realpath(path) if is_followed else join(self._realpath(folder), name)
        with self._naming_closed_folder(dirname(real), *_IS_CLOSED):
            return real, self._stat(real)

    def entries(self, path: bytes) -> Iterator[tuple[bytes, GuestFile]]:
        folder = self._realpath(path)
        with self._naming_closed_folder(folder, *_IS_UNREADABLE):
            found = self._search(folder, b"-mindepth", b"1", b"-maxdepth", b"1", b"-printf", _FORMAT)
        for _, file in sorted(found, key=lambda each: each[0]):
            yield folder, file

    def used_bytes(self, path: bytes, file: GuestFile) -> int:
        sizes = self._output(path, b"find", self._absolute(path), *_IS_UNREADABLE, b"-prune", b"-o", b"-printf", b"%s ")
        return sum(int(each[0]) for each in re.finditer(rb"\d{1,20}", sizes))

    def members(self, path: bytes, file: GuestFile, top: bytes) -> Iterator[TarMember]:
        if file.kind == "special":
            raise not_regular_error(path)
        skips_lost_and_found = path == b"/" and self._is_lost_and_found_closed
        # tar would also fail, but only after all other files, and without naming the owner.
        self._require_readable(path, skips_lost_and_found=skips_lost_and_found)
        options = []
        if skips_lost_and_found:
            self.note(
                f"Skipped {escape_name(_LOST_AND_FOUND)}, which belongs to the file system and only root can read."
            )
            options = [b"--anchored", b"--exclude=." + _LOST_AND_FOUND]
        root = b"." + path.rstrip(b"/")
        archive = self._stream(path, [*_TAR, *options, b"--directory", self.mount_path, root])
        for number, member in enumerate(read_tree(archive, root, top)):
            if number == 0 and not _is_same_kind(member, file):
                raise _invalid_output("tar", path)
            yield member

    @cached_property
    def _is_lost_and_found_closed(self) -> bool:
        """True if the directory that mkfs creates cannot be read. No application of this user has files in it."""
        tests = b"-maxdepth 1 -name lost+found -type d -uid 0 ! -readable".split()
        with self._naming_closed_folder(b"/", *_IS_UNREADABLE):
            return bool(self._search(b"/", *tests, b"-printf", _FORMAT))

    def _require_readable(self, path: bytes, *, skips_lost_and_found: bool) -> None:
        skipped = [b"-path", self._absolute(_LOST_AND_FOUND), b"-prune", b"-o"] if skips_lost_and_found else []
        self._refuse_first(path, *skipped, *_IS_UNREADABLE)

    def _refuse_first(self, path: bytes, *expression: bytes) -> None:
        """Raise Forbidden for the first file that matches."""
        for where, file in self._search(path, *expression, b"-printf", _FORMAT, b"-quit"):
            raise self._not_readable_error(where, file)

    def _not_readable_error(self, path: bytes, file: GuestFile) -> Forbidden:
        return Forbidden(
            f"user {self.user} cannot read {escape_name(path)[:300]}, which belongs to {file.uid}:{file.gid} and has the"
            f" mode {stat.filemode(file.mode)}. Add --user {file.uid}:{file.gid} if the namespace allows that user,"
            " name other paths, or ask an administrator",
            reason="FileNotReadable",
        )

    def _absolute(self, path: bytes) -> bytes:
        return self.mount_path + join(b"/", path).rstrip(b"/")

    def _relative(self, absolute: bytes) -> bytes | None:
        """Return the path from the root of the file system, or None if it is outside."""
        if absolute != self.mount_path and not absolute.startswith(self.mount_path + b"/"):
            return None
        return absolute.removeprefix(self.mount_path) or b"/"

    def _realpath(self, path: bytes) -> bytes:
        if not path.strip(b"/"):
            return b"/"
        output = self._output(path, b"realpath", b"--canonicalize-missing", b"--zero", self._absolute(path))
        real = self._relative(output.removesuffix(b"\0"))
        if real is None:
            # The container resolves an absolute link in its image, whose files are not those of the backup.
            raise SourceGone(
                f"{escape_name(path)} leads out of the volume through a symbolic link or `..`. Name its target, from the"
                " root of the file system; `cinderbank files list` shows the targets of links",
                reason="FileNotFound",
            )
        return real

    def _stat(self, path: bytes) -> GuestFile:
        found = self._search(path, b"-maxdepth", b"0", b"-printf", _FORMAT)
        if [where for where, _ in found] != [path]:
            raise _invalid_output("find", path)
        return found[0][1]

    def _search(self, path: bytes, *expression: bytes) -> list[tuple[bytes, GuestFile]]:
        """Return the path and the metadata of each file that the expression prints in `_FORMAT`."""
        output = self._output(path, b"find", self._absolute(path), *expression)
        found = []
        offset = 0
        while offset < len(output):
            record = _RECORD.match(output, offset)
            where = self._relative(record["path"]) if record else None
            if record is None or where is None or record["type"] not in _FILE_TYPES:
                raise _invalid_output("find", path)
            found.append((where, _parse_file(basename(where), record)))
            offset = record.end()
        return found

    def _output(self, path: bytes, *command: bytes) -> bytes:
        output = bytearray()
        for piece in self._stream(path, command):
            output += piece
            if len(output) > MAX_OUTPUT_BYTES:
                raise ResourceFailed(f"{escape_name(path)} has too many files to list", reason=_UNREADABLE_REASON)
        return bytes(output)

    def _stream(self, path: bytes, command: Sequence[bytes]) -> Iterator[bytes]:
        try:
            yield from self.run(command)
        except ResourceFailed as error:
            raise self._explain(path, error) from None

    def _explain(self, path: bytes, error: ResourceFailed) -> CinderbankError:
        if is_absent(error):
            return not_found_error("the backup", path)
        return ResourceFailed(f"{escape_name(path)} cannot be read: {error.message[:500]}", reason=_UNREADABLE_REASON)

    @contextmanager
    def _naming_closed_folder(self, folder: bytes, *closed_if: bytes) -> Iterator[None]:
        """Replace "Permission denied" by an error that names the first directory up to `folder` that is in the way."""
        try:
            yield
        except ResourceFailed as error:
            if not error.message.endswith("Permission denied"):
                raise
            parts = folder.rstrip(b"/").split(b"/")
            for count in range(1, len(parts) + 1):
                tests = closed_if if count == len(parts) else _IS_CLOSED
                self._refuse_first(b"/".join(parts[:count]), b"-maxdepth", b"0", *tests)
            raise


def _parse_file(name: bytes, record: re.Match[bytes]) -> GuestFile:
    return GuestFile(
        name=name,
        mode=_FILE_TYPES[record["type"]] | int(record["mode"], 8),
        size_bytes=int(record["size"]),
        uid=int(record["uid"]),
        gid=int(record["gid"]),
        modified_ns=int(record["seconds"]) * 10**9 + int(record["ns"]),
        target=record["target"] if record["type"] == b"l" else None,
    )


def _is_same_kind(member: TarMember, file: GuestFile) -> bool:
    info = member.info
    if file.kind == "file":
        return info.isreg() and info.size == file.size_bytes
    return info.isdir() if file.kind == "folder" else info.issym()


def _invalid_output(program: str, path: bytes) -> DataCorrupt:
    return DataCorrupt(f"the output of {program} does not fit {escape_name(path)}", reason=_UNREADABLE_REASON)
