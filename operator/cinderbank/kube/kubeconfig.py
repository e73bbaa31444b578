"""Reads and merges the files of a kubeconfig, and says what is wrong with them. No message quotes a credential."""

from __future__ import annotations

import binascii
import copy
import os
import ssl
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import yaml
from kubernetes.client import Configuration
from kubernetes.config import kube_config

from cinderbank import user_yaml
from cinderbank.errors import InvalidSpec
from cinderbank.text_files import read_text

_MOST_BYTES = 16 << 20
_KINDS = ("context", "cluster", "user")
_CREDENTIALS = (
    "auth-provider",
    "token",
    "tokenFile",
    "exec",
    "password",
    "client-certificate",
    "client-certificate-data",
)
_library: Any = kube_config


class Kubeconfig:
    """One context of the files in `paths`, which has the form of KUBECONFIG. Raises InvalidSpec."""

    def __init__(self, paths: str | None = None, context: str | None = None) -> None:
        self._paths = paths or os.environ.get("KUBECONFIG") or os.path.expanduser("~/.kube/config")
        named = (os.path.expanduser(each) for each in self._paths.split(os.pathsep) if each)
        self._files = {path: _read(path) for path in dict.fromkeys(named) if os.path.exists(path)}
        self._saved = copy.deepcopy(self._files)
        if not any(self._files.values()):
            raise self._unusable("it is empty" if self._files else "it does not exist")
        self._entries = {kind: self._merged(kind) for kind in _KINDS}
        # With several files, the last one that has a current context decides, as in the Python client of Kubernetes.
        current = [each["current-context"] for each in self._files.values() if each.get("current-context")]
        self._name = context or (str(current[-1]) if current else "")
        if not self._name:
            raise self._unusable(f"it has no current-context; its contexts are: {_listed(self._entries['context'])}")
        self._context = self._section("context", self._name)
        cluster = str(self._context.get("cluster") or "")
        if not self._section("cluster", cluster).get("server"):
            raise self._unusable(f"cluster {cluster!r} has no server")

    @property
    def namespace(self) -> str:
        return str(self._context.get("namespace") or "default")

    def configure(self, configuration: Configuration) -> str:
        """Sets the server and the credentials. Returns what they are, for the message if the server refuses them."""
        lists = {f"{kind}s": list(entries.values()) for kind, entries in self._entries.items()}
        try:
            name = self._entries["context"][self._name].value["name"]
            root = _library.ConfigNode("kubeconfig", lists)
            loader = _library.KubeConfigLoader(root, name, config_base_path=None, config_persister=self._save)
            loader.load_and_set(configuration)
        except (_library.ConfigException, OSError) as error:
            raise self._unusable(str(error)) from None
        except binascii.Error:
            raise self._unusable(f"a certificate or key of context {self._name!r} is not valid base64") from None
        except Exception as error:  # noqa: BLE001 - whatever a wrong type causes in the library; its text may quote a secret
            raise self._unusable(
                f"context {self._name!r} has a value of the wrong type: {type(error).__name__}"
            ) from None
        if token := vars(loader).get("token"):
            # A token file usually ends with a line feed. The error about an invalid header would show the token.
            loader.token = token.strip()
            if not (loader.token.isascii() and loader.token.isprintable()):
                raise self._unusable(f"the token of context {self._name!r} has a line break or a special character")
        self._check_certificates(configuration)
        return f"context {self._name!r} of {self._paths} {self._identity(bool(token or configuration.cert_file))}"

    def _identity(self, has_credentials: bool) -> str:
        name = str(self._context.get("user") or "")
        if name not in self._entries["user"]:
            problem = f"names the unknown user {name!r}" if name else "names no user"
            return f"{problem}; the users are: {_listed(self._entries['user'])}"
        found = ", ".join(key for key in _CREDENTIALS if key in self._section("user", name))
        if has_credentials:
            return f"has the user {name!r}, with {found}; log in again if that has expired"
        return f"has the user {name!r}, " + (f"whose {found} gave no credentials" if found else "without credentials")

    def _check_certificates(self, configuration: Any) -> None:
        tls, what = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), "certificate-authority is not a PEM certificate"
        try:
            if configuration.ssl_ca_cert and configuration.verify_ssl:
                tls.load_verify_locations(configuration.ssl_ca_cert)
            what = "client-certificate and client-key are not a matching pair of unencrypted PEM files"
            if configuration.cert_file:
                tls.load_cert_chain(configuration.cert_file, configuration.key_file, password="")
        except OSError as error:
            why = what if isinstance(error, ssl.SSLError) else f"a certificate or key cannot be read: {error.strerror}"
            raise self._unusable(f"context {self._name!r}: {why}") from None

    def _merged(self, kind: str) -> dict[str, Any]:
        """The first entry of each name. It keeps its file, to which the paths in it are relative."""
        found: dict[str, Any] = {}
        for path, content in self._files.items():
            entries = content.get(f"{kind}s") or []
            if not isinstance(entries, list) or not all(isinstance(each, dict) and "name" in each for each in entries):
                raise InvalidSpec(f"kubeconfig {path}: `{kind}s` is not a list of entries that each have a name")
            for each in entries:
                found.setdefault(str(each["name"]), _library.ConfigNode(f"{kind} {each['name']}", each, path))
        return found

    def _section(self, kind: str, name: str) -> dict[str, Any]:
        if name not in self._entries[kind]:
            raise self._unusable(f"it has no {kind} {name!r}; its {kind}s are: {_listed(self._entries[kind])}")
        if not isinstance(section := self._entries[kind][name].value.get(kind), dict):
            raise self._unusable(f"{kind} {name!r} has no section `{kind}`; check the indentation")
        return section

    def _save(self) -> None:
        """Stores a token that the library has refreshed, because a refresh token may work only once."""
        for path, content in self._files.items():
            if content != self._saved[path]:
                Path(path).write_text(yaml.safe_dump(content))
        self._saved = copy.deepcopy(self._files)

    def _unusable(self, why: str) -> InvalidSpec:
        return InvalidSpec(f"cannot use the kubeconfig {self._paths} ({why})")


def default_of_library() -> str:
    """The files that kopf would read: KUBECONFIG as it was at the start of the process, or ~/.kube/config."""
    return str(_library.KUBE_CONFIG_DEFAULT_LOCATION)


def _read(path: str) -> dict[str, Any]:
    try:
        content = user_yaml.load(read_text(Path(path), _MOST_BYTES), f"kubeconfig {path}")
    except OSError as error:
        raise InvalidSpec(f"kubeconfig {path} cannot be read: {error.strerror}") from None
    if not isinstance(content, dict | None):
        raise InvalidSpec(f"kubeconfig {path} is not a mapping with clusters, contexts and users")
    return content or {}


def _listed(names: Iterable[str]) -> str:
    return ", ".join(sorted(name[:80] for name in names)[:20]) or "none"
