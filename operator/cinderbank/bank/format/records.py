"""Reads and writes the JSON objects of a bank, such as intent, commit record, tombstone and deletion record.

docs/adr/bank-format.md has their fields and limits. An invalid object raises DataCorrupt with its key and the field.
Each ends with a checksum (`sum`), so that a changed byte is found without any other object. Commit records and
tombstones contain nothing random and no time of their own, so that a retry can recognise the bytes of its first
attempt.
"""

import hashlib
import json
import re
import uuid
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from enum import StrEnum
from typing import Any, NoReturn

from cinderbank.bank import layout
from cinderbank.bank.store.versions import LockMode, LockRetention
from cinderbank.errors import DataCorrupt, Unsupported
from cinderbank.facts import BackupId, VolumeId

MAX_TEXT_CHARS = 4096
MAX_MAP_ENTRIES = 1024
MAX_INTEGER = (1 << 63) - 1
MAX_STRUCTURE_CHARS = 1_000_000
"""The maximum number of `[`, `{` and `,` in one object: 16 MiB of `{},` would become 400 MiB of Python objects."""
FORMAT_MAJOR = 1
ENCRYPTION = "encryption"
"""A required feature of an encrypted backup's commit record: a reader that cannot decrypt reports it by name."""
VOLUME_ENCRYPTION = "volume-encryption"
"""A required feature of the manifest of an encrypted volume's backup: a reader that does not know it would restore the
ciphertext without its key, and nobody could ever read that volume."""
PATCHES = "patches"
"""A required feature of a manifest whose index can name patches."""
FAMILIES = "families"
"""A required feature of a link: a release that does not know it would free chunks that another volume needs."""
KNOWN_FEATURES = frozenset({ENCRYPTION, VOLUME_ENCRYPTION, PATCHES, FAMILIES})
_HEX = re.compile(r"[0-9a-f]*", re.ASCII)
_SUM = b',"sum":"'
_SUM_END = re.compile(rb'([0-9a-f]{64})"\} *')


def canonical_json(document: Mapping[str, Any]) -> bytes:
    return json.dumps(document, sort_keys=True, separators=(",", ":"), ensure_ascii=True, allow_nan=False).encode(
        "ascii"
    )


def to_json(fields: Mapping[str, Any], name: str, *required: str) -> bytes:
    """Return the canonical bytes of an object of the kind `name`. A reader must know the features in `required`."""
    format_field = {"name": name, "major": FORMAT_MAJOR, "required": sorted(required), "optional": []}
    return with_sum({"format": format_field, **fields})


def with_sum(document: Mapping[str, Any]) -> bytes:
    """Return the canonical bytes of `document`, which must not be empty, with `sum` as the last field."""
    text = canonical_json(document)[:-1]
    return text + _SUM + hashlib.sha256(text).hexdigest().encode("ascii") + b'"}'


def has_sum(body: bytes) -> bool:
    """Return True when a JSON object ends with a checksum, as all do but those of version 0.1.0."""
    return _SUM_END.fullmatch(body.rpartition(_SUM)[2]) is not None


def _reject_constant(text: str) -> NoReturn:
    raise ValueError(f"{text} is not JSON")


def _reject_duplicate_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    fields = dict(pairs)
    if len(fields) != len(pairs):
        raise ValueError("duplicate key")
    return fields


class Fields:
    """Reads and validates the fields of one JSON object. Unknown fields, as from a newer version, are ignored."""

    def __init__(self, fields: Mapping[str, Any], where: str) -> None:
        self._fields = fields
        self.where = where
        self.required: frozenset[str] = frozenset()
        """The features that a reader must know."""

    @classmethod
    def parse(cls, body: bytes, where: str, name: str = "") -> Fields:
        """Parse the body of an object. The caller has limited its size. Raises DataCorrupt when the object is of
        another kind than `name`, Unsupported (BankFormatUnknown) for a newer format."""
        if body.count(b"[") + body.count(b"{") + body.count(b",") > MAX_STRUCTURE_CHARS:
            raise DataCorrupt(f"{where}: too complex: more than {MAX_STRUCTURE_CHARS} of the characters [ {{ and ,")
        text, _, end = body.rpartition(_SUM)
        found = _SUM_END.fullmatch(end)
        if text and found and found[1] != hashlib.sha256(text).hexdigest().encode("ascii"):
            raise DataCorrupt(f"{where}: was changed after it was written: its checksum does not match")
        try:
            document = json.loads(
                body.decode("utf-8"), object_pairs_hook=_reject_duplicate_keys, parse_constant=_reject_constant
            )
        # ValueError: bad JSON, bad UTF-8, a number of too many digits; RecursionError: nested deep.
        except (ValueError, RecursionError) as error:
            raise DataCorrupt(f"{where}: not JSON: {str(error)[:200]}") from error
        if not isinstance(document, dict):
            raise DataCorrupt(f"{where}: not a JSON object")
        fields = cls(document, where)
        if name:
            fields._check_format(name)
        return fields

    def _check_format(self, name: str) -> None:
        fields = self.object("format")
        if fields.text("name") != name:
            raise fields.bad("name", f"not {name}")
        major = fields.integer("major", 1)
        self.required = frozenset(fields.texts("required"))
        unknown = sorted(self.required - KNOWN_FEATURES)
        if major != FORMAT_MAJOR or unknown:
            needs = f"features {', '.join(unknown)[:200]}" if unknown else f"format {major}"
            raise Unsupported(
                f"{self.where} needs {needs}, which this cinderbank does not know; use a newer one",
                reason="BankFormatUnknown",
            )

    def bad(self, name: str, why: str) -> DataCorrupt:
        return DataCorrupt(f"{self.where}: field {name}: {why}")

    def _get(self, name: str) -> Any:
        if name not in self._fields:
            raise self.bad(name, "missing")
        return self._fields[name]

    def optional[T](self, name: str, read: Callable[[str], T]) -> T | None:
        return None if self._fields.get(name) is None else read(name)

    def text(self, name: str, longest: int = MAX_TEXT_CHARS) -> str:
        value = self._get(name)
        if not isinstance(value, str) or len(value) > longest:
            raise self.bad(name, f"not a string of at most {longest} characters")
        return value

    def checked(self, name: str, valid: Callable[[str], bool], what: str) -> str:
        """Return a string field that `valid` accepts. `what` names the expected value in the error."""
        value = self.text(name)
        if not valid(value):
            raise self.bad(name, f"not a {what}")
        return value

    def uuid(self, name: str) -> str:
        return self.checked(name, layout.is_uuid, "UUID")

    def site(self, name: str) -> str:
        return self.checked(name, layout.is_site, "site name")

    def backup_id(self, name: str) -> BackupId:
        return BackupId(self.checked(name, layout.is_backup_id, "backup id"))

    def volume_id(self, name: str) -> VolumeId:
        return VolumeId(self.checked(name, layout.is_uuid, "volume id"))

    def hex(self, name: str, digits: int) -> str:
        value = self.text(name)
        if len(value) != digits or not _HEX.fullmatch(value):
            raise self.bad(name, f"not {digits} lower-case hex digits")
        return value

    def moment(self, name: str) -> datetime:
        try:
            moment = datetime.fromisoformat(self.text(name, 64))
            if moment.tzinfo is not None:
                return moment.astimezone(UTC)
        # OverflowError: an offset can push year 1 or 9999 out of range.
        except (ValueError, OverflowError) as error:
            raise self.bad(name, "not an ISO 8601 time") from error
        raise self.bad(name, "has no UTC offset")

    def integer(self, name: str, lowest: int = 0, highest: int = MAX_INTEGER) -> int:
        value = self._get(name)
        # bool is an int in Python, and not in JSON.
        if isinstance(value, bool) or not isinstance(value, int) or not lowest <= value <= highest:
            raise self.bad(name, f"not an integer in {lowest}..{highest}")
        return value

    def boolean(self, name: str) -> bool:
        value = self._get(name)
        if not isinstance(value, bool):
            raise self.bad(name, "not true or false")
        return value

    def object(self, name: str) -> Fields:
        value = self._get(name)
        if not isinstance(value, dict):
            raise self.bad(name, "not an object")
        return Fields(value, f"{self.where}: {name}")

    def _get_list(self, name: str, max_items: int) -> list[Any]:
        value = self._get(name)
        if not isinstance(value, list) or len(value) > max_items:
            raise self.bad(name, f"not a list of at most {max_items}")
        return value

    def objects(self, name: str, maximum: int) -> list[Fields]:
        value = self._get_list(name, maximum)
        if not all(isinstance(item, dict) for item in value):
            raise self.bad(name, "holds an element that is not an object")
        return [Fields(item, f"{self.where}: {name}[{i}]") for i, item in enumerate(value)]

    def texts(self, name: str, maximum: int = 64) -> tuple[str, ...]:
        value = self._get_list(name, maximum)
        if not all(isinstance(item, str) and len(item) <= MAX_TEXT_CHARS for item in value):
            raise self.bad(name, "holds an element that is not a short string")
        return tuple(value)

    def text_map(self, name: str) -> dict[str, str]:
        value = self._get(name)
        if not isinstance(value, dict) or len(value) > MAX_MAP_ENTRIES:
            raise self.bad(name, f"not an object of at most {MAX_MAP_ENTRIES} entries")
        for key, item in value.items():
            if not isinstance(item, str) or max(len(key), len(item)) > MAX_TEXT_CHARS:
                raise self.bad(name, "holds an element that is not a short string")
        return dict(value)


@dataclass(frozen=True, slots=True)
class BankHeader:
    """The content of bank.json. The first operator or command that opens the bank writes it, once."""

    bank_id: str
    created: str
    has_patches: bool = False
    """True if backups have patches unless their writer is configured otherwise."""
    has_families: bool = False
    """True if a volume's first backup may build on a related volume, unless its writer is configured otherwise."""
    NAME = "cinderbank"

    @classmethod
    def new(cls, now: datetime) -> BankHeader:
        created = now.astimezone(UTC).isoformat(timespec="seconds")
        return cls(str(uuid.uuid4()), created, has_patches=True, has_families=True)

    def dump(self) -> bytes:
        settings = {"patches": self.has_patches, "families": self.has_families}
        more = {name: True for name, is_on in settings.items() if is_on}
        return to_json({"bank_id": self.bank_id, "created": self.created, **more}, self.NAME)

    @classmethod
    def parse(cls, body: bytes, where: str) -> BankHeader:
        document = Fields.parse(body, where, cls.NAME)
        has_patches = bool(document.optional("patches", document.boolean))
        has_families = bool(document.optional("families", document.boolean))
        return cls(document.uuid("bank_id"), document.text("created", 64), has_patches, has_families)


@dataclass(frozen=True, slots=True)
class BaseRef:
    """A backup that an intent protects from deletion ("pins"). `volume_id` locates its manifest even after the commit
    record is deleted; it is None in an intent of an older version."""

    site: str
    backup_id: BackupId
    volume_id: VolumeId | None = None


@dataclass(frozen=True, slots=True)
class SessionIntent:
    """Announces a running writer, or a reader if `volume_id` is None. `bases` must not be deleted while it exists."""

    volume_id: VolumeId | None
    bases: tuple[BaseRef, ...] = ()
    intent_id: str = field(default_factory=lambda: str(uuid.uuid4()), compare=False)
    """Distinguishes this intent from a later one at the same key, written after this one was lost: the later one does
    not protect what was reused under this one."""
    is_closed: bool = False
    """True if the session has ended. The intent then pins nothing, and only names the volume of a session whose other
    objects a stale listing may omit."""
    NAME = "cinderbank-intent"

    def dump(self) -> bytes:
        bases = [
            {"site": base.site, "id": base.backup_id} | ({} if base.volume_id is None else {"volume": base.volume_id})
            for base in self.bases
        ]
        fields: dict[str, Any] = {"volume_id": self.volume_id, "bases": bases, "intent_id": self.intent_id}
        if self.is_closed:
            fields["closed"] = True
        return to_json(fields, self.NAME)

    @classmethod
    def parse(cls, body: bytes, where: str) -> SessionIntent:
        document = Fields.parse(body, where, cls.NAME)
        bases = tuple(
            BaseRef(row.site("site"), row.backup_id("id"), row.optional("volume", row.volume_id))
            for row in document.objects("bases", 256)
        )
        volume_id = document.optional("volume_id", document.volume_id)
        if has_sum(body):
            is_closed = bool(document.optional("closed", document.boolean))
            return cls(volume_id, bases, document.uuid("intent_id"), is_closed)
        # Version 0.1.0 wrote no id. No intent that replaces this one can have the nil UUID.
        return cls(volume_id, bases, document.optional("intent_id", document.uuid) or str(uuid.UUID(int=0)))


COMMIT_OK = "OK"
COMMIT_VOID = "VOID"
"""Garbage collection writes this state for a dead session, which then can never become a backup."""


@dataclass(frozen=True, slots=True)
class DeclaredLock:
    """Declares that a backup's objects have an Object Lock. In a manifest, this excludes the commit record."""

    retention: LockRetention
    since: datetime
    """When the last object was locked, by the clock of the writer."""
    shared: str = ""
    """A hash of the versions of bank.json and keys/ that were locked."""
    days: int | None = None
    """The days of the writer's setting, which a second site can take over. Version 0.6.0 does not record them."""

    def to_fields(self) -> dict[str, str | int]:
        until, since = (each.astimezone(UTC).isoformat() for each in (self.retention.until, self.since))
        setting = {"days": self.days} if self.days else {}
        return {"mode": self.retention.mode.value, "until": until, "since": since, "shared": self.shared, **setting}

    @classmethod
    def of(cls, document: Fields) -> DeclaredLock | None:
        """Parse the field `lock`. Return None if it is absent or invalid, which must not make a backup unreadable."""
        with suppress(DataCorrupt, ValueError):
            lock = document.object("lock")
            retention = LockRetention(LockMode(lock.text("mode")), lock.moment("until"))
            return cls(retention, lock.moment("since"), lock.text("shared", 64), lock.optional("days", lock.integer))
        return None


@dataclass(frozen=True, slots=True)
class CommitRecord:
    """Commits a backup, or ends a session if VOID. It has the sizes, so that listing backups needs no manifests."""

    state: str
    manifest_digest: str
    size_bytes: int
    stored_bytes: int
    zero_bytes: int = 0
    reused_bytes: int = 0
    base_id: BackupId | None = None
    encrypted: bool = False
    lock: DeclaredLock | None = None
    NAME = "cinderbank-seal"

    @property
    def locked_until(self) -> datetime | None:
        return self.lock.retention.until if self.lock else None

    def dump(self) -> bytes:
        fields = {
            "state": self.state,
            "manifest": self.manifest_digest,
            "size_bytes": self.size_bytes,
            "stored_bytes": self.stored_bytes,
            "zero_bytes": self.zero_bytes,
            "reused_bytes": self.reused_bytes,
            "base_id": self.base_id,
            **({"lock": self.lock.to_fields()} if self.lock else {}),
        }
        return to_json(fields, self.NAME, *([ENCRYPTION] if self.encrypted else []))

    @classmethod
    def parse(cls, body: bytes, where: str) -> CommitRecord:
        document = Fields.parse(body, where, cls.NAME)
        state, digest = document.text("state", 16), document.text("manifest", 71)
        if state not in (COMMIT_OK, COMMIT_VOID):
            raise document.bad("state", "not OK or VOID")
        if not re.fullmatch("sha256:[0-9a-f]{64}", digest):
            raise document.bad("manifest", "not sha256:<64 hex digits>")
        return cls(
            state,
            digest,
            document.integer("size_bytes"),
            document.integer("stored_bytes"),
            document.optional("zero_bytes", document.integer) or 0,
            document.optional("reused_bytes", document.integer) or 0,
            document.optional("base_id", document.backup_id),
            ENCRYPTION in document.required,
            DeclaredLock.of(document),
        )


VOID_RECORD = CommitRecord(COMMIT_VOID, "sha256:" + "0" * 64, 0, 0)
"""The commit record that ends a session. It names no manifest, and its bytes are always the same."""


class TombstoneCause(StrEnum):
    DISCARDED = "Discarded"
    """The session never became a backup, so no other backup reuses its chunks."""
    DELETING = "Deleting"
    """The backup is being deleted. Its deletion record is not written yet."""
    DELETED = "Deleted"
    """The backup's deletion record was written. While that record cannot be found, the chunks are kept."""


@dataclass(frozen=True, slots=True)
class Tombstone:
    """Permanently marks a session as deleted or discarded. `volume_id`, if known, locates its manifest and index."""

    volume_id: VolumeId | None
    cause: TombstoneCause | None = TombstoneCause.DISCARDED
    """None in a tombstone of version 0.1.0, which wrote no deletion records. The session may have been a backup."""
    NAME = "cinderbank-tomb"

    def dump(self) -> bytes:
        return to_json({"volume_id": self.volume_id, "cause": self.cause}, self.NAME)

    @classmethod
    def parse(cls, body: bytes, where: str) -> Tombstone:
        document = Fields.parse(body, where, cls.NAME)
        if not has_sum(body) and document.optional("cause", document.text) is None:
            return cls(document.volume_id("volume_id"), None)
        cause = document.text("cause", 16)
        if cause not in frozenset(TombstoneCause):
            raise document.bad("cause", f"not one of {', '.join(TombstoneCause)}")
        return cls(document.optional("volume_id", document.volume_id), TombstoneCause(cause))


MAX_DELETION_RECORD_BYTES = 6 << 20
MAX_DELETION_RECORD_IDS = 100_000
"""The maximum length of each list; two lists of that length are 5.8 MB of JSON."""


@dataclass(frozen=True, slots=True)
class DeletionRecord:
    """The remaining (`live`) and deleted (`over`) backups of one family at one site, at the time of a deletion. Only
    backups in `live`, and later ones that reuse their chunks, can need chunks of a session in `over`."""

    live: frozenset[BackupId]
    over: frozenset[BackupId]
    NAME = "cinderbank-roll"

    @property
    def deleted(self) -> frozenset[BackupId]:
        """The deleted sessions, without undeleted ones. Those are in both lists and are kept like any backup, but their
        chunks are never reused, because an older copy of this record would not list the backups that need them."""
        return self.over - self.live

    def dump(self) -> bytes:
        return to_json({"live": sorted(self.live), "over": sorted(self.over)}, self.NAME)

    @classmethod
    def parse(cls, body: bytes, where: str) -> DeletionRecord:
        return cls.of(Fields.parse(body, where, cls.NAME))

    @classmethod
    def of(cls, document: Fields) -> DeletionRecord:
        found = []
        for name in ("live", "over"):
            ids = document.texts(name, MAX_DELETION_RECORD_IDS)
            if not all(map(layout.is_backup_id, ids)):
                raise document.bad(name, "holds an element that is not a backup id")
            found.append(frozenset(map(BackupId, ids)))
        return cls(*found)


@dataclass(frozen=True, slots=True)
class Link:
    """One end of a link, stored at `volume_id`: the backups of the two volumes may share chunks.

    It has the folder and the format name of a deletion record. So every release since 0.2.0 reads it before it frees a
    chunk of that volume, and stops if it does not know the feature.
    """

    site: str
    volume_id: VolumeId
    linked: VolumeId

    @property
    def key(self) -> str:
        return layout.link(self.site, self.volume_id, self.linked)

    @property
    def other_end(self) -> Link:
        return Link(self.site, self.linked, self.volume_id)

    def dump(self) -> bytes:
        fields = {"site": self.site, "volume_id": self.volume_id, "linked": self.linked}
        return to_json(fields, DeletionRecord.NAME, FAMILIES)


def parse_record_or_link(body: bytes, where: str) -> DeletionRecord | Link:
    """Parse an object in the folder of deletion records. `where` is the key of its first copy."""
    document = Fields.parse(body, where, DeletionRecord.NAME)
    if FAMILIES not in document.required:
        return DeletionRecord.of(document)
    link = Link(document.site("site"), document.volume_id("volume_id"), document.volume_id("linked"))
    if link.key != where:
        raise DataCorrupt(f"{where}: contains the link {link.key}")
    return link
