"""A team with three applications under three policies, and a record of their data that does not rely on cinderbank.

| application | volumes | known by | policy |
|---|---|---|---|
| db | an xfs claim and a Block claim, behind a hook | claim | by label |
| web | two volumes of a server | server | by server |
| nightly | two plain volumes | name | deploy/samples/policy.yaml, with drills |

The bank is deploy/samples/bank.yaml, with copies. The namespace `spare` reads it as another site.
"""

import base64
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path

import yaml

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.client.specs import merged
from cinderbank.facts import ServerFacts
from cinderbank.kube.paths import claim_path, namespace_path, object_path, persistent_volume_path, secret_path
from tests.fakes.pods import add_pod
from tests.fakes.quota import CINDER_DEFAULTS

SAMPLES = Path(__file__).parents[2] / "deploy/samples"
SITE = "site-a"
CLAIMS = {"data-db-0": ("Filesystem", "xfs"), "wal-db-0": ("Block", None)}
LABELS = {"app": "db", "app.kubernetes.io/managed-by": "Helm"}
ANNOTATIONS = {"meta.helm.sh/release-name": "db"}
DISKS = {"db": tuple(CLAIMS), "web": ("web-root", "web-data"), "nightly": ("files", "mail")}


@dataclass(eq=False)
class Disk:
    """What the team knows under one name, whichever volume has it at the time."""

    name: str
    app: str
    volume: object
    backups: list = field(default_factory=list)


@dataclass(eq=False)
class Backup:
    id: str
    disk: Disk
    volume_id: str
    at: datetime
    content: str
    run: str
    """Empty for one that no policy made."""
    is_frozen: bool
    is_encrypted: bool
    is_damaged: bool = False


class Team:
    def __init__(self, site, rng):
        self.site, self.rng, self.kube, self.cloud = site, rng, site.kube, site.cloud
        self.keys, self.spare_has_keys, self.writes = [], False, 0
        self.disks, self.owners = {}, {}
        """By name; and by the id of each volume that they have had."""
        site.on_backup = self._note
        self.cloud.quotas[""] = dict(CINDER_DEFAULTS)
        for app, names in DISKS.items():
            for name in names:
                volume = self.cloud.add_volume(self.cloud.new_id("volume"), name=name, size_gib=rng.choice((1, 1, 2)))
                volume.metadata = {"backup": "nightly"} if app == "nightly" else {}
                self.disks[name] = Disk(name, app, None)
                self.use(self.disks[name], volume)
        for name in CLAIMS:
            self._provision(self.disks[name])
        self.create_server()
        self.pods = [add_pod(self.kube, name, "db") for name in ("db-0", "db-1")]
        self._install()

    def of(self, app):
        return [self.disks[name] for name in DISKS[app]]

    def use(self, disk, volume):
        disk.volume, self.owners[volume.id] = volume, disk
        volume.status = "in-use"
        self.write(disk)

    def write(self, disk):
        self.writes += 1
        disk.volume.content = f"{disk.name} after write {self.writes}"

    def create_server(self):
        volumes = tuple(each.volume.id for each in self.of("web"))
        server = ServerFacts(self.cloud.new_id("server"), "web", "project", volume_ids=volumes)
        self.cloud.servers = {server.id: server}
        for each in self.of("web"):
            each.volume.server_ids = (server.id,)

    def secret(self, namespace, name, data):
        encoded = {key: base64.b64encode(value).decode() for key, value in data.items()}
        self.kube.put(secret_path(namespace, name), {"metadata": {"name": name}, "data": encoded})

    def policy(self, app):
        return self.kube.objects[object_path("VolumeBackupPolicy", "team", app)]

    def bank(self, bucket="cinderbank"):
        return StoredBank(self.site.stores[bucket], SITE, keks=self.keys, accepts_plain=True)

    def stored(self, disk):
        """Its backups in the bank, damaged ones too, newest first."""
        there = self.site.stores["cinderbank"].objects
        sealed = (each for each in disk.backups if layout.seal(SITE, each.id, each.volume_id) in there)
        found = (each for each in sealed if layout.tomb(SITE, each.id) not in there)
        return sorted(found, key=lambda each: each.at, reverse=True)

    def whole(self, disk):
        return [each for each in self.stored(disk) if not each.is_damaged]

    def complete_sets(self, app):
        """The runs that have a whole backup of every disk, newest first."""
        by_run = [{each.run: each for each in self.whole(disk) if each.run} for disk in self.of(app)]
        return [[runs[run] for runs in by_run] for run in by_run[0] if all(run in runs for runs in by_run)]

    def _note(self, transfer, is_encrypted):
        disk = self.owners.get(transfer.source.id)
        if disk is None or any(each.id == transfer.backup_id for each in disk.backups):
            return
        snapshot = next(each for each in self.cloud.snapshots.values() if transfer.backup_id in each.metadata.values())
        made_by = self.kube.objects[object_path("VolumeBackup", "team", transfer.backup_name)]
        run, at = made_by["metadata"].get("labels", {}).get("cinderbank.io/run", ""), snapshot.created_at
        frozen = {pod for (pod, _), each in self.site.containers.freezes.items() if each.since <= at <= each.until}
        is_frozen = transfer.tags.get("cinderbank.io/consistent") == "true"
        assert not is_frozen or len(frozen) == len(self.pods), f"consistent: only {frozen} were frozen at {at}"
        about = transfer.source.id, at, snapshot.content, run, is_frozen, is_encrypted
        disk.backups.append(Backup(transfer.backup_id, disk, *about))

    def _provision(self, disk):
        """As the CSI driver does."""
        volume, (mode, file_system) = disk.volume, CLAIMS[disk.name]
        volume.name = f"pvc-{self.cloud.new_id('claim')}"
        if self.rng.random() < 0.7:  # it needs --extra-create-metadata
            named = {"pvc/name": disk.name, "pvc/namespace": "team", "pv/name": volume.name}
            volume.metadata = {f"csi.storage.k8s.io/{key}": value for key, value in named.items()}
        both = {"storageClassName": "fast", "accessModes": ["ReadWriteOnce"], "volumeMode": mode}
        csi = {"driver": "cinder.csi.openstack.org", "volumeHandle": volume.id, "fsType": file_system}
        spec = {**both, "csi": csi, "claimRef": {"namespace": "team", "name": disk.name}}
        self.kube.create(persistent_volume_path(), {"metadata": {"name": volume.name}, "spec": spec})
        annotations = ANNOTATIONS | {"pv.kubernetes.io/bind-completed": "yes"}
        metadata = {"name": disk.name, "labels": LABELS, "annotations": annotations}
        self.kube.create(claim_path("team"), {"metadata": metadata, "spec": both})

    def _install(self):
        for namespace in ("team", "spare"):
            self.kube.put(namespace_path(namespace), {"metadata": {"name": namespace}})
            self.secret(namespace, "openstack", {"clouds.yaml": b"{}"})
            self.secret(namespace, "bank", {"access-key-id": b"user", "secret-access-key": b"password"})
        self._apply("bank", "team", "offsite", {"s3": {"bucket": "offsite"}})
        self._apply("bank", "team", "main", {"copyTo": {"name": "offsite"}})
        self.site.run(10)
        self._apply("bank", "spare", "main", {"site": "site-b", "accessMode": "ReadOnly"})
        self._apply("policy", "team", "nightly", {"retention": {"dryRun": None}})
        rules = dict.fromkeys(("dryRun", "keepDaily", "keepWeekly", "keepMonthly"))
        rules["includeReplaced"] = self.rng.choice((None, True))
        short = {"drill": None, "jitter": None, "retention": rules | {"keepLast": self.rng.choice((1, 2))}}
        hook = {"name": "db", "podSelector": {"matchLabels": {"app": "db"}}, "before": "lock", "after": "unlock"}
        hooks = {"template": {"spec": {"hooks": [hook | {"onError": self.rng.choice(("Fail", "Continue"))}]}}}
        claims = {"metadata": None, "persistentVolumeClaims": {"matchLabels": {"app": "db"}}}
        self._apply("policy", "team", "db", short | hooks | {"selector": claims})
        self._apply("policy", "team", "web", short | {"selector": {"metadata": None, "servers": {"names": ["web"]}}})

    def _apply(self, sample, namespace, name, spec):
        changes = {"metadata": {"namespace": namespace, "name": name}, "spec": spec}
        body = merged(yaml.safe_load((SAMPLES / f"{sample}.yaml").read_text()), changes)
        self.kube.put(object_path(body["kind"], namespace, name), body)
