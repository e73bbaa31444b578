"""The typed request of each restore mode. A restore by name uses `UserRestoreRequest` itself."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from cinderbank.client.run_specs import RunRequest, UserRestoreRequest
from cinderbank.errors import InvalidSpec
from cinderbank.facts import BackupSelector


@dataclass(kw_only=True)
class AllVolumesRequest(UserRestoreRequest):
    """--all-volumes: restores every volume of one site."""

    allow_incomplete: bool = False


@dataclass(kw_only=True)
class ServerRequest(UserRestoreRequest):
    """--server: restores all volumes of these servers."""

    server: Sequence[str]
    allow_incomplete: bool = False
    create_server: bool = False
    start_stopped: bool = False
    skip_stopped: bool = False
    skip_outdated: bool = False
    flavor: str | None = None
    image: str | None = None
    key_name: str | None = None
    network: Sequence[str] | None = None
    security_group: Sequence[str] | None = None
    map_flavor: Sequence[tuple[str, str]] = ()
    map_network: Sequence[tuple[str, str]] = ()
    map_security_group: Sequence[tuple[str, str]] = ()
    all_volumes: bool = False
    """Also restores the other volumes of the site."""

    @property
    def wanted(self) -> BackupSelector:
        return BackupSelector(site=self.site, tags=dict(self.tag), as_of=self.as_of)


@dataclass(kw_only=True)
class InPlaceRequest(RunRequest):
    """Selects the PVCs of a rollback or an undo."""

    statefulset: str | None = None
    selector: str | None = None
    undo: bool = False


@dataclass(kw_only=True)
class RollbackRequest(InPlaceRequest, UserRestoreRequest):
    """Restores PVCs in place."""


@dataclass(kw_only=True)
class UndoRequest(InPlaceRequest):
    """Gives PVCs their retained volumes back. `volumes` may name the restore to undo."""

    undo: bool = True


class ReserveRequest(UserRestoreRequest):
    """--reserve: restores the volumes of the named PVCs, and reserves them."""


@dataclass(kw_only=True)
class AllPvcsRequest(ReserveRequest):
    """--all-pvcs: restores and reserves the volume of every PVC in the bank."""

    all_namespaces: bool = False
    skip_retired: bool = False
    allow_incomplete: bool = False


def require_one_volume(labels: Collection[str], arguments: UserRestoreRequest) -> None:
    if len(labels) > 1 and (arguments.name or arguments.to_pvc):
        raise InvalidSpec(f"--name and --to-pvc are for one volume, but this command restores {len(labels)}")
    if len(labels) > 1 and arguments.delta_from:
        raise InvalidSpec(f"--delta-from is for one volume, but this command restores {len(labels)}; use --delta")
