"""Which labels and annotations of a PVC a backup keeps, and how they are stored in its tags.

The same filter runs when they are recorded and when they are read, because a bank is not trusted.
"""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from itertools import count, takewhile

from cinderbank.lineage import PVC_METADATA_TAG, RESTORE_METADATA_KEYS

MAX_METADATA_CHARACTERS = 32 << 10
"""The limit for all labels and annotations together, as JSON. Each VolumeBackup has them in its status."""
MAX_ENTRIES = 512
MAX_OMITTED_KEYS = 16
MAX_KEY_CHARACTERS = 253 + 1 + 63
PART_CHARACTERS = 4096
"""The longest tag that bank format 1 allows."""
OTHER_KEYS = "others"
"""In `left_out`: stands for keys that are too many to be named, or are invalid."""

_NAME = "[A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?"
_DOMAIN_PART = "[a-z0-9]([a-z0-9-]*[a-z0-9])?"
_KEY = re.compile(rf"((?=[^/]{{1,253}}/){_DOMAIN_PART}(\.{_DOMAIN_PART})*/)?{_NAME}")
_LABEL_VALUE = re.compile(f"({_NAME})?")
_ANNOTATION_VALUE = re.compile("[^\ud800-\udfff]*")

_CLUSTER_KEYS = re.compile(
    r"([^/]+\.)?(pv|volume|storage|topology|failure-domain|control-plane|kubectl)(\.alpha|\.beta)?\.(kubernetes|k8s)\.io/"
    r"|([^/]+\.)?cinder\.csi\.openstack\.org/|k8s\.io/|kapp\.k14s\.io/original|velero\.io/(backup|restore)-name"
)
"""Keys that describe the binding, provisioner, node, zone or resizer, or hold a copy of the old object."""

_BINDING_KEYS = re.compile(r"(pv|volume|control-plane)(\.alpha|\.beta)?\.kubernetes\.io/")

_OWNERSHIP_KEYS = re.compile(
    r"(app\.kubernetes\.io/(instance|managed-by)|heritage|argocd\.argoproj\.io/(instance|tracking-id|installation-id)"
    r"|(kustomize|helm)\.toolkit\.fluxcd\.io/(name|namespace)|config\.k8s\.io/owning-inventory)$"
    r"|(meta\.helm\.sh|applyset\.kubernetes\.io|kapp\.k14s\.io|objectset\.rio\.cattle\.io)/"
)
"""Deployment tools find their objects by these, and delete those that their source does not have. Marks that forbid
pruning are not among them."""


@dataclass(frozen=True, slots=True)
class PvcMetadata:
    labels: Mapping[str, str] = field(default_factory=dict)
    annotations: Mapping[str, str] = field(default_factory=dict)
    left_out: tuple[str, ...] = ()
    """Keys that would have been kept, but are too large or invalid."""


def is_label_key(text: str) -> bool:
    return _KEY.fullmatch(text) is not None


def is_label_value(text: str) -> bool:
    return _LABEL_VALUE.fullmatch(text) is not None


def portable_metadata(
    labels: Mapping[str, object], annotations: Mapping[str, object], *, in_place: bool = False
) -> PvcMetadata | None:
    """Return the valid labels and annotations that are not specific to the cluster, or None. If not all fit, prefer
    labels, then short entries. A PVC that is recreated `in_place` loses only what describes its old binding."""
    dropped = _BINDING_KEYS if in_place else _CLUSTER_KEYS
    budget, omitted = MAX_METADATA_CHARACTERS, []
    kept: tuple[dict[str, str], dict[str, str]] = {}, {}
    for entries, into, valid in zip((labels, annotations), kept, (_LABEL_VALUE, _ANNOTATION_VALUE), strict=True):
        for size, key in sorted((len(json.dumps([key, value])), key) for key, value in entries.items()):
            value = entries[key]
            if not _is_valid_key(key, any_case=valid is _ANNOTATION_VALUE):
                omitted.append(OTHER_KEYS)
            elif key in RESTORE_METADATA_KEYS or dropped.match(key):
                continue
            elif isinstance(value, str) and size <= budget and len(into) < MAX_ENTRIES and valid.fullmatch(value):
                into[key] = value
                budget -= size
            else:
                omitted.append(key)
    return PvcMetadata(*kept, _truncate_keys(omitted)) if any(kept) or omitted else None


def _is_valid_key(key: object, *, any_case: bool) -> bool:
    """Return True for a valid key. Pass `any_case` for an annotation, whose prefix may contain capitals."""
    return isinstance(key, str) and key.isascii() and _KEY.fullmatch(key.lower() if any_case else key) is not None


def _truncate_keys(keys: list[str]) -> tuple[str, ...]:
    names = sorted(set(keys), key=lambda key: (key == OTHER_KEYS, key))
    return tuple(names if len(names) <= MAX_OMITTED_KEYS else [*names[: MAX_OMITTED_KEYS - 1], OTHER_KEYS])


def without_owner(metadata: PvcMetadata) -> PvcMetadata:
    """Remove the ownership keys of deployment tools, which would prune a PVC with another name or namespace."""
    labels, annotations = (
        {key: value for key, value in each.items() if not _OWNERSHIP_KEYS.match(key)}
        for each in (metadata.labels, metadata.annotations)
    )
    return replace(metadata, labels=labels, annotations=annotations)


def metadata_tags(metadata: PvcMetadata | None) -> dict[str, str]:
    """Encode the metadata as JSON, split into numbered tags, which every reader of format 1 accepts and copies."""
    if metadata is None:
        return {}
    fields = {"labels": dict(metadata.labels), "annotations": dict(metadata.annotations), "leftOut": metadata.left_out}
    text = json.dumps({name: value for name, value in fields.items() if value}, sort_keys=True, separators=(",", ":"))
    starts = range(0, len(text), PART_CHARACTERS)
    return {f"{PVC_METADATA_TAG}{number}": text[at : at + PART_CHARACTERS] for number, at in enumerate(starts)}


def metadata_from_tags(tags: Mapping[str, str]) -> PvcMetadata | None:
    """Decode the result of `metadata_tags`. Never raise: unusable entries are reported in `left_out`."""
    text = "".join(takewhile(bool, (tags.get(f"{PVC_METADATA_TAG}{number}", "") for number in count())))
    if not text:
        return None
    try:
        fields = json.loads(text[: 2 * MAX_METADATA_CHARACTERS])
        found = portable_metadata(fields.get("labels", {}), fields.get("annotations", {})) or PvcMetadata()
        earlier = [key if _is_valid_key(key, any_case=True) else OTHER_KEYS for key in fields.get("leftOut", ())]
    except ValueError, TypeError, AttributeError, RecursionError:
        return PvcMetadata(left_out=(OTHER_KEYS,))
    return replace(found, left_out=_truncate_keys([*found.left_out, *earlier]))
