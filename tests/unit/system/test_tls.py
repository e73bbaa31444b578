"""Each client accepts a private CA that kubectl and curl accept, and refuses another CA and another host name."""

import ssl
from contextlib import closing
from dataclasses import replace
from ipaddress import ip_address

import pytest
import requests
import urllib3
from cryptography import x509
from kubernetes.client import Configuration
from urllib3.contrib.socks import SOCKSProxyManager

from cinderbank.kube.kubeconfig import KubeLogin
from cinderbank.kube.session import KubeSession
from cinderbank.kube.watch import _ConnectionInfo
from cinderbank.openstack.session import _bounded_http
from cinderbank.stores.s3.signed_http import create_pool
from cinderbank.system.tls import install_tls
from tests.fakes.s3_server import serving
from tests.unit.kube.test_credential_renewal import KEY_TEXT, certificate
from tests.unit.stores.s3.test_tls import write_certificate


def s3(server, ca_file, monkeypatch):
    with create_pool(replace(server.location(), ca_file=ca_file)) as pool:
        return pool.request("GET", server.url).status


def s3_by_the_environment(server, ca_file, monkeypatch):
    monkeypatch.delenv("AWS_CA_BUNDLE", raising=False)
    monkeypatch.setenv("SSL_CERT_FILE", ca_file)
    return s3(server, None, monkeypatch)


def openstack(server, ca_file, monkeypatch):
    with closing(_bounded_http(lambda url, send: send())) as http:
        return http.get(server.url, verify=ca_file).status_code


def kubernetes(server, ca_file, monkeypatch):
    session = KubeSession(lambda: KubeLogin(Configuration(server.url, ssl_ca_cert=ca_file), "anybody"))
    with session.client.rest_client.pool_manager as pool:
        return pool.request("GET", server.url).status


def watch(server, ca_file, monkeypatch):
    context = _ConnectionInfo(server=server.url, ca_path=ca_file).as_ssl_context()
    with urllib3.PoolManager(ssl_context=context, retries=False) as pool:
        return pool.request("GET", server.url).status


each_client = pytest.mark.parametrize("get", [s3, s3_by_the_environment, openstack, kubernetes, watch])
REFUSED = (urllib3.exceptions.SSLError, urllib3.exceptions.MaxRetryError, requests.exceptions.SSLError)


def server_for(address, folder):
    """Neither its certificate nor that of the CA in `folder` has `keyUsage` or a key identifier."""
    (folder / "ca").write_text(certificate("ca", x509.BasicConstraints(True, None)))
    names = x509.SubjectAlternativeName([x509.IPAddress(ip_address(address))])
    (folder / "server").write_text(certificate("server", names) + KEY_TEXT)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / "server")
    return serving(tls=context)


@each_client
def test_a_ca_without_extensions_is_accepted(get, tmp_path, monkeypatch):
    with server_for("127.0.0.1", tmp_path) as server:
        assert get(server, str(tmp_path / "ca"), monkeypatch) == 403  # the request is not signed


@each_client
def test_another_ca_is_refused(get, tmp_path, monkeypatch):
    other_ca, _ = write_certificate(tmp_path)
    with server_for("127.0.0.1", tmp_path) as server, pytest.raises(REFUSED, match="local issuer"):
        get(server, str(other_ca), monkeypatch)


@each_client
def test_a_certificate_of_another_host_is_refused(get, tmp_path, monkeypatch):
    with server_for("127.0.0.2", tmp_path) as server, pytest.raises(REFUSED, match="mismatch"):
        get(server, str(tmp_path / "ca"), monkeypatch)


def test_a_socks_proxy_is_not_bypassed():
    pools = install_tls(SOCKSProxyManager("socks5://127.0.0.1:1080"))
    assert pools.pool_classes_by_scheme == SOCKSProxyManager.pool_classes_by_scheme
