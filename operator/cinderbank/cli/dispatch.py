"""Runs the command that a command line names, or lists the commands of a group."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterator, Sequence
from itertools import takewhile

from cinderbank.cli import kube_context, registry
from cinderbank.cli.command import build_parser, expand_abbreviations, parse, run_reporting_errors, warn_deprecated
from cinderbank.cli.exit_codes import OK, USAGE
from cinderbank.cli.help_cache import cached_help
from cinderbank.cli.output import streams
from cinderbank.cli.output.sanitize import filter_output
from cinderbank.cli.suggestions import complete_commands


def run(words: Sequence[str]) -> int:
    """Run a command line and return the exit code. Raises SystemExit after --help, and for invalid arguments."""
    line = registry.split(words)
    match line.name, line.rest:
        case "", ["__complete", *typed]:
            from cinderbank.cli.completion import complete

            return complete([*line.early.get("", ()), *typed])
        case "", ["--version", *_]:
            return run(["version"])
        case name, rest if name in registry.GROUPS:
            return _list_commands(name, rest[0] if rest else "")
        case name, rest if {"-h", "--help"} & set(takewhile("--".__ne__, rest)):
            description, declared = cached_help(name)
            parser = build_parser(f"cinderbank {name}", description, declared)
            parser.parse_known_args(expand_abbreviations(name, declared, line.arguments))
    if line.name in registry.SERVICES:
        with streams.require_stdout():
            return _parse_and_run(line)
    with streams.require_stdout() if line.name in registry.NEED_STDOUT else streams.ignore_hangup():
        return run_reporting_errors(line.name, lambda: _parse_and_run(line))


def _parse_and_run(line: registry.CommandLine) -> int:
    with registry.fast_imports():
        function = registry.load(line.name)
    arguments = parse(line.name, function, line.arguments)
    if successor := registry.DEPRECATED.get(line.name):
        warn_deprecated(line.name, "this command", successor)
    for group in line.early:
        if successor := registry.GROUPS[group].early_successor:
            warn_deprecated(line.name, "an option before the subcommand", successor)
    if line.name in registry.SERVICES:  # their output is a log or a protocol, with its own escapes
        return main(line.name, arguments)
    with filter_output(lambda text: complete_commands(text, arguments)):
        return run_reporting_errors(line.name, lambda: main(line.name, arguments))


def main(command: str, arguments: argparse.Namespace) -> int:
    """Run a command whose arguments are already parsed, and return its exit code. Raises CinderbankError."""
    with kube_context.command_scope(has_plan="dry_run" in arguments):
        return registry.load(command)(arguments)


def _list_commands(name: str, word: str) -> int:
    """Print the help of a group and return the exit code. `word` is what the user typed instead of a command."""
    group, program = registry.GROUPS[name], f"cinderbank {name}".rstrip()
    parser = build_parser(program, "\n\n".join([group.description, *_help_sections(name)]), group.early)
    parser.usage = f"{program} {group.usage}"
    parser.epilog = f"`{program} {group.usage.split()[0]} --help` shows the options and examples of a command."
    if word in ("-h", "--help", "help"):
        parser.print_help()
        return OK
    parser.print_help(sys.stderr)
    if word:
        print(f"\n{program}: there is no {'' if name else 'command '}{word!r}", file=sys.stderr)
    return USAGE


def _help_sections(group: str) -> Iterator[str]:
    prefix = f"{group} ".lstrip()
    for heading, commands in registry.SECTIONS.items():
        if texts := {name.removeprefix(prefix): it.summary for name, it in commands.items() if name.startswith(prefix)}:
            yield f"{heading}:\n{format_listing(texts)}"
    yield "\n  ".join(["Examples:", *registry.GROUPS[group].examples])


def format_listing(texts: dict[str, str]) -> str:
    width = max(map(len, texts))
    return "\n".join(f"  {name:<{width}}  {text}" for name, text in texts.items())
