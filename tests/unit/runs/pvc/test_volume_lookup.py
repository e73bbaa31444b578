"""Tests how the Cinder volume of a PersistentVolumeClaim is found."""

from dataclasses import replace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cinderbank.errors import Retryable
from cinderbank.runs.pvc.interface import (
    ACCESS_MODES,
    CSI_DRIVER,
    FILE_SYSTEMS,
    PVC_TAG_PREFIX,
    PersistentVolumeFacts,
    PvcFacts,
    PvcVolume,
    VolumeMode,
    pvc_from_tags,
    pvc_to_tags,
    source_pvc_error,
    to_pvc_volume,
)

VOLUME_ID = "0f6cb9ac-5f5e-4b63-8c0e-6cbd1d3c3a01"
PVC = PvcFacts("shop", "db", "uid-of-db", "Bound", "pvc-1", "fast", ("ReadWriteOnce",))
VOLUME = PersistentVolumeFacts("pvc-1", "uid-of-pv", "Bound", CSI_DRIVER, VOLUME_ID, "shop", "db", "uid-of-db", "ext4")


def test_a_bound_pvc_of_the_driver_has_nothing_against_it() -> None:
    assert source_pvc_error("db", PVC, VOLUME) is None


@pytest.mark.parametrize(
    ("pvc", "volume", "reason", "waits"),
    [
        (None, None, "ClaimNotFound", True),
        ({"phase": "Pending", "volume_name": ""}, None, "ClaimNotBound", True),
        ({"phase": "Pending"}, {}, "ClaimNotBound", True),
        ({"deleting": True}, {}, "ClaimDeleting", True),
        ({}, None, "PersistentVolumeGone", False),
        ({"phase": "Lost"}, None, "PersistentVolumeGone", False),
        ({}, {"driver": "rbd.csi.ceph.com"}, "ClaimNotCinder", False),
        ({}, {"driver": "", "volume_handle": ""}, "ClaimNotCinder", False),
        ({}, {"volume_handle": "../volumes"}, "ClaimNotCinder", False),
    ],
)
def test_what_leads_to_no_volume(
    pvc: dict[str, Any] | None, volume: dict[str, Any] | None, reason: str, waits: bool
) -> None:
    problem = source_pvc_error(
        "db", None if pvc is None else replace(PVC, **pvc), None if volume is None else replace(VOLUME, **volume)
    )
    assert problem is not None
    assert (problem.reason, isinstance(problem, Retryable)) == (reason, waits)
    assert '"db"' in problem.message


@pytest.mark.parametrize(
    "of_somebody_else", [{"pvc_uid": "another"}, {"pvc_namespace": "bank"}, {"pvc_name": "vault"}, {"pvc_uid": ""}]
)
def test_a_volume_of_another_pvc_is_not_believed_and_nothing_of_it_is_told(of_somebody_else: dict[str, str]) -> None:
    """Whoever may make a PVC may write any volumeName into it, and say that it is bound."""
    strange = replace(VOLUME, driver="secret.example.org", **of_somebody_else)
    problem = source_pvc_error("db", PVC, strange)
    assert problem is not None and problem.reason == "ClaimNotBound"
    assert "secret.example.org" not in problem.message and VOLUME_ID not in problem.message


def test_the_other_driver_is_named() -> None:
    problem = source_pvc_error("db", PVC, replace(VOLUME, driver="rbd.csi.ceph.com"))
    assert problem is not None and "rbd.csi.ceph.com" in problem.message


@given(
    st.builds(
        PvcVolume,
        name=st.sampled_from(["db", "0", "a.b-c", "x" * 253]),
        persistent_volume=st.just(""),
        storage_class=st.sampled_from(["", "fast", "a.b-c"]),
        access_modes=st.sets(st.sampled_from(ACCESS_MODES)).map(
            lambda found: tuple(mode for mode in ACCESS_MODES if mode in found)
        ),
        volume_mode=st.sampled_from(VolumeMode),
        fs_type=st.sampled_from(["", *FILE_SYSTEMS]),
    )
)
def test_what_goes_into_the_bank_comes_out_of_it(pvc: PvcVolume) -> None:
    assert pvc_from_tags(pvc_to_tags(pvc, "shop")) == pvc


FIELDS = ("namespace", "name", "storage-class", "access-modes", "volume-mode", "fs-type")


@given(st.dictionaries(st.sampled_from([PVC_TAG_PREFIX + field for field in FIELDS]), st.text()))
def test_what_a_hostile_bank_says_is_a_plain_pvc_or_none(tags: dict[str, str]) -> None:
    found = pvc_from_tags(tags)
    if found is not None:
        assert set(found.access_modes) <= set(ACCESS_MODES)
        assert found.fs_type in ("", *FILE_SYSTEMS)
        assert pvc_from_tags(pvc_to_tags(found, "shop")) == found


@pytest.mark.parametrize("fs_type", ["proc", "sysfs", "tmpfs", "overlay", "nfs", "vfat", "EXT4"])
def test_what_is_no_file_system_of_a_volume_is_never_mounted_as_one(fs_type: str) -> None:
    """The driver mounts as root what a PersistentVolume says: proc would be the node's."""
    found = pvc_from_tags({PVC_TAG_PREFIX + "name": "db", PVC_TAG_PREFIX + "fs-type": fs_type})
    assert found is not None and found.fs_type == ""
    assert to_pvc_volume(PVC, replace(VOLUME, fs_type=fs_type)).fs_type == ""
