"""Tests which namespaces and clouds get the operator's Ceph keys, with real clients and servers on loopback."""

import json
import ssl
from collections.abc import Iterator
from contextlib import ExitStack, closing
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from cinderbank.controllers.context.ceph import allowed_ceph_keys
from cinderbank.controllers.context.clouds import CloudCache, CloudClients
from cinderbank.errors import InvalidSpec, Unsupported
from cinderbank.kube.client import KubeSecret
from cinderbank.openstack.rate_limit import RateLimiter
from tests.fakes.ceph import KEYS, configured_cluster
from tests.unit.openstack import cloud as servers
from tests.unit.stores.s3.test_tls import write_certificate

pytestmark = pytest.mark.filterwarnings(
    "ignore::openstack.warnings.RemovedInSDK50Warning", "ignore::urllib3.exceptions.InsecureRequestWarning"
)


class TlsCloud(servers.ScriptedCloud):
    def __init__(self, folder: Path) -> None:
        super().__init__()
        folder.mkdir()
        certificate, key = write_certificate(folder)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, key)
        self._server.socket = tls.wrap_socket(self._server.socket, server_side=True, do_handshake_on_connect=False)
        self.url, self.cacert = self.url.replace("http:", "https:"), certificate.read_bytes()

    def name_services_of(self, other: servers.ScriptedCloud) -> None:
        self.login = servers.Answer(201, other._token(), {"X-Subject-Token": "token"})


class CephClouds:
    """The cloud that the administrator trusts, and another one without TLS that states the same project."""

    def __init__(self, folder: Path, at_end: ExitStack) -> None:
        self.trusted, self.other = (
            at_end.enter_context(TlsCloud(folder / "tls")),
            at_end.enter_context(servers.ScriptedCloud()),
        )
        self.directory, self._versions = folder / "ceph", count()
        self.configure(self.trusted)
        (self.directory / "cacert").write_bytes(self.trusted.cacert)
        self._clouds = at_end.enter_context(closing(CloudCache(self, 8, folder / "authorities", RateLimiter(1000))))

    def configure(self, server: servers.ScriptedCloud, **changes: object) -> None:
        self.clusters = [configured_cluster(self.directory, f"{server.url}/identity/", **changes)]

    def find(self, namespace: str, name: str) -> KubeSecret:
        return KubeSecret(namespace, name, "uid", str(next(self._versions)), self._data)

    def open(self, server: servers.ScriptedCloud | None = None, cacert: bytes = b"", **changes: object) -> CloudClients:
        entry = (server or self.trusted).clouds_yaml(**changes)
        self._data = {"clouds.yaml": json.dumps(entry).encode(), "cacert": cacert or self.trusted.cacert}
        return self._clouds.open("team", "openstack", "here")

    def keys(self, cloud: CloudClients, *, writes: bool = False) -> list[str]:
        return [each.key for each in allowed_ceph_keys(self.clusters, "team", cloud, writes)]

    def refusal(self, cloud: CloudClients, *, writes: bool = False) -> str:
        with pytest.raises(Unsupported) as refused:
            self.keys(cloud, writes=writes)
        assert refused.value.reason == "CephNotAllowed" and servers.PASSWORD not in refused.value.message
        return refused.value.message


@pytest.fixture
def site(tmp_path: Path) -> Iterator[CephClouds]:
    with ExitStack() as at_end:
        yield CephClouds(tmp_path, at_end)


def test_the_trusted_cloud_gets_the_key_for_its_direction_without_a_request(site: CephClouds) -> None:
    cloud = site.open(cacert=site.trusted.cacert.replace(b"\n", b"\r\n"))
    site.trusted.requests.clear()
    assert (site.keys(cloud), site.keys(cloud, writes=True)) == ([KEYS["read"]], [KEYS["write"]])
    assert not site.trusted.requests
    (site.directory / "write.keyring").unlink()
    assert "no write.keyring" in site.refusal(cloud, writes=True) and site.keys(cloud)


def test_one_cluster_must_list_both_the_namespace_and_the_keystone(site: CephClouds) -> None:
    cloud = site.open()
    site.configure(site.trusted, namespaces=["team-2"])
    assert "namespace team is not" in site.refusal(cloud)
    site.clusters.append(configured_cluster(site.directory, site.other.url, name="second"))
    assert "is not the authURL" in site.refusal(cloud)


@pytest.mark.parametrize("missing", ["cacert", "read.keyring", "ceph.conf"])
def test_a_cluster_with_an_incomplete_secret_is_left_out(site: CephClouds, tmp_path: Path, missing: str) -> None:
    [working] = site.clusters
    broken = configured_cluster(tmp_path / "broken", working.auth_url, name="broken")
    (broken.directory / "cacert").write_bytes(site.trusted.cacert)
    (broken.directory / missing).unlink()
    assert [each.name for each in allowed_ceph_keys([broken, working], "team", site.open(), False)] == [working.name]


def test_a_writer_also_searches_a_cluster_without_a_write_key(site: CephClouds, tmp_path: Path) -> None:
    [main] = site.clusters
    other = configured_cluster(tmp_path / "read-only", main.auth_url, name="other")
    (other.directory / "write.keyring").unlink()
    assert len(allowed_ceph_keys([other, main], "team", site.open(), True)) == 1  # it does not trust this cacert
    (other.directory / "cacert").write_bytes(site.trusted.cacert)
    keys = allowed_ceph_keys([other, main], "team", site.open(), True)
    assert [(each.key, each.is_search_only) for each in keys] == [(KEYS["write"], False), (KEYS["read"], True)]


@pytest.mark.parametrize("beside", [False, True])
def test_a_keystone_of_the_tenant_gets_no_key_and_shares_no_list(site: CephClouds, beside: bool) -> None:
    site.configure(site.trusted, allowHTTP=True)
    cloud = site.open(site.other, **({"auth_url": f"{site.trusted.url}/identity/v3"} if beside else {}))
    assert "is not the authURL" in site.refusal(cloud) and cloud.origin != site.open().origin


@pytest.mark.parametrize("service", ["block_storage", "block-storage", "volume", "volumev3"])
def test_a_cinder_of_the_tenant_gets_no_key_and_shares_no_list(site: CephClouds, service: str) -> None:
    site.configure(site.trusted, allowHTTP=True)
    cloud = site.open(**{f"{service}_endpoint_override": f"{site.other.url}/volume/v3"})
    assert cloud.cinder.url.startswith(site.other.url)
    assert "overrides an endpoint" in site.refusal(cloud) and cloud.origin != site.open().origin


def test_an_override_of_neutron_keeps_the_trust(site: CephClouds) -> None:
    assert not site.open(network_endpoint_override=site.other.url).has_endpoint_overrides


def test_other_spellings_of_an_override_have_no_effect(site: CephClouds) -> None:
    url = f"{site.other.url}/volume/v3"
    names = ("endpoint", "endpoint_override", "block_storage_endpoint", "block_store_endpoint_override")
    cloud = site.open(endpoint_overrides={"block-storage": url}, **dict.fromkeys(names, url))
    assert cloud.cinder.url.startswith(site.trusted.url) and not site.other.requests


@pytest.mark.parametrize("entry", [{"insecure": True}, {"verify": False}], ids=str)
def test_certificates_must_be_verified(site: CephClouds, entry: dict[str, Any]) -> None:
    cloud = site.open(**entry)
    assert "disables the verification" in site.refusal(cloud) and cloud.origin != site.open().origin


def test_a_cacert_that_windows_has_saved_is_trusted_and_reaches_the_job(site: CephClouds) -> None:
    cloud = site.open(cacert=site.trusted.cacert.decode().replace("\n", "\r\n").encode("utf-16"))
    assert site.keys(cloud) == [KEYS["read"]]
    assert cloud.for_job().authorities == site.trusted.cacert


def test_only_the_administrator_chooses_the_certificate_authorities(site: CephClouds, tmp_path: Path) -> None:
    own, _ = write_certificate(tmp_path)
    usual, extended = site.open(), site.open(cacert=site.trusted.cacert + own.read_bytes())
    assert "cacert differs" in site.refusal(extended) and extended.origin != usual.origin
    (site.directory / "cacert").unlink()
    assert "cacert differs" in site.refusal(usual)


@pytest.mark.parametrize("plain", ["Keystone", "Cinder"])
def test_http_needs_the_consent_of_the_administrator(site: CephClouds, plain: str) -> None:
    site.trusted.name_services_of(site.other)
    keystone = site.other if plain == "Keystone" else site.trusted
    cloud = site.open(keystone)
    site.configure(keystone)
    assert "allowHTTP" in site.refusal(cloud)
    site.configure(keystone, allowHTTP=True)
    assert site.keys(cloud) == [KEYS["read"]]


def test_a_malformed_keyring_is_named_and_not_quoted(site: CephClouds) -> None:
    (site.directory / "read.keyring").write_text(KEYS["read"])
    with pytest.raises(InvalidSpec, match=r"read\.keyring") as refused:
        site.keys(site.open())
    assert KEYS["read"] not in refused.value.message
