"""`cinderbank init`: creates or changes a BackupBank and its Secrets. It tries all credentials before it stores any."""

import sys
from dataclasses import replace
from itertools import chain
from pathlib import Path

from cinderbank.api.backup_bank import is_read_only
from cinderbank.api.cluster_backup_bank import ClusterBackupBankSpec
from cinderbank.api.view import BackupBank
from cinderbank.bank.object_lock.locks import MAX_LOCK_DAYS
from cinderbank.bank.store.versions import LockMode
from cinderbank.cli import kube_context
from cinderbank.cli.backends.in_cluster import start
from cinderbank.cli.backends.select import ALLOW_INCOMPLETE
from cinderbank.cli.bank_config.location import is_path_or_url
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
from cinderbank.cli.init import cluster_bank, failover, first_run, key_secret, object_lock
from cinderbank.cli.init.bank_object import VALIDATION_SECONDS, await_bank, put_bank
from cinderbank.cli.init.bank_plan import BankPlan, plan_bank
from cinderbank.cli.init.bank_spec import build_spec, with_complete_location
from cinderbank.cli.init.cloud_secret import CloudSecret, plan_cloud_secret
from cinderbank.cli.init.options import InitOptions
from cinderbank.cli.init.s3_keys import S3_KEYS
from cinderbank.cli.init.stored_secrets import store_secrets
from cinderbank.cli.output.formats import say
from cinderbank.cli.restore.confirm import confirm
from cinderbank.cli.time_options import BUCKET_TIME
from cinderbank.client.advice import find_problems, is_ready
from cinderbank.client.cluster import CLOUD_ANNOTATION, DEFAULT_CLUSTER_BANK, Cluster, format_credentials, title
from cinderbank.client.diagnostics.doctor import examine_cloud, examine_objects
from cinderbank.client.policy.specs import parse_labels
from cinderbank.client.policy.updates import change_spec
from cinderbank.errors import CinderbankError, InvalidSpec
from cinderbank.kube.objects import BACKUP_BANK, CLUSTER_BACKUP_BANK, Raw
from cinderbank.model import API_VERSION
from cinderbank.text.mappings import deep_merge

_S3_ONLY = "The operator needs S3; a bank in a directory needs no init (docs/directory-banks.md)"


def _file_option(name: str, text: str) -> Option:
    return Option(name, type=Path, metavar="FILE", help=text)


@options(
    InitOptions,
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
    Option("--now", action="store_true", help="with --cluster: also run all policies of this bank now"),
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
    ALLOW_INCOMPLETE,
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
        metavar="NAME",
        help="the cloud in that file (default: OS_CLOUD, a sourced openrc, or the only one)",
    ),
    Option(
        "--nodes-cloud",
        metavar="NAME",
        help="for attached devices: the cloud in that file whose project has the nodes, if it differs; '' for none",
    ),
    Option(
        "--store-password",
        action="store_true",
        help="store your OpenStack password, which the role edit can then read, instead of creating an application"
        " credential",
    ),
    SET,
    CONFIRMATION,
    BANK_NAME,
    CREDENTIALS,
    *CLUSTER,
    OUTPUT,
)
def init(arguments: InitOptions) -> int:
    """Create the Secrets and the BackupBank of a namespace, then check the cloud.

    If the BackupBank exists, the command changes only the settings that you
    specify. It stores no OpenStack password in the namespace, but creates an
    application credential for the project.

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
    if arguments.cluster:
        return _init_cluster(arguments)
    if arguments.namespace_selector:
        raise InvalidSpec("--namespace-selector needs --cluster")
    if arguments.now:
        raise InvalidSpec("--now needs --cluster; `cinderbank schedule --now` runs the policy of a single namespace")
    if arguments.failover_from:
        return _fail_over(arguments.failover_from, arguments)
    if arguments.all_namespaces:
        raise InvalidSpec("--all-namespaces needs --failover-from")
    cluster = cluster_of(arguments)
    kube_context.announce()
    has_banks = any(not (arguments.bucket and BackupBank(raw).spec.cluster_bank) for raw in cluster.all(BACKUP_BANK))
    name = arguments.bank or (BackupBank(cluster.bank()).metadata.name if has_banks else "main")
    if (written := _write_bank(cluster, name, arguments)) is None:
        return OK if arguments.dry_run else FAILED
    bank, credentials = written
    print_findings(chain(examine_objects([bank]), examine_cloud(cluster, credentials)), arguments.output)
    if not is_ready(bank):
        return FAILED
    words = ("get", "points") if is_read_only(BackupBank(bank).spec) else ("backup", "VOLUME", "--wait")
    say(f"Next: {suggest(arguments, *words)}")
    return OK


def _init_cluster(arguments: InitOptions) -> int:
    name = arguments.bank or DEFAULT_CLUSTER_BANK
    cluster, old = cluster_bank.find_parent(arguments, name)
    kube_context.announce()
    say(f"The Secrets belong in the operator's namespace, {cluster.namespace}.")
    arguments = with_complete_location(arguments, is_new=old is None)
    before = old and cluster_bank.as_bank(old)
    fields = [(field, value) for path, value in arguments.set if (field := cluster_bank.bank_field(path))]
    bank_spec = build_spec(replace(arguments, set=fields), name, before)
    spec = cluster_bank.parent_spec(cluster, arguments, name, bank_spec, old)
    starts_run = arguments.now
    if starts_run:
        spec = first_run.with_new_trigger(cluster, name, spec)
    chooses_key_secret = key_secret.chooses_secret(arguments, before)
    plan = plan_bank(cluster, arguments, spec["bank"], before, chooses_key_secret=chooses_key_secret)
    spec = spec | {"bank": plan.spec}
    cloud = plan_cloud_secret(cluster, arguments, spec["cloudCredentialsRef"], is_new=old is None)
    body = {"apiVersion": API_VERSION, "kind": CLUSTER_BACKUP_BANK, "metadata": {"name": name}, "spec": spec}
    if arguments.dry_run:
        say(f"This would also write the Secrets {_format_secrets(plan, cloud)}.")
        if starts_run:
            say("Applying this manifest starts a run. Remove spec.policy.trigger before you store it in Git.")
        return start(cluster, [body], arguments)
    if plan.needs_consent and not confirm(object_lock.QUESTION, arguments):
        say("Nothing was changed.")
        return FAILED
    store_secrets(cluster, deep_merge(plan.secrets, cloud.complete(cluster)))
    written = change_spec(cluster, old, spec, ClusterBackupBankSpec) if old else cluster.create(body)
    ready = cluster_bank.await_parent(cluster, written, VALIDATION_SECONDS, arguments.output)
    if ready is None:
        return FAILED
    code = first_run.report_run(cluster, ready) if starts_run else OK
    say("Next: `cinderbank get -A` shows which PVCs are protected.")
    return code


def _fail_over(source: str, arguments: InitOptions) -> int:
    name = arguments.bank or "main"
    if not arguments.site:
        raise InvalidSpec("--failover-from needs --site, with a name that no other site has")
    if arguments.read_only or arguments.bucket_time:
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
        own = replace(arguments, namespace=cluster.namespace, bank=name)
        try:
            backups, is_complete = _fail_over_namespace(cluster, template, name, arguments.site, own)
        except CinderbankError as error:
            if not arguments.all_namespaces:
                raise
            say(f"Namespace {cluster.namespace}: {error.reason}: {error.message}")
            backups, is_complete = [], False
        started += [(cluster, backups, own)] if backups else []
        failed += [] if is_complete else [cluster.namespace]
    return failover.wait_for_backups(started, failed, arguments)


def _fail_over_namespace(
    cluster: Cluster, template: Raw, name: str, site: str, arguments: InitOptions
) -> tuple[list[Raw], bool]:
    """Write the writable BackupBank `name` like `template`, start backups into it, and return what `run_policies` returns."""
    if BackupBank(template).spec.at:
        raise InvalidSpec(
            f"{title(template)} is a point-in-time view of its bucket; create a new bank (docs/stolen-keys.md)"
        )
    restores = failover.restores_from(cluster, BackupBank(template).metadata.name, site, name)
    if (written := _write_bank(cluster, name, arguments, template)) is None:
        return [], arguments.dry_run
    bank, credentials = written
    if not is_ready(bank):
        print_labeled((line for each in find_problems(bank) for line in problem_lines(each)), sys.stderr)
        return [], False
    return failover.run_policies(cluster, name, credentials, restores, arguments)


def _write_bank(
    cluster: Cluster, name: str, arguments: InitOptions, template: Raw | None = None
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
    arguments = with_complete_location(arguments, is_new=base is None)
    spec = build_spec(arguments, name, base)
    credentials = arguments.credentials or cluster.credentials(base or {})
    if arguments.nodes_cloud is not None:
        nodes = credentials.get("nodesCloudName", f"{credentials['cloudName']}-nodes")
        credentials = deep_merge(credentials, {"nodesCloudName": nodes if arguments.nodes_cloud else None})
    plan = plan_bank(cluster, arguments, spec, old, chooses_key_secret=key_secret.chooses_secret(arguments, base))
    cloud = plan_cloud_secret(cluster, arguments, credentials, is_new=old is None)
    if arguments.dry_run:
        say(
            f"This would write bank/{name} and the Secrets {_format_secrets(plan, cloud)} in namespace"
            f" {cluster.namespace}. Nothing was changed."
        )
        return None
    if plan.needs_consent and not confirm(object_lock.QUESTION, arguments):
        say("Nothing was changed.")
        return None
    store_secrets(cluster, deep_merge(plan.secrets, cloud.complete(cluster)))
    notes = BackupBank(old).metadata.annotations
    if not (arguments.credentials and CLOUD_ANNOTATION in notes):  # fixing another Secret keeps the default
        notes[CLOUD_ANNOTATION] = format_credentials(credentials)
    return await_bank(cluster, put_bank(cluster, old, {"name": name, "annotations": notes}, plan.spec)), credentials


def _format_secrets(plan: BankPlan, cloud: CloudSecret) -> str:
    return ", ".join(dict.fromkeys([*plan.secrets, cloud.name]))
