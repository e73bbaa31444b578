"""Sends requests to OpenStack, checks the responses, and translates all errors into those of errors.py."""

import html
import re
import ssl
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

import requests
import urllib3.exceptions
from keystoneauth1 import exceptions as keystone
from openstack import exceptions as sdk
from openstack.connection import Connection
from openstack.proxy import Proxy

from cinderbank.errors import (
    AuthRefused,
    CinderbankError,
    Conflict,
    Forbidden,
    InvalidSpec,
    OutcomeUnknown,
    OverQuota,
    Retryable,
    SourceGone,
    Unavailable,
    Unsupported,
)
from cinderbank.facts import ImageFacts, SnapshotFacts, VolumeFacts
from cinderbank.logs import redact
from cinderbank.runs.image_format import IMAGE_FORMAT_REFUSED

MAX_QUOTED_CHARS = 400
"""An error message quotes at most this many characters of a service's text."""

_MAX_SCANNED_CHARS = 16_384
_HEADING = re.compile(r"(?is)<(title|h1)[^>]{0,200}>.{0,200}?</\1>")
"""Glance responds in HTML whatever format was requested, and repeats the status twice before the reason."""

_MARKUP = re.compile(r"<[^>]{0,200}>")
_BLANKS = re.compile(r"\s+")


def sanitize(text: str) -> str:
    """Return the text as one line of at most `MAX_QUOTED_CHARS`, without mark-up, tokens and passwords."""
    text = _MARKUP.sub(" ", _HEADING.sub(" ", text[:_MAX_SCANNED_CHARS]))
    text = redact(_BLANKS.sub(" ", html.unescape(text)).strip())
    text = "".join(char for char in text if char.isprintable())
    return text if len(text) <= MAX_QUOTED_CHARS else f"{text[: MAX_QUOTED_CHARS - 3]}..."


def error_text(response: requests.Response) -> str:
    """Return the error message in a response, or else the start of its body. Unless it is from an OpenStack service,
    return only the reason phrase: a project's clouds.yaml chooses the host, and must not give it access to the
    responses of other servers in the operator's network."""
    if request_id(response) is None:
        return sanitize(response.reason or "")
    try:
        content = response.content
    except requests.exceptions.RequestException, RuntimeError:
        return response.reason or ""  # a streamed body that was interrupted or already read
    if "json" in response.headers.get("Content-Type", ""):
        try:
            return sanitize(_message_in(response.json()))
        except ValueError, RecursionError:
            pass
    return sanitize(content[:_MAX_SCANNED_CHARS].decode("utf-8", "replace")) or sanitize(response.reason or "")


def _message_in(body: object) -> str:
    """Find the message in Glance's {"message"}, the API guidelines' list, or the wrapper of Cinder and Keystone."""
    if isinstance(body, dict):
        if isinstance(body.get("message"), str):
            return str(body["message"])
        errors = body.get("errors")
        if isinstance(errors, list) and errors and isinstance(errors[0], dict):
            return " ".join(str(errors[0].get(key, "")) for key in ("title", "detail"))
        for value in body.values():
            if isinstance(value, dict) and isinstance(value.get("message"), str):
                return str(value["message"])
    return str(body)[:_MAX_SCANNED_CHARS]


def request_id(response: requests.Response) -> str | None:
    """Return the id of the request in the cloud's logs. Every OpenStack service sends one."""
    for header in ("x-openstack-request-id", "x-compute-request-id"):
        value = response.headers.get(header)
        if value:
            return sanitize(value)[:100]
    return None


def retry_after_seconds(response: requests.Response) -> float | None:
    """Return Retry-After in seconds, or None for a date and for the 0 that Cinder sends with every quota error."""
    value = response.headers.get("Retry-After", "")
    if not re.fullmatch(r"\d{1,6}", value):
        return None
    return float(value) or None


# Errors. `translate_errors` handles exceptions. `error_for_response` handles an unexpected status, because the SDK's
# proxies do not raise on 4xx and 5xx (openstack.proxy.Proxy.request has raise_exc=False).

UNEXPECTED_ANSWER = "UnexpectedAnswer"
TLS_NOT_TRUSTED = "TLSNotTrusted"
LOG_IN = "log in to"
_ACCESS_RULES_ADVICE = (
    "if an application credential has access rules, they must allow this (docs/clouds.md#access-rules)"
)

_STATE_TEXTS = re.compile(
    r"status must be|status to be|must be available|must be (in|one of)|current(ly)? (status|state)"
    r"|is not active|in error status|is busy|in use|in-use|has snapshots|have snapshots|has dependent"
    r"|is attached|already (attached|in progress)|being (deleted|uploaded|used)|not (yet )?available",
    re.IGNORECASE,
)
"""Cinder's 400 may be about the request or about the present status of a resource. These texts are about the status."""

_VALUE_TEXTS = re.compile(
    r"invalid input|availability zone|volume type|minDisk|cannot be smaller|smaller than|too small"
    r"|malformed|is not valid|is invalid|not a valid|expecting to find|additional properties"
    r"|does not match|unsupported (disk|container)|must be an? (integer|string)|is too long",
    re.IGNORECASE,
)
_FORMAT_TEXTS = re.compile(r"disk.?format|does not match schema 'image'|is not one of|conversion", re.IGNORECASE)
"""A 400 about the disk_format: Glance's own texts, which Cinder repeats."""
_IMAGE_GONE_TEXTS = re.compile(r"invalid image identifier|unable to access requested image", re.IGNORECASE)
_PROTECTED_TEXTS = re.compile(r"(property|attribute)\b.{0,300}\b(protected|reserved|read-?only)", re.IGNORECASE)
"""Glance's property protections, in its 403 or in Cinder's resulting 400. No role in the project overrides them."""
_TYPE_GONE_TEXTS = re.compile(r"volume type .*could not be found|volume type .*not found", re.IGNORECASE)

_NEVER_SENT = (
    requests.exceptions.ConnectTimeout,
    requests.exceptions.ProxyError,
    requests.exceptions.InvalidURL,
    requests.exceptions.MissingSchema,
    requests.exceptions.InvalidSchema,
    urllib3.exceptions.NewConnectionError,
    urllib3.exceptions.ConnectTimeoutError,
    urllib3.exceptions.ProxyError,
    ssl.SSLCertVerificationError,
)


@dataclass(frozen=True, slots=True)
class Call:
    """Describes a request, for its error message and for the meaning of an error.

    `makes` is true if the request is not idempotent, so that a lost response is OutcomeUnknown. `bad_request` is the
    error for a 400 without a known text; None leaves it Retryable, because Permanent must be proven. `not_found` is the
    error for a 404. `disk_format` is that of the requested image.
    """

    verb: str
    resource: str
    makes: bool = False
    bad_request: type[CinderbankError] | None = None
    not_found: type[CinderbankError] = SourceGone
    disk_format: str = "raw"

    def __str__(self) -> str:
        return f"cannot {self.verb} {self.resource[:160]}"  # names come from users


@contextmanager
def translate_errors(call: Call) -> Iterator[None]:
    """Translate every exception of openstacksdk, keystoneauth and requests into one of errors.py, also while a streamed
    body is read. The message never contains a token or a password, and its length is limited."""
    try:
        yield
    except (
        sdk.SDKException,
        keystone.ClientException,
        requests.exceptions.RequestException,
        urllib3.exceptions.HTTPError,
    ) as exc:
        raise error_for_exception(exc, call) from exc


def error_for_exception(exc: Exception, call: Call) -> CinderbankError:
    response = getattr(exc, "response", None)
    if isinstance(response, requests.Response):
        return error_for_response(response, call)
    match exc:
        case keystone.MissingAuthMethods():
            return InvalidSpec(f"{call}: these credentials need a second factor; use an application credential")
        case keystone.Unauthorized() | keystone.AuthorizationFailure():
            return AuthRefused(f"{call}: {sanitize(str(exc))}", status_code=401)
        case keystone.EndpointNotFound() | sdk.ServiceDisabledException():
            return InvalidSpec(f"{call}: the cloud's catalog does not have this service: {sanitize(str(exc))}")
        case keystone.AuthPluginException() | sdk.ConfigException():
            return InvalidSpec(f"{call}: {sanitize(str(exc))}")
        case sdk.NotSupported():
            return Unsupported(f"{call}: {sanitize(str(exc))}")
        case keystone.HttpError() | sdk.HttpException():
            return Unavailable(f"{call}: {sanitize(str(exc))}")
    return _no_response_error(exc, call)


def _no_response_error(exc: Exception, call: Call) -> CinderbankError:
    """Return OutcomeUnknown if a request that is not idempotent may have been sent, and otherwise Unavailable. Only the
    causes show that: keystoneauth reports a read timeout as ConnectTimeout, and a later reset as ConnectFailure."""
    chain = list(_exception_chain(exc))
    if any(isinstance(link, ssl.SSLCertVerificationError) for link in chain):
        return Unavailable(
            f"{call}: its certificate is not trusted; add the CA to the Secret under the key `cacert`: {sanitize(str(exc))}",
            reason=TLS_NOT_TRUSTED,
        )
    # The text of the operating system, such as "Connection refused", without those of three libraries around it.
    cause = next((link.strerror for link in chain if isinstance(link, OSError) and isinstance(link.errno, int)), None)
    pool = next((link.pool for link in chain if isinstance(link, urllib3.exceptions.MaxRetryError)), None)
    text = sanitize(f"no connection to {pool.host}:{pool.port}: {cause}" if cause and pool else str(exc))
    if call.makes and not any(isinstance(link, _NEVER_SENT) for link in chain):
        return OutcomeUnknown(f"{call}: the request was sent, but no response was received: {text}")
    return Unavailable(f"{call}: {text}")


def _exception_chain(exc: BaseException) -> Iterator[BaseException]:
    """Yield the exception and its causes, including those that urllib3 keeps in `reason` and `args`."""
    pending: list[object] = [exc]
    seen_ids: set[int] = set()
    while pending and len(seen_ids) < 50:
        link = pending.pop()
        if not isinstance(link, BaseException) or id(link) in seen_ids:
            continue
        seen_ids.add(id(link))
        yield link
        pending += [link.__cause__, link.__context__, getattr(link, "reason", None), *link.args]


def error_for_response(response: requests.Response, call: Call, *, quotes_us: bool = False) -> CinderbankError:
    """Return the error for an unexpected status. `quotes_us` omits the response's text, which may quote a secret."""
    status = response.status_code
    text = error_text(response)
    error, reason = _classify(status, text, call, from_service=request_id(response) is not None)
    if quotes_us:
        text = ""
    if status == 401 and call.verb != LOG_IN:
        # keystonemiddleware refuses a request that no access rule allows as if the token were invalid.
        text = "; ".join(filter(None, (text, _ACCESS_RULES_ADVICE)))
    return error(
        f"{call}: HTTP {status}: {text}" if text else f"{call}: HTTP {status}",
        reason=reason,
        status_code=status,
        request_id=request_id(response),
        retry_after_seconds=retry_after_seconds(response),
    )


_ERRORS_BY_STATUS: Mapping[int, type[CinderbankError]] = {
    401: AuthRefused,
    403: Forbidden,
    **dict.fromkeys((405, 406, 415, 501), Unsupported),
    **dict.fromkeys((408, 429, 503), Unavailable),
    **dict.fromkeys((409, 412), Conflict),
    413: OverQuota,
}


def _classify(status: int, text: str, call: Call, *, from_service: bool) -> tuple[type[CinderbankError], str | None]:
    """Return the error class and reason for an HTTP status. `from_service` is false if a proxy may have sent it."""
    if status in (400, 403) and _PROTECTED_TEXTS.search(text):
        return Unsupported, "ImagePropertyProtected"
    if status == 400:
        return _classify_bad_request(text, call)
    if status == 404:
        if not from_service:
            # A proxy without a back end also returns 404. That a resource does not exist must be proven.
            return Unavailable, UNEXPECTED_ANSWER
        return (InvalidSpec if _TYPE_GONE_TEXTS.search(text) else call.not_found), None
    if status == 415 and call.disk_format != "raw":
        return Unsupported, IMAGE_FORMAT_REFUSED
    if status in _ERRORS_BY_STATUS:
        return _ERRORS_BY_STATUS[status], None
    if status >= 500:
        # Cinder may fail after it has created the resource, and a gateway may time out before Cinder responds.
        return (OutcomeUnknown if call.makes else Unavailable), None
    return (OutcomeUnknown if call.makes and status < 300 else Retryable), UNEXPECTED_ANSWER


def _classify_bad_request(text: str, call: Call) -> tuple[type[CinderbankError], str | None]:
    if _IMAGE_GONE_TEXTS.search(text):
        return SourceGone, None
    if call.bad_request is not None:
        return call.bad_request, None
    if _STATE_TEXTS.search(text):
        return Conflict, None
    if call.disk_format != "raw" and _FORMAT_TEXTS.search(text):
        return Unsupported, IMAGE_FORMAT_REFUSED
    if _VALUE_TEXTS.search(text):
        return InvalidSpec, None
    return Retryable, "RequestRefused"


# Requests go through the SDK's proxies, which provide token, endpoint, connection pool and timeouts. The SDK's
# resource classes are not used: they choose microversions by themselves, add properties, and do not check responses.


MAX_PAGES = 500
MAX_LISTING_BYTES = 96 << 20
"""For all pages of a list together: about 30,000 volumes."""

_UUID = re.compile(r"[0-9a-fA-F]{8}(-?[0-9a-fA-F]{4}){3}-?[0-9a-fA-F]{12}")


def is_uuid(text: str) -> bool:
    """Return True for a UUID. All ids of Cinder and Glance are UUIDs; anything else could change the path of a URL."""
    return _UUID.fullmatch(text) is not None


def require_uuid(text: str, what: str) -> str:
    if not is_uuid(text):
        raise InvalidSpec(f"{what} id {text[:80]!r} is not a UUID")
    return text


def optional_service(connection: Connection, service_type: str) -> Proxy:
    """Return a proxy for a service that the cloud may not have. Sends nothing."""
    config = connection.config
    return Proxy(
        session=connection.session,
        service_type=service_type,
        interface=config.get_interface(service_type),
        region_name=config.get_region_name(service_type),
        endpoint_override=config.get_endpoint(service_type),
    )


def endpoint(proxy: Proxy, call: Call) -> str | None:
    """Return the URL of the service without a final slash, or None if the service catalog does not have it."""
    with translate_errors(call), suppress(keystone.EndpointNotFound):
        return (proxy.get_endpoint() or "").rstrip("/") or None
    return None


def read(proxy: Proxy, path: str, call: Call, **options: Any) -> dict[str, Any]:
    """Send a GET and return its JSON object. `options` are `params` and `microversion`."""
    return _parse_json(_get(proxy, path, call, **options), call)


def _get(proxy: Proxy, path: str, call: Call, **options: Any) -> requests.Response:
    """Send a GET. Retry once if the connection fails, but not after a 503: keystoneauth would block the thread for the
    time in Retry-After. The caller checks the status of a streamed response."""
    retries = {"connect_retries": 1, "connect_retry_delay": 0.2, "status_code_retries": 0}
    response = _request(proxy, "GET", path, call, **retries, **options)
    if response.status_code != 200 and not options.get("stream"):
        raise error_for_response(response, call)
    return response


def list_items(
    proxy: Proxy, path: str, call: Call, *, key: str, params: Mapping[str, Any], microversion: str | None = None
) -> Iterator[Mapping[str, Any]]:
    """Yield all items of a list, page by page."""
    for page in list_pages(proxy, path, call, key=key, params=params, microversion=microversion):
        yield from page


def list_pages(
    proxy: Proxy, path: str, call: Call, *, key: str, params: Mapping[str, Any], microversion: str | None = None
) -> Iterator[list[Mapping[str, Any]]]:
    """Yield at least one page. The link to the next page is not followed, because behind a proxy its host or scheme is
    often unreachable (Cinder's public_endpoint, Glance's enable_proxy_headers_parsing)."""
    marker: str | None = None
    seen_markers: set[str] = set()
    remaining_bytes = MAX_LISTING_BYTES
    for _ in range(MAX_PAGES):
        query = dict(params) | ({"marker": marker} if marker else {})
        response = _get(proxy, path, call, params=query, microversion=microversion)
        remaining_bytes -= len(response.content)
        if remaining_bytes < 0:
            raise protocol_error(call, f"the list is longer than {MAX_LISTING_BYTES} bytes")
        body = _parse_json(response, call)
        items = body.get(key)
        if not isinstance(items, list) or not all(isinstance(item, dict) for item in items):
            raise protocol_error(call, f"`{key}` is not a list of objects")
        yield items
        if not items or not (body.get(f"{key}_links") or body.get("next")):
            return
        marker = items[-1].get("id")
        if not isinstance(marker, str) or marker in seen_markers:
            raise protocol_error(call, "the next page does not continue after this one")
        seen_markers.add(marker)
    raise protocol_error(call, f"there are more than {MAX_PAGES} pages")


def read_bytes(proxy: Proxy, path: str, call: Call, *, limit: int) -> bytes:
    """GET binary data. No error quotes it, and at most `limit` bytes are kept in memory."""
    headers = {"Accept": "application/octet-stream", "Accept-Encoding": "identity"}
    response = _get(proxy, path, call, headers=headers, stream=True)
    body = bytearray()
    with translate_errors(call), closing(response):
        for block in response.iter_content(limit + 1):
            body += block
            if len(body) > limit:
                break
    if response.status_code != 200:
        response._content = bytes(body)  # otherwise reading the error message would have no limit
        raise error_for_response(response, call)
    if len(body) > limit:
        raise protocol_error(call, f"it is longer than {limit} bytes")
    return bytes(body)


def write(
    proxy: Proxy,
    method: str,
    path: str,
    call: Call,
    json: Mapping[str, Any] | None = None,
    microversion: str | None = None,
    *,
    expected: tuple[int, ...] = (200, 202),
    quotes_us: bool = False,
) -> requests.Response:
    """Send a POST, PUT or DELETE once, and raise unless the status is `expected`. Set `quotes_us` if `json` contains a
    secret: an error then has only the status of the response, not its text."""
    if call.makes:
        # Get a token first. Otherwise a Keystone timeout would look like a create whose response was lost.
        with translate_errors(Call("log in to", f"the cloud to {call.verb} {call.resource}")):
            proxy.session.get_token()
    response = _request(
        proxy,
        method,
        path,
        call,
        json=json,
        microversion=microversion,
        # connect_retries would also repeat a request whose connection was reset after it had arrived.
        connect_retries=0,
        status_code_retries=0,
    )
    if response.status_code not in expected:
        raise error_for_response(response, call, quotes_us=quotes_us)
    return response


def parse_created[Facts](response: requests.Response, call: Call, parse: Callable[[Any], Facts]) -> Facts:
    """Parse the response to a create. Raises OutcomeUnknown if it is invalid, as the resource may exist anyway."""
    try:
        return parse(_parse_json(response, call))
    except Unavailable as exc:
        raise OutcomeUnknown(exc.message, status_code=response.status_code) from exc


def protocol_error(call: Call, what: str) -> Unavailable:
    return Unavailable(f"{call}: unexpected response: {what}", reason=UNEXPECTED_ANSWER)


def _request(proxy: Proxy, method: str, path: str, call: Call, **kwargs: Any) -> requests.Response:
    with translate_errors(call):
        return proxy.request(path, method, raise_exc=False, **kwargs)


def _parse_json(response: requests.Response, call: Call) -> dict[str, Any]:
    try:
        body = response.json()
    except (ValueError, RecursionError) as exc:
        raise protocol_error(call, "it is not JSON") from exc
    if not isinstance(body, dict):
        raise protocol_error(call, "it is not a JSON object")
    return body


# Reading JSON objects of Cinder and Glance. The cloud is not trusted.

MAX_NAME_CHARS = 1024
"""Cinder and Glance store 255 characters for a name, a type or a zone."""

MAX_VALUE_CHARS = 65_535
"""For a metadata value: volume_glance_metadata.value and image_properties.value are TEXT columns."""

MAX_ENTRIES = 1024
"""For a list or a mapping. By default, Cinder and Glance allow 128 metadata entries."""


class JsonBody:
    """Reads one JSON object key by key. Raises Unavailable (UnexpectedAnswer) for a value of the wrong type."""

    def __init__(self, content: object, call: Call) -> None:
        if not isinstance(content, dict):
            raise protocol_error(call, "an object is missing")
        self._content: Mapping[str, Any] = content
        self._call = call

    def inner(self, key: str) -> JsonBody:
        return JsonBody(self._content.get(key), self._call)

    def names(self) -> list[str]:
        """Return the keys whose values are not empty."""
        return [key for key, value in self._content.items() if value]

    def objects(self, key: str) -> list[JsonBody]:
        value = self._content.get(key) or []
        if not isinstance(value, list) or len(value) > MAX_ENTRIES:
            raise protocol_error(self._call, f"`{key}` is not a list of at most {MAX_ENTRIES} entries")
        return [JsonBody(each, self._call) for each in value]

    def id(self, key: str = "id") -> str:
        value = self._content.get(key)
        if not isinstance(value, str) or not is_uuid(value):
            raise protocol_error(self._call, f"`{key}` is not a UUID")
        return value

    def optional_id(self, key: str) -> str | None:
        return self.id(key) if self._content.get(key) else None

    def text(self, key: str, limit: int = MAX_NAME_CHARS) -> str:
        """Return the string under `key`; empty for null and for a missing key."""
        return self._check_text(key, self._content.get(key), limit)

    def needed_text(self, key: str) -> str:
        text = self.text(key)
        if not text:
            raise protocol_error(self._call, f"`{key}` is missing")
        return text

    def number(self, key: str) -> int | None:
        value = self._content.get(key)
        if value is None:
            return None
        if not isinstance(value, int) or isinstance(value, bool) or not 0 <= value < 1 << 63:
            raise protocol_error(self._call, f"`{key}` is not a number that is zero or more")
        return value

    def needed_number(self, key: str) -> int:
        value = self.number(key)
        if value is None:
            raise protocol_error(self._call, f"`{key}` is missing")
        return value

    def left(self, limit: str, used: str) -> int | None:
        """Return the free quota, given the keys of its limit and its usage; None if it is unlimited (-1) or a value is
        missing. A usage that has drifted below zero counts as zero."""
        if self._content.get(limit) == -1:
            return None
        usage = self._content.get(used)
        maximum, in_use = self.number(limit), 0 if type(usage) is int and usage < 0 else self.number(used)
        return None if maximum is None or in_use is None else max(0, maximum - in_use)

    def flag(self, key: str) -> bool:
        """Return a boolean. Cinder sends `encrypted` as one, but `bootable` as the text "true" or "false"."""
        value = self._content.get(key)
        if value is None or isinstance(value, bool):
            return bool(value)
        if value in ("true", "false"):
            return bool(value == "true")
        raise protocol_error(self._call, f"`{key}` is neither true nor false")

    def time(self, key: str) -> datetime | None:
        """Return the time under `key` in UTC, if any. Cinder sends UTC without a time zone, Glance with a Z."""
        text = self.text(key)
        if not text:
            return None
        try:
            moment = datetime.fromisoformat(text)
        except ValueError:
            raise protocol_error(self._call, f"`{key}` is not a time") from None
        return moment.replace(tzinfo=UTC) if moment.tzinfo is None else moment.astimezone(UTC)

    def texts(self, key: str) -> dict[str, str]:
        value = self._content.get(key)
        if value is None:
            return {}
        if not isinstance(value, dict) or len(value) > MAX_ENTRIES:
            raise protocol_error(self._call, f"`{key}` is not a mapping of at most {MAX_ENTRIES} entries")
        return {
            self._check_text(key, name, MAX_NAME_CHARS): self._check_text(f"{key}.{name[:60]}", entry, MAX_VALUE_CHARS)
            for name, entry in value.items()
        }

    def _check_text(self, key: str, value: object, limit: int) -> str:
        if value is None:
            return ""
        if not isinstance(value, str):
            raise protocol_error(self._call, f"`{key}` is not a string")
        if len(value) > limit:
            raise protocol_error(self._call, f"`{key}` is longer than {limit} characters")
        return value


def oldest_first[Timestamped: (VolumeFacts, SnapshotFacts, ImageFacts)](things: list[Timestamped]) -> list[Timestamped]:
    latest = datetime.max.replace(tzinfo=UTC)
    return sorted(things, key=lambda each: (each.created_at or latest, each.id))
