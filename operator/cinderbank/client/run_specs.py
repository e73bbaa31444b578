"""Builds the specs of VolumeBackups and VolumeRestores from a user's request. Pure functions."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from cinderbank.bank.layout import is_backup_id, is_uuid
from cinderbank.client.cluster import format_credentials, split_kind_name
from cinderbank.client.spec_overrides import with_fields
from cinderbank.errors import InvalidSpec
from cinderbank.kube.objects import RECOVERY_POINT, VOLUME_BACKUP, VOLUME_RESTORE, Raw
from cinderbank.lineage import PVC_NAME_TAG, PVC_NAMESPACE_TAG
from cinderbank.text.mappings import deep_merge, value_at


@dataclass(kw_only=True)
class RunRequest:
    """What backup and restore requests share. Fields are named after the CLI's options."""

    volumes: Sequence[str] = ()
    pvc: Sequence[str] = ()
    tag: Sequence[tuple[str, str]] = ()
    set: Sequence[tuple[str, str]] = ()
    bank: str | None = None
    credentials: Raw | None = None
    dry_run: bool = False


@dataclass(kw_only=True)
class UserBackupRequest(RunRequest):
    description: str | None = None
    full: bool = False


@dataclass(kw_only=True)
class UserRestoreRequest(RunRequest):
    """Restores the named volumes, backups and PVCs. restore/requests.py has the other modes."""

    as_of: datetime | None = None
    as_of_text: str | None = None
    """`as_of` as the user typed it."""
    site: str | None = None
    name: str | None = None
    to_pvc: str | None = None
    volume_type: str | None = None
    availability_zone: str | None = None
    size_gib: int | None = None
    map_namespace: Sequence[tuple[str, str]] = ()
    map_class: Sequence[tuple[str, str]] = ()
    map_type: Sequence[tuple[str, str]] = ()
    map_zone: Sequence[tuple[str, str]] = ()
    standby: str | None = None
    """A key of STANDBY_MODES."""
    delta: bool = False
    delta_from: str | None = None
    same_run: bool = False
    mixed_runs: bool = False

    def options(self, option: str = "") -> list[str]:
        """Return the options for a suggested command with the same sources and targets. `option` selects its run."""
        as_of = None if option.startswith("--as-of") or not self.as_of else self.as_of.isoformat()
        given = {
            "site": self.site,
            "as-of": as_of,
            "volume-type": self.volume_type,
            "availability-zone": self.availability_zone,
        }
        given |= {
            "standby": self.standby,
            "delta-from": self.delta_from,
            "credentials": format_credentials(self.credentials) if self.credentials else "",
        }
        given |= {"name": self.name, "to-pvc": self.to_pvc, "size-gib": str(self.size_gib or "")}
        pairs = {"tag": self.tag, "map-class": self.map_class, "map-type": self.map_type, "map-zone": self.map_zone}
        args = [f"--{name}={value}" for name, value in given.items() if value]
        if self.delta:
            args.append("--delta")
        args += [f"--{name}={key}={value}" for name, own in (pairs | {"set": self.set}).items() for key, value in own]
        return [*args, option] if option else args


STANDBY_MODES = {"auto": "Auto", "never": "Never", "as-is": "AsIs"}


def backup_specs(arguments: UserBackupRequest, bank: str, credentials: Raw) -> dict[str, Raw]:
    """Return the spec of a VolumeBackup for each volume and PVC of the request. Raises InvalidSpec."""
    sources = {name: _volume_selector(name) for name in arguments.volumes}
    sources |= {f"claim/{name}": {"persistentVolumeClaim": {"name": name}} for name in arguments.pvc}
    return {label: backup_spec(arguments, source, bank, credentials) for label, source in sources.items()}


def backup_spec(arguments: UserBackupRequest, source: Raw, bank: str, credentials: Raw) -> Raw:
    spec = {"source": source, "bankRef": {"name": bank}, "cloudCredentialsRef": credentials}
    chosen = {
        "tags": dict(arguments.tag) or None,
        "description": arguments.description,
        "incremental": "Full" if arguments.full else None,
    }
    return with_fields(VOLUME_BACKUP, deep_merge(spec, chosen), arguments.set)


def _volume_selector(name: str) -> Raw:
    return {"volumeID": name.lower()} if is_uuid(name.lower()) else {"volumeName": name}


def restore_specs(arguments: UserRestoreRequest, bank: str, credentials: Raw, namespace: str = "") -> dict[str, Raw]:
    """Return the spec of a VolumeRestore for each volume and PVC of the request. Raises InvalidSpec."""
    specs = {
        name: restore_spec(arguments, _restore_source(arguments, bank, name), credentials) for name in arguments.volumes
    }
    for given, source in _parse_pvcs(arguments, namespace).items():
        spec = pvc_spec(arguments, bank, credentials, source)
        defaults = {"name": source[1]}
        name = value_at(spec, "target.persistentVolumeClaim.name") or source[1]
        if (namespace, name) == source:
            defaults["reclaimPolicy"] = "Inherit"  # the PVC itself comes back, with the policy that it had
        specs[f"claim/{given}"] = with_team_defaults(deep_merge({"target": {"persistentVolumeClaim": defaults}}, spec))
    return specs


def requested_pvcs(arguments: UserRestoreRequest, namespace: str) -> dict[str, tuple[str, str]]:
    """Return the source namespace and name of each --pvc, by the name that it gets here. Raises InvalidSpec."""
    found = _parse_pvcs(arguments, namespace).values()
    if arguments.to_pvc and len(found) > 1:
        raise InvalidSpec(f"--to-pvc is for one PVC, but this command restores {len(found)}")
    return {arguments.to_pvc or source[1]: source for source in found}


def _parse_pvcs(arguments: UserRestoreRequest, namespace: str) -> dict[str, tuple[str, str]]:
    found, taken = {}, dict[str, str]()
    for given in arguments.pvc:
        old, _, name = given.rpartition("/")
        if taken.setdefault(name, given) != given:
            raise InvalidSpec(
                f"--pvc: {taken[name]} and {given} would both become the PVC {name!r} of this namespace; restore each"
                " with a command of its own, and with --namespace or --to-pvc"
            )
        if (new := dict(arguments.map_namespace).get(old, namespace)) != namespace:
            raise InvalidSpec(f"--map-namespace {old}={new}: this restores into {namespace}; add --namespace {new}")
        found[given] = old or old_namespace(arguments, namespace), name
    return found


def old_namespace(arguments: UserRestoreRequest, namespace: str) -> str:
    """Return the namespace whose PVCs --map-namespace brings into this one. Raises InvalidSpec."""
    mapping = dict(arguments.map_namespace)
    found = [old for old, new in mapping.items() if new == namespace]
    if mapping and len(found) != 1:
        raise InvalidSpec(f"--map-namespace: this restores into {namespace}, so give exactly one OLD={namespace}")
    return found[0] if found else namespace


def mappings_of(arguments: UserRestoreRequest) -> Raw:
    mappings = {
        "volumeType": arguments.map_type,
        "availabilityZone": arguments.map_zone,
        "storageClass": arguments.map_class,
    }
    return {field: dict(pairs) for field, pairs in mappings.items() if pairs}


def pvc_spec(arguments: UserRestoreRequest, bank: str, credentials: Raw, source: tuple[str, str]) -> Raw:
    """Return the spec that restores the newest backup of this namespace and PVC, up to --as-of."""
    selector: Raw = {"tags": {PVC_NAMESPACE_TAG: source[0], PVC_NAME_TAG: source[1]}}
    return restore_spec(arguments, selector_source(arguments, bank, selector), credentials)


def restore_spec(arguments: UserRestoreRequest, source: Raw, credentials: Raw) -> Raw:
    target = {
        "name": arguments.name,
        "volumeType": arguments.volume_type,
        "availabilityZone": arguments.availability_zone,
        "sizeGiB": arguments.size_gib,
        "persistentVolumeClaim": arguments.to_pvc and {"name": arguments.to_pvc},
    }
    spec = deep_merge({"cloudCredentialsRef": credentials}, {"source": source, "target": target})
    if mappings := mappings_of(arguments):
        spec["mappings"] = mappings
    if arguments.standby:
        spec["standby"] = STANDBY_MODES[arguments.standby]
    if arguments.delta:
        spec["delta"] = True
    if arguments.delta_from == "":
        raise InvalidSpec("--delta-from is empty; give the name or ID of a volume, or use --delta")
    if arguments.delta_from:
        spec["deltaFrom"] = arguments.delta_from
    spec = with_fields(VOLUME_RESTORE, spec, arguments.set)
    if "dryRun" in spec:
        raise InvalidSpec("--set dryRun: use --dry-run instead")
    return with_team_defaults(spec)


def with_team_defaults(spec: Raw) -> Raw:
    """Default to the reclaim policy Inherit with a cluster's bank, because teams cannot delete PersistentVolumes."""
    if value_at(spec, "cloudCredentialsRef.clusterBank") and value_at(spec, "target.persistentVolumeClaim"):
        return deep_merge({"target": {"persistentVolumeClaim": {"reclaimPolicy": "Inherit"}}}, spec)
    return spec


def _restore_source(arguments: UserRestoreRequest, bank: str, given: str) -> Raw:
    kind, name = split_kind_name(given)
    reference = {VOLUME_BACKUP: "backupRef", RECOVERY_POINT: "recoveryPointRef"}.get(kind or "")
    if not reference and not is_backup_id(given):
        return selector_source(arguments, bank, _volume_selector(given))
    if arguments.as_of or arguments.tag:
        raise InvalidSpec(f"{given} identifies a single backup; with --as-of or --tag, name the volume instead")
    if reference:
        return {reference: {"name": name}}
    return {"bank": {"bankRef": {"name": bank}, "backupID": given, "site": arguments.site}}


def backup_source(bank: str, site: str, backup_id: str) -> Raw:
    return {"bank": {"bankRef": {"name": bank}, "backupID": backup_id, "site": site}}


def with_backup_id(spec: Raw, bank: str, site: str, backup_id: str) -> Raw:
    return spec | {"source": backup_source(bank, site, backup_id)}


def selector_source(arguments: UserRestoreRequest, bank: str, selector: Raw) -> Raw:
    as_of = arguments.as_of and arguments.as_of.isoformat()
    wanted = {"site": arguments.site, "asOf": as_of, "tags": dict(arguments.tag) or None}
    return {"bank": {"bankRef": {"name": bank}, "selector": deep_merge(wanted, selector)}}
