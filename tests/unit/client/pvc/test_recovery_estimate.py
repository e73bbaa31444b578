"""The duration that the plan of a recovery states, and the setting that it names."""

from cinderbank.api.view import ClusterBackupBank
from cinderbank.client.pvc.recovery_estimate import estimate_recovery
from cinderbank.facts import GIB
from tests.tables import for_each_row

SLOTS, RATE = "CINDERBANK_MAX_CONCURRENT_TRANSFERS", "CINDERBANK_CLOUD_REQUESTS_PER_SECOND"


def estimate(namespaces=200, pvcs=5, gib=20, limits=None, **status):
    parent = ClusterBackupBank({"spec": {"bank": {"limits": limits} if limits else {}}, "status": status})
    return estimate_recovery({f"team-{number}": [gib * GIB] * pvcs for number in range(namespaces)}, parent)


@for_each_row(
    {
        "an earlier operator counts as having the defaults": ({}, 217, SLOTS),
        "twice the Jobs": ({"maxConcurrentTransfers": 17}, 108, SLOTS),
        "the cloud is slower than the Jobs": ({"maxConcurrentTransfers": 200, "cloudRequestsPerSecond": 5}, 40, RATE),
        "one large volume": ({"namespaces": 1, "pvcs": 1, "gib": 1000}, 85, "jobs.resources"),
        "one namespace does not get the spare slot": ({"namespaces": 1, "pvcs": 1000}, 244, SLOTS),
        "the bank's slots": ({"namespaces": 2, "limits": {"concurrentTransfers": 1}}, 9, "limits.concurrentTransfers"),
        "the bank's bandwidth": ({"limits": {"bandwidthMiBPerSecond": 800}}, 407, "limits.bandwidthMiBPerSecond"),
    }
)
def test_the_tightest_limit_decides(given, minutes, setting):
    found = estimate(**given)
    assert found.seconds // 60 == minutes and str(found).endswith(setting)
