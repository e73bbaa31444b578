"""Which PVCs the backups show to be retired."""

from datetime import UTC, datetime, timedelta

from cinderbank import lineage
from cinderbank.bank.catalog.backup import Backup
from cinderbank.bank.catalog.retirement import activity_of_pvcs
from cinderbank.facts import PointKey
from tests.tables import for_each_row

START = datetime(2027, 1, 1, tzinfo=UTC)


def run(day, pvcs, size=None, policy="daily", site="a", repeats=None, metadata=None, tags=None):
    at = START + timedelta(days=day)
    original_at = START + timedelta(days=repeats or day)
    name = f"{policy}-01234567-89ab-{at:%Y%m%d%H%M%S}" if policy else "manual"
    shared = {
        lineage.OBJECT_TAG: f"team/{name}",
        lineage.PVC_NAMESPACE_TAG: "team",
        lineage.RUN_TAG: f"{original_at:%Y%m%d%H%M%S}",
        lineage.RUN_SIZE_TAG: str(len(pvcs) if size is None else size),
        **(tags or {}),
    }
    return [
        Backup(
            key=PointKey(site, f"{day}{pvc}", pvc),
            at=at,
            name=pvc,
            backup_name=name,
            tags=shared | {lineage.PVC_NAME_TAG: pvc},
            metadata=metadata or {},
        )
        for pvc in pvcs
    ]


@for_each_row(
    {
        "no later run": ([], ""),
        "a complete run lacks it": (run(2, "xy"), "z"),
        "its backup has failed": (run(2, "xy", size=3), ""),
        "an incomplete run follows the complete one": (run(2, "xy") + run(3, "x", size=2), "z"),
        "a repeat completes the run": (run(2, "x", size=2) + run(2.1, "y", size=2, repeats=2), "z"),
        "a repeat is no later run": (run(1.1, "x", size=1, repeats=1), ""),
        "the size was not recorded": (run(2, "xy", size=0), ""),
        "only a group is complete": (run(2, "xy", size=3, tags={lineage.STAND_IN_TAG: "db/2"}), ""),
        "the run of another policy": (run(2, "x", policy="hourly"), ""),
        "a manual run": (run(2, "x", policy=""), ""),
        "another policy has taken it over": (run(2, "z", policy="weekly") + run(3, "xy"), ""),
        "it has come back": (run(2, "xy") + run(3, "xyz"), ""),
        "a manual backup before its deletion": (run(2, "z", policy="") + run(3, "xy"), "z"),
        "a manual backup after the last run": (run(2, "xy") + run(3, "z", policy=""), ""),
        "an independent site": (run(2, "w", site="b"), ""),
        "a failover has left it behind": (run(2, "xy", site="b", metadata={lineage.RESTORED_FROM: "old"}), "z"),
    }
)
def test_retired_pvcs_after_a_run_of_three(later, retired):
    activity = activity_of_pvcs([*later, *run(1, "xyz")])
    assert {name for (_, name), each in activity.items() if each.is_retired} == set(retired)
