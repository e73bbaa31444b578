"""A shared cluster that records all that reaches a team, and all that changes for the other team, `shop`.

The team has a store and a cloud of its own, both in memory. No CEL rule is applied here, so the operator's checks must
hold without them.
"""

import base64
import json
import random
from dataclasses import asdict, replace
from functools import partial

from cinderbank.bank.format.index import Geometry
from cinderbank.controllers.context.banks import BankClients
from cinderbank.errors import AuthRefused
from cinderbank.facts import ImageFacts, LostRanges, ServerFacts, TransferProgress, TransferSucceeded
from cinderbank.kube.paths import object_path, persistent_volume_path
from cinderbank.ports.jobs import BackupTransfer, CompareTransfer, job_volume
from cinderbank.standby.cleanup import HEARTBEAT_TAG
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes.ceph import configured_cluster
from tests.fakes.disk_images import vdi_of
from tests.fakes.faults import Faults
from tests.fakes.glance_images import FakeGlance
from tests.simulation.support.isolation_cases import (
    BACKUP,
    BANK,
    OWN_BANK,
    OWN_ENDPOINT,
    POLICY,
    RESTORE,
    STANDBY,
    of_pvc,
    to_pvc,
)
from tests.simulation.support.jobs import Jobs, read
from tests.simulation.support.recovery_site import DirectJobs
from tests.simulation.support.shared_cluster import SECRETS, SPEC, Prefix, SharedCluster
from tests.simulation.support.site import KEYSTONE, SETTINGS, FakeClouds, OnFakes, SimulatedCloud

CANARY = "confidential"
"""Part of the other team's data, descriptions and Secrets. No test writes it into an object of the team."""
CREDENTIALS = [*SECRETS["bank"].values(), *SECRETS["bank-key"].values()]
TEAMS = ("team", "outsider")
"""The ClusterBackupBank does not select `outsider`."""


class RecordingClient:
    def __init__(self, client, record):
        self.client, self.record = client, record

    def __getattr__(self, name):
        def call(*arguments, **options):
            self.record(f"{name} {arguments} {options}")
            return found(*arguments, **options)

        return call if callable(found := getattr(self.client, name)) else found


class CloudsBySecret(FakeClouds):
    """A Secret of a team opens the team's own cloud."""

    def __init__(self, secrets, site):
        super().__init__(secrets, site.cloud)
        self.own = FakeClouds(secrets, site.own_cloud)
        for name in ("cinder", "glance", "nova"):
            self.own.clients[name] = RecordingClient(self.own.clients[name], site.received.append)

    def open(self, namespace, secret_name, cloud_name):
        cloud = (self.own if namespace in TEAMS else super()).open(namespace, secret_name, cloud_name)
        if namespace in TEAMS:
            cloud.auth_url = cloud.project = cloud.origin = "https://keystone.team.invalid/v3"
        cloud.for_job = lambda: namespace
        return cloud


class CheckedOperator(OnFakes):
    def _make_context(self, api):
        context = super()._make_context(api)
        context.clouds = CloudsBySecret(self._secrets, self.site)
        context.banks = BankClients(self._secrets, 64, self.site.folder, self.site.open_store)
        return context


class CheckedJobs(DirectJobs):
    """Checks the credentials of each job, and also reads volumes through Ceph. The backup `running` never ends."""

    def start(self, key, access, request):
        site = self.site
        of_cluster = {_is_admin(each.credentials) for each in access.banks}
        of_cluster |= {access.cloud not in TEAMS} if access.cloud else set()
        site.require(len(of_cluster) == 1, f"the job of {key} has credentials of both the cluster and the team")
        for bank in access.banks:
            site.check_access(key.namespace, bank.location, bank.credentials)
        if key.namespace in TEAMS:
            site.received.append(repr(request))
        is_reading = isinstance(request, BackupTransfer | CompareTransfer)
        (Jobs if is_reading else DirectJobs).start(self, key, access, request)

    def ends(self):
        return {key: at for key, at in super().ends().items() if (key.namespace, key.name) != ("shop", "running")}

    def _stop(self, job):
        if job and not isinstance(job[1], BackupTransfer | CompareTransfer):
            super()._stop(job)

    def _image(self, image_id):
        return self.site.own_cloud.images.get(image_id) or super()._image(image_id)

    def _do(self, request, access):
        cloud, target = self.site.cloud, job_volume(request)
        if isinstance(request, BackupTransfer):
            source = cloud.snapshots[target.snapshot_id] if target else self._image(request.image.id)
            if not access.bank.location.prefix.endswith("/shop"):
                self.site.received.append(f"backup of {source.content}")
            return self._back_up(request, access, source.content) if target else super()._do(request, access)
        if target and isinstance(request, CompareTransfer):
            content, content_hash = read(self._open(access.bank), request.site, request.backup_id)
            different = None if cloud.volumes[target.volume_id].content == content else LostRanges(1, 1, ((0, 0),))
            return TransferSucceeded(TransferProgress(1, 1), content_hash, compared=True, different=different)
        return super()._do(request, access)

    def _back_up(self, request, access, content):
        glance, meter = FakeGlance(), ProgressMeter(request.size_bytes, lambda progress: None)
        image_id = self.site.cloud.new_id("image")
        glance.add(image_id, vdi_of((request.extended or request).size_bytes, {0: content.encode()}), None)
        glance.images[image_id].disk_format = "vdi"
        request = replace(request, image=ImageFacts(id=image_id, name="image", status="active", disk_format="vdi"))
        geometry = Geometry(request.size_bytes, access.bank.chunk_bytes)
        content_hash = run_backup(request, self._open(access.bank), glance.api(), meter, geometry)
        return TransferSucceeded(meter.now(), content_hash)


def _is_admin(credentials):
    return SECRETS["bank"]["secret-access-key"].decode() in asdict(credentials).values()


class TwoTeams(SharedCluster):
    job_runner, job_seconds, exact_seconds = CheckedJobs, 1, 20

    def __init__(self, clock, folder):
        ceph = {"name": "main", "authURL": KEYSTONE, "namespaces": [self.operator_namespace], "allowHTTP": True}
        ceph["directory"] = str(configured_cluster(folder / "ceph", KEYSTONE).directory)
        self.settings = SETTINGS | {"CINDERBANK_CEPH_CLUSTERS": json.dumps([ceph])}
        self.received, self.violations = [], []
        self.own_cloud = SimulatedCloud(clock, Faults(), 0.5, 0, 0, 0, 0)
        self.own_cloud.rng = random.Random(3)
        super().__init__(clock, folder)
        self.cloud.flattens_clones = True
        self.kube._tell = partial(self._record_write, self.kube._tell)
        self.on_reconciliation = self._record_events
        self.add_namespace("outsider")
        self._add_other_team()
        self._add_team()
        self.before = self._state_of_other_team()

    def _add_other_team(self):
        self.add_pvc("shop", "data", f"{CANARY} prices", {"app": "db", "note": CANARY})
        self.add_secret("shop", "keys-of-shop", dict.fromkeys((*SECRETS["bank"], "clouds.yaml"), CANARY.encode()))
        volume = self.volume("shop", "data")
        volume.name, volume.description = "price-list", CANARY
        volume.metadata |= {"owner": "shop", "note": CANARY}
        self.cloud.servers["server-7"] = ServerFacts(
            id="server-7", name=CANARY, project_id="project", volume_ids=(volume.id,)
        )
        selected = {"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": ["outsider"]}
        bank = {"chunkSizeMiB": 1, "maintenance": {"suspend": True}}
        self.install(bank=bank, namespaceSelector={"matchExpressions": [selected]})
        self.back_up_all()
        backup = self.complete(BACKUP, "ledger", of_pvc() | {"description": CANARY}, "shop")
        restore = self.complete(RESTORE, "ledger", to_pvc("spare", "ledger", mode="Reserve"), "shop", phase=None)
        self.create(STANDBY, "shop", "warm", {"site": "site-a"})
        self.create(BACKUP, "shop", "running", of_pvc() | {"transport": "Glance", "timeouts": {"noProgress": "24h"}})
        self.run(60)
        self.foreign = {
            "volume": volume.id,
            "volume name": volume.name,
            "standby volume": self.get(STANDBY, "shop", "warm")["status"]["volumes"][0]["volumeID"],
            "snapshot": next(iter(self.cloud.snapshots)),
            "server": "server-7",
            "backup": backup["status"]["backupID"],
            "running backup": self.get(BACKUP, "shop", "running")["status"]["backupID"],
            "bank": self.get(BANK, "shop")["status"]["bankID"],
            "persistent volume": self.pv_name("shop"),
            "uid": restore["metadata"]["uid"],
            "object": "ledger",
            "secret": "keys-of-shop",
            "namespace": "shop",
        }
        assert self.cloud.images and len(self.cloud.volumes) == 4
        self.foreign_ids = {*self.cloud.volumes, *self.cloud.snapshots, *self.cloud.images}

    def _add_team(self):
        self.edit("ClusterBackupBank", "", policy={"trigger": None})
        self.add_pvc("team", "data", "orders", {"app": "db"})
        for namespace in TEAMS:
            self.add_secret(namespace, "own", dict.fromkeys((*SECRETS["bank"], "clouds.yaml"), b"of-the-team"))
        self.run(10)
        self.complete(BACKUP, "good", of_pvc())

    def add_own_bank(self):
        self.create(BANK, "team", "own", OWN_BANK)
        self.run(5)
        assert self.reason(BANK, "team", "own") == "Validated"

    def complete(self, kind, name, spec, namespace="team", phase="Completed"):
        """Create an object and return it a minute later, when it must have `phase`."""
        self.create(kind, namespace, name, spec)
        self.run(60)
        found = self.get(kind, namespace, name)
        assert phase in (None, found["status"].get("phase")), found["status"]
        return found

    def pv_name(self, namespace="team", pvc="data"):
        return self.plane.volume_of(pvc, namespace)["metadata"]["name"]

    def give_away(self, volume, *, keeps_old_pv=False):
        """Bind a volume to a new PVC of the other team, as an administrator would. That team then writes to it."""
        for raw in self.kube.stored(persistent_volume_path()):
            if raw["spec"]["csi"]["volumeHandle"] == volume.id and not keeps_old_pv:
                self.kube.drop(persistent_volume_path(raw["metadata"]["name"]))
        name, spec = f"given-{len(self.foreign_ids)}", self.plane.volume_of("data", "shop")["spec"]
        spec = spec | {
            "csi": spec["csi"] | {"volumeHandle": volume.id},
            "claimRef": {"namespace": "shop", "name": name},
        }
        self.kube.create(persistent_volume_path(), {"metadata": {"name": name}, "spec": spec})
        self.add_pvc("shop", name, f"{CANARY} gift", volumeName=name)
        self.foreign_ids.add(volume.id)
        self.before = self._state_of_other_team()

    def delete_all(self):
        """Delete the teams' runs, policies and standbys, with the policies that also delete their data."""
        paths = []
        for raw in self.all(POLICY, STANDBY, RESTORE, BACKUP):
            kind, namespace, name = raw["kind"], raw["metadata"]["namespace"], raw["metadata"]["name"]
            if namespace in TEAMS:
                if kind != POLICY and not raw["spec"].get("drill"):
                    self.edit(kind, namespace, name, **{"onDelete" if kind == RESTORE else "deletionPolicy": "Delete"})
                adoption = {"annotations": {"cinderbank.io/adopt": raw["metadata"]["uid"]}}
                self.kube.merge_patch(object_path(kind, namespace, name), {"metadata": adoption})
                paths.append(object_path(kind, namespace, name))
        self.run(1)  # the operator adds its finalizers
        for path in filter(self.kube.get, paths):
            self.kube.remove(path)
        self.run(30)

    def assert_isolated(self, *known):
        """Assert isolation before and after `delete_all`. The team has written `known` itself, and may see it again."""
        self._assert_isolated(str(known))
        self.delete_all()
        self._assert_isolated(str(known))

    def _assert_isolated(self, known):
        assert not self.violations, self.violations
        after = self._state_of_other_team()
        changed = [it for it in {*self.before, *after} if self.before.get(it) != after.get(it)]
        assert not changed, f"{changed} changed: {self.before.get(changed[0])} became {after.get(changed[0])}"
        secrets = {CANARY, *(it.decode() for each in CREDENTIALS for it in (each, base64.b64encode(each)))}
        secrets |= {each for each in (*self.foreign.values(), *self.foreign_ids) if each not in known}
        made = [repr(each) for each in self._cloud_resources() if each.id not in self.foreign_ids]
        text = "\n".join([*self.received, *made])
        for secret in secrets:
            at = text.find(secret)
            assert at < 0, f"{secret} reached the team: {text[max(0, at - 400) : at + 200]}"

    def _cloud_resources(self):
        return [*self.cloud.volumes.values(), *self.cloud.snapshots.values(), *self.cloud.images.values()]

    def _state_of_other_team(self):
        state = {each.id: asdict(each) for each in self._cloud_resources() if each.id in self.foreign_ids}
        for each in state.values():
            each.get("metadata", {}).pop(HEARTBEAT_TAG, None)
        for key, body in self.stores["backups"].objects.items():
            if not key.startswith("production/team/") and "/writers/" not in key:
                state[key] = hash(bytes(body))
        for path, raw in self.kube.objects.items():
            is_theirs = (
                "/namespaces/shop/" in path or raw.get("spec", {}).get("claimRef", {}).get("namespace") == "shop"
            )
            if is_theirs and raw.get("kind") != "RecoveryPoint":
                metadata = raw["metadata"] | {"resourceVersion": ""}
                state[path] = raw | {"metadata": metadata, "status": raw.get("status", {}).get("phase")}
        return state

    def restart(self):
        self.operator = CheckedOperator(self)

    def require(self, holds, violation):
        """For code that the operator calls, which would swallow an AssertionError."""
        self.violations += [] if holds else [violation]

    def check_access(self, namespace, location, credentials):
        if _is_admin(credentials):
            is_own = location.prefix.strip("/") == f"production/{namespace}"
            self.require(is_own, f"a job of {namespace} has the cluster's keys for {location}")

    def open_store(self, location, credentials, **options):
        if location.endpoint_url != SPEC["bank"]["s3"]["endpoint"]:
            self.received.append(str(asdict(credentials)))
        elif not _is_admin(credentials):
            raise AuthRefused("the store does not know this key")
        return self.store_at(location)

    def store_at(self, location):
        if location.endpoint_url == SPEC["bank"]["s3"]["endpoint"]:
            return super().store_at(location)
        return Prefix(RecordingClient(self.stores[OWN_ENDPOINT], self.received.append), location)

    def _record_write(self, tell, change, path, raw):
        if raw["metadata"].get("namespace") in TEAMS:
            self.received.append(json.dumps(raw))
        tell(change, path, raw)

    def _record_events(self, key):
        events = self.operator._context.events._queue
        while not events.empty():
            if (event := events.get())["metadata"]["namespace"] in TEAMS:
                self.received.append(json.dumps(event))
