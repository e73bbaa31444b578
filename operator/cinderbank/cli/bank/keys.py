"""Helpers for the subcommands of `cinderbank bank key`."""

import sys

from cinderbank.bank.bank import StoredBank
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.metadata.keyring import Keyring, check_keys
from cinderbank.cli.option_types import OutputOptions
from cinderbank.cli.output.formats import Result


def keyring_or_new(bank: StoredBank, new: KeyEncryptionKey) -> Keyring:
    return bank.keys or bank.keyring_of([new], bank.open().bank_id)


def warn_of_outdated_keys(key_ring: Keyring) -> None:
    """Warn about keys that cannot decrypt new backups, because only the configured keys wrap the new data key."""
    for problem in check_keys(key_ring.store, key_ring).problems:
        print(problem, file=sys.stderr)


def key_result(arguments: OutputOptions, fields: dict[str, object], sentence: str) -> Result:
    """Return `fields` as the result, and print the sentence unless the output is JSON."""
    if arguments.output != "json":
        print(sentence.format(**fields))
    return Result(fields)
