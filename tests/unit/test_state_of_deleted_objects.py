"""Tests that the operator tells every component with per-object state about a deletion."""

import gc
import threading
from collections import deque
from types import FunctionType, ModuleType

import pytest

from cinderbank.app import Operator
from cinderbank.config import Settings
from cinderbank.kube.objects import BACKUP_BANK, BANK_CHECK, VOLUME_BACKUP, VOLUME_BACKUP_POLICY, VOLUME_RESTORE, key_of
from tests.unit.test_one_backup import VOLUME, NotifyingKube

NOT_OBSERVERS = {
    *(
        "BackupPresence",
        "Cache",
        "EventOrder",
        "KubeEvents",
        "OrphanCleaner",
        "OwnerCache",
        "RecentValues",
        "TtlCache",
        "VolumeHandles",
    ),  # limited by size or age
    *("PvcWatches", "Metrics", "ServedNamespaces", "Operator", "Workers"),  # nothing per object
    *("RunQueue", "Slots"),  # their owners call `leave`
    "BankedBackups",  # a part of the inventory, which tells it
    "KubeSecrets",  # drops a Secret when no object waits for it
    "WorkQueue",  # drops a key after its last reconciliation
}
"""The classes that have a container or a method `forget`, but need no call of it."""

CLOUD = {"cloudCredentialsRef": {"secretName": "openstack", "cloudName": "here"}}
BANK = {"bankRef": {"name": "main"}}
SPECS = {
    VOLUME_BACKUP: {"source": {"volumeID": VOLUME}, "set": {"name": "db", "size": 2}, **CLOUD, **BANK},
    VOLUME_RESTORE: {
        "source": {"backupRef": {"name": "db"}},
        "target": {"persistentVolumeClaim": {"name": "db"}},
        **CLOUD,
    },
    VOLUME_BACKUP_POLICY: {"schedule": "0 1 * * *", "template": {"spec": CLOUD | BANK}},
    BACKUP_BANK: {"site": "a", "s3": {"bucket": "bank", "credentialsSecretRef": {"name": "missing"}}},
    BANK_CHECK: BANK,
}


@pytest.fixture
def build(tmp_path):
    def build():
        settings = Settings(namespaces=("team",), listen_port=0, listen_address="127.0.0.1")
        operator = Operator(settings, NotifyingKube(), tmp_path, threading.Event())
        operator._probes._server.server_close()
        return operator

    return build


def reachable(root, *skipped):
    """All that `root` refers to, except through classes, modules, functions and loggers."""
    found, ids = [root], {id(root), *map(id, skipped)}
    for each in found:
        if isinstance(each, type | ModuleType | FunctionType) or type(each).__module__ in ("logging", "threading"):
            continue
        for other in [*gc.get_referents(each), *(each if isinstance(each, dict) else ())]:
            if id(other) not in ids:
                ids.add(id(other))
                found.append(other)
    return found


def stateful(operator):
    return [
        each
        for each in reachable(operator)
        if type(each).__module__.startswith("cinderbank.") and type(each).__name__ not in NOT_OBSERVERS
        if hasattr(each, "__dict__")
        if hasattr(each, "forget") or any(isinstance(it, dict | set | list | deque) for it in vars(each).values())
    ]


def test_every_component_with_state_is_told_to_forget(build, monkeypatch):
    told = set()

    def spy(forget):
        return lambda self, *about: told.add(id(self)) or forget(self, *about)

    for each in {type(each) for each in stateful(build()) if hasattr(each, "forget")}:
        monkeypatch.setattr(each, "forget", spy(each.forget))
    operator = build()
    for kind in SPECS:
        operator._on_deleted(key_of(NotifyingKube().add(kind, "one", {})))
    left_out = sorted({type(each).__name__ for each in stateful(operator) if id(each) not in told})
    assert told and not left_out, f"add {left_out} to Operator._observers, or with a reason to NOT_OBSERVERS"


@pytest.mark.parametrize("kind", SPECS)
def test_nothing_refers_to_a_deleted_object(build, kind):
    operator = build()
    cluster = operator._context.api
    raw = cluster.add(kind, "one", SPECS[kind])
    key = key_of(raw)

    def is_remembered():
        found = reachable(operator, cluster, operator._queue, operator._context.events)  # threads empty these queues
        return key.uid in (each for each in found if isinstance(each, str))

    operator._on_event(False, raw)
    operator._process_key(key)
    assert is_remembered()
    cluster.objects.clear()
    operator._on_event(True, raw)
    assert operator._process_key(key) is None
    assert not is_remembered()
