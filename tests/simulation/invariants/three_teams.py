"""What must hold whatever the unruly team does. The message of a broken invariant begins with its name.

The status only says what is claimed. The records decide whether it is true.
"""

import math
from dataclasses import dataclass, replace
from datetime import timedelta

from tests.simulation.support.clock import DAY, HOUR, MINUTE, START
from tests.simulation.support.three_teams.runbook import PROPERTIES, Runbook
from tests.simulation.support.three_teams.site import (
    BANK,
    MAIN_BUCKET,
    OBJECTIVE_SECONDS,
    OFFSITE_BUCKET,
    ORDERLY_PVCS,
    PARENT,
    UNRULY,
)

NOTICE_SECONDS = 16 * MINUTE
"""How long a status may lag: a policy looks for its backups every 10 minutes, and a bank is validated every 5."""
COPY_DELAY_SECONDS = 7 * DAY
"""See docs/copies.md."""


@dataclass(frozen=True)
class Verdict:
    """A status says that this PVC is protected."""

    source: str
    namespace: str
    pvc: str


def _names(entries):
    return {(each["namespace"], each["name"]) for each in entries}


class Invariants:
    def __init__(self, site, records):
        self.site = site
        self.records = records
        self.runbook = Runbook(site, records.rot)
        self._kept_until = {}
        self._of_earlier_owners = set()
        """The IDs of the backups of namespaces that were deleted."""

    def check(self):
        self._protected_pvcs_can_be_restored()
        self._the_runbook_restores_protected_pvcs()
        self._the_runbook_gives_back_the_pvcs()
        self._other_teams_stay_protected()
        self._copies_outlast_their_originals()
        self._requests_cost_no_backup()
        self._a_name_gives_no_backups()

    def must_keep(self, backups, seconds):
        self._kept_until |= dict.fromkeys(backups, self.site.clock.seconds + seconds)

    def must_hide(self, namespace):
        """For a namespace that has been deleted."""
        self._of_earlier_owners |= {each.id for each in self._backups_in_the_bank(namespace)}

    def next_deadline(self):
        """Returns when the newest backup of a PVC of the other teams becomes too old."""
        return min(self._newest_at(*each) for each in ORDERLY_PVCS) + OBJECTIVE_SECONDS

    def check_floor(self):
        """For a team that has stopped interfering. A status that is never green would keep the first invariant."""
        # The default policy steps in only when a team's policy has missed the objective, so a short gap is right.
        lacking = self._lasting(self._uncounted_pvcs)
        assert not lacking, f"floor: {sorted(lacking)} do not count as protected. {self.site.summary}"
        self._protected_pvcs_can_be_restored()

    def check_nothing_is_deleted(self, since):
        """For a namespace that has left the selector."""
        for backup in self.records.committed(MAIN_BUCKET):
            if backup.prefix == f"production/{UNRULY}/":
                deleted_at = self.records.deleted_at(backup)
                assert deleted_at is None or deleted_at < since, f"deselected: {backup} was deleted"

    def _lasting(self, find):
        """Returns what `find` returns now and for as long as the operator may take to notice. The team waits."""
        end = self.site.clock.seconds + NOTICE_SECONDS
        found = find()
        while found and self.site.clock.seconds < end:
            self.site.run(MINUTE)
            found &= find()
        return found

    def _protected_pvcs_can_be_restored(self):
        unfounded = self._lasting(self._unfounded_verdicts)
        for verdict in self._verdicts_of_the_cluster():
            assert verdict not in unfounded, self._explain(verdict)
        for verdict in self._verdicts_of_the_namespaces():
            assert verdict not in unfounded, self._explain(verdict)

    def _the_runbook_restores_protected_pvcs(self):
        missed = self._lasting(self._verdicts_that_the_runbook_misses)
        for verdict in self._verdicts():
            assert verdict not in missed, self._explain_recovery(verdict)

    def _the_runbook_gives_back_the_pvcs(self):
        recovery = self.runbook.recover()
        for code, output in recovery.remedies:
            assert code == 0, f"runbook: a printed command fails. {output}"
        for label, found in recovery.synced.items():
            assert found["content"] == recovery.contents[label], f"runbook: {label} starts on an empty volume"
        for (namespace, pvc), volume_id in self.site.bound_pvcs().items():
            label = f"{namespace}/{pvc}"
            snapshot = self.records.snapshots.by_content.get(recovery.contents.get(label))
            if snapshot is None or snapshot.volume_id != volume_id:
                continue  # this volume has no backup yet
            original = self.site.plane.volume_of(pvc, namespace)["spec"]
            expected = {"content": recovery.contents[label], **{each: original[each] for each in PROPERTIES}}
            found = recovery.synced.get(label)
            assert found == expected, f"runbook: {label} comes back as {found}, and was {expected}"
            request = recovery.requests[label]
            assert request in self._requests_at(snapshot, label), f"runbook: {label} comes back with {request}"

    def _requests_at(self, snapshot, label):
        """Returns what the PVC requested when its backup began, which is a while before the snapshot."""
        requests = []
        for at, before in self.records.enlargements[snapshot.volume_id]:
            if at >= snapshot.at - HOUR:
                requests.append(before)
            if at > snapshot.at:
                return requests
        return [*requests, self.site.manifests()[label]["resources"]["requests"]["storage"]]

    def check_growth_is_backed_up(self, namespace, pvc):
        """For a PVC that was enlarged some time ago, although its next scheduled run may be hours away."""
        label = f"{namespace}/{pvc}"
        request = self.site.manifests()[label]["resources"]["requests"]["storage"]
        assert self.runbook.recover().requests[label] == request, f"growth: {label} has no backup with {request}"

    def _requests_cost_no_backup(self):
        for backup, until in self._kept_until.items():
            if self.site.clock.seconds < until:
                assert self.records.deleted_at(backup) is None, f"requests: {backup} was deleted"

    def _a_name_gives_no_backups(self):
        if self._of_earlier_owners:
            listed = {each["spec"]["backupID"] for each in self.site.all("RecoveryPoint")}
            assert not listed & self._of_earlier_owners, f"owner: a team sees {listed & self._of_earlier_owners}"

    def _other_teams_stay_protected(self):
        uncounted = self._uncounted_pvcs()
        for namespace, pvc in ORDERLY_PVCS:
            newest_at = self._newest_at(namespace, pvc)
            assert self._is_recent(newest_at), f"others: {namespace}/{pvc} {self._describe(newest_at)}"
            assert (namespace, pvc) not in uncounted, f"others: {namespace}/{pvc} does not count. {self.site.summary}"
        # The default policy has no hook, so this also fails if it doubles the team's policy.
        at = START + timedelta(seconds=self._newest_at("ledger", "tables"))
        freezes = [each for (pod, _), each in self.site.containers.freezes.items() if pod == "ledger-db"]
        assert any(each.since <= at <= each.until for each in freezes), f"others: ledger was not frozen at {at}"

    def _copies_outlast_their_originals(self):
        originals = set(self.records.committed(MAIN_BUCKET))
        for copy in self.records.committed(OFFSITE_BUCKET):
            original = replace(copy, bucket=MAIN_BUCKET)
            if original in originals and self.records.content_of(copy) is None:
                deleted_at = self.records.deleted_at(original)
                assert deleted_at is not None, f"copy: {copy} is gone, although its original was not deleted"
                delay = (self.records.deleted_at(copy) or self.site.clock.seconds) - deleted_at
                assert delay >= COPY_DELAY_SECONDS, f"copy: {copy} is gone {delay:.0f} s after its original"

    # What the status says.

    def _verdicts_of_the_cluster(self):
        """The status lists all other PVCs, as there are only a few."""
        status = self.site.summary
        names = self.site.bound_pvcs().keys() - _names(status.get("notProtected", ()))
        return [Verdict(PARENT, *each) for each in sorted(names)]

    def _verdicts_of_the_namespaces(self):
        verdicts = []
        for bank in self.site.all(BANK):
            namespace = bank["metadata"]["namespace"]
            for entry in bank["status"].get("protection", {}).get("pvcs", ()):
                if not entry.get("reason"):
                    verdicts.append(Verdict(BANK, namespace, entry["name"]))
        return verdicts

    def _uncounted_pvcs(self):
        """Returns the bound PVCs that are not excluded, and that the ClusterBackupBank does not count as protected."""
        counted = {(each.namespace, each.pvc) for each in self._verdicts_of_the_cluster()}
        return {each for each in self.site.bound_pvcs().keys() - counted if not self.site.is_excluded(*each)}

    def _verdicts(self):
        return [*self._verdicts_of_the_cluster(), *self._verdicts_of_the_namespaces()]

    def _unfounded_verdicts(self):
        return {each for each in self._verdicts() if not self._is_recent(self._newest_for(each))}

    def _verdicts_that_the_runbook_misses(self):
        def missed_by(recovery):
            return {each for each in self._verdicts() if not self._is_recent(self._recovered_at(each, recovery))}

        return missed_by(self.runbook.recover()) and missed_by(self.runbook.recover(afresh=True))

    def _explain_recovery(self, verdict):
        recovery = self.runbook.recover()
        pvc = f"the {verdict.source} counts {verdict.namespace}/{verdict.pvc}"
        found = self._describe(self._recovered_at(verdict, recovery))
        return f"runbook: {pvc}, but for a failover at {self.site.clock.now():%F %T} it {found}.\n{recovery.output}"

    def _explain(self, verdict):
        pvc = f"the {verdict.source} counts {verdict.namespace}/{verdict.pvc}"
        return f"protected: {pvc}, which {self._describe(self._newest_for(verdict))}"

    # What the records say.

    def _newest_for(self, verdict):
        return self._newest_at(verdict.namespace, verdict.pvc)

    def _recovered_at(self, verdict, recovery):
        """Returns the time of the data that the PVC gets back, if that is from its own volume."""
        content = recovery.contents.get(f"{verdict.namespace}/{verdict.pvc}")
        snapshot = self.records.snapshots.by_content.get(content)
        volume_id = self.site.bound_pvcs().get((verdict.namespace, verdict.pvc))
        return snapshot.at if snapshot and snapshot.volume_id == volume_id else -math.inf

    def _newest_at(self, namespace, pvc):
        """Returns the time of the newest snapshot of the PVC's volume that the namespace can restore."""
        volume_id = self.site.bound_pvcs().get((namespace, pvc))
        snapshots = filter(None, map(self.records.snapshot_in, self._backups_in_the_bank(namespace)))
        return max((each.at for each in snapshots if each.volume_id == volume_id), default=-math.inf)

    def _backups_in_the_bank(self, namespace):
        return [each for each in self.records.committed(MAIN_BUCKET) if each.prefix == f"production/{namespace}/"]

    def _is_recent(self, at):
        return self.site.clock.seconds - at <= OBJECTIVE_SECONDS

    def _describe(self, newest_at):
        if newest_at == -math.inf:
            return "has no backup"
        return f"has no backup after {START + timedelta(seconds=newest_at):%F %T}"
