"""The command `cinderbank bank key generate`."""

import sys
from dataclasses import dataclass
from pathlib import Path

from cinderbank.bank.metadata.keyring import generate_kek
from cinderbank.cli.bank.keys import key_result
from cinderbank.cli.bank_config.warnings import KEEP_KEY_ADVICE
from cinderbank.cli.command import BANK, OUTPUT, Option, options
from cinderbank.cli.option_types import OutputOptions
from cinderbank.cli.output.formats import print_json


@dataclass(frozen=True, kw_only=True)
class KeyGenerateOptions(OutputOptions):
    file: Path
    bank: str | None


@options(
    KeyGenerateOptions,
    Option("file", type=Path, metavar="FILE", help="the file to create; it must not exist"),
    Option(*BANK.names, metavar="FILE", help="ignored; accepted for consistency with the other subcommands"),
    OUTPUT,
)
def key_generate(arguments: KeyGenerateOptions) -> int:
    """Write a random encryption key to a new file with mode 0600.

    The command does not need a bank.

    Examples:
      cinderbank bank key generate bank.key
    """
    key = generate_kek(arguments.file)
    print(KEEP_KEY_ADVICE, file=sys.stderr)
    fields: dict[str, object] = {"key": key.id, "file": str(arguments.file)}
    result = key_result(arguments, fields, "created key {key} in {file}")
    if arguments.output == "json":
        print_json(result.document)
    return result.code
