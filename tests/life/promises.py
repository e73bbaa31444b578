"""What must hold after every event. The message of a broken promise begins with its name."""

import json
from collections import Counter
from contextlib import suppress
from datetime import datetime, timedelta

from cinderbank.bank.bank import StoredBank
from cinderbank.client.cluster import condition, title
from cinderbank.errors import InvalidSpec, Unavailable
from cinderbank.facts import BackupSelector
from cinderbank.kube.paths import object_path
from tests.life.jobs import read
from tests.life.site import RUNS
from tests.life.team import DISKS, SITE

RPO = timedelta(hours=26)
LONGEST_UNNAMED = timedelta(seconds=30)
LONGEST_UNSTALLED = timedelta(hours=2)
LONGEST_TEMPORARY = timedelta(hours=25)
MOST_TICKS = 1000
BEHIND_OTHERS = {"NoTransferSlot", "WaitingForQuota", "WaitingForSet"}


def is_true(raw, *names):
    return all(condition(raw, name).get("status") == "True" for name in names)


def asking_for(app):
    """The arguments of `cinderbank restore` by which the team knows an application's volumes."""
    if app == "web":
        return ["--server", "web"]
    return [f"--claim=team/{name}" if app == "db" else name for name in DISKS[app]]


class Promises:
    def __init__(self, team):
        self.team, self.site = team, team.site
        self.seen = Counter()
        """How often each promise applied. One that never applies proves nothing."""
        self.kept = {}
        self.waits = {}
        self.ticks = Counter()
        self.can_clean_since = self.site.clock.now()
        self.site.on_tick = self._after_tick

    def check(self):
        self._needed_backups_are_kept()
        self._backups_agree_with_the_bank()
        self._waits_have_a_cause()
        self._temporaries_end()
        self._quota_is_not_raced_for()
        self._freezes_are_short()
        for app in DISKS:
            self._newest_data_comes_back(app)
        if self.team.keys and not self.team.spare_has_keys:
            self._a_missing_key_stops_a_restore()
        self._copies_are_whole()

    def is_green(self, app):
        return is_true(self.team.policy(app), "Ready", "RPOMet")

    def newest(self, app):
        """The backups that a restore must take; fewer than the application has disks if it is not possible."""
        if app == "web":
            return next(iter(self.team.complete_sets(app)), [])
        return [backup for disk in self.team.of(app) for backup in self.team.whole(disk)[:1]]

    def _plan(self, app, *options):
        beside = ["--set=target.persistentVolumeClaim.name=other"] if app == "db" else []  # the claims are in use
        return self.site.command("restore", *asking_for(app), "--dry-run", *beside, *options)

    def _newest_data_comes_back(self, app):
        is_green, wanted, now = self.is_green(app), self.newest(app), self.site.clock.now()
        done = self._plan(app, "-o", "json")
        if self.newest(app) != wanted:
            return  # a backup ended while the command ran
        planned = {row["backupID"] for row in json.loads(done.out or "{}").get("plan", ())}
        self.seen["green" if is_green else "not green"] += 1
        if is_green:
            assert len(wanted) == len(DISKS[app]), f"green: {app} has no backup of every disk"
            assert planned == {each.id for each in wanted}, f"green: not {[each.id for each in wanted]}. {done.text}"
            for each in wanted:
                assert now - each.at <= RPO, f"green: the newest backup of {each.disk.name} is of {each.at}"
                assert read(self.team.bank(), SITE, each.id)[0] == each.content, f"green: {each.id} has other data"
        for disk in self.team.of(app):
            stored = [each for each in self.team.stored(disk) if each.run or app != "web"]
            if any(each.id in planned for each in stored[1:]):
                self.seen["passed over"] += 1
                is_set_named = app == "web" and f"the set of {stored[0].at:%F}" in done.text
                assert is_set_named or stored[0].id in done.text, (
                    f"older in silence: {stored[0].id} is not named. {done.text}"
                )

    def _a_missing_key_stops_a_restore(self):
        for app in DISKS:
            if any(each.is_encrypted for each in self.newest(app)):
                self.seen["key missing"] += 1
                done = self._plan(app, "-n", "spare")
                assert done.code, f"older in silence: the newest backup needs a key. {done.text}"
        # That BackupBank refuses all work. A command with a bank file has no such guard, and searches the bank.
        without_key = StoredBank(self.site.stores["cinderbank"], "shell", read_only=True)
        for each in self.newest("nightly"):
            with suppress(InvalidSpec, Unavailable):  # either stops the restore
                found = without_key.select(BackupSelector(volume_name=each.disk.name))
                assert not each.is_encrypted, f"older in silence: {each.id} needs a key, and the search gives {found}"

    def _copies_are_whole(self):
        bank = self.site.kube.objects[object_path("BackupBank", "team", "main")]
        app = self.team.rng.choice([*DISKS])
        if is_true(bank, "Ready", "Copied") and self.is_green(app):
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
        if not is_true(self.site.kube.objects[object_path("BackupBank", "team", "main")], "Ready"):
            return
        disks = self.team.disks.values()
        lost = {each.id for disk in disks for each in {*disk.backups} - {*self.team.whole(disk)}}
        for raw in self.site.all("VolumeBackup"):
            if raw["status"].get("backupID") in lost and "deletionTimestamp" not in raw["metadata"]:
                self.seen["lost"] += 1
                assert not is_true(raw, "Ready"), f"green: {title(raw)} is Ready, and the bank has lost it"

    def _after_tick(self, key):
        """Notes since when a backup or restore says the same."""
        raw = key.kind in RUNS and self.site.kube.objects.get(object_path(key.kind, key.namespace, key.name))
        if raw:
            ready, now = condition(raw, "Ready"), self.site.clock.now()
            says = raw["status"].get("phase"), ready.get("reason")
            assert says[1] != "InternalError", f"bug: {title(raw)}: {ready}"
            self.ticks[key.uid] += 1
            assert self.ticks[key.uid] <= MOST_TICKS, f"wait: {title(raw)} is woken without end: {raw['status']}"
            if self.waits.get(key.uid, (None,))[0] != says:
                self.waits[key.uid] = says, now

    def unfinished(self):
        return [raw for raw in self.site.all(*RUNS) if not raw["status"].get("outcome", {}).get("final")]

    def _waits_have_a_cause(self):
        now, waiting = self.site.clock.now(), [raw for raw in self.unfinished() if not is_true(raw, "Ready")]
        is_anyone_ahead = any(condition(raw, "Ready").get("reason") not in BEHIND_OTHERS for raw in self.unfinished())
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
        assert not self.site.cloud.over_quota, f"quota: Cinder refused {self.site.cloud.over_quota[:3]}"

    def _freezes_are_short(self):
        freezes = self.site.containers.freezes
        [hook] = self.team.policy("db")["spec"]["template"]["spec"]["hooks"]
        for (pod, token), each in freezes.items():
            if each.since < each.until < self.site.clock.now():
                assert each.problem != "expired", f"freeze: the operator did not thaw {pod}: {each}"
                assert ("db-1", token) in freezes or hook["onError"] == "Continue", f"freeze: in vain: {each}"

    def all_is_well(self):
        """After a night without trouble. Otherwise a status that is never green would keep every promise."""
        self.seen["well"] += 1
        for app in DISKS:
            assert self.is_green(app), f"recovery: {app} says {self.team.policy(app)['status']['conditions']}"
        assert not self.unfinished(), f"recovery: {[condition(raw, 'Ready') for raw in self.unfinished()]}"
        assert not self.temporaries(), f"recovery: {self.temporaries()}"
