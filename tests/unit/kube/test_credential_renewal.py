"""The credentials of a kubeconfig's plugin are renewed at their expiry and after a 401, on a real TLS connection."""

import base64
import hashlib
import json
import ssl
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler
from ipaddress import ip_address
from pathlib import Path

import pytest
import time_machine
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from cinderbank import cli
from cinderbank.client.advice import advice_for
from cinderbank.errors import KubeAuthRefused
from cinderbank.kube.client import connect_as_user
from cinderbank.kube.session import RENEWAL_PAUSE_SECONDS
from tests.fakes.http_server import LoopbackServer

KEY = ec.generate_private_key(ec.SECP256R1())
PEM = serialization.Encoding.PEM
KEY_TEXT = KEY.private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()).decode()
PLUGIN_VERSION = "client.authentication.k8s.io/v1"
WEBSOCKET_GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"


def certificate(name, extension):
    subject, issuer = (x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, each)]) for each in (name, "ca"))
    now, day = datetime.now(UTC), timedelta(days=1)
    made = x509.CertificateBuilder(issuer, subject, KEY.public_key(), x509.random_serial_number(), now - day, now + day)
    return made.add_extension(extension, False).sign(KEY, hashes.SHA256()).public_bytes(PEM).decode()


class Handler(BaseHTTPRequestHandler):
    """Like kube-apiserver, it checks the certificate of a connection for each request."""

    protocol_version = "HTTP/1.1"

    def do_GET(self):
        cluster, shown = self.server.cluster, self.connection.getpeercert()
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        user = shown["subject"][0][0][1] if shown else self.headers.get("Authorization", "").removeprefix("Bearer ")
        cluster.users.append(user)
        if not user:
            self.answer(403, {"message": 'User "system:anonymous" cannot get it'})
        elif user != cluster.accepted:
            self.answer(401, {"message": "Unauthorized"})
        elif "/exec" in self.path:
            self.execute()
        else:
            self.answer(200, {"type": "ADDED", "object": {}})

    do_POST = do_GET  # noqa: N815 - http.server's name

    def answer(self, status, body):
        data = json.dumps(body).encode() + b"\n"
        self.send_response(status)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    def execute(self):
        digest = hashlib.sha1((self.headers["Sec-WebSocket-Key"] + WEBSOCKET_GUID).encode(), usedforsecurity=False)
        self.send_response(101)
        self.send_header("Upgrade", "websocket")
        self.send_header("Connection", "Upgrade")
        self.send_header("Sec-WebSocket-Accept", base64.b64encode(digest.digest()).decode())
        self.send_header("Sec-WebSocket-Protocol", "v4.channel.k8s.io")
        self.end_headers()
        for message in (b"\x01done", b'\x03{"status": "Success"}'):
            self.wfile.write(bytes([0x82, len(message)]) + message)
        self.close_connection = True

    def log_message(self, *_):
        pass


class TlsCluster:
    def __init__(self, kind):
        self.kind, self.accepted, self.users = kind, "", []

    def issue(self, user, seconds=None):
        """From now on the plugin returns credentials of `user`, and the server accepts only those."""
        self.accepted, status = user, {"token": user}
        if self.kind == "certificate":
            made = certificate(user, x509.BasicConstraints(False, None))
            status = {"clientCertificateData": made, "clientKeyData": KEY_TEXT}
        if seconds is not None:
            status["expirationTimestamp"] = f"{datetime.now(UTC) + timedelta(seconds=seconds):%FT%TZ}"
        Path("issued").write_text(
            json.dumps({"apiVersion": PLUGIN_VERSION, "kind": "ExecCredential", "status": status})
        )

    def connect(self, seconds=None):
        self.issue("first", seconds)
        return connect_as_user("kubeconfig", None)[0]

    @property
    def plugin_runs(self):
        return len(Path("runs").read_text())


@pytest.fixture(params=["certificate", "token"])
def cluster(request, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("ca").write_text(certificate("ca", x509.BasicConstraints(True, None)))
    address = x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))])
    Path("server").write_text(certificate("api", address) + KEY_TEXT)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("server")
    tls.load_verify_locations("ca")
    tls.verify_mode = ssl.CERT_OPTIONAL
    server = LoopbackServer(Handler)
    server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    server.cluster = TlsCluster(request.param)
    plugin = {"apiVersion": PLUGIN_VERSION, "command": "sh", "args": ["-c", "printf x >> runs; cat issued"]}
    location = {"server": f"https://127.0.0.1:{server.server_port}", "certificate-authority": "ca"}
    kubeconfig = {
        "current-context": "garden",
        "contexts": [{"name": "garden", "context": {"cluster": "a", "user": "a"}}],
        "clusters": [{"name": "a", "cluster": location}],
        "users": [{"name": "a", "user": {"exec": plugin}}],
    }
    Path("kubeconfig").write_text(json.dumps(kubeconfig))
    threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
    yield server.cluster
    server.shutdown()
    server.server_close()


REQUESTS = {
    "read": lambda api: api.get("/x"),
    "create": lambda api: api.create("/x", {"a": 1}),
    "watch": lambda api: list(api.watch("/x", "1", 20)),
    "exec": lambda api: api.execute("/pod", "db", ["true"]),
}
each_request = pytest.mark.parametrize("send", REQUESTS.values(), ids=REQUESTS)


@each_request
def test_credentials_are_renewed_when_they_expire_and_not_before(cluster, send):
    api = cluster.connect(seconds=200)
    assert send(api) and send(api)
    cluster.issue("second", seconds=900)
    with time_machine.travel(time.time() + 201):
        assert send(api) and send(api)
    assert (cluster.users, cluster.plugin_runs) == (["first", "first", "second", "second"], 2)


@each_request
def test_a_request_is_repeated_with_new_credentials_after_a_401(cluster, send):
    api = cluster.connect()
    for user in ("second", "third"):
        cluster.issue(user)
        assert send(api)
    assert (cluster.users, cluster.plugin_runs) == (["first", "second", "second", "third"], 3)


def test_threads_share_one_renewal(cluster):
    api = cluster.connect()
    cluster.issue("second")
    with ThreadPoolExecutor(8) as pool:
        assert all(pool.map(api.get, ["/x"] * 8))
    assert cluster.plugin_runs == 2


def test_a_clock_that_is_ahead_does_not_start_the_plugin_for_each_request(cluster):
    api = cluster.connect(seconds=-60)
    assert api.get("/x") and api.get("/x")
    assert cluster.plugin_runs == 1


@pytest.mark.parametrize("does_plugin_fail", [False, True])
def test_a_renewal_that_does_not_help_is_repeated_after_a_pause(cluster, monkeypatch, does_plugin_fail):
    now = time.monotonic()
    monkeypatch.setattr(time, "monotonic", lambda: now)
    api = cluster.connect()
    cluster.accepted = "nobody"
    if does_plugin_fail:
        Path("issued").unlink()
    for _ in range(3):
        with pytest.raises(KubeAuthRefused) as refused:
            api.get("/x")
    assert "context 'garden'" in refused.value.message
    assert ("gave no credentials" in refused.value.message) == does_plugin_fail
    assert (set(cluster.users), cluster.plugin_runs) == ({"first"}, 2)
    cluster.issue("second")
    now += RENEWAL_PAUSE_SECONDS
    assert api.get("/x")


def test_a_command_blames_the_kubeconfig_and_not_keystone(cluster, capsys):
    cluster.issue("first")
    cluster.accepted = "nobody"
    assert cli.main(["wait", "backup/db", "--kubeconfig", "kubeconfig"]) == 66
    said = capsys.readouterr().err
    assert "KubernetesCredentialsRefused" in said and "log in again" in said
    assert "kubectl" in advice_for("KubernetesCredentialsRefused").action
