"""The advice for a restore that finds no backup of a PVC in another namespace."""

import pytest

from cinderbank.client.advice import find_problems
from cinderbank.lineage import PVC_NAMESPACE_TAG

OF_CLUSTER = {"clusterBank": "cluster"}
OF_TEAM = {"secretName": "openstack", "cloudName": "openstack"}


@pytest.mark.parametrize(
    ("credentials", "tags", "names_the_guides"),
    [
        (OF_CLUSTER, {PVC_NAMESPACE_TAG: "shop"}, True),
        (OF_CLUSTER, {PVC_NAMESPACE_TAG: "staging"}, False),
        (OF_CLUSTER, {}, False),
        (OF_TEAM, {PVC_NAMESPACE_TAG: "shop"}, False),
    ],
)
def test_only_the_clusters_bank_needs_an_administrator_for_another_namespace(credentials, tags, names_the_guides):
    failed = {"type": "Ready", "status": "False", "reason": "NoBackupFits", "message": "none is similar"}
    restore = {
        "kind": "VolumeRestore",
        "metadata": {"namespace": "staging", "name": "data", "generation": 1},
        "spec": {"cloudCredentialsRef": credentials, "source": {"bank": {"selector": {"tags": tags}}}},
        "status": {"observedGeneration": 1, "phase": "Failed", "conditions": [failed]},
    }

    [problem] = find_problems(restore)

    assert (problem.reason, problem.message) == ("NoBackupFits", "none is similar")
    assert ("docs/staging.md" in problem.action) == names_the_guides
    assert ("docs/rename-namespace.md" in problem.action) == names_the_guides
