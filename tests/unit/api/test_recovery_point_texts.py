"""Tests that RecoveryPoints show texts from a bank safely."""

import json
import unicodedata
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cinderbank.api.backup_bank import CatalogSpec
from cinderbank.api.recovery_point import (
    MAX_SERVER_BYTES,
    RecoveryPointStatus,
    point_labels,
    point_status,
    sanitize_tags,
    sanitize_text,
)
from cinderbank.backup.server_metadata import ServerDescription
from cinderbank.facts import PointKey, VolumeId
from cinderbank.ports.bank import CatalogFilter, ReadableBackup, UnreadableBackup
from tests.fakes.backups import BACKUP, NOW, SITE, VOLUME, describe

ABOUT = describe(b"x" * 5000)
KEY = PointKey(SITE, BACKUP, VOLUME)
HOSTILE = st.text(max_size=300) | st.sampled_from(
    ["\x1b[2J", "a\nb", "\u202eevil", "\ud800", "\x00", "x" * 5000, "../../etc", "{{ .Values }}"]
)


@given(HOSTILE, HOSTILE, st.dictionaries(HOSTILE, HOSTILE, max_size=40))
def test_any_text_is_bounded_and_harmless(name: str, description: str, tags: dict[str, str]) -> None:
    about = replace(ABOUT, volume_name=name, description=description, tags=tags)
    status = point_status(ReadableBackup(about, False), False, None, 1, NOW)
    text = json.dumps(status, ensure_ascii=False)
    assert len(text.encode()) < 25 << 10
    assert not any(unicodedata.category(each)[0] == "C" for each in text)
    assert len(status.get("tags", {})) <= 32
    RecoveryPointStatus.read(status, "status")
    labels = point_labels("main", KEY, ReadableBackup(about, False))
    assert set(labels) <= {
        f"cinderbank.io/{what}" for what in ("bank", "site", "volume-id", "backup-id", "volume-name")
    }
    assert all(len(value) <= 63 and value.isascii() for value in labels.values())


def test_what_a_backup_may_be_given_is_shown_as_it_is() -> None:
    tags = {f"{n:02d}{'ä' * 61}": "ö" * 65 for n in range(32)}
    assert sanitize_tags(tags) == tags
    assert list(sanitize_tags(dict.fromkeys(tags, "ö" * 255))) == list(tags)[:12]
    assert sanitize_text("größer, 日本語 🙂", 255) == "größer, 日本語 🙂"
    assert sanitize_text("x" * 256, 255) == "x" * 254 + "…"
    assert sanitize_text("a\u202eb\u2028c", 255) == "a\ufffdb\ufffdc"


def test_a_status_tells_what_one_chooses_by() -> None:
    status = point_status(ReadableBackup(ABOUT, True), False, None, 1, NOW)
    [ready] = status["conditions"]
    assert (ready["type"], ready["status"], ready["reason"]) == ("Ready", "True", "Mirrored")
    assert status["volumeName"] == "db"
    assert status["backupName"] == "nightly"
    assert status["snapshotTime"] == "2026-11-22T20:00:00Z"
    assert (status["sizeGiB"], status["sizeBytes"], status["encrypted"]) == (1, 5000, True)
    assert status["tags"] == {"kind": "full"}
    assert point_labels("main", KEY, ReadableBackup(ABOUT, True))["cinderbank.io/volume-name"] == "db"


@pytest.mark.parametrize(
    ("found", "degraded", "reason"),
    [
        (ReadableBackup(ABOUT, False), True, "DamageFound"),
        (UnreadableBackup("BankKeyMissing", "no key"), False, "BankKeyMissing"),
    ],
)
def test_what_can_not_be_restored_is_stalled(
    found: ReadableBackup | UnreadableBackup, degraded: bool, reason: str
) -> None:
    """kstatus: Failed, not in progress for ever."""
    first = point_status(found, degraded, None, 1, NOW)
    found_conditions = {each["type"]: (each["status"], each["reason"]) for each in first["conditions"]}
    assert found_conditions == {"Ready": ("False", reason), "Stalled": ("True", reason)}
    later = point_status(found, degraded, first["conditions"], 1, datetime(2027, 1, 1, tzinfo=UTC))
    assert [each["lastTransitionTime"] for each in later["conditions"]] == ["2026-11-22T20:00:00Z"] * 2


def test_the_spec_becomes_a_choice() -> None:
    spec = CatalogSpec.read(
        {"maxEntries": 5, "selector": {"sites": ["b"], "volumeIDs": [VOLUME.upper()], "maxAge": "24h"}}, "spec.catalog"
    )
    since = datetime(2026, 11, 21, 20, tzinfo=UTC)
    assert spec.to_choice(NOW) == CatalogFilter(5, frozenset("b"), frozenset({VolumeId(VOLUME)}), since)
    assert CatalogSpec().to_choice(NOW) == CatalogFilter(1000)


def test_the_description_of_a_server_is_harmless_or_left_out() -> None:
    def shown(text: str) -> Any:
        return point_status(ReadableBackup(replace(ABOUT, server=text), False), False, None, 1, NOW).get("server")

    good = {"id": "s", "name": "\x1b[2Jdb", "setID": "one", "volumes": [{"volumeID": VOLUME}]}
    assert shown(json.dumps(good))["name"] == "\ufffd[2Jdb"
    huge = good | {"ports": [{"network": "🙂" * 255}] * 32}
    for text in ("[" * 100_000, "\ud800", "{}", json.dumps(good | {"id": "../x"}), json.dumps(huge)):
        assert shown(text) is None


@pytest.mark.parametrize(("spare_bytes", "kept"), [(0, []), (20, ["configDrive"]), (4000, ["configDrive", "enabled"])])
def test_the_fields_of_ports_never_cost_the_description(spare_bytes, kept):
    ports = [{"network": "é" * 240}] * 24
    server = {"id": "s", "name": "db", "setID": "one", "volumes": [], "ports": ports, "securityGroups": [""] * 16}
    server["keyName"] = server["image"] = ""
    free_bytes = MAX_SERVER_BYTES - spare_bytes - ServerDescription.model_validate(server).size_bytes
    server["securityGroups"] = ["é" * (free_bytes // 32)] * 16
    server["keyName"] = "k" * (free_bytes % 32)
    server |= {"configDrive": True, "ports": [each | {"security": {"enabled": True}} for each in ports]}
    status = point_status(ReadableBackup(replace(ABOUT, server=json.dumps(server)), False), False, None, 1, NOW)
    assert [each for each in ("configDrive", "enabled") if each in json.dumps(status["server"])] == kept
