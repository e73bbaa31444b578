"""The versions of cinderbank that benchmarks compare: this clone, and releases from git."""

import compileall
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

from tests.bench import names
from tests.environment.paths import CLONE
from tests.fixtures import releases

BASELINE_COMMIT = "3eb6abe2"
LAST_RELEASE_COMMIT = "eb1d62bc"


@dataclass(frozen=True, slots=True)
class Version:
    """A source tree. All versions run with the Python and the libraries of this clone."""

    tool: str
    """The name under which its measurements are stored."""
    tree: Path

    @property
    def environment(self) -> dict[str, str]:
        """The variables with which a Python process and its children import this version."""
        return {"PYTHONPATH": str(self.tree / "operator")}

    def command(self, *arguments: str) -> list[str]:
        """Return the command line for `cinderbank ARGUMENTS`, which is valid in any environment."""
        variables = [f"{name}={value}" for name, value in self.environment.items()]
        return ["env", *variables, sys.executable, "-m", "cinderbank", *arguments]

    def compile(self) -> None:
        """Write the bytecode, as the image has it, so that no measurement pays for that."""
        compileall.compile_dir(self.tree / "operator", quiet=1)


CURRENT = Version(names.OWN, CLONE)


def baseline() -> Version:
    """Return release 0.5.0."""
    return unpacked(names.BASELINE, BASELINE_COMMIT)


def last_release() -> Version:
    """Return release 0.6.0."""
    return unpacked(names.LAST_RELEASE, LAST_RELEASE_COMMIT)


def unpacked(tool: str, commit: str) -> Version:
    """Return the release of this commit. The first call unpacks and compiles it."""
    tree = CLONE / ".bench" / commit
    if not tree.exists():
        tree.parent.mkdir(exist_ok=True)
        with tempfile.TemporaryDirectory(dir=tree.parent) as folder:
            releases.unpack(commit, Path(folder, "tree")).rename(tree)
    version = Version(tool, tree)
    version.compile()
    return version
