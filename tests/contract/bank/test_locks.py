"""Tests versions, locks and the printed permissions on real stores. The first tests also hold for the store in memory."""

import json
import time
import uuid
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
from minio import S3Error
from minio.lifecycleconfig import LifecycleConfig
from minio.objectlockconfig import ObjectLockConfig
from minio.versioningconfig import VersioningConfig
from minio.xml import unmarshal

from cinderbank import cli
from cinderbank.bank import layout
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.crypto import KeyEncryptionKey, encode_kek
from cinderbank.bank.history.point_in_time import PointInTimeStore
from cinderbank.bank.object_lock.locks import LockSetting, lock_entire_backup
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import map_parallel
from cinderbank.bank.store.versions import LockMode, LockRetention
from cinderbank.bank.verify.store_check import validate
from cinderbank.client.diagnostics.s3_permissions import exposure_findings, probe_exposure
from cinderbank.errors import CinderbankError, Forbidden
from cinderbank.stores.s3.bucket_policy import lifecycle_configuration
from cinderbank.stores.s3.put_headers import PutOptions
from cinderbank.stores.s3.store import S3Store
from tests.contract.bank.conftest import credentials_of, emptied, location_of, nightly, ready, variants
from tests.contract.bank.extra_server import EXTRA
from tests.environment import s3 as env_s3
from tests.fakes.backups import BACKUP, SITE, back_up, bank_on, rotate_kek, sample
from tests.fakes.locked_site import DAY, KEK, LOCK, LockedSite
from tests.fakes.versioned_store import VersionedMemoryStore
from tests.fixtures.locked_bucket import PREFIX, LockedBucket, aged_bank

SERVERS = (env_s3.MINIO, env_s3.RADOSGW)
HOUR = timedelta(hours=1)
RADOSGW_RELEASE = int(EXTRA.version.partition(".")[0]) if EXTRA and EXTRA.kind == env_s3.RADOSGW else 16


def now():
    return datetime.now(UTC).replace(microsecond=0)


def next_second():
    """radosgw 20 lists times in whole seconds, so only what follows this call is later. It has this machine's clock."""
    if RADOSGW_RELEASE >= 20:
        time.sleep(1)


@pytest.fixture(params=variants(SERVERS, in_ci=[env_s3.MINIO]))
def server(request):
    return ready(request.param)


@pytest.mark.parametrize("name", SERVERS)
@pytest.mark.parametrize("is_real", [True, False], ids=["real", "memory"])
def test_versions_and_locks(name, is_real):
    moves_times = name == env_s3.RADOSGW
    bucket = LockedBucket(ready(name)) if is_real else None
    store = bucket.store() if bucket else VersionedMemoryStore(moves_times=moves_times, lists_late=True)
    short, long = (LockRetention(LockMode.COMPLIANCE, now() + each * HOUR) for each in (1, 2))
    assert store.put_locked("a/k", (b"fir", b"st"), short, if_absent=True)
    [first] = store.list_versions("a/")
    next_second()
    assert store.retain(first, long) and store.retain(first, long)
    assert not store.retain(first, short)
    assert not store.retain(first, LockRetention(LockMode.GOVERNANCE, long.until + HOUR))
    assert list(store.list_versions("a/")) == [first]

    store.put("a/k", b"wrong")
    assert store.retention("a/k") is None
    store.delete_many(["a/k"])
    store.put("a/l", b"first")
    marker, second, oldest, other = store.list_versions("a/")
    assert (marker.is_marker, oldest.id, second.looks_like(first), other.looks_like(first)) == (
        True,
        first.id,
        False,
        True,
    )
    keeps_times = is_real and RADOSGW_RELEASE >= 18  # the product distrusts the times of every radosgw
    assert (oldest.last_modified > first.last_modified) == (moves_times and not keeps_times)
    assert list(store.list_versions("a/", "a/k")) == [other]
    assert (store.get("a/k", 9), store.retention("a/k"), store.retention("a/none")) == (None, None, None)
    for each in (first, second):
        (bucket or store).destroy(each)
    assert (store.get_version(first, 9), store.retention("a/k", first.id)) == (b"first", long)
    assert (store.get_version(second, 9), store.retain(second, long)) == (None, False)
    assert store.peek_version(first, 2).first_bytes == b"fi"
    assert store.moves_times == moves_times
    assert store.bucket_lock().is_enabled and store.has_named_version


@pytest.mark.nightly
def test_a_listing_of_more_than_a_thousand_versions(server):
    """The end of the first page lies among the versions of one key."""
    store = LockedBucket(server).store()
    keys = [layout.chunk(SITE, BACKUP, 1, number) for number in range(340)]
    map_parallel(lambda key: store.put(key, key.encode()), keys)
    at = max(each.last_modified for each in store.list_versions(""))
    next_second()
    map_parallel(lambda key: store.put(key, b"?"), keys)
    store.delete_many(keys)
    assert [(each.key, each.is_marker) for each in store.list_versions("")] == [
        (key, is_marker) for key in keys for is_marker in (True, False, False)
    ]
    view = PointInTimeStore(store, at, now())
    assert [row.key for row in view.list_keys("sites/")] == keys
    assert [view.get(key, 200) for key in keys[330:]] == [key.encode() for key in keys[330:]]


@pytest.mark.parametrize(("name", "is_encrypted"), [(env_s3.MINIO, True), nightly(env_s3.RADOSGW, False)])
def test_no_keys_can_take_a_backup_away(name, is_encrypted, tmp_path, monkeypatch, capsys):
    bucket, keys, site, young = aged_bank(ready(name), chunks=6, old=2, young=2, is_encrypted=is_encrypted, seconds=5)
    (tmp_path / "key").write_bytes(encode_kek(KEK))
    fields = {"site": SITE, **({"keyFiles": tmp_path / "key"} if is_encrypted else {})}

    def run(keys, *words, code=0, **more):
        monkeypatch.setenv("AWS_ACCESS_KEY_ID", keys.access_key)
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", keys.secret_key)
        capsys.readouterr()
        found = cli.main(["bank", *map(str, words), "--bank", bucket.url(**fields, **more)])
        said = capsys.readouterr()
        assert found == code, said
        return json.loads(said.out) if "json" in words else said.out + said.err

    locks = {"lock.mode": "compliance", "lock.days": LOCK.days}
    assert "cannot destroy a backup" in run(keys, "verify-store", **locks)
    run(keys, "delete", next(iter(site.contents)), "--yes", **locks)
    run(keys, "gc", "--run", "--max-delete-percent", 100, **locks)
    run(keys, "check", "--level", "full", **locks)
    assert "LOCKED" in run(keys, "list")
    reader = bucket.keys("--read-only")
    next_second()
    bucket.ravage()

    assert "cinderbank bank history" in run(reader, "list", code=66)
    at = run(reader, "history", "-o", "json", code=1)["at"]
    assert (
        sorted(each["backupID"] for each in run(reader, "list", "--bucket-time", at, "-o", "json")["backups"]) == young
    )
    for each in young:
        run(reader, "export", each, tmp_path / each, "--bucket-time", at)
        assert (tmp_path / each).read_bytes() == site.contents[each]
        run(reader, "check", each, "--level", "full", at=at)


def test_what_the_printed_permissions_refuse(server):
    bucket = LockedBucket(server)
    keys, own = bucket.keys(), layout.probe(SITE, str(uuid.uuid4()))
    store, client = bucket.store(keys), bucket.client(keys)
    store.put(own, b"not locked")
    bucket.destroy(version := next(store.list_versions(own)), keys)
    assert list(store.list_versions(own)) == [version]
    with pytest.raises(Forbidden):
        store.put(layout.probe("site-b", str(uuid.uuid4())), b"")
    with pytest.raises(Forbidden):
        bucket.store(bucket.keys("--read-only")).put(own, b"")
    for change in (
        lambda: client.set_bucket_versioning(bucket.name, VersioningConfig("Enabled")),
        lambda: client.set_object_lock_config(bucket.name, ObjectLockConfig("COMPLIANCE", 1, "Days")),
        lambda: client.delete_bucket_lifecycle(bucket.name),
        lambda: client.delete_bucket_policy(bucket.name),
    ):
        with pytest.raises(S3Error, match="AccessDenied"):
            change()
    if server.server == env_s3.MINIO:  # radosgw 16.2 ignores the condition
        assert not store.retain(next(store.list_versions(own)), LockRetention(LockMode.COMPLIANCE, now() + 100 * DAY))


def test_the_printed_lifecycle_rule_is_accepted(server):
    def xml(name, value):
        inner = (
            "".join(map(xml, value, value.values(), strict=False))
            if isinstance(value, dict)
            else str(value).replace("True", "true")
        )
        return f"<{name}>{inner}</{name}>"

    bucket, [rule] = LockedBucket(server), lifecycle_configuration(PREFIX)["Rules"]
    bucket.owner.set_bucket_lifecycle(
        bucket.name, unmarshal(LifecycleConfig, xml("LifecycleConfiguration", {"Rule": rule}))
    )
    [found] = bucket.owner.get_bucket_lifecycle(bucket.name).rules
    assert (found.noncurrent_version_expiration.noncurrent_days, found.expiration.days) == (7, None)


@pytest.mark.nightly
def test_whether_keys_can_destroy_a_backup(server):
    bucket = LockedBucket(server)
    LockedSite(bucket.store(), now=now, lock=None).back_up()

    def said(keys, lock):
        store, before = bucket.store(keys), list(bucket.store().list_versions(""))
        found = exposure_findings(probe_exposure(bank_on(store, lock=lock), store), "it")
        assert list(bucket.store().list_versions("")) == before
        return " ".join(f"{each.level}: {each.text}" for each in found)

    minimum, governance = bucket.keys(), LockSetting(LockMode.GOVERNANCE, 30)
    safe = said(minimum, LOCK)
    assert safe.startswith("ok:") and "cannot destroy" in safe and " 30 days" in safe
    assert not any(each in safe for each in ("can destroy", "note:", "warning:", "problem:"))
    assert said(minimum, governance).startswith("note:")
    assert "can destroy all others" in said(None, LOCK)
    assert said(None, governance).startswith("warning:")
    exposed = said(None, None)
    assert "can destroy every" in exposed and "may delete versions" in exposed
    bucket.owner.set_object_lock_config(bucket.name, ObjectLockConfig("GOVERNANCE", 3, "Days"))
    assert "retention of 3 days" in said(minimum, None).partition("warning:")[2]


@pytest.mark.nightly
def test_whether_keys_can_end_a_lock_in_governance_mode(server):
    bucket = LockedBucket(server)
    for keys, can in ((None, True), (bucket.keys(), server.server == env_s3.MINIO)):
        bank = bank_on(store := bucket.store(keys), lock=LockSetting(LockMode.GOVERNANCE, 30), now=now)
        [found] = exposure_findings(probe_exposure(bank, store, writes=True), "it")
        assert (found.level, "can remove the lock" in found.text) == ("warning" if can else "ok", can)
        store.put_locked(key := layout.probe(SITE, str(uuid.uuid4())), b"x", lock := LOCK.minimum(now()))
        for mode in LockMode:
            assert not store.retain(next(store.list_versions(key)), LockRetention(mode, now() + HOUR), bypasses=True)
        assert store.retention(key) == lock


@pytest.mark.nightly
def test_more_days_than_the_policy_allows_fail_and_store_no_chunk_twice():
    bucket = LockedBucket(ready(env_s3.MINIO))
    site = LockedSite(bucket.store(bucket.keys()), now=now)
    site.back_up()
    site.options["lock"] = LockSetting(LockMode.COMPLIANCE, 60)
    with pytest.raises(CinderbankError, match=r"fewer days.*bank policy") as refused:
        site.back_up()
    chunks = [each.key for each in site.store.list_versions(layout.folder(SITE, "chunks"))]
    assert refused.value.reason == "BankCannotLock" and len(chunks) == len(set(chunks))


def commands_on(bucket, keys, monkeypatch, capsys):
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", keys.access_key)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", keys.secret_key)

    def run(code, *words):
        assert cli.main(["bank", *words, "--bank", bucket.url(site=SITE)]) == code
        return "".join(capsys.readouterr())

    return run


@pytest.mark.nightly
def test_a_bucket_has_a_past_only_once_it_keeps_versions(server, monkeypatch, capsys):
    locked, bucket = LockedSite(LockedBucket(server).store(), now=now), LockedBucket(server, has_lock=False)
    made, store = locked.back_up(), bucket.store(keys := bucket.keys())
    for row in locked.store.list_keys(""):
        store.put(row.key, locked.store.get(row.key, row.size_bytes))
    run = commands_on(bucket, keys, monkeypatch, capsys)
    at = datetime.now(UTC).isoformat()
    assert "BankHasNoVersions" in run(65, "history") and "BankHasNoVersions" in run(65, "list", "--bucket-time", at)
    assert "S3 Object Lock is not enabled" in run(65, "lock", "--run")
    bucket.owner.set_bucket_versioning(bucket.name, VersioningConfig("Enabled"))
    for prefix in (layout.folder(SITE, "chunks"), ""):
        next_second()
        store.delete_many([row.key for row in store.list_keys(prefix)])
    at = json.loads(run(1, "history", "-o", "json"))["at"]
    assert made in run(0, "list", "--bucket-time", at)
    assert "created after that time" in run(66, "list", "--bucket-time", "2020-01-01")
    assert f"give one of {SITE}" in run(64, "history", "--site", "typo")


@pytest.mark.nightly
def test_history_and_check_say_what_their_time_misses(server, monkeypatch, capsys):
    bucket = LockedBucket(server)
    store = bucket.store(keys := bucket.keys())
    gone, hit, encrypted = (
        LockedSite(store, volume_id=str(uuid.UUID(int=n)), is_encrypted=n == 3, now=lambda: datetime.now(UTC))
        for n in (1, 2, 3)
    )
    deleted = gone.back_up()
    next_second()
    gone.bank().delete(SITE, deleted)
    next_second()
    damaged = hit.back_up()
    next_second()
    store.put(layout.chunk(SITE, damaged, 1, 0), b"?")
    next_second()
    encrypted.back_up()
    run = commands_on(bucket, keys, monkeypatch, capsys)
    summary, second_table = run(1, "history").split("`restore --all-volumes` misses it")
    assert deleted in second_table and damaged not in second_table
    assert "Unreadable" in summary.partition("NOT the 1 newer")[2]
    for each in redundancy.both_keys(layout.manifest(SITE, damaged, hit.volume_id)):
        store.put(each, b"?")
    assert "do not repair anything" in run(1, "check", "--bucket-time", datetime.now(UTC).isoformat())


@pytest.mark.nightly
def test_no_lock_is_claimed_for_a_key_that_was_overwritten_before_it_got_the_new_mode(server):
    bucket = LockedBucket(server)
    site = LockedSite(
        store := bucket.store(bucket.keys()), is_encrypted=True, now=now, lock=replace(LOCK, mode=LockMode.GOVERNANCE)
    )
    site.back_up()
    site.transfer(made := site.new_id())
    operator = site.bank(lock=LOCK)
    operator.previous(SITE, site.volume_id)  # it keeps the key in memory
    for key in redundancy.both_keys(*redundancy.list_names(store, layout.KEYS)):
        store.put(key, b"?")
    with pytest.raises(CinderbankError, match="overwritten or deleted"):
        operator.commit(SITE, made, site.volume_id)


def test_a_bucket_without_object_lock_is_refused(s3_store):
    with pytest.raises(CinderbankError, match="S3 Object Lock is not enabled") as refused:
        validate(bank_on(s3_store, lock=LOCK, now=now), 4096)
    assert refused.value.reason == "BankCannotLock"
    assert "is not versioned" in next(exposure_findings(probe_exposure(bank_on(s3_store), s3_store), "it")).text


@pytest.mark.nightly
def test_permissions_without_locks_are_refused_for_a_bank_with_lock(server):
    bucket = LockedBucket(server)
    store = bucket.store(bucket.keys(lock=None))
    found = validate(bank_on(store), 4096).capabilities
    assert (found.fit, found.conditional_put) == (True, server.server == env_s3.MINIO)
    with pytest.raises(CinderbankError, match="bank policy") as refused:
        validate(bank_on(store, lock=LOCK, now=now), 4096)
    assert refused.value.reason == "BankCannotLock"


@pytest.mark.parametrize("permissions", [LOCK, None], ids=["may lock", "may not lock"])
@pytest.mark.nightly
def test_a_key_is_replaced_without_the_setting(server, permissions, caplog):
    bucket, new = LockedBucket(server), KeyEncryptionKey(bytes(32))
    site = LockedSite(bucket.store(), now=now, is_encrypted=True)
    made = site.back_up()
    rotate_kek(bank_on(bucket.store(bucket.keys(lock=permissions)), keks=[KEK], now=now).keys, KEK.id, new)
    assert site.read(made, keks=[new]) == site.content
    is_refused = permissions is None and server.server == env_s3.MINIO  # radosgw 16.2 lets each PUT bring a lock
    assert ("cinderbank bank lock" in caplog.text) == is_refused
    if is_refused:
        reader = BackupReader.open(site.store, SITE, made, keys := site.bank(keks=[new]).keys)
        lock_entire_backup(site.store, reader.manifest, reader.entries(), reader.lock.retention, keys)
    at = max(each.last_modified for each in site.store.list_versions(""))
    next_second()
    bucket.ravage()
    assert site.read(made, keks=[new], at=at, now=lambda: datetime.now(UTC)) == site.content


@pytest.mark.parametrize("mode", LockMode)
@pytest.mark.nightly
def test_the_commit_record_locks_a_key_that_came_after_the_transfer_and_shortens_no_lock(server, mode):
    bucket, new, lock = LockedBucket(server), KeyEncryptionKey(bytes(32)), replace(LOCK, mode=mode)
    site = LockedSite(bucket.store(bucket.keys(lock=lock)), now=now, is_encrypted=True, lock=lock)
    site.transfer(made := site.new_id())
    before = site.store.retention(layout.BANK)
    rotate_kek(bank_on(bucket.store(bucket.keys(lock=None)), keks=[KEK], now=now).keys, KEK.id, new)
    site.options["keks"] = [new]
    claimed = site.pvc(site.commit(made)).retention
    assert all(site.store.retention(key).covers(claimed) for key in site.needs(made))
    assert site.store.retention(layout.BANK) == before


@pytest.mark.nightly
def test_a_key_is_replaced_in_a_bucket_with_versions_and_without_object_lock(server, caplog):
    bucket, new = LockedBucket(server, has_lock=False), KeyEncryptionKey(bytes(32))
    bucket.owner.set_bucket_versioning(bucket.name, VersioningConfig("Enabled"))
    site = LockedSite(bucket.store(), now=now, is_encrypted=True, lock=None)
    made = site.back_up()
    rotate_kek(site.bank().keys, KEK.id, new)
    assert site.read(made, keks=[new]) == site.content and "cinderbank bank lock" not in caplog.text


def test_the_storage_class_is_that_of_chunks_only():
    server = ready(env_s3.MINIO)
    location = location_of(server)
    with emptied(location, credentials_of(server)) as plain:
        back_up(
            S3Store(replace(location, writing=PutOptions(storage_class="REDUCED_REDUNDANCY")), credentials_of(server)),
            sample("tr"),
        )
        found = {(layout.is_chunk(row.key), row.storage_class) for row in plain.list_keys("")}
    assert found == {(True, "REDUCED_REDUNDANCY"), (False, "STANDARD")}


@pytest.mark.parametrize(
    "writing", [PutOptions(storage_class="NO_SUCH_CLASS"), PutOptions("AES256"), PutOptions("aws:kms", "key")]
)
def test_a_store_that_cannot_write_as_asked_is_refused(writing):
    server = ready(env_s3.MINIO)
    location = replace(location_of(server), writing=writing)
    with emptied(location, credentials_of(server)) as store, pytest.raises(CinderbankError) as refused:
        validate(bank_on(store))
    assert refused.value.reason == "BankWritingRefused"
