"""`cinderbank bank VERB`: inspects and maintains a bank without Kubernetes and OpenStack. Each verb has a file."""

from __future__ import annotations

from collections.abc import Sequence

from cinderbank.cli import dispatch, registry

VERBS = {name: each for name, each in registry.commands_in("bank").items() if each.module}


def run(argv: Sequence[str]) -> int:
    return dispatch.run(["bank", *argv])
