"""A policy backs up the root disks of servers that boot from an image, with a real Nova and the test environment's
compute driver."""

import os
import random
from contextlib import ExitStack

import pytest

from tests.e2e.test_policy import children, policy
from tests.e2e.test_rebuild import serving
from tests.e2e.test_servers import typed
from tests.environment.openstack.root_disks import Snapshot
from tests.fixtures.bank_shell import BankShell
from tests.fixtures.cloud import GIB, MIB, until
from tests.fixtures.guest import LIMIT_SECONDS, booted, nothing_left
from tests.fixtures.namespace import TERMINAL, phase_of

pytestmark = [pytest.mark.alone, pytest.mark.pods, pytest.mark.usefixtures("shared_nodes")]


def unique_name():
    return f"root-{os.urandom(3).hex()}"


def policy_run(home, trigger, count):
    """Back up the servers whose names begin with that of the namespace. Returns the `count` backups once they end."""
    body, earlier = policy("", trigger), children(home)
    body["spec"]["selector"] = {"servers": {"names": [f"{home.name}*"], "rootDisks": True}}
    body["spec"]["retention"] = {"keepLast": 2}
    home.apply(body)
    until(lambda: len(children(home) - earlier) >= count, LIMIT_SECONDS, f"{count} backups")
    names = children(home) - earlier
    return [home.wait("vbk", each, lambda it: phase_of(it) in TERMINAL, seconds=LIMIT_SECONDS) for each in names]


def assert_completed(backups):
    assert {phase_of(each) for each in backups} == {"Completed"}, [each["status"].get("outcome") for each in backups]


def assert_exports(stage, prefix, status, disk, folder):
    """The backup with this status has the bytes of the file `disk`."""
    BankShell(folder, stage.environment, prefix, "site-a")  # writes bank.yaml
    typed(f"cinderbank bank export {status['backupID']} exported --overwrite --bank bank.yaml", folder)
    assert (folder / "exported").stat().st_size == GIB
    # Unlike cmp, it skips holes, and takes the missing end of a short file for zeros.
    typed(f"qemu-img compare -f raw -F raw exported {disk}", folder)


def test_raw_qcow2_and_compressed_images_give_equal_bytes(stage, tmp_path):
    site, name = stage.site("a"), unique_name()
    # Shorter than the flavor's disk, which saves the upload of a raw GiB.
    content = random.Random(1).randbytes(MIB) + bytes(9 * MIB) + b"compressible 16B" * (MIB // 8)
    with ExitStack() as at_end:
        for image_format in (Snapshot.RAW, Snapshot.QCOW2, Snapshot.COMPRESSED):
            disk = at_end.enter_context(booted(site, f"{name}-{image_format.value}")).root_disk
            disk.file.write_bytes(content)
            disk.snapshot = image_format
        with serving(site, name), nothing_left(site):
            backups = policy_run(site.namespace(name), "now", 3)
            assert_completed(backups)
            assert len({each["status"]["contentHash"] for each in backups}) == 1
            assert_exports(stage, name, backups[0]["status"], disk.file, tmp_path)
