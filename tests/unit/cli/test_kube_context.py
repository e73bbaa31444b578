"""Tests that commands agree with kubectl about the cluster and about a manifest, and that plans name the context."""

import json
from contextlib import ExitStack
from pathlib import Path

import pytest

from cinderbank import cli
from cinderbank.cli import kube_context
from cinderbank.kube.paths import object_path
from cinderbank.text.mappings import deep_merge
from tests.fakes.kube_server import WatchedKube, serving
from tests.ui import samples


@pytest.fixture(autouse=True)
def clusters(bank_file, monkeypatch):
    """Each has a kubeconfig file and a context of its name."""
    found = {"staging": WatchedKube(), "production": WatchedKube()}
    objects = {
        "main": deep_merge(samples.bank(), {"spec": {"accessMode": "ReadWrite"}}),
        "failed": samples.backup("web", 1, fault="SnapshotFailed"),
    }
    with ExitStack() as stack:
        for context, kube in found.items():
            Path(context).write_text(json.dumps(stack.enter_context(serving(kube))).replace("here", context))
            for name, raw in objects.items():
                kube.put(
                    object_path(raw["kind"], "shop", name), deep_merge(raw, {"metadata": {"name": name, "uid": name}})
                )
        monkeypatch.setenv("KUBECONFIG", "staging:production")
        yield found


@pytest.fixture
def output_of(capsys):
    def run(words):
        cli.main([*words.split(), "-n", "shop"])
        return capsys.readouterr()

    return run


def test_the_first_current_context_gets_the_object(clusters, output_of):
    said = output_of("standby --all-volumes --site far")
    path = object_path("VolumeStandby", "shop", "far")
    assert [name for name, kube in clusters.items() if kube.get(path)] == ["staging"]
    assert said.out == "standby/far\n" and said.err.count("context 'staging'") == 1


def test_a_listing_names_the_context_only_if_the_files_disagree(output_of):
    assert "staging" in output_of("get backups").err
    assert "Warning" not in output_of("get backups --context staging").err


@pytest.mark.parametrize(
    "words",
    [
        "init",
        "init --failover-from main --site b",
        "backup --pvc db",
        "schedule --selector app=db",
        "standby --all-volumes --site far",
        "delete backup/failed",
        "retry backup/failed",
        "cancel backup/failed",
        "bank gc",
        "bank prune --keep-last 1",
    ],
)
def test_a_plan_names_the_context_once(output_of, words):
    said = output_of(f"{words} --dry-run --kubeconfig production")
    assert (said.out + said.err).count("production (127.0.0.1:") == 1, said


def test_a_question_and_a_json_plan_name_the_context(output_of):
    assert "(context staging) [y/N]" in output_of("delete backup/failed").err
    assert json.loads(output_of("backup --pvc db --dry-run -o json").out)["context"] == "staging"


def test_a_plan_without_the_cluster_names_no_context(cloud, capsys):
    """The command first looks for a BackupBank, and the default namespace has none."""
    assert cli.main(["backup", "v0", "--dry-run"]) == 0
    assert "staging" not in capsys.readouterr().out


def test_a_running_command_keeps_its_context(capsys):
    with kube_context.command_scope(has_plan=False):
        first, _ = kube_context.connect(None, None)
        switched = json.loads(Path("staging").read_text()) | {"current-context": "production"}
        Path("staging").write_text(json.dumps(switched))
        assert kube_context.connect(None, None)[0].address == first.address
    assert capsys.readouterr().err.count("Warning") == 1
    assert kube_context.connect(None, None)[0].context == "production"


@pytest.mark.parametrize(
    "words",
    [
        "standby n 1e3 --tag y=0o17 --site far -o yaml",
        "schedule n 1e3 y 0o17 --name daily -o yaml",
        'retry backup/failed --set tags={"n":"1e3","y":"0o17"} --dry-run',
    ],
)
def test_a_manifest_quotes_what_kubectl_would_not_read_as_text(output_of, words):
    said = output_of(words)
    assert all(f"'{text}'" in said.out for text in ("n", "1e3", "y", "0o17")), said
