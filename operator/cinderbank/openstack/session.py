"""Connects to one project of one cloud, with the credentials in its clouds.yaml.

clouds.yaml belongs to a project and is not trusted; the process belongs to the operator. So openstack.config is not
used: it also reads OS_* variables, /etc/openstack, secure.yaml and vendor profiles, and it imports any module that a
`vendor_hook` names.

The file is read as text (`project_id: 0123` stays as it is). Only the keys in this module are used: no profile is
looked up, no file of this machine is opened, and no plugin is loaded that prompts, runs programs or reads files.
"""

import hashlib
import logging
import re
import ssl
import threading
import time
import weakref
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from difflib import get_close_matches
from functools import partial
from http.cookiejar import DefaultCookiePolicy
from itertools import islice
from pathlib import Path
from typing import Annotated, Any, Literal, get_args
from urllib.parse import urljoin, urlsplit

import requests
import urllib3.exceptions
from keystoneauth1 import exceptions as keystone_exceptions
from keystoneauth1 import loading, noauth
from keystoneauth1 import session as keystone_session
from keystoneauth1.exceptions import ClientException
from keystoneauth1.loading import BaseLoader
from keystoneauth1.plugin import BaseAuthPlugin
from openstack.config.cloud_region import CloudRegion
from openstack.config.defaults import get_defaults
from openstack.connection import Connection as Connection
from openstack.exceptions import NotSupported
from pydantic import AfterValidator, BaseModel, BeforeValidator, ConfigDict, Field, ValidationError
from requests.exceptions import ContentDecodingError

from cinderbank.errors import AuthRefused, CinderbankError, InvalidSpec, Unavailable, prefix_errors
from cinderbank.facts import MIB
from cinderbank.openstack.http import (
    LOG_IN,
    Call,
    error_for_exception,
    optional_service,
    read,
    sanitize,
    translate_errors,
)
from cinderbank.runs.retry import BackoffCurve
from cinderbank.system.address_filter import AddressDenied, install_address_filter
from cinderbank.system.cache import Cache
from cinderbank.system.tls import install_tls
from cinderbank.text import user_yaml
from cinderbank.text.text_files import decode_text

MAX_CLOUDS_FILE_BYTES = 64 << 10

AuthType = Literal["password", "v3password", "v3applicationcredential", "token", "v3token"]
"""Other types prompt (v3oidcdeviceauthz), run programs or read files of this machine (v3kerberos,
v3oauth2mtlsclientcredential, v3k8s...), or have no token that Cinder accepts."""
TOKEN_TYPES = ("token", "v3token")
"""These work until the token expires, which takes some hours."""

SECRET_KEYS = ("password", "application_credential_secret", "token")

ENDPOINT_OVERRIDES = {
    "block_storage_endpoint_override": "block-storage",
    "volume_endpoint_override": "block-storage",
    "volumev3_endpoint_override": "block-storage",
    "image_endpoint_override": "image",
    "compute_endpoint_override": "compute",
    "network_endpoint_override": "network",
    "key_manager_endpoint_override": "key-manager",
}


def _validate_url(url: str) -> str:
    try:
        parts = urlsplit(url)
        # After a `?` or `#`, the path that is appended would not be part of the path.
        plain = not (parts.username or {"?", "#"} & set(url))
        is_valid = parts.scheme in ("http", "https") and bool(parts.hostname) and plain
        _ = parts.port
    except ValueError:
        is_valid = False
    if not is_valid or not url.isprintable():
        raise ValueError("is not a URL https://host[:port][/path] without user and query")
    return url


Url = Annotated[str, AfterValidator(_validate_url)]


def _normalize_interfaces(value: object) -> object:
    values = value if isinstance(value, list) else [value]
    return [each.removesuffix("URL") if isinstance(each, str) else each for each in values]


Interfaces = Annotated[list[Literal["public", "internal", "admin"]], BeforeValidator(_normalize_interfaces)]
SYSTEM_CA_FILES = frozenset(
    {
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
        "/etc/pki/tls/cert.pem",
        "/etc/pki/tls/certs/ca-bundle.crt",
        "/etc/ssl/ca-bundle.pem",
        "/etc/ssl/cert.pem",
        "/etc/ssl/certs/ca-bundle.crt",
        "/etc/ssl/certs/ca-certificates.crt",
    }
)
"""Where Linux distributions keep the CAs that a system trusts. As `cacert` they mean the CAs of the operator's system."""


class CloudEntry(BaseModel):
    """The keys of an entry in clouds.yaml that are used. `auth` contains secrets and is not in the repr."""

    model_config = ConfigDict(frozen=True, str_max_length=10_000)

    name: str
    auth_type: AuthType
    auth_url: Url
    auth: Mapping[str, str] = Field(repr=False)
    region_name: str | None = None
    interface: Interfaces = ["public"]
    """The first one that a service has is used."""
    verify: bool = True
    insecure: bool = False
    cacert: str | None = None
    endpoint_overrides: Mapping[str, Url] = {}
    """Service type to URL."""

    @property
    def overrides_trusted_service(self) -> bool:
        """True if an override could make us believe false things about volumes. Neutron only describes ports."""
        return any(service != "network" for service in self.endpoint_overrides)


def parse_cloud(content: bytes, cloud_name: str) -> CloudEntry:
    """Return the entry with this name in a clouds.yaml. Raises InvalidSpec, which names the key and what to do."""
    clouds = load_clouds(content).get("clouds")
    if not isinstance(clouds, dict) or not clouds:
        raise InvalidSpec("clouds.yaml has no entry under `clouds`")
    entry = clouds.get(cloud_name)
    if entry is None:
        names = ", ".join(sorted(str(name)[:60] for name in clouds)[:20])
        raise InvalidSpec(f"cloudName {cloud_name!r} is not in clouds.yaml, which has: {names}")
    where = f"clouds.yaml, cloud {cloud_name!r}"
    if not isinstance(entry, dict):
        raise InvalidSpec(f"{where}: it is not a mapping")
    return _parse_entry(cloud_name, entry, where)


def load_clouds(content: bytes) -> dict[str, Any]:
    """Parse a clouds.yaml, keeping every value as text. Raises InvalidSpec."""
    if len(content) > MAX_CLOUDS_FILE_BYTES:
        raise InvalidSpec(f"clouds.yaml is longer than {MAX_CLOUDS_FILE_BYTES} bytes")
    return parse_clouds_text(decode_text(content, "clouds.yaml"), "clouds.yaml", ignores_tags=True)


def parse_clouds_text(text: str, where: str, *, ignores_tags: bool = False) -> dict[str, Any]:
    if text.lstrip().startswith(("#!", "export ", "unset ")) and "OS_AUTH_URL=" in text:
        raise InvalidSpec(f"{where}: this is an openrc, not a clouds.yaml; `source` it, and name no file")
    if re.search(r"(?m)^\[Global\]", text):
        raise InvalidSpec(f"{where}: this is the cloud.conf of a Kubernetes cloud provider, not a clouds.yaml")
    loaded = user_yaml.load_as_text(text, where, ignores_tags=ignores_tags)
    if not isinstance(loaded, dict):
        is_encoded = isinstance(loaded, str) and loaded.startswith("Y2xvdWRz")
        found = "it is empty" if loaded is None else "it is still in base64" if is_encoded else "it is a text or a list"
        raise InvalidSpec(f"{where} is not a mapping with the key `clouds`: {found}")
    return loaded


def recognized_keys(keys: Iterable[str], known: Iterable[str]) -> list[str]:
    """Return the keys that are known, or misspell a known one. Any other key may be a misplaced secret."""
    names = list(known)
    return sorted(key for key in keys if len(key) < 40 and get_close_matches(key, names, 1, 0.85))


def _found_keys_hint(auth: Mapping[str, object]) -> str:
    names = recognized_keys(islice(auth, 50), auth_keys())
    fields = [f"auth.{name}" if auth[name] else f"auth.{name} (empty)" for name in names]
    return f"; found: {', '.join(fields)}" if fields else ""


def _parse_entry(name: str, entry: Mapping[str, object], where: str) -> CloudEntry:
    entry = {key.replace("-", "_"): value for key, value in entry.items() if value not in (None, "")}
    regions = entry.get("regions")
    entry = {
        "interface": entry.get("endpoint_type", "public"),
        "auth_type": entry.get("auth_plugin"),
        "region_name": regions[0] if regions and isinstance(regions, list) else None,
    } | entry
    auth = _parse_auth(entry, where)
    if not auth.get("auth_url"):
        hint = "; `profile` is not supported, so set the URL here" if "profile" in entry else ""
        raise InvalidSpec(f"{where}: auth.auth_url is missing{hint or _found_keys_hint(auth)}")
    for key in ("cert", "key"):
        if key in entry:
            raise InvalidSpec(f"{where}: `{key}` names a file; client certificates are not supported")
    overrides = {service: entry[key] for key, service in ENDPOINT_OVERRIDES.items() if key in entry}
    fields = {"name": name, "auth": auth, "auth_url": auth["auth_url"], "endpoint_overrides": overrides}
    try:
        return CloudEntry.model_validate(entry | {"auth_type": entry["auth_type"] or _implied_auth_type(auth)} | fields)
    except ValidationError as exc:
        # Not the text of the exception, which repeats the value.
        error = exc.errors(include_url=False, include_context=False, include_input=False)[0]
        key = ".".join(each for each in error["loc"] if isinstance(each, str))
        message = f"{where}: `{key}`: {error['msg'].removeprefix('Value error, ')}"
        raise InvalidSpec(message) from None


def auth_keys() -> set[str]:
    loaders: list[BaseLoader[BaseAuthPlugin]] = [loading.get_plugin_loader(name) for name in get_args(AuthType)]
    options = [option for loader in loaders for option in loader.get_options()]
    return {each.dest for option in options for each in (option, *option.deprecated)}


def _parse_auth(entry: Mapping[str, object], where: str) -> dict[str, Any]:
    """Return the section `auth`, completed as openstacksdk does it: its keys may also be outside of it, and one domain
    may be that of both user and project."""
    section = entry.get("auth", {})
    if not isinstance(section, dict):
        raise InvalidSpec(f"{where}: `auth` is not a mapping")
    known_keys = auth_keys()
    outside = {key: value for key, value in entry.items() if key in known_keys}
    auth = {key.replace("-", "_"): value for key, value in section.items() if value is not None}
    if (key := next((key for key in SECRET_KEYS if section.get(key, "") is None), None)) and not any(
        (outside | auth).get(each) for each in SECRET_KEYS
    ):
        raise InvalidSpec(f"{where}: auth.{key} has no value; if it begins with #, put it in quotes")
    if not auth and not outside:
        raise InvalidSpec(f"{where}: `auth` is missing")
    # The SDK prefers the keys outside of `auth` for project and domain, and `auth` for everything else.
    scope = {key: value for key, value in outside.items() if key.startswith(("project_", "tenant_")) or "domain" in key}
    auth = outside | auth | scope
    if auth.keys() & {"project_id", "project_name", "tenant_id", "tenant_name"}:
        for kind in ("id", "name"):
            if domain := auth.pop(f"domain_{kind}", None):
                auth = {f"user_domain_{kind}": domain, f"project_domain_{kind}": domain} | auth
    return auth


def _implied_auth_type(auth: Mapping[str, str]) -> str:
    """Infer a missing auth_type from the keys. The SDK would use password and fail with an unclear message."""
    if "application_credential_id" in auth or "application_credential_name" in auth:
        return "v3applicationcredential"
    return "token" if "token" in auth and "password" not in auth else "password"


def auth_plugin(cloud: CloudEntry) -> BaseAuthPlugin:
    """Return the keystoneauth plugin for this entry. Sends nothing. Raises InvalidSpec if keys are missing."""
    loader: BaseLoader[BaseAuthPlugin] = loading.get_plugin_loader(cloud.auth_type)
    values: dict[str, str] = {}
    for option in loader.get_options():
        for name in (option, *option.deprecated):
            if cloud.auth.get(name.dest):
                values.setdefault(option.dest, cloud.auth[name.dest])
    for key in _required_auth_keys(cloud):
        if not any(values.get(name) for name in key.split("|")):
            missing = f"auth.{key.replace('|', ' or auth.')} is missing"
            raise InvalidSpec(f"clouds.yaml, cloud {cloud.name!r}: {missing}{_found_keys_hint(cloud.auth)}")
    try:
        plugin: BaseAuthPlugin = loader.load_from_options(**values)
    except (ClientException, TypeError, ValueError) as exc:
        raise InvalidSpec(f"clouds.yaml, cloud {cloud.name!r}: {exc}") from None
    return plugin


def _required_auth_keys(cloud: CloudEntry) -> tuple[str, ...]:
    """Return the keys that are needed to get a token that Cinder accepts. `|` separates alternatives."""
    if cloud.auth_type == "v3applicationcredential":
        return ("application_credential_id|application_credential_name", "application_credential_secret")
    if cloud.auth_type in TOKEN_TYPES:
        return ("token",)
    return ("username|user_id", "password", "project_id|project_name|trust_id")


MAX_RESPONSE_BYTES = 16 << 20
"""No response that is read into memory may be larger. A page of 1000 volumes has about 3 MiB."""

MAX_PARSED_BYTES = 160 * MIB
"""The most memory that one response may take as Python objects. 16 MiB of `"a":"b",` would take 400 MiB."""

SMALL_RESPONSE_BYTES = 48 * MIB
"""Responses up to this size are always accepted. A page of 1000 volumes is estimated at some 30 MiB."""

MAX_TOTAL_PARSED_BYTES = 256 * MIB
"""The most memory that all larger responses may take at the same time, in the whole process."""

ITEM_BYTES = 240
"""The maximum memory for what follows one `[`, `{` or `,`: an object with one key, or a key and its text."""

CONNECT_SECONDS = 10.0
BODY_SECONDS = 120.0
"""The timeout for the entire body of a response. A socket's timeout starts again with every byte."""

RateLimitedSend = Callable[[str, Callable[[], requests.Response]], requests.Response]
"""Takes a URL and the function that sends the request there, and calls that once the rate limit allows it."""

SERVICES = {"block-storage": "block_storage", "image": "image"}
API_VERSIONS = {"block-storage": "3", "image": "2"}

LOGIN_BACKOFF = BackoffCurve(300, 3600)
"""The wait after a refused login. It must prevent five failures within 30 minutes, which usually lock an account."""


@dataclass
class _LoginState:
    """The state of one set of credentials, which several Secrets may contain."""

    lock: threading.Lock = field(default_factory=threading.Lock)
    last_error: AuthRefused | None = None
    refusals: int = 0
    retry_at: float = 0.0
    versions: dict[str, str] = field(default_factory=dict)
    """resourceVersion of each Secret with these credentials, by uid."""


class LoginLimiter:
    """Limits logins with a wrong password, so that Keystone does not lock the account: one for each version of a Secret,
    then one after each wait of `LOGIN_BACKOFF`, for all users of the same credentials together. Thread-safe."""

    def __init__(self, size: int, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._states: Cache[bytes, _LoginState] = Cache(size)
        self._monotonic = monotonic

    def watch(self, plugin: BaseAuthPlugin, cloud: CloudEntry, secret: str, uid: str, version: str) -> None:
        """Make the plugin raise AuthRefused without a request while its credentials count as refused. `secret` names their
        Secret in every refusal."""
        digest = hashlib.sha256(repr((cloud.auth_url, sorted(cloud.auth.items()))).encode()).digest()
        identity: Any = plugin
        log_in = identity.get_auth_ref

        def limited_log_in(session: Any, **options: Any) -> Any:
            state = self._states.get(digest, _LoginState)
            with prefix_errors(secret), state.lock:
                self._raise_during_backoff(state, uid, version)
                try:
                    access = log_in(session, **options)
                except keystone_exceptions.Unauthorized as exc:
                    state.refusals += 1
                    state.retry_at = self._monotonic() + LOGIN_BACKOFF.seconds(state.refusals)
                    error = error_for_exception(exc, _login_call(cloud))
                    key = next(each for each in _required_auth_keys(cloud) if each in SECRET_KEYS)
                    message = f"{error.message} (with auth.{key} of clouds.yaml)"
                    state.last_error = AuthRefused(message, status_code=401, request_id=error.request_id)
                    raise AuthRefused(message, status_code=401, request_id=error.request_id) from exc
                state.last_error, state.refusals = None, 0
                return access

        identity.get_auth_ref = limited_log_in

    def _raise_during_backoff(self, state: _LoginState, uid: str, version: str) -> None:
        changed = state.versions.get(uid, version) != version
        state.versions[uid] = version
        seconds = state.retry_at - self._monotonic()
        if state.last_error is None or changed or seconds <= 0:
            return
        raise AuthRefused(
            f"{state.last_error.message}; the next login is in {seconds / 60:.0f} minutes, because failed logins can lock"
            " the account, or when the Secret is changed",
            status_code=401,
            request_id=state.last_error.request_id,
            retry_after_seconds=seconds,
        )


def connect(
    cloud: CloudEntry,
    *,
    cacert: Path | None,
    read_seconds: float = 60.0,
    watch: Callable[[BaseAuthPlugin], None] = lambda plugin: None,
    paced: RateLimitedSend = lambda url, send: send(),
) -> Connection:
    """Log in. Returns a Connection with a token, and with its proxies block_storage and image.

    Threads may share it: the proxies exist already, keystoneauth locks its token, and urllib3's pool is thread-safe.
    Cookies, the part of a requests.Session that is not thread-safe, are disabled. The owner calls close().

    No request is repeated automatically, except after a 401. So the body of a request must be iterable twice. Callers
    can set `retries` for a single request.

    `watch` is called with the plugin before it logs in: see `LoginLimiter`. `paced` sends each request: see
    RateLimiter. Raises InvalidSpec, AuthRefused, Forbidden, Unavailable.
    """
    plugin, http, verify = auth_plugin(cloud), _bounded_http(paced), _tls_verify_option(cloud, cacert)
    session = _CatalogSession(auth=plugin, session=http, verify=verify, user_agent="cinderbank")
    anonymous = keystone_session.Session(auth=noauth.NoAuth(), session=http, verify=verify, user_agent="cinderbank")
    # The constructor accepts only one float, but keystoneauth passes the value to requests: (connect, read).
    session.timeout = anonymous.timeout = (CONNECT_SECONDS, read_seconds)  # type: ignore[assignment]
    _log_in_through(anonymous, plugin, cloud)
    watch(plugin)
    _keep_bodies_out_of_logs()
    # strict_proxies would need a version document at an endpoint override. Glance has none at /v2; Cinder redirects /v3.
    connection = Connection(config=_cloud_region(cloud, session))
    with translate_errors(_login_call(cloud)):
        session.get_token()
        _check_catalog(cloud, session)
        for service in SERVICES:
            _discover(connection, service)
    return connection


def _login_call(cloud: CloudEntry) -> Call:
    where = f"cloud {cloud.name} at {cloud.auth_url} (auth.auth_url of clouds.yaml)"
    return Call(LOG_IN, where, bad_request=InvalidSpec, not_found=AuthRefused)


def _log_in_through(anonymous: keystone_session.Session, plugin: Any, cloud: CloudEntry) -> None:
    """Make the plugin log in through an anonymous session. Its own session would deadlock: the plugin holds its lock
    during a login, and after a 401 keystoneauth requests a token from it to repeat the version discovery."""
    get_auth_ref = plugin.get_auth_ref

    def log_in(session: keystone_session.Session, **options: Any) -> Any:
        try:
            return get_auth_ref(anonymous, **options)
        except keystone_exceptions.DiscoveryFailure as exc:
            if not isinstance(exc.__context__, keystone_exceptions.Unauthorized):
                raise
            raise AuthRefused(
                f"{_login_call(cloud)}: HTTP 401 for the version discovery, which needs no login. Check that auth_url is"
                " the URL of Keystone. If a proxy blocks only the discovery, use the URL that ends in /v3, and"
                f" auth_type: v3{cloud.auth_type}",
                status_code=401,
            ) from exc

    plugin.get_auth_ref = log_in


def _discover(connection: Connection, service: str) -> None:
    """Create the proxy of a service. Raises Unavailable if its version discovery fails. keystoneauth discards that
    error, and the SDK then reports an outage as an unsupported service, so one more request finds the cause."""
    with suppress(NotSupported):
        getattr(connection, SERVICES[service])
        return
    unversioned = optional_service(connection, service)
    url = unversioned.get_endpoint() or ""
    call = Call("discover", f"the API version of the {service} service at {sanitize(url)}")
    try:
        read(unversioned, url, call)
    except CinderbankError as error:
        if isinstance(error, Unavailable):
            raise
    raise Unavailable(f"{call}: it named no supported version; check this URL in the catalog or in clouds.yaml")


def describe_connection(connection: Connection) -> str:
    """Return the cloud, project and region as text for users. Sends no request while the token is valid."""
    auth: Any = connection.session.auth
    access = auth.get_access(connection.session)
    found = access.service_catalog.get_endpoints_data(service_type="block-storage")
    regions = sorted({str(data.region_name) for endpoints in found.values() for data in endpoints if data.region_name})
    region = connection.config.get_region_name() or ", ".join(regions) or "(none)"
    project = f"{access.project_name} ({access.project_id})" if access.project_name else access.project_id
    return f"{auth.auth_url}, project {project}, region {region}"[:1024]


def estimate_parsed_bytes(body: bytes | bytearray) -> int:
    """Return an upper limit of the memory that this JSON takes as text and as Python objects."""
    # One character beyond Latin-1 makes all of its text two or four times as long.
    width = 1 if body.isascii() and b"\\u" not in body else 4
    return 2 * width * len(body) + ITEM_BYTES * sum(body.count(each) for each in (b"[", b"{", b","))


class _ResponseBudget:
    """Limits the memory of all responses that are in use. Small ones are always accepted. Thread-safe."""

    def __init__(self) -> None:
        self._reserved_bytes = 0
        self._lock = threading.RLock()  # the garbage collector can call `_release` inside `try_reserve`

    def try_reserve(self, response: requests.Response, size_bytes: int) -> bool:
        """Reserve the memory until the response is garbage-collected. Return False if that would exceed a limit."""
        if size_bytes <= SMALL_RESPONSE_BYTES:
            return True
        with self._lock:
            if size_bytes > MAX_PARSED_BYTES or self._reserved_bytes + size_bytes > MAX_TOTAL_PARSED_BYTES:
                return False
            self._reserved_bytes += size_bytes
        weakref.finalize(response, self._release, size_bytes)
        return True

    def _release(self, size_bytes: int) -> None:
        with self._lock:
            self._reserved_bytes -= size_bytes


_RESPONSE_BUDGET = _ResponseBudget()


class _BoundedAdapter(keystone_session.TCPKeepAliveAdapter):
    """Limits the size of responses that are read into memory, refuses redirects, and connects to no denied address."""

    def __init__(self, rate_limited_send: RateLimitedSend) -> None:
        self._throttle = rate_limited_send
        super().__init__()

    def init_poolmanager(self, *args: Any, **kwargs: Any) -> None:
        super().init_poolmanager(*args, **kwargs)
        install_address_filter(self.poolmanager)

    def proxy_manager_for(self, proxy: str, **proxy_kwargs: Any) -> Any:
        return install_tls(super().proxy_manager_for(proxy, **proxy_kwargs))

    def send(self, request: Any, *args: Any, **kwargs: Any) -> requests.Response:
        try:
            response = self._throttle(request.url, lambda: super(_BoundedAdapter, self).send(request, *args, **kwargs))
        except requests.exceptions.ConnectionError as error:
            # It wraps the error of urllib3.
            reason = getattr(error.args[0] if error.args else None, "reason", None)
            if isinstance(reason, AddressDenied):
                raise requests.exceptions.InvalidURL(reason.text, request=request) from None
            raise
        _refuse_redirect(response)
        if kwargs.get("stream") or (args and args[0]):
            return response
        with response:
            response._content = _read_limited_body(response)
        return response


def _read_limited_body(response: requests.Response) -> bytes:
    body, deadline = bytearray(), time.monotonic() + BODY_SECONDS
    try:
        while block := response.raw.read1(1 << 16, decode_content=True):
            body += block
            if len(body) > MAX_RESPONSE_BYTES:
                raise ContentDecodingError(f"the response is longer than {MAX_RESPONSE_BYTES} bytes")
            if time.monotonic() > deadline:
                raise ContentDecodingError(f"the response has not ended after {BODY_SECONDS:.0f} s")
    except urllib3.exceptions.HTTPError as error:
        raise requests.exceptions.ConnectionError(error) from error
    if not _RESPONSE_BUDGET.try_reserve(response, estimate_parsed_bytes(body)):
        raise ContentDecodingError(
            "the response would take too much memory, alone or together with concurrent responses"
        )
    return bytes(body)


def _refuse_redirect(response: requests.Response) -> None:
    """Raise InvalidURL for a redirect. keystoneauth would follow it with the token and the body: to another host, from
    https to http, or to a service that only the operator can reach, even at another port of the same host."""
    location = response.headers.get("Location")
    if location is None or not 300 < response.status_code < 400:
        return
    url = urlsplit(urljoin(response.url, location))
    response.close()
    raise requests.exceptions.InvalidURL(
        f"it redirects to {url.scheme}://{url.netloc.rpartition('@')[2]}{url.path}, and no redirect is followed;"
        " set the right URL in clouds.yaml or in the catalog"
    )


class _HttpSession(requests.Session):
    """Looks up the proxy of each server once. requests would go through the whole environment for every request."""

    def __init__(self) -> None:
        super().__init__()
        self._settings: Cache[str, Any] = Cache(size=32)

    def merge_environment_settings(self, url: Any, proxies: Any, stream: Any, verify: Any, cert: Any) -> Any:
        merge = super().merge_environment_settings
        address = urlsplit(url)
        key = repr((address.scheme, address.netloc, proxies, stream, verify, cert))
        return self._settings.get(key, lambda: merge(url, proxies, stream, verify, cert))


class _CatalogSession(keystone_session.Session):
    """Looks up each endpoint once for each token. keystoneauth would search the token's catalog for every request."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self._endpoints_by_token: Cache[object, Cache[str, str | None]] = Cache(size=1)

    def get_endpoint(self, auth: BaseAuthPlugin | None = None, **wanted: Any) -> str | None:
        look_up = partial(super().get_endpoint, auth, **wanted)
        token = getattr(auth or self.auth, "auth_ref", None)
        if token is None:
            return look_up()  # it logs in first
        endpoints = self._endpoints_by_token.get(token, lambda: Cache(size=32))
        return endpoints.get(repr(wanted), look_up)


def _bounded_http(rate_limited_send: RateLimitedSend) -> requests.Session:
    http = _HttpSession()
    http.cookies.set_policy(DefaultCookiePolicy(allowed_domains=()))
    for scheme in ("http://", "https://"):
        http.mount(scheme, _BoundedAdapter(rate_limited_send))
    return http


def _tls_verify_option(cloud: CloudEntry, cacert: Path | None) -> bool | str:
    """Return `verify` for requests: False, True (the system's CAs), or a file with CAs that replaces them."""
    if cloud.insecure or not cloud.verify:
        return False
    if cacert is None:
        if cloud.cacert and cloud.cacert not in SYSTEM_CA_FILES:
            raise InvalidSpec(
                f"clouds.yaml, cloud {cloud.name!r}: `cacert` names a file, which the operator does not"
                " have; add the certificate itself to the Secret under the key `cacert`, and remove this entry"
            )
        return True
    try:
        ssl.create_default_context(cafile=str(cacert))
    except (OSError, ssl.SSLError) as exc:
        raise InvalidSpec("cacert is not a PEM file of CA certificates") from exc
    return str(cacert)


def _cloud_region(cloud: CloudEntry, session: keystone_session.Session) -> CloudRegion:
    """Return the SDK's default configuration without retries, because image_status_code_retries would repeat PUTs."""
    config: dict[str, Any] = {key: value for key, value in get_defaults().items() if not key.endswith("_retries")}
    config["interface"] = cloud.interface
    for service, url in cloud.endpoint_overrides.items():
        key = service.replace("-", "_")
        config[f"{key}_endpoint_override"] = _with_api_version(url, API_VERSIONS.get(service))
        if service in API_VERSIONS:
            config[f"{key}_api_version"] = API_VERSIONS[service]
    return CloudRegion(name=cloud.name, region_name=cloud.region_name, config=config, session=session)


def _with_api_version(url: str, version: str | None) -> str:
    """Add a missing version to an endpoint override, which the SDK uses as it is if version discovery fails."""
    is_complete = version is None or re.search(r"/v\d[\d.]*(/|$)", urlsplit(url).path)
    return url if is_complete else f"{url.rstrip('/')}/v{version}/"


def _check_catalog(cloud: CloudEntry, session: keystone_session.Session) -> None:
    """Raise InvalidSpec for a token without a project, a missing service, or an ambiguous region."""
    auth: Any = session.auth
    access = auth.get_access(session)
    if not access.project_id:
        raise InvalidSpec(f"clouds.yaml, cloud {cloud.name!r}: the token is not for a project")
    catalog = access.service_catalog
    for service in SERVICES:
        if service in cloud.endpoint_overrides:
            continue
        found = catalog.get_endpoints_data(service_type=service, interface=cloud.interface)
        regions = sorted({str(data.region_name) for endpoints in found.values() for data in endpoints})
        listed = ", ".join(regions[:20]) or "none"
        if cloud.region_name is None and len(regions) > 1:
            raise InvalidSpec(
                f"clouds.yaml, cloud {cloud.name!r}: region_name is missing, and there are several regions: {listed}"
            )
        if not regions or (cloud.region_name and cloud.region_name not in regions):
            raise InvalidSpec(
                f"clouds.yaml, cloud {cloud.name!r}: no {' or '.join(cloud.interface)} {service} service in region"
                f" {cloud.region_name or '(any)'}; regions that have one: {listed}"
            )


def _keep_bodies_out_of_logs() -> None:
    """Raise the libraries' log levels to INFO. At DEBUG, keystoneauth and the SDK log bodies, and urllib3 URLs."""
    for name in ("keystoneauth", "openstack", "urllib3"):
        logger = logging.getLogger(name)
        if logger.getEffectiveLevel() < logging.INFO:
            logger.setLevel(logging.INFO)
