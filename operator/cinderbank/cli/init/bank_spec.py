"""Builds the spec of a BackupBank from the options of `cinderbank init`, and refuses changes that it cannot take."""

import os
from dataclasses import replace
from pathlib import Path

from cinderbank.api.backup_bank import BackupBankSpec
from cinderbank.api.view import BackupBank, view_as
from cinderbank.bank.history.point_in_time import format_exact_time
from cinderbank.cli.init.options import InitOptions
from cinderbank.client.spec_overrides import with_fields
from cinderbank.errors import InvalidSpec
from cinderbank.kube.objects import BACKUP_BANK, Raw
from cinderbank.stores.s3.user_credentials import SCHEME, aws_endpoint, find_store_settings, split_url
from cinderbank.text.mappings import deep_merge


def with_complete_location(arguments: InitOptions, *, is_new: bool) -> InitOptions:
    """Split an s3:// URL in --bucket. For a new bank without --endpoint, use the defaults of the S3 clients."""
    given = arguments.bucket or ""
    if is_url := given.lower().startswith(SCHEME):
        bucket, prefix, query = split_url(given)
        if query or (prefix and arguments.prefix):
            raise InvalidSpec("--bucket: give only bucket and prefix in the s3:// URL, and the prefix only once")
        arguments = replace(arguments, bucket=bucket, prefix=prefix or arguments.prefix)
    if not is_new or not arguments.bucket or arguments.endpoint:
        return arguments
    store = find_store_settings()
    return replace(
        arguments,
        endpoint=store.endpoint or (aws_endpoint(arguments.region or store.region) if is_url else None),
        region=arguments.region or store.region or None,
        ca_file=arguments.ca_file or (Path(os.path.expanduser(store.ca_file)) if store.ca_file else None),
    )


def build_spec(arguments: InitOptions, name: str, old: Raw | None) -> Raw:
    required = {"--site": arguments.site, "--endpoint": arguments.endpoint, "--bucket": arguments.bucket}
    if old is None and (missing := [flag for flag, value in required.items() if not value]):
        raise InvalidSpec(f"a new bank needs {', '.join(missing)}; `cinderbank init --help` has an example")
    references = {
        "s3": {
            "credentialsSecretRef": {"name": f"{name}-s3"},
            "caSecretRef": arguments.ca_file and {"name": f"{name}-s3"},
        },
        "encryption": arguments.key_file and {"keySecretRef": {"name": f"{name}-key"}},
    }
    given = {
        "s3.endpoint": arguments.endpoint,
        "s3.bucket": arguments.bucket,
        "s3.prefix": arguments.prefix,
        "s3.region": arguments.region,
    }
    given |= {"site": arguments.site, "accessMode": "ReadOnly" if arguments.read_only else None}
    mode, days, at = arguments.lock, arguments.lock_days, arguments.bucket_time
    given |= {"lock.mode": mode, "lock.days": str(days) if days else None, "at": format_exact_time(at) if at else None}
    if at:
        given["accessMode"] = "ReadOnly"
    if (mode is None) != (days is None) and BackupBank(old).spec.lock is None:
        raise InvalidSpec("give --lock and --lock-days together, such as --lock Compliance --lock-days 30")
    fields = [(path, value) for path, value in given.items() if value is not None]
    spec = with_fields(
        BACKUP_BANK, deep_merge(deep_merge({}, references), old["spec"] if old else {}), [*fields, *arguments.set]
    )
    if spec["s3"].get("webIdentity"):
        if arguments.access_key_id_file or arguments.secret_access_key_file or arguments.session_token_file:
            raise InvalidSpec(
                "a bank with s3.webIdentity stores no S3 credentials; to store them, add `--set s3.webIdentity=`"
            )
        spec["s3"].pop("credentialsSecretRef", None)
    bank, wanted = BackupBank(old), _immutable_fields(view_as(BackupBankSpec, spec))
    if bank.status.bank_id and (bank.spec.at is None) != ("at" not in spec):
        raise InvalidSpec(
            f"spec.at cannot be added to or removed from bank/{name}; create another bank with --bank NAME"
        )
    for path, before in _immutable_fields(bank.spec).items():
        if bank.status.bank_id and before != wanted[path]:
            remedy = "create another bank with --bank NAME"
            if arguments.cluster:
                remedy = "create the ClusterBackupBank again (docs/copies.md#move-a-clusterbackupbank)"
            raise InvalidSpec(f"{path} of bank/{name} is {before or ''!r} and cannot be changed; {remedy}")
    return spec


def _immutable_fields(spec: BackupBankSpec) -> dict[str, str | None]:
    """Return the fields that cannot be changed once the operator has opened the bank."""
    return {"site": spec.site, "s3.bucket": spec.s3.bucket, "s3.prefix": spec.s3.prefix}
