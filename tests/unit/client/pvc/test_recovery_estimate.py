"""The duration that the plan of a recovery states, and the setting that it names."""

from cinderbank.api.backup_bank import BankLimits
from cinderbank.client.pvc.recovery_estimate import RecoveryLimits, estimate_recovery
from cinderbank.facts import GIB
from tests.tables import for_each_row

SLOTS, RATE = "CINDERBANK_MAX_CONCURRENT_TRANSFERS", "CINDERBANK_CLOUD_REQUESTS_PER_SECOND"


def estimate(namespaces=200, pvcs=5, gib=20, limits=None, limited=None, **settings):
    data_bytes = {f"team-{number}": [gib * GIB] * pvcs for number in range(namespaces)}
    banks = dict.fromkeys(limited or data_bytes, BankLimits.read(limits or {}, "limits"))
    return estimate_recovery(data_bytes, RecoveryLimits(banks, "spec.limits", **settings))


@for_each_row(
    {
        "an earlier operator counts as having the defaults": ({}, 217, SLOTS),
        "twice the Jobs": ({"slots": 17}, 108, SLOTS),
        "the cloud is slower than the Jobs": ({"slots": 200, "cloud_requests_per_second": 5}, 40, RATE),
        "one large volume": ({"namespaces": 1, "pvcs": 1, "gib": 1000}, 85, "jobs.resources"),
        "one namespace does not get the spare slot": ({"namespaces": 1, "pvcs": 1000}, 244, SLOTS),
        "the bank's slots": ({"namespaces": 2, "limits": {"concurrentTransfers": 1}}, 9, "limits.concurrentTransfers"),
        "the bank's bandwidth": ({"limits": {"bandwidthMiBPerSecond": 800}}, 407, "limits.bandwidthMiBPerSecond"),
        "one bank is a little slower": ({"limited": ["team-1"], "limits": {"bandwidthMiBPerSecond": 800}}, 218, SLOTS),
        "one bank is far slower": (
            {"limited": ["team-1"], "limits": {"bandwidthMiBPerSecond": 4}},
            682,
            "MiBPerSecond",
        ),
    }
)
def test_the_tightest_limit_decides(given, minutes, setting):
    found = estimate(**given)
    assert found.seconds // 60 == minutes and str(found).endswith(setting)
