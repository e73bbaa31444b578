"""Lets an earlier release work in a bank, with its own code only.

    PYTHONPATH=TREE/operator:TREE python earlier_release.py < pickle of (objects, keys, stories) > pickle of results

Each story is a list of steps, (verb, backup id), on a copy of the objects. Its result is the outcome of each step, and the
objects at the end. The imports are the paths that versions 0.1.0 to 0.6.0 have in common.
"""

import hashlib
import inspect
import pickle
import sys
from datetime import timedelta

from cinderbank.bank.check import Checker, Level, Plan
from cinderbank.bank.collect import CollectRules, collect
from cinderbank.bank.crypto import KeyEncryptionKey
from cinderbank.bank.reader import BackupReader
from tests.fakes.backups import BACKUP, SITE, bank_on
from tests.fakes.object_store import MemoryStore


def content(reader):
    needs_envelope = "envelope" in inspect.signature(reader.read_chunk).parameters  # version 0.1.0
    more = [reader.envelope()] if needs_envelope else []
    for entry in reader.entries():
        yield bytes(reader.geometry.chunk_length(entry.index) if entry.is_hole else reader.read_chunk(entry, *more))


def check(bank):
    """The outcome of each backup, and then all other findings."""
    verdicts, flaws = [], []
    has_flaws = hasattr(Checker, "on_flaw")  # since version 0.2.0
    more = {"on_flaw": flaws.append} if has_flaws else {"new_run": lambda: BACKUP, "now": lambda: bank.store.now}
    Checker(bank, Plan(Level.FULL), on_verdict=verdicts.append, **more).run()
    return [each.outcome.name for each in verdicts] + [str(each) for each in flaws]


def step(store, keys, verb, backup_id):
    bank = bank_on(store, keks=[KeyEncryptionKey(each) for each in keys], now=lambda: store.now)
    bank.open()
    if verb == "restore":
        reader = BackupReader.open(store, SITE, backup_id, bank.keys)
        return f"{len(list(reader.entries()))} entries"
    if verb == "read":
        return hashlib.sha512(b"".join(content(BackupReader.open(store, SITE, backup_id, bank.keys)))).hexdigest()
    if verb == "check":
        return check(bank)
    if verb == "delete":
        return str(bank.delete(SITE, backup_id))
    if verb == "repair":
        repair = sys.modules[Checker.__module__].Repair  # since version 0.2.0, in a module that has moved
        return [str(each) for each in repair(store, bank.keys, store.now, mends=True).run()]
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
