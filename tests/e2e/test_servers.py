"""Servers of site A come back at site B, with a real Nova at both and the commands of docs/servers.md."""

import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.e2e.conftest import Running, SiteNamespaces
from tests.e2e.test_policy import children, policy
from tests.environment.openstack import installation, nova
from tests.fixtures import devices
from tests.fixtures.bank_shell import BankShell
from tests.fixtures.cloud import Content, until
from tests.fixtures.databases import allow_hooks, database, sample_hooks
from tests.fixtures.docs import blocks, shell
from tests.fixtures.namespace import Namespace, condition
from tests.fixtures.operator_process import ROOT
from tests.fixtures.site import RealSite, RealSites

pytestmark = [pytest.mark.timeout(3600), pytest.mark.alone, pytest.mark.nightly]

LIMIT_SECONDS = 600
NAME = "db-1"
BACKUP, RESTORE, *_ = blocks("docs/servers.md")


class NamedServer:
    """The server NAME at one site."""

    def __init__(self, site: RealSite) -> None:
        self.site = site

    def _call(self, method: str, path: str, body: object = None) -> Any:
        url = self.site.stage.test_env.site(self.site.letter).compute_url + path
        version = {"OpenStack-API-Version": "compute 2.47"}
        answer = self.site.cloud.connection.session.request(url, method, json=body, headers=version)
        return answer.content and answer.json()

    def read(self) -> Any:
        return next(iter(self._call("GET", f"/servers/detail?name=^{NAME}$")["servers"]), None)

    def create(self, **boot: object) -> None:
        self._call(
            "POST", "/servers", {"server": {"name": NAME, "flavorRef": nova.FLAVOR_ID, "networks": "none", **boot}}
        )
        self.wait_active()

    def wait_active(self) -> None:
        until(lambda: self.read()["status"] != "BUILD", LIMIT_SECONDS, "the build")
        assert self.read()["status"] == "ACTIVE", self.read()

    @property
    def _attachments(self) -> str:
        return f"/servers/{self.read()['id']}/os-volume_attachments"

    def volumes(self) -> list[str]:
        """In the order of their devices."""
        found = self._call("GET", self._attachments)["volumeAttachments"]
        return [each["volumeId"] for each in sorted(found, key=lambda each: each["device"])]

    def attach(self, volume_id: str) -> Path:
        self._call("POST", self._attachments, {"volumeAttachment": {"volumeId": volume_id}})
        self._wait_for(volume_id, "in-use")
        return (
            nova.disks_of(self.site.stage.test_env.site(self.site.letter), self.read()["id"])
            / f"virtio-{volume_id[:20]}"
        )

    def detach(self, volume_id: str) -> None:
        self._call("DELETE", f"{self._attachments}/{volume_id}")
        until(lambda: volume_id not in self.volumes(), LIMIT_SECONDS, "the detach")
        self._wait_for(volume_id, "available")

    def _wait_for(self, volume_id: str, status: str) -> None:
        until(lambda: self.site.cloud.volume(volume_id).status == status, LIMIT_SECONDS, f"{volume_id} {status}")

    def delete(self) -> None:
        if self.read():
            volumes = self.volumes()
            self._call("DELETE", f"/servers/{self.read()['id']}")
            until(lambda: not self.read(), LIMIT_SECONDS, "the deletion")
            for each in volumes:
                self._wait_for(each, "available")
                self.site.cloud.delete_volume(each)


@pytest.fixture(scope="module", autouse=True)
def nodes(stage: RealSites) -> Iterator[None]:
    with devices.nodes(stage):
        yield


@pytest.fixture
def servers(a: Running, b: Running, scene: SiteNamespaces) -> Iterator[tuple[NamedServer, NamedServer]]:
    found = NamedServer(a.site), NamedServer(b.site)
    yield found
    for server, home in zip(found, (scene.at_a, scene.at_b), strict=True):
        home.run("delete", "vbp,vbk,vrs", "--all")
        home.delete("namespace", home.name)
        server.delete()


def typed(command: str, folder: Path, home: Namespace | None = None) -> str:
    """Runs a command as a user does, and returns all that it prints."""
    options = f"--kubeconfig {home.kubeconfig} -n {home.name}" if home else ""
    prepared = f'exec 2>&1; cinderbank() {{ {sys.executable} -m cinderbank "$@" {options}; }}; {command}'
    said = shell(prepared, folder, XDG_STATE_HOME=str(folder), PYTHONPATH=str(ROOT / "operator"))
    print(said)
    return said


def test_a_database_under_load_has_every_committed_row_at_b(
    stage: RealSites,
    a: Running,
    b: Running,
    scene: SiteNamespaces,
    servers: tuple[NamedServer, NamedServer],
    tmp_path: Path,
) -> None:
    (old, new), here, there = servers, scene.at_a, scene.at_b
    root, files = (a.site.make_volume(name, Content(1, 3, seed)) for seed, name in enumerate(("root", "files")))
    a.site.cloud.connection.block_storage.set_volume_bootable_status(root, True)
    disk = {"uuid": root, "source_type": "volume", "destination_type": "volume", "boot_index": 0}
    old.create(block_device_mapping_v2=[disk], metadata={"backup": "nightly"})
    device = old.attach(a.site.cloud.make_blank_volume("data", 1))
    old.attach(files)
    hashes = [a.site.volume_sha256(each) for each in (root, files)]

    allow_hooks(here)
    run = policy(root, "now")
    run["spec"]["selector"] = {"servers": {"metadata": {"backup": "nightly"}}}
    # The first hook asks which rows are committed, right before the freeze.
    hooks = sample_hooks("postgresql", "fsfreeze", timeout="5m", maxFreeze="10m")
    hooks[0]["before"] += "\npsql -U postgres -Atc 'SELECT max(n) FROM orders' > /tmp/committed"
    run["spec"]["template"]["spec"]["hooks"] = hooks
    with database(stage.test_env, here, "postgresql", device) as db, db.load():
        here.apply(run)
        until(lambda: len(children(here)) == 3, LIMIT_SECONDS, "a backup of each volume")
        for name in children(here):
            done = here.wait_phase("vbk", name, "Completed", seconds=LIMIT_SECONDS)
            assert [condition(done, each)["status"] for each in ("Together", "Consistent")] == ["True", "True"]
        committed = int(db.run("cat", "/tmp/committed"))
    old.delete()

    there.run("patch", "bank", "main", "--type=merge", "-p", json.dumps({"spec": {"catalog": {"interval": "9m"}}}))
    there.wait(
        "bank", "main", lambda it: it["status"].get("catalog", {}).get("recoveryPoints") == 3, seconds=LIMIT_SECONDS
    )
    refusal = typed(f"! {RESTORE.strip()} --flavor huge", tmp_path, there)
    assert "no flavor 'huge'; choose one with --map-flavor or --flavor" in refusal
    assert there.run("get", "vrs", "-o", "name") == ""
    typed(RESTORE, tmp_path, there)

    found = new.read()
    assert (found["status"], found["image"], found["flavor"]["original_name"]) == ("ACTIVE", "", nova.FLAVOR_ID)
    root, data, files = new.volumes()
    assert [b.site.volume_sha256(each) for each in (root, files)] == hashes
    new.detach(data)  # the test environment's hypervisor has devices only for volumes that are attached later
    with database(stage.test_env, there, "postgresql", new.attach(data)) as restored:
        rows = restored.rows()
    print(f"{committed} rows before the freeze, {len(rows)} restored, {db.committed} at the end of the backup")
    assert rows == [*range(1, len(rows) + 1)]
    assert 0 < committed <= len(rows) < db.committed


def test_a_server_from_an_image_comes_back_without_kubernetes(
    stage: RealSites,
    a: Running,
    b: Running,
    scene: SiteNamespaces,
    servers: tuple[NamedServer, NamedServer],
    tmp_path: Path,
) -> None:
    (old, new), here = servers, scene.at_a
    old.create(imageRef=nova.IMAGE_ID)
    for name in ("one", "two"):
        old.attach(a.site.make_volume(name, Content(1, 1)))
    assert "db-1-root" not in typed(BACKUP.replace("--root-disk", "--no-root-disk"), tmp_path, here)
    assert "not taken together" not in typed(f"cinderbank restore --server {NAME} --dry-run", tmp_path, here)

    BankShell(tmp_path, stage.environment, scene.prefix, "site-b")  # writes bank.yaml
    restore = f"cinderbank restore --server {NAME} --bank bank.yaml --os-cloud b --yes"
    command = typed(restore, tmp_path).splitlines()[-1]
    shell(command, tmp_path, installation.program(stage.test_env, "openstack"), OS_CLOUD="b")
    new.wait_active()
    assert [b.site.cloud.volume(each).name for each in new.volumes()] == ["one", "two"]
    new.delete()

    first = min(here.run("get", "vbk", "-o", "name").split())
    here.run("patch", first, "--type=merge", "-p", json.dumps({"spec": {"deletionPolicy": "Delete"}}))
    here.run("delete", first)
    assert "has no complete set" in typed(f"! {restore}", tmp_path)
    assert "INCOMPLETE" in typed(f"{restore} --allow-incomplete --create-server", tmp_path)
    assert new.read()["image"]["id"] == nova.IMAGE_ID
    assert [b.site.cloud.volume(each).name for each in new.volumes()] == ["two"]
