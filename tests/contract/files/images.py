"""Makes images of file systems as a snapshot finds them: mounted, with changes that are only in the journal.

`python -m tests.contract.files.images KIND IMAGE` runs as root in a mount namespace of its own. It writes IMAGE, and beside it
IMAGE.truth: what the mounted file system showed at that moment.
"""

import os
import pickle
import random
import stat
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.environment import debian_tree

KIB = 1024
SIZE_BYTES = 400 << 20
NAMES = (
    "a b",
    "new\nline",
    "back\\slash",
    "end\\",
    "a\\'b",
    "größe",
    "😀",
    "x" * 255,
    "-rf",
    "q\"uo'te",
    "Case",
    "case",
    "!|#<<}",
    ".hidden",
)
LATIN = os.fsdecode(b"caf\xe9")
ODD_FOLDER = f"{LATIN} $x `y` \\ '"
MANY = 1200


def state_of(top):
    """Type and mode, content or target, and time of all below a folder, by its path."""
    found = {}
    for path in Path(top).rglob("*"):
        seen = path.lstat()
        content = os.readlink(path) if path.is_symlink() else path.read_bytes() if path.is_file() else None
        found[str(path.relative_to(top))] = stat.filemode(seen.st_mode), content, int(seen.st_mtime)
    return found


def put(path, *pieces, size=0, reserve=0):
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT, 0o640)
    if reserve:
        os.posix_fallocate(descriptor, 0, reserve)
    for offset, data in pieces:
        os.pwrite(descriptor, data, offset)
    if size:
        os.ftruncate(descriptor, size)
    return descriptor


def fill(top, noise):
    for name in ("data", "names", "many", "live", "dev", "etc", ODD_FOLDER, "a\nb", "ab"):
        (top / name).mkdir()
    files = {
        "data/plain": [(0, noise(KIB * KIB + 7))],
        "data/empty": [],
        f"{ODD_FOLDER}/inside": [],
        "dev/sda": [(0, b"no device")],
        "etc/hostname": [(0, b"of the volume\n")],
        **{f"names/{name}": [(0, os.fsencode(name))] for name in (*NAMES, LATIN)},
        **{f"many/{number:040}": [] for number in range(MANY)},
        **{f"live/{name}": [(0, noise(8 * KIB))] for name in ("appended", "replaced", "deleted")},
    }
    for name, pieces in files.items():
        os.close(put(top / name, *pieces))
    os.close(put(top / "data/sparse", (KIB * KIB, noise(5000)), (5 * KIB * KIB, noise(9)), size=8 * KIB * KIB))
    os.close(put(top / "live/wal", reserve=64 * KIB))
    os.setxattr(top / "data/plain", "user.note", b"\xffkept")
    (top / "data/hard").hardlink_to(top / "data/plain")
    (top / "data/soft").symlink_to(f"../names/{LATIN}")
    (top / "data/config").symlink_to("/etc")
    (top / "data/dangling").symlink_to("no\nwhere")


def change(live, noise):
    """Each change is fsynced, and nothing else is flushed."""
    (live / "deleted").unlink()
    for name, offset in (("appended", 8 * KIB), ("wal", 0), ("tmp", 0), ("new", 0), (LATIN, 100 * KIB)):
        os.fsync(descriptor := put(live / name, (offset, noise(8 * KIB))))
        os.close(descriptor)
    (live / "tmp").rename(live / "replaced")
    os.fsync(descriptor := os.open(live, os.O_RDONLY))
    os.close(descriptor)


def make(kind, image):
    noise, work = random.Random(1).randbytes, image.with_suffix(".live")
    with work.open("wb") as file:
        file.truncate(SIZE_BYTES)
    # The kernel of the machine must know all features.
    options = {"xfs": ["-i", "nrext64=0"]}.get(kind, [])
    debian_tree.ensure().run(f"mkfs.{kind}", "-q", *options, "-L", "data", work)
    with tempfile.TemporaryDirectory() as name:
        for step in (lambda top: fill(top, noise), lambda top: change(top / "live", noise)):
            subprocess.run(["mount", "-o", "loop,noatime", work, name], check=True)
            try:
                step(Path(name))
                subprocess.run(["cp", "--sparse=always", work, image], check=True)
                truth = state_of(name)
            finally:
                subprocess.run(["umount", name], check=True)
    work.unlink()
    image.with_suffix(".truth").write_bytes(pickle.dumps(truth))


if __name__ == "__main__":
    make(sys.argv[1], Path(sys.argv[2]))
