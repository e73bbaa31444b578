"""Tests which buttons the page disables."""

from types import SimpleNamespace

import pytest

from cinderbank.api.view import BackupBank
from cinderbank.client.cluster import Cluster
from cinderbank.ui.mutations import MUTATIONS
from cinderbank.ui.permissions import find_refusals, may_do_everything
from tests.ui.samples import bank, team_bank


def user(allows):
    """A user in namespace shop, for whom the API server answers each access review with `allows`."""

    def review(path, body):
        assert path.endswith("/selfsubjectaccessreviews")
        return {"status": {"allowed": allows(body["spec"]["resourceAttributes"])}}

    return Cluster(SimpleNamespace(create=review), "shop")


def is_ours(asked):
    return asked.get("group") == "cinderbank.io" and asked.get("namespace") == "shop"


def test_a_reader_may_use_no_button():
    reader = user(lambda asked: is_ours(asked) and asked["verb"] in ("get", "list", "watch"))
    refusals = find_refusals(reader, [BackupBank(bank())])
    assert {action.partition("/")[0] for action in refusals} == {*MUTATIONS, "restore", "sync", "files"}
    assert "cinderbank-edit" in refusals["drill"] and "guestfish" not in refusals["files/main"]
    assert not may_do_everything(reader)


@pytest.mark.parametrize("raw", [bank(), team_bank()], ids=["own bank", "bank of the cluster"])
def test_an_editor_without_the_keys_is_shown_the_command_for_files(raw):
    refusals = find_refusals(user(is_ours), [BackupBank(raw)])
    assert list(refusals) == ["files/main"] and "cinderbank files get --pvc" in refusals["files/main"]


def test_a_role_may_name_the_secret_of_the_bank():
    owner = user(lambda asked: is_ours(asked) or (asked["resource"], asked.get("name")) == ("secrets", "bank"))
    assert find_refusals(owner, [BackupBank(bank())]) == {}


def test_only_the_buttons_that_need_a_missing_permission_are_disabled():
    careful = user(lambda asked: (asked["verb"], asked["resource"]) != ("delete", "volumebackups"))
    assert find_refusals(careful, []).keys() == {"delete/backup", "delete/point"}
