"""Says in which run, and on which machine, the rows of a table were measured."""

import re
from collections.abc import Mapping

from tests.bench.machine import SHA_INSTRUCTIONS
from tests.bench.measurement import Run

_SHA_REMARKS = {"yes": " with SHA instructions", "no": " without SHA instructions"}


def processor(machine: Mapping[str, str]) -> str:
    """Return the cores and the model, without trademark signs."""
    model = re.sub(r"\((R|TM)\)| Processor| CPU| @", "", machine["processor"])
    return f"{machine['cores']} cores of {model}"


def caption(part: str, run: Run) -> str:
    """Return one line of Markdown. It omits what the run has not recorded."""
    kind = "Quick run" if run.quick else "Run"
    text = f"{kind} of `{part}`, {run.began[:10]}, {processor(run.machine)}"
    text += _SHA_REMARKS.get(run.machine.get(SHA_INSTRUCTIONS, ""), "")
    if "load_average" in run.machine:
        text += f", load {run.machine['load_average']}"
    return f"*{text}.*"
