"""Collects garbage with S3 keys that can write only for one site, as docs/security.md recommends."""

from datetime import timedelta

from cinderbank.bank import layout
from cinderbank.bank.format.records import Tombstone
from cinderbank.bank.maintenance.gc import GcReport, GcRules, collect
from cinderbank.facts import BackupId
from tests.fakes.backups import BACKUP, OTHER_BACKUP, VOLUME, back_up, bank_on, sample, write_chunks
from tests.fakes.object_store import MemoryStore, SiteStore

CONTENT = sample("trt")
OPEN, LOST = (BackupId(f"01KAPZ5J3VQ6Z0C4M8T2R7W9{end}") for end in ("XG", "XH"))
RULES = GcRules(max_delete_percent=100)


def bank_of_two() -> MemoryStore:
    """Of each site: a backup that is there, one with a tombstone, and two sessions that died half written."""
    store = MemoryStore()
    for site in ("site-a", "site-b"):
        for backup in (BACKUP, OTHER_BACKUP):
            back_up(store, CONTENT, backup_id=backup, site=site)
        bank = bank_on(store, site)
        for dead in (OPEN, LOST):
            bank.open_session(site, dead, VOLUME, incremental=False)
            write_chunks(store, CONTENT, bank_id=bank.open().bank_id, backup_id=dead, site=site)
            del store.objects[layout.manifest(site, dead, VOLUME)]
        store.put(layout.tombstone(site, OTHER_BACKUP), Tombstone(VOLUME).dump())
    # Its chunks are gone already: what is left is to bury it.
    for key in [key for key in store.objects if f"site-b/chunks/{OTHER_BACKUP}" in key]:
        del store.objects[key]
    store.now += timedelta(days=31)
    return store


def of(store: MemoryStore, site: str) -> dict[str, bytes]:
    return {k: v for k, v in store.objects.items() if k.startswith(layout.site_prefix(site))}


def collected(store: MemoryStore, site: str) -> GcReport:
    """The first report of two: what one garbage collection ends, another one frees a month later."""
    reports = []
    for _ in range(2):
        reports.append(collect(SiteStore(store, site), site, rules=RULES))
        store.now += timedelta(days=31)
    assert [report.refusal for report in reports] == [None, None], "the rest goes on"
    return reports[0]


def left_besides_its_backup(store: MemoryStore, site: str) -> set[str]:
    keys = (key for key in of(store, site) if BACKUP not in key)
    return {key for key in keys if key.split("/")[2] not in ("tombs", "seals")}


def test_each_site_frees_its_own_and_leaves_the_other_alone() -> None:
    store = bank_of_two()
    others = of(store, "site-b")
    report = collected(store, "site-a")
    assert left_besides_its_backup(store, "site-a") == set()
    assert of(store, "site-b") == others
    assert report.kept_dead_sessions == 2
    assert report.refused_deletes
    assert "site-b" in report.refused_example

    others = of(store, "site-a")
    collected(store, "site-b")
    assert left_besides_its_backup(store, "site-b") == set()
    assert of(store, "site-a") == others


def test_one_that_may_write_everywhere_frees_all() -> None:
    store = bank_of_two()
    report = collect(store, "site-a", rules=RULES)
    assert (report.refusal, report.kept_dead_sessions, report.refused_deletes) == (None, 0, {})
    store.now += timedelta(days=31)
    collect(store, "site-a", rules=RULES)
    assert left_besides_its_backup(store, "site-a") == set()
    assert left_besides_its_backup(store, "site-b") == set()
