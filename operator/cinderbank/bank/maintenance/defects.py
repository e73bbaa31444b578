"""Describes a lost or damaged object other than a chunk, as checks and repairs report it."""

from dataclasses import dataclass
from enum import StrEnum

from cinderbank.bank.layout import CommitKey


class DefectKind(StrEnum):
    COPY = "CopyLost"
    """One of the two copies of a metadata object is lost or damaged; the other one is intact."""
    COMMIT_RECORD = "NotSealed"
    """A backup is complete, but its commit record is lost."""
    DELETION_RECORD = "RollLost"
    """A deletion record is lost, so the deleted backup's chunks are kept: it is unknown who may need them."""
    LINK = "LinkLost"
    """A backup reuses chunks of a volume that is not linked with its own. Earlier releases would not notice that."""
    MARK = "MarkDamaged"
    """An intent or a tombstone cannot be read."""
    MANIFEST = "ManifestLost"
    """Both copies of a backup's manifest are lost or damaged."""
    UNKNOWN = "NotKnown"
    """A session has stored objects or is in a deletion record, but nothing shows whether it is a backup."""
    LOCK = "LockMissing"
    """An object of a backup lacks the lock that the commit record declares. Only a check finds that."""
    UNCHECKED = "NotChecked"
    """The object can be checked only with a key that is missing here, or by a newer version."""


@dataclass(frozen=True, slots=True)
class Defect:
    kind: DefectKind
    key: str
    """The affected object, or its prefix."""
    problem: str
    """The message, including the remedy."""
    backup: CommitKey | None = None
    """The affected backup, if its volume is known."""
    mendable: bool = True
    """True when `cinderbank bank repair --run` repairs it."""
    is_loss: bool = True
    """False for a second copy that version 0.1.0 did not write. A check does not count it."""
