"""Tests when the virtual machine of the page starts and ends, and what the page says if it cannot start."""

import base64
import queue
import signal
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest

from cinderbank.cli.option_types import ClusterOptions
from cinderbank.cli.ui import open_volume
from cinderbank.errors import InvalidSpec, SourceGone
from cinderbank.ui.downloads import Downloads
from cinderbank.ui.file_browser import FileBrowser
from cinderbank.ui.guestfs_appliance import Appliance, ApplianceNotReady
from tests.fakes.backups import BACKUP, SITE

SOURCE = {"namespace": "shop", "bank": "main", "site": SITE, "backupID": BACKUP}


class Starts:
    """An opener that tells of each start and end."""

    def __init__(self, *, is_usable: bool = True) -> None:
        self.events, self._is_usable = queue.Queue[str](), is_usable

    @contextmanager
    def __call__(self, backup: str) -> Iterator[SimpleNamespace]:
        self.events.put(f"start {backup}")
        try:
            yield SimpleNamespace(is_usable=self._is_usable)
        finally:
            self.events.put(f"end {backup}")

    def next(self, count: int) -> list[str]:
        return [self.events.get(timeout=60) for _ in range(count)]


@contextmanager
def running(machine: Appliance) -> Iterator[Appliance]:
    (thread := threading.Thread(target=machine.run)).start()
    try:
        yield machine
    finally:
        machine.stop()
        thread.join()


def test_one_runs_at_a_time_and_one_in_use_is_not_ended() -> None:
    with running(Appliance(starts := Starts())) as machine:
        machine.choose("a")
        with machine.acquire("a", 60) as first:
            pass
        with machine.acquire("a", 60) as second:
            machine.choose("b")
            with pytest.raises(ApplianceNotReady) as refused, machine.acquire("b", 0.05):
                pass
            assert (first is second, refused.value.reason) == (True, "Busy")
            assert starts.next(1) == ["start a"] and starts.events.empty()
        assert starts.next(2) == ["end a", "start b"]
        machine.choose(None)
        assert starts.next(1) == ["end b"]


def test_a_signal_that_does_not_interrupt_its_wait_still_ends_it() -> None:
    machine = Appliance(starts := Starts())
    machine.choose("a")

    def signal_this_thread() -> list[str]:
        try:
            with machine.acquire("a", 60):
                signal.pthread_kill(threading.get_ident(), signal.SIGUSR1)
                return starts.next(2)
        finally:
            machine.stop()

    previous_handler = signal.signal(signal.SIGUSR1, signal.default_int_handler)
    try:
        with ThreadPoolExecutor(1) as pool, pytest.raises(KeyboardInterrupt):
            events = pool.submit(signal_this_thread)
            machine.run()
    finally:
        signal.signal(signal.SIGUSR1, previous_handler)
    assert events.result() == ["start a", "end a"]


def test_an_idle_one_ends_and_can_be_woken() -> None:
    with running(Appliance(starts := Starts(), idle_seconds=0)) as machine:
        for _ in range(2):
            machine.wake("a")
            assert starts.next(2) == ["start a", "end a"]


def test_one_that_was_left_unusable_is_started_again() -> None:
    with running(Appliance(starts := Starts())) as machine:
        machine.choose("a")
        with machine.acquire("a", 60) as first:
            first.is_usable = False
        assert starts.next(3) == ["start a", "end a", "start a"]


def test_one_that_never_works_is_not_started_for_ever() -> None:
    with running(Appliance(Starts(is_usable=False))) as machine:
        machine.choose("a")
        with pytest.raises(SourceGone, match="before it was used"), machine.acquire("a", 60):
            pass


@pytest.fixture
def files(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[FileBrowser]:
    monkeypatch.setenv("PATH", str(tmp_path))
    arguments = ClusterOptions(kubeconfig=str(tmp_path / "none"))
    with running(Appliance(partial(open_volume, arguments))) as machine:
        yield FileBrowser(machine, Downloads())


def test_without_access_to_the_bank_it_does_not_ask_for_guestfish(files: FileBrowser) -> None:
    visit = files.open_files(SOURCE)
    with pytest.raises(InvalidSpec, match="cannot use the kubeconfig"):
        while files.list_files(visit) == {"waiting": "Starting"}:
            pass


def test_an_earlier_visit_can_neither_read_nor_close(files: FileBrowser) -> None:
    earlier, later = files.open_files(SOURCE), files.open_files(SOURCE)
    with pytest.raises(SourceGone, match="others were opened"):
        files.list_files(earlier)
    files.close_files(earlier)
    with pytest.raises(InvalidSpec, match="kubeconfig"):
        while "waiting" in files.list_files(later):
            pass


@pytest.mark.parametrize("name", ["é", "*", *(base64.b64encode(it).decode() for it in (b"", b"..", b"a/b", b"\0"))])
def test_each_part_of_a_path_is_one_name(files: FileBrowser, name: str) -> None:
    with pytest.raises(InvalidSpec, match=r"request\.path"):
        files.download(files.open_files(SOURCE) | {"path": [name]})
