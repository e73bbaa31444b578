"""How policies are described, and how the labels of a StatefulSet become a selector."""

import pytest

from cinderbank.api.view import view_as
from cinderbank.api.volume_backup_policy import VolumeBackupPolicySpec
from cinderbank.client.policy.descriptions import describe_policy, schedule_in_words
from cinderbank.client.policy.stateful_set_labels import exact_labels
from cinderbank.client.policy.updates import manager_of
from cinderbank.errors import InvalidSpec

APP, ROLE = {"app": "db"}, {"role": "server"}


@pytest.mark.parametrize(
    ("cron", "words"),
    [
        ("30 2 * * *", "every day at 02:30"),
        ("0 */7 * * *", "every day at 00:00, 07:00, 14:00 and 21:00"),
        ("5 */2 * * *", "every 2 hours at minute 5"),
        ("@hourly", "every hour at minute 0"),
        ("*/25 * * * *", "every hour at minute 0, 25 and 50"),
        ("*/15 9-17 * * mon-FRI", "every 15 minutes from 09:00 to 17:45 on Monday to Friday"),
        ("* * * * *", "every minute"),
        ("0 2 * JAN 0,6,7", "on Saturday and Sunday in January at 02:00"),
        ("0 2 L * *", "on the last day of every month at 02:00"),
        ("@yearly", "on day 1 of January at 00:00"),
    ],
)
def test_schedules_in_words(cron, words):
    assert schedule_in_words(cron) == words


@pytest.mark.parametrize(
    "cron", ["", "0 */5 * * *", "0 2 1 * MON", "0 2 * * FRI#2", "0 24 * * *", "*/0 * * * *", "0 0 2 * * *"]
)
def test_unusual_and_invalid_schedules_are_quoted(cron):
    assert schedule_in_words(cron) == f"cron schedule {cron}"


def test_selection_and_retention_in_words():
    selector = {"volumeNames": ["db-*"], "servers": {"names": ["web"]}, "exclude": {"metadata": {"backup": "no"}}}
    retention = {"keepLast": 2, "keepDaily": 0, "keepWithin": "3d", "dryRun": True}
    found = describe_policy(view_as(VolumeBackupPolicySpec, {"selector": selector, "retention": retention}))
    assert found["Selects"] == (
        "volumes named db-* and the volumes of server web, except volumes with the metadata backup=no"
    )
    assert found["Keeps"] == "the last 2, all within 3d of the newest (dry run: nothing is deleted)"
    invalid = describe_policy(view_as(VolumeBackupPolicySpec, {"selector": 1, "retention": "all"}))
    assert (invalid["Selects"], invalid["Keeps"]) == ("nothing", "all backups")


@pytest.mark.parametrize(
    ("metadata", "manager"),
    [
        ({"labels": APP}, ""),
        ({"annotations": {"argocd.argoproj.io/tracking-id": "shop:x/Y:a/b"}}, "Argo CD application shop"),
        ({"labels": {"app.kubernetes.io/managed-by": "Terraform"}}, "Terraform"),
    ],
)
def test_the_manager_of_a_policy(metadata, manager):
    assert manager_of({"metadata": metadata}) == manager


def labels_for(selector, templates, pvcs):
    templates = [{"metadata": {"name": name, "labels": labels}} for name, labels in templates.items()]
    spec = {"selector": {"matchLabels": selector}, "volumeClaimTemplates": templates}
    return exact_labels({"metadata": {"name": "db"}, "spec": spec}, pvcs, "team")


def test_labels_of_a_template_are_used_only_where_they_are_needed():
    both = APP | ROLE
    assert labels_for(APP, {"data": ROLE}, {}) == APP
    assert labels_for(APP, {"data": ROLE}, {"data-db-0": both, "data-db-7": both}) == APP
    assert labels_for(APP, {"data": ROLE}, {"data-db-0": both, "data-db-2-0": APP}) == both
    assert labels_for(None, {"data": both, "wal": ROLE}, {"data-db-0": both}) == ROLE


@pytest.mark.parametrize(
    ("selector", "templates", "pvcs", "said"),
    [
        (APP, {}, {}, "no volumeClaimTemplates"),
        (None, {"data": APP, "wal": ROLE}, {}, "no common label"),
        (APP, {"data": None}, {"data-db-0": APP, "data-db-1": {}}, "pvc -n team data-db-1 app=db"),
        (APP, {"data": None}, {"data-db-0": APP, "cache": APP}, "other PVCs: cache"),
    ],
)
def test_labels_that_select_too_much_or_too_little_are_refused(selector, templates, pvcs, said):
    with pytest.raises(InvalidSpec, match=said):
        labels_for(selector, templates, pvcs)


def test_a_pvc_that_the_pods_mount_without_a_template_is_not_left_out():
    pod = {"spec": {"volumes": [{"persistentVolumeClaim": {"claimName": "uploads"}}, {"emptyDir": {}}]}}
    spec = {"selector": {"matchLabels": APP}, "volumeClaimTemplates": [{"metadata": {"name": "data"}}], "template": pod}
    stateful_set = {"metadata": {"name": "db"}, "spec": spec}
    with pytest.raises(InvalidSpec, match=r"pvc -n team uploads app=db.*--selector app=db"):
        exact_labels(stateful_set, {"data-db-0": APP, "uploads": {}}, "team")
    assert exact_labels(stateful_set, {"data-db-0": APP, "uploads": APP}, "team") == APP
