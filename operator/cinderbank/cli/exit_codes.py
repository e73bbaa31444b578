"""Maps errors to exit codes (docs/reference/exit-codes.md). The codes from 64 on follow sysexits.h."""

from cinderbank.errors import AuthRefused, BrokenInvariant, CinderbankError, Forbidden, InvalidSpec, Retryable

OK = 0
DAMAGED = FAILED = 1
"""Damage was found; a backup, a restore or a check has failed, or waits for the user."""
UNCHECKED = 2
"""No damage was found, but something could not be checked."""
USAGE = 64
"""The command line, the bank file or a setting is wrong."""
DATA = 65
"""The backup does not exist, is damaged, or is of a newer version."""
REFUSED = 66
UNFIT = 69
"""The store is not reliable."""
BUG = 70
LOCAL_FILE = 74
TRY_AGAIN = 75
INTERRUPTED = 130

BANK_REFUSAL_REASONS = frozenset({
    "BankFormatUnknown", "BankHeaderLost", "BankIdMismatch", "BankIdUnknown", "BankNotFound", "BankNotReady",
    "BankNotWritable", "BankPlainBackup", "BankReadOnly", "BankServedElsewhere",
    "BankKeyFile", "BankKeyInUse", "BankKeyInvalid", "BankKeyMissing", "BankKeyOfAnotherBank", "BankKeyRetired",
    "BankKeyUnknown", "BankKeyWrong",
})  # fmt: skip
"""The reasons of an InvalidSpec for which the bank or its keys are the cause, not the command line."""

_RULES: tuple[tuple[type[CinderbankError], frozenset[str] | None, int], ...] = (
    (BrokenInvariant, None, BUG),
    (CinderbankError, frozenset({"BankNotConsistent"}), UNFIT),
    (CinderbankError, frozenset({"BucketNotFound"}), REFUSED),
    (CinderbankError, frozenset({"BankInUse"}), TRY_AGAIN),
    (AuthRefused, None, REFUSED),
    (Forbidden, None, REFUSED),
    (InvalidSpec, BANK_REFUSAL_REASONS, REFUSED),
    (InvalidSpec, None, USAGE),
    (Retryable, None, TRY_AGAIN),
    (CinderbankError, None, DATA),
)
"""The error class, its reasons (None for any) and the exit code. The first matching row applies."""


def exit_code(error: CinderbankError) -> int:
    return next(
        code for kind, reasons, code in _RULES if isinstance(error, kind) and (not reasons or error.reason in reasons)
    )
