"""Part `restored`: what the backups of restored volumes store, after a rollback and in two failovers and back.

It counts only bytes, so the load of the machine does not matter. One cloud and one operator serve both sites.
"""

import random
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from tests.bench import names
from tests.bench.bench import Bench, OtherBytes
from tests.bench.ceph import ceph_operator
from tests.bench.commands_names import SEED
from tests.bench.ground import SITE
from tests.bench.measurement import Measurement
from tests.bench.peers import temporary_volume
from tests.bench.rbd import RbdImage
from tests.bench.standby import StandbyJob
from tests.fixtures import devices
from tests.fixtures.cloud import MIB, Content
from tests.fixtures.namespace import condition
from tests.fixtures.site import RealSite, RealSites, backup, restore

DATA_MIB = 128
CHANGED_MIB = 8
HOME, OTHER = "main", "other"
"""The BackupBanks of the two sites. They have the same prefix."""


class TwoSitesJob(StandbyJob):
    """Follows one volume through its restores. Each restore replaces the volume that is backed up."""

    @property
    def volume_id(self) -> str:
        return self._volume_id

    def add_other_site(self) -> None:
        body = self._site.bank(OTHER, prefix=self._prefix)
        body["spec"] |= {"site": "other-site", "maintenance": {"suspend": True}}
        self._here.apply(body)
        self._here.wait("bank", OTHER, lambda it: condition(it, "Ready").get("status") == "True", seconds=120)

    def back_up_at(self, bank: str) -> str:
        """Return the ID of the backup."""
        body = backup(f"backup-{next(self._numbers)}", source={"volumeID": self._volume_id}, bankRef={"name": bank})
        _, status = self._run(body)
        return status["backupID"]

    def restore_at(self, bank: str, backup_id: str) -> None:
        body = restore(f"restore-{next(self._numbers)}", backup_id=backup_id, target={"name": "bench-back"})
        body["spec"]["source"]["bank"]["bankRef"] = {"name": bank}
        _, status = self._run(body)
        self._volume_id = status["volumeID"]
        self._restored.append(self._volume_id)


class VolumeTimeline:
    """The changes, backups and restores of the volume. Each restore is compared with what was backed up."""

    def __init__(self, bench: Bench, site: RealSite, job: TwoSitesJob, seed: int) -> None:
        self._bench = bench
        self._site = site
        self._job = job
        self._seed = seed
        self._chance = random.Random(seed)
        self._digests: dict[str, str] = {}
        self._changed_bytes = 0

    def write(self, count_mib: int) -> None:
        """Write random data in scattered pieces of 1 MiB."""
        numbers = self._chance.sample(range(DATA_MIB), count_mib)
        pieces = [(number * MIB, self._chance.randbytes(MIB)) for number in sorted(numbers)]
        self._site.stage.test_env.site(self._site.letter).write_volume(self._job.volume_id, pieces)
        self._changed_bytes += count_mib * MIB

    def back_up(self, bank: str) -> str:
        backup_id = self._job.back_up_at(bank)
        self._digests[backup_id] = RbdImage(self._site, self._job.volume_id).digest()
        return backup_id

    def restore(self, bank: str, backup_id: str) -> None:
        self._job.restore_at(bank, backup_id)
        if RbdImage(self._site, self._job.volume_id).digest() != self._digests[backup_id]:
            raise OtherBytes(self._job.tool)

    def continue_at(self, bank: str, backup_id: str) -> str:
        """Restore the backup, change the new volume, and return the ID of its first backup."""
        self.restore(bank, backup_id)
        self.write(CHANGED_MIB)
        return self.back_up(bank)

    @contextmanager
    def counting(self, case: str) -> Iterator[None]:
        """Note the size of all objects that the bank gains, with their metadata."""
        before = self._job.object_sizes()
        self._changed_bytes = 0
        yield
        gained = {key: size for key, size in self._job.object_sizes().items() if key not in before}
        # A validation of the bank may be under way, whose probe has the size of a chunk.
        stored_bytes = sum(size for key, size in gained.items() if "/probes/" not in key)
        counts = {names.STORED_BYTES: stored_bytes, names.CHANGED_BYTES: self._changed_bytes, SEED: self._seed}
        self._bench.note(Measurement(names.FULL, self._job.tool, case, used_gib=DATA_MIB / 1024, counts=counts))


def run(bench: Bench, stage: RealSites) -> None:
    site = stage.site(SITE)
    if stage.test_env.backend(SITE) != "rbd":
        raise ValueError(f"the part restored needs Ceph, but site {SITE} of this rig has another back end")
    seed = bench.choose_seed()
    with (
        devices.plain_node(stage),
        ceph_operator(site) as operator,
        temporary_volume(bench, site, Content(1, 0)) as volume_id,
    ):
        job = TwoSitesJob(site, operator, names.OWN_CEPH, "Auto")
        job.begin(volume_id)
        try:
            job.add_other_site()
            _live(bench, VolumeTimeline(bench, site, job, seed))
        finally:
            bench.tidy(job.end)


def _live(bench: Bench, life: VolumeTimeline) -> None:
    life.write(DATA_MIB)
    good = life.back_up(HOME)
    # The damage is backed up too, so the newest backup is not the one that the rollback restores.
    life.write(CHANGED_MIB)
    life.back_up(HOME)
    with life.counting(names.AFTER_ROLLBACK):
        newest = life.continue_at(HOME, good)
    for case in names.ROUND_TRIPS:
        with life.counting(case):
            at_other_site = life.continue_at(OTHER, newest)
            newest = life.continue_at(HOME, at_other_site)
    bench.confirm(partial(life.restore, HOME, newest))
    bench.note(Measurement(names.RESTORE, names.OWN_CEPH, names.ROUND_TRIPS[-1]))
