"""Runs the command that a command line names, or lists the commands of a group."""

import sys
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext
from itertools import takewhile

from cinderbank.bank.store.resources import small_thread_stacks
from cinderbank.cli import kube_context, registry
from cinderbank.cli.command import DRY_RUN, build_parser, options_of, parse, run_reporting_errors
from cinderbank.cli.exit_codes import OK, USAGE
from cinderbank.cli.help_cache import cached_help
from cinderbank.cli.option_types import CommandOptions
from cinderbank.cli.output import streams
from cinderbank.cli.output.sanitize import filter_output
from cinderbank.cli.patience import wait_for_stores
from cinderbank.cli.suggestions import complete_commands


def run(words: Sequence[str]) -> int:
    """Run a command line and return the exit code. Raises SystemExit after --help, and for invalid arguments."""
    line = registry.split(words)
    match line.name, line.rest:
        case "", ["__complete", *typed]:
            from cinderbank.cli.completion import complete

            return complete([*line.early, *typed])
        case "", ["--version", *_]:
            return run(["version"])
        case name, rest if name in registry.GROUPS:
            if rest and rest[0] not in ("-h", "--help", "help"):
                return _refuse_unknown_command(name, rest[0])
            return _list_commands(name, is_asked=bool(rest))
        case name, rest if {"-h", "--help"} & set(takewhile("--".__ne__, rest)):
            description, declared = cached_help(name)
            parser = build_parser(f"cinderbank {name}", description, declared)
            parser.parse_known_args(line.arguments)
    if line.name in registry.SERVICES:
        with streams.require_stdout():
            return _parse_and_run(line)
    with streams.require_stdout() if line.name in registry.NEED_STDOUT else streams.ignore_hangup():
        return run_reporting_errors(line.name, lambda: _parse_and_run(line))


def _parse_and_run(line: registry.CommandLine) -> int:
    with registry.fast_imports():
        command = registry.load(line.name)
    arguments = parse(line.name, command, line.arguments)
    if line.name in registry.SERVICES:  # their output is a log or a protocol, with its own escapes
        return command.run(arguments)

    def check_and_run() -> int:
        nonlocal arguments  # the check can make --bank explicit, which suggested commands need too
        with kube_context.command_scope(has_plan=DRY_RUN in options_of(command)):
            arguments = arguments.checked()
            with _waiting(line.name, arguments), small_thread_stacks():
                return command.run(arguments)

    with filter_output(lambda text: complete_commands(text, arguments)):
        return run_reporting_errors(line.name, check_and_run)


def _waiting(name: str, arguments: CommandOptions) -> AbstractContextManager[None]:
    if name in registry.DO_NOT_WAIT:
        return nullcontext()
    return wait_for_stores(getattr(arguments, "timeout", None))  # many commands have no --timeout


def _refuse_unknown_command(group: str, word: str) -> int:
    """Say in one line that the group has no such command, and which one the user may have meant."""
    program = f"cinderbank {group}".rstrip()
    if similar := _most_similar(word, list(registry.commands_in(group))):
        advice = f"Did you mean `{program} {similar}`?"
    else:
        advice = f"`{program} --help` lists the commands."
    print(f"{program}: there is no command {word!r}. {advice}", file=sys.stderr)
    return USAGE


def _most_similar(word: str, commands: Sequence[str]) -> str | None:
    """Compare with the last word of each command, so that `prune` leads to `bank prune`. The first one wins a tie."""
    from difflib import get_close_matches  # only a mistake should pay for the import

    by_last_word = {name.split()[-1]: name for name in reversed(commands)}
    matches = get_close_matches(word.lower(), by_last_word, n=1)
    return by_last_word[matches[0]] if matches else None


def _list_commands(name: str, *, is_asked: bool) -> int:
    """Print the help of a group and return the exit code. Without --help, the missing command is a usage error."""
    group, program = registry.GROUPS[name], f"cinderbank {name}".rstrip()
    parser = build_parser(program, "\n\n".join([group.description, *_help_sections(name)]), group.early)
    parser.usage = f"{program} {group.usage}"
    parser.epilog = f"`{program} {group.usage.split()[0]} --help` shows the options and examples of a command."
    parser.print_help(sys.stdout if is_asked else sys.stderr)
    return OK if is_asked else USAGE


def _help_sections(group: str) -> Iterator[str]:
    prefix = f"{group} ".lstrip()
    for heading, commands in registry.SECTIONS.items():
        if texts := {name.removeprefix(prefix): it.summary for name, it in commands.items() if name.startswith(prefix)}:
            yield f"{heading}:\n{format_listing(texts)}"
    yield "\n  ".join(["Examples:", *registry.GROUPS[group].examples])


def format_listing(texts: dict[str, str]) -> str:
    width = max(map(len, texts))
    return "\n".join(f"  {name:<{width}}  {text}" for name, text in texts.items())
