"""Decides whether a directory may become a bank, and remembers the paths of banks and of their configuration files.

The mount point of a missing disk is an empty directory. A new bank there would fill the system disk with backups that
vanish from sight when the disk is mounted again. A new bank in the place of a missing configuration file would lack its
bucket and its encryption keys.
"""

import hashlib
import logging
import os
import shlex
from contextlib import suppress
from pathlib import Path

from cinderbank.bank.bank import BANK_PREFIXES
from cinderbank.bank.store.interface import is_empty
from cinderbank.errors import InvalidSpec
from cinderbank.stores import mounts
from cinderbank.stores.filesystem import (
    HEADER_KEYS,
    TEMP_DIRECTORY,
    FilesystemStore,
    is_hidden,
    sync_directory,
    translate_os_error,
)
from cinderbank.stores.host_lock import HOST_RECORDS, LOCK_FILE
from cinderbank.stores.ownership import PRIVATE_DIRECTORY, make_directories
from cinderbank.system.process import state_folder

log = logging.getLogger(__name__)

MOUNT_AREAS = (Path("/mnt"), Path("/media"), Path("/run/media"))
"""By convention, what is below these is on another disk."""
_BANK_ENTRIES = frozenset(key.partition("/")[0] for key in (*HEADER_KEYS, *BANK_PREFIXES))
_CONFIG_SUFFIXES = frozenset({".yaml", ".yml", ".json", ".conf", ".config", ".cfg", ".ini", ".toml"})
_CONFIG_AREAS = ("/etc", "/usr/local/etc", "/run/secrets", "/var/run/secrets", "/run/credentials")
_SEEN_BANKS, _SEEN_CONFIGS = "directories", "configuration-files"


def absolute_path(path: Path) -> str:
    """Return the absolute path. Symbolic links are resolved only if it contains `..`. Raises InvalidSpec."""
    found = os.path.realpath(path) if ".." in path.parts else str(path.absolute())
    try:
        found.encode()
    except UnicodeError:
        raise InvalidSpec(f"the path of the bank, {found!r}, is not UTF-8; rename the directory") from None
    return found


def is_bank_or_empty(path: str) -> bool:
    """Return True for an existing directory that has a bank.json, or only hidden files."""
    try:
        return (names := _visible_names(path)) is not None and (not names or HEADER_KEYS[0] in names)
    except OSError:
        return False


def reserved_paths(path: Path) -> list[Path]:
    """Return the entries of a bank's directory that belong to the bank, whether or not they exist."""
    return [path / name for name in (*sorted(_BANK_ENTRIES), TEMP_DIRECTORY, LOCK_FILE, HOST_RECORDS)]


def refuse_missing_config(path: str) -> None:
    """Raise InvalidSpec if an absolute path that holds no bank stands for a configuration file."""
    try:
        names = _visible_names(path)
    except OSError:  # `prepare_directory` reports it
        return
    if _BANK_ENTRIES.intersection(names or ()):
        if _looks_like_config(path):
            log.warning(
                "%s is a directory bank, not a configuration file. If the file or its mount is missing, restore it, because"
                " its bucket and encryption keys are not used. Otherwise name the bank as %s",
                *(path, Path(path).as_uri()),
            )
        return
    was_config = any(map(os.path.exists, _record_paths(path, _SEEN_CONFIGS)))
    if was_config or _looks_like_config(path) or _looks_like_config(os.path.realpath(path)):
        state = "No such file" if names is None else "it is a directory, such as Docker creates for a missing mount"
        raise InvalidSpec(
            f"bank configuration file {path}: {state}. Restore the file, or correct the path or the mount. To create an"
            f" unencrypted directory bank there on purpose, name it as {Path(path).as_uri()}"
        )


def _looks_like_config(path: str) -> bool:
    suffixes = Path(path.lower()).suffixes
    has_suffix = _CONFIG_SUFFIXES.intersection(suffixes[-1:]) or {".yaml", ".yml"}.intersection(suffixes)
    return bool(has_suffix) or any(map(Path(path).is_relative_to, _CONFIG_AREAS))


def prepare_directory(store: FilesystemStore, *, creates: bool) -> None:
    """Check that the directory holds a bank or, with `creates`, may become one, and then create it if it is missing.
    Raises InvalidSpec (BankNotFound) with the reason otherwise, and the errors of the store."""
    path = store.path
    try:
        names = _visible_names(path)
    except NotADirectoryError:
        raise _no_bank_error(
            path, "it is not a directory. Give a bank configuration file by its path, without file://"
        ) from None
    except OSError as error:
        raise translate_os_error(error, path) from error
    if _BANK_ENTRIES.intersection(names or ()) and (
        any(store.head(key) is not None for key in HEADER_KEYS) or not is_empty(store, *BANK_PREFIXES)
    ):
        return
    if reason := _reason_not_to_create(path, names):
        raise _no_bank_error(path, reason)
    if not creates:
        state = "the directory does not exist" if names is None else "the directory is empty"
        raise _no_bank_error(
            path,
            f"{state}. Correct the path, or mount its disk. Only backup, import and copy --create create a new bank,"
            " and not with bankID or readOnly",
        )
    try:
        with suppress(FileExistsError):
            os.mkdir(path, PRIVATE_DIRECTORY)
        with suppress(PermissionError):  # a parent need not be readable
            parent = os.open(os.path.dirname(os.path.realpath(path)), os.O_RDONLY | os.O_DIRECTORY)
            try:
                sync_directory(parent)
            finally:
                os.close(parent)
    except OSError as error:
        raise translate_os_error(error, path, writes=True) from error


def _visible_names(path: str) -> list[str] | None:
    """Return the sorted names in the directory that are not hidden, or None if it does not exist."""
    try:
        return sorted(each.name for each in Path(path).iterdir() if not is_hidden(each.name))
    except FileNotFoundError:
        return None


def _reason_not_to_create(path: str, names: list[str] | None) -> str:
    """Return why no bank may be created at `path`, or "". `names` are its entries, or None if it is missing."""
    real, mounted = Path(os.path.realpath(path)), mounts.read(mounts.PROC_MOUNTS)
    if names:
        return f"it has other files, such as {names[0]!r}. Correct the path; a new bank needs an empty directory"
    records = [str(each) for each in _record_paths(path, _SEEN_BANKS) if os.path.exists(each)]
    # Another process may have created the bank, and its record, since the directory was read.
    if records and not os.path.exists(os.path.join(path, HEADER_KEYS[0])):
        return (
            "this machine has seen one there before. Is its disk mounted? To start a new bank there on purpose, first"
            f" run: rm {shlex.join(records)}"
        )
    if point := mounts.missing_mount(real, mounts.read(mounts.FSTAB), mounted):
        return f"{point} is in {mounts.FSTAB}, but nothing is mounted there. Mount it"
    if names is not None:
        return ""
    create = f"To create a new bank at this exact path, first run: mkdir -p {shlex.quote(str(real))}"
    if os.path.islink(path) or not os.path.isdir(real.parent):
        return f"{real if os.path.islink(path) else real.parent} does not exist. Correct the path, or mount its disk. {create}"
    mount = mounts.mount_of(real, mounted)
    if mount and any(real.is_relative_to(area) and not _is_disk_in(area, mount) for area in MOUNT_AREAS):
        return f"no disk is mounted at or above it. Mount one. {create}"
    return ""


def _is_disk_in(area: Path, mount: mounts.Mount) -> bool:
    return mount.point.is_relative_to(area) and not (mount.point == area and mount.type == "tmpfs")


def _no_bank_error(path: str, reason: str) -> InvalidSpec:
    return InvalidSpec(f"{path} holds no bank: {reason}", reason="BankNotFound")


def remember_bank(path: str) -> None:
    """Record that this path holds a bank, but not which one, because removable disks may alternate at one path."""
    try:
        _write_records(path, _SEEN_BANKS)
    except OSError as error:
        log.warning(
            "%s cannot be written (%s), so a missing disk at %s may be mistaken for a new bank; set XDG_STATE_HOME",
            *(state_folder() / _SEEN_BANKS, error.strerror, path),
        )


def remember_config(path: Path) -> None:
    """Record that this path is a configuration file, unless its name shows that or it is a pipe."""
    if path.is_file() and not _looks_like_config(name := os.path.abspath(path)):
        with suppress(OSError):  # a bank in S3 needs no writable home directory
            _write_records(name, _SEEN_CONFIGS)


def _write_records(path: str, kind: str) -> None:
    for record in _record_paths(path, kind):
        make_directories(record.parent)  # sudo may have kept the user's HOME
        if not record.exists():
            with suppress(FileExistsError), record.open("xb") as file:
                file.write(os.fsencode(path) + b"\n")


def _record_paths(path: str, kind: str) -> list[Path]:
    """Return the state files for `path` as given and as resolved: a link may be on the missing disk or lead to it."""
    names = {hashlib.sha256(os.fsencode(each)).hexdigest()[:16] for each in (path, os.path.realpath(path))}
    return [state_folder() / kind / name for name in sorted(names)]
