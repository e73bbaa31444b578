"""`cinderbank init`: creates or changes a BackupBank and its Secrets. It tries all credentials before it stores any."""

from __future__ import annotations

import argparse
import base64
import os
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import replace
from datetime import UTC, datetime
from itertools import chain
from pathlib import Path

import yaml

from cinderbank.api.backup_bank import (
    ACCESS_KEY_ID,
    SECRET_ACCESS_KEY,
    SESSION_TOKEN,
    BackupBankSpec,
    PlainBackups,
    is_read_only,
)
from cinderbank.api.cluster_backup_bank import ClusterBackupBankSpec
from cinderbank.api.view import BackupBank, view_as
from cinderbank.bank.bank import find_header, no_bank_error
from cinderbank.bank.format.crypto import encode_kek, list_keys, parse_kek
from cinderbank.bank.history.point_in_time import PointInTimeStore, format_exact_time
from cinderbank.bank.metadata.keyring import read_key_file
from cinderbank.bank.object_lock.locks import MAX_LOCK_DAYS, LockSetting, require_enabled
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.bank.store.versions import LockMode
from cinderbank.cli import init_cluster, init_failover, init_run, kube_context
from cinderbank.cli.backends.in_cluster import start
from cinderbank.cli.bank_config.location import is_path_or_url
from cinderbank.cli.bank_config.warnings import first_key_warning, lock_warning, new_bank_warning
from cinderbank.cli.cluster import BANK_NAME, CREDENTIALS, SET, cluster_of, print_labeled, problem_lines, suggest
from cinderbank.cli.command import (
    CLOUDS_FILE,
    CLUSTER,
    CONFIRMATION,
    OUTPUT,
    SITE_NAME,
    Option,
    argument_type,
    int_arg,
    options,
)
from cinderbank.cli.doctor import print_findings
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.output.formats import say
from cinderbank.cli.restore.confirm import confirm
from cinderbank.cli.time_options import BUCKET_TIME
from cinderbank.client.advice import find_problems, is_ready
from cinderbank.client.clouds import MAX_CA_BYTES, open_connection, read_cloud
from cinderbank.client.cluster import CLOUD_ANNOTATION, DEFAULT_CLUSTER_BANK, Cluster, format_credentials, title
from cinderbank.client.diagnostics.doctor import examine_cloud, examine_objects
from cinderbank.client.diagnostics.findings import is_unreachable
from cinderbank.client.policy.specs import parse_labels
from cinderbank.client.policy.updates import change_spec
from cinderbank.client.spec_overrides import deep_merge, with_fields
from cinderbank.controllers.context.banks import s3_location_of
from cinderbank.controllers.context.clouds import CACERT, CLOUDS_YAML
from cinderbank.errors import CinderbankError, Conflict, Forbidden, InvalidSpec, format_names
from cinderbank.kube.objects import BACKUP_BANK, CLUSTER_BACKUP_BANK, Raw
from cinderbank.kube.paths import namespace_path, secret_path
from cinderbank.model import API_VERSION
from cinderbank.openstack.session import describe_connection, load_clouds, parse_cloud
from cinderbank.process import secret_files
from cinderbank.stores.namespace_banks import list_namespace_banks
from cinderbank.stores.s3.aws_profile import MAX_FILE_BYTES
from cinderbank.stores.s3.signed_http import S3Credentials
from cinderbank.stores.s3.store import S3Store
from cinderbank.stores.s3.user_credentials import (
    CREDENTIALS_HINT,
    SCHEME,
    aws_endpoint,
    find_keys,
    find_store_settings,
    key_in_file,
    split_url,
    unusable_keys_hint,
)
from cinderbank.text_files import read_text

_S3_ONLY = "The operator needs S3; a bank in a directory needs no init (docs/directory-banks.md)"
VALIDATION_SECONDS = 180.0
S3_KEYS = {ACCESS_KEY_ID: "AWS_ACCESS_KEY_ID", SECRET_ACCESS_KEY: "AWS_SECRET_ACCESS_KEY"}

SecretData = dict[str, dict[str, bytes]]
"""The entries to write, by the name of their Secret. An entry with an empty value is removed."""


def _file_option(name: str, text: str) -> Option:
    return Option(name, type=Path, metavar="FILE", help=text)


@options(
    Option("--site", type=SITE_NAME, help="a unique name for this site, such as paris-1"),
    Option(
        "--endpoint",
        metavar="URL",
        help="the S3 endpoint, such as https://s3.example.org (default: that of the AWS CLI)",
    ),
    Option("--bucket", help="name of an existing bucket, or s3://BUCKET/PREFIX"),
    Option("--prefix", help="the key prefix of the bank in the bucket"),
    Option("--region", help="the region of the bucket; detected by default"),
    *(
        _file_option(
            f"--{key}-file",
            f"read this part of the S3 credentials from a file (default: {name}, or ~/.aws/credentials)",
        )
        for key, name in S3_KEYS.items()
    ),
    _file_option("--session-token-file", "the file with the session token of temporary S3 credentials"),
    _file_option("--ca-file", "the CA certificates of the object store, if it has a private CA"),
    _file_option(
        "--key-file", "encrypt the backups with this key, from `cinderbank bank key generate`; cannot be undone"
    ),
    Option(
        "--cluster",
        action="store_true",
        help="create a ClusterBackupBank, which protects the PVCs of all namespaces (docs/cluster-bank.md)",
    ),
    Option(
        "--namespace-selector",
        type=argument_type(parse_labels),
        metavar="LABELS",
        help="with --cluster: serve only the namespaces with these labels, such as backup=true",
    ),
    Option("--now", action="store_true", help="with --cluster: also start a run of the default policy now"),
    Option("--read-only", action="store_true", help="use this bank only for restores"),
    Option(
        "--failover-from",
        metavar="BANK",
        help="protect a site that has restored from this BackupBank: create a writable one like it for --site, run the"
        " policies or create one, and wait for the backups (docs/disaster-recovery.md)",
    ),
    Option(
        "-A",
        "--all-namespaces",
        action="store_true",
        help="with --failover-from: process every namespace with that bank",
    ),
    Option(
        "--lock",
        type=str.capitalize,
        choices=[mode.value for mode in LockMode],
        help="make backups immutable in this mode; needs a bucket with S3 Object Lock, and --lock-days (docs/locks.md)",
    ),
    Option(
        "--lock-days",
        type=int_arg(1, MAX_LOCK_DAYS),
        metavar="DAYS",
        help="lock each backup for at least this many days",
    ),
    BUCKET_TIME,
    CLOUDS_FILE,
    Option(
        "--os-cloud",
        was="--cloud",
        metavar="NAME",
        help="the cloud in that file (default: OS_CLOUD, a sourced openrc, or the only one)",
    ),
    Option(
        "--nodes-cloud",
        metavar="NAME",
        help="for attached devices: the cloud in that file whose project has the nodes, if it differs; '' for none",
    ),
    SET,
    CONFIRMATION,
    BANK_NAME,
    CREDENTIALS,
    *CLUSTER,
    OUTPUT,
)
def init(arguments: argparse.Namespace) -> int:
    """Create the Secrets and the BackupBank of a namespace, then check the cloud.

    If the BackupBank exists, the command changes only the settings that you
    specify.

    With --cluster, it creates the ClusterBackupBank `cluster` with a daily policy,
    and the Secrets in the operator's namespace. --dry-run then prints the manifest.

    Examples:
      cinderbank init --site paris-1 --endpoint https://s3.example.org --bucket backups
      cinderbank init --clouds-file clouds.yaml
      cinderbank init --cluster --site paris-1 --bucket s3://backups/production --key-file bank.key --now
      cinderbank init --cluster --set policy.retention.keepDaily=14
      cinderbank init --failover-from lost --site lyon-1 --all-namespaces
    """
    if is_path_or_url(arguments.bank or ""):
        raise InvalidSpec(
            f"--bank is the name of the BackupBank; set the location with --bucket s3://BUCKET/PREFIX. {_S3_ONLY}"
        )
    if any(
        (each or "").lower().startswith(("file:/", "/", "./", "../")) for each in (arguments.bucket, arguments.endpoint)
    ):
        raise InvalidSpec(f"--bucket and --endpoint cannot name a directory. {_S3_ONLY}")
    if "clusterBank" in (arguments.credentials or {}):
        raise InvalidSpec("--credentials must name the Secret in which init stores the cloud")
    if vars(arguments).get("cluster"):
        return _init_cluster(arguments)
    if vars(arguments).get("namespace_selector"):
        raise InvalidSpec("--namespace-selector needs --cluster")
    if vars(arguments).get("now"):
        raise InvalidSpec("--now needs --cluster; `cinderbank schedule --now` runs the policy of a single namespace")
    if vars(arguments).get("failover_from"):
        return _fail_over(arguments)
    if vars(arguments).get("all_namespaces"):
        raise InvalidSpec("--all-namespaces needs --failover-from")
    cluster = cluster_of(arguments)
    kube_context.announce()
    has_banks = any(not (arguments.bucket and BackupBank(raw).spec.cluster_bank) for raw in cluster.all(BACKUP_BANK))
    name = arguments.bank or (BackupBank(cluster.bank()).metadata.name if has_banks else "main")
    if (written := _write_bank(cluster, name, arguments)) is None:
        return OK if vars(arguments).get("dry_run") else FAILED
    bank, credentials = written
    print_findings(chain(examine_objects([bank]), examine_cloud(cluster, credentials)), arguments.output)
    if not is_ready(bank):
        return FAILED
    words = ("get", "points") if is_read_only(BackupBank(bank).spec) else ("backup", "VOLUME", "--wait")
    say(f"Next: {suggest(arguments, *words)}")
    return OK


def _init_cluster(arguments: argparse.Namespace) -> int:
    name = arguments.bank or DEFAULT_CLUSTER_BANK
    cluster, old = init_cluster.find_parent(arguments, name)
    kube_context.announce()
    say(f"The Secrets belong in the operator's namespace, {cluster.namespace}.")
    _complete_location(arguments, is_new=old is None)
    before = old and init_cluster.as_bank(old)
    fields = [(field, value) for path, value in arguments.set if (field := init_cluster.bank_field(path))]
    bank_spec = _build_spec(argparse.Namespace(**vars(arguments) | {"set": fields}), name, before)
    spec = init_cluster.parent_spec(arguments, name, bank_spec, old)
    starts_run = vars(arguments).get("now")
    if starts_run:
        spec = init_run.with_new_trigger(cluster, name, spec)
    bank = BackupBankSpec.read(spec["bank"], "spec.bank")
    secrets = deep_merge(
        _bank_secrets(cluster, arguments, bank, before),
        _cloud_secret(cluster, arguments, spec["cloudCredentialsRef"], is_new=old is None),
    )
    needs_consent = _warn_about_lock(bank, BackupBank(before).spec)
    body = {"apiVersion": API_VERSION, "kind": CLUSTER_BACKUP_BANK, "metadata": {"name": name}, "spec": spec}
    if arguments.dry_run:
        say(f"This would also write the Secrets {', '.join(secrets)}.")
        if starts_run:
            say("Applying this manifest starts a run. Remove spec.policy.trigger before you store it in Git.")
        return start(cluster, [body], arguments)
    if needs_consent and not confirm("Enable S3 Object Lock with these settings?", arguments):
        say("Nothing was changed.")
        return FAILED
    _store_secrets(cluster, secrets)
    written = change_spec(cluster, old, spec, ClusterBackupBankSpec) if old else cluster.create(body)
    ready = init_cluster.await_parent(cluster, written, VALIDATION_SECONDS, arguments.output)
    if ready is None:
        return FAILED
    code = init_run.report_run(cluster, ready) if starts_run else OK
    say("Next: `cinderbank get -A` shows which PVCs are protected.")
    return code


def _fail_over(arguments: argparse.Namespace) -> int:
    source, name = arguments.failover_from, arguments.bank or "main"
    if not arguments.site:
        raise InvalidSpec("--failover-from needs --site, with a name that no other site has")
    if arguments.read_only or arguments.at:
        raise InvalidSpec(
            "--failover-from creates a writable bank, so it cannot be combined with --read-only or --bucket-time"
        )
    if arguments.all_namespaces and arguments.namespace:
        raise InvalidSpec("--all-namespaces cannot be combined with --namespace")
    home = cluster_of(arguments)
    kube_context.announce()
    sources = [home.bank(source)] if not arguments.all_namespaces else [*home.all(BACKUP_BANK, everywhere=True)]
    if not (sources := [raw for raw in sources if BackupBank(raw).metadata.name == source]):
        raise InvalidSpec(f"--failover-from: no namespace has a BackupBank {source!r}", reason="BankNotFound")
    started, failed = [], []
    for template in sources:
        cluster = Cluster(home.api, BackupBank(template).metadata.namespace)
        own = argparse.Namespace(**vars(arguments) | {"namespace": cluster.namespace, "bank": name, "timeout": None})
        try:
            backups, is_complete = _fail_over_namespace(cluster, template, own)
        except CinderbankError as error:
            if not arguments.all_namespaces:
                raise
            say(f"Namespace {cluster.namespace}: {error.reason}: {error.message}")
            backups, is_complete = [], False
        started += [(cluster, backups, own)] if backups else []
        failed += [] if is_complete else [cluster.namespace]
    return init_failover.wait_for_backups(started, failed, arguments)


def _fail_over_namespace(cluster: Cluster, template: Raw, arguments: argparse.Namespace) -> tuple[list[Raw], bool]:
    """Write a writable BackupBank like `template`, start backups into it, and return what `run_policies` returns."""
    if BackupBank(template).spec.at:
        raise InvalidSpec(
            f"{title(template)} is a point-in-time view of its bucket; create a new bank (docs/stolen-keys.md)"
        )
    restores = init_failover.restores_from(cluster, arguments.failover_from, arguments.site, arguments.bank)
    if (written := _write_bank(cluster, arguments.bank, arguments, template)) is None:
        return [], arguments.dry_run
    bank, credentials = written
    if not is_ready(bank):
        print_labeled((line for each in find_problems(bank) for line in problem_lines(each)), sys.stderr)
        return [], False
    return init_failover.run_policies(cluster, arguments.bank, credentials, restores, arguments)


def _write_bank(
    cluster: Cluster, name: str, arguments: argparse.Namespace, template: Raw | None = None
) -> tuple[Raw, Raw] | None:
    """Write the BackupBank and its Secrets. Return the validated bank and the cloud credentials, or None if nothing was
    changed. With a `template`, the bank becomes writable, and a new bank gets the template's settings and Secrets."""
    base = old = cluster.get(BACKUP_BANK, name)
    if parent := BackupBank(old).spec.cluster_bank or BackupBank(template).spec.cluster_bank:
        raise InvalidSpec(
            f"bank/{parent} belongs to the cluster, and needs no init; start with `cinderbank backup --pvc NAME`. An"
            " administrator changes it with `cinderbank init --cluster`. For a bank of your own, add --bank main"
        )
    if template:
        base = deep_merge(old or {**template, "status": {}}, {"spec": {"accessMode": "ReadWrite"}})
    _complete_location(arguments, is_new=base is None)
    spec = _build_spec(arguments, name, base)
    credentials = arguments.credentials or cluster.credentials(base or {})
    if arguments.nodes_cloud is not None:
        nodes = credentials.get("nodesCloudName", f"{credentials['cloudName']}-nodes")
        credentials = deep_merge(credentials, {"nodesCloudName": nodes if arguments.nodes_cloud else None})
    secrets = deep_merge(
        _bank_secrets(cluster, arguments, BackupBankSpec.read(spec, "spec"), old),
        _cloud_secret(cluster, arguments, credentials, is_new=old is None),
    )
    needs_consent = _warn_about_lock(BackupBankSpec.read(spec, "spec"), BackupBank(old).spec)
    if vars(arguments).get("dry_run"):
        say(
            f"This would write bank/{name} and the Secrets {', '.join(secrets)} in namespace {cluster.namespace}. Nothing was changed."
        )
        return None
    if needs_consent and not confirm("Enable S3 Object Lock with these settings?", arguments):
        say("Nothing was changed.")
        return None
    _store_secrets(cluster, secrets)
    notes = BackupBank(old).metadata.annotations
    if not (arguments.credentials and CLOUD_ANNOTATION in notes):  # fixing another Secret keeps the default
        notes[CLOUD_ANNOTATION] = format_credentials(credentials)
    return _await_bank(cluster, _put_bank(cluster, old, {"name": name, "annotations": notes}, spec)), credentials


def _complete_location(arguments: argparse.Namespace, *, is_new: bool) -> None:
    """Split an s3:// URL in `arguments`. For a new bank without --endpoint, use the defaults of the S3 clients."""
    if is_url := (arguments.bucket or "").lower().startswith(SCHEME):
        arguments.bucket, prefix, query = split_url(arguments.bucket)
        if query or (prefix and arguments.prefix):
            raise InvalidSpec("--bucket: give only bucket and prefix in the s3:// URL, and the prefix only once")
        arguments.prefix = prefix or arguments.prefix
    if is_new and arguments.bucket and not arguments.endpoint:
        store = find_store_settings()
        arguments.endpoint = store.endpoint or (aws_endpoint(arguments.region or store.region) if is_url else None)
        arguments.region = arguments.region or store.region or None
        arguments.ca_file = arguments.ca_file or (Path(os.path.expanduser(store.ca_file)) if store.ca_file else None)


def _build_spec(arguments: argparse.Namespace, name: str, old: Raw | None) -> Raw:
    if old is None and (
        missing := [f"--{each}" for each in ("site", "endpoint", "bucket") if not vars(arguments)[each]]
    ):
        raise InvalidSpec(f"a new bank needs {', '.join(missing)}; `cinderbank init --help` has an example")
    references = {
        "s3": {
            "credentialsSecretRef": {"name": f"{name}-s3"},
            "caSecretRef": arguments.ca_file and {"name": f"{name}-s3"},
        },
        "encryption": arguments.key_file and {"keySecretRef": {"name": f"{name}-key"}},
    }
    given = {f"s3.{each}": vars(arguments)[each] for each in ("endpoint", "bucket", "prefix", "region")}
    given |= {"site": arguments.site, "accessMode": "ReadOnly" if arguments.read_only else None}
    mode, days, at = (vars(arguments).get(each) for each in ("lock", "lock_days", "at"))
    given |= {"lock.mode": mode, "lock.days": days and str(days), "at": at and format_exact_time(at)}
    if at:
        given["accessMode"] = "ReadOnly"
    if (mode is None) != (days is None) and BackupBank(old).spec.lock is None:
        raise InvalidSpec("give --lock and --lock-days together, such as --lock Compliance --lock-days 30")
    fields = [(path, value) for path, value in given.items() if value is not None]
    spec = with_fields(
        BACKUP_BANK, deep_merge(deep_merge({}, references), old["spec"] if old else {}), [*fields, *arguments.set]
    )
    if spec["s3"].get("webIdentity"):
        if any(vars(arguments).get(f"{key}-file".replace("-", "_")) for key in (*S3_KEYS, SESSION_TOKEN)):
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
            raise InvalidSpec(
                f"{path} of bank/{name} is {before or ''!r} and cannot be changed; create another bank with --bank NAME"
            )
    return spec


def _immutable_fields(spec: BackupBankSpec) -> dict[str, str | None]:
    """Return the fields that cannot be changed once the operator has opened the bank."""
    return {"site": spec.site, "s3.bucket": spec.s3.bucket, "s3.prefix": spec.s3.prefix}


def _choose_s3_keys(cluster: Cluster, arguments: argparse.Namespace, name: str, old: Raw | None) -> S3Credentials:
    """Return the S3 credentials to store in Secret `name`: from the options, the Secret or the user's defaults."""
    stored, keys = cluster.secret(name) or {}, {}
    bank = BackupBank(old)
    paths = {key: vars(arguments)[f"{key}-file".replace("-", "_")] for key in S3_KEYS}
    are_refused = bank.condition("Ready").reason == "BankCredentialsRefused"
    have_worked = bank.status.bank_id and not are_refused
    is_exported = bool(os.environ.get(S3_KEYS[ACCESS_KEY_ID]))
    # An existing Secret takes precedence over the personal keys in a file.
    are_stored = stored.keys() >= paths.keys() and (have_worked or not (is_exported or are_refused))
    default = None if any(paths.values()) or are_stored else find_keys()
    if default:
        say(f"S3 credentials: {default.source}.")
    user_keys = {ACCESS_KEY_ID: default.access_key, SECRET_ACCESS_KEY: default.secret_key} if default else {}
    for key, variable in S3_KEYS.items():
        if path := paths[key]:
            keys[key] = key_in_file(read_text(path, MAX_FILE_BYTES).encode(), f"--{key}-file {path}").encode()
        else:  # the user's keys may be meant for another store, so they never replace keys that work
            sources = [user_keys.get(key, os.environ.get(variable, "")).encode(errors="replace"), stored.get(key, b"")]
            keys[key] = next(filter(None, reversed(sources) if have_worked else sources), b"").strip()
        if not keys[key]:
            hint = (
                f"--{key}-file {path} is empty"
                if path
                else f"give --{key}-file, or {CREDENTIALS_HINT}{unusable_keys_hint()}"
            )
            raise InvalidSpec(f"the S3 credentials are incomplete; {hint}", reason="CredentialsMissing")
    access_key, secret_key = (each.decode(errors="replace") for each in keys.values())
    source = "--access-key-id-file and --secret-access-key-file"
    # A token belongs to its access key, and is never kept for another.
    tokens = {
        os.environ.get(S3_KEYS[ACCESS_KEY_ID], "").strip(): os.environ.get("AWS_SESSION_TOKEN", ""),
        stored.get(ACCESS_KEY_ID, b"").decode(errors="replace").strip(): stored.get(SESSION_TOKEN, b"").decode(
            errors="replace"
        ),
    }
    token = tokens.get(access_key, "").strip()
    if default and default.access_key == access_key:
        source, token = default.source, default.session_token or token
    if path := vars(arguments).get("session_token_file"):
        token = key_in_file(read_text(path, MAX_FILE_BYTES).encode(), f"--session-token-file {path}")
    if token:
        say(
            f"Warning: these S3 credentials have a session token, so they expire. The operator does not renew them:"
            f" you, or a tool such as External Secrets, must write new ones into Secret {name} before that"
            " (docs/credentials.md)."
        )
    return S3Credentials(access_key, secret_key, token or None, source)


def _bank_secrets(cluster: Cluster, arguments: argparse.Namespace, spec: BackupBankSpec, old: Raw | None) -> SecretData:
    """Return the entries of the bank's Secrets, after testing the S3 credentials against the object store."""
    credentials = spec.s3.credentials_secret_ref
    access = _choose_s3_keys(cluster, arguments, credentials.name, old) if credentials else None
    authorities = _read_authorities(cluster, arguments, spec)
    entries = _new_entries(arguments, spec, access, authorities)
    is_first_init = not BackupBank(old).status.bank_id
    if is_first_init and arguments.key_file:
        _warn_about_other_keys(cluster, spec, arguments.key_file)
    if access is None:
        say("The object store is not tested from here, because only the operator can assume the role.")
        return entries
    with secret_files({"ca": authorities}) as folder, _tolerate_unreachable():
        location = s3_location_of(spec, str(folder / "ca") if authorities else None)
        with closing(S3Store(location, access)) as store:
            view = _view_of(store, spec)
            if not vars(arguments).get("cluster"):
                _print_consequences(view, spec)
            elif prefix := _find_namespace_bank(view, store.where(), spec, is_first_init=is_first_init):
                # One spec serves all namespaces, so one of their banks stands for the others.
                with closing(S3Store(replace(location, prefix=prefix), access)) as sample:
                    if is_first_init and not spec.at:
                        _require_key(cluster, sample, spec, entries)
                    _print_consequences(_view_of(sample, spec), spec)
            if spec.lock and not is_read_only(spec):
                with suppress(Forbidden):  # the operator tests locking later
                    require_enabled(store)
    return entries


def _read_authorities(cluster: Cluster, arguments: argparse.Namespace, spec: BackupBankSpec) -> bytes:
    """Return the CA certificates of the object store: those of --ca-file, or else the stored ones, if any."""
    reference = spec.s3.ca_secret_ref
    if reference is None:
        return b""
    stored = cluster.secret(reference.name) or {}
    if arguments.ca_file:
        return read_text(arguments.ca_file, MAX_CA_BYTES).encode()
    return stored.get(reference.key, b"")


def _new_entries(
    arguments: argparse.Namespace, spec: BackupBankSpec, access: S3Credentials | None, authorities: bytes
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


def _view_of(store: S3Store, spec: BackupBankSpec) -> ObjectStore:
    return PointInTimeStore(store, spec.at, datetime.now(UTC)) if spec.at else store


def _find_namespace_bank(store: ObjectStore, where: str, spec: BackupBankSpec, *, is_first_init: bool) -> str | None:
    """Return the prefix of the first namespace's bank, if there is one. The first `init` also prints what it has found;
    later, the banks are this cluster's own."""
    names = list_namespace_banks(store)
    if not names:
        if is_first_init:
            say(new_bank_warning(f"{where.rstrip('/')}/NAMESPACE", spec.site, is_encrypted=bool(spec.encryption)))
        return None
    if is_first_init:
        say(f"The prefix has the banks of these namespaces: {format_names(names)}.")
    parent_prefix = (spec.s3.prefix or "").strip("/")
    return f"{parent_prefix}/{names[0]}".lstrip("/")


def _require_key(cluster: Cluster, store: ObjectStore, spec: BackupBankSpec, new: SecretData) -> None:
    """Raise InvalidSpec if no key opens this bank. The operator would notice only once its namespace exists."""
    keys: dict[str, bytes] = {}
    if spec.encryption:
        name = spec.encryption.key_secret_ref.name
        keys = (cluster.secret(name) or {}) | new.get(name, {})
    needed = set(chain.from_iterable(list_keys(store).wrapped.values()))
    if needed and needed.isdisjoint(parse_kek(key, entry).id for entry, key in keys.items()):
        raise InvalidSpec(f"{store.where()} is encrypted; give the key {' or '.join(sorted(needed))} with --key-file")


def _warn_about_other_keys(cluster: Cluster, spec: BackupBankSpec, key_file: Path) -> None:
    """Name the keys that a bank gets besides the given one. They are kept, because they may be the only copies."""
    if spec.encryption is None or is_read_only(spec):
        return
    name = spec.encryption.key_secret_ref.name
    given = read_key_file(key_file)
    others = []
    for entry, key in sorted((cluster.secret(name) or {}).items()):
        with suppress(InvalidSpec):  # an entry that is no key decrypts nothing
            if parse_kek(key, entry).id != given.id:
                others.append(entry)
    if others:
        say(
            f"Warning: Secret {name} already has other encryption keys, which will also decrypt this bank's backups:"
            f" {format_names(others)}. If one was stolen, it must be removed before the first backup"
            " (docs/stolen-keys.md)."
        )


def _warn_about_lock(spec: BackupBankSpec, before: BackupBankSpec) -> bool:
    """Print the cost of a changed Object Lock setting. Return True if it is irreversible and needs confirmation."""
    lock, old = spec.lock, before.lock
    if lock is None or is_read_only(spec) or (old and (old.mode, old.days) == (lock.mode, lock.days)):
        return False
    say(lock_warning(LockSetting(lock.mode, lock.days), spec.chunk_size_mib))
    return lock.mode is LockMode.COMPLIANCE and not (old and old.mode == lock.mode and old.days > lock.days)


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


def _cloud_secret(
    cluster: Cluster, arguments: argparse.Namespace, credentials: Mapping[str, str], *, is_new: bool
) -> SecretData:
    """Return the entries of the Secret with clouds.yaml, after testing each new cloud. Its other clouds are kept."""
    name, cloud_name = credentials["secretName"], credentials["cloudName"]
    stored = cluster.secret(name) or {}
    clouds: Raw = {}
    with suppress(InvalidSpec):  # an invalid file is replaced
        clouds = deep_merge(load_clouds(stored.get(CLOUDS_YAML, b"")), {"clouds": {}})["clouds"]
    wanted = {}
    if cloud_name in clouds and not (arguments.clouds or arguments.cloud):
        say(f"Secret {name} already has the cloud {cloud_name}; --clouds-file or --os-cloud replaces it.")
    else:
        wanted[cloud_name] = read_cloud(arguments.clouds, arguments.cloud, lambda text: say(f"Warning: {text}"))
    if arguments.nodes_cloud:
        wanted[credentials["nodesCloudName"]] = read_cloud(arguments.clouds, arguments.nodes_cloud)
    elif (nodes := credentials.get("nodesCloudName")) and nodes not in clouds | wanted:
        raise InvalidSpec(f"Secret {name} has no cloud {nodes!r} for the nodes; add --nodes-cloud")
    data = {}
    authorities = stored.get(CACERT, b"") if clouds.keys() - wanted.keys() else b""
    for key, cloud in wanted.items():
        entry = load_clouds(cloud.clouds_yaml)["clouds"][cloud.name]
        if is_new and not arguments.credentials and key in clouds and not _is_same_cloud(clouds[key], entry):
            raise InvalidSpec(
                f"Secret {name} has other credentials, which may be in use. Add `--credentials {name}/{cloud_name}` to"
                " replace them, or name another Secret there"
            )
        with _tolerate_unreachable(), open_connection(cloud) as connection:
            say(f"Cloud: {describe_connection(connection)}, from {cloud.secret}.")
        clouds[key] = entry
        data[CLOUDS_YAML] = yaml.safe_dump({"clouds": clouds}).encode()
        if cloud.authorities and cloud.authorities not in authorities:
            authorities = data[CACERT] = b"\n".join(filter(None, (authorities, cloud.authorities)))
    return {name: data}


def _is_same_cloud(*entries: Raw) -> bool:
    """Return True if two entries of clouds.yaml are equal in all the settings that the operator reads."""
    with suppress(InvalidSpec):
        first, second = (parse_cloud(yaml.safe_dump({"clouds": {"it": each}}).encode(), "it") for each in entries)
        return first == second
    return False


@contextmanager
def _tolerate_unreachable() -> Iterator[None]:
    try:
        yield
    except CinderbankError as error:
        if not is_unreachable(error):
            error.message = f"{error.message.rstrip('.')}. Nothing was changed"
            raise
        say(f"The endpoint cannot be used from here, but the cluster may reach it: {error.message}")


def _store_secrets(cluster: Cluster, secrets: SecretData) -> None:
    with suppress(Conflict, Forbidden):  # it exists, or only an administrator may create it
        cluster.api.create("/api/v1/namespaces", {"metadata": {"name": cluster.namespace}})
        say(f"Created namespace {cluster.namespace}.")
    for name, entries in secrets.items():
        stored = cluster.secret(name)
        changed = {key: value for key, value in entries.items() if value != (stored or {}).get(key, b"")}
        body = {"data": {key: base64.b64encode(value).decode() or None for key, value in changed.items()}}
        if stored is None:
            cluster.api.create(f"{namespace_path(cluster.namespace)}/secrets", {**body, "metadata": {"name": name}})
            say(f"Created Secret {name}.")
        elif changed:
            cluster.api.merge_patch(secret_path(cluster.namespace, name), body)
            say(f"Changed Secret {name}.")


def _put_bank(cluster: Cluster, old: Raw | None, metadata: Raw, spec: Raw) -> Raw:
    if old is not None:
        path, before = cluster.path(old), old["metadata"]
        metadata = metadata | {"labels": before.get("labels", {})}
        if BackupBank(old).status.bank_id:
            changes = [
                {"op": "test", "path": "/metadata/generation", "value": before["generation"]},
                {"op": "add", "path": "/metadata/annotations", "value": metadata["annotations"]},
                {"op": "replace", "path": "/spec", "value": spec},
            ]
            return cluster.api.json_patch(path, changes, "cinderbank-init")
        # The bank was never opened, so nothing is lost. Only a new object can have another bucket, prefix or site.
        cluster.api.delete(path, before["uid"], before["resourceVersion"])
    return cluster.create({"apiVersion": API_VERSION, "kind": BACKUP_BANK, "metadata": metadata, "spec": spec})


def _await_bank(cluster: Cluster, bank: Raw) -> Raw:
    """Return the BackupBank once it is ready with a synced catalog, a new validation has failed, or time is up."""
    say(f"Waiting for the operator to validate {title(bank)}.")
    deadline = time.monotonic() + VALIDATION_SECONDS

    def is_settled(raw: Raw) -> bool:
        current = BackupBank(raw)
        generation, catalog = current.metadata.generation, current.status.catalog
        if current.status.observed_generation != generation:
            return any(each.reason == "NotSeen" for each in find_problems(raw))
        if not is_ready(raw):
            return bool(raw["status"] != bank.get("status"))
        is_read = catalog is not None and catalog.observed_generation == generation and not catalog.pending
        return is_read or current.spec.catalog.suspend

    return next(raw for [raw] in cluster.follow([bank]) if is_settled(raw) or time.monotonic() > deadline)
