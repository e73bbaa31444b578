"""Reads whether a session is a backup: one that has a commit record and no tombstone (`exists`). When the first copy of
an object is lost or damaged, the second one is read (`bank.store.redundancy`)."""

import logging
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from itertools import batched, chain

from cinderbank.bank import layout
from cinderbank.bank.format import manifest as manifests
from cinderbank.bank.format.chunk import is_envelope
from cinderbank.bank.format.crypto import key_missing_error
from cinderbank.bank.format.manifest import MAX_MANIFEST_BYTES, Manifest, object_digest
from cinderbank.bank.format.records import COMMIT_OK, COMMIT_VOID, CommitRecord, SessionIntent, Tombstone
from cinderbank.bank.layout import AttemptRef, CommitKey, SessionRef
from cinderbank.bank.metadata.keyring import Keyring
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import (
    MAX_CONTROL_BYTES,
    MAX_DELETE_KEYS,
    DataWithheld,
    ListingRow,
    ObjectStore,
    delete_or_raise,
    is_empty,
    map_parallel,
)
from cinderbank.bank.store.versions import HISTORY_ADVICE
from cinderbank.errors import (
    CinderbankError,
    DataCorrupt,
    InvalidSpec,
    Retryable,
    SourceGone,
    StoreFull,
    Unavailable,
    Unsupported,
)
from cinderbank.facts import BackupId, BankFacts, PointKey, VolumeId

log = logging.getLogger(__name__)

COMMIT_DAMAGED = "damaged"
MAX_SITES = 4096
MAX_COMMIT_KEYS = 1000
"""The maximum number of keys to list for one commit record: only one is ours, foreign ones are skipped."""
MAX_CATALOG_MANIFEST_BYTES = 4 << 20
"""A manifest of this size is parsed within some 60 MiB of memory, and fits the maximum of 65,535 sessions."""
MAX_SITES_IN_MESSAGE = 5
REPAIR = "`cinderbank bank repair --run`"
RESTORE_SITE_HINT = "Name the site in spec.source.bank.site of a new VolumeRestore"


def recovery_hint(site: str, backup_id: str) -> str:
    return (
        f"{REPAIR} repairs it when enough of it is left; `cinderbank bank export {backup_id} FILE --site {site}"
        f" --salvage` writes what is left, and `cinderbank bank delete {backup_id} --site {site} --yes` deletes it."
        f" {HISTORY_ADVICE}"
    )


def with_recovery_hint(error: DataCorrupt, site: str, backup_id: str) -> str:
    """Return the error's message with recovery commands, except for withheld data, whose message has its own remedy."""
    if isinstance(error, DataWithheld):
        return error.message
    return f"{error.message}. {recovery_hint(site, backup_id)}"


def is_store_failure(error: CinderbankError) -> bool:
    """Return True if the store is unavailable or denies access, which says nothing about the object being read."""
    return isinstance(error, Retryable) or error.reason.startswith("BankAccess")


@dataclass(frozen=True, slots=True)
class StoredCommit:
    key: CommitKey
    commit_record: CommitRecord

    @property
    def is_ok(self) -> bool:
        return self.commit_record.state == COMMIT_OK


def read_intent(store: ObjectStore, site: str, backup_id: str) -> SessionIntent | None:
    """Return the intent of a running session or reader; None if it has ended."""
    intent = read_stored_intent(store, site, backup_id)
    return None if intent is None or intent.is_closed else intent


def read_stored_intent(store: ObjectStore, site: str, backup_id: str) -> SessionIntent | None:
    """Return an intent, even a closed one."""
    key = layout.intent(site, backup_id)
    body = store.get(key, MAX_CONTROL_BYTES)
    return None if body is None else SessionIntent.parse(body, key)


def has_tombstone(store: ObjectStore, site: str, backup_id: str) -> bool:
    """Return True when this session was deleted or discarded, also when its tombstone cannot be read."""
    try:
        # Not HEAD: only the body of a response proves that an object is absent.
        return store.get(layout.tombstone(site, backup_id), MAX_CONTROL_BYTES) is not None
    except DataCorrupt:
        return True


def delete_intent(store: ObjectStore, site: str, session: str) -> None:
    """Delete the intent and the heartbeat of a session, or of a reader, that has ended. Raises Forbidden."""
    delete_or_raise(store, [layout.intent(site, session), layout.heartbeat(site, session)])


def end_intent(store: ObjectStore, key: CommitKey) -> None:
    """End the intent of a session that was committed or deleted. Raises Forbidden.

    Where listings can be stale, the intent may be the only object of the session that they show, and it is the only one
    that can be read without knowing the volume. So it is closed there, and garbage collection deletes it later (S2).
    """
    if not store.has_stale_listings():
        delete_intent(store, *key.session)
        return
    name = layout.intent(*key.session)
    if _may_be_open(store, key):
        with suppress(StoreFull):  # an intent that stays open only pins more
            store.put(name, SessionIntent(key.volume_id, is_closed=True).dump())
    delete_or_raise(store, [layout.heartbeat(*key.session)])


def end_intents(store: ObjectStore, keys: Sequence[CommitKey]) -> None:
    """Like `end_intent`, for many sessions."""
    if store.has_stale_listings():
        map_parallel(partial(end_intent, store), keys)
        return
    names = chain.from_iterable((layout.intent(*key.session), layout.heartbeat(*key.session)) for key in keys)
    for batch in batched(names, MAX_DELETE_KEYS, strict=False):
        delete_or_raise(store, batch)


def _may_be_open(store: ObjectStore, key: CommitKey) -> bool:
    try:
        return read_intent(store, *key.session) is not None
    except DataCorrupt:
        return True


def is_running(store: ObjectStore, key: CommitKey) -> bool:
    """Return True if the session has an intent that is not closed."""
    if store.has_stale_listings():
        return _may_be_open(store, key)
    return store.head(layout.intent(*key.session)) is not None


def require_running(store: ObjectStore, key: CommitKey) -> None:
    """Raise SourceGone (SessionBroken) unless the session has an intent that is not closed."""
    if not is_running(store, key):
        intent = layout.intent(*key.session)
        raise SourceGone(f"session {key.backup_id} has ended: {intent} does not exist any more", reason="SessionBroken")


def read_tombstone(store: ObjectStore, site: str, backup_id: str) -> Tombstone | None:
    key = layout.tombstone(site, backup_id)
    body = store.get(key, MAX_CONTROL_BYTES)
    return None if body is None else Tombstone.parse(body, key)


def read_commit(
    store: ObjectStore, site: str, backup_id: str, volume_id: VolumeId | None = None
) -> StoredCommit | None:
    """Return a backup's commit record, or None. Sends one GET, and one or two LISTs if the volume is unknown."""
    if volume_id is None:
        found = find_commit_key(store, site, backup_id)
        if found is None:
            return None
        volume_id = found.volume_id
    name = layout.commit_record(site, backup_id, volume_id)
    record = redundancy.read(store, name, MAX_CONTROL_BYTES, lambda body: CommitRecord.parse(body, name))
    if record is None:
        return None  # maybe deleted between LIST and GET
    if record.state == COMMIT_VOID:
        record = _read_second_commit(store, name) or record
    return StoredCommit(CommitKey(site, BackupId(backup_id), volume_id), record)


def find_commit_key(store: ObjectStore, site: str, backup_id: str) -> CommitKey | None:
    """Return the key of the only commit record of this backup, damaged or not; None when it has none."""
    for prefix in redundancy.both_keys(layout.commit_record_prefix(site, backup_id)):
        keys = (
            layout.parse_commit_key(layout.first_copy(it.key)) for it in list_bounded(store, prefix, MAX_COMMIT_KEYS)
        )
        found = set(filter(None, keys))
        if len(found) > 1:
            raise DataCorrupt(f"backup {backup_id} of site {site} has {len(found)} commit records")
        if found:
            return found.pop()
    return _find_unlisted_commit_key(store, site, backup_id) if store.has_stale_listings() else None


def _find_unlisted_commit_key(store: ObjectStore, site: str, backup_id: str) -> CommitKey | None:
    """Find a commit record through the session's intent, which stays for as long as the record may be unlisted."""
    try:
        intent = read_stored_intent(store, site, backup_id)
    except DataCorrupt:
        return None
    if intent is None or intent.volume_id is None:
        return None
    key = CommitKey(site, BackupId(backup_id), intent.volume_id)
    return key if redundancy.exists(store, layout.commit_record(*key)) else None


def _read_second_commit(store: ObjectStore, name: str) -> CommitRecord | None:
    """Return the second copy of a commit record; None if it is missing or damaged. In a copied bank it can be OK while
    the first is VOID, if garbage collection ended the session before the first copy arrived."""
    try:
        body = store.get(layout.second_copy(name), MAX_CONTROL_BYTES)
        return None if body is None else CommitRecord.parse(body, name)
    except DataCorrupt:
        return None


def read_ok_commit(
    store: ObjectStore, site: str, backup_id: str, volume_id: VolumeId | None = None
) -> StoredCommit | None:
    """Return a backup's commit record; None if it is missing or VOID."""
    found = read_commit(store, site, backup_id, volume_id)
    return found if found is not None and found.is_ok else None


def has_ok_commit(store: ObjectStore, key: CommitKey) -> bool:
    """Return True when the commit record exists and is not VOID. Sends one GET. Raises DataCorrupt."""
    return read_ok_commit(store, *key) is not None


def read_live_commit(
    store: ObjectStore, site: str, backup_id: BackupId, volume_id: VolumeId | None = None
) -> StoredCommit | None:
    """Return a backup's commit record; None if that is missing or VOID, or if the backup has a tombstone."""
    commit = read_ok_commit(store, site, backup_id, volume_id)
    return None if commit is None or has_tombstone(store, site, backup_id) else commit


def commit_state(store: ObjectStore, key: CommitKey) -> str:
    """Return the state of a commit record: OK, VOID, `COMMIT_DAMAGED` if it is unreadable, or "" if there is none."""
    try:
        found = read_commit(store, *key)
    except DataCorrupt:
        return COMMIT_DAMAGED
    return "" if found is None else found.commit_record.state


def was_voided(store: ObjectStore, key: CommitKey) -> bool:
    """Return True if garbage collection ended this session: the first copy of its commit record is VOID, whatever the
    second one says. Raises DataCorrupt."""
    name = layout.commit_record(*key)
    body = store.get(name, MAX_CONTROL_BYTES)
    return body is not None and CommitRecord.parse(body, name).state == COMMIT_VOID


def may_be_committed(store: ObjectStore, key: CommitKey) -> bool:
    return commit_state(store, key) in (COMMIT_OK, COMMIT_DAMAGED)


def exists(store: ObjectStore, key: CommitKey) -> bool:
    """Return True if this is a backup, intact or not: a copy of its commit record exists and is not VOID, and it has no
    tombstone. Deletion records do not matter. `listing.list_backup_keys` lists by the same rule."""
    return may_be_committed(store, key) and not has_tombstone(store, *key.session)


def find_backup(store: ObjectStore, site: str, backup_id: BackupId) -> CommitKey | None:
    key = find_commit_key(store, site, backup_id)
    return key if key is not None and exists(store, key) else None


def has_manifest(store: ObjectStore, key: CommitKey) -> bool:
    """Return True when a copy of the manifest exists, damaged or not."""
    return redundancy.exists(store, layout.manifest(*key))


def read_manifest(
    store: ObjectStore,
    site: str,
    backup_id: BackupId,
    volume_id: VolumeId,
    keys: Keyring | None = None,
    max_bytes: int = MAX_MANIFEST_BYTES,
    committed_digest: str | None = None,
) -> tuple[Manifest, str] | None:
    """Return the manifest and its digest, or None if it is absent. Raises DataCorrupt if it is another backup's,
    exceeds `max_bytes` or does not match `committed_digest`, and InvalidSpec (BankKeyMissing, BankKeyWrong)."""

    def parse(body: bytes) -> tuple[Manifest, str]:
        digest = object_digest(body)
        if committed_digest not in (None, digest):
            raise DataCorrupt(
                f"backup {backup_id} of site {site}: the manifest is not the one that its commit record names"
            )
        return _parse_own_manifest(store, body, CommitKey(site, backup_id, volume_id), keys), digest

    return redundancy.read(store, layout.manifest(site, backup_id, volume_id), max_bytes, parse)


def _parse_own_manifest(store: ObjectStore, body: bytes, key: CommitKey, keys: Keyring | None) -> Manifest:
    name = layout.manifest(*key)
    manifest = _parse_manifest(store, body, name, keys)
    if (owner := manifest.key) != key:
        raise DataCorrupt(f"{name}: contains the manifest of backup {owner.backup_id} of volume {owner.volume_id}")
    return manifest


def _parse_manifest(store: ObjectStore, body: bytes, name: str, keys: Keyring | None) -> Manifest:
    if keys is None and is_envelope(body):
        raise key_missing_error(store, name)
    return manifests.parse(body, name, None if keys is None else keys.reading())


def read_committed_manifest(
    store: ObjectStore, committed: StoredCommit, keys: Keyring | None, max_bytes: int = MAX_MANIFEST_BYTES
) -> Manifest:
    """Return the manifest that a commit record names. Raises DataCorrupt if it is missing or differs, and InvalidSpec:
    BankKeyMissing, BankKeyWrong, BankPlainBackup when `keys` accept encrypted backups only."""
    key, digest = committed.key, committed.commit_record.manifest_digest
    try:
        read = read_manifest(store, *key, keys, max_bytes, digest)
    except DataCorrupt:
        # A commit record does not name its backup: the first copy may belong to another one.
        other = _read_second_commit(store, layout.commit_record(*key))
        if other is None or other.manifest_digest == digest:
            raise
        read = read_manifest(store, *key, keys, max_bytes, other.manifest_digest)
    if read is None:
        raise DataCorrupt(f"backup {key.backup_id} of site {key.site} is committed, but has no manifest")
    refuse_plain(read[0], keys)
    return read[0]


def open_manifest(
    store: ObjectStore, key: PointKey, keys: Keyring | None, max_bytes: int = MAX_MANIFEST_BYTES
) -> Manifest | None:
    """Return a backup's manifest; None if its commit record is VOID or missing. Does not check for a tombstone. Raises
    what `read_committed_manifest` raises."""
    commit = read_ok_commit(store, *key)
    return None if commit is None else read_committed_manifest(store, commit, keys, max_bytes)


def refuse_plain(manifest: Manifest, keys: Keyring | None) -> None:
    """Raise InvalidSpec (BankPlainBackup) for an unencrypted backup when `keys` accept encrypted backups only."""
    if keys is None or manifest.hash_key is not None or keys.accepts_plain:
        return
    info = manifest.description
    raise InvalidSpec(
        f"backup {info.backup_id} of site {info.site} is not encrypted, but this bank has an encryption key. If it"
        " was made before the bank got its key, set spec.encryption.plainBackups: Readable of the BackupBank"
        " (plainBackups: true in a bank configuration file); otherwise somebody with write access to the bucket has"
        " put it there",
        reason="BankPlainBackup",
    )


def foreign_manifest_reason(key: str, keys: object | None, *, encrypted: bool) -> str:
    """Return why we cannot have written the manifest at `key`, or "". With a key we never write plain objects, and an
    attacker without one can write nothing else. `accepts_plain` does not matter here: it applies only to reading."""
    if encrypted or keys is None:
        return ""
    return (
        f"{key} is not encrypted, but this bank has an encryption key: it is not accepted as part of this backup. If"
        " the bank got its key while this backup ran, make a new backup; otherwise somebody with write access to the"
        " bucket has put it there"
    )


def list_bounded(store: ObjectStore, prefix: str, maximum: int, delimiter: str = "") -> Iterator[ListingRow]:
    """List a prefix with few objects. Raises Unavailable after `maximum` rows, as a hostile store may list forever."""
    for number, row in enumerate(store.list_keys(prefix, delimiter=delimiter)):
        if number >= maximum:
            raise Unavailable(
                f"the bank at {store.where()} lists more than {maximum} objects below {prefix}; remove those"
                " that do not belong to the bank",
                reason="BankUnavailable",
            )
        yield row


def list_sites(store: ObjectStore) -> Iterator[str]:
    """Yield every site that ever wrote to the bank; foreign names are skipped."""
    for row in list_bounded(store, layout.SITES, MAX_SITES, delimiter="/"):
        site = layout.parse_site_prefix(row.key) if row.is_prefix else None
        if site is not None:
            yield site


def site_of(store: ObjectStore, backup_id: BackupId, *, way_out: str = RESTORE_SITE_HINT) -> str | None:
    """Return the only site that has this backup, or None. Sends at least two requests for each site. If several have
    it, raise SourceGone (BackupAmbiguous) with the hint `way_out`: IDs are random, so one was copied or forged.
    Readability does not decide which is right, because a forger controls that."""
    found = [site for site in list_sites(store) if _may_have_backup(store, site, backup_id)]
    if len(found) > 1:
        more = f" and {len(found) - MAX_SITES_IN_MESSAGE} more" if len(found) > MAX_SITES_IN_MESSAGE else ""
        raise SourceGone(
            f"{len(found)} sites have a backup {backup_id} in the bank at {store.where()}:"
            f" {', '.join(found[:MAX_SITES_IN_MESSAGE])}{more}. {way_out}",
            reason="BackupAmbiguous",
        )
    return found[0] if found else None


def _may_have_backup(store: ObjectStore, site: str, backup_id: BackupId) -> bool:
    """Return True if the site has this backup, even unreadable: the caller gets the error when it opens the backup."""
    try:
        return read_live_commit(store, site, backup_id) is not None
    except CinderbankError as error:
        if is_store_failure(error):
            raise
        return True


def list_tombstones(store: ObjectStore, site: str, after: str = "") -> Iterator[tuple[BackupId, datetime | None]]:
    """Yield the session ID and write time (by the store's clock) of a site's tombstones after the ID `after`."""
    prefix = layout.folder(site, "tombs")
    for row in store.list_keys(prefix, start_after=after and prefix + after):
        if (session := layout.parse_tombstone(row.key)) is not None:
            yield session, row.last_modified


def list_intents(store: ObjectStore, site: str, kind: str = "intents") -> Iterator[tuple[str, ListingRow]]:
    """Yield the session or reader ID and the listing row of each intent of a site; with "beats", of each heartbeat."""
    for row in store.list_keys(layout.folder(site, kind)):
        if (session := layout.parse_intent(row.key)) is not None:
            yield session, row


def list_unfinished(store: ObjectStore, site: str) -> list[str]:
    """Return the sessions and readers of a site that may be running. Where the backups of a whole week keep their
    closed intents, these are left out by their listed commit records and tombstones, which saves reading them."""
    sessions = [session for session, _ in list_intents(store, site)]
    if not sessions or not store.has_stale_listings():
        return sessions
    # Only a committed backup has the second copy.
    prefix = layout.second_copy(layout.folder(site, "seals"))
    rows = store.list_keys(prefix, start_after=prefix + min(sessions))
    keys = (layout.parse_commit_key(layout.first_copy(row.key)) for row in rows)
    ended = {key.backup_id for key in keys if key is not None}
    ended.update(session for session, _ in list_tombstones(store, site))
    return [session for session in sessions if session not in ended]


def read_open_intents(store: ObjectStore, site: str) -> Iterator[tuple[str, SessionIntent | None]]:
    """Yield running sessions and readers with their intents; None for an intent that cannot be read."""
    for session, intent in read_intents(store, site, list_unfinished(store, site)):
        if intent is None or not intent.is_closed:
            yield session, intent


def read_intents(store: ObjectStore, site: str, sessions: Iterable[str]) -> Iterator[tuple[str, SessionIntent | None]]:
    """Yield those of the sessions that have an intent, open or closed; with None if it cannot be read."""

    def read(session: str) -> list[tuple[str, SessionIntent | None]]:
        try:
            intent = read_stored_intent(store, site, session)
        except DataCorrupt as error:
            log.warning("an intent cannot be read: %s", error.message)
            return [(session, None)]
        return [] if intent is None else [(session, intent)]

    return chain.from_iterable(map_parallel(read, sessions))


def list_attempts(store: ObjectStore, prefix: str) -> set[int]:
    """Return the attempts that have objects below a session's prefix. Raises Unavailable for an endless listing."""
    rows = list_bounded(store, prefix, layout.MAX_ATTEMPT, delimiter="/")
    return {number for row in rows if row.is_prefix and (number := layout.parse_attempt_prefix(row.key)) is not None}


def stored_chunks(store: ObjectStore, ref: AttemptRef, first: int = 0) -> Iterator[tuple[int, int]]:
    """Yield number and stored size of the chunks of an attempt, in order, from chunk `first` on."""
    return ((number, row.size_bytes) for number, row in listed_chunks(store, ref, first))


def listed_chunks(store: ObjectStore, ref: AttemptRef, first: int = 0) -> Iterator[tuple[int, ListingRow]]:
    """Yield number and listing row of the chunks of an attempt, in order, from chunk `first` on."""
    prefix = layout.session_chunks_prefix(*ref.session)
    after = layout.chunk(*ref, first - 1) if first else ""
    for row in store.list_keys(f"{prefix}{ref.attempt:04x}/", start_after=after):
        found = layout.parse_session_object(prefix, row.key)
        if found is not None:
            yield found[1], row


def session_chunks(
    store: ObjectStore, session: SessionRef, first: int = 0, end: int | None = None
) -> Iterator[tuple[int, int, ListingRow]]:
    """Yield attempt, number and row of the chunks of all attempts of a session, in order; of each attempt those from
    `first` on and below `end`. Sends one LIST for 1000 of them, and one for each run of others that it skips."""
    prefix, after = layout.session_chunks_prefix(*session), ""
    while True:
        for row in store.list_keys(prefix, start_after=after):
            if (found := layout.parse_session_object(prefix, row.key)) is None:
                continue
            attempt, number = found
            if number < first or (end is not None and number >= end):
                after = layout.chunk(*session, attempt, first - 1 if number < first else layout.MAX_CHUNK_INDEX)
                break
            yield attempt, number, row
        else:
            return


def sessions_of_volume(store: ObjectStore, site: str, volume_id: VolumeId) -> set[BackupId]:
    """Return a volume's sessions with a manifest, index part or stamps in either copy. Sends two LISTs per 1000."""
    prefixes = redundancy.both_keys(layout.backups_prefix(site, volume_id))
    return {session for prefix in prefixes for session in sessions_below(store, prefix)}


def sessions_below(store: ObjectStore, prefix: str, after: str = "") -> Iterator[BackupId]:
    """Yield the sessions below one copy of a volume's prefix, from the id `after` on."""
    for row in store.list_keys(prefix, delimiter="/", start_after=after and prefix + after):
        name = row.key.removeprefix(prefix).removesuffix("/")
        if row.is_prefix and layout.is_backup_id(name):
            yield BackupId(name)


def find_volume(store: ObjectStore, site: str, backup_id: str) -> VolumeId | None:
    """Return the volume of a session from the keys of its manifest or index; None without these, or without chunks."""
    if is_empty(store, layout.session_chunks_prefix(site, backup_id)):
        return None
    return next((volume_id for _, volume_id in backup_objects(store, site, backup_id)), None)


def backup_objects(store: ObjectStore, site: str, backup_id: str) -> Iterator[tuple[str, VolumeId]]:
    """Yield key and volume of the manifest, index and stamps of a backup whose volume is not known. Slow: it sends two
    LISTs for each volume of the site."""
    for prefix in redundancy.both_keys(layout.backups_prefix(site)):
        for volume in store.list_keys(prefix, delimiter="/"):
            volume_id = volume.key.removeprefix(prefix).removesuffix("/")
            if volume.is_prefix and layout.is_uuid(volume_id):
                for row in store.list_keys(f"{volume.key}{backup_id}/"):
                    yield row.key, VolumeId(volume_id)


def observe(store: ObjectStore, site: str, backup_id: BackupId, keys: Keyring | None) -> BankFacts:
    """Return what the bank holds of one session (`ports.Bank.observe`). Raises what the store raises, and DataCorrupt
    for an intent or a commit record that cannot be read."""
    intent = read_intent(store, site, backup_id)
    volume_id = None if intent is None else intent.volume_id
    commit = read_ok_commit(store, site, backup_id, volume_id)
    facts = BankFacts(intent=intent is not None, has_tombstone=has_tombstone(store, site, backup_id))
    if commit is not None:
        return _observe_committed(store, commit, keys, facts)
    if volume_id is None:
        return facts
    return _observe_uncommitted(store, layout.manifest(site, backup_id, volume_id), keys, facts)


def _observe_committed(store: ObjectStore, commit: StoredCommit, keys: Keyring | None, facts: BankFacts) -> BankFacts:
    """Add what is known of a committed session to `facts`. The manifest is verified, because commit records are not
    encrypted, so whoever can forge a manifest can forge its commit record too."""
    key, record = commit.key, commit.commit_record
    name = layout.manifest(*key)
    body = _read_manifest_body(store, name, record.manifest_digest)
    digest_matches = body is not None and object_digest(body) == record.manifest_digest
    facts = replace(facts, manifest=digest_matches, committed=True)
    if body is not None and (reason := foreign_manifest_reason(name, keys, encrypted=is_envelope(body))):
        return replace(facts, not_ours=reason)
    try:
        if keys is not None:
            if body is None or not digest_matches:
                stored = "no manifest" if body is None else "another manifest"
                raise DataCorrupt(
                    f"backup {key.backup_id} of site {key.site} is committed, but {stored} is stored at its key"
                )
            _parse_own_manifest(store, body, key, keys)
    except DataCorrupt as error:
        return replace(facts, not_ours=error.message, not_ours_reason=error.reason)
    except (InvalidSpec, Unsupported) as error:
        # A key is missing here, or the format is newer: that proves nothing about the manifest.
        facts = replace(facts, unreadable=error)
    return replace(
        facts,
        manifest_digest=record.manifest_digest,
        size_bytes=record.size_bytes,
        stored_bytes=record.stored_bytes,
        zero_bytes=record.zero_bytes,
        reused_bytes=record.reused_bytes,
        base_id=record.base_id,
        locked_until=record.locked_until,
    )


def _read_manifest_body(store: ObjectStore, name: str, committed_digest: str) -> bytes | None:
    """Return the copy of the manifest that has this digest, else the first one. Return empty bytes, which are no valid
    manifest, if it is larger than allowed: a session that somebody has damaged must still end."""
    found: list[bytes] = []

    def verify(body: bytes) -> bytes:
        found.append(body)
        if object_digest(body) != committed_digest:
            raise DataCorrupt(f"{name}: is not the one that the commit record names")
        return body

    try:
        return redundancy.read(store, name, MAX_MANIFEST_BYTES, verify)
    except DataCorrupt:
        return found[0] if found else b""


def _observe_uncommitted(store: ObjectStore, name: str, keys: Keyring | None, facts: BankFacts) -> BankFacts:
    try:
        # Only committed backups have a second copy.
        body = store.get(name, MAX_MANIFEST_BYTES)
    except DataCorrupt:
        body = b""  # an invalid manifest: a damaged session must still end
    if body is None:
        return facts
    facts = replace(facts, manifest=True)
    if reason := foreign_manifest_reason(name, keys, encrypted=is_envelope(body)):
        return replace(facts, not_ours=reason)
    facts = replace(facts, manifest_digest=object_digest(body))
    try:
        description = _parse_manifest(store, body, name, keys).description
    except CinderbankError:
        # The commit refuses it with a message. Observing must not fail, or the session could never be discarded.
        return facts
    return replace(
        facts,
        size_bytes=description.size_bytes,
        stored_bytes=description.stored_bytes,
        reused_bytes=description.reused_bytes,
        base_id=description.base_id,
        content_format=description.content_format,
    )
