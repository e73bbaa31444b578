"""Runs backups and restores on fakes, reconciliation by reconciliation, and can kill the operator before and after
every effect."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field, replace
from itertools import product
from typing import Any

from cinderbank.backup.reconcile import BACKUP
from cinderbank.errors import CinderbankError
from cinderbank.facts import GIB, VolumeFacts, VolumeId
from cinderbank.ports.ceph import CephKeys
from cinderbank.restore.reconcile import RESTORE
from cinderbank.runs.reconcile import ReconcileResult, reconcile_blocked, reconcile_run
from cinderbank.runs.steps import OfflineContext, ReconcileContext
from tests.builders import BACKUP_ID, backup_record, backup_request, restore_record
from tests.fakes.bank import FakeBank, Session
from tests.fakes.cinder import FakeCinder
from tests.fakes.clock import FakeClock, FakeIdentities
from tests.fakes.cloud import FakeCloud
from tests.fakes.faults import Crash, Faults, When
from tests.fakes.glance import FakeGlance
from tests.fakes.key_manager import FakeKeyManager
from tests.fakes.pvcs import FakePvcs
from tests.fakes.records import FakeObject
from tests.fakes.transfers import FakeTransfers

RECONCILIATIONS_AT_MOST = 600
OPERATOR_RESTART_SECONDS = 2.0


@dataclass
class CrashSite:
    stored: FakeObject = field(init=False)
    faults: Faults = field(default_factory=Faults)
    clock: FakeClock = field(default_factory=FakeClock)

    def __post_init__(self) -> None:
        self.cloud = FakeCloud(self.clock, self.faults)
        self.bank = FakeBank(self.faults)
        self.transfers = FakeTransfers(self.cloud, self.bank)
        self.pvcs = FakePvcs(self.cloud, self.faults)
        self.identities = FakeIdentities()
        self.steps: list[str] = []
        self.results: list[ReconcileResult] = []
        self.crashes = 0
        self.ceph: CephKeys | None = None

    def world(self) -> ReconcileContext:
        return ReconcileContext(
            records=self.stored.open(),
            clock=self.clock,
            cinder=FakeCinder(self.cloud),
            glance=FakeGlance(self.cloud),
            bank=self.bank,
            transfers=self.transfers,
            identities=self.identities,
            site="site-a",
            pvcs=self.pvcs,
            key_manager=FakeKeyManager(self.cloud),
            ceph=self.ceph,
            devices=self.transfers.devices,
        )


class BackupSimulation(CrashSite):
    def __init__(self, **request: Any) -> None:
        super().__init__()
        self.cloud.add_volume("source", status="in-use")
        record = backup_record(request=backup_request(**request))
        self.stored: FakeObject = FakeObject(record, self.faults)

    def reconcile(self) -> ReconcileResult:
        return reconcile_run(BACKUP, self.stored.record, self.world())

    def blocked(self, error: CinderbankError) -> ReconcileResult:
        offline = OfflineContext(self.stored.open(), self.clock)
        return reconcile_blocked(BACKUP, self.stored.record, offline, error)

    def request(self, **changes: Any) -> None:
        """Somebody edits the spec."""
        record = self.stored.record
        self.stored.change(replace(record, request=replace(record.request, **changes)))


OLD = VolumeFacts(
    id=VolumeId("old"),
    name="db",
    status="",
    size_gib=1,
    volume_type="ssd",
    availability_zone="nova",
    metadata={"app": "shop"},
)


class RestoreSimulation(CrashSite):
    def __init__(self, source: VolumeFacts = OLD, **request: Any) -> None:
        super().__init__()
        self.bank.sessions[BACKUP_ID] = Session(
            VolumeId("old"), False, True, True, content="data", size_bytes=GIB, source=source
        )
        record = restore_record()
        record = replace(record, request=replace(record.request, **request))
        self.stored: FakeObject = FakeObject(record, self.faults)

    def reconcile(self) -> ReconcileResult:
        return reconcile_run(RESTORE, self.stored.record, self.world())

    def request(self, **changes: Any) -> None:
        """Somebody edits the spec."""
        record = self.stored.record
        self.stored.change(replace(record, request=replace(record.request, **changes)))


Simulation = BackupSimulation | RestoreSimulation


def scratch_is_restored(simulation: Simulation) -> bool:
    """The scratch volume of a drill is there, and is not read back yet."""
    return simulation.steps[-1:] == ["CancelTransfer"] and "CreateVolume" in simulation.steps


def every[T](stride: int, cases: Iterable[T]) -> list[T]:
    """Every `stride`-th case, and at least one: all of them for 1. See `tests.sweeps.sample_and_all`."""
    found = list(cases)
    return found[min(stride, len(found)) // 2 :: stride]


def crash_points(numbers: range, stride: int = 1) -> list[tuple[int, When]]:
    """Before and after each of these effects. An odd stride takes both in turn."""
    return every(stride, product(numbers, ("before", "after")))


def again_after(effect: int) -> Iterator[set[tuple[int, When]]]:
    """Two crashes: after this effect, and before or after one of the next two.

    Other pairs can only fail together with others. The engine keeps nothing in memory: a crash before an
    effect leaves cloud, bank and record as one after the effect before it does. And once the next effects
    have taken up what the first crash left, a second one is a first one, of which `test_one_crash` has all.

    Seen in December 2026 with all 2,232 pairs of a restore, and with 250 by chance of a backup, a drill and
    a restore on Ceph each: no second crash was followed by effects and steps that follow neither a single
    crash nor one of these pairs.
    """
    for later in (effect + 1, effect + 2):
        for when in ("before", "after"):
            yield {(effect, "after"), (later, when)}


def run(
    simulation: Simulation,
    *,
    until: Callable[[Simulation], bool] | None = None,
    reconciliations: int = RECONCILIATIONS_AT_MOST,
    each: Callable[[], None] = lambda: None,
) -> Simulation:
    """Reconciliation until nothing is left to do (or `until`), restarting the operator after each crash. `each` is
    called before every reconciliation."""
    for _ in range(reconciliations):
        each()
        if simulation.stored.gone or (until is not None and until(simulation)):
            return simulation
        try:
            result = simulation.reconcile()
        except Crash:
            simulation.crashes += 1
            simulation.clock.advance(OPERATOR_RESTART_SECONDS)
            simulation.transfers.restart()
            continue
        simulation.steps.append(result.step)
        simulation.results.append(result)
        if result.requeue_after_seconds is None:
            if until is None:
                return simulation
            raise AssertionError("it stopped before it was expected to")
        simulation.clock.advance(result.requeue_after_seconds)
    tail = [(r.step, r.error, r.requeue_after_seconds) for r in simulation.results[-8:]]
    raise AssertionError(f"it does not converge; the last reconciliations: {tail}")
