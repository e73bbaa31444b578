"""The list of servers while a cell of Nova is down. The answers follow `get_all` in nova/compute/api.py."""

import pytest

from cinderbank.errors import Unavailable
from cinderbank.openstack.nova import OpenStackNova
from tests.unit.openstack.cloud import PROJECT, Answer
from tests.unit.openstack.test_nova import ID, IN_CINDER, OTHER, SERVER

DOWN = {"id": OTHER, "status": "UNKNOWN", "tenant_id": PROJECT}
DELETED = "dddddddd-1111-4222-8333-444444444444"


def page(*servers, is_full=False):
    return Answer(body={"servers": servers, "servers_links": [{"rel": "next"}] if is_full else []})


@pytest.fixture
def list_servers(cloud, connect_to):
    def ask(answers, expected_ids=(), volumes=()):
        cloud.regions["compute"] = ["One"]
        cloud.nova("GET", "/servers/detail", *answers)
        cloud.nova("GET", f"/servers/{OTHER}", Answer(body={"server": DOWN}))
        cloud.cinder("GET", "/volumes/detail", Answer(body={"volumes": volumes}))
        found = OpenStackNova(connect_to()).list_servers(expected_ids)
        return [each.id for each in found.servers], found.unreachable_ids

    return ask


LISTS = {
    "a cell is down": ([page(DOWN, SERVER)], (OTHER,)),
    "an unknown state with a name": ([page(SERVER | {"status": "UNKNOWN"})], ()),
    "the cell fails while it is read": ([page(DOWN | {"id": ID}, SERVER)], ()),
    "no microversion 2.69": ([Answer(406), page(SERVER)], ()),
    "its servers fill the page": ([page(DOWN, SERVER, is_full=True), page()], (OTHER,)),
    "and Nova fails on the marker": ([page(DOWN, SERVER, is_full=True), Answer(500)], (OTHER,)),
}


@pytest.mark.parametrize(("answers", "unreachable"), LISTS.values(), ids=LISTS)
def test_unreachable_servers_are_named(cloud, list_servers, answers, unreachable):
    assert list_servers(answers) == ([ID], unreachable)
    first = cloud.asked("GET", "/servers/detail")[0]
    assert not first.query and "compute 2.69" in first.headers.values()


def test_an_expected_server_is_looked_up_if_the_first_page_is_full(list_servers):
    assert list_servers([page(SERVER, is_full=True), page()], [ID, OTHER, DELETED]) == ([ID], (OTHER,))


def test_a_server_with_a_volume_is_looked_up_if_the_first_page_is_full(list_servers):
    volume = IN_CINDER | {"attachments": [{"server_id": OTHER, "attachment_id": DELETED}]}
    assert list_servers([page(SERVER, is_full=True), page()], volumes=[volume]) == ([ID], (OTHER,))


def test_one_page_needs_no_other_request(cloud, list_servers):
    assert list_servers([page(SERVER)], [DELETED]) == ([ID], ())
    assert not cloud.asked("GET", DELETED) and not cloud.asked("GET", "/volumes/detail")


def test_a_missing_page_is_an_error(list_servers):
    with pytest.raises(Unavailable):
        list_servers([page(SERVER, is_full=True), Answer(500)])
