"""What a policy learns from its bank and from Cinder about the past: backups without an object, and volumes that are gone."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime

from cinderbank import lineage
from cinderbank.api.bank_conditions import SITE_SHARED
from cinderbank.api.view import BackupBank
from cinderbank.api.volume_backup import BackupSet
from cinderbank.api.volume_backup_policy import MOST_GONE
from cinderbank.backup.server_metadata import Server
from cinderbank.backup.sets import MOST_MEMBERS, SET_TAG
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.owners import OwnerScan
from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.ownership import Ownership
from cinderbank.controllers.policy.backup_presence import present
from cinderbank.controllers.policy.objects import PolicyObjects, open_cloud
from cinderbank.controllers.policy.status import Recalled, Tick
from cinderbank.errors import CinderbankError, InvalidSpec, Unavailable
from cinderbank.facts import BackupId, VolumeFacts, VolumeId
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_BACKUP
from cinderbank.kube.paths import object_path
from cinderbank.lineage import NOT_OWNER
from cinderbank.policy.adoption import Left, Owner, group_of, group_of_policy, left_of, outlived, silent_at
from cinderbank.policy.coverage import Coverage
from cinderbank.policy.deleted_volumes import may_expire
from cinderbank.policy.retention import Retention
from cinderbank.policy.schedule import RunRules
from cinderbank.policy.volume_selection import REPEAT_LABEL, labels_of
from cinderbank.ports.bank import BackupDescription

BATCH = 20
"""Maximum number of backups that one tick adopts, and of volumes that it asks Cinder about."""


def recall(
    context: Context,
    objects: PolicyObjects,
    tick: Tick,
    rules: RunRules,
    retention: Retention,
    volumes: Sequence[VolumeFacts],
    selected: Sequence[VolumeFacts],
) -> Recalled:
    """Finds the backups of the policy that have no object, and adopts some if it asks for that. Errors are returned."""
    found, asked = Recalled(), tick.spec.retention
    try:
        bank = present(context.open_bank(tick.key.namespace, tick.spec.template.spec.bank_ref.name).bank)
        quiet_at = silent_at(rules, tick.children) if asked.adopt == "Prune" else None
        since = max(tick.since, quiet_at) if quiet_at is not None and quiet_at <= tick.now else tick.since
        seen = context.surveys.of(bank, context.inventory, tick.now, since)
        survey, as_of = seen.survey, seen.survey.as_of
        if as_of is None or as_of < min(tick.since, tick.now):
            return Recalled(is_reading=seen.has_read)
        survey.forget(each.stored[1] for each in tick.children if each.stored)
        owner = _owner(context, tick, volumes, selected)
        groups = {"", group_of_policy(owner.name), group_of(owner.backup_name or "")}
        left = left_of(owner, bank.site, (each for group in groups for each in survey.group(group)))
        found = Recalled(left, is_reading=seen.has_read)
        quiet_at = silent_at(rules, (*tick.children, *left.ours))
        if asked.adopt is None or quiet_at is None:
            return found
        _require_alone(context, tick)
        found = replace(found, is_alone=as_of >= quiet_at)
        held = outlived(retention, left.ours, tick.children, rules.timetable.zone)
        return replace(found, adopted=_adopt(context, objects, tick, bank, survey, left, held))
    except CinderbankError as error:
        return replace(found, error=error)


def _owner(context: Context, tick: Tick, volumes: Sequence[VolumeFacts], selected: Sequence[VolumeFacts]) -> Owner:
    key, others = tick.key, context.inventory.of_namesakes(tick.key)
    own = {*(each.id for each in selected), *(each.volume_id for each in tick.children)}
    known = own | _sources(selected)
    contested = known if others is None else others | _sources(each for each in volumes if each.id in others)
    return Owner(key.namespace, key.name, tick.spec.template.spec.backup_name, known, contested, known - own)


def _sources(volumes: Iterable[VolumeFacts]) -> set[VolumeId]:
    marks = lineage.ORIGIN, lineage.RESTORED_FROM
    return {VolumeId(each.metadata[mark]) for each in volumes for mark in marks if mark in each.metadata}


def _require_alone(context: Context, tick: Tick) -> None:
    name = tick.spec.template.spec.bank_ref.name
    if BackupBank(context.api.get(object_path(BACKUP_BANK, tick.key.namespace, name))).holds(SITE_SHARED):
        raise InvalidSpec(
            f"another operator writes to BackupBank {name} with the same site name, and may depend on the earlier"
            " backups: none is adopted, and no adopted one is deleted. Its SiteShared condition explains what to do",
            reason="SiteNameShared",
        )
    ownership = Ownership(context, tick.key.namespace, name)
    if why := ownership.other_writer or ownership.concurrent_writer:
        raise InvalidSpec(f"no earlier backup is adopted, and no adopted one is deleted: {why}", reason=NOT_OWNER)


def _adopt(
    context: Context,
    objects: PolicyObjects,
    tick: Tick,
    bank: StoredBank,
    survey: OwnerScan,
    left: Left,
    held: Collection[str],
) -> int:
    """Returns the number of new VolumeBackups. Those to hold come first: among fewer backups they would not stand out."""
    taken = {each.name for each in tick.children}
    free = {each.name: each for each in left.ours if each.name not in taken}
    due = sorted(free.values(), key=lambda each: (each.name in held, each.run_at), reverse=True)[:BATCH]
    stored = context.inventory.committed(bank.site) if due else ()
    runs = Counter(each.run_at for each in (*left.ours, *tick.children))
    for child in due:
        backup_id = BackupId(child.uid)
        about = None if backup_id in stored else bank.find(backup_id, bank.site)
        if about is None:
            survey.forget([backup_id])
            continue
        repeat = {} if child.attempt is None else {REPEAT_LABEL: child.attempt.to_label()}
        labels = labels_of(tick.key.name, child.volume_id, child.run_at)
        spec = _spec(tick, about, runs[child.run_at]) | {"hold": child.name in held}
        others = tick.spec.template.to_labels() | repeat
        objects.create(VOLUME_BACKUP, tick.key, child.name, others, labels, spec, lineage.run_tags(about.tags))
    if due:
        count = sum(each.name in held for each in due)
        holds = f"; {count} are held, because the retention rules would already have deleted them" if count else ""
        context.events.say(
            tick.raw, "BackupsAdopted", f"{len(due)} backups in the bank are adopted as VolumeBackups{holds}"
        )
    return len(due)


def _spec(tick: Tick, about: BackupDescription, run_size: int) -> dict[str, object]:
    """Never with the template's deletionPolicy, hooks or copies: the object only describes what the bank has."""
    template, tags = tick.spec.template.spec, about.tags
    own = [(k, v) for k, v in tags.items() if 0 < len(k) <= 63 and len(v) <= 255 and not k.startswith("cinderbank.io/")]
    spec: dict[str, object] = {
        "source": {"volumeID": about.volume_id},
        "backupID": about.backup_id,
        "cloudCredentialsRef": template.cloud_credentials_ref.dump(),
        "bankRef": template.bank_ref.dump(),
        "tags": dict(own[:32]),
    }
    if about.backup_name:
        spec["backupName"] = about.backup_name[:255]
    if lineage.SERVER_ID_TAG not in tags and (server := Server.from_text(about.server)) is not None:
        spec["server"] = server.dump()
    if SET_TAG in tags:
        # An earlier release did not record the size; that of the run is never too small.
        size = tags.get(lineage.SET_SIZE_TAG, "")[:3]
        with suppress(InvalidSpec):
            asked = {"name": tags[SET_TAG], "size": int(size) if size.isdecimal() else min(run_size, MOST_MEMBERS)}
            spec["set"] = BackupSet.read(asked, "spec.set").dump()
    return spec


def gone_since(
    context: Context, tick: Tick, volumes: Sequence[VolumeFacts], coverage: Coverage
) -> dict[VolumeId, datetime]:
    """Returns the volumes whose backups will expire, and when Cinder first said that they are gone."""
    cloud = open_cloud(context, tick.project)
    missing = may_expire(volumes, tick.children, coverage, cloud.project)
    known = {each.volume_id: min(each.since_time, tick.now) for each in tick.before.gone_volumes or ()}
    found = {each: known[each] for each in missing if each in known}
    new = [each for each in missing if each not in known][: min(BATCH, MOST_GONE - len(found))]
    return found | {each: tick.now.replace(microsecond=0) for each in new if cloud.cinder.find_volume(each) is None}


def confirm_gone(context: Context, tick: Tick, volumes: Collection[VolumeId]) -> None:
    """Asks Cinder once more, just before backups are deleted. Raises Unavailable if it has one of the volumes."""
    for each in volumes:
        if open_cloud(context, tick.project).cinder.find_volume(each) is not None:
            message = f"Cinder does not list volume {each}, but the volume exists; its backups do not expire"
            raise Unavailable(message, reason="NotConfirmed")
