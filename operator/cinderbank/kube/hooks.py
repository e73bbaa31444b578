"""Runs hooks in Pods (`Hooks` in backup/sets.py). `hook.sh` is the part that runs in the container.

Whoever may create a VolumeBackup chooses the commands. So two others must agree: the namespace gives the operator the
permission pods/exec, and the Pod names its containers in an annotation. The output of a command may contain secrets,
and stays in the container.
"""

import re
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass
from functools import cache
from importlib.resources import files
from urllib.parse import quote

from cinderbank.backup.freeze_hooks import POD_BUSY
from cinderbank.backup.sets import MAX_PODS_PER_HOOK, FreezeHook, HookContainer, HookState, SnapshotProblem
from cinderbank.errors import CinderbankError, Forbidden, InvalidSpec, SourceGone, Unavailable
from cinderbank.kube.client import KubeApi
from cinderbank.kube.objects import Raw
from cinderbank.kube.paths import namespace_path
from cinderbank.kube.pvc.mounts import list_mounts

ANNOTATION = "cinderbank.io/hook-containers"
FOLDER = "/dev/shm"  # noqa: S108
"""This folder is writable even with a read-only root file system, cannot be frozen, and survives container restarts."""
NO_PERMISSION = (
    "the operator lacks permission to run hooks in this namespace. To allow it: kubectl apply -n {} -f"
    " deploy/hooks.yaml"
)

_LOG_HINT = "; its errors are in {log} in the container"
_FROZEN_HINT = ". The application may still be frozen: check it now"
PROBLEMS = {
    "before-exit": SnapshotProblem("HookFailed", "`before` exited with {code}" + _LOG_HINT),
    "before-timeout": SnapshotProblem("HookTimeout", "`before` took longer than its timeout ({timeout})" + _LOG_HINT),
    "not-ready": SnapshotProblem("HookFailed", "`before` did not print its readyLine within {timeout}" + _LOG_HINT),
    "released": SnapshotProblem(
        "HookFailed", "`before` ended too early. With readyLine it must run until its input is closed"
    ),
    "after-exit": SnapshotProblem("ThawFailed", "`after` exited with {code}" + _LOG_HINT + _FROZEN_HINT),
    "after-timeout": SnapshotProblem(
        "ThawFailed", "`after` took longer than its timeout ({timeout})" + _LOG_HINT + _FROZEN_HINT
    ),
    "expired": SnapshotProblem(
        "FreezeExpired",
        "the hook thawed automatically after maxFreeze ({max_freeze}), before the operator requested it",
    ),
    "lost": SnapshotProblem("HookInterrupted", "the Pod, the container or the hook's process ended during the freeze"),
    "stopped": SnapshotProblem("HookInterrupted", "`before` was stopped, because the freeze was aborted"),
    "no-tools": SnapshotProblem(
        "HookFailed", "the container lacks /proc, grep, mkdir, mkfifo, rm or sleep; use a sidecar"
    ),
    "no-folder": SnapshotProblem("HookFailed", f"{FOLDER} is full or not writable in the container"),
}
"""The problem for each keyword that hook.sh prints."""
_THAW_FAILURES = frozenset({"after-exit", "after-timeout", "no-folder"})
"""The keywords with which `after` has failed, or its result is unknown."""
_PROBLEM_PATTERN = re.compile(f"({'|'.join(PROBLEMS)}) ?([0-9]{{0,3}})")


@dataclass(frozen=True, slots=True)
class PodHooks:
    api: KubeApi
    namespace: str
    answer_seconds: float = 10.0
    """How long to wait for the Pods. A request to a lost node hangs much longer, while other Pods may be frozen."""

    def pending_pod(self, hook: FreezeHook) -> str:
        return self._list_pods(hook)[1]

    def targets(self, hook: FreezeHook) -> Sequence[HookContainer]:
        pods, _ = self._list_pods(hook)
        return [
            HookContainer(hook.name, pod["metadata"]["name"], _allowed_container(pod, hook.container)) for pod in pods
        ]

    def mounts(self) -> Mapping[str, frozenset[str]]:
        try:
            return list_mounts(self.api, self.namespace)
        except Forbidden as error:
            raise Forbidden(NO_PERMISSION.format(self.namespace), reason="HookNotAllowed") from error

    def _list_pods(self, hook: FreezeHook) -> tuple[list[Raw], str]:
        """Return the hook's Pods that may be writing, and the name of one that has not started (or "")."""
        labels = ",".join(f"{key}={value}" for key, value in sorted(hook.labels.items()))
        pods, starting = [], ""
        try:
            for pod in self.api.list_all(f"{namespace_path(self.namespace)}/pods", labels):
                if _may_write(pod):
                    pods.append(pod)
                elif pod["status"].get("phase") == "Pending":
                    starting = pod["metadata"]["name"]
                if len(pods) > MAX_PODS_PER_HOOK:
                    break
        except Forbidden as error:
            raise Forbidden(NO_PERMISSION.format(self.namespace), reason="HookNotAllowed") from error
        if starting and not pods:
            message = f"no running Pod has the labels {labels}; Pod {starting} is Pending"
            raise Unavailable(message, reason="HookPodsMismatch")
        if not 1 <= len(pods) <= MAX_PODS_PER_HOOK:
            count = f"more than {MAX_PODS_PER_HOOK} running Pods have" if pods else "no running Pod has"
            raise InvalidSpec(f"{count} the labels {labels}; check podSelector", reason="HookPodsMismatch")
        return pods, starting

    def check(self, token: str, hook: FreezeHook, targets: Sequence[HookContainer]) -> Sequence[HookState]:
        return self._run_all("check", token, hook, targets)

    def freeze(self, token: str, hook: FreezeHook, targets: Sequence[HookContainer]) -> Sequence[HookState]:
        # The first Pod acts as a lock between two sets. If each set froze some of the Pods, both would fail.
        first = self._run_all("freeze", token, hook, targets[:1])
        if first == [POD_BUSY]:
            return first * len(targets)
        return first + self._run_all("freeze", token, hook, targets[1:])

    def thaw(self, token: str, hook: FreezeHook, targets: Sequence[HookContainer]) -> Sequence[HookState]:
        return self._run_all("thaw", token, hook, targets)

    def _run_all(self, request: str, token: str, hook: FreezeHook, targets: Sequence[HookContainer]) -> list[HookState]:
        pool = ThreadPoolExecutor(MAX_PODS_PER_HOOK, "hook")
        futures = [pool.submit(self._run, request, token, hook, each) for each in targets]
        pool.shutdown(wait=False)  # a late request does no harm: a freeze after its thaw does nothing
        wait(futures, self.answer_seconds)
        timeout = HookState(False, SnapshotProblem("HookUnreachable", f"no answer within {self.answer_seconds:.0f} s"))
        return [each.result() if each.done() else timeout for each in futures]

    def _run(self, request: str, token: str, hook: FreezeHook, target: HookContainer) -> HookState:
        path = f"{namespace_path(self.namespace)}/pods/{quote(target.pod, safe='')}"
        limits = (f"{each.total_seconds():.0f}" for each in (hook.timeout, hook.max_freeze))
        arguments = request, FOLDER, token, hook.name, *limits, hook.before, hook.after, hook.ready_line
        has_begun = request != "check"  # before the freeze, a Pod still has time to recover or be replaced
        gone_problem = PROBLEMS["lost"] if has_begun else SnapshotProblem("HookUnreachable", "the Pod is gone")
        gone = HookState(has_begun, gone_problem, has_thawed=True)
        try:
            pod = self.api.get(path)
            if pod is None:
                return gone
            if request != "thaw" and (obstacle := _freeze_problem(pod, target.container)):
                return HookState(has_begun, obstacle)
            _allowed_container(pod, target.container)  # a status named the Pod, which may have been replaced
            state = self.api.execute(
                path, target.container, ["sh", "-c", 'eval "$0"', _load_script(), *arguments]
            ).strip()
        except InvalidSpec as error:
            return HookState(True, SnapshotProblem(error.reason, error.message))
        except Forbidden:
            return HookState(True, SnapshotProblem("HookNotAllowed", NO_PERMISSION.format(self.namespace)))
        except SourceGone:
            return gone
        except CinderbankError as error:
            return HookState(False, SnapshotProblem("HookUnreachable", error.message))
        if found := _PROBLEM_PATTERN.findall(state)[:2]:  # `after` may fail because `before` has failed
            log = f"{FOLDER}/cinderbank-hook.{token}.{hook.name}/log"
            values = {"log": log, "timeout": hook.timeout, "max_freeze": hook.max_freeze}
            message = ". Then ".join(PROBLEMS[keyword].message.format(code=code, **values) for keyword, code in found)
            has_thawed = state.startswith("ended") and not any(keyword in _THAW_FAILURES for keyword, _ in found)
            return HookState(True, SnapshotProblem(PROBLEMS[found[0][0]].reason, message), has_thawed)
        if state == "busy":
            return POD_BUSY
        return HookState(not has_begun or state == ("frozen" if request == "freeze" else "ended"))


def _container_statuses(pod: Raw) -> list[Raw]:
    return [each for kind in ("initContainerStatuses", "containerStatuses") for each in pod["status"].get(kind) or ()]


def _may_write(pod: Raw) -> bool:
    """Return False for a Pod that has ended, or in which nothing runs yet. Init containers run in the phase Pending."""
    if pod["status"].get("phase") == "Pending":
        return any("running" in (it.get("state") or {}) or it.get("restartCount") for it in _container_statuses(pod))
    return pod["status"].get("phase") not in ("Succeeded", "Failed")


def _freeze_problem(pod: Raw, container: str) -> SnapshotProblem | None:
    """Return why the Pod cannot be frozen now, if so. A Pod whose container keeps crashing is still Running."""
    if "deletionTimestamp" in pod["metadata"]:
        # Its preStop command has run, and the watchdog would end with it. Nothing would thaw a file system.
        return SnapshotProblem("HookInterrupted", "the Pod is being deleted")
    states: Raw = next((each.get("state") or {} for each in _container_statuses(pod) if each["name"] == container), {})
    for state in states.keys() - {"running"}:
        return SnapshotProblem(
            "HookUnreachable", f"the container is not running ({states[state].get('reason') or state})"
        )
    return None


def _allowed_container(pod: Raw, wanted: str) -> str:
    metadata = pod["metadata"]
    allowed: list[str] = (metadata.get("annotations") or {}).get(ANNOTATION, "").replace(",", " ").split()
    name = wanted or next(iter(allowed), pod["spec"]["containers"][0]["name"])
    if name not in allowed:
        raise InvalidSpec(
            f'Pod {metadata["name"]} does not allow hooks in its container "{name}". To allow them, add'
            f' "{name}" to the Pod\'s annotation {ANNOTATION}',
            reason="HookNotAllowed",
        )
    return name


@cache
def _load_script() -> str:
    """Return hook.sh without comments and indentation. It is sent in a URL, whose length proxies limit."""
    lines = (line.strip() for line in files("cinderbank.kube").joinpath("hook.sh").read_text().splitlines())
    return "\n".join(line for line in lines if line and not line.startswith("#"))
