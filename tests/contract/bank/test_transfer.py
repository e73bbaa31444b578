"""Runs `cinderbank job` between a real Glance and a real S3 server or a directory: backup and restore."""

import json
import os
import queue
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from cinderbank.bank.bank import StoredBank
from cinderbank.facts import ImageId, JobFailed, JobRunning, TransferFacts, TransferSucceeded
from cinderbank.jobs.job import TRANSFER, JobAccess, JobCloud
from cinderbank.jobs.processes import JobProcesses
from cinderbank.ports.jobs import RestoreTransfer, Transfer
from tests.contract.bank.conftest import DIRECTORY, ENV_FILE, MAIN_SERVER, Place, env_variables, place
from tests.contract.openstack.site import connected
from tests.fakes.backups import BACKUP, SITE, VOLUME, backup_transfer, content_hash_of
from tests.fakes.disk_images import qcow2_with, vdi_with

pytestmark = pytest.mark.nightly

MIB = 1 << 20
CONTENT = bytes(5 * MIB) + os.urandom(6 * MIB) + b"text " * MIB + bytes(9 * MIB) + b"end".ljust(512)
CLOUD = "a"


@pytest.fixture(params=[MAIN_SERVER, DIRECTORY])
def there(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Place]:
    """One S3 server is enough here: what differs between them is below the bank."""
    yield from place(request.param, tmp_path)


@pytest.fixture(scope="module")
def connection() -> Iterator[Any]:
    clouds = Path(env_variables().get("OS_CLIENT_CONFIG_FILE", ENV_FILE))
    if not clouds.exists() or CLOUD not in json.loads(clouds.read_text())["clouds"]:
        pytest.skip("the rig that is up has no cloud 'a'")
    connection = connected(clouds, CLOUD)
    yield connection
    connection.close()


class Runner:
    def __init__(self, folder: Path, access: JobAccess) -> None:
        self._news: queue.SimpleQueue[str] = queue.SimpleQueue()
        self.processes: JobProcesses[str] = JobProcesses(TRANSFER, folder, 1, self._news.put, self._news.put)
        self._access = access

    def run(self, transfer: Transfer) -> TransferFacts:
        self.processes.of("x", self._access).start(transfer)
        while isinstance(facts := self.processes.observe("x"), JobRunning):
            self._news.get(timeout=240)
        return facts


@pytest.fixture
def runner(
    connection: Any, there: Place,
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch,
) -> Iterator[Runner]:  # fmt: skip
    import cinderbank

    monkeypatch.setenv("PYTHONPATH", str(Path(cinderbank.__file__).parents[1]))
    clouds = Path(env_variables()["OS_CLIENT_CONFIG_FILE"]).read_bytes()
    access = JobAccess(there.access(), JobCloud(CLOUD, clouds))
    runner = Runner(tmp_path / "transfers", access)
    yield runner
    runner.processes.close()


@pytest.fixture
def image(connection: Any) -> Iterator[Any]:
    """Makes images, queued or with data, and deletes them at the end."""
    made = []

    def make(data: bytes | None, disk_format: str = "raw") -> ImageId:
        answer = connection.image.post(
            "/images", json={"name": "bank-contract", "disk_format": disk_format, "container_format": "bare"}
        )
        assert answer.status_code == 201
        image_id = answer.json()["id"]
        made.append(image_id)
        if data is not None:
            sent = connection.image.put(
                f"/images/{image_id}/file", data=data, headers={"Content-Type": "application/octet-stream"}
            )
            assert sent.status_code == 204
        return ImageId(image_id)

    yield make
    for image_id in made:
        connection.image.delete(f"/images/{image_id}")


def of_image(image_id: ImageId) -> Transfer:
    transfer = backup_transfer(CONTENT)
    return replace(transfer, image=replace(transfer.image, id=image_id))


@pytest.mark.parametrize(
    ("source", "sent", "restored_as", "expected"),
    [("raw", CONTENT, "raw", CONTENT), ("vdi", vdi_with(CONTENT), "qcow2", qcow2_with(CONTENT, 4 * MIB))],
    ids=["raw", "converted"],
)
def test_there_and_back(
    connection: Any, runner: Runner, image: Any, there: Place,
    source: str, sent: bytes, restored_as: str, expected: bytes,
) -> None:  # fmt: skip
    bank = StoredBank(there.store, SITE)
    bank.open_session(SITE, BACKUP, VOLUME)
    facts = runner.run(of_image(image(sent, source)))
    assert isinstance(facts, TransferSucceeded), facts
    assert facts.content_hash == content_hash_of(CONTENT, 4 * MIB)
    assert facts.progress.bytes_processed == len(CONTENT)
    assert facts.progress.bytes_zero >= 12 * MIB
    bank.commit(SITE, BACKUP, VOLUME)
    target = image(None, restored_as)
    restored = runner.run(RestoreTransfer(SITE, BACKUP, 1, target, len(CONTENT)))
    assert isinstance(restored, TransferSucceeded), restored
    # As a stream: an answer that is read whole may be 16 MiB at most.
    with connection.image.get(f"/images/{target}/file", stream=True) as answer:
        assert b"".join(answer.iter_content(MIB)) == expected
    again = runner.run(RestoreTransfer(SITE, BACKUP, 2, target, len(CONTENT)))
    assert isinstance(again, TransferSucceeded), again


def test_a_volume_that_was_another_size(runner: Runner, image: Any, there: Place) -> None:
    StoredBank(there.store, SITE).open_session(SITE, BACKUP, VOLUME)
    facts = runner.run(of_image(image(CONTENT[:-MIB])))
    assert isinstance(facts, JobFailed)
    assert (facts.reason, facts.retryable) == ("ImageSizeMismatch", False)


def test_a_corrupt_chunk_leaves_the_image_queued(connection: Any, runner: Runner, image: Any, there: Place) -> None:
    bank = StoredBank(there.store, SITE)
    bank.open_session(SITE, BACKUP, VOLUME)
    assert isinstance(runner.run(of_image(image(CONTENT))), TransferSucceeded)
    bank.commit(SITE, BACKUP, VOLUME)
    key = next(row.key for row in there.store.list_keys(f"sites/{SITE}/chunks/"))
    body = bytearray(there.store.get(key, 8 * MIB) or b"")
    body[1000] ^= 1
    there.store.put(key, body)
    target = image(None)
    facts = runner.run(RestoreTransfer(SITE, BACKUP, 1, target, len(CONTENT)))
    assert isinstance(facts, JobFailed)
    assert (facts.reason, facts.retryable) == ("DataCorrupt", False)
    assert f"backup {BACKUP}: chunk " in facts.message
    assert connection.image.get(f"/images/{target}").json()["status"] in ("queued", "saving")
