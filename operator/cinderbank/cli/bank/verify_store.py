"""The command `cinderbank bank verify-store`."""

import sys
from dataclasses import asdict, dataclass
from typing import Any

from cinderbank.bank.verify.store_check import validate
from cinderbank.cli.bank_config.file import open_bank_in, open_store
from cinderbank.cli.bank_config.location import BankOptions
from cinderbank.cli.command import BANK_AND_OUTPUT, options
from cinderbank.cli.exit_codes import OK, UNFIT
from cinderbank.cli.option_types import OutputOptions
from cinderbank.cli.output import formats
from cinderbank.cli.output.formats import camel_case
from cinderbank.client.diagnostics.s3_permissions import exposure_findings, probe_exposure
from cinderbank.stores.s3.store import S3Store

VERSIONS_NOTE = (
    "The bucket keeps old versions, so garbage collection frees space only if it has the lifecycle rule that"
    " `cinderbank bank policy --lifecycle` prints (docs/locks.md#add-a-lifecycle-rule)."
)


@dataclass(frozen=True, kw_only=True)
class VerifyStoreOptions(BankOptions, OutputOptions):
    pass


@options(VerifyStoreOptions, *BANK_AND_OUTPUT)
def verify_store(arguments: VerifyStoreOptions) -> int:
    """Test whether an object store or a directory is suitable for a bank.

    The test writes and deletes a few small objects. It also reports whether the S3
    credentials could destroy a backup.

    The exit code is 69 if the store returns stale reads or listings. A bank is not
    safe in such a store. Only OpenStack Swift, or a store with
    `listingConsistency: Eventual`, may have stale listings.

    Examples:
      cinderbank bank verify-store --bank bank.yaml
    """
    with open_store(arguments.bank) as (file, store):
        bank = open_bank_in(file, store, writes=True, creates=False)
        health = validate(bank)
        risks = [
            "Anyone who can write to this directory can destroy every backup. Immutable backups need S3 Object Lock."
        ]
        notes = []
        if isinstance(store, S3Store):
            exposure = probe_exposure(bank, store, writes=True)
            risks = [each.text for each in exposure_findings(exposure, "this bank")]
            notes = [VERSIONS_NOTE] if exposure.has_versions else []
        document: dict[str, Any] = {
            "bankID": bank.open().bank_id,
            "where": bank.store.where(),
            "writable": not bank.read_only,
        }
    tested = None if health.capabilities is None else asdict(health.capabilities)
    document["capabilities"] = tested and {camel_case(name): is_supported for name, is_supported in tested.items()}
    if arguments.output == "json":
        formats.print_json({**document, "problems": list(health.problems), "keys": risks, "notes": notes})
    else:
        formats.print_fields(document)
        if tested is None:
            print("the bank is read-only here: nothing was written, so the store was not tested")
        print(*risks, *notes, sep="\n")
        for problem in health.problems:
            print(problem, file=sys.stderr)
    return UNFIT if health.is_unfit else OK
