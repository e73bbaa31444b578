"""Scenarios of a ClusterBackupBank with `keepLast: 1` on an object store whose listings can be a week behind."""

from dataclasses import replace

import pytest

from cinderbank.api.view import AnyKind
from cinderbank.bank.store.consistency import ListingConsistency
from cinderbank.bank.store.interface import EXECUTOR_FACTORY
from cinderbank.kube.hooks import ANNOTATION
from cinderbank.kube.paths import namespace_path
from cinderbank.text.mappings import deep_merge
from tests.fakes.replicated_store import ReplicatedStore
from tests.simulation.scenarios.test_recovery_of_all_namespaces import BACKUP, PARENT, RecoveryCluster
from tests.simulation.support.clock import DAY, MINUTE
from tests.simulation.support.messages import mentions
from tests.simulation.support.serial_executor import SerialExecutor
from tests.simulation.support.shared_cluster import Prefix

BANK = "BackupBank"
DATABASE = {"matchLabels": {"app": "db"}}
DAILY = {"schedule": "0 2 * * *", "retention": {"keepLast": 1}}
MANIFEST = {"bank": {"s3": {"listingConsistency": "Eventual"}}, "policy": DAILY}


class _Bucket(ReplicatedStore):
    def __init__(self, clock):
        super().__init__()
        self.clock = clock

    def _do(self, verb, key, act):
        self.now = self.clock.now()
        return super()._do(verb, key, act)


class _Prefix(Prefix):
    """The store is not recognized, so each client depends on the setting that has reached it."""

    def has_stale_listings(self):
        return self.location.listing_consistency is ListingConsistency.EVENTUAL

    def peek(self, row, count_bytes):
        return self.bucket.peek(replace(row, key=self.prefix + row.key), count_bytes)


class _Cluster(RecoveryCluster):
    def __init__(self, clock, folder):
        super().__init__(clock, folder)
        self.bucket = self.stores["backups"] = _Bucket(clock)

    def store_at(self, location):
        return _Prefix(self.bucket, location)

    def add_database_policy(self):
        path = f"{namespace_path('team')}/pods/db"
        metadata = {"name": "db", "labels": DATABASE["matchLabels"], "annotations": {ANNOTATION: "db"}}
        self.kube.put(path, {"metadata": metadata, "spec": {"containers": [{"name": "db"}], "volumes": []}})
        self.kube.merge_patch(path, {"status": {"phase": "Running"}})
        hook = {"name": "freeze", "podSelector": DATABASE, "before": "true"}
        spec = {"selector": {"persistentVolumeClaims": DATABASE}, "template": {"spec": {"hooks": [hook]}}}
        self.create("VolumeBackupPolicy", "team", "db", DAILY | spec)

    def write(self, text):
        for key, content in _data(text).items():
            self.volume(*key).content = content

    def skip(self, days):
        """The operator then catches up on one run of each policy, and on the maintenance."""
        self.clock.advance(days * DAY)
        self.run(2 * MINUTE)

    def deferred(self):
        return sum(bank["status"].get("maintenance", {}).get("deferredBackups", 0) for bank in self.all(BANK))

    def chunks(self):
        return {key for key in self.bucket.objects if "/chunks/" in key}

    def assert_protected(self):
        assert self.summary["pvcs"]["protected"] == 3, self.summary
        assert [each["status"]["phase"] for each in self.all(BACKUP)] == ["Completed"] * 3

    def move_to(self, site, text, *options):
        self.fail_over(**deep_merge(MANIFEST, {"bank": {"site": site}}))
        self.restore("--yes", "--wait", *options)
        self.sync(_data(text))


def _data(text):
    """`tables` never changes, so its backups need the chunks of the first one."""
    return {("shop", "prices"): f"prices {text}", ("team", "tables"): "tables", ("team", "journal"): f"journal {text}"}


def prepare(clock, folder):
    site = _Cluster(clock, folder)
    EXECUTOR_FACTORY.set(lambda _: SerialExecutor())
    for key, content in _data("first").items():
        site.add_pvc(*key, content, DATABASE["matchLabels"])
    site.install(**MANIFEST)
    site.add_database_policy()
    site.run(10)
    site.skip(days=1)
    return site


def _replace_the_backups_with_unlisted_ones(site, text):
    site.write(text)
    with site.bucket.missing("/intents/", "/backups/", "/seals/"):
        site.skip(days=1)
    site.assert_protected()


def test_retention_keeps_what_unlisted_backups_need(site):
    assert mentions(AnyKind(site.get(BANK, "team")).condition("Ready").message, "Eventual", "8 days")
    first_chunks = site.chunks()
    _replace_the_backups_with_unlisted_ones(site, "second")
    assert first_chunks < site.chunks()

    site.clock.advance(7 * DAY)
    site.move_to("site-b", "second")


@pytest.mark.nightly
def test_space_is_freed_after_eight_days(site):
    first_chunks = site.chunks()
    _replace_the_backups_with_unlisted_ones(site, "second")
    site.edit(PARENT, "", policy={"suspend": True})
    site.edit("VolumeBackupPolicy", "team", "db", suspend=True)
    site.run(MINUTE)
    site.skip(days=7)
    assert site.deferred() == 3
    assert first_chunks < site.chunks()
    site.skip(days=1.1)
    assert site.deferred() == 0
    assert first_chunks - site.chunks()
    site.move_to("site-b", "second")


@pytest.mark.nightly
def test_a_team_cannot_confirm_the_listings(site):
    first_chunks = site.chunks()
    site.edit(BANK, "team", s3={"listingConsistency": "Strong"})
    done = site.command("delete", "tables", "journal", "--all-backups", "-n", "team", "--yes")
    assert done.code == 0, done.text
    site.run(2 * MINUTE)
    assert len(site.all(BACKUP)) == 1
    assert site.chunks() == first_chunks
    assert site.get(BANK, "team")["spec"]["s3"]["listingConsistency"] == "Eventual"


@pytest.mark.nightly
def test_a_rollback_a_failover_and_the_way_back_while_deleted_backups_are_listed(site):
    site.bucket.misses = lambda replica, key: "/tombs/" in key or key not in site.bucket.objects
    for text in ("second", "third"):
        site.write(text)
        site.skip(days=1)
        site.assert_protected()
    site.volume("team", "journal").content = "a mistake"
    done = site.command("rollback", "-l", "app=db", "-n", "team", "--yes")
    assert done.code == 0, done.text
    assert site.volume("team", "journal").content == "journal third"

    site.move_to("site-b", "third")
    site.write("at B")
    site.skip(days=1)
    site.assert_protected()
    site.move_to("site-a-rebuilt", "at B", "--site=site-b")


@pytest.mark.nightly
def test_a_failover_neither_skips_nor_empties_a_namespace_whose_backups_are_unlisted(site):
    with site.bucket.missing("/shop/"):
        site.skip(days=1)
    restore = {"emptyIfNone": {"bankID": site.get(BANK, "shop")["status"]["bankID"]}}
    site.fail_over(**MANIFEST)
    done = site.command("restore", "--all-pvcs", "-A", "--dry-run")
    assert done.code != 0 and mentions(done.text, "stale", "--exclude-namespace shop"), done.text

    site.add_namespace("shop")
    site.run(MINUTE)
    spec = {"selector": {"persistentVolumeClaims": DATABASE}, "restore": restore}
    site.create("VolumeBackupPolicy", "shop", "db", DAILY | spec)
    source = {"apiGroup": "cinderbank.io", "kind": "VolumeBackupPolicy", "name": "db"}
    site.add_pvc("shop", "prices", labels=DATABASE["matchLabels"], dataSourceRef=source)
    site.run(2 * MINUTE)
    [waiting] = site.all("VolumeRestore")
    assert mentions(AnyKind(waiting).condition("Ready").message, "stale"), waiting["status"]
    assert not site.cloud.volumes
