"""An ObjectStore in a directory: each object is a file, and its key is its path. docs/adr/0043 has the reasons.

A PUT writes a temporary file, syncs it, renames or links it into place, and syncs the directories that lead to it.
Every operation opens these directories one by one from the root. So no symbolic link is followed, and an NFS client
revalidates what it has cached of them.
"""

import errno
import heapq
import os
import stat
import threading
import time
import uuid
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from datetime import UTC, datetime
from itertools import groupby, pairwise
from pathlib import Path

from cachetools import LRUCache

from cinderbank.bank import layout
from cinderbank.bank.store.interface import Body, DeleteFailure, ListingRow, ObjectStore, PeekResult, body_bytes
from cinderbank.errors import CinderbankError, DataCorrupt, Forbidden, InvalidSpec, StoreFull, Unavailable
from cinderbank.stores import mounts
from cinderbank.stores.host_lock import NO_SPACE_ERRNOS, WRITER_OFFSETS, Host, HostLock
from cinderbank.stores.ownership import PRIVATE_DIRECTORY, PRIVATE_FILE, BankAccess

TEMP_DIRECTORY = ".cinderbank.tmp"
HEADER_KEYS = (layout.BANK, layout.second_copy(layout.BANK))
MAX_PAGE_NAMES = 1 << 18
"""The names of a directory that a listing holds at once: the chunks of 1 TiB. A larger one is read repeatedly."""
MIN_UNCACHED_BYTES = 256 << 10
"""A file of this size leaves the page cache once it is durable: reusing its pages costs less than finding new ones."""
MAX_SYNCED_DIRECTORIES = 32
MAX_PLACE_ATTEMPTS = 100
MTIME_RESOLUTION_SECONDS = 2.0
"""The resolution of FAT, which is the coarsest."""
_SYSTEM_NAMES = frozenset({
    "lost+found", "System Volume Information", "$RECYCLE.BIN", "Thumbs.db", "desktop.ini", "@eaDir", "#recycle", "#snapshot",
})  # fmt: skip
_DIRECTORY = os.O_RDONLY | os.O_DIRECTORY
_NOT_SUPPORTED = (errno.EPERM, errno.EOPNOTSUPP, errno.ENOSYS, errno.EINVAL)


def is_hidden(name: str) -> bool:
    """Return True for names that are not objects: ours, and those of file systems, NFS clients and file managers."""
    return name.startswith(".") or name in _SYSTEM_NAMES


def translate_os_error(error: OSError, root: str, key: str = "", *, writes: bool = False) -> CinderbankError:
    """Return the bank error for a failed system call. None of these errors means that an object is absent."""
    message = f"the bank at {root}: cannot {'write' if writes else 'read'} {key or 'the directory'}: {error.strerror}"
    if error.errno in NO_SPACE_ERRNOS:
        return StoreFull(f"{message}; free some space there, or delete backups and run `cinderbank bank gc --run`")
    remedy = {
        errno.EROFS: "mount it read-write, unless errors of the disk have made it read-only (see dmesg)",
        errno.EACCES: f"user {os.geteuid()} needs access to the directory and to everything in it",
        errno.EPERM: "check the owner and the attributes of the files",
        errno.ENOLCK: "writing needs file locks; start the lock service of NFS, or mount with nolock",
        errno.ELOOP: "a bank has only directories and regular files; replace the link or special file by its content",
        errno.EXDEV: "a bank must be on one file system",
    }.get(error.errno or 0)
    if remedy is None:
        return Unavailable(f"{message}; check the disk or the mount", reason="BankUnavailable")
    return Forbidden(f"{message}; {remedy}", reason="BankNotWritable" if writes else "BankAccessDenied")


class FilesystemStore(ObjectStore):
    """`bank.store.interface.ObjectStore` in an existing directory; thread-safe. Close it when done.

    The directory is opened at the first use, and the store is bound to it: once another directory is at its path, or
    its bank.json has vanished, Unavailable is raised. The first write takes the HostLock. Reading writes nothing.
    """

    def __init__(self, path: str, concurrent_requests: int | None = None, host: Host | None = None) -> None:
        """`concurrent_requests` limits how many files are read or written at once. `host` defaults to this host."""
        self.path = path
        self._host = host
        self._io_slots: AbstractContextManager[object] = (
            threading.Semaphore(concurrent_requests) if concurrent_requests else nullcontext()
        )
        self._state_lock = threading.RLock()
        self._opened_root: int | None = None
        self._lock: HostLock | None = None
        self._had_header = False
        self._has_links: bool | None = None
        self._synced: LRUCache[int, int] = LRUCache(MAX_SYNCED_DIRECTORIES)
        """Directories whose own entry is durable, by inode. Each stays open, so that no new one gets its number."""

    def close(self) -> None:
        with self._state_lock:
            while self._synced:
                os.close(self._synced.popitem()[1])
            if self._lock is not None:
                self._lock.close()
            if self._opened_root is not None:
                os.close(self._opened_root)
            self._lock = self._opened_root = None

    def has_stale_listings(self) -> bool:
        return False

    def is_local(self) -> bool:
        mount = mounts.mount_of(Path(os.path.realpath(self.path)), mounts.read(mounts.PROC_MOUNTS))
        return mount is not None and mount.is_local

    def where(self) -> str:
        return self.path

    # Reading

    def get(self, key: str, max_bytes: int) -> bytes | None:
        with self._io_slots, self._open_object(key) as found:
            if found is None:
                return None
            file, size_bytes = found
            if size_bytes > max_bytes:
                raise DataCorrupt(f"{key} has {size_bytes} bytes, at most {max_bytes} were expected")
            return _read_exactly(file, size_bytes)

    def peek(self, row: ListingRow, count_bytes: int) -> PeekResult | None:
        with self._io_slots, self._open_object(row.key) as found:
            return None if found is None else PeekResult(_read_exactly(found[0], min(found[1], count_bytes)))

    def head(self, key: str) -> int | None:
        with self._open_object(key) as found:
            return None if found is None else found[1]

    @contextmanager
    def _open_object(self, key: str) -> Iterator[tuple[int, int] | None]:
        """Yield the open file of an object and its size; None if it is absent."""
        *folders, name = _split_key(key)
        with self._operation(key) as stack:
            found = None
            with suppress(FileNotFoundError, NotADirectoryError):
                parent = self._open_path(stack, folders)[-1]
                # Without O_NONBLOCK a named pipe would wait for its writer.
                file = _open(stack, name, os.O_RDONLY | os.O_NONBLOCK, parent)
                if _is_file(status := os.fstat(file)):
                    found = file, status.st_size
            if found is None:
                self._require_root()
            yield found

    def list_keys(self, prefix: str, delimiter: str = "", start_after: str = "") -> Iterator[ListingRow]:
        if delimiter not in ("", "/"):
            raise ValueError(f"a directory cannot be listed by the delimiter {delimiter!r}")
        *folders, name_prefix = prefix.split("/")
        base = prefix.removesuffix(name_prefix)
        if base:
            _split_key(base[:-1])
        with self._operation(prefix) as stack:
            try:
                folder = self._open_path(stack, folders)[-1]
            except FileNotFoundError, NotADirectoryError:
                self._require_root()
                return
            yield from self._walk(folder, base, name_prefix, start_after, groups=bool(delimiter))

    def _walk(self, folder: int, base: str, name_prefix: str, after: str, *, groups: bool) -> Iterator[ListingRow]:
        """Yield the objects below `folder`, whose key is `base`. With `groups`, yield subdirectories as prefixes."""
        for name in self._sorted_names(folder, base, name_prefix, after):
            key = base + name
            try:
                if not name.endswith("/"):
                    if _is_file(status := os.stat(name, dir_fd=folder, follow_symlinks=False)):
                        # A copy may keep the mtime of its original, but the ctime is that of the copying.
                        changed = datetime.fromtimestamp(max(status.st_mtime, status.st_ctime), UTC)
                        yield ListingRow(key, status.st_size, last_modified=changed)
                    continue
                with ExitStack() as stack:
                    rows = self._walk(_open_directory(stack, name[:-1], folder), key, "", after, groups=False)
                    if not groups:
                        yield from rows
                    elif next(rows, None) is not None:  # an empty directory is no prefix
                        yield ListingRow(key, is_prefix=True)
            except FileNotFoundError:  # deleted since its directory was read
                self._require_root()
            except OSError as error:
                raise translate_os_error(error, self.path, key) from error

    def _sorted_names(self, folder: int, base: str, name_prefix: str, after: str) -> Iterator[str]:
        """Yield the names that can lead to keys above `after`. Directories end with a slash, to sort like keys."""
        last = ""

        def matching_names() -> Iterator[str]:
            with os.scandir(folder) as entries:
                for entry in entries:
                    if entry.name.startswith(name_prefix) and not is_hidden(entry.name):
                        name = entry.name + "/" * entry.is_dir(follow_symlinks=False)
                        if name > last and (base + name > after or (name[-1] == "/" and after.startswith(base + name))):
                            yield name

        while True:
            now, mtime = time.time(), os.fstat(folder).st_mtime
            page = heapq.nsmallest(MAX_PAGE_NAMES, matching_names())
            if os.fstat(folder).st_mtime != mtime or abs(now - mtime) <= MTIME_RESOLUTION_SECONDS:
                # On tmpfs and btrfs, readdir can miss a file that is replaced meanwhile.
                page = sorted({*page, *heapq.nsmallest(MAX_PAGE_NAMES, matching_names())})[:MAX_PAGE_NAMES]
            self._require_root()
            yield from page
            if len(page) < MAX_PAGE_NAMES:
                return
            last = page[-1]

    # Writing

    def acquire_host_lock(self) -> HostLock:
        """Take the host lock, which allows writing until `close`. Raises Forbidden (BankInUse, BankNotWritable), and
        StoreFull if not even an empty file can be created."""
        with self._operation("", writes=True):
            self._require_root()
            with self._state_lock:
                if self._lock is None:
                    self._lock = HostLock(self._root, self.path, self._host or Host.for_directory(self.path))
                    self._remove_orphans(self._lock)
                lock = self._lock
            lock.verify()
            return lock

    def _remove_orphans(self, lock: HostLock) -> None:
        """Delete the temporary files of writers that were killed."""
        with ExitStack() as stack, suppress(FileNotFoundError):
            folder = _open_directory(stack, TEMP_DIRECTORY, self._root)
            for name in os.listdir(folder):
                writer = name.partition("-")[0]
                if writer.isdecimal() and int(writer) in WRITER_OFFSETS and not lock.is_running(int(writer)):
                    with suppress(OSError):
                        os.unlink(name, dir_fd=folder)

    def put(self, key: str, body: Body, if_absent: bool = False) -> bool:
        names, lock = _split_key(key), self.acquire_host_lock()
        with self._io_slots, self._operation(key, writes=True) as stack:
            access = BankAccess.read(self._root)
            folder = self._open_path(stack, [TEMP_DIRECTORY], creates_with=access)[-1]
            temporary = f"{lock.writer}-{uuid.uuid4().hex}"
            stack.callback(_discard, temporary, folder)
            _write_durably(temporary, folder, body, access)
            if self._has_links is None:
                self._has_links = _can_link(temporary, folder)
            # A deletion removes the directories that it has emptied, also those that were just made for this file.
            for _ in range(MAX_PLACE_ATTEMPTS):
                with ExitStack() as attempt, suppress(FileNotFoundError):
                    path = self._open_path(attempt, names[:-1], creates_with=access)
                    is_stored = self._place_file(lock, (folder, temporary), (path[-1], names[-1]), if_absent)
                    # Also if the object existed: its writer may have been killed before this step.
                    self._sync_path(path)
                    if key in HEADER_KEYS:
                        self._had_header = True
                    return is_stored
                self._require_root()
            raise OSError(errno.ENOENT, "its directory or its temporary file is repeatedly deleted")

    def _place_file(self, lock: HostLock, source: tuple[int, str], target: tuple[int, str], if_absent: bool) -> bool:
        """Link or rename a file, given as (directory, name). Return False if `if_absent` and the target exists."""
        if if_absent and self._has_links:
            try:
                os.link(source[1], target[1], src_dir_fd=source[0], dst_dir_fd=target[0])
            except FileExistsError:
                return False
            return True
        with nullcontext() if self._has_links else lock.exclusive():
            if if_absent and _exists(target[1], target[0]):
                return False
            os.rename(source[1], target[1], src_dir_fd=source[0], dst_dir_fd=target[0])
        return True

    def _sync_path(self, path: Sequence[int]) -> None:
        """Make the entries of the last directory durable, and those that lead to it, whoever has created them."""
        sync_directory(path[-1])
        for parent, child in pairwise(path):
            inode = os.fstat(child).st_ino
            with self._state_lock:
                if self._synced.get(inode) is not None:
                    continue
            sync_directory(parent)
            with self._state_lock:
                if inode in self._synced:
                    continue
                if len(self._synced) == self._synced.maxsize:  # the cache would evict without closing
                    os.close(self._synced.popitem()[1])
                self._synced[inode] = os.dup(child)

    def delete_many(self, keys: Sequence[str]) -> list[DeleteFailure]:
        """Delete the objects durably, and the directories that become empty."""
        paths, failures = sorted(map(_split_key, keys), key=lambda names: names[:-1]), list[DeleteFailure]()
        if paths:
            self.acquire_host_lock()
        for folders, group in groupby(paths, key=lambda names: names[:-1]):
            with self._operation("/".join(folders), writes=True) as stack:
                try:
                    path = self._open_path(stack, folders)
                except FileNotFoundError, NotADirectoryError:
                    self._require_root()
                    continue
                for names in group:
                    if "/".join(names) in HEADER_KEYS:
                        self._had_header = False
                    try:
                        os.unlink(names[-1], dir_fd=path[-1])
                    except FileNotFoundError, IsADirectoryError:
                        pass
                    except PermissionError as error:
                        failures.append(DeleteFailure("/".join(names), errno.errorcode[error.errno or errno.EPERM]))
                sync_directory(path[-1])
                with suppress(OSError):  # stop at the first directory that is not empty
                    for parent, name in reversed(list(zip(path, folders, strict=False))):
                        os.rmdir(name, dir_fd=parent)
        return failures

    # The root

    @contextmanager
    def _operation(self, key: str, *, writes: bool = False) -> Iterator[ExitStack]:
        try:
            with ExitStack() as stack:
                yield stack
        except OSError as error:
            raise translate_os_error(error, self.path, key, writes=writes) from error

    @property
    def _root(self) -> int:
        with self._state_lock:
            if self._opened_root is None:
                self._opened_root = os.open(self.path, _DIRECTORY)
            return self._opened_root

    def _open_path(
        self, stack: ExitStack, folders: Sequence[str], *, creates_with: BankAccess | None = None
    ) -> list[int]:
        """Open the root and these nested directories below it. Return all descriptors, the root's first. With
        `creates_with`, missing directories are created with that access."""
        path = [self._open_root(stack)]
        if not self._had_header and self._has_header():
            self._had_header = True
        for name in folders:
            if creates_with and not _exists(name, path[-1]):
                with suppress(FileExistsError):
                    os.mkdir(name, PRIVATE_DIRECTORY, dir_fd=path[-1])
            path.append(_open_directory(stack, name, path[-1]))
            if creates_with:  # also if it existed: its creator may have been killed before this step
                creates_with.apply(path[-1])
        return path

    def _has_header(self) -> bool:
        return any(_exists(key, self._root) for key in HEADER_KEYS)

    def _open_root(self, stack: ExitStack) -> int:
        """Open the root again, by its path. Raises Unavailable if that leads elsewhere now."""
        with suppress(FileNotFoundError, NotADirectoryError):
            stack.callback(os.close, root := os.open(self.path, _DIRECTORY))
            if os.path.sameopenfile(root, self._root):
                return root
        raise self._bank_gone_error()

    def _require_root(self) -> None:
        """Raise Unavailable unless the bank is still there. Only then does a missing file mean an absent object."""
        with ExitStack() as stack:
            self._open_root(stack)
        if self._had_header and not self._has_header():
            raise self._bank_gone_error()

    def _bank_gone_error(self) -> Unavailable:
        return Unavailable(
            f"the bank at {self.path} is gone: its directory was unmounted, moved or emptied; make it available again,"
            " and run the command again",
            reason="BankUnavailable",
        )


def _split_key(key: str) -> list[str]:
    """Split a key. Raises InvalidSpec for one that could lead out of the root, or that no listing would show."""
    names = key.split("/")
    if "\0" in key or not all(names) or any(map(is_hidden, names)):
        raise InvalidSpec(f"{key[:200]!r} is not a key of an object in a directory", reason="InvalidIdentifier")
    return names


def _open(stack: ExitStack, name: str, flags: int, parent: int) -> int:
    file = os.open(name, flags | os.O_NOFOLLOW, dir_fd=parent)
    stack.callback(os.close, file)
    return file


def _open_directory(stack: ExitStack, name: str, parent: int) -> int:
    try:
        return _open(stack, name, _DIRECTORY, parent)
    except NotADirectoryError:
        _is_file(os.stat(name, dir_fd=parent, follow_symlinks=False))  # a symbolic link gives this error too
        raise


def _exists(name: str, parent: int) -> bool:
    try:
        os.stat(name, dir_fd=parent, follow_symlinks=False)
    except FileNotFoundError, NotADirectoryError:
        return False
    return True


def _is_file(status: os.stat_result) -> bool:
    """Return True for a regular file, and False for a directory. Raises OSError for anything else, because a symbolic
    link may stand for objects on another disk."""
    if not (stat.S_ISREG(status.st_mode) or stat.S_ISDIR(status.st_mode)):
        raise OSError(errno.ELOOP, "it is, or lies below, a symbolic link or a special file")
    return stat.S_ISREG(status.st_mode)


def _read_exactly(file: int, size_bytes: int) -> bytes:
    body = os.read(file, size_bytes)
    while len(body) < size_bytes:
        if not (more := os.read(file, size_bytes - len(body))):
            raise OSError(errno.EIO, f"it ended after {len(body)} of {size_bytes} bytes")
        body += more
    return body


def _write_durably(name: str, folder: int, body: Body, access: BankAccess) -> None:
    """Create a file and sync it, without copying the pieces of the body."""
    file = os.open(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, PRIVATE_FILE, dir_fd=folder)
    try:
        access.apply(file)
        for piece in body if isinstance(body, tuple) else (body,):
            rest = memoryview(piece)
            while rest.nbytes:
                rest = rest.cast("B")[os.write(file, rest) :]
        os.fsync(file)
        if body_bytes(body) >= MIN_UNCACHED_BYTES:
            with suppress(OSError):
                os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
    finally:
        os.close(file)


def _discard(name: str, folder: int) -> None:
    with suppress(OSError):  # it was renamed; or the next writer removes it
        os.unlink(name, dir_fd=folder)


def _can_link(name: str, folder: int) -> bool:
    try:
        os.link(name, f"{name}-link", src_dir_fd=folder, dst_dir_fd=folder)
    except FileExistsError:  # NFS has sent the request twice
        pass
    except OSError as error:
        if error.errno not in _NOT_SUPPORTED:
            raise
        return False
    _discard(f"{name}-link", folder)
    return True


def sync_directory(folder: int) -> None:
    try:
        os.fsync(folder)
    except OSError as error:
        # SMB and some FUSE file systems have no such request, or refuse it for a directory that was removed.
        if error.errno not in (errno.EINVAL, errno.EOPNOTSUPP, errno.ENOENT):
            raise
