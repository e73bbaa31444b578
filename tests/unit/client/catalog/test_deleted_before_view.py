"""A restore of all volumes from a point-in-time view reports the backups that were deleted before its time."""

import uuid
from datetime import timedelta
from types import SimpleNamespace

import pytest

from cinderbank.bank import layout
from cinderbank.bank.store import redundancy
from cinderbank.client.catalog.bank_source import BankSource
from cinderbank.client.catalog.operator_source import OperatorSource
from cinderbank.client.catalog.source import outdated_list_problems
from cinderbank.facts import BackupSelector
from tests.fakes.backups import SITE
from tests.fakes.locked_site import LockedSite
from tests.fakes.versioned_store import VersionedMemoryStore
from tests.unit.controllers.bank.test_catalog_sync import SyncedBank

HOUR = timedelta(hours=1)


@pytest.fixture(params=[False, True], ids=["minio", "ceph"])
def sites(request):
    """Two volumes in one bank."""
    store = VersionedMemoryStore(moves_times=request.param)
    return [LockedSite(store, 3, volume_id=str(uuid.UUID(int=number))) for number in (1, 2)]


def back_up(site):
    site.store.now += HOUR
    backup_id = site.back_up()
    site.store.now += HOUR
    return backup_id


def problems_at(site, at, *, is_accepted=False):
    source = BankSource(lambda: site.bank(at=at), BackupSelector(), lambda: "cloud")
    return list(outdated_list_problems(source, "catalog", is_accepted=is_accepted).values())


def delete_regularly(site, backup_id):
    site.bank().delete(SITE, backup_id)


def delete_commit_record(site, backup_id):
    site.store.delete_many(list(redundancy.both_keys(layout.commit_record(SITE, backup_id, site.volume_id))))


@pytest.mark.parametrize("delete", [delete_regularly, delete_commit_record])
@pytest.mark.parametrize("count", [1, 2], ids=["the only backup", "the newest backup"])
def test_a_backup_that_was_deleted_earlier_is_a_problem_until_it_is_accepted(sites, delete, count):
    hit, other = sites
    backup_ids = [back_up(hit) for _ in range(count)]
    delete(hit, backup_ids[-1])
    back_up(other)
    [problem] = problems_at(hit, hit.store.now)
    assert problem.reason == "DeletedBeforeBucketTime" and backup_ids[-1] in problem.message
    assert problems_at(hit, hit.store.now, is_accepted=True) == []
    assert problems_at(hit, None) == []


def test_the_catalog_of_a_view_has_the_same_problem_for_its_site_until_the_time_is_corrected(sites):
    hit, other = sites
    backup_id = back_up(hit)
    earlier = hit.store.now
    hit.store.now += HOUR
    delete_regularly(hit, backup_id)
    back_up(other)
    view = SyncedBank()

    def problem_at(at, site):
        view.generation += 1
        view.spec = view.spec.model_copy(update={"at": at})
        view.context.open_bank = lambda *_: SimpleNamespace(bank=hit.bank(at=at))
        view.sync()
        bank = {"status": view.status}
        wanted = BackupSelector(site=site)
        source = OperatorSource(cluster=None, read_bank=lambda: bank, check=None, wanted=wanted, syncs_catalog=False)
        return source.list_problem()

    assert problem_at(hit.store.now, SITE).reason == "DeletedBeforeBucketTime"
    assert SITE in problem_at(hit.store.now, None).message
    assert problem_at(hit.store.now, "another-site") is None
    assert problem_at(earlier, SITE) is None


def test_older_backups_and_later_events_are_no_problem(sites):
    first, second = sites
    older, newer = back_up(first), back_up(first)
    delete_regularly(first, older)
    at = first.store.now + timedelta(minutes=30)
    back_up(second)
    delete_regularly(first, newer)
    assert problems_at(first, at) == []
