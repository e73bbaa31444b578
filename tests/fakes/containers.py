"""Headers of container images that depend on other files. tests/contract/images has qemu make such images."""

import struct
from uuid import UUID

SPARSE = 'version=1\nparentCID=ffffffff\ncreateType="monolithicSparse"\nRW 2048 SPARSE "disk.vmdk"\n'
ESXI = '# Disk DescriptorFile\nversion=1\nparentCID=ffffffff\ncreateType="vmfs"\nRW 2048 VMFS "web-flat.vmdk"\n'


def qcow2_header(backing_at=0, features=0, encryption=0):
    header = struct.pack(">4sIQIIQI", b"QFI\xfb", 3, backing_at, 0, 16, 1 << 20, encryption).ljust(72, b"\0")
    return (header + features.to_bytes(8)).ljust(512, b"\0")


def sparse_vmdk(descriptor, sectors=2048):
    header = struct.pack("<4sIIQQQQ", b"KDMV", 1, 3, sectors, 128, 1, 20)
    return header.ljust(512, b"\0") + descriptor.encode().ljust(20 * 512, b"\0")


def differencing_vhdx():
    region = UUID("8b7ca206-4790-4b9a-b8fe-575f050f886e").bytes_le + struct.pack("<QII", 256 << 10, 1 << 20, 1)
    item = UUID("caa16737-fa36-4d43-b3b6-33f0aa44e76b").bytes_le + struct.pack("<IIII", 64 << 10, 8, 4, 0)
    tables = b"regi".ljust(16, b"\0") + region, b"metadata".ljust(32, b"\0") + item
    body = b"".join(each.ljust(64 << 10, b"\0") for each in tables)
    return b"vhdxfile".ljust(192 << 10, b"\0") + body + struct.pack("<II", 1 << 20, 2)


FOREIGN = {
    "backing file": ("qcow2", qcow2_header(backing_at=200), "backing file"),
    "data file": ("qcow2", qcow2_header(features=4), "external data file"),
    "encrypted": ("qcow2", qcow2_header(encryption=2), "encrypted"),
    "ESXi descriptor": ("vmdk", ESXI.encode(), "'web-flat.vmdk'"),
    "descriptor without comment": ("vmdk", ("\n# a\n" + SPARSE).encode(), "only a descriptor"),
    "parent": ("vmdk", sparse_vmdk(SPARSE + 'parentFileNameHint="base.vmdk"\n'), "parent"),
    "parent without a name": ("vmdk", sparse_vmdk(SPARSE.replace("ffffffff", "12345678")), "parent"),
    "no capacity": ("vmdk", sparse_vmdk(SPARSE, sectors=0), "extents"),
    "second extent": ("vmdk", sparse_vmdk(SPARSE + 'RW 1 FLAT "other" 0\n'), "extents"),
    "one of several extents": ("vmdk", sparse_vmdk(""), "a part of a disk"),
    "COWD": ("vmdk", b"COWD" + bytes(508), "snapshot"),
    "SEsparse": ("vmdk", (0xCAFEBABE).to_bytes(512, "little"), "snapshot"),
    "differencing VHDX": ("vhdx", differencing_vhdx(), "differencing"),
    "differencing VHD": ("vhd", b"conectix".ljust(60, b"\0") + (4).to_bytes(4) + bytes(448), "differencing"),
    "differencing VDI": ("vdi", bytes(64) + struct.pack("<4I", 0xBEDA107F, 0x10001, 400, 4), "differencing"),
}
"""The format, the image, and a part of the refusal."""
