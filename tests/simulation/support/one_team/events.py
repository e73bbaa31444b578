"""What happens in a life. An act is over at once. A trouble is a generator: it lasts for some days, while it yields."""

import json
from functools import partial

from cinderbank.bank import layout
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.metadata.keyring import add_kek, remove_kek
from cinderbank.client.cluster import new_object
from cinderbank.errors import Conflict, Forbidden, OutcomeUnknown, Retryable, Unavailable
from cinderbank.facts import JobFailed
from cinderbank.kube.paths import kind_path, object_path, pvc_path, secret_path
from cinderbank.ports.jobs import BackupTransfer
from cinderbank.text.mappings import deep_merge
from tests.fakes.cinder import FakeCinder
from tests.simulation.invariants.expiry import EXPIRY, NO_BACKLOG
from tests.simulation.invariants.one_team import asking_for
from tests.simulation.support.clock import HOUR, MINUTE
from tests.simulation.support.one_team.other_site import fail_over_and_back
from tests.simulation.support.one_team.pvc_events import PVC_ACTS
from tests.simulation.support.one_team.second_cluster import SecondCluster
from tests.simulation.support.recovery_site import fail_over_to_a_standby
from tests.simulation.support.team import DISKS, PODS, SITE

# Acts. One that returns False is not possible now.


def back_up_by_command(life):
    disk = life.any_disk()
    known_as = f"--pvc={disk.name}" if disk.app == "db" else disk.name
    done = life.succeeds("backup", life.rng.choice((known_as, disk.volume.id)), "--set=hooks=[]")
    if life.rng.random() < 0.2:
        life.site.run(life.rng.uniform(0, 6))
        life.succeeds("cancel", done.out.strip())


def trigger_a_run(life):
    path = object_path("VolumeBackupPolicy", "team", life.rng.choice([*DISKS]))
    life.kube.merge_patch(path, {"spec": {"trigger": str(life.site.clock.seconds)}})


def apply_a_policy_anew(life):
    return _apply_anew(life, life.rng.choice([*DISKS]), {})


def _apply_anew(life, app, changes):
    """As a GitOps tool does: it has another uid and no status."""
    old = deep_merge(life.team.policy(app), {"spec": changes})
    life.kube.remove(path := object_path("VolumeBackupPolicy", "team", app))
    life.site.run(5)
    life.kube.put(path, old | {"metadata": {"namespace": "team", "name": app}})


def apply_a_policy_that_adopts_and_expires(life):
    """Its VolumeBackups are lost, too, as with a namespace that was deleted."""
    if not life.is_calm():
        return False
    app = life.rng.choice([*DISKS])
    for raw in life.kube.list_all(kind_path("VolumeBackup", "team"), f"cinderbank.io/policy={app}"):
        life.kube.drop(object_path("VolumeBackup", "team", raw["metadata"]["name"]))
    rules = {"adopt": life.rng.choice(("Keep", "Prune", "Prune")), "expireGoneAfter": life.rng.choice([*EXPIRY])}
    return _apply_anew(life, app, {"retention": rules | NO_BACKLOG})


def _restore(life, *words):
    done = life.site.command("restore", *words, "--yes", "--timeout", "30m", "-o", "json")
    assert done.code == 0, f"green: {done.text}"
    return [life.cloud.volumes[raw["status"]["volumeID"]] for raw in json.loads(done.out)["items"]]


def _lose_and_restore(life, app):
    """Returns the backups, each with its new volume."""
    if not life.is_calm() or not life.promises.is_green(app):
        return {}
    if life.promises.needs_a_decision(app):
        return {}
    wanted = life.promises.expected(app)
    if app == "db":
        life.team.scale(0)
    for disk in life.team.of(app):
        life.team.delete(disk.volume.id)
    if app == "web":
        life.cloud.servers.clear()
    restored = {each.content: each for each in _restore(life, *asking_for(app))}
    assert restored.keys() == {each.content for each in wanted}, f"green: the restore gave {[*restored]}"
    return {each: restored[each.content] for each in wanted}


def restore_the_pvcs(life):
    if not (restored := _lose_and_restore(life, "db")):
        return False
    life.team.scale(1)
    life.team.way_back = None
    return life.promises.pvcs_have(restored)


def _restore_volumes(life, app):
    restored = _lose_and_restore(life, app)
    for backup, volume in restored.items():
        life.team.take(backup, volume)
    return bool(restored)


def restore_the_server(life):
    return _restore_volumes(life, "web") and life.team.create_server()


def restore_by_name(life):
    return _restore_volumes(life, "nightly")


def change_the_key(life):
    """Encrypts the banks, or replaces their key, as docs/encryption.md says. The other site is forgotten."""
    if not life.is_calm():
        return False
    team, old = life.team, life.team.keys
    team.keys, team.spare_has_keys = [*old, KeyEncryptionKey(life.rng.randbytes(32))], False
    _give_keys(life, "team", "main", "offsite")
    for bucket in ("cinderbank", "offsite"):
        add_kek(team.bank(bucket).keys, team.keys[-1])
        for each in old:
            remove_kek(team.bank(bucket).keys, each.id)
    team.keys = team.keys[-1:]
    life.kube.merge_patch(object_path("BackupBank", "team", "main"), {"spec": {"copyTo": {"plainCopy": "Allowed"}}})
    return _give_keys(life, "team")


def give_the_other_site_the_key(life):
    life.team.spare_has_keys = bool(life.team.keys)
    return life.team.spare_has_keys and _give_keys(life, "spare", "main")


def _give_keys(life, namespace, *banks):
    life.team.secret(namespace, "keys", {each.id: each.secret for each in life.team.keys})
    encryption = {"keySecretRef": {"name": "keys"}, "plainBackups": "Readable"}
    for name in banks:
        life.kube.merge_patch(object_path("BackupBank", namespace, name), {"spec": {"encryption": encryption}})


def _newest_backup(life, disk=None):
    return life.is_calm() and next(iter(life.team.whole(disk or life.any_disk())), False)


def delete_a_backup_in_the_bank(life):
    if backup := _newest_backup(life):
        life.team.bank().delete(SITE, backup.id)
        life.promises.kept = life.promises.needed()
    return backup


def delete_a_volume_backup(life):
    """With the default deletionPolicy, so its data stays."""
    if found := life.site.all("VolumeBackup"):
        metadata = life.rng.choice(found)["metadata"]
        life.kube.remove(object_path("VolumeBackup", "team", metadata["name"]))
        if app := metadata.get("labels", {}).get("cinderbank.io/policy"):
            life.promises.expiry.restart(app)  # it may be the policy's only record of a volume, until it is adopted
    return bool(found)


def damage_a_backup_and_check(life, disk=None):
    if backup := _newest_backup(life, disk):
        objects, index = life.site.stores["cinderbank"].objects, layout.index_prefix(SITE, backup.id, backup.volume_id)
        for key in [key for key in objects if key.startswith(index)]:
            life.site.stores["cinderbank"].lose(key)
        backup.is_damaged = True
        life.promises.kept = life.promises.needed()
        life.kube.create(kind_path("BankCheck", "team"), new_object("BankCheck", "all", {"bankRef": {"name": "main"}}))
    return backup


def stop_the_operator(life):
    if any(each.until > life.site.clock.now() for each in life.site.containers.freezes.values()):
        return False
    life.site.clock.advance(life.rng.choice((MINUTE, 3 * HOUR, 30 * HOUR)))
    life.promises.can_clean_since = now = life.site.clock.now()
    life.promises.waits = {uid: (says, now) for uid, (says, _) in life.promises.waits.items()}
    return life.site.restart()


def kill_the_operator_at_work(life):
    faults = life.site.faults
    faults.crashes |= {(faults.begun + life.rng.randrange(50), when) for when in ("before", "after")}


def lose_an_answer(life):
    verb = life.rng.choice(("create_snapshot", "create_volume_from_snapshot", "upload_to_image", "delete_volume"))
    life.site.faults.fail_next(verb, OutcomeUnknown("no answer"), when=life.rng.choice(("before", "after")))


def fail_a_resource(life):
    life.cloud.turn_out(life.rng.choice(("snapshot", "volume")), "error")


def change_the_quota(life):
    """To the least in which the set with the hook fits: two snapshots and a volume. That is no trouble."""
    if life.promises.unfinished() or a_copy_lives_beside_its_original in life.troubles:
        return False
    sizes = sorted(each.volume.size_gib for each in life.team.disks.values())
    name = life.rng.choice(("gigabytes", "volumes", "snapshots"))
    space = {"gigabytes": sizes[-2] + 2 * sizes[-1], "volumes": 1, "snapshots": 2}[name]
    limit = FakeCinder(life.cloud).quota.used().get(name, 0) + space
    life.cloud.quotas[""] = life.team.tight_quota = {name + life.rng.choice(("", "_ssd")): limit}
    return True


# Troubles.


def one_volume_fails(life):
    disk, jobs = life.rng.choice([*life.team.of("db"), life.any_disk()]), life.site.jobs["transfer"]
    failure = JobFailed("DataCorrupt", "the image has another hash", retryable=False)
    jobs.failure_of = lambda job: isinstance(job, BackupTransfer) and job.source.id == disk.volume.id and failure
    yield
    jobs.failure_of = lambda job: None


def a_volume_leaves_its_selector(life):
    disk = life.rng.choice([*life.team.of("db"), *life.team.of("nightly")])

    def label(value):
        disk.selected.append((life.site.clock.now().replace(microsecond=0), value == disk.app))
        if disk.app == "db":
            life.kube.merge_patch(pvc_path("team", disk.name), {"metadata": {"labels": {"app": value}}})
        else:
            disk.volume.metadata["backup"] = value

    label("other")
    yield
    label(disk.app)


def a_copy_lives_beside_its_original(life):
    """It has the labels or the metadata of the original, so the policy backs it up, too."""
    disk = life.rng.choice([*life.team.of("db"), *life.team.of("nightly")])
    if len(life.troubles) > 1 or life.promises.unfinished() or not life.promises.is_green(disk.app):
        yield
        return
    life.team.reset_quota()
    words = (f"--pvc={disk.name}", "--to-pvc=copy") if disk.app == "db" else (disk.name, "--name=copy")
    [volume] = _restore(life, *words)
    life.team.owners[volume.id] = None
    yield
    life.team.delete(volume.id)


def the_cluster_is_copied(life):
    """Into a sandbox whose users delete what they can. That is no trouble for the first cluster."""
    if life.troubles.keys() & {the_store_is_down, a_secret_is_gone}:  # the first one would look like a lost one
        yield
        return
    life.site.beside.append(copy := SecondCluster(life.site, life.rng))
    for raw in life.promises.unfinished():  # they have no owner yet
        copy.kube.drop(object_path(raw["kind"], raw["metadata"]["namespace"], raw["metadata"]["name"]))
    copy.become_a_sandbox()
    for raw in life.rng.sample(found := copy.all("VolumeBackup"), min(2, len(found))):
        copy.delete_with_data(raw["metadata"]["name"])
    life.promises.copies.append(copy)
    life.team.has_had_a_copy = True
    yield
    life.site.beside.clear()
    life.team.other_cluster_until = life.site.clock.now()


def a_replica_cannot_be_reached(life):
    life.site.containers.unreachable.add(PODS[-1])
    yield
    life.site.containers.unreachable.clear()


def no_pod_starts(life):
    life.site.jobs["transfer"].pod_problem = "every node has a taint"
    yield
    life.site.jobs["transfer"].pod_problem = ""


def _lasting(life, verb, error):
    life.site.faults.lasting[verb] = error
    yield
    del life.site.faults.lasting[verb]


def cinder_refuses(life):
    verb = life.rng.choice(("create_snapshot", "create_volume_from_snapshot", "upload_to_image"))
    errors = {400: partial(Retryable, reason="RequestRefused"), 403: Forbidden, 409: Conflict, 500: OutcomeUnknown}
    status, error = life.rng.choice([*errors.items(), (503, Unavailable)])
    yield from _lasting(life, verb, partial(error, f"Cinder answers {verb} with {status}", status_code=status))


def the_store_is_down(life):
    trigger_a_run(life)
    life.site.run(life.rng.uniform(0, 8))
    yield from _lasting(life, "store", partial(Unavailable, "the store does not answer", reason="BankUnavailable"))


def a_secret_is_gone(life):
    name = life.rng.choice(("openstack", "bank"))
    secret = life.kube.objects.pop(secret_path("team", name))
    if name == "openstack":
        life.promises.can_clean_since = life.site.clock.now().replace(year=9999)
    yield
    life.kube.put(secret_path("team", name), secret)
    life.promises.can_clean_since = life.site.clock.now()


ACTS = (
    back_up_by_command,
    trigger_a_run,
    apply_a_policy_anew,
    apply_a_policy_that_adopts_and_expires,
    *PVC_ACTS,
    fail_over_and_back,
    fail_over_to_a_standby,
    restore_the_pvcs,
    restore_the_server,
    restore_by_name,
    change_the_key,
    give_the_other_site_the_key,
    delete_a_backup_in_the_bank,
    delete_a_volume_backup,
    damage_a_backup_and_check,
    stop_the_operator,
    kill_the_operator_at_work,
    lose_an_answer,
    fail_a_resource,
    change_the_quota,
)
TROUBLES = (
    one_volume_fails,
    a_volume_leaves_its_selector,
    a_copy_lives_beside_its_original,
    the_cluster_is_copied,
    a_replica_cannot_be_reached,
    no_pod_starts,
    cinder_refuses,
    the_store_is_down,
    a_secret_is_gone,
)
