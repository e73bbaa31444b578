"""The command `cinderbank operator`."""

from __future__ import annotations

import argparse
import os
import sys
from typing import get_args

from cinderbank.cli.command import Option, options
from cinderbank.cli.exit_codes import USAGE
from cinderbank.cli.registry import importing
from cinderbank.config import LogFormat, LogLevel, SettingsError, load_settings


@options(
    Option(
        "--namespace",
        "-n",
        dest="namespaces",
        metavar="NAMES",
        help="comma separated namespaces to serve; all of the cluster when left out",
    ),
    Option("--log-format", choices=get_args(LogFormat), help="format of the log"),
    Option("--log-level", choices=get_args(LogLevel), help="the lowest level to log"),
    Option("--listen-address", metavar="ADDRESS", help="address of /healthz, /readyz and /metrics"),
    Option("--listen-port", metavar="PORT", help="port of the same; 0 selects any free one"),
)
def operator(arguments: argparse.Namespace) -> int:
    """Watch VolumeBackups, VolumeRestores and BackupBanks and work on them.
    In a Pod it uses the Pod's ServiceAccount, elsewhere KUBECONFIG.

    Every setting is a CINDERBANK_ variable (docs/reference/settings.md); the options take precedence.
    Exit code: 0 after SIGTERM or SIGINT, 64 for wrong settings, 1 when the watches broke.
    """
    try:
        settings = load_settings(os.environ, **vars(arguments))
    except SettingsError as error:
        print(f"cinderbank: {error}", file=sys.stderr)
        return USAGE
    with importing():
        from cinderbank.app import run_operator  # slow, and not needed for --help or a wrong setting
    return run_operator(settings)
