"""Tests which clones a job writes on real Ceph, and that their content does not affect the result."""

import random
from dataclasses import replace

import pytest

from cinderbank.ceph.image import open_image
from cinderbank.ceph.object_versions import hole_finder
from cinderbank.errors import Unsupported
from cinderbank.facts import DELTA_NOT_USED
from tests.contract.ceph.images import OBJECT, ORDER, SIZE, Volume, name_of
from tests.contract.ceph.test_transport import FIRST, filled
from tests.contract.ceph.test_update import CephStandby


def cloned(source, **options):
    """As create_cloned_volume of Cinder's RBD driver. Returns the clone, and a job's target."""
    clone = Volume(source.pools, source.pools.volumes)
    name = f"volume-{clone.id}.clone_snap"
    source.call("create_snap", name)
    source.call("protect_snap", name)
    source.pools.admin("clone", *source.path, name, *clone.path, 2, **options)
    return clone, replace(clone.target(), clone_of=source.id)


@pytest.fixture(scope="module")
def old(pools):
    """A volume that was written and trimmed after its snapshot, and that snapshot."""
    volume = filled(pools.create())
    snapshot = volume.snapshot()
    volume.call("write", b"across", 10 * OBJECT - 3)
    volume.call("write", b"in a hole", 50 * OBJECT)
    volume.call("discard", 20 * OBJECT, OBJECT)
    return volume, snapshot


@pytest.fixture
def source(old, backups):
    backups.back_up(old[1])
    return old[0]


def assert_refused(backups, clone, target, message):
    before = clone.content()
    for attempt in (1, 2):
        with pytest.raises(Unsupported, match=message) as raised:
            backups.restore(target, attempt)
        assert raised.value.reason == DELTA_NOT_USED and clone.content() == before


def test_only_differences_are_written_also_by_a_retry_but_not_by_a_late_job(backups, source, pools):
    def interrupt():
        raise InterruptedError

    before, (clone, target) = source.content(), cloned(source)
    with pytest.raises(InterruptedError):
        backups.restore(target, meanwhile=interrupt)
    clone.call("write", b"torn", 10 * OBJECT)
    child, child_target = cloned(clone)  # inherits the marker
    backups.restore(target, attempt=2)
    assert (clone.content(), source.content(), pools.admin("object_count", *clone.path)) == (FIRST, before, 4)
    backups.restore(target, attempt=3)  # the result was lost
    for volume, its_target in ((clone, target), (child, child_target)):
        volume.call("write", b"the application", 0)
        assert_refused(backups, volume, its_target, "unwritten")


def test_a_clone_with_another_parent_or_another_client_is_refused(backups, source, pools):
    of_snapshot, (clone, target) = source.clone(source.snapshot()), cloned(source)
    assert_refused(backups, of_snapshot, replace(of_snapshot.target(), clone_of=source.id), "thin clone")
    assert_refused(backups, source, replace(source.target(), clone_of=source.id), "thin clone")
    assert_refused(backups, clone, replace(target, clone_of=of_snapshot.id), "thin clone")
    with pools.another_client() as other:
        other.admin("watch", *clone.path)
        assert_refused(backups, clone, target, "another client")


def test_a_flattened_clone_with_old_data_after_the_backups_end_is_not_taken_as_finished(backups, source, pools):
    flat = filled(pools.create(2 * SIZE))
    flat.call("write", b"old", SIZE)
    assert_refused(backups, flat, replace(flat.target(), clone_of=source.id), "thin clone")


def test_an_ancestor_in_glances_pool_is_refused_with_the_documented_key(backups, source, pools):
    boot_volume, _ = cloned(filled(pools.create(pool=pools.images)))
    assert_refused(backups, *cloned(boot_volume), "Glance's pool")


def test_holes_are_found_through_ancestors_with_other_object_sizes(backups, source, pools):
    rng, volume, written = random.Random(1), pools.create(5 * SIZE, order=ORDER + 1), set()
    for order in (ORDER - 1, ORDER):
        for index in rng.sample(range(320), 20):
            volume.call("write", b"x", index * OBJECT + rng.randrange(OBJECT))
            written |= {index, index ^ 1} if order < ORDER else {index}
        parent, (volume, target) = volume, cloned(volume, order=order, stripe_unit=1 << order, stripe_count=1)
    parent.call("discard", 0, 5 * SIZE)  # the clone still reads the snapshot
    with open_image(target) as image:
        assert set(filter(hole_finder(image, OBJECT), range(320))) == set(range(320)) - written
    backups.restore(target)
    assert volume.content() == FIRST.ljust(5 * SIZE, b"\0")


def test_a_standby_starts_from_a_clone_and_survives_its_flattening(backups, source, pools):
    clone, target = cloned(source)
    standby = CephStandby(backups, clone)
    standby.next = replace(standby.next, target=target)
    assert [standby.update(sequence).compared_all for sequence in (1, 2)] == [True, False]
    assert pools.admin("object_count", *clone.path) == 4
    clone.call("flatten")
    assert standby.update(3).foreign_bytes == 0


def from_snapshot(source, clone_format=2):
    """As create_volume_from_snapshot of Cinder's RBD driver. Returns the volume, a job's target, and the snapshot's name."""
    snapshot = source.snapshot()
    clone = source.clone(snapshot, clone_format)
    return clone, replace(clone.target(), clone_of_snapshot=snapshot.snapshot_id), name_of(snapshot)


@pytest.mark.parametrize("clone_format", [1, pytest.param(2, marks=pytest.mark.nightly)])
def test_only_an_unwritten_thin_clone_of_the_named_snapshot_is_written(backups, source, old, clone_format):
    clone, target, _ = from_snapshot(source, clone_format)
    assert_refused(backups, clone, replace(target, clone_of_snapshot=old[1].snapshot_id), "thin clone of snapshot")
    assert_refused(backups, source, replace(target, volume_id=source.id), "thin clone of snapshot")
    backups.restore(target)
    assert clone.content() == FIRST
    clone.call("write", b"the application", 0)
    assert_refused(backups, clone, target, "unwritten")
    clone.call("flatten")
    assert_refused(backups, clone, target, "thin clone of snapshot")


def test_a_clone_is_refused_while_cinder_may_flatten_its_parent(backups, source):
    parent, _, snapshot_name = from_snapshot(source)
    clone, target, _ = from_snapshot(parent)
    assert_refused(backups, clone, target, "itself a thin clone")
    source.call("remove_snap", snapshot_name)  # clone format 2 retains it
    assert_refused(backups, clone, target, "itself a thin clone")
    parent.call("flatten")
    backups.restore(target)
    assert clone.content() == FIRST
