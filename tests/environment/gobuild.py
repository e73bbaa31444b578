"""Builds the test environment's Go programs from pinned modules, once per machine. As a command it builds those of
`make test-real`.

Promise: `build(program, cache)` returns a folder that holds every binary of the program, built from
exactly the go.mod and go.sum committed beside this file. A build that was killed leaves nothing a
later call would mistake for binaries, and two callers never build the same program at once.

Kept in the cache: the binaries and the last build's log, a few hundred MB in all. Go's own module
and build caches (GOMODCACHE, GOCACHE: some 6 GB after all programs) stay where Go puts them; they
only make the *next* build of a changed pin cheaper, so a CI that carries a cache from run to run
should carry `<cache>/go` and nothing of Go's.
"""

import hashlib
import json
import os
import platform
import re
import shutil
import subprocess
import time
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from tests.environment import conda
from tests.environment.locks import Say, exclusive
from tests.environment.paths import cache as cache_folder

MODULES = Path(__file__).parent / "go"
PROGRESS_INTERVAL_S = 10.0
# buildvcs=false: the module lies in our clone, and stamping its commit would make every commit of ours a different
# binary (and fail where git distrusts the folder's owner).
# gcflags: the programs have little to do, so a fast build matters more than fast code.
FLAGS = ("-trimpath", "-buildvcs=false", "-gcflags=all=-N -l -dwarf=false", "-ldflags=-s -w")

GoVersion = tuple[int, int, int]


class BuildFailed(Exception):
    """A Go program could not be built; the message ends with the last lines of Go's output."""


@dataclass(frozen=True)
class Go:
    """A Go tool chain that was asked for its version."""

    command: Path
    version: GoVersion


@dataclass(frozen=True)
class Program:
    """One folder under tests/environment/go: a module with its pins, and what is built from it.

    Programs share a module where their requirements agree: Go then compiles their libraries once.
    """

    name: str
    packages: Mapping[str, str]
    """Binary's name -> Go package."""

    @property
    def module(self) -> Path:
        return MODULES / self.name


CINDER_CSI = Program("cinder-csi", {"cinder-csi-plugin": "k8s.io/cloud-provider-openstack/cmd/cinder-csi-plugin"})
_SIDECARS = "github.com/kubernetes-csi"
CSI_PROVISIONER = Program(
    "csi-sidecars", {"csi-provisioner": f"{_SIDECARS}/external-provisioner/v6/cmd/csi-provisioner"}
)
CSI_ATTACHER = Program("csi-sidecars", {"csi-attacher": f"{_SIDECARS}/external-attacher/v4/cmd/csi-attacher"})
CSI_REGISTRAR = Program("csi-sidecars", {"csi-registrar": "./registrar"})
CLOUDNATIVE_PG = Program("cloudnative-pg", {"cloudnative-pg": "github.com/cloudnative-pg/cloudnative-pg/cmd/manager"})
FLUX = Program("flux", {"kustomize-controller": "github.com/fluxcd/kustomize-controller"})
VELERO = Program(
    "velero",
    {
        "velero": "github.com/vmware-tanzu/velero/cmd/velero",
        "velero-plugin-for-aws": "github.com/vmware-tanzu/velero-plugin-for-aws/velero-plugin-for-aws",
    },
)


def build(program: Program, cache: Path, say: Say = print) -> Path:
    """The folder with the program's binaries, built now if the cache does not hold them."""
    go = find_go(program, cache, say)
    folder = _folder(program, go, cache)
    if folder.exists():
        return folder / "bin"
    with exclusive(folder.with_name(folder.name + ".lock"), program.name, say) as lock:
        if not folder.exists():
            partial = folder.with_name(folder.name + ".partial")
            shutil.rmtree(partial, ignore_errors=True)
            (partial / "bin").mkdir(parents=True)
            for binary in program.packages:
                _compile(program, binary, go, partial, lock, say)
            partial.rename(folder)
    return folder / "bin"


def source_of(program: Program, module: str, cache: Path) -> Path:
    """The folder in Go's module cache with the pinned version of one of the program's modules, or with MODULE@VERSION."""
    command = [str(find_go(program, cache).command), "mod", "download", "-json", module]
    found = subprocess.run(command, check=True, cwd=program.module, env=_environment(), capture_output=True)
    return Path(json.loads(found.stdout)["Dir"])


def cache_key(program: Program, go_version: GoVersion) -> str:
    """Changes with anything that changes the binaries: pins, sources, Go, flags, packages, machine type."""
    digest = hashlib.sha256()
    for part in (
        (program.module / "go.mod").read_bytes(),
        (program.module / "go.sum").read_bytes(),
        *(source.read_bytes() for source in sorted(program.module.rglob("*.go"))),
        repr((go_version, FLAGS, sorted(program.packages.items()))).encode(),
        f"{platform.system()} {platform.machine()}".encode(),
    ):
        digest.update(hashlib.sha256(part).digest())
    return digest.hexdigest()[:16]


def is_built(program: Program, cache: Path) -> bool:
    """Whether `build` would return at once; no effects, and False when it cannot be told."""
    go = go_on_path(program)
    return go is not None and _folder(program, go, cache).exists()


def go_on_path(program: Program) -> Go | None:
    """The machine's own Go when it is new enough for the program."""
    found = shutil.which("go")
    version = _ask_version(Path(found)) if found else None
    if found is None or version is None or version < minimum_go(program):
        return None
    return Go(Path(found), version)


def find_go(program: Program, cache: Path, say: Say = print) -> Go:
    """The Go on PATH when it is new enough, else conda-forge's."""
    go = go_on_path(program)
    if go is not None:
        return go
    command = conda.install(conda.GO, cache, say) / "go"
    version = _ask_version(command)
    minimum = minimum_go(program)
    if version is None or version < minimum:
        raise BuildFailed(f"{conda.GO} is Go {version}, but {program.name}'s go.mod asks {minimum}")
    return Go(command, version)


def _folder(program: Program, go: Go, cache: Path) -> Path:
    return cache / "go" / f"{program.name}-{cache_key(program, go.version)}"


def minimum_go(program: Program) -> GoVersion:
    """What the program's go.mod asks for; `go` itself would only say so after a download."""
    found = re.search(r"^go (\S+)$", (program.module / "go.mod").read_text(), re.MULTILINE)
    version = parse_go_version(f"go{found.group(1)}") if found else None
    if version is None:
        raise BuildFailed(f"{program.module}/go.mod has no `go` line")
    return version


def parse_go_version(text: str) -> GoVersion | None:
    """`go1.26.8` or `go1.26`; None for anything else, release candidates and `devel` among it: nobody
    can say whether those are new enough.
    """
    found = re.fullmatch(r"go(\d+)\.(\d+)(?:\.(\d+))?(?:[ -]X:\S+)?", text.strip())
    if not found:
        return None
    major, minor, patch = found.groups(default="0")
    return int(major), int(minor), int(patch)


def _ask_version(command: Path) -> GoVersion | None:
    # From "/": inside a module that asks for more, an old Go answers with an error instead.
    run = subprocess.run(
        [str(command), "env", "GOVERSION"], check=False, cwd="/", env=_environment(), capture_output=True, text=True
    )
    return parse_go_version(run.stdout) if run.returncode == 0 else None


def _environment() -> dict[str, str]:
    """The caller's, with what would change the binaries or fetch another Go taken out of it."""
    fixed = {"CGO_ENABLED": "0", "GOFLAGS": "", "GOTOOLCHAIN": "local", "GOWORK": "off", "GOGC": "400"}
    return os.environ | fixed


def _compile(program: Program, binary: str, go: Go, partial: Path, lock: int, say: Say) -> None:
    """Build one binary into partial/bin, with a progress line now and then."""
    started_s = time.monotonic()
    log = partial / f"{binary}.log"
    command = [str(go.command), "build", "-v", *FLAGS, "-o", str(partial / "bin" / binary)]
    say(f"{binary}: building from Go modules (once per machine and pin)")
    with log.open("wb") as output:
        running = subprocess.Popen(
            [*command, program.packages[binary]],
            cwd=program.module,
            env=_environment(),
            stdout=output,
            stderr=subprocess.STDOUT,
            # Go keeps the lock: should we be killed, nobody builds beside the orphan.
            pass_fds=(lock,),
        )
        told = 0
        while True:
            try:
                code = running.wait(timeout=PROGRESS_INTERVAL_S)
                break
            except subprocess.TimeoutExpired:
                lines = log.read_text(errors="replace").splitlines()
                if len(lines) == told:
                    continue  # no news
                told = len(lines)
                fetched = sum(line.startswith("go: downloading") for line in lines)
                say(
                    f"{binary}: {fetched} modules fetched, {len(lines) - fetched} packages"
                    f" compiled, {time.monotonic() - started_s:.0f} s"
                )
    if code:
        raise BuildFailed(f"{binary}: go build said\n{log.read_text(errors='replace')[-3000:]}")
    say(f"{binary}: built in {time.monotonic() - started_s:.0f} s")


if __name__ == "__main__":
    for each in (CINDER_CSI, CSI_PROVISIONER, CSI_ATTACHER, CSI_REGISTRAR):
        build(each, cache_folder())
