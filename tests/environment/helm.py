"""Installs Helm, for the tests that install the chart.

An optional part: the test that needs it brings it up (`up(only=("helm",))`). `python -m tests.environment.helm` prints where it
is, without any test environment, for `make manifest`.
"""

import shutil
import sys
from pathlib import Path
from typing import TYPE_CHECKING

from tests.environment import conda, wheels
from tests.environment.locks import Say
from tests.environment.part import Part
from tests.environment.paths import cache

if TYPE_CHECKING:
    from tests.environment.real_environment import RealEnvironment


def announce(test_env: RealEnvironment) -> list[str]:
    return [] if shutil.which("helm") else conda.announce(test_env.cache, conda.HELM)


def prepare(test_env: RealEnvironment) -> None:
    wheels.link(helm(test_env.say), test_env.state / "bin")


def part() -> Part:
    return Part("helm", prepare=prepare, announce=announce, optional=True)


def helm(say: Say = print) -> Path:
    """The `helm` on PATH, else conda-forge's."""
    found = shutil.which("helm")
    return Path(found) if found else conda.install(conda.HELM, cache(), say) / "helm"


if __name__ == "__main__":
    print(helm(lambda text: print(text, file=sys.stderr)))
