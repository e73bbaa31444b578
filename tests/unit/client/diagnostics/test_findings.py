"""Advice, findings about a cloud, and what leaves the user's machine."""

import json
import re
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from cinderbank.client.advice import advice_for, find_problems
from cinderbank.client.clouds import read_cloud
from cinderbank.client.cluster import credentials_of, parse_credentials
from cinderbank.client.diagnostics.doctor import encryption_finding, formats_finding, quota_finding, size_finding
from cinderbank.client.diagnostics.findings import Finding
from cinderbank.client.diagnostics.support_bundle import without_secrets
from cinderbank.errors import InvalidSpec
from cinderbank.facts import FreeQuota, VolumeFacts
from tests.environment.paths import CLONE

DB = VolumeFacts(id="1", name="db", status="in-use", size_gib=100)


def test_advice_is_the_row_of_the_docs() -> None:
    assert "hold" in advice_for("Held", "backup").action and "onDelete" in advice_for("Held", "restore").action
    assert advice_for("SnapshotInError") == advice_for("SnapshotNotFound") is not None
    assert advice_for("ImageInUse").action.startswith("docs/restore.md#")
    assert advice_for("Transferring") is None
    assert "kubectl" in advice_for("VolumesLeftOut").action
    assert "kubectl" not in advice_for("VolumesLeftOut", "in a shell").action


def test_advice_names_pages_by_their_path_in_the_repository() -> None:
    assert "the queue (docs/reference/timeouts.md#queues)" in advice_for("NoTransferSlot").meaning
    reasons = re.findall(r"^\| `(\w+)`", (CLONE / "docs/reference/reasons.md").read_text(), re.MULTILINE)
    pages = {page for reason in reasons for page in re.findall(r"[\w./-]+\.md", str(advice_for(reason)))}
    assert "docs/quota.md" in pages
    assert pages <= {str(page.relative_to(CLONE)) for page in CLONE.glob("docs/**/*.md")}


@pytest.mark.parametrize("cloud", ["shop", "paris/shop", "/", "a%2Fb"])
def test_credentials_as_text_keep_both_clouds(cloud: str) -> None:
    reference = {"nodesCloudName": "nodes", "cloudName": cloud, "secretName": "team"}
    policy = {"spec": {"template": {"spec": {"cloudCredentialsRef": reference}}}}
    assert parse_credentials(credentials_of(policy)) == reference


def test_a_command_of_the_advice_is_for_the_object() -> None:
    spec = {"bankRef": {"name": "far"}, "cloudCredentialsRef": {"secretName": "team", "cloudName": "$(x)"}}
    conditions = [{"type": "Ready", "status": "False", "reason": "AuthenticationFailed", "message": "401"}]
    raw = {
        "kind": "VolumeBackup",
        "metadata": {"namespace": "shop"},
        "spec": spec,
        "status": {"conditions": conditions},
    }
    [found] = find_problems(raw)
    assert "`cinderbank init --clouds-file FILE --bank far --credentials 'team/$(x)' -n shop`" in found.action


@pytest.mark.parametrize(
    ("found", "level", "text"),
    [
        (quota_finding(FreeQuota(1, 200), [DB]), "ok", "200 GiB"),
        (quota_finding(FreeQuota(1, 199), [DB]), "warning", "db (100 GiB)"),
        (quota_finding(FreeQuota(0, None), [DB]), "problem", "0 volumes"),
        (formats_finding(["raw", "qcow2"]), "warning", "refuses vdi"),
        (size_finding(None, [DB, replace(DB, name="big", size_gib=1025)]), "warning", "for big (1025 GiB)."),
        (size_finding(1000, [DB]), "warning", "1000 MiB left"),
        (encryption_finding([], [replace(DB, encrypted=True, volume_type="luks")]), "warning", "types: luks"),
    ],
)
def test_what_hurts_in_a_cloud(found: Finding, level: str, text: str) -> None:
    assert found.level == level and text in found.text


def test_a_bundle_has_no_field_in_which_people_keep_passwords() -> None:
    env = [{"name": "DB", "value": "hunter2"}, {"name": "CINDERBANK_LOG_LEVEL", "value": "debug"}]
    raw = {
        "metadata": {"name": "nightly", "annotations": {"last-applied": "hunter2"}},
        "spec": {"hooks": [{"before": "mysql -phunter2"}], "env": env},
        "status": {"source": {"metadata": {"root": "hunter2"}}, "message": "http://me:hunter2@proxy refuses"},
    }
    text = json.dumps(without_secrets([raw]))
    assert "hunter2" not in text and all(each in text for each in ("nightly", "debug", "proxy refuses"))


def test_only_the_chosen_cloud_is_read_with_its_password_and_ca(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("OS_CLOUD", raising=False)
    entry = "{cacert: ca.pem, auth: {auth_url: 'https://k', username: me, project_id: 0123}}"
    (tmp_path / "clouds.yaml").write_text(f"clouds: {{mine: {entry}, admin: {entry}}}")
    (tmp_path / "secure.yaml").write_text("clouds: {mine: {auth: {password: no}}, admin: {auth: {password: root}}}")
    (tmp_path / "ca.pem").write_text("PEM")
    found = read_cloud(tmp_path / "clouds.yaml", "mine")
    auth = {"auth_url": "https://k", "username": "me", "project_id": "0123", "password": "no"}
    assert (yaml.safe_load(found.clouds_yaml), found.authorities) == ({"clouds": {"mine": {"auth": auth}}}, b"PEM")
    with pytest.raises(InvalidSpec, match="--os-cloud: mine, admin"):
        read_cloud(tmp_path / "clouds.yaml", None)
