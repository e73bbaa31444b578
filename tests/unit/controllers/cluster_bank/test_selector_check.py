import pytest

from cinderbank.api.cluster_backup_bank import ClusterBackupBankSpec
from cinderbank.controllers.cluster_bank.selector_check import selector_error

NAME = "kubernetes.io/metadata.name"
S3 = {"endpoint": "https://s3.example.org", "bucket": "backups", "credentialsSecretRef": {"name": "s3"}}
SPEC = {
    "bank": {"site": "site-a", "s3": S3},
    "cloudCredentialsRef": {"secretName": "openstack", "cloudName": "openstack"},
    "namespaceSelector": {},
}


def expression(key, operator, *values):
    return {"namespaceSelector": {"matchExpressions": [{"key": key, "operator": operator, "values": values}]}}


@pytest.mark.parametrize(
    ("changes", "named"),
    [
        (expression(NAME, "In", "shop", "team-*"), "'team-*'"),
        (expression(NAME, "NotIn", "kube-system,kube-public"), "'kube-system,kube-public'"),
        (expression(NAME, "In", "Shop"), "'Shop'"),
        (expression(NAME, "In", "shop.example"), "'shop.example'"),
        (expression("tier", "In", "gold "), "'gold '"),
        (expression("example.org/*", "Exists"), "'example.org/*'"),
        ({"namespaceSelector": {"matchLabels": {"backup=true": ""}}}, "spec.namespaceSelector.matchLabels"),
        ({"namespaceSelector": {"matchLabels": {"team": "*"}}}, "'*'"),
        ({"policy": {"schedule": "@daily", "exclude": {"matchLabels": {"app": "cache-*"}}}}, "spec.policy.exclude"),
    ],
)
def test_what_no_label_can_match_is_named(changes, named):
    assert named in selector_error(ClusterBackupBankSpec.read(SPEC | changes, "spec")).message


@pytest.mark.parametrize(
    "changes",
    [
        {},
        expression(NAME, "In", "team-1"),
        expression("example.org/Tier", "In", "", "Gold_1.2"),
        expression("a", "Exists"),
    ],
)
def test_a_valid_selector_has_no_error(changes):
    assert selector_error(ClusterBackupBankSpec.read(SPEC | changes, "spec")) is None
