"""Decides what `--exclude` leaves out of a whole project, so that `backup` and `get volumes` agree. Pure functions."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase

from cinderbank.errors import format_names
from cinderbank.facts import ServerFacts, VolumeFacts
from cinderbank.lineage import source_pvc


@dataclass(frozen=True, slots=True)
class Exclusion:
    words: Sequence[str] = ()
    """IDs, names and patterns, each for both volumes and servers."""

    def matches_id(self, resource_id: str) -> bool:
        return any(word.lower() == resource_id for word in self.words)

    def matches_name(self, name: str) -> bool:
        return any(word == name or fnmatchcase(name, word) for word in self.words)

    def matches(self, found: VolumeFacts | ServerFacts) -> bool:
        return self.matches_id(found.id) or self.matches_name(found.name)

    def disks_of_servers(self, disks: Iterable[VolumeFacts], servers: Sequence[ServerFacts]) -> list[VolumeFacts]:
        """Return the disks that only excluded servers have. A multi-attach volume stays while another server needs it."""
        excluded_ids = {each.id for each in servers if self.matches(each)}
        attached_in_nova: dict[str, set[str]] = defaultdict(set)
        for server in servers:
            for volume_id in server.volume_ids:
                attached_in_nova[volume_id].add(server.id)
        found = []
        for disk in disks:
            # The two lists are from different moments, and only Cinder shows the attachments in a cell that is down.
            server_ids = attached_in_nova[disk.id].union(disk.server_ids)
            if server_ids and all(each in excluded_ids or self.matches_id(each) for each in server_ids):
                found.append(disk)
        return found

    def pvc_warning(self, volumes: Iterable[VolumeFacts], servers: Sequence[ServerFacts]) -> str:
        """Name the PVCs that are left out only because their Pod runs on an excluded node today, or return ""."""
        pvcs = []
        for volume in self.disks_of_servers(volumes, servers):
            pvc = source_pvc({}, volume.metadata)
            if pvc and not self.matches(volume):
                pvcs.append("/".join(pvc))
        if not pvcs:
            return ""
        return (
            f"--exclude also leaves out these PVCs, which are attached to excluded servers: {format_names(pvcs)}."
            " To leave out only the root disk of a node, exclude SERVER-root."
        )
