"""Lets an earlier release work in a bank, with its own code only.

    PYTHONPATH=TREE/operator:TREE python earlier_release.py < pickle of (objects, keys, stories) > pickle of results

Each story is a list of steps, (verb, backup id), on a copy of the objects. Its result is the outcome of each step, and the
objects at the end.
"""

import pickle
import sys
from datetime import timedelta

from cinderbank.bank.collect import CollectRules, collect
from cinderbank.bank.crypto import KeyEncryptionKey
from cinderbank.bank.reader import BackupReader
from tests.fakes.backups import SITE, bank_on
from tests.fakes.object_store import MemoryStore


def step(store, keys, verb, backup_id):
    bank = bank_on(store, keks=[KeyEncryptionKey(each) for each in keys], now=lambda: store.now)
    bank.open()
    if verb == "restore":
        reader = BackupReader.open(store, SITE, backup_id, bank.keys)
        return f"{len(list(reader.entries()))} entries"
    if verb == "delete":
        return str(bank.delete(SITE, backup_id))
    store.now += timedelta(days=31)
    refusal = collect(store, SITE, bank.keys, CollectRules(max_delete_percent=100)).refusal
    return "collected" if refusal is None else f"{refusal.reason}: {refusal.message}"


def play(objects, keys, story):
    store, outcomes = MemoryStore(), []
    for key, body in objects.items():
        store.put(key, body)
    for verb, backup_id in story:
        try:
            outcomes.append(step(store, keys, verb, backup_id))
        except Exception as error:
            outcomes.append(f"{error.reason}: {error.message}")
    return outcomes, store.objects


if __name__ == "__main__":
    objects, keys, stories = pickle.load(sys.stdin.buffer)
    pickle.dump([play(objects, keys, story) for story in stories], sys.stdout.buffer)
