"""Declares and parses the options of commands, and converts their errors to exit codes.

A command is a function with the decorator `options`. It gets its typed options (option_types.py) and returns its exit
code; its docstring is the text of --help. Results go to stdout, everything else to stderr.
"""

import argparse
import re
import shlex
import sys
from collections.abc import Callable, Iterable, Sequence
from datetime import timedelta
from inspect import getdoc
from pathlib import Path
from typing import Any, NoReturn

from cinderbank.cli import option_groups
from cinderbank.cli.bank_config.location import FILE_VARIABLE, resolve_bank_place
from cinderbank.cli.exit_codes import INTERRUPTED, LOCAL_FILE, TRY_AGAIN, USAGE, exit_code
from cinderbank.cli.option_types import ClusterOptions, CommandOptions
from cinderbank.cli.output.sanitize import to_printable
from cinderbank.errors import CinderbankError
from cinderbank.text.durations import DURATION_EXAMPLES, read_duration

_MESSAGE_END_CHARACTERS = 400
_TIME_OF_DAY = re.compile(r"\d\d?:\d\d(:[\d.]+)?([ap]m|z|[+-][\d:]+)?", re.IGNORECASE)


class Option:
    """A command-line option. `names` and `how` are the arguments of `ArgumentParser.add_argument`.

    `resolve` gets the option's value and the cluster options, and returns what the command sees. `words` are offered by
    completion.
    """

    def __init__(
        self,
        *names: str,
        resolve: Callable[[Any, ClusterOptions], object] | None = None,
        words: Sequence[str] = (),
        **how: Any,
    ) -> None:
        self.names = names
        self.resolve = resolve
        self.words = words
        self.how = how

    @property
    def attribute(self) -> str:
        """The option's name in the typed options."""
        return str(self.how.get("dest") or max(self.names, key=len).lstrip("-").replace("-", "_"))

    @property
    def is_positional(self) -> bool:
        return not self.names[0].startswith("-")

    @property
    def synopsis(self) -> str:
        """The names and the value, such as `-l, --selector LABELS` or `[VOLUME ...]`."""
        value = self.how.get("metavar") or self.names[-1].lstrip("-").upper()
        if self.is_positional:
            forms = {"?": f"[{value}]", "*": f"[{value} ...]", "+": f"{value} ..."}
            return forms.get(self.how.get("nargs", ""), value)
        names = ", ".join(self.names)
        return names if self.how.get("action") == "store_true" else f"{names} {value}"

    @property
    def is_hidden(self) -> bool:
        return self.how.get("help") == argparse.SUPPRESS


class Command[Options: CommandOptions]:
    """A function, the dataclass of its options, and their declarations."""

    def __init__(
        self, run: Callable[[Options], int], kind: type[Options], declared: Sequence[Option | Sequence[Option]]
    ) -> None:
        self.run = run
        self.kind = kind
        self.declared = declared
        self.description = getdoc(run) or ""


def options[Options: CommandOptions](
    kind: type[Options], *declared: Option | Sequence[Option]
) -> Callable[[Callable[[Options], int]], Command[Options]]:
    """Return a decorator that declares the options of a command. Options in a list are mutually exclusive."""
    return lambda run: Command(run, kind, declared)


def options_of(command: Command[Any]) -> list[Option]:
    return flatten_options(command.declared)


def flatten_options(declared: Iterable[Option | Sequence[Option]]) -> list[Option]:
    return [one for each in declared for one in ([each] if isinstance(each, Option) else each)]


def group_options(command: str, declared: Sequence[Option]) -> dict[str, list[Option]]:
    """Return the visible options of a command by heading, in the order of its help. A group may be empty."""
    visible = [each for each in declared if not each.is_hidden]
    flags = [each for each in visible if not each.is_positional]
    groups = {"Positional arguments": [each for each in visible if each.is_positional]}
    groups |= {heading: [] for heading in option_groups.headings_of(command)}
    for option in flags:
        if len(flags) > option_groups.MAX_UNGROUPED:
            heading = option_groups.heading_of(command, option.names)
        else:
            heading = option_groups.GENERAL
        groups[heading].append(option)
    return groups


class Parser(argparse.ArgumentParser):
    """An ArgumentParser that exits with EX_USAGE, because argparse's exit code 2 has another meaning here."""

    def error(self, message: str) -> NoReturn:
        if len(message) > 2 * _MESSAGE_END_CHARACTERS:  # it quotes a long value, and the remedy follows that
            message = f"{message[:_MESSAGE_END_CHARACTERS]}...{message[-_MESSAGE_END_CHARACTERS:]}"
        self.exit(USAGE, f"{self.prog}: {to_printable(message)}\n`{self.prog} --help` shows the options.\n")


class _GroupedHelpParser(Parser):
    """A parser whose help has a short usage line and groups of options."""

    def __init__(self, program: str, description: str | None, declared: Sequence[Option]) -> None:
        super().__init__(prog=program, description=description, allow_abbrev=False)
        self._declared = declared

    def format_help(self, formatter: argparse.HelpFormatter | None = None) -> str:
        # argparse lists mutually exclusive options in one group. So a second parser, which never parses, lays out the help.
        layout = argparse.ArgumentParser(
            usage=self.usage or self._short_usage(),
            description=self.description,
            epilog=self.epilog,
            formatter_class=argparse.RawDescriptionHelpFormatter,
            add_help=False,
        )
        sections = {}
        command = self.prog.removeprefix("cinderbank ")
        for heading, members in group_options(command, self._declared).items():
            sections[heading] = layout.add_argument_group(heading.lower())  # as argparse writes its own headings
            for option in members:
                sections[heading].add_argument(*option.names, **option.how)
        sections[option_groups.GENERAL].add_argument("-h", "--help", action="help", help="show this help")
        return layout.format_help()

    def _short_usage(self) -> str:
        positional = [each.synopsis for each in self._declared if each.is_positional]
        required = [each.synopsis for each in self._declared if each.how.get("required")]
        return " ".join([self.prog, *positional, *required, "[OPTIONS]"])


def build_parser(program: str, description: str | None, declared: Sequence[Option | Sequence[Option]]) -> Parser:
    parser = _GroupedHelpParser(program, description, flatten_options(declared))
    for each in declared:
        if isinstance(each, Option):
            parser.add_argument(*each.names, **each.how)
        else:
            group = parser.add_mutually_exclusive_group()
            for one in each:
                group.add_argument(*one.names, **one.how)
    return parser


def parse[Options: CommandOptions](name: str, command: Command[Options], words: Sequence[str]) -> Options:
    """Return the typed options of a command. Raises SystemExit after --help, and with `USAGE` if they are invalid."""
    parser = build_parser(f"cinderbank {name}", command.description, command.declared)
    _refuse_unquoted_time(parser, options_of(command), words)
    _refuse_misread_dashes(parser, words)
    parsed = parser.parse_intermixed_args(words)
    values = vars(parsed)
    for option in options_of(command):
        if option.resolve:
            values[option.attribute] = option.resolve(values[option.attribute], _cluster_options_in(parsed))
    return command.kind(**values)


def parse_cluster_options(words: Sequence[str]) -> ClusterOptions:
    """Return the cluster options of a command line that may be incomplete."""
    parsed, _ = build_parser("cinderbank", "", CLUSTER).parse_known_args(words)
    return _cluster_options_in(parsed)


def _cluster_options_in(parsed: argparse.Namespace) -> ClusterOptions:
    return ClusterOptions(namespace=parsed.namespace, context=parsed.context, kubeconfig=parsed.kubeconfig)


def _refuse_misread_dashes(parser: Parser, words: Sequence[str]) -> None:
    """`parse_intermixed_args` would take a name after `--` for an option, such as --yes, and drop the value `--`."""
    names = words[words.index("--") + 1 :] if "--" in words else ()
    for name in names:
        if name.startswith("-") and name != "-":
            parser.error(f"the name {name!r} begins with a dash; write ./{name} for a file, and the ID for a volume")
    for word in words:
        option, _, value = word.partition("=")
        if option.startswith("-") and value == "--":
            parser.error(f"{option} cannot have the value '--'")


def _refuse_unquoted_time(parser: Parser, declared: Sequence[Option], words: Sequence[str]) -> None:
    """Exit with `USAGE` if the shell has split a time in two. Its time of day would be taken for a name."""
    time_options = [each for each in declared if each.how.get("metavar") == "TIME"]
    for index, word in enumerate(words):
        name, has_value, value = word.partition("=")
        if not any(name in each.names for each in time_options):
            continue
        parts = [value, *words[index + 1 : index + 2]] if has_value else words[index + 1 : index + 3]
        if len(parts) == 2 and _TIME_OF_DAY.fullmatch(parts[1]):
            parser.error(f"a time with a space needs quotes: {name} {shlex.quote(' '.join(parts))}")


def run_reporting_errors(command: str, work: Callable[[], int]) -> int:
    try:
        return work()
    except CinderbankError as error:
        print(f"cinderbank {command}: {error.reason}: {to_printable(error.message)}", file=sys.stderr)
        return exit_code(error)
    except KeyboardInterrupt:
        print(f"cinderbank {command}: interrupted", file=sys.stderr)
        return INTERRUPTED
    except MemoryError:
        advice = "raise the limit of the process, such as `ulimit -d`, or lower the bank's concurrentRequests"
        print(f"cinderbank {command}: OutOfMemory: the command has too little memory; {advice}", file=sys.stderr)
        return TRY_AGAIN
    except BrokenPipeError:  # after `| head` a message would be noise
        return LOCAL_FILE
    except OSError as error:
        where = error.filename or "output"
        print(f"cinderbank {command}: {to_printable(str(where))}: {error.strerror}", file=sys.stderr)
        return LOCAL_FILE


# Types of options. argparse shows the text of an ArgumentTypeError.


def text_arg(is_right: Callable[[str], bool], what: str) -> Callable[[str], str]:
    def read(given: str) -> str:
        if not is_right(given):
            raise argparse.ArgumentTypeError(f"{given!r} is not a valid {what}")
        return given

    return read


def int_arg(minimum: int, maximum: int) -> Callable[[str], int]:
    def read(given: str) -> int:
        if not given.isdecimal() or not minimum <= int(given) <= maximum:
            raise argparse.ArgumentTypeError(f"{given!r} is not a number from {minimum} to {maximum}")
        return int(given)

    return read


def duration_arg(given: str) -> timedelta:
    if not (found := read_duration(given)):
        raise argparse.ArgumentTypeError(f"{given!r} is not a duration; write it like {DURATION_EXAMPLES}")
    return found


def argument_type[T](read: Callable[[str], T]) -> Callable[[str], T]:

    def convert(given: str) -> T:
        try:
            return read(given)
        except CinderbankError as error:
            raise argparse.ArgumentTypeError(error.message) from None

    return convert


def keeping_text(read: Callable[[str], object]) -> type[argparse.Action]:
    """Return an action that stores what `read` makes of the value, and in ATTRIBUTE_text the value as it was typed."""

    class KeepText(argparse.Action):
        def __call__(self, parser: object, parsed: argparse.Namespace, text: object, flag: object = None) -> None:
            try:
                setattr(parsed, self.dest, read(str(text)))
            except CinderbankError as error:
                raise argparse.ArgumentError(self, error.message) from None
            setattr(parsed, f"{self.dest}_text", text)

    return KeepText


def not_empty(given: str) -> str:
    """The type of an option whose absence has another meaning, so that an unset shell variable cannot select that."""
    if not given:
        raise argparse.ArgumentTypeError("the value is empty; give a name, or omit the option")
    return given


def parse_pair(given: str) -> tuple[str, str]:
    name, equals, value = given.partition("=")
    if not name or not equals:
        raise argparse.ArgumentTypeError(f"{given!r} is not NAME=VALUE")
    return name, value


def pair_option(name: str, metavar: str, text: str) -> Option:
    return Option(name, type=parse_pair, action="append", default=[], metavar=metavar, help=f"{text}; can be repeated")


def list_option(name: str, text: str, metavar: str = "NAME") -> Option:
    return Option(name, action="append", default=[], metavar=metavar, help=f"{text}; can be repeated")


# Options that many commands have.


def _is_site(name: str) -> bool:
    from cinderbank.bank.layout import is_site  # the import would take a quarter of the time of --help

    return is_site(name)


SITE_NAME = text_arg(_is_site, "site name")
OUTPUT = Option("-o", "--output", choices=("table", "json"), default="table", help="output format")

CLUSTER = (
    Option("-n", "--namespace", help="Kubernetes namespace (default: the namespace of the context)"),
    Option("--context", help="kubeconfig context (default: the current context)"),
    Option("--kubeconfig", metavar="FILE", help="kubeconfig file (default: KUBECONFIG, or ~/.kube/config)"),
)

BANK = Option(
    "--bank",
    resolve=resolve_bank_place,
    metavar="BANK",
    help=f"a bank configuration file (docs/bank-cli.md), a directory such as ./backups, s3://BUCKET/PREFIX,"
    f" or the name of a BackupBank (default: {FILE_VARIABLE}, or the BackupBank of the namespace)",
)

BANK_AND_OUTPUT = (BANK, *CLUSTER, OUTPUT)

CLOUDS_FILE = Option(
    "--clouds-file", type=Path, metavar="FILE", help="path of clouds.yaml (default: the standard locations)"
)

DRY_RUN = Option("--dry-run", action="store_true", help="show what would be done, without doing it")
CONFIRMATION = [DRY_RUN, Option("-y", "--yes", action="store_true", help="proceed without asking for confirmation")]
"""Every command that changes something has these options, even if it never asks for confirmation."""
