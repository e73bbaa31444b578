"""Runs Flux's real kustomize-controller, which applies, prunes and checks health, as a process.

In place of the source-controller, `Flux.publish` serves a tar file and names it in the status of a GitRepository.
"""

import hashlib
import json
import os
import shutil
import threading
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from tests.rig import gobuild
from tests.stage.controllers import installed_crds, remove_finalizers, running
from tests.stage.namespace import Namespace, Object, condition
from tests.stage.site import Site

MODULES = ("github.com/fluxcd/kustomize-controller", "github.com/fluxcd/source-controller@v1.9.6")
KUSTOMIZATION = "kustomizations.kustomize.toolkit.fluxcd.io"
SOURCE: Object = {
    "apiVersion": "source.toolkit.fluxcd.io/v1",
    "kind": "GitRepository",
    "metadata": {"name": "flux-system"},
    "spec": {"interval": "1h", "url": "https://git.example.org/cluster"},
}
LIMIT_SECONDS = 300


@dataclass
class Flux:
    home: Namespace
    folder: Path
    url: str
    revision: str = ""

    def publish(self, **directories: Sequence[Object]) -> None:
        """Make a new revision in which these directories have these objects. The others stay as they are."""
        tree = self.folder / "repository"
        for name, objects in directories.items():
            shutil.rmtree(tree / name, ignore_errors=True)
            (tree / name).mkdir(parents=True)
            for number, each in enumerate(objects):
                (tree / name / f"{number}.yaml").write_text(json.dumps(each))
        commit = os.urandom(20).hex()
        archive = Path(shutil.make_archive(str(self.folder / commit), "gztar", tree))
        self.revision = f"main@sha1:{commit}"
        artifact = {
            "revision": self.revision,
            "path": archive.name,
            "url": f"{self.url}/{archive.name}",
            "digest": f"sha256:{hashlib.sha256(archive.read_bytes()).hexdigest()}",
            "lastUpdateTime": f"{datetime.now(UTC):%FT%TZ}",
        }
        patch = json.dumps({"status": {"artifact": artifact}})
        self.home.run("patch", "gitrepository/flux-system", "--subresource=status", "--type=merge", "--patch", patch)

    def result(self, name: str) -> Object:
        """Return the condition Ready of a Kustomization after an attempt at the current revision. It causes no retry."""

        def has_ended(found: Object) -> bool:
            ready = condition(found, "Ready")
            if ready.get("observedGeneration") != found["metadata"]["generation"]:
                return False
            is_current = found["status"].get("lastAttemptedRevision") == self.revision
            return is_current and ready["status"] != "Unknown" and ready["reason"] != "DependencyNotReady"

        ready = condition(self.home.wait(KUSTOMIZATION, name, has_ended, seconds=LIMIT_SECONDS), "Ready")
        print(f"{datetime.now(UTC):%T} Kustomization {name}: {ready['reason']}: {ready['message']}")
        return ready

    def require_ready(self, *names: str) -> None:
        for name in names:
            ready = self.result(name)
            assert ready["status"] == "True", ready

    def sync(self, **directories: Sequence[Object]) -> None:
        """Publish a revision, which all Kustomizations must apply and find healthy at the first attempt."""
        self.publish(**directories)
        self.require_ready(*(each["metadata"]["name"] for each in self.home.items(KUSTOMIZATION)))


@contextmanager
def controller(site: Site, folder: Path) -> Iterator[Flux]:
    """At the end its Kustomizations are deleted without pruning."""
    rig = site.stage.rig
    binary = gobuild.build(gobuild.FLUX, rig.cache, rig.say) / "kustomize-controller"
    crds = [gobuild.source_of(gobuild.FLUX, each, rig.cache) / "config/crd/bases" for each in MODULES]
    home = site.namespace("flux-system")
    folder.mkdir()
    # The controller deletes old files in its temporary directory when it starts.
    environment = {"KUBECONFIG": str(home.kubeconfig), "RUNTIME_NAMESPACE": home.name, "TMPDIR": str(folder)}
    command = [str(binary), "--metrics-addr=0", "--health-addr=0", "--requeue-dependency=1s"]
    with ExitStack() as stack:
        handler = partial(SimpleHTTPRequestHandler, directory=str(folder))
        server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), handler))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        stack.callback(server.shutdown)
        stack.enter_context(installed_crds(home, *crds))
        stack.callback(remove_finalizers, home, KUSTOMIZATION)
        home.apply(home.body, SOURCE)
        stack.enter_context(running(site, command, folder, environment))
        yield Flux(home, folder, f"http://127.0.0.1:{server.server_port}")
