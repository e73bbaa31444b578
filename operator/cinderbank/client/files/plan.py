"""Chooses the backup that a temporary Pod mounts, and refuses what cannot work. It creates nothing but dry runs."""

import secrets
import shlex
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial

from cinderbank.api.view import BackupBank, or_empty, view_as
from cinderbank.api.volume_restore import BankSource, VolumeRestoreSpec
from cinderbank.bank.catalog.backup import Backup
from cinderbank.client.advice import ObjectProblem
from cinderbank.client.catalog.from_cluster import list_in_cluster
from cinderbank.client.catalog.operator_source import OperatorSource
from cinderbank.client.catalog.search_messages import in_command_terms
from cinderbank.client.cluster import Cluster, title
from cinderbank.client.dry_runs import RestoreCheck, check_with_operator
from cinderbank.client.files.manifests import Manifests, example_pod_name, pvc_name, restore_fields
from cinderbank.client.files.workload import User, Workload, find_workload
from cinderbank.client.restore.choose import Selection, choose
from cinderbank.client.restore.planned import PlannedRestore
from cinderbank.client.restore.planner import check_restores
from cinderbank.client.run_specs import UserRestoreRequest, restore_specs
from cinderbank.errors import (
    BAD_DATA_REASONS,
    CinderbankError,
    Forbidden,
    InvalidSpec,
    ResourceFailed,
    Unavailable,
    Unsupported,
)
from cinderbank.facts import BackupSelector
from cinderbank.kube.objects import Raw
from cinderbank.kube.outages import is_outage_reason
from cinderbank.kube.paths import jobs_path, pods_path, pvc_path
from cinderbank.restore.placement import SALVAGE_ADVICE
from cinderbank.runs.pvc.temporary import files_job_name
from cinderbank.runs.state import required
from cinderbank.text.mappings import deep_merge

ROOT = User(0, 0)
UNKNOWN_USER = User(65532, 65532)
"""For a workload that is gone, or is root where that is forbidden. It reads what the groups and everybody may read."""
_NARROW_THE_SEARCH = "A volume ID or backup ID takes the place of --pvc; `cinderbank get points` lists the backups."
_SEARCH_ACTIONS = {
    "NoBackupFits": "`cinderbank get points` lists the backups, and -n selects the namespace.",
    "SelectorAmbiguous": _NARROW_THE_SEARCH,
    "SelectorTooWide": _NARROW_THE_SEARCH,
}
"""The usual advice is about a VolumeRestore, which the user of this command never sees."""


@dataclass(frozen=True, kw_only=True)
class FilesRequest:
    backup: UserRestoreRequest
    """Names one PVC, volume or backup."""
    image: str | None = None
    user: User | None = None


@dataclass(frozen=True, kw_only=True)
class FilesPlan:
    backup: Backup
    pvc: str
    """The backed-up PVC, if it is known."""
    warnings: Sequence[str]
    """About the choice of the backup."""
    manifests: Manifests


def plan_files(cluster: Cluster, request: FilesRequest) -> FilesPlan:
    """Raises CinderbankError, also if a quota or an admission rule would refuse one of the objects."""
    bank = cluster.bank(request.backup.bank)
    name = files_job_name(secrets.randbits(32))
    restore = _plan_restore(cluster, bank, request.backup, pvc_name(example_pod_name(name)))
    backup = required(restore.backup)
    check = required(restore.check)
    _require_mountable(backup, check)
    pvc = _backed_up_pvc(cluster, request.backup, check.bank_name, backup)
    manifests = Manifests(
        name=name,
        image=request.image or _job_image(bank),
        user=request.user or ROOT,
        workload=find_workload(cluster, pvc) if pvc else Workload(),
        size_gib=check.size_gib,
        storage_class=check.pvc_storage_class,
        restore_spec=restore.body["spec"],
    )
    _require_admitted(cluster, pvc_path(cluster.namespace), manifests.example_pvc())
    if request.user is None and _refusal_of(cluster, pods_path(cluster.namespace), manifests.example_pod()):
        # Root reads every file, but `restricted` forbids it. The workload's user reads what the application can.
        own = manifests.workload.user
        manifests = replace(manifests, user=own if own and own.uid != ROOT.uid else UNKNOWN_USER)
    _require_admitted(cluster, pods_path(cluster.namespace), manifests.example_pod())
    _require_admitted(cluster, jobs_path(cluster.namespace), manifests.job())
    warnings = [each.message for each in restore.choice_warnings]
    return FilesPlan(backup=backup, pvc=pvc, warnings=warnings, manifests=manifests)


def _plan_restore(cluster: Cluster, bank: Raw, request: UserRestoreRequest, pvc: str) -> PlannedRestore:
    specs = restore_specs(request, BackupBank(bank).metadata.name, cluster.credentials(bank), cluster.namespace)
    specs = {label: deep_merge(spec, restore_fields(pvc)) for label, spec in specs.items()}
    check = partial(check_with_operator, cluster)
    wanted = BackupSelector(site=request.site, as_of=request.as_of)
    source = OperatorSource(cluster=cluster, read_bank=lambda: bank, check=check, wanted=wanted, syncs_catalog=False)
    [restore] = check_restores(check, choose(source, Selection(request, specs)).restores)
    if restore.problem:
        raise error_of(_without_restore_terms(restore.problem), restore.spec)
    return restore


def _without_restore_terms(problem: ObjectProblem) -> ObjectProblem:
    if action := _SEARCH_ACTIONS.get(problem.reason):
        return replace(problem, message=in_command_terms(problem.message), action=action)
    return problem


def error_of(problem: ObjectProblem, spec: Raw) -> CinderbankError:
    """Return the error of a command whose restore, which has this spec, has this problem."""
    if problem.reason in BAD_DATA_REASONS:
        message = problem.message.replace(f": {SALVAGE_ADVICE}", "")
        problem = replace(problem, message=message, action=_damage_action(spec))
    may_pass = problem.passes or problem.reason == "NotSeen" or is_outage_reason(problem.reason)
    kind = Unavailable if may_pass else ResourceFailed
    return kind(f"{problem.message.rstrip('.')}. {problem.action}".strip(), reason=problem.reason)


def _damage_action(spec: Raw) -> str:
    source = or_empty(view_as(VolumeRestoreSpec, spec).source.bank, BankSource)
    words = ["cinderbank", "restore", source.backup_id or "BACKUP_ID"]
    if source.bank_ref.name:
        words += ["--bank", source.bank_ref.name]
    if source.site:
        words += ["--site", source.site]
    words += ["--to-pvc", "salvaged", "--set", "salvage=true"]
    return (
        "Choose another backup with --as-of or by its ID; `cinderbank get points` lists them. Or restore this one into a"
        f" second PVC, in which the lost parts are zeros: `{shlex.join(words)}`"
    )


def _require_mountable(backup: Backup, check: RestoreCheck) -> None:
    if check.is_block_pvc:
        # The kubelet would format data that it does not recognize, and the copy would look empty.
        raise Unsupported(
            f"backup {backup.backup_id} is of a PVC with the volumeMode Block, which a Pod cannot mount. Restore it into"
            " a second PVC with `cinderbank restore --pvc NAME --to-pvc COPY`",
            reason="FileSystemUnknown",
        )
    for each in check.warnings:
        if each.reason == "QuotaTooSmall":
            raise Forbidden(f"the quota is too small for the temporary volume: {each.message}", reason=each.reason)


def _job_image(bank: Raw) -> str:
    if image := BackupBank(bank).status.job_image:
        return image
    raise InvalidSpec(
        f"{title(bank)} has no status.jobImage, because its operator is older or does not run Jobs. Add --image with an"
        " image that has sh, GNU find and GNU tar, such as debian:stable-slim"
    )


def _backed_up_pvc(cluster: Cluster, request: UserRestoreRequest, bank_name: str, backup: Backup) -> str:
    """Return the name of the backup's PVC; empty if it is not known. A dry run does not report the backup's tags."""
    if request.pvc:
        return request.pvc[0].rpartition("/")[2]
    listed = (each for each in list_in_cluster(cluster, bank_name) if each.backup_id == backup.backup_id)
    pvc = next(listed, backup).pvc
    return pvc[1] if pvc else ""


def _refusal_of(cluster: Cluster, path: str, body: Raw) -> str:
    """Return why the API server would refuse the object; empty if it would not."""
    try:
        cluster.api.create(f"{path}?dryRun=All", body)
    except (Forbidden, InvalidSpec) as error:  # an admission rule chooses its HTTP status
        return error.message.partition("?dryRun=All: ")[2] or error.message
    return ""


def _require_admitted(cluster: Cluster, path: str, body: Raw) -> None:
    if refusal := _refusal_of(cluster, path, body):
        raise Forbidden(
            f"Kubernetes refuses the temporary {body['kind']} in namespace {cluster.namespace}: {refusal.rstrip('.')}."
            " Raise the quota or satisfy the rule, or ask an administrator for the files",
            reason="TemporaryPodRefused",
        )
