"""A namespace at a site with the samples of a release, served by the operator of that release or by today's."""

import json
import os
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.stage.ceph import cluster_entry, write_client_files
from tests.stage.cloud import Content, until
from tests.stage.namespace import condition
from tests.stage.releases import samples

SECONDS = 600
KINDS = "bank,vbp,vbk,vrs,bchk,vsb,recoverypoints"
NEWER_SETTINGS = ("CINDERBANK_ALLOW_LOOPBACK", "CINDERBANK_CLOUD_REQUESTS_PER_SECOND")


class Installation:
    """Leaves today's CRDs in the cluster, and none of its volumes in the cloud."""

    def __init__(self, site, release):
        self.site, self.release, self.samples = site, release, samples(release)
        self.home = site.namespace(f"upgrade-{os.urandom(4).hex()}")
        self.operator, self.volumes = None, []
        self._ceph_files = None

    def __enter__(self):
        self.site.install()
        self.site.install_persistent_volumes()
        self.site.furnish(self.home, prefix=self.home.name, bank="far")
        self.home.delete("bank", "far")  # only the namespace and its Secrets are wanted
        return self

    def __exit__(self, *_):
        try:
            self.start()
            self.home.run("delete", "vbp", "--all", "--wait=false")
            self.home.run("delete", "vsb", "--all", "--timeout=200s")
            self.home.run("delete", "vrs,vbk,bchk", "--all", "--timeout=200s")
            self.home.run("delete", "bank,pvc", "--all", "--wait=false")
        finally:
            self.operator.stop()
            if self._ceph_files:
                self._ceph_files.cleanup()
            self.home.delete("namespace", self.home.name)
        for each in self.volumes:
            self.site.cloud.delete_volume(each)

    def enable_ceph(self):
        """Configures the Ceph transport, which a standby needs. Call it before `start`."""
        self._ceph_files = TemporaryDirectory()
        write_client_files(self.site, Path(self._ceph_files.name))

    def start(self, tree=None):
        """Installs the CRDs and starts the operator of this source tree, or today's. An earlier operator is killed."""
        if self.operator is not None:
            if tree is None and self.operator.command[0] != "env":
                return
            self.operator.kill_and_wait_for_its_children()
        settings = {
            "CINDERBANK_NAMESPACES": self.home.name,
            "CINDERBANK_CSI_AUTH_URLS": self.site.stage.rig.site(self.site.letter).auth_url,
            "CINDERBANK_MAX_CONCURRENT_TRANSFERS": "4",
        }
        if self._ceph_files:
            entry = cluster_entry(self.site, "main", self.home.name) | {"directory": self._ceph_files.name}
            settings["CINDERBANK_CEPH_CLUSTERS"] = json.dumps([entry])
        self.operator = self.site.operator(settings)
        if tree is None:
            self.site.install()
        else:
            self.install_crds(tree)
            unset = [f"--unset={name}" for name in NEWER_SETTINGS if self.release == "40f5e9e"]
            self.operator.command = ["env", *unset, f"PYTHONPATH={tree}/operator", *self.operator.command]
            self.operator.kubeconfig = self.home.kubeconfig  # its rights were not today's
        self.operator.start()

    def install_crds(self, tree):
        files = [f"--filename={path}" for path in tree.glob("crds/*.*.yaml")]
        self.home.run("apply", "--server-side", "--force-conflicts", *files)

    def volume(self, name, seed, **metadata):
        volume_id = self.site.make_volume(name, Content(size_gib=1, used_mib=8, seed=seed))
        self.volumes.append(volume_id)
        if metadata:
            self.site.cloud.connection.block_storage.set_volume_metadata(volume_id, **metadata)
        return volume_id

    def apply(self, sample, name=None, **spec):
        """Applies a sample with these fields of its spec replaced; None removes one."""
        body = self.samples[sample]
        fields = {key: value for key, value in (body["spec"] | spec).items() if value is not None}
        self.home.apply({**body, "metadata": {"name": name or body["metadata"]["name"]}, "spec": fields})

    def apply_bank(self, name="main", **s3):
        self.apply("bank", name, s3=self.site.bank(name, prefix=f"{self.home.name}/{name}", **s3)["spec"]["s3"])

    def apply_standby(self):
        """Lets the sample standby follow the volume `db` of this site. Returns its entry once it has the data."""
        self.apply("standby", site=self.samples["bank"]["spec"]["site"], interval="5s", deletionPolicy="Delete")
        [entry] = self.holds("vsb", "other-site", "Synced")["status"]["volumes"]
        return entry

    def completed(self, kind, name):
        status = self.home.wait_phase(kind, name, "Completed", seconds=SECONDS)["status"]
        if "volumeID" in status and status["volumeID"] not in self.volumes and not name.endswith("-drill"):
            self.volumes.append(status["volumeID"])
        return status

    def holds(self, kind, name, type_):
        return self.home.wait(kind, name, lambda o: condition(o, type_).get("status") == "True", seconds=SECONDS)

    def objects(self, kinds=KINDS, *words):
        return json.loads(self.home.run("get", kinds, *words, "-o", "json"))["items"]

    def backups_of(self, policy):
        return [each["metadata"]["name"] for each in self.objects("vbk", "-l", f"cinderbank.io/policy={policy}")]

    def complete_samples(self, tree=None):
        """Starts the operator, fills in the samples as their comments say, and waits for each. The sample with hooks is
        left out, because it needs databases in Pods."""
        if "standby" in self.samples:
            self.enable_ceph()
        self.start(tree)
        volume_id = self.volume("db", 81, backup="nightly")
        sha256 = self.site.volume_sha256(volume_id)
        self.apply_bank()
        self._claim("db-data", volume_id)
        self.apply("backup", source={"volumeID": volume_id})
        self.apply("claim-backup")
        self.apply("policy", trigger="now")
        # Before the restores: their volumes get the metadata that the policy selects, and wait for its next run.
        self.holds("vbp", "nightly", "RPOMet")
        until(lambda: self.backups_of("nightly"), SECONDS, "the backup of the policy")
        self.completed("vbk", *self.backups_of("nightly"))
        self.holds("vbp", "nightly", "Drilled")
        self.apply("restore")
        source = {"bank": {"bankRef": {"name": "main"}, "backupID": self.completed("vbk", "db-data")["backupID"]}}
        self.home.run("delete", "pvc", "db-data")
        self.home.run("delete", "pv", self.home.name)
        self.apply("claim-restore", source=source)
        self.apply("check")
        for name in ("db", "db-data"):
            assert self.site.volume_sha256(self.completed("vrs", name)["volumeID"]) == sha256
        self.holds("bchk", "all", "Intact")
        restored = self.home.get("pvc", "db-data")["spec"]["volumeName"]
        self.home.run("delete", "pvc", "db-data")
        self.home.run("delete", "pv", restored, "--wait=false", "--ignore-not-found")  # a CSI driver may be faster
        if "standby" in self.samples:
            assert self.site.volume_sha256(self.apply_standby()["volumeID"]) == sha256

    def _claim(self, name, volume_id):
        both = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
        csi = {"driver": "cinder.csi.openstack.org", "volumeHandle": volume_id}
        volume = {**both, "capacity": {"storage": "1Gi"}, "csi": csi}
        claim = {**both, "resources": {"requests": {"storage": "1Gi"}}, "volumeName": self.home.name}
        self.home.apply(
            {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": self.home.name}, "spec": volume},
            {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": claim},
        )
        self.home.wait("pvc", name, lambda o: o.get("status", {}).get("phase") == "Bound", seconds=SECONDS)
