"""`cinderbank rollback` does the same as `restore --replace` and `restore --undo`."""

import re
import shlex

import pytest

from cinderbank.cli import main, registry
from cinderbank.cli.command import options_of, parse
from cinderbank.client.cluster import Cluster
from cinderbank.client.pvc.rollbacks import build_set_members, with_replace_mode
from cinderbank.kube.paths import object_path
from tests.fakes.kube import FakeKube

MORE = "--size-gib 5 --name n --site paris --tag a=b"
BY_LABEL = (
    "-l app=db --mixed-runs --bank far --credentials s/c --set transport=Raw"
    " --map-namespace a=team --map-class a=b --map-type c=d --map-zone e=f"
)
DIGESTS = {
    "--statefulset db --as-of '2 hours ago' --wait": "7610de62d1cc317c",
    f"--claim old/data --to-claim data --type ssd --zone z1 {MORE}": "3da85d02da4e2695",
    f"--pvc old/data --to-pvc data --volume-type ssd --availability-zone z1 {MORE}": "3da85d02da4e2695",
    BY_LABEL: "040bf65cf822a9c8",
    "--pvc wal --claim data --undo": "50f080cbf4a2957d",
    "restore/data-1 --undo": "3cd2c34a0e3bffb8",
}
"""The labels that `restore` put on its VolumeRestores before the aliases were added. They must never change."""


@pytest.mark.parametrize("command", ["restore", "rollback"])
@pytest.mark.parametrize(("words", "digest"), DIGESTS.items())
def test_an_interrupted_rollback_is_continued_by_either_command(command, words, digest, monkeypatch, capsys):
    kube = FakeKube()
    [raw] = build_set_members("interrupted", digest, {"data": with_replace_mode({}, "data", "old")}).values()
    raw["metadata"]["namespace"] = "team"
    kube.put(object_path("VolumeRestore", "team", name := raw["metadata"]["name"]), raw)
    for module in ("command", "granting"):
        monkeypatch.setattr(f"cinderbank.cli.restore.{module}.cluster_of", lambda _: Cluster(kube, "team"))
    monkeypatch.setattr("cinderbank.cli.backends.in_cluster._poll_states", lambda _, objects, *more: [objects])
    mode = ["--replace"] if command == "restore" and "--undo" not in words else []

    assert main([command, *shlex.split(words), *mode, "-n", "team"]) == 75

    said = capsys.readouterr().err
    assert f"it is in progress: restore/{name}" in said
    assert len(kube.objects) == 1
    hints = [registry.split(shlex.split(each)) for each in re.findall("`cinderbank (.+?)`", said)]
    assert {line.name for line in hints} == {"wait", "cancel"}
    for line in hints:
        assert parse(line.name, registry.load(line.name), line.arguments).namespace == "team"


def flags_of(command):
    return {flag for each in options_of(registry.load(command)) for flag in each.names if flag.startswith("-")}


def test_it_has_only_the_options_of_restore_that_apply():
    assert flags_of("rollback") < flags_of("restore")
    assert flags_of("rollback").isdisjoint({"--replace", "--reserve", "--all-pvcs", "--server", "--os-cloud"})


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("", "a rollback needs --pvc NAME"),
        ("db", "PVCs, not for 'db'"),
        ("--undo", "either one restore/NAME"),
        ("--undo --pvc a --mixed-runs", "--undo cannot be combined with --mixed-runs"),
        ("--undo restore/a --map-namespace a=b", "--undo cannot be combined with --map-namespace"),
        ("--undo restore/a --volume-type a", "--undo cannot be combined with --volume-type"),
        ("--statefulset db --pvc a", "--statefulset cannot be combined with --pvc"),
        ("--pvc a --set dryRun=true", "cannot be combined with a rollback"),
        ("--pvc a --bank bank.yaml", "a rollback needs a cluster"),
    ],
)
def test_its_errors_name_only_its_own_options(words, message, bank_file, capsys):
    assert main(["rollback", *words.split()]) == 64
    said = capsys.readouterr().err
    assert said.startswith("cinderbank rollback: ") and message in said
    assert set(re.findall(r"--[a-z-]+", said)) <= flags_of("rollback")
