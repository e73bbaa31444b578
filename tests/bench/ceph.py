"""Part `ceph`: the Ceph transport beside cinder-backup with zstd and `rbd export-diff`.

`--only` selects cases, and the others keep their results. A case uses the same volumes in all rounds, and its incremental
backups follow its last full backup.
"""

import json
import os
import random
import tempfile
import traceback
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from cinderbank.config import Settings
from tests.bench import daily_backups, fleet, names, recording
from tests.bench.bench import Bench, Done, OtherBytes
from tests.bench.cinder_backup_job import CinderBackupJob
from tests.bench.cinderbank_job import CinderbankJob
from tests.bench.fleet import Job, in_turn
from tests.bench.ground import SITE, new_namespace, operator_with
from tests.bench.measurement import Measurement
from tests.bench.peers import SEED, content, temporary_volume
from tests.bench.rbd import RbdImage
from tests.environment import apt
from tests.environment.commands import run as run_command
from tests.environment.openstack import ceph
from tests.fixtures import devices
from tests.fixtures.ceph import cluster_entry, write_client_files
from tests.fixtures.cloud import GIB, MIB, Content, until
from tests.fixtures.operator_process import OperatorProcess
from tests.fixtures.site import RealSite, RealSites

Pieces = Iterable[tuple[int, bytes]]

OBJECT_BYTES = 4 * MIB
CONTENTS = {
    **{case: content(each.size_gib, each.used_percent) for case, each in names.VOLUMES.items()},
    names.HUGE: Content(32, 4096, SEED),
}
QUICK_CONTENT = content(1, 5)
EMPTY_GIB, QUICK_EMPTY_GIB = 4096, 16
DEFAULT_QUOTA_GIB = 1000


class CaseFailed(Exception):
    """A measurement has failed, and has been recorded as such."""


def run(bench: Bench, stage: RealSites) -> None:
    site = stage.site(SITE)
    if stage.test_env.backend(SITE) != "rbd":
        raise ValueError(f"the part ceph needs Ceph, but site {SITE} of this rig has another back end")
    chosen = [case for name, cases in names.CEPH_CASES.items() if bench.options.wants(name) for case in cases]
    if not chosen:
        return
    bench.versions["ceph"] = run_command("rbd", "--version").strip()
    with devices.plain_node(stage), ceph_operator(site) as operator:
        cases = Cases(bench, site, CinderbankJob(site, operator, names.OWN_CEPH, "Auto"), CinderBackupJob(site, "zstd"))
        fleet.warm_up(bench, site, cases.jobs)
        replace_cases(bench, {case: partial(cases.measure, case) for case in chosen})


def replace_cases(bench: Bench, cases: Mapping[str, Callable[[], None]]) -> None:
    """Runs and saves each case. One that has not begun keeps its earlier results, and one that has restored other bytes
    keeps no time. Raises CaseFailed at the end if a case did not finish."""
    bench.keep(lambda _: True)
    failed = []
    for case, measure in cases.items():
        bench.say(f"case {case} begins")
        bench.drop(case)
        try:
            measure()
        except CaseFailed:
            failed.append(case)
        except Exception as error:
            traceback.print_exc()
            if isinstance(error, OtherBytes):
                bench.drop(case)
            bench.failed(Measurement("setup or comparison", names.OWN_CEPH, case), error)
            failed.append(case)
        bench.save()
    if failed:
        raise CaseFailed(", ".join(failed))


@contextmanager
def ceph_operator(
    site: RealSite, install: Callable[[RealSite], dict[str, str]] = devices.install
) -> Iterator[OperatorProcess]:
    """It has both Ceph keys. Its rate limit is the default, which OperatorProcess would raise."""
    namespace = new_namespace()
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        write_client_files(site, Path(folder))
        settings = {
            **install(site),
            "CINDERBANK_NAMESPACES": namespace,
            "CINDERBANK_CEPH_CLUSTERS": json.dumps([{**cluster_entry(site, "rig", namespace), "directory": folder}]),
            "CINDERBANK_CLOUD_REQUESTS_PER_SECOND": str(Settings.model_fields["cloud_requests_per_second"].default),
        }
        with operator_with(site, settings) as operator:
            yield operator


def one_percent(held: Content, turn: int) -> Pieces:
    """New data for one used piece in each of 1 % of the volume's objects, rounded up. The amount of data stays the same."""
    used = {offset // OBJECT_BYTES: offset for offset, _ in replace(held, random_bytes=1).pieces()}
    chance, objects = random.Random(f"changes {turn}"), held.size_gib * GIB // OBJECT_BYTES
    return [(offset, chance.randbytes(MIB)) for offset in chance.sample(sorted(used.values()), -(-objects // 100))]


@dataclass(frozen=True)
class Cases:
    bench: Bench
    site: RealSite
    own: CinderbankJob
    peer: CinderBackupJob

    @property
    def jobs(self) -> list[Job]:
        return [self.own, self.peer]

    def measure(self, case: str) -> None:
        if case == names.FLEET:
            fleet.compare(self.bench, self.site, self.jobs, self.bench.options.rounds)
        elif case == names.POSTGRESQL:
            self._postgresql()
        elif case == names.EMPTY:
            self._empty()
        else:
            self._random_data(case)

    def _random_data(self, case: str) -> None:
        held = QUICK_CONTENT if self.bench.options.quick else CONTENTS[case]
        about = Measurement("", "", case, size_gib=held.size_gib, used_gib=held.used_mib / 1024)
        with (
            temporary_volume(self.bench, self.site, held) as volume_id,
            self._full_backups(about, volume_id, only_as_base=case == names.HUGE),
        ):
            if case in (names.LARGE, names.HUGE):
                self._incrementals(replace(about, action=names.ONE_PERCENT), volume_id, partial(one_percent, held))
            else:
                self._incrementals(replace(about, action=names.INCREMENTAL), volume_id, lambda _: ())

    def _postgresql(self) -> None:
        """Each round is another day."""
        apt.ensure(self.site.stage.test_env, ("postgresql", "e2fsprogs"))
        folder = daily_backups.recorded(self.bench, names.PG_HEAVY, self.bench.options.rounds)
        blank = Content(recording.DISK_BYTES // GIB, 0)
        about = Measurement(names.ONE_DAY, "", names.POSTGRESQL, size_gib=blank.size_gib)
        with temporary_volume(self.bench, self.site, blank) as volume_id:
            self._write(volume_id, recording.changes(folder, 0).pieces())
            with self._full_backups(about, volume_id, only_as_base=True):
                self._incrementals(about, volume_id, lambda turn: recording.changes(folder, turn + 1).pieces())

    def _empty(self) -> None:
        """Once, and without a peer, because this case is about memory."""
        own, blank = self.own, Content(QUICK_EMPTY_GIB if self.bench.options.quick else EMPTY_GIB, 0)
        with (
            _space_for(self.site, 3 * EMPTY_GIB),
            temporary_volume(self.bench, self.site, blank) as volume_id,
            self._begun(own, volume_id),
        ):
            for action, act in (
                (names.FULL, own.full),
                (names.INCREMENTAL, own.incremental),
                (names.RESTORE, own.restore),
            ):
                self._time(own, Measurement(action, "", names.EMPTY, size_gib=blank.size_gib, used_gib=0), act)

    @contextmanager
    def _full_backups(self, about: Measurement, volume_id: str, *, only_as_base: bool) -> Iterator[None]:
        """Measures a full backup and its restore in each round, or only one backup. Each tool keeps its last backup
        inside the block."""
        image, rounds = RbdImage(self.site, volume_id), 1 if only_as_base else self.bench.options.rounds
        digest = "" if only_as_base else image.digest()
        with ExitStack() as kept:
            for turn in range(rounds):
                full = replace(about, action=names.FULL, round=turn)
                for job in in_turn(self.jobs, turn):
                    kept.enter_context(self._begun(job, volume_id))
                    self._time(job, full, job.full)
                    if not only_as_base:
                        self._time(job, replace(full, action=names.RESTORE), job.restore)
                        if turn == 0:
                            self._require_same(job, digest)
                        job.delete_restored()
                    if turn < rounds - 1:
                        kept.close()
                image.measure_export(self.bench, full)
                self.bench.save()
            yield

    def _incrementals(self, about: Measurement, volume_id: str, changes: Callable[[int], Pieces]) -> None:
        """All tools get the same changes in each round. Our last backup is then restored and compared."""
        image = RbdImage(self.site, volume_id)
        for turn in range(self.bench.options.rounds):
            with image.snapshot():
                self._write(volume_id, changes(turn))
                for job in in_turn(self.jobs, turn):
                    self._time(job, replace(about, round=turn), job.incremental)
                image.measure_export(self.bench, replace(about, round=turn))
            self.bench.save()
        self.own.restore(newest=True)
        self._require_same(self.own, image.digest())

    @contextmanager
    def _begun(self, job: Job, volume_id: str) -> Iterator[None]:
        job.begin(volume_id)
        try:
            yield
        finally:
            self.bench.tidy(job.end)

    def _time(self, job: Job, about: Measurement, act: Callable[[], Done]) -> None:
        os.sync()  # no tool pays for what was written before
        if not self.bench.measure(replace(about, tool=job.tool), act, job.watch()):
            raise CaseFailed(about.case)

    def _write(self, volume_id: str, pieces: Pieces) -> None:
        self.site.stage.test_env.site(self.site.letter).write_volume(volume_id, pieces)

    def _require_same(self, job: Job, digest: str) -> None:
        if RbdImage(self.site, job.restored_volume).digest() != digest:
            raise OtherBytes(job.tool)
        self.bench.say(f"{job.tool}: the restored volume is the same")


@contextmanager
def _space_for(site: RealSite, size_gib: int) -> Iterator[None]:
    """Lets the project create empty volumes far larger than the OSD. Cinder takes the quota of a pool for its capacity."""
    env_site = site.stage.test_env.site(site.letter)
    set_pool_quota = partial(
        ceph.ceph, site.stage.test_env, "osd", "pool", "set-quota", ceph.pool(site.letter), "max_bytes"
    )

    def is_known() -> bool:
        pools = env_site.admin.call("GET", f"{env_site.volume_url}/scheduler-stats/get_pools?detail=true")["pools"]
        return any(each["capabilities"].get("total_capacity_gb") == size_gib for each in pools)

    try:
        set_pool_quota(size_gib * GIB)
        fleet.set_quota(site, gigabytes=size_gib)
        until(is_known, 300, "the new capacity in Cinder's scheduler")
        yield
    finally:
        set_pool_quota(0)
        fleet.set_quota(site, gigabytes=DEFAULT_QUOTA_GIB)
