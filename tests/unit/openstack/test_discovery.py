"""Tests how a connection finds the URLs of Cinder and Glance, also during their outages."""

from collections import deque
from contextlib import suppress

import pytest

from cinderbank.errors import Unavailable
from tests.unit.openstack.cloud import PROJECT, Answer, Reset

PROXY_WITHOUT_BACK_END = Answer(503, from_service=False)


@pytest.mark.parametrize(
    ("answer", "cause"),
    [
        (PROXY_WITHOUT_BACK_END, "HTTP 503"),
        (Answer(404, from_service=False), "HTTP 404"),
        (Answer(500), "HTTP 500"),
        (Reset(), "Connection"),
        (Answer(403, from_service=False), "check this URL"),
        (Answer(300, {"versions": []}), "no supported version"),
    ],
)
def test_a_failed_discovery_is_retryable_and_names_the_cause(cloud, connect_to, answer, cause):
    cloud.outages["image"] = deque([answer] * 20)
    with pytest.raises(Unavailable, match=f"image service at {cloud.url}/image: .*{cause}"):
        connect_to()


@pytest.mark.parametrize(
    ("service", "override", "root"),
    [
        ("image", None, "/v2"),
        ("image", "", "/v2"),
        ("image", "/v2/", "/v2"),
        ("volume", None, f"/v3/{PROJECT}"),
        ("volume", "", "/v3"),
        ("volume", f"/v3/{PROJECT}", f"/v3/{PROJECT}"),
    ],
)
def test_a_connection_has_the_right_urls_whenever_an_outage_ends(cloud, connect_to, service, override, root):
    """The operator caches it, and the 404 of a wrong URL would count as proof that a resource is gone."""
    changes = {} if override is None else {f"{service}_endpoint_override": f"{cloud.url}/{service}{override}"}
    connections = [connect_to(**changes)]
    for failed_requests in (1, 2, 3, 20):
        cloud.outages[service] = deque([PROXY_WITHOUT_BACK_END] * failed_requests)
        with suppress(Unavailable):
            connections.append(connect_to(**changes))
    cloud.outages.clear()
    for connection in connections:
        (connection.image if service == "image" else connection.block_storage).get("/things")
        assert cloud.requests[-1].path == f"/{service}{root}/things"
