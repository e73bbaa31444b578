"""Defines when a run is complete, and reads from a backup which run it needs. Pure functions.

`is_complete` is the one definition, for restores, standbys, servers, retention and `bank prune`. Each passes the
volumes that it expects: those of a whole run, or of a part such as one server.

A consistency group is formed by hooks, spec.group, one server, the PVCs that share a Pod and a policy, or a set that no
policy made; a policy's automatic set is no group. A default policy that stands in for a team's policy with hooks
continues that policy's group.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from cinderbank import lineage
from cinderbank.facts import PointKey
from cinderbank.ports.bank import BackupDescription

_POD_GROUP_PREFIX = "pod/"


@dataclass(frozen=True, slots=True)
class ExpectedVolumes:
    """The volumes that a run must have. A server records their IDs; a policy, a set or a command only their number."""

    ids: Collection[str] = ()
    count: int = 0

    def missing_from(self, usable: Iterable[str]) -> set[str]:
        return set(self.ids).difference(usable)


def is_complete(expected: ExpectedVolumes, usable: Iterable[str]) -> bool:
    """Return True if a run has a usable backup of each expected volume. `usable` are the IDs of the volumes whose
    backup in this run is committed, and not known to be damaged. A volume with two such backups counts once."""
    volumes = set(usable)
    return len(volumes) >= expected.count and not expected.missing_from(volumes)


@dataclass(frozen=True, slots=True)
class Membership:
    """What a backup records about the other backups of its run. Numbers that were not recorded are 0."""

    volume_id: str
    run: str
    original_run: str
    """The same as `run`, except in the repeat of a failed backup."""
    group: str = ""
    """The consistency group. That of a policy, a server or a Pod has the same name in every run."""
    size: int = 0
    """The number of volumes in the run."""
    server_volumes: tuple[str, ...] = ()
    """The server's volumes, if the group is a server. They then apply instead of `size`."""
    policy: str = ""
    owner: str = ""
    number: int = 0
    set_name: str = ""
    set_size: int = 0
    group_size: int = 0
    """The number of volumes in the group, if the run has others too. It then applies instead of `size`."""

    @property
    def unit(self) -> tuple[str, str, str]:
        """A key shared by backups that complete each other."""
        if self.group:
            # The snapshots of a repeat are later, so they are not consistent with those of the first attempt.
            return self.owner, self.group, self.run
        return self.owner, "", self.original_run

    @property
    def knows_its_size(self) -> bool:
        """False only for some backups of version 0.4.0 or earlier."""
        return bool(self.size or self.server_volumes)

    def without_pod_group(self) -> Membership:
        """Return the backup as a part of its whole run, if only a Pod has put it into a group."""
        return replace(self, group="", group_size=0) if self.group.startswith(_POD_GROUP_PREFIX) else self

    def is_completed_by(self, other: Membership) -> bool:
        """Return True if the other backup counts towards the volumes that this one expects."""
        if self.owner != other.owner:
            return False
        if self.server_volumes:
            # The groups may differ: the backup of a multi-attach volume names only one of its servers.
            return self.run == other.run and other.volume_id in self.server_volumes
        if self.number and not self.group:
            # The size of a numbered run includes the volumes that are in groups, such as those of its servers.
            return self.original_run == other.original_run
        return self.unit == other.unit

    def is_complete_with(self, usable: Iterable[Membership], assumed_size: int = 0) -> bool:
        """Return True if these backups complete this one's consistency group or, if it has none, its run.
        `assumed_size` applies if none of them records the size."""
        members = [each for each in usable if self.is_completed_by(each)]
        return is_complete(self._expected_volumes(members, assumed_size), (each.volume_id for each in members))

    def _expected_volumes(self, members: Sequence[Membership], assumed_size: int) -> ExpectedVolumes:
        if self.server_volumes:
            return ExpectedVolumes(ids=self.server_volumes)
        if self.group_size:
            return ExpectedVolumes(count=self.group_size)
        if recorded_sizes := [each.size for each in members if each.size]:
            # They differ if the selection has changed during the run. A volume that came or went is not missing.
            return ExpectedVolumes(count=min(recorded_sizes))
        # The run has at least the volumes of its sets. The sets of a repeat have the same volumes again.
        one_attempt = [each for each in members if self.group or each.run == each.original_run]
        set_sizes = {each.set_name: each.set_size for each in one_attempt}
        return ExpectedVolumes(count=max(assumed_size, sum(set_sizes.values()), 1))


@dataclass(frozen=True, slots=True)
class RecordedServer:
    """The server as a part of which a volume was backed up."""

    id: str
    set_id: str
    volumes: tuple[str, ...]
    """Without those that were excluded on purpose."""


def membership_of(backup: BackupDescription) -> Membership:
    key = PointKey(backup.site, backup.backup_id, backup.volume_id)
    return read_membership(key, backup.backup_name, backup.tags, _read_server(backup.server))


def read_membership(
    key: PointKey, backup_name: str, tags: Mapping[str, str], server: RecordedServer | None
) -> Membership:
    """Return the run, the consistency group and the sizes that a backup records. Tags are untrusted, and are cut."""
    if lineage.SERVER_ID_TAG in tags:
        server = None  # the volume was selected on its own, so the server's other volumes are not expected
    namespace, _, object_name = tags.get(lineage.OBJECT_TAG, "")[:320].partition("/")
    run = lineage.run_from_tags(tags, object_name, backup_name)
    run_id = run_id_of(run, server, key.backup_id)
    member = Membership(
        key.volume_id,
        run=run_id,
        original_run=run_id,
        size=1,
        owner="/".join((key.site, *lineage.creator_from_tags(tags))),
        number=lineage.read_count(tags, lineage.RUN_NUMBER_TAG),
        set_name=tags.get(lineage.SET_TAG, "")[:63],
        set_size=lineage.read_count(tags, lineage.SET_SIZE_TAG),
    )
    # If a server's set does not record its size, the server's list of volumes says more.
    counts_as_set = bool(member.set_name) and (member.set_size > 0 or server is None)
    if run and run.is_of_policy:
        member = _in_policy_run(member, run, namespace, tags)
    elif run and counts_as_set:
        member = _in_manual_set(member, run, namespace)
    elif lineage.BATCH_TAG in tags:
        member = replace(member, size=lineage.read_count(tags, lineage.RUN_SIZE_TAG) or 1)
    if server and not member.group:  # any other group includes the whole server
        member = replace(member, group=f"server/{server.id}", server_volumes=server.volumes)
    return member


def run_id_of(run: lineage.TaggedRun | None, server: RecordedServer | None, backup_id: str) -> str:
    """Return the ID of a backup's run. If its tags name none, that is its server's set, or else the backup alone."""
    if run:
        return run.id
    if server:
        return lineage.TaggedRun(lineage.MADE_AS_SET, server.set_id).id
    return backup_id


def _in_policy_run(member: Membership, run: lineage.TaggedRun, namespace: str, tags: Mapping[str, str]) -> Membership:
    policy = f"{namespace}/{run.maker}"
    if stand_in := lineage.StandIn.read(tags):
        # So the group's newest run can be complete although another PVC of the default policy has failed, and a
        # PVC that the team has removed since its own last run leaves the group.
        member = replace(member, group=f"policy/{namespace}/{stand_in.policy}", group_size=stand_in.size)
    elif lineage.CONSISTENT_TAG in tags or lineage.GROUP_TAG in tags:
        # The policy has hooks or spec.group. Its volumes need each other even if a hook has failed.
        member = replace(member, group=f"policy/{policy}")
    elif pod_group := lineage.PodGroup.read(tags):
        # The name is the same whichever policy backs up these PVCs, so a stand-in continues the team's group.
        member = replace(member, group=_POD_GROUP_PREFIX + pod_group.name, group_size=pod_group.size)
    size = lineage.read_count(tags, lineage.RUN_SIZE_TAG) or _size_of_old_run(member, tags)
    return replace(member, policy=policy, original_run=run.original_id, size=size)


def _size_of_old_run(member: Membership, tags: Mapping[str, str]) -> int:
    """Return the size of a policy's run of version 0.4.0 or earlier, or 0 if its set does not show it."""
    if tags.get(lineage.TOGETHER_TAG) == "false":
        return 0  # the run may have skipped a volume, or have more sets
    if member.set_size:
        return member.set_size
    if member.group and not member.set_name and lineage.RUN_TAG in tags:
        return 1  # the versions that write this tag give a set to every group of several volumes
    return 0


def _in_manual_set(member: Membership, run: lineage.TaggedRun, namespace: str) -> Membership:
    """A set that a user makes again under the same name is a new run of the same group. One volume is no group."""
    group = "" if member.set_size == 1 else f"{run.id}/{namespace}"
    return replace(member, run=run.id_with_leader, original_run=run.id_with_leader, group=group, size=member.set_size)


def _read_server(text: str | None) -> RecordedServer | None:
    """Parse a manifest's description of a server. If it is invalid, the volume can still be restored alone."""
    if text:
        with suppress(ValueError, LookupError, TypeError, AttributeError, RecursionError):
            server = json.loads(text)
            included = [each for each in server["volumes"][:128] if not each.get("excluded")]
            volumes = tuple(str(each["volumeID"])[:64] for each in included)
            if server_id := str(server["id"])[:64]:
                return RecordedServer(server_id, str(server["setID"])[:64], volumes)
    return None
