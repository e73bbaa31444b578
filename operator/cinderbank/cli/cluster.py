"""The options, connection and problem output that the commands for a cluster share."""

import shutil
import sys
import textwrap
from collections.abc import Iterable
from dataclasses import replace
from typing import TextIO

from cinderbank.cli import kube_context
from cinderbank.cli.command import Option, pair_option
from cinderbank.cli.option_types import ClusterOptions
from cinderbank.cli.output.sanitize import Verbatim, to_printable
from cinderbank.cli.suggestions import COMMAND, complete_commands, shell_line
from cinderbank.client.advice import ObjectProblem
from cinderbank.client.cluster import WITHOUT_CLUSTER, Cluster, parse_credentials
from cinderbank.errors import InvalidSpec

LABEL_WIDTH = 14


BANK_NAME = Option("--bank", metavar="NAME", help="name of the BackupBank (default: the only one, or main)")
CREDENTIALS = Option(
    "--credentials",
    type=parse_credentials,
    metavar="SECRET[/CLOUD[/NODES]]",
    help="the Secret with clouds.yaml, the cloud in it, and the cloud of the nodes if they are in another project"
    " (default: the credentials that init stored). URL-encode a slash within a name. cluster:NAME stands for those of"
    " a ClusterBackupBank",
)
SET = pair_option("--set", "FIELD=VALUE", "set any field of the spec, or remove it with an empty value")
OBJECTS = Option("objects", nargs="+", metavar="OBJECT", help="NAME or KIND/NAME, such as backup/db-x7k2p")


def cluster_of(arguments: ClusterOptions) -> Cluster:
    """Connect to the cluster and namespace that the options select. Raises InvalidSpec if there is no kubeconfig."""
    try:
        api, namespace = kube_context.connect(arguments.kubeconfig, arguments.context)
    except InvalidSpec as error:
        if not (arguments.kubeconfig or arguments.context):
            error.message += f". {WITHOUT_CLUSTER}"
        raise
    return Cluster(api, arguments.namespace or namespace)


def suggest(arguments: ClusterOptions, *words: str) -> str:
    """Return a `cinderbank` command in backticks, for the same bank, cluster and namespace as the current one."""
    return complete_commands(f"`{shell_line(['cinderbank', *words])}`", arguments)


def print_labeled(lines: Iterable[tuple[str, object]], file: TextIO | None = None, width: int = LABEL_WIDTH) -> None:
    """Print the lines that have a value. Nothing in a `Verbatim` value is taken for a suggested command."""
    file = file or sys.stdout
    columns = max(shutil.get_terminal_size().columns, 60) if file.isatty() else sys.maxsize
    wrapper = textwrap.TextWrapper(
        columns, subsequent_indent=" " * width, break_long_words=False, break_on_hyphens=False
    )
    for label, value in lines:
        if value:
            # NULs keep a command on one line, so that it can be pasted. `to_printable` has removed all other NULs.
            text = COMMAND.sub(lambda found: found[0].replace(" ", "\0"), to_printable(f"{label:<{width - 1}} {value}"))
            for line in wrapper.wrap(text):
                shown = line.replace("\0", " ")
                print(Verbatim(shown) if isinstance(value, Verbatim) else shown, file=file, flush=True)


def problem_lines(problem: ObjectProblem) -> list[tuple[str, object]]:
    return [
        ("Waiting:" if problem.passes else "Problem:", f"{problem.reason}: {problem.message}"),
        ("Meaning:", problem.meaning),
        ("What to do:", problem.action),
    ]


def print_problems(name_label: str, problems: Iterable[tuple[str, ObjectProblem]], file: TextIO) -> None:
    """Print each distinct advice once, below the messages that it applies to. Each message follows its names."""
    names_by_advice: dict[ObjectProblem, dict[ObjectProblem, list[str]]] = {}
    for name, problem in problems:
        advice = replace(problem, message="")
        names_by_advice.setdefault(advice, {}).setdefault(problem, []).append(name)
    for advice, names_by_problem in names_by_advice.items():
        print(file=file)
        for problem, names in names_by_problem.items():
            message_line, *_ = problem_lines(problem)
            print_labeled([(name_label, ", ".join(names)), message_line], file)
        _, *advice_lines = problem_lines(advice)
        print_labeled(advice_lines, file)
