"""Part `standby`: a failover beside a restore by cinder-backup with zstd, and what the updates of a standby fetch.

Each tool backs up a volume once for all rounds. The first failure ends the part, so the longest case comes last.
"""

import os
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from urllib.parse import urlsplit

from tests.bench import daily_backups, fleet, names, recording
from tests.bench.bench import Bench, Done, OtherBytes
from tests.bench.ceph import CaseFailed, ceph_operator
from tests.bench.cinder_backup_job import CinderBackupJob
from tests.bench.cinderbank_job import CinderbankJob, JobFailed
from tests.bench.fleet import Job, in_turn
from tests.bench.ground import SITE
from tests.bench.measurement import Measurement
from tests.bench.peers import content, temporary_volume
from tests.bench.rbd import RbdImage
from tests.bench.wire import wire
from tests.environment import apt
from tests.environment.commands import run as run_command
from tests.fixtures import devices
from tests.fixtures.bucket import Bucket
from tests.fixtures.cloud import GIB, Content
from tests.fixtures.namespace import GROUP, Object, condition
from tests.fixtures.site import CREDENTIALS, RealSite, RealSites, restore

CONTENTS = {names.SMALL: content(1, 100), names.LARGE: content(8, 100)}
QUICK_CONTENT = content(1, 5)
DAYS, QUICK_DAYS = 7, 1
LIMIT_SECONDS = 900
BANK = "recovery"


def run(bench: Bench, stage: RealSites) -> None:
    site = stage.site(SITE)
    if stage.test_env.backend(SITE) != "rbd":
        raise ValueError(f"the part standby needs Ceph, but site {SITE} of this rig has another back end")
    bench.versions["ceph"] = run_command("rbd", "--version").strip()
    with devices.plain_node(stage), ceph_operator(site) as operator:
        own, peer = StandbyJob(site, operator, names.OWN_CEPH, "Auto"), CinderBackupJob(site, "zstd")
        fleet.warm_up(bench, site, [peer])  # each fill warms up our side
        _failovers(bench, site, names.SMALL, [own])
        _updates(bench, site, own)
        _failovers(bench, site, names.LARGE, [own, peer])


class StandbyJob(CinderbankJob):
    """Its standby and its failover read the bank through a second BackupBank, which no backup uses."""

    _standby = ""

    def open_read_only(self, **s3: str) -> None:
        body = self._site.bank(BANK, prefix=self._prefix, **s3)
        body["spec"] |= {"site": "recovery", "accessMode": "ReadOnly"}
        self._here.apply(body)
        self._here.wait("bank", BANK, lambda it: condition(it, "Ready").get("status") == "True", seconds=120)

    @contextmanager
    def standby(self, bench: Bench, **spec: object) -> Iterator[Object]:
        """Yields a new standby, filled. Delete the volume that was taken only afterwards, or it fills another one."""
        name = self._standby = f"standby-{next(self._numbers)}"
        spec |= {"bankRef": {"name": BANK}, "site": f"site-{self._site.letter}"}
        spec |= {"cloudCredentialsRef": CREDENTIALS, "deletionPolicy": "Delete"}
        bench.say(f"filling {name}")
        self._here.apply({"apiVersion": GROUP, "kind": "VolumeStandby", "metadata": {"name": name}, "spec": spec})
        try:
            yield self.wait_until_synced()
        finally:
            bench.tidy(lambda: self._here.run("delete", "vsb", name, "--timeout=200s"))

    def wait_until_synced(self) -> Object:
        deadline = time.monotonic() + LIMIT_SECONDS  # `wait` starts over at each retry of the standby

        def is_synced(found: Object) -> bool:
            synced, volumes = condition(found, "Synced"), found.get("status", {}).get("volumes", ())
            if time.monotonic() > deadline:
                raise JobFailed(f"{self._standby} does not have the newest backup: {synced}")
            points = [each.get("recoveryPoint", {}).get("backupID") for each in volumes]
            return points == self._backup_ids[-1:] and synced.get("status") == "True"

        return self._here.wait("vsb", self._standby, is_synced, seconds=LIMIT_SECONDS)

    def fail_over(self) -> Done:
        """An ordinary restore of the newest backup. Raises JobFailed unless it has taken the standby volume."""
        body = restore(f"failover-{next(self._numbers)}", backup_id=self._backup_ids[-1], target={"name": "bench-back"})
        body["spec"]["source"]["bank"]["bankRef"] = {"name": BANK}
        done, status = self._run(body)
        self._restored.append(status["volumeID"])
        if (stage := status.get("standby", {}).get("stage")) != "Taken":
            raise JobFailed(f"status.standby.stage is {stage}, not Taken: {status.get('placement')}")
        return done

    def object_sizes(self) -> dict[str | None, int]:
        bucket = Bucket(self._site.stage.environment)
        found = bucket.client.list_objects(bucket.name, prefix=f"{self._prefix}/", recursive=True)
        return {each.object_name: each.size or 0 for each in found}


def _failovers(bench: Bench, site: RealSite, case: str, jobs: list[Job]) -> None:
    held = QUICK_CONTENT if bench.options.quick else CONTENTS[case]
    about = Measurement(names.RESTORE, "", case, size_gib=held.size_gib, used_gib=held.used_mib / 1024)
    bench.say(f"making volume {case}")
    with temporary_volume(bench, site, held) as volume_id, ExitStack() as kept:
        digest = RbdImage(site, volume_id).digest()
        for job in jobs:
            kept.enter_context(backed_up(bench, job, volume_id))
        for turn in range(bench.options.rounds):
            for job in in_turn(jobs, turn):
                if isinstance(job, StandbyJob):
                    job.open_read_only()
                    with job.standby(bench):
                        measure_restore(bench, site, job, replace(about, round=turn), digest)
                else:
                    measure_restore(bench, site, job, replace(about, round=turn), "" if turn else digest)
                job.delete_restored()
            bench.save()


def _updates(bench: Bench, site: RealSite, own: StandbyJob) -> None:
    """Once, whatever `rounds` says. Every byte from the end of the fill to the end of the last update is counted."""
    count = QUICK_DAYS if bench.options.quick else DAYS
    apt.ensure(site.stage.test_env, ("postgresql", "e2fsprogs"))
    folder, write = (
        daily_backups.recorded(bench, names.PG_LIGHT, count),
        site.stage.test_env.site(site.letter).write_volume,
    )
    blank = Content(recording.DISK_BYTES // GIB, 0)
    about = Measurement(names.DAY, own.tool, names.PG_LIGHT, size_gib=blank.size_gib)
    with ExitStack() as kept:
        proxy = kept.enter_context(wire(urlsplit(site.stage.environment["S3_ENDPOINT"]).port or 80))
        volume_id = kept.enter_context(temporary_volume(bench, site, blank))
        write(volume_id, recording.changes(folder, 0).pieces())
        kept.enter_context(backed_up(bench, own, volume_id))
        own.open_read_only(endpoint=proxy.endpoint)
        kept.enter_context(own.standby(bench, interval="5s"))
        if not any("/chunks/" in each.path for each in proxy.take()):
            raise JobFailed("the Job that filled the standby has bypassed the proxy")
        counted = proxy.answered_bytes
        for day in range(1, count + 1):
            write(volume_id, recording.changes(folder, day).pieces())
            before = own.object_sizes()
            own.incremental()
            own.wait_until_synced()
            stored = sum(size for key, size in own.object_sizes().items() if key not in before)
            fetched = proxy.answered_bytes - counted
            counted += fetched
            bench.note(replace(about, round=day, counts={names.STORED_BYTES: stored, names.FETCHED_BYTES: fetched}))
        measure_restore(bench, site, own, replace(about, action=names.RESTORE), RbdImage(site, volume_id).digest())
    bench.save()


@contextmanager
def backed_up(bench: Bench, job: Job, volume_id: str) -> Iterator[None]:
    bench.say(f"{job.tool}: a backup that is not measured")
    job.begin(volume_id)
    try:
        job.full()
        yield
    finally:
        bench.tidy(job.end)


def measure_restore(
    bench: Bench, site: RealSite, job: Job, about: Measurement, digest: str, act: Callable[[], Done] | None = None
) -> None:
    """Times `act`, or else a failover or the peer's restore. Then compares the volume with the digest, if there is one."""

    def require_same() -> None:
        if RbdImage(site, job.restored_volume).digest() != digest:
            raise OtherBytes(about.tool or job.tool)

    act = act or (job.fail_over if isinstance(job, StandbyJob) else job.restore)
    os.sync()  # no tool pays for what was written before
    if not bench.measure(replace(about, tool=about.tool or job.tool), act, job.watch()):
        raise CaseFailed(about.case)
    if digest:
        bench.confirm(require_same)
