"""How users choose the mode for stale listings, and what the commands say in it."""

import json
from datetime import timedelta

import pytest

from cinderbank import cli
from cinderbank.api.backup_bank import BackupBankSpec
from cinderbank.bank.metadata.keyring import generate_kek
from cinderbank.controllers.context.banks import s3_location_of
from cinderbank.jobs.job import Job, JobAccess
from cinderbank.ports.jobs import GcRequest
from cinderbank.stores.config import BankConfig
from tests.fakes.backups import BACKUP, SITE, back_up, sample
from tests.fakes.s3_server import CREDENTIALS, Answer, serving

TRANSACTION = "txf0e6addf5d9a4d7790d6a-006b373b49"
GC = ("gc", "--run", "--max-delete-percent", "100")


@pytest.fixture
def server(monkeypatch):
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", CREDENTIALS.access_key)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", CREDENTIALS.secret_key)
    with serving() as found:
        yield found


def send_header(server, name):
    answer = server.answer

    def with_header(request):
        found = answer(request)
        return Answer(found.status, found.body, {**found.headers, name: TRANSACTION})

    server.answer = with_header


def bank(server, *words, query=""):
    return cli.main(["bank", *words, "--bank", f"s3://bucket?endpoint={server.url}&site={SITE}{query}"])


def has_chunks(server):
    return any("/chunks/" in key for key in server.store.objects)


@pytest.mark.parametrize(
    ("header", "query", "words", "is_deferred"),
    [
        ("X-Trans-Id", "", (), True),
        ("x-amz-id-2", "", (), True),
        ("x-amz-request-id", "", (), False),
        ("x-amz-request-id", "&listingConsistency=eventual", (), True),
        ("X-Trans-Id", "&listingConsistency=Strong", (), False),
        ("X-Trans-Id", "&listingConsistency=Eventual", ("--listings-are-current",), False),
    ],
)
def test_the_store_the_setting_and_the_option_choose_the_mode(server, capsys, header, query, words, is_deferred):
    back_up(server.store, sample("tz"))
    send_header(server, header)
    assert bank(server, "delete", BACKUP, "--yes", *words, query=query) == 0
    assert has_chunks(server) == is_deferred
    assert ("8 days" in capsys.readouterr().err) == is_deferred


def test_the_mode_is_known_before_any_other_request(server):
    send_header(server, "X-Trans-Id")
    assert server.client().has_stale_listings()


@pytest.mark.parametrize(("days", "words"), [(9, ()), (0, ("--listings-are-current",))])
def test_space_is_freed_by_time_or_by_confirmation(server, capsys, days, words):
    back_up(server.store, sample("tz"))
    send_header(server, "X-Trans-Id")
    bank(server, "delete", BACKUP, "--yes")
    capsys.readouterr()
    assert bank(server, *GC, "-o", "json") == 0
    assert json.loads(capsys.readouterr().out)["deferredBackups"] == 1
    server.store.now += timedelta(days=days)
    assert bank(server, *GC, *words) == 0
    assert not has_chunks(server)


def test_a_key_is_removed_only_with_a_confirmation(server, tmp_path):
    old, new = generate_kek(tmp_path / "old"), generate_kek(tmp_path / "new")
    back_up(server.store, sample("tz"), keks=[old, new])
    send_header(server, "X-Trans-Id")
    for option, code in (("--dry-run", 69), ("--yes", 69), ("--listings-are-current", 0)):
        assert bank(server, "key", "remove", old.id, option, query=f"&keyFiles={tmp_path}/new") == code


@pytest.mark.parametrize("words", [("verify-store",), GC, ("delete", BACKUP, "--yes")])
def test_a_store_that_lists_no_new_object_is_accepted_only_in_this_mode(server, words):
    back_up(server.store, sample("tz"))
    server.store.lag_lists(100)
    assert bank(server, *words) == 69
    assert bank(server, *words, query="&listingConsistency=Eventual") == 0


def test_a_wrong_setting_is_refused(server, capsys):
    assert bank(server, "list", query="&listingConsistency=true") == 64
    assert "listingConsistency: neither Eventual nor Strong" in capsys.readouterr().err


@pytest.mark.parametrize("setting", [None, "Eventual"])
def test_a_job_gets_the_setting(setting):
    s3 = {
        "endpoint": "https://s3",
        "bucket": "b",
        "credentialsSecretRef": {"name": "s3"},
        "listingConsistency": setting,
    }
    location = s3_location_of(BackupBankSpec.read({"site": SITE, "s3": s3}, "spec"), None)
    text = Job(request=GcRequest(50), access=JobAccess(BankConfig(location, CREDENTIALS, SITE))).model_dump_json()
    assert Job.model_validate_json(text).access.bank.location.listing_consistency == setting
