"""One object of a bank is deleted, truncated or changed: every backup that still has its chunks can be restored."""

from collections.abc import Callable, Iterator
from itertools import product

import pytest

from cinderbank.bank.format.chunk import EnvelopeKind, Header
from tests.crash.bank.whole_bank import DAY, PARIS, ROME, WholeBank, copy_of, make
from tests.fakes.object_store import MemoryStore
from tests.sweeps import sample_and_all

Damage = Callable[[MemoryStore, str], None]


def _lose(store: MemoryStore, key: str) -> None:
    del store.objects[key]


def _cut(store: MemoryStore, key: str) -> None:
    store.objects[key] = store.objects[key][: len(store.objects[key]) // 2]


def _flip(store: MemoryStore, key: str) -> None:
    store.flip(key, 8 * len(store.objects[key]) // 2)


DAMAGES = _lose, _cut, _flip


def _cases() -> Iterator[object]:
    """Half of them only in the nightly tests."""
    for at, damage in enumerate(DAMAGES):
        for encrypted, has_patches in product((False, True), repeat=2):
            marks = [pytest.mark.nightly] * ((at + encrypted + has_patches) % 2 == 0)
            name = f"{damage.__name__}-{'encrypted' if encrypted else 'plain'}{'-patches' * has_patches}"
            yield pytest.param(damage, encrypted, has_patches, marks=marks, id=name)


@pytest.mark.parametrize(("damage", "encrypted", "has_patches"), list(_cases()))
@pytest.mark.parametrize("stride", sample_and_all(41, 1))
def test_no_single_object_decides_over_a_backup(
    damage: Damage, encrypted: bool, has_patches: bool, stride: int
) -> None:
    whole = make(encrypted=encrypted, has_patches=has_patches)
    holds = {Header.parse(body, key).holds for key, body in whole.store.objects.items() if "/chunks/" in key}
    assert (holds >= {EnvelopeKind.PATCHES, EnvelopeKind.BLOCK_HASHES}) == has_patches
    assert len(whole.contents) == 6
    kinds = {_kind(key) for key in whole.store.objects}
    assert {"intents", "beats", "chunks", "journal", "backups", "seals", "tombs", "rolls"} <= kinds
    offset = 13 * DAMAGES.index(damage) + 7 * encrypted  # the samples take different objects
    for key in sorted(whole.store.objects)[offset % stride :: stride]:
        store = copy_of(whole.store)
        damage(store, key)
        _restore_all(whole, store, key, "at once")
        for _ in range(6):
            store.now += 9 * DAY
            for site in (PARIS, ROME):
                assert whole.collect(site, store).refusal is None, key
        _restore_all(whole, store, key, "after weeks of maintenance")


def _kind(key: str) -> str:
    fields = key.split("/")
    return fields[2] if fields[0] == "sites" else fields[0]


def _restore_all(whole: WholeBank, store: MemoryStore, damaged: str, when: str) -> None:
    for (site, backup_id), content in whole.contents.items():
        if damaged in whole.needs[(site, backup_id)]:
            continue
        try:
            found = whole.restore(site, backup_id, store)
        except Exception as error:
            raise AssertionError(f"{damaged}: {when}, backup {backup_id}: {error!r}") from error
        assert found == content, f"{damaged}: {when}, backup {backup_id} is another one"


def test_when_nothing_is_lost_nothing_is_left_over() -> None:
    """The same maintenance of the same bank; its open session has ended as well by then."""
    whole = make()
    for _ in range(9):
        whole.store.now += 9 * DAY
        for site in (PARIS, ROME):
            report = whole.collect(site)
            assert (report.refusal, report.kept, report.unknown_sessions) == (None, [], 0)
    chunks = {key for key in whole.store.objects if "/chunks/" in key}
    assert chunks == set().union(*whole.needs.values())
    assert not [key for key in whole.store.objects if "/journal/" in key or "/intents/" in key]
