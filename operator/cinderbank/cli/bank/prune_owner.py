"""Finds out for which project or cluster `cinderbank bank prune` runs, and who else is active under its site's name."""

import os
from collections.abc import Sequence
from dataclasses import dataclass, replace

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.verify import store_check
from cinderbank.cli.bank.import_owner import default_owner
from cinderbank.cli.bank_config.location import BankOptions, ClusterBank
from cinderbank.cli.option_types import CloudOptions
from cinderbank.client.prune_owners import PruneContext, projects_of, recent_without_owner
from cinderbank.errors import CinderbankError, InvalidSpec
from cinderbank.lineage import creator_from_tags


@dataclass(frozen=True, kw_only=True)
class PrunerOptions(BankOptions, CloudOptions):
    adopt: bool
    imported_by: str | None


def identify_pruner(bank: StoredBank, backups: Sequence[Backup], arguments: PrunerOptions) -> PruneContext:
    """Determine who prunes, logging in to the cloud only if necessary. Raises store, cluster and cloud errors."""
    markers, now, writer, namespaces = store_check.list_writers(bank.store, bank.site), bank.now(), "", set[str]()
    if isinstance(arguments.bank, ClusterBank):
        from cinderbank.cli.bank_config.from_cluster import writer_and_namespaces  # Kubernetes is slow to import

        writer, namespaces = writer_and_namespaces(
            arguments.bank, {creator_from_tags(each.tags).namespace for each in backups} - {""}
        )
    pruner = PruneContext(
        now,
        arguments.adopt,
        other_operator=store_check.describe_active_writer(markers, bank.site, now),
        other_cluster=store_check.describe_active_writer(
            {it: at for it, at in markers.items() if it != writer}, bank.site, now
        ),
        other_namespaces=namespaces,
        importer=arguments.imported_by or default_owner(),
    )
    needs_volumes = bool(recent_without_owner(backups, now))
    if not (needs_volumes or projects_of(backups)):
        return pruner
    try:
        return _with_project(pruner, arguments, needs_volumes=needs_volumes)
    except CinderbankError as error:
        error.message += ". `bank prune` logs in to learn which backups belong to this project; nothing was deleted"
        raise


def _with_project(pruner: PruneContext, arguments: PrunerOptions, *, needs_volumes: bool) -> PruneContext:
    # The SDKs take a second to load.
    from cinderbank.client.clouds import open_connection, read_cloud
    from cinderbank.openstack.cinder import OpenStackCinder

    try:
        cloud = read_cloud(arguments.clouds_file, arguments.os_cloud)
    except InvalidSpec:
        if arguments.clouds_file or arguments.os_cloud or os.environ.get("OS_AUTH_URL") or os.environ.get("OS_CLOUD"):
            raise
        return pruner  # `prune_refusals` stops if any backup records a project
    with open_connection(cloud) as connection:
        volumes = {each.id for each in OpenStackCinder(connection).volumes()} if needs_volumes else None
        return replace(pruner, project=connection.session.get_project_id() or "", volumes=volumes)
