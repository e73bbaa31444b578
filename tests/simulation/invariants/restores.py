"""The invariants of every `restore` and `rollback` that exits with 0, at any site. `SimulatedSite.command` calls them.

They compare the contents of the volumes with the team's own record. The command's output only tells them what it has
announced, and which VolumeRestores belong to it. The message of a violation begins with the name of the invariant.
"""

import json
import re
from datetime import datetime

from cinderbank.kube.paths import persistent_volume_path
from tests.simulation.support.team import GROUPS, MAX_RUNS_BACK, SITE

PLAN_ROW = re.compile(r" (\d{4}-\d\d-\d\d \d\d:\d\d:\d\dZ) +([0-9A-Z]{26}) ")
SYNC_MAY_BEGIN = "The sync may begin"


def pvc_volumes(site):
    """Returns the volume that is bound to each PVC or reserved for it, by the name of the PVC."""
    specs = (raw["spec"] for raw in site.kube.stored(persistent_volume_path()) if raw["status"]["phase"] != "Released")
    return {it["claimRef"]["name"]: site.cloud.volumes.get(it["csi"]["volumeHandle"]) for it in specs}


def _volumes_and_snapshots(site):
    return [it for it in (*site.cloud.volumes.values(), *site.cloud.snapshots.values()) if it.status != "deleting"]


class RestoreInvariants:
    def __init__(self, team, seen):
        self.team, self.seen = team, seen
        self.restored = {}
        """The content of each restored volume before an application wrote to it, by the ID of the volume."""
        self.replaced = []
        """The contents that the PVCs had before each command. An undo returns to one of these states."""

    def before(self, site, words):
        """Returns the function that checks the result of this command."""
        return RestoreCheck(self, site, words).verify


class RestoreCheck:
    """Records the state before one command, because backups complete and expire while it runs."""

    def __init__(self, invariants, site, words):
        self.invariants, self.team, self.seen = invariants, invariants.team, invariants.seen
        self.site, self.words = site, words
        team, as_of = self.team, self._option("--as-of")
        self.as_of = datetime.fromisoformat(as_of) if as_of else site.clock.now()
        self.is_as_is = self._option("--standby") == "as-is"
        self.available = {disk: self._available(disk) for disk in team.disks.values()}
        self.complete_run = team.newest_complete_run("db", self.available.get)
        self.runs_back = team.runs_back(self.complete_run) if self.complete_run else 0
        self.only_copies = self._only_copies()
        if "--dry-run" not in words:
            invariants.replaced.append({disk: volume.content for disk, volume in self._pvcs().items()})

    def _option(self, name):
        found = re.findall(rf"{name}[= ](\S+)", " ".join(self.words))
        return found[-1] if found else None

    def _available(self, disk):
        found = self.team.whole(disk) if self._option("--site") in (None, SITE) else disk.backups_at_b[::-1]
        return [each for each in found if each.at <= self.as_of]

    def _pvcs(self):
        volumes = pvc_volumes(self.site)
        return {disk: volumes[disk.name] for disk in self.team.of("db") if volumes.get(disk.name)}

    def _only_copies(self):
        """Returns the contents of the runs that a standby has, and that are newer than the bank's last complete run."""
        if not self.site.all("VolumeStandby"):
            return set()
        held, in_bank = {it.content for it in _volumes_and_snapshots(self.site)}, self.team.newest_complete_run("db")
        recorded = self.team.complete_runs("db", lambda disk: disk.backups)
        newer = ({it.content for it in run} for run in recorded if not in_bank or run[0].at > in_bank[0].at)
        return {content for run in newer if run <= held for content in run}

    def verify(self, done):
        self.text = done.text
        record = {each.id: each for disk in self.team.disks.values() for each in disk.at_both_sites()}
        if "--dry-run" in self.words:
            rows = json.loads(done.out)["plan"] if self._option("-o") == "json" else ()
            ids = [row["backupID"] for row in rows] or [each for _, each in PLAN_ROW.findall(done.out)]
            self._groups_have_one_run({record[each].disk: record[each].content for each in ids if each in record})
        elif "--undo" in self.words:
            contents = {disk: volume.content for disk, volume in self._pvcs().items()}
            assert contents in self.invariants.replaced, f"one run: the PVCs never had this data together. {self.text}"
        else:
            restored = dict(self._restored(record, done))
            contents = {backup.disk: content for backup, content in restored.items()}
            if SYNC_MAY_BEGIN in self.text:
                contents |= {disk: self._initial_content(volume) for disk, volume in self._pvcs().items()}
            assert contents, f"as planned: the command has restored none of the team's volumes. {self.text}"
            self._groups_have_one_run(contents)
            self._volumes_have_the_planned_data(contents, restored, record)
            if not self.is_as_is:
                self._older_data_is_announced(restored)
                self._no_pvc_is_outdated_at_the_sync(contents)
        self._only_copies_still_exist()

    def _initial_content(self, volume):
        return self.invariants.restored.setdefault(volume.id, volume.content)

    def _restored(self, record, done):
        """Yields the backup that each VolumeRestore of the command reports, and the content of its volume."""
        names = set(re.findall(r"[\w-]+", done.out))
        for status in (raw["status"] for raw in self.site.all("VolumeRestore") if raw["metadata"]["name"] in names):
            assert "volumeID" in status, f"the simulation can check only restores with --wait. {self.text}"
            if status["backupID"] in record:  # the team has no record of copies
                yield record[status["backupID"]], self._initial_content(self.site.cloud.volumes[status["volumeID"]])

    def _groups_have_one_run(self, contents):
        for app in GROUPS:
            if "--mixed-runs" not in self.words and all(disk in contents for disk in self.team.of(app)):
                self.seen["one run"] += 1
                runs = self.team.complete_runs(app, lambda disk: disk.at_both_sites())
                is_one_run = any(all(contents[each.disk] == each.content for each in run) for run in runs)
                assert is_one_run, f"one run: no run of {app} had {[*contents.values()]}. {self.text}"

    def _volumes_have_the_planned_data(self, contents, restored, record):
        """A command that continues a killed one prints no plan, so the VolumeRestores count as well."""
        rows = [(record[it], datetime.fromisoformat(at)) for at, it in PLAN_ROW.findall(self.text) if it in record]
        for backup, at in rows:
            assert abs((at - backup.at).total_seconds()) < 2, f"as planned: {backup.id} is of {backup.at}. {self.text}"
        for backup in (*dict(rows), *restored):
            self.seen["as planned"] += 1
            found = contents.get(backup.disk)
            assert found == backup.content, f"as planned: a volume has {found!r}, not {backup.content!r}. {self.text}"

    def _older_data_is_announced(self, restored):
        if "--server" in self.words:  # it always takes a complete set; see `Promises._newest_data_comes_back`
            return
        planned = {each for _, each in PLAN_ROW.findall(self.text.rpartition("\nCloud:")[0])}  # the end of the plan
        for backup in restored:
            if backup.id in planned and any(each.at > backup.at for each in self.available[backup.disk]):
                self.seen["skip announced"] += 1
                assert "Attention:" in self.text, f"as planned: {backup.id} is not the newest backup. {self.text}"
        is_chosen = self._option("--as-of") or {"rollback", "--mixed-runs"} & {*self.words}
        if len(self.complete_run) > 1 and restored.keys() >= {*self.complete_run} and not is_chosen:
            assert self.runs_back <= MAX_RUNS_BACK, f"as planned: db went {self.runs_back} runs back. {self.text}"

    def _no_pvc_is_outdated_at_the_sync(self, contents):
        run = {} if "--mixed-runs" in self.words else {each.disk: each for each in self.complete_run}
        for disk in self.team.of("db") if SYNC_MAY_BEGIN in self.text else ():
            self.seen["sync"] += 1
            chosen = [run[disk]] if disk in run else self.available[disk][:1]
            if self._option("--as-of"):  # it keeps a PVC that is newer than this choice, and whose backup has expired
                expired = (it for it in disk.backups if it.at <= self.as_of and it not in self.available[disk])
                chosen += [it for it in expired if not chosen or it.at > chosen[0].at]
            found, allowed = contents.get(disk), [each.content for each in chosen]
            assert found in allowed, f"as planned: a PVC has {found!r}, not {allowed}. {self.text}"

    def _only_copies_still_exist(self):
        if self.only_copies:
            self.seen["only copy"] += 1
            lost = self.only_copies - {each.content for each in self.site.cloud.volumes.values()}
            assert not lost, f"only copy: no volume has {sorted(lost)} any more. {self.text}"
