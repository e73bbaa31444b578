"""The command `cinderbank bank key remove`."""

from __future__ import annotations

import argparse

from cinderbank.bank.format.crypto import list_keys
from cinderbank.bank.metadata.keyring import remove_kek, require_removable
from cinderbank.cli.bank.arguments import KEY_ID, LISTINGS_ARE_CURRENT, open_for_maintenance
from cinderbank.cli.bank.keys import print_key_result, warn_of_outdated_keys
from cinderbank.cli.command import BANK_AND_OUTPUT, CONFIRMATION, Option, options
from cinderbank.errors import InvalidSpec


@options(
    Option("id", metavar="ID", type=KEY_ID, help="ID of the key, as shown by `key list`"),
    CONFIRMATION,
    LISTINGS_ARE_CURRENT,
    *BANK_AND_OUTPUT,
)
def key_remove(arguments: argparse.Namespace) -> int:
    """Remove an encryption key from the bank.

    The command fails unless your other configured keys can decrypt everything.
    It does not ask for confirmation.

    Examples:
      cinderbank bank key remove 3f9a1c5e7b2d4086 --bank bank.yaml --dry-run
    """
    with open_for_maintenance(arguments, writes=not arguments.dry_run) as bank:
        if bank.keys is None:
            raise InvalidSpec(
                "no keyFiles in the bank configuration file or URL: name the files of the remaining keys, to prove"
                " that they open the bank",
                reason="BankKeyMissing",
            )
        if arguments.dry_run:
            require_removable(bank.store, arguments.id)
            outcome = (
                "would be removed, if the configured keys decrypt everything without it"
                if arguments.id in list_keys(bank.store).kek_ids
                else "is not a key of this bank"
            )
            return print_key_result(arguments, {"key": arguments.id}, "key {key} " + outcome)
        count = remove_kek(bank.keys, arguments.id)
        warn_of_outdated_keys(bank.keys)
    fields = {"removed": arguments.id, "dataKeys": count}
    sentence = "key {removed} was removed; it decrypted {dataKeys} data keys"
    return print_key_result(arguments, fields, sentence)
