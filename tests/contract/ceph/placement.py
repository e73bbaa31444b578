"""Moves the objects of a pool between PGs and OSDs, and checks in the OSDs' reports that they have moved.

Each change is a context manager. Its body runs while the change is under way or in force.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from tests.contract.ceph.clusters import OwnCeph
from tests.contract.ceph.images import Pools
from tests.environment.ceph_cluster import OSDS

Pgs = dict[str, dict[str, Any]]
"""The report of each PG, by its id."""


class Placement:
    def __init__(self, pools: Pools, pool: str) -> None:
        assert isinstance(pools.ceph, OwnCeph)
        self._pools, self._pool, self._cluster = pools, pool, pools.ceph.cluster

    @contextmanager
    def split(self) -> Iterator[None]:
        before = self._settled()
        self._command("osd pool set", pool=self._pool, var="pg_num", val=str(2 * len(before)))
        yield
        after = self._settled()
        assert len(after) == 2 * len(before)
        assert all(after[each]["stat_sum"]["num_objects"] for each in after.keys() - before.keys())

    @contextmanager
    def merge(self) -> Iterator[None]:
        before = self._settled()
        self._command("osd pool set", pool=self._pool, var="pg_num", val=str(len(before) // 2))
        yield
        after = self._settled()
        assert 2 * len(after) == len(before)
        assert self._details()["last_pg_merge_meta"]["source_pgid"] in before.keys() - after.keys()

    @contextmanager
    def backfill(self) -> Iterator[None]:
        """Gives each PG a primary that lacks its data. The backfill is held back until the body has run."""
        wanted = {}
        for name, pg in self._settled().items():
            first, *others = pg["acting"]
            unused = sorted(set(OSDS) - set(pg["acting"]))
            # An erasure-coded PG uses all OSDs, but each position has other data.
            wanted[name] = [*unused, *others] if unused else [*others, first]
        self._command("osd set", key="nobackfill")
        try:
            for name, osds in wanted.items():
                self._command("osd pg-upmap", pgid=name, id=osds)
            self._wait("a backfill", lambda pgs: all("backfill" in pg["state"] for pg in pgs.values()))
            yield
        finally:
            self._command("osd unset", key="nobackfill")
        assert {name: pg["acting"] for name, pg in self._settled().items()} == wanted

    @contextmanager
    def balance_reads(self) -> Iterator[None]:
        """Makes the second OSD of each PG its primary, with the command that the read balancer uses."""
        wanted = {name: pg["acting"][1] for name, pg in self._settled().items()}
        for name, osd in wanted.items():
            self._command("osd pg-upmap-primary", pgid=name, id=osd)
        self._wait("new primaries", lambda pgs: {name: pg["acting_primary"] for name, pg in pgs.items()} == wanted)
        yield
        mappings = self._pools.query("osd dump")["pg_upmap_primaries"]
        assert {each["pgid"]: each["primary_osd"] for each in mappings} == wanted
        for name in wanted:
            self._command("osd rm-pg-upmap-primary", pgid=name)

    def is_erasure_coded(self) -> bool:
        """Also requires that the pool has data."""
        has_data = any(pg["stat_sum"]["num_bytes"] > 4096 for pg in self._settled().values())
        return has_data and bool(self._details()["erasure_code_profile"])

    def _command(self, prefix: str, **arguments: object) -> None:
        self._pools.admin("command", prefix, **arguments)

    def _details(self) -> dict[str, Any]:
        return next(each for each in self._pools.query("osd dump")["pools"] if each["pool_name"] == self._pool)

    def _settled(self) -> Pgs:
        """Waits until the PGs are clean, and are those of the monitor's map. Their reports lag behind it."""

        def is_settled(pgs: Pgs) -> bool:
            pool = self._details()
            return len(pgs) == pool["pg_num_target"] == pool["pg_num"] == pool["pg_placement_num"] and all(
                pg["state"].startswith("active+clean") and pg["acting"] == self._pools.query("pg map", pgid=name)["up"]
                for name, pg in pgs.items()
            )

        return self._wait("clean PGs", is_settled)

    def _wait(self, what: str, condition: Callable[[Pgs], bool]) -> Pgs:
        pgs: Pgs = {}

        def holds() -> bool:
            nonlocal pgs
            pgs = {pg["pgid"]: pg for pg in self._pools.query("pg ls-by-pool", poolstr=self._pool).get("pg_stats", [])}
            return bool(pgs) and condition(pgs)

        self._cluster.wait(f"{what} in pool {self._pool}", holds)
        return pgs
