"""Writes tests/golden/<release>/cluster: all that the operator of that release has stored in a simulated cluster.

    git archive RELEASE | tar x -C TREE
    PYTHONHASHSEED=0 PYTHONPATH=TREE/operator:TREE python tests/golden/make_cluster.py tests/golden/RELEASE/cluster

A ClusterBackupBank has backed up the namespaces `team` and `shop` twice. In `shop`, a team's policy has taken over two
PVCs. The namespace `vms` has its own bank, with two runs of a server that boots from an image. Since version 0.6.0, that
server has a port, and the default policy has stood in for the policy of `shop`, whose new hook finds no Pod.

| file | has |
|---|---|
| bucket/ | the banks of these three namespaces |
| objects.json | all objects of the cluster, by their path; the Secrets are those of tests/simulation/support/shared_cluster.py |
| cloud.json | the time, and the Cinder volumes |

Run it only once for each release, from version 0.5.0 on.
"""

import json
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.simulation.support.clock import DAY, ProcessClock

clock = ProcessClock(5)

from cinderbank.backup.server_metadata import Port, PortSecurity  # noqa: E402
from tests.fakes.nova import FakeNova  # noqa: E402
from tests.simulation.support.shared_cluster import SECRETS, SPEC, SharedCluster  # noqa: E402

POLICY = "VolumeBackupPolicy"
VOLUME_FIELDS = ("name", "content", "status", "volume_type", "metadata")


def add_teams(site):
    site.add_pvc("team", "data", "first orders")
    site.add_pvc("shop", "table", "prices", {"app": "db"})
    site.add_pvc("shop", "log", "changes", {"app": "db"})
    site.install()
    selector = {"persistentVolumeClaims": {"matchLabels": {"app": "db"}}}
    site.create(POLICY, "shop", "db", {"schedule": "@daily", "selector": selector})


def give_servers_a_port():
    describe = FakeNova.describe
    port = Port(network="private", addresses=("192.0.2.10",), security=PortSecurity(enabled=True, groups=("web",)))
    FakeNova.describe = lambda *arguments: describe(*arguments).model_copy(update={"ports": (port,)})


def let_the_default_policy_stand_in(site):
    hook = {"name": "freeze", "podSelector": {"matchLabels": {"app": "db"}}, "before": "true"}
    site.edit(POLICY, "shop", "db", template={"spec": {"hooks": [hook]}})
    site.volume("shop", "table").content = "second prices"
    site.volume("shop", "log").content = "second changes"
    site.run(2.2 * DAY, may_doze=True)
    site.run(300)
    assert any("cinderbank.io/stands-in-for" in each["metadata"]["annotations"] for each in site.all("VolumeBackup"))


def add_server(site):
    """Return the ID of the server."""
    site.add_namespace("vms")
    for name, data in SECRETS.items():
        site.add_secret("vms", name, data)
    site.create("BackupBank", "vms", "main", SPEC["bank"] | {"s3": SPEC["bank"]["s3"] | {"prefix": "servers"}})
    volume = site.cloud.add_volume(site.cloud.new_id("volume"), name="web-data", content="uploads")
    server_id = site.cloud.add_image_server("web", "first system", volume)
    template = {"spec": {"bankRef": {"name": "main"}, "cloudCredentialsRef": SPEC["cloudCredentialsRef"]}}
    selector = {"servers": {"names": ["web"], "rootDisks": True}}
    site.create(POLICY, "vms", "web", {"schedule": "@yearly", "selector": selector, "template": template})
    return server_id


def run_all(site, trigger):
    site.run(60)
    site.edit(POLICY, "shop", "db", trigger=trigger)
    site.edit(POLICY, "vms", "web", trigger=trigger)
    site.back_up_all()
    site.run(300)


def save(site, folder):
    folder.mkdir()
    for key, body in site.stores["backups"].objects.items():
        (folder / "bucket" / key).parent.mkdir(parents=True, exist_ok=True)
        (folder / "bucket" / key).write_bytes(body)
    (folder / "objects.json").write_text(json.dumps(site.kube.objects, indent=1, sort_keys=True) + "\n")
    volumes = {}
    for volume in site.cloud.volumes.values():
        volumes[volume.id] = {name: getattr(volume, name) for name in VOLUME_FIELDS}
    (folder / "cloud.json").write_text(json.dumps({"seconds": clock.seconds, "volumes": volumes}, indent=1) + "\n")


def make(folder):
    with TemporaryDirectory() as name:
        site = SharedCluster(clock, Path(name), seed=5)
        add_teams(site)
        give_servers_a_port()
        server_id = add_server(site)
        run_all(site, "first")
        site.volume("team", "data").content = "second orders"
        site.cloud.root_disks[server_id].content = "second system"
        run_all(site, "second")
        assert [each["status"]["phase"] for each in site.all("VolumeBackup")] == ["Completed"] * 10
        let_the_default_policy_stand_in(site)
        assert site.summary["pvcs"]["protected"] == 3, site.summary
        save(site, folder)


if __name__ == "__main__":
    make(Path(sys.argv[1]))
