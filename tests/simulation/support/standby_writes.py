"""Records what the operator writes to Kubernetes while a large standby follows one run of backups.

`python -m tests.simulation.support.standby_writes FILE VOLUMES MINUTES`: the backups arrive over so many minutes. Each line of FILE is a
JSON list of a verb, a path and an object. The verb `exists` marks the objects from before the update.
"""

import json
import random
import sys
import tempfile
from dataclasses import replace
from pathlib import Path

from tests.simulation.support.clock import HOUR, MINUTE, ProcessClock

clock = ProcessClock(1)

# ruff: noqa: E402
from cinderbank import lineage
from cinderbank.bank.catalog import listing
from cinderbank.bank.format.index import Geometry
from cinderbank.facts import GIB, MIB, JobRunning, TransferProgress
from cinderbank.kube.paths import events_path
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes.disk_images import vdi_of
from tests.fakes.glance_images import FakeGlance
from tests.simulation.support.cached_functions import remember_results
from tests.simulation.support.one_team.other_site import run_policy
from tests.simulation.support.recovery_site import DirectJobs, RecoverySite
from tests.simulation.support.shop import SimulatedShop

KINDS = "VolumeStandby", "VolumeRestore"


class ReportingJobs(DirectJobs):
    """Each job takes another time and reports its progress, so that the updates do not move in step."""

    def start(self, key, access, request):
        self.site.job_seconds = self.site.fate.uniform(*self.site.job_range_seconds)
        super().start(key, access, request)

    def observe(self, key):
        if key not in self.running:
            return super().observe(key)
        left = (self.running[key][0] - clock.seconds) / self.site.job_range_seconds[1]
        return JobRunning(TransferProgress(GIB, int(GIB * (1 - left))))


class LargeSite(RecoverySite):
    job_runner, job_range_seconds = ReportingJobs, (1, 1)


class Source:
    """PVCs without hooks, whose backups are modeled on one of the shop's."""

    def __init__(self, shop, count):
        shop.site.on_backup = lambda request, is_encrypted: setattr(self, "model", request)
        run_policy(shop.site)
        self.bank, self.ids = shop.team.bank(), [shop.site.cloud.new_id("volume") for _ in range(count)]

    def back_up(self, number, run_at, text):
        model, volume_id, glance = self.model, self.ids[number], FakeGlance()
        tags = {name: value for name, value in model.tags.items() if name.startswith("cinderbank.io/pvc-")}
        request = replace(
            model,
            backup_id=f"{listing.first_id(clock.now())[:10]}{number:016d}",
            backup_name=f"nightly-{volume_id[:13]}-{run_at:%Y%m%d%H%M%S}",
            source=replace(model.source, id=volume_id, name=f"pvc-{volume_id}"),
            snapshot_at=clock.now(),
            extended=None,
            tags=tags | {lineage.PVC_NAME_TAG: f"data-database-{number:03}"},
        )
        glance.add(model.image.id, vdi_of(model.size_bytes, {0: text.encode()}), None)
        glance.images[model.image.id].disk_format = "vdi"
        self.bank.open_session(model.site, request.backup_id, volume_id)
        meter = ProgressMeter(model.size_bytes, lambda progress: None)
        run_backup(request, self.bank, glance.api(), meter, Geometry(model.size_bytes, 4 * MIB))
        self.bank.commit(model.site, request.backup_id, volume_id)


def record_writes(site, note):
    """Includes the Events that the operator's rate limit would drop."""
    kube, events = site.kube, site.operator._context.events._queue
    changed, usual = kube._changed, site.on_reconciliation

    def noting(path, raw):
        note("write", path, raw)
        return changed(path, raw)

    def note_events(key):
        usual(key)
        while not events.empty():
            event = events.get()
            note("write", f"{events_path('team')}/{event['metadata']['name']}", event)

    for path, raw in kube.objects.items():
        if raw.get("kind") in KINDS:
            note("exists", path, raw)
    events.queue.clear()
    kube._changed, site.on_reconciliation = noting, note_events


def main(output, count, minutes, folder):
    remember_results()
    shop = SimulatedShop(clock, folder)
    source, site = Source(shop, count), LargeSite(shop.team, "Device", random.Random(2))

    def wait_for(text):
        site.until(
            lambda: site.standby.holds("Synced") and {it.content for it in site.volumes()} == {text}, 3 * HOUR, 30
        )
        site.until(lambda: len(site.all("VolumeRestore")) == count)

    for number in range(count):
        source.back_up(number, clock.now(), "old")
    site.runs("standby", "--all-pvcs", "--exclude=wal", "--exclude=data-db-0")
    wait_for("old")
    site.job_range_seconds, site.cloud.snapshot_seconds, site.cloud.delete_seconds = (10, 60), 3, 3
    record_writes(site, lambda *line: print(json.dumps(line), file=output))
    run_at, ready_at = clock.now(), site.standby.condition("Ready").last_transition_time
    for number in range(count):
        source.back_up(number, run_at, "new")
        site.run(minutes * MINUTE / count)
    wait_for("new")
    assert site.standby.condition("Ready").last_transition_time == ready_at
    assert not site.violations and not site.cloud.snapshots
    print(f"the update took {(clock.now() - run_at).total_seconds() / MINUTE:.0f} simulated minutes")


if __name__ == "__main__":
    with Path(sys.argv[1]).open("w") as file, tempfile.TemporaryDirectory() as temporary:
        main(file, int(sys.argv[2]), int(sys.argv[3]), Path(temporary))
