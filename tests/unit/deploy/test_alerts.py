"""Tests that the alerts and the dashboard use metrics that exist, and that docs/alerts.md explains each alert."""

import re
from pathlib import Path
from typing import Any

import pytest

from cinderbank.metrics import Metrics, render_metrics_reference
from tests.fixtures.prometheus import QUERIES, RULES

ROOT = Path(__file__).resolve().parents[3]


@pytest.mark.parametrize("rule", RULES.values(), ids=lambda rule: rule["alert"])
def test_metrics_and_labels_exist(rule: dict[str, Any]) -> None:
    labels = Metrics().labels
    used = re.findall(r"\bcinderbank_(\w+?)(?:_total)?\b(?:{(\w+)=)?", rule["expr"])
    assert used
    assert [name for name, label in used if name not in labels or (label and label not in labels[name])] == []
    told = set(re.findall(r"\$labels\.(\w+)", rule["annotations"]["summary"]))
    assert all(told <= set(labels[name]) for name, _ in used)


def test_the_metrics_of_the_dashboard_exist() -> None:
    used = re.findall(r"\b(cinderbank_\w+?)(?:_count|_bucket)?\b", " ".join(each["expr"] for each in QUERIES))
    assert used
    assert set(used) <= set(re.findall(r"`(\w+)`", render_metrics_reference()))


def test_every_alert_has_its_section_and_every_section_its_alert() -> None:
    sections = re.findall(r"^## (Cinderbank\w+)$", (ROOT / "docs/alerts.md").read_text(), re.MULTILINE)
    assert sections == [rule["alert"] for rule in RULES.values()]
    pages = [rule["annotations"]["runbook"] for rule in RULES.values()]
    assert pages == [f"docs/alerts.md#{section.lower()}" for section in sections]
