"""Which contents an import accepts, warns about and refuses."""

from random import Random

import pytest

from cinderbank.errors import InvalidSpec
from cinderbank.transfer.disk_import.inspection import inspect_disk
from tests.fakes.partitioned_disks import DISK_BYTES, gpt_disk, mbr_disk, overwritten

HALF = DISK_BYTES // 2
NOISE = Random(1).randbytes(DISK_BYTES)
WHOLE = {
    "GPT": gpt_disk(),
    "enlarged disk": gpt_disk() + bytes(4096),
    "protective MBR of the maximum size": overwritten(gpt_disk(), 458, b"\xff" * 4),
    "MBR": mbr_disk(),
    "MBR over the GPT of a larger disk": overwritten(gpt_disk(), 450, b"\x83\0\0\0\1\0\0\0\x08\0\0\0")[:HALF],
    "LUKS over an old GPT": b"LUKS\xba\xbe".ljust(HALF, b"\0") + gpt_disk()[HALF:],
    "hybrid ISO": overwritten(mbr_disk(0xEF), 32768, b"\1CD001"),
    "NTFS": overwritten(mbr_disk(), 0, b"\xebR\x90NTFS    ")[:HALF],
    "random": NOISE,
    "random with a boot signature": overwritten(NOISE, 510, b"\x55\xaa"),
    "XML in a disk": b"<Envelope/>".ljust(DISK_BYTES, b"\0"),
}
DOUBTFUL = {
    "short MBR": (mbr_disk()[:-1], str(DISK_BYTES)),
    "damaged header": (overwritten(gpt_disk(), 570, b"x"), "checksum"),
    "short with a damaged header": (overwritten(gpt_disk(), 570, b"x")[:HALF], "part of a disk"),
    "damaged header, any size": (overwritten(overwritten(gpt_disk(), 570, b"x"), 458, b"\xff" * 4), "checksum"),
    "damaged entries": (overwritten(gpt_disk(), 1100, b"x"), "checksum"),
    "short with damaged entries": (overwritten(gpt_disk(), 1100, b"x")[:HALF], "part of a disk"),
    "only a protective MBR": (gpt_disk()[:512], "part of a disk"),
    "unfinished copy": (gpt_disk()[:HALF] + bytes(HALF), "backup GPT"),
    "second half": (gpt_disk()[HALF:], "last part"),
    "large sectors": (gpt_disk(sector_bytes=4096), "4096-byte"),
    "unknown text": (b"kind: VirtualMachine\nspec: {}\n", "text file"),
}


def inspect(data):
    return inspect_disk("disk", len(data), lambda at, length: data[at : at + length], 512, stated_format=None)


@pytest.mark.parametrize("case", WHOLE)
def test_a_whole_disk_causes_no_warning(case):
    assert inspect(WHOLE[case]) == ((), False, False)


@pytest.mark.parametrize("case", DOUBTFUL)
def test_a_doubt_is_a_warning(case):
    data, said = DOUBTFUL[case]
    [warning] = inspect(data).warnings
    assert said in warning
    assert inspect(data).is_incomplete == (said in ("part of a disk", "last part", str(DISK_BYTES)))


@pytest.mark.parametrize("sector_bytes", [512, 4096])
def test_an_intact_gpt_that_ends_beyond_the_input_is_refused(sector_bytes):
    for length, said in {2 * sector_bytes: "part of a disk", HALF: "part of a disk", -1: "backup GPT"}.items():
        with pytest.raises(InvalidSpec, match=said):
            inspect(gpt_disk(sector_bytes=sector_bytes)[:length])
