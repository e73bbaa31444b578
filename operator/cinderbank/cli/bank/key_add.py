"""The command `cinderbank bank key add`."""

import sys
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.metadata.keyring import add_kek, read_key_file
from cinderbank.cli.bank.arguments import ALL_NAMESPACES, ResultOptions, run_in_banks
from cinderbank.cli.bank.keys import key_result, keyring_or_new
from cinderbank.cli.bank_config.file import open_bank
from cinderbank.cli.bank_config.warnings import first_key_warning
from cinderbank.cli.command import BANK_AND_OUTPUT, CONFIRMATION, Option, options
from cinderbank.cli.option_types import ConfirmOptions
from cinderbank.cli.output.formats import Result


@dataclass(frozen=True, kw_only=True)
class KeyAddOptions(ResultOptions, ConfirmOptions):
    file: Path


@options(
    KeyAddOptions,
    Option("file", type=Path, metavar="FILE", help="the file of the key to add"),
    CONFIRMATION,
    ALL_NAMESPACES,
    *BANK_AND_OUTPUT,
)
def key_add(arguments: KeyAddOptions) -> int:
    """Add the encryption key in FILE to the keys that can decrypt the bank.

    Examples:
      cinderbank bank key add new.key --bank bank.yaml
      cinderbank bank key add new.key -A
    """
    return run_in_banks(arguments, partial(_add_to_bank, read_key_file(arguments.file)))


def _add_to_bank(new_key: KeyEncryptionKey, arguments: KeyAddOptions) -> Result:
    with open_bank(arguments.bank, writes=not arguments.dry_run) as bank:
        if warning := first_key_warning(
            bank.store, "set `plainBackups: true` in the bank configuration file, or Readable in the BackupBank"
        ):
            print(warning, file=sys.stderr)
        if arguments.dry_run:
            return key_result(arguments, {"key": new_key.id}, "key {key} would be added")
        fields = {"key": new_key.id, "dataKeys": add_kek(keyring_or_new(bank, new_key), new_key)}
        if bank.store.has_stale_listings():
            print("Warning: listings of this store can omit new data keys; repeat this in a week.", file=sys.stderr)
    return key_result(arguments, fields, "key {key} decrypts all {dataKeys} data keys")
