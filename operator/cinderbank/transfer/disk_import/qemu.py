"""Reads the disk in a container image through qemu's tools, without a temporary copy.

`qemu-img check` finds a damaged image, `qemu-img map` lists the ranges that have data, and `qemu-nbd` serves them. They
get the open file and an explicit driver, so they neither parse a user's file name nor probe a format.
"""

import fcntl
import json
import os
import re
import shutil
import socket
import struct
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from tempfile import TemporaryDirectory, TemporaryFile
from typing import IO

from cinderbank.errors import DataCorrupt, InvalidSpec
from cinderbank.transfer.disk_import.truncation import is_truncated

_DRIVERS: dict[str, dict[str, str | None]] = {
    "qcow2": {"driver": "qcow2", "backing": None},
    "vmdk": {"driver": "vmdk", "backing": None},
    "vhdx": {"driver": "vhdx"},
    # The size that the CHS geometry gives may be smaller than the real size.
    "vhd": {"driver": "vpc", "force_size_calc": "current_size"},
    "vdi": {"driver": "vdi"},
}
_CHECK_PASSED = (0, 3, 63)
"""Exit codes of `qemu-img check`: no fault, only leaked clusters, the format has no check."""
_TRUNCATED = "it has data beyond the end of the file, so it is truncated"

# The part of the NBD protocol that a client needs to read with simple replies.
_GREETING = struct.Struct(">16sH")
_CHOOSE_EXPORT = struct.pack(">I8sII", 0b11, b"IHAVEOPT", 1, 0)
"""The flags FIXED_NEWSTYLE and NO_ZEROES, then the option EXPORT_NAME with an empty name."""
_EXPORT = struct.Struct(">QH")
_REQUEST, _REQUEST_MAGIC = struct.Struct(">IHHQQI"), 0x25609513
_REPLY, _REPLY_MAGIC = struct.Struct(">IIQ"), 0x67446698


class QemuDisk:
    """The disk in an image. Not thread-safe. Its methods raise DataCorrupt (ImageUnreadable) with qemu's message."""

    def __init__(self, stack: ExitStack, name: str, descriptor: int, disk_format: str, *, is_device: bool) -> None:
        self._stack, self._name, self._format = stack, name, disk_format
        self._file_bytes = os.lseek(descriptor, 0, os.SEEK_END)
        self._descriptor = fcntl.fcntl(descriptor, fcntl.F_DUPFD_CLOEXEC, 4)  # 3 is for the socket of qemu-nbd
        stack.callback(os.close, self._descriptor)
        protocol = "host_device" if is_device else "file"
        file = {"driver": protocol, "filename": f"/proc/self/fd/{self._descriptor}"}
        # --image-opts cannot express null, and qemu warns about an empty `backing`.
        self._image = "json:" + json.dumps({**_DRIVERS[disk_format], "file": file})
        self._stderr = stack.enter_context(TemporaryFile())  # noqa: SIM115
        if self._start_tool(["qemu-img", "check", "-q"]).wait() not in _CHECK_PASSED:
            raise self._image_error("qemu-img check has failed")
        if is_truncated(disk_format, lambda offset, length: os.pread(descriptor, length, offset), self._file_bytes):
            raise self._image_error(_TRUNCATED)
        self._socket = self._start_nbd_server()
        self._receive(_GREETING.size)
        self._send(_CHOOSE_EXPORT)
        self.size_bytes: int = _EXPORT.unpack(self._receive(_EXPORT.size))[0]

    def _start_tool(
        self, command: Sequence[str], stdin: int = subprocess.DEVNULL, stdout: int = subprocess.DEVNULL
    ) -> subprocess.Popen[bytes]:
        # In a session of its own, so that Ctrl-C is not mistaken for a fault of the image.
        child = subprocess.Popen(
            [*command, self._image],
            stdin=stdin,
            stdout=stdout,
            stderr=self._stderr,
            pass_fds=[self._descriptor],
            start_new_session=True,
        )
        self._stack.enter_context(child)
        self._stack.callback(child.kill)
        return child

    def _start_nbd_server(self) -> socket.socket:
        """Start qemu-nbd and return a connection to it. The socket is connected and unlinked first, so that nobody else
        can read the disk, and qemu-nbd exits with this process, even after kill -9."""
        client = self._stack.enter_context(socket.socket(socket.AF_UNIX))
        with socket.socket(socket.AF_UNIX) as listener:
            with TemporaryDirectory(prefix="cinderbank-") as folder, _short_path(folder) as path:
                listener.bind(f"{path}/nbd")
                listener.listen()
                client.connect(f"{path}/nbd")
            activation = 'export LISTEN_FDS=1 LISTEN_PID=$$; exec "$@" 3<&0 </dev/null'
            self._start_tool(["/bin/sh", "-c", activation, "sh", "qemu-nbd", "--read-only"], stdin=listener.fileno())
        return client

    def data_ranges(self) -> Iterator[tuple[int, int]]:
        """Yield start and end of each range that is not known to be zeros, in order."""
        child, end = self._start_tool(["qemu-img", "map", "--output=json"], stdout=subprocess.PIPE), 0
        assert child.stdout is not None
        for entry in _parse_map(child.stdout):
            if entry["start"] != end:
                break
            end += entry["length"]
            if entry["zero"]:
                continue
            # qemu would return zeros for what lies beyond the end of the file.
            if "offset" in entry and entry["offset"] + entry["length"] > self._file_bytes:
                raise self._image_error(_TRUNCATED)
            yield entry["start"], end
        if end != self.size_bytes:
            raise self._image_error(f"qemu-img map has ended at byte {end} of {self.size_bytes}")
        child.communicate()

    def read(self, offset: int, length: int) -> bytes:
        self._send(_REQUEST.pack(_REQUEST_MAGIC, 0, 0, offset, offset, length))
        if _REPLY.unpack(self._receive(_REPLY.size)) != (_REPLY_MAGIC, 0, offset):
            raise self._image_error(f"qemu-nbd cannot read {length} bytes at byte {offset} of the disk")
        return self._receive(length)

    def _send(self, data: bytes) -> None:
        try:
            self._socket.sendall(data)
        except OSError as error:
            raise self._image_error("qemu-nbd has ended") from error

    def _receive(self, length: int) -> bytes:
        data = b""
        try:
            while len(data) < length and (more := self._socket.recv(length - len(data), socket.MSG_WAITALL)):
                data += more
        except OSError as error:
            raise self._image_error("qemu-nbd has ended") from error
        if len(data) < length:
            raise self._image_error("qemu-nbd has ended")
        return data

    def _image_error(self, problem: str) -> DataCorrupt:
        stderr = os.pread(self._stderr.fileno(), 1000, 0).decode(errors="replace")
        stderr = stderr.replace(self._image, self._name).replace(f"/proc/self/fd/{self._descriptor}", self._name)
        return DataCorrupt(
            f"{self._name} cannot be read as a {self._format} image: {'; '.join([problem, *stderr.splitlines()[:2]])}."
            " Stop the virtual machine that uses it, copy it again, or repair it with `qemu-img check -r all`",
            reason="ImageUnreadable",
        )


def _parse_map(lines: IO[bytes]) -> Iterator[dict[str, int]]:
    """Parse the JSON of `qemu-img map` line by line, because a large disk has millions of entries."""
    for line in lines:
        yield from map(json.loads, re.findall(rb"\{[^{}]*\}", line))


@contextmanager
def _short_path(folder: str) -> Iterator[str]:
    """Yield a short alias of `folder`, because a socket path has at most 107 bytes and TMPDIR may be longer."""
    descriptor = os.open(folder, os.O_PATH)
    try:
        yield f"/proc/self/fd/{descriptor}"
    finally:
        os.close(descriptor)


@contextmanager
def open_container(name: str, descriptor: int, disk_format: str, *, is_device: bool) -> Iterator[QemuDisk]:
    """Open an image that has passed `image_formats.require_self_contained`. No child process is left after the block.
    Raises InvalidSpec (QemuMissing), DataCorrupt (ImageUnreadable)."""
    if missing := [each for each in ("qemu-img", "qemu-nbd") if not shutil.which(each)]:
        raise InvalidSpec(
            f"--format {disk_format} needs {' and '.join(missing)} in PATH. Install the package qemu-utils (Debian, Ubuntu)"
            " or qemu-img (Fedora, RHEL), or convert the image to raw on another machine",
            reason="QemuMissing",
        )
    with ExitStack() as stack:
        yield QemuDisk(stack, name, descriptor, disk_format, is_device=is_device)
