"""Builds and parses the key of every object in a bank; no other module does.

Keys are ASCII and relative to the bank's own prefix; docs/adr/bank-format.md has the table. An id is checked before it
becomes a part of a key, and again when it comes from a listing. A key that does not match is foreign and is never used.
"""

import hashlib
import re
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any, NamedTuple

from cinderbank.errors import InvalidSpec
from cinderbank.facts import BackupId, PointKey

BANK = "bank.json"
SITES = "sites/"
SCRUBS = "scrub/"
KEYS = "keys/"
SECOND = "second/"
MAX_ATTEMPT = 0xFFFF
MAX_CHUNK_INDEX = 0xFFFF_FFFF
CROCKFORD = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
"""The digits of a ULID (Crockford's base 32)."""
_SITE = r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?"
_UUID = r"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}"
# 26 characters hold 130 bits, a ULID has 128: the first one is never above 7.
_ULID = r"[0-7][0-9A-HJKMNP-TV-Z]{25}"
_DATA_KEY, _KEK = r"[0-9a-f]{32}", r"[0-9a-f]{16}"
_ATTEMPT, _NUMBER = r"(?!0000)[0-9a-f]{4}", r"[0-9a-f]{8}"


class SessionRef(NamedTuple):
    """A session writes one backup and has the same id as that backup."""

    site: str
    backup_id: BackupId


class CommitKey(PointKey):
    """Identifies a backup by site, id and volume, as the key of its commit record does."""

    __slots__ = ()

    @property
    def session(self) -> SessionRef:
        return SessionRef(self.site, self.backup_id)


class AttemptRef(NamedTuple):
    """One attempt at a session. Each attempt stores its chunks under keys of its own."""

    site: str
    backup_id: BackupId
    attempt: int

    @property
    def session(self) -> SessionRef:
        return SessionRef(self.site, self.backup_id)


class BackupObject(NamedTuple):
    """A manifest (`part` is None) or an index part (`part` is its attempt and number), parsed from its key."""

    backup: CommitKey
    part: tuple[int, int] | None


def _matcher(pattern: str) -> Callable[[str], bool]:
    matches = re.compile(pattern, re.ASCII).fullmatch
    return lambda text: matches(text) is not None


is_site = _matcher(_SITE)
"""True for a DNS label (RFC 1123, at most 63 characters)."""
is_uuid = _matcher(_UUID)
"""True for a UUID in its canonical lower-case form: volumes, readers, writers, intents and banks have one."""
is_backup_id = _matcher(_ULID)
is_kek_id = _matcher(_KEK)
is_data_key_id = _matcher(_DATA_KEY)


def ulid(number: int) -> str:
    return "".join(CROCKFORD[(number >> shift) & 31] for shift in range(125, -1, -5))


def _valid_id(text: str, is_valid: Callable[[str], bool], what: str) -> str:
    if not is_valid(text):
        raise InvalidSpec(f"{text[:80]!r} is not a {what}", reason="InvalidIdentifier")
    return text


def _valid_backup_id(backup_id: str) -> str:
    return _valid_id(backup_id, is_backup_id, "backup id (a ULID)")


def _valid_volume_id(volume_id: str) -> str:
    return _valid_id(volume_id, is_uuid, "volume id (a lower-case UUID)")


def _object_suffix(attempt: int, number: int) -> str:
    """Return the end of a key: attempt and number, so that no other attempt writes the same key."""
    for value, highest, what in ((attempt, MAX_ATTEMPT, "attempt"), (number, MAX_CHUNK_INDEX, "number")):
        if not 0 <= value <= highest:
            raise InvalidSpec(f"{what} {value} is not in 0..{highest}", reason="InvalidIdentifier")
    return f"{attempt:04x}/{number:08x}"


def site_prefix(site: str) -> str:
    return f"{SITES}{_valid_id(site, is_site, 'site name (a DNS label)')}/"


def folder(site: str, name: str) -> str:
    """Return the prefix of one kind of objects of a site, such as `seals`."""
    return f"{site_prefix(site)}{name}/"


def intent(site: str, session: str) -> str:
    """Return the key of the intent of a writing session or of a reader (a UUID). One LIST finds both kinds."""
    return folder(site, "intents") + (session if is_uuid(session) else _valid_backup_id(session))


def heartbeat(site: str, session: str) -> str:
    return folder(site, "beats") + (session if is_uuid(session) else _valid_backup_id(session))


def writer(site: str, token: str) -> str:
    """Return the key of the marker of an operator that writes as this site."""
    return folder(site, "writers") + _valid_id(token, is_uuid, "writer's id (a UUID)")


def name_marker(site: str, namespace_uid: str, name: str) -> str:
    """Return the key of the marker that a namespace has had a VolumeBackup of this name."""
    namespace = _valid_id(namespace_uid, is_uuid, "namespace's uid (a UUID)")
    return f"{folder(site, 'names')}{namespace}/{hashlib.sha256(f'{namespace}/{name}'.encode()).hexdigest()}"


def successors_prefix(site: str) -> str:
    return folder(site, "successors")


def successor(site: str, namespace_uid: str, since: datetime) -> str:
    """Return the key of the marker that this Namespace has got the name of the bank's namespace, but not its backups."""
    namespace = _valid_id(namespace_uid, is_uuid, "namespace's uid (a UUID)")
    return f"{successors_prefix(site)}{int(since.timestamp()):010d}.{namespace}"


def probe(site: str, token: str) -> str:
    """Return the key of a temporary object that the self-test deletes at its end. A leftover one has no meaning."""
    return folder(site, "probes") + _valid_id(token, is_uuid, "probe token (a UUID)")


def session_chunks_prefix(site: str, backup_id: str) -> str:
    return f"{folder(site, 'chunks')}{_valid_backup_id(backup_id)}/"


def chunk(site: str, backup_id: str, attempt: int, index: int) -> str:
    return session_chunks_prefix(site, backup_id) + _object_suffix(attempt, index)


def journal_prefix(site: str, backup_id: str) -> str:
    return f"{folder(site, 'journal')}{_valid_backup_id(backup_id)}/"


def journal(site: str, backup_id: str, attempt: int, first_index: int) -> str:
    """Return the key of a journal object of one attempt; `first_index` is the first chunk that it lists."""
    return journal_prefix(site, backup_id) + _object_suffix(attempt, first_index)


def attempt_reservation(site: str, backup_id: str, attempt: int) -> str:
    """Return the key that reserves an attempt number. Readers of the journal never get that far, and deletions of the
    journal include it."""
    return journal(site, backup_id, attempt, MAX_CHUNK_INDEX)


def backups_prefix(site: str, volume_id: str | None = None) -> str:
    """Return the prefix of manifests, index parts and stamps, of all volumes or of one."""
    return folder(site, "backups") + ("" if volume_id is None else f"{_valid_volume_id(volume_id)}/")


def backup_prefix(site: str, backup_id: str, volume_id: str) -> str:
    return f"{backups_prefix(site, volume_id)}{_valid_backup_id(backup_id)}/"


def manifest(site: str, backup_id: str, volume_id: str) -> str:
    return f"{backup_prefix(site, backup_id, volume_id)}manifest"


def index_prefix(site: str, backup_id: str, volume_id: str) -> str:
    return f"{backup_prefix(site, backup_id, volume_id)}index/"


def index_part(site: str, backup_id: str, volume_id: str, attempt: int, part: int) -> str:
    return index_prefix(site, backup_id, volume_id) + _object_suffix(attempt, part)


def stamps(site: str, backup_id: str, volume_id: str, attempt: int, part: int) -> str:
    """Return the key of a part of the stamps. Older releases ignore such a key, but delete it with its backup."""
    return backup_prefix(site, backup_id, volume_id) + _object_suffix(attempt, part)


def commit_record_prefix(site: str, backup_id: str) -> str:
    """Return the prefix of the only commit record of this backup, for callers that do not know its volume."""
    return f"{folder(site, 'seals')}{_valid_backup_id(backup_id)}."


def commit_record(site: str, backup_id: str, volume_id: str) -> str:
    return commit_record_prefix(site, backup_id) + _valid_volume_id(volume_id)


def tombstone(site: str, backup_id: str) -> str:
    return folder(site, "tombs") + _valid_backup_id(backup_id)


def deletion_records_prefix(site: str, volume_id: str | None = None) -> str:
    return folder(site, "rolls") + ("" if volume_id is None else f"{_valid_volume_id(volume_id)}/")


def deletion_record(site: str, backup_id: str, volume_id: str) -> str:
    return deletion_records_prefix(site, volume_id) + _valid_backup_id(backup_id)


def link(site: str, volume_id: str, linked_id: str) -> str:
    """Return the key of one end of a link. It has the form of a deletion record's, with the other UUID as a ULID."""
    return deletion_record(site, ulid(int(_valid_volume_id(linked_id).replace("-", ""), 16)), volume_id)


def recent_scrubs() -> str:
    """Return the key of the list of recent damage reports, which exists only where listings can be stale."""
    return f"{SCRUBS}recent"


def scrubs_prefix(site: str) -> str:
    """Return the prefix of the damage reports of one site."""
    return f"{SCRUBS}{_valid_id(site, is_site, 'site name (a DNS label)')}/"


def scrub(site: str, run: str) -> str:
    """Return the key of a damage report of this site. `run` is the report's own ULID."""
    return scrubs_prefix(site) + _valid_id(run, is_backup_id, "run (a ULID)")


def wrapped_key(data_key_id: str, kek_id: str) -> str:
    data_key = _valid_id(data_key_id, is_data_key_id, "data key id")
    return f"{KEYS}{data_key}/{_valid_id(kek_id, is_kek_id, 'kek id')}"


def retired_key(kek_id: str) -> str:
    """Return the key of the marker that a key-encryption key was removed, and can never be added again."""
    return f"{KEYS}retired/{_valid_id(kek_id, is_kek_id, 'kek id')}"


def spent_key(data_key_id: str) -> str:
    """Return the key of the marker that a removed KEK could open this data key, so that it never encrypts again."""
    return f"{KEYS}spent/{_valid_id(data_key_id, is_data_key_id, 'data key id')}"


def second_copy(key: str) -> str:
    """Return the key of the second copy. It is below the same site, so credentials for one site can write it."""
    root, site, rest = _split_at_site(key)
    return f"{root}{site}{SECOND}{rest}"


def first_copy(key: str) -> str:
    root, site, rest = _split_at_site(key)
    return f"{root}{site}{rest.removeprefix(SECOND)}"


def _split_at_site(key: str) -> tuple[str, str, str]:
    for root in (SITES, SCRUBS):
        if key.startswith(root):
            site, _, rest = key.removeprefix(root).partition("/")
            return root, f"{site}/", rest
    return "", "", key


# Each of these functions parses a key from a listing, and returns None for a foreign one.


def _tuple_parser(pattern: str) -> Callable[[str], tuple[Any, ...] | None]:
    matches = re.compile(pattern, re.ASCII).fullmatch

    def parse(key: str) -> tuple[Any, ...] | None:
        found = matches(key)
        return found.groups() if found else None

    return parse


def _value_parser(pattern: str) -> Callable[[str], Any]:
    parse = _tuple_parser(pattern)
    return lambda key: (parse(key) or (None,))[0]


_match_commit_record = _tuple_parser(rf"sites/({_SITE})/seals/({_ULID})\.({_UUID})")
_match_deletion_record = _tuple_parser(rf"sites/({_SITE})/rolls/({_UUID})/({_ULID})")
_match_successor = _tuple_parser(rf"sites/{_SITE}/successors/([0-9]{{10}})\.({_UUID})")
_match_attempt_prefix = _value_parser(rf".*/({_ATTEMPT})/")
_match_session_object = _tuple_parser(rf"({_ATTEMPT})/({_NUMBER})")
_match_backup_object = _tuple_parser(
    rf"sites/({_SITE})/backups/({_UUID})/({_ULID})/(?:manifest|index/({_ATTEMPT})/({_NUMBER}))"
)
_match_stamps = _tuple_parser(rf"sites/({_SITE})/backups/({_UUID})/({_ULID})/{_ATTEMPT}/{_NUMBER}")
_is_object_suffix = _matcher(rf"manifest|(?:index/)?[0-9a-f]{{4}}/{_NUMBER}")

is_chunk = _matcher(rf"sites/{_SITE}/chunks/{_ULID}/{_ATTEMPT}/{_NUMBER}")
"""True for a chunk, a pack, and block hashes."""
is_shared = _matcher(rf"bank\.json|keys/(?:{_DATA_KEY}/{_KEK}|retired/{_KEK}|spent/{_DATA_KEY})")
"""True for the first copy of an object that belongs to all backups."""
is_probe = _matcher(rf"sites/{_SITE}/probes/{_UUID}")
parse_chunk_session: Callable[[str], tuple[str, BackupId] | None] = _tuple_parser(
    rf"sites/({_SITE})/chunks/({_ULID})/.*"
)
parse_site_prefix: Callable[[str], str | None] = _value_parser(rf"sites/({_SITE})/")
parse_tombstone: Callable[[str], BackupId | None] = _value_parser(rf"sites/{_SITE}/tombs/({_ULID})")
parse_intent: Callable[[str], str | None] = _value_parser(rf"sites/{_SITE}/(?:intents|beats)/({_ULID}|{_UUID})")
"""Returns the session or reader of an intent or a heartbeat."""
parse_session_prefix: Callable[[str], BackupId | None] = _value_parser(rf"sites/{_SITE}/(?:chunks|journal)/({_ULID})/")
parse_scrub: Callable[[str], tuple[str, str] | None] = _tuple_parser(rf"scrub/({_SITE})/({_ULID})")
"""Returns site and run of a report."""
parse_proof: Callable[[str], tuple[str, BackupId, str] | None] = _tuple_parser(
    rf"sites/{_SITE}/proofs/({_SITE})/({_ULID})/(drill|full|sample|different)-[0-9]{{14}}"
)
"""Returns site and id of a backup, and what version 0.1.0 found out about it."""
parse_wrapped_key: Callable[[str], tuple[str, str] | None] = _tuple_parser(rf"keys/({_DATA_KEY})/({_KEK})")
"""Returns the ids of data key and KEK."""
parse_retired_key: Callable[[str], str | None] = _value_parser(rf"keys/retired/({_KEK})")
parse_spent_key: Callable[[str], str | None] = _value_parser(rf"keys/spent/({_DATA_KEY})")


def parse_commit_key(key: str) -> CommitKey | None:
    found = _match_commit_record(key)
    return CommitKey(*found) if found else None


def parse_deletion_record(key: str) -> CommitKey | None:
    """Return the backup whose deletion wrote this deletion record."""
    found = _match_deletion_record(key)
    return CommitKey(found[0], found[2], found[1]) if found else None


def parse_successor(key: str) -> tuple[str, datetime] | None:
    """Return the UID of the Namespace, and when it was created."""
    found = _match_successor(key)
    return (found[1], datetime.fromtimestamp(int(found[0]), UTC)) if found else None


def parse_stamps(key: str) -> CommitKey | None:
    found = _match_stamps(key)
    return CommitKey(found[0], found[2], found[1]) if found else None


def parse_attempt_prefix(prefix: str) -> int | None:
    """Return the attempt, given a listed prefix `<session's prefix><attempt>/`."""
    found = _match_attempt_prefix(prefix)
    return int(found, 16) if found else None


def parse_session_object(prefix: str, key: str) -> tuple[int, int] | None:
    """Return attempt and number of an object, given the chunk, journal or `.../index/` prefix of its session."""
    found = _match_session_object(key[len(prefix) :]) if key.startswith(prefix) else None
    return (int(found[0], 16), int(found[1], 16)) if found else None


def parse_backup_object(key: str) -> BackupObject | None:
    found = _match_backup_object(key)
    if found is None:
        return None
    site, volume_id, backup_id, attempt, number = found
    part = None if attempt is None else (int(attempt, 16), int(number, 16))
    return BackupObject(CommitKey(site, backup_id, volume_id), part)


def is_session_object(prefix: str, key: str) -> bool:
    """Return True if a key below a session's chunk, journal or backup prefix has the form of a bank object."""
    return key.startswith(prefix) and _is_object_suffix(key[len(prefix) :])
