"""What `doctor` finds out about a cloud by reading."""

import pytest

from cinderbank.client.diagnostics.doctor import examine_project
from tests.unit.openstack.cloud import PROJECT, Answer, ScriptedCloud

BIG = {"id": "aaaaaaaa-1111-4222-8333-444444444444", "name": "big", "status": "in-use", "size": 500}


class DescribedCloud(ScriptedCloud):
    cinder_version, nova_version, roles, volumes = "3.70", "2.93", ("member", "reader"), ()
    glance_answer = Answer(body={"images": []})

    def answer_to(self, request):
        path = request.path.rstrip("/")
        if path in ("/volume", "/volume/v3"):
            newest = {"min_version": "3.0", "version": self.cinder_version}
            return Answer(body={"versions": [self._version("v3.0", "/volume/v3/") | newest]})
        if path == "/compute/v2.1":
            newest = {"min_version": "2.1", "version": self.nova_version}
            return Answer(body={"version": self._version("v2.1", "/compute/v2.1/") | newest})
        if path.endswith("/volumes/detail"):
            return Answer(body={"volumes": self.volumes})
        return self.glance_answer if path.endswith("/images") else super().answer_to(request)

    def _token(self):
        body = super()._token()
        body["token"] |= {"issued_at": "2998-12-31T23:00:00Z", "roles": [{"name": each} for each in self.roles]}
        return body


@pytest.fixture
def cloud():
    with DescribedCloud() as cloud:
        cloud.regions["compute"] = ["One"]
        cloud.cinder("GET", "/types", Answer(body={"volume_types": []}))
        yield cloud


@pytest.fixture
def examined(cloud, connect_to):
    def findings(snapshots=None, **changes):
        vars(cloud).update(changes)
        cloud.cinder("GET", "/snapshots/detail", snapshots or Answer(body={"snapshots": []}))
        found = {each.topic: each for each in examine_project(connect_to(), "https://keystone")}
        assert {each.method for each in cloud.requests if not each.path.endswith("/tokens")} == {"GET"}
        assert list(found) == ["cloud", "versions", "rights", "quota", "encryption", "formats", "image size", "tokens"]
        return found

    return findings


@pytest.mark.parametrize(
    ("changes", "topic", "level", "text"),
    [
        ({}, "versions", "ok", "Cinder 3.70 and Nova 2.93"),
        ({"regions": {"volumev3": ["One"], "image": ["One"]}}, "versions", "ok", "Cinder 3.70."),
        ({"cinder_version": "3.9"}, "versions", "problem", "need Cinder 3.22"),
        ({"nova_version": "2.53"}, "versions", "warning", "need Nova 2.60"),
        ({}, "rights", "ok", "member, reader"),
        ({"roles": ["reader"]}, "rights", "problem", "the role member"),
        ({"roles": ["volume_operator"]}, "rights", "note", "docs/clouds.md"),
        ({"snapshots": Answer(403, {"forbidden": {"message": "get_all_snapshots"}})}, "rights", "problem", "get_all"),
        ({"glance_answer": Answer(403, {})}, "rights", "warning", "Only the Device transport"),
        ({}, "tokens", "ok", "60 minutes"),
        ({"volumes": [BIG]}, "tokens", "note", "big (500 GiB)"),
    ],
)
def test_each_check_says_what_is_missing_and_stops_no_other(examined, changes, topic, level, text):
    found = examined(**changes)[topic]
    assert found.level == level and text in found.text


def test_a_usage_below_zero_counts_as_none(cloud, examined):
    rows = {name: {"limit": 10, "in_use": -3, "reserved": -1} for name in ("volumes", "snapshots", "gigabytes")}
    cloud.cinder("GET", f"/os-quota-sets/{PROJECT}", Answer(body={"quota_set": rows}))
    cloud.glance("GET", "/info/usage", Answer(body={"usage": {"image_size_total": {"limit": 9, "usage": -1}}}))
    found = examined(volumes=[BIG | {"size": 1}])
    assert (found["quota"].level, found["quota"].text) == ("ok", "Left: 10 volumes, 10 snapshots, 10 GiB.")
    assert "9 MiB left" in found["image size"].text
