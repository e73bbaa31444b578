"""Site A is lost: the commands of docs/disaster-recovery.md restore everything at site B.

It runs last (conftest.py), because it kills site A and creates it again.
"""

import json
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.e2e.conftest import Running, SiteNamespaces
from tests.fixtures import runbook
from tests.fixtures.cloud import Content
from tests.fixtures.docs import bank_variables, cli_program, prepared, shell
from tests.fixtures.operator_process import ROOT
from tests.fixtures.site import RealSites, backup

pytestmark = [pytest.mark.timeout(2400), pytest.mark.alone, pytest.mark.disaster]

VOLUMES = 3
OF_SITE_A = ("site-a.", "cluster-a.")


@dataclass
class Lost:
    """What site A had: SHA-256 by the volume's id."""

    contents: dict[str, str]
    prefix: str


@pytest.fixture
def lost(stage: RealSites, a: Running, b: Running, scene: SiteNamespaces) -> Iterator[Lost]:
    """Volumes with a backup each; then nothing of site A answers any more.

    Site B has a volume of its own in the same bank, which did not burn.
    """
    cloud = a.site.cloud
    ids = [
        a.site.make_volume(f"lost-{number}", Content(size_gib=1, used_mib=number, seed=number))
        for number in range(VOLUMES)
    ]
    scene.at_a.apply(*[backup(f"of-{each}", source={"volumeID": each}) for each in ids])
    for each in ids:
        scene.at_a.wait_phase("vbk", f"of-{each}", "Completed", seconds=900)
    unharmed = b.site.make_volume("unharmed", Content(size_gib=1, used_mib=1, seed=99))
    scene.at_b.apply(backup("of-b", source={"volumeID": unharmed}))
    scene.at_b.wait_phase("vbk", "of-b", "Completed", seconds=900)
    contents = {each: a.site.volume_sha256(each) for each in ids}
    a.operator.kill()
    supervisor = stage.test_env.supervisor
    for name in supervisor.recorded():
        if name.startswith(OF_SITE_A):
            supervisor.kill(name)
    yield Lost(contents, scene.prefix)
    subprocess.run([sys.executable, "-m", "tests.environment", "up"], cwd=ROOT, check=True)
    a.operator.start()
    for each in ids:
        cloud.delete_volume(each)
    b.site.cloud.delete_volume(unharmed)


def test_the_runbook_as_written(
    stage: RealSites, b: Running, scene: SiteNamespaces, lost: Lost, tmp_path: Path
) -> None:
    there = b.site.namespace("recovered")
    there.run("delete", "namespace", "recovered", "--ignore-not-found")
    folder = prepared(tmp_path, b.site)
    environment = {
        "KUBECONFIG": str(there.kubeconfig),
        **bank_variables(b.site, lost.prefix),
        "NAMESPACE": "recovered",
        "SITE": "site-a",
    }
    # B already runs cinderbank, and the lost site had no PVCs. test_in_cluster.py installs it, and restores PVCs.
    for block in (runbook.OPEN_BANK, runbook.RESTORE_VOLUMES):
        said = shell(block, folder, there.kubectl, cli_program(folder), **environment)
    restored = [each["status"] for each in json.loads(there.run("get", "vrs", "-o", "json"))["items"]]
    listed = {each["source"]["volumeID"]: each["volumeID"] for each in restored}
    assert all(each in said for each in listed.values())
    assert sorted(listed) == sorted(lost.contents)
    found = {old: b.site.volume_sha256(new) for old, new in listed.items()}
    assert found == lost.contents
    names = {b.site.cloud.volume(new).name for new in listed.values()}
    assert names == {f"lost-{number}" for number in range(VOLUMES)}
    assert b.site.cloud.temporaries() == []
    for new in listed.values():
        b.site.cloud.delete_volume(new)
    # A later `init --failover-from lost --all-namespaces` would find these restores.
    there.run("delete", "namespace", "recovered", "--timeout=200s")
