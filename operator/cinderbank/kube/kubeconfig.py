"""Merges the files of a kubeconfig as kubectl does, and validates them. No error message quotes a credential."""

import binascii
import os
import ssl
from collections.abc import Iterable
from datetime import datetime
from pathlib import Path
from typing import Any, NamedTuple

from kubernetes.client import Configuration
from kubernetes.config import kube_config

from cinderbank.errors import InvalidSpec, format_names
from cinderbank.text import kube_yaml, user_yaml

_MAX_FILE_BYTES = 16 << 20
_KINDS = ("context", "cluster", "user")
_AUTH_KEYS = (
    "auth-provider",
    "token",
    "tokenFile",
    "exec",
    "password",
    "client-certificate",
    "client-certificate-data",
)
_library: Any = kube_config


class KubeLogin(NamedTuple):
    configuration: Configuration
    """The server and the credentials."""
    identity: str = ""
    """Describes the credentials, for the error if the server rejects them."""
    expires_at: datetime | None = None
    has_credentials: bool = True
    """False also if a credential plugin has failed. The library only logs that."""


class Kubeconfig:
    """One context of the files in `paths`, which has the form of KUBECONFIG. Raises InvalidSpec."""

    def __init__(self, paths: str | None = None, context: str | None = None) -> None:
        self._paths = paths or os.environ.get("KUBECONFIG") or os.path.expanduser("~/.kube/config")
        self._files = {path: _load_file(path) for path in _existing_files(self._paths)}
        if not any(self._files.values()):
            raise self._error("it is empty" if self._files else "it does not exist")
        self._conflicts: set[tuple[str, str]] = set()
        self._entries = {kind: self._merge_entries(kind) for kind in _KINDS}
        # The first one wins, as in kubectl. The Python client of Kubernetes would take the last.
        current = [str(each["current-context"]) for each in self._files.values() if each.get("current-context")]
        self._name = context or (current[0] if current else "")
        self._has_context_conflict = not context and len(set(current)) > 1
        if not self._name:
            raise self._error(
                f"it has no current-context; its contexts are: {_names_or_none(self._entries['context'])}"
            )
        self._context = self._section("context", self._name)
        self._cluster, self._user = (str(self._context.get(kind) or "") for kind in ("cluster", "user"))
        if not self._section("cluster", self._cluster).get("server"):
            raise self._error(f"cluster {self._cluster!r} has no server")

    @property
    def context(self) -> str:
        return self._name

    @property
    def warning(self) -> str:
        """A warning if the chosen context depends on the order of the files; otherwise empty."""
        used = zip(_KINDS, (self._name, self._cluster, self._user), strict=True)
        subjects = ["current-context"] if self._has_context_conflict else []
        subjects += [f"{kind} {name!r}" for kind, name in used if (kind, name) in self._conflicts]
        if not subjects:
            return ""
        return (
            f"the kubeconfig files disagree about {' and '.join(subjects)}. The first one wins, as in kubectl:"
            f" using context {self._name!r}, with the cluster from {self._entries['cluster'][self._cluster].path}."
        )

    @property
    def namespace(self) -> str:
        return str(self._context.get("namespace") or "default")

    def log_in(self) -> KubeLogin:
        """Load the credentials. Each call runs the credential plugin, and reads the files of a token or certificate."""
        configuration = Configuration()
        lists = {f"{kind}s": list(entries.values()) for kind, entries in self._entries.items()}
        try:
            name = self._entries["context"][self._name].value["name"]
            root = _library.ConfigNode("kubeconfig", lists | {"clusters": [self._cluster_for_library()]})
            loader = _library.KubeConfigLoader(root, name, config_base_path=None, config_persister=self._save_token)
            loader.load_and_set(configuration)
        except (_library.ConfigException, OSError) as error:
            raise self._error(str(error)) from None
        except binascii.Error:
            raise self._error(f"a certificate or key of context {self._name!r} is not valid base64") from None
        except Exception as error:  # noqa: BLE001 - whatever a wrong type causes in the library; its text may quote a secret
            raise self._error(f"context {self._name!r} has a value of the wrong type: {type(error).__name__}") from None
        if token := vars(loader).get("token"):
            # A token file usually ends with a line feed. The error about an invalid header would show the token.
            loader.token = token.strip()
            if not (loader.token.isascii() and loader.token.isprintable()):
                raise self._error(f"the token of context {self._name!r} has a line break or a special character")
            configuration.api_key["BearerToken"] = loader.token
        # KubeSession renews instead. The library would run the plugin before each request in a token's last 5 minutes.
        configuration.refresh_api_key_hook = None
        self._check_certificates(configuration)
        has_credentials = bool(token or configuration.cert_file)
        identity = f"context {self._name!r} of {self._paths} {self._describe_user(has_credentials)}"
        return KubeLogin(configuration, identity, vars(loader).get("expiry"), has_credentials)

    def _cluster_for_library(self) -> Any:
        """Return the cluster's entry with an absolute CA path, attributed to the file of the user's entry. The library
        resolves the user's certificate, key and plugin relative to the cluster's file."""
        entry, section = self._entries["cluster"][self._cluster], dict(self._section("cluster", self._cluster))
        if authority := section.get("certificate-authority"):
            section["certificate-authority"] = os.path.abspath(Path(entry.path).parent / authority)
        path = self._entries["user"].get(self._user, entry).path
        return _library.ConfigNode(entry.name, entry.value | {"cluster": section}, path)

    def _describe_user(self, has_credentials: bool) -> str:
        name = self._user
        if name not in self._entries["user"]:
            problem = f"names the unknown user {name!r}" if name else "names no user"
            return f"{problem}; the users are: {_names_or_none(self._entries['user'])}"
        found = ", ".join(key for key in _AUTH_KEYS if key in self._section("user", name))
        if has_credentials:
            return f"has the user {name!r}, with {found}; log in again if that has expired"
        return f"has the user {name!r}, " + (f"whose {found} gave no credentials" if found else "without credentials")

    def _check_certificates(self, configuration: Any) -> None:
        tls, hint = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), "certificate-authority is not a PEM certificate"
        try:
            if configuration.ssl_ca_cert and configuration.verify_ssl:
                tls.load_verify_locations(configuration.ssl_ca_cert)
            hint = "client-certificate and client-key are not a matching pair of unencrypted PEM files"
            if configuration.cert_file:
                tls.load_cert_chain(configuration.cert_file, configuration.key_file, password="")
        except OSError as error:
            text = hint if isinstance(error, ssl.SSLError) else f"a certificate or key cannot be read: {error.strerror}"
            raise self._error(f"context {self._name!r}: {text}") from None

    def _merge_entries(self, kind: str) -> dict[str, Any]:
        """Return the first entry of each name with its file, to which its paths are relative. Record conflicts."""
        found: dict[str, Any] = {}
        for path, content in self._files.items():
            entries = content.get(f"{kind}s") or []
            if not isinstance(entries, list) or not all(isinstance(each, dict) and "name" in each for each in entries):
                raise InvalidSpec(f"kubeconfig {path}: `{kind}s` is not a list of entries that each have a name")
            for each in entries:
                name = str(each["name"])
                first = found.setdefault(name, _library.ConfigNode(f"{kind} {name}", each, path))
                if first.path != path and first.value != each:
                    self._conflicts.add((kind, name))
        return found

    def _section(self, kind: str, name: str) -> dict[str, Any]:
        if name not in self._entries[kind]:
            raise self._error(f"it has no {kind} {name!r}; its {kind}s are: {_names_or_none(self._entries[kind])}")
        if not isinstance(section := self._entries[kind][name].value.get(kind), dict):
            raise self._error(f"{kind} {name!r} has no section `{kind}`; check the indentation")
        return section

    def _save_token(self) -> None:
        """Store a token that the library has refreshed, because a refresh token may work only once."""
        user = self._entries["user"][self._user]
        content = _load_file(user.path)  # kubectl may have changed it meanwhile
        users = [user.value if each["name"] == user.value["name"] else each for each in content.get("users") or []]
        if users and users != content["users"]:
            Path(user.path).write_text(kube_yaml.dump(content | {"users": users}))

    def _error(self, problem: str) -> InvalidSpec:
        return InvalidSpec(f"cannot use the kubeconfig {self._paths} ({problem})")


def library_default_paths() -> str:
    """Return the files that kopf would read: KUBECONFIG as it was at the start of the process, or ~/.kube/config."""
    return str(_library.KUBE_CONFIG_DEFAULT_LOCATION)


def _existing_files(paths: str) -> list[str]:
    """Return the files in the order of their precedence."""
    given = [paths] if os.path.exists(paths) else paths.split(os.pathsep)  # --kubeconfig may name a file with a colon
    # kubectl does not expand ~, so such a file must not override those that kubectl reads.
    return [path for path in dict.fromkeys([*given, *map(os.path.expanduser, given)]) if os.path.exists(path)]


def _load_file(path: str) -> dict[str, Any]:
    try:
        content = user_yaml.load(user_yaml.read_document(Path(path), _MAX_FILE_BYTES), f"kubeconfig {path}")
    except OSError as error:
        raise InvalidSpec(f"kubeconfig {path} cannot be read: {error.strerror}") from None
    if not isinstance(content, dict | None):
        raise InvalidSpec(f"kubeconfig {path} is not a mapping with clusters, contexts and users")
    return content or {}


def _names_or_none(names: Iterable[str]) -> str:
    return format_names(sorted(name[:80] for name in names), maximum=20) or "none"
