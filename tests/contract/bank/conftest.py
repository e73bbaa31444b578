"""The object stores that these tests run against: one in memory, a directory, and three real S3 servers.

To run the tests on another S3 server, describe it in CINDERBANK_S3_SERVER, as JSON with the fields of `ExtraServer`:

    server = ExtraServer("radosgw", "http://127.0.0.1:7480", "key", "secret", "18.2.7", ("radosgw-admin", "--conf", path))
    subprocess.run([sys.executable, "-m", "pytest", "tests/contract/bank"], env=os.environ | server.environment())

Only the tests that have the server's kind as a parameter are then selected. They create their own buckets and users.
Only test_transfer.py needs the test environment, for Glance. It is deselected if there is none.
"""

import tempfile
import uuid
from collections.abc import Container, Iterable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import pytest

from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.store.consistency import ListingConsistency
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.stores.config import BankConfig, Directory
from cinderbank.stores.filesystem import FilesystemStore
from cinderbank.stores.s3.signed_http import S3Credentials, S3Location
from cinderbank.stores.s3.store import S3Store
from tests.contract.bank.extra_server import EXTRA
from tests.environment import s3 as env_s3
from tests.environment.real_environment import EnvironmentIsDown, RealEnvironment
from tests.fakes.backups import SITE
from tests.fakes.object_store import MemoryStore
from tests.fixtures.required import missing

DIRECTORY = "directory"
ENV_FILE = Path(__file__).parents[3] / ".rig" / "env"
SERVERS = (EXTRA.kind,) if EXTRA else env_s3.CHOICES
STORES = ("memory", DIRECTORY, *SERVERS)
MAIN_SERVER = SERVERS[0]
"""For tests that need only one S3 server."""
CONDITIONAL_PUT = MAIN_SERVER != env_s3.SWIFT
"""Whether the stores of this run support `If-None-Match`."""


def nightly(*values: object) -> object:
    """A variant of a test that runs only with CINDERBANK_NIGHTLY=1."""
    return pytest.param(*values, marks=pytest.mark.nightly)


def variants(values: Iterable[object], *, in_ci: Container[object]) -> list[object]:
    """Parameters of a test or fixture. Those that are not `in_ci` are nightly."""
    return [each if each in in_ci else nightly(each) for each in values]


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if EXTRA:
        others = {item for item in items if item.path.parent == Path(__file__).parent and not _uses_extra(item)}
        config.hook.pytest_deselected(items=list(others))
        items[:] = [item for item in items if item not in others]


def _uses_extra(item: pytest.Item) -> bool:
    if item.path.name == "test_transfer.py" and not ENV_FILE.exists():
        return False
    if item.name.startswith("test_one_winner_among_many_creators") and not CONDITIONAL_PUT:
        return False
    values = item.callspec.params.values() if hasattr(item, "callspec") else ()
    words = [word for value in values for word in (value if isinstance(value, tuple) else (value,))]
    return {kind for kind in (*env_s3.CHOICES, *SERVERS) if kind in words} == set(SERVERS)


def env_variables() -> dict[str, str]:
    """What the test environment tells of itself; without one the test is skipped, or fails where none may be."""
    if not ENV_FILE.exists():
        missing("no rig is up: python3 -m tests.environment up")
    rows = (line.partition("=") for line in ENV_FILE.read_text().splitlines() if "=" in line)
    return {name: value for name, _, value in rows if not name.startswith("#")}


@cache
def _ready(server: str) -> env_s3.Store | str:
    """The server, started if need be; else why it is not there. Asked for once in a session."""
    if EXTRA and server == EXTRA.kind:
        found = EXTRA.store()
        found.make_bucket(found.bucket)
        return found
    try:
        test_env = RealEnvironment.open()
    except EnvironmentIsDown as error:
        return str(error)
    # A cluster is too much to start on demand: it comes with the OpenStack part.
    if server == env_s3.RADOSGW and not test_env.supervisor.is_running("ceph-mon"):
        return "radosgw needs the rig's part ceph"
    return env_s3.ready_store(test_env, server)


@pytest.fixture(params=variants(SERVERS, in_ci=[MAIN_SERVER]))
def s3_server(request: pytest.FixtureRequest) -> env_s3.Store:
    """Each S3 server of the test environment; a module that needs one only says which by a fixture of its own."""
    return ready(request.param)


def ready(server: str) -> env_s3.Store:
    found = _ready(server)
    if isinstance(found, str):
        missing(found)
    return found


def credentials_of(server: env_s3.Store) -> S3Credentials:
    return S3Credentials(server.keys.access_key, server.keys.secret_key)


def location_of(server: env_s3.Store) -> S3Location:
    """A prefix of its own for each test."""
    prefix = f"test/{uuid.uuid4()}"
    # This Swift has one replica, which is never behind. tests/contract/swift has three, and the default setting.
    consistency = ListingConsistency.STRONG if server.server == env_s3.SWIFT else None
    return S3Location(server.endpoint, server.bucket, prefix, server.region, "path", listing_consistency=consistency)


@pytest.fixture
def s3_credentials(s3_server: env_s3.Store) -> S3Credentials:
    return credentials_of(s3_server)


@pytest.fixture
def s3_location(s3_server: env_s3.Store) -> S3Location:
    return location_of(s3_server)


@contextmanager
def emptied(location: S3Location, credentials: S3Credentials) -> Iterator[S3Store]:
    """A store that is empty again at the end."""
    store = S3Store(location, credentials)
    yield store
    while keys := [row.key for _, row in zip(range(1000), store.list_keys(""), strict=False)]:
        store.delete_many(keys)
    store.close()


@pytest.fixture
def s3_store(s3_location: S3Location, s3_credentials: S3Credentials) -> Iterator[S3Store]:
    with emptied(s3_location, s3_credentials) as store:
        yield store


@dataclass
class Place:
    """One bank on a real server or in a directory, for the test and for its jobs."""

    store: ObjectStore
    location: S3Location | Directory
    credentials: S3Credentials | None

    def access(self, *keks: KeyEncryptionKey) -> BankConfig:
        return BankConfig(self.location, self.credentials, SITE, keks=keks)


def place(server: str, folder: Path) -> Iterator[Place]:
    if server == DIRECTORY:
        with closing(FilesystemStore(tempfile.mkdtemp(dir=folder))) as directory:
            yield Place(directory, Directory(directory.path), None)
        return
    found = ready(server)
    location, credentials = location_of(found), credentials_of(found)
    with emptied(location, credentials) as store:
        yield Place(store, location, credentials)


@pytest.fixture(params=variants(STORES, in_ci=["memory", MAIN_SERVER]))
def store(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[ObjectStore]:
    if request.param == "memory":
        yield MemoryStore()
        return
    with contextmanager(place)(request.param, tmp_path) as found:
        yield found.store
