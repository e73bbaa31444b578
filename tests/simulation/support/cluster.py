"""FakeKube with what a long life needs: the defaults of the CRDs, times, watch events, admission, and HTTP.

A stored object is never changed, only replaced. So readers share it: copies took a third of a long life.
"""

import io
import json
import math
from collections import defaultdict
from urllib.parse import parse_qsl, urlsplit
from uuid import UUID

import urllib3
from kubernetes.utils.quantity import parse_quantity

from cinderbank.api.crds import structural_schema
from cinderbank.api.kinds import ALL_RESOURCES
from cinderbank.errors import CinderbankError, Forbidden, SourceGone
from cinderbank.kube.paths import kind_path
from cinderbank.text.mappings import deep_merge
from tests.fakes.kube import FakeKube, _has_fields, _selects
from tests.fakes.kube_server import PLURALS

PVC = "PersistentVolumeClaim"
PVC_PROTECTION, VOLUME_PROTECTION = "kubernetes.io/pvc-protection", "kubernetes.io/pv-protection"
PENDING = {"status": {"phase": "Pending"}}
ADMITTED = {
    "persistentvolumeclaims": {"kind": PVC, "metadata": {"finalizers": [PVC_PROTECTION]}, **PENDING},
    "persistentvolumes": {"metadata": {"finalizers": [VOLUME_PROTECTION]}, **PENDING},
    "pods": PENDING,
    "statefulsets": {},
    "jobs": {},
}
"""The kinds that the control plane acts on, and what the API server adds to a new object."""
SPECS = {each.kind: structural_schema(each.spec) for each in ALL_RESOURCES}
LISTS = {
    *PLURALS,
    "persistentvolumeclaims",
    "pods",
    "events",
    "clusterbackupbanks",
    "namespaces",
    "statefulsets",
    "resourcequotas",
    "deployments",
    "cronjobs",
}


class Killed(BaseException):
    """The end of a command by kill -9: none of its further requests arrives."""


def plural_of(path):
    return path.split("/")[-2]


def copied(value):
    return json.loads(json.dumps(value))


def with_defaults(value, schema):
    if isinstance(value, list):
        return [with_defaults(each, schema["items"]) for each in value]
    if not isinstance(value, dict) or "properties" not in schema:
        return value
    fields = schema["properties"]
    defaults = {name: each["default"] for name, each in fields.items() if "default" in each}
    return {name: with_defaults(each, fields[name]) for name, each in (defaults | value).items() if each is not None}


def _reservation_refusal(restore, asked):
    """`cinderbank.reservationGuard` of deploy/chart/templates/_permissions.tpl."""
    if asked.get("volumeName"):
        return ""
    status, reserved = restore["status"], restore["status"]["persistentVolumeClaim"]
    backup_gib = math.ceil(status.get("sizeBytes", 0) / 2**30)
    planned_gib = status.get("sizeGiB") or restore["spec"]["target"].get("sizeGiB") or backup_gib
    capacity_gib = status.get("swap", {}).get("capacityGiB", planned_gib)
    requested_gib = math.ceil(parse_quantity(asked["resources"]["requests"]["storage"]) / 2**30)
    words = f"restore/{restore['metadata']['name']} -n {restore['metadata']['namespace']}"
    if not capacity_gib:
        return "the restored volume of this PVC is being extended"
    if requested_gib > capacity_gib:
        return f"Run `cinderbank extend {words} --size-gib {requested_gib}`, and try again"
    has_mode = asked.get("volumeMode", "Filesystem") == reserved.get("volumeMode", "Filesystem")
    if not has_mode or not {*asked["accessModes"]} <= {*reserved["accessModes"]}:
        return "Request those in its manifest"
    return "its restored one has no volumeAttributesClassName" if asked.get("volumeAttributesClassName") else ""


class Objects(dict):
    """Objects by path, with an index by plural."""

    def __init__(self, on_delete):
        self.on_delete = on_delete
        self.by_plural = defaultdict(dict)
        """The JSON of each path, once it was asked for."""

    def __setitem__(self, path, found):
        super().__setitem__(path, found)
        self.by_plural[plural_of(path)][path] = None

    def __delitem__(self, path):
        self.on_delete(path, super().pop(path))
        del self.by_plural[plural_of(path)][path]

    def pop(self, path, default=None):
        found = self.get(path, default)
        if path in self:
            del self[path]
        return found

    def paths(self, gc):
        """Of one namespace or of all."""
        paths = self.by_plural[gc.rpartition("/")[2]]
        return sorted(path for path in paths if "/namespaces/" not in gc or path.startswith(gc))

    def as_json(self, path):
        texts = self.by_plural[plural_of(path)]
        texts[path] = texts[path] or json.dumps(self[path])
        return texts[path]


class SimulatedKube(FakeKube):
    def __init__(self, clock, rng, containers):
        super().__init__()
        self.objects = Objects(self._deleted)
        self.clock, self.rng, self.execute = clock, rng, containers.execute
        self.on_event = lambda plural, change, path, raw: None
        self.is_stirred = False
        """True if the control plane has something to look at."""
        self.has_guard = True
        self.requests_left = math.inf
        """Then the command is killed."""

    def put(self, path, body):
        body = copied(deep_merge(body, ADMITTED[plural_of(path)]) if plural_of(path) in ADMITTED else body)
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
        self.guard(path, body)
        return super().create(path, {**body, "metadata": metadata})

    def guard(self, path, body):
        """The admission policies of PVCs, which tests/integration/test_rollback_guard.py runs on a real API server."""
        if "/persistentvolumeclaims" not in path or not self.has_guard:
            return
        pvc = body["metadata"]
        for restore in self.stored(kind_path("VolumeRestore", path.split("/")[-2])):
            about, spec, status = restore["metadata"], restore["spec"], restore["status"]
            if (
                status.get("persistentVolumeClaim", {}).get("name") != pvc["name"]
                or spec.get("dryRun")
                or "outcome" in status
                or about.get("labels", {}).get("cinderbank.io/guard") == "off"
            ):
                continue
            mode = spec["target"]["persistentVolumeClaim"].get("mode")
            if mode == "Replace" and pvc.get("labels", {}).get("cinderbank.io/restore-uid") != about["uid"]:
                raise Forbidden("ValidatingAdmissionPolicy 'cinderbank-swap-guard' denied request", status_code=403)
            if mode == "Reserve" and (refusal := _reservation_refusal(restore, body["spec"])):
                message = f"ValidatingAdmissionPolicy 'cinderbank-reservation-guard' denied request: {refusal}"
                raise Forbidden(message, status_code=403)

    def get(self, path):
        return self.objects.get(path)

    def stored(self, gc):
        return [self.objects[path] for path in self.objects.paths(gc)]

    def list_all(self, path, labels="", fields=""):
        return (each for each in self.stored(path) if _selects(labels, each) and _has_fields(fields, each))

    def apply(self, path, body, field_manager):
        where = path.removesuffix("/status")
        self._wrote("status", where)
        found = self._current(where, body["metadata"])
        return self._changed(where, found | {"metadata": dict(found["metadata"]), "status": body["status"]})

    def delete(self, path, uid, resource_version=None, **options):
        if path not in self.objects or "dryRun" in options:
            return
        found = self._changeable(
            path, {"uid": uid} | ({"resourceVersion": resource_version} if resource_version else {})
        )
        if not found["metadata"].get("finalizers") and "nodeName" not in found.get("spec", {}):
            self.drop(path)
        elif "deletionTimestamp" not in found["metadata"]:
            found["metadata"]["deletionTimestamp"] = f"{self.clock.now():%FT%TZ}"
            self._changed(path, found)

    def drop(self, path):
        """Removes an object whatever holds it."""
        del self.objects[path]

    def remove(self, path):
        self.delete(path, self.objects[path]["metadata"]["uid"])

    def _changed(self, path, found):
        self._version += 1
        found["metadata"]["resourceVersion"] = str(self._version)
        change = "MODIFIED" if path in self.objects else "ADDED"
        self.objects[path] = found
        self._tell(change, path, found)
        return found

    def _deleted(self, path, found):
        """The event has the last content of the object, and the resourceVersion of its deletion."""
        self._version += 1
        self._tell("DELETED", path, found | {"metadata": found["metadata"] | {"resourceVersion": str(self._version)}})

    def _changeable(self, path, metadata):
        return copied(self._current(path, metadata))

    def _tell(self, change, path, found):
        self.is_stirred |= plural_of(path) in ADMITTED
        self.on_event(plural_of(path), change, path, found)

    def answer(self, verb, path, query, body):
        """Returns JSON."""
        self.requests_left -= 1
        if self.requests_left < 0:
            raise Killed
        if verb == "POST":
            return json.dumps(self.create(f"{path}?dryRun=All" if "dryRun" in query else path, body))
        if verb == "PATCH" and isinstance(body, list):  # of this JSON patch, only new values of the spec are modeled
            body = {"spec": next(each["value"] for each in body if each["path"] == "/spec")}
        if verb == "PATCH":
            return json.dumps(self.merge_patch(f"{path}?dryRun=All" if "dryRun" in query else path, body))
        if verb == "DELETE":
            return json.dumps(self.delete(path, body["preconditions"]["uid"]))
        if path.rpartition("/")[2] in LISTS:
            labels = query.get("labelSelector", "")
            paths = (each for each in self.objects.paths(path) if _selects(labels, self.objects[each]))
            return '{"metadata": {}, "items": [' + ",".join(map(self.objects.as_json, paths)) + "]}"
        if path not in self.objects:
            raise SourceGone(f"{path} is not there")
        return self.objects.as_json(path)


def serve(cluster):
    """Answers every HTTP request of the process, without a socket. Returns a kubeconfig."""

    send = urllib3.PoolManager.urlopen

    def urlopen(pool, verb, address, body=None, **options):
        url = urlsplit(address)
        if url.hostname == "127.0.0.1":  # the S3 server of a scenario
            return send(pool, verb, address, body=body, **options)
        try:
            status, text = 200, cluster.answer(verb, url.path, dict(parse_qsl(url.query)), json.loads(body or "{}"))
        except CinderbankError as error:
            status = error.status_code or (404 if isinstance(error, SourceGone) else 409)
            text = json.dumps({"message": error.message})
        return urllib3.HTTPResponse(io.BytesIO(text.encode()), status=status, preload_content=False)

    urllib3.PoolManager.urlopen = urlopen
    return {
        "current-context": "life",
        "contexts": [{"name": "life", "context": {"cluster": "life", "namespace": "team"}}],
        "clusters": [{"name": "life", "cluster": {"server": "http://life.invalid"}}],
    }
