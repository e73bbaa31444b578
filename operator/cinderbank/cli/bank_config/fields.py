"""Parses a bank configuration file or URL into fields. No message quotes a value, because it may be a secret."""

import re
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, quote, unquote, urlencode

from cinderbank.cli.output.formats import say
from cinderbank.errors import InvalidSpec
from cinderbank.stores.s3.user_credentials import aws_endpoint, find_store_settings, split_url
from cinderbank.text import user_yaml

MAX_FILE_BYTES = 64 * 1024
_NUMBER_FIELDS = ("concurrentRequests", "readBackDays")
_TYPED_FIELDS = ("readOnly", "insecureSkipVerify", "plainBackups", "patches", "families", *_NUMBER_FIELDS)
_LIST_FIELD = "keyFiles"
_SECTIONS = ("lock", "serverSideEncryption", "webIdentity")
"""The fields that have nested fields. A URL writes these with a dot, as in lock.days."""


def read_file_fields(path: Path) -> Any:
    """Return the fields of a bank configuration file, or None if it is not a mapping. `prefix: 2026` is read as a
    string, a field without a value is omitted, and a single key file needs no list. Raises InvalidSpec."""
    try:
        text = user_yaml.read_document(path, MAX_FILE_BYTES)
    except OSError as error:
        hint = ""
        if isinstance(error, FileNotFoundError) and "?" in path.name:
            hint = "; a directory takes parameters only as a URL: file:///PATH?NAME=VALUE"
        elif isinstance(error, FileNotFoundError) and path.suffix not in (".yaml", ".yml", ".json"):
            hint = "; for a new bank in a directory of this name, create the directory first"
        raise InvalidSpec(f"bank configuration file {path}: {error.strerror}{hint}") from error

    def warn(name: str, count: int) -> None:
        say(f"Warning: bank configuration file {path} has {name[:80]} {count} times; the last value is used.")

    try:
        fields = user_yaml.load_as_text(text, f"bank configuration file {path}", typed=_TYPED_FIELDS, on_repeated=warn)
    except InvalidSpec as error:
        message = re.sub(r"is not YAML: (line \d+)", r"is not YAML (\1)", error.message)
        raise InvalidSpec(f"{message}; docs/bank-cli.md has an example") from None
    if not isinstance(fields, dict):
        return None
    if isinstance(fields.get(_LIST_FIELD), str):
        fields[_LIST_FIELD] = [fields[_LIST_FIELD]]
    for name in _NUMBER_FIELDS:
        if isinstance(number := fields.get(name), str) and re.fullmatch("[0-9]{1,9}", number):
            fields[name] = int(number)  # templates quote every value
    return _without_unset(fields)


def _without_unset(value: Any) -> Any:
    if not isinstance(value, dict):
        return value
    return {name: _without_unset(each) for name, each in value.items() if each is not None}


def parse_url_fields(url: str) -> dict[str, Any]:
    """Return the fields of an s3:// or file:// URL with its query, or of a directory. Raises InvalidSpec, OSError."""
    if url.lower().startswith("file:/"):
        place, _, text = url.partition("?")
        query = parse_qsl(text.replace("+", "%2B"), keep_blank_values=True)  # + is a space only in web forms
        if any(name == "directory" for name, _ in query):
            raise InvalidSpec("the file:// URL: directory: its path names the directory; remove the parameter")
        return _with_query({"directory": _parse_file_url(place)}, query)
    if not url.lower().startswith("s3://"):
        return {"directory": url}
    bucket, prefix, query = split_url(url)
    fields: dict[str, Any] = {"bucket": bucket, "prefix": prefix}
    if not any(name == "endpoint" for name, _ in query):  # the user's AWS settings do not apply to another endpoint
        store = find_store_settings()
        fields["endpoint"] = store.endpoint or aws_endpoint(dict(query).get("region", store.region))
        fields |= {name: value for name, value in (("region", store.region), ("caFile", store.ca_file)) if value}
    return _with_query(fields, query)


def format_url(fields: dict[str, Any]) -> str:
    """Return the URL for which `parse_url_fields` gives these fields. A directory must be absolute."""
    query: dict[str, Any] = {}
    for name, value in fields.items():
        if name in _SECTIONS:
            query |= {f"{name}.{inner}": each for inner, each in value.items()}
        else:
            query[name] = value
    place = Path(query.pop("directory")).as_uri() if "directory" in query else f"s3://{query.pop('bucket')}"
    return f"{place}?{urlencode(query, doseq=True, safe='/:', quote_via=quote)}".removesuffix("?")


def _parse_file_url(url: str) -> str:
    """Return the path of a file URL (RFC 8089). Also accept file://./PATH and file://~/PATH, which are unambiguous."""
    path = url[len("file:") :]
    if path.startswith("//"):
        host, slash, rest = path[2:].partition("/")
        if host.lower() not in ("", "localhost", ".", "..", "~") or not slash:
            raise InvalidSpec(
                "the file:// URL names a host, or no path; write file:///ABSOLUTE/PATH with three slashes, or"
                " file://./RELATIVE/PATH. A directory of another host must be mounted"
            )
        path = f"{'' if host.lower() == 'localhost' else host}/{rest}"
    return unquote(path, errors="surrogateescape")


def _with_query(fields: dict[str, Any], query: list[tuple[str, str]]) -> dict[str, Any]:
    for name, text in query:
        if name == _LIST_FIELD:
            fields.setdefault(name, []).append(text)
        elif (head := name.partition(".")[0]) in _SECTIONS and head != name and isinstance(fields.get(head, {}), dict):
            fields.setdefault(head, {})[name.partition(".")[2]] = text
        elif name in _TYPED_FIELDS:
            fields[name] = int(text[:9]) if text.isdecimal() else {"true": True, "false": False}.get(text.lower(), text)
        else:
            fields[name] = text
    return fields
