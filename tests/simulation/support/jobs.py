"""A runner whose jobs take simulated time, and then work on the real bank. Like Kubernetes Jobs, they outlive the operator.

A volume of the fake cloud contains a short text. In the bank, it is the first bytes of an otherwise empty disk.
"""

from functools import partial

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.format.index import Geometry
from cinderbank.cli.bank.as_job import run_check, run_gc
from cinderbank.errors import CinderbankError, Retryable, SourceGone
from cinderbank.facts import JobAbsent, JobFailed, JobRunning, LostRanges, TransferSucceeded
from cinderbank.jobs.job import ObjectJobs
from cinderbank.ports.jobs import BackupTransfer, CheckRequest, CompareTransfer, CopyTransfer, GcRequest
from cinderbank.transfer.backup import run_backup
from cinderbank.transfer.copy import run_copy
from cinderbank.transfer.progress import ProgressMeter
from cinderbank.transfer.restore import open_backup_reader
from tests.fakes.disk_images import vdi_of
from tests.fakes.glance_images import FakeGlance

JOB_SECONDS = 4


def read(bank, site, backup_id):
    """Returns the text in a backup, and its content hash."""
    return text_and_hash(BackupReader.open(bank.store, site, backup_id, bank.keys))


def text_and_hash(reader):
    first = bytes(reader.read_chunk(next(reader.entries()))[:256])
    return first.rstrip(b"\0").decode(), reader.manifest.description.content_hash


class Jobs:
    def __init__(self, site):
        self.site = site
        self.running = {}
        self.ended = {}
        self.pod_problem = ""
        """While it is set, no Pod starts."""
        self.failure_of = lambda request: None
        self.seconds_of = lambda request: JOB_SECONDS

    def of(self, key, access):
        return ObjectJobs(partial(self.observe, key), partial(self.start, key, access), partial(self.forget, key))

    def observe(self, key):
        if key in self.running:
            return JobRunning(None, waiting=self.pod_problem)
        return self.ended.get(key, JobAbsent())

    def start(self, key, access, request):
        with self.site.faults.effect("start_job"):
            self.running[key] = self.site.clock.seconds + self.seconds_of(request), request, access

    def forget(self, key):
        self.running.pop(key, None)
        self.ended.pop(key, None)

    def ends(self):
        return {} if self.pod_problem else {key: job[0] for key, job in self.running.items()}

    def finish(self, key):
        _, request, access = self.running.pop(key)
        try:
            self.ended[key] = self.failure_of(request) or self._do(request, access)
        except CinderbankError as error:
            self.ended[key] = JobFailed(error.reason, error.message, isinstance(error, Retryable))

    def _open(self, bank):
        store = self.site.store_at(bank.location)
        keys = {"keks": bank.keks, "accepts_plain": bank.accepts_plain, "newest_data_key": bank.newest_data_key}
        return StoredBank(
            store, bank.site, bank.read_only, bank.bank_id, read_back_period=bank.read_back_period, **keys
        )

    def _image(self, image_id):
        if image_id not in self.site.cloud.images:
            raise SourceGone(f"image {image_id} is gone")
        return self.site.cloud.images[image_id]

    def _do(self, request, access):
        bank = self._open(access.bank)
        if isinstance(request, CheckRequest):
            return run_check(request, bank, lambda progress: None)
        if isinstance(request, GcRequest):
            return run_gc(request, bank)
        meter = ProgressMeter(request.size_bytes, lambda progress: None)
        if isinstance(request, CopyTransfer):
            copy = run_copy(request, bank, self._open(access.target), meter)
            return TransferSucceeded(meter.now(), copy.description.content_hash)
        if isinstance(request, BackupTransfer):
            image, glance = self._image(request.image.id), FakeGlance()
            glance.add(image.id, vdi_of((request.extended or request).size_bytes, {0: image.content.encode()}), None)
            glance.images[image.id].disk_format = "vdi"
            geometry = Geometry(request.size_bytes, access.bank.chunk_bytes)
            content_hash = run_backup(request, bank, glance.api(), meter, geometry)
            self.site.on_backup(request, bool(bank.keks))
            return TransferSucceeded(meter.now(), content_hash)
        image = self._image(request.target)
        with open_backup_reader(bank, request.site, request.backup_id) as reader:
            content, content_hash = text_and_hash(reader)
        if isinstance(request, CompareTransfer):
            different = None if image.content == content else LostRanges(1, 256, ((0, 255),))
            return TransferSucceeded(meter.now(), content_hash, compared=True, different=different)
        image.status, image.content, image.full_size_bytes = "active", content, request.size_bytes
        return TransferSucceeded(meter.now(), content_hash)
