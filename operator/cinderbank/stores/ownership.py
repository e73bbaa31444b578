"""Decides who owns the files of a directory bank, and who else may use them.

Everything is created private, whatever the umask, and is then opened to the bank's group if the bank has one. Other users
never get access. What root creates goes to the bank's owner, who could otherwise no longer write there.
"""

import os
import stat
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from cinderbank.bank import layout

PRIVATE_FILE = 0o600
PRIVATE_DIRECTORY = 0o700
_GROUP_READ_WRITE = stat.S_IRGRP | stat.S_IWGRP


@dataclass(frozen=True, slots=True)
class BankAccess:
    """The owner of a bank, its group, and the permission bits that this group has on files."""

    uid: int
    gid: int
    group_bits: int

    @classmethod
    def read(cls, root: int) -> BankAccess:
        """Return the access to the bank in the open directory `root`. It is that to its header, because the directory
        may be a mount point that belongs to root."""
        try:
            header = os.stat(layout.BANK, dir_fd=root, follow_symlinks=False)
        except FileNotFoundError:
            folder = os.fstat(root)
            return cls(folder.st_uid, folder.st_gid, _GROUP_READ_WRITE if _is_shared_on_purpose(folder) else 0)
        return cls(header.st_uid, header.st_gid, header.st_mode & _GROUP_READ_WRITE)

    def apply(self, descriptor: int) -> None:
        """Give this access to an open directory, or to an open file that is still empty. Idempotent."""
        status = os.fstat(descriptor)
        is_directory = stat.S_ISDIR(status.st_mode)
        # A file with content or a second name is not one that we have just created, and must not be given away.
        is_new_file = stat.S_ISREG(status.st_mode) and status.st_size == 0 and status.st_nlink == 1
        if not (is_directory or is_new_file):
            return
        mode = stat.S_IMODE(status.st_mode)
        wanted = mode | (self._directory_mode if is_directory else PRIVATE_FILE | self.group_bits)
        # FAT, SMB and user namespaces may refuse these calls. If the group cannot be set, the mode is not widened
        # either, because that would let in the writer's own group.
        with suppress(OSError):
            if os.geteuid() == 0 and status.st_uid == 0 and self.uid != 0:
                os.fchown(descriptor, self.uid, self.gid)
            elif self.group_bits and status.st_gid != self.gid:
                os.fchown(descriptor, -1, self.gid)
            if wanted != mode:
                os.fchmod(descriptor, wanted)

    @property
    def _directory_mode(self) -> int:
        search_bit = stat.S_IXGRP if self.group_bits else 0
        return PRIVATE_DIRECTORY | self.group_bits | search_bit


def _is_shared_on_purpose(folder: os.stat_result) -> bool:
    """Return True for a directory that was prepared for a group, such as 2775 or 0770. A plain `mkdir` also gives the
    group access, but then to other users as well."""
    if not folder.st_mode & stat.S_IWGRP:
        return False
    return bool(folder.st_mode & stat.S_ISGID) or not folder.st_mode & stat.S_IRWXO


def make_directories(path: Path) -> None:
    """Create a private directory and its parents. If root creates one, it gets the owner of its parent."""
    if path.is_dir():
        return
    make_directories(path.parent)
    parent = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)
    try:
        with suppress(FileExistsError):
            os.mkdir(path.name, PRIVATE_DIRECTORY, dir_fd=parent)
            if os.geteuid() == 0:
                owner = os.fstat(parent)
                with suppress(OSError):
                    os.chown(path.name, owner.st_uid, owner.st_gid, dir_fd=parent, follow_symlinks=False)
    finally:
        os.close(parent)
