"""Writes tests/golden/<release>/directory: a directory bank, as the CLI of that release leaves it on the disk.

    git archive RELEASE | tar x -C TREE
    python -m tests.golden.make_directory TREE tests/golden/RELEASE/directory

It has two imports of one disk image. Run it only once for each release.
"""

import hashlib
import json
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

GIB = 1 << 30


def make(tree: Path, folder: Path) -> None:
    with TemporaryDirectory() as name:
        home, rows = Path(name), []
        (home / "disk.raw").touch()
        for offset in (0, 1 << 20):
            with (home / "disk.raw").open("r+b") as disk:
                disk.truncate(GIB)
                disk.seek(offset)
                disk.write(f"data at {offset}".encode())
                disk.seek(0)
                digest = hashlib.file_digest(disk, "sha512").hexdigest()
            command = [sys.executable, "-m", "cinderbank", "bank", "import", "disk.raw", "--name=disk", "--bank=./bank"]
            command.append("--owner=golden")
            subprocess.run(command, cwd=home, env={"HOME": name, "PYTHONPATH": str(tree / "operator")}, check=True)
            newest = max(home.glob("bank/sites/shell/backups/*/*"))
            rows.append({"site": "shell", "id": newest.name, "size_bytes": GIB, "sha512": digest})
        # These have only empty directories, which git does not store.
        shutil.copytree(home / "bank", folder / "bank", ignore=shutil.ignore_patterns("*.hosts", "*.tmp"))
        (folder / "expected.json").write_text(json.dumps(rows, indent=2) + "\n")


if __name__ == "__main__":
    make(Path(sys.argv[1]).resolve(), Path(sys.argv[2]))
