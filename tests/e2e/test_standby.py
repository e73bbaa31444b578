"""A standby gives the bytes of one run, on real Cinder. `Ceph` and `Device` write RBD at site A, and `NFS` is a device
at site B. tests/simulation/scenarios/test_standby.py interrupts every step on fakes."""

import json
import os
import random
import signal
from contextlib import ExitStack, suppress
from datetime import UTC, datetime
from itertools import count

import pytest

from cinderbank.bank.format.crypto import encode_kek
from cinderbank.lineage import GROUP_TAG
from cinderbank.standby.cleanup import HEARTBEAT_TAG
from tests.e2e.test_policy import children, policy
from tests.e2e.test_pvc_lifecycle import nodes  # noqa: F401  a fixture
from tests.fakes.locked_site import KEK
from tests.fixtures import devices
from tests.fixtures.ceph import cluster_entry, write_client_files
from tests.fixtures.cloud import GIB, MIB, Content, until
from tests.fixtures.gate import Gate, Hold
from tests.fixtures.namespace import condition, phase_of
from tests.fixtures.person import Person
from tests.fixtures.site import OPERATOR_NAMESPACE

pytestmark = [pytest.mark.timeout(1800), pytest.mark.alone, pytest.mark.disaster]
nightly = pytest.mark.nightly
LIMIT_SECONDS = 400
CONTENTS = {"data": Content(size_gib=1, used_mib=8, seed=1), "wal": Content(size_gib=1, used_mib=4, seed=2)}


def holds(found, type_):
    return condition(found, type_).get("status") == "True"


class StandbySites:
    """Two volumes under a policy, an encrypted bank, and a namespace that reads it through a gate."""

    def __init__(self, stage, transport, folder, at_end):
        name = f"standby-{os.urandom(3).hex()}"
        self.a, self.b = stage.site("a"), stage.site("b" if transport == "NFS" else "a")
        self.source, self.home = self.a.namespace(f"{name}-source"), self.b.namespace(name)
        self.transport, self.runs, self.rng = "Ceph" if transport == "Ceph" else "Device", [], random.Random(1)
        self.gate, self.before = Gate(stage.environment["S3_ENDPOINT"]), {*self.b.cloud.temporaries()}
        at_end.callback(self.gate.close)
        self.a.install()
        self.a.namespace(OPERATOR_NAMESPACE).run("scale", "deployment", "--all", "--replicas=0")
        write_client_files(self.a, folder)
        entry = cluster_entry(self.a, "main", self.source.name, name) | {"directory": str(folder)}
        ceph = {"CINDERBANK_CEPH_CLUSTERS": json.dumps([entry])}
        self.volumes = {name: self.a.make_volume(name, content) for name, content in CONTENTS.items()}
        for each in self.volumes.values():
            at_end.callback(self.a.cloud.delete_volume, each)
        self._serve(self.a, self.source, ceph, at_end)
        self.back_up()
        self.read_only = {
            "site": "recovery",
            "accessMode": "ReadOnly",
            "s3": self.b.bank("main", prefix=name, endpoint=self.gate.url)["spec"]["s3"],
        }
        self.operator = self._serve(
            self.b, self.home, ceph if transport == "Ceph" else devices.enable(self.b), at_end, **self.read_only
        )
        self.person = Person(self.b, self.home, folder / "person")
        self.create_standby()

    def furnish(self, site, home, /, **bank):
        encryption = {"keySecretRef": {"name": "key"}}
        site.furnish(home, prefix=self.home.name, maintenance={"suspend": True}, encryption=encryption, **bank)
        home.secret("key", {"key": encode_kek(KEK).decode()})

    def _serve(self, site, home, settings, at_end, /, **bank):
        self.furnish(site, home, **bank)
        operator = site.operator({**settings, "CINDERBANK_NAMESPACES": home.name})
        operator.log = site.stage.test_env.log(f"operator-{home.name}")
        operator.start()
        at_end.callback(operator.stop)
        at_end.callback(home.run, "delete", "vsb,vbp,vrs,vbk", "--all", "--timeout=120s")
        at_end.callback(lambda: print(home.run("get", "vsb,vrs", "-o", "wide")))
        home.wait("bank", "main", lambda it: holds(it, "Ready"), seconds=LIMIT_SECONDS)
        return operator

    def create_standby(self, *, code=0):
        fields = "--set=interval=5s", "--set=deletionPolicy=Delete", "--credentials=openstack"
        self.person.runs("standby", "--all-volumes", "--site=site-a", *fields, f"--timeout={LIMIT_SECONDS}s", code=code)

    def change(self):
        """A patch, a new chunk, and a chunk that becomes a hole."""
        for name, volume_id in self.volumes.items():
            offsets = [offset for offset, _ in CONTENTS[name].pieces()]
            pieces = [
                (offsets[0] + len(self.runs) * 8192, self.rng.randbytes(8192)),
                (offsets[len(self.runs)], bytes(MIB)),
            ]
            pieces.append((self.rng.randrange(1024) * MIB, self.rng.randbytes(MIB)))
            self.a.stage.test_env.site("a").write_volume(volume_id, pieces)

    def back_up(self):
        trigger, earlier = str(len(self.runs)), children(self.source)
        digests = {name: self.a.volume_sha256(each) for name, each in self.volumes.items()}
        body = policy("", trigger)
        body["spec"] |= {"selector": {"volumeIDs": [*self.volumes.values()]}, "retention": {"keepLast": 9}}
        # Only a consistency group advances together. This is the tag with which spec.group records one.
        body["spec"]["template"]["spec"]["tags"] = {GROUP_TAG: "db"}
        self.source.apply(body)
        self.source.wait("vbp", "nightly", lambda it: it["status"].get("lastTrigger") == trigger, seconds=LIMIT_SECONDS)
        made = [
            self.source.wait_phase("vbk", it, "Completed", seconds=LIMIT_SECONDS)
            for it in children(self.source) - earlier
        ]
        self.backup_ids = {each["status"]["backupID"] for each in made}
        self.runs.append(digests)

    def wait(self, awaited):
        return self.home.wait("vsb", "site-a", awaited, seconds=LIMIT_SECONDS)

    def is_synced(self, found):
        points = {each.get("recoveryPoint", {}).get("backupID") for each in found["status"].get("volumes", ())}
        return points == self.backup_ids and holds(found, "Synced")

    def standby_ids(self):
        return {each["name"]: each["volumeID"] for each in self.home.get("vsb", "site-a")["status"]["volumes"]}

    def compared_all(self):
        """Of the last updates."""
        entries = self.wait(self.is_synced)["status"]["volumes"]
        statuses = [self.home.get("vrs", each["content"]["restore"])["status"] for each in entries]
        assert {each["transport"] for each in statuses} == {self.transport}
        return {each["standby"]["result"]["comparedAll"] for each in statuses}

    def tamper(self, volume_id):
        self.b.cloud.attach(volume_id)
        self.b.stage.test_env.site(self.b.letter).write_volume(
            volume_id, [(self.rng.randrange(GIB - 9), b"a stranger")]
        )
        self.b.cloud.detach(volume_id)

    def kill_jobs(self):
        for pid in self.operator.transfers():
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        if self.transport == "Device":
            self.b.namespace(OPERATOR_NAMESPACE).run("delete", "pod", "--all", "--grace-period=1", "--wait=false")

    def start_failover(self, *options):
        fields = "--set=onDelete=Delete", "--credentials=openstack"
        made = self.person.items("restore", "--all-volumes", "--site=site-a", "--yes", *fields, *options)
        return [each["metadata"]["name"] for each in made]

    def fail_over(self, *options):
        return self.result_of(self.start_failover(*options))

    def result_of(self, names):
        """The digest of each volume, once nothing temporary is left."""
        done = [self.home.wait_phase("vrs", each, "Completed", seconds=LIMIT_SECONDS)["status"] for each in names]
        assert [each["standby"]["stage"] for each in done] == ["Taken"] * 2, done
        self.wait(lambda it: condition(it, "Ready")["reason"] == "UsedUp" and holds(it, "CleanedUp"))
        until(lambda: {*self.b.cloud.temporaries()} <= self.before, LIMIT_SECONDS, "the end of all temporary resources")
        until(lambda: not self.b.namespace(OPERATOR_NAMESPACE).items("job,pvc"), LIMIT_SECONDS, "the end of all Jobs")
        return {self.b.cloud.volume(each["volumeID"]).name: self.b.volume_sha256(each["volumeID"]) for each in done}


@pytest.fixture
def sites(request, stage, tmp_path):
    if request.param != "Ceph":
        request.getfixturevalue("nodes")
    with ExitStack() as at_end:
        yield StandbySites(stage, request.param, tmp_path, at_end)


def through(*transports):
    return pytest.mark.parametrize("sites", transports, indirect=True)


@through("Ceph", pytest.param("NFS", marks=nightly))
def test_an_update_and_a_failover_as_of_an_earlier_time(sites):
    as_of = datetime.now(UTC).isoformat()
    sites.change()
    sites.back_up()
    assert sites.compared_all() == {False}
    assert {name: sites.b.volume_sha256(each) for name, each in sites.standby_ids().items()} == sites.runs[1]
    assert sites.fail_over(f"--as-of={as_of}") == sites.runs[0]
    assert {verb for verb, _ in sites.gate.answered} <= {"GET", "HEAD", "LIST"}


@nightly
@through("Ceph", "Device", "NFS")
def test_an_extension_an_expired_base_and_foreign_writes(sites):
    data, cloud = sites.volumes["data"], sites.a.cloud
    cloud.connection.block_storage.extend_volume(data, 2)
    until(
        lambda: (cloud.volume(data).size, cloud.volume(data).status) == (2, "available"), LIMIT_SECONDS, "the extension"
    )
    sites.a.stage.test_env.site("a").write_volume(data, [(2 * GIB - 3, b"end")])
    sites.back_up()
    assert sites.compared_all() == {False}

    sites.operator.stop()
    sites.change()
    sites.back_up()
    sites.source.patch("vbp", "nightly", {"spec": {"retention": {"keepLast": 1}}})
    until(lambda: len(children(sites.source)) == 2, LIMIT_SECONDS, "the expiry of the base")
    sites.operator.start()
    assert sites.compared_all() == {True}

    wal = sites.standby_ids()["wal"]
    sites.tamper(wal)
    sites.wait(lambda it: not holds(it, "Ready"))
    sites.wait(lambda it: holds(it, "Ready"))
    assert sites.b.volume_sha256(wal) == sites.runs[-1]["wal"]
    sites.home.patch("vsb", "site-a", {"spec": {"interval": "1h"}})
    sites.wait(lambda it: it["status"]["observedGeneration"] == it["metadata"]["generation"])
    sites.tamper(wal)
    assert sites.fail_over() == sites.runs[-1]


@nightly
@through("Ceph", "NFS")
def test_the_bank_disappears_in_the_middle_of_an_update(sites):
    sites.change()
    with sites.gate.holding(Hold("GET", "chunks/", passing=3)) as hold:
        sites.back_up()
        hold.wait()
        sites.wait(
            lambda it: {each.get("content", {}).get("backupID") for each in it["status"]["volumes"]} & sites.backup_ids
        )
        sites.home.patch("bank", "main", {"spec": {"s3": {"endpoint": "http://127.0.0.1:1"}}})
        sites.wait(lambda it: "--standby as-is" in condition(it, "Ready")["message"])
        assert sites.fail_over("--standby=as-is") == sites.runs[0]


@nightly
@through("Ceph", "Device")
def test_the_operator_and_its_jobs_are_killed_in_an_update_and_a_handover(sites):
    as_of = datetime.now(UTC).isoformat()

    def steps():
        """Those of one volume; the other one is interrupted wherever it is."""
        entry = sites.home.get("vsb", "site-a")["status"]["volumes"][0]
        lease = entry.get("lease", {})
        status = ((lease and sites.home.get("vrs", lease["restore"])) or {}).get("status", {})
        return {
            *entry,
            f"lease {lease.get('stage')}",
            status.get("standby", {}).get("stage"),
            *(each["step"] for each in status.get("intents", ())),
        }

    def kill_at_each_step(start, is_done):
        seen, kills = steps(), count()

        def has_ended():
            if hold.has_come and "job" not in seen:
                seen.add("job")
                sites.kill_jobs()
                sites.gate.end(hold)
            if new := steps() - seen:
                print(next(kills), "killed at", new)
                seen.update(new)
                sites.operator.kill_and_wait_for_its_children()
                sites.operator.start()
            return is_done(started)

        started = start()  # a plan reads chunks too, so they are held only after it
        sites.wait(lambda it: all(each["state"] != "Current" for each in it["status"]["volumes"]))
        with sites.gate.holding(Hold("GET", "chunks/", passing=1)) as hold:
            until(has_ended, 2 * LIMIT_SECONDS, "the end")
        assert "job" in seen and next(kills) >= 2
        return started

    sites.change()
    kill_at_each_step(sites.back_up, lambda _: sites.is_synced(sites.home.get("vsb", "site-a")))
    assert {name: sites.b.volume_sha256(each) for name, each in sites.standby_ids().items()} == sites.runs[1]
    names = kill_at_each_step(
        lambda: sites.start_failover(f"--as-of={as_of}"),
        lambda names: all(phase_of(sites.home.get("vrs", each)) in ("Completed", "Failed") for each in names),
    )
    assert sites.result_of(names) == sites.runs[0]


@nightly
@through("Ceph")
def test_a_rebuilt_cluster_adopts_the_volumes(sites):
    ids, home = sites.standby_ids(), sites.home
    sites.operator.kill_and_wait_for_its_children()
    for each in home.items("vsb,vrs"):
        home.patch(each["kind"], each["metadata"]["name"], {"metadata": {"finalizers": None}})
    home.run("delete", "namespace", home.name, "--timeout=120s")
    sites.tamper(ids["data"])
    sites.change()
    sites.back_up()
    sites.furnish(sites.b, home, **sites.read_only)
    sites.operator.start()
    home.wait("bank", "main", lambda it: holds(it, "Ready"), seconds=LIMIT_SECONDS)
    sites.create_standby(code=1)
    assert condition(home.get("vsb", "site-a"), "Ready")["reason"] == "StandbyOwnedElsewhere"
    for each in ids.values():  # instead of waiting for ten minutes
        sites.b.cloud.connection.block_storage.set_volume_metadata(each, **{HEARTBEAT_TAG: "2020-01-01T00:00:00Z"})
    assert sites.compared_all() == {True} and sites.standby_ids() == ids
    assert sites.fail_over() == sites.runs[-1]
