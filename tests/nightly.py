"""Runs the long tests: `make nightly [PARTS="model fuzz"]`.

Each line of output begins with its part. If a part fails, the later ones still run.
A table at the end shows all results, followed by the tests that failed, and the exit code is 1.
`python -m tests.nightly --list` prints the names of the parts as JSON.
"""

import json
import subprocess
import sys
import time
from collections.abc import Set
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests import suite_output, suites
from tests.environment.paths import CLONE
from tests.suite_output import Result
from tests.tiers import SELECTIONS

FUZZ_SECONDS = 600
SCHEDULES = 100_000
MUTANT_SCHEDULES = 10_000
"""The rarest mutant is found in one of some 1,600 schedules."""
INTERLEAVINGS = 2_000
"""Seeds of the real code under the deterministic scheduler."""
TWO_SITES_SECONDS = 900


def pytest(*words: str) -> list[str]:
    return ["-m", "pytest", "-q", "--timeout=0", "--durations=5", *words]


WITHOUT_TEST_ENV = {
    "model": [
        "-m",
        "tests.model",
        "--schedules",
        str(SCHEDULES),
        "--stale-schedules",
        str(SCHEDULES // 5),
        "--family-schedules",
        str(SCHEDULES),
        "--stale-family-schedules",
        str(SCHEDULES // 20),
        "--mutants",
        str(MUTANT_SCHEDULES),
    ],
    "interleavings": pytest(
        "-n", "auto", "tests/crash/bank/test_interleaving.py", "tests/crash/bank/test_one_object_lost.py"
    ),
    "sweeps": ["-m", "tests.suites", "sweeps"],
    "releases": pytest(
        "tests/unit/bank/test_earlier_releases.py",
        "tests/unit/bank/maintenance/test_families.py",
        "tests/unit/policy/test_run_decisions.py",
        "tests/unit/policy/test_kept_backups.py",
        "tests/unit/cli/backends/test_server_ports.py",
    ),
    "life": pytest("-n", "auto", "--dist", "worksteal", "tests/simulation"),
    "memory": pytest("tests/unit/transfer/test_memory.py"),
    "schedules": pytest("-s", "tests/unit/policy", "tests/unit/controllers/policy"),
    "fuzz": ["-m", "tests.fuzz", "all", "--seconds", str(FUZZ_SECONDS)],
    "files": pytest("tests/contract/files", "tests/contract/images/test_nbd.py"),
    "ceph-18": ["-m", "tests.contract.ceph.release", "18.2"],
    "ceph-20": ["-m", "tests.contract.ceph.release", "20.2"],
    "sets": pytest("tests/crash/test_sets.py", "tests/unit/kube/test_hooks.py"),
    "watch": pytest("tests/unit/kube/test_watch.py"),
}
SIDE_BY_SIDE = {
    "two-sites": pytest("-s", "tests/e2e/test_concurrent_sites_soak.py"),
    "alerts": ["-m", "pytest", "-v", "tests/e2e/test_monitoring.py"],
    "rough-store": pytest("-s", "tests/e2e/test_rough_store.py"),
    "people": pytest("tests/e2e/test_commands.py", "tests/e2e/test_failures.py"),
    "locks": pytest("-n", "4", "tests/e2e/test_stolen_keys.py", "tests/unit/bank/object_lock/test_active_attacker.py"),
    "boot": pytest("tests/e2e/test_boot.py", "tests/e2e/test_ui_files.py"),
    "shell": pytest("tests/e2e/test_without_kubernetes.py", "tests/unit/cli/backends/test_leftovers.py"),
    "ui": pytest("-s", "tests/e2e/test_ui.py"),
    "ui-overview": pytest("-s", "tests/e2e/test_ui_overview.py"),
    "quota": pytest("tests/crash/test_quota.py", "tests/crash/test_ceph.py", "tests/e2e/test_quota.py"),
    "installed": pytest("tests/e2e/test_installed.py"),
    "stores": pytest("tests/contract/bank"),
}
"""They share the test environment, each in a project of its own. The longest come first."""
AT_ONCE = 3
ALONE = {
    "hooks": pytest("-s", "tests/e2e/test_hooks.py", "tests/integration/test_sample_hooks.py"),
    "servers": pytest("-s", "tests/e2e/test_servers.py"),
    "root-disks": pytest(
        "-s",
        "tests/contract/openstack/test_nova.py",
        *(f"tests/e2e/test_root_disk_{each}.py" for each in ("guest", "cli", "failures")),
    ),
    "server-networks": pytest(
        "-s", "tests/contract/openstack/test_server_ports.py", "tests/e2e/test_server_project.py"
    ),
    "servers-on-ceph": pytest("-s", "tests/e2e/test_servers_on_ceph.py"),
    "waits": pytest("-m", "nightly", "tests/integration/test_kubernetes_jobs.py", "tests/e2e/test_images_on_ceph.py"),
    "upgrade": pytest("tests/e2e/test_upgrade.py", "tests/integration/test_earlier_installations.py"),
    "in-cluster": pytest("-s", "tests/e2e/test_in_cluster.py"),
    "swaps": pytest("-s", "tests/e2e/test_rollback_races.py"),
    "devices": pytest(
        "-s", "tests/e2e/test_pvc_lifecycle.py", "tests/e2e/test_policy_rollback.py", "tests/e2e/test_devices.py"
    ),
    "ceph": pytest("-s", "tests/contract/ceph", "tests/e2e/test_ceph.py"),
    "swift": ["-m", "tests.contract.swift", "-q", "--durations=5", "tests/contract/bank", "tests/contract/swift"],
    "rebuild": pytest("-s", "tests/e2e/test_rebuild.py"),
    "cluster-bank": pytest(
        "-s",
        "tests/e2e/test_cluster_bank.py",
        "tests/e2e/test_cluster_bank_defaults.py",
        "tests/e2e/test_cluster_bank_recovery.py",
        "tests/e2e/test_cluster_bank_tasks.py",
        "tests/e2e/test_cluster_bank_stolen_keys.py",
    ),
    "team-files": pytest("-s", "tests/e2e/test_team_files.py"),
    "drill": pytest("-s", "tests/e2e/test_drill_command.py"),
    "cloudnative-pg": pytest("-s", "tests/e2e/test_cloudnative_pg.py"),
    "flux": pytest("-s", "tests/e2e/test_flux.py"),
    "velero": pytest("-s", "tests/e2e/test_velero.py"),
    "failback": pytest("-s", "tests/e2e/test_failback.py"),
    "move": pytest("-s", "tests/e2e/test_move.py"),
    "delta": pytest("-s", "tests/e2e/test_delta.py", "tests/e2e/test_delta_cleanup.py"),
    "standby": pytest("-s", "tests/e2e/test_standby.py"),
    "standby-etcd": pytest("-s", "tests/integration/test_standby_etcd.py"),
    "standby-application": pytest("-s", "tests/e2e/test_standby_application.py"),
    "failover-cycles": pytest("-s", "tests/e2e/test_failover_cycles.py"),
    "old-cloud": pytest("-s", "tests/e2e/test_old_cloud.py"),
    # The last one: it leaves volumes that Cinder cannot delete.
    "contents": pytest("tests/e2e/test_image_content.py"),
}


NAMED_PATHS = [
    word for words in (WITHOUT_TEST_ENV | SIDE_BY_SIDE | ALONE).values() for word in words if word.startswith("tests/")
]


def variants_of(suite: str, *options: str) -> list[str]:
    """The suite together with its nightly tests, without the files that the parts above run."""
    return pytest(*SELECTIONS[suite].arguments(), *(f"--ignore={each}" for each in NAMED_PATHS), *options)


VARIANTS = {
    "integration": variants_of("integration"),
    "contract": variants_of("contract", *suites.SIDE_BY_SIDE),
    "e2e": variants_of("e2e", *suites.SIDE_BY_SIDE),
    "e2e-alone": variants_of("e2e-alone"),
}
PARTS = WITHOUT_TEST_ENV | SIDE_BY_SIDE | VARIANTS | ALONE
NEEDS_TEST_ENV = PARTS.keys() - WITHOUT_TEST_ENV.keys()


def has_part(path: Path, marks: Set[str]) -> bool:
    """Whether a part runs a test with these marks. `path` is relative to the clone."""
    return any(map(path.is_relative_to, NAMED_PATHS)) or any(SELECTIONS[each].has(path, marks) for each in VARIANTS)


def main(chosen: list[str]) -> int:
    """Exit code 0 when every part that was chosen passed."""
    if chosen == ["--list"]:
        print(json.dumps(list(PARTS)))
        return 0
    unknown = [name for name in chosen if name not in PARTS]
    if unknown:
        print(f"no such part: {', '.join(unknown)}; there are {', '.join(PARTS)}", file=sys.stderr)
        return 64
    began = time.monotonic()
    usual = suites.environment() | {"CINDERBANK_NO_SKIPS": "1"}
    environment = usual | {
        "CINDERBANK_INTERLEAVINGS": str(INTERLEAVINGS),
        "CINDERBANK_NIGHTLY": "1",
        "CINDERBANK_TWO_SITES_SECONDS": str(TWO_SITES_SECONDS),
    }

    def test_env(*arguments: str) -> bool:
        return (
            subprocess.run(
                [*suites.ENVIRONMENT_COMMAND, *arguments], cwd=CLONE, env=environment, check=False
            ).returncode
            == 0
        )

    def run_part(name: str) -> Result:
        is_ready = name not in VARIANTS | ALONE or test_env("up")
        # Adding Barbican restarts a Cinder, which would disturb the tests that run in parallel.
        if not is_ready or (name in VARIANTS and not test_env("up", "--only", "barbican")):
            return Result(name, has_passed=False, remark="not run, because the test environment did not start")
        own = {"CINDERBANK_NIGHTLY_PART": name} if name in SIDE_BY_SIDE else {}
        # The sweeps keep their usual sizes, because other parts run the larger ones.
        variables = usual if name == "sweeps" else environment | own
        suite_output.run(result := Result(name), [sys.executable, *PARTS[name]], variables)
        return result

    names = [name for name in PARTS if name in chosen or not chosen]
    if NEEDS_TEST_ENV & set(names):
        test_env("preflight", "nightly")  # only tells: `up` refuses what cannot work
    starts_test_env = bool(NEEDS_TEST_ENV & set(names)) and not test_env("status", "--quiet")
    results = [run_part(name) for name in names if name in WITHOUT_TEST_ENV]
    if sharing := [name for name in names if name in SIDE_BY_SIDE]:
        test_env("up")  # if this fails, so does each part
        with ThreadPoolExecutor(AT_ONCE) as pool:
            results += pool.map(run_part, sharing)
    results += [run_part(name) for name in names if name in VARIANTS | ALONE]
    if starts_test_env:
        test_env("down")
    return suite_output.report("part", results, time.monotonic() - began)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
