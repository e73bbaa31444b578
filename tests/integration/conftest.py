"""Installs deploy/ at site A of the rig, and gives tests the API with the rights of the operator."""

from collections.abc import Iterator

import pytest

from cinderbank.kube.client import KubeApi
from tests.fixtures.required import required_rig
from tests.fixtures.site import RealServices, RealSite


@pytest.fixture(scope="module")
def stage() -> RealServices:
    return RealServices(required_rig())


@pytest.fixture(scope="module")
def site(stage: RealServices) -> RealSite:
    """Installed anew for each module: one of them takes the CRDs away."""
    found = stage.site("a")
    found.install()
    return found


@pytest.fixture(scope="module")
def api(site: RealSite) -> Iterator[KubeApi]:
    with site.operator_api() as found:
        yield found
