"""Chooses the test files that reach the most source lines within a budget of CPU time."""

from __future__ import annotations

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
    while fitting := [name for name in sorted(files.keys() - chosen) if files[name].cpu_seconds <= budget_seconds]:
        best = max(fitting, key=lambda name: len(files[name].lines - reached) / files[name].cpu_seconds)
        chosen.add(best)
        reached |= files[best].lines
        budget_seconds -= files[best].cpu_seconds
    return chosen
