"""Tests which set `restore --server` chooses, and what it says about the server."""

import shlex
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from cinderbank import lineage
from cinderbank.backup.server_metadata import AttachedVolume, Flavor, Port, ServerDescription
from cinderbank.bank.catalog.backup import Backup
from cinderbank.cli.servers import ServerRestore
from cinderbank.client.catalog.operator_source import OperatorSource
from cinderbank.client.catalog.source import Lookup
from cinderbank.client.cluster import Cluster
from cinderbank.client.dry_runs import RestoreCheck
from cinderbank.client.restore.requests import ServerRequest
from cinderbank.client.run_specs import backup_source
from cinderbank.client.server.named_target import choose_named_sets
from cinderbank.errors import InvalidSpec, SourceGone
from cinderbank.facts import BackupSelector, PointKey
from cinderbank.lineage import CONSISTENT_TAG, TOGETHER_TAG
from cinderbank.ports.bank import UnreadableBackup
from tests.fakes.clock import START
from tests.fakes.kube import FakeKube
from tests.fakes.server_sets import choose_server_set
from tests.ui import samples

ROOT, DATA = AttachedVolume(volume_id="root", boot=True), AttachedVolume(volume_id="data", device="/dev/vdb")


def run(day: int, backed_up: str = "data root", **changes: Any) -> list[Backup]:
    """The backups of one day. Their snapshots are a second apart."""
    server = ServerDescription(**{"id": "s1", "name": "db", "set_id": f"day-{day}", "volumes": (ROOT, DATA)} | changes)
    return [
        Backup(
            key=PointKey("a", f"{each}-{day}", each),
            at=START + timedelta(day, second),
            tags={TOGETHER_TAG: "true"},
            server=server.to_text(),
        )
        for second, each in enumerate(backed_up.split())
    ]


def chosen(members: list[Backup], name: str = "db", *, incomplete: bool = False, **wanted: Any) -> tuple[str, str]:
    found, warnings = choose_server_set(members, name, BackupSelector(**wanted), incomplete=incomplete)
    return " ".join(each.backup_id for each in found.members), " ".join(warnings)


def test_the_newest_set_in_the_order_of_its_devices() -> None:
    assert chosen(run(2) + run(1)) == ("root-2 data-2", "")


def test_a_time_between_two_snapshots_does_not_mix_sets() -> None:
    assert chosen(run(1) + run(2), as_of=START + timedelta(2)) == ("root-1 data-1", "")


@pytest.mark.parametrize(
    "data", [[], [replace(run(2)[0], fault="damaged")], [replace(run(2)[0], key=PointKey("b", "data-2", "data"))]]
)
def test_an_incomplete_set_is_only_taken_on_request(data: list[Backup]) -> None:
    newest = run(2, "root") + data
    with pytest.raises(InvalidSpec, match="no good backup of data /dev/vdb; --allow-incomplete"):
        chosen(newest, site="a")
    backups, warning = chosen(run(1) + newest, site="a")
    assert backups == "root-1 data-1" and "not its newest set" in warning
    backups, warning = chosen(run(1) + newest, site="a", incomplete=True)
    assert backups == "root-2" and "INCOMPLETE" in warning


def test_a_set_is_complete_without_an_excluded_volume() -> None:
    [root] = run(1, "root")
    assert chosen([replace(root, server=ServerDescription.from_text(root.server).excluding({"data"}).to_text())]) == (
        "root-1",
        "its backup excluded /dev/vdb",
    )


def test_a_multi_attach_volume_completes_both_servers() -> None:
    assert chosen(run(1, "root") + run(1, "data", id="s2", name="other", volumes=(DATA,)))[0] == "root-1 data-1"


def test_a_name_must_mean_one_server() -> None:
    members = run(1) + run(2, id="s2")
    with pytest.raises(InvalidSpec, match="s1 at a, s2 at a"):
        chosen(members)
    with pytest.raises(SourceGone, match="a matching backup: db"):
        chosen(members, "web")
    assert chosen(members, "s1")[0] == "root-1 data-1"


def test_doubts_about_consistency_are_warnings() -> None:
    _, warning = chosen([replace(each, tags={CONSISTENT_TAG: "false"}) for each in run(1)])
    assert "not taken together" in warning and "a hook failed" in warning


def test_the_command_is_printed_while_volumes_are_missing(capsys: pytest.CaptureFixture[str]) -> None:
    name = "--x'; $(reboot)"
    members = run(1, name=name, flavor=Flavor(name="a b"), ports=(Port(network="old"),), key_name="ops")
    arguments = ServerRequest(server=["s1"], network=["new"], key_name="")
    servers = ServerRestore(arguments, choose_named_sets(arguments, members), lambda: pytest.fail("it needs no cloud"))
    restores = [
        {
            "kind": "VolumeRestore",
            "metadata": {"name": each.backup_id},
            "spec": {"source": backup_source("main", "a", each.backup_id)},
        }
        for each in members
    ]
    assert servers.finish(restores) == 1
    assert shlex.split(capsys.readouterr().err.splitlines()[-1])[4:] == [
        "--flavor=a b",
        "--volume=VOLUME-OF-restore/root-1",
        "--block-device=uuid=VOLUME-OF-restore/data-1,source_type=volume,destination_type=volume",
        "--property=cinderbank:restored-from=s1/day-1",
        "--port=$(openstack port create --network=new --no-security-group -f value -c id restored-s1-1)",
        "--",
        name,
    ]


def restored_run(day, restored_on, **changes):
    """The backups of a server that was made of the restored volumes of s1."""
    volumes = (AttachedVolume(volume_id="root2", boot=True), AttachedVolume(volume_id="data2"))
    return [
        replace(
            each, metadata=lineage.restored_volume_metadata(each.volume_id[:-1], {}, START + timedelta(restored_on))
        )
        for each in run(day, "data2 root2", id="s2", volumes=volumes, **changes)
    ]


def test_a_name_is_followed_to_the_restored_server():
    members = run(1) + restored_run(3, 2)
    backups, warning = chosen(members)
    assert backups == "root2-3 data2-3" and "replaced server s1" in warning
    assert chosen(members, as_of=START + timedelta(2)) == ("root-1 data-1", "")
    backups, warning = chosen(members[:-1])
    assert backups == "root-1 data-1" and "no good backup of root2" in warning


def test_a_damaged_rest_of_the_old_server_does_not_make_its_name_ambiguous():
    [rest] = run(1, "data")
    assert chosen([replace(rest, fault="damaged"), *restored_run(3, 2)])[0] == "root2-3 data2-3"


def test_a_copy_of_a_server_does_not_take_its_name():
    with pytest.raises(InvalidSpec, match="s1 at a, s2 at a"):
        chosen(run(1) + run(3) + restored_run(3, 2))


def test_a_restored_server_with_another_name_is_mentioned():
    backups, warning = chosen(run(1) + restored_run(3, 2, name="db-new"))
    assert backups == "root-1 data-1" and "'db-new'" in warning


def test_newer_backups_outside_of_sets_are_named_and_a_locked_one_stops():
    single = Backup(key=PointKey("a", "alone", "data"), at=START + timedelta(2))
    _, [warning] = choose_server_set(run(1), "db", BackupSelector(), among=[single])
    assert "backup alone" in warning and "not part of a set" in warning
    locked = replace(single, unreadable=UnreadableBackup("BankKeyWrong", "configure key 12"))
    with pytest.raises(InvalidSpec, match=r"configure key 12.*--as-of"):
        choose_server_set(run(1), "db", BackupSelector(), among=[locked])
    assert choose_server_set(run(1), "db", BackupSelector(as_of=START + timedelta(1.5)), among=[locked])[1] == []


def test_a_backup_that_the_catalog_lacks_is_named_in_the_plan():
    def check(specs):
        return {label: RestoreCheck(spec=spec, cloud="", backup=run(2)[1]) for label, spec in specs.items()}

    bank = samples.bank()
    source = OperatorSource(
        cluster=Cluster(FakeKube(), "team"),
        read_bank=lambda: bank,
        check=check,
        wanted=BackupSelector(),
        syncs_catalog=False,
    )
    [warning] = (each.message for each in source.unlisted({"db": Lookup({}, run(1)[1])})["db"].warnings)
    assert "backup root-2" in warning and "the catalog does not have it" in warning


@pytest.mark.parametrize("bootable", [True, False])
def test_a_stored_image_gives_way_to_a_bootable_first_disk(bootable):
    [member] = run(1, "root", image="debian", volumes=(AttachedVolume(volume_id="root", device="/dev/vda"),))
    found, _ = choose_server_set([replace(member, bootable=bootable)], "db", BackupSelector())
    assert (found.has_boot_volume, found.server.image) == (bootable, None if bootable else "debian")


def test_a_server_that_was_renamed_leaves_its_name_to_its_restored_one_and_back():
    assert chosen(run(1) + run(3, name="db-old") + restored_run(3, 2))[0] == "root2-3 data2-3"
    copy = restored_run(3, 2) + restored_run(5, 2, name="db-test")
    assert chosen(run(1) + copy + run(5)) == ("root-5 data-5", "")
    assert chosen(run(1) + run(2, name="db-old"))[0] == "root-2 data-2"


def test_a_server_without_a_set_is_told_by_the_backups_of_its_volumes():
    def alone(volume, day, device, boot):
        tags = {lineage.SERVER_ID_TAG: "s1", lineage.SERVER_NAME_TAG: "db"}
        tags |= {lineage.SERVER_DEVICE_TAG: device, lineage.SERVER_BOOT_TAG: boot}
        return Backup(key=PointKey("a", f"{volume}-{day}", volume), at=START + timedelta(day), tags=tags)

    among = [
        alone("root", 1, "/dev/vda", "true"),
        alone("root", 2, "/dev/vda", "true"),
        alone("data", 2, "/dev/vdb", "false"),
    ]
    for name in ("db", "s1"):
        with pytest.raises(SourceGone, match=r"root-2 \(/dev/vda, boot\), data-2 \(/dev/vdb\)"):
            choose_server_set([], name, BackupSelector(), among=among)
