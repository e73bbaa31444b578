"""Builds a VolumeBackupPolicy from what a user has chosen, and tells when it would run. Pure functions."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from glob import escape
from itertools import islice

from cinderbank.api.volume_backup_policy import VolumeBackupPolicySpec
from cinderbank.bank.layout import is_uuid
from cinderbank.kube.objects import VOLUME_BACKUP_POLICY, Raw
from cinderbank.model import API_VERSION

NIGHTLY = "0 2 * * *"


def selector_of(volumes: Sequence[str], *, are_patterns: bool = True) -> Raw:
    """Returns the selector for names and ids of volumes. A name also selects a restored volume that takes it over."""
    ids = [each.lower() for each in volumes if is_uuid(each.lower())]
    names = [each if are_patterns else escape(each) for each in volumes if not is_uuid(each.lower())]
    return {field: found for field, found in (("volumeIDs", ids), ("volumeNames", names)) if found}


def policy_spec(
    selector: Raw, schedule: str, time_zone: str, retention: Mapping[str, object], bank: str, credentials: Raw
) -> Raw:
    """`retention` has fields of spec.retention, such as keepDaily. Without any, all backups are kept."""
    template = {"spec": {"bankRef": {"name": bank}, "cloudCredentialsRef": dict(credentials)}}
    spec = {"schedule": schedule, "timeZone": time_zone, "selector": selector, "template": template}
    return spec | ({"retention": dict(retention)} if retention else {})


def policy_body(name: str, spec: Raw) -> Raw:
    return {"apiVersion": API_VERSION, "kind": VOLUME_BACKUP_POLICY, "metadata": {"name": name}, "spec": spec}


def next_runs(spec: Raw, now: datetime, count: int = 3) -> list[datetime]:
    """Returns the next scheduled times, in the policy's time zone and without jitter. Raises InvalidSpec for a spec that
    the API server would accept, but with which the policy would not be Ready."""
    read = VolumeBackupPolicySpec.read(spec, "spec")
    read.retention.to_domain()
    timetable = read.to_rules("").timetable
    return [each.astimezone(timetable.zone) for each in islice(timetable.times_after(now), count)]
