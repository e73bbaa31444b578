"""Part `fleet`: twelve volumes ordered at once, beside cinder-backup with zstd. The time is until the last one is done."""

import os
from contextlib import ExitStack
from dataclasses import replace
from functools import partial

from tests.bench import names
from tests.bench.bench import Bench, OtherBytes
from tests.bench.cinder_backup_job import CinderBackupJob, PeerFailed, delete_volumes
from tests.bench.cinderbank_job import CinderbankJob
from tests.bench.ground import SITE, running_operator
from tests.bench.measurement import Measurement
from tests.bench.peers import content, temporary_volume
from tests.fixtures import devices
from tests.fixtures.site import RealSite, RealSites

Job = CinderbankJob | CinderBackupJob

USED_PERCENTS = (5, 50, 100) * 4
QUICK_USED_PERCENTS = (5, 5, 5)
SIZE_GIB = 1


def run(bench: Bench, stage: RealSites) -> None:
    """Once each, whatever `rounds` says: each time has twelve volumes in it."""
    site = stage.site(SITE)
    if stage.test_env.backend(SITE) != "rbd":
        raise ValueError(f"the report says Ceph, but site {SITE} of this rig has another back end")
    with devices.nodes(stage), running_operator(site, on_node=True) as operator:
        jobs: list[Job] = [CinderbankJob(site, operator, names.OWN, "Auto"), CinderBackupJob(site, "zstd")]
        warm_up(bench, site, jobs)
        compare(bench, site, jobs, rounds=1)


def set_quota(site: RealSite, **limits: int) -> None:
    cinder = site.stage.cloud(f"{site.letter}-admin").connection.block_storage
    path = f"/os-quota-sets/{site.cloud.connection.current_project_id}"
    answer = cinder.put(path, json={"quota_set": limits})
    if answer.status_code >= 300:
        raise PeerFailed(f"PUT {path}: {answer.status_code} {answer.text[:300]}")


def in_turn(jobs: list[Job], turn: int) -> list[Job]:
    """Another tool goes first in each round."""
    return jobs[turn % len(jobs) :] + jobs[: turn % len(jobs)]


def warm_up(bench: Bench, site: RealSite, jobs: list[Job]) -> None:
    bench.say("backups and a restore that are not measured")
    with temporary_volume(bench, site, content(1, 5)) as volume_id:
        for job in jobs:
            job.warm_up(volume_id)


def compare(bench: Bench, site: RealSite, jobs: list[Job], rounds: int) -> None:
    """All rounds use the same volumes. The restores of the first round are compared with them."""
    set_quota(site, backups=2 * len(USED_PERCENTS))  # Cinder's default is ten
    percents = QUICK_USED_PERCENTS if bench.options.quick else USED_PERCENTS
    bench.say(f"making {len(percents)} volumes")
    with ExitStack() as held:
        volume_ids: list[str] = []
        held.callback(bench.tidy, partial(delete_volumes, site.cloud, volume_ids))
        for seed, percent in enumerate(percents):
            volume_ids.append(site.make_volume("bench", content(SIZE_GIB, percent, seed)))
        hashes = [*map(site.volume_sha256, volume_ids)]
        sizes = {"size_gib": SIZE_GIB * len(percents), "used_gib": SIZE_GIB * sum(percents) / 100}
        for turn in range(rounds):
            for job in in_turn(jobs, turn):
                _turn(bench, site, job, Measurement("", job.tool, names.FLEET, turn, **sizes), volume_ids, hashes)
                bench.save()


def _turn(bench: Bench, site: RealSite, job: Job, about: Measurement, volume_ids: list[str], hashes: list[str]) -> None:
    def require_same() -> None:
        if [*map(site.volume_sha256, job.restored_volumes)] != hashes:
            raise OtherBytes(job.tool)

    job.begin(volume_ids[0])
    try:
        for action, act in ((names.FULL, partial(job.back_up_all, volume_ids)), (names.RESTORE, job.restore_all)):
            os.sync()  # nobody pays for what was written before
            if not bench.measure(replace(about, action=action), act, job.watch()):
                return
        if about.round == 0:
            bench.confirm(require_same)
    finally:
        bench.tidy(job.end)
