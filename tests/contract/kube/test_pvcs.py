"""Tests the port `Claims` (PersistentVolumeClaims) on the fake and on a real API server."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

import pytest

from cinderbank.errors import Conflict, Forbidden
from cinderbank.facts import VolumeId
from cinderbank.kube.pvc.client import KubePvcs
from cinderbank.runs.pvc.interface import (
    NewPersistentVolume,
    NewPvc,
    Pvcs,
    PvcVolume,
    ReclaimPolicy,
    VolumeMode,
    is_bound,
    to_pvc_volume,
)
from cinderbank.runs.pvc.metadata import PvcMetadata
from tests.fakes.clock import FakeClock
from tests.fakes.cloud import FakeCloud
from tests.fakes.faults import Faults
from tests.fakes.pvcs import NAMESPACE, FakePvcs
from tests.fixtures.cloud import until
from tests.fixtures.namespace import Namespace
from tests.fixtures.required import required_test_env
from tests.fixtures.site import RealSite, RealSites

VOLUME_ID = VolumeId("0f6cb9ac-5f5e-4b63-8c0e-6cbd1d3c3a01")


class PvcNamespace:
    """One namespace's PVCs; `wait` lets its time go by."""

    def __init__(self, pvcs: Pvcs, namespace: str, clock: FakeClock | None) -> None:
        self.pvcs, self.namespace, self._clock = pvcs, namespace, clock
        self.wanted = PvcVolume("data", f"restored-{namespace}", "by-hand", ("ReadWriteOnce",), VolumeMode.BLOCK)

    def until_bound(self) -> None:
        def is_so() -> bool:
            if self._clock is not None:
                self._clock.advance(1)
            pvc = self.pvcs.find_pvc("data")
            volume = self.pvcs.find_persistent_volume(self.wanted.persistent_volume)
            if pvc is None or volume is None:
                return False
            return pvc.phase == "Bound" and is_bound(pvc, volume)

        until(is_so, 240, "the binding of a claim")

    def create_volume(self) -> str:
        policy = ReclaimPolicy.RETAIN
        wanted = NewPersistentVolume(
            pvc=self.wanted, volume_id=VOLUME_ID, size_gib=1, reclaim_policy=policy, restore_uid="uid-1"
        )
        return self.pvcs.create_persistent_volume(wanted)

    def create_pvc(self) -> str:
        return self.pvcs.create_pvc(NewPvc(self.wanted, 1, "uid-1"))


@pytest.fixture(scope="module")
def site() -> RealSite:
    found = RealSites(required_test_env()).site("a")
    found.install()
    return found


def can_have_persistent_volumes(pvcs: Pvcs) -> bool:
    try:
        pvcs.find_persistent_volume("nobody-s")
    except Forbidden as error:
        assert error.reason == "PersistentVolumesForbidden"
        return False
    return True


@contextmanager
def real_bench(site: RealSite) -> Iterator[PvcNamespace]:
    namespace: Namespace = site.namespace(f"claims-{os.urandom(3).hex()}")
    namespace.create()
    site.install_persistent_volumes()
    try:
        with site.operator_api() as api:
            pvcs = KubePvcs(api, namespace.name, refusal=None)
            until(lambda: can_have_persistent_volumes(pvcs), 240, "the right to persistent volumes")
            yield PvcNamespace(pvcs, namespace.name, None)
    finally:
        namespace.delete("pv", f"restored-{namespace.name}")
        namespace.delete("namespace", namespace.name)


@pytest.fixture(params=["fake", "real"])
def bench(request: pytest.FixtureRequest) -> Iterator[PvcNamespace]:
    if request.param == "fake":
        clock, faults = FakeClock(), Faults()
        yield PvcNamespace(FakePvcs(FakeCloud(clock, faults), faults), NAMESPACE, clock)
        return
    with real_bench(request.getfixturevalue("site")) as found:
        yield found


def test_what_is_made_is_found_bound_and_deleted(bench: PvcNamespace) -> None:
    pvcs, name = bench.pvcs, bench.wanted.persistent_volume
    assert pvcs.find_pvc("data") is None
    assert pvcs.find_persistent_volume(name) is None
    assert not pvcs.has_nodes_in("nova")
    assert not pvcs.has_nodes_in("no/label value")

    volume_uid = bench.create_volume()
    volume = pvcs.find_persistent_volume(name)
    assert volume is not None
    assert (volume.uid, volume.restore_uid, volume.volume_handle) == (volume_uid, "uid-1", VOLUME_ID)
    assert (volume.pvc_namespace, volume.pvc_name) == (bench.namespace, "data")
    with pytest.raises(Conflict):
        bench.create_volume()

    pvc_uid = bench.create_pvc()
    with pytest.raises(Conflict):
        bench.create_pvc()
    bench.until_bound()
    pvc = pvcs.find_pvc("data")
    assert pvc is not None and pvc.phase == "Bound"
    assert (pvc.uid, pvc.restore_uid) == (pvc_uid, "uid-1")
    assert (pvc.volume_mode, pvc.access_modes) == (VolumeMode.BLOCK, ("ReadWriteOnce",))
    assert pvc.storage_class == "by-hand"
    assert pvc.requested_bytes == 1 << 30

    with pytest.raises(Conflict):
        pvcs.delete_pvc("data", "another-uid")
    pvcs.delete_pvc("data", pvc_uid)
    until(lambda: pvcs.find_pvc("data") is None, 240, "the claim's end")
    pvcs.delete_persistent_volume(name, volume_uid)
    until(lambda: pvcs.find_persistent_volume(name) is None, 240, "the volume's end")
    pvcs.delete_pvc("data", pvc_uid)
    pvcs.delete_persistent_volume(name, volume_uid)


def test_a_pvc_that_names_no_volume_is_bound_to_the_one_reserved_for_it(bench: PvcNamespace) -> None:
    pvc = replace(bench.wanted, persistent_volume="")
    uid = bench.pvcs.create_pvc(NewPvc(pvc, 1, ""))
    bench.create_volume()
    bench.until_bound()
    bench.pvcs.delete_pvc("data", uid)


def test_a_pvc_is_found_by_its_volume_as_it_was_made(bench: PvcNamespace) -> None:
    bench.wanted = replace(bench.wanted, metadata=PvcMetadata({"app": "db"}, {"Example.org/owner": "Zoë\n"}))
    bench.create_volume()
    assert bench.pvcs.find_pvc_of(VOLUME_ID) is None
    bench.create_pvc()
    bench.until_bound()
    pvc, volume = bench.pvcs.find_pvc_of(VOLUME_ID)
    assert to_pvc_volume(pvc, volume) == replace(bench.wanted, request="1Gi", reclaim_policy=ReclaimPolicy.RETAIN)
    assert (volume.storage_class, volume.volume_mode) == (pvc.storage_class, VolumeMode.BLOCK)
    assert bench.pvcs.find_pvc_of(VolumeId(VOLUME_ID.replace("0", "1"))) is None
