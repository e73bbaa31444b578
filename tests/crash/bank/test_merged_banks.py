"""Objects of an encrypted bank are copied into the folder of another bank: nothing of either is lost."""

import os

import pytest

from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.verify.check import Checker, CheckOutcome, CheckPlan, CheckVerdict, Level
from cinderbank.errors import InvalidSpec
from tests.crash.bank.whole_bank import DAY, DISK, HOME, PARIS, ROME, WholeBank, chunks, numbered


def test_encrypted_backups_of_another_bank_are_no_damage_and_stop_nothing() -> None:
    keks = [KeyEncryptionKey(os.urandom(32))]
    ours, theirs = WholeBank(keks=keks), WholeBank(keks=keks)
    for number in (1, 2):
        ours.back_up(PARIS, numbered(number), DISK, "abc"[number - 1 :])
        theirs.back_up(ROME, numbered(number + 4), HOME, "xyz"[number - 1 :])
    theirs.delete(ROME, numbered(5))
    ours.store.objects = {**theirs.store.objects, **ours.store.objects}

    ours.delete(PARIS, numbered(1))
    for _ in range(5):
        ours.store.now += 9 * DAY
        assert ours.collect(PARIS).refusal is None
    assert ours.restore(PARIS, numbered(2)) == chunks("bc")

    found: dict[str, CheckVerdict] = {}
    Checker(
        ours.bank(PARIS), CheckPlan(Level.FULL), on_verdict=lambda verdict: found.update({verdict.backup_id: verdict})
    ).run()
    assert found[numbered(2)].outcome is CheckOutcome.OK
    assert found[numbered(6)].outcome is CheckOutcome.UNCHECKED
    with pytest.raises(InvalidSpec, match="They are not lost") as refused:
        ours.restore(ROME, numbered(6))
    assert refused.value.reason == "BankKeyOfAnotherBank"

    # The way out that the message names.
    theirs.store.objects = {**ours.store.objects, "bank.json": theirs.store.objects["bank.json"]}
    assert theirs.restore(ROME, numbered(6)) == chunks("yz")
