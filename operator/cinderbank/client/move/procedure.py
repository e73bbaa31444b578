"""Carries out the move of one namespace. Every step can be repeated, so the same command continues after a kill.

| step | at | after a failure |
|---|---|---|
| create the PVCs of reserved volumes, and wait until all volumes are detached | source | |
| mark the move as unfinished, and record the attempt | both | |
| suspend the scheduled backups, and make the final run | source | the source is resumed |
| restore exactly those backups | target | the same, with the restores canceled, unless a PVC has changed |
| resume the scheduled backups, and start a run | target | the source stays suspended |
| record the volumes as moved, and remove the marks | both | |

An outage is no failure. Each request waits for its end (kube/outages.py), and one that lasts too long only interrupts.
"""

import secrets
import time
from collections.abc import Collection, Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from http import HTTPStatus

from cinderbank.api.view import AnyKind, VolumeBackup
from cinderbank.client.advice import ObjectProblem, explain_reason, find_problems, has_succeeded, is_stalled
from cinderbank.client.cancellation import cancel
from cinderbank.client.cluster import title
from cinderbank.client.creation import create_once
from cinderbank.client.dry_runs import check_with_operator
from cinderbank.client.move import backups
from cinderbank.client.move.marks import mark_unfinished, unmark
from cinderbank.client.move.model import NamespacePlan
from cinderbank.client.move.plan_namespace import PVC_IN_USE, TARGET_MAY_BE_NEWER
from cinderbank.client.move.record import Attempt, MovedVolume, is_detached, is_untouched, read_record, write_record
from cinderbank.client.move.restores import TargetState, is_ready_for_pods, order_of, restored_volume_id
from cinderbank.client.move.sides import list_pvcs
from cinderbank.client.move.site_watch import SiteWatch
from cinderbank.client.move.workloads import workloads_among, workloads_using
from cinderbank.client.pvc.all_namespaces import problem_of
from cinderbank.client.pvc.lookup import volumes_of_pvcs
from cinderbank.client.pvc.reserved_volumes import lost_reservations
from cinderbank.client.pvc.rollbacks import PvcRestore, RestoreHistory
from cinderbank.client.restore.planned import PlannedRestore
from cinderbank.client.restore.planner import check_named
from cinderbank.client.suspension import resume_backups, suspend_backups, wait_for_policies
from cinderbank.errors import (
    CinderbankError,
    Conflict,
    Forbidden,
    KubeAuthRefused,
    ResourceFailed,
    SourceGone,
    Unavailable,
    format_names,
)
from cinderbank.facts import VolumeFacts
from cinderbank.kube.objects import VOLUME_RESTORE, Raw
from cinderbank.kube.outages import is_outage_reason
from cinderbank.kube.paths import pvc_path
from cinderbank.runs.state import required
from cinderbank.text.mappings import value_at

SOURCE_CHANGED = "SourceChanged"
MAX_DETACH_SECONDS = 600
"""Kubernetes detaches the volumes of a dead node after six minutes."""
MAX_BINDING_SECONDS = 600
"""An operator that may not watch PVCs looks at a reservation every five minutes."""
MAX_STALLED_SECONDS = 120
MAX_CANCEL_SECONDS = 600

type Steps[T] = Generator[None, None, T]
"""Work that yields whenever it has to wait, so that one thread can move all namespaces at once."""


class NamespaceMove:
    def __init__(self, plan: NamespacePlan, at_source: SiteWatch, at_target: SiteWatch) -> None:
        self.plan = plan
        self.backups: dict[str, Raw] = {}
        self.restores: dict[str, PvcRestore] = {}
        self.problem: ObjectProblem | None = None
        self.is_completed = False
        self.is_reverted = False
        """True if the move has failed, no PVC of the target has changed, and the source is as it was before."""
        self.has_unchecked_volumes = False
        """True if only the operator's report says that the reserved PersistentVolumes are intact."""
        self.working_at = plan.source
        """The side whose backups or restores are in progress."""
        self._source = plan.source.cluster
        self._target = plan.target.cluster
        self._at_source = at_source
        self._at_target = at_target
        self._outages = self._source.outages
        self._outages_checked = self._outages.ended
        self._attempt = plan.interrupted
        self._may_have_restores = plan.interrupted is not None
        self._may_have_marks = plan.interrupted is not None
        self._stalled_since: dict[str, float] = {}

    @property
    def objects(self) -> list[Raw]:
        """The backups or restores that show the progress."""
        return [each.raw for each in self.restores.values()] or [*self.backups.values()]

    def run(self) -> Steps[None]:
        """Move the namespace. A failure becomes `problem`. Raises the CinderbankError of an interruption."""
        try:
            attempt = yield from self._begin()
            yield from self._back_up(attempt)
            yield from self._restore()
        except CinderbankError as error:
            if _is_interruption(error):
                raise
            yield from self.give_up(problem_of(error))
            return
        try:
            self._hand_over(attempt)
        except CinderbankError as error:
            if _is_interruption(error):
                raise
            self.problem = problem_of(error)  # the target has all data, which no later failure may throw away

    def check_again(self) -> Steps[None]:
        """Set `problem` if the source of this completed move has been used meanwhile. Raises like `run`."""
        self.is_completed = False  # until this has shown that the applications may start
        yield
        try:
            self._verify_source()
        except CinderbankError as error:
            if _is_interruption(error):
                raise
            self.problem = problem_of(error)
        self.is_completed = True

    def _begin(self) -> Steps[Attempt]:
        attempt = self._attempt
        if attempt is None or not self.plan.reuses_run:
            # The restores of an earlier attempt have outdated data now, and must not reach a PVC.
            yield from self._cancel_restores(keep=())
            yield from self._bind_reserved_volumes()
            volumes = yield from self._wait_until_detached()
            self._mark()
            attempt = self.plan.new_attempt(secrets.token_hex(8), volumes)
            write_record(self._source, self.plan.record.with_attempt(attempt))
            self._attempt = attempt
        else:
            self._mark()  # the options may be new, and earlier releases set no marks
        suspend_backups(self._source, self.plan.source.site)
        yield  # the operator confirms all namespaces at once
        wait_for_policies(self._source, suspended=True)
        return attempt

    def _mark(self) -> None:
        self._may_have_marks = True  # before the requests, of which one may succeed
        mark_unfinished(self.plan)

    def _bind_reserved_volumes(self) -> Steps[None]:
        for name in sorted(self.plan.pvcs.keys() & self.plan.source.only_reserved.keys()):
            with suppress(Conflict):  # `_verify_source` finds out if that PVC has another volume
                self._source.api.create(pvc_path(self.plan.namespace), self.plan.source.pvcs[name])
        deadline = time.monotonic() + MAX_BINDING_SECONDS
        waiting = {each.reservation for each in self.plan.pvcs.values() if each.reservation}
        while waiting:
            if self._outages.is_past(deadline):
                message = (
                    f"these restores at the source have not seen their PVCs bound: {format_names(sorted(waiting))}"
                )
                raise ResourceFailed(message, reason="ClaimTaken")
            yield from self._pause()
            restores, _ = self._at_source.restores_and_pvcs(self.plan.namespace)
            awaited = [each for each in map(PvcRestore, restores) if each.name in waiting]
            for each in awaited:
                self._at_source.reported_outages.note(each.raw)
            waiting = {each.name for each in awaited if not each.has_ended}

    def _wait_until_detached(self) -> Steps[dict[str, VolumeFacts]]:
        """A node unmounts a volume only after its Pod is gone, and may write to it until then."""
        deadline = time.monotonic() + MAX_DETACH_SECONDS
        volumes = self._read_volumes()
        while attached := [f"{pvc} ({each.status})" for pvc, each in volumes.items() if not is_detached(each)]:
            if self._outages.is_past(deadline):
                message = f"no Pod uses these PVCs, but Cinder has not detached them: {format_names(attached)}"
                raise ResourceFailed(message, reason=PVC_IN_USE)
            yield from self._pause()
            listed = self._at_source.volumes(self.plan.source.project)
            if all(each.id not in listed or is_detached(listed[each.id]) for each in volumes.values()):
                volumes = self._read_volumes()  # the list may be minutes old if another namespace has waited since
        return volumes

    def _back_up(self, attempt: Attempt) -> Steps[None]:
        for body in self.plan.final_backups(attempt.run).values():
            create_once(self._source, body)
        while True:
            yield from self._pause_and_verify()
            self.backups = backups.run_among(self._at_source.backups_of_moves(self.plan.namespace), attempt.run)
            if missing := self.plan.pvcs.keys() - self.backups.keys():
                raise SourceGone(f"the final VolumeBackup of {format_names(sorted(missing))} was deleted")
            self._note_stalled(self.backups.values(), self._at_source)
            for raw in self.backups.values():
                if backups.is_unusable(raw) or self._is_stuck(raw):
                    raise _failure_of(raw, self.plan.source.site)
            if all(map(has_succeeded, self.backups.values())):
                return

    def _restore(self) -> Steps[None]:
        """Give each PVC of the target its final backup. This replaces volumes at a site that may be live."""
        self._require_own_attempt()
        self.working_at = self.plan.target
        yield from self._keep_only_restores_of_final_backups()
        # From here on, no restore of ours can give a PVC older data.
        checked = self._check_missing_restores()
        # The checks may have taken minutes. The next step cannot be taken back once a Pod has started, so look again.
        self._verify_source()
        _require_none_at_target(workloads_using(self._target, self._pvcs_without_data()))
        self._start_restores(checked)
        # Every PVC has a restore of its final backup, and the operator finishes those without this command.
        yield from self._wait_until_restored()
        self._require_reservations()
        # The target has the data of the final backups. That is all data only if the source is still untouched.
        self._verify_source()

    def _keep_only_restores_of_final_backups(self) -> Steps[None]:
        state = self._read_target()
        self.restores = state.restores_of(self.backups)
        yield from self._cancel_restores(keep=[each.name for each in self.restores.values()])

    def _start_restores(self, checked: Sequence[PlannedRestore]) -> None:
        state = self._read_target()
        self._may_have_restores = True  # before the request, whose answer may be lost
        for body in state.build(checked):
            restore = PvcRestore(create_once(self._target, body))
            self.restores[restore.pvc] = restore

    def _wait_until_restored(self) -> Steps[None]:
        while True:
            yield from self._pause_and_verify()
            state = self._watch_target()
            self.restores = self._current_restores(state)
            self._note_stalled([each.raw for each in self.restores.values()], self._at_target)
            self._require_no_failed_restore()
            if all(has_succeeded(each.raw) for each in self.restores.values()):
                self._require_restored_volumes(state)
                if not self._has_unbound_pvc(state):
                    return

    def _require_reservations(self) -> None:
        try:
            lost = lost_reservations(self._target.api, {pvc: each.raw for pvc, each in self.restores.items()})
        except Forbidden:
            self.has_unchecked_volumes = True
            return
        for pvc in lost:
            # The operator would end it in the same way, but until then a repeated command would rely on it again.
            cancel(self._target, self.restores[pvc].raw)
        if lost:
            message = f"the new PersistentVolumes of these PVCs were deleted or taken: {format_names(lost)}"
            raise ResourceFailed(message, reason="PersistentVolumeGone")

    def _check_missing_restores(self) -> list[PlannedRestore]:
        specs = {}
        for pvc in sorted(self.plan.pvcs.keys() - self.restores.keys()):
            status = VolumeBackup(self.backups[pvc]).status
            specs[pvc] = self.plan.restore_spec(pvc, required(status.site), required(status.backup_id))
        dry_runs = check_named(partial(check_with_operator, self._target), specs)
        for each in dry_runs:
            if problem := each.problem:
                message = f"the target cannot restore {each.label}: {problem.message}"
                raise ResourceFailed(message, reason=problem.reason)
        return dry_runs

    def _current_restores(self, state: TargetState) -> dict[str, PvcRestore]:
        for earlier in self.restores.values():
            if earlier.name not in state.history.by_name:
                raise SourceGone(f"{earlier.title} was deleted at {self.plan.target.site}")
        return {pvc: state.history.by_name[earlier.name] for pvc, earlier in self.restores.items()}

    def _require_no_failed_restore(self) -> None:
        failing = {pvc: each for pvc, each in self.restores.items() if each.is_given_up or self._is_stuck(each.raw)}
        errors = {pvc: _failure_of(each.raw, self.plan.target.site) for pvc, each in failing.items()}
        if early := [pvc for pvc, each in errors.items() if each.reason == "ClaimHasOtherVolume"]:
            raise _created_early(early)
        if first := next(iter(errors.values()), None):
            raise ResourceFailed(format_names([each.message for each in errors.values()], "; ", 3), reason=first.reason)

    def _require_restored_volumes(self, state: TargetState) -> None:
        """A reservation succeeds also if its PVC was created before it, with an empty volume."""
        if other := self.plan.pvcs.keys() - state.restores_of(self.backups).keys():
            raise _created_early(sorted(other))

    def _has_unbound_pvc(self, state: TargetState) -> bool:
        """A PVC that is waiting for a volume could still get an empty one, and belongs in the first run."""
        return any(pvc in state.volumes and not each.is_completed for pvc, each in self.restores.items())

    def _note_stalled(self, objects: Iterable[Raw], site: SiteWatch) -> None:
        """Record since when this command has seen each object Stalled. The cause may have ended while none ran.
        One that only waits out an outage does not count."""
        for raw in objects:
            found = AnyKind(raw)
            only_waits = site.reported_outages.note(raw) or found.condition("Stalled").reason == "WaitingForSet"
            if is_stalled(raw) and not has_succeeded(raw) and not only_waits:
                self._stalled_since.setdefault(found.metadata.uid, time.monotonic())
            else:
                self._stalled_since.pop(found.metadata.uid, None)

    def _is_stuck(self, raw: Raw) -> bool:
        since = self._stalled_since.get(AnyKind(raw).metadata.uid)
        return since is not None and self._outages.is_past(since + MAX_STALLED_SECONDS)

    def _hand_over(self, attempt: Attempt) -> None:
        resume_backups(self._target)
        originals = {pvc: each.volume for pvc, each in self.plan.pvcs.items()}
        present = {name: pvc for name, pvc in list_pvcs(self._target).items() if name in originals}
        bound = {name: pvc for name, pvc in present.items() if value_at(pvc, "spec.volumeName")}
        backups.start_first_run(self._target, attempt.run, bound, originals)
        moved = dict(self.plan.record.moved)
        for pvc, volume in originals.items():
            snapshot_at = required(self.restores[pvc].view.status.resolved).snapshot_at
            moved[volume.id] = MovedVolume(updated_at=attempt.volumes[volume.id], snapshot_at=snapshot_at)
        write_record(self._source, self.plan.record.model_copy(update={"attempt": None, "moved": moved}))
        unmark(self.plan)
        self.is_completed = True

    # What must hold until the end.

    def _pause(self) -> Steps[None]:
        yield
        namespace = self.plan.namespace
        _require_none_at_source(workloads_among(self._at_source.pods(namespace), self.plan.pvcs))
        _require_none_at_target(workloads_among(self._at_target.pods(namespace), self._pvcs_without_data()))

    def _pause_and_verify(self) -> Steps[None]:
        yield from self._pause()
        if self._outages.ended != self._outages_checked:  # a Pod may have come and gone while nobody could look
            self._verify_source()

    def _pvcs_without_data(self) -> set[str]:
        known: Mapping[str, PvcRestore] = self.restores or self.plan.underway
        return self.plan.pvcs.keys() - {pvc for pvc, each in known.items() if is_ready_for_pods(each)}

    def _verify_source(self) -> None:
        """Raise unless the final backups have all data of the source. Cinder also shows a Pod that has come and gone."""
        before = required(self._attempt).volumes
        self._outages_checked = self._outages.ended
        _require_none_at_source(workloads_using(self._source, self.plan.pvcs))
        planned = {(pvc, self.plan.source.volume_name(pvc)) for pvc in self.plan.pvcs}
        pvcs = list_pvcs(self._source)
        present = {(name, value_at(pvc, "spec.volumeName")) for name, pvc in pvcs.items() if self.plan.selects(name)}
        if changed := sorted({name for name, _ in planned ^ present}):
            raise _source_changed(f"these PVCs were created, deleted or rebound at the source: {format_names(changed)}")
        if used := [pvc for pvc, each in self._read_volumes().items() if not is_untouched(each, before[each.id])]:
            raise _source_changed(f"Cinder shows that these PVCs may have been attached: {format_names(used)}")

    def _require_own_attempt(self) -> None:
        stored = read_record(self._source, self.plan.source.site)
        if stored is None or stored.attempt != self._attempt:
            raise Conflict("another command has continued or ended this move; run this one again to see the result")

    def _read_volumes(self) -> dict[str, VolumeFacts]:
        found = {}
        for pvc, move in self.plan.pvcs.items():
            volume = self._outages.repeat(partial(self.plan.source.project.cinder.find_volume, move.volume.id))
            if volume is None:
                raise SourceGone(f"volume {move.volume.id} of the PVC {pvc} was deleted at the source")
            found[pvc] = volume
        return found

    def _read_target(self) -> TargetState:
        history = RestoreHistory(self._target.all(VOLUME_RESTORE))
        return TargetState(order_of(self.plan.source.site), history, volumes_of_pvcs(self._target))

    def _watch_target(self) -> TargetState:
        restores, pvcs = self._at_target.restores_and_pvcs(self.plan.namespace)
        volumes = {each["metadata"]["name"]: value_at(each, "spec.volumeName") or "" for each in pvcs}
        return TargetState(order_of(self.plan.source.site), RestoreHistory(restores), volumes)

    # After a failure.

    def give_up(self, problem: ObjectProblem) -> Steps[None]:
        """Record the failure, and make the source the live site again unless a PVC of the target has changed."""
        self.problem = problem
        for raw in self.backups.values():
            self._at_source.reported_outages.forget(raw)
        for each in self.restores.values():
            self._at_target.reported_outages.forget(each.raw)
        try:
            self.is_reverted = yield from self._revert(problem.reason)
            if self.is_reverted and self._may_have_marks:
                unmark(self.plan)  # last, so that an outage of the target does not keep the source suspended
        except CinderbankError as error:
            self.problem = explain_reason(
                problem.reason, f"{problem.message}. Then the clean-up failed: {error.message}"
            )

    def _revert(self, reason: str) -> Steps[bool]:
        attempt = self._attempt
        if attempt is None:
            return True  # nothing was written
        self._require_own_attempt()
        for raw in backups.read_run(self._source, attempt.run).values():
            cancel(self._source, raw)
        # Before the first restore, an outage of the target does not keep the source suspended.
        if self._may_have_restores:
            keep = self._worth_finishing(reason) if self._has_target_changed(attempt) else []
            yield from self._cancel_restores(keep)
            if self._has_target_changed(attempt):  # a rollback may have been past the point of no return
                return False
        if not attempt.was_suspended:
            resume_backups(self._source)
        write_record(self._source, self.plan.record.with_attempt(None))
        return True

    def _worth_finishing(self, reason: str) -> list[str]:
        """Return the restores that may go on after a failure, so that the same command has less to do."""
        if reason == SOURCE_CHANGED:
            return []  # their data is outdated
        healthy = [each for each in (self.restores or self.plan.underway).values() if not is_stalled(each.raw)]
        if reason == PVC_IN_USE:
            return [each.name for each in healthy if not each.is_rollback]  # a rollback would delete the new Pods
        return [each.name for each in healthy]

    def _has_target_changed(self, attempt: Attempt) -> bool:
        state = self._read_target()
        moved = self.plan.record.moved
        for restore in filter(state.is_in_force, state.own()):
            volume_id = restored_volume_id(restore)
            snapshot_at = required(restore.view.status.resolved).snapshot_at
            is_of_completed_move = volume_id in moved and snapshot_at <= moved[volume_id].snapshot_at
            if volume_id in attempt.volumes and not is_of_completed_move:
                return True
        return False

    def _cancel_restores(self, keep: Collection[str]) -> Steps[None]:
        """Cancel our unfinished restores, and wait for their end. That deletes only volumes that no PVC has had."""
        deadline = time.monotonic() + MAX_CANCEL_SECONDS
        state = self._read_target()
        while unwanted := [each for each in self._unfinished(state) if each.name not in keep]:
            if self._outages.is_past(deadline):
                raise Unavailable(f"the target has not canceled {format_names([each.title for each in unwanted])}")
            for each in unwanted:
                if not each.view.spec.cancel:
                    cancel(self._target, each.raw)
            yield
            state = self._watch_target()

    def _unfinished(self, state: TargetState) -> Iterator[PvcRestore]:
        """Yield the running restores of these PVCs and of the attempt. Other reservations are of completed moves."""
        attempted = self._attempt.volumes if self._attempt else {}
        for each in state.own():
            is_affected = each.is_rollback or each.pvc in self.plan.pvcs or restored_volume_id(each) in attempted
            if is_affected and not each.has_ended:
                yield each


def advance(moves: Sequence[Steps[None]]) -> list[Steps[None]]:
    """Let each move work until it has to wait. Return those that have not ended."""
    waiting = []
    for each in moves:
        try:
            next(each)
        except StopIteration:
            continue
        waiting.append(each)
    return waiting


def _is_interruption(error: CinderbankError) -> bool:
    """Return True if the error says nothing about the move, which then stays as it is for the same command."""
    has_list_expired = isinstance(error, SourceGone) and error.status_code == HTTPStatus.GONE
    return isinstance(error, KubeAuthRefused) or is_outage_reason(error.reason) or has_list_expired


def _failure_of(raw: Raw, site: str) -> CinderbankError:
    problem = next(iter(find_problems(raw)), None) or explain_reason("Canceled", "it was canceled or deleted")
    return ResourceFailed(f"{title(raw)} at {site}: {problem.message}", reason=problem.reason)


def _created_early(pvcs: Sequence[str]) -> CinderbankError:
    message = f"these PVCs have got other volumes at the target during the move: {format_names(pvcs)}"
    return ResourceFailed(message, reason=TARGET_MAY_BE_NEWER)


def _require_none_at_source(workloads: Sequence[str]) -> None:
    if workloads:
        raise _source_changed(f"these workloads have started at the source: {', '.join(workloads)}")


def _require_none_at_target(workloads: Sequence[str]) -> None:
    if workloads:
        message = f"these workloads have started at the target before their data: {', '.join(workloads)}"
        raise ResourceFailed(message, reason=PVC_IN_USE)


def _source_changed(message: str) -> CinderbankError:
    return ResourceFailed(message, reason=SOURCE_CHANGED)
