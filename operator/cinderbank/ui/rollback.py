"""Rolls a PVC back to one backup, and other PVCs to the same run, with the set that `cinderbank rollback` creates."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime

from cinderbank.bank.catalog.name_resolution import SAME_RUN_WINDOW
from cinderbank.client.advice import ObjectProblem
from cinderbank.client.cluster import Cluster, parse_credentials, title
from cinderbank.client.pvc.rollback_target import plan_rollback_to_backup, require_still_free
from cinderbank.client.pvc.rollbacks import PvcRestore
from cinderbank.client.restore.plan import quota_warning
from cinderbank.client.restore.planned import PlannedRestore
from cinderbank.client.restore.planner import start_restores
from cinderbank.errors import InvalidSpec, format_names
from cinderbank.kube.objects import VOLUME_RESTORE, Raw
from cinderbank.lineage import PVC_NAME_TAG, PVC_NAMESPACE_TAG
from cinderbank.model import ObjectName
from cinderbank.restore.pvc_state import MAX_SET_MEMBERS
from cinderbank.text.size_format import format_binary_size
from cinderbank.ui.lists import Lists, Row
from cinderbank.ui.plans import KindPermission, Mutation, MutationPlan, created_response, suggested_credentials


class RollBack(Mutation):
    bank: ObjectName
    site: str
    backup_id: str
    credentials: str = ""
    others: str = ""
    """More PVCs, with spaces or commas between them."""

    def permissions(self) -> Sequence[KindPermission]:
        return [("create", VOLUME_RESTORE), ("delete", VOLUME_RESTORE)]  # the plan deletes its dry runs

    def suggestions(self, cluster: Cluster, lists: Lists) -> Raw:
        """Suggest the credentials, and the other PVCs of a run with hooks: volumes frozen together need each other."""
        row = self._find_backup(lists)
        others = (
            sorted(self._backups_of_run(lists, row).keys() - {self._pvc_name(row)})
            if row["consistent"] is not None
            else []
        )
        return {"credentials": suggested_credentials(cluster, self.bank, row["name"]), "others": " ".join(others)}

    def plan(self, cluster: Cluster, lists: Lists) -> MutationPlan | ObjectProblem:
        row = self._find_backup(lists)
        pvcs = list(dict.fromkeys((self._pvc_name(row), *self.others.replace(",", " ").split())))
        if len(pvcs) > MAX_SET_MEMBERS:
            raise InvalidSpec(f"{len(pvcs)} PVCs are selected, but one rollback supports at most {MAX_SET_MEMBERS}")
        run = self._backups_of_run(lists, row)
        newer = lists.warnings.get((self.namespace, self.bank, self.site, self.backup_id), ())
        plan = plan_rollback_to_backup(
            cluster, self.backup_id, {it: self._restore_spec(row, it, run) for it in pvcs}, newer
        )
        for pvc, problem in plan.problems.items():
            return replace(problem, message=f"PVC {pvc}: {problem.message}")
        first = plan.objects[pvcs[0]]

        def start() -> Raw:
            require_still_free(cluster, pvcs, first)
            return created_response(list(start_restores(cluster, plan.objects.values())))

        lines = {
            "PVCs": [
                f"{pvc}, now on {PvcRestore(raw).target.old_volume or 'no volume'}" for pvc, raw in plan.objects.items()
            ],
            "Cloud": plan.rows[0]["cloud"],
            "Data as of": plan.rows[0]["snapshotAt"],
            "To transfer": format_binary_size(sum(each["transferBytes"] for each in plan.rows)),
            "Pods that restart": format_names(plan.pods) or "none",
            "To undo": f"cinderbank rollback --undo {title(first)} -n {self.namespace}",
        }
        omitted = sorted(run.keys() - pvcs)
        effect = (
            "The data is restored while the Pods run. Then they restart on the new volumes. The old ones are retained."
            " The first backup of a new volume may be a full backup."
        )
        return MutationPlan(lines, effect, start, list(_warnings(plan.restores, omitted)))

    def _find_backup(self, lists: Lists) -> Row:
        row = lists.backup(self.namespace, self.bank, self.site, self.backup_id)
        if not self._pvc_name(row):
            raise InvalidSpec(f"backup {self.backup_id} is not a backup of a PVC in namespace {self.namespace}")
        if row["fault"]:
            raise InvalidSpec(f"backup {self.backup_id} cannot be used ({row['fault']}); choose another one")
        return row

    def _pvc_name(self, row: Row) -> str:
        namespace, _, name = str(row["claim"]).partition("/")
        return name if namespace == self.namespace else ""

    def _backups_of_run(self, lists: Lists, row: Row) -> dict[str, Row]:
        """Return the known PVC backups in the same run as `row`, by PVC name."""
        fields = "namespace", "bank", "site", "run"
        same = (it for it in lists.rows["backups"] if row["run"] and all(it[each] == row[each] for each in fields))
        return {pvc: each for each in (*same, row) if (pvc := self._pvc_name(each))}

    def _restore_spec(self, row: Row, pvc: str, run: Mapping[str, Row]) -> Raw:
        if pvc in run and not run[pvc]["fault"]:
            source: Raw = {"backupID": run[pvc]["backupID"], "site": self.site}
        else:  # the catalog may leave it out
            tags = {PVC_NAMESPACE_TAG: self.namespace, PVC_NAME_TAG: pvc}
            until = datetime.fromtimestamp(row["time"], UTC) + SAME_RUN_WINDOW
            source = {"selector": {"site": self.site, "tags": tags, "asOf": until.isoformat()}}
        bank = {"bankRef": {"name": self.bank}, **source}
        return {"source": {"bank": bank}, "cloudCredentialsRef": parse_credentials(self.credentials)}


def _warnings(plans: Sequence[PlannedRestore], omitted: Sequence[str]) -> Iterator[str]:
    for each in plans:
        yield from each.warnings
    yield from filter(None, [quota_warning(plans)])
    if omitted:
        yield f"The same run has backed up other PVCs, which keep their current data: {format_names(omitted)}."
