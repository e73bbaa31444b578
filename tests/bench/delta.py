"""Part `delta`: a delta restore beside a restore by cinder-backup with zstd, and what a delta standby fetches.

Each tool backs up the volume once for all rounds. The first failure ends the part, so cinder-backup comes last.
"""

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from urllib.parse import urlsplit

from cinderbank.bank.format.chunk import DEFAULT_CHUNK_BYTES
from cinderbank.runs.intents import is_delta_snapshot_name
from tests.bench import fleet, names
from tests.bench.bench import Bench, Done
from tests.bench.ceph import Pieces, ceph_operator, one_percent
from tests.bench.cinder_backup_job import CinderBackupJob, delete_volumes, poll
from tests.bench.cinderbank_job import JobFailed
from tests.bench.ground import SITE
from tests.bench.measurement import Measurement
from tests.bench.peers import content, temporary_volume
from tests.bench.rbd import RbdImage
from tests.bench.standby import BANK, StandbyJob, backed_up, measure_restore
from tests.bench.wire import Wire, wire
from tests.fixtures import devices
from tests.fixtures.cloud import MIB, Content, until
from tests.fixtures.namespace import Object
from tests.fixtures.site import RealSite, RealSites, restore

CONTENT, QUICK_CONTENT = content(8, 100), content(1, 100)
TRANSPORTS = {names.OWN_CEPH: "Auto", names.OWN: "Device"}
CYCLE_DATA_MIB, CYCLE_CHANGED_MIB = 332, 18


def run(bench: Bench, stage: RealSites) -> None:
    site = stage.site(SITE)
    if stage.test_env.backend(SITE) != "rbd":
        raise ValueError(f"the part delta needs Ceph, but site {SITE} of this rig has another back end")
    held = QUICK_CONTENT if bench.options.quick else CONTENT
    about = Measurement(names.RESTORE, "", names.LARGE, size_gib=held.size_gib, used_gib=held.used_mib / 1024)
    with (
        devices.nodes(stage),
        ceph_operator(site, devices.enable) as operator,
        wire(urlsplit(stage.environment["S3_ENDPOINT"]).port or 80) as proxy,
    ):
        own, peer = DeltaJob(site, operator, names.OWN_CEPH, "Auto"), CinderBackupJob(site, "zstd")
        _cycle(bench, site, own, proxy)  # it also warms up our side
        bench.say(f"making a volume of {held.size_gib} GiB")
        with temporary_volume(bench, site, held) as volume_id:
            digest = RbdImage(site, volume_id).digest()
            with backed_up(bench, own, volume_id):
                own.open_read_only(endpoint=proxy.endpoint)
                changed_bytes = _write(site, volume_id, one_percent(held, 0))
                for turn in range(bench.options.rounds):
                    for tool in TRANSPORTS:
                        act = partial(own.restore_delta, tool, proxy, changed_bytes)
                        measure_restore(bench, site, own, replace(about, tool=tool, round=turn), digest, act)
                        own.delete_restored()
                    with _clone(bench, site, volume_id, held.size_gib) as clone:
                        clone.measure_read(bench, replace(about, action=names.READ_CLONE, round=turn), held.size_gib)
                    bench.save()
            fleet.warm_up(bench, site, [peer])
            digest = RbdImage(site, volume_id).digest()
            with backed_up(bench, peer, volume_id):
                for turn in range(bench.options.rounds):
                    measure_restore(bench, site, peer, replace(about, round=turn), "" if turn else digest)
                    peer.delete_restored()
                    bench.save()


class DeltaJob(StandbyJob):
    def restore_delta(self, tool: str, proxy: Wire, changed_bytes: int) -> Done:
        """Restores with the tool's transport. Raises JobFailed unless it has cloned the backed-up volume."""
        body = restore(f"delta-{next(self._numbers)}", backup_id=self._backup_ids[-1], delta=True)
        body["spec"]["source"]["bank"]["bankRef"] = {"name": BANK}
        body["spec"] |= {"transport": TRANSPORTS[tool], "target": {"name": "bench-back"}}
        count = _start_counting(proxy, changed_bytes)
        done, status = self._run(body, tool)
        self._restored.append(status["volumeID"])
        _require_clone(status, self._volume_id)
        return replace(done, counts={**done.counts, **count()})

    def back_up_restored(self) -> None:
        self._volume_id = self.restored_volume
        self.incremental()

    def delete_restored(self) -> None:
        """Deletes each clone before its parent. Cinder refuses that while it flattens the clone to delete a snapshot."""
        cinder = self._site.cloud.connection.block_storage
        poll(lambda: not any(is_delta_snapshot_name(it.name or "") for it in cinder.snapshots()), "the flattening")
        while self._restored:
            delete_volumes(self._site.cloud, [self._restored.pop()])


def _cycle(bench: Bench, site: RealSite, own: DeltaJob, proxy: Wire) -> None:
    """A failover and a failback, each followed by changes and a standby for the way back. One project is both sites."""
    with temporary_volume(bench, site, Content(1, 0)) as first_id:
        _write(site, first_id, _random_pieces(0, CYCLE_DATA_MIB))
        with backed_up(bench, own, first_id):
            old_id = first_id
            own.open_read_only(endpoint=proxy.endpoint)
            own.restore()
            for number, case in enumerate(names.CYCLE):
                active_id, about = own.restored_volume, Measurement(names.FILL, own.tool, case, size_gib=1)
                changed_bytes = _write(site, active_id, _random_pieces(100 * number, CYCLE_CHANGED_MIB))
                own.back_up_restored()
                count = _start_counting(proxy, changed_bytes)
                with (
                    _unavailable(site, active_id),
                    own.standby(bench, delta=True, selector={"volumes": [active_id]}) as standby,
                ):
                    bench.note(replace(about, counts=count()))
                    bench.confirm(partial(_require_clone, standby["status"]["volumes"][0], old_id))
                    digest = RbdImage(site, active_id).digest()
                    measure_restore(bench, site, own, replace(about, action=names.RESTORE), digest)
                old_id = active_id
    bench.save()


def _random_pieces(first_mib: int, count: int) -> Pieces:
    return [((first_mib + number) * MIB, os.urandom(MIB)) for number in range(count)]


def _write(site: RealSite, volume_id: str, pieces: Pieces) -> int:
    """Returns the stored size of the chunks that it changes, without headers: random data is stored uncompressed."""
    pieces = list(pieces)
    site.stage.test_env.site(site.letter).write_volume(volume_id, pieces)
    return len({offset // DEFAULT_CHUNK_BYTES for offset, _ in pieces}) * DEFAULT_CHUNK_BYTES


def _start_counting(proxy: Wire, changed_bytes: int) -> Callable[[], dict[str, int]]:
    """Returns a function that tells what the store has sent since. That raises JobFailed if it has sent no chunk."""
    proxy.take()
    before_bytes = proxy.answered_bytes

    def count() -> dict[str, int]:
        if not any("/chunks/" in each.path for each in proxy.take()):
            raise JobFailed("the Job has fetched no chunk through the proxy")
        return {names.FETCHED_BYTES: proxy.answered_bytes - before_bytes, names.CHANGED_BYTES: changed_bytes}

    return count


def _require_clone(status: Object, source_id: str) -> None:
    if status.get("deltaFrom") != source_id:
        why = status.get("noDelta") or status.get("placement")
        raise JobFailed(f"deltaFrom is {status.get('deltaFrom')}, not {source_id}: {why}")


@contextmanager
def _unavailable(site: RealSite, volume_id: str) -> Iterator[None]:
    """Keeps a standby from cloning the volume that it follows, which would be at the other site."""
    cinder = site.cloud.connection.block_storage
    offer = cinder.post("/os-volume-transfer", json={"transfer": {"volume_id": volume_id}}).json()["transfer"]
    try:
        yield
    finally:
        cinder.delete(f"/os-volume-transfer/{offer['id']}").raise_for_status()


@contextmanager
def _clone(bench: Bench, site: RealSite, volume_id: str, size_gib: int) -> Iterator[RbdImage]:
    clone = site.cloud.connection.block_storage.create_volume(name="bench", size=size_gib, source_volume_id=volume_id)
    try:
        until(lambda: site.cloud.volume(clone.id).status == "available", 240, f"the clone of volume {volume_id}")
        yield RbdImage(site, clone.id)
    finally:
        bench.tidy(partial(delete_volumes, site.cloud, [clone.id]))
