"""The parser of partition tables, on disks that sfdisk and mkfs have written."""

import tempfile
from pathlib import Path

import pytest

from cinderbank.transfer.disk_import.partition_table import PartitionTable, read_partition_table
from tests.environment import debian_tree

pytestmark = [pytest.mark.nightly, pytest.mark.timeout(1800)]  # the Debian tree takes minutes to build

MIB = 1 << 20


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("echo 1MiB,4MiB,U | sfdisk -X gpt", PartitionTable("GPT", 512, 40 * MIB, 5 * MIB, True)),
        ("echo 1MiB,4MiB,L | sfdisk -X gpt --sector-size 4096", PartitionTable("GPT", 4096, 40 * MIB, 5 * MIB)),
        (
            "printf '1MiB,4MiB,ef,*\\n5MiB,9MiB,5\\n6MiB,2MiB\\n' | sfdisk",
            PartitionTable("MBR", 512, 14 * MIB, 14 * MIB, True),
        ),
        ("mkfs.vfat --mbr=y", None),
        ("mkfs.vfat -F 32", None),
        ("mkfs.ntfs -FQ", None),
        ("mkfs.ext4", None),
    ],
)
def test_the_table_is_what_the_tool_has_written(command, expected):
    with tempfile.NamedTemporaryFile() as disk:
        disk.truncate(40 * MIB)
        options = "--no-tell-kernel" if "sfdisk" in command else ""
        debian_tree.ensure().run("sh", "-c", f"{command} {options} {disk.name}")
        data = Path(disk.name).read_bytes()
    assert read_partition_table(lambda offset, length: data[offset : offset + length]) == expected
