"""Two operators use one bank at the same time. `make nightly PARTS=two-sites` runs it for 15 minutes."""

import os
from pathlib import Path

import pytest

from tests.e2e.conftest import Running, SiteNamespaces
from tests.fixtures.site import RealSites
from tests.soak.two_sites import soak

pytestmark = [pytest.mark.timeout(0), pytest.mark.nightly]

SECONDS = float(os.environ.get("CINDERBANK_TWO_SITES_SECONDS", "20"))
SEED = int(os.environ.get("CINDERBANK_TWO_SITES_SEED", "1"))


def test_nothing_is_lost_and_nothing_of_the_other_is_touched(
    scene: SiteNamespaces, a: Running, b: Running, stage: RealSites, tmp_path: Path
) -> None:
    sites = {"a": (a.site, scene.at_a), "b": (b.site, scene.at_b)}
    soak(stage, sites, scene.prefix, tmp_path, seconds=SECONDS, seed=SEED)
