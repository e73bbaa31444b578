"""Tests the object store for `cinderbank init`, and completes the bank's spec with what is already stored there."""

from collections.abc import Sequence
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from cinderbank.api.backup_bank import (
    ACCESS_KEY_ID,
    SECRET_ACCESS_KEY,
    SESSION_TOKEN,
    BackupBankSpec,
    PlainBackups,
    is_read_only,
)
from cinderbank.api.view import BackupBank
from cinderbank.bank.bank import find_header, no_bank_error
from cinderbank.bank.format.crypto import KeyListing, encode_kek, list_keys
from cinderbank.bank.history.point_in_time import PointInTimeStore
from cinderbank.bank.metadata.keyring import read_key_file
from cinderbank.bank.object_lock.locks import require_enabled
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.cli.bank_config.warnings import first_key_warning, new_bank_warning
from cinderbank.cli.init import key_secret, object_lock
from cinderbank.cli.init.options import InitOptions
from cinderbank.cli.init.s3_keys import choose_s3_keys
from cinderbank.cli.init.stored_secrets import SecretData, tolerate_unreachable
from cinderbank.cli.output.formats import say
from cinderbank.client.cluster import Cluster
from cinderbank.controllers.context.banks import s3_location_of
from cinderbank.errors import Forbidden, format_names
from cinderbank.kube.objects import Raw
from cinderbank.stores.namespace_banks import list_namespace_banks
from cinderbank.stores.s3.signed_http import S3Credentials, S3Location
from cinderbank.stores.s3.store import S3Store
from cinderbank.system.process import secret_files
from cinderbank.text.text_files import read_pem

MAX_SAMPLED_BANKS = 20
"""One spec serves all namespaces of a ClusterBackupBank, so a few of their banks stand for the others."""


@dataclass(frozen=True, slots=True)
class BankPlan:
    """The spec of a bank, and the entries of its Secrets."""

    spec: Raw
    secrets: SecretData
    needs_consent: bool
    """True if the spec has a lock that is irreversible, or that the user has not asked for."""


def plan_bank(
    cluster: Cluster, arguments: InitOptions, spec: Raw, old: Raw | None, *, chooses_key_secret: bool
) -> BankPlan:
    """Test the S3 credentials, print what the bank will do, and return what is to be written. `old` is the present
    object, in the form of a BackupBank. With `chooses_key_secret`, the name of the key Secret in `spec` is only the
    first choice. Raises InvalidSpec and the errors of the store."""
    bank = BackupBankSpec.read(spec, "spec")
    credentials = bank.s3.credentials_secret_ref
    access = choose_s3_keys(cluster, arguments, credentials.name, old) if credentials else None
    authorities = _read_authorities(cluster, arguments, bank)
    is_first_init = not BackupBank(old).status.bank_id
    with ExitStack() as stack:
        stores: list[S3Store] = []
        if access is None:
            say("The object store is not tested from here, because only the operator can assume the role.")
        else:
            folder = stack.enter_context(secret_files({"ca": authorities}))
            location = s3_location_of(bank, str(folder / "ca") if authorities else None)
            with tolerate_unreachable():
                stores = _open_banks(stack, location, access, bank, arguments, is_first_init=is_first_init)
        needs_keys = chooses_key_secret or (arguments.cluster and is_first_init)
        keys = _keys_in_bank(stores if needs_keys and not bank.at else [])
        proposed = None
        if object_lock.may_propose(arguments, bank, old):
            proposed = object_lock.propose(stores, bank.site, is_dry_run=arguments.dry_run)
    if proposed:
        spec = spec | {"lock": {"mode": proposed.mode.value, "days": proposed.days}}
    if chooses_key_secret and arguments.key_file:
        spec = key_secret.with_own_secret(cluster, spec, read_key_file(arguments.key_file), keys)
    bank = BackupBankSpec.read(spec, "spec")
    secrets = _new_entries(arguments, bank, access, authorities)
    if arguments.cluster and is_first_init:
        key_secret.require_key(cluster, bank, secrets, keys)
    is_irreversible = object_lock.warn_about_lock(bank, BackupBank(old).spec)
    return BankPlan(spec, secrets, needs_consent=is_irreversible or proposed is not None)


def _open_banks(
    stack: ExitStack,
    location: S3Location,
    access: S3Credentials,
    spec: BackupBankSpec,
    arguments: InitOptions,
    *,
    is_first_init: bool,
) -> list[S3Store]:
    """Test the store, and print the consequences of the spec. Return the store of the bank or, with --cluster, those
    of the first namespaces that have one."""
    store = stack.enter_context(closing(S3Store(location, access)))
    stores = [store]
    if arguments.cluster:
        prefixes = _find_namespace_banks(store, spec, is_first_init=is_first_init)[:MAX_SAMPLED_BANKS]
        stores = [stack.enter_context(closing(S3Store(replace(location, prefix=each), access))) for each in prefixes]
    if stores:
        _print_consequences(_view_of(stores[0], spec), spec)
    if spec.lock and not is_read_only(spec):
        with suppress(Forbidden):  # the operator tests locking later
            require_enabled(store)
    return stores


def _keys_in_bank(stores: Sequence[S3Store]) -> KeyListing:
    """Return the keys of the first of these banks that has any."""
    listings = (list_keys(store) for store in stores)
    return next((each for each in listings if each.wrapped), KeyListing({}, frozenset()))


def _view_of(store: S3Store, spec: BackupBankSpec) -> ObjectStore:
    return PointInTimeStore(store, spec.at, datetime.now(UTC)) if spec.at else store


def _find_namespace_banks(store: S3Store, spec: BackupBankSpec, *, is_first_init: bool) -> list[str]:
    """Return the prefixes of the namespaces' banks. The first `init` also prints what it has found; later, the banks
    are this cluster's own."""
    names = list_namespace_banks(_view_of(store, spec))
    if is_first_init and names:
        say(f"The prefix has the banks of these namespaces: {format_names(names)}.")
    elif is_first_init:
        where = f"{store.where().rstrip('/')}/NAMESPACE"
        say(new_bank_warning(where, spec.site, is_encrypted=bool(spec.encryption)))
    parent_prefix = (spec.s3.prefix or "").strip("/")
    return [f"{parent_prefix}/{each}".lstrip("/") for each in names]


def _print_consequences(store: ObjectStore, spec: BackupBankSpec) -> None:
    encryption = spec.encryption
    if find_header(store) is None:
        if spec.at:
            raise no_bank_error(store)
        if not is_read_only(spec):
            say(new_bank_warning(store.where(), spec.site, is_encrypted=encryption is not None))
        return
    is_refusing = not spec.at and encryption and encryption.plain_backups is PlainBackups.REFUSED
    if is_refusing and (warning := first_key_warning(store, "add `--set encryption.plainBackups=Readable`")):
        say(warning)


def _read_authorities(cluster: Cluster, arguments: InitOptions, spec: BackupBankSpec) -> bytes:
    """Return the CA certificates of the object store: those of --ca-file, or else the stored ones, if any."""
    reference = spec.s3.ca_secret_ref
    if reference is None:
        return b""
    stored = cluster.secret(reference.name) or {}
    if arguments.ca_file:
        return read_pem(arguments.ca_file)
    return stored.get(reference.key, b"")


def _new_entries(
    arguments: InitOptions, spec: BackupBankSpec, access: S3Credentials | None, authorities: bytes
) -> SecretData:
    """Return what is to be stored in each Secret. Several references of the spec may name the same one."""
    entries: SecretData = {}
    if access and spec.s3.credentials_secret_ref:
        entries[spec.s3.credentials_secret_ref.name] = {
            ACCESS_KEY_ID: access.access_key.encode(),
            SECRET_ACCESS_KEY: access.secret_key.encode(),
            SESSION_TOKEN: (access.session_token or "").encode(),  # the token of earlier keys must not stay
        }
    ca = spec.s3.ca_secret_ref
    if ca and arguments.ca_file:
        entries.setdefault(ca.name, {})[ca.key] = authorities
    if spec.encryption and arguments.key_file:
        kek = read_key_file(arguments.key_file)  # stored under its id, so that it never replaces another key
        entries.setdefault(spec.encryption.key_secret_ref.name, {})[kek.id] = encode_kek(kek)
    return entries
