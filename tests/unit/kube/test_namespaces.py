"""The whole operator, with its watches: a namespace that goes away, and objects whose reconciliations raise."""

import json
import threading
from contextlib import contextmanager

import pytest

from cinderbank.app import Operator
from cinderbank.client.advice import find_problems
from cinderbank.config import Settings
from cinderbank.controllers.error_status import NOT_RECONCILED, ErrorReporter
from cinderbank.errors import Forbidden
from cinderbank.kube import watch
from cinderbank.kube.client import connect
from cinderbank.kube.namespaces import GRACE_PERIOD
from cinderbank.kube.objects import BACKUP_BANK, BANK_CHECK, VOLUME_BACKUP, key_of
from cinderbank.kube.paths import object_path
from tests.fakes.kube_server import WatchedKube, serving
from tests.fixtures.cloud import until
from tests.fixtures.namespace import condition
from tests.unit.controllers.context.test_leftovers_of_deleted_namespaces import BACKUP

GREEN = {
    "type": "Ready",
    "status": "True",
    "reason": "Fine",
    "message": "",
    "lastTransitionTime": "2026-01-01T00:00:00Z",
}
BANK = {"site": "a", "s3": {"endpoint": "http://127.0.0.1:1", "bucket": "bank", "credentialsSecretRef": {"name": "s3"}}}


class KubeWithNamespaces(WatchedKube):
    def add(self, namespace, name, kind=VOLUME_BACKUP, spec=BACKUP["spec"], **more):
        body = {"kind": kind, "metadata": {"namespace": namespace, "name": name}, "spec": spec, **more}
        with self.changed:
            return key_of(self.put(object_path(kind, namespace, name), body))

    def raw(self, key):
        return self.objects[object_path(key.kind, key.namespace, key.name)]

    def wait_for_status(self, key):
        until(lambda: "status" in self.raw(key), 120, f"a status of {key}")


@pytest.fixture
def kube():
    return KubeWithNamespaces()


@pytest.fixture
def operator(kube, tmp_path, monkeypatch):
    of_kopf = watch.build_settings()
    of_kopf.networking.error_backoffs = [0.01] * len(of_kopf.networking.error_backoffs)
    of_kopf.watching.reconnect_backoff = 0.05
    monkeypatch.setattr(watch, "build_settings", lambda: of_kopf)
    monkeypatch.setattr(watch, "REFUSED_WATCH_SECONDS", 0.05)
    monkeypatch.setattr("cinderbank.kube.namespaces.CHECK_SECONDS", 0.05)
    with serving(kube) as kubeconfig:
        (tmp_path / "config").write_text(json.dumps(kubeconfig))
        monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
        monkeypatch.setattr("kubernetes.config.kube_config.KUBE_CONFIG_DEFAULT_LOCATION", str(tmp_path / "config"))
        monkeypatch.setattr("kubernetes.client.Configuration._default", None)  # kopf's login sets it
        settings = Settings(namespaces=("blog", "shop"), listen_port=0, listen_address="127.0.0.1")
        found = Operator(settings, connect(60, 60, 8), tmp_path, threading.Event())
        yield found
        found._probes._server.server_close()


@contextmanager
def running(operator):
    thread = threading.Thread(target=operator.run)
    thread.start()
    try:
        until(lambda: not operator._readiness_problems(), 120, "readiness")
        yield
        assert not operator._readiness_problems()
    finally:
        operator._stop.set()
        thread.join()


def wait_for_metric(operator, value):
    line = f'cinderbank_namespace_served{{namespace="blog"}} {value}'.encode()
    until(lambda: line in operator._context.metrics.render()[0], 120, str(line))


def test_a_namespace_that_is_gone_at_the_start_stops_no_other_and_is_served_when_it_returns(kube, operator, caplog):
    kube.refused["blog"] = 403
    waiting = kube.add("blog", "db")
    with running(operator):
        kube.wait_for_status(kube.add("shop", "db"))
        wait_for_metric(operator, 0)
        operator._resync.run_once()
        kube.refused.clear()
        kube.wait_for_status(waiting)
        kube.wait_for_status(kube.add("blog", "new"))
        wait_for_metric(operator, 1)
    assert len([each for each in caplog.records if each.levelno >= 30 and "/blog/" in each.getMessage()]) == 1


@pytest.mark.parametrize("status", [403, 404])
def test_a_refused_watch_ends_no_other(kube, operator, status):
    with running(operator):
        kube.refused["blog"] = status
        expired = {"kind": "Status", "code": 410}
        kube._tell("ERROR", object_path(VOLUME_BACKUP, "blog", "db"), expired)
        wait_for_metric(operator, 0)
        kube.wait_for_status(kube.add("shop", "db"))


def test_objects_of_a_lost_namespace_rest_before_they_give_up_what_they_hold(kube, operator):
    key, inventory = kube.add("blog", "db"), operator._context.inventory
    operator._resync.run_once()
    kube.refused["blog"] = 403
    operator._resync.run_once()
    assert operator._process_key(key) > 0 and inventory.keys() == {key}
    operator._namespaces._lost_at["blog"] -= GRACE_PERIOD
    assert operator._process_key(key) is None and not inventory.keys()
    kube.refused.clear()
    operator._namespaces.check("blog")
    assert inventory.keys() == {key}


def test_the_start_still_waits_for_the_crds(kube, operator):
    kube.refused = {"blog": 404, "shop": 404}
    with pytest.raises(Forbidden):
        operator._resync.run_once()
    kube.refused.clear()
    operator._resync.run_once()
    assert operator._namespaces.served() == {"blog": True, "shop": True}


@pytest.mark.parametrize(
    ("kind", "spec", "field", "ready"),
    [
        (VOLUME_BACKUP, BACKUP["spec"], "backupID", "False"),
        (BACKUP_BANK, BANK, "bankID", "Unknown"),
        (BANK_CHECK, {"bankRef": {"name": "main"}}, "phase", "False"),
    ],
)
def test_a_status_that_cannot_be_read_says_so_until_it_is_corrected(kube, operator, kind, spec, field, ready):
    key = kube.add("shop", "db", kind, spec, status={field: 7, "conditions": [GREEN]})
    assert operator._process_key(key)
    [problem] = find_problems(kube.raw(key))
    assert f"status.{field}" in problem.message and condition(kube.raw(key), "Ready")["status"] == ready
    assert NOT_RECONCILED in json.dumps(kube.raw(key))
    assert kube.raw(key)["status"].pop(field) == 7
    operator._process_key(key)
    assert NOT_RECONCILED not in json.dumps(kube.raw(key))


def test_a_bug_shows_in_the_status(kube, operator):
    key = kube.add("shop", "main", BACKUP_BANK, BANK, status={"conditions": [GREEN]})
    ErrorReporter(operator._context).run(lambda key, raw: raw["typo"], key, kube.raw(key))
    assert [(each.reason, each.passes) for each in find_problems(kube.raw(key))] == [("InternalError", False)]
