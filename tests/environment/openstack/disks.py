"""Makes a block device of a volume, as QEMU does for its guest. nova-compute runs this (drivers/rig_compute.py).

The device is a loop device. A raw file on NFS is its backing file. Of any other volume (RBD, qcow2, LUKS),
qemu-storage-daemon makes a file with FUSE first: not every kernel has rbd, nbd or dm-crypt. Unlike a virtio disk,
such a device takes FALLOC_FL_PUNCH_HOLE as a discard, which may leave the old bytes. BLKZEROOUT works.
"""

import json
import os
import stat
import subprocess
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

from tests.environment.commands import run, succeeds

DISK_GROUP = 6


@contextmanager
def attached(connection: Mapping[str, Any], passphrase: str | None, folder: Path) -> Iterator[None]:
    """Keep a device file in `folder`, with the name and owner that udev gives it. `connection` is from Cinder."""
    name = f"virtio-{connection['serial'][:20]}"
    folder.mkdir(parents=True, exist_ok=True)
    source = _blockdev(connection)
    with ExitStack() as undo:
        if source["driver"] == "file" and passphrase is None:
            file = source["filename"]
        else:
            file = undo.enter_context(_exported(source, passphrase, folder.with_name(f"{folder.name}.{name}")))
        loop = run("losetup", "--find", "--show", "--direct-io=on", "--sector-size=512", file).split()[-1]
        descriptor = os.open(loop, os.O_RDONLY)
        undo.callback(os.close, descriptor)
        run("losetup", "--detach", loop)  # takes effect at the last close, so also when this process is killed
        device = folder / name
        os.mknod(device, stat.S_IFBLK, os.fstat(descriptor).st_rdev)
        undo.callback(remove, device)
        os.chown(device, 0, DISK_GROUP)
        device.chmod(0o660)
        os.fsync(descriptor)  # librbd writes through its cache until it has seen a flush
        yield


def remove(device: Path) -> None:
    """Remove a device file. The kubelet puts a loop device on it, which a node that was killed leaves behind."""
    for loop in run("losetup", "--noheadings", "--output=NAME", "--associated", device).split():
        succeeds("losetup", "--detach", loop)  # the kernel may have finished an earlier detach meanwhile
    device.unlink()


def _blockdev(connection: Mapping[str, Any]) -> dict[str, Any]:
    data = connection["data"]
    if connection["driver_volume_type"] == "rbd":
        pool, image = data["name"].split("/")
        return {"driver": "rbd", "pool": pool, "image": image, "conf": os.environ["CEPH_CONF"]}
    file = {"driver": "file", "filename": f"{data['export'].partition(':')[2]}/{data['name']}"}
    return file if data["format"] == "raw" else {"driver": data["format"], "file": file}


@contextmanager
def _exported(source: dict[str, Any], passphrase: str | None, file: Path) -> Iterator[Path]:
    command = ["qemu-storage-daemon"]
    if passphrase is not None:
        command += ["--object", "secret,id=key,file=/dev/stdin"]
        source = {"driver": "luks", "key-secret": "key", "file": source}
    export = {"type": "fuse", "id": "export", "node-name": "volume", "mountpoint": str(file), "writable": True}
    command += ["--blockdev", json.dumps({**source, "node-name": "volume", "discard": "unmap"})]
    command += ["--export", json.dumps(export)]
    file.touch()
    daemon = subprocess.Popen(command, stdin=subprocess.PIPE, text=True)
    try:
        assert daemon.stdin is not None
        with daemon.stdin:
            daemon.stdin.write(passphrase or "")
        while not file.stat().st_size:
            if daemon.poll() is not None:
                raise OSError(f"qemu-storage-daemon ended with {daemon.returncode}; its output is in this log")
            time.sleep(0.02)
        if source["driver"] == "qcow2":
            _one_request_at_a_time(file)
        yield file
    finally:
        terminate(daemon)
        file.unlink()


def _one_request_at_a_time(file: Path) -> None:
    """The FUSE export of QEMU 7.2 corrupts concurrent writes to a qcow2 image, which an NFS volume with a snapshot is."""
    connections = Path("/sys/fs/fuse/connections")
    if not connections.is_mount():
        run("mount", "-t", "fusectl", "none", connections)
    (connections / str(os.minor(file.stat().st_dev)) / "max_background").write_text("1")


def terminate(daemon: subprocess.Popen[str]) -> None:
    """Repeat SIGTERM until the daemon has ended: qemu-storage-daemon 7.2 sometimes sleeps on after the first one.

    SIGKILL would lose the cache of librbd, and leave the mount and the image's watcher behind.
    """
    while daemon.poll() is None:
        daemon.terminate()
        with suppress(subprocess.TimeoutExpired):
            daemon.wait(1)
