"""The sizes in the table of `make demo` add up, and agree with the content of the volume."""

import random

import pytest

from cinderbank.bank.format.index import Geometry
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.progress import ProgressMeter
from tests.demo.sizes import MIB, DemoFailed, sizes
from tests.fakes.backups import BACKUP, IMAGE, SITE, VOLUME, backup_transfer, bank_on
from tests.fakes.glance_images import FakeGlance
from tests.fakes.object_store import MemoryStore

USED = (0, 5, 6, 17)
"""The MiB that have data, of 32. They are in three chunks of 4 MiB."""


@pytest.fixture(scope="module")
def progress():
    chance = random.Random(1)
    data = b"".join(chance.randbytes(MIB) if each in USED else bytes(MIB) for each in range(32))
    glance, bank, meter = FakeGlance(), bank_on(MemoryStore()), ProgressMeter(len(data), lambda _: None)
    glance.add(IMAGE, data, "sha512")
    bank.open_session(SITE, BACKUP, VOLUME)
    run_backup(backup_transfer(data), bank, glance.api(), meter, Geometry(len(data), 4 * MIB))
    found = meter.now()
    return {f"bytes{name}": getattr(found, f"bytes_{name.lower()}") for name in ("Total", "Zero", "Stored", "Reused")}


def test_the_parts_add_up_to_the_volume(progress):
    assert [value for _, value in sizes(progress, len(USED))] == ["32 MiB", "20 MiB", "8 MiB", "4 MiB"]


@pytest.mark.parametrize(
    "wrong", [{"bytesStored": 3 * MIB}, {"bytesStored": 12 * MIB}, {"bytesZero": 29 * MIB}, {"bytesReused": MIB}]
)
def test_the_demo_fails_if_a_figure_contradicts_the_content(progress, wrong):
    with pytest.raises(DemoFailed, match="do not add up"):
        sizes(progress | wrong, len(USED))
