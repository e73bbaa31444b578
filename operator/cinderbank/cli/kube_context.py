"""Remembers the kubeconfig context of the running command, so that it stays on one cluster and its plans can name it."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from cinderbank.kube.client import KubeApi


@dataclass
class _CommandState:
    has_plan: bool
    api: KubeApi | None = None
    """The command's first connection that has a context. The ServiceAccount of a Pod has none."""
    has_printed_context: bool = False


_command: ContextVar[_CommandState | None] = ContextVar("command", default=None)


@contextmanager
def command_scope(*, has_plan: bool) -> Iterator[None]:
    """Track the context of one command. Outside the block, as in completion, nothing is remembered or printed."""
    token = _command.set(_CommandState(has_plan))
    try:
        yield
    finally:
        _command.reset(token)


def connect(kubeconfig: str | None, context: str | None) -> tuple[KubeApi, str]:
    """Return an API client and its default namespace. Reuse the command's first context, so that a later `kubectl
    config use-context` does not affect it. Warn once if the kubeconfig files disagree."""
    from cinderbank.kube.client import connect_as_user  # the Kubernetes client takes a second to load

    api, namespace = connect_as_user(kubeconfig, context or context_name())
    if (command := _command.get()) and command.api is None and api.context:
        command.api = api
        if api.kubeconfig_warning:
            print(f"Warning: {api.kubeconfig_warning}", file=sys.stderr, flush=True)
    return api, namespace


def forget() -> None:
    """Forget the context, for a command that has searched for a BackupBank and continues without the cluster."""
    if command := _command.get():
        command.api = None


def context_name() -> str | None:
    """Return the name of the command's kubeconfig context, or None if it has not used a kubeconfig."""
    command = _command.get()
    return command.api.context if command and command.api else None


def plan_line() -> tuple[str, str | None]:
    """Return the context as a line for `print_labeled`, with the server, as many clusters share a context name."""
    command = _command.get()
    return "Context:", f"{command.api.context} ({command.api.address})" if command and command.api else None


def announce() -> None:
    """Print the context on stderr, once, if the command offers --dry-run. Use it where no plan shows `plan_line`."""
    if (command := _command.get()) and command.api and command.has_plan and not command.has_printed_context:
        command.has_printed_context = True
        print(*plan_line(), file=sys.stderr, flush=True)
