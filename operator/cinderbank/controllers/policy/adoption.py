"""Finds a policy's orphans, which are backups in the bank without a VolumeBackup, and its volumes that are gone."""

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime

from cinderbank import lineage
from cinderbank.api.bank_conditions import SITE_SHARED
from cinderbank.api.view import BackupBank
from cinderbank.api.volume_backup import BackupSet
from cinderbank.api.volume_backup_policy import MAX_GONE_VOLUMES
from cinderbank.backup.server_metadata import ServerDescription
from cinderbank.backup.sets import MAX_SET_MEMBERS
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.owners import OwnerScan
from cinderbank.controllers.context.clients import Context
from cinderbank.controllers.ownership import Ownership
from cinderbank.controllers.policy.backup_presence import require_live
from cinderbank.controllers.policy.objects import PolicyObjects, open_cloud
from cinderbank.controllers.policy.status import OrphanSearch, ValidPolicy
from cinderbank.errors import CinderbankError, InvalidSpec, Unavailable
from cinderbank.facts import BackupId, VolumeFacts, VolumeId
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_BACKUP
from cinderbank.kube.paths import object_path
from cinderbank.lineage import NOT_OWNER, SET_TAG
from cinderbank.policy.adoption import (
    OrphanedBackups,
    PolicyIdentity,
    find_orphaned_backups,
    find_probably_held,
    name_prefix_of,
    name_prefix_of_policy,
    previous_owner_deadline,
)
from cinderbank.policy.cluster_rules import ClusterRules
from cinderbank.policy.coverage import Coverage
from cinderbank.policy.deleted_volumes import expiry_candidates
from cinderbank.policy.retention import RetentionRules
from cinderbank.policy.schedule import RunRules
from cinderbank.policy.volume_selection import REPEAT_LABEL, child_labels
from cinderbank.ports.bank import BackupDescription

ADOPTION_BATCH_SIZE = 20
"""Maximum number of backups that one reconciliation adopts, and of volumes that it looks up in Cinder."""


def find_and_adopt_orphans(
    context: Context,
    objects: PolicyObjects,
    state: ValidPolicy,
    rules: RunRules,
    retention: RetentionRules,
    volumes: Sequence[VolumeFacts],
    selected: Sequence[VolumeFacts],
    clusters: Sequence[ClusterRules] = (),
) -> OrphanSearch:
    """Find the policy's backups that have no VolumeBackup; adopt a batch if the spec says so. Errors are returned."""
    result, spec = OrphanSearch(), state.spec.retention
    try:
        bank = require_live(context.open_bank(state.key.namespace, state.spec.template.spec.bank_ref.name).bank)
        quiet_at = previous_owner_deadline(rules, state.children) if spec.adopt == "Prune" else None
        since = max(state.since, quiet_at) if quiet_at is not None and quiet_at <= state.now else state.since
        cached = context.owner_cache.of(bank, context.inventory, state.now, since)
        scan, as_of = cached.survey, cached.survey.as_of
        if as_of is None or as_of < min(state.since, state.now):
            return OrphanSearch(is_reading=cached.has_read)
        scan.forget(each.stored[1] for each in state.children if each.stored)
        owner = _policy_owner(context, state, volumes, selected)
        groups = {"", name_prefix_of_policy(owner.name), name_prefix_of(owner.backup_name or "")}
        orphans = find_orphaned_backups(owner, bank.site, (each for group in groups for each in scan.group(group)))
        result = OrphanSearch(orphans, is_reading=cached.has_read)
        quiet_at = previous_owner_deadline(rules, (*state.children, *orphans.ours))
        if spec.adopt is None or quiet_at is None:
            return result
        _require_sole_writer(context, state)
        result = replace(result, is_alone=as_of >= quiet_at)
        left = [replace(each, bank=state.spec.template.spec.bank_ref.name) for each in orphans.ours]
        held = find_probably_held(retention, left, state.children, rules.timetable.zone, clusters)
        return replace(result, adopted=_adopt_orphans(context, objects, state, bank, scan, orphans, held))
    except CinderbankError as error:
        return replace(result, error=error)


def _policy_owner(
    context: Context, state: ValidPolicy, volumes: Sequence[VolumeFacts], selected: Sequence[VolumeFacts]
) -> PolicyIdentity:
    key, others = state.key, context.inventory.of_namesakes(state.key)
    own = {*(each.id for each in selected), *(each.volume_id for each in state.children)}
    known = own | _ancestor_ids(selected)
    contested = known if others is None else others | _ancestor_ids(each for each in volumes if each.id in others)
    return PolicyIdentity(key.namespace, key.name, state.spec.template.spec.backup_name, known, contested, known - own)


def _ancestor_ids(volumes: Iterable[VolumeFacts]) -> set[VolumeId]:
    keys = lineage.ORIGIN, lineage.RESTORED_FROM
    return {VolumeId(each.metadata[key]) for each in volumes for key in keys if key in each.metadata}


def _require_sole_writer(context: Context, state: ValidPolicy) -> None:
    name = state.spec.template.spec.bank_ref.name
    if BackupBank(context.api.get(object_path(BACKUP_BANK, state.key.namespace, name))).holds(SITE_SHARED):
        raise InvalidSpec(
            f"another operator writes to BackupBank {name} with the same site name, and may depend on the earlier"
            " backups: none is adopted, and no adopted one is deleted. Its SiteShared condition explains what to do",
            reason="SiteNameShared",
        )
    ownership = Ownership(context, state.key.namespace, name)
    if reason := ownership.other_writer or ownership.concurrent_writer:
        raise InvalidSpec(f"no earlier backup is adopted, and no adopted one is deleted: {reason}", reason=NOT_OWNER)


def _adopt_orphans(
    context: Context,
    objects: PolicyObjects,
    state: ValidPolicy,
    bank: StoredBank,
    scan: OwnerScan,
    orphans: OrphanedBackups,
    held: Collection[str],
) -> int:
    """Create VolumeBackups for a batch of orphans, and return its size. Those in `held` get spec.hold. They come first,
    because among fewer orphans they would no longer be recognized as having outlived the retention rules."""
    taken = {it.name for it in state.children}
    by_name = {it.name: it for it in orphans.ours if it.name not in taken}
    batch = sorted(by_name.values(), key=lambda it: (it.name in held, it.run_at), reverse=True)[:ADOPTION_BATCH_SIZE]
    committed = context.inventory.committed(bank.site) if batch else ()
    runs = Counter(it.run_at for it in (*orphans.ours, *state.children))
    for child in batch:
        backup_id = BackupId(child.uid)
        backup = None if backup_id in committed else bank.find(backup_id, bank.site)
        if backup is None:
            scan.forget([backup_id])
            continue
        repeat = {} if child.attempt is None else {REPEAT_LABEL: child.attempt.to_label()}
        labels = child_labels(state.key.name, child.volume_id, child.run_at)
        spec = _adoption_spec(state, backup, runs[child.run_at]) | {"hold": child.name in held}
        extra = state.spec.template.to_labels() | repeat
        objects.create(VOLUME_BACKUP, state.key, child.name, extra, labels, spec, lineage.run_tags(backup.tags))
    if batch:
        count = sum(it.name in held for it in batch)
        holds = f"; {count} are held, because the retention rules would already have deleted them" if count else ""
        context.events.say(
            state.raw, "BackupsAdopted", f"{len(batch)} backups in the bank are adopted as VolumeBackups{holds}"
        )
    return len(batch)


def _adoption_spec(state: ValidPolicy, backup: BackupDescription, run_size: int) -> dict[str, object]:
    """Return the spec that adopts a backup. It omits the template's deletionPolicy, hooks and copies, because the
    object only describes what the bank has."""
    template, tags = state.spec.template.spec, backup.tags
    own = [(k, v) for k, v in tags.items() if 0 < len(k) <= 63 and len(v) <= 255 and not k.startswith("cinderbank.io/")]
    spec: dict[str, object] = {
        "source": {"volumeID": backup.volume_id},
        "backupID": backup.backup_id,
        "cloudCredentialsRef": template.cloud_credentials_ref.dump(),
        "bankRef": template.bank_ref.dump(),
        "tags": dict(own[:32]),
    }
    if backup.backup_name:
        spec["backupName"] = backup.backup_name[:255]
    if lineage.SERVER_ID_TAG not in tags and (server := ServerDescription.from_text(backup.server)) is not None:
        spec["server"] = server.dump()
    if SET_TAG in tags:
        # An earlier release did not record the size of the set. The size of the run is an upper bound.
        size = tags.get(lineage.SET_SIZE_TAG, "")[:3]
        with suppress(InvalidSpec):
            raw_set = {"name": tags[SET_TAG], "size": int(size) if size.isdecimal() else min(run_size, MAX_SET_MEMBERS)}
            spec["set"] = BackupSet.read(raw_set, "spec.set").dump()
    return spec


def find_gone_volumes(
    context: Context, state: ValidPolicy, volumes: Sequence[VolumeFacts], coverage: Coverage
) -> dict[VolumeId, datetime]:
    """Return the volumes whose backups will expire, and when Cinder first reported each as gone."""
    cloud = open_cloud(context, state.project)
    missing = expiry_candidates(volumes, state.children, coverage, cloud.project)
    known = {each.volume_id: min(each.since_time, state.now) for each in state.before.gone_volumes or ()}
    found = {each: known[each] for each in missing if each in known}
    new = [each for each in missing if each not in known][: min(ADOPTION_BATCH_SIZE, MAX_GONE_VOLUMES - len(found))]
    return found | {each: state.now.replace(microsecond=0) for each in new if _is_gone(context, state, each)}


def confirm_gone(context: Context, state: ValidPolicy, volumes: Collection[VolumeId]) -> None:
    """Raise Unavailable if the cloud has one of the volumes. Call this just before their backups are deleted."""
    for each in volumes:
        if not _is_gone(context, state, each):
            message = f"the cloud does not list volume {each}, but the volume exists; its backups do not expire"
            raise Unavailable(message, reason="NotConfirmed")


def _is_gone(context: Context, state: ValidPolicy, volume_id: VolumeId) -> bool:
    """Ask Cinder or, for a root disk, Nova. Errors propagate."""
    cloud = open_cloud(context, state.project)
    for server_id in {each.server_id for each in state.children if each.volume_id == volume_id}:
        if lineage.root_disk_id(server_id) == volume_id:
            return cloud.nova.find_server(server_id) is None
    return not lineage.is_root_disk_id(volume_id) and cloud.cinder.find_volume(volume_id) is None
