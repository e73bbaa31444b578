"""The S3 Object Lock setting of `cinderbank init`: proposes that of an existing bank, and asks for consent."""

from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime

from cinderbank.api.backup_bank import BackupBankSpec, is_read_only
from cinderbank.api.view import BackupBank
from cinderbank.bank.object_lock.locks import LockSetting, require_enabled, require_locking
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.bank.store.versions import LockMode
from cinderbank.cli.bank_config.newest_lock import find_newest_lock
from cinderbank.cli.bank_config.warnings import lock_warning
from cinderbank.cli.init.options import InitOptions
from cinderbank.cli.output.formats import say
from cinderbank.errors import Forbidden, Unsupported
from cinderbank.kube.objects import Raw

QUESTION = "Enable S3 Object Lock with these settings?"


def may_propose(arguments: InitOptions, spec: BackupBankSpec, old: Raw | None) -> bool:
    """Return True if this site begins to write to the bank, and the user has not decided about a lock."""
    is_declined = any(path.rpartition(".")[2] == "lock" for path, _ in arguments.set)
    before = BackupBank(old)
    has_written = bool(before.status.bank_id) and not is_read_only(before.spec)
    return not (spec.lock or is_declined or has_written or is_read_only(spec))


def propose(stores: Sequence[ObjectStore], site: str, *, is_dry_run: bool) -> LockSetting | None:
    """Return the lock of the newest backup in these banks, if the credentials can set it. Raises the store's errors."""
    lock = find_newest_lock(stores)
    if lock is None:
        return None
    found = f"The newest backup in the bank is locked: --lock {lock.mode} --lock-days {lock.days}."
    try:
        if is_dry_run:  # the full test writes an object
            with suppress(Forbidden):
                require_enabled(stores[0])
        else:
            require_locking(stores[0], site, lock, datetime.now(UTC), tries=True)
    except Unsupported as error:
        # With the lock, every backup would fail, and an unlocked backup is better than none.
        say(f"Warning: {found} This site's backups will NOT be locked, because {error.message}.")
        return None
    say(f"{found} This site gets the same lock, unless you give other values, or `--set lock=` for none.")
    return lock


def warn_about_lock(spec: BackupBankSpec, before: BackupBankSpec) -> bool:
    """Print the cost of a changed Object Lock setting. Return True if it is irreversible and needs confirmation."""
    lock, old = spec.lock, before.lock
    if lock is None or is_read_only(spec) or (old and (old.mode, old.days) == (lock.mode, lock.days)):
        return False
    say(lock_warning(LockSetting(lock.mode, lock.days), spec.chunk_size_mib))
    return lock.mode is LockMode.COMPLIANCE and not (old and old.mode == lock.mode and old.days > lock.days)
