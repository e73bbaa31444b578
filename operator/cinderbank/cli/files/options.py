"""The options with which `cinderbank files` selects a backup, a file system and paths."""

import os
from dataclasses import dataclass
from typing import Self

from cinderbank.cli.backup_lookup import BACKUP_HELP, LOOKUP_OPTIONS, LookupOptions
from cinderbank.cli.bank_config.location import ClusterBank
from cinderbank.cli.command import Option, argument_type, not_empty
from cinderbank.cli.option_types import OutputOptions, first_given
from cinderbank.errors import InvalidSpec

_MAX_USER_ID = 2**31 - 1


def _parse_user(given: str) -> tuple[int, int]:
    ids = given.split(":", 1)
    if not all(each.isdecimal() and len(each) <= 10 and int(each) <= _MAX_USER_ID for each in ids):
        raise InvalidSpec(f"{given!r} is not a numeric UID or UID:GID, such as 1000 or 999:999")
    return int(ids[0]), int(ids[-1])


SOURCE = (
    Option(
        "words",
        nargs="*",
        metavar="VOLUME PATH",
        help=f"first the {BACKUP_HELP}; then paths from the root of its file system",
    ),
    Option("--pvc", metavar="[NAMESPACE/]NAME", help="read the backup of this PVC instead of VOLUME"),
    Option(
        "--file-system",
        metavar="NAME",
        help="file system to read, such as sda2, vg/root or a label (default: the largest)",
    ),
    Option(
        "--user",
        type=argument_type(_parse_user),
        metavar="UID[:GID]",
        help="read through a temporary Pod with this user (default: root if the namespace allows that, or else the user"
        " of the PVC's workload)",
    ),
    Option(
        "--image",
        type=not_empty,
        help="read through a temporary Pod with this image, which needs sh, GNU find and GNU tar (default: the image of"
        " the operator's Jobs)",
    ),
    *LOOKUP_OPTIONS,
)


@dataclass(frozen=True, kw_only=True)
class SourceOptions(LookupOptions, OutputOptions):
    words: list[str]
    pvc: str | None
    file_system: str | None
    user: tuple[int, int] | None
    image: str | None

    @property
    def pod_flags(self) -> dict[str, object]:
        """The options that only a temporary Pod can serve, with their values."""
        return {"--user": self.user, "--image": self.image}

    @property
    def direct_flags(self) -> dict[str, object]:
        """The options that need guestfish and the credentials of the bank."""
        return {"--file-system": self.file_system, "--bucket-time": self.bucket_time}

    def checked(self) -> Self:
        if for_pod := first_given(self.pod_flags):
            if direct := first_given(self.direct_flags):
                raise InvalidSpec(f"{for_pod} is for a temporary Pod, and {direct} reads the bank directly; remove one")
            if not isinstance(self.bank, ClusterBank):
                raise InvalidSpec(f"{for_pod} is for a temporary Pod, so --bank must name a BackupBank of a cluster")
        return self


def source_and_paths(arguments: SourceOptions) -> tuple[str, list[bytes]]:
    """Split the arguments into the volume, backup or PVC to read, and the paths in it. Raises InvalidSpec."""
    operands = [f"claim/{arguments.pvc}", *arguments.words] if arguments.pvc else arguments.words
    if not operands:
        raise InvalidSpec("name a volume, a backup or a --pvc; `cinderbank bank list` lists the backups")
    return operands[0], list(map(os.fsencode, operands[1:]))
