"""Reads the fields of a bank file or an s3:// URL as they were meant. No message quotes a value: it may be a secret."""

from __future__ import annotations

import sys
from collections import Counter
from pathlib import Path
from typing import Any

import yaml

from cinderbank.cli.answers import clean
from cinderbank.errors import InvalidSpec
from cinderbank.s3.user_keys import AWS, split_url, usual_store
from cinderbank.saved_text import invisible_in, read_text

MAX_FILE_BYTES = 64 * 1024
_NOT_TEXT = ("readOnly", "insecureSkipVerify", "plainBackups", "patches", "concurrentRequests")
_LIST = "keyFiles"
_PARTS = ("lock", "serverSideEncryption", "webIdentity")
"""Fields that have fields. In a URL these are lock.days and the like."""


def fields_of_file(path: Path) -> Any:
    """`prefix: 2026` is a text, a field without a value is not set, and one key file needs no list. Raises InvalidSpec."""
    try:
        text = read_text(path, MAX_FILE_BYTES)
    except OSError as error:
        raise InvalidSpec(f"bank file {path}: {error.strerror}") from error
    try:
        loader = yaml.SafeLoader(text)
        node = loader.get_single_node()
        if not isinstance(node, yaml.MappingNode):
            return None
        for name, count in Counter(
            str(key.value)[:80] for key, _ in node.value if isinstance(key, yaml.ScalarNode)
        ).items():
            if count > 1:
                print(clean(f"Warning: bank file {path} has {name} {count} times; the last counts."), file=sys.stderr)
        loader.flatten_mapping(node)
        names = ((key.value if isinstance(key, yaml.ScalarNode) else "?", value) for key, value in node.value)
        found = {name: _value(loader, name, value) for name, value in names}
    except (yaml.YAMLError, RecursionError, ValueError) as error:
        mark = getattr(error, "problem_mark", None)
        line = f" (line {mark.line + 1})" if mark else ""
        raise InvalidSpec(
            f"bank file {path} is not YAML{line}{invisible_in(text)}; docs/bank-cli.md has an example"
        ) from None
    return {name: value for name, value in found.items() if value is not None}


def _value(loader: Any, name: str, node: yaml.Node) -> Any:
    if isinstance(node, yaml.ScalarNode) and name not in _NOT_TEXT and node.tag.startswith("tag:yaml.org,2002:"):
        return None if node.tag.endswith(":null") else [node.value] if name == _LIST else node.value
    if isinstance(node, yaml.SequenceNode) and name == _LIST:
        return [each.value if isinstance(each, yaml.ScalarNode) else None for each in node.value]
    if isinstance(node, yaml.MappingNode) and name in _PARTS:
        loader.flatten_mapping(node)
        inner = ((str(key.value), _value(loader, "", value)) for key, value in node.value)
        return {key: value for key, value in inner if value is not None}
    return loader.construct_object(node, deep=True)


def fields_of_url(url: str) -> dict[str, Any]:
    """The store is the usual one of the user's S3 clients. The query has any other field. Raises InvalidSpec, OSError."""
    (bucket, prefix, query), store = split_url(url), usual_store()
    found: dict[str, Any] = {"endpoint": store.endpoint or AWS, "bucket": bucket, "prefix": prefix}
    if not any(name == "endpoint" for name, _ in query):  # else they are of another store
        found |= {name: value for name, value in (("region", store.region), ("caFile", store.ca_file)) if value}
    for name, text in query:
        if name == _LIST:
            found.setdefault(name, []).append(text)
        elif (
            (parent := name.partition(".")[0]) in _PARTS and parent != name and isinstance(found.get(parent, {}), dict)
        ):
            found.setdefault(parent, {})[name.partition(".")[2]] = text
        elif name in _NOT_TEXT:
            found[name] = int(text[:9]) if text.isdecimal() else {"true": True, "false": False}.get(text.lower(), text)
        else:
            found[name] = text
    return found
