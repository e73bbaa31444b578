"""Tests that apply only to a newer release of Ceph. release.py runs them."""

import ctypes
import re
from dataclasses import replace

import pytest

from cinderbank.ceph.cluster import connect
from cinderbank.ceph.library import call_for_text
from cinderbank.errors import Unsupported
from cinderbank.ports.ceph import CEPH_UNUSABLE
from tests.contract.ceph.backups import CephBackups
from tests.contract.ceph.clusters import OwnCeph
from tests.contract.ceph.images import Pools
from tests.contract.ceph.placement import Placement
from tests.contract.ceph.test_transport import bytes_to_read, filled
from tests.environment.ceph_trees import OF_IMAGE, SUITES
from tests.environment.paths import CLONE

pytestmark = pytest.mark.nightly


def test_the_loaded_libraries_are_those_of_the_image() -> None:
    assert re.search(f"^ARG BASE=.*-{SUITES[OF_IMAGE]}$", (CLONE / "Dockerfile").read_text(), re.MULTILINE)
    # rbd_version gives only the version of the interface. This is ceph_version_to_str().
    version = ctypes.CFUNCTYPE(ctypes.c_char_p)(("_Z19ceph_version_to_strv", ctypes.CDLL("librbd.so.1")))()
    assert version.decode().startswith(f"{OF_IMAGE}.")


def test_moving_an_object_neither_hides_a_change_nor_looks_like_one(backups: CephBackups, pools: Pools) -> None:
    volume, placement = filled(pools.create()), Placement(pools, pools.volumes)
    backups.back_up(volume.snapshot())
    for sequence, move in enumerate([placement.split, placement.backfill, placement.merge, placement.balance_reads], 1):
        with move():
            pools.admin("write_in_same_second", *volume.path, 10 + sequence, b"during")
        pools.admin("write_in_same_second", *volume.path, 20 + sequence, b"after")
        progress = backups.back_up(volume.snapshot())
        assert backups.content() == volume.content(), move.__name__
        assert progress.bytes_read == bytes_to_read([10 + sequence, 20 + sequence], sequence), move.__name__


def test_a_key_of_the_default_type_works_or_its_type_is_named(ceph: OwnCeph, pools: Pools) -> None:
    [entry] = pools.query("auth get-or-create", entity="client.default", caps=["mon", "allow r"])
    access = replace(pools.reader, client=entry["entity"], key=entry["key"])
    if ceph.cluster.has_key_types:
        with pytest.raises(Unsupported, match="aes256k") as raised, connect(access):
            pass
        assert raised.value.reason == CEPH_UNUSABLE
    else:
        with connect(access) as handle:
            assert call_for_text("rados_cluster_fsid", handle) == pools.query("fsid")["fsid"]
