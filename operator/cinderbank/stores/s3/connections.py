"""Knows the connections of a pool, so that another thread can break off the requests that wait on them."""

import socket
import threading
from contextlib import suppress
from functools import partial
from typing import Any
from weakref import WeakSet

import urllib3


class Connections:
    """The connections that `pools` creates from now on. urllib3 itself knows only the idle ones. Thread-safe."""

    def __init__(self, pools: urllib3.PoolManager) -> None:
        self._known: WeakSet[Any] = WeakSet()
        self._lock = threading.Lock()
        classes = pools.pool_classes_by_scheme
        factories: dict[str, Any] = {scheme: partial(self._create_pool, each) for scheme, each in classes.items()}
        pools.pool_classes_by_scheme = factories

    def _create_pool(self, pool_class: Any, *arguments: Any, **options: Any) -> Any:
        pool = pool_class(*arguments, **options)
        pool.ConnectionCls = partial(self._create_connection, pool.ConnectionCls)
        return pool

    def _create_connection(self, connection_class: Any, **options: Any) -> Any:
        connection = connection_class(**options)
        with self._lock:
            self._known.add(connection)
        return connection

    def shut_down(self) -> None:
        with self._lock:
            sockets = [each.sock for each in self._known]
        for each in sockets:
            if isinstance(each, socket.socket):
                with suppress(OSError):  # it was closed meanwhile
                    # Not the method of SSLSocket, which first turns off TLS for the thread that is still sending.
                    socket.socket.shutdown(each, socket.SHUT_RDWR)
