"""Tests how many clients of banks the operator keeps."""

import threading

import pytest

from cinderbank.app import Operator
from cinderbank.config import load_settings
from cinderbank.kube.paths import object_path
from tests.fakes.kube import FakeKube


@pytest.mark.parametrize(
    ("settings", "namespaces", "size"),
    [
        pytest.param({}, 100, 164, id="one for each namespace"),
        pytest.param({}, 1, 66, id="one team cannot enlarge it"),
        pytest.param({"CINDERBANK_CONNECTION_CACHE_SIZE": "64"}, 100, 64, id="a set size is kept"),
    ],
)
def test_the_cache_fits_the_namespaces(tmp_path, monkeypatch, settings, namespaces, size):
    (tmp_path / "namespace").write_text("here")
    monkeypatch.setattr("cinderbank.kube.client._POD_NAMESPACE", tmp_path / "namespace")
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    kube = FakeKube()
    operator = Operator(load_settings({"CINDERBANK_LISTEN_PORT": "0", **settings}), kube, tmp_path, threading.Event())
    operator._probes._server.server_close()
    for jobs in operator._runners:
        jobs.close()
    for number in range(100):
        metadata = {"namespace": f"team-{number % namespaces}", "name": f"bank-{number}"}
        body = {"kind": "BackupBank", "metadata": metadata, "spec": {}}
        operator._on_event(False, kube.put(object_path("BackupBank", *metadata.values()), body))
    assert operator._context.banks._cache._size == size
