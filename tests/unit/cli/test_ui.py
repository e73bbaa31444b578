"""How `cinderbank ui` ends."""

import signal
import threading

import pytest

from cinderbank import cli
from tests.unit.cli.bank_config.test_temporary_credentials import kube  # noqa: F401


@pytest.fixture
def handlers():
    """Give the stop signals the handlers of a new process, and restore those of pytest afterwards."""
    usual = {signal.SIGINT: signal.default_int_handler, signal.SIGTERM: signal.SIG_DFL, signal.SIGHUP: signal.SIG_DFL}
    previous = {number: signal.signal(number, handler) for number, handler in usual.items()}
    yield
    for number, handler in previous.items():
        signal.signal(number, handler)


@pytest.mark.usefixtures("kube", "handlers")
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_a_signal_while_the_server_starts_also_stops_the_server(monkeypatch, number):
    start = threading.Thread.start
    servers = []

    def start_with_signal(thread):
        start(thread)
        if thread.name == "server":
            servers.append(thread)
            signal.raise_signal(number)

    monkeypatch.setattr(threading.Thread, "start", start_with_signal)
    assert cli.main(["ui"]) == 0
    [server] = servers
    server.join(5)
    assert not server.is_alive()
