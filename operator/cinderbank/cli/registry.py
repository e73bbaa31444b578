"""The table of all commands. Dispatch, help, completion and docs/reference/commands.md are derived from it.

The table names modules, and only that of the chosen command is imported: the memory of a job counts for every transfer,
and it needs neither kopf nor the Kubernetes client.
"""

from __future__ import annotations

import gc
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from importlib import import_module
from typing import Any, NamedTuple

from cinderbank.cli.command import BANK_AND_OUTPUT, CLUSTER, Function, Option


class Command(NamedTuple):
    module: str
    """Below cinderbank.cli. It has a function of its own name. Empty for a group of commands."""
    summary: str


COMMANDS = {
    "init": Command("init", "create the Secrets and the bank of a namespace, and check the cloud"),
    "backup": Command("backup", "back up volumes"),
    "restore": Command("restore.command", "show a plan, then restore backups as new volumes"),
    "files": Command("", "list and fetch single files of a backup, without restoring the volume"),
    "files ls": Command("files.ls", "list a folder of a backup"),
    "files get": Command("files.get", "fetch files and folders of a backup"),
    "schedule": Command("schedule", "back up volumes regularly: create a policy, or print its YAML"),
    "delete": Command("delete", "delete backups with their data, policies and other objects"),
    "get": Command("get", "list volumes, backups, restores, banks, policies and recovery points"),
    "describe": Command("describe", "say what an object does, why it waits, and what to do"),
    "logs": Command("logs", "show the Events and log lines of an object, or the log of the operator"),
    "wait": Command("wait", "show the progress of backups and restores until they end"),
    "retry": Command("retry", "repeat a failed backup or restore"),
    "cancel": Command("cancel", "stop a backup or restore"),
    "doctor": Command("doctor", "check the installation, the objects and the cloud"),
    "support-bundle": Command("support_bundle", "write objects and logs into one file, without secrets"),
    "ui": Command("ui", "serve a web page on localhost that shows volumes and problems, and acts on them"),
    "bank": Command("", "inspect and maintain a bank; needs neither Kubernetes nor OpenStack"),
    "bank ls": Command("bank.ls", "list the backups, newest first"),
    "bank show": Command("bank.show", "show one backup in detail"),
    "bank stats": Command("bank.stats", "count backups and bytes, by site"),
    "bank check": Command("bank.check", "check whether backups are complete and undamaged"),
    "bank repair": Command("bank.repair", "repair lost or damaged metadata (a dry run unless --run)"),
    "bank history": Command("bank.history", "show when backups were deleted or damaged, from the bucket's versions"),
    "bank import": Command("bank.import_image", "store a disk image, a block device or stdin as a backup"),
    "bank export": Command("bank.export", "write the bytes of a backup to a file or to stdout"),
    "bank serve": Command("bank.serve", "serve a backup as a read-only NBD disk"),
    "bank copy": Command("bank.copy", "copy backups into another bank"),
    "bank delete": Command("bank.delete", "delete backups"),
    "bank prune": Command("bank.prune", "delete old backups by the retention rules of policies"),
    "bank gc": Command("bank.gc", "delete what no backup needs any more (a dry run unless --run)"),
    "bank lock": Command("bank.lock", "lock backups again as their seals claim (a dry run unless --run)"),
    "bank key": Command("", "manage the keys of an encrypted bank"),
    "bank key ls": Command("bank.key_ls", "list the data keys and the keys that open them"),
    "bank key generate": Command("bank.key_generate", "create a random key in a new file"),
    "bank key add": Command("bank.key_add", "add a key that opens the bank"),
    "bank key remove": Command("bank.key_remove", "remove a key"),
    "bank key rotate": Command("bank.key_rotate", "add a key, then remove another (deprecated)"),
    "bank policy": Command("bank.policy", "print the least rights of a site's S3 keys, or the lifecycle rule"),
    "bank verify-store": Command("bank.verify_store", "test whether the S3 store is fit for a bank"),
    "completion": Command("completion", "print the completion script for a shell"),
    "operator": Command(
        "operator", "run the operator: watch VolumeBackups, VolumeRestores and BackupBanks and work on them"
    ),
    "job": Command("job", "do one transfer, check or collection (started by the operator)"),
    "crds": Command("crds", "print or write the CustomResourceDefinitions"),
    "version": Command("version", "print the version"),
}

SERVICES = frozenset({"operator", "job"})
"""Commands that programs start. They report errors and handle signals themselves."""

NEED_A_READER = frozenset({"logs", "ui", "files ls", "bank ls", "bank serve"})
"""Commands that may run for long, and only for the one who reads them. They end when stdout or the terminal is lost.
All other commands finish their work first."""

DEPRECATED = {"bank key rotate": "use `cinderbank bank key add FILE`, then `cinderbank bank key remove ID`"}
"""Commands that work, and print a warning that ends with this text."""


class Group(NamedTuple):
    """The first words of several commands."""

    usage: str
    description: str
    early: Sequence[Option] = ()
    """Options of its commands that may also come before the next word."""
    early_successor: str = ""
    """Set if that place is deprecated."""


GROUPS = {
    "": Group(
        "COMMAND [OPTIONS]",
        "Back up OpenStack Cinder volumes into a bank (an S3 bucket or a directory),\nand restore them at any site that can read it.",
        CLUSTER,  # as in kubectl
    ),
    "files": Group("VERB VOLUME [PATH ...] [OPTIONS]", "Read single files of a backup. docs/files.md has examples."),
    "bank": Group(
        "VERB [--bank BANK] [-o table|json] [OPTIONS]", "Inspect and maintain a bank. docs/bank-cli.md has examples."
    ),
    "bank key": Group(
        "VERB [--bank BANK] [-o table|json] [OPTIONS]",
        "Manage the keys of an encrypted bank. Our keys are those in keyFiles of the bank\n"
        "file. Keys are read from files only, and no chunk is rewritten.",
        BANK_AND_OUTPUT,
        "write it after the verb",
    ),
}


def below(group: str) -> dict[str, Command]:
    """Returns the commands and groups in a group, at any depth, by the words that follow its own."""
    prefix = f"{group} ".lstrip()
    return {name.removeprefix(prefix): each for name, each in COMMANDS.items() if name.startswith(prefix)}


class Line(NamedTuple):
    """A command line, split after the name of its command."""

    name: str
    """A key of COMMANDS or GROUPS."""
    early: dict[str, list[str]]
    """The options that came within the name, by the group that they followed."""
    rest: list[str]

    @property
    def arguments(self) -> list[str]:
        return [*(word for words in self.early.values() for word in words), *self.rest]


def split(words: Sequence[str]) -> Line:
    """Finds the longest name with which the words begin."""
    name, early, rest = "", dict[str, list[str]](), list(words)
    while rest and name in GROUPS:
        flags = {flag for option in GROUPS[name].early for flag in option.names}
        if rest[0].partition("=")[0] in flags or rest[0][:2] in flags:
            count = 2 if rest[0] in flags else 1
            early.setdefault(name, []).extend(rest[:count])
            del rest[:count]
        elif rest[0] in below(name):
            name = f"{name} {rest.pop(0)}".lstrip()
        else:
            break
    return Line(name, early, rest)


def load(command: str) -> Function:
    """Imports the function of a command."""
    module = COMMANDS[command].module
    function: Function = function_of(module, module.removesuffix(".command").rpartition(".")[2])
    return function


def function_of(module: str, command: str) -> Any:
    return getattr(import_module(f"cinderbank.cli.{module}"), command.replace("-", "_").replace(" ", "_"))


@contextmanager
def importing() -> Iterator[None]:
    """Keeps Python's garbage collector away from the imported modules. That saves a quarter of the time to start."""
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        gc.enable()
