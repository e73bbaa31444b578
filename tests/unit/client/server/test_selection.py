"""Which servers, sets and volumes a restore with patterns means."""

from dataclasses import replace
from datetime import timedelta

import pytest

from cinderbank import lineage
from cinderbank.backup.server_metadata import AttachedVolume, Flavor, ServerDescription, ServerRun
from cinderbank.bank.catalog.backup import Backup
from cinderbank.client.restore.requests import ServerRequest
from cinderbank.client.server.selection import KEEPS_BACKUPS, ServerCatalog
from cinderbank.errors import InvalidSpec, SourceGone
from cinderbank.facts import PointKey
from cinderbank.policy.volume_selection import child_name
from cinderbank.ports.bank import UnreadableBackup
from tests.fakes.clock import START
from tests.tables import for_each_row


def at(hour):
    return START + timedelta(hours=hour)


def single(volume, hour, server=None, site="a", **fields):
    tags = {lineage.SERVER_ID_TAG: server, lineage.SERVER_NAME_TAG: server} if server else {}
    return [Backup(key=PointKey(site, f"{volume}@{hour}", volume), at=at(hour), **{"tags": tags} | fields)]


def backup(server, hour, name=None, volumes=None, lacks="", **fields):
    """One set. The server's only volume has its ID, unless `volumes` names others, of which it boots from the first."""
    volume_ids = (volumes or server).split()
    disks = [AttachedVolume(volume_id=each, boot=each == volume_ids[0]) for each in volume_ids]
    described = ServerDescription(id=server, name=name or server, set_id=f"h{hour}", volumes=disks)
    return [
        replace(single(each, hour, **fields)[0], server=described.to_text()) for each in volume_ids if each != lacks
    ]


def restored(server, hour, source, **fields):
    return backup(server, hour, source, metadata=lineage.restored_volume_metadata(source, {}, at(hour - 1)), **fields)


def catalog(rows, names="*", **options):
    return ServerCatalog(ServerRequest(server=names.split(), **options), [each.seen_at(at(500)) for each in rows])


def summary(selection):
    found = []
    for each in selection.servers:
        states = {"named": each.is_named, "outdated": each.outdated, "refused": each.error}
        server = each.server_set.server
        found.append(" ".join([server.id, server.set_id, *filter(states.get, states)]))
    return ", ".join([*found, *(f"no {name}" for name in selection.errors)])


DB = backup("db", 0)
TWO_DISKS = backup("db", 0, volumes="r d")
HALF = backup("db", 48, volumes="r d", lacks="d")
ROOT = lineage.root_disk_id("db")
WITH_ROOT = backup("db", 0, volumes=f"{ROOT} d")


def described(rows, **fields):
    return [
        replace(row, server=ServerDescription.from_text(row.server).model_copy(update=fields).to_text()) for row in rows
    ]


def only_volume(server, hour, volume="d"):
    """The single backup of the only volume of a server that boots from an image."""
    return described(backup(server, hour, volumes=volume, tags={lineage.SERVER_ID_TAG: server}), image="debian")


def root_fails(*hours, **fields):
    rows = list(WITH_ROOT)
    for hour in hours:
        rows += backup("db", hour, volumes=f"{ROOT} d", lacks=ROOT, **fields)
    return rows


ONE_RUN = {lineage.SET_TAG: child_name("nightly", ROOT, at(1))}
DESCRIBED = described(DB, flavor=Flavor(name="small"))


@for_each_row(
    {
        "the newest set of each match": (
            DB + backup("db", 1) + backup("dns", 0) + backup("web", 1),
            "d*",
            "db h1, dns h0",
        ),
        "a server that two patterns match counts once": (DB, "d? [a-d]b", "db h0"),
        "a name wins over a pattern": (DB + backup("web", 48), "* db", "db h0 named, web h48"),
        "a server's name is no pattern": (backup("x", 0, "c[1]") + backup("c1", 0), "c[1]", "x h0 named"),
        "nor is a former name": (backup("x", 0, "c?") + backup("x", 1) + backup("c1", 0), "c?", "x h1 named"),
        "a pattern matches only the last name": (DB + backup("db", 1, "old"), "d*", "no d*"),
        "what matches nothing is an error": (DB, "* x* y", "db h0, no x*, no y"),
        "two servers with one name": (DB + backup("twin", 0, "db"), "*", "db h0, twin h0"),
        "a day behind is not outdated": (DB + backup("web", 24), "*", "db h0, web h24"),
        "over a day behind comes last": (DB + backup("web", 25), "*", "web h25, db h0 outdated"),
        "the site's newest need not match": (DB + backup("web", 25), "d*", "db h0 outdated"),
        "another site outdates nothing": (DB + restored("new", 48, "db", site="b"), "*", "db h0"),
        "a time in the future outdates nothing": (DB + backup("web", 9000), "d*", "db h0"),
        "an incomplete set shows that it is alive": (TWO_DISKS + HALF + backup("web", 48), "d*", "db h0"),
        "without a complete set, only it is refused": (HALF + backup("web", 48), "*", "db h48 refused, web h48"),
        "the rest of a deleted server is no error": (HALF + backup("web", 99), "d*", "db h48 outdated"),
        "its restored copy replaces it at once": (DB + restored("new", 3, "db"), "*", "new h3, db h0 outdated"),
        "so does the next server on its boot volume": (
            DB + backup("new", 3, volumes="db"),
            "*",
            "new h3, db h0 outdated",
        ),
        "but not one that got a data volume": (TWO_DISKS + backup("new", 3, volumes="n d"), "*", "db h0, new h3"),
        "a server with only single backups is an error": (DB + single("v", 0, "web"), "*", "db h0, no web"),
        "two runs back": (root_fails(24, 49), "*", "db h0"),
        "three runs back": (root_fails(1, 2, 3), "*", "db h0 refused"),
        "the repeats of a run count once": (root_fails(1, 2, 3, tags=ONE_RUN), "*", "db h0"),
        "weeks back, with the runs between pruned": (root_fails(400), "*", "db h0 refused"),
        "a named server goes back any time": (root_fails(400), "* db", "db h0 named"),
        "damaged backups are no newer data": (root_fails(400, fault="damaged"), "*", "db h0"),
        "weeks of single backups": (TWO_DISKS + single("d", 400, "db"), "*", "db h0 refused"),
        "weeks of backups of a detached volume": (TWO_DISKS + single("d", 400), "*", "db h0"),
        "a single backup does not displace the root disk": (WITH_ROOT + only_volume("db", 1), "*", "db h0"),
        "a named server is then refused": (WITH_ROOT + only_volume("db", 1), "db", "no db"),
        "nor does it outdate a set": (DB + only_volume("web", 30), "*", "db h0, web h30"),
        "but another single one": (only_volume("db", 0) + only_volume("web", 30, "w"), "d*", "db h0 outdated"),
        "a set that Nova did not describe displaces none": (DESCRIBED + backup("db", 24), "*", "db h0"),
        "single backups that ended long ago": (backup("db", 48) + single("v", 0, "web"), "*", "db h48"),
    }
)
def test_the_selected_servers(rows, names, expected):
    assert summary(catalog(rows, names).select("a")) == expected


@for_each_row(
    {
        "as of": (DB + backup("web", 48), {"as_of": at(1)}, "db h0"),
        "tag": (backup("db", 0, tags={"k": "v"}) + backup("web", 48), {"tag": [("k", "v")]}, "db h0"),
        "incomplete": (TWO_DISKS + HALF, {"allow_incomplete": True}, "db h48"),
    }
)
def test_options_select_the_sets(rows, options, expected):
    assert summary(catalog(rows, **options).select("a")) == expected


def of_run(hour, servers, count=None, selection="all", **fields):
    run = ServerRun(selection=selection, id=f"run{hour}", server_count=count or len(servers.split()))
    rows = []
    for each in servers.split():
        rows += described(backup(each, hour, **fields), run=run)
    return rows


BOTH = of_run(0, "db web")


@for_each_row(
    {
        "a later complete run lacks it": (BOTH + of_run(48, "web"), True),
        "also within a day": (BOTH + of_run(1, "web"), True),
        "also after a single backup": (BOTH + only_volume("db", 1) + of_run(48, "web"), True),
        "but not before one": (BOTH + of_run(1, "web") + backup("db", 2), False),
        "that run has skipped a server": (BOTH + of_run(48, "web", count=2), False),
        "a repeat is no second server": (
            BOTH
            + of_run(48, "web", 2)
            + described(backup("web", 49), run=ServerRun(selection="all", id="run48", server_count=2)),
            False,
        ),
        "a later batch has counted more": (BOTH + of_run(48, "web", 1) + of_run(48, "dns", 3), False),
        "another selection": (BOTH + of_run(48, "web", selection="web"), False),
        "another site": (BOTH + of_run(48, "web", site="b"), False),
        "an earlier run": (of_run(0, "web") + of_run(1, "db web"), False),
        "a run in the future": (BOTH + of_run(9000, "web"), False),
        "its backup has no run": (DB + of_run(48, "web"), False),
    }
)
def test_the_proof_that_a_server_was_deleted(rows, expected):
    [db] = catalog(rows, "db*").select("a").servers
    assert db.is_retired == expected and (db.outdated or not expected)


@pytest.mark.parametrize("name", ["*", "db"])
def test_an_interrupted_command_keeps_its_set_and_says_so(name):
    [db] = catalog(DB + backup("db", 24), name).select("a", {"db@0"}).servers
    assert (db.server_set.server.set_id, db.server_set.of_choice) == ("h0", (KEEPS_BACKUPS,))


def test_the_backups_of_recovered_servers_do_not_outdate_the_others():
    lost, here = ({lineage.PROJECT_TAG: each} for each in ("lost", "here"))
    rows = backup("db", 0, tags=lost) + backup("web", 0, tags=lost) + restored("new", 72, "db", tags=here)
    assert summary(catalog(rows, "w*").select("a", copy_ids={"new"})) == "web h0"


def test_after_a_failover_the_user_chooses_the_site():
    rows = backup("old", 0, "db", volumes="db") + backup("web", 0) + restored("new", 48, "db", site="b")
    with pytest.raises(InvalidSpec, match=r"--site.*a, b"):
        catalog(rows).only_site()
    with pytest.raises(SourceGone, match="db, web"):
        catalog(rows, "x*").only_site()
    assert catalog(rows, "w*").only_site() == "a"
    assert summary(catalog(rows).select("b")) == "new h48"
    assert "new at b" in catalog(rows).select("a").servers[0].server_set.of_choice[0].message


def test_a_backup_without_its_key_is_never_skipped():
    locked = UnreadableBackup("BankKeyWrong", "configure key 12")
    rows = DB + backup("web", 0) + single("db", 1, unreadable=locked) + single("unknown", -1, unreadable=locked)
    assert summary(catalog(rows).select("a")) == "db h0 refused, web h0"
    assert [each.key.volume_id for each in catalog(rows).unreadable_volumes("a")] == ["unknown"]


@for_each_row(
    {
        "all of its set": ([], "d r"),
        "also after an incomplete set": (HALF, "d r"),
        "also after a single backup while attached": (single("d", 25, "db"), "d r"),
        "not after days of single backups": (single("d", 72, "db"), "r"),
        "not one that was detached": (single("d", 1), "r"),
        "unless that backup is damaged": (single("d", 1, fault="damaged"), "d r"),
        "not one that has moved": (backup("web", 1, volumes="w d"), "r"),
        "not one that only an older set has": (backup("db", 1, volumes="r"), "r"),
        "a multi-attach volume": (backup("web", 0, volumes="w d"), "d r"),
    }
)
def test_the_volumes_that_a_set_stands_for(later, expected):
    found = catalog(TWO_DISKS + later, "d*")
    assert sorted(found.volumes_kept_by(found.select("a").servers[0].server_set)) == expected.split()


NEW = backup("new", 24, "db") + backup("new", 48, "db")


@for_each_row(
    {
        "replaced for over a day": (DB + NEW, "new h48 named"),
        "renamed": (DB + backup("db", 48, "db-old") + NEW, "new h48 named"),
        "replaced only just": (DB + NEW[:1], "no db"),
        "both had the name at once": (DB + backup("db", 24) + NEW + backup("new", 99, "db"), "no db"),
        "in two projects": (
            backup("db", 0, tags={lineage.PROJECT_TAG: "1"}) + backup("new", 48, "db", tags={lineage.PROJECT_TAG: "2"}),
            "no db",
        ),
    }
)
def test_a_name_passes_to_a_new_server_or_is_refused_with_dates(rows, expected):
    selection = catalog(rows, "db").select("a")
    assert summary(selection) == expected
    if selection.errors:
        assert f"db has sets from {START:%F %T}Z" in selection.errors["db"].message
    else:
        assert "before: db, last backed up" in selection.servers[0].server_set.of_choice[0].message
