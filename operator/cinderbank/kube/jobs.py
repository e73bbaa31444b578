"""Runs each job as a Kubernetes Job, on any node of the cluster.

A Job is in the operator's own namespace. Its name follows from the object that it works for, so the next operator finds
it, and the API server refuses a second one. `observe` returns:

| container of the Pod | Job | result |
|---|---|---|
| ended | any | its last event; without one `...Died`, or `PodLost` if the Pod was evicted or deleted |
| running | any | JobRunning, with the latest progress from the log |
| running, evicted, no log | any | `PodLost`: the node does not respond |
| not started | ended | `PodLost` |
| not started | without its Secret | JobAbsent: an operator died between creating the Job and its Secret |
| not started | with its Secret | JobRunning, with what it waits for; after `MAX_START_SECONDS`, `PodNotStarted` |

`PodLost` and `PodNotStarted` say nothing about a backup, so the next attempt starts and they do not count as failures.
Errors of the API server are raised as Unavailable.
"""

import copy
import hashlib
import logging
import secrets
import threading
import time
from base64 import b64decode, b64encode
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial
from operator import attrgetter
from signal import Signals
from typing import Any, Protocol

from cinderbank.errors import CinderbankError, Conflict, Permanent, Unavailable
from cinderbank.facts import Device, JobAbsent, JobFailed, JobRunning, TransferProgress, TransferSucceeded
from cinderbank.jobs.credential_renewal import job_file_with_new_keys, new_keys
from cinderbank.jobs.job import (
    Job,
    JobAccess,
    JobEventReader,
    JobKind,
    ObjectJobs,
    Request,
    RunningJob,
    RunningJobs,
    Slots,
    refuse_start,
)
from cinderbank.jobs.memory_budget import budget_variables
from cinderbank.jobs.processes import MAX_STDERR_LINES, TERM_GRACE_SECONDS, TUNING_ENV, describe_end
from cinderbank.kube import velero
from cinderbank.kube.client import KubeApi
from cinderbank.kube.objects import Key, Raw
from cinderbank.kube.paths import events_path, namespace_path, secret_path
from cinderbank.model import GROUP
from cinderbank.ports.jobs import Jobs, RestoreTransfer, UpdateTransfer, job_device, job_volume
from cinderbank.runs.pvc.interface import CSI_DRIVER
from cinderbank.runs.retry import poll_seconds
from cinderbank.stores.s3.web_identity import WebIdentity
from cinderbank.system.cache import RecentValues

log = logging.getLogger(__name__)

TEMPLATE = "cinderbank-job"
"""The PodTemplate from which every Pod is created: image, resources, placement, labels. deploy/ has it."""

KIND_LABEL, NAMESPACE_LABEL = f"{GROUP}/job", f"{GROUP}/namespace"
OBJECT_ANNOTATION, BANKS_ANNOTATION = f"{GROUP}/object", f"{GROUP}/banks"
"""Annotations: the object that the Job works for, and `JobAccess.places`."""

JOB_VOLUME, JOB_FOLDER = "cinderbank-job", "/run/cinderbank"
IDENTITY_VOLUME = "cinderbank-identity"
"""In the PodTemplate, if web identity is enabled: the token for the STS."""
DEVICE_VOLUME = "cinderbank-device"
VOLUME_ANNOTATION = f"{GROUP}/volume"
"""Annotation of a Job with a device: the Cinder volume."""
DISK_GROUP = 6
"""The group `disk` of Debian, Ubuntu, Red Hat and Flatcar, which owns block devices."""
TERMINATION_LOG = "/dev/termination-log"
SIGTERM_EXIT_CODE = 130
"""Exit code of `cinderbank job` after SIGTERM (cli/job.py)."""

WATCH_SECONDS = 2.0
POD_POLL_WINDOW_SECONDS = 60.0
"""Kubernetes reports the end of a Job some seconds after that of its container. So the Pods are watched, too, and more
often, while a Job is younger than this, or expected to end within it."""
LOG_LINES = 20
"""More than one, because the container runtime splits lines of more than 16 KiB."""
MAX_START_SECONDS = 600.0
"""Enough to add a node and to pull an image."""
NORMAL_WAIT_REASONS = frozenset({"ContainerCreating", "PodInitializing"})
MOUNT_GRACE_SECONDS = 15.0
"""Warnings about a younger Pod are not shown: its Secret is created after its Job, so the first mount may fail."""
END_WAIT_SECONDS = 15.0
"""How long `forget` waits for the end of a Pod before it raises Unavailable."""
FORCE_AFTER_SECONDS = 300.0
"""A Pod that has not ended this long after its deletion is on a lost node, and is deleted by force. Its process may
still run there. Each attempt writes under its own names, so that only costs space."""
DEADLINE_SECONDS = 7 * 86_400
"""Ends a Job whose operator never returns. A running operator ends stuck transfers after spec.timeouts.noProgress."""
JOB_TTL_SECONDS = 86_400
"""How long the result of a Job is kept for an operator that is not running."""
ABSENT_SECONDS = 60.0
"""How long `observe` relies on the absence of a Job. Only `start` can end it: a Job that an unanswered request creates
later has no Secret, and never runs. `start` and `forget` always read the Job."""
_MAX_ABSENT_JOBS = 1000


class Runner(Protocol):
    """Starts, observes and ends the jobs of one kind, for all objects."""

    def of(self, key: Key, access: JobAccess | None) -> Jobs[Any, Any]:
        """Return the jobs of one object. Without `access` none can be started."""

    def forget(self, key: Key) -> None:
        """End the object's job and discard its state. This also works for a deleted object."""

    def close(self) -> None:
        """Start no more jobs, because the operator ends."""


@dataclass(slots=True)
class _TrackedJob:
    uid: str
    since: float
    events: JobEventReader | None = None
    """None until the container was seen running or ended."""
    has_terminated: bool = False
    failure: JobFailed | None = None
    """A failure that the job did not report itself."""
    pending: JobRunning[Any] = field(default_factory=lambda: JobRunning(None))
    """The state to report until the container runs."""
    reported_state: frozenset[str] = frozenset()
    """The state of the container for which `on_end` was called last."""
    current_access: JobAccess | None = None
    """The access that is in the Job's Secret, or that cannot be written there. None until the Secret is read."""
    secrets: set[str] = field(default_factory=set)
    """Every secret that the job may know, to be redacted from its output."""

    @property
    def state(self) -> Any:
        return self.failure or (self.pending if self.events is None else self.events.facts)

    @property
    def has_succeeded(self) -> bool:
        """True once the process of a transfer has ended well. Nothing can change that result."""
        return self.has_terminated and isinstance(self.state, TransferSucceeded)

    def may_change_soon(self, now: float) -> bool:
        state = self.state
        if not isinstance(state, JobRunning):
            return False
        seconds = state.progress.eta_seconds if isinstance(state.progress, TransferProgress) else None
        return now - self.since < POD_POLL_WINDOW_SECONDS or (seconds is not None and seconds < POD_POLL_WINDOW_SECONDS)


class KubeJobs:
    """All Jobs of one kind, as many at once as `Slots` allows. Thread-safe. The Jobs continue after `close`. `on_end`
    gets the key of an object whose Job has started or ended, or that waits for a slot which is now free. It is called
    from another thread and must not block."""

    def __init__(
        self,
        kind: JobKind,
        api: KubeApi,
        namespace: str,
        slots: int,
        on_end: Callable[[Key], None],
        spare: int = 1,
        clock: Callable[[], float] | None = None,
        is_limited_to_half: Callable[[Key], bool] = lambda key: False,
    ) -> None:
        self._clock = clock or time.monotonic
        self._kind = kind
        self._api = api
        self._namespace = namespace
        self._slots = Slots[Key](kind, slots, attrgetter("namespace"), spare, is_limited_to_half)
        self._is_limited_to_half = is_limited_to_half
        self._on_end = on_end
        self._lock = threading.Lock()
        self._tracked: dict[Key, _TrackedJob] = {}
        self._absent: RecentValues[Key, bool] = RecentValues(_MAX_ABSENT_JOBS, ABSENT_SECONDS, self._clock)
        self._running: RunningJobs | None = None
        """The Jobs of the last list, and those started since. While an object waits, `_watch` keeps this current.
        None after it has failed to."""
        self._closed = threading.Event()
        threading.Thread(target=self._watch, name=f"{kind.name}-jobs", daemon=True).start()

    def of(self, key: Key, access: JobAccess | None) -> Jobs[Any, Any]:
        start = refuse_start if access is None else partial(self.start, key, access)
        return ObjectJobs(partial(self.observe, key, access), start, partial(self.forget, key))

    def close(self) -> None:
        """Start no more Jobs and call `on_end` no more."""
        self._closed.set()

    def observe(self, key: Key, access: JobAccess | None) -> Any:
        if self._absent.find(key):
            return JobAbsent()
        tracked = self._tracked.get(key)
        if tracked is not None and tracked.has_succeeded:
            return tracked.state
        with _as_unavailable():
            job = self._api.get(self._path("jobs", self._job_name(key)))
            if job is None:
                self._absent.put(key, True)
            if job is None or "deletionTimestamp" in job["metadata"]:
                self._tracked.pop(key, None)
                return JobAbsent()
            tracked = self._tracked.get(key)
            if tracked is None or tracked.uid != job["metadata"]["uid"]:
                tracked = self._tracked[key] = _TrackedJob(job["metadata"]["uid"], self._clock())
            if access is None:  # its log is not read, because the secrets to remove from it are not known
                return tracked.state
            if isinstance(tracked.state, JobRunning):
                self._renew_keys(job, tracked, access)
                if not self._poll_pod(job, tracked):
                    return JobAbsent()
            return tracked.state

    def _renew_keys(self, job: Raw, tracked: _TrackedJob, access: JobAccess) -> None:
        """Write any new S3 keys of `access` into the Job's Secret (see jobs/credential_renewal.py). If that fails, the
        job ends when its keys expire, and the next attempt has the new ones."""
        tracked.secrets.update(access.secrets())
        if tracked.current_access is not None and not new_keys(tracked.current_access, access):
            return
        name, path = job["metadata"]["name"], self._secret_path(job)
        try:
            if (secret := self._api.get(path)) is None:
                return
            content = b64decode(secret["data"]["job.json"])
            tracked.secrets.update(Job.model_validate_json(content).secrets())
            if file := job_file_with_new_keys(content, access):
                self._api.merge_patch(path, {"data": {"job.json": b64encode(file).decode()}})
            tracked.current_access = Job.model_validate_json(file or content).access
        except KeyError, ValueError:
            tracked.current_access = access
            log.warning("Job %s gets no new S3 credentials: its job file is from another version", name)
        except Permanent as error:
            tracked.current_access = access
            log.warning(
                "Job %s does not get the new S3 credentials, and starts again when its own expire. The operator needs"
                " permission to patch Secrets in its namespace, and Jobs of earlier releases cannot be changed (HTTP"
                " %s)",
                name,
                error.status_code,  # the message may quote the request
            )
        except CinderbankError as error:
            log.debug("cannot renew the S3 credentials of Job %s yet: %s", name, error.message)

    def _secret_path(self, job: Raw) -> str:
        [volume] = [each for each in job["spec"]["template"]["spec"]["volumes"] if each["name"] == JOB_VOLUME]
        return secret_path(self._namespace, volume["secret"]["secretName"])

    def _poll_pod(self, job: Raw, tracked: _TrackedJob) -> bool:
        """Update `tracked` from the Pod and its log. Return False if the Job has no Secret."""
        pod = max(self._list_pods(job), key=lambda each: str(each["metadata"]["creationTimestamp"]), default=None)
        state = _container_state(pod)
        if pod is None or not state.keys() & {"running", "terminated"}:
            return self._poll_unstarted(job, pod, state, tracked)
        events = tracked.events = tracked.events or JobEventReader(self._kind, ())
        events.hide(tracked.secrets)
        terminated = state.get("terminated")
        lines = str((terminated or {}).get("message", "")).encode().splitlines()
        evicted = _find_condition(pod, "DisruptionTarget")
        try:
            # The log is read last: it has the full event, which the termination message may have shortened.
            lines += self._api.log(
                self._path("pods", pod["metadata"]["name"]), _container_name(pod), LOG_LINES
            ).splitlines()
        except CinderbankError as error:
            log.debug("no log of Pod %s: %s", pod["metadata"]["name"], error.message)
            if terminated is None:
                events.is_unreadable()
            if terminated is None and evicted is not None:
                tracked.failure = _pod_lost_failure(
                    f"Pod {pod['metadata']['name']} was evicted, and its node does not answer"
                )
        for line in lines:
            if line.startswith(b'{"event":'):
                events.read(line)
        if terminated is not None:
            tracked.has_terminated = True
            code = int(terminated["exitCode"])
            if code != SIGTERM_EXIT_CODE and code - 128 in [*Signals]:
                code = 128 - code
            others = dict.fromkeys(line.decode(errors="replace") for line in lines if not line.startswith(b"{"))
            if terminated.get("reason") == "OOMKilled":
                events.end(code, _describe_oom_kill(self._kind, pod))
            else:
                events.end(code, describe_end(self._kind, code, [*others][-MAX_STDERR_LINES:]))
            has_died = isinstance(events.facts, JobFailed) and events.facts.reason == self._kind.reason("{}Died")
            if has_died and (evicted is not None or code == SIGTERM_EXIT_CODE):
                cause = (evicted or {}).get("message") or "it received SIGTERM"
                tracked.failure = _pod_lost_failure(f"Pod {pod['metadata']['name']} was evicted or deleted: {cause}")
        return True

    def _poll_unstarted(self, job: Raw, pod: Raw | None, state: Raw, tracked: _TrackedJob) -> bool:
        """Record why the container does not run, or that it never will. Return False if the Job has no Secret."""
        name = job["metadata"]["name"]
        end = next((found for each in ("Complete", "Failed") if (found := _find_condition(job, each))), None)
        if end is not None:
            cause = pod_problem(pod) or end.get("message") or end["type"]
            tracked.failure = _pod_lost_failure(f"Job {name} has ended without a result: {cause}")
            return True
        if self._api.get(self._secret_path(job)) is None:
            return False
        if job["spec"].get("suspend"):
            tracked.since = self._clock()
            tracked.pending = JobRunning(None, waiting=f"Job {self._namespace}/{name} is suspended", is_suspended=True)
            return True
        age, volume_id = self._clock() - tracked.since, job["metadata"].get("annotations", {}).get(VOLUME_ANNOTATION)
        unattached, refusal = self._attachment_problem(pod, volume_id) if volume_id else ("", "")
        problem = refusal or pod_problem(pod)
        if not problem and (pod is None or age > MOUNT_GRACE_SECONDS):
            problem = last_warning(self._api, self._namespace, pod or job)
        usual = "it has no Pod" if pod is None else f"its Pod is {state.get('waiting', {}).get('reason', 'Pending')}"
        cause = problem or f"{usual}; see kubectl -n {self._namespace} describe job {name}"
        if unattached:
            cause = f"{unattached}: {problem or 'the CSI driver has not answered yet'}"
        tracked.pending = JobRunning(None, waiting=cause, is_starting=not problem)
        if not volume_id and age > MAX_START_SECONDS:  # with a device, spec.timeouts.attach limits this
            tracked.failure = JobFailed(
                "PodNotStarted", f"the Pod of Job {name} has not started: {cause}", retryable=True
            )
        return True

    def _attachment_problem(self, pod: Raw | None, volume_id: str) -> tuple[str, str]:
        """Return a "not attached" message and the CSI error; both empty if attached, or if the Pod has no node."""
        node = None if pod is None else pod["spec"].get("nodeName")
        if node is None:
            return "", ""
        # This is how Kubernetes names a VolumeAttachment (getAttachmentName in pkg/volume/csi/csi_attacher.go).
        name = "csi-" + hashlib.sha256(f"{volume_id}{CSI_DRIVER}{node}".encode()).hexdigest()
        status = (self._api.get(f"/apis/storage.k8s.io/v1/volumeattachments/{name}") or {}).get("status", {})
        if status.get("attached"):
            return "", ""
        return f"volume {volume_id} is not attached to node {node}", status.get("attachError", {}).get("message", "")

    def ask_slot(self, key: Key, access: JobAccess) -> Unavailable | None:
        """Queue the object and return why, if the last list shows that `start` would refuse it. Sends no request."""
        with self._lock:
            if self._running is None or not self._slots.waiting or key in self._tracked:
                return None  # the list may be old, or count the object's own last Job
            return self._slots.ask(key, access, self._running)

    def start(self, key: Key, access: JobAccess, request: Request) -> None:
        kind = self._kind
        self._absent.discard(key)
        if isinstance(self.observe(key, access), JobRunning):
            raise Conflict(f"a {kind.name} of {key} is running already", reason=kind.reason("{}Running"))
        if not self._absent.find(key):
            self._delete_and_wait(key)
        self._absent.discard(key)  # before the request, whose response may be lost
        with self._lock, _as_unavailable():
            if self._closed.is_set():
                raise Unavailable("the operator is shutting down; no new jobs are started")
            running = self._running_jobs(self._unfinished_jobs())
            self._running = running
            self._slots.take(key, access, running)
            template = self._api.get(self._path("podtemplates", TEMPLATE))
            if template is None:
                where = f"{self._namespace}/{TEMPLATE}"
                raise Unavailable(
                    f"PodTemplate {where} does not exist; run `helm upgrade`, or without Helm apply the manifests again",
                    reason="JobRefused",
                )
            secret = f"{self._job_name(key)}-{secrets.token_hex(4)}"
            body = self._build_job(key, access, template, secret)
            if device := job_device(request):
                _add_device(body, device, writes=isinstance(request, RestoreTransfer | UpdateTransfer))
            if job_volume(request):
                access = replace(access, cloud=None)
            job = self._api.create(self._path("jobs"), body)
            self._running = [*running, self._slots.job_of(key, access)]
            file = Job(request=request, access=access)
            self._tracked[key] = _TrackedJob(
                job["metadata"]["uid"], self._clock(), current_access=access, secrets={*file.secrets()}
            )
            try:
                self._api.create(self._path("secrets"), _build_secret(job, secret, file.model_dump_json().encode()))
            except CinderbankError:
                with suppress(CinderbankError):  # if this fails, `observe` finds the Job without its Secret
                    self._delete(job)
                raise

    def forget(self, key: Key) -> None:
        with self._lock:
            self._slots.leave(key)
        self._delete_and_wait(key)
        self._tracked.pop(key, None)

    def _delete_and_wait(self, key: Key) -> None:
        """Delete the Job. Returns when it is gone, which is after its process has ended."""
        path, deadline = self._path("jobs", self._job_name(key)), time.monotonic() + END_WAIT_SECONDS
        tracked = self._tracked.get(key)
        terminated_uid = tracked.uid if tracked and tracked.has_terminated else ""
        if terminated_uid:
            self._tracked.pop(key, None)  # so that `observe` reads the Job again if its deletion takes longer
        with _as_unavailable():
            job = found = self._api.get(path)
            while job is not None and found is not None and found["metadata"]["uid"] == job["metadata"]["uid"]:
                deleted_at = found["metadata"].get("deletionTimestamp")
                if deleted_at is None and self._holds_nothing(found, terminated_uid):
                    self._delete(found, "Background")  # the kubelet takes seconds more to remove the Pod
                elif deleted_at is None:
                    self._delete(found)
                elif (datetime.now(UTC) - datetime.fromisoformat(deleted_at)).total_seconds() > FORCE_AFTER_SECONDS:
                    self._force_delete_pods(found)
                if time.monotonic() > deadline:
                    raise Unavailable(f"the Pod of Job {self._job_name(key)} is still terminating", reason="PodEnding")
                if found is not job:  # a deletion in the background is complete at once
                    time.sleep(0.1)
                found = self._api.get(path)
        if found is None:
            self._absent.put(key, True)

    def _holds_nothing(self, job: Raw, terminated_uid: str) -> bool:
        """Return True if the Job's container has terminated, and its Pod has no device to release."""
        if VOLUME_ANNOTATION in job["metadata"].get("annotations", {}):
            return False
        if job["metadata"]["uid"] == terminated_uid:
            return True
        states = [*map(_container_state, self._list_pods(job))]
        return bool(states) and all("terminated" in each for each in states)

    def _delete(self, job: Raw, propagation: str = "Foreground") -> None:
        metadata = job["metadata"]
        self._api.delete(self._path("jobs", metadata["name"]), metadata["uid"], propagationPolicy=propagation)

    def _list_pods(self, job: Raw) -> Iterator[Raw]:
        return self._api.list_all(self._path("pods"), f"batch.kubernetes.io/controller-uid={job['metadata']['uid']}")

    def _force_delete_pods(self, job: Raw) -> None:
        for pod in self._list_pods(job):
            metadata = pod["metadata"]
            self._api.delete(self._path("pods", metadata["name"]), metadata["uid"], gracePeriodSeconds=0)

    def _build_job(self, key: Key, access: JobAccess, template: Raw, secret: str) -> Raw:
        """Return the Job's manifest. Fields of the template that are not set here belong to the administrator."""
        # The PodTemplate owns the Jobs, so an uninstall deletes them and their Secrets.
        owner = {"apiVersion": "v1", "kind": "PodTemplate", "name": TEMPLATE, "uid": template["metadata"]["uid"]}
        template = copy.deepcopy(template["template"])
        labels = velero.with_exclusion({KIND_LABEL: self._kind.name, NAMESPACE_LABEL: key.namespace})
        template.setdefault("metadata", {}).setdefault("labels", {}).update(labels)
        pod = template["spec"]
        pod |= {"restartPolicy": "Never", "automountServiceAccountToken": False, "enableServiceLinks": False}
        pod["terminationGracePeriodSeconds"] = int(TERM_GRACE_SECONDS)
        pod.setdefault("volumes", []).append({"name": JOB_VOLUME, "secret": {"secretName": secret}})
        container = pod["containers"][0]
        container["args"] = ["job", "--result", TERMINATION_LOG, f"{JOB_FOLDER}/job.json"]
        container["terminationMessagePolicy"] = "FallbackToLogsOnError"
        container.setdefault("volumeMounts", []).append({"name": JOB_VOLUME, "mountPath": JOB_FOLDER, "readOnly": True})
        if not any(isinstance(bank.credentials, WebIdentity) for bank in access.banks):
            # The token can assume the roles of all namespaces, so only a Job that needs it has it.
            for part, name in ((pod, "volumes"), (container, "volumeMounts")):
                part[name] = [each for each in part[name] if each["name"] != IDENTITY_VOLUME]
        own_env = [{"name": name, "value": value} for name, value in TUNING_ENV.items()] + budget_variables()
        own_names = {each["name"] for each in own_env}
        container["env"] = [each for each in container.get("env", []) if each["name"] not in own_names] + own_env
        # There must be no second Pod, because it would write under the names of the same attempt. The policy adds the exit
        # code to the Job's condition, which outlives the Pod.
        codes = {"containerName": container["name"], "operator": "NotIn", "values": [0]}
        return {
            "apiVersion": "batch/v1",
            "kind": "Job",
            "metadata": {
                "name": self._job_name(key),
                "labels": template["metadata"]["labels"],
                "ownerReferences": [owner],
                "annotations": {
                    OBJECT_ANNOTATION: f"{key.kind} {key.namespace}/{key.name}",
                    BANKS_ANNOTATION: " ".join(access.places),
                },
            },
            "spec": {
                "backoffLimit": 0,
                "podFailurePolicy": {"rules": [{"action": "FailJob", "onExitCodes": codes}]},
                "activeDeadlineSeconds": DEADLINE_SECONDS,
                "ttlSecondsAfterFinished": JOB_TTL_SECONDS,
                "template": template,
            },
        }

    def _unfinished_jobs(self) -> list[Raw]:
        # The selector omits the succeeded Jobs, which pile up while a busy operator is behind with its clean-up.
        jobs = self._api.list_all(self._path("jobs"), f"{KIND_LABEL}={self._kind.name}", "status.successful=0")
        return [job for job in jobs if not _find_condition(job, "Complete") and not _find_condition(job, "Failed")]

    def _running_jobs(self, jobs: list[Raw]) -> RunningJobs:
        running = []
        for job in jobs:
            metadata = job["metadata"]
            places = metadata.get("annotations", {}).get(BANKS_ANNOTATION, "").split()
            owner = _owner_key(job)
            is_limited = owner is not None and self._is_limited_to_half(owner)
            running.append(RunningJob(metadata["labels"].get(NAMESPACE_LABEL), places, is_limited))
        return running

    def _watch(self) -> None:
        """Poll the Jobs and call `on_end` until `close`. This only wakes objects; each observes its Job itself."""
        is_first = True
        while not self._closed.wait(self._watch_seconds()):
            tracked = {key: it.uid for key, it in self._tracked.copy().items() if isinstance(it.state, JobRunning)}
            if not tracked and not self._slots.waiting and not is_first:
                continue
            try:
                self._report_container_changes()
                with self._lock:
                    jobs = self._unfinished_jobs()
                    self._running = self._running_jobs(jobs)
                    notified = self._slots.offer(self._running)
            except CinderbankError as error:
                self._running = None  # the waiting objects then get the error from `start`, and report it
                log.debug("cannot list Jobs: %s", error.message)
                continue
            except Exception:  # without this thread, waiting objects are only retried by back-off
                log.exception("cannot read the list of Jobs")
                continue
            unfinished = {job["metadata"]["uid"] for job in jobs}
            ended = [key for key, uid in tracked.items() if uid not in unfinished]
            if is_first:  # the object of a Job may have been deleted while no operator was running
                ended += [key for job in jobs if (key := _owner_key(job)) is not None and key not in self._tracked]
                is_first = False
            for it in (*ended, *notified):
                self._on_end(it)

    def _watch_seconds(self) -> float:
        """Return the poll interval. It is shortest for a single young Job, where a delay would matter most."""
        waits = [poll_seconds(self._clock() - tracked.since) for _, tracked in self._jobs_changing_soon().values()]
        return min(sum(waits), WATCH_SECONDS / 2) if waits else WATCH_SECONDS

    def _jobs_changing_soon(self) -> dict[str, tuple[Key, _TrackedJob]]:
        now = self._clock()
        return {each.uid: (key, each) for key, each in self._tracked.copy().items() if each.may_change_soon(now)}

    def _report_container_changes(self) -> None:
        """Call `on_end` once when a container has started, and once when it has ended. One request covers all Pods."""
        if not (changing := self._jobs_changing_soon()):
            return
        for pod in self._api.list_all(self._path("pods"), f"{KIND_LABEL}={self._kind.name}"):
            if (found := changing.get(pod["metadata"]["labels"].get("batch.kubernetes.io/controller-uid"))) is None:
                continue
            (key, tracked), state = found, frozenset(_container_state(pod).keys() & {"running", "terminated"})
            if state and state != tracked.reported_state:
                tracked.reported_state = state
                self._on_end(key)

    def _job_name(self, key: Key) -> str:
        return f"{self._kind.name}-{key.uid}"

    def _path(self, plural: str, name: str = "") -> str:
        path = f"{namespace_path(self._namespace)}/{plural}/{name}".rstrip("/")
        return path.replace("/api/v1/", "/apis/batch/v1/", 1) if plural == "jobs" else path


def _add_device(job: Raw, device: Device, *, writes: bool) -> None:
    pod = job["spec"]["template"]["spec"]
    pvc = {"claimName": device.pvc, "readOnly": not writes}
    pod["volumes"].append({"name": DEVICE_VOLUME, "persistentVolumeClaim": pvc})
    pod["containers"][0]["volumeDevices"] = [{"name": DEVICE_VOLUME, "devicePath": device.path}]
    pod.setdefault("securityContext", {}).setdefault("supplementalGroups", [DISK_GROUP])
    job["metadata"]["annotations"][VOLUME_ANNOTATION] = device.volume_id


@contextmanager
def _as_unavailable() -> Iterator[None]:
    """Raise permanent errors as Unavailable. A fixable permission, quota or template must not fail a backup."""
    try:
        yield
    except Permanent as error:
        raise Unavailable(error.message, reason="JobRefused", status_code=error.status_code) from error


def _owner_key(job: Raw) -> Key | None:
    """Return the key of the object that the Job works for; None for a Job that somebody else created."""
    metadata = job["metadata"]
    kind, _, where = metadata.get("annotations", {}).get(OBJECT_ANNOTATION, "").partition(" ")
    if not where:
        return None
    namespace, _, name = where.partition("/")
    return Key(kind, namespace, name, uid=metadata["name"].partition("-")[2])


def _build_secret(job: Raw, name: str, file: bytes) -> Raw:
    """Return the Secret with the job file. The Job owns it, so they are deleted together."""
    metadata = job["metadata"]
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": metadata["name"], "uid": metadata["uid"]}
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": name, "labels": metadata["labels"], "ownerReferences": [owner]},
        "data": {"job.json": b64encode(file).decode()},
    }


def _container_name(pod: Raw) -> str:
    """Return the name of the container with the job file. A service mesh may have added others."""
    containers = pod["spec"]["containers"]
    return next(
        str(each["name"]) for each in containers if JOB_VOLUME in (m["name"] for m in each.get("volumeMounts") or ())
    )


def _describe_oom_kill(kind: JobKind, pod: Raw) -> str:
    """Kubernetes reports OOMKilled both at the container's limit, and if the node has run out of memory."""
    return (
        f"the {kind.name} process was OOMKilled, because it reached its memory limit or node"
        f" {pod['spec'].get('nodeName')} ran out of memory. Check the chart's value jobs.resources"
    )


def _container_state(pod: Raw | None) -> Raw:
    """Return the state of the job's container (`waiting`, `running` or `terminated`); empty if it is unknown."""
    if pod is None:
        return {}
    found = {each["name"]: each.get("state") or {} for each in pod["status"].get("containerStatuses") or ()}
    state: Raw = found.get(_container_name(pod), {})
    # If the node is gone, only the phase is updated.
    return {} if "running" in state and pod["status"].get("phase") == "Failed" else state


def last_warning(api: KubeApi, namespace: str, raw: Raw) -> str:
    """Return the newest warning about a Job or Pod. Only an Event says that a quota or a webhook refuses a Pod, or
    that a mount fails. Empty if there is none, or if Events cannot be read."""
    path = events_path(namespace)
    try:
        found = list(api.list_all(path, "", f"regarding.uid={raw['metadata']['uid']},type=Warning"))
    except CinderbankError as error:
        log.debug("cannot list Events: %s", error.message)
        return ""
    newest = max(found, key=lambda each: str(each["metadata"].get("creationTimestamp")), default={})
    return _join_fields(newest, "reason", "note")


def pod_problem(pod: Raw | None) -> str:
    """Return why the Pod does not start, according to its status; empty if that shows no problem."""
    status = (pod or {}).get("status", {})
    containers = [*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())]
    waits = [(each.get("state") or {}).get("waiting") for each in containers]
    unusual = next((each for each in waits if each and each.get("reason") not in NORMAL_WAIT_REASONS), None)
    return _join_fields(unusual or _find_condition(pod, "PodScheduled", "False") or status, "reason", "message")


def _join_fields(raw: Raw, *keys: str) -> str:
    return " ".join(str(raw[key]) for key in keys if raw.get(key))


def _find_condition(raw: Mapping[str, Any] | None, kind: str, status: str = "True") -> Raw | None:
    conditions = (raw or {}).get("status", {}).get("conditions") or ()
    return next((each for each in conditions if each["type"] == kind and each["status"] == status), None)


def _pod_lost_failure(message: str) -> JobFailed:
    return JobFailed("PodLost", message, retryable=True)
