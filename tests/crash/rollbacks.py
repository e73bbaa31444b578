"""An application with PVCs, and the restores that replace its volumes. Its controller acts before each read."""

from dataclasses import dataclass, field, fields, replace
from datetime import datetime, timedelta

from cinderbank.facts import GIB, VolumeId
from cinderbank.restore.pvc_state import PeerRestore, PvcMode, RollbackSet, UndoSource
from cinderbank.restore.reconcile import RESTORE
from cinderbank.restore.steps import PvcRequest, RollbackContext
from cinderbank.runs.pvc.interface import CSI_DRIVER, PersistentVolumeFacts, PodFacts, ReclaimPolicy
from cinderbank.runs.reconcile import reconcile_run
from tests.builders import restore_record
from tests.crash.simulation import OLD, RestoreSimulation
from tests.fakes.faults import Crash
from tests.fakes.pvcs import NAMESPACE, FakePvcs
from tests.fakes.records import FakeObject
from tests.fakes.transfers import FakeTransfers


@dataclass
class Application(FakePvcs):
    """A StatefulSet, or with `makes_pvcs` False a Deployment. A PVC without a reserved volume is provisioned."""

    wanted: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """The PVCs of each Pod."""
    makes_pvcs: bool = True
    starts: list[tuple[str, tuple[str, ...]]] = field(default_factory=list)
    """Each start of a Pod, with its Cinder volumes."""
    provisioned: list[str] = field(default_factory=list)
    mixed: bool = False
    """True once a Pod has started for the n-th time while another still ran from its start before."""
    guarded: set[str] = field(default_factory=set)
    """The names that the admission policy refuses."""
    ever_bound: set[str] = field(default_factory=set)
    unbindable: str = ""
    """The name of a PersistentVolume that Kubernetes does not bind."""
    _ends: dict[str, datetime] = field(default_factory=dict)

    def install(self, **pods: tuple[str, ...]) -> None:
        self.wanted, makes, self.makes_pvcs = pods, self.makes_pvcs, True
        self._settle()
        self._settle()
        self.makes_pvcs = makes

    def volume_of(self, pvc: str) -> str:
        return self.volumes[self.pvcs[pvc].volume_name].volume_handle

    def fits(self, pvc, volume) -> bool:
        return volume.name != self.unbindable and super().fits(pvc, volume)

    def _settle(self) -> None:
        now = self.cloud.clock.now()
        for number, (name, (pod, _)) in enumerate(sorted(self.pods.items())):
            grace = timedelta(seconds=3 + 20 * number)
            if pod.deleting and self._ends.setdefault(pod.uid, now + grace) <= now:
                del self.pods[name]
        self._finish_deletions()
        for name in (pvc for of in self.wanted.values() for pvc in of):
            if self.makes_pvcs and name not in self.pvcs and name not in self.guarded:
                self.add_pvc(name, requested_bytes=GIB, labels={"app": "db"}, fields='{"resources": {}}')
        super()._settle()
        for pvc in [each for each in self.pvcs.values() if not each.volume_name and not each.wants_other_data]:
            free = [it for it in self.volumes.values() if it.pvc_name == pvc.name and not it.pvc_uid]
            if not any(self.fits(pvc, each) for each in free):
                self._provision(pvc)
        self.ever_bound |= {each.volume_handle for each in self.volumes.values() if each.phase == "Bound"}
        for name, of in self.wanted.items():
            pvcs = [self.pvcs.get(each) for each in of]
            owner = "db" * self.makes_pvcs
            if owner and name not in self.pods and any(each and each.deleting for each in pvcs):
                self.backing_off.add(owner)
            if (
                owner not in self.backing_off
                and name not in self.pods
                and all(each and each.phase == "Bound" and not each.deleting for each in pvcs)
            ):
                self.starts.append((name, tuple(map(self.volume_of, of))))
                self.pods[name] = PodFacts(name, self._uid(), stateful_set=owner), of
                self.mixed |= len({sum(it == pod for it, _ in self.starts) for pod in self.pods}) > 1

    def _provision(self, pvc) -> None:
        name = f"pvc-{pvc.uid}"
        self.provisioned.append(name)
        self.cloud.add_volume(name)
        self.pvcs[pvc.name] = replace(pvc, volume_name=name, phase="Bound")
        self.volumes[name] = PersistentVolumeFacts(
            *(name, self._uid(), "Bound", CSI_DRIVER, VolumeId(name), NAMESPACE, pvc.name, pvc.uid),
            access_modes=pvc.access_modes,
            size_gib=-(-pvc.requested_bytes // GIB),
            reclaim_policy=ReclaimPolicy.DELETE,
        )


class Rollbacks(RestoreSimulation):
    """Several restores of one backup, on one cloud. They see each other as they were `lag` rounds ago."""

    def __init__(self, lag: int = 0, *, makes_pvcs: bool = True) -> None:
        super().__init__(OLD)
        self.pvcs: Application = Application(self.cloud, self.faults, makes_pvcs=makes_pvcs)
        self.has_guard = True
        """False: it fails after the checks, as during the restart of an API server."""
        self.restores: dict[str, FakeObject] = {}
        self._jobs: dict[str, FakeTransfers] = {}
        self._due: dict[str, datetime | None] = {}
        self._views: list[list[PeerRestore]] = [[]] * (lag + 1)

    def add(self, name: str, pvc: PvcRequest, **request) -> FakeObject:
        record = restore_record()
        identity = replace(record.identity, namespace=NAMESPACE, name=name, uid=f"uid-{name}")
        record = replace(record, identity=identity, request=replace(record.request, pvc=pvc, **request))
        self.restores[name], self._jobs[name] = FakeObject(record, self.faults), FakeTransfers(self.cloud, self.bank)
        self._due[name] = self.clock.now()
        return self.restores[name]

    def rollback(self, order: str, *pvcs: str, undoes: str = "", size: int = 0) -> list[FakeObject]:
        """One set, as `cinderbank rollback` orders it."""
        return [
            self.add(
                f"{order}-{pvc}",
                PvcRequest(
                    pvc,
                    reclaim_policy=ReclaimPolicy.INHERIT,
                    mode=PvcMode.REPLACE,
                    old_volume=self.pvcs.pvcs[pvc].volume_name,
                    set=RollbackSet(order, size or len(pvcs)),
                ),
                undoes=UndoSource(f"{undoes}-{pvc}") if undoes else None,
            )
            for pvc in pvcs
        ]

    def edit(self, stored: FakeObject, **changes) -> None:
        stored.change(replace(stored.record, request=replace(stored.record.request, **changes)))
        self._due[stored.record.identity.name] = self.clock.now()

    def _peers(self) -> list[PeerRestore]:
        found = []
        for number, (name, stored) in enumerate(self.restores.items()):
            asked, state = stored.record.request.pvc, stored.record.state
            if not stored.gone and not stored.record.request.dry_run:
                ended = (state.outcome.phase, state.outcome.final) if state.outcome else ("", False)
                stage, decision = (state.rollback.stage, state.rollback.decision) if state.rollback else (None, None)
                found.append(
                    PeerRestore(
                        name, f"uid-{name}", f"{number:03}", asked.name, asked.mode, asked.set, stage, *ended, decision
                    )
                )
        return found

    def _undone(self, name: str) -> UndoSource | None:
        state = self.restores[name].record.state if name in self.restores else None
        return (
            UndoSource(name, f"uid-{name}", state.rollback.old_volume)
            if state and state.outcome and state.rollback
            else None
        )

    def _guard(self) -> None:
        records = [each.record for each in self.restores.values() if self.has_guard and not each.gone]
        replacing = (it.state for it in records if it.request.mode is PvcMode.REPLACE and not it.request.dry_run)
        self.pvcs.guarded = {state.pvc.name for state in replacing if state.pvc and not state.outcome}

    def _reconcile(self, name: str) -> None:
        self.stored, self.transfers = self.restores[name], self._jobs[name]
        plain = self.world()
        self._guard()
        given = {each.name: getattr(plain, each.name) for each in fields(plain)}
        world = RollbackContext(**given, peers=lambda: self._views[0], find_undone=self._undone)
        try:
            result = reconcile_run(RESTORE, self.stored.record, world)
        except Crash:
            self.crashes += 1
            self.transfers.restart()
            self._views = [self._peers()] * len(self._views)  # an operator lists everything before it works
            return
        assert result.error is None or result.error.reason != "InternalError", result.error.message
        self.steps.append(result.step)
        seconds = result.requeue_after_seconds
        self._due[name] = None if seconds is None else self.clock.now() + timedelta(seconds=seconds)

    def run(self, until=lambda: False, *, each=lambda: None, seconds: float = 3600) -> bool:
        """Returns True if `until` came true or nothing is left to do, and False after `seconds`."""
        end = self.clock.now() + timedelta(seconds=seconds)
        while self.clock.now() < end:
            self._views = [*self._views[1:], self._peers()]
            due = {name: at for name, at in self._due.items() if at and not self.restores[name].gone}
            if not due:
                self._guard()
                self.pvcs.pods_using("")
                self._views = [self._peers()] * len(self._views)
                return True
            self.clock.advance(max((min(due.values()) - self.clock.now()).total_seconds(), 0.01))
            for name in (name for name, at in due.items() if at <= self.clock.now()):
                self._reconcile(name)
                each()
                if until():
                    return True
        return False


def outcomes(restores) -> list[str]:
    return [each.record.state.outcome.reason for each in restores]


def condition(stored: FakeObject, kind: str):
    return next(each for each in stored.report.conditions if each.type == kind)
