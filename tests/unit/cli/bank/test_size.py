"""The size of a bank, in `bank stats` and in the result of a garbage collection Job."""

import json

import pytest

from cinderbank.bank import layout
from cinderbank.bank.maintenance.size import measure_current_bytes
from cinderbank.cli import main
from cinderbank.cli.bank.as_job import run_gc
from cinderbank.errors import Unavailable
from cinderbank.jobs.job import GC, JobEventReader
from cinderbank.ports.jobs import GcEnded, GcRequest
from cinderbank.text.size_format import format_binary_size
from tests.fakes.backups import SITE
from tests.golden.make_banks import Story
from tests.unit.bank.test_golden_banks import Golden


def size_of(store):
    return sum(map(len, store.objects.values()))


@pytest.fixture
def bank():
    """Its only backup has added nothing, because all of its chunks are those of a deleted one."""
    story = Story()
    story.back_up(1, "abc")
    story.back_up(2, "abc")
    story.delete(1)
    return story.bank(), story.store


def test_stats_shows_the_size_beside_what_the_backups_added(bank, tmp_path, capsys):
    _, store = bank
    for key, body in store.objects.items():
        (tmp_path / key).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / key).write_bytes(body)
    stats = ["bank", "stats", f"--bank={tmp_path}"]
    assert main([*stats, "-o", "json"]) == 0
    found = json.loads(capsys.readouterr().out)
    assert (found["sites"][SITE]["storedBytes"], found["currentBytes"]) == (0, size_of(store))
    assert main(stats) == 0
    assert format_binary_size(size_of(store)) in capsys.readouterr().out
    assert main([*stats, f"--site={SITE}", "-o", "json"]) == 0
    assert json.loads(capsys.readouterr().out)["currentBytes"] is None


def test_the_size_has_every_kind_of_object_but_no_other_bank():
    store = Golden("d1297eaa/history").store
    own_bytes = size_of(store)
    store.put("team-a/bank.json", b"another bank")
    assert measure_current_bytes(store) == own_bytes


def test_a_job_reports_what_it_left_in_the_bank(bank):
    found, store = bank
    ended = run_gc(GcRequest(100), found)
    assert (ended.current_bytes, ended.live_backups) == (size_of(store), 1)


def test_a_failed_measurement_does_not_fail_the_garbage_collection(bank):
    found, store = bank

    def fail_the_measurement(count, verb, key):
        if (verb, key) == ("LIST", layout.SECOND):
            raise Unavailable("the store is away")

    store.before_request = fail_the_measurement
    ended = run_gc(GcRequest(100), found)
    assert (ended.complete, ended.current_bytes) == (True, None)


def test_the_result_of_a_job_of_version_050_is_read():
    reader = JobEventReader(GC, secrets=())
    reader.read(
        b'{"event":"result","freed_objects":3,"freed_bytes":300,"refused_deletes":0,"complete":true,'
        b'"kept_volumes":0,"kept_message":null}'
    )
    reader.end(0, "")
    assert reader.facts == GcEnded(3, 300, 0, complete=True, current_bytes=None)
