"""`init --key-file` with a Secret that already has encryption keys."""

from base64 import b64encode

import pytest

from cinderbank import cli
from cinderbank.kube.paths import secret_path
from tests.unit.cli.bank_config.test_file import no_variables  # noqa: F401
from tests.unit.cli.bank_config.test_temporary_credentials import in_profile, init, kube  # noqa: F401

KEYS = secret_path("default", "main-key")
WARNING = "already has other encryption keys"
pytestmark = pytest.mark.usefixtures("no_variables")


@pytest.fixture
def old_id(init, kube):  # noqa: F811
    """The ID of the key that a deleted bank has left in its Secret."""
    in_profile("first")
    for name in ("old.key", "new.key"):
        assert cli.main(["bank", "key", "generate", name]) == 0
    assert WARNING not in init("--key-file", "old.key")
    (entry,) = kube.objects[KEYS]["data"]
    return entry


def test_a_new_bank_names_the_keys_that_it_inherits_and_keeps_them(init, kube, old_id):  # noqa: F811
    said = init("--key-file", "new.key")
    assert f"{WARNING}, which will also decrypt this bank's backups: {old_id}." in said
    assert len(kube.objects[KEYS]["data"]) == 2


def test_the_same_key_under_another_name_is_no_other_key(init, kube, old_id):  # noqa: F811
    data = kube.objects[KEYS]["data"]
    data["current.key"] = data.pop(old_id)
    assert WARNING not in init("--key-file", "old.key")


def test_a_read_only_bank_gets_no_new_backups_to_warn_about(init, old_id):  # noqa: F811
    assert WARNING not in init("--key-file", "new.key", "--read-only")


def test_an_entry_that_is_no_key_does_not_stop_the_command(init, kube, old_id):  # noqa: F811
    kube.objects[KEYS]["data"]["notes"] = b64encode(b"not a key").decode()
    assert WARNING not in init("--key-file", "old.key")
