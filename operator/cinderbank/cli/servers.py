"""Implements `--server` for `cinderbank restore`."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Sequence
from contextlib import suppress

from cinderbank.api.view import VolumeRestore
from cinderbank.bank.catalog.selector import Point
from cinderbank.cli.cluster import print_labeled
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.output.formats import say
from cinderbank.cli.server_backups import server_backups as server_backups
from cinderbank.client.advice import is_ready
from cinderbank.client.clouds import open_connection
from cinderbank.client.cluster import POLL_SECONDS, title
from cinderbank.client.restore.plan_volumes import ServerPlanner
from cinderbank.client.restore.requests import ServerRequest
from cinderbank.client.restore.servers import ServerMember, ServerSet
from cinderbank.errors import CinderbankError, OutcomeUnknown, Unavailable
from cinderbank.jobs.job import JobCloud
from cinderbank.kube.objects import Raw
from cinderbank.openstack.nova import OpenStackNova
from cinderbank.openstack.server_creation import NewServer, ServerCreator

BUILD_TIMEOUT_SECONDS = 1800.0


class ServerRestore(ServerPlanner):
    """Shows and creates the servers of one `restore` command. Only --create-server calls `cloud`."""

    def __init__(
        self,
        arguments: ServerRequest,
        members: Sequence[ServerMember],
        cloud: Callable[[], JobCloud],
        among: Sequence[Point] = (),
    ) -> None:
        """Choose and print the sets, and check that --create-server can work. Raises SourceGone, InvalidSpec."""
        super().__init__(arguments, members, among, _print_server)
        self._cloud = cloud
        if arguments.image and any(each.has_boot_volume for each in self._sets):
            say("Warning: with --image, the restored boot volume is attached as a data volume.")
        if arguments.create_server:
            with open_connection(cloud()) as connection:
                for server_set in self._sets:
                    ServerCreator(connection).resolve(self._server_spec(server_set))
                with suppress(CinderbankError):  # a warning must not prevent a restore
                    for other in OpenStackNova(connection).servers():
                        if any(other.name == each.server.name for each in self._sets):
                            say(f"Warning: server {other.name} exists ({other.id}); the new one gets the same name.")

    def finish(self, restores: Sequence[Raw]) -> int:
        """Create each server whose volumes are restored, or print the command that does. Return the exit code."""
        by_backup = {bank.backup_id: raw for raw in restores if (bank := VolumeRestore(raw).spec.source.bank)}
        code = OK
        for server_set in self._sets:
            members, server = [by_backup[each.backup_id] for each in server_set.members], self._server_spec(server_set)
            volume_ids = list(map(_volume_id_or_placeholder, members))
            if not all(map(is_ready, members)):
                say(f"Once all its volumes are restored, this creates server {server.name}:")
                code = FAILED
            elif not self._request.create_server:
                say(f"This creates server {server.name}:")
            elif self._create_server(server, volume_ids):
                continue
            else:
                say(
                    "The volumes are restored. Another restore would create them again. When they are available and the"
                    " problem is solved, this creates the server:"
                )
                code = FAILED
            say(f"  {server.command(volume_ids)}")
        return code

    def _server_spec(self, server_set: ServerSet) -> NewServer:
        """Return the original server's settings with the options applied. "FLAVOR" and "IMAGE" are placeholders."""
        request, old = self._request, server_set.server
        networks = [name for name in request.network or [each.network for each in old.ports] if name]
        return NewServer(
            name=old.name,
            flavor=request.flavor or (old.flavor.name if old.flavor else "FLAVOR"),
            image=request.image or old.image or ("" if server_set.has_boot_volume else "IMAGE"),
            networks=networks,
            security_groups=[name for name in request.security_group or old.security_groups if name and networks],
            key_name=(old.key_name or "") if request.key_name is None else request.key_name,
        )

    def _create_server(self, server: NewServer, volume_ids: Sequence[str]) -> bool:
        try:
            with open_connection(self._cloud()) as connection:
                creator = ServerCreator(connection)
                server_id, status = creator.create(server, volume_ids), "BUILD"
                say(f"Nova is building server {server.name} with the ID {server_id}.")
                deadline = time.monotonic() + BUILD_TIMEOUT_SECONDS
                while status == "BUILD" and time.monotonic() < deadline:
                    time.sleep(POLL_SECONDS)
                    with suppress(Unavailable):
                        status = creator.status(server_id)
        except CinderbankError as error:
            hint = "; `openstack server list` shows whether it exists" if isinstance(error, OutcomeUnknown) else ""
            say(error.message + hint)
            return False
        say(f"Server {server.name} is {status}.")
        return status == "ACTIVE"


def _volume_id_or_placeholder(restore: Raw) -> str:
    created = VolumeRestore(restore).status.created_volume_id
    return created if created and is_ready(restore) else f"VOLUME-OF-{title(restore)}"


def _print_server(found: ServerSet) -> None:
    server = found.server
    say(f"Server {server.name} ({server.id}) as it was at {found.site}, {found.snapshot_at:%Y-%m-%d %H:%M:%S}Z:")
    flavor = server.flavor and f"{server.flavor.name} ({server.flavor.vcpus} vCPUs, {server.flavor.ram_mib} MiB)"
    lines = [
        ("Flavor:", flavor),
        ("Zone:", server.availability_zone),
        ("Key pair:", server.key_name),
        ("Groups:", ", ".join(server.security_groups)),
        *(("Port:", " ".join((each.network, each.mac_address, *each.addresses))) for each in server.ports),
        *(("Boot volume:" if each.boot else "Volume:", found.label_of(each)) for each in server.volumes),
        ("Root disk:", found.describe_root_disk()),
        *(("Warning:", text) for text in found.warnings()),
    ]
    print_labeled(lines, sys.stderr)
