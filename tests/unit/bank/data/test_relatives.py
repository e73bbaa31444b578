"""The first backup of a volume builds on the backup of a relative."""

from datetime import timedelta

import pytest

from cinderbank import lineage
from cinderbank.bank.data import relatives as search
from cinderbank.bank.metadata.families import read_family
from cinderbank.bank.object_lock.locks import LockSetting
from cinderbank.bank.store.versions import LockMode
from cinderbank.ports.jobs import CopyTransfer
from cinderbank.transfer.copy import run_copy
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes.backups import CHUNK, NOW, SITE
from tests.fakes.locked_site import KEK
from tests.fakes.relatives import Relatives, link_keys, volume
from tests.fakes.versioned_store import VersionedMemoryStore

ROME = "rome"


def restored(key, origin=0):
    """The metadata of a volume that was restored from this backup."""
    marks = lineage.restored_volume_metadata(key.volume_id, {lineage.ORIGIN: volume(origin)}, NOW)
    return {**marks, lineage.RESTORED_FROM_BACKUP: key.backup_id}


@pytest.mark.parametrize("keks", [[], [KEK]], ids=["plain", "encrypted"])
def test_a_clone_stores_only_what_differs(keks):
    bank = Relatives(options={"keks": keks})
    first = bank.back_up(0, "abcdef")
    clone = bank.back_up(1, "aBcdex", like=0)
    described = bank.reader(clone).manifest.description
    assert described.base_id == first.backup_id
    assert described.reused_bytes > 4 * CHUNK
    assert bank.base_of(bank.back_up(1, "aBcdey", like=0)) == clone.backup_id
    assert len(link_keys(bank.store)) == 4
    bank.assert_intact()
    assert bank.defects() == []


def test_a_rollback_builds_on_the_backup_that_was_restored_and_then_on_any_of_that_volume():
    bank = Relatives()
    wanted, discarded = bank.back_up(0, "abc"), bank.back_up(0, "xyz")
    assert bank.base_of(bank.back_up(1, "abd", volume_metadata=restored(wanted))) == wanted.backup_id
    bank.delete(wanted)
    assert bank.base_of(bank.back_up(2, "abd", volume_metadata=restored(wanted))) == discarded.backup_id


def test_each_move_builds_on_the_last_volume_at_its_site_and_never_on_another_site():
    bank = Relatives()
    backups = [bank.back_up(0, "abc")]
    for number, site in enumerate((ROME, SITE, ROME, SITE), 1):
        bank.store.now += 2 * search.RECENT
        backups.append(bank.back_up(number, "abc", site=site, volume_metadata=restored(backups[-1])))
    assert [bank.base_of(each) for each in backups] == [None, None, *(each.backup_id for each in backups[:3])]
    assert read_family(bank.store, ROME, volume(1)).volumes == {volume(1), volume(3)}


def pvc(name):
    return {"tags": {lineage.PVC_NAMESPACE_TAG: "shop", lineage.PVC_NAME_TAG: name}}


TRAITS = {
    "origin": lambda name: {"volume_metadata": {lineage.ORIGIN: name}},
    "pvc": pvc,
    "image": lambda name: {"image_metadata": {"image_id": name}},
    "root disk": lambda name: {"tags": {lineage.ROOT_IMAGE_TAG: name}},
}


@pytest.mark.parametrize("trait", TRAITS.values(), ids=TRAITS)
def test_a_relative_is_found_by_what_the_volumes_have_in_common(trait):
    bank = Relatives()
    first = bank.back_up(0, "abc", **trait("same"))
    assert bank.base_of(bank.back_up(1, "abc", **trait("other"))) is None
    assert bank.base_of(bank.back_up(2, "abc", **trait("same"))) == first.backup_id


@pytest.mark.parametrize("tag", [lineage.NAMESPACE_UID_TAG, lineage.PROJECT_TAG, lineage.IMPORTER_TAG])
def test_no_link_joins_two_owners(tag):
    bank = Relatives()
    bank.back_up(0, "abc", tags={tag: "one"})
    assert bank.base_of(bank.back_up(1, "abc", like=0, tags={tag: "another"})) is None
    assert link_keys(bank.store) == []


def test_a_bank_without_the_setting_gets_no_link():
    bank = Relatives(options={"families": False})
    bank.back_up(0, "abc")
    assert bank.base_of(bank.back_up(1, "abc", like=0)) is None
    assert link_keys(bank.store) == []


def test_bad_hints_and_an_unreadable_relative_give_a_full_backup():
    bank = Relatives()
    first = bank.back_up(0, "abc")
    bank.store.spoil(next(key for key in bank.store.objects if key.endswith("manifest") and "second" not in key))
    nonsense = dict.fromkeys(restored(first), "../x")
    assert bank.base_of(bank.back_up(1, "abc", like=0, volume_metadata=nonsense)) is None


def test_the_stamps_of_a_relative_are_not_trusted():
    bank = Relatives()
    bank.back_up(0, "abc", stamps="123")
    clone = bank.back_up(1, "axy", like=0, stamps="123")
    bank.assert_intact()
    assert bank.reader(clone).manifest.stamps.earlier == ()


def test_a_full_backup_starts_a_new_family_when_one_is_full(monkeypatch):
    monkeypatch.setattr(search, "MAX_FAMILY_VOLUMES", 2)
    bank = Relatives()
    backups = [bank.back_up(number, "abc", image_metadata={"image_id": "debian"}) for number in range(4)]
    assert [bank.base_of(each) for each in backups] == [None, backups[0].backup_id, None, backups[2].backup_id]


def test_the_chunks_of_a_relative_are_locked_as_long_as_the_clone():
    store = VersionedMemoryStore()
    bank = Relatives(store, {"lock": LockSetting(LockMode.COMPLIANCE, 30)})
    first = bank.back_up(0, "abc")
    store.now += timedelta(days=25)
    clone = bank.reader(bank.back_up(1, "abx", like=0))
    assert first.session in clone.manifest.sessions
    for entry in clone.entries():
        assert store.retention(clone.manifest.objects(entry)[0].key).covers(clone.manifest.lock.retention)


def test_copies_form_a_family_of_their_own():
    source, target = Relatives(), Relatives(options={"keks": [KEK]})
    first, clone = source.back_up(0, "abc"), source.back_up(1, "abx", like=0)
    for key in (first, clone):
        transfer = CopyTransfer(SITE, key.backup_id, key.backup_id, 3 * CHUNK)
        run_copy(transfer, source.bank(), target.bank(), ProgressMeter(3 * CHUNK, lambda _: None))
    assert first.session in target.reader(clone).manifest.sessions
    target.contents = dict(source.contents)
    target.delete(first)
    assert target.collect() == []
    target.assert_intact()
