"""Reads and merges nested mappings, such as JSON and YAML documents."""

from collections.abc import Mapping
from typing import Any


def value_at(raw: Mapping[str, Any] | None, path: str) -> Any:
    """Return the value at a path such as spec.template.spec.containers, or None. It is for objects that are not ours,
    and for paths that are data. `api.view` reads our objects through their types."""
    found: Any = raw
    for name in path.split("."):
        found = found.get(name) if isinstance(found, Mapping) else None
    return found


def deep_merge(old: Mapping[str, Any], changes: Mapping[str, Any]) -> dict[str, Any]:
    """Return `old` with these changes, at any depth. None removes a key, as in a JSON Merge Patch."""
    found = dict(old)
    for key, value in changes.items():
        if value is None:
            found.pop(key, None)
        elif isinstance(value, Mapping):
            found[key] = deep_merge(found[key] if isinstance(found.get(key), Mapping) else {}, value)
        else:
            found[key] = value
    return found
