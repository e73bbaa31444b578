"""Tests that the files of the test environment survive writers that run at once."""

import stat
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.environment.files import PRIVATE, write_atomically
from tests.environment.openstack.seed import write_clouds

WRITERS = 4
ROUNDS = 20


def at_once(write):
    start = threading.Barrier(WRITERS)

    def writer(number):
        start.wait()
        for _ in range(ROUNDS):
            write(number)

    with ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(writer, range(WRITERS)))


def test_a_reader_sees_one_writers_whole_content(tmp_path):
    path = tmp_path / "settings"
    contents = [str(number) * 20_000 for number in range(WRITERS)]

    def write_and_read(number):
        write_atomically(path, contents[number])
        assert path.read_text() in contents

    at_once(write_and_read)
    assert list(tmp_path.iterdir()) == [path]


def test_every_worker_of_a_suite_can_write_clouds_yaml_at_once(tmp_path):
    path = tmp_path / "clouds.yaml"
    at_once(lambda _number: write_clouds([], path))
    assert stat.S_IMODE(path.stat().st_mode) == PRIVATE


def test_a_failed_write_leaves_no_temporary_file(tmp_path):
    folder = tmp_path / "folder"
    folder.mkdir()
    with pytest.raises(IsADirectoryError):
        write_atomically(folder, "text")
    assert list(tmp_path.iterdir()) == [folder]
