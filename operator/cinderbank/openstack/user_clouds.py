"""Finds the user's own cloud as the command `openstack` does: in clouds.yaml and its companions, and in OS_* variables.

openstack.config provides the search path, and combines entry, profile, region and variables. It gets files that were
decoded here: by itself it skips a file that it cannot read, logs its lines, and reads `project_id: 0123` as 83.

| the cloud is | variables |
|---|---|
| not named, and OS_AUTH_URL is set | are the cloud |
| named, and OS_AUTH_URL is set | are of another cloud: they are not used, with a warning |
| named by OS_CLOUD, or the only one | replace values of the entry, except its secrets |
| named by an option | only choose among its regions, and add a missing secret or CA |
"""

import json
import os
import warnings
from collections.abc import Mapping
from dataclasses import dataclass, field
from itertools import islice
from pathlib import Path
from typing import Any

from openstack.config import loader
from openstack.exceptions import SDKException

from cinderbank.errors import InvalidSpec, prefix_errors
from cinderbank.logs import redact
from cinderbank.openstack.session import (
    ENDPOINT_OVERRIDES,
    MAX_CLOUDS_FILE_BYTES,
    SECRET_KEYS,
    auth_keys,
    parse_clouds_text,
    recognized_keys,
)
from cinderbank.system.process import secret_files
from cinderbank.text.mappings import deep_merge
from cinderbank.text.user_yaml import read_document

Entry = dict[str, Any]

FOLDERS = (".", "~/.config/openstack", "/etc/openstack")
"""The most common folders in which OpenStack's clients look for clouds.yaml."""
VARIABLES = "the OS_* variables"

_SETTINGS = (
    "auth_type",
    "region_name",
    "interface",
    "verify",
    "insecure",
    "cacert",
    "cert",
    "key",
    *ENDPOINT_OVERRIDES,
)
_ALTERNATIVE_KEYS = (
    ("project_id", "project_name", "tenant_id", "tenant_name"),
    ("user_id", "username"),
    ("project_domain_id", "project_domain_name"),
    ("user_domain_id", "user_domain_name"),
)
"""A variable for one key of a group replaces all keys of that group in the entry."""


@dataclass(frozen=True, slots=True)
class UserCloud:
    name: str
    entry: Entry = field(repr=False)
    """Complete by itself, in the form that `parse_cloud` reads. `cacert` still names a file."""
    path: Path | None
    """None if it comes from the variables alone."""
    warning: str = ""


def find_cloud(path: Path | None, name: str | None) -> UserCloud:
    """Return the cloud that the CLI options `path` and `name` and the OS_* variables select. Sends no request, unless a
    profile is a URL. Raises InvalidSpec, OSError."""
    variables = {key[3:].lower(): value.rstrip("\r\n") for key, value in os.environ.items() if key.startswith("OS_")}
    variables = {key: value for key, value in variables.items() if value}
    cloud_name = name or variables.get("cloud")
    if "auth_url" in variables and not (cloud_name or path):
        with prefix_errors(VARIABLES):
            return UserCloud("openrc", _apply_variables("openrc", {}, variables), None)
    file = path or _find_config("clouds", variables.get("client_config_file"))
    if file is None:
        raise InvalidSpec(
            f"there is no clouds.yaml in any of the directories {' '.join(FOLDERS)}; name it with --clouds-file, or"
            " source an openrc" + (" and unset OS_CLOUD" if variables.get("cloud") else "")
        )
    chosen, entry = _load_entry(file, cloud_name, variables.get("client_secure_file"), searches=path is None)
    used, warning = _applicable_variables(entry, variables, is_option=bool(name or path))
    with prefix_errors(f"{file}, cloud {chosen!r}"):
        combined = _apply_variables(chosen, entry, used)
    return UserCloud(chosen, combined, file, warning and f"{warning}: the cloud is {chosen!r} of {file}")


def _find_config(stem: str, given_path: str | None = None, folders: tuple[str, ...] | None = None) -> Path | None:
    if given_path:
        return Path(os.path.expanduser(given_path))
    # The first folder of the SDK is the one that was current when it was imported.
    for folder in folders or (FOLDERS[0], *loader.CONFIG_SEARCH_PATH[1:], *FOLDERS):
        for suffix in (*loader.YAML_SUFFIXES, *loader.JSON_SUFFIXES):
            if os.path.exists(path := os.path.expanduser(Path(folder, stem + suffix))):
                return Path(path)
    return None


def _load_entry(path: Path, name: str | None, secure_file: str | None, *, searches: bool) -> tuple[str, Entry]:
    clouds = (content := _read_config_file(path)).get("clouds")
    if not isinstance(clouds, dict) or not clouds:
        found = recognized_keys(islice(content, 50), ("clouds", "auth", "apiVersion", "public-clouds", "endpoint"))
        hint = f"; found: {', '.join(found)}" if found else ""
        raise InvalidSpec(f"{path}: there is no entry under `clouds`{hint}")
    name = name or (next(iter(clouds)) if len(clouds) == 1 else None)
    if name is None or not isinstance(clouds.get(name), dict):
        problem = f"{path} has no cloud {name!r}" if name else f"{path} has {len(clouds)} clouds"
        raise InvalidSpec(f"{problem}; choose one with --os-cloud: {', '.join(clouds)}")
    secure = _find_config("secure", secure_file, (str(path.parent),)) or (_find_config("secure") if searches else None)
    secure_clouds = _read_config_file(secure).get("clouds") if secure else None
    secure_entry = secure_clouds.get(name) if isinstance(secure_clouds, dict) else None
    return name, deep_merge(clouds[name], secure_entry if isinstance(secure_entry, dict) else {})


def _read_config_file(path: Path) -> dict[str, Any]:
    text = read_document(path, 2 * MAX_CLOUDS_FILE_BYTES)
    is_blank = all(line.lstrip()[:1] in ("", "#") for line in text.split("\n"))
    # The merge drops keys without a value, on which the SDK fails.
    return {} if is_blank else deep_merge({}, parse_clouds_text(text, str(path)))


def unusable_variables_hint() -> str:
    """Return the end of a message that names the empty or misspelled OS_* variables with credentials, if any."""
    variables = {key[3:].lower(): value for key, value in os.environ.items() if key.startswith("OS_")}
    known_keys = auth_keys()
    notes = [
        f"; OS_{key.upper()} is set, but {'is empty' if key in known_keys else 'is not a known variable'}"
        for key in recognized_keys(variables, ("auth_url", "username", "application_credential_id", *SECRET_KEYS))
        if key not in known_keys or not variables[key].strip()
    ]
    if "auth_url" not in variables and (found := sorted(variables.keys() & {"username", "application_credential_id"})):
        notes.append(f"; OS_{found[0].upper()} is set, but OS_AUTH_URL is not")
    return "".join(notes)


def _applicable_variables(entry: Entry, variables: Mapping[str, str], *, is_option: bool) -> tuple[dict[str, str], str]:
    """Return the variables that apply to this entry, and a warning about the others."""
    own = entry | (entry["auth"] if isinstance(entry.get("auth"), dict) else {})
    missing = {key: value for key, value in variables.items() if key in (*SECRET_KEYS, "cacert") and key not in own}
    if "username" not in own and "user_id" not in own:
        missing.pop("password", None)
    if own.keys() & {"password", "application_credential_id", "application_credential_name"}:
        missing.pop("token", None)
    if "auth_url" in variables and own.keys() & {"auth_url", "profile"}:
        is_same = _unversioned_url(variables["auth_url"]) == _unversioned_url(str(own.get("auth_url")))
        return missing if is_same else {}, "OS_AUTH_URL and the other variables of the openrc are not used"
    if is_option and "auth_url" not in variables:
        region = variables.get("region_name")
        if region and own.get("region_name") not in (None, region) and "regions" not in own:
            return missing, "OS_REGION_NAME is not used"
        return missing | ({"region_name": region} if region else {}), ""
    return {key: value for key, value in variables.items() if key not in SECRET_KEYS or key not in own}, ""


def _unversioned_url(url: str) -> str:
    return url.rstrip("/").removesuffix("/v3")


def _apply_variables(name: str, entry: Entry, variables: Mapping[str, str]) -> Entry:
    """Return the entry combined with the variables, its profile and its region. Raises InvalidSpec."""
    if not isinstance(entry.get("auth", {}), dict):
        raise InvalidSpec("`auth` is not a mapping")
    known_keys = auth_keys()
    auth = {key: value for key, value in variables.items() if key in known_keys}
    replaced = {key for group in _ALTERNATIVE_KEYS if auth.keys() & set(group) for key in group}
    entry = {key: value for key, value in entry.items() if key not in replaced}
    entry["auth"] = {key: value for key, value in entry.get("auth", {}).items() if key not in replaced} | auth
    renamed = {"endpoint_type": "interface", "auth_plugin": "auth_type"}
    overrides = {renamed.get(key, key): value for key, value in variables.items() if renamed.get(key, key) in _SETTINGS}
    if "regions" in entry and "region_name" in entry:
        overrides.setdefault("region_name", entry["region_name"])
    for mapping in (entry, overrides):
        if "insecure" in mapping:  # the SDK knows only `true`
            mapping["insecure"] = str(str(mapping["insecure"]).lower() in ("true", "yes", "on", "1"))
    config = _resolve_with_sdk(name, entry, overrides)
    cloud = {key: config[key] for key in _SETTINGS if config.get(key) not in (None, "", False)}
    cloud = {
        key: value for key, value in cloud.items() if (key, value) not in (("interface", "public"), ("verify", True))
    }
    if config.get("verify") is False:
        cloud["verify"] = False
    cloud["auth"] = {key: value for key, value in config.items() if key in known_keys and value} | config["auth"]
    if str(variables.get("identity_api_version") or config.get("identity_api_version")).startswith("3"):
        _add_default_domain(cloud["auth"], variables.get("default_domain") or config.get("default_domain") or "default")
    if "profile" in entry and "auth_url" not in cloud["auth"]:
        raise InvalidSpec(f"profile {entry['profile']!r} is in no clouds-public.yaml; add that file, or auth.auth_url")
    return cloud


def _resolve_with_sdk(name: str, entry: Entry, overrides: Mapping[str, Any]) -> Entry:
    public = _find_config("clouds-public") if entry.keys() & {"profile", "cloud"} else None
    files = {"clouds.json": {"clouds": {name: entry}}, "public.json": _read_config_file(public) if public else {}}
    contents = {file: json.dumps(content).encode() for file, content in files.items()}
    try:
        with secret_files(contents) as folder, warnings.catch_warnings(action="ignore"):
            config = loader.OpenStackConfig(
                config_files=[str(folder / "clouds.json")],
                vendor_files=[str(folder / "public.json")],
                secure_files=[],
                override_defaults={"auth_type": None},
                load_envvars=False,
            )
            return dict(config.get_one(name, validate=False, **overrides).config)
    except SDKException as error:
        raise InvalidSpec(redact(str(error))) from None
    except Exception as error:  # noqa: BLE001 - whatever a wrong type causes in the SDK; its text may quote a secret
        raise InvalidSpec(
            f"openstacksdk cannot use it ({type(error).__name__}); check the types of its values"
        ) from None


def _add_default_domain(auth: Entry, domain_id: str) -> None:
    for owner, key in (("user", "username"), ("project", "project_name")):
        if key in auth and not auth.keys() & {f"{owner}_domain_id", f"{owner}_domain_name", "domain_id", "domain_name"}:
            auth[f"{owner}_domain_id"] = domain_id
