"""The CLI, the web UI and restores work with the Role (403) or the CRDs (404) of a release without VolumeStandby."""

import json
from dataclasses import fields

import pytest

from cinderbank import cli
from cinderbank.client.cluster import Cluster
from cinderbank.controllers.runs.standbys import KubeStandbys
from cinderbank.kube.client import connect_as_user
from cinderbank.kube.objects import VOLUME_RESTORE, VOLUME_STANDBY, Key
from cinderbank.kube.paths import object_path
from cinderbank.restore.standby_state import StandbyMode
from cinderbank.restore.steps import RestoreContext
from cinderbank.runs.state import Phase
from cinderbank.ui.object_cache import FORBIDDEN_RETRY_SECONDS, KindCache
from tests.crash.simulation import RestoreSimulation, run
from tests.fakes.context import FakeContext
from tests.fakes.kube_server import WatchedKube, serving
from tests.ui import samples
from tests.unit.cli.conftest import bank_file  # noqa: F401  a fixture

pytestmark = pytest.mark.usefixtures("bank_file")


@pytest.fixture(params=[403, 404])
def kube(request, tmp_path, monkeypatch):
    monkeypatch.delenv("CINDERBANK_BANK_FILE")
    with serving(found := WatchedKube()) as kubeconfig:
        (tmp_path / "kubeconfig").write_text(json.dumps(kubeconfig))
        for raw in (samples.bank(), samples.made("db", 2)):
            found.put(object_path(raw["kind"], "shop", raw["metadata"]["name"]), raw)
        found.refused_plurals["volumestandbys"] = request.param
        yield found


def command(words):
    return cli.main([*words.split(), "-n", "shop", "--kubeconfig", "kubeconfig"])


@pytest.mark.parametrize(("words", "code"), [("get", 0), ("describe main", 0), ("doctor", 1)])
def test_a_command_for_all_kinds_prints_what_it_would_without_a_standby(kube, capsys, words, code):
    """`doctor` finds that no operator runs."""
    assert command(f"{words} -o json") == code
    refused = capsys.readouterr().out
    kube.refused_plurals.clear()
    assert command(f"{words} -o json") == code
    assert "main" in refused and refused == capsys.readouterr().out


@pytest.mark.parametrize("words", ["get standbys", "describe standby/main"])
def test_a_command_for_standbys_fails(kube, words):
    assert command(words) != 0


@pytest.mark.parametrize("everywhere", [False, True])
def test_the_web_ui_has_an_empty_list_and_no_error(kube, everywhere):
    api, _ = connect_as_user("kubeconfig", None)
    standbys = KindCache(Cluster(api, "shop"), VOLUME_STANDBY, everywhere=everywhere)
    assert standbys.run_once() >= FORBIDDEN_RETRY_SECONDS
    assert (standbys.is_served, standbys.error, standbys.items) == (False, None, {})
    kube.refused_plurals.clear()
    standbys._list()
    assert standbys.is_served


def test_a_restore_completes(kube):
    context, key = FakeContext(api=connect_as_user("kubeconfig", None)[0]), Key(VOLUME_RESTORE, "shop", "db", "uid")

    class InCluster(RestoreSimulation):
        def world(self):
            world = super().world()
            usual = {each.name: getattr(world, each.name) for each in fields(world)}
            return RestoreContext(**usual, standbys=KubeStandbys(context, key, StandbyMode.AUTO, "main", "project", {}))

    simulation = run(InCluster())
    assert simulation.stored.record.state.outcome.phase is Phase.COMPLETED
    assert [each.content for each in simulation.cloud.volumes.values()] == ["data"]
