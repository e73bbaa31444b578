"""A policy backs up a whole server at site A, and the command of docs/servers.md creates it again at site B."""

import os
from contextlib import ExitStack

import pytest

from tests.e2e.test_policy import children, policy
from tests.e2e.test_rebuild import serving
from tests.e2e.test_servers import LIMIT_SECONDS, RESTORE, NamedServer, typed
from tests.fixtures.cloud import Content, until
from tests.fixtures.namespace import condition

pytestmark = [pytest.mark.alone, pytest.mark.pods, pytest.mark.usefixtures("shared_nodes")]


def test_a_server_comes_back_with_its_volumes_in_order(stage, tmp_path):
    a, b, name = stage.site("a"), stage.site("b"), f"server-{os.urandom(3).hex()}"
    here, there, old, new = a.namespace(name), b.namespace(name), NamedServer(a), NamedServer(b)
    with ExitStack() as at_end:
        at_end.callback(old.delete)
        at_end.callback(new.delete)
        root, data = (a.make_volume(each, Content(1, 3, seed)) for seed, each in enumerate(("root", "data")))
        digests = [a.volume_sha256(each) for each in (root, data)]
        a.cloud.connection.block_storage.set_volume_bootable_status(root, True)
        disks = [
            {"uuid": each, "source_type": "volume", "destination_type": "volume", "boot_index": index}
            for each, index in ((root, 0), (data, -1))
        ]
        old.create(block_device_mapping_v2=disks, metadata={"backup": "nightly"})

        at_end.enter_context(serving(a, name))
        body = policy(root, "now")
        body["spec"]["selector"] = {"servers": {"metadata": {"backup": "nightly"}}}
        here.apply(body)
        until(lambda: len(children(here)) == 2, LIMIT_SECONDS, "a backup of each volume")
        for each in children(here):
            done = here.wait_phase("vbk", each, "Completed", seconds=LIMIT_SECONDS)
            assert condition(done, "Together")["status"] == "True"

        at_end.enter_context(serving(b, name))
        until(lambda: len(there.items("recoverypoints")) == 2, LIMIT_SECONDS, "the catalog")
        typed(RESTORE, tmp_path, there)

        assert new.read()["status"] == "ACTIVE"
        assert [b.volume_sha256(each) for each in new.volumes()] == digests
