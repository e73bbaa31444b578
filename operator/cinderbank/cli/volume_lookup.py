"""Looks up the volumes that a command line names, before anything is created."""

from __future__ import annotations

import difflib
from collections.abc import Sequence
from dataclasses import dataclass

from cinderbank.bank.layout import is_uuid
from cinderbank.cli.backends.interface import Backend, Project
from cinderbank.cli.output.formats import say
from cinderbank.client.advice import Problem
from cinderbank.client.catalog.restored_volumes import restored_text
from cinderbank.errors import CinderbankError, InvalidSpec
from cinderbank.facts import VolumeFacts

_INSTEAD = {
    "delete": "delete", "remove": "delete", "rm": "delete", "get": "get", "list": "get", "ls": "get",
    "describe": "describe", "show": "describe", "logs": "logs", "cancel": "cancel", "restore": "restore",
    "create": "",
}  # fmt: skip
"""What users of other tools write after `backup` or `schedule`, and our command for it."""


@dataclass(frozen=True, slots=True)
class Named:
    project: Project | None
    """None if the cloud cannot be asked from here."""
    volumes: dict[str, VolumeFacts]
    problems: dict[str, Problem]


def resolved(backend: Backend, command: str, names: Sequence[str]) -> Named:
    """Raises InvalidSpec if the first name is a verb and no volume, and what the cloud raises if only it can tell."""
    project = project_if_reachable(backend)
    found = {name: matching(project.volumes, name) for name in names} if project else {}
    # Without the cloud it is a guess, and many volumes are called logs.
    is_verb = names and names[0] in _INSTEAD and (project or (len(names) > 1 and names[0] != "logs"))
    if is_verb and not found.get(names[0]):
        instead = _INSTEAD[names[0]] or command
        raise InvalidSpec(
            f"the command {command} takes volumes, and {names[0]!r} is not a known volume; did you mean"
            f" `cinderbank {instead}`? If a volume has that name, specify its ID"
        )
    known = [each.name for each in project.volumes] if project else []
    problems = {name: _problem(name, some, known) for name, some in found.items() if len(some) != 1}
    return Named(project, {name: some[0] for name, some in found.items() if len(some) == 1}, problems)


def project_if_reachable(backend: Backend) -> Project | None:
    """The operator may have rights and routes that the user has not."""
    try:
        return backend.project()
    except CinderbankError as error:
        if backend.is_local:
            raise
        say(f"The cloud cannot be queried from here, so the operator will look up the volumes: {error.message}")
        return None


def matching(volumes: Sequence[VolumeFacts], name: str) -> list[VolumeFacts]:
    if is_uuid(name.lower()):
        return [each for each in volumes if each.id == name.lower()]
    return [each for each in volumes if each.name == name]


def _problem(name: str, found: Sequence[VolumeFacts], known: Sequence[str]) -> Problem:
    if found:
        ids = (f"{it.id} ({origin})" if (origin := restored_text(it.metadata)) else it.id for it in found[:5])
        message = f"{len(found)} volumes have the name {name!r}: {', '.join(ids)}"
        return Problem("VolumeNameAmbiguous", message, "", "Specify the ID of the volume.")
    alike = "".join(f" Did you mean {each!r}?" for each in difflib.get_close_matches(name[:255], known, 1))
    action = f"Check the name, and that this is the project of the volume.{alike}"
    return Problem("VolumeNotFound", f"the project has no volume {name!r}", "", action)
