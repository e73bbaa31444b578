"""Finds the user's S3 keys and store where the clients of AWS and MinIO keep them, and reads s3://BUCKET/PREFIX.

Variables come first, then ~/.aws/credentials and ~/.aws/config. No metadata service is queried, and no program is run.
A web identity is only named here. The operator never uses this module: its own identity must not serve tenants.
"""

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from difflib import get_close_matches
from pathlib import Path
from typing import NamedTuple
from urllib.parse import parse_qsl, urlsplit

from minio.credentials.providers import EnvAWSProvider, EnvMinioProvider

from cinderbank.errors import InvalidSpec
from cinderbank.stores.s3.aws_hosts import REGION, parse_s3_host, regional_host
from cinderbank.stores.s3.aws_profile import Profile, ProfileFile, env_value
from cinderbank.stores.s3.signed_http import DEFAULT_REGION, S3Credentials
from cinderbank.stores.s3.web_identity import WebIdentity
from cinderbank.text.text_files import decode_text

AWS = "https://s3.amazonaws.com"
AWS_STS = "https://sts.amazonaws.com"
SCHEME = "s3://"
CREDENTIALS_HINT = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or put them in ~/.aws/credentials"

_KEYS = ("aws_access_key_id", "aws_secret_access_key")
_VARIABLE_PAIRS = (
    ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"),
    ("MINIO_ACCESS_KEY", "MINIO_SECRET_KEY"),
    ("AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE"),
)
_UNSUPPORTED = ("credential_process", "role_arn", "sso_session", "sso_start_url", "login_session")


def find_keys() -> S3Credentials | None:
    """Return the keys in the environment or the AWS profile, if any. Raises InvalidSpec, OSError."""
    for provider, pair in zip((EnvAWSProvider(), EnvMinioProvider()), _VARIABLE_PAIRS, strict=False):
        with suppress(ValueError):
            found = provider.retrieve()
            if (access := found.access_key.strip()) and (secret := found.secret_key.strip()):
                return S3Credentials(access, secret, (found.session_token or "").strip() or None, " and ".join(pair))
    profile = Profile.read()
    for file in (profile.credentials, profile.config):
        section = file.profile(profile.name) or {}
        access, secret = (section.get(key, "") for key in _KEYS)
        if access and secret:
            source = f"profile {profile.name} of {file.path}"
            return S3Credentials(access, secret, section.get("aws_session_token") or None, source)
    if profile.named_by == "AWS_PROFILE":
        raise InvalidSpec(
            f"AWS_PROFILE is {profile.name!r}, and {profile.credentials.path} has no credentials for"
            f" it{unusable_keys_hint()}",
            reason="CredentialsMissing",
        )
    return None


def unusable_keys_hint() -> str:
    """Return the end of a message that explains which variables or profile settings are incomplete, if any. It names
    settings, and never their values. Raises InvalidSpec, OSError."""
    profile = Profile.read()
    notes = [
        f"{one} is set, but {other} is {'empty' if other in os.environ else 'not'}"
        for pair in _VARIABLE_PAIRS
        for one, other in (pair, pair[::-1])
        if env_value(one) and not env_value(other)
    ]
    if (configured := env_value("AWS_SHARED_CREDENTIALS_FILE")) and not os.path.exists(profile.credentials.path):
        notes.append(f"AWS_SHARED_CREDENTIALS_FILE names {configured[:200]}, which does not exist")
    elif os.path.exists(profile.credentials.path) and not profile.credentials.sections:
        notes.append(f"The file {profile.credentials.path} is empty")
    notes += _profile_problems(profile.credentials, profile.name, is_for_keys=True)
    notes += _profile_problems(profile.config, profile.name, is_for_keys=False)
    return "".join(f". {each}" for each in notes)


def _profile_problems(file: ProfileFile, name: str, *, is_for_keys: bool) -> Iterator[str]:
    section, where = file.profile(name), f"Profile {name!r} of {file.path}"
    if section is None:
        if others := ", ".join(repr(each[:80]) for each in file.profile_names()[:8]):
            yield f"The file {file.path} has no profile {name!r}, only {others}; select one with AWS_PROFILE"
    elif setting := next((each for each in _UNSUPPORTED if each in section), None):
        yield f"{where} has {setting}, but only stored keys are supported; `aws configure export-credentials` prints them"
    elif is_for_keys or any(get_close_matches(key, section, cutoff=0.8) for key in _KEYS):
        for key in _KEYS:
            # Only a similar name is quoted: a line with nothing but a secret can look like a setting.
            similar = get_close_matches(key, section.keys() - _KEYS, 1, 0.8)
            if key not in section:
                yield f"{where} has no {key}" + "".join(f", but has {each}" for each in similar)
            elif not section[key]:
                yield f"{where} has an empty {key}"


def find_web_identity(store: str, region: str = "") -> WebIdentity | None:
    """Return the environment's web identity, if any, for the store at this URL. Raises InvalidSpec."""
    role, token_file = env_value("AWS_ROLE_ARN"), env_value("AWS_WEB_IDENTITY_TOKEN_FILE")
    return user_web_identity(role, Path(token_file), "", store, region) if role and token_file else None


def user_web_identity(role_arn: str, token_file: Path, sts_endpoint: str, store: str, region: str = "") -> WebIdentity:
    """Return a web identity of the user. Without `sts_endpoint`, use the configured STS, or the regional one for a
    store at AWS. No other STS is guessed, because it receives the token. Raises InvalidSpec, OSError."""
    endpoint = sts_endpoint or _default_sts_endpoint(store, region)
    if not endpoint:
        raise InvalidSpec(
            "web identity: no STS is configured; set AWS_ENDPOINT_URL_STS, or webIdentity.stsEndpoint of the bank"
            " configuration file. For MinIO and Ceph it is the endpoint of the store",
            reason="CredentialsMissing",
        )
    session = env_value("AWS_ROLE_SESSION_NAME") or "cinderbank"
    return WebIdentity(role_arn, str(token_file.absolute()), endpoint, session, _host(endpoint) == _host(store))


def _default_sts_endpoint(store: str, region: str) -> str:
    profile = Profile.read()
    # A profile that describes another store must not get the token.
    is_same_store = _host(profile.settings.get("endpoint_url", "")) == _host(store)
    if configured := profile.endpoint("sts", takes_general=is_same_store):
        return configured
    if (aws := parse_s3_host(_host(store))) is None:
        return ""
    if not re.fullmatch(REGION, region := aws.region or region or _region(profile)):
        return AWS_STS
    return "https://" + regional_host("sts", region, is_fips=aws.is_fips)


def _region(profile: Profile) -> str:
    return env_value("AWS_REGION", "AWS_DEFAULT_REGION") or profile.settings.get("region", "")


def _host(url: str) -> str:
    with suppress(ValueError):
        return urlsplit(url).hostname or ""
    return ""


def key_in_file(content: bytes, where: str) -> str:
    """Return the one key that a file holds. Raises InvalidSpec, which shows none of the content."""
    key = decode_text(content, where).strip()
    if "\n" in key or key.startswith("aws_"):
        is_aws_file = "aws_access_key_id" in key.lower()
        remedy = "name it in AWS_SHARED_CREDENTIALS_FILE instead" if is_aws_file else "it must have only the key"
        kind = "an AWS credentials file" if is_aws_file else "a text of several lines"
        raise InvalidSpec(f"{where} is {kind}; {remedy}", reason="CredentialsMissing")
    return key


class StoreSettings(NamedTuple):
    """The S3 settings in the user's environment and AWS profile. A field is empty if it is not set."""

    endpoint: str
    region: str
    ca_file: str


def find_store_settings() -> StoreSettings:
    """Read the settings from the environment and the AWS profile. Raises InvalidSpec, OSError."""
    profile = Profile.read()
    ca_file = env_value("AWS_CA_BUNDLE") or profile.settings.get("ca_bundle", "")
    return StoreSettings(profile.endpoint("s3"), _region(profile), ca_file)


def aws_endpoint(region: str) -> str:
    """Return the endpoint of Amazon S3 that the variables and the profile select. Raises InvalidSpec, OSError."""
    profile = Profile.read()
    is_fips = profile.is_on("use_fips_endpoint")
    is_dualstack = profile.is_on("use_dualstack_endpoint") or profile.is_on("s3.use_dualstack_endpoint")
    if not (is_fips or is_dualstack):
        return AWS
    return "https://" + regional_host("s3", region or DEFAULT_REGION, is_fips=is_fips, is_dualstack=is_dualstack)


def split_url(url: str) -> tuple[str, str, list[tuple[str, str]]]:
    """Return bucket, prefix and query of s3://BUCKET/PREFIX?NAME=VALUE. Raises InvalidSpec."""
    path, _, query = url[len(SCHEME) :].partition("?")
    bucket, _, prefix = path.partition("/")
    if "@" in bucket or (":" in bucket and "@" in prefix):
        raise InvalidSpec(f"an s3:// URL must not contain credentials; {CREDENTIALS_HINT}")
    if not bucket:
        raise InvalidSpec("the s3:// URL has no bucket; write s3://BUCKET/PREFIX")
    return bucket, prefix.strip("/"), parse_qsl(query, keep_blank_values=True)
