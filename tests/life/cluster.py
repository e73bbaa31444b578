"""FakeKube with what a long life needs: the defaults of the CRDs, times, watch events, bound claims, and HTTP."""

import json
import pickle
import threading
from collections import deque
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit
from uuid import UUID

from cinderbank.api.crds import structural_schema
from cinderbank.api.kinds import RESOURCES
from cinderbank.errors import CinderbankError, SourceGone
from cinderbank.kube.paths import GROUP_VERSION_PATH, claim_path
from tests.fakes.kube import FakeKube, _selects
from tests.fakes.kube_server import PLURALS

SPECS = {each.kind: structural_schema(each.spec) for each in RESOURCES}
WATCHED = {each.kind for each in RESOURCES if each.watched}
LISTS = {*PLURALS, "persistentvolumeclaims", "pods", "events"}


def copied(value):
    return pickle.loads(pickle.dumps(value))  # several times faster than deepcopy


def with_defaults(value, schema):
    if isinstance(value, list):
        return [with_defaults(each, schema["items"]) for each in value]
    if not isinstance(value, dict) or "properties" not in schema:
        return value
    fields = schema["properties"]
    defaults = {name: each["default"] for name, each in fields.items() if "default" in each}
    return {name: with_defaults(each, fields[name]) for name, each in (defaults | value).items() if each is not None}


class Cluster(FakeKube):
    def __init__(self, clock, rng, containers):
        super().__init__()
        self.clock, self.rng, self.execute = clock, rng, containers.execute
        self.changed = deque()
        """Path and content of our objects, for the watch."""

    def put(self, path, body):
        body = json.loads(json.dumps(body))
        uid = str(UUID(int=self.rng.getrandbits(128), version=4))
        body["metadata"] |= {"uid": uid, "creationTimestamp": f"{self.clock.now():%FT%TZ}", "generation": 1}
        if body.get("kind") in SPECS:
            body |= {"spec": with_defaults(body["spec"], SPECS[body["kind"]]), "status": {}}
        return self._changed(path, body)

    def create(self, path, body):
        metadata = dict(body["metadata"])
        metadata.setdefault("name", f"{metadata.get('generateName')}{self.rng.getrandbits(32):08x}")
        if "/namespaces/" in path:
            metadata["namespace"] = path.split("/")[-2]
        made = super().create(path, {**body, "metadata": metadata})
        if "/persistentvolume" in path:
            self._bind()
        return made

    def get(self, path):
        return copied(self.objects.get(path))

    def stored(self, collection):
        """The objects themselves, of one namespace or of all."""
        plural = collection.rpartition("/")[2]
        part = f"/{plural}/" if collection == f"{GROUP_VERSION_PATH}/{plural}" else f"{collection}/"
        return [self.objects[path] for path in sorted(path for path in self.objects if part in path)]

    def list_all(self, path, labels=""):
        return iter(copied([each for each in self.stored(path) if _selects(labels, each)]))

    def has_any(self, path, labels):
        return any(self.list_all(path, labels))

    def delete(self, path, uid, resource_version=None, **options):
        if before := self.objects.get(path):
            super().delete(path, uid, resource_version)
            since = before["metadata"].get("deletionTimestamp", f"{self.clock.now():%FT%TZ}")
            self.objects.get(path, before)["metadata"]["deletionTimestamp"] = since
            self._tell(path, before)

    def remove(self, path):
        self.delete(path, self.objects[path]["metadata"]["uid"])

    def _changed(self, path, found):
        self._version += 1
        found["metadata"]["resourceVersion"] = str(self._version)
        self.objects[path] = found
        self._tell(path, found)
        return copied(found)

    def _tell(self, path, found):
        if found.get("kind") in WATCHED:
            self.changed.append((path, found))

    def _bind(self):
        for volume in self.stored("/api/v1/persistentvolumes"):
            wanted = volume["spec"]["claimRef"]
            path = claim_path(wanted["namespace"], wanted["name"])
            if "uid" not in wanted and (claim := self.objects.get(path)):
                wanted["uid"], claim["spec"]["volumeName"] = claim["metadata"]["uid"], volume["metadata"]["name"]
                volume["status"] = claim["status"] = {"phase": "Bound"}
                self._changed(path, claim)

    def answer(self, verb, path, query, body):
        if verb == "POST":
            return self.create(path, body)
        if verb == "PATCH":
            return self.merge_patch(path, body)
        if verb == "DELETE":
            return self.delete(path, body["preconditions"]["uid"])
        if path.rpartition("/")[2] in LISTS:
            return {"metadata": {}, "items": list(self.list_all(path, query.get("labelSelector", "")))}
        if path not in self.objects:
            raise SourceGone(f"{path} is not there")
        return self.objects[path]


def serve(cluster):
    """Returns the kubeconfig of a server on loopback, which ends with the process."""

    class Handler(BaseHTTPRequestHandler):
        def respond(self):
            url, body = urlsplit(self.path), self.rfile.read(int(self.headers.get("Content-Length") or 0))
            try:
                query = dict(parse_qsl(url.query))
                status, answer = 200, cluster.answer(self.command, url.path, query, json.loads(body or "{}"))
            except CinderbankError as error:
                status, answer = 404 if isinstance(error, SourceGone) else 409, {"message": error.message}
            self.send_response_only(status)
            self.end_headers()
            self.wfile.write(json.dumps(answer).encode())

        do_GET = do_POST = do_PATCH = do_DELETE = respond  # noqa: N815

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return {
        "current-context": "life",
        "contexts": [{"name": "life", "context": {"cluster": "life", "namespace": "team"}}],
        "clusters": [{"name": "life", "cluster": {"server": f"http://127.0.0.1:{server.server_port}"}}],
    }
