"""`cinderbank bank VERB`: inspects and maintains a bank without Kubernetes and OpenStack.

Exit codes: 0 success; 1 damage was found; 2 no damage was found, but something could not be checked; 64 the command
line or the bank file is wrong; 65 the backup does not exist, is damaged, or is of a newer version; 66 the bank refuses
access (credentials, rights, keys, ReadOnly, another bank than expected); 69 the store is not reliable; 70 an internal
error; 74 a local file cannot be read or written; 75 temporary failure, retry later; 130 interrupted.

Each verb is a function with the decorator `options`; its docstring is the text of --help.
"""

from __future__ import annotations

import argparse
import os
import re
import sys
from collections.abc import Callable, Sequence
from datetime import UTC, datetime, timedelta
from inspect import getdoc
from pathlib import Path
from typing import Any, NoReturn, TypeVar

from cinderbank.bank import layout
from cinderbank.cli import function_of, listing
from cinderbank.errors import AuthRefused, BrokenInvariant, CinderbankError, Forbidden, InvalidSpec, Retryable

OK, DAMAGED, UNCHECKED, USAGE, DATA, REFUSED, UNFIT = 0, 1, 2, 64, 65, 66, 69
BUG, LOCAL_FILE, TRY_AGAIN, INTERRUPTED = 70, 74, 75, 130

FILE_VARIABLE = "CINDERBANK_BANK_FILE"

VERBS = {
    "ls": ("bank_read", "list the backups, newest first"),
    "show": ("bank_read", "show one backup in detail"),
    "stats": ("bank_read", "count backups and bytes, by site"),
    "check": ("bank_read", "check whether backups are complete and undamaged"),
    "repair": ("bank_write", "repair lost or damaged metadata (a dry run unless --run)"),
    "export": ("bank_export", "write the bytes of a backup to a file or to stdout"),
    "copy": ("bank_write", "copy backups into another bank"),
    "delete": ("bank_write", "delete backups"),
    "gc": ("bank_write", "delete what no backup needs any more (a dry run unless --run)"),
    "key ls": ("bank_key", "list the data keys and the keys that open them"),
    "key generate": ("bank_key", "create a random key in a new file"),
    "key add": ("bank_key", "add a key that opens the bank"),
    "key remove": ("bank_key", "remove a key"),
    "verify-store": ("bank_read", "test whether the S3 store is fit for a bank"),
}

F = TypeVar("F", bound=Callable[[argparse.Namespace], int])


class Option:
    """The arguments of `ArgumentParser.add_argument`."""

    def __init__(self, *names: str, **how: Any) -> None:
        self.names, self.how = names, how


def options(*found: Option | Sequence[Option]) -> Callable[[F], F]:
    """Set the options of a verb. Options in a list exclude each other."""

    def mark(verb: F) -> F:
        vars(verb)["options"] = found
        return verb

    return mark


class Parser(argparse.ArgumentParser):
    """An ArgumentParser whose exit code is EX_USAGE; that of argparse, 2, has another meaning here."""

    def error(self, message: str) -> NoReturn:
        self.exit(USAGE, f"{self.prog}: {message}\n`{self.prog} --help` shows the options.\n")


def run(argv: Sequence[str]) -> int:
    """Run one verb and return its exit code. Results go to stdout, everything else to stderr."""
    words = 2 if argv[:1] == ["key"] else 1
    verb, arguments = " ".join(argv[:words]), argv[words:]
    if verb not in VERBS:
        asked = verb.removeprefix("key ") in ("-h", "--help")
        print(
            "usage: cinderbank bank VERB --bank FILE [-o table|json] [OPTIONS]\n\n"
            + listing({name: text for name, (_, text) in VERBS.items()})
            + "\n\n`cinderbank bank VERB --help` shows the options; docs/bank-cli.md has examples.",
            file=sys.stdout if asked else sys.stderr,
        )
        if verb and not asked:
            print(f"\ncinderbank bank: there is no {verb!r}", file=sys.stderr)
        return OK if asked else USAGE
    return guarded(f"bank {verb}", lambda: _run_verb(verb, arguments))


def guarded(command: str, work: Callable[[], int]) -> int:
    """Run a command. An error becomes one line on stderr and an exit code."""
    try:
        return work()
    except CinderbankError as error:
        message = "".join(c if c.isprintable() or c == "\n" else "?" for c in error.message)
        print(f"cinderbank {command}: {error.reason}: {message}", file=sys.stderr)
        return exit_code(error)
    except KeyboardInterrupt:
        print(f"cinderbank {command}: interrupted", file=sys.stderr)
        return INTERRUPTED
    except BrokenPipeError:
        # For example `| head` has ended. Nothing may be written at exit either.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return LOCAL_FILE if command == "bank export" else OK
    except OSError as error:
        where = error.filename or "output"
        print(f"cinderbank {command}: {where}: {error.strerror}", file=sys.stderr)
        return LOCAL_FILE


def parser_of(program: str, description: str | None, declared: Sequence[Option | Sequence[Option]]) -> Parser:
    parser = Parser(prog=program, description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    for each in declared:
        if isinstance(each, Option):
            parser.add_argument(*each.names, **each.how)
        else:
            group = parser.add_mutually_exclusive_group()
            for one in each:
                group.add_argument(*one.names, **one.how)
    return parser


def _run_verb(verb: str, arguments: Sequence[str]) -> int:
    function = function_of(VERBS[verb][0], verb)
    parser = parser_of(f"cinderbank bank {verb}", getdoc(function), (BANK, OUTPUT, *function.options))
    parsed = parser.parse_args(arguments)
    if parsed.bank is None and os.environ.get(FILE_VARIABLE):
        parsed.bank = Path(os.environ[FILE_VARIABLE])
    if parsed.bank is None and verb != "key generate":
        parser.error(f"which bank? Give --bank FILE, or set {FILE_VARIABLE}")
    code: int = function(parsed)
    return code


def exit_code(error: CinderbankError) -> int:
    """Return the exit code for an error; the module's docstring lists them."""
    if isinstance(error, BrokenInvariant):
        return BUG
    if error.reason == "BankNotConsistent":
        return UNFIT
    if isinstance(error, AuthRefused | Forbidden) or error.reason == "BucketNotFound":
        return REFUSED
    if isinstance(error, InvalidSpec):
        return REFUSED if error.reason.startswith("Bank") else USAGE
    if isinstance(error, Retryable):
        return TRY_AGAIN
    return DATA


# --- types of options: argparse shows the text of ArgumentTypeError ------------------------------


def text(is_right: Callable[[str], bool], what: str) -> Callable[[str], str]:
    def read(given: str) -> str:
        if not is_right(given):
            raise argparse.ArgumentTypeError(f"{given!r} is not a valid {what}")
        return given

    return read


def number(least: int, most: int) -> Callable[[str], int]:
    def read(given: str) -> int:
        if not given.isdecimal() or not least <= int(given) <= most:
            raise argparse.ArgumentTypeError(f"{given!r} is not a number from {least} to {most}")
        return int(given)

    return read


_AGE = re.compile(r"([0-9]{1,5})([hdw])")
_HOURS = {"h": 1, "d": 24, "w": 168}


def moment(given: str) -> datetime:
    """Parse a time: `2026-11-22`, `2026-11-22T20:00Z`, or an age: `36h`, `7d`, `4w`. Without an offset it is UTC."""
    age = _AGE.fullmatch(given)
    if age is not None:
        return datetime.now(UTC) - timedelta(hours=int(age[1]) * _HOURS[age[2]])
    try:
        found = datetime.fromisoformat(given)
    except ValueError:
        raise argparse.ArgumentTypeError(
            f"{given!r} is not a time; write 2026-11-22, 2026-11-22T20:00Z or an age like 7d"
        ) from None
    return found if found.tzinfo else found.replace(tzinfo=UTC)


# --- options that several verbs have -------------------------------------------------------------

BACKUP_ID = text(layout.is_backup_id, "backup id (26 letters and digits)")
SITE_NAME = text(layout.is_site, "site name")
DEFAULT_WORKERS = max(4, os.cpu_count() or 1)
"""The default number of threads, which mostly wait for the store."""


def volume_id(given: str) -> str:
    return text(layout.is_uuid, "volume id (a UUID)")(given.lower())


BANK = Option(
    "--bank",
    type=Path,
    metavar="FILE",
    help=f"the bank file (YAML; docs/bank-cli.md); by default the one that {FILE_VARIABLE} names",
)
OUTPUT = Option("-o", "--output", choices=("table", "json"), default="table", help="format of the output")
BACKUP = Option("backup", type=BACKUP_ID, metavar="BACKUP_ID")
BACKUPS = Option("backup", type=BACKUP_ID, metavar="BACKUP_ID", nargs="+")
SITE = Option("--site", type=SITE_NAME, help="site that wrote the backup; needed when several sites have this id")
WORKERS = Option(
    "--workers",
    type=number(1, 64),
    default=DEFAULT_WORKERS,
    metavar="1..64",
    help="number of chunks to read in parallel",
)
RUN = Option("--run", action="store_true", help="make the changes; without it nothing is written")
_WHEN = "this time: 2026-11-22, 2026-11-22T20:00Z, or an age: 36h, 7d"
FILTER = (
    Option("--site", type=SITE_NAME, help="only backups of this site"),
    Option("--volume", type=volume_id, metavar="ID", help="only backups of this Cinder volume"),
    Option("--since", type=moment, metavar="TIME", help=f"only backups started at or after {_WHEN}"),
    Option("--until", type=moment, metavar="TIME", help=f"only backups started before {_WHEN}"),
)
"""The options that select backups."""
