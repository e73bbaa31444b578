"""Which metadata and image properties of a volume fit into a backup, and how a message names those that are lost."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import replace

from cinderbank.errors import format_names
from cinderbank.facts import VolumeFacts

LEFT_OUT_TAG = "cinderbank.io/properties-left-out"
"""Tag of a backup: names the metadata and image properties that did not fit."""
NOT_BACKED_UP, NOT_RESTORED = "PropertiesNotBackedUp", "PropertiesNotRestored"
REFUSED = "PropertiesRefused"
"""The part of `NOT_RESTORED` that was not left out on purpose."""
UNKNOWN = "PropertiesUnknown"
"""The backup has them, but a standby's volume was taken without the bank, and nothing else records them."""

MAX_VALUE_CHARACTERS = 4096
"""The longest value that bank format 1 allows. Cinder and Glance store image properties of 64 KiB."""
MAX_TOTAL_CHARACTERS = 128 << 10
"""The limit for all metadata, and again for all image properties. The status of each backup and restore has them."""
MAX_TAG_CHARACTERS = 255

NEVER_RESTORED_KEYS = re.compile(
    "cinder_encryption_key|os_encrypt|os_decrypt|os_glance|img_signature|signature_verified"
)
"""These refer to another site's keys and signatures. Some would make Glance delete a key together with an image."""

_SETTABLE = re.compile(r"[a-zA-Z0-9_:. /-]{1,255}")
"""Keys that os-set_image_metadata accepts."""


def is_restored_property(key: str) -> bool:
    return bool(_SETTABLE.fullmatch(key)) and not NEVER_RESTORED_KEYS.match(key)


def is_invalid_property(key: str) -> bool:
    """Return True for a property that belongs on a restored volume, but whose key Cinder rejects."""
    return not _SETTABLE.fullmatch(key) and not NEVER_RESTORED_KEYS.match(key)


def trim_properties(volume: VolumeFacts) -> tuple[VolumeFacts, dict[str, str]]:
    """Return the volume with only the properties that fit into a backup, and a tag that names any omitted ones."""
    metadata, properties = _trim_entries(volume.metadata), _trim_entries(volume.image_metadata)
    omitted = (volume.metadata.keys() - metadata.keys()) | (volume.image_metadata.keys() - properties.keys())
    tags = {LEFT_OUT_TAG: format_keys(omitted, MAX_TAG_CHARACTERS)} if omitted else {}
    return replace(volume, metadata=metadata, image_metadata=properties), tags


def _trim_entries(entries: Mapping[str, str]) -> dict[str, str]:
    """Return the entries that fit the size limits. Prefer short ones, because they decide how a server boots."""
    budget, kept = MAX_TOTAL_CHARACTERS, set()
    for size, key in sorted((len(key) + len(value), key) for key, value in entries.items()):
        if size <= budget and len(entries[key]) <= MAX_VALUE_CHARACTERS:
            kept.add(key)
            budget -= size
    return {key: value for key, value in entries.items() if key in kept}


def describe_omissions(tags: Mapping[str, str]) -> str:
    keys = tags.get(LEFT_OUT_TAG, "")[:MAX_TAG_CHARACTERS]
    return keys and f"the backup lacks metadata or image properties that are too long for it ({keys})"


def format_keys(keys: Iterable[str], max_characters: int = 2000) -> str:
    """Return the sorted keys as a comma-separated text. Those that do not fit are only counted."""
    names = sorted(key[:100] for key in keys)
    text = ", ".join(names)
    for shown in range(len(names) - 1, 0, -1):
        if len(text) <= max_characters:
            break
        text = format_names(names, maximum=shown)
    return text
