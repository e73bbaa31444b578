"""Sends requests to the Kubernetes API: dictionaries in and out, errors mapped in one place. The process shares one
KubeSession, as one per call leaks its connection pool. There are no typed models: they cost more time and memory than the
rest of a reconciliation."""

import base64
import binascii
import json
import logging
import os
import re
import ssl
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import urlencode, urlsplit

import urllib3
import websocket
from kubernetes import config as kube_config
from kubernetes.client import ApiClient, ApiException, Configuration
from pydantic_core import from_json

from cinderbank.api.kinds import PLURALS
from cinderbank.errors import (
    BrokenInvariant,
    CinderbankError,
    Conflict,
    Forbidden,
    InvalidSpec,
    KubeAuthRefused,
    SourceGone,
    Unavailable,
)
from cinderbank.kube.kubeconfig import Kubeconfig, KubeLogin
from cinderbank.kube.objects import Key, Raw
from cinderbank.kube.outages import Outages
from cinderbank.kube.paths import GROUP_VERSION_PATH, crd_path, kind_path, namespace_path, object_path, secret_path
from cinderbank.kube.session import KubeSession
from cinderbank.lineage import ADOPT_ANNOTATION
from cinderbank.model import API_VERSION, FINALIZER
from cinderbank.system.cache import TtlCache

JSON = "application/json"
APPLY_PATCH = "application/apply-patch+yaml"
JSON_PATCH = "application/json-patch+json"
MERGE_PATCH = "application/merge-patch+json"

LIST_PAGE_SIZE = 500
SHARED_READ_SECONDS = 1.0
"""How long a read is reused if all namespaces need the object. Such reads would be half of all requests."""
EXEC_LIMIT_BYTES = 4096
STDIN, STDOUT, STDERR, STATUS = range(4)
"""The first byte of each message of an exec names its channel."""
_NOT_IN_YAML = re.compile(r"[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]")
"""JSON allows these characters without an escape. YAML refuses them, or takes them for line breaks."""


class KubeApi:
    """Reads and writes whole objects by path; thread-safe. Every method may raise Unavailable (no response, 408, 429,
    5xx), KubeAuthRefused (401, also with renewed credentials), Forbidden (403)."""

    context: str | None = None
    """The kubeconfig context of a user's connection."""
    kubeconfig_warning = ""
    """A warning for the user if the kubeconfig files disagree about that context."""
    outages = Outages()
    """A move or a recovery sets its own, and each request is then repeated through an outage. So what those create
    must have a fixed name, or be harmless if it exists twice."""

    def __init__(self, session: KubeSession, connect_timeout_seconds: float, read_timeout_seconds: float) -> None:
        self._session = session
        # the client has no timeout of its own: a lost response would block the thread forever
        self._timeout = (connect_timeout_seconds, read_timeout_seconds)
        self.before_write: Callable[[], None] = lambda: None
        """Called before each request. Reads count too: their responses lead to writes in the cloud and the bank."""

    @property
    def address(self) -> str:
        """Host and port of the API server."""
        return str(urllib3.util.parse_url(self._session.client.configuration.host).netloc)

    def get(self, path: str) -> dict[str, Any] | None:
        try:
            return self._request("GET", path)
        except SourceGone:
            return None

    def list_all(self, path: str, label_selector: str = "", field_selector: str = "") -> Iterator[dict[str, Any]]:
        """Yield the matching objects, read in pages. Also raises SourceGone if the list expires between two pages."""
        for page in self.pages(path, label_selector, field_selector):
            yield from page.get("items", ())

    def list_at_once(self, path: str, label_selector: str = "") -> list[dict[str, Any]]:
        """Return the matching objects with one request, however many there are. Also raises SourceGone."""
        query = [("labelSelector", label_selector)] if label_selector else []
        return list(self._request("GET", path, query=query).get("items") or ())

    def pages(self, path: str, label_selector: str = "", field_selector: str = "") -> Iterator[dict[str, Any]]:
        """Like `list_all`, but yields the pages. Their metadata has the resourceVersion for `watch`."""
        base_query = [("limit", str(LIST_PAGE_SIZE))]
        if label_selector:
            base_query.append(("labelSelector", label_selector))
        if field_selector:
            base_query.append(("fieldSelector", field_selector))
        query = base_query
        while True:
            page = self._request("GET", path, query=query)
            yield page
            token = page.get("metadata", {}).get("continue")
            if not token:
                return
            query = [*base_query, ("continue", token)]

    def watch(self, path: str, version: str, seconds: int) -> Iterator[tuple[str, dict[str, Any]]]:
        """Yield the type and object of each event under `path` after this resourceVersion, including bookmarks, for
        `seconds`. Also raises SourceGone if the version is too old."""
        query = {"watch": "1", "allowWatchBookmarks": "1", "resourceVersion": version, "timeoutSeconds": str(seconds)}
        with self._open_response("GET", path, query=list(query.items()), timeout=(seconds, 2 * seconds)) as lines:
            for event in map(json.loads, lines):
                if event["type"] == "ERROR":
                    raise api_error(event["object"]["code"], json.dumps(event["object"]).encode(), "GET", path)
                yield event["type"], event["object"]

    def has_any(self, path: str, label_selector: str) -> bool:
        query = [("limit", "1"), ("labelSelector", label_selector)]
        return bool(self._request("GET", path, query=query).get("items"))

    def create(self, path: str, body: Mapping[str, Any]) -> dict[str, Any]:
        """Create an object. Not idempotent. Also raises Conflict (it exists) and SourceGone (no such namespace)."""
        return self._request("POST", path, body=dict(body), content_type=JSON)

    def apply(self, path: str, body: Mapping[str, Any], field_manager: str) -> dict[str, Any]:
        """Write by server-side apply, taking over the fields of other managers. Raises Conflict if `body` has an
        outdated metadata.resourceVersion; a uid is not compared. A missing object is created, unless `path` is a
        subresource: that raises SourceGone."""
        query = [("fieldManager", field_manager), ("force", "true")]
        # The client would escape characters beyond U+FFFF as surrogates, but an apply is YAML, which forbids them.
        client: Any = self._session.client
        text = json.dumps(dict(body), ensure_ascii=False, default=client.sanitize_for_serialization)
        data = _NOT_IN_YAML.sub(lambda found: f"\\u{ord(found[0]):04x}", text).encode(errors="replace")
        return self._request("PATCH", path, query=query, body=data, content_type=APPLY_PATCH)

    def json_patch(self, path: str, operations: Sequence[Mapping[str, Any]], field_manager: str) -> dict[str, Any]:
        """Apply a JSON Patch (RFC 6902). Raises Conflict if a `test` fails, SourceGone if the object does not exist."""
        query, body = [("fieldManager", field_manager)], [dict(each) for each in operations]
        try:
            # the content type is explicit: the client sends lists as merge patches on some paths
            return self._request("PATCH", path, query=query, body=body, content_type=JSON_PATCH)
        except InvalidSpec as error:  # the server rejects a failed `test` with 422, like any invalid patch
            raise Conflict(error.message, status_code=error.status_code) from error

    def merge_patch(self, path: str, body: Mapping[str, Any]) -> dict[str, Any]:
        """Apply a JSON Merge Patch (RFC 7386). Raises SourceGone if the object does not exist."""
        return self._request("PATCH", path, body=dict(body), content_type=MERGE_PATCH)

    def log(self, pod: str, container: str, lines: int) -> bytes:
        """Return the last log lines of the Pod at the path `pod`. Also raises SourceGone, InvalidSpec (no log yet)."""
        query = [("container", container), ("tailLines", str(lines))]
        return self._send("GET", f"{pod}/log", query=query, accept="*/*")

    def execute(self, pod: str, container: str, command: Sequence[str]) -> str:
        """Run a short command in a container of the Pod at the path `pod`, and return the start of its standard output.
        Raises Unavailable also if the command cannot start or does not exit with 0, and SourceGone."""
        channels = {STDOUT: b"", STATUS: b""}
        try:
            with closing(self.open_exec(pod, container, command, ["stdout"])) as connection:
                deadline = time.monotonic() + sum(self._timeout)
                while not channels[STATUS] and time.monotonic() < deadline and (data := connection.recv()):
                    if isinstance(data, bytes) and data[0] in channels:
                        channels[data[0]] = (channels[data[0]] + data[1:])[:EXEC_LIMIT_BYTES]
            status = json.loads(channels[STATUS])
        except (websocket.WebSocketException, OSError, ValueError) as error:
            raise Unavailable(f"Kubernetes API: GET {pod}/exec: no answer ({type(error).__name__})") from error
        if status.get("status") != "Success":
            raise Unavailable(f"{command[0]} failed in the container: {str(status.get('message'))[-300:]}")
        return channels[STDOUT].decode(errors="replace")

    def open_exec(
        self, pod: str, container: str, command: Sequence[str], streams: Sequence[str]
    ) -> websocket.WebSocket:
        """Start a command with these of stdin, stdout and stderr. Also raises the errors of `websocket`, and OSError."""
        query = [("container", container), *((each, "true") for each in streams)]
        query += [("command", each) for each in command]
        return self._send_as_user(partial(self._open_websocket, f"{pod}/exec", urlencode(query)))

    def _open_websocket(self, path: str, query: str, client: ApiClient) -> websocket.WebSocket:
        """Open a WebSocket. The client's own `stream` has no connect timeout, and changes the shared ApiClient."""
        _, url, headers, *_ = client.param_serialize("GET", path, auth_settings=["BearerToken"])
        settings = client.configuration
        tls = {
            "cert_reqs": ssl.CERT_REQUIRED if settings.verify_ssl else ssl.CERT_NONE,
            "ca_certs": settings.ssl_ca_cert,
            "certfile": settings.cert_file,
            "keyfile": settings.key_file,
            "server_hostname": settings.tls_server_name,
        }
        proxy: dict[str, Any] = {"http_no_proxy": ["*"]}
        if settings.proxy:
            address, exempt = urlsplit(settings.proxy), settings.no_proxy.split(",") if settings.no_proxy else None
            proxy = {"http_proxy_host": address.hostname, "http_proxy_port": address.port, "http_no_proxy": exempt}
        self.before_write()
        try:
            return websocket.create_connection(
                f"ws{url.removeprefix('http')}?{query}",
                self._timeout[1],
                header=dict(headers),
                subprotocols=["v4.channel.k8s.io"],
                sslopt={name: value for name, value in tls.items() if value is not None},
                redirect_limit=0,
                **proxy,
            )
        except websocket.WebSocketBadStatusException as error:
            raise api_error(error.status_code, error.resp_body or b"", "GET", path) from error

    def delete(self, path: str, uid: str, resource_version: str | None = None, **options: Any) -> None:
        """Request the deletion of the object with this uid; do nothing if there is no object at `path`. Raises
        Conflict if the object has another uid, or is no longer at `resource_version`. Finalizers may delay the
        deletion: the object is gone when a later read returns None. `options` are further fields of DeleteOptions."""
        preconditions = {"uid": uid}
        if resource_version is not None:
            preconditions["resourceVersion"] = resource_version
        body = {"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": preconditions, **options}
        with suppress(SourceGone):
            self._request("DELETE", path, body=body, content_type=JSON)

    def _request(self, method: str, path: str, **options: Any) -> dict[str, Any]:
        parsed: dict[str, Any] = _parse_json(self._send(method, path, **options))
        return parsed

    def _send(self, method: str, path: str, **options: Any) -> bytes:
        def send() -> bytes:
            with self._open_response(method, path, **options) as response:
                return response.data

        return self.outages.repeat(send, kind="API server")

    @contextmanager
    def _open_response(
        self,
        method: str,
        path: str,
        *,
        query: list[tuple[str, str]] | None = None,
        body: Any = None,
        content_type: str | None = None,
        accept: str = JSON,
        timeout: tuple[float, float] | None = None,
    ) -> Iterator[urllib3.HTTPResponse]:
        headers = {"Accept": accept}
        if content_type is not None:
            headers["Content-Type"] = content_type

        def send(client: ApiClient) -> urllib3.HTTPResponse:
            request = client.param_serialize(
                method, path, query_params=query or [], header_params=headers, body=body, auth_settings=["BearerToken"]
            )
            self.before_write()
            response: urllib3.HTTPResponse = client.call_api(
                *request, _request_timeout=timeout or self._timeout
            ).response
            if response.status >= 400:
                raise api_error(response.status, response.data, method, path)
            return response

        try:
            yield self._send_as_user(send)
        except (urllib3.exceptions.HTTPError, ApiException, OSError) as error:
            raise Unavailable(
                f"Kubernetes API: {method} {path}: no answer ({_describe_failure(error)})",
                reason="KubernetesUnavailable",
            ) from error

    def _send_as_user[T](self, request: Callable[[ApiClient], T]) -> T:
        """Send a request with the session's credentials, and name them if the server does not accept them."""
        try:
            return self._session.send(request)
        except (KubeAuthRefused, Forbidden) as refusal:
            is_unknown_user = isinstance(refusal, KubeAuthRefused) or "system:anonymous" in refusal.message
            if is_unknown_user and self._session.identity:
                refusal.message += f" ({self._session.identity})"
            raise


def _parse_json(data: bytes) -> Any:
    """Parse a response. This takes a third less time than `json.loads`, and a BackupBank can list 1000 PVCs."""
    try:
        return from_json(data)
    except ValueError:
        return json.loads(data)  # pydantic refuses more than 200 levels, which the API server stores


def find_object(api: KubeApi, key: Key) -> Raw | None:
    """Read one of our custom resources. None if it is gone, also if another object has its name now."""
    raw = api.get(object_path(key.kind, key.namespace, key.name))
    return raw if raw is not None and raw["metadata"]["uid"] == key.uid else None


def create_object(api: KubeApi, kind: str, namespace: str, name: str, spec: Mapping[str, Any], **metadata: Any) -> Raw:
    metadata = {"namespace": namespace, "name": name, **metadata}
    body = {"apiVersion": API_VERSION, "kind": kind, "metadata": metadata, "spec": spec}
    return api.create(kind_path(kind, namespace), body)


def spec_patch(raw: Mapping[str, Any], **spec: str) -> dict[str, Any]:
    """Return a merge patch of the spec that applies only to this version of the object. deletionPolicy Delete also
    adopts the backup and adds our finalizer, or the object could vanish unseen by the operator and orphan its data."""
    metadata, finalizers = raw["metadata"], raw["metadata"].get("finalizers") or ()
    changed = {name: metadata[name] for name in ("uid", "resourceVersion")}
    if spec.get("deletionPolicy") == "Delete":
        changed["annotations"] = {ADOPT_ANNOTATION: metadata["uid"]}
        if FINALIZER not in finalizers and "deletionTimestamp" not in metadata:
            changed["finalizers"] = [*finalizers, FINALIZER]
    return {"metadata": changed, "spec": spec}


def _describe_failure(error: Exception) -> str:
    """Return which server did not respond, and why. The libraries' own messages change with each attempt."""
    if not isinstance(error, urllib3.exceptions.MaxRetryError) or error.reason is None:
        return type(error).__name__
    causes = (error.reason.__cause__, *error.reason.args)
    detail = next((each.strerror for each in causes if isinstance(each, OSError)), None)
    return f"{error.pool.host}:{error.pool.port}: {detail or type(error.reason).__name__}"


def connect(connect_timeout_seconds: float, read_timeout_seconds: float, pool_size: int) -> KubeApi:
    """Connect with the Pod's ServiceAccount (a rotated token is reloaded), else KUBECONFIG, or raise InvalidSpec."""
    session = KubeSession(find_operator_login(), pool_size)
    return KubeApi(session, connect_timeout_seconds, read_timeout_seconds)


def find_operator_login(kubeconfig: str | None = None) -> Callable[[], KubeLogin]:
    """Return the function that loads the operator's credentials, as `connect` finds them. Both raise InvalidSpec."""
    with suppress(InvalidSpec):
        _log_in_as_pod()
        return _log_in_as_pod
    try:
        config = Kubeconfig(kubeconfig)
    except InvalidSpec as error:
        raise InvalidSpec(
            f"cannot connect to the Kubernetes API: this is not a Pod with a ServiceAccount token; {error.message}."
            " Set KUBECONFIG."
        ) from None
    if config.warning:
        logging.getLogger(__name__).warning("%s", config.warning)
    return config.log_in


def _log_in_as_pod() -> KubeLogin:
    configuration = Configuration()
    try:
        kube_config.load_incluster_config(client_configuration=configuration)  # type: ignore[no-untyped-call]
    except kube_config.ConfigException as error:
        raise InvalidSpec(f"cannot use the ServiceAccount of the Pod: {error}") from None
    return KubeLogin(configuration)


def connect_as_user(kubeconfig: str | None, context: str | None) -> tuple[KubeApi, str]:
    """Connect as kubectl does: with a kubeconfig, and only without one with the ServiceAccount of the Pod. Also return
    the default namespace. Raises InvalidSpec."""
    paths, default = kubeconfig or os.environ.get("KUBECONFIG"), Path("~/.kube/config").expanduser()
    if not (paths or context or default.exists()) and is_in_pod():
        return connect(10, 60, pool_size=16), own_namespace()
    try:
        config = Kubeconfig(paths, context)
        session = KubeSession(config.log_in)
    except InvalidSpec as error:
        raise InvalidSpec(f"{error.message}; set KUBECONFIG, --kubeconfig or --context") from None
    api = KubeApi(session, 10, 60)
    api.context, api.kubeconfig_warning = config.context, config.warning
    return api, config.namespace


_POD_NAMESPACE = Path("/var/run/secrets/kubernetes.io/serviceaccount/namespace")


def is_in_pod() -> bool:
    return "KUBERNETES_SERVICE_HOST" in os.environ and _POD_NAMESPACE.exists()


def own_namespace() -> str:
    """Return the namespace of this Pod; outside of a cluster, the namespace of the current context in KUBECONFIG."""
    if is_in_pod():
        return _POD_NAMESPACE.read_text().strip()
    return Kubeconfig().namespace


_ERRORS: Mapping[int, type[CinderbankError]] = {
    **dict.fromkeys((400, 422), InvalidSpec),
    401: KubeAuthRefused,
    403: Forbidden,
    **dict.fromkeys((404, 410), SourceGone),
    **dict.fromkeys((405, 406, 413, 415), BrokenInvariant),
    **dict.fromkeys((409, 412), Conflict),
}


def api_error(status_code: int, data: bytes, method: str, path: str) -> CinderbankError:
    try:
        message = json.loads(data).get("message") or ""
    except ValueError, AttributeError:
        message = data[:200].decode(errors="replace")
    text = f"Kubernetes API: {method} {path}: {status_code} {message}"[:1000]
    return _ERRORS.get(status_code, Unavailable)(text, status_code=status_code)


@dataclass(frozen=True, slots=True)
class KubeSecret:
    namespace: str
    name: str
    uid: str
    resource_version: str
    data: Mapping[str, bytes] = field(repr=False)

    def __str__(self) -> str:
        return f"Secret {self.namespace}/{self.name}"


class KubeSecrets:
    """Reads Secrets by name in every reconciliation, without list or watch, so a rotation takes effect by itself.
    Thread-safe. `on_change` gets namespace and name of one that was created, changed or deleted since its last read."""

    def __init__(
        self,
        api: KubeApi,
        on_change: Callable[[str, str], None] = lambda namespace, name: None,
        *,
        shared_namespace: str = "",
    ) -> None:
        """A Secret in `shared_namespace` may be `SHARED_READ_SECONDS` old."""
        self._shared_namespace = shared_namespace
        self._shared: TtlCache[str, KubeSecret | None] = TtlCache(
            SHARED_READ_SECONDS, SHARED_READ_SECONDS, time.monotonic
        )
        self._api = api
        self._on_change = on_change
        self._versions: dict[tuple[str, str], tuple[str, float]] = {}
        """The version of each Secret, and when it was first seen. Never the content."""

    def unchanged_seconds(self, namespace: str, name: str) -> float:
        """Return for how long the Secret has been unchanged; 0 if it was not read yet."""
        entry = self._versions.get((namespace, name))
        return 0.0 if entry is None else time.monotonic() - entry[1]

    def forget(self, namespace: str, name: str) -> None:
        self._versions.pop((namespace, name), None)

    def _record_version(self, namespace: str, name: str, version: str) -> None:
        before = self._versions.get((namespace, name))
        if before is None or before[0] != version:
            self._versions[namespace, name] = version, time.monotonic()
        if before is not None and before[0] != version:
            self._on_change(namespace, name)

    def find(self, namespace: str, name: str) -> KubeSecret | None:
        """Return the Secret, or None. Raises InvalidSpec, Unavailable, KubeAuthRefused, Forbidden (SecretNotReadable)."""
        if namespace == self._shared_namespace:
            return self._shared.get(name, lambda _: self._read(namespace, name))
        return self._read(namespace, name)

    def _read(self, namespace: str, name: str) -> KubeSecret | None:
        try:
            found = self._api.get(secret_path(namespace, name))
        except Forbidden as error:
            raise Forbidden(
                f"the operator lacks permission to read Secret {namespace}/{name}; apply the RBAC of deploy/ (for an"
                " operator that serves single namespaces: in this namespace)",
                reason="SecretNotReadable",
                status_code=error.status_code,
            ) from error
        if found is None:
            self._record_version(namespace, name, "")
            return None
        metadata = found["metadata"]
        self._record_version(namespace, name, f"{metadata['uid']} {metadata['resourceVersion']}")
        try:
            data = {key: base64.b64decode(value, validate=True) for key, value in (found.get("data") or {}).items()}
        except (binascii.Error, ValueError) as error:
            raise InvalidSpec(f"Secret {namespace}/{name} has a value that is not base64") from error
        return KubeSecret(namespace, name, metadata["uid"], metadata["resourceVersion"], data)


# Deleting a namespace or a CRD is not a request to delete data in the bank, but its objects look as if a user had
# deleted them. The only difference is that Kubernetes marks the namespace or CRD first.

DISCOVERY_LAG_SECONDS = 15.0
"""The age of a deletion from which discovery is trusted about the CRD. It far exceeds informer lag plus clock skew."""


def namespace_may_exist(api: KubeApi, namespace: str) -> bool:
    """Return False only if the API server says that there is no such namespace."""
    try:
        return api.get(namespace_path(namespace)) is not None
    except Forbidden:
        return True


def is_torn_down(api: KubeApi, kind: str, namespace: str, deleting_for: timedelta) -> bool:
    """Return True if the namespace or the CRD of `kind` is being deleted or is gone. `deleting_for` is the time since
    one of its objects was marked for deletion. Never guesses: raises what `KubeApi.get` raises, Forbidden if the
    namespace may not be read, and Conflict with `retry_after_seconds` while it is too early to know."""
    if is_deleting_or_gone(api.get(namespace_path(namespace))):
        return True
    try:
        return is_deleting_or_gone(api.get(crd_path(kind)))
    except Forbidden:  # an operator that serves single namespaces cannot get this permission
        wait_seconds = DISCOVERY_LAG_SECONDS - deleting_for.total_seconds()
        if wait_seconds > 0:
            raise Conflict(
                f"waiting {wait_seconds:.0f} s to confirm whether the CRD of {kind} is being deleted",
                retry_after_seconds=min(wait_seconds, DISCOVERY_LAG_SECONDS),
            ) from None
        return not _can_be_created(api, kind)


def is_deleting_or_gone(raw: dict[str, Any] | None) -> bool:
    return raw is None or "deletionTimestamp" in raw["metadata"]


def _can_be_created(api: KubeApi, kind: str) -> bool:
    """Return True if discovery, which everybody may read, allows creating `kind`. It omits that verb for a terminating
    CRD (apiextensions-apiserver, customresource_discovery_controller.go), but an informer delays that, so the objects
    may be deleted a moment earlier (see `DISCOVERY_LAG_SECONDS`)."""
    found = api.get(GROUP_VERSION_PATH) or {}
    return any(
        each.get("name") == PLURALS[kind] and "create" in (each.get("verbs") or ())
        for each in found.get("resources") or ()
    )
