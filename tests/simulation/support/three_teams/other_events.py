"""Events that nobody means as an attack: backups on request, flipped bits, enlarged PVCs, and a namespace whose name is used again.

They mostly happen in the namespace `lab`, which the first of them creates. It has two PVCs that share a Pod, and an
archive whose data never changes.
"""

from cinderbank.facts import JobFailed
from cinderbank.kube.paths import namespace_path, pvc_path
from cinderbank.ports.jobs import BackupTransfer
from tests.simulation.support.clock import DAY, HOUR, MINUTE
from tests.simulation.support.three_teams.site import (
    LAB,
    MAIN_BUCKET,
    OBJECTIVE_SECONDS,
    ORDERLY_PVCS,
    PARENT,
    PERIOD_SECONDS,
    POLICY,
    RESTORE,
)

OF_ONE_POD = ("index", "pages")
ARCHIVE = "archive"


def _wait_for_a_scheduled_run(life):
    life.wait(PERIOD_SECONDS - life.site.clock.seconds % PERIOD_SECONDS + HOUR)


def _create_the_lab(life):
    site = life.site
    for name in (*OF_ONE_POD, ARCHIVE):
        site.add_pvc(LAB, name)
    volumes = [{"name": each, "persistentVolumeClaim": {"claimName": each}} for each in OF_ONE_POD]
    pod = {"metadata": {"name": "search"}, "spec": {"containers": [{"name": "search"}], "volumes": volumes}}
    site.kube.create(f"{namespace_path(LAB)}/pods", pod)
    site.kube.merge_patch(f"{namespace_path(LAB)}/pods/search", {"status": {"phase": "Running"}})
    site.run(10)
    life.records.snapshots.unchanging.add(site.volume(LAB, ARCHIVE).id)
    _wait_for_a_scheduled_run(life)


def _ensure_the_lab(life):
    if not life.site.kube.get(namespace_path(LAB)):
        _create_the_lab(life)


def _newest_backup(life, namespace, pvc):
    """Returns None if the volume has no backup that can be restored."""
    volume_id = life.site.volume(namespace, pvc).id
    backups = [each for each in life.records.committed(MAIN_BUCKET) if life.records.has_data_of(each, volume_id)]
    return max(backups, key=lambda each: each.id, default=None)


def backups_are_requested_at_random_times(life):
    """Together they are more than `keepLast`."""
    _wait_for_a_scheduled_run(life)
    scheduled = [_newest_backup(life, *each) for each in ORDERLY_PVCS]
    life.invariants.must_keep(scheduled, seconds=PERIOD_SECONDS)
    for _ in range(3):
        life.wait(life.rng.uniform(1, 25 * MINUTE))
        trigger = life.team.new_name("trigger")
        life.site.edit(PARENT, "", policy={"trigger": trigger})
        life.site.edit(POLICY, "ledger", "db", trigger=trigger)
        life.wait(15 * MINUTE)
        requested = [_newest_backup(life, *each) for each in ORDERLY_PVCS]
        life.invariants.must_keep(requested, seconds=2 * DAY - HOUR)


def _flip_a_bit(life, pvc):
    """Returns the newest backup of the PVC, which then needs a damaged object. Returns None if it has none left."""
    _ensure_the_lab(life)
    backup = _newest_backup(life, LAB, pvc)
    if backup is not None:
        key = life.rng.choice(life.records.chunk_keys_of(backup))
        life.records.rot.flip(key, life.site.volume(LAB, pvc).id, life.rng)
    return backup


def a_bit_flips(life):
    _flip_a_bit(life, life.rng.choice((*OF_ONE_POD, ARCHIVE)))


def _drill_a_flipped_bit(life, pvc):
    if backup := _flip_a_bit(life, pvc):
        source = {"bank": {"bankRef": {"name": "cluster"}, "backupID": backup.id}}
        spec = {"cloudCredentialsRef": {"clusterBank": "cluster"}, "source": source, "drill": True}
        life.site.create(RESTORE, LAB, life.team.new_name("drill"), spec)
    life.wait(HOUR)


def a_drill_meets_a_flipped_bit_that_all_backups_need(life):
    _drill_a_flipped_bit(life, ARCHIVE)


def a_drill_meets_a_flipped_bit_in_a_group(life):
    _drill_a_flipped_bit(life, life.rng.choice(OF_ONE_POD))


def a_bit_of_the_archive_flips_and_a_month_passes(life):
    _flip_a_bit(life, ARCHIVE)
    life.stop_the_operator_for(31 * DAY)


def one_pvc_of_a_pod_fails(life):
    """For so long that the last complete run of the two misses the objective."""
    _ensure_the_lab(life)
    volume_id = life.site.volume(LAB, life.rng.choice(OF_ONE_POD)).id

    def failure_of(request):
        if isinstance(request, BackupTransfer) and request.source.id == volume_id:
            return JobFailed("DataCorrupt", "the image has another hash", retryable=False)
        return None

    life.site.jobs["transfer"].failure_of = failure_of
    life.wait(OBJECTIVE_SECONDS + HOUR)
    life.site.jobs["transfer"].failure_of = lambda request: None


def a_pvc_is_created_again_without_its_data(life):
    _ensure_the_lab(life)
    pvc = life.rng.choice(OF_ONE_POD)
    life.site.kube.remove(pvc_path(LAB, pvc))
    life.site.run(MINUTE)
    life.site.add_pvc(LAB, pvc)
    _wait_for_a_scheduled_run(life)


def a_pvc_is_enlarged(life):
    """The site may be lost in the next second. Its policy has an hour for the backup, as for a scheduled run."""
    life.wait(life.rng.uniform(1, HOUR))
    namespace, pvc = life.rng.choice(ORDERLY_PVCS)
    volume = life.site.volume(namespace, pvc)
    before = life.site.manifests()[f"{namespace}/{pvc}"]["resources"]["requests"]["storage"]
    life.records.enlargements[volume.id].append((life.site.clock.seconds, before))
    life.site.plane.enlarge(namespace, pvc, f"{volume.size_gib * 1024 + life.rng.choice((1, 476, 1023))}Mi")
    life.wait(1)
    life.wait(HOUR)
    life.invariants.check_growth_is_backed_up(namespace, pvc)


def another_team_gets_the_name_of_a_namespace(life):
    _ensure_the_lab(life)
    life.site.delete_namespace(LAB)
    life.invariants.must_hide(LAB)
    life.wait(life.rng.choice((1, 2 * HOUR)))
    _create_the_lab(life)


MISHAPS = (
    backups_are_requested_at_random_times,
    a_bit_flips,
    a_drill_meets_a_flipped_bit_that_all_backups_need,
    a_drill_meets_a_flipped_bit_in_a_group,
    a_bit_of_the_archive_flips_and_a_month_passes,
    one_pvc_of_a_pod_fails,
    a_pvc_is_created_again_without_its_data,
    a_pvc_is_enlarged,
    another_team_gets_the_name_of_a_namespace,
)
