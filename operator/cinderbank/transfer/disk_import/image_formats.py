"""Recognizes container formats by their signatures, and refuses images that depend on other files.

A signature never selects a format: a guest can write any header into its raw disk. It only makes the user say what the
input is. The headers are checked here, before qemu sees them, because qemu would open the files that they name.
"""

import re
from collections.abc import Callable, Sequence
from typing import NamedTuple
from uuid import UUID

from cinderbank.errors import InvalidSpec
from cinderbank.transfer.disk_import.descriptions import description_kind

RAW = "raw"
HEAD_BYTES = 64 << 10
"""All signatures are within this many bytes of the start, except that of a fixed VHD."""
VHD_FOOTER_BYTES = 512

ReadAt = Callable[[int, int], bytes]
"""Returns bytes of the file, given offset and length; fewer at its end."""

_CONTAINERS = {
    "qcow2": rb"QFI\xfb",
    "vmdk": rb'KDMV|COWD|\xbe\xba\xfe\xca\0\0\0\0|(?i:\s*# Disk DescriptorFile|[^\0]{0,4096}?createType\s*=\s*")',
    "vhdx": rb"vhdxfile",
    "vhd": rb"conectix",
    "vdi": rb".{64}\x7f\x10\xda\xbe",
}
FORMATS = (RAW, *_CONTAINERS)

_QED = rb"QED\0"
_DECOMPRESS = "decompress it first, or pipe it into the command with - and --size"
_CONVERT = "convert it with `qemu-img convert -O raw`"
_UNSUPPORTED = (
    (rb"\x1f\x8b\x08", "a gzip file", _DECOMPRESS),
    (rb"\xfd7zXZ\0", "an xz file", _DECOMPRESS),
    (rb"\x28\xb5\x2f\xfd|\x50\x2a\x4d\x18\x04\0\0\0", "a zstd file", _DECOMPRESS),
    (rb"BZh[1-9]1AY&SY", "a bzip2 file", _DECOMPRESS),
    (rb"\x89LZO\0\r\n", "an lzop file", _DECOMPRESS),
    (rb"\x04\x22\x4d\x18", "an LZ4 file", _DECOMPRESS),
    (rb"PK\x03\x04|7z\xbc\xaf\x27\x1c", "a ZIP or 7z archive", "extract it, and import each disk"),
    (rb".{257}ustar(?:\x0000|  \0)", "an OVA or another tar archive", "extract it with `tar xf`, and import each disk"),
    (rb"VMA\0", "a Proxmox VMA archive", "extract it with `vma extract`, and import each disk"),
    (_QED, "a QED image", _CONVERT),
    (rb"WithoutFreeSpace|WithouFreSpacExt", "a Parallels image", _CONVERT),
)


def detect_format(head: bytes | bytearray) -> str | None:
    """Return `BackupDescription.content_format` for a disk that starts with these bytes. Unlike the inspectors of
    oslo.utils, whose names it uses, it does not slow down the command's startup."""
    signatures = {**_CONTAINERS, "qed": _QED, "luks": rb"LUKS\xba\xbe"}
    return next((each for each, signature in signatures.items() if re.match(signature, head, re.DOTALL)), None)


def require_format(
    name: str,
    stated: str | None,
    head: bytes,
    tail: bytes = b"",
    *,
    is_stream: bool = False,
    warnings: Sequence[str] = (),
) -> None:
    """Raise InvalidSpec (ImageFormatUnclear) unless the input `name` may be read as the user has `stated`, or as raw if
    that is None. `head` and `tail` are its first HEAD_BYTES and its last VHD_FOOTER_BYTES. `warnings` say why the file
    may not be the whole, current disk, and come before any advice to import it."""
    if stated == RAW:
        return
    found = [each for each, signature in _CONTAINERS.items() if re.match(signature, head, re.DOTALL)]
    if tail.startswith(b"conectix"):
        found.append("vhd")
    if stated in found:
        return
    save_first = "save it as a file, and " if is_stream else ""
    matches = [(f"a {each} image", f"{save_first}give --format {each} to import the disk in it") for each in found]
    matches += [(label, remedy) for signature, label, remedy in _UNSUPPORTED if re.match(signature, head, re.DOTALL)]
    if kind := description_kind(head):
        matches.append((kind, "it is not a disk, so import each disk image that it names"))
    if matches or stated:
        label, remedy = matches[0] if matches else ("a raw disk", "leave out --format")
        problem = f"{name} looks like {label}" + (f", not like a {stated} image" if stated else "")
        if warnings:
            # A template has overlays too, so its user still needs to learn how to read it.
            anyway = [f"If this file alone is the whole disk that you want, {remedy}"] if matches else []
            message = ". ".join([problem, *warnings, *anyway])
        else:
            message = f"{problem}; {remedy}. With --format raw its bytes are imported as they are"
        raise InvalidSpec(message, reason="ImageFormatUnclear")


def require_self_contained(name: str, disk_format: str, read: ReadAt, warnings: Sequence[str] = ()) -> None:
    """Raise InvalidSpec (ImageNotSelfContained) if the disk in this container cannot be read from it alone. `warnings`
    replace the usual remedy, which assumes that the file represents the whole, current disk."""
    check = {"qcow2": _check_qcow2, "vmdk": _check_vmdk, "vhdx": _check_vhdx, "vhd": _check_vhd, "vdi": _check_vdi}[
        disk_format
    ]
    if refusal := check(read):
        problem, remedy = refusal
        raise InvalidSpec(f"{name} {problem}. {'. '.join(warnings) or remedy}", reason="ImageNotSelfContained")


_Refusal = tuple[str, str] | None
"""The problem and its remedy."""
_FLATTEN = (
    "If you trust the image, make a single file with `qemu-img convert -O raw`, from the image or descriptor that the"
    " virtual machine currently uses, so that it includes all snapshots"
)
_NEEDS_PARENT = (
    "is a differencing image, which needs its parent",
    "Merge it in the hypervisor, or export the virtual machine",
)


def _uint_le(data: bytes) -> int:
    return int.from_bytes(data, "little")


def _check_qcow2(read: ReadAt) -> _Refusal:
    has_feature_bits = int.from_bytes(read(4, 4)) >= 3
    if any(read(8, 8)):
        return "names a backing file", _FLATTEN
    if has_feature_bits and int.from_bytes(read(72, 8)) & 0b100:
        return "has its data in an external data file", _FLATTEN
    if any(read(32, 4)):
        return "is encrypted", "Decrypt it with `qemu-img convert`"
    return None


_VMDK_EXTENT = re.compile(
    r'^[^\S\n]*(?:RW|RDONLY|NOACCESS)\s+(\d+)\s+(\w+)(?:\s+"([^"\n]{0,255})"[ \t]*(\d*))?', re.MULTILINE
)
_VMDK_PARENT = re.compile(r"parentFileNameHint|parentCID\s*=\s*(?!\s|ffffffff)", re.IGNORECASE)
_VMDK_SNAPSHOT = (
    "is a snapshot, which needs its parent",
    "Consolidate the snapshots, or run `vmkfstools -i` on the descriptor that the virtual machine currently uses",
)


class VmdkExtent(NamedTuple):
    sectors: int
    kind: str
    file: str
    has_offset: bool


def vmdk_extents(descriptor: str) -> list[VmdkExtent]:
    return [
        VmdkExtent(int(sectors[:20]), kind, file, bool(offset.strip("0")))  # int() rejects thousands of digits
        for sectors, kind, file, offset in _VMDK_EXTENT.findall(descriptor)
    ]


def _check_vmdk(read: ReadAt) -> _Refusal:
    def text_at(offset: int) -> str:
        """Read a descriptor as qemu does, without regard to a byte order mark, which could hide a parent from us."""
        return read(offset, HEAD_BYTES).partition(b"\0")[0].decode(errors="replace")

    magic = read(0, 4)
    if magic in (b"COWD", b"\xbe\xba\xfe\xca"):
        return _VMDK_SNAPSHOT
    if magic != b"KDMV":
        return _check_vmdk_descriptor(text_at(0))
    # qemu looks for a parent in the second sector, wherever the header says that the descriptor is.
    descriptor = text_at(512 * _uint_le(read(28, 8)))
    if _VMDK_PARENT.search(descriptor) or _VMDK_PARENT.search(text_at(512)):
        return _VMDK_SNAPSHOT
    # Without a capacity, qemu opens the extents that the descriptor names.
    has_capacity, extents = any(read(12, 8)), vmdk_extents(descriptor)
    is_single = re.search(r'createType\s*=\s*"(monolithicSparse|streamOptimized)"', descriptor, re.IGNORECASE)
    if not (has_capacity and is_single and [each.kind for each in extents] == ["SPARSE"]):
        return "is only a part of a disk, or names other files as its extents", _FLATTEN
    return None


def _check_vmdk_descriptor(text: str) -> _Refusal:
    if _VMDK_PARENT.search(text):
        return _VMDK_SNAPSHOT
    match vmdk_extents(text):
        case [VmdkExtent(kind="VMFS" | "FLAT", file=flat, has_offset=False)]:
            return "is only a descriptor", (
                f"Consolidate any snapshots of the virtual machine, and then import the raw disk {flat!r} without --format"
            )
    return "is only a descriptor, which names other files as its extents", _FLATTEN


_VHDX_METADATA = UUID("8b7ca206-4790-4b9a-b8fe-575f050f886e").bytes_le
_VHDX_FILE_PARAMETERS = UUID("caa16737-fa36-4d43-b3b6-33f0aa44e76b").bytes_le


def _check_vhdx(read: ReadAt) -> _Refusal:
    """Refuse a differencing VHDX. qemu would too, but without saying why. qemu itself reports damaged tables."""

    def find_entries(table_at: int, header_bytes: int, guid: bytes) -> list[bytes]:
        table = read(table_at, 64 << 10)
        return [table[at + 16 : at + 32] for at in range(header_bytes, len(table), 32) if table[at : at + 16] == guid]

    for region in find_entries(192 << 10, 16, _VHDX_METADATA)[:1]:
        metadata_at = _uint_le(region[:8])
        for item in find_entries(metadata_at, 32, _VHDX_FILE_PARAMETERS):
            if _uint_le(read(metadata_at + _uint_le(item[:4]) + 4, 4)) & 0b10:
                return _NEEDS_PARENT
    return None


def _check_vhd(read: ReadAt) -> _Refusal:
    """Refuse a differencing VHD, which qemu would read as a dynamic one, with zeros in place of the parent's data."""
    return _NEEDS_PARENT if read(0, 8) == b"conectix" and int.from_bytes(read(60, 4)) not in (2, 3) else None


def _check_vdi(read: ReadAt) -> _Refusal:
    """Refuse a VDI that is neither dynamic (type 1) nor fixed (type 2), because it needs a parent."""
    return _NEEDS_PARENT if _uint_le(read(76, 4)) not in (1, 2) else None
