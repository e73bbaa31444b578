"""Remembers the kubeconfig context of the running command, so that it stays on one cluster and its plans can name it."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from cinderbank.kube.client import KubeApi


@dataclass
class _Command:
    has_plan: bool
    api: KubeApi | None = None
    """Its first connection that has a context. The ServiceAccount of a Pod has none."""
    has_named_context: bool = False


_command: ContextVar[_Command | None] = ContextVar("command", default=None)


@contextmanager
def command_scope(*, has_plan: bool) -> Iterator[None]:
    """Encloses one command. Outside of it, as in shell completion, nothing is remembered or printed."""
    token = _command.set(_Command(has_plan))
    try:
        yield
    finally:
        _command.reset(token)


def connect(kubeconfig: str | None, context: str | None) -> tuple[KubeApi, str]:
    """Like `connect_as_user`, but a later `kubectl config use-context` does not affect the command. Warns once if the
    kubeconfig files disagree."""
    from cinderbank.kube.client import connect_as_user  # the Kubernetes client takes a second to load

    api, namespace = connect_as_user(kubeconfig, context or name())
    if (command := _command.get()) and command.api is None and api.context:
        command.api = api
        if api.kubeconfig_warning:
            print(f"Warning: {api.kubeconfig_warning}", file=sys.stderr, flush=True)
    return api, namespace


def forget() -> None:
    """For a command that has looked for a BackupBank, and continues without the cluster."""
    if command := _command.get():
        command.api = None


def name() -> str | None:
    """Returns None if the command has not used a kubeconfig."""
    command = _command.get()
    return command.api.context if command and command.api else None


def plan_line() -> tuple[str, str | None]:
    """Returns a line for `print_labeled`. It includes the server, because many clusters have the same context name."""
    command = _command.get()
    return "Context:", f"{command.api.context} ({command.api.address})" if command and command.api else None


def announce() -> None:
    """Prints `plan_line` on stderr, once, if the command has a plan. For output in which that line has no place."""
    if (command := _command.get()) and command.api and command.has_plan and not command.has_named_context:
        command.has_named_context = True
        print(*plan_line(), file=sys.stderr, flush=True)
