"""The scenarios of `make test`: policy runs, a failover to a standby with `restore --all-pvcs`, a rollback and its undo."""

import io
import json
from unittest.mock import patch

from cinderbank.runs.intents import is_temporary
from tests.simulation.scenarios.test_rollback_undo_and_reservation import REPLACE
from tests.simulation.scenarios.test_standby import _back_up, _change, _data, _synced, _with_each_transport
from tests.simulation.support.clock import MINUTE
from tests.simulation.support.recovery_site import STANDBY
from tests.simulation.support.shop import SimulatedShop

prepare = SimulatedShop


@_with_each_transport
def test_a_standby_follows_the_runs_and_the_runbook_takes_its_volumes(shop, site):
    ids = [each.id for each in site.volumes()]
    assert all(is_temporary(each.facts()) for each in site.volumes())
    ready_at = site.standby.condition("Ready").last_transition_time
    for text in ("third", "fourth"):
        _back_up(shop, text)
        _synced(site, text)
    assert site.standby.condition("Ready").last_transition_time == ready_at
    site.run(MINUTE)
    assert len(site.all("VolumeRestore")) == 2 and not site.cloud.snapshots
    plan = json.loads(site.runs("restore", "--all-pvcs", "--dry-run", "-o", "json").out)["plan"]
    assert [(row["standby"], row["transferBytes"]) for row in plan] == [("site-a", 0)] * 2
    objects = dict(site.stores["cinderbank"].objects)

    assert site.fail_over() == _data("fourth")
    assert [*site.cloud.volumes] == ids and not any(each.compared_all for each in site.transfers.results)
    assert site.reason() == "UsedUp" and site.stores["cinderbank"].objects == objects
    before = [each.facts() for each in site.cloud.volumes.values()]
    assert not any(is_temporary(each) or "standby" in (each.name + each.description).lower() for each in before)
    _back_up(shop, "fifth")
    _change(site, deletionPolicy="Delete")
    site.kube.remove(STANDBY)
    site.until(lambda: STANDBY not in site.kube.objects)
    assert [each.facts() for each in site.cloud.volumes.values()] == before
    assert [each.content for each in site.cloud.volumes.values()] == _data("fourth")


def test_a_rollback_shows_its_plan_asks_and_restarts_once(shop):
    old = [shop.team.volume_of(each) for each in shop.disks]
    plan = json.loads(shop.site.command(*"rollback -l app=db --dry-run -o json".split()).out)  # noqa: SIM905
    assert [(row["claim"], row["oldVolume"]) for row in plan["plan"]] == [
        ("data-db-0", old[0].name),
        ("wal", old[1].name),
    ]
    assert (plan["pods"], plan["warnings"]) == (["db-0", "wal-0"], []), plan["warnings"]
    with patch("sys.stdin", io.StringIO()):
        assert "restart 2 Pods?" in shop.runs("rollback -l app=db", 1)
    assert not shop.site.all("VolumeRestore")
    said = shop.runs(REPLACE)
    shop.has("second")
    assert shop.restarts() == 1 and all(each.name in said and each.id in said for each in old) and "Closed" in said
    assert shop.team.reclaim_policy(shop.disks[0]) == "Delete"
    assert old[0].name in shop.runs(f"describe {shop.names()[0]}")
    shop.runs(said.split("To undo: `cinderbank ")[1].split("`")[0] + " --yes")
    shop.has("live")
    assert "problem" not in shop.runs("get restores")
    assert shop.shown() == (["data-db-0", "data-db-0", "wal", "wal"], [], [])
