"""What must hold after every event. The message of a broken promise begins with its name.

Only the simulation's own records may excuse the product from an invariant. A status that reports health adds obligations,
and `all_is_well` requires that status.
"""

import json
import re
from collections import Counter
from datetime import datetime, timedelta

from cinderbank.bank.bank import StoredBank
from cinderbank.client.cluster import condition, title
from cinderbank.errors import InvalidSpec, Unavailable
from cinderbank.facts import BackupSelector
from cinderbank.kube.paths import object_path, persistent_volume_path, pvc_path, secret_path
from tests.simulation.invariants.expiry import Expiry
from tests.simulation.support.clock import HOUR
from tests.simulation.support.cluster import PVC_PROTECTION
from tests.simulation.support.jobs import read
from tests.simulation.support.site import RUNS
from tests.simulation.support.team import ANNOTATIONS, DISKS, LABELS, MAX_RUNS_BACK, PODS, PVCS, SITE

RPO = timedelta(hours=26)
LONGEST_UNNAMED = timedelta(seconds=30)
LONGEST_UNSTALLED = timedelta(hours=2)
LONGEST_TEMPORARY = timedelta(hours=25)
LONGEST_HANDOVER = timedelta(hours=30)
"""A day of silence, and the polls that are thinned out at night."""
MAX_RECONCILIATIONS = 1000
BEHIND_OTHERS = {"NoTransferSlot", "WaitingForQuota", "WaitingForSet"}


def is_true(raw, *names):
    return all(condition(raw, name).get("status") == "True" for name in names)


def asking_for(app):
    """The arguments of `cinderbank restore` by which the team knows an application's volumes."""
    if app == "web":
        return ["--server", "web"]
    return [f"--pvc=team/{name}" if app == "db" else name for name in DISKS[app]]


class Promises:
    def __init__(self, team, troubles):
        self.team, self.site, self.troubles = team, team.site, troubles
        self.expiry = Expiry(team)
        self.seen = Counter()
        """How often each situation occurred."""
        self.kept = {}
        self.copies = []
        """Of the cluster."""
        self.waits = {}
        self.reconciliations = Counter()
        self.can_clean_since = self.site.clock.now()
        self.site.on_reconciliation = self._after_reconciliation

    def check(self):
        self._a_copy_deletes_only_its_own()
        self._only_a_copy_counts_as_a_concurrent_writer()
        self.expiry.observe(is_disturbed=bool(self.troubles))
        self._needed_backups_are_kept()
        self._backups_agree_with_the_bank()
        self._waits_have_a_cause()
        self._temporaries_end()
        self._quota_is_not_raced_for()
        self._freezes_are_short()
        self._old_volumes_are_kept()
        for app in DISKS:
            if self._is_lost(app):
                self._empty_volumes_do_not_pass_for_the_lost_ones()
            else:
                self._newest_data_comes_back(app)
        if self.team.keys and not self.team.spare_has_keys:
            self._a_missing_key_stops_a_restore()
        self._copies_are_intact()

    def is_green(self, app):
        return is_true(self.team.policy(app), "Ready", "RPOMet")

    def _a_copy_deletes_only_its_own(self):
        ours = {each.id for disk in self.team.disks.values() for each in disk.backups}
        for copy in self.copies if ours else ():
            self.seen["cluster copied"] += 1
            assert not copy.deleted & ours, f"owner: a copy of the cluster has deleted {copy.deleted & ours}"

    def _bank(self):
        return self.site.kube.objects[object_path("BackupBank", "team", "main")]

    def _is_store_down(self):
        return "store" in self.site.faults.lasting

    def _only_a_copy_counts_as_a_concurrent_writer(self):
        if not self.team.has_had_a_copy:
            status = self._bank()["status"]
            assert "concurrentWriters" not in status, f"owner: no cluster has run beside this one. {status}"

    def _may_have_another_owner(self):
        """True while earlier backups are left to another cluster, which has only just stopped or has run beside this one."""
        until = self.team.other_cluster_until
        is_recent = until is not None and self.site.clock.now() - until < LONGEST_HANDOVER
        return is_recent or self.team.has_had_a_copy

    def _is_lost(self, app):
        """True from a rebuild with empty volumes until the restored ones have backups."""
        if app == "db" and self.team.has_empty_pvcs:
            disks = self.team.of(app)
            self.team.has_empty_pvcs = not all(it.volume.id in {each.volume_id for each in it.backups} for it in disks)
        return app == "db" and self.team.has_empty_pvcs

    def newest(self, app):
        """The newest backup of each disk that has one. For the server, its newest complete set."""
        if app == "web":
            return next(iter(self.team.complete_sets(app)), [])
        return [backup for disk in self.team.of(app) for backup in self.team.not_undone(disk)[:1]]

    def expected(self, app):
        """The backups that a restore of all disks must take, according to docs/reference/runs.md."""
        if app != "db":
            return self.newest(app)
        run = {each.disk: each for each in self.team.newest_complete_run(app)}
        return [run.get(each.disk, each) for each in self.newest(app)] if run else []

    def needs_a_decision(self, app):
        """True if a restore must refuse the group, because it has no recent complete run."""
        if app != "db":
            return False
        run = self.team.newest_complete_run(app)
        return not run or self.team.runs_back(run) > MAX_RUNS_BACK

    def _plan(self, app, *options):
        beside = ["--set=target.persistentVolumeClaim.name=other"] if app == "db" else []  # the PVCs are in use
        return self.site.command("restore", *asking_for(app), "--dry-run", *beside, *options)

    def _newest_data_comes_back(self, app):
        is_green, wanted, now = self.is_green(app), self.expected(app), self.site.clock.now()
        newest, done = self.newest(app), self._plan(app, "-o", "json")
        if (self.newest(app), self.expected(app)) != (newest, wanted):
            return  # a backup ended while the command ran
        if is_green and wanted and self.needs_a_decision(app):  # after several manual backups of single PVCs
            assert done.code and "NoCommonRun" in done.text, f"green: the group is not refused. {done.text}"
            done = self._plan(app, "-o", "json", re.search(r"--as-of=[\w:-]+", done.text)[0])
            newest = []
        planned = {row["backupID"] for row in json.loads(done.out or "{}").get("plan", ())}
        self.seen["green" if is_green else "not green"] += 1
        if is_green:
            assert len(wanted) == len(DISKS[app]), f"green: {app} has no backup of every disk"
            assert planned == {each.id for each in wanted}, f"green: not {[each.id for each in wanted]}. {done.text}"
            for each in wanted:
                assert now - each.at <= RPO, f"green: the newest backup of {each.disk.name} is of {each.at}"
                assert read(self.team.bank(), SITE, each.id)[0] == each.content, f"green: {each.id} has other data"
            for disk in self.team.of(app):
                is_covered = any(now - each.at <= RPO for each in self.team.covering(disk))
                assert is_covered, f"green: the volume of {disk.name} has data that no recent backup has"
        for disk in self.team.of(app) if newest else ():
            stored = [each for each in self.team.stored(disk) if each.run or app != "web"]
            if any(each.id in planned for each in stored[1:]):
                self.seen["passed over"] += 1
                is_set_named = app == "web" and f"the set of {stored[0].at:%F}" in done.text
                is_run_named = app == "db" and any(f"the newest, of {it.at:%F %T}Z" in done.text for it in newest)
                is_run_named = is_run_named and not stored[0].is_damaged
                assert is_set_named or is_run_named or stored[0].id in done.text, (
                    f"older in silence: {stored[0].id} is not named. {done.text}"
                )

    def pvcs_have(self, wanted):
        """The Pods run on exactly the data of these backups, and the PVCs are as they were. The team uses them."""
        plane, end = self.site.plane, self.site.clock.seconds + 2 * HOUR
        while len(plane.mounted) < len(PODS) or self.unfinished():
            assert self.site.clock.seconds < end, f"claims: only {[*plane.mounted]} run. {self.unfinished()}"
            self.site.run(20)
        for each in wanted:
            name, volume = each.disk.name, self.team.volume_of(each.disk)
            assert volume.content == each.content, f"claims: {name} has {volume.content!r}, not {each.content!r}"
            assert any(volume in own for own in plane.mounted.values()), f"claims: no Pod has the volume of {name}"
            pvc = self.site.kube.objects[pvc_path("team", name)]
            about, spec = pvc["metadata"], pvc["spec"]
            has = spec["storageClassName"], spec["volumeMode"], plane.volume_of(name)["spec"]["csi"].get("fsType")
            assert has == ("fast", *PVCS[name]), f"identity: {name} came back as {has}"
            is_labelled = (
                LABELS.items() <= about["labels"].items() and ANNOTATIONS.items() <= about["annotations"].items()
            )
            assert is_labelled and about["finalizers"] == [PVC_PROTECTION], f"identity: {about}"
            self.team.take(each, volume)

    def _old_volumes_are_kept(self):
        volumes = {raw["spec"]["csi"]["volumeHandle"]: raw for raw in self.site.kube.stored(persistent_volume_path())}
        for volume_id, content in self.team.kept.items():
            self.seen["kept"] += 1
            volume = self.site.cloud.volumes.get(volume_id)
            assert volume and volume.content == content, f"kept: the volume with {content!r} is lost"
        for volume_id, raw in volumes.items():
            is_kept = volume_id in self.team.kept and raw["spec"]["persistentVolumeReclaimPolicy"] == "Retain"
            assert is_kept != (raw["status"]["phase"] == "Bound"), f"kept: {raw}"

    def _empty_volumes_do_not_pass_for_the_lost_ones(self):
        for disk in self.team.of("db") if self.is_green("db") else ():
            is_protected = disk.volume.id in self.team.backed_up or self.team.covering(disk)
            assert is_protected, f"green: the empty volume of {disk.name} has no backup"
        done = self._plan("db", "-o", "json")
        planned = {row["backupID"] for row in json.loads(done.out or "{}").get("plan", ())}
        assert planned <= {each.id for each in self.expected("db")}, f"empty: its backup is taken. {done.text}"

    def _earlier_backups_are_known(self, app):
        """Each backup that a policy has made has an object, or the policy counts it."""
        policy, objects = (
            self.team.policy(app),
            {raw["status"].get("backupID") for raw in self.site.all("VolumeBackup")},
        )
        left = {each.id for disk in self.team.of(app) for each in self.team.whole(disk) if each.run} - objects
        if "adopt" in policy["spec"]["retention"] and not self._may_have_another_owner():
            self.seen["adopts"] += 1
            assert not left, f"memory: {app} has not adopted {left}. {policy['status']}"
        elif left:
            self.seen["counts"] += 1
            counted = policy["status"].get("earlierBackups", {}).get("count", 0)
            assert counted >= len(left), f"memory: {app} counts {counted} of {left}"

    def _a_missing_key_stops_a_restore(self):
        for app in DISKS:
            if any(each.is_encrypted for each in self.newest(app)):
                self.seen["key missing"] += 1
                done = self._plan(app, "-n", "spare")
                assert done.code, f"older in silence: the newest backup needs a key. {done.text}"
        # That BackupBank refuses all work. A command with a bank file has no such guard, and searches the bank.
        without_key = StoredBank(self.site.stores["cinderbank"], "shell", read_only=True)
        for each in self.newest("nightly"):
            try:
                found = without_key.select(BackupSelector(volume_name=each.disk.name))
            except (InvalidSpec, Unavailable) as error:
                found = error
            if each.is_encrypted:
                is_stopped = isinstance(found, Unavailable if self._is_store_down() else InvalidSpec)
                assert is_stopped, f"older in silence: {each.id} needs a key, and the search gives {found!r}"

    def _copies_are_intact(self):
        app = self.team.rng.choice([*DISKS])
        if is_true(self._bank(), "Ready", "Copied") and self.is_green(app):
            for each in self.newest(app):
                if self.site.clock.now() - each.at > timedelta(minutes=15):
                    self.seen["copied"] += 1
                    assert read(self.team.bank("offsite"), SITE, each.id)[0] == each.content, f"copied: {each.id}"

    def needed(self):
        """The times of the newest complete set of each application, and of each newest consistent backup."""
        sets = {f"complete set of {app}": [each[0] for each in self.team.complete_sets(app)] for app in DISKS}
        for disk in self.team.of("db"):
            sets[f"consistent backup of {disk.name}"] = [each for each in self.team.whole(disk) if each.is_frozen]
        return {name: found[0].at for name, found in sets.items() if found}

    def _needed_backups_are_kept(self):
        before, self.kept = self.kept, self.needed()
        for name, at in before.items():
            assert name in self.kept and self.kept[name] >= at, f"retention: the newest {name}, of {at}, is deleted"

    def _backups_agree_with_the_bank(self):
        is_unreadable = self._is_store_down() or secret_path("team", "bank") not in self.site.kube.objects
        if is_unreadable and not is_true(self._bank(), "Ready"):
            return
        disks = self.team.disks.values()
        lost = {each.id for disk in disks for each in {*disk.backups} - {*self.team.whole(disk)}}
        for raw in self.site.all("VolumeBackup"):
            if raw["status"].get("backupID") in lost and "deletionTimestamp" not in raw["metadata"]:
                self.seen["lost"] += 1
                assert not is_true(raw, "Ready"), f"green: {title(raw)} is Ready, and the bank has lost it"

    def _after_reconciliation(self, key):
        """Notes since when a backup or restore says the same."""
        raw = key.kind in RUNS and self.site.kube.objects.get(object_path(key.kind, key.namespace, key.name))
        if raw:
            ready, now = condition(raw, "Ready"), self.site.clock.now()
            says = raw["status"].get("phase"), ready.get("reason")
            assert says[1] != "InternalError", f"bug: {title(raw)}: {ready}"
            self.reconciliations[key.uid] += 1
            assert self.reconciliations[key.uid] <= MAX_RECONCILIATIONS, (
                f"wait: {title(raw)} is woken without end: {raw['status']}"
            )
            if self.waits.get(key.uid, (None,))[0] != says:
                self.waits[key.uid] = says, now

    def unfinished(self):
        return [raw for raw in self.site.all(*RUNS) if not raw["status"].get("outcome", {}).get("final")]

    def _waits_have_a_cause(self):
        now, waiting = self.site.clock.now(), [raw for raw in self.unfinished() if not is_true(raw, "Ready")]
        is_anyone_ahead = any(condition(raw, "Ready").get("reason") not in BEHIND_OTHERS for raw in self.unfinished())
        is_anyone_ahead &= bool(self.troubles or self.temporaries() or self.site.jobs["transfer"].running)
        for raw in waiting:
            created = datetime.fromisoformat(raw["metadata"]["creationTimestamp"])
            ready, waited = condition(raw, "Ready"), now - self.waits.get(raw["metadata"]["uid"], (None, created))[1]
            if waited > LONGEST_UNNAMED:
                self.seen["waits"] += 1
                # The fake cloud and the jobs need seconds, so the name of a step is no cause.
                is_named = ready.get("message") and ready["reason"] != "Transferring"
                assert is_named, f"wait: {title(raw)} names no cause after {waited}: {ready}"
            if waited > LONGEST_UNSTALLED and not (ready["reason"] in BEHIND_OTHERS and is_anyone_ahead):
                assert is_true(raw, "Stalled"), f"wait: {title(raw)} is not Stalled after {waited}: {ready}"

    def temporaries(self):
        cloud = self.site.cloud
        ours = [each for each in cloud.volumes.values() if each.id not in self.team.owners]
        return [*ours, *cloud.snapshots.values(), *cloud.images.values()]

    def _temporaries_end(self):
        assert not self.site.cloud.untagged_deletes, "temporary: something else was deleted"
        now = self.site.clock.now()
        if now - self.can_clean_since > timedelta(hours=1):
            for each in self.temporaries():
                assert now - each.created_at <= LONGEST_TEMPORARY, f"temporary: {each}"

    def _quota_is_not_raced_for(self):
        refused = self.site.cloud.over_quota
        if refused or self.team.backups_with_tight_quota:
            assert not refused, f"quota: Cinder refused {refused[:3]}"

    def _freezes_are_short(self):
        freezes = self.site.containers.freezes
        [hook] = self.team.policy("db")["spec"]["template"]["spec"]["hooks"]
        for (pod, token), each in freezes.items():
            if each.since < each.until < self.site.clock.now():
                assert each.problem != "expired", f"freeze: the operator did not thaw {pod}: {each}"
                if hook["onError"] != "Continue":
                    assert (PODS[-1], token) in freezes, f"freeze: in vain: {each}"

    def all_is_well(self):
        """After a day without trouble. Otherwise a status that is never green would keep every promise."""
        self.seen["well"] += 1
        assert is_true(self._bank(), "Ready", "Copied"), f"recovery: the bank says {self._bank()['status']}"
        for app in DISKS:
            assert self.is_green(app), f"recovery: {app} says {self.team.policy(app)['status']['conditions']}"
            self._earlier_backups_are_known(app)
            if not self._may_have_another_owner():
                self.expiry.check_deadlines(app, self.can_clean_since)
            for disk in self.team.of(app):
                newest = self.team.whole(disk)[0]
                is_protected = (newest.volume_id, newest.content) == (disk.volume.id, disk.volume.content)
                assert is_protected, f"recovery: the last run has not protected {disk.name}"
        assert not self.unfinished(), f"recovery: {[condition(raw, 'Ready') for raw in self.unfinished()]}"
        assert not self.temporaries(), f"recovery: {self.temporaries()}"
