"""Takes a claim back to one backup, and other claims to the same run, with the set that `restore --replace` creates."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime

from cinderbank.api.run_status import shown_bytes
from cinderbank.bank.catalog.name_resolution import SAME_RUN
from cinderbank.client.advice import Problem
from cinderbank.client.cluster import Cluster, credentials_named, title
from cinderbank.client.creation import create_once
from cinderbank.client.pvc import lookup
from cinderbank.client.pvc.swaps import History, digest, members, replacing
from cinderbank.client.restore import common_run
from cinderbank.client.restore.common_run import format_names
from cinderbank.client.restore.dry_run import Planned, plan, quota_warning
from cinderbank.errors import InvalidSpec, SourceGone
from cinderbank.kube.objects import VOLUME_RESTORE, Raw
from cinderbank.lineage import CLAIM_NAME_TAG, CLAIM_NAMESPACE_TAG
from cinderbank.model import ObjectName
from cinderbank.restore.pvc_state import MOST_MEMBERS
from cinderbank.ui.lists import Lists, Row
from cinderbank.ui.plans import Mutation, Plan, Right, done, suggested_credentials


class RollBack(Mutation):
    bank: ObjectName
    site: str
    backup_id: str
    credentials: str = ""
    others: str = ""
    """More claims, with spaces or commas between them."""

    def rights(self) -> Sequence[Right]:
        return [("create", VOLUME_RESTORE), ("delete", VOLUME_RESTORE)]  # the plan deletes its dry runs

    def suggestions(self, cluster: Cluster, lists: Lists) -> Raw:
        """Volumes that a hook has frozen together need each other."""
        row = self._row(lists)
        others = sorted(self._run(lists, row).keys() - {self._claim(row)}) if row["consistent"] is not None else []
        return {"credentials": suggested_credentials(cluster, self.bank, row["name"]), "others": " ".join(others)}

    def plan(self, cluster: Cluster, lists: Lists) -> Plan | Problem:
        row = self._row(lists)
        claims = list(dict.fromkeys((self._claim(row), *self.others.replace(",", " ").split())))
        if len(claims) > MOST_MEMBERS:
            raise InvalidSpec(f"these are {len(claims)} claims, and one restart swaps at most {MOST_MEMBERS}")
        history, volumes = History(cluster.all(VOLUME_RESTORE)), lookup.volumes_of_claims(cluster)
        history.require_free(claims, None)
        run = self._run(lists, row)
        plans = plan(cluster, {it: replacing(self._spec(row, it, run), it, volumes.get(it, "")) for it in claims})
        for each in plans:
            if problem := each.problem:
                return replace(problem, message=f"claim {each.label}: {problem.message}")
        if apart := [each.label for each in plans if common_run.run_of(each) != common_run.run_of(plans[0])]:
            raise InvalidSpec(
                f"the run of this backup has no usable backup of {format_names(apart)}. Choose another backup, or fewer claims",
                reason="NoCommonRun",
            )
        newer = lists.warnings.get((self.namespace, self.bank, self.site, self.backup_id), ())
        plans = [each.noting(common_run.apart(plans)) for each in (plans[0].noting(newer), *plans[1:])]
        specs = {each.label: each.body["spec"] for each in plans}
        order = digest(sorted(claims), self.backup_id)
        bodies = members(history.new_set_name(order, specs), order, specs)
        first = bodies[claims[0]]

        def start() -> Raw:
            present = History(cluster.all(VOLUME_RESTORE))
            present.require_free(claims, present.swap_of(first["metadata"]["name"]))
            created = [title(create_once(cluster, each)) for each in bodies.values()]
            return done(
                f"Created {format_names(created)}.", "activity", first["metadata"]["name"] if len(created) == 1 else ""
            )

        pods = [each.name for each in lookup.users_of(cluster, claims)]
        lines = _lines(plans, volumes) | {
            "Pods that restart": format_names(pods) or "none",
            "To go back": f"cinderbank restore --undo {title(first)} -n {self.namespace}",
        }
        left = sorted(run.keys() - claims)
        effect = (
            "The data is restored while the Pods run. Then they restart on the new volumes. The present ones are kept."
            " The first backup of a new volume is a full backup."
        )
        return Plan(lines, effect, start, list(_warnings(plans, left)))

    def _row(self, lists: Lists) -> Row:
        wanted = self.namespace, self.bank, self.site, self.backup_id
        for row in lists.rows["backups"]:
            if (row["namespace"], row["bank"], row["site"], row["backupID"]) == wanted:
                if not self._claim(row):
                    raise InvalidSpec(f"backup {self.backup_id} is not of a claim of namespace {self.namespace}")
                if row["fault"]:
                    raise InvalidSpec(f"backup {self.backup_id} cannot be used ({row['fault']}); choose another one")
                return row
        raise SourceGone(f"bank {self.namespace}/{self.bank} shows no backup {self.backup_id!r} of site {self.site!r}")

    def _claim(self, row: Row) -> str:
        """Empty unless the backup is of a claim of this namespace."""
        namespace, _, name = str(row["claim"]).partition("/")
        return name if namespace == self.namespace else ""

    def _run(self, lists: Lists, row: Row) -> dict[str, Row]:
        """The backups of claims that the page knows of this backup's run, by claim."""
        fields = "namespace", "bank", "site", "run"
        same = (it for it in lists.rows["backups"] if row["run"] and all(it[each] == row[each] for each in fields))
        return {claim: each for each in (*same, row) if (claim := self._claim(each))}

    def _spec(self, row: Row, claim: str, run: Mapping[str, Row]) -> Raw:
        if claim in run and not run[claim]["fault"]:
            source: Raw = {"backupID": run[claim]["backupID"], "site": self.site}
        else:  # the catalogue may leave it out
            tags = {CLAIM_NAMESPACE_TAG: self.namespace, CLAIM_NAME_TAG: claim}
            until = datetime.fromtimestamp(row["time"], UTC) + SAME_RUN
            source = {"selector": {"site": self.site, "tags": tags, "asOf": until.isoformat()}}
        bank = {"bankRef": {"name": self.bank}, **source}
        return {"source": {"bank": bank}, "cloudCredentialsRef": credentials_named(self.credentials)}


def _lines(plans: Sequence[Planned], volumes: Mapping[str, str]) -> dict[str, object]:
    return {
        "Claims": [f"{each.label}, now on {volumes.get(each.label) or 'no volume'}" for each in plans],
        "Cloud": plans[0].cloud,
        "Data as of": plans[0].resolved.snapshot_at,
        "To transfer": shown_bytes(sum(each.row["transferBytes"] for each in plans)),
    }


def _warnings(plans: Sequence[Planned], left: Sequence[str]) -> Iterator[str]:
    for each in plans:
        yield from each.warnings
    yield from filter(None, [quota_warning(plans)])
    if left:
        yield f"The same run has backed up other claims, which keep their present data: {format_names(left)}."
