"""Tests which backups a namespace sees of a bank whose name has had several owners."""

from dataclasses import replace
from datetime import timedelta

import pytest

from cinderbank.bank import layout
from cinderbank.bank.catalog.listing import begun_at, list_backup_keys
from cinderbank.bank.successions import find_visibility, list_successions, update_markers
from cinderbank.bank.visible_bank import VisibleBank, restrict
from cinderbank.errors import Forbidden
from cinderbank.lineage import NAMESPACE_UID_TAG
from cinderbank.model import type_adapter
from cinderbank.ports.jobs import CheckRequest
from cinderbank.ports.visibility import Grant, Tenure
from tests.fakes.backups import bank_on
from tests.fakes.many_backups import commit_one, numbered, numbered_id
from tests.fakes.object_store import MemoryStore
from tests.tables import for_each_row

OLD, NEW, AT_B, AT_C = (f"{digit * 8}-2222-4333-8444-555555555555" for digit in "1234")


def at(seconds):
    return begun_at(numbered_id(seconds))


SUCCESSOR = Tenure("team", NEW, at(100), has_predecessor=True)
RECOVERED = Tenure("team", AT_C, at(1000))


def store_with(backups):
    """`backups` has the site and the maker of each, by its time. Site a has given the name away at 100."""
    store = MemoryStore()
    bank = bank_on(store, "a")
    bank.open()
    for seconds, (site, maker) in backups.items():
        commit_one(store, numbered(seconds, site), tags={NAMESPACE_UID_TAG: maker} if maker else {})
    update_markers(bank, SUCCESSOR, [])
    return store


def view(store, site, tenure):
    bank = bank_on(store, site)
    return restrict(bank, find_visibility(bank, tenure, list_successions(bank)))


def ids(bank):
    return [key.backup_id for key in list_backup_keys(bank.store)]


BOTH = {10: ("a", OLD), 20: ("b", AT_B), 110: ("a", NEW), 120: ("b", AT_B)}


@for_each_row(
    {
        "a successor sees only its own": (BOTH, "a", SUCCESSOR, [110]),
        "its marker replaces a lost record": (BOTH, "a", replace(SUCCESSOR, has_predecessor=False), [110]),
        "a clock that was ahead shows nothing": ({500: ("a", OLD)}, "a", SUCCESSOR, []),
        "a clock that is behind hides nothing": ({90: ("a", NEW)}, "a", SUCCESSOR, [90]),
        "without a maker, site and time decide": (
            {10: ("a", ""), 110: ("a", ""), 120: ("b", "")},
            "a",
            SUCCESSOR,
            [110],
        ),
        "a grant shows all": (BOTH, "a", replace(SUCCESSOR, grants=(Grant(at(200)),)), [10, 20, 110, 120]),
        "a grant can keep a marker": (BOTH, "a", replace(SUCCESSOR, grants=(Grant(at(200), {NEW}),)), [110, 120]),
        "a new cluster gets the new owner": (BOTH, "c", RECOVERED, [110, 120]),
        "a standby follows the new owner": (BOTH, "c", Tenure("team", AT_C, at(0)), [110, 120]),
        "an earlier grant does not lift it": (
            BOTH,
            "c",
            Tenure("team", AT_C, at(0), True, (Grant(at(5)),)),
            [110, 120],
        ),
        "an idle successor hides only its site": ({10: ("a", OLD), 20: ("b", AT_B)}, "c", RECOVERED, [20]),
        "an owner that has moved sees only its own line": (BOTH, "b", Tenure("team", AT_B, at(15)), [10, 20, 120]),
    }
)
def test_what_a_namespace_sees(backups, site, tenure, visible):
    bank = view(store_with(backups), site, tenure)
    assert ids(bank) == [numbered_id(each) for each in visible]
    assert [each for each, (at_site, _) in backups.items() if bank.find(numbered_id(each), at_site)] == visible


def test_a_damaged_manifest_hides_no_own_backup_and_shows_no_other():
    store = store_with(BOTH)
    for seconds in (10, 110):
        store.put(layout.manifest(*numbered(seconds, "a")), b"rot")
    assert ids(view(store, "a", SUCCESSOR)) == [numbered_id(110)]


@pytest.mark.parametrize("remove", [VisibleBank.delete, VisibleBank.discard])
def test_a_hidden_backup_is_not_deleted(remove):
    store = store_with(BOTH)
    before = dict(store.objects)
    with pytest.raises(Forbidden, match="cinderbank grant -n team"):
        remove(view(store, "a", SUCCESSOR), "a", numbered_id(10))
    assert store.objects == before


def test_a_grant_deletes_only_the_markers_of_its_site():
    store = store_with(BOTH)
    for site, remaining in (("c", 1), ("a", 0)):
        bank = bank_on(store, site)
        update_markers(bank, replace(RECOVERED, grants=(Grant(at(1000) + timedelta(days=1)),)), list_successions(bank))
        assert len(list_successions(bank)) == remaining


def test_the_job_of_a_check_gets_the_visibility():
    request = CheckRequest("full", visibility=view(store_with(BOTH), "a", SUCCESSOR).visibility)
    adapter = type_adapter(CheckRequest)
    assert adapter.validate_json(adapter.dump_json(request), strict=True) == request
