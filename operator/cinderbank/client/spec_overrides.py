"""Reads FIELD=VALUE into a spec. Pure functions."""

from collections.abc import Iterable, Mapping
from functools import cache
from typing import Any

from cinderbank.api.crds import structural_schema
from cinderbank.api.kinds import ALL_RESOURCES
from cinderbank.errors import InvalidSpec
from cinderbank.text import user_yaml
from cinderbank.text.mappings import deep_merge

_EXCLUSIVE_FIELDS = {
    "source": (
        "volumeID",
        "volumeName",
        "persistentVolumeClaim",
        "snapshotID",
        "rootDiskOf",
        "backupRef",
        "bank",
        "recoveryPointRef",
    ),
    "bank": ("backupID", "selector"),
    "selector": ("volumeID", "volumeName"),
}
"""Fields that exclude each other, by the name of their parent."""


def with_fields(kind: str, spec: Mapping[str, Any], fields: Iterable[tuple[str, str]]) -> dict[str, Any]:
    """Return the spec with each path, such as timeouts.image, set to its value. An empty value removes the field.
    Raises InvalidSpec for a field that the kind does not have."""
    found = dict(spec)
    for path, text in fields:
        change = _parse_change(_schema(kind), path.removeprefix("spec."), text, "spec")
        found = deep_merge(found, _clear_exclusive(change) if text else change)
    return found


def _clear_exclusive(change: Mapping[str, Any], parent: str = "") -> dict[str, Any]:
    """Return a change that also removes the fields that cannot be set together with the new one."""
    exclusive = _EXCLUSIVE_FIELDS.get(parent, ())
    inner = {key: _clear_exclusive(value, key) if isinstance(value, dict) else value for key, value in change.items()}
    outdated = ("warnings",) if parent == "bank" else ()  # they are about the backup that was named before
    return dict.fromkeys((*exclusive, *outdated) if change.keys() & exclusive else ()) | inner


@cache
def _schema(kind: str) -> dict[str, Any]:
    return next(structural_schema(each.spec) for each in ALL_RESOURCES if each.kind == kind)


def _parse_change(schema: Mapping[str, Any], path: str, text: str, parent: str) -> dict[str, Any]:
    if "additionalProperties" in schema:  # a map, whose keys may contain dots
        return {path: text or None}
    name, _, rest = path.partition(".")
    properties = schema.get("properties", {})
    if name not in properties:
        raise InvalidSpec(f"--set: {parent} has no field {name!r}; it has: {', '.join(properties) or 'none'}")
    if rest:
        return {name: _parse_change(properties[name], rest, text, f"{parent}.{name}")}
    if properties[name]["type"] == "string":
        return {name: text or None}
    return {name: user_yaml.load(text, f"--set: the value of {parent}.{name}")}
