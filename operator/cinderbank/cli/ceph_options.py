"""The options that give the CLI a Ceph key when it works without Kubernetes."""

from __future__ import annotations

import argparse
from pathlib import Path

from cinderbank.ceph.credentials import CephFiles
from cinderbank.cli.command import Option, list_option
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


def first_ceph_option(arguments: argparse.Namespace) -> str | None:
    return next((each.names[0] for each in CEPH if vars(arguments).get(each.attribute)), None)


def ceph_pools(arguments: argparse.Namespace) -> list[str]:
    return list(dict.fromkeys(arguments.ceph_pool or [_DEFAULT_POOL]))


def ceph_files(arguments: argparse.Namespace) -> CephFiles | None:
    """Return the paths and pools from the Ceph options, or None without any. Reads no file. Raises InvalidSpec."""
    if not (option := first_ceph_option(arguments)):
        return None
    if not arguments.ceph_keyring:
        raise InvalidSpec(f"{option} needs --ceph-keyring")
    conf = arguments.ceph_conf or _CONF
    return CephFiles(str(conf.absolute()), str(arguments.ceph_keyring.absolute()), ceph_pools(arguments))
