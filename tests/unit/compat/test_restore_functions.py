"""The released functions of `cinderbank restore` that today's code no longer calls."""

import json
from argparse import Namespace
from pkgutil import resolve_name
from types import SimpleNamespace

import pytest

from cinderbank.cli.command import parse
from cinderbank.cli.restore.command import restore
from cinderbank.client.cluster import Cluster
from cinderbank.client.restore.dry_run import PlannedRestore
from cinderbank.errors import InvalidSpec
from tests.fakes.kube import FakeKube

agreement, swaps = resolve_name("cinderbank.cli.agreement"), resolve_name("cinderbank.cli.swap")
RESTORE = {"kind": "VolumeRestore", "metadata": {"name": "plan"}, "spec": {}}
GOOD = PlannedRestore("good", RESTORE | {"status": {"conditions": [{"type": "Ready", "status": "True"}]}})
BAD = PlannedRestore("bad", RESTORE)


def agreed(plans, *words):
    return agreement.agreed({each.label: {} for each in plans}, lambda _: plans, parse("restore", restore, words))


def test_agreed_returns_the_restores_to_start_and_the_exit_code():
    assert agreed([GOOD], "--yes") == ([GOOD], 0)
    assert agreed([GOOD], "--dry-run") == ([], 0)
    assert agreed([GOOD, BAD], "--yes") == ([], 1)
    assert agreed([GOOD, BAD], "--yes", "--all") == ([GOOD], 1)
    with pytest.raises(InvalidSpec, match="for one volume"):
        agreed([GOOD, BAD], "--name", "one")


def test_show_plan_prints_rows_and_problems(capsys):
    agreement.show_plan([GOOD, BAD], Namespace(dry_run=True, output="json"))
    shown = json.loads(capsys.readouterr().out)
    assert len(shown["plan"]) == 1 and [each["name"] for each in shown["problems"]] == ["bad"]


@pytest.mark.parametrize(("specs", "code"), [(None, 0), ({}, 1), ({"data": {}}, 0)])
def test_swap_takes_the_proposal_of_its_caller(specs, code, capsys):
    arguments = parse("restore", restore, ["--claim", "data", "--replace", "--dry-run"])
    proposal = None if specs is None else swaps.Proposal(specs, "claim", [{"claim": it} for it in specs], [])
    assert swaps.swap(Cluster(FakeKube(), "team"), arguments, lambda _: proposal) == code
    assert ("Pods that restart" in capsys.readouterr().out) == bool(specs)


def test_the_proposal_decides_whether_a_swap_is_possible():
    arguments = parse("restore", restore, ["--claim", "data", "--replace", "--dry-run"])
    proposal = swaps.Proposal({"data": {}}, "claim", [], [BAD])
    assert swaps.swap(Cluster(FakeKube(), "team"), arguments, lambda _: proposal) == 0


def test_the_arguments_need_not_come_from_argparse():
    arguments = SimpleNamespace(dry_run=False, yes=True)
    assert agreement.agreed({"good": {}}, lambda _: [GOOD], arguments) == ([GOOD], 0)


def test_the_members_of_servers_are_listed_under_the_released_path():
    assert resolve_name("cinderbank.client.servers:members_in_cluster")(Cluster(FakeKube(), "team"), "main") == []
