"""Reads one namespace at the source and at the target of a move. Every function may raise CinderbankError."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from cinderbank import lineage
from cinderbank.api.backup_bank import is_read_only
from cinderbank.api.view import AnyKind, BackupBank, ClusterBackupBank, VolumeBackupPolicy
from cinderbank.bank.catalog.backup import Backup
from cinderbank.client.advice import is_reserved
from cinderbank.client.catalog.from_cluster import catalog_warnings, list_in_cluster
from cinderbank.client.catalog.sync import sync_and_wait
from cinderbank.client.cluster import CLOUD_ANNOTATION, Cluster
from cinderbank.client.grants import needs_grant
from cinderbank.client.move.direction import Ancestry
from cinderbank.client.move.projects import Project, Projects
from cinderbank.client.move.record import MoveRecord, read_record
from cinderbank.client.move.reservations import pending_reservations, pvc_for
from cinderbank.client.policy.specs import policy_body
from cinderbank.client.pvc.all_namespaces import check_namespace, create_namespace
from cinderbank.client.pvc.rollbacks import PvcRestore, RestoreHistory
from cinderbank.client.suspension import site_to_suspend, suspended_site
from cinderbank.errors import InvalidSpec, Unavailable, format_names
from cinderbank.facts import VolumeFacts
from cinderbank.kube.objects import BACKUP_BANK, CLUSTER_BACKUP_BANK, VOLUME_BACKUP_POLICY, VOLUME_RESTORE, Raw
from cinderbank.kube.outages import is_outage_reason
from cinderbank.kube.paths import persistent_volume_path, pvc_path
from cinderbank.runs.pvc.interface import CSI_DRIVER
from cinderbank.runs.pvc.temporary import is_temporary_pvc
from cinderbank.text.mappings import value_at
from cinderbank.text.time_format import parse_time_or_none


@dataclass(frozen=True, slots=True)
class BankChoice:
    name: str
    """The BackupBank that writes or reads the final backups."""
    site: str
    """The site name under which this side makes its backups."""
    credentials: Raw
    exists: bool = True
    """False if the ClusterBackupBank of that name has yet to create it, and perhaps the namespace is missing too."""
    needs_grant: bool = False
    """True if the namespace was created again, and does not see the backups of other sites yet."""


@dataclass(frozen=True, slots=True)
class Side:
    """A namespace at one site, as it was when the plan was made."""

    cluster: Cluster
    bank: BankChoice
    project: Project
    history: RestoreHistory
    pvcs: Mapping[str, Raw]
    """At the source, also those that the move creates for reserved volumes."""
    only_reserved: Mapping[str, PvcRestore]
    """At the source, the reservations whose PVCs do not exist, by PVC."""
    persistent_volumes: Mapping[str, Raw]
    """Those of the PVCs, those that running rollbacks replace, and all that restores have created."""
    backups: Mapping[str, Sequence[Backup]]
    """What the catalog of each BackupBank lists, from all sites."""
    policies: Sequence[VolumeBackupPolicy]
    record: MoveRecord | None
    is_suspended: bool

    @property
    def site(self) -> str:
        return self.bank.site

    def volume_name(self, pvc: str) -> str:
        """Return the PersistentVolume of a PVC. It is empty if the PVC is missing or has none."""
        return value_at(self.pvcs.get(pvc), "spec.volumeName") or ""

    def cinder_id(self, volume_name: str) -> str:
        """Return the volume ID of a PersistentVolume. It is empty unless that is one of the Cinder CSI driver."""
        csi = value_at(self.persistent_volumes.get(volume_name), "spec.csi") or {}
        return csi.get("volumeHandle", "") if csi.get("driver") == CSI_DRIVER else ""

    def volume(self, pvc: str) -> VolumeFacts | None:
        return self.project.volumes.get(self.cinder_id(self.volume_name(pvc)))


def read_side(cluster: Cluster, bank: BankChoice, projects: Projects, *, is_source: bool) -> Side:
    # Read in this order, so that a restore that ends in between is seen as running, or its PVC as bound.
    history = RestoreHistory(cluster.all(VOLUME_RESTORE))
    pvcs = list_pvcs(cluster)
    pending = pending_reservations(history) if is_source else {}
    only_reserved = {name: each for name, each in pending.items() if name not in pvcs}
    pvcs |= {name: pvc_for(each) for name, each in only_reserved.items() if is_reserved(each.raw)}
    volume_names = {value_at(each, "spec.volumeName") for each in pvcs.values()}
    volume_names |= {each.target.old_volume for each in history.by_name.values() if not each.has_ended}
    project = projects.open(cluster, bank.credentials)
    for metadata in (each.metadata for each in project.volumes.values()):
        if lineage.RESTORED_FROM in metadata and metadata.get(lineage.CSI_PVC_NAMESPACE) == cluster.namespace:
            volume_names.add(metadata.get(lineage.CSI_PERSISTENT_VOLUME))
    backups = {}
    for each in map(BackupBank, cluster.all(BACKUP_BANK)):
        backups[each.metadata.name] = list_in_cluster(cluster, each.metadata.name)
    return Side(
        cluster=cluster,
        bank=bank,
        project=project,
        history=history,
        pvcs=pvcs,
        only_reserved=only_reserved,
        persistent_volumes={it: cluster.api.get(persistent_volume_path(it)) or {} for it in volume_names if it},
        backups=backups,
        policies=[*map(VolumeBackupPolicy, _policies(cluster, bank))],
        record=read_record(cluster, bank.site),
        is_suspended=suspended_site(cluster) == bank.site,
    )


def _policies(cluster: Cluster, bank: BankChoice) -> Iterator[Raw]:
    yield from cluster.all(VOLUME_BACKUP_POLICY)
    if not bank.exists:
        parent, _ = cluster.cluster_bank(bank.name)
        if default := parent.policy_for(bank.name):
            yield policy_body(bank.name, default.dump())


def list_pvcs(cluster: Cluster) -> dict[str, Raw]:
    found = cluster.api.list_all(pvc_path(cluster.namespace))
    return {each["metadata"]["name"]: each for each in found if not is_temporary_pvc(each)}


def choose_source_bank(cluster: Cluster, name: str | None) -> tuple[BankChoice, BackupBank]:
    """Return the bank that `cinderbank backup` would use."""
    bank = BackupBank(cluster.bank(name))
    cluster.require_writable([{"bankRef": {"name": bank.metadata.name}}])
    _require_ready(bank, "source")
    return BankChoice(bank.metadata.name, _own_site(cluster, bank), _credentials(cluster, bank)), bank


def _credentials(cluster: Cluster, bank: BackupBank) -> Raw:
    try:
        return cluster.credentials(dict(bank.raw))
    except InvalidSpec as error:
        raise InvalidSpec(
            f"the namespace uses several clouds in context {cluster.api.context}. Name that of its PVCs with the"
            f" annotation {CLOUD_ANNOTATION}=SECRET/CLOUD on bank/{bank.metadata.name}"
        ) from error


def _own_site(cluster: Cluster, bank: BackupBank) -> str:
    """Return the site of the bank, unless a ClusterBackupBank has given the namespace another one."""
    try:
        return site_to_suspend(cluster, bank.spec.site)
    except InvalidSpec:
        return site_to_suspend(cluster)


def sync_catalog(cluster: Cluster, bank: BackupBank) -> list[str]:
    """Bring the catalog up to date, and return the warnings if it may still lack backups."""
    synced, outdated, _ = sync_and_wait(cluster, dict(bank.raw))
    return [each.message for each in (*catalog_warnings(synced, newest_only=True), *outdated)]


def choose_target_bank(cluster: Cluster, source: BackupBank) -> BankChoice:
    """Return the bank through which the target reads `source`. The target must also be able to make its own backups."""
    banks = [each for each in map(BackupBank, cluster.all(BACKUP_BANK)) if each.spec.at is None]
    readers = [each for each in banks if each.status.bank_id == source.status.bank_id]
    if not readers:
        for each in banks:
            _require_ready(each, "target")  # it may be the right one, but has not read its ID
        return _future_bank(cluster, source)
    reader = min(readers, key=lambda each: is_read_only(each.spec))
    writer = next((each for each in (reader, *banks) if not is_read_only(each.spec)), None)
    if writer is None:
        raise _read_only_error([each.metadata.name for each in banks])
    _require_other_site(writer.spec.site, source)
    _require_ready(reader, "target")
    _require_ready(writer, "target")
    return BankChoice(
        reader.metadata.name,
        _own_site(cluster, writer),
        _credentials(cluster, reader),
        needs_grant=needs_grant(dict(reader.raw)),
    )


def _future_bank(cluster: Cluster, source: BackupBank) -> BankChoice:
    """Return the bank that a ClusterBackupBank will create, in a namespace that is new to the target."""
    wanted = (source.spec.s3.bucket, (source.spec.s3.prefix or "").strip("/"))
    for parent in map(ClusterBackupBank, cluster.all_if_served(CLUSTER_BACKUP_BANK)):
        name = parent.metadata.name
        spec, home = cluster.cluster_bank(name)
        bank = spec.bank_for(name, cluster.namespace)
        if (bank.s3.bucket, bank.s3.prefix) != wanted or cluster.get(BACKUP_BANK, name):
            continue
        if is_read_only(bank):
            raise _read_only_error([name])
        _require_other_site(bank.site, source)
        _require_ready(parent, "target")
        if not check_namespace(cluster, spec.namespace_selector, home.namespace):
            create_namespace(cluster, spec.namespace_selector, dry_run=True)
        return BankChoice(name, bank.site, {"clusterBank": name}, exists=False)
    raise InvalidSpec(
        f"the target has no BackupBank for the source's bank/{source.metadata.name} (s3://{'/'.join(wanted)}). Create"
        " one there with a new site name, or choose another bank of the source with --bank",
        reason="BankNotFound",
    )


def _read_only_error(names: Sequence[str]) -> InvalidSpec:
    message = f"the target could make no backups after the move, because its banks are read-only: {format_names(names)}"
    return InvalidSpec(message, reason="BankReadOnly")


def _require_other_site(site: str, source: BackupBank) -> None:
    if site == source.spec.site:
        raise InvalidSpec(
            f"both contexts make their backups as site {site}. Check --from and --to, or recreate the target's bank"
            " with a site name of its own"
        )


def _require_ready(bank: BackupBank | ClusterBackupBank, role: str) -> None:
    if not bank.holds("Ready"):
        ready = bank.condition("Ready")
        message = f"the {role}'s bank {bank.metadata.name} is not Ready: {ready.reason}: {ready.message}"
        if is_outage_reason(ready.reason):
            raise Unavailable(message, reason=ready.reason)
        raise InvalidSpec(message, reason="BankNotReady")


def read_ancestry(source: Side, target: Side) -> Ancestry:
    """Combine what both sides know of backups and restores. Later sources are more exact than earlier ones."""
    backups: list[Backup] = []
    for listed in (*source.backups.values(), *target.backups.values()):
        backups += listed
    ancestry = Ancestry(backups)
    for volume in (*source.project.volumes.values(), *target.project.volumes.values()):
        ancestry.add_metadata(volume.id, volume.metadata)
    for side in (source, target):
        for name, raw in side.persistent_volumes.items():
            restored_backup = AnyKind(raw).metadata.annotations.get(lineage.RESTORED_BACKUP, "")
            if snapshot_at := parse_time_or_none(restored_backup.rpartition(" ")[2]):
                ancestry.add_restore(side.cinder_id(name), None, snapshot_at)
        for restore in side.history.by_name.values():
            status = restore.view.status
            if status.created_volume_id and status.source and status.resolved:
                ancestry.add_restore(status.created_volume_id, status.source.id, status.resolved.snapshot_at)
    return ancestry
