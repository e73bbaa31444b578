"""A job's heap has gaps that no chunk fits into. Each test makes them in a process with the settings of a job."""

import json
import os
import subprocess
import sys

import pytest

from cinderbank.jobs.processes import MALLOC_ENV

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs glibc")

PROGRAM = """
import ctypes, json, sys
from cinderbank.jobs import heap_trimming as heap

def note(name):
    found[name] = (heap.resident_bytes() - idle_bytes) >> 20

found, idle_bytes = {}, heap.resident_bytes()
chunks = [b"x" * (4 << 20) for _ in range(int(sys.argv[1]))]
del chunks[::2]
note("with gaps")
heap.shrink_if_large(ctypes.CDLL(None))
note("shrunk")
larger = [b"x" * (5 << 20) for _ in range(8)]
del larger[:-1]
note("after larger ones")
print(json.dumps(found))
"""


def resident_mib(chunk_count):
    environment = {"PYTHONPATH": os.pathsep.join(filter(None, sys.path)), **MALLOC_ENV}
    return json.loads(subprocess.check_output([sys.executable, "-c", PROGRAM, str(chunk_count)], env=environment))


def test_a_large_heap_gives_its_gaps_back_and_gets_no_new_ones():
    assert resident_mib(80) == pytest.approx({"with gaps": 320, "shrunk": 160, "after larger ones": 165}, abs=6)


def test_a_small_heap_keeps_its_memory_for_the_next_chunks():
    assert resident_mib(40) == pytest.approx({"with gaps": 160, "shrunk": 160, "after larger ones": 200}, abs=6)
