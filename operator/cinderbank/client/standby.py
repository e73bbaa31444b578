"""Builds the spec of a VolumeStandby."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import timedelta

from cinderbank.api.view import VolumeStandby
from cinderbank.api.volume_standby import VolumeStandbySpec
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.layout import is_uuid
from cinderbank.client.run_specs import UserRestoreRequest, mappings_of
from cinderbank.client.spec_overrides import with_fields
from cinderbank.errors import InvalidSpec
from cinderbank.kube.objects import VOLUME_STANDBY, Raw
from cinderbank.text.durations import format_spec_duration
from cinderbank.text.mappings import deep_merge


@dataclass(kw_only=True)
class StandbyRequest(UserRestoreRequest):
    all_volumes: bool = False
    all_pvcs: bool = False
    exclude: Sequence[str] = ()
    max_lag: timedelta | None = None

    @property
    def has_selection(self) -> bool:
        return bool(self.volumes or self.pvc or self.all_volumes or self.all_pvcs)


def only_other_site(points: Iterable[Backup], own_site: str) -> str:
    """Return the only other site with backups, as the default for --site. Raises InvalidSpec for none or several."""
    sites = {each.key.site for each in points}
    if len(others := sites - {own_site}) != 1:
        raise InvalidSpec(f"choose a site with --site; the bank has backups of: {', '.join(sorted(sites)) or 'none'}")
    return others.pop()


def with_new_volumes_accepted(standby: Raw) -> Raw:
    """Return the spec with the unrelated volumes that the status reports. Later ones need another confirmation."""
    holds = (each.hold for each in VolumeStandby(standby).status.volumes if each.hold)
    new_ids = sorted({each.new_volume_id for each in holds if each.new_volume_id})
    return {**standby["spec"], **({"acceptedVolumeIDs": new_ids} if new_ids else {})}


def standby_spec(request: StandbyRequest, before: Raw, namespace: str) -> Raw:
    """Return `before` with what the request specifies. A new selection replaces the old one. Raises InvalidSpec."""
    if request.all_volumes and (request.volumes or request.pvc or request.all_pvcs):
        raise InvalidSpec("--all-volumes cannot be combined with volumes, --pvc or --all-pvcs")
    mapped = [old for old, new in request.map_namespace if new == namespace]
    if request.map_namespace and not (mapped and request.all_pvcs):
        raise InvalidSpec(f"--map-namespace needs --all-pvcs and the form OLD={namespace}; or use --pvc OLD/NAME")
    selector = {
        "volumes": [each.lower() if is_uuid(each.lower()) else each for each in request.volumes] or None,
        "pvcs": [*request.pvc] or None,
        "namespaces": (mapped or [namespace]) if request.all_pvcs else None,
    }
    narrowed = {"exclude": [*request.exclude], "tags": dict(request.tag)}
    given = {
        "site": request.site,
        "bankRef": request.bank and {"name": request.bank},
        "cloudCredentialsRef": request.credentials,
        "selector": {**(selector if request.has_selection else {}), **{k: v for k, v in narrowed.items() if v}},
        "volumeType": request.volume_type,
        "availabilityZone": request.availability_zone,
        "mappings": mappings_of(request),
        "delta": request.delta,
        "maxLag": request.max_lag and format_spec_duration(request.max_lag),
    }
    spec = with_fields(VOLUME_STANDBY, deep_merge(before, {k: v for k, v in given.items() if v}), request.set)
    VolumeStandbySpec.read(spec, "spec")
    return spec
