"""Scenarios of docs/staging.md, docs/rename-namespace.md and docs/stolen-token.md: what they say about later days and
later recoveries. tests/e2e/test_cluster_bank_tasks.py runs their commands."""

import pytest

from cinderbank.bank import layout
from cinderbank.kube.paths import persistent_volume_path, pvc_path
from cinderbank.text.mappings import deep_merge
from tests.simulation.scenarios import test_recovery_of_all_namespaces
from tests.simulation.scenarios.test_recovery_of_all_namespaces import PARENT
from tests.simulation.support.clock import DAY, MINUTE
from tests.simulation.support.shared_cluster import SPEC


def prepare(clock, folder):
    return test_recovery_of_all_namespaces.prepare(clock, folder)


def _succeeds(site, *words):
    done = site.command(*words)
    assert done.code == 0, done.text


def _stored(site, bucket, namespace):
    """Return the IDs of the backups that a bucket has for a namespace."""
    prefix = f"production/{namespace}/"
    keys = {key.removeprefix(prefix) for key in site.stores[bucket].objects if key.startswith(prefix)}
    commits = filter(None, map(layout.parse_commit_key, keys))
    return {each.backup_id for each in commits if layout.tombstone(each.site, each.backup_id) not in keys}


def _pass_days(site, days):
    site.run(days * DAY, may_doze=True)
    site.run(10 * MINUTE)


def _hand_over(site, pvc, namespace):
    system = site.operator_namespace
    volume = site.plane.volume_of(pvc, system)["metadata"]["name"]
    site.kube.remove(pvc_path(system, pvc))
    site.run(10)
    reservation = {"namespace": namespace, "uid": None, "resourceVersion": None}
    site.kube.merge_patch(persistent_volume_path(volume), {"spec": {"claimRef": reservation}})
    site.add_pvc(namespace, pvc)
    site.run(60)


@pytest.mark.sweep
def test_a_copy_in_staging_is_never_taken_for_production(site):
    system = site.operator_namespace
    source = deep_merge(SPEC["bank"], {"accessMode": "ReadOnly", "s3": {"prefix": "production/shop"}})
    site.create("BackupBank", system, "source", source)
    site.run(30)
    options = "--bank=source", "--credentials=openstack", "--yes", "--wait"
    _succeeds(site, "restore", "-n", system, "--pvc=shop/data", *options)
    _hand_over(site, "data", "staging")
    assert site.volume("staging", "data").content == "prices"

    site.volume("staging", "data").content = "test prices"
    site.back_up_all()
    assert site.summary["pvcs"]["protected"] == 4, site.summary
    site.fail_over()
    site.restore("--yes", "--wait")
    site.sync({("shop", "data"): "prices", ("staging", "data"): "test prices"})


@pytest.mark.sweep
def test_a_renamed_namespace_is_recovered_under_its_new_name(site):
    bucket = site.stores["backups"]
    old_keys = [key for key in bucket.objects if key.startswith("production/shop/")]
    for key in old_keys:
        bucket.put(key.replace("/shop/", "/store/"), bucket.objects[key])
    earlier = _stored(site, "backups", "shop")
    site.add_namespace("store")
    site.run(3 * MINUTE)
    _succeeds(site, "restore", "--all-pvcs", "-n", "store", "--map-namespace=shop=store", "--yes", "--wait")
    site.sync({("store", "data"): "prices"})
    for path in [each for each in site.kube.objects if "/namespaces/shop" in each]:
        site.kube.drop(path)
    bucket.delete_many(old_keys)

    site.volume("store", "data").content = "new prices"
    _pass_days(site, 5)
    assert earlier < _stored(site, "backups", "store")
    _succeeds(site, "delete", "-n", "store", *earlier, "--yes")
    assert not earlier & _stored(site, "backups", "store")
    site.fail_over()
    site.restore("--yes", "--wait")
    site.sync({("store", "data"): "new prices"})


@pytest.mark.sweep
def test_the_copies_of_deleted_backups_stay_until_a_week_after_the_namespace_is_selected_again(site):
    site.install("offsite", bank={"s3": {"bucket": "offsite"}}, policy=None)
    site.edit(PARENT, "", bank={"copyTo": {"name": "offsite"}})
    site.run(10 * MINUTE)
    good = _stored(site, "backups", "shop")
    before_intrusion = site.clock.now().isoformat()
    site.run(MINUTE)
    _succeeds(site, "delete", "-n", "shop", "data", "--all-backups", "--bank=cluster", "--yes")
    site.volume("shop", "data").content = "wiped"
    site.back_up_all()
    site.run(10 * MINUTE)

    others = {"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": ["shop"]}
    site.edit(PARENT, "", namespaceSelector={"matchExpressions": [others]})
    site.kube.remove(pvc_path("shop", "data"))
    _pass_days(site, 8)
    assert good < _stored(site, "offsite", "shop")
    options = "--bank=offsite", f"--as-of={before_intrusion}", "--same-run", "--yes", "--wait"
    _succeeds(site, "restore", "--all-pvcs", "-n", "shop", *options)
    site.sync({("shop", "data"): "prices"})

    site.edit(PARENT, "", namespaceSelector={"matchExpressions": []})
    site.run(10 * MINUTE)
    assert good < _stored(site, "offsite", "shop")
    _pass_days(site, 8)
    assert not good & _stored(site, "offsite", "shop")
