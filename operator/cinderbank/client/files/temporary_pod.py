"""Runs the Job that mounts a backup, keeps it alive while the command works, and deletes it. See manifests.py."""

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress

from cinderbank.client.advice import find_problems, has_failed, is_stalled
from cinderbank.client.cluster import POLL_SECONDS, Cluster, title
from cinderbank.client.files.manifests import CONTAINER, DEADLINE_SECONDS, JOB_LABEL, MOUNT_PATH, Manifests, pvc_name
from cinderbank.client.files.plan import error_of
from cinderbank.controllers.pvc.populator import PROVISIONER_ANNOTATION
from cinderbank.errors import CinderbankError, Forbidden, InvalidSpec, ResourceFailed, SourceGone, Unavailable
from cinderbank.file_restore.mounted import MountedFiles
from cinderbank.kube.client import is_deleting_or_gone
from cinderbank.kube.exec_stream import stream_output
from cinderbank.kube.jobs import MAX_START_SECONDS, last_warning, pod_problem
from cinderbank.kube.objects import Raw
from cinderbank.kube.paths import jobs_path, pods_path, pvc_path
from cinderbank.runs.intents import persistent_volume_name
from cinderbank.text.mappings import value_at

_RENEWAL_SECONDS = 60.0
_MAX_POLL_SECONDS = 10.0
_MAX_CREATION_SECONDS = 120.0
"""For Kubernetes to create the Pod and its PVC, both of which it has accepted in a dry run."""
_MAX_NODE_SECONDS = 30.0
_MAX_PULL_FAILURE_SECONDS = 45.0
"""Enough for the kubelet to try three times."""
_MAX_IDLE_SECONDS = 24 * 3600.0
"""The operator fails a restore without progress sooner, so this only ends the wait for one that is down."""
_MAX_DELETION_SECONDS = 60.0
_PULL_FAILURES = ("ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName")
_NOT_STARTED = "TemporaryPodFailed"


@contextmanager
def mount_backup(
    cluster: Cluster, manifests: Manifests, show_restore: Callable[[Raw], None], note: Callable[[str], None]
) -> Iterator[MountedFiles]:
    """Restore the backup, and yield its files once a Pod has mounted it. Raises CinderbankError."""
    job = _TemporaryJob(cluster, manifests)
    try:
        job.start(show_restore)
        yield MountedFiles(job.run, MOUNT_PATH.encode(), str(manifests.user), note)
    except BaseException:
        job.delete(note)
        raise
    if job.delete(note):
        job.wait_until_deleted()


class _TemporaryJob:
    def __init__(self, cluster: Cluster, manifests: Manifests) -> None:
        self._cluster = cluster
        self._api = cluster.api
        self._manifests = manifests
        self._path = jobs_path(cluster.namespace, manifests.name)
        self._job: Raw = {}
        self._pod_name = ""
        # The wall clock, because the deadline also approaches while a laptop sleeps.
        self._created_at = time.time()
        self._renewed_at = self._created_at
        self._image_test_name = ""
        self._pull_fails_since: float | None = None

    def start(self, show_restore: Callable[[Raw], None]) -> None:
        self._job = self._api.create(jobs_path(self._cluster.namespace), self._manifests.job())
        self._wait_for_pvc()
        self._start_image_test()
        self._wait_for_node()
        restore = self._cluster.create(self._manifests.restore(self._job, pvc_name(self._pod_name)))
        self._wait_for_volume(restore, show_restore)
        self._wait_until_running()

    def run(self, command: Sequence[bytes]) -> Iterator[bytes]:
        try:
            for piece in stream_output(self._api, self._pod_path, CONTAINER, command):
                self._renew_deadline()
                yield piece
        except SourceGone:  # callers take that for a missing file
            raise ResourceFailed(f"the temporary Pod {self._pod_name} was deleted") from None

    def delete(self, note: Callable[[str], None]) -> bool:
        """Delete the Job with all that it owns. Return False if that is left to its deadline."""
        try:
            # The Job may exist although its creation was not answered.
            if job := self._job or self._api.get(self._path):
                self._api.delete(self._path, job["metadata"]["uid"], propagationPolicy="Background")
        except CinderbankError as error:
            minutes = DEADLINE_SECONDS // 60
            note(f"Kubernetes deletes Job {self._manifests.name} and its volume in {minutes} minutes: {error.message}")
            return False
        return True

    def wait_until_deleted(self) -> None:
        """Wait briefly for the end of the PVC, so that the next command has its share of the ResourceQuota."""
        ends_at = time.monotonic() + _MAX_DELETION_SECONDS
        with suppress(CinderbankError):
            while self._read_pvc() and time.monotonic() < ends_at:
                self._cluster.pause()

    @property
    def _pod_path(self) -> str:
        return pods_path(self._cluster.namespace, self._pod_name)

    def _read_pvc(self) -> Raw | None:
        return self._api.get(pvc_path(self._cluster.namespace, pvc_name(self._pod_name)))

    def _renew_deadline(self) -> None:
        now = time.time()
        if now - self._renewed_at < _RENEWAL_SECONDS:
            return
        self._renewed_at = now
        seconds = int(now - self._created_at) + DEADLINE_SECONDS
        patch = {"metadata": {"uid": self._job["metadata"]["uid"]}, "spec": {"activeDeadlineSeconds": seconds}}
        with suppress(Unavailable, SourceGone):  # there are many more tries, and the end of the Pod is noticed anyway
            self._api.merge_patch(self._path, patch)

    def _wait(self, is_done: Callable[[], bool], max_seconds: float) -> bool:
        """Poll, also through an outage of the API server. Return False if the time is over."""
        ends_at = time.monotonic() + max_seconds
        while time.monotonic() < ends_at:
            with self._cluster.skipping_outage():
                self._renew_deadline()
                self._check_image_test()
                if is_done():
                    return True
            age_seconds = time.time() - self._created_at
            time.sleep(min(max(age_seconds / 60, POLL_SECONDS), _MAX_POLL_SECONDS))
        return False

    def _wait_for_pvc(self) -> None:
        pod: Raw | None = None

        def has_pvc() -> bool:
            nonlocal pod
            selector = f"{JOB_LABEL}={self._manifests.name}"
            pod = next(self._api.list_all(pods_path(self._cluster.namespace), selector), None)
            self._pod_name = pod["metadata"]["name"] if pod else ""
            return pod is not None and self._read_pvc() is not None

        if not self._wait(has_pvc, _MAX_CREATION_SECONDS):
            raise self._not_started_error(pod or self._job)

    def _wait_for_node(self) -> None:
        """With WaitForFirstConsumer, let the scheduler choose a node, whose zone the volume then gets. Without one, the
        operator chooses a zone that has nodes. A team cannot read the StorageClass to know which applies."""

        def is_time_to_provision() -> bool:
            return PROVISIONER_ANNOTATION in (value_at(self._read_pvc(), "metadata.annotations") or {})

        if self._manifests.storage_class:
            self._wait(is_time_to_provision, _MAX_NODE_SECONDS)

    def _wait_for_volume(self, restore: Raw, show: Callable[[Raw], None]) -> None:
        own_volume = persistent_volume_name(restore["metadata"]["uid"])
        volume = ""

        def has_changed() -> bool:
            nonlocal restore, volume
            self._require_pod()
            before = restore
            restore = self._cluster.again(restore)
            _require_progress(restore)  # first, because the status advises on fields that this command does not have
            show(restore)
            volume = value_at(self._read_pvc(), "spec.volumeName") or ""
            return bool(volume) or restore != before

        while not volume:
            if not self._wait(has_changed, _MAX_IDLE_SECONDS):
                raise Unavailable(
                    f"{title(restore)} has not changed for a day; `cinderbank doctor` checks the operator"
                )
        if volume != own_volume:
            # A provisioner that ignores the data source has created an empty one.
            raise ResourceFailed(
                f"the temporary PVC got the volume {volume} instead of the restored one. StorageClass"
                f" {self._manifests.storage_class} must belong to the Cinder CSI driver",
                reason=_NOT_STARTED,
            )

    def _wait_until_running(self) -> None:
        def is_running() -> bool:
            pod = self._require_pod()
            self._require_pullable(pod)
            return bool(value_at(pod, "status.phase") == "Running")

        self._image_test_name = ""  # the Pod itself shows the rest
        if not self._wait(is_running, MAX_START_SECONDS):
            raise self._not_started_error(self._require_pod())

    def _require_pod(self) -> Raw:
        pod = self._api.get(self._pod_path)
        if pod is None or is_deleting_or_gone(pod) or value_at(pod, "status.phase") in ("Succeeded", "Failed"):
            cause = pod_problem(pod) or "it was deleted or evicted, or its image has no `sleep`"
            raise ResourceFailed(f"the temporary Pod {self._pod_name} has ended: {cause}", reason=_NOT_STARTED)
        return pod

    def _not_started_error(self, raw: Raw) -> ResourceFailed:
        cause = last_warning(self._api, self._cluster.namespace, raw) or pod_problem(raw) or "no Event says why"
        message = f"the temporary Pod of Job {self._manifests.name} has not started: {cause}"
        return ResourceFailed(message, reason=_NOT_STARTED)

    def _start_image_test(self) -> None:
        test = self._manifests.image_test(self._job)
        with suppress(Forbidden, InvalidSpec):  # the quota may allow only one more Pod, and that is enough
            self._api.create(pods_path(self._cluster.namespace), test)
            self._image_test_name = test["metadata"]["name"]

    def _check_image_test(self) -> None:
        if not self._image_test_name:
            return
        pod = self._api.get(pods_path(self._cluster.namespace, self._image_test_name))
        if pod is None or value_at(pod, "status.phase") == "Succeeded":
            self._image_test_name = ""
        elif value_at(_container_state(pod), "terminated.exitCode") and not value_at(pod, "status.reason"):
            # An evicted Pod has a reason, and says nothing about the image.
            raise self._image_error("lacks sh, realpath, GNU find or GNU tar")
        else:
            self._require_pullable(pod)

    def _require_pullable(self, pod: Raw) -> None:
        if value_at(_container_state(pod), "waiting.reason") not in _PULL_FAILURES:
            self._pull_fails_since = None
        elif self._pull_fails_since is None:
            self._pull_fails_since = time.monotonic()
        elif time.monotonic() - self._pull_fails_since > _MAX_PULL_FAILURE_SECONDS:
            raise self._image_error(f"cannot be pulled in this namespace ({pod_problem(pod)})")

    def _image_error(self, problem: str) -> ResourceFailed:
        return ResourceFailed(
            f"the image {self._manifests.image} {problem}. Name another with --image, such as debian:stable-slim",
            reason=_NOT_STARTED,
        )


def _container_state(pod: Raw) -> Raw:
    statuses = value_at(pod, "status.containerStatuses") or ()
    return next((each.get("state") or {} for each in statuses if each["name"] == CONTAINER), {})


def _require_progress(restore: Raw) -> None:
    """Raise the problem of a restore that does not continue by itself."""
    problems = find_problems(restore)
    if damage := next((each for each in problems if each.reason == "BackupDamaged"), None):
        raise error_of(damage, restore["spec"])  # no retry follows, so its clean-up is not awaited
    is_unseen = any(each.reason == "NotSeen" for each in problems)
    if problems and (is_stalled(restore) or has_failed(restore) or is_unseen):
        raise error_of(problems[0], restore["spec"])
    if has_failed(restore):
        raise ResourceFailed(f"{title(restore)} was canceled", reason="Canceled")
