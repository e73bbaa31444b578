"""Restore drills on real clouds: one succeeds, one finds changed data."""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import count

import pytest

from cinderbank.runs.intents import drill_image_name, drill_volume_name
from tests.e2e.conftest import Running, SiteNamespaces, make_scene
from tests.fixtures.cloud import GIB, Cloud, Content, until
from tests.fixtures.namespace import GROUP, Namespace, Object, condition
from tests.fixtures.site import CREDENTIALS, RealSites, restore

pytestmark = pytest.mark.timeout(2400)

CHUNK = 4 << 20
FIRST = GIB // 2
AT = FIRST + 3584
"""Where one byte is changed."""
ATTEMPTS = 8


@dataclass
class DrillSource:
    scene: SiteNamespaces
    home: Namespace
    backup: Object

    def reports(self) -> list[str]:
        """Reports of damage in the bank."""
        keys = self.scene.bucket.keys(self.scene.prefix)
        return [key for key in keys if key.startswith("scrub/site-a/")]


def policy(volume_id: str) -> Object:
    """Its schedule comes once in four years, so that no clock makes a run while the test looks."""
    template = {"spec": {"cloudCredentialsRef": CREDENTIALS, "bankRef": {"name": "main"}}}
    spec = {
        "schedule": "0 0 29 2 *",
        "trigger": "now",
        "selector": {"volumeIDs": [volume_id]},
        "drill": {},
        "template": template,
    }
    metadata = {"name": "drilled"}
    return {"apiVersion": GROUP, "kind": "VolumeBackupPolicy", "metadata": metadata, "spec": spec}


@pytest.fixture(scope="module")
def banked(stage: RealSites, a: Running, b: Running) -> Iterator[DrillSource]:
    scene = make_scene(stage, a, b, "drill")
    volume_id = a.site.make_volume("drilled", Content(size_gib=1, used_mib=32, seed=81))
    home = scene.at_a
    home.apply(policy(volume_id))
    home.wait("vbp", "drilled", lambda o: o["status"].get("lastTrigger") == "now", seconds=900)
    said = json.loads(home.run("get", "vbk", "-l", "cinderbank.io/policy=drilled", "-o", "json"))
    [child] = said["items"]
    done = home.wait_phase("vbk", child["metadata"]["name"], "Completed", seconds=900)
    yield DrillSource(scene, home, done)
    home.delete("vbp", "drilled")
    a.site.cloud.delete_volume(volume_id)


def test_a_backup_of_a_policy_is_drilled_and_verified(banked: DrillSource, a: Running) -> None:
    home, name = banked.home, banked.backup["metadata"]["name"]
    drill = home.wait_phase("vrs", f"{name}-drill", "Completed", seconds=900)
    assert condition(drill, "Verified")["reason"] == "RestoreDrill"
    assert "different" not in drill["status"]
    assert "volumeID" not in drill["status"], "nothing that anybody could use"
    assert a.site.cloud.temporaries() == []

    home.wait("vbp", "drilled", lambda o: condition(o, "Drilled").get("status") == "True", seconds=900)
    assert not banked.reports(), "only damage is kept in the bank"


@pytest.mark.nightly
def test_one_changed_byte_of_the_scratch_volume_is_found(banked: DrillSource, stage: RealSites, a: Running) -> None:
    """Changed past Cinder, while the operator is dead: between the restore and the reading back."""
    home, backup_id = banked.home, banked.backup["status"]["backupID"]
    for number in count(1):
        assert number <= ATTEMPTS, "the operator was never caught before it read the volume back"
        name = f"falsified-{number}"
        home.apply(restore(name, backup_id=backup_id, drill=True))
        uid = str((home.get("vrs", name) or {})["metadata"]["uid"])
        if (volume_id := caught(a, uid)) is not None:
            break
        home.wait_phase("vrs", name, "Completed", seconds=900)
    stage.test_env.site("a").write_volume(volume_id, [(AT, b"!")])
    a.operator.start()

    drill = home.wait_phase("vrs", name, "Failed", seconds=900)
    assert condition(drill, "Ready")["reason"] == "DrillFoundDifference"
    assert condition(drill, "Verified")["status"] == "False"
    told = drill["status"]
    assert told["transport"] == "Raw", "a converted image alone is not believed"
    assert told["different"] == {"count": 1, "bytes": CHUNK, "ranges": [f"{FIRST}-{FIRST + CHUNK - 1}"]}
    assert a.site.cloud.temporaries() == []
    assert banked.reports()

    there = banked.scene.at_b
    volume = banked.backup["status"]["source"]["volumeID"]
    selector = {"volumeID": volume, "requireVerified": True}
    source = {"bank": {"bankRef": {"name": "main"}, "selector": selector}}
    there.apply({**restore("careful", backup_id=backup_id, dryRun=True),
                 "spec": {"source": source, "cloudCredentialsRef": CREDENTIALS, "dryRun": True}})  # fmt: skip
    refused = there.wait_phase("vrs", "careful", "Failed", seconds=900)
    assert "a restore drill found it damaged" in condition(refused, "Ready")["message"]


def caught(a: Running, uid: str) -> str | None:
    """Kill the operator once the scratch volume is there; its id, when it was not read back yet."""
    cloud = a.site.cloud
    until(lambda: scratch(cloud, uid), 600, "the scratch volume")
    a.operator.kill_and_wait_for_its_children()
    images = cloud.connection.image.images(name=drill_image_name(uid))
    found = scratch(cloud, uid)
    if list(images) or not found:
        a.operator.start()
        return None
    until(lambda: cloud.volume(found).status == "available", 600, "the scratch volume")
    return found


def scratch(cloud: Cloud, uid: str) -> str:
    found = cloud.connection.block_storage.volumes(name=drill_volume_name(uid))
    return next((str(volume.id) for volume in found), "")
