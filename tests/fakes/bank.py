"""A fake of `ports.Bank` that raises an error if steps come in the wrong order."""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime

from cinderbank import lineage
from cinderbank.errors import BrokenInvariant, SourceGone
from cinderbank.facts import (
    BackupId,
    BackupSelector,
    BankFacts,
    ChunkPresence,
    SelectedBackup,
    Selection,
    SelectionFailure,
    VolumeFacts,
    VolumeId,
)
from cinderbank.lineage import Kinship
from cinderbank.ports.bank import BackupDescription
from cinderbank.ports.cloud import KeyManagerSecret
from tests.fakes.clock import START
from tests.fakes.contents import content_format
from tests.fakes.faults import Faults

EXT4_START = bytes(0x438) + b"\x53\xef"


@dataclass
class Session:
    volume_id: VolumeId
    intent: bool = True
    manifest: bool = False
    committed: bool = False
    has_tombstone: bool = False
    content: str = ""
    size_bytes: int = 0
    attempts: list[int] = field(default_factory=list)
    source: VolumeFacts | None = None
    snapshot_at: datetime = START
    data_bytes: int | None = None
    transport: str | None = None
    tags: dict[str, str] = field(default_factory=dict)
    key: KeyManagerSecret | None = None
    start: bytes = EXT4_START
    find_kinship: Callable[[], Kinship] | None = None


def sha512_of(content: str) -> str:
    """Not a real hash, but hex digits, as a status demands."""
    return content.encode().hex()


@dataclass
class FakeBank:
    faults: Faults
    sessions: dict[str, Session] = field(default_factory=dict)
    pins: set[tuple[str, str]] = field(default_factory=set)
    chunks: ChunkPresence = field(default_factory=lambda: ChunkPresence(256, 256, 0))
    asked: list[tuple[str, str | None, VolumeId | None]] = field(default_factory=list)
    """What `find` was called with."""
    different: set[str] = field(default_factory=set)
    """Backups that drills reported."""
    bank_id: str = "77777777-2222-4333-8444-555555555555"
    is_read_only: bool = False
    encrypted: bool = True
    rounds: int = 2
    """The number of calls that a discard or a delete needs. Each call does a limited amount of work."""
    _work: dict[str, int] = field(default_factory=dict)

    @property
    def read_only(self) -> bool:
        return self.is_read_only

    def try_writing(self) -> None:
        self.faults.read("try_writing")

    def observe(self, site: str, backup_id: BackupId) -> BankFacts:
        self.faults.read("bank.observe")
        session = self.sessions.get(backup_id)
        if session is None:
            return BankFacts()
        return BankFacts(
            intent=session.intent,
            manifest=session.manifest,
            committed=session.committed,
            has_tombstone=session.has_tombstone,
            manifest_digest=f"sha256:{backup_id.encode().hex():0>64}" if session.manifest else None,
            size_bytes=session.size_bytes if session.manifest else None,
            content_format=(content_format(session.content) if session.manifest and not session.committed else None),
            stored_bytes=session.size_bytes // 2 if session.manifest else None,
        )

    def previous(self, site: str, volume_id: VolumeId) -> BackupDescription | None:
        self.faults.read("previous")
        found = [
            self._describe(backup_id, session)
            for backup_id, session in sorted(self.sessions.items())
            if session.volume_id == volume_id and session.committed and not session.has_tombstone
        ]
        return found[-1] if found else None

    def keeps_secrets(self) -> bool:
        return self.encrypted

    def escrowed_key(self, site: str, backup_id: BackupId) -> KeyManagerSecret:
        self.faults.read("escrowed_key")
        session = self.sessions.get(backup_id)
        if session is None or session.key is None:
            raise SourceGone(f"{backup_id} contains no volume key", reason="EncryptionKeyNotFound")
        return session.key

    def open_session(self, site, backup_id, volume_id, *, incremental=True, find_kinship=None) -> None:
        with self.faults.effect("open_session"):
            self.sessions.setdefault(backup_id, Session(volume_id, find_kinship=find_kinship))

    def commit(self, site: str, backup_id: BackupId, volume_id: VolumeId) -> str:
        with self.faults.effect("seal"):
            session = self.sessions.get(backup_id)
            if session is None or not (session.intent or session.committed):
                raise SourceGone("the session is gone", reason="SessionBroken")
            if not session.manifest:
                raise BrokenInvariant("seal without a manifest")
            session.committed, session.intent = True, False
        return f"sha256:{backup_id.encode().hex():0>64}"

    def discard(self, site: str, backup_id: BackupId) -> bool:
        with self.faults.effect("discard"):
            session = self.sessions.get(backup_id)
            if session is not None and session.committed:
                raise BrokenInvariant("discard of a sealed session")
            finished = self._worked(backup_id)
            if session is not None:
                session.intent = session.manifest = False
                if finished:
                    del self.sessions[backup_id]
        return finished

    def delete(self, site: str, backup_id: BackupId) -> bool:
        with self.faults.effect("bank.delete"):
            session = self.sessions.get(backup_id)
            finished = self._worked(backup_id)
            if session is not None:
                session.has_tombstone = True
                session.committed = session.manifest = session.committed and not finished
        return finished

    def collect(self) -> None:
        """Free the deleted backups that no reader has pinned."""
        read = {backup_id for backup_id, _ in self.pins}
        self.sessions = {
            backup_id: session
            for backup_id, session in self.sessions.items()
            if not session.has_tombstone or backup_id in read
        }

    def _worked(self, backup_id: BackupId) -> bool:
        self._work[backup_id] = self._work.get(backup_id, 0) + 1
        return self._work[backup_id] >= self.rounds

    def find(
        self, backup_id: BackupId, site: str | None = None, volume_id: VolumeId | None = None
    ) -> BackupDescription | None:
        """All backups belong to site-a."""
        self.faults.read("find")
        self.asked.append((backup_id, site, volume_id))
        session = self.sessions.get(backup_id)
        if site not in (None, "site-a") or session is None or not session.committed or session.has_tombstone:
            return None
        return self._describe(BackupId(backup_id), session)

    def select(self, selector: BackupSelector) -> Selection:
        """Selects only by volume and time. The real bank has further criteria."""
        self.faults.read("select")
        found = [
            (backup_id, session.snapshot_at)
            for backup_id, session in sorted(self.sessions.items())
            if session.committed and not session.has_tombstone and session.volume_id == selector.volume_id
            if selector.as_of is None or session.snapshot_at <= selector.as_of
        ]
        if not found:
            return SelectionFailure("NoBackupFits", f"{len(self.sessions)} backups were read")
        backup_id, snapshot_at = found[-1]
        return SelectedBackup(BackupId(backup_id), "site-a", snapshot_at, "the newest that matches")

    def doubt_about(self, pvc: tuple[str, str], bank_id: str) -> str:
        self.faults.read("doubt_about")
        if bank_id != self.bank_id:
            return f"memory://bank holds bank {self.bank_id}, not {bank_id}"
        for backup_id, session in sorted(self.sessions.items()):
            if session.has_tombstone or not (session.manifest or session.committed):
                continue
            if session.source is None or not session.manifest:
                return f"backup {backup_id} may belong to this PVC, and cannot be read"
            if pvc in (lineage.source_pvc(tags, session.source.metadata) for tags in (session.tags, {})):
                return f"backup {backup_id} belongs to PVC {'/'.join(pvc)}"
        return ""

    def find_chunks(self, site: str, backup_id: BackupId) -> ChunkPresence:
        self.faults.read("find_chunks")
        return self.chunks

    def read_start(self, site: str, backup_id: BackupId, count_bytes: int) -> bytes:
        self.faults.read("read_start")
        return self.sessions[backup_id].start[:count_bytes].ljust(count_bytes, b"\0")

    def _describe(self, backup_id: str, session: Session) -> BackupDescription:
        source = session.source
        assert source is not None, "it was sealed without a transfer"
        return BackupDescription(
            backup_id=BackupId(backup_id),
            volume_id=source.id,
            site="site-a",
            size_bytes=session.size_bytes,
            backup_name="nightly",
            description="",
            snapshot_at=session.snapshot_at,
            content_hash=sha512_of(session.content),
            volume_name=source.name,
            volume_description=source.description,
            volume_type=source.volume_type,
            availability_zone=source.availability_zone,
            bootable=source.bootable,
            volume_metadata=dict(source.metadata),
            image_metadata=dict(source.image_metadata),
            tags=dict(session.tags),
            stored_bytes=session.size_bytes // 2,
            data_bytes=session.data_bytes,
            transport=session.transport,
            content_format=content_format(session.content),
            encryption=source.encryption,
        )

    def damaged_backups(self):
        return frozenset(("site-a", each) for each in self.different)

    def report_difference(self, site: str, backup_id: BackupId, volume_id: VolumeId, drill: str) -> bool:
        with self.faults.effect("report_difference"):
            if not self.is_read_only:
                self.different.add(backup_id)
        return not self.is_read_only

    def pin(self, site: str, backup_id: BackupId, reader: str) -> None:
        with self.faults.effect("pin"):
            self.pins.add((backup_id, reader))
            session = self.sessions.get(backup_id)
            if session is None or session.has_tombstone:
                self.pins.discard((backup_id, reader))
                raise SourceGone(f"{backup_id} was deleted", reason="BackupNotFound")

    def heartbeat(self, session: str, site: str | None = None) -> None:
        self.faults.read("beat")

    def unpin(self, reader: str) -> None:
        with self.faults.effect("unpin"):
            self.pins = {each for each in self.pins if each[1] != reader}
