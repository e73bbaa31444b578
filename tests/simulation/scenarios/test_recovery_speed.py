"""Scenarios of a recovery that starts early and reads little, and still reports only what is true."""

import json
from collections import Counter

import pytest
import requests

from cinderbank.client.advice import has_failed, is_reserved, is_stalled
from cinderbank.errors import Forbidden, Unavailable
from cinderbank.kube.paths import namespace_path, object_path, persistent_volume_path
from cinderbank.text.mappings import deep_merge
from cinderbank.text.size_format import format_binary_size
from tests.simulation.scenarios import test_recovery_of_all_namespaces
from tests.simulation.scenarios.test_recovery_of_all_namespaces import DATA, RESTORE
from tests.simulation.support.clock import DAY, HOUR, MINUTE
from tests.simulation.support.shared_cluster import SECRETS, SPEC
from tests.simulation.support.two_sites import CinderApi

prepare = test_recovery_of_all_namespaces.prepare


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


@pytest.mark.sweep
def test_the_first_namespace_does_not_wait_for_the_others(site):
    site.fail_over()
    _refuse_bank(site, "team", until=lambda: any(map(is_reserved, site.all(RESTORE))))
    data = format_binary_size(site.plan()["estimate"]["bytes"])
    says = ["Duration:", "jobs.resources", "1 of 3 PVCs", f"3 of 3 PVCs, {data} of {data}", "The sync may begin"]
    site.restore("--yes", "--wait", says=says)
    site.sync()


@pytest.mark.sweep
def test_an_outdated_namespace_leaves_the_quota_to_one_that_is_checked_later(site):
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


@pytest.mark.sweep
def test_an_early_start_is_no_lack_of_quota(site):
    site.fail_over()
    site.cloud.quotas[""] = {"volumes": 3, "snapshots": 100, "gigabytes": 1000}
    _refuse_bank(site, "shop", until=lambda: any(map(is_reserved, site.all(RESTORE))))
    assert "quota has" not in site.restore("--yes", "--wait").text


@pytest.mark.nightly
def test_many_namespaces_are_created_in_batches(site):
    more = {(f"web-{number}", "data"): f"pages {number}" for number in range(8)}
    for key, content in more.items():
        site.add_pvc(*key, content)
    site.back_up_all()
    site.fail_over()
    site.restore("--yes", "--timeout=1s", code=75, says=["--timeout has passed", "Do not sync yet"])
    assert site.kube.get(namespace_path("web-5")) and not site.kube.get(namespace_path("web-6"))
    site.fail_over()
    site.restore("--yes", "--wait", says=["11 of 11 PVCs"])
    first_restore_at = min(each["metadata"]["creationTimestamp"] for each in site.all(RESTORE))
    assert site.get("BackupBank", "web-7")["metadata"]["creationTimestamp"] >= first_restore_at
    site.sync(DATA | more)


@pytest.mark.sweep
def test_a_repeat_with_many_pvcs_says_each_thing_once(site):
    more = {("shop", f"web-{number}"): f"pages {number}" for number in range(9)}
    for key, content in more.items():
        site.add_pvc(*key, content)
    site.back_up_all()
    site.fail_over()
    site.cloud.quotas[""] = {"volumes": 0, "snapshots": 100, "gigabytes": 1000}
    site.restore("--yes", "--wait", code=1)
    text = site.restore("--yes", "--wait", code=1, says=["already have a restore: shop/data", "and 2 more"]).text
    assert "already has" not in text and text.count("What to do:") == text.count("Problem:") == 1, text
    assert text.count(": QuotaTooSmall: ") == 10 and text.count("More PVCs report QuotaTooSmall") == 1, text
    for metadata in (each["metadata"] for each in site.all(RESTORE)):
        assert f"restore/{metadata['name']} in {metadata['namespace']}" in text, text
    assert sum("already has restore/" in each for each in site.plan()["warnings"]) == 12
    site.cloud.quotas.clear()
    site.run(15 * MINUTE)
    site.sync(DATA | more)
    assert "is skipped" not in site.restore("--yes", "--wait", says=["these PVCs are skipped", "and 2 more"]).text


def test_requests_are_shared_and_end_with_the_reservation(site):
    site.fail_over()
    reads = Counter()
    site.faults.read = lambda verb: reads.update([verb])
    site.restore("--yes", "--wait")
    namespaces = 2
    assert 0 < reads["availability_zones"] <= 2 * namespaces, reads  # for the dry runs, and for the restores
    assert reads["quota_left"] <= namespaces + len(DATA), reads
    site.run(5)
    site.reconciliations.clear()
    site.run(10 * MINUTE)
    assert site.reconciliations[RESTORE] == 2 * len(DATA), site.reconciliations
    site.sync()
    assert {each["status"]["phase"] for each in site.all(RESTORE)} == {"Completed"}


def _reserve_all(site):
    site.fail_over()
    site.restore("--yes", "--wait")
    site.run(5)


def _phases(site):
    return {each["status"]["phase"] for each in site.all(RESTORE)}


def test_reserved_restores_and_their_banks_rest(site):
    _reserve_all(site)
    paths = []
    get = site.kube.get
    site.kube.get = lambda path: paths.append(path) or get(path)
    site.run(10 * MINUTE)
    reads = Counter(path.split("/")[-2] for path in paths)
    assert reads["volumerestores"] == reads["persistentvolumes"] == 2 * len(DATA), reads
    assert not reads["persistentvolumeclaims"], reads
    assert not any("maintenance" in each["status"] for each in site.all("BackupBank"))
    site.run(HOUR)
    assert all(each["status"]["maintenance"]["complete"] for each in site.all("BackupBank"))


@pytest.mark.sweep
def test_a_resting_restore_notices_its_cancel_and_its_deletion(site):
    _reserve_all(site)
    canceled, deleted, *_ = (each["metadata"] for each in site.all(RESTORE))
    count = len(site.cloud.volumes)
    site.edit(RESTORE, canceled["namespace"], canceled["name"], cancel=True)
    site.kube.remove(object_path(RESTORE, deleted["namespace"], deleted["name"]))
    site.run(MINUTE)
    assert site.get(RESTORE, canceled["namespace"], canceled["name"])["status"]["phase"] == "Canceled"
    assert site.get(RESTORE, deleted["namespace"], deleted["name"]) is None
    assert len(site.cloud.volumes) == count - 2


def test_reserved_restores_poll_again_when_the_watch_breaks(site):
    _reserve_all(site)
    connection = site.watches.connections["persistentvolumeclaims"]
    site.may_watch_pvcs = False
    connection.has_listed = False
    connection.work()
    site.run(5)
    site.sync()
    assert _phases(site) == {"Completed"}


@pytest.mark.sweep
def test_a_reserved_restore_completes_although_the_watch_is_silent(site):
    _reserve_all(site)
    site.watches.connections["persistentvolumeclaims"].interrupt(HOUR, expires=False)
    site.sync()
    assert "Completed" not in _phases(site)
    site.run(5 * MINUTE)
    assert _phases(site) == {"Completed"}


@pytest.mark.sweep
def test_a_recovered_namespace_gets_its_bank_although_lists_are_slow(site):
    site.fail_over()
    site.run(5)
    site.operator._cluster_banks._wake_seconds = MINUTE
    site.add_namespace("shop")
    site.run(5)
    assert "shop" in {each["metadata"]["namespace"] for each in site.all("BackupBank")}


def test_the_sync_waits_for_a_deleted_persistent_volume(site):
    site.fail_over()
    site.restore("--yes", "--wait")
    site.run(5)
    site.kube.drop(_volume_path(site, "logs"))
    assert "may begin" not in site.restore("--yes", "--wait", code=1, says=["deleted or taken: team/logs"]).text
    site.run(6 * MINUTE)
    site.restore("--yes", "--wait", says=["The sync may begin"])
    site.sync()


@pytest.mark.sweep
def test_a_taken_or_unreadable_persistent_volume_is_reported(site):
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


@pytest.mark.sweep
def test_a_volume_that_is_given_to_another_pvc_stays_and_the_repeat_restores_it_again(site):
    _reserve_all(site)
    path = _volume_path(site, "logs")
    site.kube.merge_patch(path, {"spec": {"claimRef": {"name": "other"}}})
    site.add_pvc("team", "other")
    site.run(10)
    site.volume("team", "other").content = "newer than any backup"
    site.run(6 * MINUTE)
    assert "deletionTimestamp" not in site.kube.get(path)["metadata"]
    site.restore("--yes", "--wait", says=["The sync may begin"])
    site.sync()
    assert site.volume("team", "other").content == "newer than any backup"


@pytest.mark.sweep
def test_a_plan_says_if_every_namespace_is_excluded(site):
    site.fail_over()
    done = site.command(
        *test_recovery_of_all_namespaces.COMMAND, "--dry-run", "--exclude-namespace=shop", "--exclude-namespace=team"
    )
    assert done.code == 64 and "leaves out every namespace" in done.text, done.text


@pytest.mark.sweep
def test_a_restore_that_is_deleted_after_its_success_counts_as_failed(site):
    site.fail_over()
    _refuse_bank(site, "team", until=lambda: any(map(is_reserved, site.all(RESTORE))))

    def delete_restore_of_shop(path):
        if ("team", "logs") in site.restored():
            for metadata in (each["metadata"] for each in site.all(RESTORE)):
                if metadata["namespace"] == "shop":
                    site.kube.remove(object_path(RESTORE, "shop", metadata["name"]))

    _before_each_request(site, delete_restore_of_shop)
    site.restore("--yes", "--wait", code=1, says=["of shop/data was deleted", "2 of 3 PVCs, 1 with problems"])


def _stall_on_quota(site):
    """Afterwards the restore's next try is minutes away."""
    site.exact_seconds = HOUR
    site.fail_over()
    site.cloud.quotas[""] = {"volumes": 2, "snapshots": 100, "gigabytes": 1000}
    assert "check the stalled" not in site.restore("--yes", "--wait", code=1).text
    site.run(20 * MINUTE)


def _failures(site):
    return [each["status"].get("failures") for each in site.all(RESTORE)]


@pytest.mark.sweep
def test_a_repeat_notices_the_raised_quota(site):
    _stall_on_quota(site)
    site.cloud.quotas.clear()
    began = site.clock.seconds
    assert "QuotaTooSmall" not in site.restore("--yes", "--wait", says=["The sync may begin"]).text
    assert site.clock.seconds - began < 30
    site.sync()


def test_repeats_end_soon_and_cost_no_try_until_the_quota_is_raised(site):
    _stall_on_quota(site)
    began, failures = site.clock.seconds, _failures(site)
    site.restore("--yes", "--wait", code=1, says=["QuotaTooSmall", "retries the stalled restores by itself, by"])
    assert site.clock.seconds - began < MINUTE and _failures(site) == failures
    site.cloud.quotas.clear()  # the operator has just read the old quota
    site.restore("--yes", "--wait", says=["The sync may begin"])
    site.sync()


@pytest.mark.sweep
def test_a_repeat_notices_that_the_pods_have_started(site):
    site.fail_over()
    site.jobs["transfer"].pod_problem = "no node"
    site.jobs["transfer"].seconds_of = lambda request: 30 * MINUTE
    site.restore("--yes", "--wait", "--timeout=1h", code=1, says=["PodNotStarted"])
    site.jobs["transfer"].pod_problem = ""
    site.restore("--yes", "--wait", "--timeout=1h", says=["The sync may begin"])
    site.sync()


@pytest.mark.sweep
def test_a_user_who_may_not_patch_learns_when_the_operator_retries(site):
    _stall_on_quota(site)
    site.cloud.quotas.clear()
    answer = site.kube.answer

    def refuse_patches(verb, path, query, body):
        if verb == "PATCH" and "annotations" in body.get("metadata", {}):  # the operator may still write
            raise Forbidden("no role allows it", status_code=403)
        return answer(verb, path, query, body)

    site.kube.answer = refuse_patches
    [retry_at] = [each["status"]["nextTryTime"] for each in site.all(RESTORE) if is_stalled(each)]
    began = site.clock.seconds
    site.restore("--yes", "--wait", code=1, says=[retry_at[:19].replace("T", " ")])
    assert site.clock.seconds - began < 5
    site.run(12 * MINUTE)
    site.restore("--yes", "--wait", says=["The sync may begin"])


@pytest.mark.sweep
def test_a_refused_pvc_counts_in_the_total(site):
    site.fail_over()
    site.add_pvc("team", "data", "empty")
    says = ["Not possible: team/data", "2 of 3 PVCs, 1 with problems"]
    assert "of 2 PVCs" not in site.restore("--yes", "--wait", code=1, says=says).text


@pytest.mark.sweep
def test_a_restore_that_fails_before_the_others_start_fails_the_command_without_wait(site):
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


def _fail_lists_of_banks(site, count):
    """Each failure takes longer than the command waits for the banks."""
    errors = [Unavailable("etcd is down", status_code=503)] * count

    def fail_slowly(path):
        if errors and path.endswith("v1alpha1/backupbanks") and site.kube.get(namespace_path("team")):
            site.run(2 * MINUTE)
            raise errors.pop()

    _before_each_request(site, fail_slowly)


@pytest.mark.sweep
def test_a_failed_list_refuses_no_ready_bank(site):
    site.fail_over()
    _fail_lists_of_banks(site, 1)
    site.restore("--yes", "--timeout=1m", code=75)
    assert site.restored() == [*DATA]


@pytest.mark.sweep
def test_a_lasting_outage_ends_the_wait_for_the_banks(site):
    site.fail_over()
    _fail_lists_of_banks(site, 1000)
    assert "BankNotReady" not in site.restore("--yes", "--timeout=1m", code=75, says=["etcd is down"]).text


@pytest.mark.sweep
def test_a_pvc_that_was_not_confirmed_is_not_restored(site):
    store = site.stores["backups"]
    before = set(store.objects)
    site.add_pvc("team", "late", "news")
    site.create("VolumeBackup", "team", "late", {"source": {"persistentVolumeClaim": {"name": "late"}}})
    site.run(2 * MINUTE)
    late = {key: body for key, body in store.objects.items() if key not in before}
    store.delete_many([*late])
    site.fail_over()

    def commit_after_the_confirmation(path):
        while late and path == "/api/v1/namespaces":
            store.put(*late.popitem())

    _before_each_request(site, commit_after_the_confirmation)
    site.restore("--yes", "--wait", code=1, says=["Not possible: team/late", "that you confirmed"])
    assert site.restored() == [*DATA]
    site.restore("--yes", "--wait")
    site.sync(DATA | {("team", "late"): "news"})


@pytest.mark.sweep
def test_an_interrupt_says_that_the_command_must_be_repeated(site):
    site.fail_over()
    interrupts = [KeyboardInterrupt()]
    _refuse_bank(site, "team", until=lambda: not interrupts)

    def interrupt_after_the_first_restore(path):
        if interrupts and site.restored():
            raise interrupts.pop()

    _before_each_request(site, interrupt_after_the_first_restore)
    site.restore("--yes", "--wait", code=130, says=["Do not sync yet", "same command"])
    site.run(5 * MINUTE)
    assert site.restored() == [("shop", "data")]
    site.restore("--yes", "--wait", says=["The sync may begin"])
    site.sync()


@pytest.mark.sweep
def test_an_estimate_names_the_unfinished_restores_that_it_omits(site):
    site.fail_over()
    site.jobs["transfer"].seconds_of = lambda request: 5 * MINUTE
    assert "unfinished" not in site.restore("--yes", "--exclude-namespace=shop", says=["Duration:"]).text
    site.restore("--dry-run", says=["Duration:", "2 unfinished restores"])
    site.run(6 * MINUTE)
    assert "unfinished" not in site.restore("--dry-run", says=["Duration:"]).text


@pytest.mark.sweep
def test_a_wrong_type_creates_no_namespace_even_with_yes(site):
    site.fail_over()
    cinder = CinderApi(site.cloud, "https://cloud.invalid")
    requests.adapters.HTTPAdapter.send = lambda adapter, request, **_: cinder.respond(adapter, request)
    clouds = {"clouds": {"openstack": cinder.clouds_yaml()["clouds"]["here"]}}
    site.add_secret(site.operator_namespace, "openstack", {"clouds.yaml": json.dumps(clouds).encode()})
    site.restore("--yes", "--volume-type=typo", code=1, says=["VolumeTypeNotFound"])
    assert not site.kube.get(namespace_path("team"))
    site.cloud.quotas[""] = {"volumes": 2, "snapshots": 100, "gigabytes": 1000}
    preview, _ = site.restore("--yes").text.split("Waiting for the BackupBanks")
    assert "need 3 volumes" in preview and site.restored() == [*DATA]
    assert not [each for each in site.s3_requests if "chunks" in str(each.query)]


@pytest.mark.sweep
def test_all_namespaces_with_their_own_banks_get_the_estimate_and_the_line(site):
    site.new_cluster()
    site.cloud.volumes.clear()
    for namespace in ("shop", "team"):
        site.add_namespace(namespace)
        for name, data in SECRETS.items():
            site.add_secret(namespace, name, data)
        own = {"site": "site-b", "s3": {"prefix": f"production/{namespace}"}, "limits": {"concurrentTransfers": 1}}
        site.create("BackupBank", namespace, "main", deep_merge(SPEC["bank"], own))
    site.run(MINUTE)
    assert site.plan()["estimate"]["limitedBy"] == "spec.limits.concurrentTransfers"
    container = {"env": [{"name": "CINDERBANK_CLOUD_REQUESTS_PER_SECOND", "value": "1.0"}]}
    metadata = {"name": "operator", "labels": {"app.kubernetes.io/name": "cinderbank"}}
    deployment = {"metadata": metadata, "spec": {"template": {"spec": {"containers": [container]}}}}
    site.kube.put(f"/apis/apps/v1/namespaces/{site.operator_namespace}/deployments/operator", deployment)
    site.restore("--yes", "--wait", says=["Duration:", "CINDERBANK_CLOUD_REQUESTS_PER_SECOND", "3 of 3 PVCs"])
    site.sync()
