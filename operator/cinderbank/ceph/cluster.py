"""Connects to a Ceph cluster, and translates the errors of its libraries."""

import errno
from bisect import bisect_left
from collections.abc import Iterator
from contextlib import contextmanager
from ctypes import byref, c_void_p

from cinderbank.ceph.library import call
from cinderbank.errors import Unavailable, Unsupported
from cinderbank.ports.ceph import CEPH_UNAVAILABLE, CEPH_UNUSABLE, CephAccess
from cinderbank.system.process import secret_files

_TIMEOUTS_SECONDS = {"client_mount_timeout": "15", "rados_mon_op_timeout": "30", "rados_osd_op_timeout": "120"}
"""Defaults that ceph.conf can override. An OSD that has failed is replaced after about 30 seconds."""
_OVERRIDES = {
    "keyring": "/dev/null",
    "admin_socket": "",
    # Ceph logs a key that it cannot decode.
    "log_to_file": "false",
    "log_to_stderr": "false",
    "err_to_stderr": "false",
    # Each byte is used once, so caches and the merging of requests only cost memory and time.
    "rbd_cache": "false",
    "rbd_plugins": "",
    "rbd_io_scheduler": "none",
}
_AES256K_PREFIX = "Ag"
"""The first byte of a key is its type, and this is 2 in base64."""
_PERMANENT_ERRNOS = frozenset(
    {errno.EPERM, errno.EACCES, errno.ENOENT, errno.EINVAL, errno.ENOSYS, errno.EOPNOTSUPP, errno.EROFS}
)


@contextmanager
def translate_ceph_errors(action: str) -> Iterator[None]:
    """Replace OSError by Unsupported (CephUnusable) if a retry cannot help, and otherwise by Unavailable."""
    try:
        yield
    except OSError as error:
        message = f"cannot {action}: {error.strerror}"
        if error.errno in _PERMANENT_ERRNOS:
            message += "; check ceph.conf, the key and its capabilities (docs/ceph.md)"
            raise Unsupported(message, reason=CEPH_UNUSABLE) from error
        if error.errno == errno.ETIMEDOUT:
            message += "; check Ceph's health, and that its monitors and OSDs can be reached (docs/ceph.md)"
        raise Unavailable(message, reason=CEPH_UNAVAILABLE) from error


@contextmanager
def connect(access: CephAccess) -> Iterator[c_void_p]:
    """Yield the handle of the cluster. Raises as `translate_ceph_errors`."""
    cluster = c_void_p()
    with translate_ceph_errors(f"create the Ceph client {access.client}"):
        call("rados_create2", byref(cluster), b"ceph", access.client.encode(), 0)
    try:
        with translate_ceph_errors(f"connect to Ceph cluster {access.name} as {access.client}"):
            _configure(cluster, access)
            try:
                call("rados_connect", cluster)
            except OSError as error:
                if error.errno == errno.EINVAL and access.key.startswith(_AES256K_PREFIX):
                    error.strerror = f"{error.strerror}; a key of type aes256k needs librados 19.2.6, 20.2.4 or later"
                raise
        yield cluster
    finally:
        call("rados_shutdown", cluster)


def _configure(cluster: c_void_p, access: CephAccess) -> None:
    for name, value in {**_OVERRIDES, "key": access.key}.items():
        call("rados_conf_set", cluster, name.encode(), value.encode())
    if not _load_conf(cluster, access.conf):
        # librados reports the position only to its log, so look for the shortest beginning that it rejects.
        lines = [f"{line}\n" for line in access.conf.split("\n")]
        number = bisect_left(range(len(lines)), True, key=lambda end: not _load_conf(cluster, "".join(lines[:end])))
        raise Unsupported(  # without the text of the line, which may contain a key
            f"cannot connect to Ceph cluster {access.name}: line {number} of its ceph.conf has a syntax error; write"
            " `name = value`, `# comment` or an unindented `[section]`, or create the file with"
            " `ceph config generate-minimal-conf`",
            reason=CEPH_UNUSABLE,
        )


def _load_conf(cluster: c_void_p, text: str) -> bool:
    """Load `text` as ceph.conf, on top of the default timeouts. Return False if Ceph cannot parse it."""
    # Of two values in one section, Ceph takes the later one. The empty line ends a line that a backslash continues.
    defaults = "".join(f"{name} = {seconds}\n" for name, seconds in _TIMEOUTS_SECONDS.items())
    with secret_files({"ceph.conf": f"[global]\n{defaults}{text}\n".encode()}) as folder:
        try:
            call("rados_conf_read_file", cluster, bytes(folder / "ceph.conf"))
        except OSError as error:
            if error.errno != errno.EINVAL:
                raise
            return False
    return True


@contextmanager
def open_pool(cluster: c_void_p, pool: str | int) -> Iterator[c_void_p]:
    """Yield the I/O context of the pool with this name or id. Raises as `translate_ceph_errors`."""
    context = c_void_p()
    with translate_ceph_errors(f"open Ceph pool {pool}"):
        if isinstance(pool, str):
            call("rados_ioctx_create", cluster, pool.encode(), byref(context))
        else:
            call("rados_ioctx_create2", cluster, pool, byref(context))
    try:
        yield context
    finally:
        call("rados_ioctx_destroy", context)
