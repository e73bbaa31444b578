"""An import in a bank with S3 Object Lock. tests/unit/cli/bank/test_import_image.py has the command."""

import pytest

from cinderbank.transfer.disk_import.backup import ImportSpec, run_import
from cinderbank.transfer.disk_import.local_disk import LocalDisk
from cinderbank.transfer.image_reader import DataExtent
from cinderbank.transfer.progress import ProgressMeter
from tests.fakes.locked_site import DAY, LockedSite
from tests.fakes.versioned_store import VersionedMemoryStore

DATA = b"disk" * 1001


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_an_import_locks_all_that_it_needs_also_what_it_reuses(is_encrypted):
    asked, store = ImportSpec("host", "web"), VersionedMemoryStore()
    site = LockedSite(store, is_encrypted=is_encrypted, volume_id=asked.volume_id)
    for reused_bytes in (0, len(DATA)):
        store.now += 25 * DAY
        disk, backup_id = LocalDisk(len(DATA), iter([DataExtent(0, DATA)])), site.new_id()
        made = run_import(asked, disk, site.bank(), backup_id, ProgressMeter(len(DATA), lambda _: None))
        assert made.description.reused_bytes == reused_bytes and site.read(backup_id) == DATA
        assert min(store.retention(key).until for key in site.needs(backup_id)) >= store.now + 30 * DAY
