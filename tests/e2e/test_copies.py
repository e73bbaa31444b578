"""A bank is lost with its bucket: site B restores from the copies in other banks."""

import os
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest
from minio.deleteobjects import DeleteObject

from cinderbank.bank.format.crypto import KeyEncryptionKey, encode_kek
from tests.e2e.conftest import Running, SiteNamespaces, make_scene
from tests.fixtures.cloud import Content
from tests.fixtures.namespace import Object, condition
from tests.fixtures.site import RealSites, backup, restore

pytestmark = pytest.mark.timeout(2400)


@dataclass
class Banks:
    """At site A: `first` in a bucket of its own, `main` (which site B has too), `vault` with a key."""

    scene: SiteNamespaces
    bucket: str
    first: Object
    vault: Object

    @property
    def client(self) -> Any:
        return self.scene.bucket.client

    def copy_first_to(self, name: str) -> None:
        self.first["spec"]["copyTo"] = {"name": name}
        self.scene.at_a.apply(self.first)

    def lose_the_first(self) -> None:
        rows = self.client.list_objects(self.bucket, recursive=True)
        list(self.client.remove_objects(self.bucket, (DeleteObject(r.object_name) for r in rows)))
        self.client.remove_bucket(self.bucket)


@pytest.fixture(scope="module")
def banks(stage: RealSites, a: Running, b: Running) -> Iterator[Banks]:
    scene = make_scene(stage, a, b, "copies")
    bucket = f"first-{os.urandom(6).hex()}"
    first = a.site.bank("first", prefix="backups", bucket=bucket)
    vault = a.site.bank("vault", prefix=f"{scene.prefix}-vault")
    vault["spec"]["encryption"] = {"keySecretRef": {"name": "vault-key"}}
    found = Banks(scene, bucket, first, vault)
    found.client.make_bucket(bucket)
    key = encode_kek(KeyEncryptionKey(os.urandom(32))).decode()
    for namespace in (scene.at_a, scene.at_b):
        namespace.secret("vault-key", {"key": key})
    yield found
    if found.client.bucket_exists(bucket):
        found.lose_the_first()


def is_copied(found: Object) -> bool:
    """Condition Copied is True, and about the spec as it is now."""
    copied = condition(found, "Copied")
    is_current = copied.get("observedGeneration") == found["metadata"]["generation"]
    return is_current and copied["status"] == "True"


def test_the_other_banks_are_enough(banks: Banks, a: Running, b: Running) -> None:
    scene = banks.scene
    volume_id = a.site.make_volume("copied", Content(size_gib=1, used_mib=48, seed=7))
    asked = {"source": {"volumeID": volume_id}, "bankRef": {"name": "first"}}
    scene.at_a.apply(banks.first, backup("db", **asked))
    done = scene.at_a.wait_phase("vbk", "db", "Completed", seconds=900)
    backup_id = done["status"]["backupID"]

    # A backup that was there before gets its copy, too.
    banks.copy_first_to("main")
    told = scene.at_a.wait("bank", "first", is_copied, seconds=900)
    assert told["status"]["copies"]["missing"] == 0

    # The bank that the copies go to may come later; the first one stays Ready.
    banks.copy_first_to("vault")
    waits = scene.at_a.wait(
        "bank", "first", lambda o: condition(o, "Copied").get("reason") == "BankNotFound", seconds=300
    )
    assert condition(waits, "Ready")["status"] == "True"
    scene.at_a.apply(banks.vault)
    scene.at_a.wait("bank", "first", is_copied, seconds=900)

    banks.lose_the_first()
    scene.at_b.apply({**banks.vault, "spec": {**banks.vault["spec"], "site": "site-b"}})
    from_vault = restore("from-vault", backup_id=backup_id)
    from_vault["spec"]["source"]["bank"]["bankRef"]["name"] = "vault"
    scene.at_b.apply(restore("from-main", backup_id=backup_id), from_vault)
    wanted = a.site.volume_sha256(volume_id)
    for name in ("from-main", "from-vault"):
        back = scene.at_b.wait_phase("vrs", name, "Completed", seconds=900)
        restored = back["status"]["volumeID"]
        assert b.site.volume_sha256(restored) == wanted
        b.site.cloud.delete_volume(restored)
    a.site.cloud.delete_volume(volume_id)
    assert a.site.cloud.temporaries() == []
