"""Starts and commits the session that writes a backup. incremental.py has the functions for its base.

    W1 PUT the intent             before any chunk; it pins the base (`choose_base`)
    W2 check the base             its chunks are reused only when it is sealed, whole and not deleted (`open_base`)
    W3 PUT chunks                 the transfer; chunks that the base has are not stored again (`Base.lent`)
    W4 PUT index parts, manifest  the transfer
    W5 GET the intent             missing, or another one: the session was ended, never seal it
       GET the tombstone          present: the same
    W6 PUT the seal               create-only; then read back seal and manifest, and check for a tombstone
    W7 DELETE the intent

To end a session, its tombstone is written before its intent is deleted. So a missing intent may be created, unless
there is a tombstone. A writer first pins its base and then checks it; a deletion first writes the tombstone and then
looks for pins: at least one of the two sees the other.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial

from cinderbank.bank import layout
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.manifest import MAX_MANIFEST_BYTES, Manifest, object_digest
from cinderbank.bank.format.records import SEAL_OK, BaseRef, Intent, LockClaim, Seal, to_json
from cinderbank.bank.layout import SealKey
from cinderbank.bank.metadata import state
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.object_lock.locks import Lock, lock_whole, reliable_claim, under
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.bank.store.versions import keeps_versions, versioned
from cinderbank.errors import DataCorrupt, SourceGone, StoreFull
from cinderbank.facts import BackupId, VolumeId


def open_session(
    store: ObjectStore,
    site: str,
    backup_id: BackupId,
    volume_id: VolumeId,
    choose_bases: Callable[[], tuple[BaseRef, ...]] = tuple,
) -> None:
    """Write the intent of a session (W1). Idempotent. Raises SourceGone (SessionBroken) once the session was sealed,
    discarded or ended.

    `choose_bases` is called only when there is no intent yet: what a session has pinned never changes.
    """
    if state.has_tomb(store, site, backup_id) or state.read_seal(store, site, backup_id):
        raise _broken(backup_id, "it was already closed")
    known = state.read_intent(store, site, backup_id)
    if known is None:
        intent = Intent(volume_id, choose_bases())
        key = layout.intent(site, backup_id)
        if store.put(key, intent.dump(), if_absent=True):
            return
        known = state.read_intent(store, site, backup_id)
    if known is None or known.volume_id != volume_id:
        raise _broken(backup_id, f"its intent does not belong to volume {volume_id}")


def seal(
    store: ObjectStore,
    key: SealKey,
    keys: Keyring | None = None,
    lock: Lock | None = None,
    now: Callable[[], datetime] = lambda: datetime.now(UTC),
) -> str:
    """Commit a backup (W5 to W7) and return the digest of its manifest. Idempotent. Raises SourceGone (SessionBroken),
    DataCorrupt (ManifestNotEncrypted when the manifest is plain although `keys` would have encrypted it), InvalidSpec
    (BankKeyMissing, BankKeyWrong) when `keys` do not decrypt the manifest."""
    there = state.read_seal(store, *key)
    sealed_digest = there.seal.manifest_digest if there is not None and there.is_ok else None
    read = state.read_manifest(store, *key, keys, sealed_digest=sealed_digest)
    if read is None:
        raise _broken(key.backup_id, "its manifest is gone")
    manifest, digest = read
    name, seal_name = layout.manifest(*key), layout.seal(*key)
    if problem := state.why_not_ours(name, keys, encrypted=manifest.hash_key is not None):
        raise DataCorrupt(problem, reason="ManifestNotEncrypted")
    if there is None:
        _require_pins(store, key, manifest.intent_id)
        claim = claim_of(store, manifest, keys, lock, now)
        body = _manifest_body(key, name, digest, store.get(name, MAX_MANIFEST_BYTES))
        under(store, claim, now()).put(layout.second(name), body)
        # It may return False for our own first attempt, whose response was lost: the read below decides.
        under(store, claim, now()).put(seal_name, seal_of(manifest, digest, claim).dump(), if_absent=True)
    claim = _prove(store, key, digest).lock
    under(store, claim if lock else None, now()).put(layout.second(seal_name), seal_of(manifest, digest, claim).dump())
    state.delete_intent(store, *key.session)
    return digest


def claim_of(
    store: ObjectStore, manifest: Manifest, keys: Keyring | None, lock: Lock | None, now: Callable[[], datetime]
) -> LockClaim | None:
    """Return what the seal of this backup may claim. Mostly its transfer has locked all. If that was too long ago, in
    another bucket, or before the bank had `lock`, this locks each object now."""
    if lock is None:
        return None
    if claim := reliable_claim(versioned(store), manifest, lock.least(now()), locks_new_keys=True):
        return claim
    about = manifest.description
    retention, reader = lock.of_backup(about.volume_id, now()), BackupReader(store, about.site, manifest, keys)
    shared = lock_whole(versioned(store), manifest, reader.entries(), retention, keys)
    return LockClaim(retention, now(), shared)


def seal_of(manifest: Manifest, digest: str, claim: LockClaim | None = None) -> Seal:
    """Return the seal of this manifest. For one claim its bytes are always the same, whoever writes it."""
    about = manifest.description
    return Seal(
        SEAL_OK,
        digest,
        about.size_bytes,
        about.stored_bytes,
        manifest.zero_bytes,
        about.reused_bytes,
        about.base_id,
        encrypted=manifest.hash_key is not None,
        lock=claim,
    )


def _require_pins(store: ObjectStore, key: SealKey, intent_id: str | None) -> None:
    """Check that the intent exists, that it is the one that pinned what this backup has borrowed, and that there is no
    tombstone (W5).

    The manifest MUST exist before: a discard writes its tombstone and then looks for a manifest, so one of the two sees
    the other. Otherwise a session whose chunks are being deleted could get a seal, and other backups could borrow these
    chunks where its tombstone is lost.
    """
    intent = state.read_intent(store, *key.session)
    if intent is None:
        raise _broken(key.backup_id, "its intent is gone")
    if intent_id not in (None, intent.intent_id):
        why = "its intent was lost, and written again after it had reused chunks"
        raise _broken(key.backup_id, why)
    if state.has_tomb(store, *key.session):
        raise _broken(key.backup_id, "it was deleted in the meantime")


def _manifest_body(key: SealKey, name: str, digest: str, body: bytes | None) -> bytes:
    """Return the object at the manifest's key. Raises DataCorrupt when it is not that of `digest` any more."""
    if body is None:
        raise _broken(key.backup_id, "its manifest is gone")
    if object_digest(body) != digest:
        # This happens only where the store ignores If-None-Match: another attempt has written its manifest since.
        raise DataCorrupt(f"{name}: was overwritten while it was being committed; make a new backup")
    return body


def _prove(store: ObjectStore, key: SealKey, digest: str) -> Seal:
    """Check that seal and manifest are stored, and that there is no tombstone (W6). Returns the stored seal."""
    found = state.read_seal(store, *key)
    if found is None:
        raise _broken(key.backup_id, "its commit record is gone")
    if not found.is_ok:
        raise _broken(key.backup_id, "garbage collection has ended it")
    if found.seal.manifest_digest != digest:
        raise DataCorrupt(f"{layout.seal(*key)}: commits manifest {found.seal.manifest_digest}, not {digest}")
    name = layout.manifest(*key)
    body = redundancy.read(store, name, MAX_MANIFEST_BYTES, partial(_manifest_body, key, name, digest))
    if body is None:
        raise _broken(key.backup_id, "its manifest is gone")
    if state.has_tomb(store, *key.session):
        raise _broken(key.backup_id, "it was deleted in the meantime")
    return found.seal


def _broken(backup_id: BackupId, why: str) -> SourceGone:
    return SourceGone(f"session {backup_id} of the bank has ended: {why}; make a new backup", reason="SessionBroken")


BEAT_NAME = "cinderbank-beat"
BEAT_SECONDS = 60.0
VERSIONED_BEAT_SECONDS = 3600.0
"""In a bucket with versions, where each heartbeat stays. A session counts as dead only after a day."""


class HeartbeatWriter:
    """Writes heartbeats to one bank, at most one a minute for each session. Thread-safe."""

    def __init__(self, store: ObjectStore, monotonic_seconds: Callable[[], float] = time.monotonic) -> None:
        self._store = store
        self._monotonic_seconds = monotonic_seconds
        self._lock = threading.Lock()
        self._last: dict[str, float] = {}

    def heartbeat(self, site: str, session: str) -> None:
        """Write the heartbeat of a session or reader, unless that was done within a minute.

        Idempotent. The heartbeat is deleted with the intent, or by a collection that finds it alone. On a full store
        none is written, and no error is raised: running work must be able to finish there.
        """
        key, now = layout.heartbeat(site, session), self._monotonic_seconds()
        pause_seconds = VERSIONED_BEAT_SECONDS if keeps_versions(self._store) else BEAT_SECONDS
        with self._lock:
            young = {k: at for k, at in self._last.items() if now - at < pause_seconds}
            if key in young:
                return
        with suppress(StoreFull):
            self._store.put(key, to_json({}, BEAT_NAME))
        with self._lock:
            self._last = {**young, key: now}
