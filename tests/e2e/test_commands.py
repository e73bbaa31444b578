"""The commands for people, from `init` to a volume at the other site."""

import base64
import json
import re
import sys
import tarfile
import tomllib
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml

from cinderbank.cli import main
from cinderbank.client.cluster import CLOUD_ANNOTATION
from tests.e2e.conftest import Running
from tests.e2e.test_pvcs import bound, pvc_manifest
from tests.fixtures.cloud import Content, until
from tests.fixtures.docs import bank_variables, blocks, shell, with_openrc
from tests.fixtures.operator_process import ROOT
from tests.fixtures.person import Person

NAME = "Données / db"
NO_SUCH_VOLUME = ("no-such-volume", "--set", "source.volumeName=no-such-volume")
"""With a source of its own, only the operator finds out."""


@pytest.fixture
def here(a: Running, tmp_path: Path) -> Person:
    return Person(a.site, a.namespace("commands"), tmp_path / "a")


@pytest.fixture
def there(b: Running, here: Person, tmp_path: Path) -> Person:
    return Person(b.site, b.namespace(here.namespace.name), tmp_path / "b")


@pytest.fixture
def volume_id(a: Running) -> Iterator[str]:
    found = a.site.make_volume(NAME, Content(size_gib=1, used_mib=2))
    yield found
    a.site.cloud.delete_volume(found)
    until(lambda: not a.site.cloud.connection.block_storage.find_volume(found), 240, "the end of the volume")


def take_restored(person: Person) -> dict[str, str]:
    """Return the hash of each restored volume by its name, and delete the volumes."""
    found = {}
    for each in person.items("get", "restores"):
        restored = each["status"]["volumeID"]
        found[person.site.cloud.volume(restored).name] = person.site.volume_sha256(restored)
        person.site.cloud.delete_volume(restored)
    return found


def test_from_init_to_a_plan(here: Person, volume_id: str) -> None:
    here.inits("--bucket", "no-such-bucket", code=66)
    assert here.namespace.get("secret", "main-s3") is None
    assert "Glance accepts raw, vdi and qcow2" in here.inits()
    here.inits("--prefix", "another", code=64)

    here.runs("backup", NAME, "--set", "timeouts={imag: 5m}", code=64)
    assert 'unknown field "spec.timeouts.imag"' in here.stderr

    here.runs("backup", NAME, "no-such-volume", code=1)
    here.runs("backup", "delete", NAME, code=64)
    assert here.items("get", "backups") == []
    [good] = here.items("backup", "--wait", NAME, "--tag", "note=hunter2")
    [bad] = here.items("backup", *NO_SUCH_VOLUME, "--wait", code=1)
    assert (good["status"]["phase"], good["status"]["source"]["volumeID"]) == ("Completed", volume_id)
    assert f"cinderbank retry backup/{bad['metadata']['name']}" in here.stderr
    assert [each["metadata"]["uid"] for each in here.items("get", "--problems")] == [bad["metadata"]["uid"]]
    assert "openstack volume list" in here.runs("describe", "no-such-volume")

    here.runs("restore", NAME, code=1)
    assert good["status"]["backupID"] in here.stderr and "add --yes" in here.stderr
    assert f"volume {volume_id} already has the name" in here.stderr
    assert re.search(
        rf"Cloud: +http\S+, project \S+ \({here.site.cloud.connection.current_project_id}\), region \w", here.stderr
    )
    assert here.items("get", "restores") == []

    with tarfile.open(here.runs("support-bundle", here.folder / "bundle.tar.gz").strip()) as bundle:
        text = b"".join(bundle.extractfile(each).read() for each in bundle)
    assert b"VolumeNotFound" in text and b"Glance accepts" in text
    cloud_secret = here.site.cloud.entry["auth"]["application_credential_secret"]
    for secret in ("hunter2", cloud_secret, here.site.stage.environment["S3_SECRET_KEY"]):
        assert secret.encode() not in text and base64.b64encode(secret.encode()) not in text

    # A VolumeBackup is restored with its own credentials, whatever the default is.
    here.namespace.run("annotate", "--overwrite", "bank", "main", f"{CLOUD_ANNOTATION}=another-project")
    here.runs("restore", f"backup/{good['metadata']['name']}", "--dry-run")

    here.namespace.run("create", "serviceaccount", "nobody")
    config = json.loads(here.kubeconfig.read_text())
    config["users"][0]["user"] = {"token": here.namespace.run("create", "token", "nobody").strip()}
    here.kubeconfig.write_text(json.dumps(config))
    here.runs("doctor", code=66)


@pytest.mark.nightly
def test_a_schedule_and_deletions(here: Person, volume_id: str) -> None:
    def in_bank() -> list[tuple[str, str]]:
        return [
            (row["backupID"], row["name"]) for row in json.loads(here.runs("bank", "list", "-o", "json"))["backups"]
        ]

    here.inits("--dry-run")
    assert here.namespace.get("secret", "main-s3") is None
    here.inits("--set", "catalog.interval=1s")
    assert "creates a new bank" in here.stderr
    here.runs("schedule", "Donnees / db", code=1)
    assert f"Did you mean {NAME!r}" in here.stderr
    printed = yaml.safe_load(here.runs("schedule", NAME, "--keep-daily", 7, "--set", "drill.interval=1w", "-o", "yaml"))
    here.namespace.apply(printed)
    policy = f"policy/{printed['metadata']['name']}"
    at, cron = ("3pm", "0 15 * * *") if datetime.now(UTC).hour < 9 else ("3am", "0 3 * * *")  # not due in this test
    here.runs("schedule", NAME, "--daily-at", at, "--set", "drill=", code=1)
    [changed] = here.items("schedule", NAME, "--daily-at", at, "--set", "drill=", "--rpo", "2 days", "--now", "--yes")
    assert [changed["spec"][each] for each in ("schedule", "rpo")] == [cron, "2d"]
    assert changed["spec"]["retention"]["keepDaily"] == 7

    until(lambda: here.items("get", "backups"), 120, "the run of the policy")
    [made] = here.items("get", "backups")
    name = made["metadata"]["name"]
    assert "event" in here.runs("logs", NAME, "--follow")
    [first], [second] = here.items("wait", name), here.items("backup", volume_id, "--wait")
    for each in (made, second):  # so commands find them at once, although they name the volume by id
        assert each["metadata"]["annotations"]["cinderbank.io/volume-name"] == NAME
    first_id, second_id = first["status"]["backupID"], second["status"]["backupID"]
    [row] = json.loads(here.runs("get", "volumes", NAME, "-o", "json"))["volumes"]
    assert (row["volumeID"], row["backupID"], row["policies"]) == (volume_id, second_id, [printed["metadata"]["name"]])
    assert in_bank() == [(second_id, NAME), (first_id, NAME)]

    here.runs("bank", "prune", "--keep-last", 1, "--adopt", "--yes")
    here.runs("bank", "delete", first_id, "--yes", code=64)
    here.runs("delete", NAME, "--yes", code=64)
    here.runs("delete", first_id, code=1)
    here.namespace.run("patch", "vbk", name, "--type", "merge", "-p", '{"spec":{"hold":true}}')
    here.runs("delete", NAME, "--all-backups", "--yes", code=64)
    here.namespace.run("patch", "vbk", name, "--type", "merge", "-p", '{"spec":{"hold":false}}')
    here.runs("delete", policy, f"backup/{name}", "--keep-data", "--yes")
    assert len(in_bank()) == 2

    def names_of_points() -> list[str | None]:
        return [each.get("status", {}).get("volumeName") for each in here.items("get", "points")]

    until(lambda: names_of_points() == [NAME, NAME], 120, "the catalogue")
    assert here.runs("delete", NAME, "--all-backups", "--yes").count(" deleted\n") == 2
    assert in_bank() == here.items("get", "backups") == []


@pytest.mark.nightly
def test_a_used_bank_gets_a_key_that_the_bank_verbs_then_use(here: Person, volume_id: str) -> None:
    here.inits("--bucket", f"s3://{here.site.stage.environment['S3_BUCKET']}/")
    [plain] = here.items("backup", NAME, "--wait")
    assert main(["bank", "key", "generate", str(here.folder / "a.key")]) == 0
    here.runs("init", "--key-file", here.folder / "a.key")
    assert "they stay unencrypted" in here.stderr and "plainBackups=Readable" in here.stderr
    [encrypted] = here.items("backup", NAME, "--wait")
    assert json.loads(here.runs("bank", "show", encrypted["status"]["backupID"], "-o", "json"))["encrypted"]
    here.runs("bank", "show", plain["status"]["backupID"], code=66)
    here.runs("init", "--set", "encryption.plainBackups=Readable")
    assert "2 ok" in here.runs("bank", "check", "--bank", "main", "--level", "full", "--volume", NAME)
    here.runs("delete", NAME, "--all-backups", "--yes")
    assert json.loads(here.runs("bank", "list", "-o", "json"))["backups"] == []


@pytest.mark.nightly
def test_init_adds_the_cloud_of_the_nodes_and_backups_name_it(here: Person) -> None:
    def default() -> dict[str, str]:
        return here.items("backup", *NO_SUCH_VOLUME, "--wait", code=1)[0]["spec"]["cloudCredentialsRef"]

    here.inits("--credentials", "openstack/openstack/missing", code=64)
    here.inits()
    [name] = yaml.safe_load(here.site.cloud.clouds_yaml)["clouds"]
    here.inits("--nodes-cloud", name)
    here.inits("--credentials", "another")
    assert default() == {"secretName": "openstack", "cloudName": "openstack", "nodesCloudName": "openstack-nodes"}
    secret = json.loads(here.namespace.run("get", "secret", "openstack", "-o", "json"))
    stored = yaml.safe_load(base64.b64decode(secret["data"]["clouds.yaml"]))
    assert list(stored["clouds"]) == ["openstack", "openstack-nodes"]
    here.runs("init", "--nodes-cloud", "")
    assert "nodesCloudName" not in default()


@pytest.mark.nightly
def test_an_earlier_state_comes_back_at_the_other_site(here: Person, there: Person, volume_id: str) -> None:
    here.inits()
    [first] = here.items("backup", NAME, "--wait")
    before = here.site.volume_sha256(volume_id)
    here.site.stage.test_env.site("a").write_volume(volume_id, [(0, b"ransom")])
    [second] = here.items("backup", volume_id, "--wait")

    there.inits("--read-only", "--prefix", here.namespace.name)
    [newest] = json.loads(there.runs("restore", NAME, "--dry-run", "-o", "json"))["plan"]
    assert newest["backupID"] == second["status"]["backupID"]
    assert "NoBackupFits" in there.runs("restore", NAME, "--as-of", "yesterday 18:00", "--dry-run", code=1)
    there.runs("restore", NAME, "no-such-volume", "--yes", code=1)
    # The time as `get` shows it, without the fraction of a second.
    shown = first["status"]["snapshotTime"][:19].replace("T", " ") + "Z"
    assert shown in there.runs("get", "points", NAME)
    there.runs("restore", NAME, "--as-of", shown, "--yes", "--wait")
    assert take_restored(there) == {NAME: before}


@pytest.mark.nightly
def test_a_pvc_comes_back_after_a_canceled_backup_was_repeated(here: Person, there: Person, volume_id: str) -> None:
    name, data = here.namespace.name, pvc_manifest("data", "")
    for person in (here, there):
        person.site.install_persistent_volumes()
        person.inits("--prefix", name)
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "1Gi"},
        "claimRef": {"namespace": name, "name": "data"},
        "csi": {"driver": "cinder.csi.openstack.org", "volumeHandle": volume_id},
    }
    here.runs("backup", "--pvc", "data", code=1)
    waiting = here.runs("backup", "data", "--set", "source.persistentVolumeClaim.name=data").strip()
    here.runs("retry", waiting, code=64)
    here.runs("cancel", waiting)
    assert "Canceled" in here.runs("wait", waiting, code=1)
    here.namespace.apply(
        {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec}, data
    )
    here.runs("retry", waiting, "--wait")
    assert "ClaimBound" in here.runs("restore", "--pvc", "data", "--dry-run", code=1)
    there.runs("restore", "--pvc", f"{name}/data", "--yes", "--wait")
    for person in (here, there):
        person.namespace.delete("pv", bound(person.namespace, "data")["metadata"]["name"])
        person.namespace.delete("pvc", "data")
    assert list(take_restored(there).values()) == [here.site.volume_sha256(volume_id)]


@pytest.mark.nightly
def test_the_tutorial_after_the_installation(here: Person, there: Person, volume_id: str, tmp_path: Path) -> None:
    """test_in_cluster.py runs it from the beginning, at one site."""
    for name, entry in tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["scripts"].items():
        (tmp_path / name).write_text(f"#!{sys.executable}\nimport pkgutil\nexit(pkgutil.resolve_name({entry!r})())\n")
        (tmp_path / name).chmod(0o755)
    variables = {**bank_variables(here.site, here.namespace.name), "VOLUME": NAME, "OS_CLIENT_CONFIG_FILE": ""}

    for person in (here, there):
        with_openrc(person.folder)

    def run(person: Person, commands: str) -> str:
        programs = (tmp_path / "cinderbank", person.namespace.kubectl)
        return shell(f"exec 2>&1\n{commands}", person.folder, *programs, KUBECONFIG=str(person.kubeconfig), **variables)

    *at_a, at_b, deletion = blocks("docs/tutorial.md")[3:]
    print(run(here, "".join(at_a)))
    (there.folder / "bank.key").write_bytes((here.folder / "bank.key").read_bytes())
    print(run(there, at_b))
    [policy] = here.items("get", "policies")
    assert (policy["spec"]["schedule"], policy["spec"]["retention"]["keepDaily"]) == ("0 2 * * *", 7)
    print(run(here, deletion))
    assert here.items("get", "backups") == here.items("get", "policies") == []
    assert json.loads(here.runs("bank", "list", "-o", "json"))["backups"] == []
    expected = here.site.volume_sha256(volume_id)
    assert (take_restored(here), take_restored(there)) == ({"restored": expected}, {NAME: expected})
    assert "bank/main" in run(here, "kubectl cinderbank get banks")
    assert "bank/main" in run(here, "kubectl __complete cinderbank describe ban")
    tab = "COMP_WORDS=(cinderbank restore --bank ''); COMP_CWORD=3; _cinderbank; echo $COMPREPLY"
    assert run(there, f"source <(cinderbank completion bash); {tab}") == "main\n"
