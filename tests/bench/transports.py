"""Part `transports`: Device and Glance with the volumes of part `ceph`, for benchmarks.json only."""

from tests.bench import fleet, names
from tests.bench.bench import Bench
from tests.bench.cinderbank_job import CinderbankJob
from tests.bench.ground import SITE, running_operator
from tests.bench.peers import compare
from tests.fixtures import devices
from tests.fixtures.site import RealSites


def run(bench: Bench, stage: RealSites) -> None:
    site = stage.site(SITE)
    with devices.nodes(stage), running_operator(site, on_node=True) as operator:
        device = CinderbankJob(site, operator, names.OWN, "Device")
        glance = CinderbankJob(site, operator, names.OWN_GLANCE, "Glance")
        fleet.warm_up(bench, site, [device, glance])
        for case in names.CEPH_CASES["small"]:
            compare(bench, site, case, [device, glance])
        compare(bench, site, names.LARGE, [device])
