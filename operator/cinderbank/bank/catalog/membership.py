"""Defines runs, consistency groups and completeness, for restores and for retention. Pure functions. A group is formed
by hooks, spec.group, one server, or a set that no policy made; a policy's automatic set is no group. A default policy that
stands in for a team's policy with hooks continues that policy's group."""

from __future__ import annotations

import json
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass

from cinderbank import lineage
from cinderbank.ports.bank import BackupDescription


@dataclass(frozen=True, slots=True)
class Membership:
    """What a backup records about the other backups of its run. Numbers that were not recorded are 0."""

    volume_id: str
    run: str
    original_run: str
    """The same as `run`, except in the repeat of a failed backup."""
    group: str = ""
    """The consistency group. That of a policy or a server has the same name in every run."""
    size: int = 0
    """The number of volumes in the run."""
    server_volumes: tuple[str, ...] = ()
    """The server's volumes, if the group is a server. Their number then applies instead of `size`."""
    policy: str = ""
    owner: str = ""
    number: int = 0
    set_name: str = ""
    set_size: int = 0
    group_size: int = 0
    """The number of volumes in the group, if the run has others too. It then applies instead of `size`."""

    @property
    def unit(self) -> tuple[str, str, str]:
        """A key shared by backups that complete each other. A repeat completes a run, but not a consistency group."""
        return self.owner, self.group, self.run if self.group else self.original_run

    def is_completed_by(self, other: Membership) -> bool:
        if self.server_volumes:  # the backup of a multi-attach volume names only one of its servers
            return (self.owner, self.run) == (other.owner, other.run) and other.volume_id in self.server_volumes
        if self.number and not self.group:  # the size of a numbered run includes the volumes of its servers
            return (self.owner, self.original_run) == (other.owner, other.original_run)
        return self.unit == other.unit

    def is_complete(self, members: Iterable[Membership], assumed_size: int = 0) -> bool:
        """Return True if `members` cover all volumes of the run. `assumed_size` applies if none records the size."""
        own = [each for each in members if self.is_completed_by(each)]
        sets = {each.set_name: each.set_size for each in own if self.group or each.run == each.original_run}
        size = min((each.size for each in own if each.size), default=max(assumed_size, sum(sets.values()), 1))
        return len({each.volume_id for each in own}) >= (len(set(self.server_volumes)) or self.group_size or size)


def membership_of(backup: BackupDescription) -> Membership:
    tags = backup.tags
    namespace, _, object_name = tags.get(lineage.OBJECT_TAG, "")[:320].partition("/")
    set_name, set_size = tags.get(lineage.SET_TAG, "")[:63], lineage.read_count(tags, lineage.SET_SIZE_TAG)
    policy_run = lineage.run_id_from_tags({}, set_name or object_name) or lineage.run_id_from_tags(
        {}, set_name or backup.backup_name
    )
    server_id, server_set, server_volumes = _read_server(backup)
    run = original = policy_run or lineage.run_id_from_tags(tags, "") or server_set or backup.backup_id
    size, policy, group = lineage.read_count(tags, lineage.RUN_SIZE_TAG), "", ""
    group_size = 0
    if policy_run:
        name, _, time = policy_run.partition("/")
        policy, original = f"{namespace}/{name}", f"{name}/{tags.get(lineage.RUN_TAG, time)[:14]}"
        group = f"policy/{policy}" if tags.keys() & {lineage.CONSISTENT_TAG, lineage.GROUP_TAG} else ""
        if stand_in := lineage.StandIn.read(tags):
            # So the group's newest run can be complete although another PVC of the default policy has failed, and a
            # PVC that the team has removed since its own last run leaves the group.
            group = f"policy/{namespace}/{stand_in.policy}"
            group_size = stand_in.size
        # Up to 0.4.0 only the size of the set is recorded. It omits skipped volumes, but the set is then not "together".
        if not size and tags.get(lineage.TOGETHER_TAG) != "false":
            size = set_size or int(bool(group) and not set_name and lineage.RUN_TAG in tags)
    elif set_name and (set_size or not server_id):
        size, group = set_size, "" if set_size == 1 else f"{run}/{namespace}"
        if leader := tags.get(lineage.SET_LEADER_TAG):
            run = original = f"{run}#{leader[:26]}"
    else:
        size = (size or 1) if lineage.BATCH_TAG in tags else 1
    group, volumes = (group, ()) if group or not server_id else (f"server/{server_id}", server_volumes)
    owner, number = (
        "/".join((backup.site, *lineage.creator_from_tags(tags))),
        lineage.read_count(tags, lineage.RUN_NUMBER_TAG),
    )
    return Membership(
        backup.volume_id, run, original, group, size, volumes, policy, owner, number, set_name, set_size, group_size
    )


def _read_server(backup: BackupDescription) -> tuple[str, str, tuple[str, ...]]:
    """Return the server's ID, its set and its volumes, if the volume was backed up as a part of a server."""
    if backup.server and lineage.SERVER_ID_TAG not in backup.tags:
        with suppress(ValueError, LookupError, TypeError, AttributeError, RecursionError):
            server = json.loads(backup.server)
            volumes = (str(each["volumeID"])[:64] for each in server["volumes"][:128] if not each.get("excluded"))
            return str(server["id"])[:64], f"set/{server['setID']}"[:68], tuple(volumes)
    return "", "", ()
