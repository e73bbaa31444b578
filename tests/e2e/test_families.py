"""The first backup of a volume that was rolled back stores only what has changed since, on real Ceph."""

from contextlib import ExitStack

import pytest

from tests.e2e.test_delta import DATA_OFFSETS, LIMIT_SECONDS, BackedUpVolume
from tests.fixtures.cloud import MIB
from tests.fixtures.site import backup

pytestmark = [pytest.mark.timeout(1800), pytest.mark.alone, pytest.mark.disaster]


@pytest.fixture
def data(stage, tmp_path):
    with ExitStack() as at_end:
        yield BackedUpVolume(stage, "Ceph", tmp_path, at_end)


def back_up(data, name):
    data.home.apply(backup(name, source={"volumeID": data.volume_id}))
    return data.home.wait_phase("vbk", name, "Completed", seconds=LIMIT_SECONDS)["status"]


def test_the_first_backup_after_a_rollback_builds_on_the_backup_that_was_restored(data):
    wanted = data.home.wait_phase("vbk", "data", "Completed", seconds=LIMIT_SECONDS)["status"]
    data.write(*DATA_OFFSETS[:8])
    assert back_up(data, "discarded")["baseBackupID"] == wanted["backupID"]
    data.switch_to(data.wait(data.start()))

    changed = DATA_OFFSETS[-2:]
    data.write(*changed)
    digest = data.site.volume_sha256(data.volume_id)
    after = back_up(data, "after")
    times_changed = after["progress"]["bytesStored"] / (len(changed) * MIB)
    print(f"after_rollback_stored_times_changed {times_changed:.2f}")
    assert (after["transport"], after["baseBackupID"]) == ("Ceph", wanted["backupID"])
    assert times_changed <= 1.5

    # The old volume is gone, and now its backups too.
    data.home.run("delete", "vrs", "--all", f"--timeout={LIMIT_SECONDS}s")
    for name in ("data", "discarded"):
        data.home.run("patch", "vbk", name, "--type=merge", "-p", '{"spec": {"deletionPolicy": "Delete"}}')
    data.home.run("delete", "vbk", "data", "discarded", f"--timeout={LIMIT_SECONDS}s")
    [made] = data.person.items("restore", "backup/after", "--yes")
    data.switch_to(data.wait(made["metadata"]["name"]), digest)
