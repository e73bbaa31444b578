"""The command `cinderbank bank prune`."""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from zoneinfo import ZoneInfo

from cinderbank.api.volume_backup_policy import RetentionSpec
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog import listing
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.runs import read_server
from cinderbank.bank.data.reader import find_chunks
from cinderbank.bank.format.manifest import Manifest
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.metadata import state
from cinderbank.bank.store.interface import map_parallel
from cinderbank.bank.verify.store_check import require_consistent_store
from cinderbank.cli.bank.arguments import (
    LISTINGS_ARE_CURRENT,
    VOLUME,
    MaintenanceOptions,
    open_for_maintenance,
    resolve_volume_ids,
)
from cinderbank.cli.bank.gc import DEFERRED_SPACE_HINT
from cinderbank.cli.bank.import_owner import OWNER
from cinderbank.cli.bank.prune_owner import PrunerOptions, identify_pruner
from cinderbank.cli.bank_config.file import volume_backups_by_id
from cinderbank.cli.command import BANK_AND_OUTPUT, CLOUDS_FILE, CONFIRMATION, Option, int_arg, options, pair_option
from cinderbank.cli.exit_codes import DAMAGED, OK, TRY_AGAIN, UNCHECKED, USAGE
from cinderbank.cli.option_types import ConfirmOptions, Pairs
from cinderbank.cli.output import formats
from cinderbank.cli.retention_options import RETENTION_OPTIONS, RetentionOptions, retention_of, time_zone_of
from cinderbank.client.catalog import from_bank
from cinderbank.client.prune_owners import prune_refusals
from cinderbank.client.pruning import default_delete_limit, is_operator_backup, retention_verdicts
from cinderbank.errors import Forbidden, InvalidSpec
from cinderbank.facts import BackupId, ChunkPresence, PointKey
from cinderbank.lineage import IMPORTER_TAG, NOT_OWNER
from cinderbank.policy import retention
from cinderbank.policy.retention import RetentionReason, RetentionVerdict
from cinderbank.policy.volume_selection import PolicyBackupState


@dataclass(frozen=True, kw_only=True)
class PruneOptions(PrunerOptions, MaintenanceOptions, RetentionOptions, ConfirmOptions):
    volume: str | None
    tag: Pairs
    max_deletes: int | None


@options(
    PruneOptions,
    *RETENTION_OPTIONS,
    VOLUME,
    pair_option("--tag", "NAME=VALUE", "consider only backups with this tag"),
    Option(
        "--max-deletes",
        type=int_arg(0, 10_000),
        metavar="N",
        help="delete at most N backups (default: twice the number of volumes or of new backups, and at least 10)",
    ),
    Option(
        "--adopt",
        action="store_true",
        help="also consider the backups of an operator or project that no longer exists; their holds are not known",
    ),
    Option(
        "--imported-by",
        type=OWNER,
        metavar="OWNER",
        help="consider only the imports of this owner (default: this host's imports and the project's backups)",
    ),
    CLOUDS_FILE,
    Option(
        "--os-cloud",
        metavar="NAME",
        help="the cloud whose project's backups are pruned (default: the same as for `backup`)",
    ),
    CONFIRMATION,
    LISTINGS_ARE_CURRENT,
    *BANK_AND_OUTPUT,
)
def prune(arguments: PruneOptions) -> int:
    """Delete old backups of this site and project according to retention rules.

    The rules are the same as those of a policy (docs/policies.md). Without --yes,
    the command only shows which backups would be deleted, and why the others are
    kept.

    The newest good backup of a volume is always kept. If it turns out to be damaged
    or unreadable, all backups of that volume are kept.

    Examples:
      cinderbank bank prune --keep-daily 7 --keep-weekly 4 --dry-run
      cinderbank bank prune --keep-last 3 --volume db --yes
    """
    rules, zone = _parse_retention(arguments), ZoneInfo(time_zone_of(arguments))
    with open_for_maintenance(arguments, writes=arguments.yes) as bank:
        manifests: list[Manifest] = []
        backups = _find_candidates(bank, arguments, manifests.append)
        if rules.max_deletes_per_run is None:
            deleted_at = max(filter(None, (at for _, at in state.list_tombstones(bank.store, bank.site))), default=None)
            rules = replace(rules, max_deletes_per_run=default_delete_limit(list(backups.values()), deleted_at))
        verdicts = _plan_retention(bank, backups, rules, zone)
        to_delete = [CommitKey(*backups[each.child.name].key) for each in verdicts if not each.kept]
        if arguments.yes:
            _delete(bank, to_delete, manifests)
    _report(verdicts, backups, arguments)
    if to_delete and not (arguments.yes or arguments.dry_run):
        return USAGE
    unusable = [backups[each.child.name] for each in verdicts if each.child.state is PolicyBackupState.LOST]
    for point in unusable[:10]:
        formats.say(f"{point}: {point.problem}")
    if unusable:
        return DAMAGED if any(not each.is_locked for each in unusable) else UNCHECKED
    is_behind = arguments.max_deletes is None and any(RetentionReason.DELETES_LIMITED in each.why for each in verdicts)
    return TRY_AGAIN if is_behind and arguments.yes else OK


def _delete(bank: StoredBank, backups: Sequence[CommitKey], already_read: Sequence[Manifest]) -> None:
    """Delete these backups. An earlier prune may have been interrupted, so there can be work without any."""
    unfinished = [] if bank.read_only else bank.unfinished_deletions()
    if not backups and not unfinished:
        return
    bank.require_writable()
    require_consistent_store(bank)
    new = {key.backup_id for key in backups}

    def report(backup_id: BackupId) -> None:
        if backup_id in new:
            formats.say(f"deleted {backup_id}")

    bank.delete_all(sorted({*backups, *unfinished}), report, already_read)
    if bank.store.has_stale_listings():
        formats.say(DEFERRED_SPACE_HINT)


def _parse_retention(arguments: PruneOptions) -> retention.RetentionRules:
    fields = retention_of(arguments)
    if not any(fields.values()):
        raise InvalidSpec("specify what to keep, for example --keep-daily 7; nothing was deleted")
    return RetentionSpec.read(fields | {"maxDeletesPerRun": arguments.max_deletes}, "retention").to_domain()


def _find_candidates(
    bank: StoredBank, arguments: PruneOptions, on_manifest: Callable[[Manifest], None]
) -> dict[str, Backup]:
    """Return the selected backups that this user may prune, by backup ID. Print why the others are skipped."""
    keys = [PointKey(*each) for each in listing.list_backup_keys(bank.store, listing.BackupFilter(bank.site))]
    if not keys and (others := [each for each in state.list_sites(bank.store) if each != bank.site]):
        formats.say(
            f"site {bank.site} has no backups; each site prunes only its own. Sites with backups: {', '.join(others)}"
        )
    objects, tags = volume_backups_by_id(arguments.bank), dict(arguments.tag).items()
    everything = from_bank.read_backups(bank, keys, on_manifest)
    if importer := arguments.imported_by:
        everything = [it for it in everything if it.unreadable or it.tags.get(IMPORTER_TAG) == importer]
        if not everything:
            raise InvalidSpec(f"--imported-by {importer}: site {bank.site} has no import of this owner")
    refused = prune_refusals(everything, identify_pruner(bank, everything, arguments))
    refused |= dict.fromkeys(objects, "of an operator are left to its retention, because they have VolumeBackups")
    matching = [each for each in everything if each.unreadable or tags <= each.tags.items()]
    own = [each for each in matching if each.key.backup_id not in refused]
    skipped = [each.key.backup_id for each in matching if each.key.backup_id in refused]
    for reason, count in Counter(refused[each] for each in skipped).items():
        formats.say(f"{count} backups {reason}")
    if not own and any(not is_operator_backup(each) and each.key.backup_id not in objects for each in matching):
        raise Forbidden(
            f"no backup of site {bank.site} is known to belong to this project or host, so nothing was deleted."
            " Check the cloud credentials, and give each project a site of its own in the bank configuration file",
            reason=NOT_OWNER,
        )
    if arguments.volume is not None:
        wanted = set(resolve_volume_ids(bank, arguments.volume, bank.site))
        servers = (read_server(each.server) for each in own if each.key.volume_id in wanted)
        if any(server and not wanted.issuperset(server.volumes) for server in servers):
            raise InvalidSpec(
                f"--volume {arguments.volume!r} was backed up with its server; prune all volumes together"
            )
        own = [each for each in own if each.key.volume_id in wanted]
    return {each.key.backup_id: each for each in own}


def _plan_retention(
    bank: StoredBank, backups: dict[str, Backup], rules: retention.RetentionRules, zone: ZoneInfo
) -> Sequence[RetentionVerdict]:
    """Decide which backups to keep. For each volume that would lose a backup, check that the chunks of its newest good
    backup exist. If that is not confirmed, record the fault in `backups` and decide again."""
    may_be_stale = bank.store.has_stale_listings()
    verdicts = retention_verdicts(list(backups.values()), rules, zone, bank.now(), may_be_stale=may_be_stale)
    checked: set[str] = set()
    while True:
        pruned = {each.child.volume_id for each in verdicts if not each.kept}
        newest = {
            it.child.name for it in verdicts if RetentionReason.MIN_GOOD in it.why and it.child.volume_id in pruned
        }
        if not (unchecked := newest - checked):
            return verdicts
        ids = [BackupId(each) for each in sorted(unchecked)]
        for backup_id, chunks in zip(ids, map_parallel(partial(_find_chunks, bank), ids), strict=True):
            row = backups[backup_id]
            if not chunks.is_intact:
                timed_out = f"only {chunks.looked} of {chunks.total} chunks could be looked up in time"
                fault = chunks.problem or (f"{chunks.missing} chunks are missing" if chunks.missing else timed_out)
                backups[backup_id] = replace(row, fault=fault)
        checked |= unchecked
        verdicts = retention_verdicts(list(backups.values()), rules, zone, bank.now(), may_be_stale=may_be_stale)


def _find_chunks(bank: StoredBank, backup_id: BackupId) -> ChunkPresence:
    if bank.store.has_stale_listings():
        # A lost chunk may still be listed. A request for each one does not fit into the time limit of a scan.
        with bank.reporting(bank.open_backup(bank.site, backup_id)) as reader:
            return find_chunks(reader, reads_all_headers=True)
    return bank.find_chunks(bank.site, backup_id)


def _report(verdicts: Sequence[RetentionVerdict], backups: dict[str, Backup], arguments: PruneOptions) -> None:
    rows = [
        {
            "backupID": each.child.name,
            "snapshotAt": each.child.point_at,
            "volumeID": each.child.volume_id,
            "kept": each.kept,
            "why": [str(reason) for reason in each.why],
            "name": backups[each.child.name].name,
        }
        for each in sorted(verdicts, key=lambda it: (it.child.volume_id, it.child.point_at))
    ]
    document = {"deleted": arguments.yes, "backups": rows}
    formats.print_result(arguments.output, document, "backupID snapshotAt volumeID kept why name", rows)
    kept = sum(each.kept for each in verdicts)
    formats.say(f"{len(rows) - kept} backups {'were' if arguments.yes else 'would be'} deleted, {kept} are kept")
    if deferred := sum(RetentionReason.DELETES_LIMITED in each.why for each in verdicts):
        formats.say(f"{deferred} more are left for the next time; --max-deletes raises that limit")
    if kept < len(rows):
        hint = "`cinderbank bank gc --run` frees what is left of them" if arguments.yes else "add --yes to delete them"
        formats.say(hint)
