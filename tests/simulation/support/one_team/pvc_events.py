"""Acts that give the PVCs of `db` other volumes: rollbacks, their undo, and a cluster that is rebuilt from Git."""

import json
from datetime import timedelta
from functools import partial

from cinderbank.errors import Unavailable
from cinderbank.facts import JobFailed
from cinderbank.kube.paths import object_path, persistent_volume_path, pvc_path, secret_path
from cinderbank.ports.jobs import RestoreTransfer
from tests.simulation.invariants.expiry import NO_BACKLOG
from tests.simulation.support.clock import HOUR, MINUTE
from tests.simulation.support.jobs import JOB_SECONDS
from tests.simulation.support.team import PVCS

BY_LABEL = ("--selector", "app=db")
BY_NAME = tuple(f"--pvc={name}" for name in PVCS)
ONE_RESTART = ["stop", "stop", "start", "start"]


def run_despite_kills(life, *words):
    """Often the command is killed and given again, and the operator is killed at work."""
    words = *words, "--yes", "--timeout", "3h", "-o", "json"
    life.site.kill_chance = life.rng.choice((0, 0.1, 0.3))
    done = life.site.command(*words, requests=life.rng.choice((life.rng.randrange(60), 1_000_000)))
    if done is None:
        life.promises.seen["command killed"] += 1
        life.site.run(life.rng.choice((1, 30, 10 * MINUTE)))
        done = life.site.command(*words)
    life.site.kill_chance = 0
    return done


def _rollback(life, wanted, *words):
    """Gives a command that must replace the volumes of both PVCs with the `wanted` data, and keep the old ones."""
    team, history = life.team, life.site.plane.history
    before = {disk: (disk.volume, team.reclaim_policy(disk)) for disk in team.of("db")}
    team.kept |= {disk.volume.id: disk.volume.content for disk in before}
    history.clear()
    done = run_despite_kills(life, "rollback", *words)
    assert done.code == 0, f"swap: {done.text}"
    life.promises.pvcs_have(wanted)
    assert history == ONE_RESTART, f"swap: {history}"
    for disk, (_, policy) in before.items():
        team.kept.pop(disk.volume.id, None)
        assert team.reclaim_policy(disk) == policy, f"swap: {disk.name} had the reclaim policy {policy}"
    team.way_back = json.loads(done.out)["items"][0]["metadata"]["name"], {it: before[it][0] for it in before}


def _just_after(backups):
    return f"--as-of={max(each.at for each in backups) + timedelta(seconds=1):%FT%TZ}"


def roll_back(life):
    runs = life.team.complete_sets("db")
    if not life.is_calm() or not runs:
        return False
    life.team.tidy_up()
    run = life.rng.choice(runs[:3])
    is_newest = run is runs[0] and not life.team.are_behind_empty_ones(run)
    words = *life.rng.choice((BY_LABEL, BY_NAME)), *([] if is_newest else [_just_after(run)])
    if life.rng.random() < 0.3:
        fail_to_roll_back(life, life.rng.choice(run), words)
    _rollback(life, run, *words)
    life.promises.seen["rolled back"] += 1
    return True


def fail_to_roll_back(life, backup, words):
    """The transfer of this backup fails when the other member of the set has long been ready to switch."""

    def state():
        pvcs = [life.kube.get(pvc_path("team", name))["metadata"] for name in PVCS]
        volumes = [each["spec"] for each in life.kube.stored(persistent_volume_path())]
        return pvcs, volumes, [*life.site.plane.history], {*life.cloud.volumes}

    jobs, before = life.site.jobs["transfer"], state()
    failure = JobFailed("DataCorrupt", "a chunk has another hash", retryable=False)
    jobs.failure_of = lambda job: isinstance(job, RestoreTransfer) and job.backup_id == backup.id and failure
    jobs.seconds_of = lambda job: 2 * MINUTE if jobs.failure_of(job) else JOB_SECONDS
    done = run_despite_kills(life, "rollback", *words)
    life.site.run(HOUR)
    jobs.failure_of = lambda job: None
    jobs.seconds_of = lambda job: JOB_SECONDS
    assert done.code and state() == before, f"swap: a set that failed has changed {before} to {state()}. {done.text}"
    life.promises.seen["set failed"] += 1


def undo_a_rollback(life):
    """Of one that may be days old. Sometimes it takes the undo back, too."""
    team = life.team
    if not life.is_calm() or not (team.way_back or roll_back(life)):
        return False
    for number in range(life.rng.choice((1, 1, 2))):
        name, volumes = team.way_back
        which = life.rng.choice([[f"restore/{name}"], *([] if number else [BY_LABEL, BY_NAME])])
        _rollback(life, [team.as_it_is(disk, volume) for disk, volume in volumes.items()], "--undo", *which)
        assert all(disk.volume is volume for disk, volume in volumes.items()), "swap: the undo gave other volumes"
    team.way_back = None
    life.promises.seen["undone"] += 1
    return True


def _lose_the_cluster(life, *, with_volumes):
    """Returns the backups that the PVCs must get, or nothing if they cannot come back. Only the banks are recreated."""
    if life.promises.needs_a_decision("db"):
        return []
    wanted = life.promises.expected("db")
    if not life.is_calm() or len(wanted) < len(PVCS) or life.team.are_behind_empty_ones(wanted):
        return []
    team = life.team
    team.tidy_up()
    for disk in team.of("db"):
        if with_volumes:
            del life.cloud.volumes[disk.volume.id]
        else:
            team.kept[disk.volume.id] = disk.volume.content
    team.lose_the_cluster()
    life.site.run(MINUTE)
    life.promises.can_clean_since = life.site.clock.now()
    return wanted


def _come_back(life, wanted):
    life.promises.pvcs_have(wanted)
    assert life.site.plane.history == ["start", "start"], f"rebuild: {life.site.plane.history}"
    life.promises.seen["rebuilt"] += 1
    return True


def rebuild_with_reserved_volumes(life):
    if not (wanted := _lose_the_cluster(life, with_volumes=life.rng.random() < 0.5)):
        return False
    done = run_despite_kills(life, "restore", "--all-pvcs")
    if "Not possible: team/copy" in done.text and "ClaimInOtherBank" in done.text:  # it has only just expired
        done = run_despite_kills(life, "restore", "--all-pvcs", "--bank=main")
    assert done.code == 0, f"rebuild: {done.text}"
    for name in (raw["metadata"]["name"] for raw in json.loads(done.out)["items"]):
        if name.startswith("copy-"):  # the bank has its backups, but Git has no such PVC
            life.succeeds("cancel", f"restore/{name}")
    life.site.run(life.rng.choice((1, 20 * MINUTE)))
    life.team.sync(fills=life.rng.random() < 0.3)
    return _come_back(life, wanted)


def rebuild_with_pvcs_that_name_the_policy(life):
    """At first the bank cannot be read. That must not count as an empty bank."""
    bank_id = life.kube.get(object_path("BackupBank", "team", "main"))["status"]["bankID"]
    if not (wanted := _lose_the_cluster(life, with_volumes=life.rng.random() < 0.5)):
        return False
    team, lasting = life.team, life.site.faults.lasting
    team.policies["db"]["spec"]["restore"] = life.rng.choice(({}, {"emptyIfNone": {"bankID": bank_id}}))
    missing = life.rng.choice(("store", "keys" if team.keys else "bank"))
    if missing == "store":
        lasting["store"] = partial(Unavailable, "the store does not answer", reason="BankUnavailable")
    secret = life.kube.objects.pop(secret_path("team", missing))
    team.sync(fills=True)
    life.site.run(life.rng.uniform(1, 30) * MINUTE)
    assert not life.kube.stored(persistent_volume_path()), f"empty: a claim has a volume without the {missing}"
    lasting.clear()
    if secret:
        life.kube.put(secret_path("team", missing), secret)
    life.site.kill_chance = 0.1
    life.promises.seen["filled"] += 1
    _come_back(life, wanted)
    life.site.kill_chance = 0
    return True


def rebuild_with_empty_volumes(life):
    """Nobody notices for three days, in which the policy backs up the empty volumes, with its sharpest retention."""
    runs = life.team.complete_sets("db")
    if not runs or not _lose_the_cluster(life, with_volumes=True):
        return False
    team = life.team
    team.policies["db"]["spec"]["retention"] |= {"adopt": "Prune", "expireGoneAfter": "12h"} | NO_BACKLOG
    team.sync(fills=False)
    life.site.run(MINUTE)
    team.take_empty_volumes()
    life.check("the claims get empty volumes")
    for _ in range(3):
        life.day(acts=0)
    life.promises.seen["empty"] += 1
    _rollback(life, runs[0], *BY_LABEL, _just_after(runs[0]))
    team.way_back = None
    life.site.run(30 * MINUTE, may_doze=True)
    life.check("the run after the rollback lets the backups of the lost volumes expire")
    life.day(acts=0)
    return True


PVC_ACTS = (
    roll_back,
    undo_a_rollback,
    rebuild_with_reserved_volumes,
    rebuild_with_pvcs_that_name_the_policy,
    rebuild_with_empty_volumes,
)
