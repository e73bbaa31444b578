"""Runs the alerts in Prometheus' own test program, and renders what the chart makes of them."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

from cinderbank.kube.active_runs import CONFIG_MAP_NAME as RUNNING
from cinderbank.metrics import GAUGES, Metrics
from tests.environment.helm import helm
from tests.environment.up import up
from tests.fixtures.prometheus import CHART, DASHBOARD, RULES
from tests.fixtures.required import required_test_env

BANK = 'namespace="shop",name="main"'
POLICY = 'namespace="shop",name="nightly"'
STANDBY = 'namespace="shop",name="site-a"'
A, B = 'instance="a",pod="a"', 'instance="b",pod="b"'
DAY = 24 * 60

# Alert; its labels; the series, with a value a minute (`1x9`: ten times 1, `_x9`: nine times none); when it fires.
CASES: dict[str, tuple[str, str, dict[str, str], dict[int, bool]]] = {
    "the operator is gone, and comes back": (
        "CinderbankNoOperator",
        "",
        {f'cinderbank_leader{{namespace="here",{A}}}': "1x9 stale _x20 1x9"},
        {5: False, 15: False, 25: True, 35: False},
    ),
    "all stand by": (
        "CinderbankNoOperator",
        "",
        {f'cinderbank_leader{{namespace="here",{each}}}': "0x30" for each in (A, B)},
        {5: False, 15: True},
    ),
    "one works and one stands by": (
        "CinderbankNoOperator",
        "",
        {f'cinderbank_leader{{namespace="here",{A}}}': "0x30", f'cinderbank_leader{{namespace="here",{B}}}': "1x30"},
        {25: False},
    ),
    "a PVC of the cluster is unprotected, then its bank is not Ready, then PVCs are only pending": (
        "CinderbankClusterUnprotected",
        'name="cluster"',
        {
            f'cinderbank_cluster_bank_pvcs{{name="cluster",state="unprotected",{A}}}': "0x9 1x49 0x80",
            f'cinderbank_cluster_bank_pvcs{{name="cluster",state="pending",{A}}}': "2x140",
            f'cinderbank_cluster_bank_ready{{name="cluster",{A}}}': "1x49 0x39 1x50",
        },
        {35: False, 45: True, 55: True, 65: True, 91: False, 135: False},
    ),
    "a PVC is Lost and then restored, while another one stays unbound": (
        "CinderbankClusterUnprotected",
        'name="cluster"',
        {
            f'cinderbank_cluster_bank_pvcs{{name="cluster",state="unprotected",{A}}}': "0x120",
            f'cinderbank_cluster_bank_lost_pvcs{{name="cluster",{A}}}': "0x49 1x49 0x20",
            f'cinderbank_cluster_bank_unbound_pvcs{{name="cluster",{A}}}': "1x120",
            f'cinderbank_cluster_bank_ready{{name="cluster",{A}}}': "1x120",
        },
        {45: False, 75: False, 85: True, 101: False},
    ),
    "two policies of a suspended namespace see a volume that is detaching, and later one in use": (
        "CinderbankSuspendedInUse",
        'namespace="shop"',
        {f"cinderbank_policy_suspended_in_use{{{each},{A}}}": "1x2 0x16 1x19 0x9" for each in (POLICY, BANK)},
        {2: False, 8: False, 26: True, 41: False},
    ),
    "a move takes half an hour, and a later one is killed and continued": (
        "CinderbankMoveUnfinished",
        BANK,
        {f"cinderbank_bank_move_unfinished{{{BANK},{A}}}": "1x29 0x9 1x79 0x9"},
        {29: False, 70: False, 105: True, 122: False},
    ),
    "a team's own policy sees an attached volume": (
        "CinderbankSuspendedInUse",
        'namespace="shop"',
        {f"cinderbank_policy_{each}{{{POLICY},{A}}}": "1x30" for each in ("suspended_in_use", "team_owned")},
        {30: False},
    ),
    "a namespace is suspended for days, and then resumed without a backup": (
        "CinderbankNoGoodBackup",
        POLICY,
        {
            f"cinderbank_policy_volumes_selected{{{POLICY},{A}}}": f"3x{6 * DAY}",
            f"cinderbank_policy_namespace_suspended{{{POLICY},{A}}}": f"1x{3 * DAY} 0x{3 * DAY}",
        },
        {3 * DAY: False, 6 * DAY: True},
    ),
    "no PVC remains for a default policy": (
        "CinderbankNoGoodBackup",
        POLICY,
        {
            f"cinderbank_policy_volumes_selected{{{POLICY},{A}}}": f"0x{3 * DAY}",
            f"cinderbank_policy_ready{{{POLICY},{A}}}": f"1x{3 * DAY}",
        },
        {3 * DAY: False},
    ),
    "a policy selects nothing by mistake": (
        "CinderbankNoGoodBackup",
        POLICY,
        {f"cinderbank_policy_{each}{{{POLICY},{A}}}": f"0x{3 * DAY}" for each in ("volumes_selected", "ready")},
        {3 * DAY: True},
    ),
    "a short outage of a bank, and a long one": (
        "CinderbankBankNotReady",
        BANK,
        {f"cinderbank_bank_ready{{{BANK},{A}}}": "1x9 0x19 1x9 0x59 1x9"},
        {25: False, 35: False, 85: True, 101: False},
    ),
    "another replica takes over": (
        "CinderbankBankNotReady",
        BANK,
        {f"cinderbank_bank_ready{{{BANK},{A}}}": "0x39 stale", f"cinderbank_bank_ready{{{BANK},{B}}}": "_x44 0x39 1x9"},
        {35: True, 42: True, 46: True, 75: True, 86: False},
    ),
    "a check finds damage, the next one none": (
        "CinderbankBankNotIntact",
        BANK,
        {f"cinderbank_bank_intact{{{BANK},{A}}}": "1x9 0x59 1x9"},
        {5: False, 30: True, 71: False},
    ),
    "copies are late, and then made": (
        "CinderbankCopiesLate",
        BANK,
        {f"cinderbank_bank_copy_lag_seconds{{{BANK},{A}}}": f"0+60x{DAY + 120} 0x30"},
        {DAY: False, DAY + 100: True, DAY + 130: False},
    ),
    "a volume is later than the RPO": (
        "CinderbankRPONotMet",
        POLICY,
        {f"cinderbank_policy_rpo_met{{{POLICY},{A}}}": "1x9 0x59 1x9"},
        {30: False, 60: True, 71: False},
    ),
    "the backups grow old while the stored condition stays True": (
        "CinderbankRPONotMet",
        POLICY,
        {
            f"cinderbank_policy_rpo_met{{{POLICY},{A}}}": "1x130",
            f"cinderbank_policy_rpo_seconds{{{POLICY},{A}}}": "3600x130",
            f"cinderbank_policy_oldest_recovery_point_timestamp_seconds{{{POLICY},{A}}}": "0x119 7200x10",
        },
        {85: False, 95: True, 125: False},
    ),
    "a new policy with a long RPO waits for its first run": (
        "CinderbankNoGoodBackup",
        POLICY,
        {
            f"cinderbank_policy_volumes_selected{{{POLICY},{A}}}": f"3x{3 * DAY}",
            f"cinderbank_policy_rpo_seconds{{{POLICY},{A}}}": f"{8 * DAY * 60}x{3 * DAY}",
        },
        {3 * DAY: False},
    ),
    "backups fail, then the policy is not Ready, then all is well": (
        "CinderbankPolicyFailing",
        POLICY,
        {
            f"cinderbank_policy_backups_failing{{{POLICY},{A}}}": "1x99 0x220",
            f"cinderbank_policy_ready{{{POLICY},{A}}}": "1x99 0x199 1x20",
        },
        {230: False, 250: True, 310: False},
    ),
    "no backup in spite of a policy, and then one": (
        "CinderbankNoGoodBackup",
        POLICY,
        {
            f"cinderbank_policy_volumes_selected{{{POLICY},{A}}}": f"3x{3 * DAY}",
            f"cinderbank_policy_last_success_timestamp_seconds{{{POLICY},{A}}}": f"_x{2 * DAY + 60} {2 * DAY * 60}x99",
        },
        {2 * DAY - 10: False, 2 * DAY + 50: True, 2 * DAY + 70: False},
    ),
    "the last good backup of a policy is a week old": (
        "CinderbankNoGoodBackup",
        POLICY,
        {
            f"cinderbank_policy_volumes_selected{{{POLICY},{A}}}": f"3x{4 * DAY}",
            f"cinderbank_policy_last_success_timestamp_seconds{{{POLICY},{A}}}": f"-{6 * DAY * 60}x{4 * DAY}",
        },
        {3 * DAY - 10: False, 3 * DAY + 20: True},
    ),
    "a policy with an RPO has an alert of its own": (
        "CinderbankNoGoodBackup",
        POLICY,
        {
            f"cinderbank_policy_volumes_selected{{{POLICY},{A}}}": f"3x{3 * DAY}",
            f"cinderbank_policy_rpo_met{{{POLICY},{A}}}": f"0x{3 * DAY}",
        },
        {3 * DAY: False},
    ),
    "a drill fails, the next one succeeds": (
        "CinderbankDrillFailed",
        POLICY,
        {f"cinderbank_policy_drilled{{{POLICY},{A}}}": "1x9 0x599 1x9"},
        {300: False, 500: True, 611: False},
    ),
    "a standby falls behind, another replica takes over, and it catches up": (
        "CinderbankStandbyLagging",
        STANDBY,
        {
            f"cinderbank_standby_lag_seconds{{{STANDBY},{A}}}": "0+60x89 stale",
            f"cinderbank_standby_max_lag_seconds{{{STANDBY},{A}}}": "3600x89 stale",
            f"cinderbank_standby_lag_seconds{{{STANDBY},{B}}}": "_x94 5640+60x25 600+60x9",
            f"cinderbank_standby_max_lag_seconds{{{STANDBY},{B}}}": "_x94 3600x35",
        },
        {70: False, 80: True, 92: True, 96: True, 115: True, 121: False},
    ),
    "a standby is filled for hours; later it has a short repair, and a long problem": (
        "CinderbankStandbyNotReady",
        STANDBY,
        {
            f"cinderbank_standby_ready{{{STANDBY},{A}}}": "0x199 1x9 0x29 1x9 0x99 1x9",
            f"cinderbank_standby_lag_seconds{{{STANDBY},{A}}}": "_x200 0+60x159",
        },
        {195: False, 235: False, 300: False, 320: True, 351: False},
    ),
    "the first fill of a standby takes more than a day": (
        "CinderbankStandbyNotReady",
        STANDBY,
        {f"cinderbank_standby_ready{{{STANDBY},{A}}}": f"0x{DAY + 120} 1x30"},
        {DAY - 10: False, DAY + 100: True, DAY + 140: False},
    ),
    "an old standby is used up, or is created again": (
        "CinderbankStandbyNotReady",
        STANDBY,
        {
            f"cinderbank_standby_ready{{{STANDBY},{A}}}": f"1x{DAY} 0x{DAY + 120}",
            f"cinderbank_standby_lag_seconds{{{STANDBY},{A}}}": f"600x{DAY} stale",
        },
        {DAY + 200: False, 2 * DAY + 100: True},
    ),
    "a single change is missed, and the operator restarts": (
        "CinderbankChangeMissed",
        "",
        {f"cinderbank_missed_changes_total{{{A}}}": "0x19 1x99 0x120"},
        {10: False, 25: True, 180: True, 210: False},
    ),
    "something stays in a cloud, also while the operator restarts": (
        "CinderbankLeftInCloud",
        "",
        {
            f"cinderbank_left_in_cloud_objects{{{A}}}": f"2x1000 0x3 2x{DAY} 0x30",
            f"cinderbank_left_in_cloud_objects{{{B}}}": "0x3000",
        },
        {DAY - 10: False, DAY + 10: True, 1004 + DAY + 25: False},
    ),
    "the API server refuses a status, until the CRD is right": (
        "CinderbankStatusRefused",
        'outcome="refused"',
        {f'cinderbank_status_writes_total{{outcome="refused",{A}}}': "1x9 2+0.2x100 22x60"},
        {30: False, 60: True, 160: False},
    ),
    "a bug stops an object; the operator restarts, and then it is mended": (
        "CinderbankInternalError",
        'reason="InternalError"',
        {f'cinderbank_errors_total{{reason="InternalError",{A}}}': "1x9 2+0.05x100 1+0.05x100 6x90"},
        {60: False, 100: True, 150: True, 290: False},
    ),
    "a single internal error": (
        "CinderbankInternalError",
        'reason="InternalError"',
        {f'cinderbank_errors_total{{reason="InternalError",{A}}}': "1x9 2x200"},
        dict.fromkeys(range(0, 200, 10), False),
    ),
}

# The series of a fault, its labels, and the alert for an object of the administrator and for a team's own.
FAULTS = [
    ("bank", "ready", BANK, "CinderbankBankNotReady", "CinderbankTeamBankFailing"),
    ("bank", "intact", BANK, "CinderbankBankNotIntact", "CinderbankTeamBankFailing"),
    ("policy", "rpo_met", POLICY, "CinderbankRPONotMet", "CinderbankTeamRPONotMet"),
]
for kind, gauge, labels, critical, warning in FAULTS:
    # After an hour the ClusterBackupBank is deleted, so that the object is no longer a team's.
    series = {
        f"cinderbank_{kind}_{gauge}{{{labels},{A}}}": "0x120",
        f"cinderbank_{kind}_team_owned{{{labels},{A}}}": "1x59 0x60",
    }
    CASES[f"{kind}_{gauge} of a team is not critical"] = (critical, labels, series, {50: False, 100: True})
    CASES[f"{kind}_{gauge} of a team is a warning"] = (warning, labels, series, {50: True, 100: False})
OLD_BACKUPS_OF_A_TEAM = {
    f"cinderbank_policy_rpo_seconds{{{POLICY},{A}}}": "60x60",
    f"cinderbank_policy_oldest_recovery_point_timestamp_seconds{{{POLICY},{A}}}": "0x60",
    f"cinderbank_policy_team_owned{{{POLICY},{A}}}": "1x60",
}
CASES["old backups of a team are not critical"] = ("CinderbankRPONotMet", POLICY, OLD_BACKUPS_OF_A_TEAM, {50: False})
CASES["old backups of a team are a warning"] = ("CinderbankTeamRPONotMet", POLICY, OLD_BACKUPS_OF_A_TEAM, {50: True})


@pytest.fixture(scope="module")
def promtool() -> str:
    if shutil.which("promtool") is None:
        required_test_env()
        up(only=("promtool",))
    return "promtool"


def check(promtool: str, rules: Path, folder: Path, case: str) -> None:
    """One alert for each object, whatever replicas there are."""
    alert, labels, series, fires = CASES[case]
    firing = f'ALERTS{{alertname="{alert}",alertstate="firing"'
    told = ",".join(filter(None, [firing, f'severity="{RULES[alert]["labels"]["severity"]}"', labels]))
    test = {
        "interval": "1m",
        "input_series": [{"series": name, "values": values} for name, values in series.items()],
        "promql_expr_test": [
            {
                "expr": f"{firing}}}",
                "eval_time": f"{minute}m",
                "exp_samples": [{"labels": f"{told}}}", "value": 1}] if now else [],
            }
            for minute, now in fires.items()
        ],
    }
    every = "10m" if max(fires) >= DAY else "1m"  # days minute by minute take half a minute
    path = folder / "tests.yaml"
    path.write_text(yaml.safe_dump({"rule_files": [str(rules)], "evaluation_interval": every, "tests": [test]}))
    done = subprocess.run([promtool, "test", "rules", path], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("case", CASES)
def test_an_alert_fires_and_clears(promtool: str, tmp_path: Path, case: str) -> None:
    check(promtool, CHART / "alerts.yaml", tmp_path, case)


def test_every_alert_has_a_case() -> None:
    assert RULES.keys() == {alert for alert, *_ in CASES.values()}


def test_names_of_metrics_follow_prometheus_conventions(promtool: str) -> None:
    metrics = Metrics()
    metrics.count_at_scrape(lambda: {name: {("x",) * len(of): 1} for name, (of, _) in GAUGES.items()})
    done = subprocess.run([promtool, "check", "metrics"], input=metrics.render()[0], capture_output=True)
    assert (done.returncode, done.stdout + done.stderr) == (0, b"")


def test_the_chart_s_alerts_are_the_rule_file_s(promtool: str, tmp_path: Path) -> None:
    """Only the alert about the operator differs: another one in the cluster does not work for this one."""
    command = [helm(), "template", "cinderbank", CHART, "--namespace", "here", "--set", "monitoring.enabled=true"]
    command += ["--set", "monitoring.labels.release=prometheus", "--set", "monitoring.dashboard=true"]
    said = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout
    found = {each["kind"]: each for each in yaml.safe_load_all(said) if each and each["metadata"]["name"] != RUNNING}
    assert json.loads(found["ConfigMap"]["data"]["cinderbank.json"]) == DASHBOARD
    assert found["ConfigMap"]["metadata"]["labels"]["grafana_dashboard"] == "1"
    rule, monitor, service = (found[kind] for kind in ("PrometheusRule", "ServiceMonitor", "Service"))
    assert rule["metadata"]["labels"]["release"] == monitor["metadata"]["labels"]["release"] == "prometheus"
    assert monitor["spec"]["selector"]["matchLabels"].items() <= service["metadata"]["labels"].items()
    assert [each["port"] for each in monitor["spec"]["endpoints"]] == [
        each["name"] for each in service["spec"]["ports"]
    ]
    [group] = rule["spec"]["groups"]
    assert [each for each in group["rules"] if each != RULES[each["alert"]]] == group["rules"][:1]
    rules = tmp_path / "rules.yaml"
    rules.write_text(yaml.safe_dump(rule["spec"]))
    check(promtool, rules, tmp_path, "the operator is gone, and comes back")
    rules.write_text(rules.read_text().replace('"here"', '"there"'))
    with pytest.raises(AssertionError, match="CinderbankNoOperator"):
        check(promtool, rules, tmp_path, "one works and one stands by")
