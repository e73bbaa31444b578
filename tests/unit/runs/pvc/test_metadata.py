"""Tests which labels and annotations of a PVC are kept, and their form in a bank."""

import json

import pytest

from cinderbank.api import run_status as status
from cinderbank.bank.format.records import MAX_TEXT_CHARS
from cinderbank.lineage import PVC_METADATA_TAG
from cinderbank.runs.pvc.metadata import (
    OTHER_KEYS,
    PvcMetadata,
    metadata_from_tags,
    metadata_tags,
    portable_metadata,
    without_owner,
)


def stored(text):
    return metadata_from_tags({f"{PVC_METADATA_TAG}0": text})


@pytest.mark.parametrize(
    "key",
    [
        "pv.kubernetes.io/bound-by-controller",
        "volume.beta.kubernetes.io/storage-class",
        "volume.kubernetes.io/storage-resizer",
        "snapshot.storage.kubernetes.io/managed-by",
        "kubectl.kubernetes.io/last-applied-configuration",
        "topology.kubernetes.io/zone",
        "cinder.csi.openstack.org/affinity",
        "cinderbank.io/restore-uid",
    ],
)
def test_what_belongs_to_the_cluster_is_neither_stored_nor_believed(key):
    assert portable_metadata({key: "x"}, {key: "x"}) is None
    assert stored(json.dumps({"labels": {key: "x"}, "annotations": {key: "x"}})) == PvcMetadata()


def test_a_copy_loses_the_marks_of_its_owner_and_keeps_the_others():
    kept = {"app.kubernetes.io/name": "db", "cinderbank.io/backup": "", "kustomize.toolkit.fluxcd.io/prune": "disabled"}
    owners = {"app.kubernetes.io/instance": "db", "kustomize.toolkit.fluxcd.io/name": "apps"}
    assert without_owner(portable_metadata(kept | owners, {"argocd.argoproj.io/tracking-id": "db"})) == PvcMetadata(
        kept
    )


@pytest.mark.parametrize("value", ["", "\N{GRINNING FACE}\n" * 50, "x" * 5000], ids=len)
def test_whatever_a_pvc_has_fits_into_tags_and_status(value):
    found = portable_metadata({"app": "db"}, {f"Example.org/{number}": value for number in range(2000)})
    tags = metadata_tags(found)
    assert found.labels == {"app": "db"} and found.annotations and found.left_out[-1] == OTHER_KEYS
    assert max(map(len, tags.values())) <= MAX_TEXT_CHARS
    assert metadata_from_tags(tags) == found
    assert status.PvcMetadataStatus.model_validate(found).annotations == found.annotations


@pytest.mark.parametrize(
    "text",
    [
        "{",
        "[]",
        pytest.param("[" * 4000, id="deep"),
        '{"labels": []}',
        '{"labels": {"a": 1}}',
        '{"labels": {"a": "no label"}}',
        '{"labels": {"a b": "c"}}',
        r'{"annotations": {"a": "\ud800"}}',
        '{"leftOut": [[]]}',
    ],
)
def test_what_kubernetes_would_refuse_counts_as_left_out(text):
    found = stored(text)
    assert found.left_out and not found.labels and not found.annotations
