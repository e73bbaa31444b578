"""FakeKube over HTTP, with lists in pages and watches: an API server for an operator that is a process of its own.

Only what the operator asks for, and without validation: tests/integration has the real one.
"""

import json
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from cinderbank.api.kinds import RESOURCES
from cinderbank.errors import CinderbankError, SourceGone
from cinderbank.kube.paths import GROUP_VERSION_PATH
from cinderbank.model import API_VERSION, GROUP, VERSION
from tests.fakes.http_server import LoopbackServer
from tests.fakes.kube import FakeKube, Object, _selects

PLURALS = {each.plural for each in RESOURCES} | {"configmaps", "deployments", "events", "persistentvolumeclaims"}
PLURALS |= {"clusterbackupbanks", "persistentvolumes"}
VERSION_OF_GROUP = {"groupVersion": API_VERSION, "version": VERSION}
DISCOVERY = {
    "/api": {"versions": ["v1"]},
    "/api/v1": {"resources": [{"name": "namespaces", "singularName": "", "kind": "Namespace", "namespaced": False}]},
    "/apis": {"groups": [{"name": GROUP, "versions": [VERSION_OF_GROUP], "preferredVersion": VERSION_OF_GROUP}]},
    GROUP_VERSION_PATH: {
        "resources": [
            {
                "name": each.plural,
                "singularName": each.kind.lower(),
                "kind": each.kind,
                "namespaced": True,
                "verbs": ["get", "list", "watch", "patch"],
            }
            for each in RESOURCES
        ]
    },
}


class WatchedKube(FakeKube):
    """Records every change for the watches. Hold the lock `changed` to read or write."""

    def __init__(self) -> None:
        super().__init__()
        self.changed = threading.Condition()
        self.changes: list[tuple[str, bytes]] = []
        """Of each version: the list's path and the event."""
        self.refused: dict[str, int] = {}
        """The HTTP status for each new request, by namespace. A watch that is open continues, as a real one does."""
        self.refused_plurals: dict[str, int] = {}
        """The same, by the plural of a kind."""
        self.requests: list[str] = []
        """The path of each request."""

    def put(self, path: str, body: Mapping[str, Any]) -> Object:
        return self._tell("ADDED", path, super().put(path, body))

    def _changed(self, path: str, found: Object) -> Object:
        return self._tell("MODIFIED", path, super()._changed(path, found))

    def _tell(self, kind: str, path: str, found: Object) -> Object:
        event = json.dumps({"type": kind, "object": found}).encode() + b"\n"
        with self.changed:
            self.changes.append((path.rpartition("/")[0], event))
            self.changed.notify_all()
        return found

    def page(self, list_path: str, limit: int, token: str, labels: str = "") -> Object:
        """All pages have the version of the first, so that a watch tells what has changed between them."""
        version, _, after = (token or str(len(self.changes))).partition(":")
        names = sorted(path for path in self.objects if _is_in(path.rpartition("/")[0], list_path))
        rest = [path for path in names if path > after and _selects(labels, self.objects[path])]
        more = {"continue": f"{version}:{rest[limit - 1]}"} if len(rest) > limit else {}
        metadata = {"resourceVersion": version, **more}
        items = [self.objects[path] for path in rest[:limit]]
        return {"kind": "List", "apiVersion": API_VERSION, "metadata": metadata, "items": items}


def _is_in(own: str, asked: str) -> bool:
    """True if `asked` is the list's path `own` of one namespace, or the same of all namespaces."""
    plural = own.rpartition("/")[2]
    return asked in (own, f"{GROUP_VERSION_PATH}/{plural}", f"/api/v1/{plural}")


class _Handler(BaseHTTPRequestHandler):
    kube: WatchedKube
    ending: threading.Event
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def _answer(self) -> None:
        url = urlsplit(self.path)
        query = dict(parse_qsl(url.query))
        body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        self.kube.requests.append(url.path)
        of_kind = next(filter(None, map(self.kube.refused_plurals.get, url.path.split("/"))), None)
        if status := self.kube.refused.get(url.path.partition("/namespaces/")[2].partition("/")[0], of_kind):
            self._send(status, json.dumps({"kind": "Status", "code": status, "message": "refused"}))
            return
        if "watch" in query:
            self._watch(url.path, int(query["resourceVersion"]))
            return
        try:
            with self.kube.changed:
                status, text = 200, json.dumps(self._do(url.path, query, body))
        except CinderbankError as error:
            status, text = 404 if isinstance(error, SourceGone) else 409, json.dumps({"message": error.message})
        self._send(status, text)

    def _send(self, status: int, text: str) -> None:
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    def _do(self, path: str, query: Mapping[str, str], body: bytes) -> Any:
        if self.command == "GET":
            if path in DISCOVERY:
                return DISCOVERY[path]
            if path.rpartition("/")[2] in PLURALS:
                limit = int(query.get("limit", len(self.kube.objects)))
                return self.kube.page(path, limit, query.get("continue", ""), query.get("labelSelector", ""))
            if (found := self.kube.get(path)) is None:
                raise SourceGone(f"{path} is not there")
            return found
        asked = json.loads(body)
        if self.command == "POST":
            return asked if path.endswith("/events") else self.kube.create(path, asked)
        if self.command == "DELETE":
            self.kube.delete(path, asked["preconditions"]["uid"])
            return {"kind": "Status", "status": "Success"}
        if "json-patch" in self.headers["Content-Type"]:
            return self.kube.json_patch(path, asked, "")
        if "merge-patch" in self.headers["Content-Type"]:
            return self.kube.merge_patch(path, asked)
        return self.kube.apply(path, asked, "")

    def _watch(self, list_path: str, position: int) -> None:
        self.close_connection = True
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.flush()
        while not self.ending.is_set():
            with self.kube.changed:
                if position == len(self.kube.changes):
                    self.kube.changed.wait(1)
                new = self.kube.changes[position:]
            position += len(new)
            self.wfile.write(b"".join(event for of, event in new if _is_in(of, list_path)))
            self.wfile.flush()

    do_GET = do_POST = do_PATCH = do_DELETE = _answer  # noqa: N815 - http.server's names

    def log_message(self, *args: Any) -> None:
        """Keep the output of tests clean."""


@contextmanager
def serving(kube: WatchedKube) -> Iterator[Object]:
    """The kubeconfig to reach it."""
    ending = threading.Event()
    server = LoopbackServer(type("Handler", (_Handler,), {"kube": kube, "ending": ending}))
    threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
    named = {"name": "here"}
    try:
        yield {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{**named, "cluster": {"server": f"http://127.0.0.1:{server.server_port}"}}],
            "users": [{**named, "user": {}}],
            "contexts": [{**named, "context": {"cluster": "here", "user": "here"}}],
            "current-context": "here",
        }
    finally:
        ending.set()
        server.shutdown()
        server.server_close()
