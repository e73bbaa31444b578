"""The test environment's Keystone keeps concurrent callers apart, which the workers of a suite rely on."""

import json
import os
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.environment.openstack.seed import write_clouds
from tests.fixtures.required import required_test_env

pytestmark = pytest.mark.nightly

WORKERS = 4
PROJECTS = 64


def test_concurrent_workers_each_get_a_credential_of_their_own(tmp_path):
    test_env = required_test_env()

    def create_credential(_):
        name = f"caller-{os.urandom(4).hex()}"
        write_clouds([test_env.site("b")], tmp_path / name, own_project=name)
        return json.loads((tmp_path / name).read_text())["clouds"]["b"]["auth"]["application_credential_id"]

    with ThreadPoolExecutor(WORKERS) as pool:
        assert len(set(pool.map(create_credential, range(PROJECTS)))) == PROJECTS
