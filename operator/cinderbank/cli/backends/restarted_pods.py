"""Waits until the Pods that a rollback has deleted are ready again, and reports the result."""

import time
from collections.abc import Sequence

from cinderbank.cli.backends.options import FollowOptions
from cinderbank.cli.cluster import suggest
from cinderbank.cli.exit_codes import OK, TRY_AGAIN
from cinderbank.cli.output.formats import say
from cinderbank.client.cluster import Cluster
from cinderbank.client.pvc.lookup import pod_problems
from cinderbank.client.pvc.rollbacks import PvcRestore
from cinderbank.errors import Forbidden, Unavailable, format_names
from cinderbank.kube.objects import VOLUME_RESTORE, Raw

READY_TIMEOUT_SECONDS = 600


def wait_for_pods(cluster: Cluster, completed: Sequence[Raw], arguments: FollowOptions, began: float) -> int:
    """Wait for the Pods of rolled-back PVCs; return the exit code. --timeout counts from `began` (monotonic)."""
    restores = [PvcRestore(raw) for raw in completed if raw["kind"] == VOLUME_RESTORE]
    titles = {each.pvc: each.title for each in restores if each.is_rollback}
    if not titles:
        return OK
    deadline = began + arguments.timeout if arguments.timeout else time.monotonic() + READY_TIMEOUT_SECONDS
    shown = ""
    while True:
        try:
            found = pod_problems(cluster, titles, (each.pvc for each in restores if each.rollback.restarts_pods))
        except Unavailable as error:
            found = {"the API server": error.message}
        except Forbidden as error:  # `wait` does not need permission to read Pods
            say(f"It is not known whether the Pods run again: {error.message}")
            return OK
        if not (missing := format_names([f"{name} ({cause})" for name, cause in found.items() if cause])):
            say(f"The Pods are ready again: {format_names(list(found))}." if found else "No Pod uses these PVCs.")
            return OK
        if time.monotonic() > deadline:
            say(f"The volumes were replaced, but the Pods are not ready: {missing}. `kubectl describe` shows why.")
            say(f"{suggest(arguments, 'wait', *titles.values())} waits for them again.")
            return TRY_AGAIN
        if missing != shown:
            say(f"Waiting for {missing}")
        shown = missing
        cluster.pause()
