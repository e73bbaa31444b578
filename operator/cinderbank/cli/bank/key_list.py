"""The command `cinderbank bank key list`."""

import sys
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING

from cinderbank.bank.format.crypto import list_keys
from cinderbank.bank.metadata.keyring import data_key_rows
from cinderbank.cli.bank.arguments import ALL_NAMESPACES, ResultOptions, run_in_banks
from cinderbank.cli.bank_config.file import open_bank
from cinderbank.cli.command import BANK_AND_OUTPUT, options
from cinderbank.cli.output.formats import Result, print_table
from cinderbank.cli.time_options import BUCKET_TIME

if TYPE_CHECKING:
    from cinderbank.cli.bank.all_banks import AllResults

_COLUMNS = "id madeAt current opened keys"


@dataclass(frozen=True, kw_only=True)
class KeyListOptions(ResultOptions):
    bucket_time: datetime | None


@options(KeyListOptions, BUCKET_TIME, ALL_NAMESPACES, *BANK_AND_OUTPUT)
def key_list(arguments: KeyListOptions) -> int:
    """List the data keys of a bank, and the encryption keys that decrypt each one.

    The OPENED column shows whether one of your configured keys decrypts the data
    key.

    Examples:
      cinderbank bank key list --bank bank.yaml
      cinderbank bank key list -A
    """
    return run_in_banks(arguments, _list_keys, partial(_print_all, arguments))


def _list_keys(arguments: KeyListOptions) -> Result:
    with open_bank(arguments.bank, at=arguments.bucket_time) as bank:
        rows = data_key_rows(bank.store, bank.keys)
        configured = sorted(kek.id for kek in bank.keys.keks) if bank.keys else []
        retired = sorted(list_keys(bank.store).retired)
    result = Result({"dataKeys": rows, "ours": configured, "retired": retired})
    if arguments.output == "json":
        return result
    if arguments.prints_own_table:
        print_table(_COLUMNS, rows)
    if not rows:
        print("no backup of this bank is encrypted yet", file=sys.stderr)
    summary = f"configured keys: {' '.join(configured) or 'none'}; removed: {' '.join(retired) or 'none'}"
    print(summary, file=sys.stderr)
    return result


def _print_all(arguments: KeyListOptions, results: AllResults) -> Result:
    if arguments.output != "json":
        print_table(f"namespace {_COLUMNS}", results.rows("dataKeys"))
    return Result({})
