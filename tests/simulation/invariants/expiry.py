"""The invariants of `retention.expireGoneAfter`, as docs/reference/policies.md describes it.

The simulation's own records say which volumes are gone, and since when. A policy's status can make a deadline earlier,
but never later.
"""

from datetime import datetime, timedelta

from cinderbank.client.cluster import condition
from cinderbank.kube.paths import kind_path
from tests.simulation.support.team import DISKS

EXPIRY = {"12h": timedelta(hours=12), "3d": timedelta(days=3)}
LONGEST_EXPIRED = timedelta(days=2)
"""Adopted backups are kept for two scheduled runs."""
NO_BACKLOG = {"maxDeletesPerRun": 10_000}
"""For policies that adopt and expire. With the default limit, a backlog takes any number of runs, and has no deadline."""


class Expiry:
    def __init__(self, team):
        self.team, self.site = team, team.site
        self.last_seen = {}
        """When the cloud last had each volume."""
        self.periods = {}
        """For each disk: its policy and its volume, and since when the backups of each deleted volume are expiring."""

    def observe(self, *, is_disturbed):
        now = self.site.clock.now()
        for app in DISKS:
            for volume_id, since in self._reported(app).items():
                assert volume_id not in self.site.cloud.volumes, f"expiry: volume {volume_id} is not gone"
                assert since >= self.last_seen.get(volume_id, since), f"expiry: {volume_id} existed after {since}"
        self.last_seen |= dict.fromkeys(self.site.cloud.volumes, now.replace(microsecond=0))
        for disk in self.team.disks.values():
            # The period restarts with a new policy, and while the restored volume has no backup.
            key = self.team.policy(disk.app)["metadata"]["uid"], disk.volume.id
            backed_up = {each.volume_id for each in self.team.whole(disk) if each.run}
            if disk not in self.periods or self.periods[disk][0] != key or disk.volume.id not in backed_up:
                self.periods[disk] = key, {}
            if disk.volume.id in backed_up and not is_disturbed:
                for volume_id in backed_up - self.site.cloud.volumes.keys():
                    self.periods[disk][1].setdefault(volume_id, now)

    def restart(self, app):
        for disk in self.team.of(app):
            self.periods.pop(disk, None)

    def check_deadlines(self, app, working_since):
        """For a healthy policy. An outage of the operator before `working_since` may have restarted the periods."""
        policy = self.team.policy(app)
        rules = policy["spec"]["retention"]
        if rules.get("adopt") != "Prune":
            return
        recorded = [
            (it, max(at, working_since)) for disk in self.team.of(app) for it, at in self.periods[disk][1].items()
        ]
        for volume_id, since in (*recorded, *self._reported(app).items()):
            if self.site.clock.now() - since > EXPIRY[rules["expireGoneAfter"]] + LONGEST_EXPIRED:
                left = self._remaining(app, volume_id)
                assert not left, f"expiry: {left} of {volume_id}, which is gone since {since}. {policy['status']}"

    def _reported(self, app):
        listed = self.team.policy(app)["status"].get("goneVolumes", ())
        return {each["volumeID"]: datetime.fromisoformat(each["sinceTime"]) for each in listed}

    def _remaining(self, app, volume_id):
        """Returns the IDs of the policy's backups of this volume that nothing entitles to stay."""
        objects = [*self.site.kube.list_all(kind_path("VolumeBackup", "team"), f"cinderbank.io/policy={app}")]
        held = {raw["status"].get("backupID") for raw in objects if raw["spec"].get("hold")}
        stored = [each for disk in self.team.of(app) for each in self.team.whole(disk) if each.run]
        # Only adoption sets a hold here, and it has no reason to hold the last backup of a volume.
        last = {each.volume_id: each for disk in self.team.of(app) for each in disk.backups if each.run}
        kept = [each for each in stored if each.id in held and each is not last[each.volume_id]]
        if self.team.policy(app)["spec"]["retention"].get("includeReplaced"):  # the rest of the group stays, too
            kept = [each for each in stored if each.run in {it.run for it in kept}]
        ready = {  # the team has no record of the backups of copies
            raw["status"]["backupID"]
            for raw in objects
            if raw["metadata"]["labels"]["cinderbank.io/volume-id"] == volume_id
            and condition(raw, "Ready").get("status") == "True"
        }
        return ({each.id for each in stored if each.volume_id == volume_id} | (ready - held)) - {it.id for it in kept}
