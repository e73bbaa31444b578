"""Writes log lines to stderr, as JSON or text, with the object that they concern and without secrets. Our code logs no
secrets; the redaction is a second line of defense, for messages of SDKs and clouds."""

import json
import logging
import re
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from datetime import UTC, datetime

REDACTED = "***"

_context: ContextVar[Mapping[str, str]] = ContextVar("cinderbank_log_context", default={})  # noqa: B039

MIN_LEVELS = {
    "urllib3": logging.WARNING,
    "openstack": logging.WARNING,
    "keystoneauth": logging.WARNING,
    "kubernetes": logging.WARNING,
    "asyncio": logging.WARNING,
    "kopf": logging.WARNING,
    # it warns that it does not install signal handlers, which is what we want
    "kopf._core.reactor.running": logging.ERROR,
    # it logs every 404 of a lookup
    "keystoneauth.session": logging.ERROR,
}

_SENSITIVE_NAMES = (
    r"password|passwd|passphrase|passcode|secret|secret[-_]?access[-_]?key|secret[-_]?key|"
    r"access[-_]?key[-_]?id|access[-_]?key|private[-_]?key|api[-_]?key|client[-_]?secret|"
    r"application[-_]credential[-_]secret|(?:auth[-_]?|subject[-_]?)?token|authorization"
)
_SECRET_PATTERNS = (
    # key: value, key=value, "key": "value", 'aws_secret_access_key': ... The pattern must not start with a repetition:
    # a long text would be searched again from each word, while all other threads wait.
    re.compile(
        rf"""(?ix)((?:{_SENSITIVE_NAMES})["']?\s*[:=]\s*)"""
        r"""(?:"[^"]*"|'[^']*'|(?:bearer|basic|aws4-hmac-sha256)\s+[^\s,;]+|[^\s,;&}\]]+)"""
    ),
    re.compile(r"(?i)(\b(?:bearer|basic)\s+)[A-Za-z0-9+/=._~-]{8,}"),
    # presigned URLs
    re.compile(r"(?i)((?:[?&]Signature|X-Amz-(?:Signature|Credential|Security-Token))=)[^&\s\"']+"),
    # user:password@host and token@host
    re.compile(r"(://)[^/\s@]+(?=@)"),
    # Keystone's Fernet tokens
    re.compile(r"()\bgAAAA[A-Za-z0-9_-]{40,}={0,2}"),
    # JSON Web Tokens
    re.compile(r"()\beyJ[A-Za-z0-9_.-]{40,}"),
)
_PEM = re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*PRIVATE KEY-----|\Z)", re.S)


def redact(text: str) -> str:
    text = _PEM.sub(REDACTED, text)
    for pattern in _SECRET_PATTERNS:
        text = pattern.sub(rf"\g<1>{REDACTED}", text)
    return text


@contextmanager
def log_context(**fields: str) -> Iterator[None]:
    """Add these fields to every line that any library logs inside the block."""
    token = _context.set({**_context.get(), **fields})
    try:
        yield
    finally:
        _context.reset(token)


class _Formatter(logging.Formatter):
    def _context_fields(self, record: logging.LogRecord) -> dict[str, str]:
        fields = {key: str(value) for key, value in _context.get().items() if value}
        extra = getattr(record, "fields", None)
        if isinstance(extra, Mapping):
            fields.update({str(key): str(value) for key, value in extra.items()})
        return fields

    def _redacted_message(self, record: logging.LogRecord) -> str:
        message = record.getMessage()
        if record.exc_info:
            message = f"{message}\n{self.formatException(record.exc_info)}"
        return redact(message)

    def _format_timestamp(self, record: logging.LogRecord) -> str:
        at = datetime.fromtimestamp(record.created, UTC)
        return at.isoformat(timespec="milliseconds").replace("+00:00", "Z")


class JsonFormatter(_Formatter):
    def format(self, record: logging.LogRecord) -> str:
        fields = {key: redact(value) for key, value in self._context_fields(record).items()}
        line = {
            "time": self._format_timestamp(record),
            "level": record.levelname.lower(),
            "logger": record.name,
            "message": self._redacted_message(record),
        }
        return json.dumps({**fields, **line})


class TextFormatter(_Formatter):
    """Human-readable lines. Continuation lines, such as those of a traceback, are indented: text from a bank or a cloud
    must not look like a log line of ours, nor control the terminal."""

    def format(self, record: logging.LogRecord) -> str:
        context = " ".join(f"{key}={redact(value)}" for key, value in self._context_fields(record).items())
        message = "\n    ".join(map(_escape_unprintable, self._redacted_message(record).split("\n")))
        line = f"{self._format_timestamp(record)} {record.levelname:7} {message}"
        return f"{line}  [{_escape_unprintable(context)}]" if context else line


def _escape_unprintable(text: str) -> str:
    return "".join(c if c.isprintable() else c.encode("unicode_escape").decode() for c in text)


def configure_logs(*, as_json: bool, level: str) -> None:
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(JsonFormatter() if as_json else TextFormatter())
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(level.upper())
    for name, min_level in MIN_LEVELS.items():
        logging.getLogger(name).setLevel(max(min_level, root.level))
