"""Gives the files that root creates in a user's directory to that user, who could otherwise no longer write there."""

from __future__ import annotations

import os
import stat
from contextlib import suppress
from pathlib import Path

from cinderbank.bank import layout


def match_bank_owner(descriptor: int, root: int) -> None:
    """If running as root, give an open file or directory to the owner of the bank in the open directory `root`. That is
    the owner of its header, because the directory may be a mount point that belongs to root."""
    if os.geteuid() == 0:
        try:
            reference = os.stat(layout.BANK, dir_fd=root, follow_symlinks=False)
        except FileNotFoundError:
            reference = os.fstat(root)
        _match_owner(descriptor, reference)


def make_directories(path: Path) -> None:
    """Create a private directory and its parents. If root creates one, it gets the owner of its parent."""
    if path.is_dir():
        return
    make_directories(path.parent)
    parent = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)
    try:
        with suppress(FileExistsError):
            os.mkdir(path.name, 0o700, dir_fd=parent)
            if os.geteuid() == 0:
                owner = os.fstat(parent)
                with suppress(OSError):
                    os.chown(path.name, owner.st_uid, owner.st_gid, dir_fd=parent, follow_symlinks=False)
    finally:
        os.close(parent)


def _match_owner(descriptor: int, reference: os.stat_result) -> None:
    is_shared = reference.st_gid != 0 and reference.st_mode & stat.S_IWGRP
    if reference.st_uid == 0 and not is_shared:
        return
    status = os.fstat(descriptor)
    is_directory = stat.S_ISDIR(status.st_mode)
    # A file with content or a second name is not one that we have just created, and must not be given away.
    is_new_file = stat.S_ISREG(status.st_mode) and status.st_size == 0 and status.st_nlink == 1
    if status.st_uid == 0 and (is_directory or is_new_file):
        with suppress(OSError):  # FAT, SMB and user namespaces may not allow another owner
            os.fchown(descriptor, reference.st_uid, reference.st_gid)
            if is_shared:
                os.fchmod(descriptor, stat.S_IMODE(status.st_mode) | (0o070 if is_directory else 0o060))
