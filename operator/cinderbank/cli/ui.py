"""The command `cinderbank ui`."""

from __future__ import annotations

import argparse
from contextlib import suppress

from cinderbank.cli.cluster import cluster_of, say
from cinderbank.cli.command import CLUSTER, Option, options
from cinderbank.ui.actions import Actions
from cinderbank.ui.server import Server


@options(
    Option("--port", type=int, default=0, help="the port on 127.0.0.1; by default a free one"),
    Option("-n", "--namespace", help="show only this namespace; by default all, or that of the context"),
    *CLUSTER[1:],
)
def ui(arguments: argparse.Namespace) -> int:
    """Serve a web page on localhost that shows volumes, backups and problems, and acts on them.

    The page has the rights of your kubeconfig. It shows all namespaces if you may list them.
    """
    page = Actions(cluster_of(arguments), everywhere=not arguments.namespace)
    offered = page.view, page.prepare, page.plan, page.start, page.offer, page.propose, page.confirm
    actions = {each.__name__: each for each in offered}
    with suppress(KeyboardInterrupt), Server(arguments.port, actions, _print_link) as server:
        say("Open this link in a browser. It works once; then a new one appears here. Ctrl-C ends the command.")
        server.serve_forever()
    return 0


def _print_link(link: str) -> None:
    with suppress(BrokenPipeError):  # a script may read only the first one
        print(link, flush=True)
