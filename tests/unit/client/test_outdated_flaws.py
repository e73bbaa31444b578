"""A completed backup leaves the problems once a later one has overcome its flaw."""

import pytest

from cinderbank.client.outdated_flaws import without_outdated_flaws

HELD = {"Together": ("True", "TakenTogether")}
SPLIT = {"Together": ("False", "SetExceedsQuota")}


def backup(day, conditions, volume="db", bank="main"):
    conditions = {"Ready": ("True", "Committed")} | conditions
    listed = [{"type": kind, "status": status, "reason": reason} for kind, (status, reason) in conditions.items()]
    return {
        "kind": "VolumeBackup",
        "metadata": {"uid": str(day), "namespace": "shop", "creationTimestamp": f"2026-03-0{day}T02:00:00Z"},
        "spec": {"bankRef": {"name": bank}},
        "status": {"observedGeneration": 1, "conditions": listed, "source": {"volumeID": volume}},
    }


@pytest.mark.parametrize(
    ("flaws", "other", "stays"),
    [
        pytest.param(SPLIT, backup(3, HELD), False, id="a later set was taken together"),
        pytest.param(SPLIT, backup(1, HELD), True, id="only an earlier one was"),
        pytest.param(SPLIT, backup(3, SPLIT), True, id="the quota is still too small"),
        pytest.param(SPLIT, backup(3, {}), True, id="a backup without a set proves nothing"),
        pytest.param(SPLIT, backup(3, HELD, volume="logs"), True, id="another volume"),
        pytest.param(SPLIT, backup(3, HELD, bank="second"), True, id="another bank"),
        pytest.param(SPLIT, backup(3, HELD | {"Ready": ("False", "BackupGone")}), True, id="the later one is lost"),
        pytest.param(SPLIT | {"Consistent": ("False", "HookFailed")}, backup(3, HELD), True, id="another flaw"),
        pytest.param(SPLIT | {"Ready": ("False", "BackupGone")}, backup(3, HELD), True, id="it is lost itself"),
    ],
)
def test_which_flaws_stay(flaws, other, stays):
    flawed = backup(2, flaws)
    assert without_outdated_flaws([flawed, other]) == ([flawed, other] if stays else [other])
