"""Scenarios that run the `cinderbank` commands of procedures of the manual, as they are written."""

import json
import os
import re
import shlex
from contextlib import contextmanager
from pathlib import Path
from string import Template

import pytest
import yaml

from cinderbank.bank.store.interface import EXECUTOR_FACTORY
from cinderbank.kube.paths import pvc_path
from tests.fakes.ceph import configured_cluster
from tests.fakes.s3_server import serving
from tests.simulation.scenarios import test_cluster_bank_commands
from tests.simulation.scenarios.test_cluster_bank_commands import PARENT, POLICY
from tests.simulation.support.clock import DAY, MINUTE
from tests.simulation.support.isolation_site import CheckedJobs
from tests.simulation.support.serial_executor import SerialExecutor
from tests.simulation.support.site import KEYSTONE, SETTINGS

DOCS = Path(__file__).parents[3] / "docs"
BACKUP = "VolumeBackup"


def prepare(clock, folder):
    return test_cluster_bank_commands.prepare(clock, folder)


@contextmanager
def _reachable_bucket(site):
    with serving(site.stores["bucket"]) as s3:
        site.edit(PARENT, "", bank={"s3": {"endpoint": s3.url}})
        site.run(30)
        yield s3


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


def _become_site_b(site, bank):
    EXECUTOR_FACTORY.set(lambda _: SerialExecutor())
    site.new_cluster()
    site.cloud.volumes.clear()
    site.add_secret(site.operator_namespace, "bank", {"access-key-id": b"user", "secret-access-key": b"secret"})
    site.add_secret(site.operator_namespace, "openstack", {"clouds.yaml": b"clouds: {openstack: {}}"})
    site.add_namespace("team")
    site.install(bank={"site": "site-b", **bank})


def _chunks(site, namespace):
    return [key for key in site.stores["bucket"].objects if f"/{namespace}/" in key and "/chunks/" in key]


@pytest.mark.sweep
def test_a_pause_stops_all_policies_and_its_end_makes_up_for_them(site):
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


def test_the_backups_of_a_deleted_pvc_are_found_and_freed(site):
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


def test_the_backups_of_a_deleted_namespace_are_found_and_freed(site):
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


def test_a_team_drills_a_backup_and_saves_the_result(site):
    [manifest], [commands] = (_blocks("verification.md", "Drill an older backup", it) for it in ("yaml", "sh"))
    drill = yaml.safe_load(manifest)
    del drill["spec"]["cloudCredentialsRef"]
    drill["spec"]["source"]["backupRef"]["name"] = re.search(r"backup/(\S+)", site.team("get backups").out)[1]
    site.create(drill["kind"], "team", drill["metadata"]["name"], drill["spec"])
    _, saved = _follow(site, commands)
    assert '"reason": "Verified"' in saved and not site.refused, saved


def test_the_retention_of_a_cluster_changes_and_nothing_else(site):
    [commands] = _blocks("policies.md", "Change the retention of a cluster")
    selector = {"persistentVolumeClaims": {"matchLabels": {"app": "db"}}}
    site.create(POLICY, "team", "db", {"schedule": "@daily", "selector": selector, "retention": {"keepDaily": 2}})
    with _reachable_bucket(site):
        _, described = _follow(site, commands, NAMESPACE="shop")
        assert re.search(r"Keeps: .*30", described), described
        default = site.get(POLICY, "shop")["spec"]
        assert (default["schedule"], default["retention"]["keepLast"]) == ("@daily", 3)
        assert site.get(POLICY, "team", "db")["spec"]["retention"]["keepDaily"] == 2


def test_a_new_s3_key_is_tested_and_stored(site):
    [commands] = _blocks("credentials.md", "Rotate S3 and OpenStack credentials")
    replace, _, check = commands.splitlines()
    os.chdir(site.folder)
    Path("new-id").write_text("new\n")
    Path("new-secret").write_text("wrong\n")
    with _reachable_bucket(site) as s3:
        refused = site.command(*replace.split()[1:])
        assert refused.code and "Nothing was changed" in refused.text, refused.text
        Path("new-secret").write_text("hush\n")
        doctor = shlex.split(Template(check).substitute(NAMESPACE="shop"))[1:]
        s3.secrets = ["hush"]
        for namespace in ("shop", "without-a-bank"):
            checked = site.command("doctor", "-n", namespace)
            assert checked.code == 1 and re.search(r"PROBLEM +S3 keys +BankCredentialsRefused", checked.out), (
                checked.text
            )
            assert "is ready" not in checked.out, checked.out
        _follow(site, replace)
        checked = site.command(*doctor).out
        assert "S3 keys" in checked and "BankCredentialsRefused" not in checked, checked
        site.admin("backup --pvc data -n shop --wait")


def test_a_rehearsal_and_its_clean_up_leave_the_standby(site):
    restore, listing, undo_step_4 = _blocks("disaster-recovery.md", "Prepare for a disaster")
    ceph = {"name": "main", "authURL": KEYSTONE, "namespaces": [site.operator_namespace], "allowHTTP": True}
    ceph["directory"] = str(configured_cluster(site.folder / "ceph", KEYSTONE).directory)
    site.settings, site.job_runner = SETTINGS | {"CINDERBANK_CEPH_CLUSTERS": json.dumps([ceph])}, CheckedJobs
    site.require = site.check_access = lambda *_: None  # the isolation of teams has its own scenarios
    site.received, site.job_seconds = [], 1
    _become_site_b(site, {"accessMode": "ReadOnly", "s3": {"bucket": "bucket"}})
    with _reachable_bucket(site):
        site.admin("standby --all-pvcs --site site-a -n team --wait")
        [standby] = site.cloud.volumes.values()
        assert standby.name.startswith("cinderbank-standby-")
        _follow(site, restore, SITE="site-a")
        site.add_pvc("team", "data")
        site.run(MINUTE)
        copy = site.volume("team", "data")
        assert copy.content == "orders" and copy.id != standby.id
        site.admin("init --cluster --set accessMode=ReadWrite")
        site.admin("init --cluster --now")
        site.run(3 * MINUTE)

        [listed] = _follow(site, listing, NAMESPACE="team")
        header, *rows = listed.splitlines()
        [own] = [row for row in rows if row[header.index("STANDBY-OF")] == " "]
        assert len(rows) == 2 and own[header.index("RESTORED-VOLUME") :].startswith(copy.id), listed
        assert standby.id not in listed
        site.kube.remove(pvc_path("team", "data"))
        [reserved] = _follow(site, listing, NAMESPACE="shop")
        site.admin(f"cancel {re.search(r'restore/[^ ]+', reserved)[0]} -n shop")
        site.run(2 * MINUTE)
        _follow(site, undo_step_4, NAMESPACE="team", PVC="data")
        site.run(2 * MINUTE)
        assert list(site.cloud.volumes) == [standby.id] and not site.all(BACKUP)
        backups = site.admin("bank list --bank cluster -n team").out
        assert "site-a" in backups and "site-b" not in backups, backups
        header, row = site.admin("get standbys -A").out.splitlines()
        assert row[header.index("READY") :].startswith("True") and standby.content == "orders", row


def test_a_rehearsal_opens_the_bank_beside_that_of_the_site(site):
    restore, *_ = _blocks("disaster-recovery.md", "Prepare for a disaster")
    _become_site_b(site, {"s3": {"bucket": "bucket", "prefix": "own"}})
    with _reachable_bucket(site) as s3:
        location = f"--endpoint {s3.url} --bucket bucket --prefix production"
        secrets = "--set s3.credentialsSecretRef.name=bank --set encryption.keySecretRef.name=bank-key"
        site.admin(f"init --cluster --site site-b {location} {secrets} --read-only --bank lost --yes")
        _follow(site, restore.replace("--cluster-bank cluster", "--cluster-bank lost"), SITE="site-a")
        site.add_pvc("team", "data")
        site.run(MINUTE)
        assert site.volume("team", "data").content == "orders"
        site.back_up_all()
        assert [it["spec"]["bankRef"]["name"] for it in site.all(BACKUP)] == ["cluster"]
