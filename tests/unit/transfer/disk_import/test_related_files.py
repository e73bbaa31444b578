"""The files near an image show that it is an extent, or has a snapshot."""

import os

import pytest

from cinderbank.transfer.disk_import.related_files import related_file_warnings
from tests.fakes.containers import ESXI, SPARSE, sparse_vmdk
from tests.fakes.partitioned_disks import overwritten

ID, GUID = bytes(range(16)), "0A1B2C3D-1111-2222-3333-444455556666"
VDI = overwritten(bytes(512), 64, b"\x7f\x10\xda\xbe")
VHD = b"conectix".ljust(512, b"\0")
FLAT = bytes(1 << 20)
CHILD = sparse_vmdk(SPARSE + 'parentFileNameHint="C:\\VMs\\web.vmdk"\n')


@pytest.mark.parametrize(
    ("files", "said"),
    [
        ({"web-flat.vmdk": FLAT, "web.vmdk": ESXI.encode(), "web_1-000001.vmdk": b""}, None),
        ({"web-flat.vmdk": FLAT, "web-000002-sesparse.vmdk": b""}, "snapshot"),
        ({"web-flat.vmdk": FLAT, "web.vmdk": ESXI.encode(), "renamed.vmdk": CHILD}, "snapshot"),
        ({"web-flat.vmdk": b"short", "web.vmdk": ESXI.encode()}, "part"),
        ({"second": FLAT, "web.vmdk": (ESXI + 'RW 2048 VMFS "second"').encode()}, "part"),
        ({"web-f001.vmdk": FLAT, "web.vmdk": ESXI.replace("flat", "f001").encode()}, None),
        ({"web-f002.vmdk": FLAT}, "part"),
        ({"web.raw.001": b"", "web.raw.002": b""}, "part"),
        ({"web.raw.001": b""}, None),
        ({"web.vmdk.00": sparse_vmdk(SPARSE), "web.vmdk.01": b""}, "`cat`"),
        ({"db.2026.12.02": b"", "db.2026.12.01": b""}, None),
        ({"web-s2019.vmdk": sparse_vmdk(SPARSE)}, None),
        ({"web.vhdx": b"", f"web_{GUID}.avhdx": b""}, "snapshot"),
        ({"web.vhdx": b"", f"web_data_{GUID}.avhdx": b""}, None),
        ({"web.vdi": overwritten(VDI, 392, ID), "Snapshots/{a}.vdi": overwritten(VDI, 424, ID)}, "snapshot"),
        ({"web.vdi": VDI, "data.vdi": VDI, "Snapshots/{a}.vdi": overwritten(VDI, 424, ID)}, None),
        ({"web.vhd": overwritten(VHD, 68, ID), "child.vhd": VHD + b"cxsparse".ljust(40) + ID}, "snapshot"),
        ({"web-ctk.vmdk": b""}, "not like a disk"),
    ],
    ids=lambda value: " ".join(value) if isinstance(value, dict) else value,
)
def test_the_first_file_is_judged_by_the_others(tmp_path, files, said):
    (tmp_path / "Snapshots").mkdir()
    os.mkfifo(tmp_path / "pipe.img")
    (tmp_path / "dangling.vmdk").symlink_to("missing")
    for name, data in files.items():
        (tmp_path / name).write_bytes(data)
    name, data = next(iter(files.items()))
    warnings = related_file_warnings(tmp_path / name, len(data), data, data[-512:])
    assert len(warnings) == bool(said) and all(said in each for each in warnings)
