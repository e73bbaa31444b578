"""The command line `cinderbank`: finds the module of a command, and runs it.

Each command imports only what it needs: the memory of a job counts for every transfer, and it needs neither kopf nor
the Kubernetes client.
"""

from __future__ import annotations

import argparse
import gc
import os
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from importlib import import_module
from pathlib import Path
from typing import Any, get_args

USAGE_ERROR = 64
"""EX_USAGE of sysexits.h: the command line or the settings are wrong, and a retry does not help."""

COMMANDS = {
    "init": ("init", "create the Secrets and the bank of a namespace, and check the cloud"),
    "backup": ("runs", "back up volumes"),
    "restore": ("runs", "show a plan, then restore backups as new volumes"),
    "get": ("look", "list backups, restores, banks, policies and recovery points"),
    "describe": ("look", "say what an object does, why it waits, and what to do"),
    "wait": ("runs", "show the progress of backups and restores until they end"),
    "retry": ("runs", "repeat a failed backup or restore"),
    "cancel": ("runs", "stop a backup or restore"),
    "doctor": ("doctor", "check the installation, the objects and the cloud"),
    "support-bundle": ("doctor", "write objects and logs into one file, without secrets"),
    "ui": ("ui", "serve a web page on localhost that shows volumes and problems, and starts restores"),
    "bank": ("", "inspect and maintain a bank: ls, show, check, export, delete, gc, key, stats"),
    "completion": ("reference", "print the completion script for a shell"),
    "operator": ("", "run the operator: watch VolumeBackups, VolumeRestores and BackupBanks and work on them"),
    "job": ("", "do one transfer, check or collection (started by the operator)"),
    "crds": ("", "print or write the CustomResourceDefinitions"),
    "version": ("", "print the version"),
}
"""Module and summary of each command. The module has a function of that name with the decorator `options`, whose
docstring is the text of --help. Commands without a module read their arguments themselves."""


def main(argv: Sequence[str] | None = None) -> int:
    command, *arguments = _command_first(sys.argv[1:] if argv is None else argv)
    match command:
        case "operator":
            return _operator(arguments)
        case "job":
            with importing():
                from cinderbank.cli import job
            return job.run(arguments)
        case "bank":
            from cinderbank.cli import bank

            return bank.run(arguments)
        case "crds":
            return _crds(arguments)
        case "version" | "--version":
            from cinderbank.config import installed_version

            print(f"cinderbank {installed_version()}")
            return 0
        case "__complete":
            return int(function_of("reference", "complete")(arguments))
        case _ if command in COMMANDS:
            return _run(command, arguments)
    asked = command in ("-h", "--help", "help")
    print(
        "usage: cinderbank COMMAND [OPTIONS]\n\n"
        "Back up OpenStack Cinder volumes into an S3 bank, and restore them at any\n"
        "site that can read it.\n\n"
        f"commands:\n{listing({name: text for name, (_, text) in COMMANDS.items()})}\n\n"
        "`cinderbank COMMAND --help` shows the options of a command.",
        file=sys.stdout if asked else sys.stderr,
    )
    if command and not asked:
        print(f"\ncinderbank: there is no command {command!r}", file=sys.stderr)
    return 0 if asked else USAGE_ERROR


def _command_first(words: Sequence[str]) -> list[str]:
    """As in kubectl, the options that select the cluster may come before the command."""
    place = 0
    while place < len(words) and words[place].partition("=")[0] in ("-n", "--namespace", "--context", "--kubeconfig"):
        place += 1 if "=" in words[place] else 2
    return [words[place], *words[:place], *words[place + 1 :]] if place < len(words) else [""]


def complete_for_kubectl() -> int:
    """The program kubectl_complete-cinderbank, which kubectl asks to complete the arguments of its plugin."""
    return main(["__complete", *sys.argv[1:]])


def function_of(module: str, command: str) -> Any:
    return getattr(import_module(f"cinderbank.cli.{module}"), command.replace("-", "_").replace(" ", "_"))


def _run(command: str, argv: Sequence[str]) -> int:
    from inspect import getdoc

    from cinderbank.cli.bank import guarded, parser_of

    with importing():
        function = function_of(COMMANDS[command][0], command)
    parser = parser_of(f"cinderbank {command}", getdoc(function), function.options)
    return guarded(command, lambda: function(parser.parse_intermixed_args(argv)))


@contextmanager
def importing() -> Iterator[None]:
    """Keeps Python's garbage collector away from the imported modules. That saves a quarter of the time to start."""
    gc.disable()
    yield
    gc.freeze()
    gc.enable()


def listing(texts: dict[str, str]) -> str:
    width = max(map(len, texts))
    return "\n".join(f"  {name:<{width}}  {text}" for name, text in texts.items())


def _operator(argv: Sequence[str]) -> int:
    """Exit code: 0 after SIGTERM or SIGINT, 64 for wrong settings, 1 when the watches broke."""
    from cinderbank.config import LogFormat, LogLevel, SettingsError, load_settings

    parser = argparse.ArgumentParser(
        prog="cinderbank operator",
        description="Watch VolumeBackups, VolumeRestores and BackupBanks and work on them. In a Pod it"
        " uses the Pod's ServiceAccount, elsewhere KUBECONFIG.",
        epilog="Every setting is a CINDERBANK_ variable (docs/reference/settings.md); the options above take precedence.",
    )
    parser.add_argument(
        "--namespace",
        "-n",
        dest="namespaces",
        metavar="NAMES",
        help="comma separated namespaces to serve; all of the cluster when left out",
    )
    parser.add_argument("--log-format", choices=get_args(LogFormat))
    parser.add_argument("--log-level", choices=get_args(LogLevel))
    parser.add_argument("--listen-address", metavar="ADDRESS", help="address of /healthz, /readyz and /metrics")
    parser.add_argument("--listen-port", metavar="PORT", help="port of the same; 0 selects any free one")
    try:
        settings = load_settings(os.environ, **vars(parser.parse_args(argv)))
    except SettingsError as error:
        print(f"cinderbank: {error}", file=sys.stderr)
        return USAGE_ERROR
    with importing():
        from cinderbank.app import run_operator
    return run_operator(settings)


def _crds(argv: Sequence[str]) -> int:
    """Exit code: 0, or 1 when --check finds an outdated file."""
    from cinderbank.api.crds import HEADER, render_all, render_reference
    from cinderbank.cli.reference import commands_reference
    from cinderbank.config import settings_reference
    from cinderbank.metrics import metrics_reference

    parser = argparse.ArgumentParser(
        prog="cinderbank crds", description="Print the CustomResourceDefinitions: cinderbank crds | kubectl apply -f -"
    )
    instead = parser.add_mutually_exclusive_group()
    for name, what in (
        ("--write", "write crds/, their copy in deploy/, and docs/reference/ of that tree"),
        ("--check", "exit with 1 when one of these files would change"),
    ):
        instead.add_argument(name, metavar="TREE", nargs="?", const=Path(), type=Path, help=f"{what} (default: .)")
    arguments = parser.parse_args(argv)
    crds, tree = render_all(), arguments.write or arguments.check
    if tree is None:
        sys.stdout.write("".join(crds.values()))
        return 0
    files = {tree / "crds" / name: text for name, text in crds.items()}
    manifest = tree / "deploy/cinderbank.yaml"
    if manifest.is_file():  # it ends with the CRDs; `make manifest` renders what comes before them
        files[manifest] = manifest.read_text("utf-8").partition(HEADER)[0] + "".join(
            crds[name] for name in sorted(crds)
        )
    pages = {
        "commands": commands_reference,
        "custom-resources": render_reference,
        "settings": settings_reference,
        "metrics": metrics_reference,
    }
    files |= {tree / f"docs/reference/{name}.md": render() for name, render in pages.items()}
    stale = [path for path, text in files.items() if not path.is_file() or path.read_text("utf-8") != text]
    for path in stale:
        if arguments.write is None:
            print(f"{path} is outdated: run `make crds`", file=sys.stderr)
        else:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(files[path], encoding="utf-8")
    return 1 if stale and arguments.write is None else 0
