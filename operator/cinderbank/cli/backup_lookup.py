"""Finds the backup that a command reads directly from the bank, by volume, PVC, backup ID or object."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.metadata.copy_ids import newest_copy
from cinderbank.cli.bank_config.file import open_backup, open_bank
from cinderbank.cli.bank_config.location import BankOptions, ClusterBank
from cinderbank.cli.command import BANK, CLUSTER, SITE_NAME, Option, argument_type
from cinderbank.cli.output.formats import say
from cinderbank.cli.output.streams import cleanup_on_termination
from cinderbank.cli.time_options import AS_OF_HELP, BUCKET_TIME, read_as_of
from cinderbank.client.catalog.from_bank import history_in_bank
from cinderbank.client.catalog.search_messages import in_command_terms
from cinderbank.errors import InvalidSpec, SourceGone
from cinderbank.facts import BackupId, BackupSelector, SelectedBackup, VolumeId
from cinderbank.lineage import PVC_NAME_TAG, PVC_NAMESPACE_TAG
from cinderbank.text.time_format import format_time

BACKUP_HELP = (
    "name or ID of the volume, pvc/[NAMESPACE/]NAME, or a specific backup as its ID, backup/NAME or point/NAME"
)
LOOKUP_OPTIONS = (
    Option("--as-of", type=argument_type(read_as_of), metavar="TIME", help=AS_OF_HELP),
    Option("--site", type=SITE_NAME, help="use only backups that this site wrote"),
    BUCKET_TIME,
    BANK,
    *CLUSTER,
)
PVC_PREFIXES, OBJECT_PREFIXES = ("claim/", "pvc/"), ("backup/", "point/")


@dataclass(frozen=True, kw_only=True)
class LookupOptions(BankOptions):
    as_of: datetime | None
    site: str | None
    bucket_time: datetime | None


@contextmanager
def open_named_backup(given: str, arguments: LookupOptions) -> Iterator[tuple[StoredBank, BackupReader]]:
    """Yield the bank and a reader of the backup that `given` selects, and name it on stderr. SIGTERM and SIGHUP raise
    SystemExit in the block, so that the pin is deleted. Raises InvalidSpec, SourceGone, and the bank's errors."""
    location, site, namespace, may_be_copy = arguments.bank, arguments.site, "", False
    if arguments.as_of and (given.startswith(OBJECT_PREFIXES) or layout.is_backup_id(given)):
        raise InvalidSpec(f"{given} is a specific backup; with --as-of, name the volume instead")
    if isinstance(location, ClusterBank):
        from cinderbank.cli.bank_config import from_cluster  # the Kubernetes client takes a second to load

        namespace = from_cluster.resolve_namespace(location)
        if given.startswith(OBJECT_PREFIXES):
            may_be_copy = bool(location.name)
            location, site, given = from_cluster.resolve_backup(location, given)
    elif given.startswith(OBJECT_PREFIXES):
        raise InvalidSpec(f"{given} needs a cluster; without one, specify the volume or the backup ID")
    with cleanup_on_termination(), open_bank(location, writes=True, at=arguments.bucket_time) as bank:
        if may_be_copy and site:
            given = newest_copy(bank.store, site, BackupId(given))
        elif not layout.is_backup_id(given):
            site, given = newest_backup(bank, given, namespace, site, arguments.as_of)
        reader = open_backup(bank, BackupId(given), site)
        info = reader.manifest.description
        volume = info.volume_name or info.volume_id
        moment = format_time(info.snapshot_at)
        say(f"Backup {info.backup_id} of {volume} at {info.site}, from {moment}.")
        yield bank, reader


def newest_backup(
    bank: StoredBank, given: str, namespace: str, site: str | None, as_of: datetime | None = None
) -> tuple[str, BackupId]:
    """Return the site and ID of the newest backup of a volume or PVC, and print any warnings. Raises SourceGone."""
    chosen = _select_newest(bank, given, namespace, site, as_of)
    for each in chosen.warnings:
        say(f"Warning: {each.message}")
    return chosen.site, chosen.backup_id


def _select_newest(
    bank: StoredBank, given: str, namespace: str, site: str | None, as_of: datetime | None
) -> SelectedBackup:
    if given.startswith(PVC_PREFIXES):
        tags = _pvc_tags(bank, given.partition("/")[2], namespace, site, as_of)
        if tags is None:
            raise SourceGone(
                f"there is no backup of {given}; `cinderbank bank list` shows the PVCs", reason="BackupNotFound"
            )
        found = bank.select(BackupSelector(tags=tags, site=site, as_of=as_of))
    elif layout.is_uuid(given.lower()):
        found = bank.select(BackupSelector(volume_id=VolumeId(given.lower()), site=site, as_of=as_of))
    else:
        found = bank.select(BackupSelector(volume_name=given, site=site, as_of=as_of))
        if not isinstance(found, SelectedBackup) and found.reason == "NoBackupFits":
            tags = _pvc_tags(bank, given, namespace, site, as_of)
            by_pvc = bank.select(BackupSelector(tags=tags, site=site, as_of=as_of)) if tags else found
            if isinstance(by_pvc, SelectedBackup):
                say(f"No backup of a volume {given} matches, so the PVC {given} is used.")
                found = by_pvc
    if not isinstance(found, SelectedBackup):
        message = in_command_terms(found.message)
        raise SourceGone(f"{given}: {message}. `cinderbank bank list` lists the backups", reason=found.reason)
    return found


def _pvc_tags(
    bank: StoredBank, given: str, namespace: str, site: str | None, as_of: datetime | None
) -> dict[str, str] | None:
    """Return the tags that select a PVC's backups. Without a namespace, find it in the bank, or else return None."""
    explicit_namespace, _, name = given.rpartition("/")
    namespaces = {explicit_namespace or namespace}
    if namespaces == {""}:
        pvcs = (each.pvc for each in history_in_bank(bank, as_of) if site in (None, each.key.site))
        namespaces = {each[0] for each in pvcs if each and each[1] == name}
    if len(namespaces) > 1:
        raise InvalidSpec(
            f"several namespaces have that PVC; specify {' or '.join(f'{it}/{name}' for it in sorted(namespaces))}"
        )
    return {PVC_NAMESPACE_TAG: namespaces.pop(), PVC_NAME_TAG: name} if namespaces else None
