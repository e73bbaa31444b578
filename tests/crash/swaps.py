"""An application with claims, and the restores that swap its volumes. Its controller acts before each read."""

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
from tests.fakes.claims import NAMESPACE, FakeClaims
from tests.fakes.faults import Crash
from tests.fakes.records import FakeObject
from tests.fakes.transfers import FakeTransfers


@dataclass
class Application(FakeClaims):
    """A StatefulSet, or with `makes_claims` False a Deployment. A claim without a reserved volume is provisioned."""

    wanted: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """The claims of each Pod."""
    makes_claims: bool = True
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
        self.wanted, makes, self.makes_claims = pods, self.makes_claims, True
        self._settle()
        self._settle()
        self.makes_claims = makes

    def volume_of(self, claim: str) -> str:
        return self.volumes[self.claims[claim].volume_name].volume_handle

    def fits(self, claim, volume) -> bool:
        return volume.name != self.unbindable and super().fits(claim, volume)

    def _settle(self) -> None:
        now = self.cloud.clock.now()
        for number, (name, (pod, _)) in enumerate(sorted(self.pods.items())):
            grace = timedelta(seconds=3 + 20 * number)
            if pod.deleting and self._ends.setdefault(pod.uid, now + grace) <= now:
                del self.pods[name]
        self._finish_deletions()
        for name in (claim for of in self.wanted.values() for claim in of):
            if self.makes_claims and name not in self.claims and name not in self.guarded:
                self.add_claim(name, requested_bytes=GIB, labels={"app": "db"}, fields='{"resources": {}}')
        super()._settle()
        for claim in [each for each in self.claims.values() if not each.volume_name and not each.wants_other_data]:
            free = [it for it in self.volumes.values() if it.claim_name == claim.name and not it.claim_uid]
            if not any(self.fits(claim, each) for each in free):
                self._provision(claim)
        self.ever_bound |= {each.volume_handle for each in self.volumes.values() if each.phase == "Bound"}
        for name, of in self.wanted.items():
            claims = [self.claims.get(each) for each in of]
            owner = "db" * self.makes_claims
            if owner and name not in self.pods and any(each and each.deleting for each in claims):
                self.backing_off.add(owner)
            if (
                owner not in self.backing_off
                and name not in self.pods
                and all(each and each.phase == "Bound" and not each.deleting for each in claims)
            ):
                self.starts.append((name, tuple(map(self.volume_of, of))))
                self.pods[name] = PodFacts(name, self._uid(), stateful_set=owner), of
                self.mixed |= len({sum(it == pod for it, _ in self.starts) for pod in self.pods}) > 1

    def _provision(self, claim) -> None:
        name = f"pvc-{claim.uid}"
        self.provisioned.append(name)
        self.cloud.add_volume(name)
        self.claims[claim.name] = replace(claim, volume_name=name, phase="Bound")
        self.volumes[name] = PersistentVolumeFacts(
            *(name, self._uid(), "Bound", CSI_DRIVER, VolumeId(name), NAMESPACE, claim.name, claim.uid),
            access_modes=claim.access_modes,
            size_gib=-(-claim.requested_bytes // GIB),
            reclaim_policy=ReclaimPolicy.DELETE,
        )


class Swaps(RestoreSimulation):
    """Several restores of one backup, on one cloud. They see each other as they were `lag` rounds ago."""

    def __init__(self, lag: int = 0, *, makes_claims: bool = True) -> None:
        super().__init__(OLD)
        self.claims: Application = Application(self.cloud, self.faults, makes_claims=makes_claims)
        self.has_guard = True
        """False: it fails after the checks, as during the restart of an API server."""
        self.restores: dict[str, FakeObject] = {}
        self._jobs: dict[str, FakeTransfers] = {}
        self._due: dict[str, datetime | None] = {}
        self._views: list[list[PeerRestore]] = [[]] * (lag + 1)

    def add(self, name: str, claim: PvcRequest, **request) -> FakeObject:
        record = restore_record()
        identity = replace(record.identity, namespace=NAMESPACE, name=name, uid=f"uid-{name}")
        record = replace(record, identity=identity, request=replace(record.request, claim=claim, **request))
        self.restores[name], self._jobs[name] = FakeObject(record, self.faults), FakeTransfers(self.cloud, self.bank)
        self._due[name] = self.clock.now()
        return self.restores[name]

    def swap(self, order: str, *claims: str, undoes: str = "", size: int = 0) -> list[FakeObject]:
        """One set, as `cinderbank rollback` orders it."""
        return [
            self.add(
                f"{order}-{claim}",
                PvcRequest(
                    claim,
                    reclaim_policy=ReclaimPolicy.INHERIT,
                    mode=PvcMode.REPLACE,
                    old_volume=self.claims.claims[claim].volume_name,
                    set=RollbackSet(order, size or len(claims)),
                ),
                undoes=UndoSource(f"{undoes}-{claim}") if undoes else None,
            )
            for claim in claims
        ]

    def edit(self, stored: FakeObject, **changes) -> None:
        stored.change(replace(stored.record, request=replace(stored.record.request, **changes)))
        self._due[stored.record.identity.name] = self.clock.now()

    def _peers(self) -> list[PeerRestore]:
        found = []
        for number, (name, stored) in enumerate(self.restores.items()):
            asked, memory = stored.record.request.claim, stored.record.memory
            if not stored.gone and not stored.record.request.dry_run:
                ended = (memory.outcome.phase, memory.outcome.final) if memory.outcome else ("", False)
                stage, decision = (memory.swap.stage, memory.swap.decision) if memory.swap else (None, None)
                found.append(
                    PeerRestore(
                        name, f"uid-{name}", f"{number:03}", asked.name, asked.mode, asked.set, stage, *ended, decision
                    )
                )
        return found

    def _undone(self, name: str) -> UndoSource | None:
        memory = self.restores[name].record.memory if name in self.restores else None
        return (
            UndoSource(name, f"uid-{name}", memory.swap.old_volume)
            if memory and memory.outcome and memory.swap
            else None
        )

    def _guard(self) -> None:
        records = [each.record for each in self.restores.values() if self.has_guard and not each.gone]
        swapping = (it.memory for it in records if it.request.mode is PvcMode.REPLACE and not it.request.dry_run)
        self.claims.guarded = {memory.claim.name for memory in swapping if memory.claim and not memory.outcome}

    def _tick(self, name: str) -> None:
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
                self.claims.pods_using("")
                self._views = [self._peers()] * len(self._views)
                return True
            self.clock.advance(max((min(due.values()) - self.clock.now()).total_seconds(), 0.01))
            for name in (name for name, at in due.items() if at <= self.clock.now()):
                self._tick(name)
                each()
                if until():
                    return True
        return False


def outcomes(restores) -> list[str]:
    return [each.record.memory.outcome.reason for each in restores]


def condition(stored: FakeObject, kind: str):
    return next(each for each in stored.report.conditions if each.type == kind)
