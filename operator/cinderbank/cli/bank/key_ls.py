"""The command `cinderbank bank key list`."""

from __future__ import annotations

import sys
from dataclasses import dataclass
from datetime import datetime

from cinderbank.bank.format.crypto import list_keys
from cinderbank.bank.metadata.keyring import data_key_rows
from cinderbank.cli.bank_config.file import open_bank
from cinderbank.cli.bank_config.location import BankOptions
from cinderbank.cli.command import BANK_AND_OUTPUT, options
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.option_types import OutputOptions
from cinderbank.cli.output.formats import print_json, print_table
from cinderbank.cli.time_options import BUCKET_TIME


@dataclass(frozen=True, kw_only=True)
class KeyListOptions(BankOptions, OutputOptions):
    bucket_time: datetime | None


@options(KeyListOptions, BUCKET_TIME, *BANK_AND_OUTPUT)
def key_ls(arguments: KeyListOptions) -> int:
    """List the data keys of a bank, and the encryption keys that decrypt each one.

    The OPENED column shows whether one of your configured keys decrypts the data
    key.

    Examples:
      cinderbank bank key list --bank bank.yaml
    """
    with open_bank(arguments.bank, at=arguments.bucket_time) as bank:
        rows = data_key_rows(bank.store, bank.keys)
        configured = sorted(kek.id for kek in bank.keys.keks) if bank.keys else []
        retired = sorted(list_keys(bank.store).retired)
    if arguments.output == "json":
        print_json({"dataKeys": rows, "ours": configured, "retired": retired})
        return OK
    print_table("id madeAt current opened keys", rows)
    if not rows:
        print("no backup of this bank is encrypted yet", file=sys.stderr)
    summary = f"configured keys: {' '.join(configured) or 'none'}; removed: {' '.join(retired) or 'none'}"
    print(summary, file=sys.stderr)
    return OK
