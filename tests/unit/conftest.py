"""Gives each test a kubeconfig of its own, and none of the person who runs the tests. Offers a fork server."""

import json
import os
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.unit import fork_server


@pytest.fixture(scope="session")
def kubeconfig_path(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Nothing listens at its cluster."""
    names = {"cluster": "here", "user": "here"}
    config = {
        "clusters": [{"name": "here", "cluster": {"server": "http://127.0.0.1:1"}}],
        "users": [{"name": "here", "user": {}}],
        "contexts": [{"name": "here", "context": {**names, "namespace": "here"}}],
        "current-context": "here",
    }
    path = tmp_path_factory.mktemp("kube") / "config"
    path.write_text(json.dumps(config))
    return path


@pytest.fixture(autouse=True)
def kubeconfig(kubeconfig_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """An operator outside of a cluster reads its own namespace from KUBECONFIG."""
    monkeypatch.setenv("KUBECONFIG", str(kubeconfig_path))


# A shared server would credit the time and the coverage of all files to the first one.
@pytest.fixture(scope="module" if "CINDERBANK_MEASUREMENTS" in os.environ else "session")
def forking_python(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    with fork_server.serving(tmp_path_factory.mktemp("fork-server")) as program:
        yield program


@pytest.fixture
def preloaded(forking_python: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Jobs and other processes that run `sys.executable -m cinderbank` need no time for imports."""
    monkeypatch.setattr(sys, "executable", str(forking_python))
