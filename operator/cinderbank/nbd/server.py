"""Serves a backup on a Unix socket that only this user can open, and pins it against garbage collection."""

import logging
import os
import socket
import socketserver
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from urllib.parse import quote

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.data.heartbeats import send_heartbeats
from cinderbank.bank.data.reader import BackupReader
from cinderbank.errors import CinderbankError, InvalidSpec
from cinderbank.nbd.cached_disk import CachedDisk
from cinderbank.nbd.protocol import NbdDisk, NbdSession

log = logging.getLogger(__name__)

MAX_CLIENTS = 8
"""Each client may hold one chunk in memory in addition to the cache."""
MAX_PATH_BYTES = 103
"""The limit for the path of a Unix socket on macOS. Linux allows 107."""
OnError = Callable[[CinderbankError], None]


def nbd_uri(path: Path) -> str:
    return f"nbd+unix:///?socket={quote(os.fsencode(path.absolute()))}"


@contextmanager
def serve_backup(bank: StoredBank, reader: BackupReader, path: Path, on_error: OnError) -> Iterator[None]:
    """Serve this backup while the block runs. `on_error` gets the cause of each I/O error, from any thread. Raises
    InvalidSpec for a path that cannot be used, SourceGone if the backup was deleted."""
    backup = reader.manifest.description
    with ExitStack() as stack:
        pin = stack.enter_context(bank.pinned(partial(bank.pin, backup.site, backup.backup_id)))
        if pin:
            stack.enter_context(send_heartbeats(partial(bank.heartbeat, pin)))
        reader = stack.enter_context(bank.reporting(reader))
        disk = stack.enter_context(closing(CachedDisk(reader)))
        stack.enter_context(serve_disk(disk, path, on_error))
        yield


@contextmanager
def serve_disk(disk: NbdDisk, path: Path, on_error: OnError) -> Iterator[None]:
    """Serve a disk on the Unix socket `path` during the block. Then disconnect all clients and remove the socket."""
    _prepare_socket_path(path)
    with _NbdServer(path, disk, on_error) as server:
        try:
            server.server_bind()
        except OSError as error:
            raise InvalidSpec(f"the socket {path} cannot be created: {error.strerror}") from None
        try:
            path.chmod(0o600)  # nobody can connect before it listens
            server.server_activate()
            threading.Thread(target=server.serve_forever, args=(0.1,), name="nbd", daemon=True).start()
            try:
                yield
            finally:
                server.shutdown()
                server.disconnect()
        finally:
            path.unlink(missing_ok=True)


def _prepare_socket_path(path: Path) -> None:
    """Remove the stale socket of a killed server. Raises InvalidSpec if the path is too long or otherwise in use."""
    if len(os.fsencode(path)) > MAX_PATH_BYTES:
        raise InvalidSpec(
            f"the path of a socket may have {MAX_PATH_BYTES} bytes, and {path} has more; use a shorter one"
        )
    if not os.path.lexists(path):
        return
    with socket.socket(socket.AF_UNIX) as probe:
        try:
            if path.is_socket() and not path.is_symlink():
                probe.connect(os.fspath(path))
        except ConnectionRefusedError:
            path.unlink()
            return
    raise InvalidSpec(f"{path} exists, or another server uses it; choose another path for the socket")


class _NbdServer(socketserver.ThreadingUnixStreamServer):
    daemon_threads = True  # shutdown must not wait for a store that hangs

    def __init__(self, path: Path, disk: NbdDisk, on_error: OnError) -> None:
        super().__init__(os.fspath(path), socketserver.BaseRequestHandler, bind_and_activate=False)
        self._disk, self._on_error = disk, on_error
        self._clients: set[socket.socket] = set()

    def verify_request(self, request: object, client_address: object) -> bool:
        assert isinstance(request, socket.socket)
        if is_accepted := len(self._clients) < MAX_CLIENTS:
            self._clients.add(request)
        else:
            log.warning(
                "a client was refused: %d are connected; use fewer connections, or a second server", MAX_CLIENTS
            )
        return is_accepted

    def finish_request(self, request: object, client_address: object) -> None:
        assert isinstance(request, socket.socket)
        try:
            with suppress(OSError), request.makefile("rb") as incoming:  # the client has disconnected
                request.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4 << 20)
                NbdSession(self._disk, incoming.read, request.sendall, self._on_error).run()
        finally:
            self._clients.discard(request)

    def disconnect(self) -> None:
        for client in list(self._clients):
            with suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)
