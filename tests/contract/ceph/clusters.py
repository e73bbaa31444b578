"""The Ceph that these tests use: that of the test environment, or a cluster of the release in CINDERBANK_CEPH."""

import os
import shutil

from tests.environment.ceph_cluster import OSDS, CephCluster
from tests.environment.openstack import ceph
from tests.environment.paths import CLONE
from tests.environment.real_environment import RealEnvironment

VARIABLE = "CINDERBANK_CEPH"
RELEASE = os.environ.get(VARIABLE, "")
"""Set by release.py."""
ADMIN = CLONE / "tests/environment/openstack/drivers/rig_ceph_admin.py"


def data_pool(volumes_pool: str) -> str:
    """The name for an erasure-coded pool that the keys of an OwnCeph may use."""
    return f"{volumes_pool}-data"


class SharedCeph:
    """Has one OSD."""

    def __init__(self, test_env: RealEnvironment) -> None:
        self._test_env = test_env
        conf = ceph.settings(test_env)
        self.admin_command = ["env", f"CEPH_CONF={conf}", "/usr/bin/python3", "-I", str(ADMIN), str(conf)]

    def create_key(self, *words: object) -> None:
        """Runs `ceph WORDS`."""
        ceph.ceph(self._test_env, *words)

    def client_files(self, site: str) -> dict[str, str]:
        return ceph.client_files(self._test_env, site)

    def kill_osds(self, only: int | None = None) -> None:
        self._test_env.supervisor.kill("ceph-osd")

    def start_osds(self) -> None:
        self._test_env.supervisor.start("ceph-osd")
        self._test_env.supervisor.wait_ready("ceph-osd")


class OwnCeph:
    """Has three OSDs. Images are changed with the librbd of the cluster's release."""

    def __init__(self, cluster: CephCluster) -> None:
        self.cluster = cluster
        self.admin_command = cluster.command("python3", "-I", shutil.copy(ADMIN, cluster.folder), cluster.conf)

    def create_key(self, *words: object) -> None:
        """Runs `ceph WORDS`, with the key type that docs/ceph.md asks for."""
        self.cluster.ceph(*words, *(["--key-type=aes"] if self.cluster.has_key_types else []))

    def client_files(self, site: str) -> dict[str, str]:
        files = {"ceph.conf": f"[global]\nmon_host = {self.cluster.monitor}\n"}
        written = [ceph.pool(site), data_pool(ceph.pool(site))]
        for role, mon, profile, pools in (
            ("read", "allow r", "rbd-read-only", [*written, ceph.image_pool(site)]),
            ("write", "profile rbd", "rbd", written),
        ):
            file, osd = (
                self.cluster.folder / f"{role}.keyring",
                ", ".join(f"profile {profile} pool={each}" for each in pools),
            )
            self.create_key("auth", "get-or-create", f"client.{role}-{site}", "mon", mon, "osd", osd, "-o", file)
            files[file.name] = file.read_text()
        return files

    def kill_osds(self, only: int | None = None) -> None:
        self.cluster.kill_osds(OSDS if only is None else [only])

    def start_osds(self) -> None:
        self.cluster.start_osds()


Ceph = SharedCeph | OwnCeph
