"""Runs the long tests: `make nightly [PARTS="model fuzz"]`.

Each line of output begins with its part. If a part fails, the later ones still run.
A table at the end shows all results, followed by the tests that failed, and the exit code is 1.
"""

from __future__ import annotations

import os
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests import rings

ROOT = Path(__file__).resolve().parent.parent
FUZZ_SECONDS = 600
SCHEDULES = 100_000
MUTANT_SCHEDULES = 10_000
"""The rarest mutant is found in one of some 1,600 schedules."""
INTERLEAVINGS = 2_000
"""Seeds of the real code under the deterministic scheduler."""
TWO_SITES_SECONDS = 900


def pytest(*words: str) -> list[str]:
    return ["-m", "pytest", "-q", "--timeout=0", "--durations=5", *words]


WITHOUT_RIG = {
    "model": ["-m", "tests.model", "--schedules", str(SCHEDULES), "--mutants", str(MUTANT_SCHEDULES)],
    "interleavings": pytest(
        "-n", "auto", "tests/crash/bank/test_interleaving.py", "tests/crash/bank/test_one_object_lost.py"
    ),
    "sweeps": ["-m", "tests.rings", "sweeps"],
    "releases": pytest("tests/unit/bank/test_earlier_releases.py"),
    "life": pytest("-n", "auto", "tests/life"),
    "memory": pytest("tests/unit/transfer/test_memory.py"),
    "schedules": pytest("-s", "tests/unit/policy", "tests/unit/controllers/policy"),
    "fuzz": ["-m", "tests.fuzz", "all", "--seconds", str(FUZZ_SECONDS)],
    "files": pytest("tests/contract/files", "tests/contract/images/test_nbd.py"),
    "sets": pytest("tests/crash/test_sets.py", "tests/unit/kube/test_hooks.py"),
    "watch": pytest("tests/unit/kube/test_watch.py"),
}
SIDE_BY_SIDE = {
    "two-sites": pytest("-s", "tests/e2e/test_two_sites.py"),
    "alerts": ["-m", "pytest", "-v", "tests/e2e/test_monitoring.py"],
    "people": pytest("tests/e2e/test_commands.py", "tests/e2e/test_failures.py"),
    "locks": pytest("-n", "4", "tests/e2e/test_stolen_keys.py", "tests/unit/bank/object_lock/test_active_attacker.py"),
    "boot": pytest("tests/e2e/test_boot.py", "tests/e2e/test_ui_files.py"),
    "shell": pytest("tests/e2e/test_without_kubernetes.py"),
    "ui": pytest("-s", "tests/e2e/test_ui.py"),
    "quota": pytest("tests/crash/test_quota.py", "tests/crash/test_ceph.py", "tests/e2e/test_quota.py"),
    "installed": pytest("tests/e2e/test_installed.py"),
}
"""They share the rig, each in a project of its own. The longest come first."""
AT_ONCE = 3
ALONE = {
    "hooks": pytest("-s", "tests/e2e/test_hooks.py", "tests/integration/test_sample_hooks.py"),
    "servers": pytest("-s", "tests/e2e/test_servers.py"),
    "waits": pytest("-m", "nightly", "tests/integration/test_kubernetes_jobs.py", "tests/e2e/test_images_on_ceph.py"),
    "upgrade": pytest("tests/e2e/test_upgrade.py", "tests/integration/test_earlier_installations.py"),
    "in-cluster": pytest("-s", "tests/e2e/test_in_cluster.py"),
    "swaps": pytest("-s", "tests/e2e/test_swap_races.py"),
    "devices": pytest(
        "-s", "tests/e2e/test_pvc_lifecycle.py", "tests/e2e/test_policy_rollback.py", "tests/e2e/test_devices.py"
    ),
    "ceph": pytest("-s", "tests/contract/ceph", "tests/e2e/test_ceph.py"),
    "rebuild": pytest("-s", "tests/e2e/test_rebuild.py"),
    "cloudnative-pg": pytest("-s", "tests/e2e/test_cloudnative_pg.py"),
    "failback": pytest("-s", "tests/e2e/test_failback.py"),
    "standby": pytest("-s", "tests/e2e/test_standby.py"),
    "standby-etcd": pytest("-s", "tests/integration/test_standby_etcd.py"),
    "standby-application": pytest("-s", "tests/e2e/test_standby_application.py"),
    "failover-cycles": pytest("-s", "tests/e2e/test_failover_cycles.py"),
    "old-cloud": pytest("-s", "tests/e2e/test_old_cloud.py"),
    # The last one: it leaves volumes that Cinder cannot delete.
    "contents": pytest("tests/e2e/test_image_content.py"),
}
PARTS = WITHOUT_RIG | SIDE_BY_SIDE | ALONE
NEEDS_RIG = {*SIDE_BY_SIDE, *ALONE}


def parts_of(path: Path) -> list[str]:
    """The parts that run the tests of this file. `path` is relative to the clone."""
    return [name for name, words in PARTS.items() if any(map(path.is_relative_to, words))]


def main(chosen: list[str]) -> int:
    """Exit code 0 when every part that was chosen passed."""
    unknown = [name for name in chosen if name not in PARTS]
    if unknown:
        print(f"no such part: {', '.join(unknown)}; there are {', '.join(PARTS)}", file=sys.stderr)
        return 64
    environment = {
        **os.environ,
        "PYTHONPATH": f"{ROOT / 'operator'}{os.pathsep}{ROOT}",
        "CINDERBANK_INTERLEAVINGS": str(INTERLEAVINGS),
        "CINDERBANK_NIGHTLY": "1",
        "CINDERBANK_TWO_SITES_SECONDS": str(TWO_SITES_SECONDS),
        "CINDERBANK_RING_REQUIRED": "1",
    }

    failures: list[str] = []

    def run(*arguments: str) -> int:
        return subprocess.run([sys.executable, *arguments], cwd=ROOT, env=environment, check=False).returncode

    def run_part(name: str) -> tuple[str, int, float]:
        started = time.monotonic()
        own = {"CINDERBANK_NIGHTLY_PART": name} if name in SIDE_BY_SIDE else {}
        code = run("-m", "tests.rig", "up") if name in ALONE else 0
        # The sweeps keep their usual sizes, because other parts run the larger ones.
        variables = None if name == "sweeps" else environment | own
        has_passed = not code and rings.run(name, [sys.executable, *PARTS[name]], failures, variables)
        return name, not has_passed, time.monotonic() - started

    names = [name for name in PARTS if name in chosen or not chosen]
    if NEEDS_RIG & set(names):
        run("-m", "tests.rig", "preflight", "nightly")  # only tells: `up` refuses what cannot work
    starts_rig = bool(NEEDS_RIG & set(names)) and run("-m", "tests.rig", "status", "--quiet") != 0
    rows = [run_part(name) for name in names if name in WITHOUT_RIG]
    if sharing := [name for name in names if name in SIDE_BY_SIDE]:
        run("-m", "tests.rig", "up")  # if this fails, so does each part
        with ThreadPoolExecutor(AT_ONCE) as pool:
            rows += pool.map(run_part, sharing)
    rows += [run_part(name) for name in names if name in ALONE]
    if starts_rig:
        run("-m", "tests.rig", "down")
    print("\npart            result    seconds")
    for name, code, seconds in rows:
        print(f"{name:<15} {'FAILED' if code else 'passed':<8} {seconds:8.0f}")
    print("", *failures, sep="\n")
    return int(any(code for _, code, _ in rows))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
