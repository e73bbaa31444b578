"""Creates volumes and VolumeBackups for tests of policies."""

from datetime import datetime, timedelta

from cinderbank.facts import VolumeFacts, VolumeId
from cinderbank.policy.volume_selection import PolicyBackup, PolicyBackupState, child_name
from tests.fakes.clock import START

DAY = timedelta(days=1)


def volume_id(number: int) -> VolumeId:
    return VolumeId(f"{number:08x}-0000-4000-8000-000000000000")


def volume(number: int, name: str = "", **fields: object) -> VolumeFacts:
    facts = {"status": "in-use", "size_gib": 1, **fields}
    return VolumeFacts(id=volume_id(number), name=name or f"v{number}", **facts)  # type: ignore[arg-type]


def child(
    days: float,
    state: PolicyBackupState = PolicyBackupState.GOOD,
    *,
    of: int = 1,
    hold: bool = False,
    policy: str = "nightly",
) -> PolicyBackup:
    """A backup that was taken so many days after START."""
    at = START + timedelta(days=days)
    return made_at(at, state, of=of, hold=hold, policy=policy)


def made_at(
    at: datetime, state: PolicyBackupState, *, of: int = 1, hold: bool = False, policy: str = "nightly"
) -> PolicyBackup:
    name = child_name(policy, volume_id(of), at)
    return PolicyBackup(
        name=name,
        uid=f"uid-{name}",
        volume_id=volume_id(of),
        run_at=at,
        state=state,
        point_at=at,
        ended_at=None,
        hold=hold,
    )
