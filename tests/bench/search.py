"""Part `search`: the requests and the memory that it takes to find backups in a large bank."""

from __future__ import annotations

import time
import tracemalloc
from collections.abc import Callable
from functools import partial

from cinderbank.bank.bank import StoredBank
from cinderbank.client import points
from cinderbank.facts import BackupSelector, Chosen, VolumeId
from tests.bench.bench import Bench
from tests.bench.measurement import Measurement
from tests.bench.names import OWN
from tests.fakes.backups import SITE
from tests.fakes.large_bank import LargeBank, claim_tags, volume_id

LATENCY_SECONDS = {"GET": 0.03, "LIST": 0.15}
FURTHER = 20


def run(bench: Bench, stage: None) -> None:
    """Once each: the counts are always the same."""
    volumes, sizes = (100, (1000, 3000)) if bench.options.quick else (3000, (10_000, 100_000))
    for backups in sizes:
        _measure(bench, LargeBank(backups, volumes))


def _measure(bench: Bench, store: LargeBank) -> None:
    def opened() -> StoredBank:
        return StoredBank(store, SITE, read_only=True, now=lambda: store.now)

    def find(bank: StoredBank, volume: int, selector: BackupSelector) -> None:
        found = bank.select(selector)
        if not isinstance(found, Chosen) or found.backup_id != store.newest(volume).backup_id or found.warnings:
            raise AssertionError(found)

    def claims(bank: StoredBank, volumes: range) -> None:
        for volume in volumes:
            find(bank, volume, BackupSelector(tags=claim_tags(volume)))

    def everything(bank: StoredBank) -> None:
        numbers = {volume_id(number): number for number in range(store.volumes)}
        for site, each in points.volumes_in_bank(bank, None):
            find(bank, numbers[VolumeId(each)], BackupSelector(site=site, volume_id=VolumeId(each)))
        points.history_in_bank(bank, None)

    def note(action: str, **measured: float) -> None:
        case, counts = f"{store.backups:,}", dict(store.requests)
        seconds, peak_mib = measured.get("seconds"), measured.get("peak_mib")
        bench.note(Measurement(action, OWN, case, seconds=seconds, peak_mib=peak_mib, counts=counts))
        store.requests.clear()

    name, bank = BackupSelector(volume_name="vol-7"), opened()
    note("one name", peak_mib=_peak_mib(partial(find, opened(), 7, name)))
    note("one claim", peak_mib=_peak_mib(partial(claims, bank, range(1))))
    note(f"{FURTHER} further claims", peak_mib=_peak_mib(partial(claims, bank, range(1, FURTHER + 1))))
    note("`--all`", peak_mib=_peak_mib(partial(everything, opened())))
    store.latency_seconds, began = LATENCY_SECONDS, time.monotonic()
    find(opened(), 7, name)
    note("one name, with latency", seconds=round(time.monotonic() - began, 1))


def _peak_mib(act: Callable[[], None]) -> float:
    tracemalloc.start()
    try:
        act()
        return round(tracemalloc.get_traced_memory()[1] / 2**20, 1)
    finally:
        tracemalloc.stop()
