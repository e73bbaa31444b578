"""A real Prometheus that scrapes one operator, and evaluates the chart's alerts with shorter durations."""

import json
import re
import subprocess
import time
import urllib.request
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import yaml

from tests.stage.cloud import until
from tests.stage.operator_process import ROOT, free_port

CHART = ROOT / "deploy/chart"
RULES = {
    rule["alert"]: rule
    for group in yaml.safe_load((CHART / "alerts.yaml").read_text())["groups"]
    for rule in group["rules"]
}
DASHBOARD = json.loads((CHART / "dashboard.json").read_text())
QUERIES = [target for panel in DASHBOARD["panels"] for target in panel.get("targets", ())]


def shortened(rule: dict[str, Any]) -> dict[str, Any]:
    """The rule with `for` of 15 s, ages of two minutes instead of days, and ranges of a twentieth. Shorter ranges would
    fit between two of the operator's retries."""
    expr = re.sub(r"(\d+ \* )?86400", "120", rule["expr"])
    expr = re.sub(r"\[(\d+)([mh])]", lambda each: f"[{int(each[1]) * {'m': 60, 'h': 3600}[each[2]] // 20}s]", expr)
    return {**rule, "expr": expr, "for": "15s"}


class Prometheus:
    """Runs until `close`. Its data and its log are in `folder`."""

    def __init__(self, folder: Path, operator_port: int) -> None:
        # The labels that a ServiceMonitor adds. `namespace` must not replace that of a BackupBank.
        labels = {"namespace": "cinderbank-system", "pod": "cinderbank-operator-0"}
        target = {"targets": [f"127.0.0.1:{operator_port}"], "labels": labels}
        settings = {
            "global": {"scrape_interval": "3s", "evaluation_interval": "3s"},
            "rule_files": ["rules.yaml"],
            "scrape_configs": [{"job_name": "cinderbank", "honor_labels": True, "static_configs": [target]}],
        }
        group = {"name": "cinderbank", "rules": [shortened(rule) for rule in RULES.values()]}
        (folder / "rules.yaml").write_text(yaml.safe_dump({"groups": [group]}))
        (folder / "prometheus.yaml").write_text(yaml.safe_dump(settings))
        self._address = f"127.0.0.1:{free_port()}"
        options = ["--config.file=prometheus.yaml", "--storage.tsdb.path=data", f"--web.listen-address={self._address}"]
        with open(folder / "prometheus.log", "wb") as log:
            self._process = subprocess.Popen(["prometheus", *options], cwd=folder, stdout=log, stderr=log)

    def close(self) -> None:
        self._process.kill()
        self._process.wait()

    def wait_for_operator(self) -> None:
        def is_scraped() -> bool:
            try:
                return bool(self.query("cinderbank_leader == 1"))
            except OSError:
                return False

        until(is_scraped, 240, "a scrape of the operator")

    def alerts(self, **labels: str) -> list[dict[str, Any]]:
        """The pending and firing alerts that have these labels."""
        return [each for each in self._get("alerts")["alerts"] if labels.items() <= each["labels"].items()]

    def query(self, expr: str, last_seconds: int = 0) -> list[tuple[dict[str, str], float]]:
        """Labels and value of each sample, now or in the last seconds. NaN is left out."""
        now = time.time()
        found = self._get("query_range", query=expr, start=now - last_seconds, end=now, step=3)["result"]
        return [(each["metric"], float(value)) for each in found for _, value in each["values"] if value != "NaN"]

    def _get(self, path: str, **parameters: object) -> Any:
        with urllib.request.urlopen(
            f"http://{self._address}/api/v1/{path}?{urlencode(parameters)}", timeout=60
        ) as said:
            return json.load(said)["data"]
