"""Which restores share a reading of their project."""

from itertools import count

import pytest

from cinderbank.controllers.runs.shared_readings import SharedReadings
from cinderbank.errors import Unavailable
from tests.fakes.clock import FakeClock


def test_a_reading_serves_only_the_restores_that_existed_before_it():
    clock, read = FakeClock(), count(1).__next__
    readings = SharedReadings(clock)
    readings.see("waiting")
    assert [readings.get(uid, "project", "types", read) for uid in ("first", "waiting", "later")] == [1, 1, 2]
    assert readings.get("first", "other project", "types", read) == 3
    clock.advance(60)
    assert readings.get("first", "project", "types", read) == 4


def test_an_error_is_not_shared():
    def fail():
        raise Unavailable("Cinder is down")

    readings = SharedReadings(FakeClock())
    readings.see("second")
    with pytest.raises(Unavailable):
        readings.get("first", "project", "types", fail)
    assert readings.get("second", "project", "types", lambda: "ssd") == "ssd"
