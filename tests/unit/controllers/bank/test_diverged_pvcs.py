"""status.divergence agrees with what a restore by name finds, and costs a limited number of requests."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from cinderbank import lineage
from cinderbank.controllers.bank import divergence
from tests.fakes.backups import bank_on
from tests.tables import for_each_row
from tests.unit.bank.catalog.test_divergence import AT_B, DIVERGED, LOST, SETTLED, STALE, at
from tests.unit.bank.catalog.test_search import LATER, volume_of
from tests.unit.bank.catalog.test_selector import TAGS, B, bank_with, restored
from tests.unit.controllers.bank.test_catalog_sync import KEY, SyncedBank

NAMESPACE = TAGS[lineage.PVC_NAMESPACE_TAG]


class BankWithSmallCatalog(SyncedBank):
    """As with a thousand PVCs, its catalog has only the newest backup of each volume."""

    def __init__(self, name, volumes, namespace=NAMESPACE):
        super().__init__(replace(KEY, namespace=namespace), maxEntries=1, everyVolume=True)
        self.name = name
        self.store = bank_with(*volumes)
        self.clock.advance((LATER - self.clock.now()).total_seconds())

    def open_bank(self, namespace, name):
        return SimpleNamespace(bank=bank_on(self.store, self.name, now=self.clock.now))

    def diverged(self):
        self.store.requests.clear()
        assert "reason" not in self.sync()
        return self.before().divergence

    def manifests_read(self):
        return len([key for verb, key in self.store.requests if verb == "GET" and "manifest" in key])


@pytest.mark.parametrize("history", DIVERGED)
def test_both_sites_report_the_state_of_each_side(history):
    of_a, of_b, *volumes = DIVERGED[history]
    for name in "ab":
        [pvc] = BankWithSmallCatalog(name, volumes).diverged().pvcs
        assert f"at a {of_a}" in pvc.message and f"at b {of_b}" in pvc.message


@pytest.mark.parametrize("history", SETTLED)
def test_no_site_reports_a_settled_pvc(history):
    _, *volumes = SETTLED[history]
    assert [BankWithSmallCatalog(name, volumes).diverged() for name in "ab"] == [None, None]


def copy_with(tags):
    return at("b", B, {30: 2}, restored(20), tags=TAGS | tags)


UNCONCERNED = {
    "a third site": ("c", NAMESPACE, AT_B),
    "another namespace that shares the bank": ("a", "other", AT_B),
    "a copy under another name": ("a", NAMESPACE, copy_with({lineage.PVC_NAME_TAG: "copy"})),
    "a copy in another namespace": ("a", NAMESPACE, copy_with({lineage.PVC_NAMESPACE_TAG: "staging"})),
}


@for_each_row(UNCONCERNED)
def test_only_a_pvc_of_this_site_and_namespace_is_reported(name, namespace, copy):
    site = BankWithSmallCatalog(name, [LOST, STALE, copy], namespace)
    assert site.diverged() is None
    assert site.manifests_read() == 2, "only those of the catalog"


def test_older_backups_are_read_in_portions_and_only_once(monkeypatch):
    monkeypatch.setattr(divergence, "MAX_READS_PER_SYNC", 10)
    volumes = []
    for number in range(25):
        original = volume_of(100 + number)
        tags = TAGS | {lineage.PVC_NAME_TAG: f"data-{number}"}
        marks = restored(100, original) | {lineage.ORIGIN: original}
        volumes.append(at("a", original, {1 + number: 1, 300 + number: 1}, tags=tags))
        volumes.append(at("b", volume_of(200 + number), {200 + number: 2}, marks, tags=tags))
    site = BankWithSmallCatalog("a", volumes)
    for expected_reads in (50 + 10, 10, 5, 0):
        found = site.diverged()
        assert (found.count, len(found.pvcs), site.manifests_read()) == (25, 20, expected_reads)
    assert all("at a is unchanged" in each.message for each in found.pvcs)
