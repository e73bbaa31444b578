"""The command `cinderbank ui`."""

import signal
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from functools import partial

from cinderbank.cli.bank_config.file import open_backup, open_bank
from cinderbank.cli.bank_config.from_cluster import load_bank_file
from cinderbank.cli.bank_config.location import ClusterBank
from cinderbank.cli.cluster import cluster_of
from cinderbank.cli.command import CLUSTER, Option, options
from cinderbank.cli.option_types import ClusterOptions
from cinderbank.cli.output.formats import say
from cinderbank.client.cluster import TEAM_ADVICE
from cinderbank.errors import Forbidden, Unavailable
from cinderbank.facts import BackupId
from cinderbank.file_restore.filesystems import GuestVolume, open_guest_volume
from cinderbank.file_restore.guestfish import require_guestfish
from cinderbank.ui.actions import Actions
from cinderbank.ui.downloads import Downloads
from cinderbank.ui.file_browser import BackupLocation, FileBrowser
from cinderbank.ui.guestfs_appliance import Appliance
from cinderbank.ui.server import UiServer


@dataclass(frozen=True, kw_only=True)
class UiOptions(ClusterOptions):
    port: int


@options(
    UiOptions,
    Option("--port", type=int, default=0, help="the port on 127.0.0.1 (default: a free one)"),
    Option("-n", "--namespace", help="show only this namespace (default: all, or that of the context)"),
    *CLUSTER[1:],
)
def ui(arguments: UiOptions) -> int:
    """Serve the web UI on localhost, to view and manage volumes and backups.

    The web UI has the permissions of your kubeconfig. It shows all namespaces if
    you are allowed to list them.

    Examples:
      cinderbank ui
      cinderbank ui --port 8080 -n shop
    """
    page = Actions(cluster_of(arguments), everywhere=not arguments.namespace)
    appliance, downloads = Appliance(partial(open_volume, arguments)), Downloads()
    files = FileBrowser(appliance, downloads)
    handlers = page.view, page.refresh, page.read_project, page.permissions, page.prepare, page.plan, page.start
    mutation_handlers = page.offer, page.propose, page.confirm
    file_handlers = files.open_files, files.list_files, files.download, files.downloaded, files.close_files
    actions = {each.__name__: each for each in (*handlers, *mutation_handlers, *file_handlers)}
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is signal.SIG_DFL:  # a signal that is ignored, as under nohup, stays ignored
            signal.signal(number, signal.default_int_handler)
    with suppress(KeyboardInterrupt), ExitStack() as stack:
        server = stack.enter_context(UiServer(arguments.port, actions, _print_link, downloads))
        say("Open this link in a browser. It works once; then a new one appears here. Ctrl-C ends the command.")
        # Without a shutdown, the thread would use a closed socket. Without the thread, a shutdown would never end.
        with _interrupts_deferred():
            threading.Thread(target=server.serve_forever, args=(0.1,), name="server", daemon=True).start()
            stack.callback(server.shutdown)
        appliance.run()  # in this thread, so that a signal deletes its pin and its folder
    return 0


@contextmanager
def _interrupts_deferred() -> Iterator[None]:
    """Raise the KeyboardInterrupt of a signal only at the end of the block."""
    stop_signals = signal.SIGINT, signal.SIGTERM, signal.SIGHUP
    interrupting = [each for each in stop_signals if signal.getsignal(each) is signal.default_int_handler]
    received: list[int] = []
    try:
        for each in interrupting:
            signal.signal(each, lambda number, _: received.append(number))
        yield
    finally:
        for each in interrupting:
            signal.signal(each, signal.default_int_handler)
    if received:
        raise KeyboardInterrupt


@contextmanager
def open_volume(arguments: ClusterOptions, source: BackupLocation) -> Iterator[GuestVolume]:
    """Open a backup for file-level restore with the user's own permissions. Raises CinderbankError."""
    location = ClusterBank(source.bank, source.namespace, arguments.context, arguments.kubeconfig)
    title = f"bank {source.namespace}/{source.bank}"
    with ExitStack() as stack:
        try:  # read the Secrets separately, because the API server and the store raise the same error types
            with load_bank_file(location):
                pass
        except Forbidden as error:
            if TEAM_ADVICE in error.message:
                raise
            raise Forbidden(
                f"To read files you need permission to get the Secrets of {title}, which `view` and `cinderbank-edit`"
                f" do not grant. {error.message}"
            ) from None
        require_guestfish()  # only now, because installing it would not help a user without the keys
        try:
            bank = stack.enter_context(open_bank(location, writes=True))
        except Unavailable as error:
            raise Unavailable(
                f"The object store of {title} cannot be reached from the machine on which `cinderbank ui` runs."
                f" Run the command on a machine with access, or restore the volume. {error.message}"
            ) from None
        yield stack.enter_context(open_guest_volume(bank, open_backup(bank, BackupId(source.backup_id), source.site)))


def _print_link(link: str) -> None:
    with suppress(BrokenPipeError):  # a script may read only the first link
        print(link, flush=True)
