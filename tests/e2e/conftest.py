"""Gives each test process two sites with an operator each, and each test its own namespace and bank.

Most tests run in parallel (`pytest -n 3 -m "not alone"`). Each test process then has its own project at both sites, so
that it sees no volume, snapshot or image of the others, and its operators serve only its own namespaces. A test that
changes or stops the cloud is marked `alone`.
"""

import os
import re
from collections.abc import Iterator
from dataclasses import dataclass, field

import pytest

from tests.fixtures import devices
from tests.fixtures.bucket import Bucket
from tests.fixtures.gate import Gate
from tests.fixtures.namespace import Namespace
from tests.fixtures.operator_process import OperatorProcess
from tests.fixtures.required import required_test_env
from tests.fixtures.site import RealSite, RealSites

WORKER = os.environ.get("PYTEST_XDIST_WORKER") or os.environ.get("CINDERBANK_NIGHTLY_PART")
"""The name of this process among those that run tests side by side."""
NAMESPACES = 6
"""An operator gets so many new ones at a time. Each costs five watches."""


LONGEST = (
    "test_transfer_kill",
    "test_round_trip",
    "test_image_content",
    "test_kill",
    "test_copies",
    "test_drill",
    "test_encrypted",
    "test_restore_of_deleted",
    "test_selection",
)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """The longest go first, so that no process still has one to do when the others are ready. What kills a whole site
    goes last."""
    items.sort(key=lambda item: (item.get_closest_marker("disaster") is not None, item.path.stem not in LONGEST))


@pytest.fixture(scope="session")
def stage() -> RealSites:
    return RealSites(required_test_env(), own_project=WORKER)


@pytest.fixture(scope="session")
def shared_nodes(stage: RealSites) -> Iterator[None]:
    """Nova and a node at each site, started once for the suite `pods`."""
    with devices.nodes(stage):
        yield


@dataclass
class Running:
    """A site with its operator."""

    site: RealSite
    operator: OperatorProcess
    unused: list[str] = field(default_factory=list)
    """Names of namespaces that the operator serves; empty if it serves all."""

    @property
    def serves_all(self) -> bool:
        """Never at site A, where the suite `integration` leaves hundreds of objects."""
        return WORKER is None and self.site.letter == "b"

    def start(self) -> None:
        """Start the operator, or start it again with new namespaces. It keeps the last two: they may be cleaning up."""
        if not self.serves_all:
            self.unused = [f"e2e-{os.urandom(4).hex()}" for _ in range(NAMESPACES)]
            kept = self.operator.settings.get("CINDERBANK_NAMESPACES", "").split(",")[-2:]
            self.operator.settings["CINDERBANK_NAMESPACES"] = ",".join(filter(None, kept + self.unused))
        self.operator.stop()
        self.operator.start()

    def namespace(self, name: str) -> Namespace:
        """A new one that the operator serves. It has that name only if the operator serves all."""
        if not self.serves_all:
            if not self.unused:
                self.start()
            print(f"namespace at site {self.site.letter}: {self.unused[0]}")
            name = self.unused.pop(0)
        return self.site.namespace(name)


def _running(stage: RealSites, letter: str) -> Iterator[Running]:
    site = stage.site(letter)
    site.install()
    # Volumes of this cloud may become persistent volumes: test_pvcs.py.
    auth_url = stage.test_env.site(letter).auth_url
    running = Running(
        site, site.operator({"CINDERBANK_CSI_AUTH_URLS": auth_url, "CINDERBANK_MAX_CONCURRENT_TRANSFERS": "3"})
    )
    running.start()
    yield running
    running.operator.stop()


@pytest.fixture(scope="session")
def a(stage: RealSites) -> Iterator[Running]:
    yield from _running(stage, "a")


@pytest.fixture(scope="session")
def b(stage: RealSites) -> Iterator[Running]:
    yield from _running(stage, "b")


@pytest.fixture
def gate(stage: RealSites) -> Iterator[Gate]:
    """In front of the S3 server, for a bank that names `gate.url` as its endpoint."""
    found = Gate(stage.environment["S3_ENDPOINT"])
    yield found
    found.close()


@dataclass
class SiteNamespaces:
    """One test's namespaces at both sites, on one bank prefix of its own."""

    at_a: Namespace
    at_b: Namespace
    bucket: Bucket
    prefix: str


@pytest.fixture
def scene(request: pytest.FixtureRequest, stage: RealSites, a: Running, b: Running) -> SiteNamespaces:
    return make_scene(stage, a, b, request.node.name)


def make_scene(stage: RealSites, a: Running, b: Running, test: str) -> SiteNamespaces:
    unique = f"{re.sub('[^a-z0-9]+', '-', test.lower()).strip('-')[:40]}-{os.urandom(3).hex()}"
    at_a, at_b = a.namespace(unique), b.namespace(unique)
    # One site with maintenance is enough for a bank.
    a.site.furnish(at_a, prefix=unique)
    b.site.furnish(at_b, prefix=unique, maintenance={"suspend": True})
    return SiteNamespaces(at_a, at_b, Bucket(stage.environment), unique)
