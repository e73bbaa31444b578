"""Scenarios of the `bank` commands with -A, and of the move of a ClusterBackupBank to another bucket.

The namespaces `team` and `shop` are served. `gone` was deleted, and has left its bank.
"""

import json
import os
import re
import shutil
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from textwrap import dedent

import pytest

from cinderbank.kube.paths import object_path, secret_path
from tests.fakes.s3_server import serving
from tests.simulation.scenarios import test_cluster_bank_commands
from tests.simulation.scenarios.test_cluster_bank_commands import BANK, PARENT, POLICY
from tests.simulation.support.clock import DAY, MINUTE
from tests.simulation.support.cluster import SPECS, with_defaults
from tests.simulation.support.shared_cluster import SPEC
from tests.simulation.support.shell import Shell

DOCS = Path(__file__).parents[3] / "docs"
BACKUP = "VolumeBackup"
NAMESPACES = ["gone", "shop", "team"]


def prepare(clock, folder):
    site = test_cluster_bank_commands.prepare(clock, folder)
    site.add_pvc("gone", "data", "archive")
    site.run(30)
    site.back_up_all()
    for path in [each for each in site.kube.objects if "/namespaces/gone" in each]:
        site.kube.drop(path)
    site.run(2 * MINUTE)
    assert site.summary["unservedBanks"] == ["gone"]
    return site


@contextmanager
def _buckets(site):
    """Serve the buckets `bucket` and `second` at one endpoint."""
    with serving(site.stores["bucket"]) as s3, serving(site.stores["second"]) as second:

        def second_bucket(request):
            has_body = len(request.body) == request.length
            if request.path.startswith("/second") and has_body:
                return second.answer(replace(request, key=request.key.removeprefix("second").removeprefix("/")))
            return None

        s3.rules.append(second_bucket)
        site.edit(PARENT, "", bank={"s3": {"endpoint": s3.url}})
        site.run(30)
        yield s3


def _by_namespace(site, line, code=0):
    return {each["namespace"]: each for each in json.loads(site.admin(f"{line} -o json", code).out)["banks"]}


def _keys(site, prefix, bucket="bucket"):
    return [key for key in site.stores[bucket].objects if key.startswith(f"production/{prefix}")]


def _blocks(page, heading):
    section = (DOCS / page).read_text().split(f"\n### {heading}\n")[1]
    return [dedent(each) for each in re.findall(r"^ *```(?:ba)?sh\n(.*?)^ *```$", section, re.MULTILINE | re.DOTALL)]


@pytest.mark.sweep
def test_served_and_unserved_banks_are_listed_and_measured(site):
    with _buckets(site):
        header, *rows = site.admin("bank list -A").out.splitlines()
        assert header.startswith("NAMESPACE")
        assert [row.split()[0] for row in rows] == ["gone", "shop", "shop", "team", "team"]
        measured = json.loads(site.admin("bank stats -A -o json").out)
        served = {each["namespace"]: each["served"] for each in measured["banks"]}
        assert served == {"gone": False, "shop": True, "team": True}
        stored = site.stores["bucket"].objects
        for bank in measured["banks"]:
            assert bank["currentBytes"] == sum(len(stored[key]) for key in _keys(site, f"{bank['namespace']}/"))
        assert measured["total"]["currentBytes"] == sum(map(len, stored.values()))
        assert re.search(r"^gone +no +1 .*\nTOTAL +5 ", site.admin("bank stats -A").out, re.MULTILINE)
        assert "Only an administrator" in site.team("bank list -A", 66).text
        site.admin("bank list -A -n team", 64)
        assert "cluster" in site.admin("bank list -A --bank clutser", 64).text


def test_the_status_and_the_bucket_make_up_for_each_other(site):
    with _buckets(site):
        status = site.kube.objects[object_path(PARENT, "", "cluster")]["status"]
        outdated = {"status": status | {"unservedBanks": ["wiped"]}}
        site.kube.merge_patch(object_path(PARENT, "", "cluster"), outdated)
        site.stores["bucket"].put("production/notes/readme", b"of another program")
        banks = _by_namespace(site, "bank list -A", 66)
        assert list(banks) == [*NAMESPACES, "wiped"] and banks["wiped"]["error"]["reason"] == "BankNotFound"


def test_the_own_bank_of_a_team_is_never_opened(site):
    with _buckets(site), serving() as other:
        site.add_namespace("gone")
        site.create(BANK, "gone", "cluster", SPEC["bank"] | {"s3": SPEC["bank"]["s3"] | {"endpoint": other.url}})
        done = site.admin("bank list -A")
        assert "gone/data" in done.out and "Not included: bank/cluster of namespace gone" in done.text, done.text
        assert not other.requests


@pytest.mark.sweep
def test_a_check_goes_on_after_a_failure_and_finds_vanished_backups(site):
    with _buckets(site):
        site.edit(PARENT, "", policy={"exclude": {"matchLabels": {"backup": "none"}}})
        site.add_pvc("cache", "pages", "html", {"backup": "none"})
        site.run(MINUTE)
        assert "Total: 5 ok, 0 damaged, 0 could not be checked, in 4 of 4" in site.admin("bank check -A").out
        bucket = site.stores["bucket"]
        bucket.delete_many(_keys(site, "gone/sites/"))
        assert _by_namespace(site, "bank check -A", 2)["gone"]["exitCode"] == 2
        bucket.delete_many([key for key in _keys(site, "gone/") if key.endswith("bank.json")])
        text = site.admin("bank check -A", 66).text
        assert "gone: BankHeaderLost" in text and "repair --run --bank=cluster --namespace=gone`" in text, text
        bucket.delete_many(_keys(site, "shop/sites/"))
        codes = {name: each["exitCode"] for name, each in _by_namespace(site, "bank check -A", 1).items()}
        assert codes == {"cache": 0, "gone": 66, "shop": 1, "team": 0}


def test_the_key_of_all_banks_is_rotated_as_in_the_manual(site):
    add, remove = _blocks("encryption.md", "All banks of a ClusterBackupBank")
    with _buckets(site):
        [old_id] = _by_namespace(site, "bank key list -A")["gone"]["ours"]
        shell = Shell(site, OLD_ID=old_id)
        shell.succeeds("rm -f new.key; cinderbank bank key generate new.key")
        assert shell.run(remove).code == 66
        site.admin("init --cluster --key-file new.key")
        shell.succeeds(add)
        removed = shell.succeeds(remove).text
        assert all(f"{each}: key {old_id} was removed" in removed for each in NAMESPACES), removed
        site.kube.merge_patch(secret_path(site.operator_namespace, "bank-key"), {"data": {"key": None}})
        banks = _by_namespace(site, "bank key list -A")
        assert list(banks) == NAMESPACES
        for bank in banks.values():
            assert bank["retired"] == [old_id] and all(each["opened"] for each in bank["dataKeys"]), bank


@pytest.mark.sweep
def test_all_banks_are_copied_into_another_cluster_bank(site):
    with _buckets(site) as s3:
        site.install("offsite", bank={"s3": {"bucket": "second", "endpoint": s3.url}}, policy=None)
        assert "several" in site.admin("bank list -A", 64).text
        site.admin("bank copy -A --from cluster --to offsite")
        originals = site.admin("bank list -A --bank cluster").out
        copies = site.admin("bank list -A --bank offsite").out
        assert re.findall(r"^\w+ +\w{26} ", copies, re.MULTILINE) == re.findall(
            r"^\w+ +\w{26} ", originals, re.MULTILINE
        )
        site.edit(PARENT, "", bank={"copyTo": {"name": "offsite"}})
        site.run(MINUTE)
        assert "Not included: cbank/offsite" in site.admin("bank check -A").text
        site.team("restore --pvc data --to-pvc copy --bank offsite --yes --wait")
        assert site.volume("team", "copy").content == "orders"


def _begin_move(site):
    os.environ |= {"AWS_ACCESS_KEY_ID": "user", "AWS_SECRET_ACCESS_KEY": "secret"}
    return Shell(site, NEW_BUCKET="second"), _blocks("copies.md", "Move a ClusterBackupBank")


def _backup_ids(site):
    return {each["status"]["backupID"] for each in site.all(BACKUP)}


@pytest.mark.nightly
@pytest.mark.skipif(not shutil.which("jq"), reason="the commands of the manual need jq")
def test_a_move_to_another_bucket_keeps_the_settings_and_the_retention(site):
    shell, (save_and_copy, stop_and_compare, create, verify) = _begin_move(site)
    with _buckets(site):
        site.edit(PARENT, "", policy={"retention": {"keepLast": 4, "keepMonthly": 12}, "drill": {"interval": "720h"}})
        site.kube.merge_patch(object_path(PARENT, "", "cluster"), {"metadata": {"labels": {"owner": "platform"}}})
        site.edit(POLICY, "team", restore={"emptyIfNone": {"bankID": site.get(BANK, "team")["status"]["bankID"]}})
        selector = {"persistentVolumeClaims": {"matchLabels": {"app": "db"}}}
        site.create(POLICY, "team", "db", {"schedule": "@daily", "selector": selector})
        site.run(MINUTE)
        spec = with_defaults(site.get(PARENT, "")["spec"], SPECS[PARENT])
        policies = [each["spec"] | {"trigger": None} for each in site.all(POLICY)]

        shell.succeeds(save_and_copy)
        site.volume("shop", "data").content = "new prices"
        site.admin("backup --pvc data -n shop --wait")
        site.admin("backup --pvc data -n team")
        site.run(2)
        shell.succeeds(stop_and_compare)
        earlier = _backup_ids(site)
        old_bucket = dict(site.stores["bucket"].objects)
        assert len(earlier) == 6 and shell.run(save_and_copy).code == 1
        shell.succeeds(create)
        assert "Total: 7 ok, 0 damaged" in shell.succeeds(verify).text

        site.run(10 * MINUTE)
        moved = site.get(PARENT, "")
        spec["bank"]["s3"]["bucket"] = "second"
        assert moved["spec"] == spec and moved["metadata"]["labels"] == {"owner": "platform"}
        assert [each["spec"] | {"trigger": None} for each in site.all(POLICY)] == policies
        assert _backup_ids(site) == earlier and site.summary["unservedBanks"] == ["gone"]
        assert site.summary["pvcs"]["protected"] == 2 and "problems" not in site.summary, site.summary
        site.admin("restore --pvc data --to-pvc copy -n shop --yes --wait")
        assert site.volume("shop", "copy").content == "new prices"

        # keepLast still counts the backups from before the move, and deletes them in the new bucket only.
        first = min(_of_default_policy(site))
        for _ in range(5):
            site.clock.advance(DAY)
            site.run(5 * MINUTE)
        assert first not in _of_default_policy(site) and len(_of_default_policy(site)) == 4
        assert first not in site.admin("bank list -A").out
        assert site.stores["bucket"].objects == old_bucket


def _of_default_policy(site):
    """Return the IDs of the default policy's backups of shop/data."""
    found = []
    for each in site.all(BACKUP):
        is_scheduled = "cinderbank.io/policy" in each["metadata"].get("labels", {})
        if is_scheduled and each["status"]["source"]["volumeID"] == site.volume("shop", "data").id:
            found.append(each["status"]["backupID"])
    return found


@pytest.mark.skipif(not shutil.which("jq"), reason="the commands of the manual need jq")
def test_a_move_stops_before_an_incomplete_copy_is_used(site):
    shell, (save_and_copy, stop_and_compare, _, _) = _begin_move(site)
    with _buckets(site):
        shell.is_synced = lambda key: "/gone/" not in key
        shell.succeeds(save_and_copy)
        done = shell.run(stop_and_compare)
        assert done.code == 1 and re.search(r"^< gone ", done.text, re.MULTILINE), done.text
        shell.succeeds("kubectl apply -f old.json")
        site.run(2 * MINUTE)
        assert site.summary["pvcs"]["protected"] == 2 and site.get(BANK, "team")["spec"]["s3"]["bucket"] == "bucket"
