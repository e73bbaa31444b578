"""Looks up the volumes that a command line names, before anything is created."""

import difflib
from collections.abc import Sequence
from dataclasses import dataclass

from cinderbank.bank.layout import is_uuid
from cinderbank.cli.backends.interface import Backend, ProjectVolumes
from cinderbank.cli.output.formats import say
from cinderbank.client.advice import ObjectProblem
from cinderbank.client.catalog.restored_volumes import describe_restore_origin
from cinderbank.errors import CinderbankError, InvalidSpec
from cinderbank.facts import VolumeFacts

_COMMAND_FOR_VERB = {
    "delete": "delete", "remove": "delete", "rm": "delete", "get": "get", "list": "get", "ls": "get",
    "describe": "describe", "show": "describe", "logs": "logs", "cancel": "cancel", "restore": "restore",
    "create": "",
}  # fmt: skip
"""Maps the verbs that users of other tools type after `backup` or `schedule` to the equivalent commands."""


@dataclass(frozen=True, slots=True)
class VolumeLookup:
    project: ProjectVolumes | None
    """None if the cloud cannot be queried from this machine."""
    volumes: dict[str, VolumeFacts]
    problems: dict[str, ObjectProblem]


def find_volumes(backend: Backend, command: str, names: Sequence[str]) -> VolumeLookup:
    """Look up volumes by name or ID. Raises InvalidSpec if the first name is a verb, and as `project_if_reachable`."""
    project = project_if_reachable(backend)
    found = {name: matching_volumes(project.volumes, name) for name in names} if project else {}
    # Without the cloud this is a guess, and many volumes are named "logs".
    is_verb = names and names[0] in _COMMAND_FOR_VERB and (project or (len(names) > 1 and names[0] != "logs"))
    if is_verb and not found.get(names[0]):
        suggestion = _COMMAND_FOR_VERB[names[0]] or command
        raise InvalidSpec(
            f"the command {command} takes volumes, and {names[0]!r} is not a known volume; did you mean"
            f" `cinderbank {suggestion}`? If a volume has that name, specify its ID"
        )
    all_names = [each.name for each in project.volumes] if project else []
    problems = {name: _lookup_problem(name, hits, all_names) for name, hits in found.items() if len(hits) != 1}
    return VolumeLookup(project, {name: hits[0] for name, hits in found.items() if len(hits) == 1}, problems)


def project_if_reachable(backend: Backend) -> ProjectVolumes | None:
    """Return the project's volumes. If the cloud fails, return None in a cluster: the operator may have access."""
    try:
        return None if "clusterBank" in backend.credentials else backend.project()
    except CinderbankError as error:
        if backend.is_local:
            raise
        say(f"The cloud cannot be queried from here, so the operator will look up the volumes: {error.message}")
        return None


def matching_volumes(volumes: Sequence[VolumeFacts], name: str) -> list[VolumeFacts]:
    if is_uuid(name.lower()):
        return [each for each in volumes if each.id == name.lower()]
    return [each for each in volumes if each.name == name]


def _lookup_problem(name: str, found: Sequence[VolumeFacts], all_names: Sequence[str]) -> ObjectProblem:
    if found:
        ids = (f"{it.id} ({origin})" if (origin := describe_restore_origin(it.metadata)) else it.id for it in found[:5])
        message = f"{len(found)} volumes have the name {name!r}: {', '.join(ids)}"
        return ObjectProblem("VolumeNameAmbiguous", message, "", "Specify the ID of the volume.")
    hint = "".join(f" Did you mean {each!r}?" for each in difflib.get_close_matches(name[:255], all_names, 1))
    if name.endswith("-root"):
        hint += " For the root disk of a server, use --server SERVER --root-disk."
    action = f"Check the name, and that this is the project of the volume.{hint}"
    return ObjectProblem("VolumeNotFound", f"the project has no volume {name!r}", "", action)
