"""The options that give the CLI a Ceph key when it works without Kubernetes."""

from __future__ import annotations

import argparse
from pathlib import Path

from cinderbank.ceph.credentials import CephFiles
from cinderbank.cli.command import Option, names
from cinderbank.errors import InvalidSpec

_CONF, _POOL = Path("/etc/ceph/ceph.conf"), "volumes"
CEPH = (
    Option(
        "--ceph-keyring",
        type=Path,
        metavar="FILE",
        help="without Kubernetes: the key with which volumes are accessed directly in Ceph (docs/ceph.md)",
    ),
    Option("--ceph-conf", type=Path, metavar="FILE", help=f"with --ceph-keyring: path of ceph.conf (default: {_CONF})"),
    names("--ceph-pool", f"with --ceph-keyring: a pool with Cinder's volumes (default: {_POOL})"),
)


def first_ceph_option(arguments: argparse.Namespace) -> str | None:
    return next((each.names[0] for each in CEPH if vars(arguments).get(each.attribute)), None)


def ceph_pools(arguments: argparse.Namespace) -> list[str]:
    return list(dict.fromkeys(arguments.ceph_pool or [_POOL]))


def ceph_files(arguments: argparse.Namespace) -> CephFiles | None:
    """Return the paths and pools from the Ceph options, or None without any. Reads no file. Raises InvalidSpec."""
    if not (option := first_ceph_option(arguments)):
        return None
    if not arguments.ceph_keyring:
        raise InvalidSpec(f"{option} needs --ceph-keyring")
    conf = arguments.ceph_conf or _CONF
    return CephFiles(str(conf.absolute()), str(arguments.ceph_keyring.absolute()), ceph_pools(arguments))
