"""What a backup records of the creator of its PVC, and what a restore concludes from that."""

import pytest

from cinderbank.lineage import RESTORE_UID
from cinderbank.runs.pvc.creator import MANAGED_BY, MANAGER_TAG, OWNER_TAG, creator_tags, infer_creator
from cinderbank.runs.pvc.metadata import PvcMetadata

DATABASE = {"apiVersion": "db.example.com/v1", "kind": "Database", "name": "pg"}
STATEFUL_SET = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "pg"}
POD = {"apiVersion": "v1", "kind": "Pod", "name": "pg"}
CONTROLS = {"controller": True}
PLAIN, SPECIFIC = PvcMetadata({"app.kubernetes.io/name": "db"}), PvcMetadata({"db.example.com/of": "pg"})
HELM = PvcMetadata({MANAGED_BY: "Helm", "example.com/team": "a"}, {"meta.helm.sh/release-name": "shop"})
OPERATOR = PvcMetadata({MANAGED_BY: "ocean-operator"}, HELM.annotations)


def tracked(kind):
    return PvcMetadata(SPECIFIC.labels, {"argocd.argoproj.io/tracking-id": f"shop:{kind}:team/pg"})


def entry(manager, *labels):
    metadata = {"f:labels": {f"f:{each}": {} for each in labels}}
    return {"manager": manager, "fieldsV1": {"f:metadata": metadata, "f:spec": {"f:accessModes": {}}}}


@pytest.mark.parametrize(
    ("owners", "manager", "metadata", "expected"),
    [
        ([DATABASE | CONTROLS], "kubectl-create", HELM, "Controller"),
        ([DATABASE], "manager", HELM, "Controller"),
        ([DATABASE], "helm", HELM, "Manifest"),
        ([POD, DATABASE], "", PLAIN, "Controller"),
        ([DATABASE, POD | CONTROLS], "kube-controller-manager", OPERATOR, "Pod"),
        ([STATEFUL_SET], "", OPERATOR, "Manifest"),
        ([STATEFUL_SET | {"apiVersion": "apps.example.com/v1"}], "", PLAIN, "Controller"),
        ([], "kube-controller-manager", OPERATOR, "Manifest"),
        ([], "argocd-controller", SPECIFIC, "Manifest"),
        ([], "kustomize-controller", SPECIFIC, "Manifest"),
        ([], "manager", OPERATOR, "Controller"),
        ([], "manager", PLAIN, "Controller?"),
        ([], "manager", PvcMetadata(), "Manifest?"),
        ([], "", PLAIN, "Manifest"),
        # Backups without the record:
        (None, "", OPERATOR, "Controller"),
        (None, "", SPECIFIC, "Controller?"),
        (None, "", HELM, "Manifest"),
        (None, "", tracked("/PersistentVolumeClaim"), "Manifest"),
        (None, "", tracked("db.example.com/Database"), "Controller?"),
        (None, "", PLAIN, "Manifest?"),
        (None, "", None, "Unknown?"),
        (None, "", PvcMetadata(left_out=("others",)), "Unknown?"),
    ],
)
def test_the_strongest_evidence_decides_and_a_guess_is_marked(owners, manager, metadata, expected):
    tags = {} if owners is None else creator_tags({"ownerReferences": owners, "managedFields": [entry(manager)]})
    found = infer_creator(tags, metadata)
    assert found.kind + "?" * found.guessed == expected


def test_neither_the_binder_nor_a_restore_counts_as_the_creator():
    binder = {"manager": "kube-controller-manager", "fieldsV1": {"f:spec": {"f:volumeName": {}}}}
    entries = [binder, entry("python", RESTORE_UID), entry("before-first-apply")]
    assert creator_tags({"managedFields": entries}) == {OWNER_TAG: "none"}
    assert creator_tags({"managedFields": [*entries, entry("helm")]})[MANAGER_TAG] == "helm"


def test_any_name_fits_into_a_status():
    name = "\x1b\ud800" * 3000
    recorded = creator_tags({"ownerReferences": [DATABASE | {"name": name}]})[OWNER_TAG]
    for text in (recorded, infer_creator({OWNER_TAG: name}, PLAIN).evidence):
        assert text.isprintable() and len(text) <= 255
