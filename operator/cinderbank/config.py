"""The settings of the operator, read from environment variables at start. An invalid value or an unknown CINDERBANK_
name stops the start, so that a misspelled setting does not go unnoticed."""

import json
import re
from collections.abc import Mapping
from importlib.metadata import version
from ipaddress import IPv4Network, IPv6Network
from pathlib import Path
from typing import Annotated, Any, Literal

from pydantic import BaseModel, ConfigDict, Field, ValidationError, field_validator

from cinderbank.text.docstrings import field_docstrings
from cinderbank.text.patterns import ENDPOINT_PATTERN, ROLE_PATTERN

ENV_PREFIX = "CINDERBANK_"

# For a Service named "cinderbank-x", the kubelet sets CINDERBANK_X_PORT=tcp://... and similar variables in every Pod of
# its namespace (enableServiceLinks). These are neither our settings nor misspelled ones.
_LINK_VARIABLE = re.compile(r"_(SERVICE_HOST|SERVICE_PORT(_[A-Z0-9_]+)?|PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)$")
_LINK_VALUE = re.compile(r"^(tcp|udp|sctp)://")
Namespace = Annotated[str, Field(pattern=r"^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$")]
RoleOfNamespace = Annotated[str, Field(pattern=rf"^[a-z0-9][-a-z0-9]{{0,62}}={ROLE_PATTERN[1:]}")]

_VARIABLE_NAMES = {"max_concurrent_reconciliations": "MAX_CONCURRENT_TICKS"}
"""The variables that are not named after their field."""

LogFormat = Literal["json", "text"]
LogLevel = Literal["debug", "info", "warning", "error"]
DEFAULT_CLOUD_REQUESTS_PER_SECOND = 10

PositiveSeconds = Annotated[float, Field(gt=0, le=86_400)]


class CephCluster(BaseModel, frozen=True, extra="forbid"):
    """One entry of CINDERBANK_CEPH_CLUSTERS."""

    name: Namespace
    auth_url: str = Field(alias="authURL", pattern=ENDPOINT_PATTERN)
    namespaces: tuple[Namespace, ...] = Field(min_length=1)
    pools: tuple[Annotated[str, Field(min_length=1)], ...] = Field(default=("volumes",), min_length=1)
    directory: Path
    allow_http: bool = Field(alias="allowHTTP", default=False)

    @property
    def conf(self) -> Path:
        return self.directory / "ceph.conf"

    def keyring(self, *, writes: bool) -> Path:
        return self.directory / ("write.keyring" if writes else "read.keyring")


class Settings(BaseModel):
    """All settings. Each field is the environment variable CINDERBANK_<NAME IN CAPITALS>."""

    model_config = ConfigDict(frozen=True, extra="forbid", defer_build=True)

    namespaces: tuple[Namespace, ...] = ()
    """Comma-separated list of namespaces to serve. If empty, the operator serves the whole cluster. With a list, it
    needs no RBAC permissions outside these namespaces."""
    log_format: LogFormat = "json"
    """Log format. `json` writes one JSON object per line, and `text` is human-readable."""
    log_level: LogLevel = "info"
    """Minimum log level: `debug`, `info`, `warning` or `error`."""
    # The kubelet and Prometheus connect from outside of the Pod.
    listen_address: str = Field(default="::", min_length=1)
    """Address on which /healthz, /readyz and /metrics are served. `::` means every IPv6 and IPv4 address."""
    listen_port: int = Field(default=8080, ge=0, le=65_535)
    """Port on which /healthz, /readyz and /metrics are served. The value 0 selects any free port."""
    max_concurrent_reconciliations: int = Field(default=8, ge=1, le=64)
    """Maximum number of concurrent reconciliations. Each uses one thread and a few API calls. Volume data is
    transferred by jobs, which do not count toward this limit."""
    job_runner: Literal["auto", "kubernetes", "processes"] = "auto"
    """Where transfers, checks and garbage collection run. With `kubernetes`, they run on any node as Jobs in the
    operator's namespace, created from the PodTemplate `cinderbank-job`, and survive a restart of the operator. With
    `processes`, they run in the operator's Pod and stop with it. `auto` selects `kubernetes` if the operator runs in a
    Pod, and otherwise `processes`."""
    max_concurrent_transfers: int | None = Field(default=None, ge=1, le=1000)
    """Maximum number of concurrent transfers of one namespace. docs/reference/timeouts.md has the limits that follow
    from it. Defaults to 8 with Kubernetes Jobs and 2 with processes. Each transfer uses about 180 MiB of memory, or
    more if that pays off; see docs/sizing.md."""
    resync_interval_seconds: PositiveSeconds = 600
    """Interval at which all custom resources are listed, to find changes that a watch has missed. A watch that is
    interrupted for too long loses deletions."""
    blocked_retry_seconds: PositiveSeconds = 60
    """Interval at which a missing or invalid Secret is read again while objects wait for it. Unless a backup, a restore
    or a BackupBank waits, it grows up to 10 minutes while the Secret stays unchanged. A change of a BackupBank triggers a retry at once."""
    kube_connect_timeout_seconds: PositiveSeconds = 5
    """Timeout for connecting to the Kubernetes API."""
    kube_read_timeout_seconds: PositiveSeconds = 30
    """Timeout for a response from the Kubernetes API."""
    connection_cache_size: int = Field(default=64, ge=1, le=10_000)
    """Maximum number of OpenStack connections, and of S3 clients, that are kept open. Unless you set it, up to two more
    S3 clients are kept for each namespace that has BackupBanks."""
    cloud_requests_per_second: float = Field(default=DEFAULT_CLOUD_REQUESTS_PER_SECOND, ge=1, le=10_000)
    """Rate limit in requests per second for each OpenStack endpoint (host and port), shared by all namespaces. After an
    idle period, a burst of that many additional requests is allowed. Public clouds allow a project about 20 requests
    per second, and the default leaves half of that for other clients, such as the Cinder CSI driver. See
    docs/reference/timeouts.md."""
    shutdown_grace_seconds: PositiveSeconds = 20
    """How long the operator waits for current work after SIGTERM. The grace period of the Pod must be longer."""

    csi_auth_urls: tuple[str, ...] = ()
    """Comma-separated Keystone URLs (`auth_url` in clouds.yaml) of the clouds whose volumes may become
    PersistentVolumes (spec.target.persistentVolumeClaim of a VolumeRestore). List those that this cluster's Cinder CSI
    driver uses. If empty, no cloud is allowed. See docs/restore-pvc.md."""
    devices: bool = False
    """If `true`, Jobs read and write volumes as block devices where possible. It requires Kubernetes Jobs,
    `CINDERBANK_CSI_AUTH_URLS` and the RBAC permissions in deploy/devices.yaml. The chart's value `devices.enabled` sets
    it and grants the permissions. See docs/transport.md."""
    ceph_clusters: tuple[CephCluster, ...] = ()
    """The Ceph clusters for the Ceph transport, as a JSON list. Each has `name`, `authURL` (the Keystone of its cloud),
    `namespaces` (which may use it), `directory` (with ceph.conf, read.keyring, and optionally write.keyring and cacert),
    and optionally `pools` and `allowHTTP`. The chart's value `ceph.clusters` sets it. See docs/ceph.md."""
    cross_az_attach: bool = False
    """If `true`, the Device transport is used even if no node is in the availability zone of the volume. Set it if Nova
    has `cross_az_attach` enabled, as in clouds with different zones for volumes and servers."""
    denied_networks: tuple[IPv4Network | IPv6Network, ...] = ()
    """Comma-separated networks, such as `10.96.0.0/12`, in which OpenStack and S3 endpoints are denied. List those that
    the operator can reach but its users should not. See docs/security.md."""
    allow_loopback: bool = False
    """If `true`, an OpenStack or S3 endpoint may have a loopback address, such as a proxy in the operator's Pod. This
    requires `CINDERBANK_JOB_RUNNER=processes`, because Jobs run in separate Pods."""
    web_identity_roles: tuple[RoleOfNamespace, ...] = ()
    """Comma-separated `NAMESPACE=ARN` pairs, which list the roles that the BackupBanks of a namespace may assume with
    the operator's token (spec.s3.webIdentity). If empty, no role is allowed. The chart's value `webIdentity.roles` sets
    it. See docs/credentials.md."""
    sts_endpoints: tuple[Annotated[str, Field(pattern=ENDPOINT_PATTERN)], ...] = ()
    """Comma-separated STS URLs to which the web identity token may be sent, such as
    `https://sts.eu-west-1.amazonaws.com`. The first one is the default for BackupBanks. The chart's value
    `webIdentity.stsEndpoints` sets it."""
    web_identity_token_file: str = Field(default="/run/cinderbank-identity/token", pattern="^/")
    """Path of the web identity token in the Pods of the operator and its Jobs. The audience of the token must not be
    the Kubernetes API."""

    @field_validator(
        "namespaces", "csi_auth_urls", "denied_networks", "web_identity_roles", "sts_endpoints", mode="before"
    )
    @classmethod
    def _split_at_commas(cls, value: object) -> object:
        if isinstance(value, str):
            return tuple(dict.fromkeys(part.strip() for part in value.split(",") if part.strip()))
        return value

    @field_validator("ceph_clusters", mode="before")
    @classmethod
    def _parse_json(cls, value: object) -> object:
        return json.loads(value or "[]") if isinstance(value, str) else value


class SettingsError(Exception):
    """Invalid settings. The message names the variable, its value and how to correct it."""


def installed_version() -> str:
    return version("cinderbank")


def env_variable_name(field: str) -> str:
    return ENV_PREFIX + _VARIABLE_NAMES.get(field, field.upper())


def load_settings(environ: Mapping[str, str], **overrides: Any) -> Settings:
    """Read the settings from `environ`, or raise SettingsError. `overrides` that are not None take precedence."""
    fields = {env_variable_name(field): field for field in Settings.model_fields}
    values: dict[str, Any] = {}
    for name, value in environ.items():
        if not name.startswith(ENV_PREFIX) or _is_service_link(name, value):
            continue
        if name not in fields:
            raise SettingsError(f"{name} is not a setting. Remove it, or use one of: {', '.join(sorted(fields))}")
        values[fields[name]] = value
    values.update({field: value for field, value in overrides.items() if value is not None})
    try:
        return Settings(**values)
    except ValidationError as error:
        raise SettingsError(_format_validation_error(error)) from error


def _is_service_link(name: str, value: str) -> bool:
    return bool(_LINK_VARIABLE.search(name) or (name.endswith("_PORT") and _LINK_VALUE.match(value)))


def _format_validation_error(error: ValidationError) -> str:
    lines = []
    for problem in error.errors():
        field = str(problem["loc"][0])
        name, value = env_variable_name(field), f"={problem['input']!r}"
        if field == "ceph_clusters":
            name += "".join(f"[{part}]" if isinstance(part, int) else f".{part}" for part in problem["loc"][1:])
            # Only the value of a known field is shown, because a key may have been pasted elsewhere.
            if len(problem["loc"]) < 3 or problem["type"] in ("missing", "extra_forbidden"):
                value = ""
        lines.append(
            f"{name}{value} is invalid: {problem['msg']}. "
            f"Description: {_setting_description(field)} "
            f"Remove it to use the default ({_format_default(Settings.model_fields[field].default)})."
        )
    return "\n".join(lines)


def render_settings_reference() -> str:
    """Return the content of docs/reference/settings.md, which `make crds` writes."""
    rows = [
        f"| `{env_variable_name(name)}` | {_format_default(field.default)} | {_setting_description(name)} |"
        for name, field in Settings.model_fields.items()
    ]
    return "\n".join(
        [
            "# Settings",
            "",
            "`cinderbank operator` reads these environment variables once, at startup. If it finds an invalid",
            "value, or a `CINDERBANK_` name that is not in this table, it exits with",
            "code 64. `cinderbank operator --help` lists the options that override some of them.",
            "",
            "| Variable | Default | Description |",
            "|---|---|---|",
            *rows,
            "",
        ]
    )


def _setting_description(field: str) -> str:
    return field_docstrings(Settings).get(field, "").replace("\n", " ")


def _format_default(value: object) -> str:
    return "not set" if value is None else "empty" if value == () else f"`{value}`"
