"""The command `cinderbank bank key rotate`."""

from __future__ import annotations

import argparse
from pathlib import Path

from cinderbank.bank.metadata.keyring import read_key_file, replace_kek
from cinderbank.cli.bank.arguments import KEY_ID, LISTINGS_ARE_CURRENT, open_for_maintenance
from cinderbank.cli.bank.keys import keyring_or_new, print_key_result, warn_of_outdated_keys
from cinderbank.cli.command import BANK_AND_OUTPUT, Option, options


@options(
    Option("old_id", metavar="OLD-ID", type=KEY_ID, help="ID of the key to replace, as shown by `key list`"),
    Option("file", type=Path, metavar="FILE", help="the file of the new key"),
    LISTINGS_ARE_CURRENT,
    *BANK_AND_OUTPUT,
)
def key_rotate(arguments: argparse.Namespace) -> int:
    """Add the encryption key in FILE, then remove the key OLD-ID.

    The command takes effect immediately. Unlike `bank key add` and
    `bank key remove`, it has neither --dry-run nor --yes.

    Examples:
      cinderbank bank key rotate 3f9a1c5e7b2d4086 new.key --bank bank.yaml
    """
    with open_for_maintenance(arguments, writes=True) as bank:
        new = read_key_file(arguments.file)
        keyring = keyring_or_new(bank, new)
        count = replace_kek(keyring, arguments.old_id, new)
        warn_of_outdated_keys(keyring.holding([each for each in (*keyring.keks, new) if each.id != arguments.old_id]))
    fields = {"key": new.id, "removed": arguments.old_id, "dataKeys": count}
    return print_key_result(arguments, fields, "key {key} decrypts all {dataKeys} data keys; key {removed} was removed")
