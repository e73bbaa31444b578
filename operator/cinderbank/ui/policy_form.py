"""Converts between the spec of a policy and the text fields that edit it. Pure functions."""

import json
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from cinderbank.client.policy.descriptions import format_labels
from cinderbank.client.policy.specs import EXCLUSION_FIELDS, parse_labels
from cinderbank.client.policy.updates import with_schedule
from cinderbank.errors import InvalidSpec
from cinderbank.kube.objects import Raw
from cinderbank.model import short_repr
from cinderbank.text.mappings import deep_merge, value_at

MAX_FIELD_CHARACTERS = 1000
_LISTED_NAME = re.compile(r'\s*(?:("(?:[^"\\]|\\.)*")\s*|([^,]*))(?:,|$)')


def _parse_count(text: str) -> int | str:
    """Return the number in `text`, or else the text itself, which the validation of the spec then reports."""
    return int(text) if re.fullmatch("[0-9]{1,9}", text) else text


def _parse_names(text: str) -> list[str] | None:
    """Split a list at its commas. A name in double quotes is a JSON string. Raises InvalidSpec."""
    names = []
    for quoted, plain in _LISTED_NAME.findall(text):
        try:
            names.append(json.loads(quoted) if quoted else plain.strip())
        except ValueError:
            raise InvalidSpec(
                f"{short_repr(quoted)} is not a valid name in quotes; write a backslash as \\\\"
            ) from None
    return [name for name in names if name] or None


def _format_name(name: str) -> str:
    """Quote a name that would otherwise change, or hide a mistake such as a space at its end."""
    is_plain = name == name.strip() and name.isprintable() and "," not in name and not name.startswith('"')
    return name if is_plain else json.dumps(name, ensure_ascii=not name.isprintable())


_FIELDS: Mapping[str, tuple[str, Callable[[str], object]]] = {
    "schedule": ("schedule", str),
    "timeZone": ("timeZone", str),
    "rpo": ("rpo", str),
    **{
        f"keep{each}": (f"retention.keep{each}", _parse_count)
        for each in ("Last", "Hourly", "Daily", "Weekly", "Monthly", "Yearly")
    },
    "keepWithin": ("retention.keepWithin", str),
    "labels": ("selector.persistentVolumeClaims", lambda text: {"matchLabels": parse_labels(text)}),
    "volumeNames": ("selector.volumeNames", _parse_names),
    "volumeIDs": ("selector.volumeIDs", _parse_names),
}


def form_of(spec: Raw) -> dict[str, str]:
    """Return the form's texts for a spec. Omit values that would not parse back, such as label expressions."""
    form = {}
    for name, (path, parse) in _FIELDS.items():
        text = _format_value(value := value_at(spec, path))
        with suppress(InvalidSpec):
            survives = not text or (parse(text) == value and text.isprintable() and len(text) <= MAX_FIELD_CHARACTERS)
            if survives and not (path.startswith("selector.") and "group" in spec):
                form[name] = text
    return form


def _format_value(value: Any) -> str:
    if isinstance(value, dict):
        return format_labels(value.get("matchLabels", {}))
    if isinstance(value, list):
        return ", ".join(map(_format_name, value))
    return "" if value is None else str(value)


def with_form(spec: Raw, form: Mapping[str, str]) -> Raw:
    """Return the spec with the fields applied that differ from `form_of`. An empty one is unset. Raises InvalidSpec."""
    before = form_of(spec)
    if unknown := form.keys() - before.keys():
        raise InvalidSpec(f"request.form has the field {short_repr(min(unknown))}; there are: {', '.join(before)}")
    changed = {name: text.strip() for name, text in form.items() if text != before[name]}
    if "schedule" in changed:
        spec = with_schedule(spec, changed["schedule"])
    for name, text in changed.items():
        path, parse = _FIELDS[name]
        spec = deep_merge(spec, _nest_at_path(path, None))  # old labels must not be merged with the new ones
        if text:
            spec = deep_merge(spec, _nest_at_path(path, parse(text)))
    if "selector" in spec and not any(
        value for field, value in spec["selector"].items() if field not in EXCLUSION_FIELDS
    ):
        raise InvalidSpec("the policy would select nothing; give PVC labels, volume names or volume IDs")
    return spec


def _nest_at_path(path: str, value: object) -> Raw:
    first, _, rest = path.partition(".")
    return {first: _nest_at_path(rest, value) if rest else value}
