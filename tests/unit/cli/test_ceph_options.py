"""The CLI's options and output for the Ceph transport, as far as they need no Ceph."""

import json
import re
import socket
from pathlib import Path

import pytest

from cinderbank import cli
from cinderbank.cli.command import parse
from cinderbank.cli.doctor import doctor
from cinderbank.cli.suggestions import complete_commands
from tests.unit.ceph.test_credentials import KEY, KEYRING
from tests.unit.cli.backends.test_local import status
from tests.unit.cli.test_lock_listings import shop

__all__ = ["shop"]

OPTIONS = "--ceph-keyring keyring --ceph-conf ceph.conf"


@pytest.fixture
def dead_ceph(bank_file):
    """The files of a cluster whose monitor refuses connections."""
    with socket.socket() as monitor:
        monitor.bind(("127.0.0.1", 0))
        address = f"v2:127.0.0.1:{monitor.getsockname()[1]}"
        Path("ceph.conf").write_text(f"[global]\nmon_host = {address}\nclient_mount_timeout = 1\n")
        Path("keyring").write_text(KEYRING)
        yield


def test_wait_finds_the_key_by_the_recorded_path_and_reports_the_fallback(run, cloud, dead_ceph, tmp_path):
    [volume] = cloud.things["volumes"].values()
    volume["status"] = "extending"
    said = run(f"backup v0 {OPTIONS} --ceph-pool ssd --timeout 1s", 75).err
    [record] = (path.read_text() for path in tmp_path.rglob("run.json"))
    paths = {"conf": str(tmp_path / "ceph.conf"), "keyring": str(tmp_path / "keyring")}
    assert json.loads(record)["ceph"] == paths | {"pools": ["ssd"]} and KEY not in record
    assert "noCeph" not in record

    volume["status"] = "in-use"
    [wait] = re.findall("To continue: cinderbank (.*)", said)
    done = run(f"{wait} -o json")
    # The second reason is that of a machine without the libraries.
    assert status(done)["noCeph"]["reason"] in ("CephUnavailable", "CephUnusable")
    assert "could not use the Ceph transport" in done.err and KEY not in done.out + done.err
    assert len(cloud.asked("POST", "/snapshots")) == 1


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("backup v0 --ceph-pool ssd", "--ceph-pool needs --ceph-keyring"),
        ("backup v0 --ceph-keyring typo --ceph-conf ceph.conf", "typo: No such file"),
        ("restore v0 --ceph-keyring ceph.conf --ceph-conf keyring", "ceph.conf has 0 [client.NAME] sections"),
    ],
)
def test_wrong_options_reach_neither_cloud_nor_bank(run, cloud, s3, dead_ceph, words, said):
    assert said in run(words, 64).err
    assert (cloud.requests, s3.requests) == ([], [])


@pytest.mark.parametrize("words", ["backup db", "restore db", "restore --pvc db", "restore --all-pvcs"])
def test_a_cluster_takes_no_key_from_the_command_line(shop, words):
    assert "--ceph-keyring applies only without Kubernetes" in shop.run(f"{words} {OPTIONS}", 64)


def test_describe_shows_what_the_ceph_transport_has_reported(shop):
    no_ceph = {"reason": "CephUnavailable", "message": "no answer"}
    shop.backup(name="plain")
    shop.backup(status={"progress": {"bytesRead": 0}, "missedChange": "chunk 7", "noCeph": no_ceph})
    assert not re.search("Ceph|Missed| read,", shop.run("describe backup/plain"))
    lines = "Data: +0 B read, .*\nMissed change: +chunk 7\nNo Ceph: +CephUnavailable: no answer\n"
    assert re.search(lines, shop.run("describe backup/db"))


def test_doctor_without_a_key_prints_the_commands_that_create_one(bank_file, capsys):
    assert cli.main(["doctor", "--ceph", "--ceph-pool=ssd", "--glance-pool=glance"]) == 1
    assert re.findall("`ceph auth get-or-create (.*) -o", capsys.readouterr().out) == [
        "client.cinderbank-read mon 'allow r' osd 'profile rbd-read-only pool=ssd, profile rbd-read-only pool=glance'",
        "client.cinderbank-write mon 'profile rbd' osd 'profile rbd pool=ssd'",
    ]


def test_doctor_fetches_no_key_from_a_cluster(shop):
    assert "run the command in its Pod" in shop.run("doctor --ceph", 64)


def test_the_context_is_added_to_kubectl_and_not_to_the_command_in_the_pod():
    arguments = parse("doctor", doctor, ["-n", "shop", "--context", "far"])
    advice = "`kubectl -n system exec deploy/operator{} -- cinderbank doctor --ceph`"
    assert complete_commands(advice.format(""), arguments) == advice.format(" --context=far")
