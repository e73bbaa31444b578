"""Runs of a policy in which some backups or hooks fail."""

from cinderbank.policy.volume_selection import RUN_LABEL, VOLUME_LABEL
from tests.unit.controllers.policy.test_reconciler import BACKUPS, HOUR, TEMPLATE

HOOK = {"name": "db", "podSelector": {"matchLabels": {"app": "db"}}, "before": "lock", "onError": "Continue"}
HOOKED = {"spec": {**TEMPLATE["spec"], "hooks": [HOOK]}}


def number_of(raw):
    return int(raw["metadata"]["labels"][VOLUME_LABEL][:8], 16)


def running(house):
    """The stored objects of the backups without a status, by the number of their volume."""
    new = (each for each in house.children() if not each.get("status"))
    return {number_of(each): house.kube.objects[f"{BACKUPS}/{each['metadata']['name']}"] for each in new}


def later(house, seconds=HOUR):
    house.clock.advance(seconds)
    house.settle()


def finish(house, failing=(), *, held=True, lost=(), phase="Failed"):
    new = running(house)
    house.end()
    for number, raw in new.items():
        status = house.kube.objects[f"{BACKUPS}/{raw['metadata']['name']}"]["status"]
        [volume] = [each for each in house.clouds.found if each.id == raw["spec"]["source"]["volumeID"]]
        status["source"] = {"name": volume.name, "metadata": dict(volume.metadata)}
        if raw["spec"].get("hooks"):
            status["conditions"] = [{"type": "Consistent", "status": str(held)}]
        if number in failing:
            status["phase"] = phase
        if number in lost:
            house.not_held.add(status["backupID"])
    house.settle()


def run_daily(house, count, failing=(), **how):
    for _ in range(count):
        later(house, 24 * HOUR)
        finish(house, failing, **how)


def kept(house, number=1):
    """The days, counted from 1, of the Completed backups of a volume."""
    ours = (each for each in house.children() if number_of(each) == number)
    good = (c for c in ours if c["status"]["phase"] == "Completed" and "deletionTimestamp" not in c["metadata"])
    return [int(each["metadata"]["labels"][RUN_LABEL][6:8]) - 22 for each in good]
