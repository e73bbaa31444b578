"""Tests that every login ends, whatever auth_url answers."""

import json
import threading
from collections import deque
from queue import Queue

import pytest

from cinderbank.errors import AuthRefused, CinderbankError, Unavailable
from cinderbank.openstack.http import Call, translate_errors
from cinderbank.openstack.session import LoginLimiter, connect, parse_cloud
from cinderbank.openstack.token import Token
from tests.unit.openstack.cloud import PASSWORD, PROJECT, Answer, Silence

REFUSED = Answer(401, from_service=False)
USER = {"username": "member", "password": PASSWORD, "project_id": PROJECT, "user_domain_name": "Default"}
AUTH = {
    "password": USER,
    "v3password": USER,
    "token": {"token": PASSWORD},
    "v3token": {"token": PASSWORD},
    "v3applicationcredential": {"application_credential_id": "a", "application_credential_secret": PASSWORD},
}


def outcomes(work, threads=3):
    """Returns the result or error of each thread. They are daemons, so that a deadlock only fails the test."""
    results = Queue()

    def run():
        try:
            with translate_errors(Call("use", "the cloud")):
                results.put(work())
        except CinderbankError as error:
            results.put(error)

    for _ in range(threads):
        threading.Thread(target=run, daemon=True).start()
    return [results.get(timeout=30) for _ in range(threads)]


@pytest.mark.parametrize("path", ["v3", "identity", "identity/v3"])
@pytest.mark.parametrize("auth_type", AUTH)
def test_a_401_for_every_request_is_an_error_that_names_auth_url(cloud, auth_type, path):
    cloud.outages[path.split("/")[0]] = deque([REFUSED] * 100)
    content = cloud.clouds_yaml(auth_type=auth_type, auth=AUTH[auth_type] | {"auth_url": f"{cloud.url}/{path}"})
    entry, logins = parse_cloud(json.dumps(content).encode(), "here"), LoginLimiter(1)

    def as_the_operator():
        return connect(entry, cacert=None, watch=lambda plugin: logins.watch(plugin, entry, "Secret", "uid", "1"))

    for error in outcomes(lambda: connect(entry, cacert=None), 1) + outcomes(as_the_operator):
        assert isinstance(error, AuthRefused)
        assert "auth_url" in error.message and entry.auth_url in error.message and PASSWORD not in error.message


def test_threads_that_share_a_session_survive_a_refused_renewal(cloud, connect_to):
    session = connect_to().session
    cloud.outages["identity"] = deque([REFUSED] * 100)
    assert outcomes(Token(session).freshen) == [None] * 3
    session.invalidate()
    assert all(isinstance(each, AuthRefused) for each in outcomes(session.get_token))
    cloud.outages.clear()
    assert set(outcomes(session.get_token)) == {session.get_token()}


@pytest.mark.parametrize("auth_type", ["password", "v3password"])
def test_a_server_that_never_answers_is_an_outage(cloud, connect_to, auth_type):
    cloud.outages["identity"] = deque([Silence()] * 10)
    [error] = outcomes(lambda: connect_to(auth_type=auth_type, read_seconds=0.05), 1)
    assert isinstance(error, Unavailable) and "auth_url" in error.message
