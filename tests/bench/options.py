"""The options of `make bench`, which compares cinderbank with other backup programs."""

import argparse
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from tests.bench.names import CEPH_CASES, WORKLOADS

PARTS = (
    "headline", "nights", "locks", "files", "far", "wide",
    "fleet", "peers", "ceph", "transports", "standby", "delta", "restored", "path",
    "import", "text", "commands",
    "growth", "memory", "policies", "backups", "jobs", "cluster", "recovery", "search", "page",
)  # fmt: skip
"""In the order in which they run."""

ONLY = (
    *WORKLOADS,
    "own",
    "encrypted",
    "rclone",
    "restic",
    "first",
    "baseline",
    "more-memory",
    "slow",
    "nearby",
    "layers",
    "pod",
    *CEPH_CASES,
    "pvcs",
    "namespaces",
    "startup",
    "disks",
    "history",
    "clones",
    "read-back",
)
REPORT = "report"
ROUNDS, CEPH_ROUNDS = 2, 3
WITH_MORE_ROUNDS = ("ceph", "standby", "delta", "text")
WITH_ONE_ROUND = ("commands", "restored")


@dataclass(frozen=True, slots=True)
class Options:
    parts: tuple[str, ...]
    """Which parts to run; none to write the report alone."""
    rounds: int
    quick: bool
    only: tuple[str, ...] = ()
    """Workloads of `nights`, tools of `far`, sections of `wide`, or cases of other parts; none for all."""
    into: Path | None = None
    """The folder of the report, if it is not the usual one."""
    has_default_rounds: bool = field(default=False, compare=False)
    namespaces: tuple[int, ...] = field(default=(), kw_only=True)
    """The sizes of parts `cluster` and `recovery`, if they are not the usual ones."""
    seed: int | None = field(default=None, kw_only=True)
    """That of the inputs of parts `commands` and `restored`; None for a new one."""

    def of_part(self, part: str) -> Options:
        if part in WITH_ONE_ROUND and self.has_default_rounds:
            return replace(self, rounds=1)
        return replace(self, rounds=CEPH_ROUNDS) if part in WITH_MORE_ROUNDS and self.has_default_rounds else self

    def wants(self, name: str) -> bool:
        return not self.only or name in self.only


def parse(words: Sequence[str]) -> Options:
    """Exits with 2 and the reason when the words make no sense."""
    parser = argparse.ArgumentParser(prog="python -m tests.bench", description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"{', '.join(PARTS)}; {REPORT} for the report alone")
    parser.add_argument("--quick", action="store_true", help="small volumes, one round")
    parser.add_argument(
        "--rounds",
        type=int,
        help=f"repetitions (default {ROUNDS}; {', '.join(WITH_MORE_ROUNDS)} {CEPH_ROUNDS}; commands and quick 1)",
    )
    parser.add_argument(
        "--only",
        action="append",
        default=[],
        choices=ONLY,
        help="a workload of nights, a tool of far, a section of wide or commands, a case of ceph, cluster or recovery",
    )
    parser.add_argument("--into", type=Path, metavar="FOLDER", help="write the report there, and leave docs/ alone")
    parser.add_argument(
        "--namespaces",
        action="append",
        default=[],
        type=int,
        metavar="N",
        help="a size of cluster and recovery; may be repeated",
    )
    parser.add_argument(
        "--seed", type=int, help="repeat the inputs of a run of commands or restored (default: new ones)"
    )
    chosen = parser.parse_args(list(words))
    unknown = [part for part in chosen.parts if part not in (*PARTS, REPORT)]
    if unknown:
        parser.error(f"no part is called {', '.join(unknown)}; there are {', '.join(PARTS)}")
    if chosen.rounds is not None and chosen.rounds < 1:
        parser.error(f"--rounds is {chosen.rounds}; at least 1")
    if chosen.seed is not None and chosen.seed < 0:
        parser.error(f"--seed is {chosen.seed}; at least 0")
    if chosen.namespaces and (min(chosen.namespaces) < 1 or not (chosen.quick or chosen.into)):
        parser.error("--namespaces must be at least 1, and needs --quick or --into, because docs/ has fixed sizes")
    wanted = chosen.parts or list(PARTS)
    return Options(
        parts=tuple(part for part in PARTS if part in wanted),
        rounds=chosen.rounds or (1 if chosen.quick else ROUNDS),
        quick=chosen.quick,
        only=tuple(chosen.only),
        into=chosen.into,
        namespaces=tuple(sorted(set(chosen.namespaces))),
        seed=chosen.seed,
        has_default_rounds=not (chosen.rounds or chosen.quick),
    )
