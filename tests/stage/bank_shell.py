"""Runs `cinderbank bank` as a process."""

import json
import os
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from tests.rig.sigv4 import Keys
from tests.stage.operator_process import ROOT

OVERTAKEN = 75
DELETES_REFUSED = 1
LIMIT_SECONDS = 600.0
"""The timeout is generous: it only has to detect a hang."""


class BankShell:
    """Uses the bank below `prefix` in the rig's bucket. Writes its bank file into `folder`."""

    def __init__(
        self,
        folder: Path,
        environment: Mapping[str, str],
        prefix: str,
        site: str,
        *,
        endpoint: str | None = None,
        keys: Keys | None = None,
    ) -> None:
        keys = keys or Keys(environment["S3_ACCESS_KEY"], environment["S3_SECRET_KEY"])
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "id").write_text(keys.access_key)
        (folder / "secret").write_text(keys.secret_key)
        self.file = folder / "bank.yaml"
        rows = {
            "endpoint": endpoint or environment["S3_ENDPOINT"],
            "bucket": environment["S3_BUCKET"],
            "prefix": prefix,
            "site": site,
            "accessKeyIDFile": "id",
            "secretAccessKeyFile": "secret",
        }
        self.file.write_text(json.dumps(rows))  # JSON is YAML

    def collect(self) -> dict[str, Any]:
        """Run `gc --run` without a limit on deletions, and return its report. `refusal` is set if another collection
        was faster, and `refusedDeletes` if the keys may not delete what another site has given up."""
        words = ["gc", "--run", "--max-delete-percent", "100", "-o", "json"]
        done = subprocess.run(
            [sys.executable, "-m", "cinderbank", "bank", *words, "--bank", str(self.file)],
            env={**os.environ, "PYTHONPATH": str(ROOT / "operator")},
            capture_output=True,
            text=True,
            timeout=LIMIT_SECONDS,
        )
        # An error ends it without a report: another collection has just freed what this one had listed.
        report = dict(json.loads(done.stdout)) if done.stdout else {"refusal": done.stderr}
        usual_code = DELETES_REFUSED if report.get("refusedDeletes") else 0
        assert done.returncode in (usual_code, OVERTAKEN), done.stderr + done.stdout
        assert not report.get("kept"), done.stderr + done.stdout
        return report
