"""A transfer is killed or evicted while its operator runs: the next attempt continues from there."""

import json
import os
import signal
from pathlib import Path

import pytest

from cinderbank.bank.data.patching import geometry_for
from cinderbank.bank.data.writer import JOURNAL_ENTRIES, JOURNAL_HEADER_BYTES
from cinderbank.bank.format import index
from cinderbank.bank.format.chunk import Envelope
from cinderbank.bank.format.index import Geometry
from tests.e2e.conftest import Running, SiteNamespaces
from tests.fixtures.cloud import GIB, MIB, Content, until
from tests.fixtures.gate import LIMIT_SECONDS, Gate, Hold
from tests.fixtures.operator_process import OperatorProcess
from tests.fixtures.site import RealSite, backup, restore
from tests.fixtures.stand_in_node import node_for_jobs

pytestmark = [pytest.mark.timeout(2400), pytest.mark.nightly]

CONTENT = Content(size_gib=2, used_mib=1150, seed=23, random_bytes=4096)
STORED_BEFORE_THE_KILL = 1100
"""More than a journal object holds; each MiB of data is a chunk."""
GEOMETRY = geometry_for(Geometry(CONTENT.size_gib * GIB, MIB), has_patches=True)


def kill_the_transfer(operator: OperatorProcess) -> int:
    """SIGKILL, with the operator alive; its pid."""
    (pid,) = operator.transfers()
    os.kill(pid, signal.SIGKILL)
    until(lambda: pid not in operator.transfers(), LIMIT_SECONDS, "the transfer's end")
    return pid


def gated(site: RealSite, scene: SiteNamespaces, gate: Gate) -> dict[str, object]:
    """The bank `main` by way of the gate, with chunks of 1 MiB."""
    bank = site.bank("main", prefix=scene.prefix, endpoint=gate.url)
    bank["spec"]["chunkSizeMiB"] = 1
    return bank


def chunks_stored(gate: Gate, attempt: int) -> list[int]:
    """Which the server has taken from that attempt; one that was sent twice is in it twice."""
    puts = gate.done("PUT", "/chunks/").elements()
    words = (key.split("/")[-2:] for key in puts)
    return [int(chunk, 16) for number, chunk in words if int(number, 16) == attempt]


def chunks_noted(scene: SiteNamespaces) -> set[int]:
    """The chunks in the journal. It is also flushed once a minute, so the size of its objects depends on the speed."""
    plain_bytes = JOURNAL_HEADER_BYTES + JOURNAL_ENTRIES * GEOMETRY.entry_bytes
    noted = set()
    for key in (key for key in scene.bucket.keys(scene.prefix) if "/journal/" in key):
        plain = bytes(Envelope().decode(scene.bucket.read(f"{scene.prefix}/{key}"), plain_bytes, key))
        count = json.loads(plain[:JOURNAL_HEADER_BYTES])["entries"]
        offsets = range(JOURNAL_HEADER_BYTES, plain_bytes, GEOMETRY.entry_bytes)[:count]
        noted |= {index.unpack_entry(plain, at, GEOMETRY, 1, key).index for at in offsets}
    return noted


def test_a_killed_transfer_is_gone_on_with(scene: SiteNamespaces, a: Running, b: Running, gate: Gate) -> None:
    volume_id = a.site.make_volume("transfer", CONTENT)
    assert a.operator.process is not None and b.operator.process is not None
    operators = (a.operator.process.pid, b.operator.process.pid)
    scene.at_a.apply(gated(a.site, scene, gate))
    with (
        gate.holding(Hold("PUT", "/0002/")) as second_attempt,
        gate.holding(Hold("PUT", "/chunks/", passing=STORED_BEFORE_THE_KILL)) as hold,
    ):
        scene.at_a.apply(backup("transfer", source={"volumeID": volume_id}))
        hold.wait()
        until(lambda: gate.done("PUT", "/journal/"), LIMIT_SECONDS, "the journal")
        halfway = scene.at_a.wait(
            "vbk",
            "transfer",
            lambda o: o["status"].get("progress", {}).get("bytesStored", 0) > 0,
            seconds=LIMIT_SECONDS,
        )
        first_pid = kill_the_transfer(a.operator)
        second_attempt.wait()  # the first one may have flushed its journal until it was killed
        noted = chunks_noted(scene)
    done = scene.at_a.wait_phase("vbk", "transfer", "Completed", seconds=LIMIT_SECONDS)
    assert halfway["status"]["phase"] == "Transferring"
    assert "SIGKILL" in str(scene.at_a.events("transfer")), "and the user is told"
    assert done["status"]["transferAttempt"] == 2

    first = chunks_stored(gate, 1)
    second = [each for each in chunks_stored(gate, 2) if each < GEOMETRY.chunk_count]  # without the block hashes
    assert len(set(first) - noted) < JOURNAL_ENTRIES, "a kill loses less than one journal object"
    assert noted <= set(first)
    assert STORED_BEFORE_THE_KILL <= len(first) < CONTENT.used_mib
    assert len(second) == len(set(second)) == CONTENT.used_mib - len(noted)
    assert not noted & set(second), "what the journal knows is not stored again"
    left = [key for key in scene.bucket.keys(scene.prefix) if "/journal/" in key]
    assert left == []
    assert a.site.cloud.temporaries() == []

    scene.at_b.apply(gated(b.site, scene, gate))
    with gate.holding(Hold("GET", "/chunks/", passing=50)) as hold:
        body = restore("transfer", backup_id=done["status"]["backupID"])
        scene.at_b.apply(body)
        hold.wait()
        second_pid = kill_the_transfer(b.operator)
    back = scene.at_b.wait_phase("vrs", "transfer", "Completed", seconds=LIMIT_SECONDS)
    assert "SIGKILL" in str(scene.at_b.events("transfer"))
    restored = back["status"]["volumeID"]
    assert b.site.cloud.temporaries() == []
    named = [v.id for v in b.site.cloud.connection.block_storage.volumes() if v.name == "transfer"]
    assert named == [restored]
    assert b.site.volume_sha256(restored) == a.site.volume_sha256(volume_id)

    assert first_pid != second_pid
    assert operators == (a.operator.process.pid, b.operator.process.pid)
    assert a.operator.process.poll() is b.operator.process.poll() is None
    a.site.cloud.delete_volume(volume_id)
    b.site.cloud.delete_volume(restored)


def test_an_evicted_transfer_continues(scene: SiteNamespaces, a: Running, gate: Gate, tmp_path: Path) -> None:
    """The transfer is a Kubernetes Job, and its node is drained. The test above shows what a second attempt stores."""
    volume_id = a.site.make_volume("evicted", Content(size_gib=1, used_mib=16))
    scene.at_a.apply(gated(a.site, scene, gate))
    a.operator.stop()
    a.operator.settings["CINDERBANK_JOB_RUNNER"] = "kubernetes"
    try:
        with node_for_jobs(a.site, tmp_path) as node:
            a.operator.start()
            with gate.holding(Hold("PUT", "/chunks/", passing=5)) as hold:
                scene.at_a.apply(backup("evicted", source={"volumeID": volume_id}))
                hold.wait()
                node.drain()
                scene.at_a.wait("vbk", "evicted", lambda o: "PodLost" in str(o["status"]), seconds=LIMIT_SECONDS)
            done = scene.at_a.wait_phase("vbk", "evicted", "Completed", seconds=LIMIT_SECONDS)
            a.operator.stop()
    finally:
        del a.operator.settings["CINDERBANK_JOB_RUNNER"]
        a.operator.stop()
        a.operator.start()
    assert done["status"]["transferAttempt"] == 2
    assert a.site.cloud.temporaries() == []
    a.site.cloud.delete_volume(volume_id)
