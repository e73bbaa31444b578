"""Chooses the test files that reach the most source lines within a budget of CPU time."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass


@dataclass(frozen=True)
class Measurement:
    cpu_seconds: float
    lines: frozenset[tuple[str, int]]
    """The source lines that the file's tests reach, as path and line number."""


def choose_files(files: Mapping[str, Measurement], required: Iterable[str], budget_seconds: float) -> set[str]:
    """Start with the required files, then repeatedly add the file with the most new lines per second that still fits."""
    chosen = set(required)
    reached = set().union(*(files[name].lines for name in chosen))
    budget_seconds -= sum(files[name].cpu_seconds for name in chosen)
    new_lines = {name: set(files[name].lines - reached) for name in sorted(files.keys() - chosen)}
    while fitting := [name for name in new_lines if files[name].cpu_seconds <= budget_seconds]:
        best = max(fitting, key=lambda name: len(new_lines[name]) / files[name].cpu_seconds)
        chosen.add(best)
        budget_seconds -= files[best].cpu_seconds
        gained = new_lines.pop(best)
        for lines in new_lines.values():
            lines.difference_update(gained)
    return chosen
