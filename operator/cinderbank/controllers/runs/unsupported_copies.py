"""Shows in the status of a VolumeBackup that its spec.copies has no effect, and ends a copy that was in progress.

No copy is deleted here, nor with the VolumeBackup: it may be the only backup that is left outside the first bank.
"""

from cinderbank.api.bank_status import COPIED
from cinderbank.api.unsupported_fields import COPIES_NOT_SUPPORTED
from cinderbank.api.view import VolumeBackup, raw_json
from cinderbank.controllers.context.clients import Context, status_conditions
from cinderbank.facts import Condition
from cinderbank.kube.objects import Key, Raw

NOT_COPIED = Condition(
    COPIED,
    "False",
    COPIES_NOT_SUPPORTED,
    "spec.copies is not supported, so no copy is made or deleted; existing copies stay. Set spec.copyTo of the"
    " BackupBank, and remove spec.copies (docs/copies.md)",
)


def has_outdated_copy_status(raw: Raw) -> bool:
    """Return True if `update_copy_status` has work to do."""
    backup = VolumeBackup(raw)
    if backup.is_deleting:
        return False  # nothing may delay its deletion, which also ends its job
    has_unfinished_copy = any(each.phase != "Completed" for each in backup.status.copies or ())
    expected_reason = COPIES_NOT_SUPPORTED if backup.spec.copies else ""
    return has_unfinished_copy or backup.condition(COPIED).reason != expected_reason


def update_copy_status(context: Context, key: Key, raw: Raw) -> Raw:
    """Set or remove the condition Copied, and keep only the completed copies in the status. Return the new object."""
    backup = VolumeBackup(raw)
    if backup.status.outcome is not None and backup.status.outcome.final:
        # The backup has no job of its own any more. So this is a copy that an earlier release has started, and it
        # would hold a transfer slot for ever. Garbage collection deletes what it has stored.
        context.transfers.forget(key)
    status = dict(raw_json(backup.status))
    status.pop("copies", None)
    if completed := [raw_json(each) for each in backup.status.copies or () if each.phase == "Completed"]:
        status["copies"] = completed
    status["conditions"] = [each for each in status.get("conditions", ()) if each["type"] != COPIED]
    if backup.spec.copies:
        status["conditions"] += [each.dump() for each in status_conditions(raw, [NOT_COPIED], context.clock.now())]
    return context.writer.write_now(raw, status)
