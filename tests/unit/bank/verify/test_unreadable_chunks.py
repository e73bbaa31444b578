"""Tests that chunks which are listed, but cannot be read, are neither called ok nor reused."""

from dataclasses import replace

import pytest

from cinderbank.api.bank_check import completed_check_conditions
from cinderbank.bank import layout
from cinderbank.bank.format.crypto import KeyEncryptionKey, list_keys
from cinderbank.bank.metadata import damage_reports
from cinderbank.bank.verify.check import Checker, CheckPlan, Level
from cinderbank.cli.bank.as_job import run_check
from cinderbank.ports.jobs import CheckRequest
from tests.crash.bank.whole_bank import DISK, PARIS, READER, WholeBank, chunks, numbered
from tests.fakes.backups import bank_on
from tests.fakes.s3_server import serving
from tests.fakes.volumes import Volume
from tests.unit.bank.data.test_resume import CONTENT, half

FIRST, SECOND, THIRD, FOURTH = map(numbered, (1, 2, 3, 4))
KEK, SPARE = KeyEncryptionKey(bytes(32)), KeyEncryptionKey(bytes(range(32)))
LEVELS = [Level.EXISTENCE, Level.SAMPLE, Level.FULL]


def outcomes(bank, level=Level.EXISTENCE):
    found = []
    Checker(bank, CheckPlan(level, sample_percent=30), found.append).run()
    return [each.outcome for each in found]


def intact(bank):
    request = CheckRequest(level="existence", backup_id=None, sample_percent=100, seed=0)
    return completed_check_conditions(run_check(request, bank, lambda progress: None))[1]


def own_chunks(whole, backup_id):
    return sorted(int(key[-8:], 16) for key in whole.needs[PARIS, backup_id] if backup_id in key)


@pytest.fixture(params=[[], [KEK]], ids=["plain", "encrypted"])
def whole(request):
    whole = WholeBank(keks=request.param)
    whole.back_up(PARIS, FIRST, DISK, "abcdefghijkl")
    whole.back_up(PARIS, SECOND, DISK, "abcdefghijkX")
    return whole


@pytest.mark.parametrize("level", LEVELS)
def test_one_archived_chunk_leaves_every_backup_that_needs_it_unchecked(whole, level):
    whole.store.archive(layout.chunk(PARIS, FIRST, 1, 2))
    with serving(whole.store) as server:
        assert outcomes(bank_on(server.client(), PARIS, keks=whole.keks), level) == ["unchecked"] * 2
    assert not damage_reports.known_damage(whole.store)


@pytest.mark.parametrize("name", ["GLACIER", "DEEP_ARCHIVE", "INTELLIGENT_TIERING", "TAPE"])
def test_exactly_the_chunks_that_the_store_withholds_are_stored_again(whole, name):
    whole.store.archive("/chunks/", name, readable=True)
    assert outcomes(whole.bank(PARIS)) == ["ok", "ok"]
    assert whole.bank(PARIS).find_chunks(PARIS, SECOND).is_intact
    for index in (3, 9):
        whole.store.archive(layout.chunk(PARIS, FIRST, 1, index), name)
    found = whole.bank(PARIS).find_chunks(PARIS, SECOND)
    assert (found.is_intact, found.problem_reason) == (False, "BankObjectArchived")
    whole.back_up(PARIS, THIRD, DISK, "abcdefghijkX")
    assert own_chunks(whole, THIRD) == [3, 9]
    assert whole.restore(PARIS, THIRD) == chunks("abcdefghijkX")
    assert outcomes(whole.bank(PARIS)) == ["unchecked", "unchecked", "ok"]


@pytest.mark.parametrize("part", ["/chunks/", "/index/", "/manifest", "/seals/", "sites/"])
def test_a_backup_after_an_archived_one_can_be_read(whole, part):
    whole.store.archive(part)
    whole.back_up(PARIS, THIRD, DISK, "abcdefghijkX")
    assert whole.restore(PARIS, THIRD) == chunks("abcdefghijkX")
    assert outcomes(whole.bank(PARIS)) == ["unchecked", "unchecked", "ok"]
    assert intact(whole.bank(PARIS)).status != "True"


def test_an_instant_class_costs_no_request_but_one_for_each_data_key(whole):
    whole.store.archive("/chunks/", "GLACIER_IR", readable=True)
    whole.store.requests.clear()
    assert outcomes(whole.bank(PARIS)) == ["ok", "ok"]
    assert sum(verb == "GET" and "/chunks/" in key for verb, key in whole.store.requests) == 2 * len(whole.keks)


def test_a_chunk_that_is_restored_for_some_days_is_ok_but_is_not_reused(whole):
    restored = layout.chunk(PARIS, FIRST, 1, 4)
    whole.store.archive(restored, readable=True)
    header = {"x-amz-restore": 'ongoing-request="false", expiry-date="Fri, 25 Dec 2026 00:00:00 GMT"'}
    with serving(whole.store) as server:

        def rule(request):
            if request.key != restored:
                return None
            answer = server.answer(request)
            return replace(answer, headers={**answer.headers, **header})

        server.rules.append(rule)
        whole.store = server.client()
        whole.store.now = server.store.now
        assert outcomes(whole.bank(PARIS)) == ["ok", "ok"]
        whole.back_up(PARIS, THIRD, DISK, "abcdefghijkX")
    assert own_chunks(whole, THIRD) == [4]


@pytest.mark.parametrize("level", LEVELS)
def test_an_archived_chunk_hides_no_damage(whole, level):
    whole.store.archive(layout.chunk(PARIS, FIRST, 1, 0))
    del whole.store.objects[layout.chunk(PARIS, FIRST, 1, 11)]
    assert outcomes(whole.bank(PARIS), level) == ["damaged", "unchecked"]


def test_a_chunk_that_was_cut_short_is_found_before_a_restore(whole):
    key = layout.chunk(PARIS, FIRST, 1, 5)
    whole.store.objects[key] = whole.store.objects[key][:-1]
    assert whole.bank(PARIS).find_chunks(PARIS, SECOND).missing == 1


@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("lost", [[KEK], [KEK, SPARE]], ids=["not ours", "lost"])
def test_reused_chunks_under_a_data_key_that_we_lack(level, lost):
    whole, names = WholeBank(keks=[KEK, SPARE]), []
    for backup_id, content in ((FIRST, "abcd"), (SECOND, "aXYd"), (THIRD, "aXYZ")):
        names.append(whole.bank(PARIS).keys.new_data_key(list_keys(whole.store)).id.hex())
        whole.back_up(PARIS, backup_id, DISK, content)
    for kek in lost:
        whole.store.lose(layout.wrapped_key(names[1], kek.id))
    whole.keks = [KEK]
    whole.back_up(PARIS, FOURTH, DISK, "aXYZ")
    assert own_chunks(whole, FOURTH) == [1, 2]
    assert outcomes(whole.bank(PARIS), level) == ["ok", "unchecked", "unchecked", "ok"]


@pytest.mark.parametrize("harm", ["archived", "lost", "short"])
def test_a_resumed_backup_stores_again_what_became_unreadable(harm):
    volume = Volume(CONTENT)
    half(volume)
    key = min(key for key in volume.store.objects if "/chunks/" in key)
    if harm == "archived":
        volume.store.archive(key)
    elif harm == "lost":
        del volume.store.objects[key]
    else:
        volume.store.objects[key] = volume.store.objects[key][:-1]
    volume.back_up(0, attempt=2)
    assert volume.read(0) == CONTENT


def test_a_check_names_what_a_drill_found_different_until_it_has_read_all_of_it(whole):
    whole.bank(PARIS).report_difference(PARIS, SECOND, DISK, READER)
    assert f"backup {SECOND}: a restore drill" in intact(whole.bank(PARIS)).message
    assert outcomes(whole.bank(PARIS), Level.FULL) == ["ok", "ok"]
    assert "drill" not in intact(whole.bank(PARIS)).message


def test_a_bank_is_not_intact_while_a_damage_report_cannot_be_read(whole):
    whole.store.put(layout.scrub(PARIS, FIRST), b"nonsense")
    assert intact(whole.bank(PARIS)).reason == "NotAllJudged"


def test_a_bank_is_not_intact_when_the_key_in_the_safe_would_not_open_it():
    whole = WholeBank(keks=[KEK, SPARE])
    whole.back_up(PARIS, FIRST, DISK, "ab")
    [name] = list_keys(whole.store).wrapped
    whole.store.spoil(layout.wrapped_key(name, SPARE.id))
    found = intact(bank_on(whole.store, PARIS, keks=[KEK]))
    assert (found.status, SPARE.id in found.message) == ("Unknown", True)
