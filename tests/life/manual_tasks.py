"""Scenes that run the `cinderbank` commands of three procedures of the manual, as they are written."""

import json
import re
import shlex
from contextlib import contextmanager
from pathlib import Path
from string import Template

import yaml

from cinderbank.kube.paths import pvc_path
from tests.fakes.s3_server import serving
from tests.life import cluster_commands
from tests.life.clock import DAY, MINUTE
from tests.life.cluster_commands import PARENT, POLICY

DOCS = Path(__file__).parents[2] / "docs"
BACKUP = "VolumeBackup"


def prepare(clock, folder):
    return cluster_commands.prepare(clock, folder)


@contextmanager
def _reachable_bucket(site):
    with serving(site.stores["bucket"]) as s3:
        site.edit(PARENT, "", bank={"s3": {"endpoint": s3.url}})
        site.run(30)
        yield


def _blocks(page, heading, language="sh"):
    section = (DOCS / page).read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.findall(rf"^```{language}\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)


def _follow(site, block, **variables):
    """Run the `cinderbank` lines of a block, and return the output of each. `--yes` stands in for a confirmation."""
    outputs = []
    for line in Template(block).substitute(variables).splitlines():
        program, *words = shlex.split(line.partition(" > ")[0])
        if program == "cinderbank":
            done = site.command(*words, *(["--yes"] if words[0] == "delete" else []))
            assert done.code == 0, done.text
            outputs.append(done.out)
    return outputs


def _chunks(site, namespace):
    return [key for key in site.stores["bucket"].objects if f"/{namespace}/" in key and "/chunks/" in key]


def a_pause_stops_all_policies_and_its_end_makes_up_for_them(site):
    pause, _, resume = _blocks("policies.md", "Pause all backups for maintenance")
    selector = {"persistentVolumeClaims": {"matchLabels": {"app": "db"}}}
    site.create(POLICY, "team", "db", {"schedule": "@daily", "selector": selector})
    with _reachable_bucket(site):
        _, policies, _ = _follow(site, pause, NAMESPACE="team", POLICY="db")
        assert "SUSPEND" in policies and "policy/db" in policies, policies
        before = len(site.all(BACKUP))
        site.run(DAY, may_doze=True)
        site.run(2 * MINUTE)
        assert len(site.all(BACKUP)) == before and not any("run" in it["status"] for it in site.all(POLICY))
        assert [it["reason"] for it in site.summary["notProtected"]] == ["NoPolicy"] * 2, site.summary

        assert "It is suspended" in site.admin("init --cluster --dry-run").text

        _follow(site, resume, NAMESPACE="team", POLICY="db")
        assert "It is suspended" not in site.admin("init --cluster --dry-run").text
        site.run(3 * MINUTE)
        assert len(site.all(BACKUP)) >= before + 2 and site.summary["pvcs"]["protected"] == 2, site.summary


def the_backups_of_a_deleted_pvc_are_found_and_freed(site):
    look, delete, _ = _blocks("ownership.md", "Free space")
    site.kube.remove(pvc_path("team", "data"))
    with _reachable_bucket(site):
        banks, volumes, stats = _follow(site, look, NAMESPACE="team", PVC="data")
        assert "shop" in banks and "team/data" in volumes and "site-a" in stats
        assert _chunks(site, "team")
        _follow(site, delete, NAMESPACE="team", PVC="data")
        assert not _chunks(site, "team") and _chunks(site, "shop")
        [rule] = json.loads(site.admin("bank policy --lifecycle --bank cluster").out)["Rules"]
        assert rule["Filter"] == {"Prefix": "production/"}


def the_backups_of_a_deleted_namespace_are_found_and_freed(site):
    _, delete, unserved = _blocks("ownership.md", "Free space")
    listing, deletion = unserved.splitlines()
    site.back_up_all()
    for path in [each for each in site.kube.objects if "/namespaces/shop" in each]:
        site.kube.drop(path)
    site.run(2 * MINUTE)
    with _reachable_bucket(site):
        assert "bank list --bank cluster -n shop" in site.admin("get cbank").out
        [listed] = _follow(site, listing, NAMESPACE="shop", PVC="data")
        ids = [row.split()[0] for row in listed.splitlines()[1:]]
        assert len(ids) == 2, listed
        _follow(site, deletion, NAMESPACE="shop", BACKUP_IDS=" ".join(ids))
        _follow(site, delete.splitlines()[1], NAMESPACE="shop")
        assert not _chunks(site, "shop") and _chunks(site, "team")


def a_team_drills_a_backup_and_saves_the_result(site):
    [manifest], [commands] = (_blocks("verification.md", "Test a restore with a drill", it) for it in ("yaml", "sh"))
    drill = yaml.safe_load(manifest)
    del drill["spec"]["cloudCredentialsRef"]
    drill["spec"]["source"]["backupRef"]["name"] = re.search(r"backup/(\S+)", site.team("get backups").out)[1]
    site.create(drill["kind"], "team", drill["metadata"]["name"], drill["spec"])
    _, saved = _follow(site, commands)
    assert '"reason": "Verified"' in saved and not site.refused, saved
