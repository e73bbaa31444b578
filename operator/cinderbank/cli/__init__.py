"""The `cinderbank` CLI. registry.py lists the commands and the module of each."""

import sys
from collections.abc import Sequence

from cinderbank.cli.dispatch import run
from cinderbank.cli.exit_codes import LOCAL_FILE, OK
from cinderbank.cli.output import streams


def main(argv: Sequence[str] | None = None) -> int:
    """Run one command and return its exit code, which is never 0 if a part of stdout was lost."""
    with streams.tolerate_write_errors():
        try:
            return run(sys.argv[1:] if argv is None else argv) or _check_stdout()
        except SystemExit as end:  # after --help
            if not end.code and (code := _check_stdout()):
                return code
            raise


def _check_stdout() -> int:
    if (error := streams.flush_error(sys.stdout)) is None:
        return OK
    if not isinstance(error, BrokenPipeError):  # after `| head` a message would be noise
        print(f"cinderbank: the command has succeeded, but its output is lost: {error.strerror}", file=sys.stderr)
    return LOCAL_FILE


def complete_for_kubectl() -> int:
    """Run kubectl_complete-cinderbank, the program that kubectl calls to complete the arguments of its plugin."""
    return main(["__complete", *sys.argv[1:]])
