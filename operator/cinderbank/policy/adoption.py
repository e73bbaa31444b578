"""Decides what the backups in a bank that have no VolumeBackup mean for a policy or a new object. Pure functions.

| the backup | is the policy's |
|---|---|
| names its namespace, and an object of one of its runs | yes |
| names another namespace, or an object that no run of this policy has | no |
| of an earlier release: has the name of such an object, and is of a volume that only this policy of that name has | yes |
| of an earlier release, and fits in part; or cannot be read, and is of one of its volumes | unproven |
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import lru_cache
from zoneinfo import ZoneInfo

from cinderbank.backup.steps import BackupRequest
from cinderbank.facts import VolumeId
from cinderbank.policy.retention import Retention, judge
from cinderbank.policy.schedule import RunRules
from cinderbank.policy.volume_selection import Attempt, Child, ChildState, child_name, read_run_label
from cinderbank.ports.bank import Made

_DATED = re.compile(r"(.+)-[0-9a-f]{8}-[0-9a-f]{4}-[0-9]{14}")
_run_time = lru_cache(maxsize=4096)(read_run_label)
_attempt = lru_cache(maxsize=4096)(Attempt.read)
"""Parsing is slow, each tick does it for all earlier backups, and those of a run have the same text."""


def group_of(name: str) -> str:
    """The same for the names of all backups of one policy."""
    dated = _DATED.fullmatch(name)
    return dated[1] if dated else name


def group_of_policy(policy: str) -> str:
    return group_of(child_name(policy, VolumeId("00000000-0000"), datetime.fromisoformat("2000-01-01T00:00Z")))


@dataclass(frozen=True, slots=True)
class Owner:
    """A policy, as far as it can be recognized in a bank."""

    namespace: str
    name: str
    backup_name: str | None
    """That of its template."""
    volumes: Collection[str]
    """Those that it selects or has backups of, and those that these were restored from."""
    contested: Collection[str] = ()
    """The volumes of the policies with its name in other namespaces, and those that these were restored from."""
    sources: Collection[str] = ()
    """Those of `volumes` that it only knows as the source of a restore, which may have been a clone."""

    def has_volume_of(self, made: Made) -> bool:
        is_clone = made.volume_id in self.sources and self.is_next_door(made)
        return made.volume_id in self.volumes and made.volume_id not in self.contested and not is_clone

    def is_next_door(self, made: Made) -> bool:
        return made.claim.partition("/")[0] not in ("", self.namespace)


@dataclass(frozen=True, slots=True)
class Left:
    """The backups of a policy that have no VolumeBackup."""

    ours: Sequence[Child] = ()
    """As the objects would be; `uid` is the id of the backup."""
    unproven: int = 0


def left_of(owner: Owner, site: str, found: Iterable[Made]) -> Left:
    ours, unproven = list[Child](), 0
    for made in found:
        run_at, volume_id = _run_time(made.name[-14:]), made.volume_id
        if made.namespace not in ("", owner.namespace) or (made.is_tagged and not made.run):
            continue
        if run_at is None or made.name != child_name(owner.name, volume_id, run_at):
            unproven += not made.is_tagged and made.name in ("", owner.backup_name) and volume_id in owner.volumes
        elif made.namespace or owner.has_volume_of(made):
            about = made.name, made.backup_id, volume_id, run_at, ChildState.GOOD, max(run_at, made.snapshot_at)
            ours.append(Child(*about, stored=(site, made.backup_id), attempt=_attempt(made.run), is_adopted=True))
        else:
            is_theirs = volume_id in owner.contested or owner.is_next_door(made)
            unproven += volume_id in owner.volumes or not is_theirs
    return Left(ours, unproven)


def outlived(retention: Retention, left: Sequence[Child], children: Iterable[Child], zone: ZoneInfo) -> set[str]:
    """Returns the names of those of `left` that the rules would have deleted before the objects were lost. Something has
    kept them, probably a hold."""
    before = [*left, *(each for each in children if each.is_adopted)]
    rules = replace(retention, max_deletes_per_run=len(before), prunes_adopted=True, expired=frozenset())
    return {each.child.name for each in judge(rules, before, zone) if not each.kept} & {each.name for each in left}


def silent_at(rules: RunRules, backups: Iterable[Child]) -> datetime | None:
    """Returns when whoever made the adopted backups has missed a whole run, unless the bank has a newer one by then.
    Until then it may be a cluster that lives and counts on them."""
    last = max((each.run_at for each in backups if each.is_adopted), default=None)
    return None if last is None else rules.timetable.next_after(rules.timetable.next_after(last))


@dataclass(frozen=True, slots=True)
class Home:
    """The namespace of a VolumeBackup. The uid tells it from an earlier one of its name."""

    name: str
    uid: str
    created_at: datetime

    def has_made(self, made: Made) -> bool:
        return made.namespace_uid == self.uid if made.namespace_uid else made.begun_at >= self.created_at

    def lives_beside(self, made: Made) -> bool:
        """True if another namespace has made the backup while this one existed, so it is no predecessor."""
        return not self.has_made(made) and made.begun_at >= self.created_at


@dataclass(frozen=True, slots=True)
class Predecessor:
    made: Made
    is_certain: bool
    """True if it shows the namespace and name of the object, and is of its source."""


def predecessor(home: Home, name: str, request: BackupRequest, found: Iterable[Made]) -> Predecessor | None:
    """Returns the last backup that an object of this name made in an earlier namespace. None if this namespace has made
    one since: who deletes an object and applies it again wants a new backup."""

    def is_of_source(made: Made) -> bool:
        if request.claim_name is not None:
            return made.claim == f"{home.name}/{request.claim_name}"
        return made.volume_id == request.volume_id or made.volume_name == request.volume_name

    namesakes = [
        each
        for each in found
        if each.name == (name if each.is_tagged else request.backup_name)
        and (each.namespace == home.name if each.namespace else is_of_source(each))
    ]
    earlier = [each for each in namesakes if each.begun_at < home.created_at]
    if not earlier or any(map(home.has_made, namesakes)):
        return None
    last = max(earlier, key=lambda each: each.backup_id)
    is_named = last.is_tagged or (bool(last.namespace) and last.name == name)
    return Predecessor(last, is_named and is_of_source(last))
