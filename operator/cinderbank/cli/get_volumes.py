"""`cinderbank get volumes` and `get pvc`: selects the rows, and checks the age of their backups."""

import sys
from collections.abc import Iterable, Sequence
from dataclasses import asdict
from datetime import timedelta

from cinderbank.cli.backends.in_cluster import OperatorBackend
from cinderbank.cli.backends.interface import Backend
from cinderbank.cli.backends.select import open_backend
from cinderbank.cli.cluster_volumes import read_cluster_listing
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.get_options import GetOptions
from cinderbank.cli.output.formats import Row, say, say_verbatim
from cinderbank.cli.project_volumes import read_project_listing
from cinderbank.cli.volume_check import AgeVerdict, judge_disks
from cinderbank.cli.volume_lookup import project_if_reachable
from cinderbank.cli.volume_rows import ROOT_DISK, Listing, print_rows
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.exclusion import Exclusion
from cinderbank.client.root_disks import ephemeral_disk_problem
from cinderbank.errors import SourceGone


def get_volumes(names: set[str], arguments: GetOptions) -> int:
    """Print one row for each PVC and each other volume. --problems selects those that need attention. With --max-age,
    succeed only if each existing disk is known to be new or to have a recent good backup."""
    max_age = arguments.max_age
    exclusion = Exclusion(arguments.exclude)
    with open_backend(arguments) as backend:
        listing = _read_listing(backend, exclusion, arguments)
        rows = _select_rows(listing, names, exclusion, "PVC" if arguments.lists_only_pvcs else "volume")
        if max_age:
            if arguments.no_root_disk:
                rows = [row for row in rows if row["status"] != ROOT_DISK]
            _require_existing(names, listing)
            return _check_ages(backend, listing, rows, max_age, arguments)
    for gap in listing.disks.gaps.values():
        say(f"Warning: --exclude may miss the volumes of servers: {gap.message}.")
    print_rows(listing, [row for row in rows if row["needsAttention"] or not arguments.problems], arguments, {})
    return FAILED if listing.lacks_pvcs and arguments.lists_cluster else OK


def _read_listing(backend: Backend, exclusion: Exclusion, arguments: GetOptions) -> Listing:
    """Ask the cloud if the command is about one project. A list can do without it, but a check raises its errors."""
    project = None
    if not arguments.lists_cluster:
        needs_cloud = arguments.max_age and "clusterBank" not in backend.credentials
        project = backend.project() if needs_cloud else project_if_reachable(backend)
    if project:
        listing = read_project_listing(backend, project, exclusion, is_check=arguments.max_age is not None)
    else:
        assert isinstance(backend, OperatorBackend)  # without a cluster, an error of the cloud has been raised
        listing = read_cluster_listing(backend.cluster, arguments)
    if not arguments.lists_cluster:
        if isinstance(backend, OperatorBackend):
            say(backend.catalog_state())
        for each in backend.source.gaps():
            say(f"Warning: {each.message}")
    return listing


def _select_rows(listing: Listing, names: set[str], exclusion: Exclusion, noun: str) -> list[Row]:
    """Return the rows with one of the names, or all, without the excluded ones. Raises SourceGone."""
    rows = [row for row in listing.rows if not names or names & _names_in_row(row)]
    _require_names(names, rows, noun)
    disks = listing.disks
    if warning := exclusion.pvc_warning(disks.volumes, disks.servers):
        say(f"Warning: {warning}")
    of_servers = {each.id for each in exclusion.disks_of_servers(disks.all, disks.servers)}
    return [row for row in rows if row["volumeID"] not in of_servers and not _is_excluded(row, exclusion)]


def _require_names(names: set[str], rows: Iterable[Row], noun: str) -> None:
    if missing := names.difference(*map(_names_in_row, rows)):
        raise SourceGone(f"no {noun} matches {', '.join(sorted(missing))}")


def _require_existing(names: set[str], listing: Listing) -> None:
    """Raise SourceGone for a name that only backups have, because its check would pass forever."""
    if not listing.disks.gaps:
        existing = {each.id for each in listing.disks.all}
        rows = (row for row in listing.rows if row["pvc"] or row["volumeID"] in existing)
        _require_names(names, rows, "existing volume")


def _is_excluded(row: Row, exclusion: Exclusion) -> bool:
    names = _names_in_row(row) - {row["volumeID"], ""}  # a pattern such as 'db*' must not match an ID by chance
    return exclusion.matches_id(row["volumeID"]) or any(map(exclusion.matches_name, names))


def _check_ages(
    backend: Backend, listing: Listing, rows: Sequence[Row], max_age: timedelta, arguments: GetOptions
) -> int:
    """Print the rows with their verdicts, name each problem, and return the exit code."""
    shown = {row["volumeID"] for row in rows}
    if not arguments.all_names:  # whoever names an excluded PVC expects backups of it
        shown -= listing.disks.skipped_ids
    disks = [each for each in listing.disks.all if each.id in shown]
    verdicts = judge_disks(disks, listing.history, max_age, backend.source if listing.project else None)
    rows = [_with_verdict(row, verdicts.get(row["volumeID"])) for row in rows]
    overdue = [row for row in rows if row["overdue"]]
    problems = dict(listing.disks.gaps)
    if not listing.disks.all and not problems:  # with the wrong credentials, the check would pass forever
        problems["volumes"] = _nothing_to_check(listing, arguments)
    for row in overdue:
        if row["volumeID"]:
            message = f"{_describe_disk(row)} {verdicts[row['volumeID']].why_overdue}"
            problems[f"volume/{row['volumeID']}"] = explain_reason("NoRecentBackup", message)
        else:
            message = f"the volume of PVC {row['claim']} is not known ({row['protection']})"
            name = row["claim"] if arguments.all_namespaces else row["pvc"]
            problems[f"claim/{name}"] = explain_reason(row["protection"], message)
    if not (arguments.skip_ephemeral_disks or arguments.all_names):
        exclusion = Exclusion(arguments.exclude)
        for server in listing.disks.servers:
            if not exclusion.matches(server):
                problems |= ephemeral_disk_problem(server)
    report = {"problems": [{"name": name, **asdict(problem)} for name, problem in problems.items()]}
    print_rows(listing, overdue if arguments.problems else rows, arguments, report)
    sys.stdout.flush()
    for name, problem in problems.items():
        # Only the message of a gap can suggest a command. The others begin with a name, which must stay as it is.
        tell = say if name in listing.disks.gaps else say_verbatim
        tell(f"Problem: {problem.message}.")
    checked = sum(row["overdue"] is not None for row in rows)
    noun = "PVCs" if arguments.lists_only_pvcs else "Volumes and root disks"
    summary = f"{noun}: {checked} checked, {len(overdue)} overdue."
    if skipped := sum(row["volumeID"] in listing.disks.skipped_ids and row["overdue"] is None for row in rows):
        summary += f" Excluded by the ClusterBackupBank: {skipped}."
    say(f"{summary} The check is incomplete." if listing.disks.gaps else summary)
    return FAILED if problems else OK


def _nothing_to_check(listing: Listing, arguments: GetOptions) -> ObjectProblem:
    if listing.project:
        cause = f"there is no volume and no root disk in {listing.project.location}; check the credentials"
    elif arguments.all_namespaces:
        cause = "the cluster has no bound Cinder PVC; check --context"
    else:
        cause = "the namespace has no bound Cinder PVC; check --namespace"
    return explain_reason("NoRecentBackup", f"nothing was checked, because {cause}")


def _with_verdict(row: Row, verdict: AgeVerdict | None) -> Row:
    if verdict is None:
        is_lost = row["volumeID"] is None and row["needsAttention"]
        return {**row, "overdue": True if is_lost else None}
    good = verdict.newest_good
    return {
        **row,
        "site": good.key.site if good else row["site"],
        "newestAt": good and good.at,
        "backupID": good and good.key.backup_id,
        "overdue": bool(verdict.why_overdue),
    }


def _describe_disk(row: Row) -> str:
    if row["claim"] and not row["isFolded"]:
        return f"PVC {row['claim']} ({row['volumeID']})"
    noun = ROOT_DISK if row["status"] == ROOT_DISK else "volume"
    return f"{noun} {row['name']} ({row['volumeID']})" if row["name"] else f"{noun} {row['volumeID']}"


def _names_in_row(row: Row) -> set[str]:
    return {row["name"], row["volumeID"] or "", row["claim"], row["claim"].partition("/")[2]}
