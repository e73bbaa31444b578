"""Installs deploy/ at site A of the rig, and gives tests the API with the rights of the operator."""

from collections.abc import Iterator

import pytest

from cinderbank.kube.client import KubeApi
from tests.fixtures.required import required_rig
from tests.fixtures.site import Site, Stage


@pytest.fixture(scope="module")
def stage() -> Stage:
    return Stage(required_rig())


@pytest.fixture(scope="module")
def site(stage: Stage) -> Site:
    """Installed anew for each module: one of them takes the CRDs away."""
    found = stage.site("a")
    found.install()
    return found


@pytest.fixture(scope="module")
def api(site: Site) -> Iterator[KubeApi]:
    with site.operator_api() as found:
        yield found
