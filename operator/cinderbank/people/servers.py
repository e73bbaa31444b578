"""Finds the set of backups from which a server is restored."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial

from cinderbank.backup.server import AttachedVolume, Server
from cinderbank.backup.sets import CONSISTENT_TAG, TOGETHER_TAG
from cinderbank.bank.bank import StoredBank, StoredCatalog
from cinderbank.bank.catalog import READERS
from cinderbank.bank.store import side_by_side
from cinderbank.banks.recovery_point import BANK_LABEL
from cinderbank.errors import InvalidSpec, SourceGone
from cinderbank.facts import BackupSelector
from cinderbank.kube.inventory import RECOVERY_POINT, VOLUME_BACKUP, time_of
from cinderbank.people.cluster import Cluster, at, condition
from cinderbank.ports import Choice, Described

MOST_MANIFESTS = 10_000


@dataclass(frozen=True, slots=True)
class Member:
    """The backup of one volume of a server."""

    site: str
    backup_id: str
    volume_id: str
    snapshot_at: datetime
    tags: Mapping[str, str]
    server: Server
    damaged: bool = False


@dataclass(frozen=True, slots=True)
class ServerSet:
    """The backups of one server that were made together."""

    site: str
    server: Server
    snapshot_at: datetime
    """Time of the last snapshot."""
    members: tuple[Member, ...]
    """In the order of the server's volumes, without damaged ones."""
    missing: tuple[AttachedVolume, ...]

    @property
    def gap(self) -> str:
        volumes = ", ".join(f"{each.volume_id} {each.device}".strip() for each in self.missing)
        return f"the set of {self.snapshot_at:%Y-%m-%d %H:%M:%S}Z has no good backup of {volumes}"

    @property
    def has_boot_volume(self) -> bool:
        return any(each.boot and each.volume_id == self.members[0].volume_id for each in self.server.volumes)

    def warnings(self) -> Iterator[str]:
        if self.missing:
            yield f"INCOMPLETE: {self.gap}"
        if excluded := [each.device or each.volume_id for each in self.server.volumes if each.excluded]:
            yield f"its backup excluded {', '.join(excluded)}"
        if self.server.image:
            yield f"its root disk was not a volume, and has no backup; it came from the image {self.server.image}"
        if len(self.members) > 1 and any(each.tags.get(TOGETHER_TAG) != "true" for each in self.members):
            yield "its snapshots were not taken together; compare their times"
        if any(each.tags.get(CONSISTENT_TAG) == "false" for each in self.members):
            yield "a hook failed, so its applications may find their data as after a power failure"


def choose(
    members: Iterable[Member], name: str, wanted: BackupSelector, *, incomplete: bool = False
) -> tuple[ServerSet, list[str]]:
    """Returns the newest complete set of the server with this name or id, and warnings. With `incomplete` the newest
    set, whatever it lacks. Of `wanted` it uses site, tags and as_of. Raises SourceGone, InvalidSpec."""
    fitting = (
        each for each in members if wanted.site in (None, each.site) and wanted.tags.items() <= each.tags.items()
    )
    sets = [each for each in _sets(fitting) if wanted.as_of is None or each.snapshot_at <= wanted.as_of]
    servers = {
        (each.site, each.server.id) for each in sets if name == each.server.name or name.lower() == each.server.id
    }
    if not servers:
        others = ", ".join(sorted({each.server.name for each in sets})[:20]) or "none"
        raise SourceGone(f"no backup of a server {name!r} matches; servers with one that does: {others}")
    if len(servers) > 1:
        listed = ", ".join(f"{server_id} at {site}" for site, server_id in sorted(servers)[:20])
        raise InvalidSpec(f"several servers are called {name!r}; give its id or --site: {listed}")
    own = sorted((it for it in sets if (it.site, it.server.id) in servers), key=lambda it: it.snapshot_at, reverse=True)
    found = next((each for each in own if each.members and (incomplete or not each.missing)), None)
    if found is None:
        raise InvalidSpec(
            f"server {name!r} has no complete set: {own[0].gap}; --allow-incomplete restores the other volumes"
        )
    skipped = [] if found is own[0] else [f"this is not its newest set: {own[0].gap}"]
    return found, [*skipped, *found.warnings()]


def _sets(members: Iterable[Member]) -> Iterator[ServerSet]:
    # Not grouped by server: a multi-attach volume has one backup in a run, which describes only one of its servers.
    runs: dict[tuple[str, str], list[Member]] = defaultdict(list)
    for member in members:
        runs[member.site, member.server.set_id].append(member)
    for (site, _), run in runs.items():
        by_volume = {each.volume_id: each for each in run}
        # Descriptions differ if a volume was attached while the backups were created. The longest one counts.
        described = sorted((each.server for each in run), key=lambda it: (len(it.volumes), it.flavor is not None))
        for server in {each.id: each for each in described}.values():
            present = [by_volume[each.volume_id] for each in server.volumes if each.volume_id in by_volume]
            good = {each.volume_id: each for each in present if not each.damaged}
            missing = tuple(each for each in server.volumes if each.volume_id not in good and not each.excluded)
            if present:
                yield ServerSet(site, server, max(each.snapshot_at for each in present), tuple(good.values()), missing)


def members_in_cluster(cluster: Cluster, bank: str) -> list[Member]:
    """Reads the RecoveryPoints of a BackupBank, and the VolumeBackups that do not have one yet."""
    found: dict[tuple[str, str], Member] = {}
    for raw in cluster.all(VOLUME_BACKUP):
        spec, status = raw["spec"], raw["status"]
        is_stored = status.get("phase") == "Completed" and not at(raw, "metadata.deletionTimestamp")
        if (
            is_stored
            and "server" in spec
            and spec["bankRef"]["name"] == bank
            and (taken := time_of(status.get("snapshotTime")))
        ):
            results = {TOGETHER_TAG: condition(raw, "Together"), CONSISTENT_TAG: condition(raw, "Consistent")}
            tags = spec.get("tags", {}) | {tag: each["status"].lower() for tag, each in results.items() if each}
            key = status["site"], status["backupID"]
            found[key] = Member(
                *key, status["source"]["volumeID"], taken, tags, Server.read(spec["server"], "spec.server")
            )
    for raw in cluster.all(RECOVERY_POINT, f"{BANK_LABEL}={bank}"):
        spec, status = raw["spec"], raw["status"]
        if "server" in status and (taken := time_of(status.get("snapshotTime"))):
            key, server = (spec["site"], spec["backupID"]), Server.read(status["server"], "status.server")
            damaged = condition(raw, "Ready").get("status") != "True"
            found[key] = Member(*key, spec["volumeID"], taken, status.get("tags", {}), server, damaged)
    return list(found.values())


def members_in_bank(bank: StoredBank) -> list[Member]:
    """Reads the manifests of the newest MOST_MANIFESTS backups. Unreadable ones are left out."""
    catalog, found = StoredCatalog(bank), []
    keys = catalog.newest(Choice(MOST_MANIFESTS), frozenset(), datetime.now(UTC)).keys
    damaged = catalog.damaged(set(keys))
    with closing(side_by_side((partial(catalog.look, key) for key in keys), READERS)) as reading:
        for key, read in zip(keys, (each.result() for each in reading), strict=True):
            if isinstance(read, Described) and (server := Server.from_text(read.about.server)):
                found.append(Member(*key, read.about.snapshot_at, read.about.tags, server, key in damaged))
    return found
