"""Events in which a watch is silent for minutes, while something changes that the operator must not overlook.

They fail if a deletion, a commit, a new Job or the decision to skip a volume relies on what the watches have delivered.
Each needs a site without troubles.
"""

from contextlib import contextmanager

from cinderbank.kube.paths import object_path
from tests.simulation.support.clock import MINUTE
from tests.simulation.support.one_team.events import apply_a_policy_anew

BACKUP = "VolumeBackup"
POLICY = "VolumeBackupPolicy"
STALL_SECONDS = 5 * MINUTE
"""kopf gives up on a silent connection after up to eleven minutes."""


@contextmanager
def _stalled(life, plural, expires=False):
    life.site.watches.stall(STALL_SECONDS, plural, expires=expires)
    yield
    life.site.run(STALL_SECONDS + MINUTE)


def _edit(life, kind, name, **spec):
    life.kube.merge_patch(object_path(kind, "team", name), {"spec": spec})


def _run_until(life, has_happened):
    end = life.site.clock.seconds + 60 * MINUTE
    while not has_happened():
        assert life.site.clock.seconds < end, f"wait: no progress of {life.promises.unfinished()}"
        life.site.run(0.1)


def _trigger(life, app):
    _edit(life, POLICY, app, trigger=str(life.site.clock.seconds))


def _start_backup(life):
    """Returns the name of the VolumeBackup."""
    return life.succeeds("backup", life.team.disks["mail"].volume.id, "--set=hooks=[]").out.strip().rpartition("/")[2]


def _status(life, name):
    return life.kube.get(object_path(BACKUP, "team", name))["status"]


def _has_job(life, name):
    return any(key.name == name for key in life.site.jobs["transfer"].running)


def _stored_ids(life):
    return {backup.id for backup in life.team.stored(life.team.disks["mail"])}


def _transferred_ids(life):
    return {backup.id for backup in life.team.disks["mail"].backups}


@contextmanager
def _read_only_unseen(life):
    with _stalled(life, "backupbanks"):
        _edit(life, "BackupBank", "main", accessMode="ReadOnly")
        yield
        _edit(life, "BackupBank", "main", accessMode="ReadWrite")


def the_bank_becomes_read_only_before_a_job(life):
    name = _start_backup(life)
    _run_until(life, lambda: life.cloud.images)
    with _read_only_unseen(life):
        life.site.run(MINUTE)
        assert _status(life, name)["backupID"] not in _transferred_ids(life), "fresh: a Job wrote to a read-only bank"


def the_bank_becomes_read_only_before_a_commit(life):
    name = _start_backup(life)
    _run_until(life, lambda: _has_job(life, name))
    with _read_only_unseen(life):
        life.site.run(MINUTE)
        assert _status(life, name)["backupID"] not in _stored_ids(life), "fresh: a read-only bank got a commit"


def the_bank_becomes_read_only_before_a_deletion(life):
    name = _start_backup(life)
    _edit(life, BACKUP, name, deletionPolicy="Delete")
    _run_until(life, lambda: _status(life, name).get("phase") == "Completed")
    backup_id = _status(life, name)["backupID"]
    with _read_only_unseen(life):
        life.kube.remove(object_path(BACKUP, "team", name))
        life.site.run(MINUTE)
        assert backup_id in _stored_ids(life), "fresh: a backup was deleted from a read-only bank"


def a_backup_is_canceled_unseen(life):
    name = _start_backup(life)
    _run_until(life, lambda: _has_job(life, name))
    with _stalled(life, "volumebackups"):
        _edit(life, BACKUP, name, cancel=True)
    assert _status(life, name)["backupID"] not in _stored_ids(life), "fresh: a canceled backup was committed"


def _make_a_run(life, app):
    """Returns its backups. The run is a scheduled one, because retention keeps any other for two days."""
    before = life.team.complete_sets(app)[:1]
    schedule = life.team.policy(app)["spec"]["schedule"]
    _edit(life, POLICY, app, schedule="*/15 * * * *")
    _run_until(life, lambda: life.team.complete_sets(app)[:1] != before)
    _edit(life, POLICY, app, schedule=schedule)
    life.site.run(2 * MINUTE)
    return life.team.complete_sets(app)[0]


def the_newest_run_is_deleted_unseen(life):
    """Its data is in the bank until the operator sees the deletion. Meanwhile retention is cut to one run."""
    keep_last = life.team.policy("web")["spec"]["retention"]["keepLast"]
    _edit(life, POLICY, "web", retention={"keepLast": keep_last + 2})
    older = _make_a_run(life, "web")
    newest_ids = {each.id for each in _make_a_run(life, "web")}
    names = [raw["metadata"]["name"] for raw in life.site.all(BACKUP) if raw["status"].get("backupID") in newest_ids]
    for name in names:
        _edit(life, BACKUP, name, deletionPolicy="Delete")
    life.site.run(MINUTE)
    with _stalled(life, "volumebackups", expires=True):
        for name in names:
            life.kube.remove(object_path(BACKUP, "team", name))
        _edit(life, POLICY, "web", retention={"keepLast": 1})
    assert older in life.team.complete_sets("web"), "fresh: retention has relied on a run that was being deleted"
    _edit(life, POLICY, "web", retention={"keepLast": keep_last})


def a_run_ends_unseen(life):
    """The watch stops while the application is frozen. The next run is due before it has reported the end of this one."""
    freezes = life.site.containers.freezes
    earlier = set(freezes)
    _trigger(life, "db")
    _run_until(life, lambda: freezes.keys() - earlier)
    with _stalled(life, "volumebackups"):
        _run_until(life, life.is_calm)
        triggered_at = life.site.clock.now()
        _trigger(life, "db")
    for disk in life.team.of("db"):
        assert disk.backups[-1].at > triggered_at, f"fresh: {disk.name} was skipped for a backup that had ended"


def objects_are_replaced_unseen(life):
    """No watch ever reports that the old policy and the failed backups are gone."""
    with _stalled(life, "volumebackuppolicies", expires=True), _stalled(life, "volumebackups", expires=True):
        apply_a_policy_anew(life)
        for raw in life.site.all(BACKUP):
            if raw["status"].get("phase") == "Failed":
                life.kube.remove(object_path(BACKUP, "team", raw["metadata"]["name"]))


STALE_EVENTS = (
    the_bank_becomes_read_only_before_a_job,
    the_bank_becomes_read_only_before_a_commit,
    the_bank_becomes_read_only_before_a_deletion,
    a_backup_is_canceled_unseen,
    the_newest_run_is_deleted_unseen,
    objects_are_replaced_unseen,
    a_run_ends_unseen,
)
