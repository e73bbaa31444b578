"""A Python that starts `-m cinderbank` in a twentieth of the time: it forks a server that has done the imports.

The program `python` that `serving` yields stands in for the interpreter. It passes its arguments, folder, environment,
standard streams and signals to the forked process, and ends as that does. If it is killed, the process is killed too.
Anything but `-m cinderbank` is run by the real interpreter. Tests of imports, of memory or of the interpreter's own
start and end must not use it, nor those that run the code of another tree.
"""

import gc
import marshal
import os
import runpy
import select
import shlex
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from importlib import import_module
from pathlib import Path

PRELOADED = (
    "cinderbank.cli.job",
    # What a transfer imports on first use.
    "cinderbank.openstack.glance",
    "cinderbank.openstack.key_manager",
    "cinderbank.openstack.session",
    "keystoneauth1.loading._plugins.identity.generic",
    "numpy.ma",
    "oslo_utils.imageutils.format_inspector",
)

# It uses only modules that are built in or need no others, because it starts once for each process.
CLIENT = """
import _signal, _socket, marshal, posix, sys

folder = posix.getcwd()
posix.chdir(sys.argv[1])  # the path of a socket may have only 107 bytes
server = _socket.socket(_socket.AF_UNIX, _socket.SOCK_SEQPACKET)
server.connect("socket")
forwarded = (_signal.SIGHUP, _signal.SIGINT, _signal.SIGTERM)
_signal.pthread_sigmask(_signal.SIG_BLOCK, forwarded)
streams = b"".join(number.to_bytes(4, sys.byteorder) for number in range(3))
request = marshal.dumps((sys.argv[sys.argv.index("-m") + 2 :], folder, posix.environ))
server.sendmsg([request], [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, streams)])
for number in forwarded:
    _signal.signal(number, lambda number, _: server.send(bytes([number])))
_signal.pthread_sigmask(_signal.SIG_UNBLOCK, forwarded)
code = int(server.recv(16))
if code < 0:
    if -code != _signal.SIGKILL:
        _signal.signal(-code, _signal.SIG_DFL)
    posix.kill(posix.getpid(), -code)
posix._exit(code)
"""


@contextmanager
def serving(folder: Path) -> Iterator[Path]:
    """`folder` is empty, and only this user may enter it."""
    from cinderbank.jobs.processes import TUNING_ENV

    real, program = shlex.quote(sys.executable), folder / "python"
    client = shlex.join([sys.executable, "-IS", "-c", CLIENT, str(folder)])
    program.write_text(
        f'#!/bin/sh\ncase "$*" in "-m cinderbank "* | "-P -m cinderbank "*) exec {client} "$@";; esac\nexec {real} "$@"\n'
    )
    program.chmod(0o700)
    environment = {"PYTHONPATH": os.pathsep.join(filter(None, sys.path)), "HOME": str(folder), **TUNING_ENV}
    command = [sys.executable, "-P", __file__]
    with subprocess.Popen(
        command, cwd=folder, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True
    ) as server:
        assert server.stdout.readline() == b"ready\n"
        yield program


def _serve() -> socket.socket:
    """Returns a connection in a new process for each client. The server ends when its stdin is closed."""
    gc.disable()
    for name in PRELOADED:
        import_module(name)
    assert "kubernetes" not in sys.modules, "it reads KUBECONFIG at its import, and would use the user's cluster"
    gc.freeze()
    gc.enable()
    signal.signal(signal.SIGCHLD, _reap)
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener:
        listener.bind("socket")
        listener.listen()
        print("ready", flush=True)
        while select.select([listener, 0], [], [])[0] == [listener]:
            client, _ = listener.accept()
            if not os.fork():
                signal.signal(signal.SIGCHLD, signal.SIG_DFL)
                return client
            client.close()
    os._exit(0)


def _reap(*_: object) -> None:
    with suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass


def _become(client: socket.socket) -> None:
    """Returns in a process that has what the client has sent. Its parent stays to supervise it."""
    request, streams, _, _ = socket.recv_fds(client, 1 << 20, 3)
    arguments, folder, environment = marshal.loads(request)
    for number, stream in enumerate(streams):
        os.dup2(stream, number)
        os.close(stream)
    if pid := os.fork():
        os.closerange(0, 3)
        threading.Thread(target=_forward_signals, args=(client, pid), daemon=True).start()
        code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        with suppress(OSError):
            client.send(b"%d" % code)
        os._exit(0)
    client.close()
    os.chdir(folder)
    os.environb.clear()
    os.environb.update(environment)
    sys.argv[1:] = arguments


def _forward_signals(client: socket.socket, pid: int) -> None:
    with suppress(OSError):
        while number := client.recv(1):
            os.kill(pid, number[0])
        os.kill(pid, signal.SIGKILL)


if __name__ == "__main__":
    sys.executable = os.path.abspath("python")  # for the jobs of a command
    _become(_serve())
    runpy.run_module("cinderbank", run_name="__main__", alter_sys=True)
