"""Derives the conditions of a BackupBank from a validation. A valid bank that is unreachable now stays usable, as
transfers handle outages themselves. Nothing may be written to or deleted from a bank with an unexpected ID."""

from dataclasses import dataclass

from cinderbank.bank.metadata.keyring import KeyStatus
from cinderbank.bank.verify.store_check import OtherWriters
from cinderbank.errors import CinderbankError, InvalidSpec, StoreFull, Unavailable, Unsupported
from cinderbank.facts import BackupCount, Condition, StoreCapabilities
from cinderbank.runs.conditions import error_conditions

SITE_SHARED = "SiteShared"
"""Condition, present only while True: another operator writes with the same site name. Backups continue."""

ROLLED_BACK = "RolledBack"
"""Condition, present only while True: keys that the bucket had are missing. Backups continue with a new data key."""

NO_BACKUPS, UNENCRYPTED, NO_OTHER_WRITERS = BackupCount(), KeyStatus(encrypted=False, kek_ids=()), OtherWriters()


@dataclass(frozen=True, slots=True)
class BankValidation:
    """Result of the validation of a bank that could be read. `capabilities` says whether the store is suitable."""

    bank_id: str
    counts: BackupCount = NO_BACKUPS
    """Backups of all sites."""
    site_counts: BackupCount = NO_BACKUPS
    capabilities: StoreCapabilities | None = None
    """Features of the store, as tested now or before; None if they were never tested."""
    problems: tuple[str, ...] = ()
    keys: KeyStatus = UNENCRYPTED
    """Its removed keys include those of earlier validations."""
    others: OtherWriters = NO_OTHER_WRITERS
    """Other operators that write with our site name."""
    full: str | None = None
    """The error message of a store that is full; None if it accepted our writes."""
    has_patches: bool = False
    expects_stale_listings: bool = False


@dataclass(frozen=True, slots=True)
class BankVerdict:
    conditions: tuple[Condition, ...]
    found: BankValidation | None
    """The validation result. If None, the status keeps the values of the last successful validation."""
    ready: bool

    @property
    def is_served(self) -> bool:
        """True if the bank can be read and deleted from. A full bank counts, as it needs its maintenance most."""
        return self.ready or (self.found is not None and self.found.full is not None)


def evaluate_bank(
    found: BankValidation | CinderbankError, remembered_id: str | None, was_shared: bool = False
) -> BankVerdict:
    """Derive the conditions of a BackupBank, Ready first, from the result or error of its validation (`found`).
    `remembered_id` is status.bankID, and `was_shared` is whether the condition SiteShared is already True."""
    if isinstance(found, CinderbankError):
        return BankVerdict(error_conditions(found), None, False)
    if remembered_id is not None and found.bank_id != remembered_id:
        mismatch = InvalidSpec(
            f"the bucket contains bank {found.bank_id}, but it was {remembered_id} before; correct"
            " endpoint, bucket and prefix, or create a new BackupBank for it",
            reason="BankIdMismatch",
        )
        return BankVerdict(error_conditions(mismatch), None, False)
    tested = found.capabilities
    if tested is not None and not tested.is_sufficient(expects_stale_listings=found.expects_stale_listings):
        # Stalled and not only retried: new backups would not be safe.
        unsuitable = Unsupported("; ".join(found.problems), reason="BankNotConsistent")
        return BankVerdict(error_conditions(unsuitable), found, False)
    warnings = (*_site_shared_conditions(found, was_shared), *_rolled_back_conditions(found))
    if found.full is not None:
        # Not Stalled: backups wait, while restores and deletions continue, and deletions free space.
        return BankVerdict((*error_conditions(StoreFull(found.full)), *warnings), found, False)
    message = "; ".join(("The bank can be used", *found.problems, *(each.message for each in warnings)))
    return BankVerdict((Condition("Ready", "True", "Validated", message), *warnings), found, True)


def _site_shared_conditions(validation: BankValidation, was_shared: bool) -> tuple[Condition, ...]:
    """Return the condition SiteShared from when another operator writes after us until it has been idle for a day."""
    others = validation.others.lately if was_shared else validation.others.beside_us
    if not others:
        return ()
    message = (
        "another operator writes to this bank with the same site name, so backups that do not record their owner do not"
        f" expire, and the counts of the site include both: {', '.join(others[:5])} (status.writerID of its"
        " BackupBank). Neither deletes backups of the other. Create a new BackupBank"
        " with another site name for one of them (docs/banks.md); this condition ends a day after the other"
        " operator last wrote"
    )
    return (Condition(SITE_SHARED, "True", "SiteNameShared", message),)


def _rolled_back_conditions(validation: BankValidation) -> tuple[Condition, ...]:
    lost = validation.keys.lost_data_key_id
    if lost is None:
        return ()
    message = (
        f"the bucket was rolled back to an older state, or objects were deleted from it: data key {lost}, which"
        " encrypted the newest backups, is gone. New backups use a new data key. To read backups with the lost"
        f" one again, restore the objects below keys/{lost}/ from a copy of the bucket or from their older"
        " versions. If this was not done on purpose, change the S3 credentials (docs/security.md)"
    )
    return (Condition(ROLLED_BACK, "True", "DataKeyLost", message),)


def bank_not_ready_error(
    name: str, *, bank_id: str | None, not_ready: tuple[str, str] | None, stalled: bool, deleting: bool
) -> CinderbankError | None:
    """Return the error that keeps a backup or restore from using this BackupBank now, or None. `not_ready` is the
    reason and message of a False condition Ready. The error repeats them, so users need not look at the bank."""
    if deleting:
        return InvalidSpec(f"BackupBank {name} is being deleted", reason="BankNotReady")
    if not_ready is None:
        if bank_id is not None:
            return None
        return Unavailable(f"BackupBank {name} has not been validated yet", reason="BankNotReady")
    reason, message = not_ready
    text = f"BackupBank {name}: {message}"
    if stalled:
        return InvalidSpec(text, reason=reason)
    # A bank that was valid before is tried: it may work again before its next validation.
    return Unavailable(text, reason=reason) if bank_id is None else None
