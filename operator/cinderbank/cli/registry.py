"""The table of all commands. Dispatch, help, completion and docs/reference/commands.md are derived from it. It names
modules, so that only the chosen command is imported, and a job loads neither kopf nor the Kubernetes client."""

import gc
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from importlib import import_module
from typing import Any, NamedTuple

from cinderbank.cli.command import CLUSTER, Command, Option


class CliCommand(NamedTuple):
    module: str
    """The module below `cinderbank.cli`, which has a function of the same name. Empty for a group of commands."""
    summary: str


SECTIONS = {
    "Back up and restore": {
        "backup": CliCommand("backup", "back up volumes, PVCs or servers"),
        "restore": CliCommand("restore.command", "restore backups as new volumes or PVCs"),
        "rollback": CliCommand("restore.rollback", "roll PVCs back to a backup in place, or undo a rollback"),
        "schedule": CliCommand("schedule", "create or change a backup schedule and its retention"),
        "suspend": CliCommand("suspend", "suspend all scheduled backups of a namespace at this site"),
        "resume": CliCommand("resume", "resume the scheduled backups of a suspended namespace"),
        "grant": CliCommand("grant", "grant a namespace the backups of earlier namespaces of its name"),
        "standby": CliCommand("standby", "keep volumes ready for a fast failover"),
        "move": CliCommand("move.command", "move the PVCs of namespaces to another site, as in a failback"),
        "drill": CliCommand("drill.command", "test the restore of the newest backups, and print a report"),
        "get": CliCommand("get", "list volumes, backups, restores, policies and other objects"),
        "delete": CliCommand("delete", "delete backups with their data, policies and other objects"),
        "ui": CliCommand("ui", "serve the web UI on localhost"),
    },
    "Restore files": {
        "files": CliCommand("", "read single files from a backup"),
        "files list": CliCommand("files.list_files", "list a directory in a backup"),
        "files get": CliCommand("files.get", "download files and directories from a backup"),
    },
    "Monitor and troubleshoot": {
        "describe": CliCommand("describe", "show the state of an object, its problems and their solutions"),
        "logs": CliCommand("logs", "show the Events and logs of an object, or the operator's log"),
        "wait": CliCommand("wait", "show the progress of backups and restores until they finish"),
        "retry": CliCommand("retry", "retry a failed backup or restore"),
        "cancel": CliCommand("cancel", "cancel a backup or restore"),
        "extend": CliCommand("extend", "extend a restored volume that is reserved for a larger PVC"),
        "doctor": CliCommand("doctor", "check the installation, the objects and the cloud"),
        "support-bundle": CliCommand("support_bundle", "collect objects and logs in one archive, without secrets"),
    },
    "Set up": {
        "init": CliCommand("init.command", "create the Secrets and the BackupBank of a namespace"),
        "bank policy": CliCommand("bank.policy", "print a least-privilege S3 policy or the lifecycle rule"),
        "bank verify-store": CliCommand("bank.verify_store", "test whether an object store is suitable for a bank"),
        "completion": CliCommand("completion", "print the shell completion script"),
        "version": CliCommand("version", "print the version"),
    },
    "Inspect a bank": {
        "bank": CliCommand("", "work on a bank directly, without Kubernetes or OpenStack"),
        "bank list": CliCommand("bank.list_backups", "list the backups, newest first"),
        "bank show": CliCommand("bank.show", "show the details of one backup"),
        "bank stats": CliCommand("bank.stats", "show the number and size of the backups of each site"),
        "bank check": CliCommand("bank.check", "verify that backups are complete and undamaged"),
        "bank history": CliCommand("bank.history", "show when backups in a versioned bucket were deleted or damaged"),
    },
    "Import, export and copy backups": {
        "bank import": CliCommand("bank.import_image", "store a disk image, a block device or stdin as a backup"),
        "bank export": CliCommand("bank.export", "write a backup to a disk image or to stdout"),
        "bank serve": CliCommand("bank.serve", "serve a backup as a read-only NBD disk"),
        "bank copy": CliCommand("bank.copy", "copy backups into another bank"),
    },
    "Maintain a bank": {
        "bank delete": CliCommand("bank.delete", "delete backups by ID"),
        "bank prune": CliCommand("bank.prune", "delete old backups according to retention rules"),
        "bank gc": CliCommand("bank.gc", "run garbage collection (a dry run without --run)"),
        "bank repair": CliCommand("bank.repair", "repair lost or damaged metadata (a dry run without --run)"),
        "bank lock": CliCommand("bank.lock", "reapply S3 Object Lock to backups (a dry run without --run)"),
    },
    "Manage encryption keys": {
        "bank key": CliCommand("", "manage the encryption keys of a bank"),
        "bank key list": CliCommand("bank.key_list", "list the data keys and the keys that decrypt them"),
        "bank key generate": CliCommand("bank.key_generate", "write a random encryption key to a new file"),
        "bank key add": CliCommand("bank.key_add", "add an encryption key to the bank"),
        "bank key remove": CliCommand("bank.key_remove", "remove an encryption key from the bank"),
    },
    "Internal commands": {
        "operator": CliCommand("operator", "run the operator, which reconciles the custom resources"),
        "job": CliCommand("job", "run a transfer, check or garbage collection for the operator"),
        "crds": CliCommand("crds", "print or write the CustomResourceDefinitions"),
    },
}

COMMANDS = {name: command for section in SECTIONS.values() for name, command in section.items()}

SERVICES = frozenset({"operator", "job"})
"""Commands that programs start. They report errors and handle signals themselves."""

DO_NOT_WAIT = frozenset({"doctor", "support-bundle", "init", "ui"})
"""Commands that report an outage of the store instead of waiting for its end."""

NEED_STDOUT = frozenset({"logs", "ui", "files list", "bank list", "bank serve"})
"""Long-running commands that are useless without a reader. Only these exit when stdout or the terminal is lost."""


class CommandGroup(NamedTuple):
    """A prefix that several commands share, such as `bank key`."""

    usage: str
    description: str
    early: Sequence[Option] = ()
    """The options that may also precede the subcommand."""
    examples: Sequence[str] = ()


GROUPS = {
    "": CommandGroup(
        "COMMAND [OPTIONS]",
        "Back up OpenStack Cinder volumes and Kubernetes PVCs into a bank, which is a\n"
        "backup repository in an S3 bucket or a directory. Restore them at any site\nthat can read the bank.",
        CLUSTER,  # as in kubectl
        examples=("cinderbank backup --pvc data --wait", "cinderbank restore --pvc data --to-pvc data-copy --wait"),
    ),
    "files": CommandGroup(
        "COMMAND VOLUME [PATH ...] [OPTIONS]",
        "Read single files from a backup. See docs/files.md.",
        examples=("cinderbank files list web /etc", "cinderbank files get web /etc/fstab --to restored"),
    ),
    "bank": CommandGroup(
        "COMMAND [--bank BANK] [-o table|json] [OPTIONS]",
        "Inspect and maintain a bank (a backup repository). See docs/bank-cli.md.",
        examples=("cinderbank bank list --bank bank.yaml", "cinderbank bank check --bank ./backups"),
    ),
    "bank key": CommandGroup(
        "COMMAND [--bank BANK] [-o table|json] [OPTIONS]",
        "Manage the encryption keys of a bank. These commands open the bank with the\n"
        "keys in keyFiles of the bank configuration file. They read keys only from\n"
        "files, and do not rewrite any backup data. See docs/encryption.md.",
        examples=("cinderbank bank key generate new.key", "cinderbank bank key add new.key --bank bank.yaml"),
    ),
}


def documented_commands() -> list[str]:
    return [name for name in COMMANDS if name not in GROUPS]


def commands_in(group: str) -> dict[str, CliCommand]:
    prefix = f"{group} ".lstrip()
    return {name.removeprefix(prefix): each for name, each in COMMANDS.items() if name.startswith(prefix)}


class CommandLine(NamedTuple):
    name: str
    """A key of COMMANDS or GROUPS."""
    early: list[str]
    """The options that preceded the command."""
    rest: list[str]

    @property
    def arguments(self) -> list[str]:
        return [*self.early, *self.rest]


def split(words: Sequence[str]) -> CommandLine:
    """Split a command line after the longest command or group name with which it begins."""
    name, early, rest = "", list[str](), list(words)
    while rest and name in GROUPS:
        flags = {flag for option in GROUPS[name].early for flag in option.names}
        if rest[0].partition("=")[0] in flags or rest[0][:2] in flags:
            count = 2 if rest[0] in flags else 1
            early += rest[:count]
            del rest[:count]
        elif rest[0] in commands_in(name):
            name = f"{name} {rest.pop(0)}".lstrip()
        else:
            break
    return CommandLine(name, early, rest)


def load(name: str) -> Command[Any]:
    module = COMMANDS[name].module
    function_name = module.removesuffix(".command").rpartition(".")[2]
    command: Command[Any] = getattr(import_module(f"cinderbank.cli.{module}"), function_name)
    return command


@contextmanager
def fast_imports() -> Iterator[None]:
    """Exempt the modules imported in the block from Python's garbage collector, which cuts start-up time by 25 %."""
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")  # numpy would start a thread for each core, which we never use
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        gc.enable()
