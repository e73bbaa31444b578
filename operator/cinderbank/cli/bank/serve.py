"""The command `cinderbank bank serve`."""

import sys
import time
from contextlib import suppress
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path

from cinderbank.cli.backup_lookup import BACKUP_HELP, LOOKUP_OPTIONS, LookupOptions, open_named_backup
from cinderbank.cli.command import Option, options
from cinderbank.cli.exit_codes import DAMAGED, OK
from cinderbank.cli.output.formats import say
from cinderbank.nbd.server import nbd_uri, serve_backup


@dataclass(frozen=True, kw_only=True)
class ServeOptions(LookupOptions):
    backup: str
    socket: Path


@options(
    ServeOptions,
    Option("backup", metavar="BACKUP", help=BACKUP_HELP),
    Option(
        "--socket", type=Path, required=True, metavar="PATH", help="the Unix socket to create; only you can open it"
    ),
    *LOOKUP_OPTIONS,
)
def serve(arguments: ServeOptions) -> int:
    """Serve a backup as a read-only NBD disk for qemu, nbdcopy or guestfish.

    The command prints the URI of the disk when it is ready, and runs until Ctrl-C
    or SIGTERM. It downloads chunks on demand and verifies each one. Reading lost
    data causes an I/O error and exit code 1. The data of the backup is protected
    from garbage collection while it is served.

    Examples:
      cinderbank bank serve db --socket db.sock &
      qemu-img convert 'nbd+unix:///?socket=db.sock' -O qcow2 db.qcow2
    """

    @lru_cache(maxsize=1000)  # clients retry failed reads
    def report_once(message: str) -> None:
        say(f"I/O error: {message}")

    with open_named_backup(arguments.backup, arguments) as (bank, reader):
        if reader.manifest.description.encryption is not None:
            print("The disk is a LUKS container, because Cinder had encrypted the volume.", file=sys.stderr)
        with (
            serve_backup(bank, reader, arguments.socket, lambda error: report_once(error.message)),
            suppress(KeyboardInterrupt, SystemExit),
        ):
            print(nbd_uri(arguments.socket), flush=True)
            while True:
                time.sleep(1)  # signal.pause() would miss a signal that came just before it, or to another thread
    return DAMAGED if report_once.cache_info().currsize else OK
