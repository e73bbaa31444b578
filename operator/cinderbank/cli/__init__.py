"""The command line `cinderbank`. table.py lists the commands; each has a file of its name."""

from __future__ import annotations

import io
import sys
from collections.abc import Sequence

from cinderbank import moved
from cinderbank.cli.dispatch import run
from cinderbank.cli.exit_codes import USAGE

USAGE_ERROR = USAGE


def main(argv: Sequence[str] | None = None) -> int:
    """Runs one command and returns its exit code."""
    if isinstance(sys.stdout, io.TextIOWrapper) and sys.stdout.errors == "strict":
        sys.stdout.reconfigure(errors="backslashreplace")  # for a name that the terminal's encoding lacks
    return run(sys.argv[1:] if argv is None else argv)


def complete_for_kubectl() -> int:
    """The program kubectl_complete-cinderbank, which kubectl asks to complete the arguments of its plugin."""
    return main(["__complete", *sys.argv[1:]])


__getattr__ = moved.names_of(__name__)
