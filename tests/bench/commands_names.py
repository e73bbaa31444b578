"""The names under which part `commands` stores its results, and which tool runs what."""

from tests.bench.names import BORG, LAST_RELEASE, RESTIC

OWN_IN_DIRECTORY = "cinderbank, directory"
OWN_WITH_READ_BACK = "cinderbank, with read-back"
"""The tools, beside `names.OWN`, `names.LAST_RELEASE`, `names.RESTIC` and `names.BORG`."""

SMALL_DISK = "small disk"
LARGE_DISK = "large disk"
FEW_BACKUPS = "few backups"
MANY_BACKUPS = "many backups"
STARTUP = "start-up"
CLONES = "six clones"
NEXT_DAY = "a day later"
"""The cases."""

FIRST = "first"
UNCHANGED = "unchanged"
REWRITTEN = "1 % of the chunks rewritten"
SCATTERED = "4 KiB changed in half of the chunks"
DAYS = {"first": FIRST, "unchanged": UNCHANGED, "rewritten": REWRITTEN, "scattered": SCATTERED}
"""The states in which a disk is imported and copied, by their part in the name of a figure."""

LEVELS = {"manifest": "manifest", "existence": "existence", "sample": "sample=10%", "full": "full"}
EXPORT = "export"
LIST = "list"
LIST_ALL = "list, all backups"
STATS = "stats"
DELETE = "delete"
PRUNE = "prune"
PRUNE_HALF = "prune, half of all backups"
GC = "gc"

UPLOADED_BYTES = "bytes uploaded"
SEED = "seed"
BACKUPS = "backups"
"""What is counted, beside `names.REQUESTS`, `names.FETCHED_BYTES` and `names.STORED_BYTES`."""


def import_of(day: str) -> str:
    return f"import, {day}"


def copy_of(day: str) -> str:
    return f"copy, {day}"


def check_of(level: str) -> str:
    return f"check, {level}"


DISK_ACTIONS = {
    **{f"import_{short}": import_of(day) for short, day in DAYS.items()},
    **{f"copy_{short}": copy_of(day) for short, day in DAYS.items()},
    "export": EXPORT,
    **{f"check_{short}": check_of(level) for short, level in LEVELS.items()},
    "list": LIST,
    "stats": STATS,
    "delete": DELETE,
    "prune": PRUNE,
    "gc": GC,
}
HISTORY_ACTIONS = {
    "list": LIST,
    "list_all": LIST_ALL,
    "stats": STATS,
    "check_existence": check_of("existence"),
    "import_unchanged": import_of(UNCHANGED),
    "delete": DELETE,
    "prune": PRUNE,
    "gc": GC,
    "prune_half": PRUNE_HALF,
}
"""The actions with a disk and with many backups, by their part in the name of a figure."""

DAYS_OF = {SMALL_DISK: (FIRST, UNCHANGED, SCATTERED), LARGE_DISK: tuple(DAYS.values())}
"""A disk needs three backups, so that `prune` has one to delete after `delete`."""
_RELEASE_ACTIONS = {
    FEW_BACKUPS: (check_of("existence"), import_of(UNCHANGED), DELETE, GC),
    MANY_BACKUPS: (LIST, STATS, PRUNE),
}


def is_measured(action: str, tool: str, case: str) -> bool:
    """Return False for what a tool cannot do, and for what would make the run long without telling more."""
    if case == SMALL_DISK:
        other_days = set(DAYS.values()) - set(DAYS_OF[case])
        if action in (*map(import_of, other_days), *map(copy_of, other_days)):
            return False
    if tool == LAST_RELEASE and case in _RELEASE_ACTIONS:
        return action in _RELEASE_ACTIONS[case]
    if tool in (OWN_IN_DIRECTORY, BORG):
        borg_lacks = (check_of("manifest"), check_of(LEVELS["sample"]), *map(copy_of, DAYS.values()))
        return case != SMALL_DISK and action not in borg_lacks
    return (tool, action) != (RESTIC, check_of("manifest"))
