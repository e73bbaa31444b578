"""Reads the user's profile of the AWS CLI, and resolves endpoints as the CLI does. A test compares this with botocore.

Where the CLI would ignore a setting and connect to AWS instead of the user's own store, the profile is refused.
Nothing here opens a connection or runs a program.
"""

import configparser
import os
import re
from dataclasses import dataclass
from difflib import get_close_matches
from pathlib import Path

from cinderbank.errors import InvalidSpec
from cinderbank.text.text_files import read_text

MAX_FILE_BYTES = 1 << 20
Section = dict[str, str]
_MISPLACED = re.compile(r"(?:s3(?:api)?\.)?(?:aws_)?(?:s3_)?endpoint(?:[-_]?url)?(?:_s3)?")
_ENDPOINT_KEYS = ("endpoint_url", "services")
_REMEDY = "correct it, or name the store in AWS_ENDPOINT_URL_S3"


def env_value(*names: str) -> str:
    return next(filter(None, (os.environ.get(name, "").strip() for name in names)), "")


@dataclass(frozen=True, slots=True, repr=False)
class ProfileFile:
    """The credentials file or the config file. A nested setting has a name such as s3.endpoint_url."""

    path: Path
    sections: dict[str, Section]

    @classmethod
    def read(cls, named_by: str, default: str) -> ProfileFile:
        """Parse the file in the variable `named_by`, or `default`. It may be missing. Raises InvalidSpec, OSError."""
        path = Path(os.path.expanduser(os.path.expandvars(os.environ.get(named_by) or default)))
        parser = configparser.RawConfigParser(inline_comment_prefixes=("#", ";"))
        try:
            parser.read_string(read_text(path, MAX_FILE_BYTES) if os.path.exists(path) else "")
        except configparser.Error as error:  # its text quotes the line
            line = getattr(error, "lineno", None) or next((number for number, _ in getattr(error, "errors", ())), "?")
            raise InvalidSpec(
                f"{path}: line {line} is repeated, or is neither [PROFILE] nor NAME = VALUE below one",
                reason="CredentialsMissing",
            ) from None
        return cls(path, {" ".join(map(_unquote, it.split(None, 1))): _flatten(parser[it]) for it in parser.sections()})

    def profile(self, name: str) -> Section | None:
        """Return the settings under [NAME] and [profile NAME], if any. The later section takes precedence."""
        found = [each for heading, each in self.sections.items() if heading in (name, f"profile {name}")]
        return {key: value for each in found for key, value in each.items()} if found else None

    def profile_names(self) -> list[str]:
        return [it.removeprefix("profile ") for it in self.sections if not it.startswith(("services ", "sso-session "))]


def _flatten(section: configparser.SectionProxy) -> Section:
    settings = {}
    for name, value in section.items():
        first, *nested = value.split("\n")
        settings[name] = _unquote(first)
        for key, _, text in (line.partition("=") for line in nested if line):
            settings[f"{name}.{key.strip().lower()}"] = _unquote(text)
    return settings


def _is_misspelled(name: str) -> bool:
    key = name.removeprefix("s3.")
    return "." not in key and key not in _ENDPOINT_KEYS and bool(get_close_matches(key, _ENDPOINT_KEYS, cutoff=0.85))


def _unquote(text: str) -> str:
    return re.sub(r"""^(["'])(.*)\1$""", r"\2", text.strip())


@dataclass(frozen=True, slots=True, repr=False)
class Profile:
    name: str
    named_by: str
    """The environment variable that selects it; empty for the default profile."""
    credentials: ProfileFile
    config: ProfileFile

    @classmethod
    def read(cls) -> Profile:
        """Read the profile that the environment selects. Raises InvalidSpec, OSError."""
        named_by = next(filter(env_value, ("AWS_PROFILE", "AWS_DEFAULT_PROFILE")), "")
        return cls(
            env_value(named_by) if named_by else "default",
            named_by,
            ProfileFile.read("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials"),
            ProfileFile.read("AWS_CONFIG_FILE", "~/.aws/config"),
        )

    @property
    def settings(self) -> Section:
        return (self.config.profile(self.name) or {}) | (self.credentials.profile(self.name) or {})

    def is_on(self, setting: str) -> bool:
        return (env_value(f"AWS_{setting.upper()}") or self.settings.get(setting, "")).lower() == "true"

    def endpoint(self, service: str, *, takes_general: bool = True) -> str:
        """Return the configured endpoint of s3 or sts; empty if that of AWS is meant. Without `takes_general`, the
        profile's endpoint_url for all services is left out. Raises InvalidSpec."""
        nested = f"{service}.endpoint_url"
        url = (
            env_value(f"AWS_ENDPOINT_URL_{service.upper()}", "AWS_ENDPOINT_URL")
            or self._services_section().get(nested)
            or self.settings.get(nested)
            or (self.settings.get("endpoint_url", "") if takes_general else "")
        )
        if url and self.is_on("ignore_configured_endpoint_urls"):
            raise InvalidSpec(
                f"an endpoint of {service.upper()} is configured, but AWS_IGNORE_CONFIGURED_ENDPOINT_URLS or"
                f" ignore_configured_endpoint_urls of profile {self.name!r} is true; remove one of the two"
            )
        if not url and service == "s3":
            self._require_aws_is_meant()
        return url

    def _services_section(self) -> Section:
        if not (name := self.settings.get("services")):
            return {}
        if not (found := self.config.sections.get(f"services {name}")):
            raise InvalidSpec(
                f"profile {self.name!r} has services = {name[:80]!r}, but that section of {self.config.path} is missing"
                f" or empty; {_REMEDY}"
            )
        return found

    def _require_aws_is_meant(self) -> None:
        if self.named_by and self.config.profile(self.name) is None and self.credentials.profile(self.name) is None:
            raise InvalidSpec(
                f"{self.named_by} is {self.name!r}, but neither {self.config.path} nor {self.credentials.path} has that"
                f" profile; {_REMEDY}",
                reason="CredentialsMissing",
            )
        for name, value in (self.settings | self._services_section()).items():
            is_misindented = name.endswith(".endpoint_url") and self.settings.get(name.partition(".")[0])
            if "://" in name:  # an indented line without `=`
                raise InvalidSpec(
                    f"profile {self.name!r} or its services section has a URL on a line of its own, or without `=` before"
                    f" it, below {name.partition('.')[0][:80]}; {_REMEDY}"
                )
            if value and (is_misindented or _MISPLACED.fullmatch(name) or _is_misspelled(name)):
                raise InvalidSpec(
                    f"profile {self.name!r} or its services section has {name[:80]}, which the AWS CLI does not read. It"
                    f" must be endpoint_url in the profile, or indented below `s3 =` in the section; {_REMEDY}"
                )
