"""Records RecoveryPoints of readable, unreadable and damaged backups."""

from collections.abc import Iterator

from cinderbank.api.recovery_point import point_status
from cinderbank.ports.bank import ReadableBackup, UnreadableBackup
from tests.fakes.backups import NOW, describe
from tests.gitops.kstatus import CURRENT, FAILED
from tests.gitops.recorded import Recorded, an_object, unseen

KIND = "RecoveryPoint"
WHOLE = ReadableBackup(describe(b"x" * 5000), False)

MIRRORED: list[tuple[str, ReadableBackup | UnreadableBackup, bool, str]] = [
    ("whole", WHOLE, False, CURRENT),
    ("damage was found", WHOLE, True, FAILED),
    ("cannot be read", UnreadableBackup("BankKeyMissing", "no key"), False, FAILED),
]


def record_points() -> Iterator[Recorded]:
    yield unseen(KIND)
    for situation, found, degraded, expected in MIRRORED:
        status = point_status(found, degraded, None, 1, NOW)
        yield Recorded(situation, an_object(KIND, status), expected)
