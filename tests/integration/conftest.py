"""Installs deploy/ at site A of the test environment, and gives tests the API with the permissions of the operator."""

from collections.abc import Iterator

import pytest

from cinderbank.kube.client import KubeApi
from tests.fixtures.required import required_test_env
from tests.fixtures.site import RealSite, RealSites


@pytest.fixture(scope="module")
def stage() -> RealSites:
    return RealSites(required_test_env())


@pytest.fixture(scope="module")
def site(stage: RealSites) -> RealSite:
    """Installed anew for each module: one of them takes the CRDs away."""
    found = stage.site("a")
    found.install()
    return found


@pytest.fixture(scope="module")
def api(site: RealSite) -> Iterator[KubeApi]:
    with site.operator_api() as found:
        yield found
