"""Streams the output of real processes through a WebSocket on loopback."""

import json
import os

import pytest

from cinderbank.errors import ResourceFailed, Unavailable
from cinderbank.kube import exec_stream
from cinderbank.kube.client import connect_as_user
from tests.fakes.exec_server import serving_exec


@pytest.fixture
def kubelet():
    with serving_exec() as found:
        yield found


@pytest.fixture
def run(kubelet, tmp_path):
    config = {
        "current-context": "here",
        "contexts": [{"name": "here", "context": {"cluster": "here"}}],
        "clusters": [{"name": "here", "cluster": {"server": f"http://127.0.0.1:{kubelet.port}"}}],
    }
    (tmp_path / "kubeconfig").write_text(json.dumps(config))
    api, _ = connect_as_user(str(tmp_path / "kubeconfig"), None)
    return lambda *command: b"".join(
        exec_stream.stream_output(api, "/pods/a", "files", list(map(os.fsencode, command)))
    )


@pytest.mark.parametrize(("size_bytes", "piece_bytes"), [(0, 1), (100, 7), (3 << 20, 32 << 10)])
def test_all_output_arrives_without_the_marker(run, kubelet, tmp_path, size_bytes, piece_bytes):
    kubelet.piece_bytes = piece_bytes
    data = os.urandom(size_bytes)
    (tmp_path / "data").write_bytes(data)
    assert run("cat", tmp_path / "data") == data


def test_arguments_stay_bytes(run):
    words = [b"caf\xe9", b"line\n\n", b"", b"$(id) `id` * 'a\"", b"\\c\\0101\\", b"%s", b"-n", b"\x017", b"x"]
    assert run("printf", r"%s\0", *words).split(b"\0")[:-1] == words


def test_a_failure_has_the_error_output(run):
    with pytest.raises(ResourceFailed, match="no luck"):
        run("sh", "-c", "echo partial; echo no luck >&2; exit 2")


def test_a_broken_connection_is_an_error(run, kubelet):
    kubelet.bytes_until_break = 100_000
    with pytest.raises(Unavailable):
        run("head", "-c", "1000000", "/dev/zero")


def test_a_silent_command_is_awaited_while_the_server_answers(run, kubelet, tmp_path, monkeypatch):
    monkeypatch.setattr(exec_stream, "PING_SECONDS", 0.05)
    monkeypatch.setattr(exec_stream, "_MAX_UNANSWERED_PINGS", 10)
    os.mkfifo(gate := tmp_path / "gate")
    pings = []

    def open_gate_late():
        pings.append(1)
        if len(pings) == 12:
            gate.write_text("late")

    kubelet.on_ping = open_gate_late
    assert run("cat", gate) == b"late"
    kubelet.answers_pings = False
    with pytest.raises(Unavailable, match="Timeout"):
        run("cat", gate)
    gate.write_text("ends the process")
