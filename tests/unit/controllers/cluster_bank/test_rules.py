"""Tests which namespaces get a bank, and when a ClusterBackupBank is Accepted and Ready."""

import pytest

from cinderbank.api.view import AnyKind
from cinderbank.controllers.cluster_bank.namespaces import NamespaceState
from cinderbank.controllers.cluster_bank.rules import (
    accepted_condition,
    banks_error,
    needs_children,
    require_working,
    with_selector_error,
)
from cinderbank.errors import InvalidSpec, Unavailable
from cinderbank.facts import Condition
from cinderbank.stores.namespace_banks import PREFIX_IS_BANK
from tests.tables import for_each_row
from tests.unit.controllers.cluster_bank.objects import NAME, bank, parent, policy, with_conditions

PREFIXES = {
    "it can be listed": ("Unknown", None, "True"),
    "it cannot": ("Unknown", Unavailable("down"), "Unknown"),
    "it is a bank itself": ("Unknown", InvalidSpec("no", reason=PREFIX_IS_BANK), "False"),
    "a later outage changes nothing": ("True", Unavailable("down"), "True"),
}


@for_each_row(PREFIXES)
def test_whether_the_prefix_is_accepted(before, error, after):
    assert accepted_condition(with_conditions({}, Accepted=before), error).status == after


NAMESPACES = {
    "no PVC": ({}, "ReadWrite", False),
    "a PVC": ({"needs_bank": True}, "ReadWrite", True),
    "its last PVC is deleted": ({"banks": {NAME: bank()}}, "ReadWrite", True),
    "a team's bank of the same name": ({"banks": {NAME: bank(clusterBank=None)}}, "ReadWrite", False),
    "nothing to read": ({"needs_bank": True}, "ReadOnly", False),
    "backups to read": ({"is_stored": True}, "ReadOnly", True),
}


@for_each_row(NAMESPACES)
def test_whether_a_namespace_gets_children(facts, mode, expected):
    assert needs_children(NAME, parent(accessMode=mode), NamespaceState("shop", True, **facts)) == expected


WORKING = with_conditions(bank(), Ready="True")
FAILING = with_conditions(bank(), Ready="False")
BANKS = {
    "no namespace needs one": ([], False, None),
    "they are yet to be created": ([], True, (Unavailable, "BankNotReady")),
    "not validated yet": ([bank()], False, (Unavailable, "BankNotReady")),
    "one works": ([FAILING, WORKING], False, None),
    "none works": ([bank(), FAILING], False, (Unavailable, "Cause")),
    "a person is needed": ([with_conditions(bank(), Ready="False", Stalled="True")], False, (InvalidSpec, "Cause")),
}


@for_each_row(BANKS)
def test_whether_the_banks_prevent_ready(banks, is_new, expected):
    error = banks_error([*map(AnyKind, banks)], is_new=is_new)
    assert (error and (type(error), error.reason)) == expected


PROBLEMS = {
    "the bank": (FAILING, "BackupBank"),
    "the policy": (with_conditions(policy(), Ready="False"), "VolumeBackupPolicy"),
    "the copies": (bank() | {"status": {"copies": {"reason": "Cause"}}}, "copyTo"),
}


@for_each_row(PROBLEMS)
def test_the_problem_of_a_namespace(child, named):
    copying = bank() | {"status": {"copies": {}}}
    with pytest.raises(Unavailable, match=named) as raised:
        require_working(AnyKind(WORKING), AnyKind(copying), AnyKind(child))
    assert raised.value.reason == "Cause"


SELECTORS = {
    "valid": ("True", None, "True"),
    "invalid": ("True", InvalidSpec("team-*"), "Unknown"),
    "it hides no unprotected PVC": ("False", InvalidSpec("team-*"), "False"),
}


@for_each_row(SELECTORS)
def test_protected_needs_a_valid_selector(counted, error, shown):
    assert with_selector_error(Condition("Protected", counted, "Counted", ""), error).status == shown
