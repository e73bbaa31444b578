"""What the plan for all namespaces finds out about the cloud before the confirmation."""

from dataclasses import replace

import pytest

from cinderbank.api.volume_restore import Mappings
from cinderbank.client.pvc.preflight import Preflight
from cinderbank.client.run_specs import UserRestoreRequest, pvc_spec
from cinderbank.errors import InvalidSpec
from tests.fakes.backups import back_up, bank_on, describe, sample
from tests.fakes.cinder import FakeCinder
from tests.fakes.clock import FakeClock
from tests.fakes.cloud import FakeCloud
from tests.fakes.faults import Faults
from tests.fakes.object_store import MemoryStore
from tests.tables import for_each_row


def warnings_of(old_type="ssd", volumes=1, defaults=None, may_use_standbys=False, old_zone="nova", **options):
    cloud = FakeCloud(FakeClock(), Faults())
    cloud.quotas[""] = {"volumes": volumes, "snapshots": 10, "gigabytes": 100}
    store = MemoryStore()
    back_up(store, sample("t"))
    preflight = Preflight.of_cinder(FakeCinder(cloud), defaults, may_use_standbys=may_use_standbys)
    spec = pvc_spec(UserRestoreRequest(**options), "cluster", {"clusterBank": "cluster"}, ("team", "data"))
    plan = preflight.plan(
        bank_on(store), replace(describe(sample("t")), volume_type=old_type, availability_zone=old_zone), spec
    )
    return [each.reason for each in plan.warnings]


@for_each_row(
    {
        "everything fits": ({}, []),
        "the type is missing": ({"old_type": "gold"}, ["VolumeTypeSubstituted"]),
        "the zone is missing": ({"old_zone": "east"}, ["AvailabilityZoneSubstituted"]),
        "the bank maps the type": ({"old_type": "gold", "defaults": Mappings(volume_type={"gold": "ssd"})}, []),
        "the option wins": ({"defaults": Mappings(volume_type={"ssd": "typo"}), "map_type": [("ssd", "hdd")]}, []),
        "the quota is used up": ({"volumes": 0}, ["QuotaTooSmall"]),
        "a standby may have the volume": ({"volumes": 0, "may_use_standbys": True}, []),
    }
)
def test_warnings(given, reasons):
    assert warnings_of(**given) == reasons


@pytest.mark.parametrize(
    "options", [{"volume_type": "typo"}, {"availability_zone": "typo"}, {"map_type": [("ssd", "typo")]}]
)
def test_an_unknown_type_or_zone_is_refused(options):
    with pytest.raises(InvalidSpec, match="typo"):
        warnings_of(**options)
