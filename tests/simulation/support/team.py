"""A team with three applications under three policies, and a record of their data that does not rely on cinderbank.

| application | volumes | known by | policy |
|---|---|---|---|
| db | an xfs PVC and a Block PVC, each with a Pod that has a hook | PVC | by label |
| web | two volumes of a server | server | by server |
| nightly | two plain volumes | name | deploy/samples/policy.yaml, with drills |

A StatefulSet creates the first PVC from its template. The second is a manifest of its own.
The bank is deploy/samples/bank.yaml, with copies. The namespace `spare` reads it as another site.
"""

import base64
from collections import defaultdict
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from types import SimpleNamespace

import yaml

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.facts import ServerFacts
from cinderbank.kube.hooks import ANNOTATION
from cinderbank.kube.paths import kind_path, namespace_path, object_path, persistent_volume_path, pvc_path, secret_path
from cinderbank.kube.pvc.driver_options import ZONE_LABEL
from cinderbank.text.mappings import deep_merge
from tests.fakes.quota import CINDER_DEFAULTS
from tests.simulation.support.cluster import copied
from tests.simulation.support.control_plane import CLASSES, DRIVER, NODE, STATEFUL_SETS

SAMPLES = Path(__file__).parents[3] / "deploy/samples"
SITE = "site-a"
PVCS = {"data-db-0": ("Filesystem", "xfs"), "wal": ("Block", None)}
PODS = ("db-0", "wal-0")
LABELS = {"app": "db", "app.kubernetes.io/managed-by": "Helm"}
ANNOTATIONS = {"meta.helm.sh/release-name": "db"}
DISKS = {"db": tuple(PVCS), "web": ("web-root", "web-data"), "nightly": ("files", "mail")}
GROUPS = ("db", "web")
"""The applications whose volumes form a consistency group."""
MAX_RUNS_BACK = 2


@dataclass(eq=False)
class Disk:
    """What the team knows under one name, whichever volume has it at the time."""

    name: str
    app: str
    volume: object
    size_gib: int
    backups: list = field(default_factory=list)
    sources: dict = field(default_factory=dict)
    """For the id of each restored volume: that of the volume whose backup it got."""
    backups_at_b: list = field(default_factory=list)
    selected: list = field(default_factory=list)
    """Each time at which it left the selector of its policy (False) or returned (True)."""

    def at_both_sites(self):
        return [*self.backups, *self.backups_at_b]

    def was_selected(self, at):
        return next((is_selected for since, is_selected in reversed(self.selected) if since <= at), True)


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
    run_size: int
    """The number of the application's disks that were selected when the run began."""
    series: str = ""
    """Equal for the runs that a policy counts together."""
    is_repeat: bool = False
    is_damaged: bool = False


class Team:
    def __init__(self, site, rng):
        self.site, self.rng, self.kube, self.cloud = site, rng, site.kube, site.cloud
        self.keys, self.spare_has_keys, self.writes = [], False, 0
        self.disks, self.owners = {}, {}
        """By name; and by the id of each volume that they have had."""
        self.kept, self.way_back = {}, None
        """The content of the volumes that PVCs had, by id. And the last rollback, with the volumes before it."""
        self.has_empty_pvcs, self.empty_until = False, None
        self.backed_up = set()
        """Ids of volumes, also of empty ones and of copies."""
        self.policies = {}
        self.other_cluster_until = None
        """When another cluster has last worked under the site's name."""
        self.has_had_a_copy = False
        """True from the start of a copy of the cluster until the team declares it gone."""
        self.tight_quota, self.backups_with_tight_quota = None, 0
        site.on_backup = self._note
        site.plane.on_provision = lambda volume: self.owners.setdefault(volume.id)
        self.disks = {name: Disk(name, app, None, rng.choice((1, 1, 2))) for app in DISKS for name in DISKS[app]}
        for disk in (*self.of("web"), *self.of("nightly")):
            volume = self.cloud.add_volume(self.cloud.new_id("volume"), name=disk.name, size_gib=disk.size_gib)
            volume.metadata = {"backup": "nightly"} if disk.app == "nightly" else {}
            self.use(disk, volume)
        self.create_server()
        self.reset_quota()
        self._install()
        self.sync(fills=False)
        site.run(30)
        for disk in self.of("db"):
            self.use(disk, self.volume_of(disk))

    def of(self, app):
        return [self.disks[name] for name in DISKS[app]]

    def use(self, disk, volume):
        disk.volume, self.owners[volume.id] = volume, disk
        volume.status = "in-use"
        self.write(disk)

    def take(self, backup, volume):
        """Uses a volume that has the data of this backup."""
        if volume.id != backup.volume_id:
            backup.disk.sources[volume.id] = backup.volume_id
        self.use(backup.disk, volume)

    def take_empty_volumes(self):
        """Their backups are not noted."""
        self.has_empty_pvcs = True
        for disk in self.of("db"):
            disk.volume = self.volume_of(disk)

    def as_it_is(self, disk, volume):
        return SimpleNamespace(disk=disk, volume_id=volume.id, content=self.kept[volume.id])

    def volume_of(self, disk):
        return self.cloud.volumes[self.site.plane.volume_of(disk.name)["spec"]["csi"]["volumeHandle"]]

    def reclaim_policy(self, disk):
        return self.site.plane.volume_of(disk.name)["spec"]["persistentVolumeReclaimPolicy"]

    def delete(self, volume_id):
        """With its PersistentVolume and its PVC."""
        del self.cloud.volumes[volume_id]
        for raw in self.kube.stored(persistent_volume_path()):
            if raw["spec"]["csi"]["volumeHandle"] == volume_id:
                self.kube.drop(persistent_volume_path(raw["metadata"]["name"]))
                if raw["status"]["phase"] == "Bound":
                    self.kube.drop(pvc_path("team", raw["spec"]["claimRef"]["name"]))

    def tidy_up(self):
        """Makes space for new volumes: deletes the kept ones, unless they have a snapshot."""
        for each in self.kept.keys() - {each.volume_id for each in self.cloud.snapshots.values()}:
            self.delete(each)
            del self.kept[each]
        self.way_back = None
        self.reset_quota()

    def reset_quota(self):
        self.cloud.quotas[""] = CINDER_DEFAULTS | {"volumes": CINDER_DEFAULTS["volumes"] + len(self.kept)}

    def scale(self, replicas):
        for path in self.kube.objects.paths(STATEFUL_SETS):
            self.kube.merge_patch(path, {"spec": {"replicas": replicas}})
        self.site.run(60)

    def write(self, disk):
        self.writes += 1
        disk.volume.content = f"{disk.name} after write {self.writes}"

    def create_server(self):
        volumes = tuple(each.volume.id for each in self.of("web"))
        server = ServerFacts(id=self.cloud.new_id("server"), name="web", project_id="project", volume_ids=volumes)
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
        committed = (each for each in disk.backups if layout.commit_record(SITE, each.id, each.volume_id) in there)
        found = (each for each in committed if layout.tombstone(SITE, each.id) not in there)
        return sorted(found, key=lambda each: each.at, reverse=True)

    def whole(self, disk):
        return [each for each in self.stored(disk) if not each.is_damaged]

    def not_undone(self, disk):
        """Its whole backups, without those of a volume that took its place until an undo brought it back."""
        own = [each.at for each in self.stored(disk) if disk.volume and each.volume_id == disk.volume.id]

        def is_undone(backup):
            return own and backup.volume_id != disk.volume.id and min(own) < backup.at < max(own)

        return [each for each in self.whole(disk) if not is_undone(each)]

    def covering(self, disk):
        """The whole backups of its present volume, and of those that it was restored from."""
        line = [disk.volume.id]
        while line[-1] in disk.sources:
            line.append(disk.sources[line[-1]])
        return [each for each in self.whole(disk) if each.volume_id in line]

    def complete_sets(self, app):
        """The runs that have a whole backup of every disk, newest first."""
        by_run = [{each.run: each for each in self.whole(disk) if each.run} for disk in self.of(app)]
        return [[runs[run] for runs in by_run] for run in by_run[0] if all(run in runs for runs in by_run)]

    def complete_runs(self, app, backups_of):
        """The runs that have a backup of every disk that was selected at their time, newest first."""
        runs = defaultdict(list)
        for backup in (each for disk in self.of(app) for each in backups_of(disk) if each.run):
            runs[backup.run].append(backup)
        complete = (run for run in runs.values() if len(run) >= run[0].run_size)
        return sorted(complete, key=lambda run: run[0].at, reverse=True)

    def newest_complete_run(self, app, backups_of=None):
        return next(iter(self.complete_runs(app, backups_of or self.not_undone)), [])

    def runs_back(self, run):
        """Counts the newer runs and manual backups in the bank, or the policy's newer runs with the expired ones."""
        in_bank = [it for each in run for it in self.whole(each.disk) if it.at > each.at]
        until = max((it.at for it in in_bank if it.run), default=run[0].at)
        made = (it for each in run for it in each.disk.backups if each.at < it.at <= until)
        of_policy = [it for it in made if it.run not in ("", run[0].run) and it.series == run[0].series]
        return max(len({it.run or it.id for it in found if not it.is_repeat}) for found in (in_bank, of_policy))

    def _owner_of(self, volume_id):
        """A policy may back up the restored volume of a PVC before the team has begun to use it."""
        bound = (each for each in self.of("db") if self.kube.get(pvc_path("team", each.name)))
        volumes = ((each, self.site.plane.volume_of(each.name)) for each in bound)
        found = (disk for disk, raw in volumes if raw and raw["spec"]["csi"]["volumeHandle"] == volume_id)
        return self.owners[volume_id] if volume_id in self.owners else next(found, None)

    def are_behind_empty_ones(self, backups):
        """True if an empty volume of the PVC has a later backup. Only a person can tell which of them is meant."""
        return self.empty_until is not None and any(each.at < self.empty_until for each in backups)

    def _note(self, transfer, is_encrypted):
        disk = self._owner_of(transfer.source.id)
        self.backed_up.add(transfer.source.id)
        self.backups_with_tight_quota += self.cloud.quotas.get("") == self.tight_quota
        if disk is None and any(each.volume and each.volume.id == transfer.source.id for each in self.of("db")):
            self.empty_until = self.site.clock.now()
        if disk is None or any(each.id == transfer.backup_id for each in disk.backups):
            return
        snapshot, labels, created_at = self.origin_of(transfer)
        run, at = labels.get("cinderbank.io/run", ""), snapshot.created_at
        frozen = {pod for (pod, _), each in self.site.containers.freezes.items() if each.since <= at <= each.until}
        is_frozen = transfer.tags.get("cinderbank.io/consistent") == "true"
        # After a rebuild, a run may come before the second Pod has its volume.
        running = {pod for pod in self.site.plane.mounted if self.site.plane.started_at[pod] <= at}
        if is_frozen:
            assert frozen and frozen >= running, f"consistent: only {frozen} were frozen at {at}"
        about = transfer.source.id, at, snapshot.content, run, is_frozen, is_encrypted
        size = sum(each.was_selected(created_at) for each in self.of(disk.app))
        series = self._series(disk.app) if run else ""
        disk.backups.append(Backup(transfer.backup_id, disk, *about, size, series, "cinderbank.io/repeat" in labels))

    def _series(self, app):
        """A recreated policy continues to count the runs whose VolumeBackups it still has, or has adopted."""
        with_object = {
            raw.get("status", {}).get("backupID") for raw in self.kube.stored(kind_path("VolumeBackup", "team"))
        }
        if earlier := [each for disk in self.of(app) for each in disk.backups if each.run and each.id in with_object]:
            return max(earlier, key=lambda each: each.at).series
        policy = self.kube.get(object_path("VolumeBackupPolicy", "team", app))
        return policy["metadata"]["uid"] if policy else ""

    def origin_of(self, transfer):
        """Returns the snapshot that a backup has read, and the labels and the creation time of its VolumeBackup."""
        snapshot = next(each for each in self.cloud.snapshots.values() if transfer.backup_id in each.metadata.values())
        metadata = self.kube.objects[object_path("VolumeBackup", "team", transfer.backup_name)]["metadata"]
        return snapshot, metadata.get("labels", {}), datetime.fromisoformat(metadata["creationTimestamp"])

    def lose_the_cluster(self):
        """Git has the manifests. All but the policies and the application are applied again."""
        git = {
            path: {**raw, "metadata": {key: raw["metadata"].get(key) for key in ("namespace", "name")}}
            for path, raw in copied(self.kube.objects).items()
            if "/secrets/" in path or raw.get("kind") in ("BackupBank", "VolumeBackupPolicy")
        }
        self.policies = {app: git.pop(object_path("VolumeBackupPolicy", "team", app)) for app in DISKS}
        self.other_cluster_until = self.site.clock.now()
        self.site.new_cluster()
        self._prepare_cluster()
        for path, raw in git.items():
            self.kube.put(path, raw)

    def forget_other_clusters(self):
        """As docs/ownership.md says for one that is gone for good."""
        self.has_had_a_copy = False
        raw = self.kube.objects[path := object_path("BackupBank", "team", "main")]
        if "concurrentWriters" in raw["status"]:
            self.kube.remove(path)
            self.kube.put(path, raw | {"metadata": {"namespace": "team", "name": "main"}})
            self.site.run(60)

    def sync(self, *, fills):
        """Applies the policies and the application. With `fills` its PVCs name the policy."""
        for app, raw in self.policies.items():
            self.kube.put(object_path("VolumeBackupPolicy", "team", app), raw)
        source = {"dataSourceRef": {"apiGroup": "cinderbank.io", "kind": "VolumeBackupPolicy", "name": "db"}}
        data, wal = (self._pvc(disk, source if fills else {}) for disk in self.of("db"))
        self.kube.create(pvc_path("team"), wal)
        self._stateful_set("db", [deep_merge(data, {"metadata": {"name": "data"}})], [])
        self._stateful_set("wal", [], [{"persistentVolumeClaim": {"claimName": "wal"}}])

    def _pvc(self, disk, more):
        spec = {"storageClassName": "fast", "accessModes": ["ReadWriteOnce"], "volumeMode": PVCS[disk.name][0]}
        spec["resources"] = {"requests": {"storage": f"{disk.size_gib}Gi"}}
        return {"metadata": {"name": disk.name, "labels": LABELS, "annotations": ANNOTATIONS}, "spec": spec | more}

    def _stateful_set(self, name, templates, volumes):
        metadata = {"labels": {"app": "db"}, "annotations": {ANNOTATION: "db"}}
        pod = {"metadata": metadata, "spec": {"containers": [{"name": "proxy"}, {"name": "db"}], "volumes": volumes}}
        spec = {"replicas": 1, "template": pod, "volumeClaimTemplates": templates}
        self.kube.create(STATEFUL_SETS, {"metadata": {"name": name}, "spec": spec})

    def _prepare_cluster(self):
        for namespace in ("kube-system", "team", "spare"):
            self.kube.put(namespace_path(namespace), {"metadata": {"name": namespace}})
        self.kube.create("/api/v1/nodes", {"metadata": {"name": NODE, "labels": {ZONE_LABEL: "nova"}}})
        fast = {"provisioner": DRIVER, "reclaimPolicy": "Delete", "parameters": {"csi.storage.k8s.io/fstype": "xfs"}}
        fast["volumeBindingMode"] = self.rng.choice(("Immediate", "WaitForFirstConsumer"))
        self.kube.create(CLASSES, {"metadata": {"name": "fast"}, **fast})

    def _install(self):
        self._prepare_cluster()
        for namespace in ("team", "spare"):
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
        pvcs = {"metadata": None, "persistentVolumeClaims": {"matchLabels": {"app": "db"}}}
        self._apply("policy", "team", "db", short | hooks | {"selector": pvcs})
        self._apply("policy", "team", "web", short | {"selector": {"metadata": None, "servers": {"names": ["web"]}}})

    def _apply(self, sample, namespace, name, spec):
        changes = {"metadata": {"namespace": namespace, "name": name}, "spec": spec}
        body = deep_merge(yaml.safe_load((SAMPLES / f"{sample}.yaml").read_text()), changes)
        self.kube.put(object_path(body["kind"], namespace, name), body)
