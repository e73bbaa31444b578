"""Part `headline`: the table of the README, with all transports and cinder-backup in one run of about an hour."""

import os
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import replace
from functools import partial

from tests.bench import fleet, names
from tests.bench.bench import Bench, Done, OtherBytes
from tests.bench.ceph import CONTENTS, QUICK_CONTENT, CaseFailed, ceph_operator, one_percent
from tests.bench.cinder_backup_job import CinderBackupJob
from tests.bench.cinderbank_job import CinderbankJob
from tests.bench.fleet import Job
from tests.bench.ground import SITE
from tests.bench.measurement import Measurement
from tests.bench.peers import temporary_volume
from tests.bench.rbd import RbdImage
from tests.fixtures import devices
from tests.fixtures.site import RealSite, RealSites


def run(bench: Bench, stage: RealSites) -> None:
    """Measures everything once, whatever `rounds` says."""
    site = stage.site(SITE)
    with devices.nodes(stage), ceph_operator(site, devices.enable) as operator:
        ceph = CinderbankJob(site, operator, names.OWN_CEPH, "Auto")
        device = CinderbankJob(site, operator, names.OWN, "Device")
        glance = CinderbankJob(site, operator, names.OWN_GLANCE, "Glance")
        peer = CinderBackupJob(site, "zstd")
        fleet.warm_up(bench, site, [ceph, peer])
        _compare(bench, site, "half", [ceph, device, glance, peer])
        _compare(bench, site, names.LARGE, [ceph, device, peer])
        fleet.compare(bench, site, [ceph, peer, device], rounds=1)


def _compare(bench: Bench, site: RealSite, case: str, jobs: list[Job]) -> None:
    """Each tool backs up the same volume and restores it. The large volume also gets an incremental backup."""
    content = QUICK_CONTENT if bench.options.quick else CONTENTS[case]
    row = Measurement("", "", case, size_gib=content.size_gib, used_gib=content.used_mib / 1024)

    def measure(job: Job, action: str, act: Callable[[], Done]) -> None:
        os.sync()  # no tool pays for what was written before
        if not bench.measure(replace(row, action=action, tool=job.tool), act, job.watch()):
            raise CaseFailed(case)
        # cinderbank reports its bytes in the status. Those of cinder-backup are counted after the clock has stopped.
        if isinstance(job, CinderBackupJob) and action != names.RESTORE:
            bench.count({names.STORED_BYTES: job.stored_bytes()})

    with temporary_volume(bench, site, content) as volume_id:
        write = partial(site.stage.test_env.site(site.letter).write_volume, volume_id)
        # The same pieces are written back after each tool, so that all get the same bytes.
        changes = one_percent(content, 0) if case == names.LARGE else []
        original = [(offset, piece[::-1]) for offset, piece in changes]
        if changes:
            write(original)
        digest = RbdImage(site, volume_id).digest()
        for job in jobs:
            with ExitStack() as stack:
                job.begin(volume_id)
                stack.callback(bench.tidy, job.end)
                measure(job, names.FULL, job.full)
                if changes:
                    write(changes)
                    measure(job, names.ONE_PERCENT, job.incremental)
                    write(original)
                measure(job, names.RESTORE, job.restore)
                bench.confirm(partial(_require_digest, site, job, digest))
            bench.save()


def _require_digest(site: RealSite, job: Job, digest: str) -> None:
    if RbdImage(site, job.restored_volume).digest() != digest:
        raise OtherBytes(job.tool)
