"""Puts an image with the code of this tree into the rig's registry, in seconds.

It is the image of `make image`, which is cached until a dependency changes, with one more layer that has the changed
files of our package and their bytecode.
"""

import gzip
import hashlib
import json
import os
import shutil
import sys
import tarfile
import tempfile
from functools import cache
from pathlib import Path
from typing import Any

from tests.rig import loopback, node
from tests.rig.commands import run
from tests.rig.locks import exclusive
from tests.rig.paths import CLONE
from tests.rig.rig import Rig

SOURCE = CLONE / "operator/cinderbank"


def push(rig: Rig) -> str:
    """Return the name of the image. Its tag changes with the code."""
    base = _base(rig)
    with tempfile.TemporaryDirectory() as temporary:
        root, image = Path(temporary, "root"), Path(temporary, "image")
        _write_changes(base, root)
        tag = _sha256(base.name.encode() + _packed(root))[:16]
        name = f"{node.registry(rig)}/tree:{tag}"
        if not loopback.answers(f"http://{node.registry(rig)}/v2/tree/tags/list", with_text=tag.encode()):
            _compile(rig, base, root)
            _add_layer(base, _packed(root), image)
            run("skopeo", "copy", "--dest-tls-verify=false", f"dir:{image}", f"docker://{name}")
    return name


def _base(rig: Rig) -> Path:
    pins = run(Path(sys.executable).with_name("uv"), "export", "--frozen", "--no-dev", "--no-annotate", cwd=CLONE)
    folder = rig.cache / "image" / _sha256((CLONE / "Dockerfile").read_bytes() + pins.encode())[:16]
    with exclusive(folder.with_suffix(".lock"), "the image", rig.say):
        if not (folder / "manifest.json").exists():  # skopeo writes it last
            rig.say("make image (once per machine and set of dependencies)")
            run("make", "image", cwd=CLONE, timeout_seconds=3600)
            archive = CLONE / "dist/cinderbank-image.tar"
            run("skopeo", "copy", "--dest-compress", f"docker-archive:{archive}", f"dir:{folder}")
    return folder


@cache
def _installed(base: Path) -> tuple[str, dict[Path, bytes]]:
    """Return the folder of our package in the image, and its files without the bytecode."""
    digest = json.loads((base / "manifest.json").read_text())["layers"][-1]["digest"]
    folders, files = set(), {}
    with tarfile.open(base / digest.removeprefix("sha256:"), "r|*") as layer:
        for entry in layer:
            before, package, name = entry.name.partition("/site-packages/cinderbank/")
            if package and entry.isfile() and "__pycache__" not in name and (file := layer.extractfile(entry)):
                folders.add(before + package)
                files[Path(name)] = file.read()
    [folder] = folders
    return folder, files


def _write_changes(base: Path, root: Path) -> None:
    folder, old = _installed(base)
    sources = (each for each in SOURCE.rglob("*") if each.is_file() and "__pycache__" not in each.parts)
    new = {each.relative_to(SOURCE): each.read_bytes() for each in sources}
    changes = {name: content for name, content in new.items() if old.get(name) != content}
    changes |= {name.with_name(f".wh.{name.name}"): b"" for name in old.keys() - new.keys()}  # hides the file
    (root / folder).mkdir(parents=True)
    for name, content in changes.items():
        (root / folder / name).parent.mkdir(parents=True, exist_ok=True)
        (root / folder / name).write_bytes(content)


def _compile(rig: Rig, base: Path, root: Path) -> None:
    """Add the bytecode of the image's Python. Otherwise each Job would compile the changed files, unlike a release."""
    if not any(root.rglob("*.py")):
        return
    package, _ = _installed(base)
    python = Path("/", package.partition("/lib/")[0], "bin/python")
    system = _unpacked(rig, base)
    with tempfile.TemporaryDirectory(dir=system) as temporary:
        shutil.copytree(root, temporary, dirs_exist_ok=True)
        # The layer resets the modification times, so the bytecode must not depend on them.
        options = ("-q", "--invalidation-mode=unchecked-hash")
        run("chroot", system, python, "-m", "compileall", *options, f"/{Path(temporary).name}")
        shutil.copytree(temporary, root, dirs_exist_ok=True)


def _unpacked(rig: Rig, base: Path) -> Path:
    """Return the root file system of the image."""
    system = base.with_suffix(".rootfs")
    with exclusive(base.with_suffix(".lock"), "the image", rig.say):
        if not system.exists():
            with tempfile.TemporaryDirectory(dir=base.parent) as temporary:
                incomplete = Path(temporary, "rootfs")
                incomplete.mkdir()
                for layer in json.loads((base / "manifest.json").read_text())["layers"]:
                    run("tar", "--extract", "--file", base / layer["digest"].removeprefix("sha256:"), cwd=incomplete)
                incomplete.rename(system)
    return system


def _add_layer(base: Path, layer: bytes, image: Path) -> None:
    """Both images are folders in skopeo's format `dir`."""

    def stored(blob: bytes) -> dict[str, Any]:
        (image / _sha256(blob)).write_bytes(blob)
        return {"digest": f"sha256:{_sha256(blob)}", "size": len(blob)}

    shutil.copytree(base, image, copy_function=os.symlink, ignore=shutil.ignore_patterns("manifest.json"))
    manifest = json.loads((base / "manifest.json").read_text())
    config = json.loads((base / manifest["config"]["digest"].removeprefix("sha256:")).read_text())
    config["rootfs"]["diff_ids"].append(f"sha256:{_sha256(layer)}")
    config["history"].append({"created_by": __name__})
    manifest["layers"].append(manifest["layers"][-1] | stored(gzip.compress(layer, compresslevel=1)))
    manifest["config"] |= stored(json.dumps(config).encode())
    (image / "manifest.json").write_text(json.dumps(manifest))


def _packed(root: Path) -> bytes:
    archive = root.with_suffix(".tar")
    run("tar", "--create", "--sort=name", "--mtime=@0", "--mode=a+rX", "--file", archive, "app", cwd=root)
    return archive.read_bytes()


def _sha256(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()
