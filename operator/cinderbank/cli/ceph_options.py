"""The options that give the CLI a Ceph key when it works without Kubernetes."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from cinderbank.ceph.credentials import CephFiles
from cinderbank.cli.command import Option, list_option
from cinderbank.cli.option_types import CommandOptions, first_given
from cinderbank.errors import InvalidSpec

_CONF, _DEFAULT_POOL = Path("/etc/ceph/ceph.conf"), "volumes"
CEPH = (
    Option(
        "--ceph-keyring",
        type=Path,
        metavar="FILE",
        help="without Kubernetes: the key with which volumes are accessed directly in Ceph (docs/ceph.md)",
    ),
    Option("--ceph-conf", type=Path, metavar="FILE", help=f"with --ceph-keyring: path of ceph.conf (default: {_CONF})"),
    list_option("--ceph-pool", f"with --ceph-keyring: a pool with Cinder's volumes (default: {_DEFAULT_POOL})"),
)


@dataclass(frozen=True, kw_only=True)
class CephOptions(CommandOptions):
    ceph_keyring: Path | None = None
    ceph_conf: Path | None = None
    ceph_pool: Sequence[str] = ()


def first_ceph_option(arguments: CephOptions) -> str | None:
    return first_given(
        {
            "--ceph-keyring": arguments.ceph_keyring,
            "--ceph-conf": arguments.ceph_conf,
            "--ceph-pool": arguments.ceph_pool,
        }
    )


def ceph_pools(arguments: CephOptions) -> list[str]:
    return list(dict.fromkeys(arguments.ceph_pool or [_DEFAULT_POOL]))


def ceph_files(arguments: CephOptions) -> CephFiles | None:
    """Return the paths and pools from the Ceph options, or None without any. Reads no file. Raises InvalidSpec."""
    if not (option := first_ceph_option(arguments)):
        return None
    if not arguments.ceph_keyring:
        raise InvalidSpec(f"{option} needs --ceph-keyring")
    conf = arguments.ceph_conf or _CONF
    return CephFiles(str(conf.absolute()), str(arguments.ceph_keyring.absolute()), ceph_pools(arguments))
