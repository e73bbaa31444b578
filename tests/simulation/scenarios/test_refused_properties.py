"""Scenarios of restores whose cloud refuses an image property of `team/data`. `team/wal` has one of its old site.
The last ones are of backups for which a property is too long."""

import json

import pytest

from tests.simulation.support.two_sites import TwoSites

AT_A = "--context a -n team"
MOVE = "move --from a --to b -n team --yes"
REFUSED = ("PropertiesRefused", "release_notes", "--allow-incomplete")
NOT_BACKED_UP = ("PropertiesNotBackedUp", "license")


def prepare(clock, folder):
    sites = TwoSites(clock, folder)
    a, b = sites.a, sites.b
    a.deploy()
    a.install()
    b.add_namespace("team")
    b.install(bank={"site": "site-b"})
    sites.run()
    a.volume("team", "data").image_metadata.update(hw_disk_bus="scsi", release_notes="x" * 300)
    a.volume("team", "wal").image_metadata.update(img_signature="of site A")
    a.write("first")
    sites.back_up(a)
    for site in (a, b):
        site.cloud.longest_property = 255
    return sites


@pytest.mark.sweep
def test_a_restore_does_the_rest_and_fails(sites):
    done = sites.runs(f"restore {AT_A} --pvc data --to-pvc copy --yes --wait -o json", *REFUSED, code=1)
    [problem] = json.loads(done.out)["problems"]
    copy = sites.a.volume("team", "copy")
    assert (copy.content, copy.image_metadata) == ("team/data first", {"hw_disk_bus": "scsi"})
    sites.runs(f"wait {AT_A} {problem['name']}", *REFUSED, code=1)
    sites.runs(f"wait {AT_A} {problem['name']} --allow-incomplete")
    sites.runs(f"restore {AT_A} --pvc data --to-pvc other --yes --wait --allow-incomplete")


def test_a_property_of_the_old_site_is_no_loss(sites):
    sites.runs(f"restore {AT_A} --pvc wal --to-pvc copy --yes --wait")
    assert not sites.a.volume("team", "copy").image_metadata


def test_the_repeat_of_a_rollback_does_not_roll_back_again(sites):
    rollback = f"rollback {AT_A} -l app=db --yes"
    sites.runs(rollback, *REFUSED, code=1)
    sites.a.write("since the rollback")
    sites.runs(rollback, *REFUSED, code=1)
    sites.runs(f"{rollback} --allow-incomplete")
    assert sites.a.volume("team", "data").content == "team/data since the rollback"


def test_a_recovery_reserves_all_volumes_and_fails(sites):
    recovery = "restore --all-pvcs --context b -n team --yes"
    sites.runs(f"{recovery} --wait", *REFUSED, "Every volume is reserved", code=1)
    sites.runs(recovery, *REFUSED, code=1)
    sites.runs(f"{recovery} --wait --allow-incomplete")
    assert len(sites.b.restores()) == 2


def test_a_move_completes_and_fails(sites):
    sites.scale(0, sites.a)
    sites.runs(MOVE, *REFUSED, "Moved 2 PVCs", code=1)


@pytest.mark.sweep
def test_a_move_can_accept_the_loss(sites):
    sites.scale(0, sites.a)
    sites.runs(f"{MOVE} --allow-incomplete", "Moved 2 PVCs")


def add_long_property(sites):
    sites.a.volume("team", "wal").image_metadata.update(license="x" * 5000)


def test_a_backup_without_a_long_property_completes_and_fails(sites):
    add_long_property(sites)
    backup = f"backup {AT_A} --pvc wal --set hooks=[]"
    result = json.loads(sites.runs(f"{backup} --wait -o json", *NOT_BACKED_UP, code=1).out)
    assert [each["status"]["phase"] for each in result["items"]] == ["Completed"]
    [problem] = result["problems"]
    sites.runs(f"wait {AT_A} {problem['name']}", *NOT_BACKED_UP, code=1)
    sites.runs(f"wait {AT_A} {problem['name']} --allow-incomplete")
    sites.runs(f"{backup} --wait --allow-incomplete")


@pytest.mark.sweep
def test_a_move_fails_for_what_its_final_backup_lacks(sites):
    add_long_property(sites)
    sites.b.cloud.longest_property = 1000
    sites.scale(0, sites.a)
    sites.runs(MOVE, *NOT_BACKED_UP, "Moved 2 PVCs", code=1)
