"""A bank of many thousand backups that takes little memory: a manifest or a commit record is made when it is asked for."""

import hashlib
import threading
import time
import uuid
from bisect import bisect_left, bisect_right, insort
from collections import Counter
from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from functools import lru_cache

from cinderbank import lineage
from cinderbank.bank import layout
from cinderbank.bank.catalog import listing
from cinderbank.bank.format.records import BankHeader
from cinderbank.bank.store.interface import Body, DeleteFailure, ListingRow, ObjectStore, join_body
from cinderbank.facts import BackupId, PointKey, VolumeId
from tests.fakes.backups import NOW, SITE
from tests.fakes.many_backups import BANK_ID, commit_one
from tests.fakes.object_store import MemoryStore

PAGE_ROWS = 1000
RUN = timedelta(hours=1)
COMMITTED_AFTER = timedelta(minutes=10)


def volume_id(number: int) -> VolumeId:
    return VolumeId(str(uuid.UUID(bytes=hashlib.sha256(str(number).encode()).digest()[:16])))


def pvc_tags(number: int) -> dict[str, str]:
    return {lineage.PVC_NAMESPACE_TAG: "shop", lineage.PVC_NAME_TAG: f"data-{number}"}


class LargeBank(ObjectStore):
    """`bank.store.interface.ObjectStore`, with pages as S3 has them. Volume N has the name vol-N and the PVC
    shop/data-N, and all are backed up once an hour. Each backup has a commit record, a manifest and an index part, in
    two copies."""

    def __init__(self, backups: int, volumes: int) -> None:
        self.backups, self.volumes = backups, volumes
        self.now = NOW + RUN * (backups // volumes + 1)
        self.requests: Counter[str] = Counter()
        """A LIST counts once for each page."""
        self.latency_seconds: dict[str, float] = {}
        self._ids = [volume_id(number) for number in range(volumes)]
        self._written = {layout.BANK: BankHeader(BANK_ID, NOW.isoformat()).dump()}
        self._written_at: dict[str, datetime] = {}
        self._lock = threading.Lock()
        self._made = lru_cache(64)(self._make)
        names = [layout.BANK]
        for key in map(self.key, range(backups)):
            names += (layout.commit_record(*key), layout.manifest(*key), layout.index_part(*key, 1, 0))
        self._keys = sorted([*names, *map(layout.second_copy, names)])
        self._written[layout.second_copy(layout.BANK)] = self._written[layout.BANK]

    def key(self, number: int) -> PointKey:
        run, volume = divmod(number, self.volumes)
        return PointKey(SITE, BackupId(f"{listing.first_id(NOW + RUN * run)[:10]}{number:016d}"), self._ids[volume])

    def newest(self, volume: int) -> PointKey:
        return self.key(volume + (self.backups - 1 - volume) // self.volumes * self.volumes)

    def _make(self, number: int) -> dict[str, bytes]:
        store, volume = MemoryStore(), number % self.volumes
        commit_one(store, self.key(number), volume_name=f"vol-{volume}", tags=pvc_tags(volume))
        return store.objects

    def _count(self, verb: str) -> None:
        with self._lock:
            self.requests[verb] += 1
        if verb in self.latency_seconds:
            time.sleep(self.latency_seconds[verb])

    def _has(self, key: str) -> bool:
        place = bisect_left(self._keys, key)
        return self._keys[place : place + 1] == [key]

    def has_stale_listings(self):
        return False

    def where(self) -> str:
        return "memory://large"

    def get(self, key: str, max_bytes: int) -> bytes | None:
        self._count("GET")
        if key in self._written or not self._has(key):
            return self._written.get(key)
        return self._made(int(_backup_in(key)[10:])).get(layout.first_copy(key), b"")

    def head(self, key: str) -> int | None:
        self._count("HEAD")
        return 1 if self._has(key) else None

    def put(self, key: str, body: Body, if_absent: bool = False) -> bool:
        self._count("PUT")
        if not self._has(key):
            insort(self._keys, key)
        elif if_absent:
            return False
        self._written[key], self._written_at[key] = join_body(body), self.now
        return True

    def delete_many(self, keys: Sequence[str]) -> list[DeleteFailure]:
        self._count("DELETE")
        for key in filter(self._has, keys):
            del self._keys[bisect_left(self._keys, key)]
            self._written.pop(key, None)
        return []

    def list_keys(self, prefix: str, delimiter: str = "", start_after: str = "") -> Iterator[ListingRow]:
        place = max(bisect_left(self._keys, prefix), bisect_right(self._keys, start_after))
        end = bisect_left(self._keys, prefix + "~")
        while True:
            self._count("LIST")
            page: list[ListingRow] = []
            while place < end and len(page) < PAGE_ROWS:
                key = self._keys[place]
                folder, found, _ = key[len(prefix) :].partition("/") if delimiter else ("", "", "")
                if found:
                    page.append(ListingRow(f"{prefix}{folder}/", is_prefix=True))
                    place = bisect_left(self._keys, f"{prefix}{folder}0")  # "0" follows "/"
                else:
                    page.append(ListingRow(key, 1, last_modified=self._modified(key)))
                    place += 1
            yield from page
            if place >= end:
                return

    def _modified(self, key: str) -> datetime:
        if key in self._written or "/seals/" not in key:
            return self._written_at.get(key, NOW)
        return NOW + RUN * (int(_backup_in(key)[10:]) // self.volumes) + COMMITTED_AFTER


def _backup_in(key: str) -> str:
    return key[-63:-37] if "/seals/" in key else layout.first_copy(key).split("/")[4]
