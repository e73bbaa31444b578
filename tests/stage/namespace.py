"""One namespace of a cluster, used through kubectl."""

import json
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from queue import Empty, SimpleQueue
from typing import Any

LOOK_SECONDS = 0.5
"""The polling interval for changes that a watch does not report."""
GROUP = "cinderbank.io/v1alpha1"
TERMINAL = ("Completed", "Failed", "Canceled")

Object = dict[str, Any]


class Refused(Exception):
    """kubectl failed. The message is its error output."""


class NotInTime(Exception):
    """An object did not reach the expected state. The message shows its last status."""


class Namespace:
    """`kubectl -n NAME` with one kubeconfig."""

    def __init__(self, kubectl: Path, kubeconfig: Path, name: str) -> None:
        self.kubectl = kubectl
        self.kubeconfig = kubeconfig
        self.name = name

    def run(self, *words: str, stdin: str | None = None) -> str:
        """Return the output of kubectl. Raises Refused if it fails."""
        done = subprocess.run(self._command(*words), input=stdin, capture_output=True, text=True, timeout=240)
        if done.returncode:
            raise Refused(done.stderr.strip())
        return done.stdout

    def _command(self, *words: str) -> list[str]:
        return [str(self.kubectl), "--kubeconfig", str(self.kubeconfig), "-n", self.name, *words]

    def create(self) -> None:
        """Create the namespace unless it exists."""
        self.apply(self.body)

    @property
    def body(self) -> Object:
        return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": self.name}}

    def apply(self, *objects: Mapping[str, Any]) -> None:
        items = {"apiVersion": "v1", "kind": "List", "items": list(objects)}
        self.run("apply", "--server-side", "--force-conflicts", "-f", "-", stdin=json.dumps(items))

    def secret(self, name: str, content: Mapping[str, str]) -> None:
        self.apply(secret(name, content))

    def get(self, kind: str, name: str) -> Object | None:
        """The object, or None when there is none."""
        said = self.run("get", kind, name, "-o", "json", "--ignore-not-found")
        return json.loads(said) if said.strip() else None

    def items(self, kind: str, *options: str) -> list[Object]:
        return list(json.loads(self.run("get", kind, *options, "-o", "json"))["items"])

    def patch(self, kind: str, name: str, change: Mapping[str, Any]) -> None:
        self.run("patch", kind, name, "--type=merge", "--patch", json.dumps(change))

    def delete(self, kind: str, name: str) -> None:
        """Request the deletion without waiting. A missing object is not an error."""
        self.run("delete", kind, name, "--wait=false", "--ignore-not-found")

    def events(self, name: str) -> list[Object]:
        """Events about the object of that name."""
        said = json.loads(self.run("get", "events.events.k8s.io", "-o", "json"))
        return [item for item in said["items"] if item.get("regarding", {}).get("name") == name]

    def wait(
        self,
        kind: str,
        name: str,
        awaited: Callable[[Object], object],
        *,
        seconds: float,
        each: Callable[[Object], None] = lambda _: None,
    ) -> Object:
        """Return the object once `awaited` is true for it. `each` is called with every state until then. Raises
        NotInTime if the object does not change within the timeout."""
        seen: Object = {}
        changed = time.monotonic()
        with self.watched(kind, f"--field-selector=metadata.name={name}") as states:
            while time.monotonic() - changed < seconds:
                try:
                    seen = states.get(timeout=LOOK_SECONDS)
                    changed = time.monotonic()
                    each(seen)
                except Empty:
                    pass  # `awaited` may look at more than the object
                if seen and awaited(seen):
                    return seen
        status = json.dumps(seen.get("status", {}), indent=1)
        raise NotInTime(f"{kind} {name}: not after {seconds:.0f} s without a change; its status is\n{status}")

    @contextmanager
    def watched(self, kind: str, selector: str) -> Iterator[SimpleQueue[Object]]:
        """Watch the states of the objects that this option of kubectl selects. They need not exist yet."""
        states: SimpleQueue[Object] = SimpleQueue()
        command = self._command("get", kind, selector, "-o", "json", "--watch")
        ended = threading.Event()
        watches: list[subprocess.Popen[str]] = []

        def read() -> None:
            while not ended.is_set():  # the API server may end a watch at any time
                with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as watch:
                    watches.append(watch)
                    if ended.is_set():
                        watch.kill()
                    assert watch.stdout is not None
                    text = ""
                    for line in watch.stdout:
                        text += line
                        if line == "}\n":
                            states.put(json.loads(text))
                            text = ""
                ended.wait(LOOK_SECONDS)

        reader = threading.Thread(target=read, daemon=True)
        reader.start()
        try:
            yield states
        finally:
            ended.set()
            for watch in watches:
                watch.kill()
            reader.join()

    def wait_gone(self, kind: str, name: str, *, seconds: float) -> None:
        deadline = time.monotonic() + seconds
        while (found := self.get(kind, name)) is not None:
            if time.monotonic() > deadline:
                raise NotInTime(f"{kind} {name} is still there: {json.dumps(found, indent=1)}")
            time.sleep(LOOK_SECONDS)

    def wait_phase(self, kind: str, name: str, phase: str, *, seconds: float) -> Object:
        """Wait for this phase. Stops early if the object reaches another terminal phase."""
        found = self.wait(kind, name, lambda o: phase_of(o) == phase or phase_of(o) in TERMINAL, seconds=seconds)
        if phase_of(found) != phase:
            raise NotInTime(f"{kind} {name}: {json.dumps(found.get('status'), indent=1)}")
        return found


def secret(name: str, content: Mapping[str, str]) -> Object:
    body = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}}
    return {**body, "stringData": dict(content)}


def phase_of(found: Object) -> str:
    return str(found.get("status", {}).get("phase", ""))


def condition(found: Object, kind: str) -> Object:
    """The condition of that type, or {} when there is none."""
    for each in found.get("status", {}).get("conditions", []):
        if each["type"] == kind:
            return dict(each)
    return {}
