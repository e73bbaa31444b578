"""Tests how the files of a kubeconfig are merged. tests/contract/deploy/test_kubectl.py compares that with kubectl."""

import json
import sys
from pathlib import Path

import pytest
import yaml

from cinderbank.errors import InvalidSpec
from cinderbank.kube.client import find_operator_login
from cinderbank.kube.kubeconfig import Kubeconfig
from tests.fakes.kubeconfigs import MERGES, write_kubeconfigs

URL = "https://cluster.invalid"


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    write_kubeconfigs(tmp_path, URL)
    Path("far").mkdir()


def write_entry(kind, section, **more):
    Path(f"far/{kind}").write_text(json.dumps({f"{kind}s": [{"name": "staging", kind: section}], **more}))


@pytest.mark.parametrize("paths", MERGES)
def test_the_first_file_wins(paths, caplog):
    context, file, disagree = MERGES[paths]
    chosen = Kubeconfig(paths)
    assert (chosen.context, repr(context) in chosen.warning) == (context, disagree)
    assert find_operator_login(paths)().configuration.host == f"{URL}/{file}"
    assert caplog.messages == [chosen.warning] * disagree


def test_an_explicit_context_has_a_warning_only_if_its_entries_differ():
    assert not Kubeconfig("staging:namesake:production", "production").warning
    assert "cluster 'staging'" in Kubeconfig("staging:namesake:production", "staging").warning


def test_the_name_of_a_single_file_may_have_colons():
    Path("staging").rename("arn:production")
    assert Kubeconfig("arn:production").context == "staging"


@pytest.mark.parametrize(("kind", "key"), [("user", "client-certificate"), ("cluster", "certificate-authority")])
def test_a_path_is_relative_to_the_file_that_has_it(kind, key):
    write_entry(kind, {"server": URL, key: "missing.pem"})
    with pytest.raises(InvalidSpec, match=r"/far/missing\.pem"):
        Kubeconfig(f"far/{kind}:staging").log_in()


def test_a_refreshed_token_changes_only_its_user():
    credential = {"access_token": "new", "token_expiry": "2999-01-01T00:00:00Z"}
    Path("helper.py").write_text(f"print({json.dumps({'credential': credential})!r})")
    user = {"auth-provider": {"name": "gcp", "config": {"cmd-path": sys.executable, "cmd-args": "helper.py"}}}
    write_entry("user", user)
    chosen, before = Kubeconfig("far/user:staging"), Path("staging").read_text()
    write_entry("user", user, **{"current-context": "n"})
    chosen.log_in()
    saved = Path("far/user").read_text()
    assert yaml.safe_load(saved)["users"][0]["user"]["auth-provider"]["config"]["access-token"] == "new"
    assert "current-context: 'n'" in saved and Path("staging").read_text() == before
