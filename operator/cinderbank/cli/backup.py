"""The command `cinderbank backup`."""

from __future__ import annotations

import argparse
import secrets

from cinderbank.cli.backend import Order
from cinderbank.cli.cluster import names, pairs
from cinderbank.cli.command import Option, options
from cinderbank.cli.where import SHARED, backend_of
from cinderbank.client.cluster import new
from cinderbank.client.run_specs import backup_spec, backup_specs
from cinderbank.client.specs import merged
from cinderbank.errors import InvalidSpec
from cinderbank.kube.objects import VOLUME_BACKUP
from cinderbank.lineage import BATCH_TAG

MOST_TAGS = 32
"""Of a VolumeBackup."""


@options(
    Option("volumes", nargs="*", metavar="VOLUME", help="name or id of a Cinder volume"),
    names("--claim", "back up the volume of this PersistentVolumeClaim"),
    names("--server", "back up all volumes of the Nova server with this name or id together"),
    pairs("--tag", "NAME=VALUE", "store this tag with the backups"),
    Option("--description", metavar="TEXT", help="store this text with the backups"),
    Option("--full", action="store_true", help="store all data again, not only what has changed"),
    *SHARED,
)
def backup(arguments: argparse.Namespace) -> int:
    """Back up volumes, also while they are in use. Creates one VolumeBackup for each.

    Examples:
      cinderbank backup db logs --wait
      cinderbank backup --claim data-postgres-0 --tag before=upgrade
      cinderbank backup db --bank bank.yaml --cloud paris
    """
    with backend_of(arguments) as backend:
        bank, credentials = backend.bank_name, backend.credentials
        specs = backup_specs(arguments, bank, credentials)
        if len(set(arguments.claim)) > 1 and len(arguments.tag) < MOST_TAGS:  # so that `restore --replace` sees one run
            batch = {"tags": {BATCH_TAG: secrets.token_hex(8)}}
            specs = {label: merged(batch, spec) for label, spec in specs.items()}
        if arguments.server:
            for label, own in backend.server_backups(arguments.server).items():
                specs[label] = own | backup_spec(arguments, own["source"], bank, credentials)
        if not specs:
            raise InvalidSpec("name what to back up; `cinderbank backup --help` has examples")
        backend.prepare(VOLUME_BACKUP)
        return backend.start([Order(spec, new(VOLUME_BACKUP, label, spec)) for label, spec in specs.items()])
