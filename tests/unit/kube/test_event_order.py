"""A watch and the periodic list overtake each other, and the operator keeps the newer view."""

import threading

import pytest

from cinderbank.app import Operator
from cinderbank.config import Settings
from cinderbank.kube.event_order import MAX_DELAY_SECONDS, EventOrder
from cinderbank.kube.objects import BACKUP_BANK, key_of
from tests.fakes.kube import FakeKube


def bank(version, access_mode="ReadWrite", uid="first"):
    metadata = {"namespace": "team", "name": "main", "uid": uid, "resourceVersion": str(version)}
    return {"kind": BACKUP_BANK, "metadata": metadata, "spec": {"accessMode": access_mode}}


@pytest.fixture
def operator(tmp_path):
    found = Operator(Settings(listen_port=0, listen_address="127.0.0.1"), FakeKube(), tmp_path, threading.Event())
    found._probes._server.server_close()
    return found


def test_a_slow_list_does_not_undo_an_event(operator):
    operator._on_event(False, bank(10, "ReadOnly"))
    operator._on_listed(bank(9))
    assert operator._context.inventory.is_bank_read_only("team", "main")


def test_a_slow_list_does_not_bring_back_a_deleted_object(operator):
    operator._on_event(True, bank(10))
    operator._process_key(key_of(bank(10)))
    operator._on_listed(bank(9))
    assert not operator._context.inventory.keys()


def test_late_events_of_a_replaced_object_do_not_hide_its_successor(operator):
    operator._on_listed(bank(11, uid="second"))
    operator._on_event(False, bank(9))
    operator._on_event(True, bank(10))
    operator._process_key(key_of(bank(10)))
    assert operator._context.inventory.bank_uids() == ["second"]


def test_a_repeat_passes_and_so_does_a_lower_version_after_a_restore_of_etcd():
    now = 0
    order = EventOrder(lambda: now)
    delivered = []
    for version in (10, 10, 4):
        order.deliver(bank(version), delivered.append)
    now += MAX_DELAY_SECONDS + 1
    order.deliver(bank(5), delivered.append)
    assert delivered == [bank(10), bank(10), bank(5)]
