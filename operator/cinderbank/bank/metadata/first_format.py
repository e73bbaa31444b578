"""Finds the sessions that version 0.1.0 has ended with a tombstone because it found no commit record."""

from contextlib import suppress

from cinderbank.bank.layout import CommitKey
from cinderbank.bank.metadata import state
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.errors import DataCorrupt


def is_voided(store: ObjectStore, key: CommitKey) -> bool:
    with suppress(DataCorrupt):
        tombstone = state.read_tombstone(store, *key.session)
        if tombstone is not None and tombstone.cause is None:
            return state.was_voided(store, key) and state.has_manifest(store, key)
    return False
