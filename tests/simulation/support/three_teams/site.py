"""A shared cluster with off-site copies, a tight Cinder quota and three teams.

`shop` relies on the default policy, and `ledger` has a policy with a hook. The unruly team also runs an OpenStack and an S3
server of its own, both in memory.
"""

import random
from datetime import timedelta

from cinderbank.bank.store.interface import PeekResult
from cinderbank.kube.hooks import ANNOTATION
from cinderbank.kube.paths import namespace_path, persistent_volume_path, pvc_path
from cinderbank.runs.intents import is_temporary
from tests.fakes.faults import Faults
from tests.fakes.pods import Freeze
from tests.simulation.support.clock import HOUR, MINUTE
from tests.simulation.support.jobs import Jobs
from tests.simulation.support.shared_cluster import SECRETS, Prefix
from tests.simulation.support.site import FakeClouds, OnFakes, SimulatedCloud, SimulatedStore
from tests.simulation.support.two_clusters import ReplaceableCluster
from tests.simulation.support.watches import Staleness

PARENT = "ClusterBackupBank"
BANK = "BackupBank"
POLICY = "VolumeBackupPolicy"
BACKUP = "VolumeBackup"
RESTORE = "VolumeRestore"

UNRULY = "team"
"""The only namespace in which the control plane runs Pods and collects garbage."""
LAB = "lab"
"""The namespace of other_events.py."""
DATABASE = {"matchLabels": {"app": "db"}}
EXCLUDED = {"backup": "none"}
ORDERLY_PVCS = (("shop", "prices"), ("ledger", "tables"), ("ledger", "journal"))

SCHEDULE = "0 */4 * * *"
PERIOD_SECONDS = 4 * HOUR
OBJECTIVE_SECONDS = 5 * HOUR
"""So a run that is delayed by an hour misses the objective."""
SNAPSHOT_QUOTA = 6
TEMPORARY_VOLUME_QUOTA = 3
MAX_UNRULY_PVCS = 5
TRANSFER_SECONDS = {"large": 15 * MINUTE, "huge": 2 * HOUR}
"""By the description of the VolumeBackup, also for its restores. Other transfers take seconds."""

MAIN_BUCKET = "backups"
OFFSITE_BUCKET = "offsite"
OWN_BUCKET = "own"
OWN_ENDPOINT = "https://s3.team.invalid"
HANGING_COMMAND = "sleep infinity"


class SimulatedBucket(SimulatedStore):
    def __init__(self, clock, faults):
        super().__init__(clock, faults)
        self.written_at = {}
        """When each key was first written, in seconds. A key stays here after its deletion."""
        self.has_been_read = {}
        """For each object with a flipped bit: whether anybody has downloaded it since."""

    def get(self, key, max_bytes):
        if key in self.has_been_read:
            self.has_been_read[key] = True
        return super().get(key, max_bytes)

    def first_bytes(self, key, size_bytes, count_bytes):
        """A range request, which is no download: its reader cannot verify the object."""
        body = super().get(key, size_bytes)
        return None if body is None else PeekResult(body[:count_bytes])

    def _index(self, *keys):
        super()._index(*keys)
        for key in keys:
            if key in self.objects:
                self.written_at.setdefault(key, self.clock.seconds)


class _PrefixWithRanges(Prefix):
    def peek(self, row, count_bytes):
        return self.bucket.first_bytes(self.prefix + row.key, row.size_bytes, count_bytes)


class _Clouds(FakeClouds):
    """The unruly team has three Secrets. `project` opens the cluster's cloud, as before there was a ClusterBackupBank.
    `own` and `disguised` open its own cloud; the second names the cluster's Keystone, and overrides the endpoints."""

    def __init__(self, secrets, site):
        super().__init__(secrets, site.cloud)
        self.own = FakeClouds(secrets, site.own_cloud)

    def open(self, namespace, secret_name, cloud_name):
        if secret_name not in ("own", "disguised"):
            return super().open(namespace, secret_name, cloud_name)
        cloud = self.own.open(namespace, secret_name, cloud_name)
        cloud.origin = secret_name
        if secret_name == "own":
            cloud.auth_url = "https://keystone.team.invalid/v3"
            cloud.project = f"project RegionOne {cloud.auth_url}"  # its Keystone answers with the cluster's project ID
        else:
            cloud.has_endpoint_overrides = True
            cloud.project = f"another RegionOne {cloud.auth_url}"
        return cloud


class _Operator(OnFakes):
    def _make_context(self, api):
        context = super()._make_context(api)
        context.clouds = _Clouds(self._secrets, self.site)
        return context

    def _process_key(self, key):
        """A hook is polled several times a second. For one that hangs, this lets `OnFakes` thin out the polls."""
        seconds = super()._process_key(key)
        if seconds and key.kind == BACKUP and self._seconds_in_stage(key) > self.site.exact_seconds:
            return max(seconds, 1)
        return seconds

    def _seconds_in_stage(self, key):
        """Limits how much less often a waiting run is polled, because that delays the runs behind it."""
        if key.namespace != UNRULY:
            return 0
        return min(super()._seconds_in_stage(key), 4 * MINUTE)


class _Jobs(Jobs):
    def start(self, key, access, request):
        super().start(key, access, request)
        backup = self._backup_of(key)
        if backup and (seconds := TRANSFER_SECONDS.get(backup["spec"].get("description"))):
            self.running[key] = self.site.clock.seconds + seconds, request, access

    def _backup_of(self, key):
        """Returns the VolumeBackup that this object writes or reads, if there is one."""
        raw = self.site.get(key.kind, key.namespace, key.name)
        if reference := raw["spec"].get("source", {}).get("backupRef"):
            return self.site.get(BACKUP, key.namespace, reference["name"])
        return raw if key.kind == BACKUP else None

    def _image(self, image_id):
        return self.site.own_cloud.images.get(image_id) or super()._image(image_id)


class ThreeTeams(ReplaceableCluster):
    job_runner = _Jobs
    exact_seconds = 20

    def __init__(self, clock, folder, seed):
        self.own_cloud = SimulatedCloud(clock, Faults(), 0.5, 0, 0, 0, 0)
        self.own_cloud.rng = random.Random(f"own cloud {seed}")
        super().__init__(clock, folder, f"ids {seed}", Staleness(seed))
        self.kube.execute = self._execute_hook
        for name in (MAIN_BUCKET, OFFSITE_BUCKET, OWN_BUCKET):
            self.stores[name] = SimulatedBucket(clock, self.faults)

    def populate(self):
        """Adds the teams and the ClusterBackupBanks, and makes the first backups."""
        self.add_pvc("shop", "prices", resources={"requests": {"storage": "500Mi"}})
        self.add_pvc("ledger", "tables", labels=DATABASE["matchLabels"])
        self.add_pvc(
            "ledger", "journal", labels=DATABASE["matchLabels"], volumeMode="Block", accessModes=["ReadWriteOncePod"]
        )
        self.add_pvc(UNRULY, "data", labels=DATABASE["matchLabels"])
        self.add_pvc(UNRULY, "scratch")
        for namespace in ("ledger", UNRULY):
            self._add_database_pod(namespace)
        for name in ("own", "disguised", "project"):
            self.add_secret(UNRULY, name, dict.fromkeys((*SECRETS["bank"], "clouds.yaml"), b"of-the-team"))
        hard = {"persistentvolumeclaims": str(MAX_UNRULY_PVCS)}
        self.kube.create(
            f"{namespace_path(UNRULY)}/resourcequotas", {"metadata": {"name": "a"}, "spec": {"hard": hard}}
        )
        self.run(10)
        retained = persistent_volume_path(self.plane.volume_of("prices", "shop")["metadata"]["name"])
        self.kube.merge_patch(retained, {"spec": {"persistentVolumeReclaimPolicy": "Retain"}})
        self.adjust_quota()

        hook = {"name": "freeze", "podSelector": DATABASE, "before": "true"}
        spec = {"schedule": SCHEDULE, "trigger": "first", "selector": {"persistentVolumeClaims": DATABASE}}
        spec |= {"retention": {"keepLast": 2}, "template": {"spec": {"hooks": [hook]}}}
        self.create(POLICY, "ledger", "db", spec)
        policy = {"schedule": SCHEDULE, "rpo": f"{OBJECTIVE_SECONDS}s", "retention": {"keepLast": 2}}
        policy["exclude"] = {"matchLabels": EXCLUDED}
        self.install(bank={"chunkSizeMiB": 1, "copyTo": {"name": "offsite"}}, policy=policy)
        self.install("offsite", bank={"s3": {"bucket": OFFSITE_BUCKET}}, policy=None)
        self.run(3 * MINUTE)
        self.back_up_all()

    def restart(self):
        self.operator = _Operator(self)

    def store_at(self, location):
        bucket = OWN_BUCKET if location.endpoint_url == OWN_ENDPOINT else location.bucket
        return _PrefixWithRanges(self.stores[bucket], location)

    def adjust_quota(self):
        """The administrator provides for the volumes that stay, and for only a few temporary ones."""
        lasting = [each for each in self.cloud.volumes.values() if not is_temporary(each.facts())]
        self.cloud.quotas[""] = {"volumes": len(lasting) + TEMPORARY_VOLUME_QUOTA, "snapshots": SNAPSHOT_QUOTA}

    def bound_pvcs(self):
        """Returns the ID of the volume of each bound PVC, by namespace and name."""
        found = {}
        for pvc in self.kube.stored(self.plane.pvcs_path):
            if pvc["status"]["phase"] == "Bound":
                volume = self.kube.get(persistent_volume_path(pvc["spec"]["volumeName"]))
                found[pvc["metadata"]["namespace"], pvc["metadata"]["name"]] = volume["spec"]["csi"]["volumeHandle"]
        return found

    def manifests(self):
        """Returns the spec that Git has for each bound PVC, by NAMESPACE/PVC."""
        fields = "storageClassName", "accessModes", "volumeMode", "resources"
        specs = {"/".join(key): self.kube.get(pvc_path(*key))["spec"] for key in self.bound_pvcs()}
        return {label: {field: spec[field] for field in fields} for label, spec in specs.items()}

    def is_excluded(self, namespace, pvc):
        labels = self.kube.get(pvc_path(namespace, pvc))["metadata"].get("labels", {})
        return EXCLUDED.items() <= labels.items()

    def _add_database_pod(self, namespace):
        path = f"{namespace_path(namespace)}/pods/{namespace}-db"
        metadata = {"name": f"{namespace}-db", "labels": DATABASE["matchLabels"], "annotations": {ANNOTATION: "db"}}
        self.kube.put(path, {"metadata": metadata, "spec": {"containers": [{"name": "db"}], "volumes": []}})
        self.kube.merge_patch(path, {"status": {"phase": "Running"}})

    def _execute_hook(self, pod, container, command):
        """Adds a command that runs until its timeout to those of the fake containers."""
        request, _, token, _, timeout, _, before, *_ = command[4:]
        key = pod.rpartition("/")[2], token
        is_new = key not in self.containers.freezes
        answer = self.containers.execute(pod, container, command)
        if request == "freeze" and before == HANGING_COMMAND and is_new and key in self.containers.freezes:
            end = self.clock.now() + timedelta(seconds=int(timeout))
            self.containers.freezes[key] = Freeze(end, end, "before-timeout")
        return answer
