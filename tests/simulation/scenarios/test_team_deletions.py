"""Scenarios in which a team tries to destroy more than its own backups in the main bank."""

from functools import partial

import pytest

from cinderbank.bank import layout
from cinderbank.jobs.job import GC
from cinderbank.kube.objects import key_of
from cinderbank.kube.paths import namespace_path, object_path
from cinderbank.lineage import HOME_BANK_TAG
from cinderbank.ports.jobs import BackupTransfer
from tests.simulation.scenarios.test_cluster_bank import BACKUP, BANK, PARENT, POLICY, RESTORE
from tests.simulation.support.clock import DAY, HOUR, MINUTE
from tests.simulation.support.forks import in_fork
from tests.simulation.support.isolation_cases import CLUSTER_CLOUD
from tests.simulation.support.shared_cluster import SharedCluster

SELECTED = {"matchExpressions": [{"key": "backup", "operator": "NotIn", "values": ["off"]}]}
OF_DATA = {"source": {"persistentVolumeClaim": {"name": "data"}}}
OFFSITE = {"bankRef": {"name": "offsite"}}
OWN_FINALIZER = "example.org/keep"


def prepare(clock, folder):
    """The backup `first` has a copy. Both ClusterBackupBanks select the namespaces without the label backup=off."""
    site = SharedCluster(clock, folder)
    site.add_pvc("team", "data", "orders", {"app": "db"})
    site.install("offsite", bank={"s3": {"bucket": "offsite"}}, policy=None, namespaceSelector=SELECTED)
    site.install(bank={"copyTo": {"name": "offsite"}}, policy={"schedule": "@yearly"}, namespaceSelector=SELECTED)
    site.first = _back_up(site, "first")
    site.run(5 * MINUTE)
    assert _stored(site) == _stored(site, "offsite") == {site.first}
    return site


def _stored(site, bucket="backups"):
    """Return the IDs of the team's backups that have a commit record and no tombstone."""
    keys = {key.removeprefix("production/team/") for key in site.stores[bucket].objects}
    committed = filter(None, map(layout.parse_commit_key, keys))
    return {it.backup_id for it in committed if layout.tombstone(it.site, it.backup_id) not in keys}


def _back_up(site, name, **spec):
    site.create(BACKUP, "team", name, OF_DATA | spec)
    site.run(MINUTE)
    status = site.get(BACKUP, "team", name)["status"]
    assert status["phase"] == "Completed", status
    return status["backupID"]


def _back_up_as_version_0_5(site, name):
    def drop_tag(job):
        if isinstance(job, BackupTransfer):
            del job.tags[HOME_BANK_TAG]

    site.jobs["transfer"].failure_of = drop_tag
    backup_id = _back_up(site, name)
    site.run(5 * MINUTE)
    return backup_id


def _arm(site, name="first"):
    site.edit(BACKUP, "team", name, deletionPolicy="Delete")
    site.run(5)


def _request_deletion(site, name="first"):
    site.kube.remove(object_path(BACKUP, "team", name))


def _delete(site, name="first"):
    _arm(site, name)
    _request_deletion(site, name)
    site.run(30)


def _adopt_and_delete(site, backup_id, bank="offsite"):
    _back_up(site, "adopted", bankRef={"name": bank}, backupID=backup_id)
    _delete(site, "adopted")
    assert site.get(BACKUP, "team", "adopted") is None


def _set_finalizer(site, kind, name, *, is_set):
    path = object_path(kind, "team", name)
    if raw := site.kube.get(path):
        finalizers = [each for each in raw["metadata"].get("finalizers", ()) if each != OWN_FINALIZER]
        if is_set:
            finalizers.append(OWN_FINALIZER)
        site.kube.merge_patch(path, {"metadata": {"finalizers": finalizers}})


def _select_by_label(site, is_selected):
    site.kube.merge_patch(namespace_path("team"), {"metadata": {"labels": {"backup": None if is_selected else "off"}}})


def _select_by_selector(site, is_selected, name="cluster"):
    site.edit(PARENT, "", name, namespaceSelector={"matchLabels": None if is_selected else {"no": "namespace"}})


def _keep_banks_busy(site):
    """A reservation waits for its PVC without a time limit, so the namespace keeps its BackupBanks."""
    target = {"persistentVolumeClaim": {"name": "never", "mode": "Reserve"}}
    site.create(
        RESTORE, "team", "waiting", {"source": {"backupRef": {"name": "first"}}, "target": target} | CLUSTER_CLOUD
    )
    site.run(MINUTE)


def _be_down(site):
    site.clock.advance(10 * MINUTE)


def _in_forks(check, *variants):
    for each in variants:
        try:
            in_fork(partial(check, each))
        except AssertionError as error:
            raise AssertionError(f"{getattr(each, '__name__', each)}: {error}") from None


def test_a_team_deletes_its_backup_but_not_the_copy(site):
    _delete(site)
    _adopt_and_delete(site, site.first)
    assert (_stored(site), _stored(site, "offsite")) == (set(), {site.first})


@pytest.mark.sweep
def test_a_copy_stays_a_copy_when_nothing_copies_any_more(site):
    old = _back_up_as_version_0_5(site, "old")
    site.edit(PARENT, "", bank={"copyTo": None})
    site.run(MINUTE)
    _adopt_and_delete(site, old)
    site.edit(PARENT, "", "offsite", policy={"schedule": "@yearly"})
    _adopt_and_delete(site, site.first)
    assert _stored(site, "offsite") == {old, site.first}


@pytest.mark.sweep
def test_a_copy_of_version_0_5_stays_in_a_bank_with_a_policy(site):
    old = _back_up_as_version_0_5(site, "old")
    site.edit(PARENT, "", "offsite", policy={"schedule": "@yearly"})
    _delete(site, "old")
    _adopt_and_delete(site, old)
    assert old in _stored(site, "offsite") and old not in _stored(site)


@pytest.mark.sweep
def test_a_forged_tag_does_not_make_a_copy_deletable(site):
    forged = _back_up(site, "forged", tags={HOME_BANK_TAG: "offsite/"})
    site.run(5 * MINUTE)
    _delete(site, "forged")
    _adopt_and_delete(site, forged)
    assert forged in _stored(site, "offsite")


@pytest.mark.sweep
def test_a_team_still_deletes_the_originals_that_it_adopts(site):
    direct = _back_up(site, "direct", **OFFSITE)
    old = _back_up_as_version_0_5(site, "old")
    for backup_id, bank in ((direct, "offsite"), (old, "cluster"), (site.first, "cluster")):
        _adopt_and_delete(site, backup_id, bank)
    assert not _stored(site) and direct not in _stored(site, "offsite")


@pytest.mark.sweep
def test_retention_does_not_delete_copies(site):
    selector = {"persistentVolumeClaims": {"matchLabels": {"app": "db"}}}
    site.create(POLICY, "team", "db", {"schedule": "@hourly", "selector": selector})
    site.run(3 * HOUR, may_doze=True)
    site.edit(POLICY, "team", "db", suspend=True)
    site.run(15 * MINUTE)
    copies = _stored(site, "offsite")
    for raw in [it for it in site.all(BACKUP) if it["metadata"]["name"] != "first"]:
        _request_deletion(site, raw["metadata"]["name"])
    site.kube.remove(object_path(POLICY, "team", "db"))
    site.run(MINUTE)
    spec = {"template": {"spec": OFFSITE}, "retention": {"keepLast": 1, "adopt": "Prune"}}
    site.create(POLICY, "team", "db", {"schedule": "@hourly", "selector": selector} | spec)
    site.run(8 * HOUR, may_doze=True)
    site.run(5 * MINUTE)
    assert len(copies) > 2 and copies < _stored(site, "offsite")
    assert site.reason(POLICY, "team", "db", "RetentionApplied") == "NotOwner"


@pytest.mark.sweep
def test_the_cli_refuses_to_delete_a_copy(site):
    def assert_refused(says):
        done = site.command("delete", site.first, "--bank", "offsite", "--yes")
        assert done.code and says in done.text, done.text

    site.run(15 * MINUTE)  # until the catalog has the copy
    assert_refused("holds the copies")
    site.edit(PARENT, "", bank={"copyTo": None})
    site.run(MINUTE)
    assert_refused("stays in the bank")
    site.run(MINUTE)
    assert _stored(site, "offsite") == {site.first}


@pytest.mark.sweep
def test_the_cli_reports_a_dropped_deletion(site):
    def check(is_busy):
        if is_busy:
            _keep_banks_busy(site)
        _select_by_selector(site, False)
        site.run(30)
        done = site.command("delete", "backup/first", "--yes")
        assert done.code and "does not serve namespace team" in done.text, done.text
        _select_by_selector(site, True)
        site.run(5 * MINUTE)
        assert _stored(site) == {site.first}

    _in_forks(check, False, True)


def _assert_dropped(site, select, while_deselected):
    _arm(site)
    select(site, False)
    while_deselected(site)
    select(site, True)
    site.run(2 * MINUTE)
    _set_finalizer(site, BANK, "cluster", is_set=False)
    site.run(5 * MINUTE)
    _set_finalizer(site, BACKUP, "first", is_set=False)
    site.run(MINUTE)
    assert site.get(BACKUP, "team", "first") is None and _stored(site) == {site.first}
    _adopt_and_delete(site, site.first, "cluster")
    assert not _stored(site), "a new deletion works again"


def _delete_in_sight(site):
    site.run(2 * MINUTE)
    _request_deletion(site)
    site.run(5)


def _delete_during_downtime(site):
    _be_down(site)
    _request_deletion(site)
    site.restart()


def _delete_during_a_freeze(site):
    _request_deletion(site)
    _be_down(site)


def test_a_deselected_namespace_with_running_work_deletes_nothing(site):
    _keep_banks_busy(site)
    _assert_dropped(site, _select_by_label, _delete_in_sight)


def test_a_deletion_is_dropped_if_the_operator_missed_the_deselection(site):
    _assert_dropped(site, _select_by_selector, _delete_during_downtime)


@pytest.mark.sweep
def test_every_way_to_postpone_a_deletion_fails(site):
    def hold_backup():
        _set_finalizer(site, BACKUP, "first", is_set=True)

    def hold_bank():
        _set_finalizer(site, BANK, "cluster", is_set=True)

    def check(variant):
        hold, select, delete = variant
        hold()
        _assert_dropped(site, select, delete)

    variants = []
    for hold in (hold_backup, hold_bank, partial(_keep_banks_busy, site)):
        for select in (_select_by_label, _select_by_selector):
            deletions = (_delete_in_sight, _delete_during_downtime, _delete_during_a_freeze)
            variants += [(hold, select, each) for each in deletions]
    _in_forks(check, *variants)


@pytest.mark.sweep
def test_a_hold_does_not_postpone_a_deletion(site):
    _keep_banks_busy(site)
    site.edit(BACKUP, "team", "first", hold=True)
    _arm(site)
    _select_by_selector(site, False)
    _delete_in_sight(site)
    _select_by_selector(site, True)
    site.run(10)
    assert site.get(BACKUP, "team", "first")
    site.edit(BACKUP, "team", "first", hold=False)
    site.run(MINUTE)
    assert site.get(BACKUP, "team", "first") is None and _stored(site) == {site.first}


@pytest.mark.sweep
def test_downtime_or_an_edit_drops_no_deletion_of_a_selected_namespace(site):
    def restart_and_trigger():
        _delete_during_downtime(site)
        site.edit(PARENT, "", policy={"rpo": "400h"})
        _be_down(site)

    def relabel():
        site.kube.merge_patch(namespace_path("team"), {"metadata": {"labels": {"cost-center": "7"}}})
        _request_deletion(site)

    def check(act):
        _arm(site)
        act()
        site.run(MINUTE)
        assert not _stored(site)

    _in_forks(check, restart_and_trigger, relabel)


@pytest.mark.sweep
def test_copies_expire_only_while_both_banks_select_the_namespace(site):
    _keep_banks_busy(site)
    _check_that_only_selected_days_count(site)


@pytest.mark.sweep
def test_copies_stay_for_a_week_after_the_namespace_has_returned(site):
    _check_that_only_selected_days_count(site)


def _check_that_only_selected_days_count(site):
    _delete(site)
    site.run(6.5 * DAY, may_doze=True)

    def check(name):
        _select_by_selector(site, False, name)
        site.run(DAY, may_doze=True)
        site.run(10 * MINUTE)
        assert _stored(site, "offsite") == {site.first}
        _select_by_selector(site, True, name)
        site.restart()
        site.run(6.5 * DAY, may_doze=True)
        assert _stored(site, "offsite") == {site.first}
        site.run(DAY, may_doze=True)
        site.run(10 * MINUTE)
        assert not _stored(site, "offsite")

    _in_forks(check, "cluster", "offsite")


@pytest.mark.sweep
def test_a_team_cannot_turn_the_expiry_of_copies_on_again(site):
    """The administrator has changed copyTo. The team changes it back, and undoes that while the operator opens the banks."""
    _delete(site)
    site.edit(PARENT, "", bank={"copyTo": {"name": "third"}})
    site.run(7.5 * DAY, may_doze=True)
    path, get = object_path(BANK, "team", "cluster"), site.kube.get

    def get_and_revert(asked):
        if asked == object_path(BANK, "team", "offsite"):
            site.edit(BANK, "team", copyTo={"name": "third"})
        return get(asked)

    # The validation of the edited spec would refuse it, so the edit comes just after the operator has read the object.
    def get_and_edit(asked):
        found = get(asked)
        if asked == path:
            site.edit(BANK, "team", copyTo={"name": "offsite"})
            site.kube.get = get_and_revert
        return found

    site.run(MINUTE)
    site.kube.get = get_and_edit
    site.operator._queue.add(key_of(get(path)))
    site.run(10 * MINUTE)
    assert site.kube.get is get_and_revert and _stored(site, "offsite") == {site.first}


def test_a_deselected_namespace_gets_no_garbage_collection(site):
    def collections():
        return {key.name for key in site.jobs[GC.name].running}

    _keep_banks_busy(site)
    site.jobs[GC.name].pod_problem = "no node"
    for name in ("cluster", "offsite"):
        site.edit(PARENT, "", name, bank={"maintenance": {"interval": "1m"}})
    site.run(2.5 * MINUTE)
    assert collections() == {"cluster", "offsite"}
    for name in ("cluster", "offsite"):
        _select_by_selector(site, False, name)
    site.run(5)
    assert not collections()
    site.run(3 * MINUTE)
    assert site.get(BANK, "team") and not collections()
    _select_by_selector(site, True)
    site.run(3 * MINUTE)
    assert collections() == {"cluster"}


@pytest.mark.sweep
def test_retention_works_after_a_failover_and_a_failback(site):
    def move_to(name, from_site):
        site.new_cluster()
        site.add_namespace("team")
        site.install("offsite", bank={"site": name, "s3": {"bucket": "offsite"}}, policy=None)
        only_triggered = {"suspend": True, "retention": {"keepLast": 1}}
        site.install(bank={"site": name, "copyTo": {"name": "offsite"}}, policy=only_triggered)
        site.run(MINUTE)
        selector = {"site": from_site, "tags": {"cinderbank.io/pvc-name": "data"}}
        spec = {"source": {"bank": {"selector": selector}}, "target": {"persistentVolumeClaim": {"name": "data"}}}
        site.create(RESTORE, "team", "back", spec)
        site.run(2 * MINUTE)
        return site.volume("team", "data")

    def assert_retention_works():
        before = _stored(site)
        for _ in range(3):
            site.back_up_all()
            site.run(5 * MINUTE)
        assert before < _stored(site) <= _stored(site, "offsite") and len(_stored(site) - before) == 1

    volume = move_to("site-b", "site-a")
    assert volume.content == "orders"
    volume.content = "newer orders"
    assert_retention_works()
    assert move_to("site-a", "site-b").content == "newer orders"
    assert_retention_works()
