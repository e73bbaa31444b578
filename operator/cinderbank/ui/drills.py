"""The mutation that tests the restore of one backup, with the object that `cinderbank drill` creates."""

from collections.abc import Sequence
from contextlib import suppress

from cinderbank.api.view import VolumeRestore
from cinderbank.client.cluster import Cluster, parse_credentials
from cinderbank.client.creation import create_once
from cinderbank.client.drill.history import delete_old_drills
from cinderbank.client.drill.objects import DrillOrder, build_drill
from cinderbank.client.volumes.objects import whole_objects
from cinderbank.errors import Forbidden, InvalidSpec
from cinderbank.facts import GIB
from cinderbank.kube.drill_records import DrillResult, drill_result, drilled_volume_id, drills_among
from cinderbank.kube.objects import VOLUME_RESTORE, Raw
from cinderbank.model import ObjectName
from cinderbank.text.size_format import format_binary_size
from cinderbank.ui.lists import Lists, Row
from cinderbank.ui.plans import KindPermission, Mutation, MutationPlan, created_response


class Drill(Mutation):
    bank: ObjectName
    site: str
    backup_id: str
    credentials: str = ""
    """Empty for those of the volume's policy, or else the default ones."""

    def permissions(self) -> Sequence[KindPermission]:
        return [("create", VOLUME_RESTORE)]

    def suggestions(self, cluster: Cluster, lists: Lists) -> Raw:
        try:
            self._build(cluster, self._backup(lists))
        except InvalidSpec:  # the namespace uses several clouds
            return {"needsCredentials": True}
        return {"needsCredentials": False}

    def plan(self, cluster: Cluster, lists: Lists) -> MutationPlan:
        backup = self._backup(lists)
        body = self._build(cluster, backup)

        def start() -> Raw:
            created = create_once(cluster, body)
            with suppress(Forbidden):  # a Role may allow creating restores, but not deleting them
                delete_old_drills(cluster)
            return created_response([created])

        target = VolumeRestore(body).spec.target
        size = format_binary_size(backup["sizeGiB"] * GIB)
        lines = {
            "Volume": backup["claim"] or backup["volume"] or backup["volumeID"],
            "Backup": self.backup_id,
            "Data as of": backup["time"],
            "Bank": self.bank,
            "Temporary volume": [size, target.volume_type, target.availability_zone],
        }
        effect = (
            "The operator restores the backup into a temporary volume, compares that with the backup, and deletes it."
            " The temporary volume uses quota meanwhile. No existing volume or PVC changes."
        )
        newer = lists.warnings.get((self.namespace, self.bank, self.site, self.backup_id), ())
        warnings = [each.message for each in newer]
        if self._is_being_drilled(lists, backup):
            warnings.append("Another drill of this volume has not finished yet.")
        return MutationPlan(lines, effect, start, warnings)

    def _backup(self, lists: Lists) -> Row:
        return lists.backup(self.namespace, self.bank, self.site, self.backup_id)

    def _build(self, cluster: Cluster, backup: Row) -> Raw:
        order = DrillOrder(
            bank=self.bank,
            site=self.site,
            backup_id=self.backup_id,
            volume_id=backup["volumeID"],
            pvc=backup["claim"].partition("/")[2],
            volume_name=backup["volume"],
            credentials=parse_credentials(self.credentials) if self.credentials else None,
        )
        return build_drill(cluster, order)

    def _is_being_drilled(self, lists: Lists, backup: Row) -> bool:
        drills = drills_among(whole_objects(lists.overview.objects[VOLUME_RESTORE]))
        running = (each for each in drills if drill_result(each) is DrillResult.RUNNING)
        return backup["volumeID"] in map(drilled_volume_id, running)
