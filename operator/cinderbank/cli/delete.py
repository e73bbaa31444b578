"""The command `cinderbank delete`."""

import sys
import time
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from cinderbank.api.view import BackupBank, RecoveryPoint, VolumeBackup
from cinderbank.bank.layout import is_backup_id
from cinderbank.cli import kube_context
from cinderbank.cli.backends.select import TIMEOUT
from cinderbank.cli.bank_config.location import is_path_or_url
from cinderbank.cli.cluster import cluster_of, print_labeled, problem_lines, suggest
from cinderbank.cli.command import CLUSTER, CONFIRMATION, OUTPUT, Option, options
from cinderbank.cli.exit_codes import FAILED, OK, TRY_AGAIN
from cinderbank.cli.object_lookup import names_of, needs_attention
from cinderbank.cli.option_types import BankNameOptions, ConfirmOptions, OutputOptions
from cinderbank.cli.output.formats import print_json, say
from cinderbank.cli.restore.confirm import confirm
from cinderbank.client.advice import find_problems, has_failed
from cinderbank.client.catalog.sync import sync_and_wait
from cinderbank.client.cluster import KINDS, Cluster, split_kind_name, title
from cinderbank.client.deletion import DeletionPlan, PendingDeletion, namespace_of, plan_deletion
from cinderbank.errors import CinderbankError, InvalidSpec, SourceGone
from cinderbank.kube.backup_records import backup_of
from cinderbank.kube.objects import BACKUP_BANK, RECOVERY_POINT, VOLUME_BACKUP, Raw
from cinderbank.lineage import origin_volume_id

DEFAULT_TIMEOUT_SECONDS = 300.0


@dataclass(frozen=True, kw_only=True)
class DeleteOptions(BankNameOptions, ConfirmOptions, OutputOptions):
    objects: list[str]
    all_backups: bool
    keep_data: bool
    timeout: float | None


@options(
    DeleteOptions,
    Option(
        "objects",
        nargs="+",
        metavar="OBJECT",
        help="KIND/NAME, such as backup/db-x7k2p or policy/db; or the ID of a backup",
    ),
    Option(
        "--all-backups",
        action="store_true",
        help="treat the arguments as volumes or PVCs, and delete all their backups from this site and namespace",
    ),
    Option("--keep-data", action="store_true", help="delete only the objects; keep their backups in the bank"),
    Option("--bank", metavar="NAME", help="with --all-backups or a backup ID: delete only from this BackupBank"),
    CONFIRMATION,
    Option(*TIMEOUT.names, **{**TIMEOUT.how, "help": "stop waiting after this time (default: 5m)"}),
    *CLUSTER,
    OUTPUT,
)
def delete(arguments: DeleteOptions) -> int:
    """Delete backups with their data in the bank, or delete other objects.

    The command shows what will be deleted and what will remain, and asks for
    confirmation. It refuses to delete a backup that is on hold. It does not delete
    volumes, unless a restore has spec.onDelete: Delete.

    Examples:
      cinderbank delete backup/db-x7k2p
      cinderbank delete db --all-backups --dry-run
      cinderbank delete policy/db
    """
    if is_path_or_url(arguments.bank or ""):
        raise InvalidSpec(
            "with a bank configuration file, use `cinderbank bank delete BACKUP_ID` or `cinderbank bank prune`"
        )
    cluster = cluster_of(arguments)
    kube_context.announce()
    # Check all objects first, so that nothing is deleted if one is invalid.
    planned = (plan_deletion(cluster, raw, keeps_data=arguments.keep_data) for raw in _find_objects(cluster, arguments))
    deletions = list({title(each.raw): each for each in planned}.values())
    is_result = arguments.dry_run and arguments.output != "json"
    lines = [(title(each.raw), each.effect) for each in deletions]
    print_labeled(lines, sys.stdout if is_result else sys.stderr, max(len(name) for name, _ in lines) + 2)
    if arguments.dry_run:
        return _report(deletions, [*deletions], OK, arguments)
    if not confirm(f"Delete {'this' if len(deletions) == 1 else f'these {len(deletions)}'}?", arguments):
        say("Nothing was deleted.")
        return FAILED
    return _delete_and_wait(cluster, deletions, arguments)


def _delete_and_wait(cluster: Cluster, deletions: Sequence[DeletionPlan], arguments: DeleteOptions) -> int:
    pending, refused = [], []

    def on_refused(deletion: DeletionPlan, reason: str) -> None:
        say(f"{title(deletion.raw)}: {reason}. `cinderbank bank delete` deletes a backup of any owner.")
        refused.append(deletion)

    for each in deletions:
        try:
            pending.append(PendingDeletion(cluster, each))
        except CinderbankError as error:
            say(f"{title(each.raw)} was not deleted: {error.reason}: {error.message}")
            refused.append(each)
    deadline = time.monotonic() + (arguments.timeout or DEFAULT_TIMEOUT_SECONDS)
    while (pending := [it for it in pending if not it.is_over(on_refused)]) and time.monotonic() <= deadline:
        cluster.pause()
    for raw in (it.raw for it in pending):
        say(f"{title(raw)} is still being deleted; {suggest(arguments, 'describe', title(raw))} shows its state.")
        for problem in find_problems(raw):
            print_labeled(problem_lines(problem), sys.stderr)
    code = FAILED if refused or any(needs_attention(it.raw) for it in pending) else TRY_AGAIN if pending else OK
    return _report(deletions, [*refused, *(it.deletion for it in pending)], code, arguments)


def _find_objects(cluster: Cluster, arguments: DeleteOptions) -> list[Raw]:
    names = arguments.objects
    if len(names) > 1 and names[0].lower() in KINDS and not arguments.all_backups:
        names = [name if is_backup_id(name) else f"{names[0]}/{name}" for name in names[1:]]
    ids = set(filter(is_backup_id, names))
    if arguments.all_backups or (
        ids and ids - {it.key.backup_id for it in map(backup_of, _all_backups(cluster)) if it}
    ):
        for bank in list(cluster.all(BACKUP_BANK)):
            if arguments.bank in (None, bank["metadata"]["name"]):
                for each in sync_and_wait(cluster, bank).warnings:
                    say(f"Warning: {each.message}")
    found = []
    for given in names:
        if arguments.all_backups or is_backup_id(given):
            found += _find_backups(cluster, given, arguments)
            continue
        kind, name = split_kind_name(given)
        if kind is None and any(name in _volume_names(raw) for raw in _all_backups(cluster)):
            raise InvalidSpec(
                f"{name!r} is a volume. Write KIND/NAME, such as policy/NAME or backup/NAME"
                f" ({suggest(arguments, 'get', 'backups', name)} lists them), or add --all-backups for all its backups"
            )
        found.append(cluster.find(given))
    return found


def _all_backups(cluster: Cluster) -> list[Raw]:
    return [*cluster.all(VOLUME_BACKUP), *cluster.all(RECOVERY_POINT)]


def _volume_names(raw: Raw) -> set[str]:
    point = backup_of(raw)
    return names_of(raw) - ({raw["metadata"]["name"]} - {point.name if point else ""})


def _find_backups(cluster: Cluster, given: str, arguments: DeleteOptions) -> list[Raw]:
    """Return one object for each matching backup, preferably its VolumeBackup. Raises SourceGone, InvalidSpec."""
    specs = {bank.metadata.name: bank.spec for bank in map(BackupBank, cluster.all(BACKUP_BANK))}
    sites = {name: spec.site for name, spec in specs.items()}
    found: dict[tuple[str, str], Raw] = {}
    for raw in _all_backups(cluster):
        if raw["kind"] == VOLUME_BACKUP:
            backup = VolumeBackup(raw)
            bank, backup_id, is_own = backup.spec.bank_ref.name, backup.status.backup_id or title(raw), True
        else:
            point = RecoveryPoint(raw)
            bank, backup_id = point.spec.bank_ref.name, point.spec.backup_id
            # Other namespaces may have the same site, and PVCs of the same names.
            is_own = sites.get(bank) == point.spec.site and namespace_of(point) in ("", cluster.namespace)
        matches = backup_id == given or (arguments.all_backups and is_own and given in _volume_names(raw))
        if matches and arguments.bank in (None, bank):
            found.setdefault((bank, backup_id), raw)
    if not found:
        raise SourceGone(
            f"namespace {cluster.namespace} has no backup of {given!r}; `cinderbank bank list` lists the whole bank",
            reason="BackupNotFound",
        )
    point_in_time = {name for name, spec in specs.items() if spec.at is not None}
    # A point-in-time view shows the same backups again, and cannot delete them.
    found = {key: raw for key, raw in found.items() if key[0] not in point_in_time} or found
    if len(banks := sorted({bank for bank, _ in found})) > 1:
        raise InvalidSpec(f"several banks have backups of {given!r}; choose one with --bank: {', '.join(banks)}")
    _require_one_lineage(given, found.values())
    return list(found.values())


def _require_one_lineage(given: str, backups: Iterable[Raw]) -> None:
    """Raise InvalidSpec if these backups are of unrelated volumes, such as a deleted PVC and a new one of its name. A
    volume that a restore or a rollback has created continues the one that was backed up."""
    origins: dict[str, str] = {}
    for raw in backups:
        if raw["kind"] == VOLUME_BACKUP:
            # A running backup counts too, because its deletion cancels it. A failed one has no data.
            if (source := VolumeBackup(raw).status.source) and not has_failed(raw):
                origins.setdefault(source.id, origin_volume_id(source.id, source.metadata))
        elif point := backup_of(raw):
            origins.setdefault(point.volume_id, point.origin)
    lineages: dict[str, list[str]] = defaultdict(list)
    for volume_id, origin in sorted(origins.items()):
        lineages[origin].append(volume_id)
    if len(lineages) > 1:
        choices = ", or ".join(" ".join(volume_ids) for volume_ids in lineages.values())
        raise InvalidSpec(
            f"{given!r} has been the name of unrelated volumes, so nothing was deleted. Replace the name with the"
            f" volume IDs that you mean: {choices}. With --dry-run, the command lists their backups"
        )


def _report(
    deletions: Sequence[DeletionPlan], kept: Sequence[DeletionPlan], code: int, arguments: DeleteOptions
) -> int:
    rows = [{"name": title(each.raw), "effect": each.effect, "deleted": each not in kept} for each in deletions]
    if arguments.output == "json":
        print_json({"deletions": rows})
    else:
        print(*(f"{row['name']} deleted\n" for row in rows if row["deleted"]), sep="", end="")
    return code
