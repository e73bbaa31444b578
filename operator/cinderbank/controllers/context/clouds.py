"""Connects to the OpenStack cloud that a Secret describes, and caches its clients."""

from collections.abc import Collection
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from cinderbank.controllers.context.secrets import ensure_ca_file, require_secret
from cinderbank.errors import InvalidSpec, prefix_errors
from cinderbank.jobs.job import JobCloud
from cinderbank.kube.client import KubeSecret, KubeSecrets
from cinderbank.openstack.cinder import OpenStackCinder
from cinderbank.openstack.glance import OpenStackGlance
from cinderbank.openstack.key_manager import OpenStackKeyManager
from cinderbank.openstack.nova import OpenStackNova
from cinderbank.openstack.rate_limit import ProjectLists, RateLimiter
from cinderbank.openstack.session import Connection, LoginLimiter, connect, describe_connection, parse_cloud
from cinderbank.openstack.volume_groups import OpenStackGroups
from cinderbank.system.cache import Cache
from cinderbank.text.text_files import decode_pem

CLOUDS_YAML = "clouds.yaml"
CACERT = "cacert"


@dataclass(frozen=True, slots=True)
class CloudClients:
    """Clients for one project of one OpenStack cloud, and the Secret with its credentials."""

    connection: Connection
    cinder: OpenStackCinder
    glance: OpenStackGlance
    key_manager: OpenStackKeyManager
    name: str
    secret: KubeSecret
    auth_url: str
    project: str
    """Id of the project, region, and URL of Keystone."""
    has_endpoint_overrides: bool
    origin: str
    """A cache key of all settings that select the cloud and the project, and how the certificate is checked. Only
    Secrets that agree in all of them share listings, so that none can read or forge those of another project."""
    location: str = ""
    """Cloud, project and region, formatted for messages."""

    @property
    def nova(self) -> OpenStackNova:
        return OpenStackNova(self.connection)

    @property
    def groups(self) -> OpenStackGroups:
        return OpenStackGroups(self.connection)

    @property
    def authorities(self) -> bytes | None:
        """The CA certificates in the Secret, as the connection uses them."""
        content = self.secret.data.get(CACERT)
        return None if content is None else decode_pem(content, f"{self.secret}, {CACERT}")

    def for_job(self) -> JobCloud:
        return JobCloud(self.name, self.secret.data[CLOUDS_YAML], self.authorities, str(self.secret))


class CloudCache:
    """Caches one set of clients per cloud. A changed Secret gets new clients."""

    def __init__(self, secrets: KubeSecrets, size: int, authorities: Path, budget: RateLimiter) -> None:
        self._secrets = secrets
        self._ca_directory = authorities
        self._limiter = budget
        self._lists: Cache[str, ProjectLists] = Cache(size)
        self._cache: Cache[tuple[str, str, str, str], CloudClients] = Cache(size, lambda each: each.connection.close())
        self._log_ins = LoginLimiter(size)

    def open(self, namespace: str, secret_name: str, cloud_name: str) -> CloudClients:
        """Return cached clients. Raises InvalidSpec (SecretNotFound, ...), AuthRefused, Unavailable, Forbidden."""
        secret = require_secret(self._secrets, namespace, secret_name)
        if CLOUDS_YAML not in secret.data:
            raise InvalidSpec(
                f"Secret {namespace}/{secret_name} has no key {CLOUDS_YAML}; put the file there under that key."
                f" Its keys are: {', '.join(sorted(secret.data)[:20]) or 'none'}",
                reason="SecretKeyMissing",
            )
        key = (namespace, secret.uid, secret.resource_version, cloud_name)
        cacert: Path | None = None
        if CACERT in secret.data:
            cacert = ensure_ca_file(self._ca_directory, secret.data[CACERT], f"{secret}, {CACERT}")
        with prefix_errors(str(secret)):
            return self._cache.get(key, lambda: self._connect(secret, cloud_name, cacert))

    def projects(self) -> dict[str, tuple[OpenStackCinder, OpenStackGlance]]:
        return {cloud.project: (cloud.cinder, cloud.glance) for cloud in self._cache.values()}

    def close(self) -> None:
        self._cache.clear()

    def _connect(self, secret: KubeSecret, cloud_name: str, cacert: Path | None) -> CloudClients:
        entry = parse_cloud(secret.data[CLOUDS_YAML], cloud_name)
        connection = connect(
            entry,
            cacert=cacert,
            watch=lambda plugin: self._log_ins.watch(plugin, entry, str(secret), secret.uid, secret.resource_version),
            paced=partial(self._limiter.send, secret.namespace),
        )
        project_id = connection.session.get_project_id()
        settings = entry.model_dump(exclude={"name", "auth", "auth_type"})
        origin = repr((project_id, connection.session.verify, settings))
        lists = self._lists.get(origin, lambda: ProjectLists(self._limiter.count))
        cinder, glance = OpenStackCinder(connection, lists), OpenStackGlance(connection, lists=lists)
        return CloudClients(
            connection, cinder, glance, OpenStackKeyManager(connection),
            cloud_name, secret, entry.auth_url,
            f"{project_id} {entry.region_name or ''} {entry.auth_url}"[:1024],
            has_endpoint_overrides=entry.overrides_trusted_service, origin=origin, location=describe_connection(connection),
        )  # fmt: skip


def csi_trust_problem(cloud: CloudClients, trusted_auth_urls: Collection[str]) -> str | None:
    """Return why volumes of this cloud must not become PersistentVolumes; None if they may.

    The cluster's Cinder CSI driver uses its own credentials to work on a PersistentVolume's volume. Anyone who can
    write the Secret could name a cloud of their own that returns ids of other people's volumes. So an administrator
    lists the Keystone URLs that the driver uses, and the catalog of that Keystone says where Cinder is.
    """
    trusted = {url.rstrip("/") for url in trusted_auth_urls}
    where = f"{cloud.secret}, cloud {cloud.name!r}"
    if cloud.auth_url.rstrip("/") not in trusted:
        return (
            f"{where}: auth_url {cloud.auth_url} is not in the operator's CINDERBANK_CSI_AUTH_URLS, so "
            "its volumes must not become PersistentVolumes; if the Cinder CSI driver of this cluster uses "
            "that cloud, an administrator can add the URL to the chart's value settings.CINDERBANK_CSI_AUTH_URLS"
        )
    if cloud.has_endpoint_overrides:
        return (
            f"{where}: it overrides an endpoint of the catalog, so its volumes must not become PersistentVolumes;"
            " remove the ..._endpoint_override"
        )
    return None
