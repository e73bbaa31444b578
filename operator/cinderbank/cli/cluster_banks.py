"""Shows ClusterBackupBanks for `get`, `describe` and `init --cluster`."""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from dataclasses import asdict

from cinderbank.api.cluster_backup_bank import CLUSTER_BACKUP_BANK, MAX_LISTED_ENTRIES
from cinderbank.api.view import ClusterBackupBank
from cinderbank.cli.cluster import cluster_of, print_labeled, problem_lines
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.object_lookup import cell_of
from cinderbank.cli.output.formats import print_json, print_table, say
from cinderbank.client.cluster import title
from cinderbank.client.cluster_banks import cluster_bank_problems
from cinderbank.errors import SourceGone, format_names
from cinderbank.kube.objects import Raw

CLUSTER_BANK_WORDS = ("cbank", "cbanks", "clusterbackupbank", "clusterbackupbanks")


def show_cluster_banks(names: set[str], arguments: argparse.Namespace, *, describes: bool = False) -> int:
    """Print the ClusterBackupBanks with these names, by default all. Raises SourceGone, Forbidden."""
    listed = cluster_of(arguments).all(CLUSTER_BACKUP_BANK.kind, "" if describes else arguments.selector)
    found = [raw for raw in listed if not names or raw["metadata"]["name"] in names]
    if missing := names - {raw["metadata"]["name"] for raw in found}:
        raise SourceGone(f"no ClusterBackupBank matches {', '.join(sorted(missing))}")
    found = [raw for raw in found if describes or not arguments.problems or cluster_bank_problems(raw)]
    if arguments.output == "json":
        described = [
            {"object": raw, "problems": [*map(asdict, cluster_bank_problems(raw))], "next": "", "events": []}
            for raw in found
        ]
        print_json({"items": described if describes else found})
    elif found:
        print_cluster_banks(found, describes=describes or arguments.output == "wide")
    else:
        say("Nothing was found.")
    return OK


def print_cluster_banks(parents: Sequence[Raw], *, describes: bool = False) -> None:
    """Print the counts of each bank, the PVCs that are not protected, its problems and its unserved banks."""
    for number, raw in enumerate(parents):
        print(end="\n" if number else "")
        parent, columns = ClusterBackupBank(raw), CLUSTER_BACKUP_BANK.columns
        row = {"name": title(raw)} | {it.name.lower(): cell_of(raw, it) for it in columns if not it.wide}
        print_table(" ".join(name for name in row if row[name]), [row])
        lines: list[tuple[str, object]] = [(f"{it.name}:", cell_of(raw, it)) for it in columns if it.wide and describes]
        pvcs = parent.status.not_protected or ()
        for reason in dict.fromkeys(it.reason for it in pvcs):
            names = ", ".join(f"{it.namespace}/{it.name}" for it in pvcs if it.reason == reason)
            lines.append(("Not protected:", f"{reason}: {names}"))
        lines.append(("Note:", len(pvcs) == MAX_LISTED_ENTRIES and f"At most {MAX_LISTED_ENTRIES} PVCs are listed."))
        for problem in cluster_bank_problems(raw):
            lines += problem_lines(problem)[: None if describes else 1]
        if unserved := parent.status.unserved_banks:
            command = f"`cinderbank bank list --bank {parent.metadata.name} -n {unserved[0]}`"
            names = format_names(unserved, most=MAX_LISTED_ENTRIES)
            lines.append(("Unserved banks:", f"{names}. No retention applies to their backups; see {command}."))
        print_labeled(lines, width=17)
