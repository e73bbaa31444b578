"""Scenarios in which Kubernetes starts the Pod of a backup's Job twice."""

from cinderbank.bank import layout
from cinderbank.ports.jobs import BackupTransfer
from tests.simulation.support.one_team.other_site import run_policy
from tests.simulation.support.shop import SimulatedShop

prepare = SimulatedShop

RESERVATION_SUFFIX = f"/{layout.MAX_CHUNK_INDEX:08x}"


def _let_a_second_pod_overtake(site):
    """Runs each backup's Job in full just before its first Pod reserves a number. Returns a list for that Pod's results."""
    store, jobs, results = site.stores["cinderbank"], site.jobs["transfer"], []
    put, finish = store.put, jobs.finish

    def finish_late(key):
        _, request, _ = job = jobs.running[key]

        def put_late(name, body, if_absent=False):
            if name.endswith(RESERVATION_SUFFIX):
                store.put, jobs.running[key] = put, job
                finish(key)
            return put(name, body, if_absent)

        if not isinstance(request, BackupTransfer):
            finish(key)
            return
        store.put = put_late
        finish(key)
        results.append(jobs.ended[key])

    jobs.finish = finish_late
    return results


def test_the_backup_of_the_faster_pod_is_committed_although_the_job_reports_a_conflict(shop):
    site = shop.site
    results, volumes = _let_a_second_pod_overtake(site), {*site.cloud.volumes}
    shop.write("third")
    run_policy(site)
    assert [each.reason for each in results] == ["Conflict"] * len(shop.disks)
    assert {each["status"]["phase"] for each in site.all("VolumeBackup")} == {"Completed"}
    assert ({*site.cloud.volumes}, site.cloud.snapshots, site.cloud.images) == (volumes, {}, {})
    assert [key for key in site.stores["cinderbank"].objects if "/journal/" in key] == []
    shop.write("live")
    shop.runs("rollback -l app=db --yes")
    shop.has("third")
