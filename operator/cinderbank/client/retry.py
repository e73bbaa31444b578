"""Makes the objects that repeat failed or canceled backups and restores."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from cinderbank.api.view import AnyKind, VolumeBackup
from cinderbank.client.advice import has_failed
from cinderbank.client.cluster import Cluster, new_object, title
from cinderbank.client.drill.objects import as_requested_drill
from cinderbank.client.policy.left_out_hooks import LeftOutHooks, find_left_out_hooks
from cinderbank.client.pvc.rollbacks import PvcRestore, RestoreHistory, build_retry_sets
from cinderbank.client.spec_overrides import with_fields
from cinderbank.errors import InvalidSpec, format_names
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_RESTORE, Raw
from cinderbank.lineage import BATCH_TAG
from cinderbank.text.mappings import deep_merge


@dataclass(slots=True)
class RetryPlan:
    bodies: list[Raw] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    """What the user may not expect."""
    pvcs: list[str] = field(default_factory=list)
    """The PVCs whose volumes are replaced."""
    left_out_hooks: list[LeftOutHooks] = field(default_factory=list)

    @property
    def has_drills(self) -> bool:
        return any(each["spec"].get("drill") for each in self.bodies)


def plan_retries(cluster: Cluster, runs: Iterable[Raw], fields: Sequence[tuple[str, str]] = ()) -> RetryPlan:
    """Plan the retry of failed runs, and change nothing. A rollback is retried as a whole set. Raises InvalidSpec."""
    found, rollbacks = RetryPlan(), set[str]()
    for raw in runs:
        run = AnyKind(raw)
        if not has_failed(raw):
            raise InvalidSpec(f"{title(raw)} is {run.status.phase}; only a Failed or Canceled object can be retried")
        if raw["kind"] == VOLUME_RESTORE and PvcRestore(raw).is_rollback:
            rollbacks.add(run.metadata.name)
            continue
        spec = with_fields(raw["kind"], retry_spec(raw), fields)
        if raw["kind"] == VOLUME_BACKUP:
            cluster.require_writable([spec])
        if raw["spec"].keys() & {"set", "server"}:
            found.notes.append(
                f"{title(raw)} is retried as a single volume. For a complete backup of its server or set, back up all"
                " volumes again."
            )
        is_same_volume = raw["kind"] == VOLUME_BACKUP and spec.get("source") == raw["spec"].get("source")
        volume_name = VolumeBackup(raw).volume_name if is_same_volume else ""
        body = new_object(raw["kind"], run.metadata.generate_name or run.metadata.name, spec, volume_name)
        found.bodies.append(as_requested_drill(body, raw) if spec.get("drill") else body)
    backups = {str(at): each["spec"] for at, each in enumerate(found.bodies) if each["kind"] == VOLUME_BACKUP}
    found.left_out_hooks = list(find_left_out_hooks(cluster, backups, {}).values())
    if rollbacks:
        retries = build_retry_sets(RestoreHistory(cluster.all(VOLUME_RESTORE)), rollbacks, fields)
        found.pvcs = [PvcRestore(each).pvc for each in retries]
        found.notes.append(f"This replaces the volumes of {format_names(found.pvcs)}, and restarts their Pods.")
        found.bodies += retries
    return found


def retry_spec(raw: Raw) -> Raw:
    """Return the spec without cancel, server, set and batch tag: a later snapshot must not complete the old run."""
    removed: Raw = {"cancel": None, "server": None, "set": None}
    if raw["kind"] == VOLUME_BACKUP and BATCH_TAG in VolumeBackup(raw).spec.tags:
        removed["tags"] = {BATCH_TAG: None}
    return deep_merge(raw["spec"], removed)
