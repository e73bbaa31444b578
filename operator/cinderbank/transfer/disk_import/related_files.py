"""Finds the files near an image which show that it is one extent of a disk, or the state before a snapshot.

An image does not record its snapshots: they refer to it. Only the headers of files in the image's folder are read, and a
name in a header is compared but never opened.
"""

import os
import re
from collections.abc import Mapping
from contextlib import suppress
from itertools import takewhile
from operator import eq
from pathlib import Path, PureWindowsPath

from cinderbank.text.text_files import decode_head
from cinderbank.transfer.disk_import.descriptions import VMDK_DESCRIPTOR, description_kind
from cinderbank.transfer.disk_import.image_formats import HEAD_BYTES, VHD_FOOTER_BYTES, detect_format, vmdk_extents

_IMAGE_SUFFIXES = (".vmdk", ".qcow2", ".qcow", ".img", ".vdi", ".vhd", ".avhd", ".avhdx")
_VIRTUALBOX_FOLDER = "Snapshots"
_MAX_FILES = 500
_VMDK_NAME = re.compile(r"(.+?)(?:-flat|(-[fs]\d{3,}))?\.vmdk", re.IGNORECASE)
_SPLIT_NAME = re.compile(r"(.+\.)(0\d+|part[-_]?\d+|(?:part[-_]?)?a[a-z])")
_AUXILIARY_SUFFIXES = ("-ctk.vmdk", ".nvram", ".vmem", ".vmsn", ".vmss", ".vmcx", ".vmrs", ".vmgs")


def related_file_warnings(path: Path, size_bytes: int, head: bytes, tail: bytes) -> tuple[str, ...]:
    """Return reasons why the file may not be the complete, current disk. Unreadable neighbors count only by name."""
    others = _read_headers(path)
    extents = {
        name: vmdk_extents(_vmdk_descriptor(header))
        for name, header in others.items()
        if not header.startswith(b"KDMV")
    }
    own_name = _name_in_descriptor(path.name)
    descriptor = next((name for name, listed in extents.items() if any(it.file == own_name for it in listed)), None)
    names, identity = {path.name, descriptor or path.name}, _image_uuid(head, tail)
    snapshots = [
        name
        for name, header in others.items()
        if _is_named_as_snapshot(name, path.name) or _is_child(header, names, identity)
    ]
    if descriptor:
        listed = extents[descriptor]
        is_part = len(listed) > 1 or (not head.startswith(b"KDMV") and listed[0].sectors * 512 > size_bytes)
    else:
        vmdk = _VMDK_NAME.fullmatch(path.name)
        is_part = bool(vmdk and vmdk[2]) and not _vmdk_descriptor(head)  # an extent has no descriptor of its own
    warnings = []
    if snapshots:
        warnings.append(
            f"{snapshots[0]!r} seems to be a snapshot of this disk, so {path.name} lacks all that was written since."
            " Unless this is the template of linked clones, merge the snapshots (checkpoints) in the hypervisor, or export"
            " the virtual machine, and import the result"
        )
    if is_part:
        warnings.append(
            f"{path.name} seems to be only a part of a disk, according to {repr(descriptor) if descriptor else 'its name'}."
            " Run `qemu-img convert -O raw` on the descriptor that the virtual machine currently uses"
        )
    elif _is_named_as_piece(path.name, others):
        warnings.append(
            f"{path.name} seems to be only a part of a file, according to its name. First join all parts in order with `cat`"
        )
    if path.name.lower().endswith(_AUXILIARY_SUFFIXES):
        warnings.append(f"{path.name} is named like a hypervisor's state file, not like a disk. Check the file name")
    return tuple(warnings)


def _read_headers(path: Path) -> dict[str, bytes]:
    """Return the first bytes of possibly related files by relative path. In a large folder, similar names come first."""
    names: list[str] = []
    for folder in ("", _VIRTUALBOX_FOLDER):
        with suppress(OSError):
            names += (os.path.join(folder, name) for name in os.listdir(path.parent / folder))
    # libvirt replaces the suffix with the name of the snapshot.
    names = [it for it in names if it.lower().endswith(_IMAGE_SUFFIXES) or it.startswith(f"{path.stem}.")]
    names.sort(key=lambda name: (-_common_length(name, path.name), name))
    return {name: _read_header(path.parent / name) for name in names[:_MAX_FILES] if name != path.name}


def _common_length(first: str, second: str) -> int:
    """Return the number of characters with which both begin."""
    return sum(takewhile(bool, map(eq, first, second, strict=False)))


def _read_header(path: Path) -> bytes:
    with suppress(OSError):
        if path.is_file():
            with open(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb") as file:
                return file.read(HEAD_BYTES)
    return b""


def _vmdk_descriptor(header: bytes) -> str:
    """Return the text of a VMDK descriptor, which a sparse VMDK has in its second sector."""
    if not _is_vmdk(header):
        return ""
    return decode_head(header[512:] if header.startswith(b"KDMV") else header).partition("\0")[0]


def _is_vmdk(header: bytes) -> bool:
    return detect_format(header) == "vmdk" or description_kind(header) == VMDK_DESCRIPTOR


def _name_in_descriptor(name: str) -> str:
    """Return a file name as `_vmdk_descriptor` shows it. The two differ if the name is not UTF-8."""
    return decode_head(os.fsencode(name))


def _image_uuid(head: bytes, tail: bytes) -> bytes | None:
    """Return the UUID by which a differencing image refers to this VDI or VHD."""
    if detect_format(head) == "vdi":
        return head[392:408]
    return tail[68:84] if tail.startswith(b"conectix") else None


def _is_child(header: bytes, names: set[str], identity: bytes | None) -> bool:
    """Return True if the parent that `header` refers to is one of the files `names`, or has the UUID `identity`."""
    if hint := re.search(r'parentFileNameHint\s*=\s*"([^"\n]*)"', _vmdk_descriptor(header)):
        return PureWindowsPath(hint[1]).name in map(_name_in_descriptor, names)
    match detect_format(header):
        case "qcow2":
            offset, length = int.from_bytes(header[8:16]), int.from_bytes(header[16:20])
            return Path(os.fsdecode(header[offset : offset + length])).name in names
        case "vdi":
            parent = header[424:440]
        case "vhd":
            parent = header[VHD_FOOTER_BYTES + 40 : VHD_FOOTER_BYTES + 56]
        case _:
            return False
    return any(parent) and parent == identity


def _is_named_as_snapshot(other: str, name: str) -> bool:
    """Return True if VMware or Hyper-V would give the name `other` to a snapshot of the image `name`."""
    if vmdk := _VMDK_NAME.fullmatch(name):
        pattern = rf"{re.escape(vmdk[1])}-0\d{{5}}(?:-delta|-sesparse|-s\d+)?\.vmdk"
    elif name.lower().endswith((".vhd", ".vhdx")):
        pattern = rf"{re.escape(Path(name).stem)}(?:_[0-9a-f-]{{4,}}|-AutoRecovery)?\.avhdx?"
    else:
        return False
    return re.fullmatch(pattern, Path(other).name, re.IGNORECASE) is not None


def _is_named_as_piece(name: str, others: Mapping[str, bytes]) -> bool:
    """Return True if `name` and a sibling look like parts from split(1) or an OVA. 01 to 09 alone suggest dates."""
    own = _SPLIT_NAME.fullmatch(name)
    suffixes = [it[2] for it in map(_SPLIT_NAME.fullmatch, (name, *others)) if it and own and it[1] == own[1]]
    return len(suffixes) > 1 and not all(re.fullmatch("0[1-9]", each) for each in suffixes)
