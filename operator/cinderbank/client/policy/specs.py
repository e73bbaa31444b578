"""Builds a VolumeBackupPolicy from a user's choices, and computes its run times and its selection. Pure functions."""

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from glob import escape
from itertools import islice, pairwise

from cinderbank.api.view import VolumeBackup, VolumeBackupPolicy
from cinderbank.api.volume_backup_policy import VolumeBackupPolicySpec, VolumePattern
from cinderbank.bank.layout import is_uuid
from cinderbank.client.root_disks import is_root_disk
from cinderbank.errors import InvalidSpec
from cinderbank.facts import VolumeFacts
from cinderbank.kube.objects import VOLUME_BACKUP_POLICY, Raw
from cinderbank.model import API_VERSION, parse_duration
from cinderbank.policy.volume_selection import POLICY_LABEL, REPEAT_LABEL, RUN_LABEL, VOLUME_LABEL, Pattern
from cinderbank.text.durations import format_spec_duration

EXCLUSION_FIELDS = ("exclude", "excludeEphemeral")
"""The fields of a selector that select nothing."""
DAILY_SCHEDULE = "0 2 * * *"
RPO_MARGIN = timedelta(hours=2)
"""Extra time for a backup to complete, and for the day on which the clocks go back."""


def selector_of(volumes: Sequence[str], *, are_patterns: bool = True) -> Raw:
    """Return the selector for names and ids of volumes. A name also selects a restored volume that takes it over."""
    ids = [each.lower() for each in volumes if is_uuid(each.lower())]
    names = [each if are_patterns else escape(each) for each in volumes if not is_uuid(each.lower())]
    return {field: found for field, found in (("volumeIDs", ids), ("volumeNames", names)) if found}


def parse_labels(given: str) -> dict[str, str]:
    """Parse LABEL=VALUE,... Raises InvalidSpec."""
    found = [re.fullmatch(r"\s*([\w./-]+)==?([\w.-]*)\s*", each) for each in given.split(",")]
    if not all(found):
        raise InvalidSpec(
            f"{given!r} is not LABEL=VALUE. A policy selects PVCs by labels: kubectl label pvc NAME backup=nightly"
        )
    return {each[1]: each[2] for each in found if each}


def policy_spec(
    selector: Raw, schedule: str, time_zone: str, retention: Mapping[str, object], bank: str, credentials: Raw
) -> Raw:
    """Build a policy's spec. `retention` has fields such as keepDaily; without any, all backups are kept."""
    template = {"spec": {"bankRef": {"name": bank}, "cloudCredentialsRef": dict(credentials)}}
    spec = {"schedule": schedule, "timeZone": time_zone, "selector": selector, "template": template}
    return spec | ({"retention": dict(retention)} if retention else {})


def policy_body(name: str, spec: Raw) -> Raw:
    return {"apiVersion": API_VERSION, "kind": VOLUME_BACKUP_POLICY, "metadata": {"name": name}, "spec": spec}


def next_runs(spec: Raw, now: datetime, count: int = 3) -> list[datetime]:
    """Return the next scheduled times, in the policy's time zone and without jitter. Raises InvalidSpec for a spec that
    the API server would accept, but with which the policy would not be Ready."""
    parsed = VolumeBackupPolicySpec.read(spec, "spec")
    parsed.retention.to_domain()
    if parsed.rpo:
        parse_duration(parsed.rpo, "spec.rpo")
    timetable = parsed.to_rules("").timetable
    return [each.astimezone(timetable.zone) for each in islice(timetable.times_after(now), count)]


def default_rpo(spec: Raw) -> str | None:
    """Return the longest time between two runs plus `RPO_MARGIN`, or None if that exceeds 30 days."""
    runs = next_runs(spec | {"timeZone": "Etc/UTC"}, datetime.now(UTC), 200)
    longest = max(later - earlier for earlier, later in pairwise(runs)) + RPO_MARGIN
    return format_spec_duration(longest, "h m") if longest <= timedelta(days=30) else None


def pattern_of(asked: VolumePattern | None) -> Pattern:
    """Convert a spec's pattern to a `Pattern`, without PVCs and servers, whose volumes only the operator looks up."""
    return Pattern(frozenset(asked.volume_ids), asked.volume_names, asked.metadata) if asked else Pattern()


def policies_by_volume(
    policies: Iterable[Raw], backups: Iterable[Raw], volumes: Sequence[VolumeFacts]
) -> dict[str, list[str]]:
    """Return the names of the policies that select each volume. PVCs and servers come from the status and last run."""
    runs: dict[str, dict[str, set[str]]] = defaultdict(lambda: defaultdict(set))
    for labels in (VolumeBackup(raw).metadata.labels for raw in backups):
        if {POLICY_LABEL, RUN_LABEL, VOLUME_LABEL} <= labels.keys() and REPEAT_LABEL not in labels:
            runs[labels[POLICY_LABEL]][labels[RUN_LABEL]].add(labels[VOLUME_LABEL])
    found: dict[str, list[str]] = defaultdict(list)
    for policy in map(VolumeBackupPolicy, policies):
        name, selector = policy.metadata.name, policy.spec.selector
        selected = {each.volume_id for each in policy.status.volumes}
        selected.update(policy.status.selected_volume_ids or ())
        # An operator before 0.6.0 lists only some of the volumes.
        if (
            len(selected) < policy.status.volumes_selected
            and runs[name]
            and (not selector or selector.persistent_volume_claims or selector.remaining_pvcs or selector.servers)
        ):
            selected |= runs[name][max(runs[name])] - {each.volume_id for each in policy.status.lost_volumes or ()}
        include, exclude = pattern_of(selector), pattern_of(selector and selector.exclude)
        excludes_servers = selector and selector.exclude and selector.exclude.servers
        for each in volumes:
            if is_root_disk(each.id, each.name):
                is_selected = each.id in selected and selector and selector.servers and selector.servers.root_disks
            elif selector and selector.exclude_ephemeral:
                is_selected = each.id in selected  # Cinder does not show who owns a PVC
            elif excludes_servers:
                is_selected = each.id in selected  # nor the name of a server
            else:
                is_selected = each.id in selected or include.matches(each)
            if is_selected and not exclude.matches(each):
                found[each.id].append(name)
    return found
