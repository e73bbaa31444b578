"""Generates histories of backups, each as a bank and as a policy see it. It works with the code of 0.5.0 and later.

Golden files record what a release decides about these histories, so a seed must always give the same one.
"""

import random
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta

from cinderbank import lineage
from cinderbank.backup.server_metadata import AttachedVolume, ServerDescription
from cinderbank.bank.catalog.listing import first_id
from cinderbank.policy.retention import RetentionReason, RetentionRules
from cinderbank.policy.volume_selection import RetryAttempt, child_name, run_label
from cinderbank.ports.bank import BackupDescription

try:
    from cinderbank.policy.volume_selection import PolicyBackup, PolicyBackupState
except ImportError:  # version 0.6.0
    from cinderbank.policy.volume_selection import Child as PolicyBackup
    from cinderbank.policy.volume_selection import ChildState as PolicyBackupState

START = datetime(2026, 3, 1, 23, 57, tzinfo=UTC)
"""Some runs cross midnight."""


@dataclass
class Backup:
    about: BackupDescription
    state: PolicyBackupState
    server: ServerDescription | None
    policy: str = ""
    child: PolicyBackup | None = None


@dataclass
class Policy:
    name: str
    selected: list[str]
    has_hooks: bool = False
    has_volume_group: bool = False
    selects_servers: bool = False
    stands_in_for: Policy | None = None
    runs: int = 0


class History:
    """Up to five volumes with one-letter names, two policies, two servers, and what users and failures do to them."""

    def __init__(self, seed, *, has_stand_ins=False):
        self.random = random.Random(seed)
        self.now = START
        self.site = "one"
        self.backups = []
        self.names = list("abcde"[: self.random.randint(2, 5)])
        self.restores = dict.fromkeys(self.names, 0)
        self.servers = {"web": self.names[:2], "db": self.names[self.random.choice((1, 2)) : 4]}
        self.failure_rate = self.random.choice((0.05, 0.2, 0.35))
        self.max_set_size = self.random.choice((2, 64, 64))
        self.records_runs = self.chance(0.75)  # as version 0.5.0 and later do
        self.nightly = Policy("nightly", [*self.names], self.chance(0.5), self.chance(0.1), self.chance(0.3))
        self.extra = Policy("extra", self.some_names(), self.chance(0.3))
        if has_stand_ins:
            self.records_runs = True
            self.nightly = Policy("nightly", self.some_names(), has_hooks=True)
            self.extra = Policy("extra", [*self.names], stands_in_for=self.nightly)
        events = {
            lambda: self.run_policy(self.nightly): self.random.choice((2, 12, 12)),
            lambda: self.run_policy(self.extra): 8 if has_stand_ins else self.random.choice((0, 3)),
            self.back_up_manually: self.random.choice((0, 2, 6)),
            self.change_something: 4,
        }
        self.run_policy(self.nightly)
        for event in self.random.choices([*events], [*events.values()], k=self.random.randint(2, 11)):
            self.now += timedelta(hours=self.random.choice((6, 18, 24, 24)))
            event()
        self.rules = self.some_rules()
        self.lineages = self.some_lineages()
        self.requested = self.some_names()

    def chance(self, probability):
        return self.random.random() < probability

    def some_names(self):
        return sorted(self.random.sample(self.names, self.random.randint(1, len(self.names))))

    def volume_id(self, name, restores=None):
        return f"{name}{self.restores[name] if restores is None else restores:x}000000-2222-4333-8444-555555555555"

    def some_rules(self):
        keep = {RetentionReason.LAST: self.random.choice((0, 1, 1, 1, 2))}
        keep[RetentionReason.DAILY] = self.random.choice((0, 0, 2, 3))
        deselected = [self.volume_id(name) for name in self.names if name not in self.nightly.selected]
        return RetentionRules(
            keep=keep,
            min_good=self.random.choice((1, 1, 1, 2)),
            failed_last=self.random.choice((0, 1, 3)),
            max_deletes_per_run=self.random.choice((None, 3, 1000, 1000)),
            within=timedelta(hours=30) if self.chance(0.15) else None,
            expired=frozenset(each for each in deselected if self.chance(0.5)),
            prunes_adopted=self.chance(0.5),
            not_owned=frozenset(each.about.backup_name for each in self.backups if self.chance(0.02)),
        )

    def some_lineages(self):
        includes_replaced = self.chance(0.5)
        lineages = {}
        for name in self.nightly.selected:
            for restores in range(0 if includes_replaced else self.restores[name], self.restores[name] + 1):
                lineages[self.volume_id(name, restores)] = self.volume_id(name)
        return lineages

    def change_something(self):
        match self.random.choice(("selection", "selection", "hooks", "server", "restore", "upgrade", "expiry")):
            case "selection":
                self.nightly.selected = self.some_names()
            case "hooks":
                self.nightly.has_hooks = not self.nightly.has_hooks
            case "server":
                self.servers["web"] = self.some_names()
            case "restore":
                is_failover = self.chance(0.3)
                for name in self.names if is_failover else self.some_names():
                    self.restores[name] += 1
                if is_failover:
                    self.site = "two" if self.site == "one" else "one"
            case "upgrade":
                self.records_runs = True
            case "expiry":
                self.backups = [each for each in self.backups if self.chance(0.7)]

    def run_policy(self, policy):
        policy.runs += 1
        failed = self.attempt(policy, policy.selected, self.now, None)
        if failed and self.chance(0.4):
            names = policy.selected if policy.has_hooks or policy.has_volume_group else failed
            units = [*self.servers.values()] if policy.selects_servers else []
            if policy.stands_in_for:
                units.append(policy.stands_in_for.selected)
            for unit in units:
                if set(unit) & set(names):
                    names = sorted({*names, *unit} & set(policy.selected))
            self.attempt(policy, names, self.now + timedelta(hours=1), RetryAttempt(self.now, 1))

    def attempt(self, policy, names, at, repeat):
        """Make one attempt at a run, and return the volumes that have failed."""
        started = [name for name in names if not self.chance(0.06)]
        is_partial = len(started) < len(policy.selected) or len(started) > self.max_set_size
        common = {
            "has_hooks": policy.has_hooks,
            "is_consistent": policy.has_hooks and not is_partial and self.chance(0.75),
            "has_volume_group": policy.has_volume_group,
            "attempt": repeat,
            "is_adopted": self.chance(0.04),
        }
        if self.records_runs:
            common |= {"run_size": len(policy.selected), "run_number": policy.runs}
        failed = []
        for first in range(0, len(started), self.max_set_size):
            members = started[first : first + self.max_set_size]
            if len(names) > 1:
                set_name = child_name(policy.name, self.volume_id(members[0]), at)
                common |= {"set_name": set_name, "set_size": len(members), "is_apart": is_partial or self.chance(0.1)}
            for name in members:
                if self.add_child(policy, name, at, common).state is PolicyBackupState.FAILED:
                    failed.append(name)
        return failed

    def add_child(self, policy, name, at, fields):
        volume_id = self.volume_id(name)
        child = PolicyBackup(
            name=child_name(policy.name, volume_id, at),
            uid="",
            volume_id=volume_id,
            run_at=at,
            state=PolicyBackupState.GOOD,
            point_at=at,
            **fields,
        )
        server = None
        server_id = next((each for each, attached in self.servers.items() if name in attached), None)
        if policy.selects_servers and server_id:
            server = self.describe(server_id, self.servers[server_id], policy.selected, at)
            needed = tuple(each.volume_id for each in server.volumes if not each.excluded)
            child = replace(child, server_id=server_id, server_volumes=needed)
        tags = tags_of(child)
        if (team := policy.stands_in_for) and name in team.selected:
            child = replace(child, stand_in=lineage.StandIn(team.name, len(team.selected)))
            tags[lineage.STAND_IN_TAG] = child.stand_in.to_tag()
        backup = self.add(name, at, tags, server, child.name)
        backup.policy = policy.name
        backup.child = replace(child, state=backup.state, point_at=backup.about.snapshot_at, hold=self.chance(0.02))
        return backup

    def describe(self, server_id, attached, selected, at):
        volumes = tuple(AttachedVolume(volume_id=self.volume_id(it), excluded=it not in selected) for it in attached)
        return ServerDescription(id=server_id, name=server_id, set_id=run_label(at), volumes=volumes)

    def back_up_manually(self):
        kind = self.random.choice(("alone", "command", "set", "set", "server"))
        names = self.servers["web"] if kind == "server" else self.some_names()
        label = run_label(self.now)
        tags = {}
        if kind == "command":
            tags[lineage.BATCH_TAG] = label
            if self.records_runs:
                tags[lineage.RUN_SIZE_TAG] = str(len(names))
        elif kind == "set" or (kind == "server" and self.chance(0.6)):
            tags[lineage.SET_TAG] = self.random.choice((label, "reused"))
            tags[lineage.SET_SIZE_TAG] = str(len(names))
            tags[lineage.TOGETHER_TAG] = "true"
            if self.records_runs:
                tags[lineage.SET_LEADER_TAG] = first_id(self.now)
        for name in names:
            server = None
            if kind == "server":
                is_before_attachment = name != names[-1] and self.chance(0.15)
                server = self.describe("web", names[:-1] if is_before_attachment else names, names, self.now)
            self.add(name, self.now, tags, server, f"manual-{name}-{label}")

    def add(self, name, run_at, tags, server, backup_name):
        at = run_at + timedelta(minutes=self.names.index(name) + 1)
        metadata = {}
        if self.restores[name]:
            metadata[lineage.RESTORED_FROM] = self.volume_id(name, self.restores[name] - 1)
            metadata[lineage.ORIGIN] = self.volume_id(name, 0)
        about = BackupDescription(
            first_id(at), self.volume_id(name), self.site, 1, backup_name, "", at, "", name, "", "", "", False,
            metadata, {}, {**tags, lineage.OBJECT_TAG: f"team/{backup_name}"}, 0,
            server=server and server.model_dump_json(by_alias=True),
        )  # fmt: skip
        state = PolicyBackupState.GOOD
        if self.chance(self.failure_rate):
            bad = PolicyBackupState.FAILED, PolicyBackupState.LOST, PolicyBackupState.WORKING, PolicyBackupState.LEAVING
            (state,) = self.random.choices(bad, (12, 3, 1, 1))
        self.backups.append(Backup(about, state, server))
        return self.backups[-1]


def tags_of(child):
    """The tags that the operator stores with a policy's backup."""
    tags = {lineage.RUN_TAG: child.attempt.to_label() if child.attempt else run_label(child.run_at)}
    if child.run_size:
        tags[lineage.RUN_SIZE_TAG] = str(child.run_size)
        tags[lineage.RUN_NUMBER_TAG] = str(child.run_number)
    if child.set_name:
        tags[lineage.SET_TAG] = child.set_name
        tags[lineage.SET_SIZE_TAG] = str(child.set_size)
        tags[lineage.TOGETHER_TAG] = str(not child.is_apart).lower()
    if child.has_hooks:
        tags[lineage.CONSISTENT_TAG] = str(child.is_consistent).lower()
    if child.has_volume_group:
        tags[lineage.GROUP_TAG] = "group"
    return tags
