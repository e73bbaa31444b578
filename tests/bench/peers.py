"""Part `peers`: compares complete backups and restores with cinder-backup, in alternating rounds.

The results are saved after each round, and the most important rounds come first, so a run may be interrupted.
"""

import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path

from tests.bench import names
from tests.bench.bench import Bench, OtherBytes
from tests.bench.by_hand_job import ByHandJob
from tests.bench.cinder_backup_job import CinderBackupJob, delete_volumes
from tests.bench.cinderbank_job import CinderbankJob
from tests.bench.ground import running_operator
from tests.bench.measurement import Measurement
from tests.bench.names import BY_HAND_ON_CEPH, FULL, INCREMENTAL, OWN_ON_CEPH, RESTORE
from tests.environment.openstack.cinder_backup import COMPRESSIONS
from tests.environment.openstack.images_on_ceph import empty_trash, images_on_ceph, parent_of
from tests.environment.openstack.volumes import nfs_file
from tests.fixtures import devices
from tests.fixtures.cloud import GIB, MIB, Content
from tests.fixtures.site import RealSite, RealSites

Job = CinderbankJob | CinderBackupJob | ByHandJob

SEED = 7
QUICK = ("sparse", "nfs_sparse")


def content(size_gib: int, used_percent: int, seed: int = SEED) -> Content:
    """Random, incompressible data in pieces of 1 MiB, scattered; always the same."""
    return Content(size_gib, size_gib * 1024 * used_percent // 100, seed)


def run(bench: Bench, stage: RealSites) -> None:
    if [site.backend for site in stage.test_env.sites] != ["rbd", "nfs"]:
        raise ValueError("the report says Ceph for site a and NFS for site b, but this rig has other back ends")
    with devices.nodes(stage):
        for letter, cases in (("a", [*names.ON_CEPH, names.LARGE]), ("b", [*names.ON_NFS])):
            site = stage.site(letter)
            with running_operator(site, on_node=True) as operator:
                auto = CinderbankJob(site, operator, names.OWN, "Device")
                glance = CinderbankJob(site, operator, names.OWN_GLANCE, "Glance")
                peers = [CinderBackupJob(site, compression) for compression in COMPRESSIONS]
                bench.say(f"site {letter}: backups and a restore that are not measured")
                with temporary_volume(bench, site, content(1, 5)) as volume_id:
                    auto.warm_up(volume_id)
                    for peer in peers:
                        peer.warm_up(volume_id)
                for case in cases:
                    compare(bench, site, case, [auto, *peers] if case == names.LARGE else [auto, *peers, glance])
        _limits_of_glance(bench, stage.site("a"))


def _limits_of_glance(bench: Bench, site: RealSite) -> None:
    """Glance with its images in the Ceph of the volumes, and Glance without cinderbank."""
    with running_operator(site, on_node=True) as operator:
        on_ceph = partial(_on_ceph, bench, site)
        own = CinderbankJob(site, operator, OWN_ON_CEPH, "Glance", on_ceph)
        for case in ("full", "sparse", "half"):
            compare(bench, site, case, [ByHandJob(site), own, ByHandJob(site, BY_HAND_ON_CEPH, on_ceph)])


def compare(bench: Bench, site: RealSite, case: str, jobs: list[Job]) -> None:
    """All rounds with one volume."""
    if bench.options.quick and case not in QUICK:
        return
    volume = names.VOLUMES[case]
    held = content(1 if bench.options.quick else volume.size_gib, volume.used_percent)
    bench.say(f"making volume {case}: {held.size_gib} GiB, {volume.used_percent} % of it used")
    with temporary_volume(bench, site, held) as volume_id:
        sha256 = "" if case == names.LARGE else site.volume_sha256(volume_id)
        for turn in range(bench.options.rounds):
            for job in jobs[turn % len(jobs) :] + jobs[: turn % len(jobs)]:
                about = Measurement("", job.tool, case, turn, size_gib=held.size_gib, used_gib=held.used_mib / 1024)
                os.sync()  # the next tool must not pay for what the last one has written
                _turn(bench, site, job, about, volume_id, held, sha256 if turn == 0 else "")
                bench.save()


@contextmanager
def temporary_volume(bench: Bench, site: RealSite, held: Content) -> Iterator[str]:
    volume_id = site.make_volume("bench", held)
    try:
        yield volume_id
    finally:
        bench.tidy(partial(delete_volumes, site.cloud, [volume_id]))


@contextmanager
def _on_ceph(bench: Bench, site: RealSite) -> Iterator[None]:
    """Inside, Glance keeps images on the Ceph of the volumes. At both ends it is restarted and warmed up."""
    env_site = site.stage.test_env.site(site.letter)
    with images_on_ceph(env_site, clone_format=2):
        _warm_up(site)
        try:
            yield
        finally:
            bench.tidy(partial(empty_trash, env_site))
    _warm_up(site)


def _warm_up(site: RealSite) -> None:
    """The first upload after a start of Glance is not to be one that is measured."""
    with tempfile.NamedTemporaryFile(dir="/var/tmp") as file:
        file.write(bytes(MIB))
        file.flush()
        image = site.cloud.make_image("bench-warm-up", Path(file.name), "raw")
    site.cloud.connection.image.delete_image(image)


def _turn(
    bench: Bench, site: RealSite, job: Job, about: Measurement, volume_id: str, held: Content, sha256: str
) -> None:
    """One tool with one volume: full backup, another one, restore. A failure ends the turn alone."""
    try:
        if isinstance(job, ByHandJob):
            job.begin(held)
        else:
            job.begin(volume_id)
    except Exception as error:
        bench.failed(_as(about, RESTORE if isinstance(job, ByHandJob) else FULL), error)
        return
    try:
        if not isinstance(job, ByHandJob):
            if not bench.measure(_as(about, FULL), job.full, job.watch()):
                return
            bench.measure(_as(about, INCREMENTAL), job.incremental, job.watch())
        if bench.measure(_as(about, RESTORE), job.restore, job.watch()):
            _check(bench, site, job, about, sha256)
    finally:
        bench.tidy(job.end)


def _check(bench: Bench, site: RealSite, job: Job, about: Measurement, sha256: str) -> None:
    """Whether the restored volume has that SHA-256, and is the clone that the report calls it.

    ValueError when not, which ends the part; nothing is looked at without a SHA-256.
    """
    if not sha256:
        return
    env_site = site.stage.test_env.site(site.letter)
    if isinstance(job, CinderBackupJob) and about.case in names.ON_NFS:
        # cinder-backup empties the volume's file and writes no zeros, so the zeros at its end are missing.
        os.truncate(nfs_file(env_site, job.restored_volume), int(about.size_gib or 0) * GIB)
    if site.volume_sha256(job.restored_volume) != sha256:
        error = OtherBytes(job.tool)
        bench.failed(_as(about, RESTORE), error)
        raise error
    if about.case not in names.ON_CEPH:
        return
    parent = parent_of(env_site, job.restored_volume)
    bench.say(f"{job.tool}: the restored volume is the same, cloned from {parent or 'nothing'}")
    raw_on_ceph = job.tool in (OWN_ON_CEPH, BY_HAND_ON_CEPH) and about.case == "full"
    if bool(parent) != raw_on_ceph:
        raise ValueError(f"{job.tool}, {about.case}: cloned from {parent or 'nothing'}, which the report denies")


def _as(about: Measurement, action: str) -> Measurement:
    return replace(about, action=action)
