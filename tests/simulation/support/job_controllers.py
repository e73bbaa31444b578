"""Adds Jobs, generic ephemeral volumes, their garbage collection and images to the control plane of the namespace `team`."""

from datetime import datetime

from cinderbank.kube.paths import jobs_path, kind_path, pvc_path
from tests.simulation.support.control_plane import PODS, ControlPlane, is_deleting, name_of, pvcs_of

JOBS = jobs_path("team")
PVCS = pvc_path("team")


def _owner(kind, raw):
    return {"apiVersion": "v1", "kind": kind, "name": name_of(raw), "uid": raw["metadata"]["uid"], "controller": True}


class PlaneWithJobs(ControlPlane):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.private_images, self.images_without_tools = set(), set()
        self._started = set()

    def work(self):
        if self.due <= self.clock.seconds:
            for job in self.kube.stored(JOBS):
                self._run_job(job)
            for pod in self.kube.stored(PODS):
                self._create_ephemeral_pvcs(pod)
        super().work()
        for job in self.kube.stored(JOBS):
            self._again(max(self._seconds_left(job), 0))
        return self.due

    def _seconds_left(self, job):
        age = self.clock.now() - datetime.fromisoformat(job["metadata"]["creationTimestamp"])
        return job["spec"]["activeDeadlineSeconds"] - age.total_seconds()

    def _run_job(self, job):
        """pkg/controller/job and pkg/controller/ttlafterfinished."""
        spec, uid = job["spec"], job["metadata"]["uid"]
        assert (spec["backoffLimit"], spec["ttlSecondsAfterFinished"]) == (0, 0), "other Jobs are not modeled"
        name = f"{name_of(job)}-x7k2p"
        if uid not in self._started:
            self._started.add(uid)
            metadata = spec["template"]["metadata"] | {"name": name, "ownerReferences": [_owner("Job", job)]}
            self.kube.create(PODS, spec["template"] | {"metadata": metadata})
        pod = self.kube.get(f"{PODS}/{name}")
        if pod is None or is_deleting(pod) or self._seconds_left(job) <= 0:
            self.kube.remove(f"{JOBS}/{name_of(job)}")

    def _create_ephemeral_pvcs(self, pod):
        """pkg/controller/volume/ephemeral."""
        for name, volume in zip(pvcs_of(pod), pod["spec"].get("volumes", ()), strict=True):
            if "ephemeral" in volume and not is_deleting(pod) and not self.kube.get(f"{PVCS}/{name}"):
                template = volume["ephemeral"]["volumeClaimTemplate"]
                metadata = template["metadata"] | {"name": name, "ownerReferences": [_owner("Pod", pod)]}
                self.kube.create(PVCS, template | {"metadata": metadata})

    def _run(self, path, pod):
        container = pod["spec"]["containers"][0]
        if is_deleting(pod) or "nodeName" not in pod["spec"]:
            super()._run(path, pod)
        elif container["image"] in self.private_images and not pod["spec"]["imagePullSecrets"]:
            self._set_state(path, pod, "Pending", waiting={"reason": "ImagePullBackOff", "message": "unauthorized"})
        elif container["command"][0] == "sleep":
            super()._run(path, pod)
        elif container["image"] in self.images_without_tools:
            self._set_state(path, pod, "Failed", terminated={"exitCode": 1})
        else:
            self._set_state(path, pod, "Succeeded", terminated={"exitCode": 0})

    def _set_state(self, path, pod, phase, **state):
        status = {"phase": phase, "containerStatuses": [{"name": pod["spec"]["containers"][0]["name"], "state": state}]}
        if pod["status"] != status:
            self.kube.merge_patch(path, {"status": status})

    def _collect_garbage(self):
        """pkg/controller/garbagecollector, with background propagation."""
        collections = (JOBS, PODS, PVCS, kind_path("VolumeRestore", "team"))
        objects = {f"{each}/{name_of(raw)}": raw for each in collections for raw in self.kube.stored(each)}
        uids = {raw["metadata"]["uid"] for raw in objects.values()}
        for path, raw in objects.items():
            owners = {each["uid"] for each in raw["metadata"].get("ownerReferences", ())}
            if owners and not owners & uids and not is_deleting(raw):
                self.kube.remove(path)
