"""Caches the help and options of all commands, because importing them takes ten times as long as printing the help.
`make crds` writes help_cache.json, and a test fails if it is outdated."""

import argparse
import json
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

from cinderbank.cli import registry
from cinderbank.cli.command import Option

FILE = "help_cache.json"
_CACHED_KEYS = ("action", "choices", "dest", "help", "metavar", "nargs", "required")


class CommandHelp(NamedTuple):
    """A command's description and options, for help and completion only: the options lack types and defaults."""

    description: str
    options: list[Option | list[Option]]


def cached_help(command: str) -> CommandHelp:
    found = _load_cache()[command]
    declared = found["options"]
    return CommandHelp(
        found["help"], [list(map(_load_option, it)) if isinstance(it, list) else _load_option(it) for it in declared]
    )


@cache
def _load_cache() -> Any:
    return json.loads(Path(__file__).with_name(FILE).read_bytes())


def _load_option(stored: dict[str, Any]) -> Option:
    kwargs = {name: value for name, value in stored.items() if name in _CACHED_KEYS}
    if kwargs.get("help") == argparse.SUPPRESS:
        kwargs["help"] = argparse.SUPPRESS  # argparse compares it by identity
    return Option(*stored["names"], words=stored.get("words", ()), **kwargs)


def render() -> str:
    """Return the content of help_cache.json. Imports every command."""
    commands = []
    for name in registry.documented_commands():
        command = registry.load(name)
        declared = [_dump(it) if isinstance(it, Option) else list(map(_dump, it)) for it in command.declared]
        lines = ",".join(f"\n  {json.dumps(each)}" for each in declared)
        commands.append(f'{json.dumps(name)}: {{"help": {json.dumps(command.description)}, "options": [{lines}]}}')
    return "{\n" + ",\n".join(commands) + "\n}\n"


def _dump(option: Option) -> dict[str, Any]:
    how = {name: option.how[name] for name in _CACHED_KEYS if name in option.how and not callable(option.how[name])}
    words = {"words": list(option.words)} if option.words else {}
    return {"names": option.names, **how, **words}
