"""The command `cinderbank ui`."""

from __future__ import annotations

import argparse
import signal
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial

from cinderbank.cli.bank_config.file import open_backup, open_bank
from cinderbank.cli.bank_config.from_cluster import bank_file_of
from cinderbank.cli.bank_config.location import ClusterBank
from cinderbank.cli.cluster import cluster_of
from cinderbank.cli.command import CLUSTER, Option, options
from cinderbank.cli.output.formats import say
from cinderbank.errors import Forbidden, Unavailable
from cinderbank.facts import BackupId
from cinderbank.file_restore.filesystems import Volume, opened
from cinderbank.file_restore.guestfish import require_program
from cinderbank.ui.actions import Actions
from cinderbank.ui.downloads import Downloads
from cinderbank.ui.file_browser import FileBrowser, Source
from cinderbank.ui.guestfs_appliance import Appliance
from cinderbank.ui.server import Server


@options(
    Option("--port", type=int, default=0, help="the port on 127.0.0.1 (default: a free one)"),
    Option("-n", "--namespace", help="show only this namespace (default: all, or that of the context)"),
    *CLUSTER[1:],
)
def ui(arguments: argparse.Namespace) -> int:
    """Serve the web UI on localhost, to view and manage volumes and backups.

    The web UI has the permissions of your kubeconfig. It shows all namespaces if
    you are allowed to list them.

    Examples:
      cinderbank ui
      cinderbank ui --port 8080 -n shop
    """
    page = Actions(cluster_of(arguments), everywhere=not arguments.namespace)
    machine, downloads = Appliance(partial(open_volume, arguments)), Downloads()
    files = FileBrowser(machine, downloads)
    offered = page.view, page.refresh, page.prepare, page.plan, page.start, page.offer, page.propose, page.confirm
    of_files = files.open_files, files.list_files, files.download, files.downloaded, files.close_files
    actions = {each.__name__: each for each in (*offered, *of_files)}
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is signal.SIG_DFL:  # nohup stays nohup
            signal.signal(number, signal.default_int_handler)
    with suppress(KeyboardInterrupt), Server(arguments.port, actions, _print_link, downloads) as server:
        say("Open this link in a browser. It works once; then a new one appears here. Ctrl-C ends the command.")
        threading.Thread(target=server.serve_forever, args=(0.1,), name="server", daemon=True).start()
        try:
            machine.run()  # in this thread, so that a signal deletes its pin and its folder
        finally:
            server.shutdown()
    return 0


@contextmanager
def open_volume(arguments: argparse.Namespace, source: Source) -> Iterator[Volume]:
    """Opens a backup with the user's own rights. Raises as `open_bank`, `open_backup` and `opened`."""
    require_program()
    place = ClusterBank(source.bank, source.namespace, arguments.context, arguments.kubeconfig)
    title = f"bank {source.namespace}/{source.bank}"
    with ExitStack() as stack:
        try:  # on its own, as the errors of the API server and of the store are of the same types
            with bank_file_of(place):
                pass
        except Forbidden as error:
            raise Forbidden(
                f"To read files you need permission to get the Secrets of {title}, which `view` and `cinderbank-edit`"
                f" do not grant. {error.message}"
            ) from None
        try:
            bank = stack.enter_context(open_bank(place, writes=True))
        except Unavailable as error:
            raise Unavailable(
                f"The object store of {title} cannot be reached from the machine on which `cinderbank ui` runs."
                f" Run the command on a machine with access, or restore the volume. {error.message}"
            ) from None
        yield stack.enter_context(opened(bank, open_backup(bank, BackupId(source.backup_id), source.site)))


def _print_link(link: str) -> None:
    with suppress(BrokenPipeError):  # a script may read only the first one
        print(link, flush=True)
