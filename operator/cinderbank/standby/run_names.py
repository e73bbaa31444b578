"""Builds and compares the names of runs in a standby's status. Pure functions.

Volumes whose targets have the same name advance together. The name is the ID of the run (`lineage.TaggedRun`), with the
suffix /SOURCE where a volume or a server advances without the rest of its run.
"""

from cinderbank.bank.catalog.run_choice import RunChoice
from cinderbank.lineage import MADE_AS_BATCH, MADE_AS_SET


def name_runs(choice: RunChoice) -> dict[str, str]:
    """Return the name for each source that has a backup in the choice."""
    first_of_group: dict[str, str] = {}
    for group in choice.groups:
        for source in group:
            first_of_group[source] = group[0]
    names = {}
    for source, backup in choice.backups.items():
        advances_as_whole_run = backup.is_made_alone or backup.run.group.startswith(("policy/", "set/"))
        if advances_as_whole_run:
            names[source] = backup.run.id
        else:
            names[source] = f"{backup.run.id}/{first_of_group.get(source, source)}"
    return names


def is_same_run(name: str, other: str) -> bool:
    return _without_source(name) == _without_source(other)


def belong_together(name: str, other: str) -> bool:
    """Return True if the volumes with these targets advance together, or one policy backs up both."""
    maker = name.partition("/")[0]
    has_same_policy = maker not in (MADE_AS_SET, MADE_AS_BATCH) and other.startswith(f"{maker}/")
    return has_same_policy or name == other


def _without_source(name: str) -> list[str]:
    return name.split("/")[:2]
