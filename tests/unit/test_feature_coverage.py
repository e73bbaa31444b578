"""`.ci/run` has a case on real services for each feature that the README lists."""

import os
import re
import subprocess
import sys

from tests.environment.paths import CLONE

CASES = {
    "Incremental backups": ["e2e/test_incremental.py"],
    "Policies": ["e2e/test_policy.py", "e2e/test_failback.py", "e2e/test_server_policy.py"],
    "Disaster recovery": ["e2e/test_disaster.py", "e2e/test_failback.py"],
    "Failback and planned moves": ["e2e/test_failback.py"],
    "Warm standby": ["e2e/test_standby.py::test_an_update_and_a_failover"],
    "Rollback": ["e2e/test_pvcs.py::test_a_pvc_is_replaced", "e2e/test_failback.py"],
    "Delta restore": ["e2e/test_delta.py", "contract/ceph/test_delta.py"],
    "Immutable backups": ["contract/bank/test_locks.py::test_no_keys_can_take_a_backup_away"],
    "Encryption": ["e2e/test_copies.py", "e2e/test_standby.py"],
    "copies": ["e2e/test_copies.py"],
    "Hooks": ["e2e/test_pods.py"],
    "drills": ["e2e/test_drill.py"],
    "File-level restore": ["contract/files/test_without_restore.py::test_a_file"],
    "Transports": ["e2e/test_pods.py", "e2e/test_incremental.py"],
    "Direct access to Ceph": ["contract/ceph/test_transport.py::test_a_change_that_only", "e2e/test_standby.py"],
    "Directory banks": ["contract/bank/test_directory.py::test_rclone", "e2e/test_import.py"],
    "Import": ["e2e/test_import.py", "contract/images/test_import.py"],
    "Self-service for teams": ["e2e/test_cluster_bank.py", "integration/test_team_isolation.py"],
    "Root disks": ["e2e/test_root_disk.py"],
    "Web UI": ["e2e/test_ui.py"],
    "Without Kubernetes": ["e2e/test_without_kubernetes.py"],
    "Upgrade": ["e2e/test_upgrade.py::test_the_operator_is_replaced_during_a_backup"],
}
"""The beginnings of test ids, below tests/."""


def test_each_feature_of_the_readme_has_a_case():
    section = (CLONE / "README.md").read_text().partition("\n## Features\n")[2].partition("\n## ")[0]
    features = set(re.findall(r"\*\*\[?(\w[\w -]*)(?:\]\(.*?\))?\*\*", section))
    assert features and features - CASES.keys() == set()


def test_no_case_is_left_to_the_nightly_run():
    cases = sorted({f"tests/{case}" for each in CASES.values() for case in each})
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", *{case.partition("::")[0] for case in cases}]

    selected = subprocess.check_output(command, cwd=CLONE, env=os.environ | {"CINDERBANK_NIGHTLY": ""}, text=True)

    assert [case for case in cases if not re.search(f"^{re.escape(case)}", selected, re.MULTILINE)] == []
