"""Cinder gets a new token with each request after which it calls Glance."""

import json
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import pytest

from tests.unit.openstack.cloud import Answer, ScriptedCloud

ID = "aaaaaaaa-1111-4222-8333-444444444444"
VOLUME = {
    "name": "db",
    "description": "",
    "size_gib": 1,
    "volume_type": None,
    "availability_zone": None,
    "metadata": {},
}
COPIES = {
    "into an image": lambda cinder: cinder.upload_to_image(ID, image_name="copy", disk_format="vdi"),
    "from an image": lambda cinder: cinder.create_volume(ID, **VOLUME),
}


class AgedCloud(ScriptedCloud):
    """Tokens are valid for an hour, and the first one is 55 minutes old."""

    moved_to = None
    """The URL that the catalogs of new tokens and the version documents name instead of the cloud's own."""

    def _version(self, name, path):
        return self._with_new_url(super()._version(name, path))

    def _with_new_url(self, body):
        return json.loads(json.dumps(body).replace(self.url, self.moved_to or self.url))

    def _token(self):
        body, issued = super()._token(), datetime.now(UTC) - timedelta(minutes=55 if self.tokens == 1 else 0)
        body["token"] |= {"issued_at": issued.isoformat(), "expires_at": (issued + timedelta(hours=1)).isoformat()}
        return self._with_new_url(body)


@pytest.fixture
def cloud():
    with AgedCloud() as cloud:
        cloud.cinder("POST", f"/volumes/{ID}/action", Answer(202, {"os-volume_upload_image": {"image_id": ID}}))
        cloud.cinder("POST", "/volumes", Answer(202, {"volume": {"id": ID, "status": "creating", "size": 1}}))
        yield cloud


def tokens_sent(cloud):
    """Their numbers."""
    sent = [each for each in cloud.requests if each.method == "POST" and "/volumes" in each.path]
    return [int(each.headers["X-Auth-Token"][-5:]) for each in sent]


@pytest.mark.parametrize("copy", COPIES)
def test_copies_that_begin_together_share_one_new_token(cloud, cinder, copy):
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(COPIES[copy], [cinder] * 4))
    assert (tokens_sent(cloud), cloud.tokens) == ([2] * 4, 2)


def test_an_empty_volume_needs_none(cloud, cinder):
    cinder.create_volume(None, **VOLUME)
    assert tokens_sent(cloud) == [1]


@pytest.mark.parametrize("status", [401, 503])
def test_the_old_token_serves_if_keystone_gives_no_new_one(cloud, cinder, status):
    cloud.login = Answer(status, {})
    COPIES["into an image"](cinder)
    assert tokens_sent(cloud) == [1]


def test_an_endpoint_that_has_moved_is_followed_with_the_next_token(cloud, cinder):
    cinder.create_volume(None, **VOLUME)
    cloud.moved_to = cloud.url.replace("127.0.0.1", "localhost")
    COPIES["from an image"](cinder)
    hosts = [each.headers["Host"] for each in cloud.requests if each.method == "POST" and "/volumes" in each.path]
    assert [each.partition(":")[0] for each in hosts] == ["127.0.0.1", "localhost"]
