"""The mutations that retry, cancel or delete an object. A plan applies only to the object with the same uid."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Literal

from cinderbank.api.view import AnyKind, VolumeRestore
from cinderbank.client import cancellation, deletion
from cinderbank.client.cancellation import TooLate
from cinderbank.client.cluster import Cluster, kind_named, title
from cinderbank.client.creation import create_once, with_name
from cinderbank.client.pvc import lookup
from cinderbank.client.pvc.plan_rollback_and_undo import require_still_free
from cinderbank.client.pvc.swaps import ClaimRestore, History
from cinderbank.client.retry import repeats_of
from cinderbank.errors import InvalidSpec, SourceGone, format_names
from cinderbank.kube.objects import RECOVERY_POINT, VOLUME_BACKUP, VOLUME_RESTORE, Raw
from cinderbank.model import ObjectName
from cinderbank.ui.lists import Lists, Row
from cinderbank.ui.object_cache import item_of
from cinderbank.ui.plans import Mutation, Plan, Right, done, started


class _OfObject(Mutation):
    what: str
    """The word for its kind, as in the lists."""
    name: ObjectName

    @property
    def kind(self) -> str:
        return VOLUME_RESTORE if self.what == "drill" else kind_named(self.what)

    def found(self, cluster: Cluster) -> Raw:
        if (raw := cluster.get(self.kind, self.name)) is None:
            raise SourceGone(f"namespace {self.namespace} has no {self.what} {self.name!r} any more")
        return raw


def _about(raw: Raw) -> dict[str, object]:
    item = item_of(raw)
    return {"Object": title(raw), "Volume": item.volume_name or item.volume_id, "Bank": item.bank}


class Retry(_OfObject):
    what: Literal["backup", "restore", "drill"]

    def rights(self) -> Sequence[Right]:
        return [("create", self.kind)]

    def plan(self, cluster: Cluster, lists: Lists) -> Plan:
        raw = self.found(cluster)
        repeats = repeats_of(cluster, [raw])
        bodies = list(map(with_name, repeats.bodies))
        lines = _about(raw) | {"Result": AnyKind(raw).condition("Ready").reason}
        if self.kind == VOLUME_RESTORE:
            status = VolumeRestore(raw).status
            lines |= {"Data as of": status.snapshot_taken_at, "Cloud": status.cloud}
        if repeats.claims:
            History(cluster.all(VOLUME_RESTORE)).require_free(repeats.claims, None)
            pods = lookup.users_of(cluster, repeats.claims)
            lines["Pods that restart"] = format_names([each.name for each in pods]) or "none"

        def start() -> Raw:
            if repeats.claims:
                require_still_free(cluster, repeats.claims, bodies[0])
            return started([create_once(cluster, each) for each in bodies])

        return Plan(
            lines, f"A new {self.what} with the same spec starts. The old object is kept.", start, repeats.notes
        )


class Cancel(_OfObject):
    what: Literal["backup", "restore", "drill"]

    def rights(self) -> Sequence[Right]:
        return [("patch", self.kind)]

    def plan(self, cluster: Cluster, lists: Lists) -> Plan:
        raw = self.found(cluster)
        _refuse(raw, cancellation.too_late(raw))

        def start() -> Raw:
            present = cluster.again(raw)
            _refuse(present, cancellation.cancel(cluster, present))
            return done(f"{title(raw)} is being canceled.")

        is_rollback = self.kind == VOLUME_RESTORE and ClaimRestore(raw).is_swap
        warnings = (
            ["This stops its whole set. Unless a Pod has started on a new volume, the PVCs keep their old ones."]
            if is_rollback
            else []
        )
        effect = "It stops, and the operator deletes what it has created in the cloud."
        return Plan(_about(raw) | {"Phase": item_of(raw).phase}, effect, start, warnings)


def _refuse(raw: Raw, reason: TooLate | None) -> None:
    if reason is TooLate.ENDED:
        raise InvalidSpec(f"{title(raw)} has finished, so it cannot be canceled any more")
    if reason is TooLate.SWAPPING:
        raise InvalidSpec(
            f"{title(raw)} cannot be canceled any more, as Pods may use the new volumes. To undo it afterwards, run"
            f" `cinderbank rollback --undo {title(raw)} -n {raw['metadata']['namespace']}`"
        )


class Delete(_OfObject):
    what: Literal["backup", "point", "restore", "drill", "check", "policy"]

    def rights(self) -> Sequence[Right]:
        if self.kind == RECOVERY_POINT:  # a VolumeBackup stands in for it
            return [(verb, VOLUME_BACKUP) for verb in ("delete", "patch", "create")]
        verbs = ("delete", "patch") if self.kind in (VOLUME_BACKUP, VOLUME_RESTORE) else ("delete",)
        return [(verb, self.kind) for verb in verbs]

    def plan(self, cluster: Cluster, lists: Lists) -> Plan:
        planned = deletion.deletion_of(cluster, raw := self.found(cluster))
        field = {VOLUME_BACKUP: "name", RECOVERY_POINT: "point"}.get(self.kind)
        key = self.namespace, self.name
        rows = [it for it in lists.rows["backups"] if field and (it["namespace"], it[field]) == key]

        def start() -> Raw:
            with suppress(SourceGone):  # the response to an earlier start was lost, or somebody else was faster
                present = deletion.deletion_of(cluster, cluster.again(planned.raw))
                if (present.effect, present.erases) != (planned.effect, planned.erases):
                    raise InvalidSpec(f"{title(raw)} has changed since this plan; show the plan again")
                deletion.PendingDeletion(cluster, present).finish()
                return done(f"{title(raw)} is being deleted.")
            return done(f"{title(planned.raw)} was already deleted.")

        lines = _about(raw) | {"Data as of": [each["time"] for each in rows]}
        return Plan(lines, planned.effect, start, list(_last_backups(lists, rows)))


def _last_backups(lists: Lists, rows: Sequence[Row]) -> Iterator[str]:
    for row in rows:
        counted = lists.volumes[row["namespace"], row["volumeID"]].counted
        if {each["backupID"] for each in counted if not each["fault"]} == {
            row["backupID"]
        }:  # its copies are deleted too
            yield "This is the only usable backup of the volume that the web UI knows of."
