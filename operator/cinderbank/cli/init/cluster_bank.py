"""The parts of `cinderbank init --cluster` that a BackupBank does not need."""

import time
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

from cinderbank.api.backup_bank import BackupBankSpec
from cinderbank.api.cluster_backup_bank import CLUSTER_BANK_LABEL, ClusterBackupBankSpec
from cinderbank.api.view import EPOCH, BackupBank, ClusterBackupBank, VolumeBackup
from cinderbank.cli.cluster import cluster_of
from cinderbank.cli.doctor import print_findings
from cinderbank.cli.init.options import InitOptions
from cinderbank.cli.output.formats import say
from cinderbank.client.advice import is_ready
from cinderbank.client.cluster import DEFAULT_CLUSTER_BANK, Cluster, parse_credentials, title
from cinderbank.client.cluster_banks import ENABLE_ADVICE, cluster_bank_problems, is_working
from cinderbank.client.diagnostics.doctor import examine_cluster_banks
from cinderbank.client.diagnostics.operator_status import find_operators, read_setting
from cinderbank.client.policy.descriptions import retention_in_words, schedule_in_words
from cinderbank.client.policy.specs import DAILY_SCHEDULE, next_runs
from cinderbank.client.policy.updates import with_schedule
from cinderbank.client.spec_overrides import with_fields
from cinderbank.errors import Forbidden, InvalidSpec, SourceGone
from cinderbank.kube.objects import BACKUP_BANK, CLUSTER_BACKUP_BANK, VOLUME_BACKUP, Raw
from cinderbank.text.mappings import deep_merge, value_at

DEFAULT_BANK = {"validation": {"interval": "30m"}}
"""A validation takes 14 S3 requests in each namespace. The ClusterBackupBank itself tests the bucket every minute."""
DEFAULT_POLICY = {
    "schedule": DAILY_SCHEDULE,
    "jitter": "2h",
    "rpo": "26h",
    "retention": {"keepDaily": 7, "keepWeekly": 4},
    "excludeEphemeral": True,
}
NEW_BANK_AGE = timedelta(seconds=90)
"""A namespace's first validation, and the report of it, take less than this."""


def find_parent(arguments: InitOptions, name: str) -> tuple[Cluster, Raw | None]:
    """Return the operator's namespace, and the ClusterBackupBank if it exists. Raises InvalidSpec, Forbidden."""
    if arguments.failover_from or arguments.all_namespaces or arguments.nodes_cloud:
        raise InvalidSpec("--cluster cannot be combined with --failover-from, --all-namespaces or --nodes-cloud")
    cluster = cluster_of(arguments)
    try:
        parents = {raw["metadata"]["name"]: raw for raw in cluster.all(CLUSTER_BACKUP_BANK)}
    except SourceGone:
        raise InvalidSpec(f"this cluster has no CRD for ClusterBackupBanks. {ENABLE_ADVICE}") from None
    except Forbidden as error:
        error.message += ". Only an administrator can use --cluster"
        raise
    homes = {home for raw in parents.values() if (home := ClusterBackupBank(raw).status.secrets_namespace)}
    homes = homes or {
        it["metadata"]["namespace"] for it in find_operators(cluster) if not read_setting(it, "NAMESPACES")
    }
    if homes and arguments.namespace not in (None, *homes):
        raise InvalidSpec(f"the Secrets belong in the operator's namespace, {min(homes)}; omit --namespace")
    if len(homes) != 1 and not arguments.namespace:
        raise InvalidSpec(
            f"--cluster needs one operator that serves all namespaces, but found {len(homes)}. {ENABLE_ADVICE}. If it"
            " runs outside of the cluster, give its namespace with --namespace"
        )
    return Cluster(cluster.api, arguments.namespace or min(homes)), parents.get(name)


def as_bank(raw: Raw) -> Raw:
    """Return a ClusterBackupBank in the form of a BackupBank. An accepted one counts as opened."""
    bank_id = "accepted" if ClusterBackupBank(raw).holds("Accepted") else None
    return raw | {"spec": raw["spec"]["bank"], "status": deep_merge(raw.get("status") or {}, {"bankID": bank_id})}


def bank_field(path: str) -> str:
    """Return a path of --set relative to spec.bank, or "" if it is outside. The prefix `bank.` is optional."""
    path = path.removeprefix("spec.").removeprefix("bank.")
    return path if path.partition(".")[0] in {it.alias for it in BackupBankSpec.model_fields.values()} else ""


def parent_spec(cluster: Cluster, arguments: InitOptions, name: str, bank: Raw, old: Raw | None) -> Raw:
    """Return the spec of the ClusterBackupBank, and print its policy. Raises InvalidSpec."""
    defaults: Raw = {
        "cloudCredentialsRef": parse_credentials("openstack"),
        "namespaceSelector": {},
        "policy": DEFAULT_POLICY,
    }
    before, labels = old["spec"] if old else defaults, arguments.namespace_selector
    given: Raw = {
        "bank": bank if old else deep_merge(DEFAULT_BANK, bank),
        "cloudCredentialsRef": arguments.credentials,
        "namespaceSelector": labels and {"matchLabels": labels},
    }
    fields = [each for each in arguments.set if not bank_field(each[0])]
    keeps_earlier = old is None and not _names_retention(fields) and _has_earlier_backups(cluster, name)
    if keeps_earlier:
        # The new policy takes these backups over, and the defaults could be shorter than the rules that have kept them.
        before = deep_merge(before, {"policy": {"retention": None}})
    spec = with_fields(CLUSTER_BACKUP_BANK, before | {field: it for field, it in given.items() if it}, fields)
    if policy := ClusterBackupBankSpec.read(spec, "spec").policy_for(name):
        next_runs(policy.dump(), datetime.now(UTC))
        previous = value_at(before, "policy.schedule")
        if previous and not any(path.endswith(("rpo", "policy")) for path, _ in fields):
            rpo = with_schedule(policy.dump() | {"schedule": previous}, policy.schedule).get("rpo")
            spec = deep_merge(spec, {"policy": {"rpo": rpo}})
        say(
            f"The default policy runs {schedule_in_words(policy.schedule)} ({policy.time_zone}), with a jitter of"
            f" {policy.jitter or '0s'}. RPO: {spec['policy'].get('rpo', 'none')}. It keeps: {retention_in_words(policy.retention)}."
        )
        if keeps_earlier:
            option = "" if name == DEFAULT_CLUSTER_BANK else f" --bank {name}"
            say(
                "An earlier ClusterBackupBank has left VolumeBackups, so no backup is deleted until you name a"
                f" retention, for example with `cinderbank init --cluster{option} --set policy.retention.keepDaily=30`."
            )
        if policy.suspend:
            say("It is suspended, so its schedule starts no backups; --set policy.suspend=false resumes it.")
        if policy.volumes.exclude_ephemeral:
            say("It leaves out generic ephemeral volumes; --set policy.excludeEphemeral=false includes them.")
    return spec


def _names_retention(fields: Sequence[tuple[str, str]]) -> bool:
    """Return True if these fields of --set have a keep rule. Others, such as `adopt`, do not say what may be deleted."""
    retention = value_at(with_fields(CLUSTER_BACKUP_BANK, {}, fields), "policy.retention")
    return isinstance(retention, dict) and any(field.startswith("keep") for field in retention)


def _has_earlier_backups(cluster: Cluster, name: str) -> bool:
    """Return True if a VolumeBackup was made with a ClusterBackupBank of this name, or if that cannot be ruled out."""
    try:
        return any(VolumeBackup(raw).spec.bank_ref.name == name for raw in cluster.all(VOLUME_BACKUP, everywhere=True))
    except Forbidden:
        return True


def await_parent(cluster: Cluster, written: Raw, seconds: float, output: str) -> Raw | None:
    """Wait until the bank is ready or a new validation has failed. Print the result, and return the bank if it is ready."""
    say(f"Waiting for the operator to validate {title(written)}.")
    deadline = time.monotonic() + seconds

    def is_settled(raw: Raw) -> bool:
        parent = ClusterBackupBank(raw)
        if parent.status.observed_generation != parent.metadata.generation:
            return any(it.reason == "NotSeen" and not it.passes for it in cluster_bank_problems(raw))
        if is_ready(raw):
            return not _awaits_new_banks(cluster, parent)
        return raw["status"] != written.get("status") and parent.condition("Ready").reason != "BankNotReady"

    raw = next(raw for [raw] in cluster.follow([written]) if is_settled(raw) or time.monotonic() > deadline)
    print_findings(examine_cluster_banks([raw]), output)
    parent = ClusterBackupBank(raw)
    if not is_working(raw) or parent.status.observed_generation != parent.metadata.generation:
        say(f"The settings are stored, but not validated. `cinderbank describe {title(raw)}` shows the state.")
        return None
    return raw


def _awaits_new_banks(cluster: Cluster, parent: ClusterBackupBank) -> bool:
    """Return True if the status calls a BackupBank not ready that was created moments ago."""
    waiting = {each.namespace for each in parent.status.problems or () if each.reason == "BankNotReady"}
    waiting |= {each.namespace for each in parent.status.not_protected or () if each.reason == "BankNotReady"}
    if not waiting:
        return False
    banks = cluster.all(BACKUP_BANK, f"{CLUSTER_BANK_LABEL}={parent.metadata.name}", everywhere=True)
    created = [BackupBank(raw).metadata for raw in banks]
    since = datetime.now(UTC) - NEW_BANK_AGE
    return any(each.namespace in waiting and (each.creation_timestamp or EPOCH) > since for each in created)
