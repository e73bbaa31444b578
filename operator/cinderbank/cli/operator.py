"""The command `cinderbank operator`."""

import os
import sys
from dataclasses import dataclass
from typing import get_args

from cinderbank.cli.command import Option, options
from cinderbank.cli.exit_codes import USAGE
from cinderbank.cli.option_types import CommandOptions
from cinderbank.cli.registry import fast_imports
from cinderbank.config import LogFormat, LogLevel, SettingsError, load_settings


@dataclass(frozen=True, kw_only=True)
class OperatorOptions(CommandOptions):
    namespace: str | None
    log_format: str | None
    log_level: str | None
    listen_address: str | None
    listen_port: str | None


@options(
    OperatorOptions,
    Option("--namespace", "-n", metavar="NAMES", help="comma-separated namespaces to watch (default: all)"),
    Option("--log-format", choices=get_args(LogFormat), help="format of the log"),
    Option("--log-level", choices=get_args(LogLevel), help="the lowest level to log"),
    Option("--listen-address", metavar="ADDRESS", help="address of /healthz, /readyz and /metrics"),
    Option("--listen-port", metavar="PORT", help="port of these endpoints; 0 selects a free port"),
)
def operator(arguments: OperatorOptions) -> int:
    """Run the operator.

    It reconciles cinderbank's custom resources. In a Pod it uses the Pod's
    ServiceAccount, and elsewhere it uses KUBECONFIG.

    Every setting is a CINDERBANK_ environment variable, and options take
    precedence. See docs/reference/settings.md.

    The exit code is 0 after SIGTERM or SIGINT, 64 for invalid settings, 1 if the
    watches fail, and 14 if it cannot renew its Lease.

    Examples:
      cinderbank operator --namespace shop,billing --log-format text
    """
    try:
        settings = load_settings(
            os.environ,
            namespaces=arguments.namespace,
            log_format=arguments.log_format,
            log_level=arguments.log_level,
            listen_address=arguments.listen_address,
            listen_port=arguments.listen_port,
        )
    except SettingsError as error:
        print(f"cinderbank: {error}", file=sys.stderr)
        return USAGE
    with fast_imports():
        from cinderbank.app import run_operator  # slow, and not needed for --help or a wrong setting
    return run_operator(settings)
