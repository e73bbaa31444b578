"""The mutations of an existing policy: run now, suspend, resume and edit."""

import secrets
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime

from pydantic import Field

from cinderbank.api.suspension import reports_suspension
from cinderbank.api.view import VolumeBackupPolicy, raw_json, view_as
from cinderbank.api.volume_backup_policy import VolumeBackupPolicySpec
from cinderbank.client.cluster import Cluster, title
from cinderbank.client.policy.descriptions import describe_policy
from cinderbank.client.policy.specs import next_runs
from cinderbank.client.policy.updates import change_policy, change_warnings, require_lasting_change
from cinderbank.errors import Conflict, InvalidSpec, SourceGone
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_BACKUP_POLICY, Raw
from cinderbank.kube.summaries import child_of, is_default_policy
from cinderbank.model import ObjectName
from cinderbank.policy.clock_jumps import with_plausible_times
from cinderbank.policy.cluster_rules import ClusterRules, kept_by_clusters
from cinderbank.policy.retention import RetentionReason, backups_in_kept_groups, evaluate_retention, has_schedule
from cinderbank.policy.volume_selection import POLICY_LABEL, PolicyBackupState
from cinderbank.text.time_format import format_time
from cinderbank.ui.lists import Lists
from cinderbank.ui.plans import KindPermission, Mutation, MutationPlan, done_response
from cinderbank.ui.policy_form import form_of, with_form

_OPEN_AGAIN = "Close this dialog and open it again."


class _PolicyMutation(Mutation):
    name: ObjectName

    def permissions(self) -> Sequence[KindPermission]:
        return [("patch", VOLUME_BACKUP_POLICY)]

    def load(self, cluster: Cluster) -> Raw:
        if (raw := cluster.get(VOLUME_BACKUP_POLICY, self.name)) is None:
            raise SourceGone(f"namespace {self.namespace} has no policy {self.name!r} any more")
        return raw


def _plan_change(
    cluster: Cluster, raw: Raw, spec: Raw, lines: Mapping[str, object], effect: str, verb: str, warnings: Iterable[str]
) -> MutationPlan:
    require_lasting_change(raw, spec)

    def start() -> Raw:
        try:
            change_policy(cluster, raw, spec)
        except Conflict as error:  # retrying this plan cannot succeed
            raise InvalidSpec(f"{error.message}. {_OPEN_AGAIN}") from None
        return done_response(f"{verb} {title(raw)}.")

    return MutationPlan(lines, effect, start, [*change_warnings(raw, spec), *warnings])


def _summary_lines(spec: Raw) -> dict[str, str]:
    found = view_as(VolumeBackupPolicySpec, spec)
    return describe_policy(found) | {"RPO": found.rpo or "no limit", "Bank": found.template.spec.bank_ref.name}


def format_next_runs(spec: Raw) -> list[str]:
    """Format the times of a policy's next runs. Raises InvalidSpec if the spec would not work."""
    runs = [format_time(each, each.tzinfo) for each in next_runs(spec, datetime.now(UTC))]
    return ["none while it is suspended"] if spec.get("suspend") else runs


def _readiness_warnings(policy: VolumeBackupPolicy) -> Iterator[str]:
    if (ready := policy.condition("Ready")).status == "False" and ready.reason != "Suspended":
        yield f"The policy is not Ready ({ready.reason}): {ready.message}"


class RunNow(_PolicyMutation):
    def plan(self, cluster: Cluster, lists: Lists) -> MutationPlan:
        policy = VolumeBackupPolicy(raw := self.load(cluster))
        if reports_suspension(policy):
            raise InvalidSpec(f"namespace {self.namespace} is suspended, so no policy runs (docs/suspend.md)")
        cluster.require_writable([dict(raw_json(policy.spec.template.spec))])
        spec = raw["spec"] | {"trigger": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}-{secrets.token_hex(2)}"}
        lines = {**_summary_lines(spec), "Hooks that run": [it.name for it in policy.spec.template.spec.hooks or ()]}
        warnings = [*_readiness_warnings(policy)]
        if policy.spec.trigger and policy.spec.trigger != policy.status.last_trigger:
            warnings.append("The previously requested run has not created its backups yet.")
        effect = "The policy backs up its volumes now, and then applies its retention rules."
        if policy.spec.suspend:
            effect += " It stays suspended."
        return _plan_change(cluster, raw, spec, lines, effect, "Requested a run of", warnings)


class Suspend(_PolicyMutation):
    def plan(self, cluster: Cluster, lists: Lists) -> MutationPlan:
        if VolumeBackupPolicy(raw := self.load(cluster)).spec.suspend:
            raise InvalidSpec(f"{title(raw)} is already suspended")
        effect = "No scheduled run starts until you resume the policy. Running backups finish, and retention continues."
        return _plan_change(
            cluster, raw, raw["spec"] | {"suspend": True}, _summary_lines(raw["spec"]), effect, "Suspended", ()
        )


class Resume(_PolicyMutation):
    def plan(self, cluster: Cluster, lists: Lists) -> MutationPlan:
        policy = VolumeBackupPolicy(raw := self.load(cluster))
        if not policy.spec.suspend:
            raise InvalidSpec(f"{title(raw)} is not suspended")
        spec = raw["spec"] | {"suspend": False}
        lines = {**_summary_lines(spec), "Next runs": format_next_runs(spec)}
        effect = "The policy runs on its schedule again. It does not make up for the runs that it has skipped."
        return _plan_change(cluster, raw, spec, lines, effect, "Resumed", _readiness_warnings(policy))


class Edit(_PolicyMutation):
    version: str = ""
    """The version of the policy from which the form was filled."""
    form: dict[str, str] = Field(default_factory=dict)

    def suggestions(self, cluster: Cluster, lists: Lists) -> Raw:
        raw = self.load(cluster)
        return {"version": _version(raw), "form": form_of(raw["spec"])}

    def plan(self, cluster: Cluster, lists: Lists) -> MutationPlan:
        if self.version != _version(raw := self.load(cluster)):
            raise InvalidSpec(f"{title(raw)} was changed by somebody else after you opened this form. {_OPEN_AGAIN}")
        if (spec := with_form(raw["spec"], self.form)) == raw["spec"]:
            raise InvalidSpec("The form has no changes.")
        runs, before = format_next_runs(spec), _summary_lines(raw["spec"])
        lines = {
            label: [text] if text == before[label] else [text, f"(was: {before[label]})"]
            for label, text in _summary_lines(spec).items()
        }
        effect = "The change applies at once. All other settings of the policy stay as they are."
        return _plan_change(
            cluster, raw, spec, lines | {"Next runs": runs}, effect, "Changed", self._deletion_warnings(cluster, spec)
        )

    def _deletion_warnings(self, cluster: Cluster, spec: Raw) -> Iterator[str]:
        """Estimate what the new retention deletes. Only the operator knows the selected volumes and stored backups."""
        parsed = VolumeBackupPolicySpec.read(spec, "spec")
        if parsed.retention.dry_run:
            return
        now = datetime.now(UTC)
        objects = cluster.all(VOLUME_BACKUP, f"{POLICY_LABEL}={self.name}")
        children = with_plausible_times(filter(None, map(child_of, objects)), now)
        rules = replace(
            parsed.retention.to_domain(),
            now=now,
            has_schedule=has_schedule(children, is_suspended=parsed.suspend),
            prunes_adopted=parsed.retention.adopt == "Prune",
        )
        zone, lineages = parsed.to_rules("").timetable.zone, {each.volume_id: each.volume_id for each in children}
        needed = kept_by_clusters(_cluster_rules(cluster, parsed, now), children, lineages)
        needed |= backups_in_kept_groups(rules, children, zone, lineages)
        verdicts = evaluate_retention(rules, children, zone, needed=needed)
        good = [each for each in verdicts if each.child.state is PolicyBackupState.GOOD]
        if deleted := sum(not each.kept or RetentionReason.DELETES_LIMITED in each.why for each in good):
            yield f"About {deleted} of the {len(good)} backups of this policy will be deleted from the bank."


def _cluster_rules(cluster: Cluster, spec: VolumeBackupPolicySpec, now: datetime) -> list[ClusterRules]:
    """Return the rules of the policy's ClusterBackupBank from its default policy, which a team may read."""
    name = spec.template.spec.cloud_credentials_ref.cluster_bank
    raw = cluster.get(VOLUME_BACKUP_POLICY, name) if name else None
    if name is None or raw is None or not is_default_policy(raw):
        return []
    default = VolumeBackupPolicySpec.read(raw["spec"], "spec")
    return [ClusterRules(name, replace(default.retention.to_domain(), now=now), default.to_rules("").timetable.zone)]


def _version(raw: Raw) -> str:
    return f"{raw['metadata']['uid']}/{raw['metadata']['generation']}"
