"""Finds the user's S3 keys and store where the clients of AWS and MinIO keep them, and reads s3://BUCKET/PREFIX.

The keys come from minio's providers: variables first, then ~/.aws/credentials and ~/.aws/config. No metadata service is
asked. A web identity is only named here. The operator never uses this module: its own identity must not serve tenants.
"""

from __future__ import annotations

import configparser
import os
import re
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple
from urllib.parse import parse_qsl, urlsplit

from minio.credentials.providers import AWSConfigProvider, EnvAWSProvider, EnvMinioProvider

from cinderbank.errors import InvalidSpec
from cinderbank.process import secret_files
from cinderbank.s3.http import S3Credentials
from cinderbank.s3.web_identity import WebIdentity
from cinderbank.saved_text import read_text, text_of

AWS = "https://s3.amazonaws.com"
AWS_STS = "https://sts.amazonaws.com"
MOST_FILE_BYTES = 1 << 20
SCHEME = "s3://"
PLACES = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or have them in ~/.aws/credentials"

_KEYS = ("aws_access_key_id", "aws_secret_access_key", "aws_session_token")


def usual_keys() -> S3Credentials | None:
    """Returns None if there are none. Raises InvalidSpec, OSError."""
    for provider, source in (
        (EnvAWSProvider(), "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"),
        (EnvMinioProvider(), "MINIO_ACCESS_KEY and MINIO_SECRET_KEY"),
    ):
        with suppress(ValueError):
            found = provider.retrieve()
            token = (found.session_token or "").strip() or None
            return S3Credentials(found.access_key.strip(), found.secret_key.strip(), token, source)
    for path in (_credentials_file(), _config_file()):
        section = _section(path)
        # The provider reads only UTF-8 without a mark, and takes % for a reference.
        lines = ["[chosen]", *(f"{key} = {section[key].replace('%', '%%')}" for key in _KEYS if key in section)]
        with secret_files({"keys": "\n".join(lines).encode()}) as folder, suppress(ValueError, configparser.Error):
            found = AWSConfigProvider(str(folder / "keys"), "chosen").retrieve()
            source = f"profile {_profile()} of {path}"
            return S3Credentials(found.access_key, found.secret_key, found.session_token or None, source)
    if "AWS_PROFILE" in os.environ:
        raise InvalidSpec(
            f"AWS_PROFILE is {_profile()!r}, and {_credentials_file()} has no keys for it; only stored keys are supported",
            reason="CredentialsMissing",
        )
    return None


def usual_identity(store: str) -> WebIdentity | None:
    """Returns the web identity of the variables, for the store at this URL; None if they name none. Raises InvalidSpec."""
    role, token_file = (os.environ.get(name, "").strip() for name in ("AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE"))
    return own_identity(role, Path(token_file), "", store) if role and token_file else None


def own_identity(role_arn: str, token_file: Path, sts_endpoint: str, store: str) -> WebIdentity:
    """Returns a web identity of the user. Without `sts_endpoint` it is that of the variables, or that of AWS for a store
    of AWS. No other is guessed, as it gets the token. Raises InvalidSpec."""
    named = (os.environ.get(name, "").strip() for name in ("AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"))
    endpoint = sts_endpoint or next(filter(None, named), "")
    if not endpoint and _host(store).endswith(".amazonaws.com"):
        endpoint = AWS_STS
    if not endpoint:
        raise InvalidSpec(
            "web identity: no STS is named; set AWS_ENDPOINT_URL_STS, or webIdentity.stsEndpoint of the bank file."
            " For MinIO and Ceph it is the endpoint of the store",
            reason="CredentialsMissing",
        )
    session = os.environ.get("AWS_ROLE_SESSION_NAME", "").strip() or "cinderbank"
    return WebIdentity(role_arn, str(token_file.absolute()), endpoint, session, _host(endpoint) == _host(store))


def _host(url: str) -> str:
    with suppress(ValueError):
        return urlsplit(url).hostname or ""
    return ""


def key_in_file(content: bytes, where: str) -> str:
    """Returns the one key that a file holds. Raises InvalidSpec, which shows none of the content."""
    key = text_of(content, where).strip()
    if "\n" in key or key.startswith("aws_"):
        is_of_aws = "aws_access_key_id" in key.lower()
        way_out = "name it in AWS_SHARED_CREDENTIALS_FILE instead" if is_of_aws else "it must have only the key"
        what = "a credentials file of AWS" if is_of_aws else "a text of several lines"
        raise InvalidSpec(f"{where} is {what}; {way_out}", reason="CredentialsMissing")
    return key


class Store(NamedTuple):
    """Empty where nothing is set."""

    endpoint: str
    region: str
    ca_file: str


def usual_store() -> Store:
    """Returns what the variables and ~/.aws/config say. Raises InvalidSpec, OSError."""
    section = _section(_config_file())
    nested = re.search(r"^\s*endpoint_url\s*=\s*(\S+)", section.get("s3", ""), re.MULTILINE)

    def first(*names: str, stored: str | None) -> str:
        return next(filter(None, (*(os.environ.get(name, "").strip() for name in names), stored)), "")

    return Store(
        first("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", stored=nested[1] if nested else section.get("endpoint_url")),
        first("AWS_REGION", "AWS_DEFAULT_REGION", stored=section.get("region")),
        first("AWS_CA_BUNDLE", stored=section.get("ca_bundle")),
    )


def split_url(url: str) -> tuple[str, str, list[tuple[str, str]]]:
    """Returns bucket, prefix and query of s3://BUCKET/PREFIX?NAME=VALUE. Raises InvalidSpec."""
    place, _, query = url[len(SCHEME) :].partition("?")
    bucket, _, prefix = place.partition("/")
    if "@" in bucket or (":" in bucket and "@" in prefix):
        raise InvalidSpec(f"an s3:// URL must have no keys in it; {PLACES}")
    if not bucket:
        raise InvalidSpec("the s3:// URL has no bucket; write s3://BUCKET/PREFIX")
    return bucket, prefix.strip("/"), parse_qsl(query, keep_blank_values=True)


def _profile() -> str:
    return os.environ.get("AWS_PROFILE", "").strip() or "default"


def _credentials_file() -> Path:
    return Path(os.path.expanduser(os.environ.get("AWS_SHARED_CREDENTIALS_FILE") or "~/.aws/credentials"))


def _config_file() -> Path:
    return Path(os.path.expanduser(os.environ.get("AWS_CONFIG_FILE") or "~/.aws/config"))


def _section(path: Path) -> dict[str, str]:
    """The settings of the chosen profile, without quotes around their values; none if there is no such file."""
    if not os.path.exists(path):
        return {}
    parser = configparser.RawConfigParser(inline_comment_prefixes=("#", ";"))
    try:
        parser.read_string(read_text(path, MOST_FILE_BYTES))
    except configparser.Error as error:  # its text quotes the line
        line = getattr(error, "lineno", None) or next((number for number, _ in getattr(error, "errors", ())), "?")
        raise InvalidSpec(
            f"{path}: line {line} is repeated, or is neither [PROFILE] nor NAME = VALUE below one",
            reason="CredentialsMissing",
        ) from None
    names = (name for name in (_profile(), f"profile {_profile()}") if parser.has_section(name))
    found = next((dict(parser[name]) for name in names), {})
    return {name: re.sub(r"""^(["'])(.*)\1$""", r"\2", value) for name, value in found.items()}
