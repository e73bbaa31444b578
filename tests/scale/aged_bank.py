"""Counts the requests and round trips of a bank's operations after many days, on a store in memory.

    python -m tests.scale.aged_bank [VOLUMES DAYS KEPT]

Prints the table of docs/sizing.md, or one row of it. KEPT 0 deletes no backup.
"""

import random
import sys
import tempfile
from dataclasses import replace
from datetime import timedelta
from uuid import UUID

from cinderbank.bank.data import incremental
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.maintenance.gc import GcReport, GcRules, collect
from cinderbank.bank.metadata import state
from cinderbank.bank.verify.check import Checker, CheckPlan, Level
from cinderbank.facts import BackupId, Device, VolumeId
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes.backups import CHUNK, READER, SITE, backup_transfer, bank_on
from tests.fakes.far_store import Cost, FarStore

BANKS = ((1, 1, 0), (1, 30, 0), (1, 365, 0), (1, 90, 30), (20, 14, 7))
COLLECT_DAYS = 7


class AgedBank:
    """Each day rewrites one chunk of each volume, another one each time: so the last backup reuses chunks of all days,
    and no deleted one is forgotten. The last chunk changes every night. A garbage collection runs once a week."""

    def __init__(self, volumes: int, days: int, kept: int = 0) -> None:
        self.store = FarStore()
        self.bank = bank_on(self.store, now=lambda: self.store.now)
        self._geometry = Geometry((days + 1) * CHUNK, CHUNK)
        self._volumes, self._days, self._kept = volumes, days, kept
        chance = random.Random(1)
        with tempfile.NamedTemporaryFile(buffering=0) as disk:
            disk.write(chance.randbytes(self._geometry.size_bytes))
            for day in range(days):
                for index in (day, days):
                    disk.seek(index * CHUNK)
                    disk.write(chance.randbytes(CHUNK))
                for volume in range(volumes):
                    self._back_up(volume, day, disk.name)
                    if kept and day >= kept:
                        assert self.bank.delete(SITE, backup_id(volume, day - kept))
                self.store.now += timedelta(days=1)
                if kept and (days - day) % COLLECT_DAYS == 0:
                    self.collect()

    def _back_up(self, volume: int, day: int, path: str) -> None:
        key, size_bytes = (SITE, backup_id(volume, day), volume_id(volume)), self._geometry.size_bytes
        transfer = backup_transfer(b"")
        transfer = replace(
            transfer,
            backup_id=key[1],
            size_bytes=size_bytes,
            image=Device(key[2], "", size_bytes, path=path),
            source=replace(transfer.source, id=key[2]),
        )
        self.bank.open_session(*key)
        run_backup(transfer, self.bank, None, ProgressMeter(size_bytes, lambda _: None), self._geometry)
        self.commit_cost = self.store.cost(lambda: self.bank.commit(*key))

    def collect(self) -> GcReport:
        report = collect(self.store, SITE, rules=GcRules(max_delete_percent=100))
        assert (report.refusal, report.kept, report.complete) == (None, [], True)
        return report

    def costs(self) -> dict[str, Cost]:
        """Changes the bank: call it once."""
        cost = self.store.cost
        found = {"restore": cost(self._before_a_restore), "check": cost(self._check), "gc": cost(self.collect)}
        begin = cost(self._begin_a_backup)
        found["backup"] = Cost(*(sum(each) for each in zip(begin, self.commit_cost, strict=True)))
        oldest = max(self._days - self._kept, 0) if self._kept else 0
        found["deletion"] = cost(lambda: self.bank.delete(SITE, backup_id(0, oldest)))
        return found

    def _begin_a_backup(self) -> None:
        key = SITE, backup_id(0, self._days), volume_id(0)
        self.bank.open_session(*key)
        intent = state.read_intent(self.store, *key[:2])
        assert intent is not None
        base = incremental.open_base(self.store, intent.bases[0], key[2], self._geometry)
        assert base is not None
        assert sum(map(bool, base.reusable())) == self._geometry.chunk_count
        state.delete_intent(self.store, *key[:2])

    def _before_a_restore(self) -> None:
        newest = backup_id(0, self._days - 1)
        assert self.bank.find(newest, SITE) is not None
        self.bank.pin(SITE, newest, READER)
        assert self.bank.find_chunks(SITE, newest).is_intact
        self.bank.unpin(READER)

    def _check(self) -> None:
        tally = Checker(self.bank, CheckPlan(Level.EXISTENCE), lambda verdict: None).run()
        assert (tally.ok, tally.flaws) == (self._volumes * min(self._days, self._kept or self._days), 0)


def backup_id(volume: int, day: int) -> BackupId:
    return BackupId(f"01KAPZ5J3VQ6Z0C4{day:05}{volume:05}")


def volume_id(volume: int) -> VolumeId:
    return VolumeId(str(UUID(int=volume + 1)))


def main() -> None:
    names = "backup", "restore", "deletion", "check", "gc"
    print("| volumes | nights | kept |", " | ".join(names), "|")
    for volumes, days, kept in [tuple(map(int, sys.argv[1:]))] if sys.argv[1:] else BANKS:
        costs = AgedBank(volumes, days, kept).costs()
        cells = (f"{costs[name].requests:,} ({costs[name].round_trips:,})" for name in names)
        print(f"| {volumes} | {days} | {kept or 'all'} |", " | ".join(cells), "|", flush=True)


if __name__ == "__main__":
    main()
