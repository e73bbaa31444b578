"""The settings of the operator, read from environment variables at start.

An invalid value or an unknown CINDERBANK_ name stops the start. Otherwise a misspelled setting would have no effect,
and nobody would notice until it was needed.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Mapping
from contextlib import suppress
from importlib.metadata import PackageNotFoundError, version
from ipaddress import IPv4Network, IPv6Network
from pathlib import Path
from typing import Annotated, Any, Literal

from pydantic import BaseModel, ConfigDict, Field, ValidationError, field_validator

PREFIX = "CINDERBANK_"

# For a Service named "cinderbank-x", the kubelet sets CINDERBANK_X_PORT=tcp://... and similar variables in every Pod of
# its namespace (enableServiceLinks). These are neither our settings nor misspelled ones.
_SERVICE_LINK_NAME = re.compile(
    r"_(SERVICE_HOST|SERVICE_PORT(_[A-Z0-9_]+)?|PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)$"
)
_SERVICE_LINK_VALUE = re.compile(r"^(tcp|udp|sctp)://")
Namespace = Annotated[str, Field(pattern=r"^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$")]
ROLE_PATTERN = r"^arn:[A-Za-z0-9:/_+=.@-]+$"
ENDPOINT_PATTERN = r"^https?://([A-Za-z0-9._-]+|\[[0-9a-fA-F:]+\])(:[0-9]{1,5})?(/[A-Za-z0-9._~-]+)*/?$"
RoleOfNamespace = Annotated[str, Field(pattern=rf"^[a-z0-9][-a-z0-9]{{0,62}}={ROLE_PATTERN[1:]}")]

LogFormat = Literal["json", "text"]
LogLevel = Literal["debug", "info", "warning", "error"]
PositiveSeconds = Annotated[float, Field(gt=0, le=86_400)]


class Settings(BaseModel):
    """All settings. Each field is the environment variable CINDERBANK_<NAME IN CAPITALS>."""

    model_config = ConfigDict(frozen=True, extra="forbid", use_attribute_docstrings=True)

    namespaces: tuple[Namespace, ...] = ()
    """Comma-separated list of namespaces to serve. Empty: the whole cluster. With a list the operator needs no rights
    outside of these namespaces."""
    log_format: LogFormat = "json"
    """`json` writes one JSON object per line, `text` is for people."""
    log_level: LogLevel = "info"
    """Lowest level of log lines: `debug`, `info`, `warning` or `error`."""
    # The kubelet and Prometheus connect from outside of the Pod.
    listen_address: str = Field(default="::", min_length=1)
    """Address on which /healthz, /readyz and /metrics are served. `::` means every IPv6 and IPv4 address."""
    listen_port: int = Field(default=8080, ge=0, le=65_535)
    """Port on which they are served; 0 selects any free port."""
    max_concurrent_ticks: int = Field(default=8, ge=1, le=64)
    """Maximum number of custom resources that are processed at once. Each takes one thread and a few API calls; the
    data of volumes is moved by jobs."""
    job_runner: Literal["auto", "kubernetes", "processes"] = "auto"
    """Where transfers, checks and collections run. `kubernetes`: as Jobs in the operator's namespace, on any node, made
    from the PodTemplate `cinderbank-job`; they continue while the operator restarts. `processes`: in the operator's own
    Pod, and they end with it. `auto`: `kubernetes` if the operator runs in a Pod, else `processes`."""
    max_concurrent_transfers: int | None = Field(default=None, ge=1, le=1000)
    """Maximum number of transfers of one namespace that run at once; one more may run for another namespace. Other
    backups and restores wait in phase Queued. If not set: 8 as Kubernetes Jobs, 2 as processes. Each takes some 180
    MiB of memory, up to 400 with a distant store, and, while it moves data, more than one CPU if available."""
    resync_interval_seconds: PositiveSeconds = 600
    """Interval at which all custom resources are listed, to find changes that a watch has missed. A watch that is
    interrupted for too long loses deletions."""
    blocked_retry_seconds: PositiveSeconds = 60
    """Interval at which a missing or invalid Secret is read again while objects wait for it. The interval grows up to 10
    minutes while the Secret stays unchanged. A change of a BackupBank triggers a retry at once."""
    kube_connect_timeout_seconds: PositiveSeconds = 5
    """Timeout for connecting to the Kubernetes API."""
    kube_read_timeout_seconds: PositiveSeconds = 30
    """Timeout for an answer of the Kubernetes API."""
    connection_cache_size: int = Field(default=64, ge=1, le=10_000)
    """Maximum number of OpenStack connections, and of S3 clients, that are kept open."""
    cloud_requests_per_second: float = Field(default=10, ge=1, le=10_000)
    """Maximum number of requests per second to each endpoint (host and port) of an OpenStack cloud, of all namespaces
    together. After a pause, as many more are sent at once. It falls while the cloud answers 429, 503 or Retry-After. The
    default leaves half of the 20 that public clouds allow a project to others, such as the cluster's Cinder CSI driver.
    Raise it for a cloud without such limits."""
    shutdown_grace_seconds: PositiveSeconds = 20
    """How long the operator waits for current work after SIGTERM. The grace period of the Pod must be longer."""

    csi_auth_urls: tuple[str, ...] = ()
    """Comma-separated Keystone URLs (`auth_url` in clouds.yaml) of the clouds whose volumes may become
    PersistentVolumes (spec.target.persistentVolumeClaim of a VolumeRestore). List those that this cluster's Cinder CSI
    driver uses. Empty: none is allowed. See docs/kubernetes-volumes.md."""
    devices: bool = False
    """`true`: Jobs read and write volumes as block devices where they can, which for much data is faster than through
    Glance. It needs Kubernetes Jobs, `CINDERBANK_CSI_AUTH_URLS` and the rights in deploy/devices.yaml. The chart's value
    `devices.enabled` sets it and grants them. See docs/transport.md."""
    cross_az_attach: bool = False
    """`true`: a volume is used as a device even if no node is in its availability zone. Set it if Nova has
    `cross_az_attach`, as in clouds whose zones for volumes are not those for servers."""
    denied_networks: tuple[IPv4Network | IPv6Network, ...] = ()
    """Comma-separated networks, such as `10.96.0.0/12`, in which no cloud and no S3 store may be. List what the operator
    can reach and its users should not. Link-local addresses and the metadata services of clouds are always denied. See
    docs/security.md."""
    allow_loopback: bool = False
    """`true`: a cloud or an S3 store may be at a loopback address, such as a proxy in the operator's Pod. That needs
    `CINDERBANK_JOB_RUNNER=processes`, because Jobs have Pods of their own."""
    web_identity_roles: tuple[RoleOfNamespace, ...] = ()
    """Comma-separated pairs `NAMESPACE=ARN`: the roles that the BackupBanks of a namespace may assume with the operator's
    token (spec.s3.webIdentity). Empty: none. The chart's value `webIdentity.roles` sets it. See docs/credentials.md."""
    sts_endpoints: tuple[Annotated[str, Field(pattern=ENDPOINT_PATTERN)], ...] = ()
    """Comma-separated URLs to which that token may be sent, such as `https://sts.eu-west-1.amazonaws.com`. The first is
    for BackupBanks that name none. The chart's value `webIdentity.stsEndpoints` sets it."""
    web_identity_token_file: str = Field(default="/run/cinderbank-identity/token", pattern="^/")
    """The file with that token, in the Pods of the operator and of its Jobs. Its audience must not be the Kubernetes
    API."""

    status_writes_per_second: float | None = Field(default=None, gt=0, le=1000)
    """Deprecated: limit the operator with API Priority and Fairness of Kubernetes. Maximum number of status updates per
    second, of all objects together. If not set: no limit, or 5 if `CINDERBANK_STATUS_WRITE_BURST` is set."""
    status_write_burst: int = Field(default=20, ge=1, le=10_000)
    """Deprecated: limit the operator with API Priority and Fairness of Kubernetes. Number of status updates that may
    exceed `CINDERBANK_STATUS_WRITES_PER_SECOND` at once."""
    progress_interval_seconds: PositiveSeconds = 10
    """Deprecated: remove it, and the interval is 10 seconds. Least time between two status updates of an object that
    change only its progress."""

    @property
    def status_write_rate(self) -> float | None:
        """Status updates per second; None for no limit."""
        return self.status_writes_per_second or (5 if "status_write_burst" in self.model_fields_set else None)

    def warnings(self) -> list[str]:
        """One for each deprecated setting that is set, with its successor."""
        told = ((variable_name(name), _meaning(name)) for name in sorted(self.model_fields_set))
        return [f"{name} still works. {meaning}" for name, meaning in told if meaning.startswith("Deprecated")]

    @field_validator(
        "namespaces", "csi_auth_urls", "denied_networks", "web_identity_roles", "sts_endpoints", mode="before"
    )
    @classmethod
    def _split(cls, value: object) -> object:
        if isinstance(value, str):
            return tuple(dict.fromkeys(part.strip() for part in value.split(",") if part.strip()))
        return value


class SettingsError(Exception):
    """Invalid settings. The message names the variable, its value and how to correct it."""


def installed_version() -> str:
    """Return the version of the code that runs.

    A source tree answers from its pyproject.toml: the metadata of an editable installation is stale after `git pull`, and
    with PYTHONPATH it may belong to another installation.
    """
    parent = Path(__file__).resolve().parents[1]
    if parent.name == "operator":
        with suppress(OSError, ValueError, KeyError):
            project = tomllib.loads(parent.with_name("pyproject.toml").read_text("utf-8"))["project"]
            if project["name"] == "cinderbank":
                return str(project["version"])
    try:
        return version("cinderbank")
    except PackageNotFoundError:  # the package's directory alone was copied
        return "unreleased"


def variable_name(field: str) -> str:
    return PREFIX + field.upper()


def load_settings(environ: Mapping[str, str], **overrides: Any) -> Settings:
    """Reads the settings from the environment. `overrides` (command-line options) take precedence unless None.

    Raises SettingsError.
    """
    known = {variable_name(field): field for field in Settings.model_fields}
    values: dict[str, Any] = {}
    for name, value in environ.items():
        if not name.startswith(PREFIX) or _is_service_link(name, value):
            continue
        if name not in known:
            raise SettingsError(f"{name} is not a setting. Remove it, or use one of: {', '.join(sorted(known))}")
        values[known[name]] = value
    values.update({field: value for field, value in overrides.items() if value is not None})
    try:
        return Settings(**values)
    except ValidationError as error:
        raise SettingsError(_explain(error)) from error


def _is_service_link(name: str, value: str) -> bool:
    return bool(_SERVICE_LINK_NAME.search(name) or (name.endswith("_PORT") and _SERVICE_LINK_VALUE.match(value)))


def _explain(error: ValidationError) -> str:
    lines = []
    for problem in error.errors():
        field = str(problem["loc"][0])
        lines.append(
            f"{variable_name(field)}={problem['input']!r} is invalid: {problem['msg']}. "
            f"Description: {_meaning(field)} "
            f"Remove it to use the default ({_shown(Settings.model_fields[field].default)})."
        )
    return "\n".join(lines)


def settings_reference() -> str:
    """The content of docs/reference/settings.md, which `make crds` writes."""
    rows = [
        f"| `{variable_name(name)}` | {_shown(field.default)} | {_meaning(name)} |"
        for name, field in Settings.model_fields.items()
    ]
    return "\n".join(
        [
            "# Settings",
            "",
            "Environment variables of `cinderbank operator`, which reads them once, at start. With an invalid",
            "value, or a `CINDERBANK_` name that is not in this table, it does not start and ends with exit",
            "status 64. `cinderbank operator --help` lists the options that override some of them.",
            "",
            "| variable | default | description |",
            "|---|---|---|",
            *rows,
            "",
        ]
    )


def _meaning(field: str) -> str:
    return (Settings.model_fields[field].description or "").replace("\n", " ")


def _shown(value: object) -> str:
    return "not set" if value is None else "empty" if value == () else f"`{value}`"
