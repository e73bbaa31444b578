"""The typed options of `cinderbank get`."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta
from typing import Self

from cinderbank.cli.backends.options import BackendOptions
from cinderbank.cli.backends.select import choose_backend
from cinderbank.cli.cluster_banks import ShowOptions
from cinderbank.cli.option_types import first_given
from cinderbank.errors import InvalidSpec


@dataclass(frozen=True, kw_only=True)
class GetOptions(BackendOptions, ShowOptions):
    kind: str | None
    names: list[str]
    problems: bool
    max_age: timedelta | None
    exclude: list[str]
    no_root_disk: bool
    skip_ephemeral_disks: bool
    selector: str
    all_namespaces: bool

    @property
    def kind_word(self) -> str:
        return (self.kind or "").partition("/")[0]

    @property
    def all_names(self) -> set[str]:
        """The names, with the one in KIND/NAME."""
        return {(self.kind or "").partition("/")[2], *self.names} - {""}

    @property
    def lists_volumes(self) -> bool:
        return self.kind_word.lower() in ("volume", "volumes")

    @property
    def syncs_catalog(self) -> bool:
        return False  # `get` changes nothing

    @property
    def needs_only_newest(self) -> bool:
        return True

    def checked(self) -> Self:
        if (self.no_root_disk or self.skip_ephemeral_disks) and not self.max_age:
            raise InvalidSpec("--no-root-disk and --skip-ephemeral-disks are for `get volumes --max-age`")
        if self.lists_volumes:
            if self.all_namespaces or self.selector:
                raise InvalidSpec(
                    "volumes belong to a project, and have no labels; omit --all-namespaces and --selector"
                )
            return choose_backend(self)
        if self.bank or self.credentials or first_given(self.cloud_flags):
            raise InvalidSpec(
                "--bank, --os-cloud and --credentials are for `get volumes`; `cinderbank bank list` lists a bank"
            )
        if self.max_age or self.exclude:
            raise InvalidSpec("--max-age and --exclude are for `get volumes`")
        return self
