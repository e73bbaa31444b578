"""The command `cinderbank bank key add`."""

from __future__ import annotations

import argparse
from pathlib import Path

from cinderbank.bank.keyring import add_kek, read_key_file
from cinderbank.cli.bank.keys import answer, ring_with
from cinderbank.cli.bank_file import open_bank
from cinderbank.cli.command import BANK_AND_OUTPUT, Option, options


@options(Option("file", type=Path, help="the file of the key to add"), *BANK_AND_OUTPUT)
def key_add(arguments: argparse.Namespace) -> int:
    """Add the key in FILE to those that open the bank."""
    with open_bank(arguments.bank, writes=True) as bank:
        new = read_key_file(arguments.file)
        fields = {"key": new.id, "dataKeys": add_kek(ring_with(bank, new), new)}
    return answer(arguments, fields, "key {key} opens all {dataKeys} data keys")
