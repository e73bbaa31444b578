"""Reports what is wrong with an object (reasons.py), and what to do about it (docs/reference/reasons.md). The advice is
read at run time, through the link reasons.md in this folder."""

import posixpath
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from functools import cache, partial
from importlib.resources import files

from cinderbank.api.bank_status import BackupBankStatus, CatalogStatus, MaintenanceStatus, summarize_divergence
from cinderbank.api.unfinished_move import MOVE_UNFINISHED, describe_unfinished_move, is_move_unfinished
from cinderbank.api.view import (
    AnyKind,
    BackupBank,
    RecoveryPoint,
    ResourceView,
    RunView,
    VolumeBackup,
    VolumeBackupPolicy,
    VolumeRestore,
    or_empty,
    view_by_kind,
)
from cinderbank.api.volume_restore import BankSource, ResolvedStatus, RestoreSelector
from cinderbank.bank.catalog.selector import DIVERGED
from cinderbank.client.cluster import KIND_WORDS, credentials_of
from cinderbank.client.local_advice import LOCAL_CREDENTIALS, advice_without_cluster, reword_for_local_run
from cinderbank.client.reasons import BAD_IF_TRUE, StatusVerdict, classify_condition, classify_outcome, classify_reason
from cinderbank.client.staleness import why_bank_is_stale
from cinderbank.kube.objects import VOLUME_RESTORE, Raw
from cinderbank.lineage import PVC_NAMESPACE_TAG
from cinderbank.restore.pvc_state import PvcMode, RollbackStage
from cinderbank.runs.conditions import PHASE_MESSAGES

FIRST_STATUS_TIMEOUT = timedelta(seconds=30)
"""An operator that runs writes the first status of an object well within this time."""

_PAGE = "reasons.md"
_LOCAL = "without Kubernetes"
"""Follows the reason in a row that is for the CLI without a cluster."""

_REFUSED_BY_KUBERNETES = re.compile(r"Kubernetes API: \S+ \S+: (403 |4.*(admission webhook|ValidatingAdmissionPolicy))")
"""Matches `kube.client.api_error` for RBAC, a quota or an admission check. OpenStack's refusals have the same reasons."""
_INIT = re.compile("`cinderbank init[^`]*")
_NEEDS_ADMINISTRATOR = re.compile(
    r"`cinderbank (init|bank|files)|`openstack |\b(Secret|bucket|store|project|chart|helm|PersistentVolume|BackupBank)s?\b"
)
_OTHER_NAMESPACE_ACTION = (
    "With a ClusterBackupBank, a namespace reaches only its own bank; `cinderbank get points` lists what that has. An"
    " administrator can copy a PVC from another namespace (docs/staging.md), or move the backups of a renamed one"
    " (docs/rename-namespace.md)."
)
_LINK = re.compile(r"\[([^]]+)\]\(([^)#]*)(#[^)]*)?\)")


@dataclass(frozen=True, slots=True)
class Advice:
    meaning: str
    action: str


@dataclass(frozen=True, slots=True)
class ObjectProblem:
    """A reason and message from a status, with the advice for that reason. The message is not trusted."""

    reason: str
    message: str
    meaning: str
    action: str
    passes: bool = False
    """True if waiting is enough."""


def advice_for(reason: str, of: str = "") -> Advice | None:
    """Return the advice for a reason, or None if there is none. `of` is a word such as restore or drill, or "in a
    shell" for a run without Kubernetes: a few reasons have a separate row for it."""
    return _advice_map().get((reason, _LOCAL if of == "in a shell" else f"of a {of}")) or _advice_map().get(
        (reason, "")
    )


@cache
def _advice_map() -> dict[tuple[str, str], Advice]:
    found = {}
    for line in files(__package__).joinpath(_PAGE).read_text("utf-8").splitlines():
        cells = _LINK.sub(_link_as_text, line).strip("| ").split(" | ")
        if line.startswith("| `") and len(cells) == 3:
            for reason in re.findall(r"`(\w+)`", cells[0]):
                found[reason, cells[0].rpartition("`")[2].strip()] = Advice(cells[1], cells[2])
    return found


def _link_as_text(link: re.Match[str]) -> str:
    text, page, anchor = link.groups("")
    target = (page if "://" in page else posixpath.normpath(f"docs/reference/{page or _PAGE}")) + anchor
    return target if text == posixpath.basename(page) else f"{text} ({target})"


def explain_reason(reason: str, message: str, of: str = "") -> ObjectProblem:
    if reason in ("Forbidden", "InvalidConfiguration") and _REFUSED_BY_KUBERNETES.search(message):
        of = "Kubernetes request"
    row = advice_for(reason, of) or Advice("", "")
    return ObjectProblem(reason, message, row.meaning, row.action, classify_reason(reason) is StatusVerdict.WAITS)


def find_problems(raw: Raw, now: datetime | None = None) -> list[ObjectProblem]:
    """Return why this object has failed, waits, or needs attention: each reason once, that of Ready first."""
    subject = view_by_kind(raw)
    found: dict[str, ObjectProblem] = {}
    for verdict, reason, message in _status_reasons(subject, now or datetime.now(UTC)):
        if verdict is not StatusVerdict.WELL:
            first = found.get(reason) or explain_reason(reason, message, kind_word(subject))
            passes = first.passes and verdict is StatusVerdict.WAITS
            found[reason] = replace(first, message=first.message or message, passes=passes)
    return _advised_for(raw, found)


def explain_for_restore(reason: str, message: str, spec: Raw, namespace: str) -> ObjectProblem:
    """Explain why a VolumeRestore with this spec would fail. `namespace` is empty without a cluster."""
    raw = {"kind": VOLUME_RESTORE, "metadata": {"namespace": namespace}, "spec": spec}
    problem = replace(explain_reason(reason, message, kind_word(VolumeRestore(raw))), passes=False)
    return _advised_for(raw, {reason: problem})[0]


def _advised_for(raw: Raw, found: dict[str, ObjectProblem]) -> list[ObjectProblem]:
    """Adapt the advice of the problems, which are by reason, to who owns the object's bank and cloud."""
    subject = view_by_kind(raw)
    if not subject.metadata.namespace and raw.get("spec", {}).get("cloudCredentialsRef") == LOCAL_CREDENTIALS:
        return list(map(_for_local_run, found.values()))
    spec = subject.spec.template.spec if isinstance(subject, VolumeBackupPolicy) else VolumeBackup(raw).spec
    if parent := BackupBank(raw).spec.cluster_bank or spec.cloud_credentials_ref.cluster_bank:
        if "NoBackupFits" in found and _selects_another_namespace(VolumeRestore(raw)):
            found["NoBackupFits"] = replace(found["NoBackupFits"], action=_OTHER_NAMESPACE_ACTION)
        return [_for_team(each, parent) for each in found.values()]
    return [replace(each, action=_INIT.sub(partial(_complete_init, raw), each.action)) for each in found.values()]


def _selects_another_namespace(restore: VolumeRestore) -> bool:
    """Return True if the restore asks for a PVC of another namespace, as `--pvc NAMESPACE/NAME` does."""
    source = or_empty(restore.spec.source.bank, BankSource)
    tags = or_empty(source.selector, RestoreSelector).tags
    return tags.get(PVC_NAMESPACE_TAG) not in (None, restore.metadata.namespace)


def with_cluster_init(action: str, parent: str) -> str:
    """Make the `init` commands of the advice change the ClusterBackupBank `parent`."""
    return _INIT.sub(
        lambda it: it[0] if "--cluster" in it[0] else f"{it[0]} --cluster --bank {shlex.quote(parent)}", action
    )


def _for_team(problem: ObjectProblem, parent: str) -> ObjectProblem:
    if "administrator" in problem.action or not _NEEDS_ADMINISTRATOR.search(f"{problem.meaning} {problem.action}"):
        return replace(problem, action=with_cluster_init(problem.action, parent))
    note = "The bank and the cloud belong to the cluster, so only its administrators have access to them."
    return replace(problem, action=f"{note} {with_cluster_init(problem.action, parent)}")


def policy_remarks(policy: VolumeBackupPolicy) -> list[ObjectProblem]:
    """Return what a policy leaves undone although that is no problem, such as backups that no retention rule covers."""
    return [
        explain_reason(each.reason, each.message, "policy")
        for each in policy.status.conditions or ()
        if each.status != "True" and each.type not in ("Ready", "Reconciling", *BAD_IF_TRUE)
        if classify_condition(each.type, each.status, each.reason) is StatusVerdict.WELL
    ]


def _for_local_run(problem: ObjectProblem) -> ObjectProblem:
    own = _advice_map().get((problem.reason, _LOCAL)) or Advice(problem.meaning, problem.action)
    meaning, action = advice_without_cluster(own.meaning), advice_without_cluster(own.action)
    return replace(problem, message=reword_for_local_run(problem.message), meaning=meaning, action=action)


def kind_word(subject: ResourceView) -> str:
    return "drill" if isinstance(subject, VolumeRestore) and subject.spec.drill else KIND_WORDS[subject.raw["kind"]]


def _complete_init(raw: Raw, command: re.Match[str]) -> str:
    """Complete an `init` command, so that it changes the bank or the Secret of this object and no other."""
    subject = view_by_kind(raw)
    cloud = credentials_of(raw) if "--clouds-file" in command[0] else ""
    given = {"--bank": bank_of(subject), "--credentials": cloud, "-n": subject.metadata.namespace}
    return " ".join([command[0], *(f"{name} {shlex.quote(value)}" for name, value in given.items() if value)])


def bank_of(subject: ResourceView) -> str:
    if isinstance(subject, BackupBank):
        return subject.metadata.name
    if isinstance(subject, VolumeBackupPolicy):
        return subject.spec.template.spec.bank_ref.name
    if isinstance(subject, VolumeRestore):
        named = or_empty(subject.spec.source.bank, BankSource).bank_ref.name
        return named or or_empty(subject.status.resolved, ResolvedStatus).bank_name
    return subject.spec.bank_ref.name


def is_seen(subject: ResourceView) -> bool:
    """Return True if an operator has written a status for the object."""
    if isinstance(subject, RecoveryPoint):
        return True
    return bool(subject.status.observed_generation or subject.condition("Ready").observed_generation)


def _status_reasons(subject: ResourceView, now: datetime) -> Iterator[tuple[StatusVerdict, str, str]]:
    ready = subject.condition("Ready")
    if not is_seen(subject) and now - (subject.metadata.creation_timestamp or now) > FIRST_STATUS_TIMEOUT:
        yield StatusVerdict.PROBLEM, "NotSeen", "no operator has written a status for this object"
    if isinstance(subject, BackupBank) and (message := why_bank_is_stale(subject, now)):
        yield StatusVerdict.PROBLEM, "NotSeen", message
    if isinstance(subject, BackupBank) and is_move_unfinished(subject):
        yield StatusVerdict.PROBLEM, MOVE_UNFINISHED, describe_unfinished_move(subject)
    for each in (ready, *(subject.status.conditions or ())):
        if type_ := each.type:
            reason = each.reason or "Unknown"
            yield classify_condition(type_, each.status, reason), reason, each.message
    if isinstance(subject, RunView) and (outcome := subject.status.outcome) and outcome.reason:
        yield classify_outcome(outcome.phase, outcome.reason), outcome.reason, outcome.message
    if isinstance(subject, BackupBank):
        yield from _bank_reasons(subject.status)


def _bank_reasons(status: BackupBankStatus) -> Iterator[tuple[StatusVerdict, str, str]]:
    catalog, maintenance = or_empty(status.catalog, CatalogStatus), or_empty(status.maintenance, MaintenanceStatus)
    for reason, message in (
        (catalog.reason, catalog.message),
        (maintenance.refused_reason, maintenance.refused_message),
        ("VolumesKept", maintenance.kept_message),
        (DIVERGED, summarize_divergence(status.divergence, maximum=5) if status.divergence else None),
    ):
        if reason and message:
            yield classify_reason(reason), reason, message


def describe_activity(raw: Raw) -> str:
    """Describe what the operator is doing with the object, or how the object has ended."""
    subject = AnyKind(raw)
    phase = subject.status.phase
    return subject.condition("Ready").message or (PHASE_MESSAGES.get(phase, "") if phase else "")


def is_ready(raw: Raw) -> bool:
    return AnyKind(raw).holds("Ready") is True


def is_reserved(raw: Raw) -> bool:
    """Return True for a restore whose volume is complete, and that only waits for somebody to create its PVC."""
    found = view_by_kind(raw)
    if not isinstance(found, VolumeRestore) or found.status.outcome or found.spec.cancel or is_stalled(raw):
        return False
    pvc, rollback = found.spec.target.persistent_volume_claim, found.status.rollback
    return bool(pvc and rollback and pvc.mode is PvcMode.RESERVE and rollback.stage is RollbackStage.RESERVED)


def has_succeeded(raw: Raw) -> bool:
    """Return True if the object is Ready, or is a restore whose reserved volume only waits for its PVC."""
    return is_ready(raw) or is_reserved(raw)


def is_stalled(raw: Raw) -> bool:
    return AnyKind(raw).holds("Stalled") is True


def has_failed(raw: Raw) -> bool:
    """Return True if the object has ended without a result, and never continues."""
    return AnyKind(raw).status.phase in ("Failed", "Canceled")
