"""The command `cinderbank bank policy`."""

import json
import sys
from dataclasses import dataclass

from cinderbank.bank.object_lock.locks import LockSetting
from cinderbank.cli.bank_config.file import BankFile
from cinderbank.cli.bank_config.location import BankOptions, ClusterBank
from cinderbank.cli.command import BANK, CLUSTER, Option, options
from cinderbank.cli.exit_codes import OK
from cinderbank.cli.output.sanitize import Verbatim
from cinderbank.errors import Unsupported
from cinderbank.stores.s3.aws_hosts import partition_of
from cinderbank.stores.s3.bucket_policy import access_policy, lifecycle_configuration


@dataclass(frozen=True, kw_only=True)
class PolicyOptions(BankOptions):
    read_only: bool
    lifecycle: bool
    principal: str | None


@options(
    PolicyOptions,
    [
        Option("--read-only", action="store_true", help="print the policy for a site that only restores"),
        Option("--lifecycle", action="store_true", help="print the lifecycle rule that frees deleted versions instead"),
    ],
    Option(
        "--principal",
        metavar="ARN",
        help="print a bucket policy for this user, which Ceph requires, such as arn:aws:iam:::user/paris-1",
    ),
    BANK,
    *CLUSTER,
)
def policy(arguments: PolicyOptions) -> int:
    """Print the least-privilege S3 policy for the credentials of this site.

    The policy does not allow deleting object versions or changing the bucket's
    configuration. The command needs no S3 credentials and sends no S3 request.

    Examples:
      cinderbank bank policy > policy.json
      cinderbank bank policy --bank 's3://backups/team-a?site=paris-1&lock.mode=Compliance&lock.days=30'
    """
    if isinstance(arguments.bank, ClusterBank):
        from cinderbank.api.backup_bank import BackupBankSpec, is_read_only  # these are slow to import
        from cinderbank.cli.bank_config.from_cluster import find_bank
        from cinderbank.cli.cluster import cluster_of

        spec = BackupBankSpec.read(find_bank(cluster_of(arguments), arguments.bank.name)[0]["spec"], "spec")
        bucket, prefix, site, read_only = spec.s3.bucket, spec.s3.prefix or "", spec.site, is_read_only(spec)
        partition = partition_of(spec.s3.endpoint, spec.s3.region or "")
        lock = LockSetting(spec.lock.mode, spec.lock.days) if spec.lock else None
        if is_shared := bool(spec.cluster_bank):  # all namespaces share the credentials and the lifecycle rule
            prefix = prefix.rpartition("/")[0]
    else:
        file, is_shared = BankFile.read(arguments.bank), False
        if file.directory is not None:
            raise Unsupported(
                "a policy needs an S3 bucket, and this bank is a directory; the permissions of its files decide who may"
                " read and write",
                reason="BankFeatureMissing",
            )
        bucket, prefix, site, read_only = file.bucket, file.prefix, file.site, file.read_only or file.at is not None
        partition = partition_of(file.endpoint, file.region)
        lock = LockSetting(file.lock.mode, file.lock.days) if file.lock else None
    folder, writer = prefix.strip("/"), None if read_only or arguments.read_only else site
    if arguments.lifecycle:
        document = lifecycle_configuration(folder)
    else:
        document = access_policy(bucket, folder, writer, lock, arguments.principal, partition)
        if is_shared and writer:  # allow the same writes in the bank of every namespace
            resources = {each["Sid"]: each["Resource"] for each in document["Statement"]}
            root = resources["Read"][0].removesuffix("*")
            resources["Write"][:] = [f"{root}*/{each.removeprefix(root)}" for each in resources["Write"]]
        locks = f", with locks of {lock.days} days" if lock else ", without locks"
        print(
            f"This policy allows {f'backups as site {writer}{locks}' if writer else 'only restores'}.", file=sys.stderr
        )
    print(Verbatim(json.dumps(document, indent=2)))
    return OK
