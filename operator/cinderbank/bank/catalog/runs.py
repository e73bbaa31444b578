"""The one record of a run, and the one definition of when it is complete. Pure functions.

A run is one run of a policy, one set, one command, the set of one server, or the final backups of a move. `is_complete`
decides for restores, standbys, servers, retention and `bank prune`. Each passes the volumes that it expects: those of a
whole run, or of a part such as one server.

A consistency group is formed by hooks, spec.group, one server, the PVCs that share a Pod and a policy, or a set that no
policy made; a policy's automatic set is no group. A default policy that stands in for a team's policy with hooks
continues that policy's group.
"""

import json
import sys
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from cinderbank import lineage
from cinderbank.facts import PointKey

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
class Run:
    """The run of a backup or, if it is in a consistency group, that part of the run. Unrecorded numbers are 0."""

    id: str
    """One attempt of a policy, one set or one command. A backup that was made alone has its own ID here."""
    original_id: str
    """The same as `id`, except in the repeat of failed backups."""
    policy: str = ""
    """Empty for a manual backup."""
    group: str = ""
    """The consistency group. That of a policy, a server or a Pod has the same name in every run."""
    number: int = 0
    """Counts the runs of the policy."""
    owner: str = ""

    # The expected volumes, as the backup records them
    size: int = 0
    """The number of volumes in the run."""
    server_volumes: tuple[str, ...] = ()
    """The server's volumes, if the group is a server. They then apply instead of `size`."""
    group_size: int = 0
    """The number of volumes in the group, if the run has others too. It then applies instead of `size`."""
    set_name: str = ""
    set_size: int = 0

    # What a search for the other backups has found. A run with neither `is_complete` nor `missing` was not checked.
    is_complete: bool = False
    """True if the bank has all expected volumes, also those that a restore does not request."""
    members: tuple[str, ...] = ()
    """The volume IDs of a complete group."""
    missing: str = ""
    """What an incomplete run lacks, for a message."""

    @property
    def unit(self) -> tuple[str, str, str]:
        """A key shared by backups that complete each other."""
        if self.group:
            # The snapshots of a repeat are later, so they are not consistent with those of the first attempt.
            return self.owner, self.group, self.id
        return self.owner, "", self.original_id

    @property
    def knows_its_size(self) -> bool:
        """False only for some backups of version 0.4.0 or earlier."""
        return bool(self.size or self.server_volumes)

    def without_pod_group(self) -> Run:
        """Return the whole run, if only a Pod has made this part of it a group."""
        return replace(self, group="", group_size=0) if self.group.startswith(_POD_GROUP_PREFIX) else self

    def is_completed_by(self, volume_id: str, other: Run) -> bool:
        """Return True if a backup of this volume in the `other` run counts towards the expected volumes."""
        if self.owner != other.owner:
            return False
        if self.server_volumes:
            # The groups may differ: the backup of a multi-attach volume names only one of its servers.
            return self.id == other.id and volume_id in self.server_volumes
        if self.number and not self.group:
            # The size of a numbered run includes the volumes that are in groups, such as those of its servers.
            return self.original_id == other.original_id
        return self.unit == other.unit

    def is_complete_with(self, usable: Iterable[tuple[str, Run]], assumed_size: int = 0) -> bool:
        """Return True if these backups, each given by its volume ID and its run, complete this run. `assumed_size`
        applies if none of them records the size."""
        members = [(volume_id, run) for volume_id, run in usable if self.is_completed_by(volume_id, run)]
        expected = self.expected_volumes([run for _, run in members], assumed_size)
        return is_complete(expected, (volume_id for volume_id, _ in members))

    def expected_volumes(self, of_members: Sequence[Run] = (), assumed_size: int = 0) -> ExpectedVolumes:
        """`of_members` is what the backups of this run record about it."""
        if self.server_volumes:
            return ExpectedVolumes(ids=self.server_volumes)
        if self.group_size:
            return ExpectedVolumes(count=self.group_size)
        if recorded_sizes := [each.size for each in of_members if each.size]:
            # They differ if the selection has changed during the run. A volume that came or went is not missing.
            return ExpectedVolumes(count=min(recorded_sizes))
        # The run has at least the volumes of its sets. The sets of a repeat have the same volumes again.
        one_attempt = [each for each in of_members if self.group or each.id == each.original_id]
        set_sizes = {each.set_name: each.set_size for each in one_attempt}
        return ExpectedVolumes(count=max(assumed_size, sum(set_sizes.values()), 1))


@dataclass(frozen=True, slots=True)
class RecordedServer:
    """The server as a part of which a volume was backed up."""

    id: str
    set_id: str
    volumes: tuple[str, ...]
    """Without those that were excluded on purpose."""


def read_run(key: PointKey, backup_name: str, tags: Mapping[str, str], server: RecordedServer | None) -> Run:
    """Return the run, the consistency group and the sizes that a backup records. Tags are untrusted, and are cut.
    The texts are interned, because thousands of backups in memory have the same."""
    if lineage.SERVER_ID_TAG in tags:
        server = None  # the volume was selected on its own, so the server's other volumes are not expected
    namespace, _, object_name = tags.get(lineage.OBJECT_TAG, "")[:320].partition("/")
    tagged = lineage.run_from_tags(tags, object_name, backup_name)
    run_id = run_id_of(tagged, server, key.backup_id)
    run = Run(
        run_id,
        original_id=run_id,
        size=1,
        owner=sys.intern("/".join((key.site, *lineage.creator_from_tags(tags)))),
        number=lineage.read_count(tags, lineage.RUN_NUMBER_TAG),
        set_name=sys.intern(tags.get(lineage.SET_TAG, "")[:63]),
        set_size=lineage.read_count(tags, lineage.SET_SIZE_TAG),
    )
    # If a server's set does not record its size, the server's list of volumes says more.
    counts_as_set = bool(run.set_name) and (run.set_size > 0 or server is None)
    if tagged and tagged.is_of_policy:
        run = _of_policy(run, tagged, namespace, tags)
    elif tagged and counts_as_set:
        run = _of_manual_set(run, tagged, namespace)
    elif lineage.BATCH_TAG in tags:
        run = replace(run, size=lineage.read_count(tags, lineage.RUN_SIZE_TAG) or 1)
    if server and not run.group:  # any other group includes the whole server
        run = replace(run, group=server_group(server.id), server_volumes=server.volumes)
    return run


def server_group(server_id: str) -> str:
    return f"server/{server_id}"


def run_id_of(tagged: lineage.TaggedRun | None, server: RecordedServer | None, backup_id: str) -> str:
    """Return the ID of a backup's run. If its tags name none, that is its server's set, or else the backup alone."""
    if tagged:
        return sys.intern(tagged.id)
    if server:
        return lineage.TaggedRun(lineage.MADE_AS_SET, server.set_id).id
    return backup_id


def _of_policy(run: Run, tagged: lineage.TaggedRun, namespace: str, tags: Mapping[str, str]) -> Run:
    policy = f"{namespace}/{tagged.maker}"
    group = ""
    group_size = 0
    if stand_in := lineage.StandIn.read(tags):
        # So the group's newest run can be complete although another PVC of the default policy has failed, and a
        # PVC that the team has removed since its own last run leaves the group.
        group = f"policy/{namespace}/{stand_in.policy}"
        group_size = stand_in.size
    elif lineage.CONSISTENT_TAG in tags or lineage.GROUP_TAG in tags:
        # The policy has hooks or spec.group. Its volumes need each other even if a hook has failed.
        group = f"policy/{policy}"
    elif pod_group := lineage.PodGroup.read(tags):
        # The name is the same whichever policy backs up these PVCs, so a stand-in continues the team's group.
        group = _POD_GROUP_PREFIX + pod_group.name
        group_size = pod_group.size
    return replace(
        run,
        original_id=sys.intern(tagged.original_id),
        policy=sys.intern(policy),
        group=sys.intern(group),
        group_size=group_size,
        size=lineage.read_count(tags, lineage.RUN_SIZE_TAG) or _size_of_old_run(run, tags, is_group=bool(group)),
    )


def _size_of_old_run(run: Run, tags: Mapping[str, str], *, is_group: bool) -> int:
    """Return the size of a policy's run of version 0.4.0 or earlier, or 0 if its set does not show it."""
    if tags.get(lineage.TOGETHER_TAG) == "false":
        return 0  # the run may have skipped a volume, or have more sets
    if run.set_size:
        return run.set_size
    if is_group and not run.set_name and lineage.RUN_TAG in tags:
        return 1  # the versions that write this tag give a set to every group of several volumes
    return 0


def _of_manual_set(run: Run, tagged: lineage.TaggedRun, namespace: str) -> Run:
    """A set that a user makes again under the same name is a new run of the same group. One volume is no group."""
    group = "" if run.set_size == 1 else f"{tagged.id}/{namespace}"
    return replace(run, id=tagged.id_with_leader, original_id=tagged.id_with_leader, group=group, size=run.set_size)


def read_server(text: str | None) -> RecordedServer | None:
    """Parse the stored description of a server. If it is invalid, the volume can still be restored alone."""
    if text:
        with suppress(ValueError, LookupError, TypeError, AttributeError, RecursionError):
            server = json.loads(text)
            included = [each for each in server["volumes"][:128] if not each.get("excluded")]
            volumes = tuple(str(each["volumeID"])[:64] for each in included)
            if server_id := str(server["id"])[:64]:
                return RecordedServer(server_id, str(server["setID"])[:64], volumes)
    return None
