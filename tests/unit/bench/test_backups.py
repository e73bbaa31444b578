"""Part `backups` runs the real operator on stand-ins, which must answer whatever the operator asks."""

from contextlib import ExitStack

import pytest

from tests.bench.backups import BenchNamespace


@pytest.mark.timeout(300)
@pytest.mark.usefixtures("preloaded")
def test_a_backup_completes_on_the_stand_ins() -> None:
    with ExitStack() as opened:
        world = BenchNamespace(opened, 0)
        counts = world.counted(world.one_backup)().counts
        log = world.operator.log.read_text()
    assert counts["S3 requests"] and counts["cloud requests"]
    assert "WARNING" not in log
