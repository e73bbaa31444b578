"""Reads the file systems of a backup and their files. Paths and names are bytes, as in Linux.

The guest hides some I/O errors: the kernel skips an unreadable directory block, and tar pads a file with zeros.
Therefore every operation during which the disk had an error counts as failed.
"""

import io
import logging
import os
import re
import stat
import tarfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from decimal import Decimal
from functools import partial
from pathlib import Path
from posixpath import basename, join
from typing import IO

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.data.reader import BackupReader
from cinderbank.errors import CinderbankError, SourceGone, Unsupported
from cinderbank.file_restore.archive import PIECE_BYTES, TarMember, decode_name, encode_name, escape_name, xattr_field
from cinderbank.file_restore.guestfish import (
    MAX_LINE_BYTES,
    CommandFailed,
    Guestfish,
    GuestfishError,
    quote_list,
    quote_word,
    require_guestfish,
)
from cinderbank.nbd.server import serve_backup
from cinderbank.system.process import private_folder

log = logging.getLogger(__name__)

MEMORY_MIB = 768
FILES_PER_BATCH = 1000
KVM_DEVICE = "/dev/kvm"
KVM_START_SECONDS = 60.0
"""Includes the time in which libguestfs builds its appliance, at the first start."""
EMULATED_START_SECONDS = 600.0
ENCRYPTED_TYPES = ("crypto_LUKS", "BitLocker")
UNMOUNTABLE_TYPES = ("", "swap", "LVM2_member", "linux_raid_member", "zfs_member", "ceph_bluestore", *ENCRYPTED_TYPES)
"""The types that blkid reports for devices that cannot be mounted."""
RESTORE_ADVICE = "Restore the volume, and open it in a server"
_XATTR_NAME = re.compile(rb"^\s*attrname: (user\..*|system\.posix_acl_access|security\.capability)$", re.MULTILINE)
_STAT_FIELD = re.compile(rb"^\s*st_(\w+): (-?\d+)$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class FileSystem:
    """A whole volume, a partition or a logical volume."""

    name: str
    """Such as sda2, or vg/root."""
    type: str
    """Empty if it is not known."""
    label: str
    size_bytes: int

    @property
    def has_files(self) -> bool:
        return self.type not in UNMOUNTABLE_TYPES

    @property
    def caveat(self) -> str:
        if self.type != "ntfs":
            return ""
        return (
            "The journal of NTFS is not replayed, so files that changed just before the snapshot may be old or missing."
            " For those, restore the volume."
        )

    def __str__(self) -> str:
        return f"{self.name} ({self.type or 'unknown'}, {self.size_bytes >> 20} MiB)"


@dataclass(frozen=True, slots=True)
class GuestFile:
    name: bytes
    mode: int
    size_bytes: int
    uid: int
    gid: int
    modified_ns: int
    target: bytes | None = None
    """The target of a symbolic link."""

    @property
    def kind(self) -> str:
        return {stat.S_IFREG: "file", stat.S_IFDIR: "folder", stat.S_IFLNK: "link"}.get(
            stat.S_IFMT(self.mode), "special"
        )


@contextmanager
def open_guest_volume(bank: StoredBank, reader: BackupReader) -> Iterator[GuestVolume]:
    """Open a backup in a libguestfs virtual machine, which starts in seconds with KVM and half a minute without. Raises
    InvalidSpec (GuestfishMissing), Unsupported (FileSystemEncrypted), GuestfishError, and as `serve_backup`."""
    backup = reader.manifest.description
    if backup.encryption is not None or backup.content_format == "luks":
        raise Unsupported(
            f"backup {backup.backup_id} is a LUKS container. {RESTORE_ADVICE}", reason="FileSystemEncrypted"
        )
    require_guestfish()
    with ExitStack() as stack:
        folder, errors = stack.enter_context(private_folder()), list[CinderbankError]()
        stack.enter_context(
            serve_backup(bank, reader, folder / "disk", lambda error: errors.append(error) if not errors else None)
        )
        try:
            fish = stack.enter_context(closing(_launch_with_fallback(folder, errors)))
        except GuestfishError as error:
            raise (
                errors[0]
                if errors
                else GuestfishError(
                    f"libguestfs cannot start: {error.message}. `libguestfs-test-tool` shows why (docs/files.md)",
                    reason="GuestfishFailed",
                )
            ) from None
        yield GuestVolume(fish, errors)


def _launch_with_fallback(folder: Path, errors: Sequence[CinderbankError]) -> Guestfish:
    """Launch with KVM, or else with emulation. On some hosts, mostly with nested virtualization, KVM can be opened but
    its guest hangs or crashes."""
    if os.access(KVM_DEVICE, os.R_OK | os.W_OK) and "force_tcg" not in os.environ.get(
        "LIBGUESTFS_BACKEND_SETTINGS", ""
    ):
        try:
            return _launch(folder, KVM_START_SECONDS, emulates=False)
        except GuestfishError as error:
            if errors:
                raise
            log.warning(
                "libguestfs did not start with KVM: %s. Trying again without KVM; set"
                " LIBGUESTFS_BACKEND_SETTINGS=force_tcg to skip the first attempt",
                error.message,
            )
    return _launch(folder, EMULATED_START_SECONDS, emulates=True)


def _launch(folder: Path, within_seconds: float, *, emulates: bool) -> Guestfish:
    """Start guestfish and its virtual machine on the NBD socket in `folder`. An error leaves no process behind."""
    with ExitStack() as stack:
        fish = stack.enter_context(closing(Guestfish(folder, emulates=emulates)))
        send = partial(fish.ask, silence_seconds=within_seconds)
        send("set-memsize", str(MEMORY_MIB))
        # readonly puts an overlay on the disk, into which the journal is replayed.
        server = b"server:" + quote_list([b"unix:" + bytes(folder / "disk")])
        send("add-drive", "", "format:raw", "protocol:nbd", server, "readonly:true")
        send("run")
        stack.pop_all()
        return fish


class GuestVolume:
    """A backup opened in libguestfs. Not thread-safe. Methods raise GuestfishError, or the cause of a disk error."""

    def __init__(self, fish: Guestfish, errors: list[CinderbankError]) -> None:
        self._fish, self._errors = fish, errors
        self.mounted: FileSystem | None = None
        self.file_systems = self._scan_file_systems()
        # The scan also reads the ends of devices, where lost data may not matter, so its error is not raised yet.
        self._scan_error = next(iter(errors), None)

    @property
    def is_usable(self) -> bool:
        """False once the virtual machine has exited, or a stream from `members` was not read to its end."""
        return self._fish.is_usable

    def _scan_file_systems(self) -> list[FileSystem]:
        partitions, found = self._output_lines("list-partitions"), []
        for path in (*(partitions or self._output_lines("list-devices")), *self._output_lines("lvs")):
            kind = label = b""
            with suppress(CommandFailed):
                kind = self._fish.ask("vfs-type", path).strip()
                label = self._fish.ask("vfs-label", path).removesuffix(b"\n")
            with suppress(CommandFailed):  # a logical volume with extents on another volume
                size_bytes = int(self._fish.ask("blockdev-getsize64", path))
                found.append(FileSystem(path.removeprefix("/dev/"), escape_name(kind), escape_name(label), size_bytes))
        return found

    def _output_lines(self, command: str) -> list[str]:
        return self._fish.ask(command).decode(errors="replace").splitlines()

    @contextmanager
    def _raise_disk_errors(self) -> Iterator[None]:
        """Raise the first error that the NBD disk has during the block, even if the guest has hidden it."""
        self._errors.clear()
        try:
            yield
        except GuestfishError, SourceGone:
            if not self._errors:
                raise
        if self._errors:
            raise self._errors[0]

    def mount(self, name: str | None = None) -> FileSystem:
        """Mount the file system with this name or label; by default the largest. Raises SourceGone (FileSystemNotFound),
        Unsupported (FileSystemUnknown, FileSystemEncrypted)."""
        chosen = self._choose_file_system(name)
        if chosen != self.mounted:
            self.mounted = None
            # Subvolume 5 is the top level of btrfs, which shows all subvolumes as directories.
            options = "ro,subvolid=5" if chosen.type == "btrfs" else "ro"
            try:
                with self._raise_disk_errors():
                    self._fish.ask("umount-all")
                    self._fish.ask("mount-options", options, f"/dev/{chosen.name}", "/")
            except CommandFailed as error:
                raise Unsupported(
                    f"{chosen} cannot be mounted: {error.message}. It is damaged, or newer than the kernel that libguestfs"
                    f" uses here. {RESTORE_ADVICE}",
                    reason="FileSystemUnknown",
                ) from None
            self.mounted = chosen
        return chosen

    def _choose_file_system(self, name: str | None) -> FileSystem:
        listed = ", ".join(map(str, self.file_systems))
        matches = [it for it in self.file_systems if name is None or name.removeprefix("/dev/") == it.name]
        matches = matches or [each for each in self.file_systems if each.label == name]
        if name is None and len(matches) > 1 and self._scan_error is not None:
            text = f"{self._scan_error.message}. So a file system may be missing among {listed}; choose one by its name"
            raise type(self._scan_error)(text, reason=self._scan_error.reason)
        if usable := [each for each in matches if each.has_files]:
            return max(usable, key=lambda each: each.size_bytes)
        if self._scan_error is not None:
            raise self._scan_error
        if name is not None and not matches:
            raise SourceGone(f"the volume has no file system {name!r}; it has {listed}", reason="FileSystemNotFound")
        if any(each.type in ENCRYPTED_TYPES for each in matches):
            raise Unsupported(f"the file system is encrypted: {listed}. {RESTORE_ADVICE}", reason="FileSystemEncrypted")
        raise Unsupported(
            f"no file system was recognized: {listed}. The volume is empty, is used raw, or is one of several in a RAID"
            " or volume group. `cinderbank bank serve` and `bank export` provide its raw data",
            reason="FileSystemUnknown",
        )

    def _realpath(self, path: bytes) -> bytes:
        """Resolve symbolic links within the mounted file system, as its server would. tar would follow them out."""
        try:
            return self._fish.ask("realpath", join(b"/", path)).removesuffix(b"\n")
        except CommandFailed as error:
            if is_absent(error):
                raise not_found_error(str(self.mounted), path) from None
            raise

    def find(self, path: bytes) -> tuple[bytes, GuestFile]:
        """Return the real path and the file. A link at the end is followed only if a slash comes after it. Raises
        SourceGone (FileNotFound)."""
        with self._raise_disk_errors():
            folder, _, name = path.rpartition(b"/")
            if name in (b"", b".", b".."):
                folder, _, name = self._realpath(path).rpartition(b"/")
            folder = self._realpath(folder)
            if not (found := list(self._stat_files(folder, [name or b"."]))):
                raise not_found_error(str(self.mounted), path)
            return join(folder, name), found[0]

    def names(self, path: bytes) -> tuple[bytes, list[bytes]]:
        """Return the real path of a directory, and the sorted names of its entries. Raises as `find`."""
        with self._raise_disk_errors():
            folder = self._realpath(path)
            return folder, sorted(set(self._fish.ask("ls0", folder, "-").split(b"\0")) - {b"", b".", b".."})

    def files(self, folder: bytes, names: Sequence[bytes]) -> list[GuestFile]:
        """Return the metadata of directory entries. `folder` and `names` come from the method `names`."""
        with self._raise_disk_errors():
            found = list(self._stat_files(folder, names))
            if len(found) != len(names):
                raise GuestfishError(f"{len(names) - len(found)} entries of {escape_name(folder)} cannot be read")
            return found

    def entries(self, path: bytes) -> Iterator[tuple[bytes, GuestFile]]:
        """Yield the real path of a directory with each of its entries, sorted by name. Raises as `find`."""
        folder, names = self.names(path)
        for first in range(0, len(names), FILES_PER_BATCH):
            for file in self.files(folder, names[first : first + FILES_PER_BATCH]):
                yield folder, file

    def _stat_files(self, folder: bytes, names: Sequence[bytes]) -> Iterator[GuestFile]:
        """Yield the metadata of the named entries of `folder`, skipping those that do not exist."""
        for batch in _batch_names(names, MAX_LINE_BYTES - len(quote_word(folder)) - 100):
            try:
                if len(batch) == 1:
                    records = [self._fish.ask("lstatns", join(folder, batch[0]))]
                else:
                    records = self._fish.ask("lstatnslist", folder, quote_list(batch)).split(b"}")
            except CommandFailed as error:
                if is_absent(error):
                    continue
                raise
            for name, record in zip(batch, records, strict=False):
                fields = {key.decode(): int(value) for key, value in _STAT_FIELD.findall(record)}
                if fields.get("ino", -1) == -1:
                    continue
                is_link = stat.S_ISLNK(fields["mode"])
                target = self._fish.ask("readlink", join(folder, name)).removesuffix(b"\n") if is_link else None
                modified_ns = fields["mtime_sec"] * 10**9 + fields["mtime_nsec"]
                yield GuestFile(name, fields["mode"], fields["size"], fields["uid"], fields["gid"], modified_ns, target)

    def used_bytes(self, path: bytes, file: GuestFile) -> int:
        """Estimate how many bytes of content `members` yields for this path."""
        with self._raise_disk_errors():
            return 1024 * int(self._fish.ask("du", path)) if file.kind == "folder" else file.size_bytes

    def members(self, path: bytes, file: GuestFile, top: bytes) -> Iterator[TarMember]:
        """Yield a result of `find` and everything below it as tar members, under the name `top`. Read each member's
        content before the next member, and trust nothing until the end, because an error may be raised only then.
        Raises Unsupported (FileNotRegular) for a device, FIFO or socket."""
        with self._raise_disk_errors():
            if file.kind == "folder":
                yield from self._stream_tree(path, top)
                return
            if file.kind == "special":
                raise not_regular_error(path)
            info = tarfile.TarInfo(decode_name(top))
            info.mode, info.uid, info.gid = stat.S_IMODE(file.mode), file.uid, file.gid
            info.mtime, info.pax_headers = (
                file.modified_ns // 10**9,
                {"mtime": f"{Decimal(file.modified_ns).scaleb(-9):f}"},
            )
            if file.target is not None:
                info.type, info.linkname = tarfile.SYMTYPE, decode_name(file.target)
                yield TarMember(info, iter(()))
                return
            info.size, info.pax_headers = file.size_bytes, {**info.pax_headers, **self._read_xattrs(path)}
            yield TarMember(info, self._stream_file(path, file.size_bytes))

    def _read_xattrs(self, path: bytes) -> dict[str, str]:
        """Return a file's `user.` attributes, ACL and capabilities as pax headers. Values are read singly, as
        `lgetxattrs` escapes them."""
        found = {}
        with suppress(CommandFailed):  # FAT has none
            for name in _XATTR_NAME.findall(self._fish.ask("lgetxattrs", path)):
                found[xattr_field(name)] = decode_name(self._fish.ask("lgetxattr", path, name))
        return found

    def _stream_file(self, path: bytes, size_bytes: int) -> Iterator[bytes]:
        """Yield a file's content. The last byte waits for all checks, so that any error shows as a short file."""
        count, last = 0, b""
        with self._raise_disk_errors():
            # Without the dot a path below /dev/ would mean a device of the virtual machine.
            for piece in self._fish.stream("download", b"/." + path, "-"):
                if (count := count + len(piece)) > size_bytes:
                    break
                yield last + piece[:-1]
                last = piece[-1:]
            if count != size_bytes:
                raise GuestfishError(
                    f"{escape_name(path)} does not have the {size_bytes} bytes that its file system reports"
                )
        yield last

    def _stream_tree(self, path: bytes, top: bytes) -> Iterator[TarMember]:
        """Yield the directory `path` and everything below it as tar members, under the name `top`."""
        if b"\n" in path:  # libguestfs passes it through a shell, which drops that byte and finds another folder
            raise GuestfishError(
                f"{escape_name(path)} has a line feed; fetch a parent directory, or its files one by one"
            )
        options = (f"{each}:true" for each in ("numericowner", "xattrs", "acls", "selinux"))
        stream = self._fish.stream("tar-out", path, "-", *options)

        def rebase(name: str) -> str:
            return decode_name(join(top, encode_name(name).removeprefix(b".").removeprefix(b"/")).rstrip(b"/"))

        def read_content(file: IO[bytes]) -> Iterator[bytes]:
            with self._translate_tar_errors(stream):
                for piece in iter(partial(file.read, PIECE_BYTES), b""):
                    if self._errors:  # fail before yielding the zeros that tar substitutes
                        raise self._errors[0]
                    yield piece

        with (
            self._translate_tar_errors(stream),
            tarfile.open(fileobj=_StreamFile(stream), mode="r|", encoding="utf-8", bufsize=1 << 16) as tar,
        ):
            while (info := tar.next()) is not None:
                vars(tar)["members"].clear()  # tarfile would keep every member in memory
                file = tar.extractfile(info) if info.isreg() else None
                info.name, info.linkname = rebase(info.name), rebase(info.linkname) if info.islnk() else info.linkname
                yield TarMember(info, iter(()) if file is None else read_content(file))
        for _ in stream:  # tar reports errors only at the end of the stream
            pass

    @contextmanager
    def _translate_tar_errors(self, stream: Iterator[bytes]) -> Iterator[None]:
        try:
            yield
        except (tarfile.TarError, GuestfishError) as error:
            for _ in stream:  # raises the error of guestfish, which is more specific
                pass
            tar_error = error if isinstance(error, GuestfishError) else GuestfishError(str(error))
            raise self._errors[0] if self._errors else tar_error from None


def top_name(path: bytes, otherwise: str) -> bytes:
    """Return the name under which a path from `find` is saved: its last component, or `otherwise` for the root."""
    return basename(path) or otherwise.encode()


def not_found_error(where: str, path: bytes) -> SourceGone:
    return SourceGone(
        f"{where} has no {escape_name(path)}. Paths begin at the root of the file system, not where it was mounted;"
        " `cinderbank files list` lists a directory",
        reason="FileNotFound",
    )


def not_regular_error(path: bytes) -> Unsupported:
    return Unsupported(f"{escape_name(path)} is a device, FIFO or socket, without content", reason="FileNotRegular")


def is_absent(error: CinderbankError) -> bool:
    # The cause is at the end, after the path.
    return error.message.endswith(("No such file or directory", "Not a directory", "symbolic links", "name too long"))


def _batch_names(names: Sequence[bytes], max_bytes: int) -> Iterator[list[bytes]]:
    """Yield the names in order, in batches that fit a guestfish command. A name that fits no list comes alone."""
    batch, length = list[bytes](), 0
    for name in names:
        name_bytes = max_bytes + 1 if name.endswith(b"\\") else len(quote_word(quote_list([name])))
        if batch and length + name_bytes > max_bytes:
            yield batch
            batch, length = [], 0
        batch.append(name)
        length += name_bytes
    if batch:
        yield batch


class _StreamFile(io.RawIOBase):
    def __init__(self, pieces: Iterator[bytes]) -> None:
        self._pieces = filter(None, pieces)

    def read(self, size: int = -1) -> bytes:
        """Return the next piece. It may be longer than `size`, which the stream mode of `tarfile` allows."""
        return next(self._pieces, b"")
