"""Starts and commits the session that writes a backup (rules W1 to W7 in docs/adr/bank-format.md).

To end a session, its tombstone is written before its intent is deleted. So a missing intent may be created, unless
there is a tombstone. A writer first pins its base and then checks it (`open_base`); a deletion first writes the
tombstone and then looks for pins: at least one of the two sees the other.
"""

import threading
import time
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial

from cinderbank.bank import layout
from cinderbank.bank.data.damage_scope import find_reported_object
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.manifest import MAX_MANIFEST_BYTES, Manifest, object_digest
from cinderbank.bank.format.records import COMMIT_OK, BaseRef, CommitRecord, DeclaredLock, SessionIntent, to_json
from cinderbank.bank.layout import CommitKey
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.object_lock.locks import LockSetting, lock_entire_backup, reliable_lock, with_lock
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.bank.store.versions import as_versioned
from cinderbank.errors import DataCorrupt, SourceGone, StoreFull
from cinderbank.facts import BackupId, VolumeId


class ReusesDamage(SourceGone):
    """The session can never be committed, because it reuses a chunk that is reported as damaged."""


def open_session(
    store: ObjectStore,
    site: str,
    backup_id: BackupId,
    volume_id: VolumeId,
    choose_bases: Callable[[], tuple[BaseRef, ...]] = tuple,
) -> None:
    """Write the intent of a session (W1). Idempotent. Raises SourceGone (SessionBroken) once the session was committed,
    discarded or ended. `choose_bases` is called only if there is no intent yet, so the pins never change."""
    if state.has_tombstone(store, site, backup_id) or state.read_commit(store, site, backup_id):
        raise _session_error(backup_id, "it was already closed")
    existing = state.read_intent(store, site, backup_id)
    if existing is None:
        intent = SessionIntent(volume_id, choose_bases())
        key = layout.intent(site, backup_id)
        if store.put(key, intent.dump(), if_absent=True):
            return
        existing = state.read_intent(store, site, backup_id)
    if existing is None or existing.volume_id != volume_id:
        raise _session_error(backup_id, f"its intent does not belong to volume {volume_id}")


def commit_backup(
    store: ObjectStore,
    key: CommitKey,
    keys: Keyring | None = None,
    lock: LockSetting | None = None,
    now: Callable[[], datetime] = lambda: datetime.now(UTC),
) -> str:
    """Commit a backup (W5 to W7) and return the digest of its manifest. Idempotent. Raises SourceGone (SessionBroken),
    DataCorrupt (ManifestNotEncrypted when the manifest is plain although `keys` would have encrypted it), InvalidSpec
    (BankKeyMissing, BankKeyWrong) when `keys` do not decrypt the manifest."""
    existing = state.read_commit(store, *key)
    committed_digest = existing.commit_record.manifest_digest if existing is not None and existing.is_ok else None
    loaded = state.read_manifest(store, *key, keys, committed_digest=committed_digest)
    if loaded is None:
        raise _session_error(key.backup_id, "its manifest is gone")
    manifest, digest = loaded
    name, record_key = layout.manifest(*key), layout.commit_record(*key)
    if problem := state.foreign_manifest_reason(name, keys, encrypted=manifest.hash_key is not None):
        raise DataCorrupt(problem, reason="ManifestNotEncrypted")
    if existing is None:
        _require_pins(store, key, manifest.intent_id)
        if lost := find_reported_object(store, manifest, keys):
            cause = f"it reuses {lost.key}, which was found damaged in the meantime"
            raise ReusesDamage(_session_error(key.backup_id, cause).message, reason="SessionBroken")
        declared = ensure_locked(store, manifest, keys, lock, now)
        body = _verify_manifest(key, name, digest, store.get(name, MAX_MANIFEST_BYTES))
        with_lock(store, declared, now()).put(layout.second_copy(name), body)
        # `put` may return False for our own first attempt, whose response was lost: `_verify_commit` decides.
        with_lock(store, declared, now()).put(
            record_key, commit_record_for(manifest, digest, declared).dump(), if_absent=True
        )
    declared = _verify_commit(store, key, digest).lock
    with_lock(store, declared if lock else None, now()).put(
        layout.second_copy(record_key), commit_record_for(manifest, digest, declared).dump()
    )
    state.end_intent(store, key)
    return digest


def ensure_locked(
    store: ObjectStore, manifest: Manifest, keys: Keyring | None, lock: LockSetting | None, now: Callable[[], datetime]
) -> DeclaredLock | None:
    """Ensure that the backup has the Object Lock `lock`, and return the declaration for its commit record. Lock each
    object now if the transfer ran too long ago, in another bucket, or before the bank had `lock`."""
    if lock is None:
        return None
    if declared := reliable_lock(as_versioned(store), manifest, lock.minimum(now()), locks_new_keys=True):
        return declared
    backup = manifest.description
    retention, reader = (lock.of_backup(backup.volume_id, now()), BackupReader(store, backup.site, manifest, keys))
    shared = lock_entire_backup(as_versioned(store), manifest, reader.entries(), retention, keys)
    return DeclaredLock(retention, now(), shared, lock.days)


def commit_record_for(manifest: Manifest, digest: str, pvc: DeclaredLock | None = None) -> CommitRecord:
    """Return the commit record, with the lock declaration `pvc`. Equal arguments always give equal bytes."""
    description = manifest.description
    return CommitRecord(
        COMMIT_OK,
        digest,
        description.size_bytes,
        description.stored_bytes,
        manifest.zero_bytes,
        description.reused_bytes,
        description.base_id,
        encrypted=manifest.hash_key is not None,
        lock=pvc,
    )


def _require_pins(store: ObjectStore, key: CommitKey, intent_id: str | None) -> None:
    """Raise SourceGone unless the intent that pinned the reused chunks still exists and there is no tombstone (W5).

    The manifest must exist already: a discard writes its tombstone and then checks for a manifest, so one of the two
    sees the other. Otherwise a session whose chunks are being deleted could be committed, and other backups could reuse
    these chunks if its tombstone is lost.
    """
    intent = state.read_intent(store, *key.session)
    if intent is None:
        raise _session_error(key.backup_id, "its intent is gone")
    if intent_id not in (None, intent.intent_id):
        cause = "its intent was lost, and written again after it had reused chunks"
        raise _session_error(key.backup_id, cause)
    if state.has_tombstone(store, *key.session):
        raise _session_error(key.backup_id, "it was deleted in the meantime")


def _verify_manifest(key: CommitKey, name: str, digest: str, body: bytes | None) -> bytes:
    if body is None:
        raise _session_error(key.backup_id, "its manifest is gone")
    if object_digest(body) != digest:
        # This happens only where the store ignores If-None-Match: another attempt has written its manifest since.
        raise DataCorrupt(f"{name}: was overwritten while it was being committed; make a new backup")
    return body


def _verify_commit(store: ObjectStore, key: CommitKey, digest: str) -> CommitRecord:
    """Return the stored commit record, after checking it, the manifest, and that there is no tombstone (W6)."""
    found = state.read_commit(store, *key)
    if found is None:
        raise _session_error(key.backup_id, "its commit record is gone")
    if not found.is_ok:
        raise _session_error(key.backup_id, "garbage collection has ended it")
    if found.commit_record.manifest_digest != digest:
        raise DataCorrupt(
            f"{layout.commit_record(*key)}: commits manifest {found.commit_record.manifest_digest}, not {digest}"
        )
    name = layout.manifest(*key)
    body = redundancy.read(store, name, MAX_MANIFEST_BYTES, partial(_verify_manifest, key, name, digest))
    if body is None:
        raise _session_error(key.backup_id, "its manifest is gone")
    if state.has_tombstone(store, *key.session):
        raise _session_error(key.backup_id, "it was deleted in the meantime")
    return found.commit_record


def _session_error(backup_id: BackupId, cause: str) -> SourceGone:
    return SourceGone(f"session {backup_id} of the bank has ended: {cause}; make a new backup", reason="SessionBroken")


HEARTBEAT_NAME = "cinderbank-beat"
HEARTBEAT_SECONDS = 60.0
VERSIONED_HEARTBEAT_SECONDS = 3600.0
"""The interval in a versioned bucket, which keeps every heartbeat. A session counts as dead only after a day."""


class HeartbeatWriter:
    """Writes heartbeats to one bank, at most one a minute for each session. Thread-safe."""

    def __init__(self, store: ObjectStore, monotonic_seconds: Callable[[], float] = time.monotonic) -> None:
        self._store = store
        self._monotonic_seconds = monotonic_seconds
        self._lock = threading.Lock()
        self._written_at: dict[str, float] = {}

    def heartbeat(self, site: str, session: str) -> None:
        """Write the heartbeat of a session or reader, at most once per interval. It is deleted with the intent, or by
        garbage collection. A full store raises no error, because running work must be able to finish there."""
        key, now = layout.heartbeat(site, session), self._monotonic_seconds()
        pause_seconds = VERSIONED_HEARTBEAT_SECONDS if self._store.has_named_version else HEARTBEAT_SECONDS
        with self._lock:
            recent = {k: at for k, at in self._written_at.items() if now - at < pause_seconds}
            if key in recent:
                return
        with suppress(StoreFull):
            self._store.put(key, to_json({}, HEARTBEAT_NAME))
        with self._lock:
            self._written_at = {**recent, key: now}
