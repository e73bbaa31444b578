"""Tests which policies count for a PVC that has waited two hours for its first backup."""

from datetime import timedelta

from cinderbank.controllers.cluster_bank.namespaces import NamespaceState
from cinderbank.controllers.cluster_bank.overview import Requirements, judge_namespace
from cinderbank.controllers.cluster_bank.protection import BoundPvc
from tests.fakes.clock import START
from tests.fakes.context import FakeContext
from tests.tables import for_each_row
from tests.unit.controllers.cluster_bank.objects import DELETING, NAME, bank, parent, policy, with_conditions

SINCE = START - timedelta(hours=2)


def namespace(its_policy, its_bank, is_selected=True):
    pvcs = [BoundPvc("data", "volume", SINCE, is_excluded=False)]
    banks = {NAME: its_bank} if its_bank else {}
    return NamespaceState("shop", is_selected, pvcs, banks=banks, policies={NAME: its_policy})


ROWS = {
    "the default policy": (namespace(policy(), bank()), "3h", "NoBackupYet"),
    "the cluster's objective counts": (namespace(policy(rpo="48h"), bank()), "1h", "TooOld"),
    "without one, the policy's own": (namespace(policy(rpo="1h"), bank()), None, "TooOld"),
    "a suspended policy": (namespace(policy(suspend=True), bank()), "3h", "NoPolicy"),
    "a deleted policy": (namespace(policy(DELETING), bank()), "3h", "NoPolicy"),
    "an invalid policy": (namespace(policy(schedule="never"), bank()), "3h", "NoPolicy"),
    "a team's policy that has selected nothing": (namespace(policy({"labels": {}}), bank()), "3h", "NoPolicy"),
    "no bank": (namespace(policy(), None), "3h", "BankNotReady"),
    "a deleted bank": (namespace(policy(), bank(DELETING)), "3h", "BankNotReady"),
    "a read-only bank": (namespace(policy(), bank(accessMode="ReadOnly")), "3h", "BankNotReady"),
    "a failing bank": (namespace(policy(), with_conditions(bank(), Ready="False")), "3h", "BankNotReady"),
    "not selected": (namespace(policy(), None, is_selected=False), "3h", "NamespaceNotSelected"),
}


@for_each_row(ROWS)
def test_the_verdict(state, cluster_rpo, reason):
    default = cluster_rpo and parent().policy_for(NAME).model_copy(update={"rpo": cluster_rpo})
    verdicts = judge_namespace(FakeContext(), Requirements(NAME, default, SINCE), state)
    assert [each.reason for each in verdicts.pvcs] == [reason]
