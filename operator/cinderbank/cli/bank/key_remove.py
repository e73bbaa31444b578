"""The command `cinderbank bank key remove`."""

from dataclasses import dataclass

from cinderbank.bank.format.crypto import list_keys
from cinderbank.bank.metadata.keyring import Keyring, check_removal, remove_kek, require_removable
from cinderbank.cli.bank.arguments import (
    ALL_NAMESPACES,
    KEY_ID,
    LISTINGS_ARE_CURRENT,
    MaintenanceOptions,
    open_for_maintenance,
    run_in_banks,
)
from cinderbank.cli.bank.keys import key_result, warn_of_outdated_keys
from cinderbank.cli.command import BANK_AND_OUTPUT, CONFIRMATION, Option, options
from cinderbank.cli.option_types import ConfirmOptions
from cinderbank.cli.output.formats import Result
from cinderbank.errors import CinderbankError, InvalidSpec


@dataclass(frozen=True, kw_only=True)
class KeyRemoveOptions(MaintenanceOptions, ConfirmOptions):
    ids: list[str]


@options(
    KeyRemoveOptions,
    Option("ids", metavar="ID", nargs="+", type=KEY_ID, help="ID of a key, as shown by `key list`"),
    CONFIRMATION,
    LISTINGS_ARE_CURRENT,
    ALL_NAMESPACES,
    *BANK_AND_OUTPUT,
)
def key_remove(arguments: KeyRemoveOptions) -> int:
    """Remove encryption keys from the bank.

    The command fails unless your other configured keys can decrypt everything.
    Each key that stays in the bank must be configured, also one that you keep
    offline, because it would otherwise decrypt no later backup.

    The command does not ask for confirmation.

    Examples:
      cinderbank bank key remove 3f9a1c5e7b2d4086 --bank bank.yaml --dry-run
    """
    return run_in_banks(arguments, _remove_from_bank)


def _remove_from_bank(arguments: KeyRemoveOptions) -> Result:
    with open_for_maintenance(arguments, writes=not arguments.dry_run) as bank:
        if bank.keys is None:
            raise InvalidSpec(
                "no keyFiles in the bank configuration file or URL: name the files of the remaining keys, to prove"
                " that they open the bank",
                reason="BankKeyMissing",
            )
        kek_ids = list(dict.fromkeys(arguments.ids))
        if arguments.dry_run:
            return _print_plan(bank.keys, kek_ids, arguments)
        count = _remove_in_order(bank.keys, kek_ids)
        warn_of_outdated_keys(bank.keys)
    fields = {"removed": " and ".join(kek_ids), "dataKeys": count}
    sentence = "key {removed} was removed; it decrypted {dataKeys} data keys"
    if len(kek_ids) > 1:
        sentence = "keys {removed} were removed"
    return key_result(arguments, fields, sentence)


def _print_plan(keys: Keyring, kek_ids: list[str], arguments: KeyRemoveOptions) -> Result:
    names = " and ".join(kek_ids)
    require_removable(keys.store, names)
    if list_keys(keys.store).kek_ids.isdisjoint(kek_ids):
        return key_result(arguments, {"key": names}, "key {key} is not a key of this bank")
    check_removal(keys, kek_ids)
    sentence = "key {key} would be removed, if the remaining configured keys decrypt everything"
    return key_result(arguments, {"key": names}, sentence)


def _remove_in_order(keys: Keyring, kek_ids: list[str]) -> int:
    """Remove one key after another, so that a key which an attacker has planted cannot keep a stolen one in the bank."""
    count = 0
    for position, kek_id in enumerate(kek_ids):
        try:
            count += remove_kek(keys, kek_id, also_removed=kek_ids)
        except CinderbankError as error:
            if position:
                error.message += f". Already removed: {', '.join(kek_ids[:position])}"
            raise
    return count
