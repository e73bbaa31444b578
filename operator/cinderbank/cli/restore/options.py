"""The typed options of `cinderbank restore`, and all checks of their combinations."""

from dataclasses import dataclass
from typing import Self

from cinderbank.cli.backends.select import choose_backend
from cinderbank.cli.option_types import Pairs, first_given
from cinderbank.cli.restore.shared_options import (
    NewVolumeOptions,
    refuse_combination,
    refuse_planned_fields,
    refuse_two_new_names,
    refuse_volume_names,
)
from cinderbank.errors import InvalidSpec


@dataclass(frozen=True, kw_only=True)
class RestoreOptions(NewVolumeOptions):
    volumes: list[str]
    all_volumes: bool
    same_run: bool

    all_pvcs: bool
    reserve: bool
    all_namespaces: bool
    skip_retired: bool
    cluster_bank: str | None
    exclude_namespace: list[str]

    server: list[str]
    create_server: bool
    start_stopped: bool
    skip_stopped: bool
    skip_outdated: bool
    flavor: str | None
    image: str | None
    key_name: str | None
    network: list[str] | None
    security_group: list[str] | None
    map_flavor: Pairs
    map_network: Pairs
    map_security_group: Pairs

    @property
    def means_all(self) -> bool:
        return self.all_pvcs or self.all_volumes

    @property
    def needs_only_newest(self) -> bool:
        return self.all_pvcs or (self.all_volumes and not self.as_of and not self.server)

    def checked(self) -> Self:
        self._check_servers()
        self._check_reservations()
        self._check_namespaces()
        refuse_two_new_names(self.mapping_flags)
        if self.all_volumes and (self.volumes or self.pvc):
            raise InvalidSpec("specify --all-volumes or names, not both")
        chosen = choose_backend(self)  # only now, because it may ask the cluster
        if chosen.is_local:
            self._refuse_without_cluster()
        if not (self.volumes or self.pvc or self.server or self.all_volumes or self.all_pvcs):
            listing = "cinderbank bank list" if chosen.is_local else "cinderbank get points"
            raise InvalidSpec(f"name what to restore, or use --all-volumes; `{listing}` lists the backups")
        return chosen

    def _check_servers(self) -> None:
        mappings = {
            "--map-flavor": self.map_flavor,
            "--map-network": self.map_network,
            "--map-security-group": self.map_security_group,
        }
        for_stopped = {"--start-stopped": self.start_stopped, "--skip-stopped": self.skip_stopped}
        if not self.create_server and (option := first_given(for_stopped)):
            raise InvalidSpec(f"{option} needs --create-server")
        if not self.server:
            only_for_servers = {
                "--create-server": self.create_server,
                "--skip-outdated": self.skip_outdated,
                "--flavor": self.flavor,
                "--image": self.image,
                "--key-name": self.key_name,
                "--network": self.network,
                "--security-group": self.security_group,
                **mappings,
            }
            if option := first_given(only_for_servers):
                raise InvalidSpec(f"{option} needs --server")
            return
        if self.volumes or self.pvc or self.all_pvcs or self.to_pvc:
            raise InvalidSpec("--server cannot be combined with volumes, --pvc, --to-pvc or --all-pvcs")
        if any(field.endswith("drill") for field, _ in self.set):
            raise InvalidSpec("--server cannot be combined with a drill; name the volumes instead")
        if self.mixed_runs:
            raise InvalidSpec("--mixed-runs cannot be combined with --server")
        refuse_two_new_names(mappings)

    def _check_reservations(self) -> None:
        if self.all_pvcs:
            for_named_volumes = {
                "--pvc": self.pvc,
                "--name": self.name,
                "--to-pvc": self.to_pvc,
                "--size-gib": self.size_gib,
                "--delta-from": self.delta_from,
            }
            refuse_combination("--all-pvcs", for_named_volumes)
            refuse_volume_names("--all-pvcs", self.volumes)
            refuse_planned_fields("--all-pvcs", self.set)
        elif option := first_given({"--all-namespaces": self.all_namespaces, "--skip-retired": self.skip_retired}):
            raise InvalidSpec(f"{option} needs --all-pvcs")
        if self.reserve:
            refuse_combination("--reserve", {"--all-volumes": self.all_volumes, "--server": self.server})
            if not self.pvc:
                raise InvalidSpec("--reserve needs --pvc")
            refuse_volume_names("--reserve", self.volumes)
            refuse_planned_fields("--reserve", self.set)

    def _check_namespaces(self) -> None:
        if self.all_namespaces and self.namespace:
            raise InvalidSpec("--all-namespaces cannot be combined with --namespace")
        if self.map_namespace and not (self.pvc or self.all_pvcs):
            raise InvalidSpec("--map-namespace needs --pvc or --all-pvcs")
        if self.cluster_bank and self.bank:
            raise InvalidSpec("--cluster-bank cannot be combined with --bank")
        if not self.all_namespaces:
            self.check_cluster_bank(None)

    def _refuse_without_cluster(self) -> None:
        need_cluster = {
            "--all-pvcs": self.all_pvcs,
            "--reserve": self.reserve,
            "--map-namespace": self.map_namespace,
            "--map-class": self.map_class,
        }
        if option := first_given(need_cluster):
            raise InvalidSpec(f"{option} needs a cluster, and cannot be used with a bank configuration file")

    def check_cluster_bank(self, name: str | None) -> None:
        """Check what depends on the ClusterBackupBank whose namespaces are all restored. None means there is none."""
        if not name:
            if option := first_given(
                {"--cluster-bank": self.cluster_bank, "--exclude-namespace": self.exclude_namespace}
            ):
                raise InvalidSpec(f"{option} needs --all-pvcs, --all-namespaces and a ClusterBackupBank")
            return
        if option := first_given({"--map-namespace": self.map_namespace, "--credentials": self.credentials}):
            raise InvalidSpec(
                f"{option} cannot be used with ClusterBackupBank {name}, which restores each namespace under its own name"
                " and with the cluster's credentials"
            )
        if self.is_without_bank:
            raise InvalidSpec(
                f"--standby as-is does not read the bank, so it cannot find missing namespaces; with --bank {name}, it"
                " restores those that exist"
            )
