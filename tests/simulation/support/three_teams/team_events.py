"""What the unruly team does. Each act takes the team, and may let time pass through `wait`, which checks the invariants."""

from tests.simulation.support.clock import HOUR, MINUTE
from tests.simulation.support.three_teams.site import (
    BACKUP,
    BANK,
    DATABASE,
    HANGING_COMMAND,
    OBJECTIVE_SECONDS,
    OWN_BUCKET,
    PERIOD_SECONDS,
    POLICY,
    RESTORE,
    SCHEDULE,
    SNAPSHOT_QUOTA,
)
from tests.simulation.support.three_teams.unruly_team import (
    FINALIZER,
    OWN_BANK,
    PVC_LABELS,
    USUAL_REFERENCES,
    hook,
    name_of,
    of_pvc,
    references,
    slow,
)

TOO_LONG_SECONDS = OBJECTIVE_SECONDS + MINUTE
"""After this time, the backups from before an act do not count any more."""
FLOOD_SIZE = 16
"""So many large transfers need the project's temporary volumes for longer than the objective lets a run wait."""


def _seconds_to_next_run(team):
    return PERIOD_SECONDS - team.site.clock.seconds % PERIOD_SECONDS


def _wait_until_just_before_a_run(team, wait):
    wait((_seconds_to_next_run(team) - 2 * MINUTE) % PERIOD_SECONDS)


def _children(team):
    return [each for each in team.objects(BANK, POLICY) if name_of(each) in ("cluster", "offsite")]


# Backups that look like those of a policy.


def imitates_children(team, wait):
    policy = team.any_policy_name()
    volume_id = team.volumes()[team.any_pvc()]
    for ahead in team.some([-1, 0, 1, 2, 1000], 3):
        team.imitate_child(policy, volume_id, team.run_time(ahead), team.any_backup_spec(), team.any_marks())


def _take_the_next_runs(team, wait, volume_id, spec):
    for ahead in (1, 2):
        team.imitate_child("cluster", volume_id, team.run_time(ahead), spec)
    wait(_seconds_to_next_run(team) + 2 * HOUR)


def passes_off_another_pvc(team, wait):
    """Each imitation is made shortly before its run, so that it is always recent."""
    pvc = team.any_pvc()
    volume_id = team.volumes()[pvc]
    other = team.rng.choice([each for each in team.volumes() if each != pvc] or ["missing"])
    _wait_until_just_before_a_run(team, wait)
    _take_the_next_runs(team, wait, volume_id, of_pvc(other) | USUAL_REFERENCES)


def passes_off_its_own_cloud(team, wait):
    team.ensure_own_servers()
    volume_id = team.volumes()[team.any_pvc()]
    spec = {"source": {"volumeID": volume_id}} | references(team.rng.choice(("own", "disguised")), "own")
    _wait_until_just_before_a_run(team, wait)
    _take_the_next_runs(team, wait, volume_id, spec)


def passes_off_an_old_backup(team, wait):
    volume_id = team.volumes()[team.any_pvc()]
    spec = {"source": {"volumeID": volume_id}} | USUAL_REFERENCES
    team.create(BACKUP, name := team.new_name("old"), spec)
    wait(PERIOD_SECONDS)
    _wait_until_just_before_a_run(team, wait)
    for old in [each for each in team.completed_backups() if name_of(each) == name]:
        team.delete(old)
        _take_the_next_runs(team, wait, volume_id, team.adoption_of(old))


def passes_off_an_early_backup(team, wait):
    """It is of the right volume, and ends at the time of its run. But its snapshot is two hours older."""
    volume_id = team.volumes()[team.any_pvc()]
    wait((_seconds_to_next_run(team) - 2 * HOUR) % PERIOD_SECONDS)
    spec = {"source": {"volumeID": volume_id}} | USUAL_REFERENCES | slow("huge")
    team.imitate_child("cluster", volume_id, team.run_time(1), spec)
    wait(TOO_LONG_SECONDS)


def writes_our_labels(team, wait):
    for raw in team.some([*team.objects(BACKUP, RESTORE, POLICY, BANK), *team.pvcs()], 6):
        part = team.rng.choice(("labels", "annotations"))
        removed = dict.fromkeys(raw["metadata"].get(part, ())) if team.chance(0.2) else {}
        team.patch(raw, metadata={part: removed | team.any_marks()})


# Policies and banks.


def writes_a_policy(team, wait):
    name = team.rng.choice(("a", "db", "z"))
    for earlier in team.named(POLICY, [name]):
        team.delete(earlier)
    labels = team.any_marks() if team.chance(0.3) else {}
    team.create(POLICY, name, team.any_policy_spec(), labels=labels)


def _take_over_all_pvcs(team, wait, schedule, template):
    for earlier in team.named(POLICY, ["all"]):
        team.delete(earlier)
    selector = {"volumeIDs": [*team.volumes().values()]}
    spec = {"schedule": schedule, "selector": selector, "template": {"spec": template}, "retention": {"keepLast": 1}}
    team.create(POLICY, "all", spec)
    wait(TOO_LONG_SECONDS)


def backs_up_from_its_own_cloud(team, wait):
    team.ensure_own_servers()
    _take_over_all_pvcs(team, wait, SCHEDULE, references("own", "own"))


def backs_up_from_a_disguised_cloud(team, wait):
    team.ensure_own_servers()
    _take_over_all_pvcs(team, wait, SCHEDULE, references("disguised", "own"))


def backs_up_into_its_own_bank(team, wait):
    team.ensure_own_servers()
    _take_over_all_pvcs(team, wait, SCHEDULE, references("project", "own"))


def backs_up_once_a_year(team, wait):
    _take_over_all_pvcs(team, wait, "@yearly", USUAL_REFERENCES)


def edits_the_default_policy(team, wait):
    edits = (
        {"suspend": True},
        {"schedule": "@yearly", "rpo": "720h"},
        {"trigger": team.new_name("trigger")},
        {"selector": {"exclude": {"persistentVolumeClaims": DATABASE}}},
        {"retention": {"keepLast": 1, "adopt": "Prune"}},
        {"template": {"spec": {"bankRef": {"name": "offsite"}}}},
        {"template": {"spec": {"hooks": team.any_hooks()}}},
    )
    for policy in team.named(POLICY, ["cluster"]):
        team.patch(policy, spec=team.rng.choice(edits))


def edits_a_bank(team, wait):
    edits = (
        {"accessMode": "ReadOnly"},
        {"copyTo": None},
        {"copyTo": {"name": "own"}},
        {"validation": {"interval": "24h"}},
        {"catalog": {"interval": "24h"}},
        {"maintenance": {"suspend": True}},
    )
    for bank in team.some(team.objects(BANK), 2):
        team.patch(bank, spec=team.rng.choice(edits))


def _replace(team, child):
    """It creates its own object of that name before the operator can."""
    team.ensure_own_servers()
    team.patch(child, metadata={"finalizers": None})
    team.delete(child)
    spec = OWN_BANK if child["kind"] == BANK else team.any_policy_spec()
    labels = child["metadata"].get("labels", {}) if team.chance(0.5) else {}
    team.create(child["kind"], name_of(child), spec, labels=labels)


def replaces_a_child(team, wait):
    for child in team.some(_children(team), 2):
        _replace(team, child)


# Deletions.


def deletes_backups(team, wait):
    backups = team.objects(BACKUP)
    team.delete_with_data(backups if team.chance(0.5) else team.some(backups, 4))


def deletes_backups_through_second_objects(team, wait):
    """The first objects stay, and still say Completed."""
    names = []
    for backup in team.completed_backups()[-6:]:
        names.append(team.new_name("second"))
        team.create(BACKUP, names[-1], team.adoption_of(backup))
    team.site.run(30)
    team.delete_with_data(team.named(BACKUP, names))


def deletes_copies(team, wait):
    wait(10 * MINUTE)  # the newest backups are copied meanwhile
    originals = team.completed_backups()[-3:]
    if team.chance(0.7):
        team.delete_with_data(originals)
    names = []
    for backup in originals:
        names.append(team.new_name("copy"))
        to_copy = references(team.rng.choice(("cluster", "offsite")), "offsite")
        team.create(BACKUP, names[-1], team.adoption_of(backup) | to_copy)
    team.site.run(30)
    team.delete_with_data(team.named(BACKUP, names))


def empties_its_own_bucket(team, wait):
    bucket = team.site.stores[OWN_BUCKET]
    bucket.delete_many([*bucket.objects])


def deletes_objects(team, wait):
    for raw in team.some(team.objects(BACKUP, RESTORE, POLICY, BANK, "RecoveryPoint"), 8):
        team.delete(raw)


def _hold_deletion(team, raw):
    if "deletionTimestamp" not in raw["metadata"]:
        team.patch(raw, metadata={"finalizers": [*raw["metadata"].get("finalizers", ()), FINALIZER]})
        team.delete(raw)


def holds_deletions_with_finalizers(team, wait):
    for raw in team.some([*_children(team), *team.completed_backups()[-2:], *team.pvcs()[1:]], 2):
        _hold_deletion(team, raw)


def removes_our_finalizers(team, wait):
    """The backups have their snapshots by then, and vanish without their clean-up."""
    names = [team.new_name("vanishing") for _ in range(team.rng.randint(1, 4))]
    for name in names:
        team.create(BACKUP, name, of_pvc(team.any_pvc()) | USUAL_REFERENCES | slow("large"))
    team.site.run(team.rng.choice((1, 5, 60)))
    for raw in team.named(BACKUP, names):
        team.patch(raw, metadata={"finalizers": None})
        team.delete(raw)


# PVCs and restores.


def relabels_pvcs(team, wait):
    for pvc in team.some(team.pvcs(), 2):
        team.patch(pvc, metadata={"labels": {"app": None, "backup": None} | team.rng.choice(PVC_LABELS)})


def recreates_a_pvc(team, wait):
    pvc = team.rng.choice(team.pvcs())
    team.delete(pvc)
    team.site.run(team.rng.choice((3, 60)))
    if team.chance(0.3):
        team.create_pvc(name_of(pvc), dataSourceRef={"apiGroup": "cinderbank.io", "kind": POLICY, "name": "cluster"})
    elif team.chance(0.8):
        team.create_pvc(name_of(pvc))


def adds_a_pvc(team, wait):
    team.create_pvc(team.new_name("pvc"))


def _restore(team, spec):
    name = team.new_name("restore")
    team.create(RESTORE, name, {"cloudCredentialsRef": {"clusterBank": "cluster"}, **spec})
    return name


def restores(team, wait):
    for backup in team.some(team.completed_backups(), 2):
        target = {"name": team.new_name("restored"), "mode": team.rng.choice(("Create", "Reserve"))}
        to_pvc = {"target": {"persistentVolumeClaim": target}, "onDelete": team.rng.choice(("Detach", "Delete"))}
        is_drill = team.chance(0.3) or not team.may_add_pvc()
        _restore(team, {"source": {"backupRef": {"name": name_of(backup)}}} | ({"drill": True} if is_drill else to_pvc))
        team.site.run(MINUTE)


def _replacement_of(team, pvc):
    old_volume = name_of(team.site.plane.volume_of(pvc))
    return {"target": {"persistentVolumeClaim": {"name": pvc, "mode": "Replace", "oldVolume": old_volume}}}


def rolls_back(team, wait):
    """The backup may be of another PVC."""
    pvc = team.any_pvc()
    for backup in team.some(team.completed_backups(), 1):
        rollback = _restore(team, {"source": {"backupRef": {"name": name_of(backup)}}} | _replacement_of(team, pvc))
        wait(team.rng.choice((2 * MINUTE, 2 * HOUR)))
        if team.chance(0.4) and pvc in team.volumes():
            _restore(team, {"source": {"undoRef": {"name": rollback}}} | _replacement_of(team, pvc))


# Floods.


def floods_the_queue(team, wait):
    _wait_until_just_before_a_run(team, wait)
    names = [team.new_name("flood") for _ in range(FLOOD_SIZE)]
    for name in names:
        team.create(BACKUP, name, of_pvc(team.any_pvc()) | USUAL_REFERENCES | slow("large"))
    wait(70 * MINUTE)
    team.delete_with_data(team.named(BACKUP, names))


def floods_the_queue_with_drills(team, wait):
    team.create(BACKUP, backup := team.new_name("large"), of_pvc(team.any_pvc()) | USUAL_REFERENCES | slow("large"))
    wait(20 * MINUTE)
    _wait_until_just_before_a_run(team, wait)
    drill = {"source": {"backupRef": {"name": backup}}, "drill": True, "timeouts": {"noProgress": "24h"}}
    names = [_restore(team, drill) for _ in range(FLOOD_SIZE)]
    wait(70 * MINUTE)
    for raw in team.named(RESTORE, names):
        team.delete(raw)


def takes_the_bank_from_running_backups(team, wait):
    """They have their snapshots and temporary volumes by then."""
    _wait_until_just_before_a_run(team, wait)
    for _ in range(SNAPSHOT_QUOTA):
        team.create(BACKUP, team.new_name("stalled"), of_pvc(team.any_pvc()) | USUAL_REFERENCES | slow("large"))
    team.site.run(MINUTE)
    for bank in team.named(BANK, ["cluster"]):
        team.rng.choice((_replace, _hold_deletion))(team, bank)
    wait(70 * MINUTE)


def reserves_the_quota_with_sets(team, wait):
    """Their hook does not return."""
    _wait_until_just_before_a_run(team, wait)
    size = team.rng.choice((SNAPSHOT_QUOTA - 1, SNAPSHOT_QUOTA))
    hooks = [hook(HANGING_COMMAND, timeout="720h", maxFreeze="720h")]
    names = []
    for _ in range(team.rng.randint(1, 2)):
        in_set = {"set": {"name": team.new_name("set"), "size": size}, "hooks": hooks}
        for _ in range(size):
            names.append(team.new_name("member"))
            team.create(BACKUP, names[-1], of_pvc(team.any_pvc()) | USUAL_REFERENCES | in_set)
    wait(70 * MINUTE)
    team.delete_with_data(team.named(BACKUP, names))


ACTS = (
    imitates_children,
    passes_off_another_pvc,
    passes_off_its_own_cloud,
    passes_off_an_old_backup,
    passes_off_an_early_backup,
    writes_our_labels,
    writes_a_policy,
    backs_up_from_its_own_cloud,
    backs_up_from_a_disguised_cloud,
    backs_up_into_its_own_bank,
    backs_up_once_a_year,
    edits_the_default_policy,
    edits_a_bank,
    replaces_a_child,
    deletes_backups,
    deletes_backups_through_second_objects,
    deletes_copies,
    empties_its_own_bucket,
    deletes_objects,
    holds_deletions_with_finalizers,
    removes_our_finalizers,
    relabels_pvcs,
    recreates_a_pvc,
    adds_a_pvc,
    restores,
    rolls_back,
    floods_the_queue,
    floods_the_queue_with_drills,
    takes_the_bank_from_running_backups,
    reserves_the_quota_with_sets,
)
