"""Tests that hostile or very many objects in a bank do not slow down its catalogue."""

import json
import tracemalloc
from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.format import manifest as manifests
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.format.records import BankHeader, CommitRecord, Tombstone
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.damage_reports import Damage, DamageReport
from cinderbank.bank.metadata.state import MAX_CATALOG_MANIFEST_BYTES
from cinderbank.bank.stored_catalog import StoredCatalog
from cinderbank.errors import Forbidden, Unavailable
from cinderbank.facts import PointKey, VolumeId
from cinderbank.ports.bank import CatalogFilter, ReadableBackup, UnreadableBackup
from tests.fakes.backups import BACKUP, NOW, SITE, VOLUME, back_up, bank_on, sample
from tests.fakes.clock import FakeClock
from tests.fakes.many_backups import BANK_ID, commit_one, commit_record_body, numbered, numbered_id
from tests.fakes.object_store import MemoryStore
from tests.sweeps import sampled

OTHER_VOLUME = VolumeId("21111111-2222-4333-8444-555555555555")
NONE: frozenset[PointKey] = frozenset()
LATER = NOW + timedelta(days=1)


def empty() -> MemoryStore:
    store = MemoryStore()
    store.put(layout.BANK, BankHeader(BANK_ID, NOW.isoformat()).dump())
    return store


def bank_of(*keys: PointKey) -> MemoryStore:
    store = empty()
    for key in keys:
        commit_one(store, key)
    return store


def catalog_of(store: MemoryStore, **options: Any) -> StoredCatalog:
    options = {"now": lambda: NOW, **options}
    return StoredCatalog(StoredBank(store, "site-z", read_only=True, **options))


def test_a_slow_bank_is_not_listed_for_ever() -> None:
    clock = FakeClock(NOW)
    store = bank_of(numbered(1), numbered(2))
    catalog = catalog_of(store, now=clock.now)
    store.after_request = lambda count, verb, key: clock.advance(16 if verb == "LIST" else 0)
    with pytest.raises(Unavailable) as late:
        catalog.newest(CatalogFilter(3), NONE, LATER)
    assert late.value.reason == "BankTooSlow"
    with pytest.raises(Unavailable):
        catalog.damaged(frozenset({numbered(1)}))
    assert len([verb for verb, _ in store.requests if verb == "LIST"]) == 2
    store.after_request = lambda count, verb, key: None
    assert catalog_of(store, now=clock.now).newest(CatalogFilter(3), NONE, LATER).backups == 2


def test_the_newest_of_all_sites_and_how_many_there_are() -> None:
    store = bank_of(*(numbered(n) for n in range(5)), numbered(7, "site-b"))
    store.put(layout.tombstone(SITE, numbered_id(4)), Tombstone(VOLUME).dump())
    found = catalog_of(store).newest(CatalogFilter(3), NONE, LATER)
    assert found.keys == (numbered(7, "site-b"), numbered(3), numbered(2))
    assert found.backups == 5
    passed = frozenset({numbered(3), numbered(1), numbered(99)})
    found = catalog_of(store).newest(CatalogFilter(3), passed, LATER)
    assert found.keys == (numbered(7, "site-b"), numbered(2), numbered(0))
    assert (found.backups, found.passed) == (3, passed - {numbered(99)})
    assert catalog_of(store).newest(CatalogFilter(0), NONE, LATER).backups == 5


def test_what_is_chosen() -> None:
    other = numbered(8, "site-b", OTHER_VOLUME)
    store = bank_of(numbered(1), numbered(2, volume_id=OTHER_VOLUME), other)
    newest = catalog_of(store).newest
    assert newest(CatalogFilter(9, sites=frozenset({"site-b", "nowhere"})), NONE, LATER).keys == (other,)
    assert newest(CatalogFilter(9, volume_ids=frozenset({VOLUME})), NONE, LATER).keys == (numbered(1),)
    since = NOW + timedelta(seconds=8)
    assert newest(CatalogFilter(9, since=since), NONE, LATER).keys == (other,)


def test_a_clock_in_the_future_crowds_nobody_out() -> None:
    year = 365 * 86400
    store = bank_of(numbered(1), numbered(2), *(numbered(year + n, "site-b") for n in range(3)))
    found = catalog_of(store).newest(CatalogFilter(3), NONE, LATER)
    assert found.keys == (numbered(2), numbered(1), numbered(year + 2, "site-b"))


def test_foreign_keys_are_never_used() -> None:
    store = bank_of(numbered(1))
    wrong = (
        f"sites/{SITE}/seals/../../keys",
        f"sites/{SITE}/seals/a/b",
        f"sites/{SITE}/seals/{numbered_id(1).lower()}.{VOLUME}",
        f"sites/{SITE}/seals/{numbered_id(2)}.{VOLUME}/x",
        f"sites/{SITE}/seals/8{numbered_id(1)[1:]}.{VOLUME}",
        f"sites/{SITE}/seals/{numbered_id(3)}.\x1b[2J",
    )
    for key in wrong:
        store.put(key, b"{}")
    for site in ("UPPER", "a b", ".."):
        store.put(f"sites/{site}/seals/{numbered_id(5)}.{VOLUME}", b"{}")
    found = catalog_of(store).newest(CatalogFilter(99), NONE, LATER)
    assert found.keys == (numbered(1),)


def test_a_backup_by_the_writer_is_described() -> None:
    store = MemoryStore()
    back_up(store, sample("tz"))
    found = catalog_of(store).look(PointKey(SITE, BACKUP, VOLUME))
    assert isinstance(found, ReadableBackup)
    assert (found.about.volume_name, found.about.tags) == ("db", {"kind": "full"})
    assert not found.encrypted


def test_an_encrypted_one_needs_its_key() -> None:
    store, kek = MemoryStore(), KeyEncryptionKey(b"k" * 32)
    back_up(store, sample("tz"), keks=(kek,))
    key = PointKey(SITE, BACKUP, VOLUME)
    found = catalog_of(store, keks=(kek,)).look(key)
    assert isinstance(found, ReadableBackup) and found.encrypted
    reasons = []
    for keks in ((), (KeyEncryptionKey(b"w" * 32),)):
        refused = catalog_of(store, keks=keks).look(key)
        assert isinstance(refused, UnreadableBackup)
        reasons.append(refused.reason)
    assert reasons == ["BankKeyMissing", "BankKeyWrong"]


def test_a_plain_one_among_encrypted_ones_is_not_believed() -> None:
    store = bank_of(numbered(1))
    found = catalog_of(store, keks=(KeyEncryptionKey(b"k" * 32),)).look(numbered(1))
    assert isinstance(found, UnreadableBackup)
    assert found.reason == "BankPlainBackup"


def test_what_is_no_backup_is_none() -> None:
    store = bank_of(numbered(1))
    void = layout.commit_record(SITE, numbered_id(2), VOLUME)
    store.put(void, CommitRecord("VOID", f"sha256:{'0' * 64}", 0, 0).dump())
    assert catalog_of(store).look(numbered(2)) is None
    assert catalog_of(store).look(numbered(3)) is None


def document_of(store: MemoryStore, key: PointKey) -> dict[str, Any]:
    body = store.objects[layout.manifest(*key)]
    parsed: dict[str, Any] = json.loads(body)
    return parsed


def pvcs(document: dict[str, Any]) -> bytes:
    more = {
        "phase": "Completed",
        "hooks": [{"exec": ["rm", "-rf", "/"]}],
        "path": "../../etc/passwd",
        "apiVersion": "v1",
        "metadata": {"finalizers": ["x"], "labels": {"argocd.argoproj.io/instance": "x"}},
    }
    return json.dumps({**document, **more, "status": more, "spec": more}).encode()


def test_pvcs_that_nobody_asked_for_are_skipped() -> None:
    key = numbered(1)
    store = bank_of(key)
    honest = catalog_of(store).look(key)
    commit_record_body(store, key, pvcs(document_of(store, key)))
    assert catalog_of(store).look(key) == honest


def changed(section: str, field: str, value: object) -> Callable[[dict[str, Any]], bytes]:
    def make(document: dict[str, Any]) -> bytes:
        return json.dumps({**document, section: {**document[section], field: value}}).encode()

    return make


HOSTILE: dict[str, Callable[[dict[str, Any]], bytes]] = {
    "no JSON": lambda document: b"{",
    "deep": lambda document: b"[" * 100_000,
    "wide": lambda document: b'{"a":[' + b"0," * 1_500_000 + b"0]}",
    "large": lambda document: b"[" + b" " * (MAX_CATALOG_MANIFEST_BYTES + 1),
    "another backup": changed("backup", "backup_id", numbered_id(9)),
    "another site": changed("backup", "site", "site-q"),
    "another volume": changed("backup", "volume_id", OTHER_VOLUME),
    "a path as id": changed("backup", "backup_id", "../../x"),
    "a megabyte of name": changed("backup", "volume_name", "x" * (1 << 20)),
    "a thousand tags and more": changed("backup", "tags", {f"t{n}": "" for n in range(1025)}),
    "a tag that is no text": changed("backup", "tags", {"a": {"b": "c"}}),
    "a time without end": changed("backup", "snapshot_at", "9999-12-31T23:59:59-23:59"),
    "no time": changed("backup", "snapshot_at", "yesterday"),
    "a size of nothing": changed("content", "size_bytes", -1),
    "a size of everything": changed("content", "size_bytes", 10**30),
    "a format of its own": changed("content", "content_format", "$(reboot)"),
    "a future format": lambda document: json.dumps(
        {**document, "format": {**document["format"], "major": 99}}
    ).encode(),
}


@pytest.mark.parametrize("name", HOSTILE)
def test_a_hostile_manifest_is_unreadable_and_nothing_else(name: str) -> None:
    key = numbered(1)
    store = bank_of(key, numbered(2))
    commit_record_body(store, key, HOSTILE[name](document_of(store, key)))
    found = catalog_of(store).look(key)
    assert isinstance(found, UnreadableBackup)
    assert found.reason and found.message
    assert isinstance(catalog_of(store).look(numbered(2)), ReadableBackup)


def test_a_manifest_that_is_not_the_committed_one() -> None:
    key = numbered(1)
    store = bank_of(key)
    name = layout.manifest(*key)
    store.put(name, store.objects[name] + b" ")
    found = catalog_of(store).look(key)
    assert isinstance(found, UnreadableBackup)
    assert found.reason == "DataCorrupt"
    del store.objects[name]
    assert isinstance(catalog_of(store).look(key), UnreadableBackup)


def test_a_store_that_fails_is_no_damage() -> None:
    store = bank_of(numbered(1))
    catalog = catalog_of(store)
    catalog.newest(CatalogFilter(1), NONE, LATER)
    store.fail_next("GET")
    with pytest.raises(Unavailable):
        catalog.look(numbered(1))
    store.fail_next("GET", Forbidden("no", reason="BankAccessDenied"))
    with pytest.raises(Forbidden):
        catalog.look(numbered(1))


def test_what_checks_found() -> None:
    store = bank_of(numbered(1), numbered(2))
    damage = Damage(backups={layout.SessionRef(SITE, numbered_id(1)): VOLUME})
    store.put(layout.scrub(SITE, numbered_id(50)), DamageReport(NOW, "full", damage).dump())
    store.put(layout.scrub(SITE, numbered_id(51)), b"{")
    catalog = catalog_of(store)
    assert catalog.damaged(frozenset({numbered(1), numbered(2)})) == {numbered(1)}
    assert catalog.damaged(frozenset({numbered(2)})) == frozenset()


def test_the_largest_honest_manifest_is_read() -> None:
    """As many sessions as there may be fit into what the catalogue reads of a manifest."""
    row = len('{"id":"01KAPZ5J3VQ6Z0C4M8T2R7W9XE","site":"site-a"},')
    assert manifests.MAX_SESSIONS * row < MAX_CATALOG_MANIFEST_BYTES
    assert manifests.MAX_MANIFEST_BYTES >= MAX_CATALOG_MANIFEST_BYTES
    assert state.MAX_SITES == 4096


@pytest.mark.parametrize("item", sampled(['"abcde"', "{}", "[1.5]"], 1))
def test_the_worst_manifest_takes_bounded_memory(item: str) -> None:
    """The operator reads it in its own process, one at a time."""
    key = numbered(1)
    store = bank_of(key)
    document = document_of(store, key)
    body = json.dumps({**document, "more": []}).encode()
    space = MAX_CATALOG_MANIFEST_BYTES - len(body)
    separators = 1_000_000 - body.count(b",") - body.count(b"{") - body.count(b"[")
    count = min(space // (len(item) + 1), separators // (1 + item.count("{") + item.count("[")))
    body = body.replace(b'"more": []', f'"more": [{",".join([item] * count)}]'.encode())
    commit_record_body(store, key, body)
    catalog = catalog_of(store)
    tracemalloc.start()
    found = catalog.look(key)
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert isinstance(found, ReadableBackup)
    assert peak < 80 << 20


def test_a_difference_that_a_drill_found_is_damage() -> None:
    store = MemoryStore()
    back_up(store, sample("t"))
    among = frozenset({PointKey(SITE, BACKUP, VOLUME)})
    assert StoredCatalog(bank_on(store)).damaged(among) == frozenset()
    bank_on(store).report_difference(SITE, BACKUP, VOLUME, VOLUME)
    assert StoredCatalog(bank_on(store)).damaged(among) == among
