"""Tests how the object cache of the web UI handles the errors of a list and of a watch."""

from types import SimpleNamespace

import pytest

from cinderbank.errors import Forbidden, SourceGone, Unavailable
from cinderbank.ui.object_cache import FORBIDDEN_RETRY_SECONDS, RETRY_SECONDS, KindCache

CHECK = {"kind": "BankCheck", "metadata": {"namespace": "team", "name": "a", "uid": "a", "resourceVersion": "8"}}


class CachedApiServer:
    def __init__(self):
        self.requests, self.errors, self.events = [], {}, []

    def get(self, path):
        return {"items": [CHECK]}

    def pages(self, path):
        return self._answer("list", [{"metadata": {"resourceVersion": "7"}, "items": [CHECK]}])

    def watch(self, path, version, seconds):
        return self._answer(f"watch {version}", self.events)

    def _answer(self, request, answer):
        self.requests.append(request)
        if request in self.errors:
            raise self.errors.pop(request)
        return answer


def gc_of(server):
    return KindCache(SimpleNamespace(api=server, namespace="team"), "BankCheck", everywhere=False)


def test_it_lists_once_and_continues_at_the_last_event():
    checks = gc_of(server := CachedApiServer())
    server.events = [("DELETED", CHECK)]
    assert [checks.run_once(), checks.run_once()] == [RETRY_SECONDS] * 2
    assert server.requests == ["list", "watch 7", "watch 8"] and not checks.items


@pytest.mark.parametrize(
    ("failing", "error", "is_shown", "items"),
    [
        ("list", Forbidden, True, 0),
        ("list", SourceGone, True, 1),
        ("watch 7", Forbidden, False, 1),
        ("watch 7", SourceGone, False, 1),
        ("watch 7", Unavailable, True, 1),
        ("watch 7", ValueError, True, 1),
    ],
)
def test_after_an_error_it_waits_and_lists_again(monkeypatch, failing, error, is_shown, items):
    checks, slept = gc_of(server := CachedApiServer()), []
    monkeypatch.setattr("time.sleep", slept.append)
    server.errors[failing] = error("no")
    assert checks.run_once() + sum(slept) == RETRY_SECONDS + FORBIDDEN_RETRY_SECONDS * (error is Forbidden)
    assert (checks.error is not None, len(checks.items)) == (is_shown, items)
    checks.run_once()
    assert server.requests[-3:] == [failing, "list", "watch 7"] and checks.error is None
