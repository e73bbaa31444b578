"""Scenarios of the CLI with a ClusterBackupBank: for a team that has only the role `edit`, and for an administrator."""

import io
import json
from contextlib import contextmanager
from urllib.parse import urlsplit

import pytest
import urllib3
import yaml

from cinderbank.kube.paths import GROUP_VERSION_PATH, kind_path, namespace_path, object_path, pvc_path, secret_path
from tests.fakes.s3_server import serving
from tests.simulation.support.clock import DAY
from tests.simulation.support.shared_cluster import SPEC, SharedCluster

PARENT, BANK, POLICY = "ClusterBackupBank", "BackupBank", "VolumeBackupPolicy"
OPERATOR = {
    "metadata": {"name": "cinderbank", "namespace": SharedCluster.operator_namespace},
    "spec": {"template": {"spec": {"containers": []}}},
    "status": {"readyReplicas": 1},
}


class Terminal(SharedCluster):
    def __init__(self, clock, folder):
        super().__init__(clock, folder)
        self.is_team, self.refused = False, []
        self.answers = {
            "/apis/apps/v1/deployments": (200, {"metadata": {}, "items": [OPERATOR]}),
            GROUP_VERSION_PATH: (200, {"kind": "APIResourceList"}),
        }
        serve = urllib3.PoolManager.urlopen

        def authorize(pool, verb, address, **options):
            if urlsplit(address).hostname == "127.0.0.1":  # the S3 server of a scenario
                return serve(pool, verb, address, **options)
            path = urlsplit(address).path
            answer = self.answers.get(path)
            if self.is_team and "/namespaces/team/" not in f"{path}/" and path not in (GROUP_VERSION_PATH, "/version"):
                self.refused.append(path)
                answer = 403, {"kind": "Status", "reason": "Forbidden", "message": f"{path} is forbidden"}
            if answer is None:
                return serve(pool, verb, address, **options)
            return urllib3.HTTPResponse(
                io.BytesIO(json.dumps(answer[1]).encode()), status=answer[0], preload_content=False
            )

        urllib3.PoolManager.urlopen = authorize

    def admin(self, line, code=0, is_team=False):
        self.is_team = is_team
        done = self.command(*line.split())
        assert done.code == code and "None" not in done.text, done.text
        return done

    def team(self, line, code=0):
        return self.admin(line, code, is_team=True)

    def team_lists(self, line, code=0):
        """Run `get volumes` or `get pvc`. Only these three requests may be refused; they tell an administrator more."""
        before = len(self.refused)
        done = self.team(line, code)
        assert self.refused[before:] == [
            kind_path(PARENT, None),
            "/apis/apps/v1/deployments",
            "/api/v1/persistentvolumes",
        ]
        del self.refused[before:]
        return done


def prepare(clock, folder):
    site = Terminal(clock, folder)
    site.add_pvc("team", "data", "orders", {"app": "db"})
    site.add_pvc("shop", "data", "prices")
    site.add_secret(site.operator_namespace, "bank", {"access-key-id": b"user", "secret-access-key": b"secret"})
    site.add_secret(site.operator_namespace, "openstack", {"clouds.yaml": b"clouds: {openstack: {}}"})
    site.install(bank={"s3": {"bucket": "bucket"}})
    site.back_up_all()
    return site


@contextmanager
def _store(site):
    with serving(site.stores["bucket"]) as s3:
        site.edit(PARENT, "", bank={"s3": {"endpoint": s3.url}})
        site.run(30)
        yield s3


def _uninstall(site):
    site.kube.delete(object_path(PARENT, "", "cluster"), site.get(PARENT, "")["metadata"]["uid"])
    site.run(30)


def _start_afresh(site):
    """Leave only the PVCs and the Secrets."""
    _uninstall(site)
    for path in [each for each in site.kube.objects if "/volumebackups/" in each]:
        site.kube.drop(path)


def _init(s3, prefix):
    location = f"--endpoint {s3.url} --bucket s3://bucket/{prefix}"
    return f"init --cluster --site site-b {location} --set s3.credentialsSecretRef.name=bank"


def test_a_team_backs_up_and_restores(site):
    name = site.team("backup --pvc data").out.strip()
    site.team(f"cancel {name}")
    site.team(f"wait {name}", 1)
    site.team(f"retry {name} --wait")
    site.team("backup -l app=db --dry-run")
    name = site.team("backup -l app=db --credentials cluster:cluster").out.strip()
    site.team(f"wait {name}")
    assert "ClusterBackupBank cluster" in site.team(f"describe {name}").out
    site.team("restore --pvc data --to-pvc copy --yes --wait")
    assert site.volume("team", "copy").content == "orders"
    assert site.plane.volume_of("copy")["spec"]["persistentVolumeReclaimPolicy"] == "Delete"
    site.team_lists("get volumes")
    for line in ("get", "get points", f"delete {name} --yes"):
        site.team(line)
    assert not site.refused, site.refused


@pytest.mark.sweep
def test_a_team_rolls_back_and_undoes(site):
    site.volume("team", "data").content = "newer"
    assert "an administrator deletes" in site.team("rollback --pvc data --yes --wait").text
    assert site.volume("team", "data").content == "orders"
    site.run(60)
    assert "data that is in no backup" in site.admin("get -A").out
    site.team("rollback --undo --pvc data --yes --wait")
    assert site.volume("team", "data").content == "newer"
    path = f"{namespace_path('team')}/persistentvolumeclaims/data"
    site.kube.delete(path, site.kube.get(path)["metadata"]["uid"])
    site.run(30)
    assert not site.refused, site.refused
    # The last check before the sync reads the reserved PersistentVolume. Without that right, it only warns.
    assert "may not read PersistentVolumes" in site.team("restore --all-pvcs --yes --wait").text
    assert site.refused.pop().startswith("/api/v1/persistentvolumes/restored-")
    site.team("standby --all-pvcs --site site-b")
    assert site.get("VolumeStandby", "team", "site-b")["spec"]["cloudCredentialsRef"] == {"clusterBank": "cluster"}
    assert not site.refused, site.refused


def test_a_team_runs_the_default_policy_but_cannot_change_it(site):
    assert "would revert" in site.team("schedule --name cluster --keep-last 1 --yes", 64).text
    assert "no other policy selects" in site.team("schedule --name cluster --now").text
    site.run(120)
    assert len(site.all("VolumeBackup")) == 3
    assert "creates it again" in site.team("delete policy/cluster --dry-run").text
    site.team("schedule -l app=db --keep-last 1")
    assert not site.refused, site.refused


@pytest.mark.sweep
def test_a_team_keeps_the_defaults_of_its_own_bank(site):
    def references():
        spec = yaml.safe_load(site.team("schedule -l app=db -o yaml").out)["spec"]["template"]["spec"]
        return spec["bankRef"]["name"], spec["cloudCredentialsRef"]

    site.install("second", bank={"s3": {"prefix": "copies"}}, policy=None)
    site.edit(PARENT, "", bank={"copyTo": {"name": "second"}})
    site.run(30)
    assert references() == ("cluster", {"clusterBank": "cluster"})
    site.create(BANK, "team", "own", SPEC["bank"])
    assert references() == ("own", {"secretName": "openstack", "cloudName": "openstack"})
    site.team("schedule -l app=db")
    for bank, fields in (("cluster", {"clusterBank"}), ("own", {"secretName", "cloudName"})):
        site.team(f"schedule --name db --bank {bank} --yes")
        assert site.get(POLICY, "team", "db")["spec"]["template"]["spec"]["cloudCredentialsRef"].keys() == fields


def test_commands_that_need_secrets_tell_a_team_why(site):
    codes = {"init": 64, "doctor": 0, "bank list": 66, "logs data": 0, "backup --all-volumes": 66}
    for line, code in (
        codes | {"backup --server web": 64, "schedule --server web": 64, "restore --server *": 64}
    ).items():
        assert "belongs to the cluster" in site.team(line, code).text, line
    site.team("init --cluster", 66)
    site.add_secret(site.operator_namespace, "bank", {})
    site.run(400)
    assert "administrator" in site.team("describe bank/cluster").out
    assert "ask an administrator" not in site.admin("describe bank/cluster").out.lower()


def test_an_administrator_ignores_the_spec_of_a_child(site):
    with _store(site), serving() as other:
        site.edit(BANK, "team", s3={"endpoint": other.url})
        assert "team/data" in site.admin("bank list").out
        site.create(BANK, "team", "forged", site.get(BANK, "team")["spec"])
        site.admin("bank list --bank forged", 64)
        assert not other.requests
    assert "bucket/production/*/sites/site-a/*" in site.admin("bank policy --bank cluster").out


def test_an_administrator_finds_and_prunes_an_unserved_bank(site):
    site.back_up_all()
    for path in [each for each in site.kube.objects if "/namespaces/shop" in each]:
        del site.kube.objects[path]
    site.restart()
    site.add_pvc("team", "logs", "lines")
    with _store(site):
        for line in ("get -A", "get cbank", "describe cbank/cluster"):
            out = site.admin(line).out
            assert "NoBackupYet: team/logs" in out and "bank list --bank cluster -n shop" in out, out
        assert site.admin("bank list --bank cluster -n shop").out.count("shop/data") == 2
        assert "Unscheduled" in site.admin("bank prune -n shop --adopt --keep-last 1 --yes").out
        site.clock.advance(2.1 * DAY)
        site.admin("bank prune -n shop --adopt --keep-last 1 --yes")
        assert site.admin("bank list -n shop").out.count("shop/data") == 1
    listed = json.loads(site.admin("get -A -o json").out)
    assert len(listed.pop("clusterBanks")) == 1
    for status in (403, 404):
        site.answers[kind_path(PARENT, None)] = status, {"message": "no"}
        assert json.loads(site.admin("get -A -o json").out) == listed
    assert "clusterBanks=true" in site.admin("init --cluster", 64).text


@pytest.mark.sweep
def test_init_creates_the_bank_and_is_safe_to_repeat(site):
    with _store(site) as s3:
        _uninstall(site)
        site.admin(f"bank key generate {site.folder}/new.key")
        line = f"{_init(s3, 'new')} --key-file {site.folder}/new.key"
        key_path = secret_path(site.operator_namespace, "cluster-key")
        policy = yaml.safe_load(site.admin(f"{line} --dry-run").out)["spec"]["policy"]
        assert policy["rpo"] == "26h" and policy["excludeEphemeral"]
        for wrong in ("-n team", "--set policy.schedule=never", "--set polcy.rpo=1h", "--credentials cluster:a", "-A"):
            site.admin(f"{line} {wrong}", 64)
        assert not (site.all(PARENT) or site.kube.get(key_path))
        site.admin(line)
        before = site.kube.get(key_path), site.get(PARENT, "")["spec"]
        assert site.get("BackupBank", "team")["spec"]["validation"] == {"interval": "30m"}
        for again in (line, "init --cluster"):
            site.admin(again)
            assert (site.kube.get(key_path), site.get(PARENT, "")["spec"]) == before
        site.back_up_all()
        assert site.summary["pvcs"]["protected"] == 2
        site.admin("init --cluster --set policy.exclude.matchLabels.backup=none --set policy.retention.keepDaily=30")
        assert site.get(PARENT, "")["spec"]["policy"]["retention"] == before[1]["policy"]["retention"] | {
            "keepDaily": 30
        }
        site.kube.merge_patch(pvc_path("shop", "data"), {"metadata": {"labels": {"backup": "none"}}})
        site.back_up_all()
        assert (site.summary["pvcs"]["skipped"], site.summary.get("problems")) == (1, None), site.summary
        site.admin("init --cluster --prefix other", 64)
        site.admin("init --cluster --namespace-selector kubernetes.io/metadata.name=team --set policy.schedule=@hourly")
        assert (site.summary["namespaces"], site.get(PARENT, "")["spec"]["policy"]["rpo"]) == (1, "3h")


@pytest.mark.sweep
def test_init_with_now_ends_with_backups(site):
    with _store(site) as s3:
        _start_afresh(site)
        line = f"{_init(s3, 'new')} --set policy.retention.keepLast=9 --now"
        assert yaml.safe_load(site.admin(f"{line} --dry-run").out)["spec"]["policy"]["trigger"]
        for wrong in (f"{line} --read-only", f"{line} --set policy=", "init --now"):
            assert "--now" in site.admin(wrong, 64).text
        assert not site.all(PARENT)
        for number, each in enumerate((line, "init --cluster --now"), 1):
            assert "started in these namespaces: shop, team" in site.admin(each).text
            site.run(180)
            assert site.summary["pvcs"]["protected"] == 2 and len(site.all("VolumeBackup")) == 2 * number
        site.admin("init --cluster")
        site.run(180)
        assert len(site.all("VolumeBackup")) == 4


@pytest.mark.sweep
def test_init_with_now_fails_if_it_skips_a_volume(site):
    with _store(site):
        site.add_pvc("team", "logs", "lines")
        site.back_up_all()
        assert "skipped" not in site.admin("init --cluster --now").text
        site.run(1)
        running = [each for each in site.all("VolumeBackup") if each.get("status", {}).get("phase") != "Completed"]
        assert running
        text = site.admin("init --cluster --now", 1).text
        assert "has skipped these volumes" in text and "in namespace team" in text, text
        site.run(180)
        site.admin("init --cluster --now")


@pytest.mark.sweep
def test_init_with_now_also_runs_the_policies_of_teams(site):
    with _store(site):
        site.add_pvc("team", "db", "rows", {"app": "db"})
        spec = {"schedule": "@daily", "selector": {"persistentVolumeClaims": {"matchLabels": {"app": "db"}}}}
        site.create("VolumeBackupPolicy", "team", "db", spec | {"template": {"spec": {}}})
        site.create("VolumeBackupPolicy", "team", "paused", spec | {"template": {"spec": {}}, "suspend": True})
        site.run(60)
        site.admin("init --cluster --now")
        site.run(180)
        assert site.summary["pvcs"]["protected"] == 3
        policies = {each["metadata"]["labels"].get("cinderbank.io/policy") for each in site.all("VolumeBackup")}
        assert policies == {"cluster", "db"}


@pytest.mark.sweep
def test_init_keeps_the_backups_of_an_earlier_cluster_bank(site):
    def policy():
        return site.get(PARENT, "")["spec"]["policy"]

    def names():
        return {each["metadata"]["name"] for each in site.all("VolumeBackup")}

    with _store(site) as s3:
        site.edit(PARENT, "", policy={"retention": {"keepLast": 50}})
        site.back_up_all()
        earlier = names()
        _uninstall(site)
        line = f"{_init(s3, 'production').replace('site-b', 'site-a')} --set encryption.keySecretRef.name=bank-key"
        named = yaml.safe_load(site.admin(f"{line} --set policy.retention.keepDaily=30 --dry-run").out)
        assert named["spec"]["policy"]["retention"] == {"keepDaily": 30, "keepWeekly": 4}
        assert "until you name a retention" in site.admin(f"{line} --set policy.retention.adopt=Prune").text
        for again in (line, "init --cluster"):
            site.admin(again)
            assert not any(field.startswith("keep") for field in policy()["retention"])
        site.run(3 * DAY)
        assert earlier < names()
        site.admin("init --cluster --set policy.retention.keepLast=1")
        site.run(600)
        assert earlier.isdisjoint(names())


@pytest.mark.sweep
def test_init_points_to_the_move_of_a_bucket(site):
    with _store(site):
        assert "docs/copies.md#move-a-clusterbackupbank" in site.admin("init --cluster --bucket moved", 64).text


@pytest.mark.sweep
def test_init_does_not_warn_of_new_banks(site):
    with _store(site) as s3:
        _start_afresh(site)
        site.admin(_init(s3, "new"))
        # On a real API server, a policy is often reconciled before its bank has been validated.
        too_early = {"namespace": "shop", "reason": "BankNotReady", "message": "has not been validated yet"}
        site.kube.objects[object_path(PARENT, "", "cluster")]["status"]["problems"] = [too_early]
        text = site.admin("init --cluster").text
        assert "WARNING" not in text and "The prefix has" not in text, text


@pytest.mark.sweep
def test_init_does_not_warn_of_a_cluster_without_pvcs(site):
    with _store(site) as s3:
        site.new_cluster()
        site.add_secret(site.operator_namespace, "bank", {"access-key-id": b"user", "secret-access-key": b"secret"})
        site.add_secret(site.operator_namespace, "openstack", {"clouds.yaml": b"clouds: {openstack: {}}"})
        text = site.admin(f"{_init(s3, 'production')} --set encryption.keySecretRef.name=bank-key").text
        assert site.reason(PARENT, "", condition="Protected") == "NothingSelected" and "WARNING" not in text, text


@pytest.mark.sweep
def test_init_with_now_holds_back_namespaces_with_earlier_backups(site):
    with _store(site) as s3:
        _start_afresh(site)
        site.add_pvc("blog", "data", "posts")
        text = site.admin(f"{_init(s3, 'production')} --set encryption.keySecretRef.name=bank-key --now", 1).text
        assert "has started in these namespaces: blog." in text and "may still be empty: shop, team." in text, text
        site.run(180)
        assert [each["metadata"]["namespace"] for each in site.all("VolumeBackup")] == ["blog"]


@pytest.mark.sweep
def test_init_at_a_recovery_site_needs_the_key(site):
    with _store(site) as s3:
        _uninstall(site)
        assert "itself a bank" in site.admin(_init(s3, "production/team"), 64).text
        assert "is encrypted" in site.admin(_init(s3, "production"), 64).text
        site.admin(f"{_init(s3, 'production')} --read-only --set bank.encryption.keySecretRef.name=bank-key")
        site.team("restore --pvc data --to-pvc copy --yes --wait")
        assert site.volume("team", "copy").content == "orders"
        assert "administrator" in site.team("backup --pvc data", 66).text


@pytest.mark.sweep
def test_init_names_the_value_of_the_chart(site):
    with _store(site) as s3:
        _uninstall(site)
        site.clock.on_sleep = site.clock.advance  # the operator sees nothing
        assert "clusterBanks=true" in site.admin(_init(s3, "new"), 1).text
