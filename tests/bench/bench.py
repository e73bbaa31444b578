"""Runs one part of the benchmark. A failed measurement does not stop the others."""

import os
import secrets
import subprocess
import time
from collections.abc import Callable, Iterable, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime

from tests.bench.calibration import calibrate
from tests.bench.cost import Watch, machine_cpu_seconds
from tests.bench.machine import describe
from tests.bench.measurement import Measurement, PartResult
from tests.bench.names import PROCESS_BEGAN, PROCESS_ENDED
from tests.bench.options import Options
from tests.environment.paths import CLONE
from tests.environment.progress import Progress

ERROR_CHARS = 500


class OtherBytes(ValueError):
    """A restored volume differs from its source."""

    def __init__(self, tool: str) -> None:
        super().__init__(f"{tool} restored other bytes: no time of it means anything")


@dataclass(frozen=True, slots=True)
class Done:
    """What an action can tell of itself, where the one who calls it could not see it."""

    stages: Mapping[str, float] = field(default_factory=dict)
    cpu_seconds: float | None = None
    api_writes: Mapping[str, int] = field(default_factory=dict)
    counts: Mapping[str, int] = field(default_factory=dict)


class Bench:
    """Collects the measurements of a part."""

    def __init__(
        self,
        part: str,
        options: Options,
        progress: Progress,
        save: Callable[[PartResult], None] = lambda _: None,
        earlier: Iterable[Measurement] = (),
    ) -> None:
        self._save = save
        self._earlier = earlier
        self.part = part
        self.options = options
        self.say = progress.say
        self.versions: dict[str, str] = {}
        self._began = _now()
        self._commit = commit()
        self._loads: list[float] = []
        self._rows: list[Measurement] = []
        self._calibrations: list[float] = []
        self.calibrate()

    def calibrate(self) -> None:
        """Call it when nothing else is under way."""
        self._calibrations.append(calibrate())
        self._loads.append(os.getloadavg()[0])

    def choose_seed(self) -> int:
        """Return the seed of the inputs. It is new unless `--seed` gives one, so that nothing can be tuned to them."""
        seed = secrets.randbelow(1 << 31) if self.options.seed is None else self.options.seed
        self.say(f"the inputs come from --seed {seed}")
        return seed

    def measure(self, about: Measurement, act: Callable[[], Done | None], watch: AbstractContextManager[Watch]) -> bool:
        """Do it and note what it cost, or why it failed; whether it succeeded."""
        machine, began = machine_cpu_seconds(), time.monotonic()
        try:
            with watch as watched:
                done = act() or Done()
                seconds = time.monotonic() - began
        except Exception as error:
            self.failed(about, error)
            return False
        self._loads.append(os.getloadavg()[0])
        watched_cpu = watched.cpu_seconds if done.cpu_seconds is None else done.cpu_seconds
        stages = dict(done.stages)
        if stages and watched.seen_at:
            stages |= {PROCESS_BEGAN: watched.seen_at[0] - began, PROCESS_ENDED: watched.seen_at[-1] - began}
        row = replace(
            about,
            seconds=round(seconds, 3),
            mover_cpu_seconds=round(watched_cpu, 2),
            machine_cpu_seconds=round(machine_cpu_seconds() - machine, 2),
            peak_mib=round(watched.peak_mib, 1),
            stages={name: round(at, 2) for name, at in sorted(stages.items(), key=lambda each: each[1])},
            api_writes=done.api_writes,
            counts=done.counts,
        )
        self._rows.append(row)
        job = f" (Job {stages[PROCESS_ENDED] - stages[PROCESS_BEGAN]:.1f} s)" if PROCESS_ENDED in stages else ""
        self.say(f"{_named(about)}: {seconds:.1f} s{job}, {row.mover_cpu_seconds} s CPU, {row.peak_mib} MiB")
        if row.stages:
            self.say(
                "    " + ", ".join(f"{name} {value}" for name, value in (*row.stages.items(), *row.counts.items()))
            )
        return True

    def count(self, counts: Mapping[str, int]) -> None:
        """What was counted of the last measurement."""
        self._rows[-1] = replace(self._rows[-1], counts=counts)

    def keep(self, is_kept: Callable[[Measurement], bool]) -> None:
        """Takes over those of the measurements of this part's last run."""
        self._rows += filter(is_kept, self._earlier)

    def drop(self, case: str) -> None:
        """Forgets all measurements of this case."""
        self._rows = [row for row in self._rows if row.case != case]

    def confirm(self, check: Callable[[], object]) -> None:
        """If the check raises, the last measurement has failed after all, and the part ends."""
        try:
            check()
        except Exception as error:
            self.failed(self._rows.pop(), error)
            raise

    def failed(self, about: Measurement, error: Exception) -> None:
        """What could not be measured, and why."""
        text = f"{type(error).__name__}: {error}"[:ERROR_CHARS]
        self._rows.append(replace(about, error=text))
        self.say(f"{_named(about)}: FAILED, {text}")

    def tidy(self, act: Callable[[], object]) -> None:
        """Clean up; what cannot be cleaned is told, and takes no result with it."""
        try:
            act()
        except Exception as error:
            self.say(f"could not clean up: {type(error).__name__}: {error}"[:ERROR_CHARS])

    def save(self) -> None:
        """Write the results so far, if there are any. Call it when nothing else is under way."""
        if self._rows:
            self._save(self.result())

    def note(self, row: Measurement) -> None:
        """What was measured in another way."""
        self._rows.append(row)
        told = f"{row.seconds} s, {row.peak_mib} MiB" if row.seconds is not None else dict(row.counts)
        self.say(f"{_named(row)}: {row.error or told}")

    def result(self) -> PartResult:
        self.calibrate()
        return PartResult(
            part=self.part,
            began=self._began,
            ended=_now(),
            machine={**describe(), "load_average": f"{min(self._loads):.1f}..{max(self._loads):.1f}"},
            commit=self._commit,
            quick=self.options.quick,
            rounds=self.options.rounds,
            calibration_seconds=tuple(round(each, 4) for each in self._calibrations),
            versions=self.versions,
            measurements=tuple(self._rows),
        )


def _named(row: Measurement) -> str:
    return f"{row.case}, round {row.round + 1}, {row.tool}: {row.action}"


def _now() -> str:
    return datetime.now(UTC).isoformat(timespec="seconds")


def commit() -> str:
    """The commit that is measured, with a `+` when files that git knows are changed."""
    try:
        head = _git("rev-parse", "--short=12", "HEAD")
        return head + ("+" if _git("status", "--porcelain", "--untracked-files=no") else "")
    except OSError, subprocess.CalledProcessError:
        return "unknown"


def _git(*words: str) -> str:
    done = subprocess.run(["git", *words], cwd=CLONE, capture_output=True, text=True, check=True)
    return done.stdout.strip()
