"""Checks volume types, zones, quota and chunks from the user's machine, before there is a namespace for dry runs."""

from dataclasses import dataclass, replace

from cinderbank.api.run_status import SourceVolume
from cinderbank.api.view import view_as
from cinderbank.api.volume_restore import Mappings, PlanStatus, VolumeRestoreSpec
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog.backup import Backup
from cinderbank.client.advice import explain_for_restore
from cinderbank.client.cluster import Cluster
from cinderbank.client.dry_runs import RestoreCheck, read_warnings
from cinderbank.errors import CinderbankError, InvalidSpec, Unavailable
from cinderbank.facts import ENCRYPTION_TAG, ChunkPresence, FreeQuota, RunWarning, size_gib
from cinderbank.kube.objects import VOLUME_STANDBY, Raw
from cinderbank.ports.bank import BackupDescription, source_volume_facts
from cinderbank.ports.cloud import Cinder
from cinderbank.restore.encryption import encrypted_placement
from cinderbank.restore.placement import (
    PlacementOptions,
    PlacementReason,
    PlacementRequest,
    PreflightFacts,
    VolumePlacement,
    choose_placement,
    make_plan,
)

_NO_CHUNKS = ChunkPresence(total=0, looked=0, missing=0)


@dataclass(frozen=True, slots=True)
class Preflight:
    unchecked: str
    """Tells the user what is left to the operator's dry runs."""
    offered: PlacementOptions | None = None
    quota: FreeQuota | None = None
    default_mappings: Mappings | None = None
    checks_chunks: bool = True
    may_use_standbys: bool = False

    @classmethod
    def of_cinder(cls, cinder: Cinder, default_mappings: Mappings | None, *, may_use_standbys: bool) -> Preflight:
        offered = PlacementOptions(cinder.volume_types(), cinder.availability_zones())
        if may_use_standbys:  # their volumes need no quota, and only the operator knows which of them are usable
            return cls(
                "StorageClasses, standbys and Cinder's quota are checked after the confirmation",
                offered,
                None,
                default_mappings,
                may_use_standbys=True,
            )
        return cls("StorageClasses are checked after the confirmation", offered, cinder.quota_left(), default_mappings)

    def check(self, bank: StoredBank, namespace: str, spec: Raw) -> RestoreCheck:
        """Check a spec that names its backup, as far as this machine can. Raises InvalidSpec if that is gone."""
        named = spec["source"]["bank"]
        about = bank.find(named["backupID"], named["site"])
        if about is None:
            raise InvalidSpec(f"backup {named['backupID']} was just deleted", reason="BackupNotFound")
        bank_name = named["bankRef"]["name"]
        check = RestoreCheck(
            spec=spec,
            cloud=cloud_of_cluster_bank(bank_name),
            bank_name=bank_name,
            backup=Backup.of(about),
            source=view_as(SourceVolume, {"id": about.volume_id, "name": about.volume_name}),
        )
        try:
            plan = self.plan(bank, about, spec)
        except Unavailable:
            raise
        except CinderbankError as error:  # it concerns only this PVC
            return replace(check, problem=explain_for_restore(error.reason, error.message, spec, namespace))
        return replace(
            check,
            warnings=read_warnings(plan.warnings),
            size_gib=plan.size_gib,
            transfer_bytes=about.size_bytes if about.data_bytes is None else about.data_bytes,
            quota_left=plan.quota_left,
        )

    def plan(self, bank: StoredBank, backup: BackupDescription, raw_spec: Raw) -> PlanStatus:
        """Return the plan of the restore with this spec. Raises InvalidSpec if the volume cannot be placed."""
        spec = VolumeRestoreSpec.read(raw_spec, "spec")
        placement = self._place(backup, spec)
        chunks = bank.find_chunks(backup.site, backup.backup_id) if self.checks_chunks else _NO_CHUNKS
        facts = PreflightFacts(self.quota, chunks)
        gib = size_gib(backup.size_bytes)
        plan = make_plan(
            size_gib=gib, bytes_to_move=backup.size_bytes, placement=placement, survey=facts, salvage=spec.salvage
        )
        return PlanStatus.read(plan, "plan")

    def _place(self, backup: BackupDescription, spec: VolumeRestoreSpec) -> VolumePlacement:
        if self.offered is None:
            return VolumePlacement(None, PlacementReason.DEFAULT, None, PlacementReason.DEFAULT)
        defaults = self.default_mappings or Mappings()
        wanted = PlacementRequest(
            spec.target.volume_type,
            spec.target.availability_zone,
            {**defaults.volume_type, **spec.mappings.volume_type},
            {**defaults.availability_zone, **spec.mappings.availability_zone},
        )
        placement = choose_placement(wanted, source_volume_facts(backup), self.offered)
        if backup.encryption is not None or ENCRYPTION_TAG in backup.tags:
            placement = encrypted_placement(placement, backup, size_gib(backup.size_bytes))
        # The usual warnings promise the cloud's defaults, but the StorageClass and the nodes have yet to be consulted.
        warnings = []
        if placement.volume_type_why is PlacementReason.DEFAULT and backup.volume_type:
            message = f'this site has no volume type "{backup.volume_type[:255]}"; --map-type chooses its substitute'
            warnings.append(RunWarning("VolumeTypeSubstituted", message))
        if any(each.reason == "AvailabilityZoneSubstituted" for each in placement.warnings):
            zone = backup.availability_zone[:255]
            message = f'this site has no availability zone "{zone}" for the volume; --map-zone chooses its substitute'
            warnings.append(RunWarning("AvailabilityZoneSubstituted", message))
        return replace(placement, warnings=tuple(warnings))


def cloud_of_cluster_bank(name: str) -> str:
    return f"that of ClusterBackupBank {name}"


def read_preflight(cluster: Cluster, name: str, standby: str | None) -> Preflight:
    """Query the cloud of the ClusterBackupBank `name`. If only the operator can reach it, just the chunks are checked."""
    # The SDK takes a second to load.
    from cinderbank.client.clouds import open_connection
    from cinderbank.openstack.cinder import OpenStackCinder

    spec, _ = cluster.cluster_bank(name)
    may_use_standbys = standby != "never" and any(cluster.all_if_served(VOLUME_STANDBY, everywhere=True))
    try:
        with open_connection(cluster.cloud({"clusterBank": name})) as connection:
            return Preflight.of_cinder(OpenStackCinder(connection), spec.mappings, may_use_standbys=may_use_standbys)
    except CinderbankError as error:
        return Preflight(
            "volume types, zones, StorageClasses and Cinder's quota are checked after the confirmation, because the"
            f" cloud cannot be queried from here: {error.message}",
            may_use_standbys=may_use_standbys,
        )
