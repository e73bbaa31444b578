"""A Kubernetes API server in memory: versions, uids, preconditions, finalizers and label selectors.

It has the methods of `kube.client.KubeApi` that the operator uses. tests/integration runs on a real API server.
"""

import copy
import marshal
import re
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from typing import Any
from urllib.parse import unquote

from cinderbank.errors import CinderbankError, Conflict, InvalidSpec, SourceGone, Unavailable
from cinderbank.kube.outages import Outages

Object = dict[str, Any]


def deep_copy(value: Any) -> Any:
    """As `copy.deepcopy`, but much faster for JSON."""
    try:
        return marshal.loads(marshal.dumps(value, 2))  # version 2 shares nothing within the copy, like JSON
    except ValueError:
        return copy.deepcopy(value)


class FakeKube:
    outages = Outages()

    def __init__(self) -> None:
        self.objects: dict[str, Object] = {}
        self.writes: list[tuple[str, str]] = []
        """(verb, path) of everything that changed something."""
        self.failing: dict[str, CinderbankError] = {}
        """By verb: raised instead of doing anything."""
        self.lists: list[tuple[str, str]] = []
        """(path, label selector) of every list."""
        self.refused: dict[str, CinderbankError] = {}
        """By plural: raised instead of creating one."""
        self._version = 0

    def put(self, path: str, body: Mapping[str, Any]) -> Object:
        """Store an object, as a user would."""
        found = deep_copy(dict(body))
        metadata = found.setdefault("metadata", {})
        self._version += 1
        metadata.setdefault("uid", f"uid-{self._version}")
        metadata["resourceVersion"] = str(self._version)
        metadata.setdefault("generation", 1)
        self.objects[path] = found
        return deep_copy(found)

    def get(self, path: str) -> Object | None:
        return deep_copy(self.objects.get(path))

    def list_all(self, path: str, labels: str = "", field_selector: str = "") -> Iterator[Object]:
        self.lists.append((path, labels))
        for where, found in sorted(self.objects.items()):
            if where.rpartition("/")[0] == path and _selects(labels, found) and _has_fields(field_selector, found):
                yield deep_copy(found)

    def has_any(self, path: str, labels: str) -> bool:
        return any(self.list_all(path, labels))

    def create(self, path: str, body: Mapping[str, Any]) -> Object:
        path, is_dry, _ = path.partition("?dryRun=All")
        where = f"{path}/{body['metadata']['name']}"
        if (refusal := self.refused.get(path.rpartition("/")[2])) is not None:
            raise refusal
        self._wrote("create", where, is_dry=bool(is_dry))
        if where in self.objects:
            raise Conflict(f"{where} already exists")
        return deep_copy(body) if is_dry else self.put(where, body)

    def apply(self, path: str, body: Mapping[str, Any], field_manager: str) -> Object:
        where = path.removesuffix("/status")
        self._wrote("status", where)
        found = self._changeable(where, body["metadata"])
        found["status"] = deep_copy(body["status"])
        return self._changed(where, found)

    def json_patch(self, path: str, operations: Sequence[Mapping[str, Any]], field_manager: str) -> Object:
        """Adds or removes one finalizer. The operator uses this kind of patch for nothing else."""
        self._wrote("patch", path)
        *tests, last = operations
        found = self._changeable(path, {each["path"].rpartition("/")[2]: each["value"] for each in tests})
        finalizers = found["metadata"].setdefault("finalizers", [])
        if last["op"] == "remove":
            finalizers.pop(int(last["path"].rpartition("/")[2]))
        else:
            finalizers += last["value"] if isinstance(last["value"], list) else [last["value"]]
        changed = self._changed(path, found)
        if not finalizers and "deletionTimestamp" in found["metadata"]:
            del self.objects[path]
        return changed

    def merge_patch(self, path: str, body: Mapping[str, Any]) -> Object:
        path, is_dry, _ = path.partition("?dryRun=All")
        self._wrote("patch", path, is_dry=bool(is_dry))
        found, before = self._changeable(path, body.get("metadata", {})), self.objects[path]
        _merge(found, body)
        metadata = found["metadata"]
        is_deleting, finalizers = "deletionTimestamp" in metadata, set(metadata.get("finalizers", ()))
        if is_deleting and not finalizers.issubset(before["metadata"].get("finalizers", ())):
            raise InvalidSpec("no new finalizers can be added if the object is being deleted", status_code=422)
        if found.get("spec") != before.get("spec"):
            metadata["generation"] += 1
        if is_dry:
            return found
        changed = self._changed(path, found)
        if is_deleting and not finalizers and before["metadata"].get("finalizers"):
            del self.objects[path]
        return changed

    def log(self, pod: str, container: str, lines: int) -> bytes:
        raise Unavailable(f"{pod}: no kubelet answers")

    def delete(self, path: str, uid: str, resource_version: str | None = None, **options: Any) -> None:
        self._wrote("delete", path, is_dry="dryRun" in options)
        if path not in self.objects or "dryRun" in options:
            return
        versions = {} if resource_version is None else {"resourceVersion": resource_version}
        found = self._changeable(path, {"uid": uid, **versions})
        if found["metadata"].get("finalizers"):
            found["metadata"]["deletionTimestamp"] = "2026-11-22T20:00:00Z"
            self._changed(path, found)
        else:
            del self.objects[path]

    def names(self, list_path: str) -> list[str]:
        return [each["metadata"]["name"] for each in self.list_all(list_path)]

    def _wrote(self, verb: str, path: str, *, is_dry: bool = False) -> None:
        if verb in self.failing:
            raise self.failing[verb]
        if not is_dry:
            self.writes.append((verb, unquote(path)))

    def _changeable(self, path: str, metadata: Mapping[str, Any]) -> Object:
        return deep_copy(self._current(path, metadata))

    def _current(self, path: str, metadata: Mapping[str, Any]) -> Object:
        if path not in self.objects:
            raise SourceGone(f"{path} is not there")
        found = self.objects[path]
        for name in ("uid", "resourceVersion"):
            if name in metadata and metadata[name] != found["metadata"][name]:
                raise Conflict(f"{path}: {name} differs")
        return found

    def _changed(self, path: str, found: Object) -> Object:
        self._version += 1
        found["metadata"]["resourceVersion"] = str(self._version)
        self.objects[path] = found
        return deep_copy(found)


_TERM = re.compile(r"(?P<key>[^=, ]+)(?:=(?P<value>[^,]*)| in \((?P<values>[^)]*)\))?(?:,|$)")


def _selects(selector: str, found: Object) -> bool:
    """Terms `key`, `key=value` and `key in (a,b)`."""
    labels = found["metadata"].get("labels") or {}
    return all(labels.get(key) in values if values else key in labels for key, values in _terms(selector))


@cache
def _terms(selector: str) -> list[tuple[str, list[str]]]:
    terms = list(_TERM.finditer(selector))
    assert "".join(term[0] for term in terms) == selector, selector
    texts = [(term["key"], term["value"] if term["values"] is None else term["values"]) for term in terms]
    return [(key, [] if text is None else text.split(",")) for key, text in texts]


def _merge(into: Object, patch: Mapping[str, Any]) -> None:
    for name, value in patch.items():
        if value is None:
            into.pop(name, None)
        elif isinstance(value, Mapping):
            if not isinstance(into.get(name), dict):
                into[name] = {}
            _merge(into[name], value)
        else:
            into[name] = deep_copy(value)


def _has_fields(selector: str, found: Object) -> bool:
    for term in filter(None, selector.split(",")):
        path, _, wanted = term.partition("=")
        value: Any = found
        for name in path.split("."):
            value = value.get(name, {})
        if path == "status.successful":  # a Job has no such field; see JobToSelectableFields in Kubernetes
            value = str(found.get("status", {}).get("succeeded", 0))
        if value != wanted:
            return False
    return True
