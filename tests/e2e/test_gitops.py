"""A GitOps tool deletes objects or a whole namespace. Only an object with `deletionPolicy: Delete` that is deleted by
itself takes its backup along."""

import json
import re

import pytest

from tests.e2e.conftest import Running, SiteNamespaces
from tests.fixtures.cloud import Content
from tests.fixtures.namespace import Namespace
from tests.fixtures.site import backup

pytestmark = [pytest.mark.timeout(2400), pytest.mark.nightly]


def written_by_us(namespace: Namespace, name: str) -> set[str]:
    """Top-level fields of a VolumeBackup, and those of its metadata."""
    said = json.loads(namespace.run("get", "vbk", name, "-o", "json", "--show-managed-fields"))
    entries = said["metadata"]["managedFields"]
    ours = [each["fieldsV1"] for each in entries if each["manager"] == "cinderbank"]
    return {part for fields in ours for part in {**fields, **fields.get("f:metadata", {})}}


def test_pruning_takes_data_from_the_bank_only_if_it_is_asked_for(scene: SiteNamespaces, a: Running) -> None:
    home = scene.at_a
    volume_id = a.site.make_volume("pruned", Content(size_gib=1, used_mib=8))
    source = {"volumeID": volume_id}
    home.apply(backup("kept", source=source), backup("goes-along", source=source, deletionPolicy="Delete"))
    done = {name: home.wait_phase("vbk", name, "Completed", seconds=900) for name in ("kept", "goes-along")}
    home.run("wait", "--for=condition=Ready", "--timeout=60s", "vbk/kept", "vbk/goes-along")
    ids = [found["status"]["backupID"] for found in done.values()]
    # Its last write is after Completed: who deletes it then waits for nobody.
    home.wait("vbk", "kept", lambda o: "finalizers" not in o["metadata"], seconds=240)
    assert written_by_us(home, "goes-along") == {"f:status", "f:metadata", "f:finalizers"}

    home.delete("vbk", "kept")
    home.wait_gone("vbk", "kept", seconds=900)
    home.apply(backup("kept", source={"volumeName": "pruned"}, deletionPolicy="Delete", incremental="Full"))
    again = home.wait_phase("vbk", "kept", "Completed", seconds=900)["status"]
    assert again["backupID"] not in ids, "made anew it is a new backup, of now"
    home.delete("vbk", "kept")
    home.wait_gone("vbk", "kept", seconds=900)

    home.delete("namespace", home.name)
    home.wait_gone("namespace", home.name, seconds=900)
    keys = scene.bucket.keys(scene.prefix)
    for backup_id in ids:
        assert any(f"seals/{backup_id}" in key for key in keys)
    assert all(again["backupID"] in key for key in keys if "/tombs/" in key)
    assert [key for key in keys if again["backupID"] in key and not re.search("/(tombs|rolls)/", key)] == []
    a.site.cloud.delete_volume(volume_id)
