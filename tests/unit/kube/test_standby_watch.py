"""Tests the operator's watch of VolumeStandbys."""

import pytest

from cinderbank.errors import Forbidden, SourceGone, Unavailable
from cinderbank.kube.pvc.watch import FAILED_RETRY_SECONDS, RESTART_SECONDS
from cinderbank.kube.standby_watch import StandbyWatch

A, B, C = ({"metadata": {"resourceVersion": version}} for version in "789")


class StandbyApiServer:
    def __init__(self):
        self.requests, self.paths, self.errors, self.events = [], set(), {}, []

    def pages(self, path):
        return self._answer(path, "list", [A | {"items": [A]}, A | {"items": [B]}, A | {"items": None}])

    def watch(self, path, version, seconds):
        return self._answer(path, f"watch {version}", self.events)

    def _answer(self, path, request, answer):
        self.paths.add(path)
        self.requests.append(request)
        if request in self.errors:
            raise self.errors[request]
        return answer


def watching(namespace="team"):
    server, told = StandbyApiServer(), []
    return server, StandbyWatch(server, namespace, lambda *event: told.append(event), lambda name: name == "lost"), told


@pytest.mark.parametrize(("namespace", "scope"), [("team", "/namespaces/team"), (None, "")])
def test_it_reports_every_page_and_change_and_continues_at_the_bookmark(namespace, scope):
    server, watch, told = watching(namespace)
    server.events = [("MODIFIED", A), ("DELETED", B), ("BOOKMARK", C)]
    assert watch.run_once() == RESTART_SECONDS
    assert told == [(False, A), (False, B), (False, A), (True, B)]
    watch.run_once()
    assert server.requests == ["list", "watch 7", "watch 9"]
    assert server.paths == {f"/apis/cinderbank.io/v1alpha1{scope}/volumestandbys"}


@pytest.mark.parametrize("error", [Forbidden("no", status_code=403), SourceGone("no", status_code=404)])
def test_a_missing_rule_or_crd_is_logged_once_and_needs_no_restart(caplog, error):
    server, watch, told = watching()
    server.errors["list"] = error
    assert [watch.run_once(), watch.run_once()] == [FAILED_RETRY_SECONDS] * 2
    assert [each.levelname for each in caplog.records] == ["WARNING"] and not told
    assert all(each in caplog.text for each in ("VolumeStandby", "CRD", "RBAC"))
    server.errors.clear()
    assert watch.run_once() == RESTART_SECONDS and len(told) == 2
    server.errors["watch 7"] = error
    watch.run_once()
    assert caplog.messages.count(caplog.messages[0]) == 2


@pytest.mark.parametrize("error", [SourceGone("expired", status_code=410), Unavailable("away"), ValueError("a bug")])
def test_after_another_error_it_lists_again(caplog, error):
    server, watch, _ = watching()
    server.errors["watch 7"] = error
    watch.run_once()
    assert [each.levelname for each in caplog.records] == ["ERROR"] * isinstance(error, ValueError)
    watch.run_once()
    assert server.requests == ["list", "watch 7"] * 2


def test_a_namespace_that_is_not_served_at_all_gets_no_second_warning(caplog):
    server, watch, _ = watching("lost")
    server.errors["list"] = Forbidden("no", status_code=403)
    assert watch.run_once() == FAILED_RETRY_SECONDS and not caplog.records
