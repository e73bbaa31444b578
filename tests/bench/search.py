"""Part `search`: the requests and the memory that it takes to find backups in a large bank."""

import gc
import multiprocessing
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from cinderbank.bank.bank import StoredBank
from cinderbank.client.catalog import from_bank
from cinderbank.facts import BackupSelector, SelectedBackup, VolumeId
from tests.bench.bench import Bench
from tests.bench.measurement import Measurement
from tests.bench.names import OWN
from tests.fakes.backups import SITE
from tests.fakes.large_bank import LargeBank, pvc_tags, volume_id

LATENCY_SECONDS = {"GET": 0.03, "LIST": 0.15}
FURTHER = 20


def run(bench: Bench, stage: None) -> None:
    """Once each: the counts are always the same."""
    volumes, sizes = (100, (1000, 3000)) if bench.options.quick else (3000, (10_000, 100_000))
    for backups in sizes:
        _measure(bench, LargeBank(backups, volumes))


def _measure(bench: Bench, store: LargeBank) -> None:
    def find(bank: StoredBank, volume: int, selector: BackupSelector) -> None:
        found = bank.select(selector)
        if not isinstance(found, SelectedBackup) or found.backup_id != store.newest(volume).backup_id or found.warnings:
            raise AssertionError(found)

    def pvcs(bank: StoredBank, volumes: range) -> None:
        for volume in volumes:
            find(bank, volume, BackupSelector(tags=pvc_tags(volume)))

    def everything(bank: StoredBank) -> None:
        numbers = {volume_id(number): number for number in range(store.volumes)}
        for site, each in from_bank.volumes_in_bank(bank, None):
            find(bank, numbers[VolumeId(each)], BackupSelector(site=site, volume_id=VolumeId(each)))
        from_bank.history_in_bank(bank, None)

    def note(action: str, act: Callable[[], None], before: Callable[[], None] = lambda: None) -> None:
        counts, peak_mib, seconds = _in_a_child(store, before, act)
        timed = round(seconds, 1) if store.latency_seconds else None
        bench.note(Measurement(action, OWN, f"{store.backups:,}", seconds=timed, peak_mib=peak_mib, counts=counts))

    bank = StoredBank(store, SITE, read_only=True, now=lambda: store.now)  # each child gets it unused
    name, pvc = partial(find, bank, 7, BackupSelector(volume_name="vol-7")), partial(pvcs, bank, range(1))
    note("one name", name)
    note("one claim", pvc)
    note(f"{FURTHER} further claims", partial(pvcs, bank, range(1, FURTHER + 1)), before=pvc)
    note("`--all`", partial(everything, bank))
    store.latency_seconds = LATENCY_SECONDS
    note("one name, with latency", name)


def _in_a_child(
    store: LargeBank, before: Callable[[], None], act: Callable[[], None]
) -> tuple[dict[str, int], float, float]:
    """Requests and seconds of `act`, and by how many MiB it and `before` made the process grow. A process of its own has
    no memory that an earlier row has freed."""
    context = multiprocessing.get_context("fork")
    results, sender = context.Pipe(duplex=False)

    def work() -> None:
        gc.freeze()
        Path("/proc/self/clear_refs").write_text("5")  # resets VmHWM
        at_first = _peak_kib()
        before()
        store.requests.clear()
        began = time.monotonic()
        act()
        sender.send((dict(store.requests), round((_peak_kib() - at_first) / 1024, 1), time.monotonic() - began))

    child = context.Process(target=work, daemon=True)
    child.start()
    sender.close()
    try:
        return results.recv()
    finally:
        child.join()


def _peak_kib() -> int:
    return int(Path("/proc/self/status").read_text().partition("VmHWM:")[2].split()[0])
