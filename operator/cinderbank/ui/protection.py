"""The mutations that protect a volume: one backup now, or a new policy."""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import islice
from typing import Annotated

from pydantic import StringConstraints

from cinderbank.api.view import EPOCH, AnyKind, BackupBank, VolumeBackup, VolumeBackupPolicy, raw_json
from cinderbank.api.volume_backup import ShortName, VolumeBackupSpec
from cinderbank.api.volume_backup_policy import KeepCount, VolumeBackupPolicySpec
from cinderbank.bank.layout import is_uuid
from cinderbank.client.cluster import Cluster, credentials_of, format_credentials, new_object, parse_credentials, title
from cinderbank.client.creation import create_once, with_name
from cinderbank.client.policy.descriptions import schedule_in_words, selection_in_words
from cinderbank.client.policy.left_out_hooks import LeftOutHooks, find_left_out_hooks
from cinderbank.client.policy.specs import (
    DAILY_SCHEDULE,
    default_rpo,
    parse_labels,
    policy_body,
    policy_spec,
    selector_of,
)
from cinderbank.client.root_disks import ROOT_DISK_COST, is_root_disk
from cinderbank.client.volumes.summaries import VolumeSummary
from cinderbank.errors import Forbidden, InvalidSpec, format_names
from cinderbank.kube.client import LIST_PAGE_SIZE
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_BACKUP, VOLUME_BACKUP_POLICY, Raw
from cinderbank.kube.paths import pvc_path
from cinderbank.runs.transport.traits import traits_of
from cinderbank.ui.lists import Lists
from cinderbank.ui.plans import KindPermission, Mutation, MutationPlan, created_response, done_response
from cinderbank.ui.policies import format_next_runs


class _VolumeMutation(Mutation):
    volume: Annotated[str, StringConstraints(strip_whitespace=True, max_length=255)] = ""
    """The id of a volume of the lists, or a name or id that the user has typed; with a cluster's bank, that of a PVC."""
    bank: str = ""
    credentials: str = ""

    def suggestions(self, cluster: Cluster, lists: Lists) -> Raw:
        """Suggest bank and credentials, if possible from an object of this volume: the volume may be in another project
        than the default one."""
        bank, credentials = self.bank, ""
        with suppress(InvalidSpec, Forbidden):  # the user has to fill them in
            known_by = self.known(lists).known_by
            if raw := known_by and cluster.get(*known_by):
                is_policy = raw["kind"] == VOLUME_BACKUP_POLICY
                spec = VolumeBackupPolicy(raw).spec.template.spec if is_policy else VolumeBackup(raw).spec
                return {"bank": spec.bank_ref.name, "credentials": credentials_of(raw)}
            found = cluster.bank(bank)
            bank = BackupBank(found).metadata.name
            credentials = format_credentials(cluster.credentials(found))
        return {"bank": bank, "credentials": credentials}

    @property
    def volume_id(self) -> str:
        """The volume's ID; empty if the user has typed a name."""
        return self.volume.lower() if is_uuid(self.volume.lower()) else ""

    @property
    def uses_cluster_bank(self) -> bool:
        return "clusterBank" in parse_credentials(self.credentials)

    def known(self, lists: Lists) -> VolumeSummary:
        return lists.volumes.get((self.namespace, self.volume_id)) or VolumeSummary()

    def label(self, lists: Lists) -> str:
        return self.known(lists).name or self.volume

    def checked_lines(self, cluster: Cluster, lists: Lists) -> dict[str, object]:
        """Return the plan's common lines. Raises InvalidSpec unless the form names a volume and a writable bank."""
        if not (self.volume or self.uses_cluster_bank):
            raise InvalidSpec("Enter the name or ID of a Cinder volume.")
        if is_root_disk(self.volume_id, self.label(lists)) and not self.known(lists).root_disk_of:
            raise InvalidSpec("this root disk has no backup yet that names its server; choose Run now on its policy")
        if cluster.get(BACKUP_BANK, self.bank) is None:
            raise InvalidSpec(
                f"namespace {self.namespace} has no BackupBank {self.bank!r}; the overview lists its banks"
            )
        cluster.require_writable([{"bankRef": {"name": self.bank}}])
        volume = list(dict.fromkeys((self.label(lists), self.volume)))
        if self.uses_cluster_bank:
            return {"Volume": volume, "Bank": self.bank}
        credentials = format_credentials(parse_credentials(self.credentials))
        return {
            "Volume": volume,
            "Bank": self.bank,
            "Cloud": _describe_cloud(cluster, credentials),
            "Credentials": credentials,
        }

    def doubts(self, lists: Lists) -> Iterator[str]:
        if self.known(lists).root_disk_of:
            yield ROOT_DISK_COST
        if self.known(lists).known_by or self.uses_cluster_bank:
            return
        project = lists.overview.surroundings.projects.get(self.namespace)
        if project is None:
            yield "The volumes of the project are unknown, so only the operator can tell whether this volume exists."
        elif not any(each.id == self.volume_id or each.name == self.volume for each in project):
            yield f"The project has no volume {self.volume!r}. Check the spelling, unless it was just created."


def _describe_cloud(cluster: Cluster, credentials: str) -> str:
    """Return cloud, project and region from an earlier backup with these credentials, without reading the Secret."""
    with suppress(Forbidden):
        backups = (
            VolumeBackup(raw)
            for raw in islice(cluster.all(VOLUME_BACKUP), LIST_PAGE_SIZE)
            if credentials_of(raw) == credentials
        )
        clouds = [(it.metadata.creation_timestamp or EPOCH, it.status.cloud) for it in backups if it.status.cloud]
        if clouds:
            return f"{max(clouds)[1]}, as of an earlier backup"
    return "not known before the first backup"


class BackUp(_VolumeMutation):
    def permissions(self) -> Sequence[KindPermission]:
        return [("create", VOLUME_BACKUP)]

    def plan(self, cluster: Cluster, lists: Lists) -> MutationPlan:
        lines = self.checked_lines(cluster, lists)
        chosen: Raw = {
            "source": self._source(cluster, lists),
            "bankRef": {"name": self.bank},
            "cloudCredentialsRef": parse_credentials(self.credentials),
        }
        if pvc := chosen["source"].get("persistentVolumeClaim"):
            lines = {"PVC": pvc["name"], "Bank": self.bank}
        if server_id := self.known(lists).root_disk_of:
            chosen["source"] = {"rootDiskOf": server_id}
        needed = find_left_out_hooks(cluster, {self.volume: chosen}, {}).get(self.volume)
        policy = self._policy(cluster, lists, needed)
        spec = {**raw_json(policy.spec.template.spec), **chosen}
        if server_id:
            spec |= {"transport": "Auto"} if traits_of(spec.get("transport")).opens_storage else {}
        hooks = VolumeBackupSpec.read(spec, "spec").hooks or ()
        lines |= {"Settings of policy": policy.metadata.name, "Hooks that run": [each.name for each in hooks]}
        body = with_name(new_object(VOLUME_BACKUP, self.label(lists), spec, self.known(lists).name))

        def start() -> Raw:
            return created_response([create_once(cluster, body)])

        warnings = [*self.doubts(lists)]
        if needed and not hooks:
            warnings.append(needed.sentence)
        if any(phase == "running" for _, phase in self.known(lists).attempts):
            warnings.append("Another backup of this volume has not finished yet.")
        return MutationPlan(
            lines, "The volume may stay in use. The backup is kept until you delete it.", start, warnings
        )

    def _policy(self, cluster: Cluster, lists: Lists, needed: LeftOutHooks | None) -> VolumeBackupPolicy:
        """Return the policy whose settings the backup gets; an empty one if there is none."""
        if needed and needed.is_certain:
            # Without these hooks, the newest backup of a database would be worse than those before it.
            return VolumeBackupPolicy(cluster.get(VOLUME_BACKUP_POLICY, needed.policy))
        policies = self.known(lists).policies
        return VolumeBackupPolicy(cluster.get(VOLUME_BACKUP_POLICY, policies[0].name) if policies else None)

    def _source(self, cluster: Cluster, lists: Lists) -> Raw:
        """With a cluster's bank, prefer the PVC: the operator refuses the volume that it had before a rollback."""
        known = (row["claim"].partition("/")[2] for row in self.known(lists).counted if row["claim"])
        pvc = next(known, None) if self.volume_id else self.volume
        if pvc is None or not self.uses_cluster_bank:
            return {"volumeID": self.volume_id} if self.volume_id else {"volumeName": self.volume}
        if pvc not in _pvc_names(cluster, {}):
            raise InvalidSpec(f"namespace {self.namespace} has no PVC {pvc!r}")
        return {"persistentVolumeClaim": {"name": pvc}}


def _pvc_names(cluster: Cluster, labels: Mapping[str, str]) -> list[str]:
    found = (AnyKind(raw).metadata for raw in cluster.api.list_all(pvc_path(cluster.namespace)))
    return [each.name for each in found if labels.items() <= each.labels.items()]


class Protect(_VolumeMutation):
    name: ShortName | None = None
    schedule: str = DAILY_SCHEDULE
    time_zone: str = "Etc/UTC"
    keep_daily: KeepCount = None
    keep_weekly: KeepCount = None
    keep_monthly: KeepCount = None
    at_once: bool = False
    """True if the first run begins now."""
    labels: str = ""
    """With a cluster's bank, the PVC labels to select instead of the volume. Empty selects the remaining PVCs."""

    def permissions(self) -> Sequence[KindPermission]:
        return [("create", VOLUME_BACKUP_POLICY)]

    def suggestions(self, cluster: Cluster, lists: Lists) -> Raw:
        rules = {"schedule": DAILY_SCHEDULE, "keepDaily": 7, "keepWeekly": 4, "keepMonthly": 6}
        return super().suggestions(cluster, lists) | rules | {"name": self.volume and self._policy_name(lists)}

    def _policy_name(self, lists: Lists) -> str:
        return self.name or re.sub("[^a-z0-9]+", "-", self.label(lists).lower())[:30].strip("-") or "nightly"

    def plan(self, cluster: Cluster, lists: Lists) -> MutationPlan:
        lines, name, selector = self.checked_lines(cluster, lists), self._policy_name(lists), self._selector(lists)
        counts = {"Daily": self.keep_daily, "Weekly": self.keep_weekly, "Monthly": self.keep_monthly}
        retention = {f"keep{period}": count for period, count in counts.items() if count is not None}
        credentials = parse_credentials(self.credentials)
        spec = policy_spec(selector, self.schedule, self.time_zone, retention, self.bank, credentials)
        spec |= {"rpo": rpo} if (rpo := default_rpo(spec)) else {}
        spec |= {"trigger": "first"} if self.at_once else {}
        runs = format_next_runs(spec)
        exists_error = InvalidSpec(f"namespace {self.namespace} has a policy {name!r} already; choose another name")
        if cluster.get(VOLUME_BACKUP_POLICY, name):
            raise exists_error

        def start() -> Raw:
            created = create_once(cluster, policy_body(name, spec))
            if VolumeBackupPolicySpec.read(created["spec"], "spec") != VolumeBackupPolicySpec.read(spec, "spec"):
                raise exists_error
            return done_response(f"Created {title(created)}.", "policies")

        kept = ", ".join(f"{count} {period.lower()}" for period, count in counts.items() if count)
        volume_name = self.known(lists).cinder_name or self.volume
        by_id = "this root disk and all volumes of its server" if "servers" in selector else "the volume with this ID"
        lines = {"Policy": name, **lines} | {
            "Selects": f"each volume named {volume_name}" if "volumeNames" in selector else by_id,
            "Schedule": schedule_in_words(self.schedule),
            "Next runs": ["now", *runs] if self.at_once else runs,
            "Keeps": kept or "all backups",
            "RPO": rpo,
        }
        effect = "The policy creates backups and keeps those listed above."
        if kept:
            effect += " It deletes the others."
        if self.uses_cluster_bank:
            lines |= {"Volume": "", "Selects": selection_in_words(VolumeBackupPolicySpec.read(spec, "spec"))}
            if self.labels:
                lines["Matching PVCs"] = format_names(_pvc_names(cluster, parse_labels(self.labels))) or "none yet"
            return MutationPlan(lines, f"{effect} The cluster's default policy then skips these PVCs.", start)
        return MutationPlan(lines, effect, start, [*self.doubts(lists), *self._warnings(lists)])

    def _selector(self, lists: Lists) -> Raw:
        """Select by name, which also matches a restored volume that takes the name over. Use the ID if the name is
        ambiguous or not known exactly."""
        if self.uses_cluster_bank:
            pvcs = self.labels and {"matchLabels": parse_labels(self.labels)}
            return {"persistentVolumeClaims": pvcs} if pvcs else {"remainingPVCs": True}
        if server_id := self.known(lists).root_disk_of:
            return {"servers": {"ids": [server_id], "rootDisks": True}}
        name = self.known(lists).cinder_name
        count = sum(key[0] == self.namespace and name in (it.name, it.cinder_name) for key, it in lists.volumes.items())
        is_unique = name and count == 1 and not is_uuid(name.lower())
        return selector_of([name if is_unique else self.volume], are_patterns=False)

    def _warnings(self, lists: Lists) -> Iterator[str]:
        volume = self.known(lists)
        if volume.policies:
            yield f"Policy {volume.policies[0].name} selects this volume already."
        if any(each["claim"] for each in volume.backups):
            yield (
                "A rollback gives the PVC a new volume, which this policy would not select. A policy that selects"
                " PVCs by label also backs up the new volume (docs/policies.md)."
            )
