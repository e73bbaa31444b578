"""A restored PVC can be used by a Pod, or the plan says why not."""

from dataclasses import replace

import pytest

from cinderbank.errors import Forbidden
from cinderbank.restore.placement import PlacementRequest
from cinderbank.restore.pvc_state import PvcMode
from cinderbank.restore.steps import PvcRequest
from cinderbank.runs.pvc.interface import ReclaimPolicy, VolumeMode
from cinderbank.runs.pvc.storage_class import DriverOptions, StorageClassFacts
from tests.crash.simulation import OLD, RestoreSimulation, run

PVC = PvcRequest("data", storage_class="fast", volume_mode=VolumeMode.FILESYSTEM, fs_type="ext4")


def site_with(pvc=PVC, nodes=(), **request):
    site = RestoreSimulation(replace(OLD, availability_zone="az2"), pvc=pvc, **request)
    site.cloud.availability_zones, site.pvcs.zones = ["az1", "az2", "az3"], set(nodes)
    return site


def warnings(site):
    return {each.reason: each.message for each in site.stored.record.state.placement.warnings}


@pytest.mark.parametrize(
    ("nodes", "asked", "zone", "warned"),
    [
        ({"az1"}, None, "az1", ["AvailabilityZoneSubstituted"]),
        ({"az1", "az2"}, None, "az2", []),
        ({"az1"}, "az3", "az3", ["ZoneWithoutNodes"]),
        ({"compute-1"}, None, "az2", ["ZoneWithoutNodes"]),
        (set(), None, "az2", []),
    ],
)
def test_the_volume_is_created_where_a_node_is(nodes, asked, zone, warned):
    site = run(site_with(nodes=nodes, wanted=PlacementRequest(availability_zone=asked)))
    assert [each.availability_zone for each in site.cloud.volumes.values()] == [zone]
    assert list(warnings(site)) == warned


def test_the_volume_of_a_waiting_pod_is_created_in_the_zone_of_its_node():
    site = site_with(replace(PVC, mode=PvcMode.RESERVE), nodes={"az2", "az3"})
    site.pvcs.nodes = {"node-7": "az3"}
    site.pvcs.add_pvc("data", storage_class="fast", selected_node="node-7", wants_other_data=True)
    assert run(site).pvcs.made[0].zone == "az3" and site.pvcs.pvcs["data"].phase == "Bound"


@pytest.mark.parametrize(
    ("modes", "volume_mode", "multiattach", "said"),
    [
        ("ReadWriteMany", VolumeMode.BLOCK, True, None),
        ("ReadWriteMany", VolumeMode.BLOCK, False, "does not have multiattach"),
        ("ReadOnlyMany", VolumeMode.BLOCK, None, "is not known to have multiattach"),
        ("ReadWriteMany", VolumeMode.FILESYSTEM, True, "two nodes write"),
        ("ReadWriteOnce", VolumeMode.FILESYSTEM, False, None),
    ],
)
def test_the_plan_says_if_the_type_cannot_be_shared(modes, volume_mode, multiattach, said):
    site = site_with(replace(PVC, access_modes=(modes,), volume_mode=volume_mode), dry_run=True)
    site.cloud.multiattach = {"ssd": multiattach}
    found = warnings(run(site)).get("AccessModeUnsupported")
    assert found is None if said is None else said in found
    assert not site.cloud.volumes


def test_the_class_gives_secrets_mount_options_policy_and_a_missing_type():
    site = site_with(replace(PVC, reclaim_policy=ReclaimPolicy.INHERIT))
    secrets = {
        "controller-publish": ("kube-system", "cloud"),
        "node-stage": ("${pvc.namespace}", "key-${pvc.name}"),
        "node-publish": ("${pvc.name}", "theirs"),
    }
    site.pvcs.classes = {"fast": StorageClassFacts("fast", "nvme", options=DriverOptions(secrets, ("discard",)))}
    site.cloud.volume_types = ["nvme"]
    made, namespace = run(site).pvcs.made[0], site.stored.record.identity.namespace
    given = {"controller-publish": ("kube-system", "cloud"), "node-stage": (namespace, "key-data")}
    assert (made.options, made.reclaim_policy) == (DriverOptions(given, ("discard",)), ReclaimPolicy.DELETE)
    assert [each.volume_type for each in site.cloud.volumes.values()] == ["nvme"]
    assert "node-publish" in warnings(site)["StorageClassNotUsed"]


@pytest.mark.parametrize("is_hidden", [True, False])
def test_a_class_that_cannot_be_read_is_a_warning(is_hidden):
    site = site_with(replace(PVC, reclaim_policy=ReclaimPolicy.INHERIT))
    site.pvcs.classes = {}
    site.faults.fail_next("find_class", Forbidden("no"), times=99 * is_hidden)
    assert ("lacks permission to read" in warnings(run(site))["StorageClassNotUsed"]) is is_hidden
    assert site.pvcs.made[0].reclaim_policy is ReclaimPolicy.RETAIN


@pytest.mark.parametrize(
    ("size_gib", "changes", "grows"),
    [
        (None, {}, True),
        (2, {}, True),
        (2, {"volume_mode": VolumeMode.BLOCK}, False),
        (None, {"fs_type": "ext2"}, False),
    ],
)
def test_a_file_system_is_grown_also_if_the_volume_was_enlarged_before_its_backup(size_gib, changes, grows):
    assert run(site_with(replace(PVC, **changes), size_gib=size_gib)).pvcs.made[0].grows is grows
