"""Opens a backup for `cinderbank files` through a temporary Pod. Importing it loads the Kubernetes client."""

from collections.abc import Iterator
from contextlib import contextmanager

from cinderbank.bank import layout
from cinderbank.cli.backup_lookup import OBJECT_PREFIXES, PVC_PREFIXES
from cinderbank.cli.bank_config.location import ClusterBank
from cinderbank.cli.cluster import cluster_of
from cinderbank.cli.files.options import SourceOptions
from cinderbank.cli.output.formats import say
from cinderbank.cli.output.streams import cleanup_on_termination
from cinderbank.cli.progress import ProgressDisplay
from cinderbank.client.files.plan import FilesRequest, plan_files
from cinderbank.client.files.temporary_pod import mount_backup
from cinderbank.client.files.workload import User
from cinderbank.client.run_specs import UserRestoreRequest
from cinderbank.file_restore.mounted import MountedFiles
from cinderbank.text.time_format import format_time


@contextmanager
def open_in_pod(source: str, bank: ClusterBank, arguments: SourceOptions) -> Iterator[tuple[MountedFiles, str]]:
    """Yield the files of a backup with its ID, and show the progress of its restore. Raises CinderbankError."""
    cluster = cluster_of(arguments)
    user = User(*arguments.user) if arguments.user else None
    request = FilesRequest(backup=_backup_request(source, bank, arguments), image=arguments.image, user=user)
    with cleanup_on_termination():
        plan = plan_files(cluster, request)
        backup = plan.backup
        manifests = plan.manifests
        for each in plan.warnings:
            say(f"Warning: {each}")
        name = plan.pvc or backup.name or backup.volume_id
        say(f"Backup {backup.backup_id} of {name} at {backup.site}, from {format_time(backup.at)}.")
        say(f"Restoring all {manifests.size_gib} GiB into a temporary PVC, which a Pod reads as user {manifests.user}.")
        progress = ProgressDisplay()
        with mount_backup(cluster, manifests, lambda restore: progress.show([restore]), say) as files:
            yield files, backup.backup_id


def _backup_request(source: str, bank: ClusterBank, arguments: SourceOptions) -> UserRestoreRequest:
    request = UserRestoreRequest(bank=bank.name, as_of=arguments.as_of, site=arguments.site)
    if source.startswith(PVC_PREFIXES):
        request.pvc = [source.partition("/")[2]]
    elif source.startswith(OBJECT_PREFIXES) or layout.is_backup_id(source) or layout.is_uuid(source.lower()):
        request.volumes = [source]
    else:
        request.pvc = [source]  # a team knows its volumes by the names of their PVCs
    return request
