"""The typed options of `cinderbank get`."""

from dataclasses import dataclass
from datetime import timedelta
from typing import Self

from cinderbank.cli.backends.options import BackendOptions
from cinderbank.cli.backends.select import choose_backend
from cinderbank.cli.bank_config.location import is_path_or_url
from cinderbank.cli.cluster_banks import ShowOptions
from cinderbank.cli.option_types import first_given
from cinderbank.errors import InvalidSpec

_PVC_WORDS = ("pvc", "pvcs", "persistentvolumeclaim", "persistentvolumeclaims")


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
        return self.kind_word.lower() in ("volume", "volumes", *_PVC_WORDS)

    @property
    def lists_only_pvcs(self) -> bool:
        """True for `get pvc`, and for a selection by labels, which only PVCs have."""
        return self.kind_word.lower() in _PVC_WORDS or bool(self.selector)

    @property
    def lists_cluster(self) -> bool:
        """True if the volumes are those of a cluster's objects, and not those of one project and bank."""
        return self.all_namespaces or self.lists_only_pvcs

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
            if not self.lists_cluster:
                return choose_backend(self)
            if self.credentials or first_given(self.cloud_flags) or is_path_or_url(self.bank or ""):
                raise InvalidSpec(
                    "`get pvc`, --all-namespaces and --selector read only the cluster; omit --credentials, --os-cloud,"
                    " --clouds-file and a --bank that is a file or URL, or use `cinderbank get volumes` for one project"
                )
            return self
        if self.bank or self.credentials or first_given(self.cloud_flags):
            raise InvalidSpec(
                "--bank, --os-cloud and --credentials are for `get volumes`; `cinderbank bank list` lists a bank"
            )
        if self.max_age or self.exclude:
            raise InvalidSpec("--max-age and --exclude are for `get volumes` and `get pvc`")
        return self
