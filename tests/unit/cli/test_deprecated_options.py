"""Deprecated commands and options do their job, and print one warning that names the successor."""

from __future__ import annotations

import json
import uuid
from datetime import timedelta
from pathlib import Path

import pytest

from cinderbank import cli
from cinderbank.bank import layout
from cinderbank.bank.metadata import damage_reports
from cinderbank.bank.metadata.keyring import generate_kek
from tests.fakes.backups import BACKUP, NOW, OTHER_BACKUP, SITE, VOLUME, back_up, bank_on, sample
from tests.fakes.volumes import BACKUPS, Volume
from tests.unit.bank.data.test_round_trip import read_all

CONTENT = sample("tzrs", tail=7)


@pytest.fixture
def warned(s3, capsys):
    """Runs a verb of `bank`, and returns its JSON."""

    def run(words, successor, code=0):
        found = cli.main(["bank", *words.split(), *(() if " -o" in words else ("-o", "json"))])
        out, err = capsys.readouterr()
        [warning] = [line for line in err.splitlines() if "deprecated" in line]
        assert (found, successor in warning) == (code, True), err
        return json.loads(out) if out.startswith("{") else out

    return run


def test_ls_all_lists_the_oldest_first(s3, warned):
    for each in (BACKUP, OTHER_BACKUP):
        back_up(s3.store, CONTENT, backup_id=each)
    found = warned("ls --all", "--limit")
    assert ([each["backupID"] for each in found["backups"]], found["more"]) == (sorted([BACKUP, OTHER_BACKUP]), False)


def test_stats_objects_counts_every_object_of_the_sites(s3, warned):
    back_up(s3.store, CONTENT)
    s3.store.put(f"sites/{SITE}/notes/a", b"123")
    s3.store.put("sites/README", b"12345")
    sites = warned("stats --objects", "bank gc")["sites"]
    chunks = [body for key, body in s3.store.objects.items() if "/chunks/" in key]
    assert sites[SITE]["objects"]["chunks"] == {"count": len(chunks), "bytes": sum(map(len, chunks))}
    assert [sites[each]["objects"]["(foreign)"]["bytes"] for each in (SITE, "(foreign)")] == [3, 5]
    rows = [line.split()[:3] for line in warned("stats --objects -o table", "bank gc").splitlines()]
    assert [SITE, "chunks", str(len(chunks))] in rows


def test_gc_force_deletes_any_share(s3, warned, capsys):
    back_up(s3.store, CONTENT)
    bank, reader = bank_on(s3.store), str(uuid.uuid4())
    bank.pin(SITE, BACKUP, reader)
    bank.delete(SITE, BACKUP)
    bank.unpin(reader)
    assert cli.main(["bank", "gc", "--run"]) == 66
    refused = capsys.readouterr()
    assert "deprecated" not in refused.err
    assert "would be deleted" in refused.out
    assert warned("gc --run --force", "--max-delete-percent 100")["deletePercent"] == 100
    assert not any("/chunks/" in key for key in s3.store.objects)


def test_gc_dead_after_hours_ends_only_sessions_that_are_silent_for_so_long(s3, warned):
    Volume(CONTENT, store=s3.store).transfer(0)
    del s3.store.objects[layout.manifest(SITE, BACKUPS[0], VOLUME)]
    s3.store.now += timedelta(hours=3)
    ended = [warned(f"gc --run --dead-after-hours {hours}", "24 hours")["brokenSessions"] for hours in (4, 2)]
    assert ended == [0, 1]


@pytest.mark.parametrize("is_damaged", [False, True])
def test_forget_difference_takes_back_a_drill_only_if_the_backup_is_whole(s3, warned, is_damaged):
    back_up(s3.store, CONTENT)
    damage_reports.report_drill(s3.store, SITE, str(uuid.uuid4()), layout.CommitKey(SITE, BACKUP, VOLUME), NOW)
    if is_damaged:
        s3.store.flip(layout.chunk(SITE, BACKUP, 1, 2), 999)
    warned("check --forget-difference", "--level full", 64)
    found = warned(f"check {BACKUP} --forget-difference", "--level full", int(is_damaged))
    assert [found[key] for key in ("backupID", "site", "by", "forgotten")] == [BACKUP, SITE, "shell", 1 - is_damaged]
    assert damage_reports.known_damage(s3.store, here=SITE).has_backup(SITE, BACKUP) == is_damaged


@pytest.fixture
def keys(s3):
    """The bank is encrypted with the first one."""
    found = [generate_kek(Path(name)) for name in ("old.key", "new.key")]
    back_up(s3.store, CONTENT, keks=found[:1])
    with Path("bank.yaml").open("a") as file:
        file.write("keyFiles: [old.key]\n")
    return found


def test_key_rotate_replaces_a_key_and_can_be_repeated(s3, warned, keys):
    old, new = keys
    found = warned(f"key rotate {old.id} new.key", "key add")
    assert found == {"version": 1, "key": new.id, "removed": old.id, "dataKeys": 1}
    warned(f"key rotate {old.id} new.key", "key add")
    assert read_all(s3.store, bank_on(s3.store, keks=[new]).keys) == CONTENT
    assert not any(key.endswith(old.id) and "/retired/" not in key for key in s3.store.objects)


def test_key_rotate_changes_nothing_if_a_key_is_wrong(s3, warned, keys):
    before = dict(s3.store.objects)
    warned(f"key rotate {keys[0].id} old.key", "key add", 66)
    warned(f"key rotate {'0' * 16} new.key", "key add", 66)
    Path("bank.yaml").write_text(Path("bank.yaml").read_text().replace("old.key", "new.key"))
    warned(f"key rotate {keys[0].id} new.key", "key add", 66)
    assert s3.store.objects == before


@pytest.mark.parametrize("options", ["--bank bank.yaml -o json", "--bank=bank.yaml -ojson"])
def test_options_of_key_may_come_before_its_verb(warned, keys, monkeypatch, options):
    monkeypatch.delenv("CINDERBANK_BANK_FILE")
    assert warned(f"key {options} ls", "after the subcommand")["ours"] == [keys[0].id]
