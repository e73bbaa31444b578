"""A plan warns if volumes that need each other come from different runs."""

from datetime import timedelta

import pytest

from cinderbank.client.restore.dry_run import PlannedRestore
from cinderbank.client.restore.mixed_runs import with_runs_apart
from tests.unit.controllers.policy.test_reconciler import House
from tests.unit.controllers.policy.test_servers import OF_DB, with_servers
from tests.unit.policy.children import volume_id
from tests.unit.policy.failing_runs import HOOKED, nights, number_of

HOUSES = {
    "hooks": lambda: House(template=HOOKED),
    "server": lambda: with_servers(selector=OF_DB),
    "single volumes": House,
}


def warnings_of_newest(house):
    newest = {number_of(raw): raw["status"] for raw in house.children() if raw["status"]["phase"] == "Completed"}
    plans = [PlannedRestore(str(number), {"status": {"resolved": newest[number]}}) for number in (1, 2)]
    return [each.warnings for each in with_runs_apart(plans, house.children())]


@pytest.mark.parametrize("kind", HOUSES)
def test_the_newest_backups_after_a_run_in_which_one_volume_failed(kind):
    house = HOUSES[kind]()
    nights(house, 2)
    assert warnings_of_newest(house) == [[], []]
    nights(house, 1, {2})
    first, second = warnings_of_newest(house)
    assert first == second and len(first) == (kind != "single volumes")
    for warning in first:
        assert volume_id(2) in warning
        assert warning.endswith(f"--as-of {(house.clock.now() - timedelta(days=1)).isoformat()}")
