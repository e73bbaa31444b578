"""What the verbs of `cinderbank bank key` share."""

from __future__ import annotations

import argparse
import sys

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.metadata.keyring import Keyring, opening
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.output.formats import print_json


def ring_with(bank: StoredBank, new: KeyEncryptionKey) -> Keyring:
    """Return the keyring of the configured keys; for a bank without encryption one with the new key alone."""
    return bank.keys or bank.keyring_of([new], bank.open().bank_id)


def tell_left_behind(ring: Keyring) -> None:
    """Print the keys that cannot open new backups, as the new data key was created for the configured keys only."""
    for problem in opening(ring.store, ring).problems:
        print(problem, file=sys.stderr)


def answer(arguments: argparse.Namespace, fields: dict[str, object], sentence: str) -> int:
    if arguments.output == "json":
        print_json(fields)
    else:
        print(sentence.format(**fields))
    return OK
