"""The mutations that retry, cancel or delete an object. A plan applies only to the object with the same uid."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Literal

from cinderbank.api.view import AnyKind, VolumeRestore
from cinderbank.client import cancellation, deletion
from cinderbank.client.cancellation import CancelRefusal
from cinderbank.client.cluster import Cluster, parse_kind, title
from cinderbank.client.creation import create_once, with_name
from cinderbank.client.drill.history import delete_old_drills
from cinderbank.client.pvc import lookup
from cinderbank.client.pvc.rollback_target import require_still_free
from cinderbank.client.pvc.rollbacks import PvcRestore, RestoreHistory
from cinderbank.client.retry import plan_retries
from cinderbank.client.volumes.objects import to_cached_object
from cinderbank.errors import Forbidden, InvalidSpec, SourceGone, format_names
from cinderbank.kube.objects import RECOVERY_POINT, VOLUME_BACKUP, VOLUME_RESTORE, Raw
from cinderbank.model import ObjectName
from cinderbank.ui.lists import Lists, Row
from cinderbank.ui.plans import KindPermission, Mutation, MutationPlan, created_response, done_response


class _ObjectMutation(Mutation):
    what: str
    """The word for its kind, as in the lists."""
    name: ObjectName

    @property
    def kind(self) -> str:
        return VOLUME_RESTORE if self.what == "drill" else parse_kind(self.what)

    def found(self, cluster: Cluster) -> Raw:
        if (raw := cluster.get(self.kind, self.name)) is None:
            raise SourceGone(f"namespace {self.namespace} has no {self.what} {self.name!r} any more")
        return raw


def _summary_lines(raw: Raw) -> dict[str, object]:
    item = to_cached_object(raw)
    return {"Object": title(raw), "Volume": item.volume_name or item.volume_id, "Bank": item.bank}


class Retry(_ObjectMutation):
    what: Literal["backup", "restore", "drill"]

    def permissions(self) -> Sequence[KindPermission]:
        return [("create", self.kind)]

    def plan(self, cluster: Cluster, lists: Lists) -> MutationPlan:
        raw = self.found(cluster)
        repeats = plan_retries(cluster, [raw])
        bodies = list(map(with_name, repeats.bodies))
        lines = _summary_lines(raw) | {"Result": AnyKind(raw).condition("Ready").reason}
        if self.kind == VOLUME_RESTORE:
            status = VolumeRestore(raw).status
            lines |= {"Data as of": status.snapshot_taken_at, "Cloud": status.cloud}
        if repeats.pvcs:
            RestoreHistory(cluster.all(VOLUME_RESTORE)).require_free(repeats.pvcs, None)
            pods = lookup.find_pods_using(cluster, repeats.pvcs)
            lines["Pods that restart"] = format_names([each.name for each in pods]) or "none"

        def start() -> Raw:
            if repeats.pvcs:
                require_still_free(cluster, repeats.pvcs, bodies[0])
            created = [create_once(cluster, each) for each in bodies]
            if repeats.has_drills:
                with suppress(Forbidden):  # a Role may allow creating restores, but not deleting them
                    delete_old_drills(cluster)
            return created_response(created)

        warnings = [*repeats.notes, *(each.sentence for each in repeats.left_out_hooks)]
        return MutationPlan(
            lines, f"A new {self.what} with the same spec starts. The old object is kept.", start, warnings
        )


class Cancel(_ObjectMutation):
    what: Literal["backup", "restore", "drill"]

    def permissions(self) -> Sequence[KindPermission]:
        return [("patch", self.kind)]

    def plan(self, cluster: Cluster, lists: Lists) -> MutationPlan:
        raw = self.found(cluster)
        _raise_if_too_late(raw, cancellation.cancel_refusal(raw))

        def start() -> Raw:
            present = cluster.again(raw)
            _raise_if_too_late(present, cancellation.cancel(cluster, present))
            return done_response(f"{title(raw)} is being canceled.")

        is_rollback = self.kind == VOLUME_RESTORE and PvcRestore(raw).is_rollback
        warnings = (
            ["This stops its whole set. Unless a Pod has started on a new volume, the PVCs keep their old ones."]
            if is_rollback
            else []
        )
        effect = "It stops, and the operator deletes what it has created in the cloud."
        return MutationPlan(_summary_lines(raw) | {"Phase": to_cached_object(raw).phase}, effect, start, warnings)


def _raise_if_too_late(raw: Raw, reason: CancelRefusal | None) -> None:
    if reason is CancelRefusal.ENDED:
        raise InvalidSpec(f"{title(raw)} has finished, so it cannot be canceled any more")
    if reason is CancelRefusal.ROLLING_BACK:
        raise InvalidSpec(
            f"{title(raw)} cannot be canceled any more, as Pods may use the new volumes. To undo it afterwards, run"
            f" `cinderbank rollback --undo {title(raw)} -n {raw['metadata']['namespace']}`"
        )


class DeleteObject(_ObjectMutation):
    what: Literal["backup", "point", "restore", "drill", "check", "policy"]

    def permissions(self) -> Sequence[KindPermission]:
        if self.kind == RECOVERY_POINT:  # a VolumeBackup stands in for it
            return [(verb, VOLUME_BACKUP) for verb in ("delete", "patch", "create")]
        verbs = ("delete", "patch") if self.kind in (VOLUME_BACKUP, VOLUME_RESTORE) else ("delete",)
        return [(verb, self.kind) for verb in verbs]

    def plan(self, cluster: Cluster, lists: Lists) -> MutationPlan:
        planned = deletion.plan_deletion(cluster, raw := self.found(cluster))
        field = {VOLUME_BACKUP: "name", RECOVERY_POINT: "point"}.get(self.kind)
        key = self.namespace, self.name
        rows = [it for it in lists.rows["backups"] if field and (it["namespace"], it[field]) == key]

        def start() -> Raw:
            with suppress(SourceGone):  # the response to an earlier start was lost, or somebody else was faster
                present = deletion.plan_deletion(cluster, cluster.again(planned.raw))
                if (present.effect, present.erases) != (planned.effect, planned.erases):
                    raise InvalidSpec(f"{title(raw)} has changed since this plan; show the plan again")
                deletion.PendingDeletion(cluster, present).finish()
                return done_response(f"{title(raw)} is being deleted.")
            return done_response(f"{title(planned.raw)} was already deleted.")

        lines = _summary_lines(raw) | {"Data as of": [each["time"] for each in rows]}
        return MutationPlan(lines, planned.effect, start, list(_last_backup_warnings(lists, rows)))


def _last_backup_warnings(lists: Lists, rows: Sequence[Row]) -> Iterator[str]:
    for row in rows:
        counted = lists.volumes[row["namespace"], row["volumeID"]].counted
        if {it["backupID"] for it in counted if not it["fault"]} == {row["backupID"]}:  # its copies are deleted too
            yield "This is the only usable backup of the volume that the web UI knows of."
