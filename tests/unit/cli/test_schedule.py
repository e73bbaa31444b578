"""`cinderbank schedule -o yaml`, which needs no cluster. tests/e2e/test_commands.py creates and changes policies."""

import shlex

import pytest
import yaml

from cinderbank import cli
from cinderbank.api.volume_backup_policy import VolumeBackupPolicySpec

ID = "11111111-2222-4333-8444-555555555555"


@pytest.fixture
def schedule(bank_file, capsys, monkeypatch):
    monkeypatch.setenv("TZ", "Europe/Paris")

    def schedule(words, code=0):
        try:
            found = cli.main(["schedule", *shlex.split(words), "-o", "yaml"])
        except SystemExit as end:
            found = end.code
        out, err = capsys.readouterr()
        assert found == code, err
        return err if code else yaml.safe_load(out)

    return schedule


def test_the_defaults(schedule):
    template = {
        "bankRef": {"name": "main"},
        "cloudCredentialsRef": {"secretName": "openstack", "cloudName": "openstack"},
    }
    assert schedule("db") == {
        "apiVersion": "cinderbank.io/v1alpha1",
        "kind": "VolumeBackupPolicy",
        "metadata": {"name": "db"},
        "spec": {
            "schedule": "0 2 * * *",
            "timeZone": "Europe/Paris",
            "selector": {"volumeNames": ["db"]},
            "template": {"spec": template},
            "rpo": "26h",
        },
    }


@pytest.mark.parametrize(
    ("words", "field", "value"),
    [
        (
            f"{ID} 'db-*' --exclude db-9",
            "selector",
            {"volumeIDs": [ID], "volumeNames": ["db-*"], "exclude": {"volumeNames": ["db-9"]}},
        ),
        ("--all-volumes", "selector", {"volumeNames": ["*"]}),
        ("-l app=db,tier=gold", "selector", {"persistentVolumeClaims": {"matchLabels": {"app": "db", "tier": "gold"}}}),
        (
            f"--server web --server {ID} --property backup=yes",
            "selector",
            {"servers": {"ids": [ID], "names": ["web"], "rootDisks": True}, "metadata": {"backup": "yes"}},
        ),
        (
            f"--all-volumes --server '*' --root-disk --exclude old --exclude {ID}",
            "selector",
            {
                "volumeNames": ["*"],
                "servers": {"names": ["*"], "rootDisks": True},
                "exclude": {"volumeIDs": [ID], "volumeNames": ["old"], "servers": {"ids": [ID], "names": ["old"]}},
            },
        ),
        ("--all-volumes --exclude old", "selector", {"volumeNames": ["*"], "exclude": {"volumeNames": ["old"]}}),
        ("--server web --no-root-disk", "selector", {"servers": {"names": ["web"], "rootDisks": False}}),
        (
            "--server web --set selector.servers.rootDisks=false",
            "selector",
            {"servers": {"names": ["web"], "rootDisks": False}},
        ),
        ("'a: {b}\n- #c' no", "selector", {"volumeNames": ["a: {b}\n- #c", "no"]}),
        ("db --daily-at 11:30pm", "schedule", "30 23 * * *"),
        ("db --daily-at 0:00", "schedule", "0 0 * * *"),
        ("db --cron '0 2 * * MON-FRI'", "rpo", "74h"),
        ("db --cron @monthly", "rpo", None),
        ("db --rpo '1.5 days'", "rpo", "1d12h"),
        ("db --keep-daily 7 --keep-within '6 months'", "retention", {"keepDaily": 7, "keepWithin": "186d"}),
    ],
)
def test_options(schedule, words, field, value):
    spec = schedule(words)["spec"]
    assert spec.get(field) == value
    VolumeBackupPolicySpec.read(spec, "spec")


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("", "name what to back up"),
        ("db --all-volumes", "not both"),
        ("db --cron '@every 24h'", "five fields"),
        ("db --daily-at 25:00", "not a time of day"),
        ("db --keep-within 6m", "mo is months"),
        ("db --keep-daily 0", "all keep rules are 0"),
        ("db --rpo 31d", "spec.rpo"),
        ("db --time-zone Paris", "Europe/Paris"),
        ("--selector data", "kubectl label pvc"),
        ("db --bank bank.yaml", "bank prune"),
    ],
)
def test_what_would_not_work_is_refused(schedule, words, said):
    assert said in schedule(words, 64)
