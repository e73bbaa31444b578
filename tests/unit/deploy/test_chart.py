"""Tests that advice names values of the chart which exist."""

import re
from pathlib import Path

import yaml

from cinderbank.config import Settings, env_variable_name

ROOT = Path(__file__).resolve().parents[3]
CHART = ROOT / "deploy/chart"
ADVICE = [ROOT / "docs" / name for name in ("reference/reasons.md", "troubleshooting.md")]
PAGES = [*ADVICE, *(ROOT / "docs" / name for name in ("alerts.md", "clouds.md", "kubernetes-volumes.md"))]


def test_each_value_that_advice_names_exists():
    texts = [path.read_text() for path in (*PAGES, *ROOT.glob("docs/reference/*.md"), *ROOT.glob("operator/**/*.py"))]
    named = {each for text in texts for each in re.findall(r"""chart's value["\s]+(?:f" )?`?(\w+(?:\.\w+)*)""", text)}
    assert {"jobs.resources.limits.memory", "replaceClaims", "settings.CINDERBANK_CSI_AUTH_URLS"} <= named
    values = yaml.safe_load((CHART / "values.yaml").read_text())
    values["settings"] = dict.fromkeys(map(env_variable_name, Settings.model_fields))
    for name in named:
        found = values
        for key in name.split("."):
            assert key in found, name
            found = found[key]


def test_no_advice_is_an_edit_that_the_next_upgrade_rejects_or_reverts():
    rows = [line for page in ADVICE for line in page.read_text().splitlines() if line.startswith("| ")]
    edit = re.compile(r"PodTemplate|Deployment `|set env|(?<!settings\.)CINDERBANK_|deploy/(?!hooks|samples)")
    with_helm = [re.split("[Ww]ithout Helm", row.rsplit(" | ", 1)[1])[0] for row in rows]
    assert [each for each in with_helm if edit.search(each)] == []
