"""Shows ClusterBackupBanks for `get`, `describe` and `init --cluster`."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass
from datetime import UTC, datetime

from cinderbank.api.cluster_backup_bank import CLUSTER_BACKUP_BANK, MAX_LISTED_ENTRIES
from cinderbank.api.view import ClusterBackupBank
from cinderbank.cli.cluster import cluster_of, print_labeled, problem_lines
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.object_lookup import STALE_CELLS, cell_of
from cinderbank.cli.option_types import ClusterOptions, OutputOptions
from cinderbank.cli.output.formats import print_json, print_table, say
from cinderbank.cli.protection_report import LABEL_WIDTH, Line, not_protected_lines, print_retained, recreated_lines
from cinderbank.client.cluster import Cluster, title
from cinderbank.client.cluster_banks import cluster_bank_problems
from cinderbank.client.diagnostics.operator_status import find_operators, why_not_running
from cinderbank.client.pvc.retained_volumes import Retained
from cinderbank.client.staleness import why_cluster_bank_is_stale
from cinderbank.errors import Forbidden, SourceGone, format_names
from cinderbank.kube.objects import Raw

CLUSTER_BANK_WORDS = ("cbank", "cbanks", "clusterbackupbank", "clusterbackupbanks")


@dataclass(frozen=True, kw_only=True)
class ShowOptions(ClusterOptions, OutputOptions):
    """The options of a command that shows objects."""


def show_cluster_banks(
    names: set[str], arguments: ShowOptions, *, selector: str = "", only_problems: bool = False, describes: bool = False
) -> int:
    """Print the ClusterBackupBanks with these names, by default all. Raises SourceGone, Forbidden."""
    cluster = cluster_of(arguments)
    listed = cluster.all(CLUSTER_BACKUP_BANK.kind, selector)
    found = [raw for raw in listed if not names or raw["metadata"]["name"] in names]
    if missing := names - {raw["metadata"]["name"] for raw in found}:
        raise SourceGone(f"no ClusterBackupBank matches {', '.join(sorted(missing))}")
    if found:
        warn_if_operator_is_down(cluster)
    found = [raw for raw in found if not only_problems or cluster_bank_problems(raw)]
    if arguments.output == "json":
        described = [
            {"object": raw, "problems": [*map(asdict, cluster_bank_problems(raw))], "next": "", "events": []}
            for raw in found
        ]
        print_json({"items": described if describes else found})
    elif found:
        print_cluster_banks(found, describes=describes or arguments.output == "wide")
        for raw in found:
            status = ClusterBackupBank(raw).status
            print_retained([*map(Retained.of, status.retained_volumes or ())], status.retained_volume_count or 0)
    else:
        say("Nothing was found.")
    return OK


def warn_if_operator_is_down(cluster: Cluster) -> None:
    """Warn as soon as the operator's Deployment shows it. A status takes 15 minutes to count as out of date."""
    with suppress(Forbidden, SourceGone):
        if message := why_not_running(find_operators(cluster)):
            say(f"Warning: the status may be out of date. {message}")


def print_cluster_banks(parents: Sequence[Raw], *, describes: bool = False) -> None:
    """Print the counts of each bank, the PVCs that are not protected, its problems and its unserved banks."""
    for number, raw in enumerate(parents):
        print(end="\n" if number else "")
        parent, columns = ClusterBackupBank(raw), CLUSTER_BACKUP_BANK.columns
        cells = {it.name: cell_of(raw, it) for it in columns if not it.wide}
        if why_cluster_bank_is_stale(parent, datetime.now(UTC)):
            cells |= STALE_CELLS
        row = {"name": title(raw)} | {name.lower(): cell for name, cell in cells.items()}
        print_table(" ".join(name for name in row if row[name]), [row])
        lines: list[tuple[str, object]] = [(f"{it.name}:", cell_of(raw, it)) for it in columns if it.wide and describes]
        lines += _pvc_lines(parent)
        for problem in cluster_bank_problems(raw):
            lines += problem_lines(problem)[: None if describes else 1]
        if unserved := parent.status.unserved_banks:
            command = f"`cinderbank bank list --bank {parent.metadata.name} -n {unserved[0]}`"
            names = format_names(unserved, maximum=MAX_LISTED_ENTRIES)
            lines.append(("Unserved banks:", f"{names}. No retention applies to their backups; see {command}."))
        print_labeled(lines, width=LABEL_WIDTH)


def _pvc_lines(parent: ClusterBackupBank) -> Iterator[Line]:
    pvcs = parent.status.not_protected or ()
    yield from not_protected_lines((f"{each.namespace}/{each.name}", each.reason) for each in pvcs)
    if len(pvcs) == MAX_LISTED_ENTRIES:
        yield "Note:", f"At most {MAX_LISTED_ENTRIES} PVCs are listed; `cinderbank get -n NAMESPACE` has the others."
    recreated = [each for each in pvcs if each.has_earlier_backups]
    yield from recreated_lines((parent.metadata.name, each.namespace, each.name) for each in recreated)
