"""Describes diverged volumes or servers to the person who has to choose between them. Pure functions."""

from collections.abc import Sequence
from datetime import datetime
from itertools import takewhile

from cinderbank.bank.catalog.name_resolution import DataState, Namesake, data_differs, is_younger
from cinderbank.text.time_format import format_time

MAX_RIVALS_SHOWN = 4


def describe_divergence(rivals: Sequence[Namesake], kind: str) -> str:
    """Describe when these related volumes or servers diverged, and which of them have changed since."""
    rivals = sorted(rivals, key=lambda each: each.last_at, reverse=True)
    shown = rivals[:MAX_RIVALS_SHOWN]
    forked_at, base = _find_fork(shown)
    by_owner = format_choice_options(rivals).startswith("--tag")
    places = [f"{each.site} (--tag {each.owners[0]})" if by_owner else each.site for each in shown]
    details = "; ".join(
        f"{'restored ' * each.is_restored}{kind} {each.id} at {place} {_describe_change(each, base, forked_at)} (last backup"
        f" {format_time(each.last_at)})"
        for each, place in zip(shown, places, strict=True)
    )
    since = f"Compared with the backup of {format_time(base.at)}" if base else "No earlier backup is known"
    more = f"; and {len(rivals) - len(shown)} more" if len(rivals) > len(shown) else ""
    return f"They diverged with a restore at {format_time(forked_at)}. {since}: {details}{more}"


def format_choice_options(rivals: Sequence[Namesake]) -> str:
    """Return the options of `cinderbank restore` that choose one of the rivals, or "" if only an ID does."""
    if len(sites := sorted({each.site for each in rivals})) > 1:
        return " or ".join(f"--site {each}" for each in sites[:MAX_RIVALS_SHOWN])
    if all(each.owners for each in rivals) and len(owners := sorted({each.owners[0] for each in rivals})) > 1:
        return " or ".join(f"--tag {each}" for each in owners[:MAX_RIVALS_SHOWN])
    return ""


def _find_fork(rivals: Sequence[Namesake]) -> tuple[datetime, DataState | None]:
    """Return the time of the restore that separated the rivals, and their common ancestor's last backup before it."""
    paths = [[each, *each.ancestors()] for each in rivals]
    common = next((each for each in paths[0] if all(each in path for path in paths)), None)
    if common is None:  # the backups that connected them have expired
        roots = [path[-1] for path in paths]
        common = next(one for one in roots if not any(is_younger(one, other) for other in roots))
    forked_at = min(each.born_at for path in paths for each in takewhile(lambda it: it != common, path))
    return forked_at, common.state_at(forked_at)


def _describe_change(rival: Namesake, base: DataState | None, forked_at: datetime) -> str:
    later = [each for each in rival.states if each.at >= forked_at and each != base]
    has_changed = rival.differs_from(base)
    if has_changed is False:
        return "is unchanged"
    has_changed = has_changed or any(data_differs(later[0], each) for each in later[1:])
    same = list(takewhile(lambda each: data_differs(later[0], each) is False, later))
    idle = f", but not since {format_time(same[-1].at)}" if len(same) > 1 else ""
    return ("has changed" if has_changed else "may have changed") + idle
