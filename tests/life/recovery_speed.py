"""Scenes of a recovery that starts early and reads little, and still reports only what is true."""

from collections import Counter

from cinderbank.client.advice import has_failed, is_reserved
from cinderbank.errors import Forbidden, Unavailable
from cinderbank.kube.paths import object_path, persistent_volume_path
from tests.life import cluster_restore
from tests.life.clock import DAY, MINUTE
from tests.life.cluster_restore import DATA, RESTORE

prepare = cluster_restore.prepare


def _refuse_bank(site, namespace, until):
    create = site.kube.create

    def admit(path, body):
        if f"/{namespace}/backupbanks" in path and not until():
            raise Forbidden("a webhook denies it")
        return create(path, body)

    site.kube.create = admit


def _before_each_request(site, act):
    answer = site.kube.answer

    def act_and_answer(verb, path, query, body):
        act(path)
        return answer(verb, path, query, body)

    site.kube.answer = act_and_answer


def _volume_path(site, pvc):
    [name] = [
        each["metadata"]["name"]
        for each in site.kube.stored(persistent_volume_path())
        if each["spec"]["claimRef"]["name"] == pvc
    ]
    return persistent_volume_path(name)


def the_first_namespace_does_not_wait_for_the_others(site):
    site.fail_over()
    _refuse_bank(site, "team", until=lambda: any(map(is_reserved, site.all(RESTORE))))
    says = ["Duration:", "jobs.resources", "1 of 3 PVCs", "3 of 3 PVCs, 3.0 GiB of 3.0 GiB", "The sync may begin"]
    site.restore("--yes", "--wait", says=says)
    site.sync()


def an_outdated_namespace_leaves_the_quota_to_one_that_is_checked_later(site):
    for path in [it for it in site.kube.objects if "/namespaces/shop" in it]:
        site.kube.drop(path)
    site.run(DAY, may_doze=True)
    site.back_up_all()
    site.fail_over()
    site.cloud.quotas[""] = {"volumes": 2, "snapshots": 100, "gigabytes": 1000}
    ready_at = site.clock.seconds + MINUTE
    _refuse_bank(site, "team", until=lambda: site.clock.seconds > ready_at)
    site.restore("--yes", "--wait", code=1)
    site.sync({key: it for key, it in DATA.items() if key[0] == "team"})


def an_early_start_is_no_lack_of_quota(site):
    site.fail_over()
    site.cloud.quotas[""] = {"volumes": 3, "snapshots": 100, "gigabytes": 1000}
    _refuse_bank(site, "shop", until=lambda: any(map(is_reserved, site.all(RESTORE))))
    assert "quota has" not in site.restore("--yes", "--wait").text


def many_namespaces_are_created_in_batches(site):
    more = {(f"web-{number}", "data"): f"pages {number}" for number in range(8)}
    for key, content in more.items():
        site.add_pvc(*key, content)
    site.back_up_all()
    site.fail_over()
    site.restore("--yes", "--wait", says=["11 of 11 PVCs"])
    first_restore_at = min(each["metadata"]["creationTimestamp"] for each in site.all(RESTORE))
    assert site.get("BackupBank", "web-7")["metadata"]["creationTimestamp"] >= first_restore_at
    site.sync(DATA | more)


def requests_are_shared_and_end_with_the_reservation(site):
    site.fail_over()
    reads = Counter()
    site.faults.read = lambda verb: reads.update([verb])
    site.restore("--yes", "--wait")
    namespaces = 2
    assert 0 < reads["availability_zones"] <= 2 * namespaces, reads  # for the dry runs, and for the restores
    assert reads["quota_left"] <= namespaces + len(DATA), reads
    site.run(5)
    site.ticks.clear()
    site.run(10 * MINUTE)
    assert site.ticks[RESTORE] == 2 * len(DATA), site.ticks
    site.sync()
    assert {each["status"]["phase"] for each in site.all(RESTORE)} == {"Completed"}


def the_sync_waits_for_a_deleted_persistent_volume(site):
    site.fail_over()
    site.restore("--yes", "--wait")
    site.run(5)
    site.kube.drop(_volume_path(site, "logs"))
    assert "may begin" not in site.restore("--yes", "--wait", code=1, says=["deleted or taken: team/logs"]).text
    site.run(6 * MINUTE)
    site.restore("--yes", "--wait", says=["The sync may begin"])
    site.sync()


def a_taken_or_unreadable_persistent_volume_is_reported(site):
    site.fail_over()
    site.restore("--yes", "--wait")
    site.run(5)
    errors = []

    def refuse(path):
        if errors and "/persistentvolumes" in path:
            raise errors[-1]

    _before_each_request(site, refuse)
    errors.append(Forbidden("no role allows it", status_code=403))
    site.restore("--wait", says=["may not read PersistentVolumes"])
    errors.append(Unavailable("etcd is down", status_code=503))
    assert "may begin" not in site.restore("--wait", code=75).text
    errors.clear()
    site.kube.merge_patch(_volume_path(site, "logs"), {"spec": {"claimRef": {"name": "other"}}})
    site.restore(code=1, says=["deleted or taken: team/logs"])


def a_restore_that_is_deleted_after_its_success_counts_as_failed(site):
    site.fail_over()
    _refuse_bank(site, "team", until=lambda: any(map(is_reserved, site.all(RESTORE))))

    def delete_restore_of_shop(path):
        if ("team", "logs") in site.restored():
            for metadata in (each["metadata"] for each in site.all(RESTORE)):
                if metadata["namespace"] == "shop":
                    site.kube.remove(object_path(RESTORE, "shop", metadata["name"]))

    _before_each_request(site, delete_restore_of_shop)
    site.restore("--yes", "--wait", code=1, says=["of shop/data was deleted", "2 of 3 PVCs, 1 with problems"])


def a_restore_that_fails_before_the_others_start_fails_the_command_without_wait(site):
    site.fail_over()
    _refuse_bank(site, "team", until=lambda: any(map(has_failed, site.all(RESTORE))))

    def cancel_restore_of_shop(path):
        for each in site.all(RESTORE):
            if each["metadata"]["namespace"] == "shop" and not each["spec"].get("dryRun"):
                site.kube.merge_patch(
                    object_path(RESTORE, "shop", each["metadata"]["name"]), {"spec": {"cancel": True}}
                )

    _before_each_request(site, cancel_restore_of_shop)
    site.restore("--yes", code=1, says=["The work continues"])
