"""Draws the plots of docs/benchmarks.md as SVG files."""

from collections.abc import Callable
from itertools import accumulate
from pathlib import Path

import matplotlib as mpl
from matplotlib.figure import Figure

from tests.bench import names
from tests.bench.figures import Results, nightly
from tests.bench.tables import MIB, WORKLOADS, Rows

# The same results give the same file.
mpl.rcParams.update({"svg.hashsalt": "cinderbank", "svg.fonttype": "none", "font.size": 9})
OURS, THEIRS, THIRD = "tab:blue", "tab:orange", "tab:gray"


def _days(figure: Figure, rows: Rows) -> None:
    figure.set_size_inches(8, 4.4)
    for axes, (workload, title) in zip(figure.subplots(2, 3, sharex=True).flat, WORKLOADS.items(), strict=True):
        for tool, color in ((names.OWN, OURS), (names.ZSTD, THEIRS), (names.RESTIC, THIRD)):
            sizes = [each / MIB for each in nightly(rows, workload, tool, names.STORED_BYTES)[1:]]
            axes.plot([0, *accumulate(sizes)], color=color, label=tool)
        axes.set(title=title, xlim=(0, None), ylim=(0, None))
        axes.grid(alpha=0.3)
    figure.legend(*axes.get_legend_handles_labels(), loc="outside upper center", ncols=3, frameon=False)
    figure.supxlabel("days")
    figure.supylabel("MiB stored since the first backup")


PLOTS: dict[str, tuple[str, Callable[[Figure, Rows], None]]] = {"nights": ("nights", _days)}
"""By the name of its file: the part that a plot shows, and what draws it."""


def write(folder: Path, results: Results) -> None:
    """The plots of the parts that have results."""
    folder.mkdir(parents=True, exist_ok=True)
    for name, (part, draw) in PLOTS.items():
        if part in results:
            figure = Figure(layout="constrained")
            draw(figure, results[part].measurements)
            figure.savefig(folder / f"{name}.svg", metadata={"Date": None})
