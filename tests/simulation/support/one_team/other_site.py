"""Site B, which runs `db` while the first site is down, and the act in which a life fails over and back."""

import json
import random
import re
import shlex
from copy import copy
from types import SimpleNamespace

from cinderbank.bank.bank import StoredBank
from cinderbank.kube.paths import object_path
from cinderbank.text.mappings import deep_merge
from tests.simulation.invariants.restores import SYNC_MAY_BEGIN, pvc_volumes
from tests.simulation.support.clock import HOUR, MINUTE
from tests.simulation.support.cluster import copied, serve
from tests.simulation.support.one_team.pvc_events import BY_LABEL, BY_NAME, run_despite_kills
from tests.simulation.support.site import SimulatedSite
from tests.simulation.support.team import SITE, Backup

POLICY = object_path("VolumeBackupPolicy", "team", "db")
RUNBOOK = "restore", "--all-pvcs", "--all-namespaces", f"--site={SITE}", "--same-run", "--yes", "--wait"


def printed_commands(done, containing):
    """Returns the arguments of the commands that the output suggests."""
    commands = re.findall(r"`cinderbank ([^`]+)`", done.text.partition("\n")[2])
    return [shlex.split(each) for each in dict.fromkeys(commands) if containing in each]


class OtherSite(SimulatedSite):
    """A cloud and a cluster of its own, with the team's Secrets. The first site stands still while this one runs."""

    def __init__(self, team, rng):
        first = team.site
        super().__init__(
            first.clock, random.Random(rng.random()), first.folder, is_served=False, staleness=first.staleness
        )
        self.first, self.stores, self.team = team.site, team.site.stores, copy(team)
        self.team.site, self.team.kube, self.team.cloud = self, self.kube, self.cloud
        self.team._prepare_cluster()
        for path in [each for each in team.kube.objects if "/team/secrets/" in each]:
            self.kube.put(path, self._from_git(path, path.rpartition("/")[2]))
        self.team.policies = {"db": deep_merge(self._from_git(POLICY, "db"), {"spec": {"trigger": None}})}
        if team.site.invariants:
            self.invariants, self.on_backup = team.site.invariants, self._record_backup

    def _record_backup(self, transfer, is_encrypted):
        """The backups of one policy run or of one command are created at the same time."""
        snapshot, _, created_at = self.team.origin_of(transfer)
        disks = self.team.of("db")
        [disk] = (each for each in disks if self.team.volume_of(each).id == transfer.source.id)
        about = transfer.source.id, snapshot.created_at, snapshot.content, f"site-b {created_at}", False, is_encrypted
        disk.backups_at_b.append(Backup(transfer.backup_id, disk, *about, len(disks)))

    def _from_git(self, path, name):
        return copied(self.first.kube.objects[path]) | {"metadata": {"namespace": "team", "name": name}}

    def add_bank(self, name, **spec):
        raw = self._from_git(object_path("BackupBank", "team", "main"), name)
        self.kube.put(object_path("BackupBank", "team", name), deep_merge(raw, {"spec": {"copyTo": None, **spec}}))
        self.run(MINUTE)

    def runs(self, *words, code=0):
        serve(self.kube)
        self.run(1)
        done = self.command(*words)
        serve(self.first.kube)
        self.clock.on_sleep = self.first.run
        assert done.code == code, f"failback: {done.text}"
        return done

    def take_over(self, **bank):
        self.add_bank("lost", site="recovery", accessMode="ReadOnly", **bank)
        self.runs("restore", *BY_NAME, "--reserve", f"--site={SITE}", "--yes", "--wait")
        self.team.sync(fills=False)
        self.run(5 * MINUTE)

    def replace_leftovers(self, verb):
        """The runbook must refuse outdated PVCs and leave them unchanged, until the commands that it prints have run."""
        before = {name: (it.id, it.content) for name, it in pvc_volumes(self).items()}
        done = self.runs(*RUNBOOK, code=1)
        assert "ClaimHasOtherBackup" in done.text and SYNC_MAY_BEGIN not in done.text, f"failover: {done.text}"
        after = {name: (it.id, it.content) for name, it in pvc_volumes(self).items()}
        assert before.items() <= after.items(), f"failover: {before} became {after}. {done.text}"
        for command in printed_commands(done, verb):
            self.runs(*command, *["--yes"] * (verb == "rollback"))
        self.run(MINUTE)
        done = self.runs(*RUNBOOK)
        assert SYNC_MAY_BEGIN in done.text, f"failover: {done.text}"

    def write(self, text):
        for disk in self.team.of("db"):
            self.team.volume_of(disk).content = f"{disk.name} {text}"

    def hand_back(self):
        """Stops the application, and returns its last backups."""
        self.kube.merge_patch(POLICY, {"spec": {"suspend": True}})
        self.team.scale(0)
        self.runs("backup", *BY_LABEL, "--wait")
        volumes = {disk: self.team.volume_of(disk) for disk in self.team.of("db")}
        return [SimpleNamespace(disk=disk, volume_id=it.id, content=it.content) for disk, it in volumes.items()]


def run_policy(site):
    site.kube.merge_patch(POLICY, {"spec": {"suspend": False, "trigger": str(site.clock.seconds)}})
    site.run(10 * MINUTE)


def protect(life):
    """Runs the policy until it has backed up the present volumes. An earlier act may have prepared a failure."""
    since = life.site.clock.now()
    for _ in range(6):
        run_policy(life.site)
        runs = life.team.complete_sets("db")
        if runs and runs[0][0].at >= since and life.is_calm():
            return runs[0]
    raise AssertionError(f"failback: the policy does not protect A: {life.team.policy('db')['status']}")


def fail_over_and_back(life):
    """As docs/failback.md says, but A's policy backs up the old volumes before it is suspended.

    Then A is lost a second time, while B still has the PVCs of the first failover.
    """
    team, site = life.team, life.site
    if not life.is_calm() or not life.promises.is_green("db") or team.has_empty_pvcs:
        return False
    if life.promises.needs_a_decision("db"):
        return False
    team.tidy_up()
    team.write(team.of("db")[0])  # after its last backup, so B never gets it
    other = OtherSite(team, life.rng)
    other.take_over()
    other.add_bank("main", site="site-b")
    other.write(f"at B after write {team.writes}")
    run_policy(other)
    plan = "rollback", *BY_LABEL, "--dry-run", "-o", "json"
    for hours in (1, 13):  # within one site, a name stops meaning a copy whose backups ended 12 hours earlier
        site.clock.advance(hours * HOUR)
        life.promises.can_clean_since = site.clock.now()
        site.restart()
        protect(life)
        done = site.command(*plan)
        refusals = done.out.count("--site site-a or --site site-b")
        assert done.code and refusals == len(BY_NAME), f"failback: it has guessed. {done.text}"

    site.kube.merge_patch(POLICY, {"spec": {"suspend": True}})
    team.scale(0)
    while not life.is_calm():  # the site stands still while B works, which must not interrupt a backup
        site.run(MINUTE)
    other.write(f"last at B after write {team.writes}")
    wanted = other.hand_back()
    team.kept |= {disk.volume.id: disk.volume.content for disk in team.of("db")}
    done = run_despite_kills(life, "rollback", *BY_LABEL, "--delta", "--site=site-b")
    assert done.code == 0, f"failback: {done.text}"
    team.scale(1)
    life.promises.pvcs_have(wanted)
    newest, done = protect(life), site.command(*plan)
    planned = {row["backupID"] for row in json.loads(done.out)["plan"]}
    assert planned == {each.id for each in newest}, f"failback: the PVCs do not lead to A again. {done.text}"

    other.replace_leftovers("rollback")
    life.promises.seen["second failover"] += 1

    # B is dismantled.
    bank = StoredBank(site.stores["cinderbank"], "site-b", keks=team.keys, accepts_plain=True)
    for raw in other.all("VolumeBackup"):
        bank.delete("site-b", raw["status"]["backupID"])
    for disk in team.of("db"):
        disk.backups_at_b.clear()
    life.promises.seen["failed back"] += 1
    return True
