"""A short life with a fixed order of events, which applies every invariant. A new invariant may need a new event here."""

from cinderbank.kube.paths import object_path
from tests.simulation.support.clock import HOUR
from tests.simulation.support.one_team import events, pvc_events
from tests.simulation.support.one_team.disasters import DISASTERS
from tests.simulation.support.one_team.other_site import protect
from tests.simulation.support.one_team.stale_watch_events import STALE_EVENTS
from tests.simulation.support.team import DISKS, MAX_RUNS_BACK


def tour(life):
    [hook] = life.team.policy("db")["spec"]["template"]["spec"]["hooks"]
    _change_policy(life, "db", template={"spec": {"hooks": [hook | {"onError": "Fail"}]}})
    let_deleted_volumes_expire(life)
    events.change_the_quota(life)
    life.day(acts=0)
    life.team.reset_quota()
    _replace_volumes(life)
    _lose_the_cluster(life)
    life.play(0, [each.__name__ for each in STALE_EVENTS])
    _have_troubles(life)
    life.play(0, ["fail_over_and_back", "fail_over_to_a_standby", *(each.__name__ for each in DISASTERS)])
    damage_the_newest_backup(life)
    life.play(0, ["rebuild_with_reserved_volumes", "rebuild_with_pvcs_that_name_the_policy"])


def let_deleted_volumes_expire(life):
    _change_policy(life, "web", retention={"adopt": "Prune", "expireGoneAfter": "12h", "includeReplaced": None})


def damage_the_newest_backup(life):
    events.damage_a_backup_and_check(life, life.team.disks["files"])
    life.check("the newest backup of a volume is damaged")


def fail_a_rollback(life):
    pvc_events.fail_to_roll_back(life, protect(life)[0], pvc_events.BY_LABEL)


def a_quiet_day(life):
    life.recover()


STEPS = (let_deleted_volumes_expire, damage_the_newest_backup, fail_a_rollback, a_quiet_day)
"""They can be named on the command line, like events."""


def _change_policy(life, app, **spec):
    life.kube.merge_patch(object_path("VolumeBackupPolicy", "team", app), {"spec": spec})


def _replace_volumes(life):
    for _ in range(MAX_RUNS_BACK + 1):
        life.succeeds("backup", f"--pvc={DISKS['db'][0]}", "--wait", "--set=hooks=[]")
    life.check("one PVC gets manual backups")
    fail_a_rollback(life)
    life.play(0, ["undo_a_rollback", "restore_the_server"])


def _lose_the_cluster(life):
    """The four days of this event are also enough for the backups of the server's deleted volumes to expire."""
    life.play(0, ["rebuild_with_empty_volumes"])
    life.promises.all_is_well()


def _have_troubles(life):
    life.play(0, ["change_the_key"])
    life.begin(events.the_cluster_is_copied)
    life.begin(events.no_pod_starts)
    _change_policy(life, "nightly", trigger="no Pod starts")
    life.site.run(2 * HOUR, may_doze=True)
    life.check("the cluster is copied, and no Pod starts")
    life.end_troubles()
    life.site.run(HOUR, may_doze=True)
    life.check("the backups complete")
    life.play(0, ["give_the_other_site_the_key"])
    life.team.forget_other_clusters()
