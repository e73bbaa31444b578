"""The typed options that several commands share.

Each command has a frozen dataclass that inherits from these, with one attribute for each option, named like it. An
inherited attribute keeps its default in a command that does not offer the option.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Self

Pairs = Sequence[tuple[str, str]]
"""The values of an option that is repeated with NAME=VALUE."""


@dataclass(frozen=True, kw_only=True)
class CommandOptions:
    def checked(self) -> Self:
        """Return the options with which the command runs. Raises InvalidSpec for options that do not go together."""
        return self


@dataclass(frozen=True, kw_only=True)
class ClusterOptions(CommandOptions):
    namespace: str | None = None
    context: str | None = None
    kubeconfig: str | None = None

    @property
    def cluster_flags(self) -> dict[str, str | None]:
        return {"--namespace": self.namespace, "--context": self.context, "--kubeconfig": self.kubeconfig}


@dataclass(frozen=True, kw_only=True)
class BankNameOptions(ClusterOptions):
    bank: str | None = None
    """As the user typed it."""


@dataclass(frozen=True, kw_only=True)
class CloudOptions(CommandOptions):
    clouds_file: Path | None = None
    os_cloud: str | None = None

    @property
    def cloud_flags(self) -> dict[str, object]:
        return {"--clouds-file": self.clouds_file, "--os-cloud": self.os_cloud}


@dataclass(frozen=True, kw_only=True)
class OutputOptions(CommandOptions):
    output: str = "table"


@dataclass(frozen=True, kw_only=True)
class ConfirmOptions(CommandOptions):
    dry_run: bool = False
    yes: bool = False


def first_given(flags: Mapping[str, object]) -> str | None:
    """Return the name of the first of these options that has a value."""
    return next((name for name, value in flags.items() if value), None)
