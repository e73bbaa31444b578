"""Runs the requested parts of the benchmark, then writes docs/benchmarks.* from the latest results.

`python -m tests.bench [PART ...] [--quick] [--rounds N]`; `make bench` installs what that needs.
A part replaces only its own results in docs/benchmarks.json, so it can be run by itself. Whatever is
started is ended, also after Ctrl-C.
"""

import os
import signal
import sys
import traceback
from collections.abc import Callable
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from tests.bench import (
    backups,
    ceph,
    cluster,
    commands,
    daily_backups,
    delta,
    far,
    files,
    fleet,
    growth,
    headline,
    imports,
    jobs,
    locks,
    memory,
    page,
    path,
    peers,
    policies,
    recovery,
    report,
    restored,
    search,
    standby,
    text,
    transports,
    wide,
)
from tests.bench.bench import Bench
from tests.bench.ground import ground
from tests.bench.measurement import PartResult
from tests.bench.options import Options, parse
from tests.bench.versions import CURRENT
from tests.environment.paths import CLONE
from tests.environment.progress import Progress

QUICK_RESULTS = CLONE / ".bench" / "quick"
DOCS = CLONE / "docs"
RUN: dict[str, Callable[[Bench, Any], None]] = {
    "headline": headline.run,
    "nights": daily_backups.run,
    "locks": locks.run,
    "files": files.run,
    "far": far.run,
    "wide": wide.run,
    "fleet": fleet.run,
    "peers": peers.run,
    "ceph": ceph.run,
    "transports": transports.run,
    "standby": standby.run,
    "delta": delta.run,
    "restored": restored.run,
    "path": path.run,
    "import": imports.run,
    "text": text.run,
    "commands": commands.run,
    "growth": growth.run,
    "memory": memory.run,
    "policies": policies.run,
    "backups": backups.run,
    "jobs": jobs.run,
    "cluster": cluster.run,
    "recovery": recovery.run,
    "search": search.run,
    "page": page.run,
}


def main(words: list[str]) -> int:
    """0 when every part came to its end (a failed measurement is told in the report), else 1."""
    options = parse(words)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that everything ends with us
    progress = Progress()
    try:
        failed = _run(options, progress)
    except KeyboardInterrupt:
        print("interrupted; what was started has been ended", file=sys.stderr)
        return 130
    if not options.parts:
        _report(options, progress, {})
    if failed:
        print(f"failed: {', '.join(failed)}", file=sys.stderr)
    return 1 if failed else 0


def _run(options: Options, progress: Progress) -> list[str]:
    """The parts that did not come to their end."""
    failed = []

    def save(result: PartResult) -> None:
        _report(options, progress, {result.part: result})

    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # else each process compiles the libraries again
    CURRENT.compile()
    with ground(options) as stage:
        for name in options.parts:
            progress.say(f"part {name} begins")
            began = progress.seconds
            earlier = report.read(_target(options)).get(name)
            bench = Bench(name, options.of_part(name), progress, save, earlier.for_next_run() if earlier else ())
            try:
                RUN[name](bench, stage)
            except Exception:
                traceback.print_exc()
                failed.append(name)
            bench.save()
            progress.say(f"part {name} took {progress.seconds - began:.0f} s")
    return failed


def _target(options: Options) -> Path:
    """A quick run is a rehearsal: its report stays out of docs/."""
    return options.into or (QUICK_RESULTS if options.quick else DOCS)


def _report(options: Options, progress: Progress, new: dict[str, PartResult]) -> None:
    target = _target(options)
    report.write(target, new)
    if find_spec("matplotlib"):
        from tests.bench import plots

        plots.write(target / "benchmarks", report.read(target))
    else:
        progress.say("the plots were not drawn: that needs matplotlib, which `make bench` installs")
    progress.say(f"the report: {target / 'benchmarks.md'}")


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
