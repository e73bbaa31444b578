"""Which requested drills are kept, and which a repeated command continues."""

from datetime import timedelta

from cinderbank.client.drill.continuation import outdated_drills
from cinderbank.client.drill.history import needless_drills
from cinderbank.kube.drill_records import PVC_ANNOTATION, drills_among
from tests.tables import for_each_row
from tests.ui.samples import NOW, ago, sample

VERIFIED = {"p": "True", "f": "False", "d": "False", "n": "Unknown", "r": "Unknown"}
"""Passed, failed for damage, found a difference, could not run, is running."""


def drills(letters, hours_ago=1, pvc="data"):
    """One drill a minute, each of another volume of the PVC. Their names are their positions."""
    found = []
    for position, letter in enumerate(letters):
        hours = hours_ago - position / 60
        status = {"conditions": [{"type": "Verified", "status": VERIFIED[letter]}]}
        status["source"] = {"volumeID": f"volume-{position}"}
        if letter != "r":
            status |= {"completionTime": ago(hours), "outcome": {"final": True}}
        if letter == "d":
            status["different"] = {"count": 1}
        raw = sample("VolumeRestore", str(position), hours, {"drill": True}, status)
        raw["metadata"]["annotations"] = {PVC_ANNOTATION: pvc}
        found.append(raw)
    return drills_among(reversed(found))


def positions(found):
    return sorted(int(each.metadata.name) for each in found)


@for_each_row(
    {
        "five passed ones stay": ("ppppppp", [0, 1]),
        "five failed ones stay": ("ffffff", [0]),
        "passed ones do not displace damage": ("fppppp", []),
        "damage does not displace a passed one": ("pfffff", []),
        "all differences stay": ("ddddddppppp", []),
        "the last attempt stays": ("pnnn", [1, 2]),
        "an attempt goes after a result": ("np", [0]),
        "an attempt stays while the next one runs": ("nr", []),
        "running ones stay and do not count": ("rpppppr", []),
    }
)
def test_old_drills_of_a_pvc(letters, deleted):
    assert positions(needless_drills(drills(letters), {"data"}, NOW)) == deleted


def test_each_pvc_and_each_volume_without_one_has_its_own_history():
    mixed = [*drills("p", hours_ago=9, pvc="logs"), *drills("ppppp"), *drills("pppppp", pvc="")]
    assert needless_drills(mixed, {"data", "logs"}, NOW) == []


@for_each_row(
    {
        "the PVC exists": ({"data"}, 900, []),
        "it was deleted, but an audit may ask": (set(), 399, []),
        "only the difference outlasts that": (set(), 401, [0, 1]),
    }
)
def test_drills_of_deleted_pvcs_expire(pvcs, days, deleted):
    assert positions(needless_drills(drills("pfd"), pvcs, NOW + timedelta(days=days))) == deleted


@for_each_row(
    {
        "no drills": ([], []),
        "the last one has ended today": ([*drills("pp", hours_ago=70), *drills("p", hours_ago=23)], []),
        "the command was given up": (drills("pf", hours_ago=25), [0, 1]),
        "a running one is never outdated": (drills("pr", hours_ago=25), [0]),
    }
)
def test_a_command_is_continued_for_a_day(unreported, outdated):
    assert positions(outdated_drills(unreported, NOW)) == outdated
