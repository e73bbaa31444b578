"""A site with a VolumeStandby, whose jobs reach volumes through Ceph or as devices."""

import json
import random

from cinderbank.api.view import VolumeStandby
from cinderbank.errors import SourceGone, Unavailable
from cinderbank.facts import Device, JobFailed, ServerFacts, StandbyUpdateResult, TransferProgress, TransferSucceeded
from cinderbank.kube.paths import object_path, persistent_volume_path
from cinderbank.ports.jobs import UpdateTransfer, job_volume
from cinderbank.runs.intents import STANDBY_TAG
from tests.fakes.ceph import configured_cluster
from tests.simulation.support.clock import MINUTE
from tests.simulation.support.control_plane import DRIVER, NODE, is_deleting
from tests.simulation.support.jobs import Jobs, read
from tests.simulation.support.one_team.other_site import OtherSite, protect
from tests.simulation.support.one_team.pvc_events import BY_NAME
from tests.simulation.support.site import KEYSTONE, SETTINGS
from tests.simulation.support.team import SITE

STANDBY = object_path("VolumeStandby", "team", SITE)
ATTACHER = "external-attacher/cinder-csi-openstack-org"


class DirectJobs(Jobs):
    """An update that relies on a base which the volume does not have leaves garbage, as does one that is interrupted."""

    def __init__(self, site):
        super().__init__(site)
        self.found, self.results = {}, []

    def start(self, key, access, request):
        if (target := job_volume(request)) is None:
            return super().start(key, access, request)
        with self.site.faults.effect("start_job"):
            volume = self.site.cloud.volumes[target.volume_id]
            self.running[key] = self.site.clock.seconds + self.site.job_seconds, request, access
            self.site.require(volume.status == "available", f"a job starts on a volume that is {volume.status}")
            self.site.require(volume.id not in self.found, "two jobs write one volume")
            self.site.require(not self.site.cloud.is_being_flattened(volume), "a job starts while Cinder flattens")
            self.found[volume.id] = volume.content
            if getattr(request, "base_id", None) != request.backup_id:
                self._write(request, "half written")
            if isinstance(target, Device):
                volume.status = "in-use"
        return None

    def _write(self, request, content):
        volume = self.site.cloud.volumes[request.target.volume_id]
        is_allowed = (STANDBY_TAG in volume.metadata) == isinstance(request, UpdateTransfer)
        self.site.require(is_allowed, "an update writes a volume that is no standby")
        volume.content = content

    def _stop(self, job):
        if job and (target := job_volume(job[1])):
            del self.found[target.volume_id]
            if isinstance(target, Device):
                after = self.site.cloud.after
                self.site.cloud.volumes[target.volume_id].next = [(after(2), "detaching"), (after(3), "available")]

    def forget(self, key):
        self._stop(self.running.get(key))
        super().forget(key)

    def finish(self, key):
        job = self.running[key]
        super().finish(key)
        self._stop(job)

    def kill(self):
        for key in [*self.running]:
            self.forget(key)
            self.ended[key] = JobFailed("TransferDied", "killed", retryable=True)

    def _do(self, request, access):
        if (target := job_volume(request)) is None:
            return super()._do(request, access)
        bank, result = self._open(access.bank), None
        content, content_hash = read(bank, request.site, request.backup_id)
        if isinstance(request, UpdateTransfer):
            found, has_stamps = self.found[target.volume_id], not isinstance(target, Device)
            try:
                base = request.base_id and read(bank, request.site, request.base_id)[0]
            except SourceGone:
                base = None
            is_trusted = base and (request.stamp == found if has_stamps and request.stamp else request.is_untouched)
            result = StandbyUpdateResult(
                not is_trusted, int(bool(base) and found not in (base, content)), content * has_stamps
            )
            content = "patched garbage" if is_trusted and found != base else content
            self.results.append(result)
        self._write(request, content)
        return TransferSucceeded(TransferProgress(1, 1), content_hash, update=result)


class RecoverySite(OtherSite):
    job_runner, job_seconds, exact_seconds = DirectJobs, 4, 60 * MINUTE

    def __init__(self, team, transport, rng=None):
        directory = configured_cluster(team.site.folder / "ceph", KEYSTONE).directory
        ceph = {
            "name": "main",
            "authURL": KEYSTONE,
            "namespaces": ["team"],
            "directory": str(directory),
            "allowHTTP": True,
        }
        enabling = {"Ceph": {"CINDERBANK_CEPH_CLUSTERS": json.dumps([ceph])}, "Device": {"CINDERBANK_DEVICES": "true"}}
        self.settings, self.violations = SETTINGS | enabling.get(transport, {}), []
        super().__init__(team, rng or random.Random(2))
        self.cloud.flattens_clones = True
        self.cloud.servers = {"node": ServerFacts(id="node", name=NODE, project_id="project")}
        drivers = [{"name": DRIVER, "nodeID": "node"}]
        self.kube.create("/apis/storage.k8s.io/v1/csinodes", {"metadata": {"name": NODE}, "spec": {"drivers": drivers}})
        self.kube.apply = self.faults.effect("write_status")(self.kube.apply)
        self.on_reconciliation = lambda key: self._serve_devices()
        self.add_bank("main", site="recovery", accessMode="ReadOnly")

    def require(self, holds, violation):
        """For code that the operator calls, which would swallow an AssertionError."""
        self.violations += [] if holds else [violation]

    def _serve_devices(self):
        """The binder and the attacher for the PVCs in the operator's namespace."""
        self.cloud.settle()
        for path in [
            each for each in self.kube.objects.paths("/persistentvolumeclaims") if "cinderbank-device-" in each
        ]:
            pvc = self.kube.objects[path]
            name = pvc["metadata"]["name"]
            if is_deleting(pvc):
                self.kube.drop(path)
            elif "volumeName" not in pvc["spec"] and self.kube.get(persistent_volume_path(name)):
                self.kube.merge_patch(path, {"spec": {"volumeName": name}})
                self.kube.merge_patch(persistent_volume_path(name), {"metadata": {"finalizers": [ATTACHER]}})
        for raw in self.kube.stored(persistent_volume_path()):
            volume = self.cloud.volumes.get(raw["spec"]["csi"]["volumeHandle"])
            if ATTACHER in raw["metadata"]["finalizers"] and is_deleting(raw) and not (volume and volume.next):
                self.kube.drop(persistent_volume_path(raw["metadata"]["name"]))

    @property
    def standby(self):
        return VolumeStandby(self.kube.get(STANDBY))

    @property
    def transfers(self):
        return self.jobs["transfer"]

    def reason(self):
        return self.standby.condition("Ready").reason

    def volumes(self):
        return [self.cloud.volumes[each.volume_id] for each in self.standby.status.volumes]

    def until(self, holds, seconds=10 * MINUTE, step=0.5):
        end = self.clock.seconds + seconds
        while not holds():
            assert self.clock.seconds < end, f"standby: it does not happen. {self.describe()}"
            self.run(step)

    def describe(self):
        restores = [
            (it["metadata"]["name"], it["status"].get("conditions", [0])[0], it["status"].get("standby"))
            for it in self.all("VolumeRestore")
        ]
        return f"{self.standby.raw.get('status')}\n{restores}"

    def lose_the_bank(self):
        self.first.faults.lasting["store"] = lambda: Unavailable("the store does not answer", reason="BankUnavailable")

    def tamper(self, volume):
        volume.status = "in-use"
        volume.content, volume.status = "written by a stranger", "available"

    def fail_over(self, *options):
        """The runbook. Returns what the Pods find."""
        self.runs("restore", "--all-pvcs", f"--site={SITE}", "--yes", "--wait", "--timeout=20m", *options)
        return self.start_application()

    def mount_volumes(self):
        self.team.policies = {}
        self.team.sync(fills=False)
        self.until(lambda: len(self.plane.mounted) == 2, step=5)
        return [self.team.volume_of(disk) for disk in self.team.of("db")]

    def start_application(self):
        """Also checks that nothing but its volumes is left."""
        volumes = self.mount_volumes()

        def is_clean():
            kept = {each.id for each in volumes} | {each.volume_id for each in self.standby.status.volumes}
            is_over = all(each["status"].get("outcome", {}).get("final") for each in self.all("VolumeRestore"))
            return is_over and not self.cloud.snapshots and self.cloud.volumes.keys() <= kept

        self.until(is_clean, step=5)
        assert len(self.kube.stored(persistent_volume_path())) == 2 and not self.transfers.running
        assert not [key for each in volumes for key in each.metadata if key.startswith(STANDBY_TAG)]
        assert not self.violations, f"standby: {self.violations}"
        return [each.content for each in volumes]


def fail_over_to_a_standby(life):
    """An act of a life. B follows one more run, has a mishap, and takes over. Then it is dismantled."""
    team, rng = life.team, random.Random(life.rng.random())
    if not life.is_calm() or not life.promises.is_green("db") or team.has_empty_pvcs:
        return False
    runs = [protect(life)]
    other = RecoverySite(team, rng.choice(("Ceph", "Device")), rng)
    other.runs("standby", *BY_NAME, f"--site={SITE}", "--wait", "--timeout=20m")
    for disk in team.of("db"):
        team.write(disk)
    runs.append(protect(life))
    other.faults.crashes = {(other.faults.begun + rng.randrange(60), rng.choice(("before", "after")))}
    is_lost = rng.random() < 0.5
    if not is_lost:
        other.tamper(rng.choice(other.volumes()))
    other.run(rng.uniform(0, 20))
    if is_lost:
        other.lose_the_bank()
        other.run(MINUTE)
    other.runs("restore", *BY_NAME, "--reserve", f"--site={SITE}", "--yes", "--wait", *["--standby=as-is"] * is_lost)
    found = other.start_application()
    life.site.faults.lasting.pop("store", None)
    life.site.clock.on_sleep = life.site.run
    assert found in [[each.content for each in run] for run in runs[not is_lost :]], f"standby: B has {found}"
    assert other.reason() == "UsedUp", f"standby: {other.describe()}"
    life.promises.seen["standby"] += 1
    return True
