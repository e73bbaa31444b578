"""The samples of each release complete, and today's operator takes over the work of each release's."""

import json
from contextlib import suppress

import pytest

from tests.fixtures.cloud import until
from tests.fixtures.gate import Hold
from tests.fixtures.installation import SECONDS, Installation
from tests.fixtures.namespace import GROUP, Refused, condition
from tests.fixtures.releases import RELEASES, stored, unpack

pytestmark = [pytest.mark.alone, pytest.mark.timeout(2400)]


@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.nightly
def test_the_samples_complete(stage, release):
    with Installation(stage.site("a"), release) as found:
        found.complete_samples()


@pytest.mark.parametrize(
    "release", [*(pytest.param(each, marks=pytest.mark.nightly) for each in RELEASES[:-1]), RELEASES[-1]]
)
def test_the_operator_is_replaced_during_a_backup_a_restore_and_a_run(stage, gate, tmp_path, release):
    site = stage.site("a")
    with Installation(site, release) as found:
        found.start(unpack(release, tmp_path))
        first, second = found.volume("db", 82), found.volume("files", 83, backup="nightly")
        found.apply_bank(endpoint=gate.url)
        found.apply("backup", source={"volumeID": first})
        found.completed("vbk", "db")
        with gate.holding(Hold("GET", "/chunks/")) as read, gate.holding(Hold("PUT", "/chunks/")) as written:
            found.apply("restore")
            found.apply("backup", "full", source={"volumeID": first}, incremental="Full", deletionPolicy="Delete")
            found.apply("policy", trigger="now", drill=None)
            read.wait()
            written.wait()
            until(lambda: found.backups_of("nightly"), SECONDS, "the backup of the policy")
            [nightly] = found.backups_of("nightly")
            for name in ("full", nightly):
                found.home.wait("vbk", name, lambda o: o["status"]["phase"] == "Transferring", seconds=SECONDS)
            found.operator.kill_and_wait_for_its_children()
        found.start()

        for name in ("full", nightly):
            found.apply("restore", name, source={"backupRef": {"name": name}}, target={"name": f"{name}-restored"})
        for name, volume_id in (("db", first), ("full", first), (nightly, second)):
            assert site.volume_sha256(found.completed("vrs", name)["volumeID"]) == site.volume_sha256(volume_id)
        found.holds("vbp", "nightly", "BackupsSucceeded")
        assert found.backups_of("nightly") == [nightly]
        found.apply("check", level="Full")
        found.holds("bchk", "all", "Intact")
        assert site.cloud.temporaries() == []


@pytest.mark.parametrize("release", RELEASES[3:])
@pytest.mark.nightly
def test_the_operator_is_replaced_during_an_update_of_a_standby(stage, gate, tmp_path, release):
    site = stage.site("a")
    with Installation(site, release) as found:
        found.enable_ceph()
        found.start(unpack(release, tmp_path))
        source = found.volume("db", 86)
        found.apply_bank(endpoint=gate.url)
        found.apply("backup", source={"volumeID": source})
        found.completed("vbk", "db")
        standby_volume = found.apply_standby()["volumeID"]
        stage.test_env.site("a").write_volume(source, [(0, b"changed")])
        with gate.holding(Hold("GET", "/chunks/")) as read:
            found.apply("backup", "second", source={"volumeID": source}, incremental="Full")
            backup_id = found.completed("vbk", "second")["backupID"]
            read.wait()
            found.operator.kill_and_wait_for_its_children()
        found.start()

        def is_updated(standby):
            [entry] = standby["status"]["volumes"]
            return entry["recoveryPoint"]["backupID"] == backup_id and condition(standby, "Synced")["status"] == "True"

        found.home.wait("vsb", "other-site", is_updated, seconds=SECONDS)
        found.apply("restore", source={"backupRef": {"name": "second"}})
        assert found.completed("vrs", "db")["volumeID"] == standby_volume
        assert site.volume_sha256(standby_volume) == site.volume_sha256(source)
        until(lambda: not site.cloud.temporaries(), SECONDS, "the end of all temporary resources")


@pytest.mark.nightly
def test_lost_ranges_of_the_first_release_are_kept_and_their_object_can_be_applied_to(stage, tmp_path):
    salvage = [each for each in stored("40f5e9e", "runs") if each["scenario"] == "salvage"][-1]["object"]
    body = {"apiVersion": GROUP, "kind": "VolumeRestore", "metadata": {"name": "salvage"}, "spec": salvage["spec"]}
    with Installation(stage.site("a"), "40f5e9e") as found:
        found.install_crds(unpack("40f5e9e", tmp_path))
        found.home.apply(body)

        def is_written():
            with suppress(Refused):  # until the API server uses the CRD that was just applied
                patch = json.dumps({"status": salvage["status"]})
                return found.home.run("patch", "vrs", "salvage", "--subresource=status", "--type=merge", "-p", patch)

        until(is_written, 60, "the status of version 0.1.0")
        found.start()
        now = found.home.wait("vrs", "salvage", lambda o: "bytes" in o["status"]["lost"], seconds=60)
        assert now["status"]["lost"] == {"count": 1, "bytes": 4096, "lostBytes": 4096, "ranges": ["8192-12287"]}
        found.home.apply(body)


@pytest.fixture
def group(stage):
    """Makes a Cinder group of volumes. Deleting it deletes them."""
    admin, cinder = (stage.cloud(name).connection.block_storage for name in ("a-admin", "a"))
    type_id = admin.post("/group_types", json={"group_type": {"name": "upgrade"}}, microversion="3.11").json()
    type_id, made = type_id["group_type"]["id"], []

    def read(group_id):
        answer = cinder.get(f"/groups/{group_id}", params={"list_volume": "true"}, microversion="3.25")
        return answer.json().get("group", {})

    def make(volume_ids):
        body = {"group_type": type_id, "volume_types": [cinder.get_volume(volume_ids[0]).volume_type]}
        made.append(cinder.post("/groups", json={"group": body}, microversion="3.13").json()["group"]["id"])
        until(lambda: read(made[0])["status"] == "available", SECONDS, "the group")
        cinder.put(f"/groups/{made[0]}", json={"group": {"add_volumes": ",".join(volume_ids)}}, microversion="3.13")
        until(lambda: read(made[0])["status"] == "available" and read(made[0])["volumes"], SECONDS, "its members")
        return made[0]

    yield make
    if made:
        cinder.post(f"/groups/{made[0]}/action", json={"delete": {"delete-volumes": True}}, microversion="3.13")
        until(lambda: not read(made[0]), SECONDS, "the end of the group")
    admin.delete(f"/group_types/{type_id}", microversion="3.11")


@pytest.mark.nightly
def test_a_run_of_a_group_with_copies_is_taken_over(stage, gate, tmp_path, group):
    site = stage.site("a")
    with Installation(site, "40f5e9e") as found:
        found.start(unpack("40f5e9e", tmp_path))
        found.apply_bank(endpoint=gate.url)
        found.apply_bank("far")
        group_id = group([found.volume("data", 84), found.volume("log", 85)])
        found.volumes.clear()
        backups = found.samples["policy"]["spec"]["template"]["spec"]
        template = {"spec": backups | {"transport": "Qcow2", "copies": [{"bankRef": {"name": "far"}}]}}
        spec = {"selector": None, "drill": None, "group": {"groupID": group_id}, "template": template}
        spec |= {
            "retention": {"keepLast": 1},
            "verify": {"schedule": "* * * * *", "level": "Existence"},
            "jitter": None,
        }
        with gate.holding(Hold("PUT", "/chunks/")) as written:
            found.apply("policy", trigger="first", **spec)
            written.wait()
            found.operator.kill_and_wait_for_its_children()
        found.start()

        first = found.backups_of("nightly")
        for name in first:
            found.completed("vbk", name)
            assert condition(found.home.get("vbk", name), "Copied")["reason"] == "CopiesNotSupported"
        found.home.wait("vbp", "nightly", lambda o: not o["metadata"].get("finalizers"), seconds=SECONDS)
        assert site.cloud.temporaries() == []

        # Without a schedule, the first run is not kept for 48 hours.
        found.apply("policy", trigger="second", suspend=True, **spec)
        policy = found.home.wait("vbp", "nightly", lambda o: o["status"]["retention"]["toDelete"] == 2, seconds=SECONDS)
        assert {condition(policy, it)["reason"] for it in ("Ready", "RetentionApplied")} == {"CopiesNotSupported"}
        assert len(found.backups_of("nightly")) == 4

        found.home.patch("bank", "main", {"spec": {"copyTo": {"name": "far"}}})
        found.holds("bank", "main", "Copied")
        found.home.patch("vbp", "nightly", {"spec": {"verify": None, "template": {"spec": {"copies": None}}}})
        for name in first:
            found.home.wait_gone("vbk", name, seconds=SECONDS)
        found.holds("vbp", "nightly", "Ready")
        second = [found.home.get("vbk", name) for name in found.backups_of("nightly")]
        assert [condition(each, "Together")["status"] for each in second] == ["True"] * 2
