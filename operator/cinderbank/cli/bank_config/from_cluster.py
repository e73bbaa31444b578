"""Reads a BackupBank and its Secrets as a bank configuration file, with the permissions of the user's kubeconfig."""

from collections.abc import Callable, Iterator, Mapping, Set
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any, NamedTuple

from cinderbank.api.backup_bank import (
    ACCESS_KEY_ID,
    SECRET_ACCESS_KEY,
    SESSION_TOKEN,
    AccessMode,
    BackupBankSpec,
    PlainBackups,
)
from cinderbank.api.cluster_backup_bank import ClusterBackupBankSpec
from cinderbank.api.view import AnyKind, BackupBank, ClusterBackupBank, RecoveryPoint, VolumeBackup, raw_json, view_as
from cinderbank.bank.format.crypto import parse_kek
from cinderbank.bank.layout import SessionRef, is_site
from cinderbank.cli import kube_context
from cinderbank.cli.bank_config.location import FILE_VARIABLE, ClusterBank
from cinderbank.client.cluster import TEAM_ADVICE, Cluster, administrators_only, default_banks, split_kind_name, title
from cinderbank.errors import Forbidden, InvalidSpec, SourceGone, format_names
from cinderbank.kube.client import KubeApi, namespace_may_exist
from cinderbank.kube.objects import BACKUP_BANK, CLUSTER_BACKUP_BANK, VOLUME_BACKUP, Raw
from cinderbank.kube.paths import namespace_path
from cinderbank.kube.summaries import summarize
from cinderbank.stores.s3.signed_http import S3Credentials
from cinderbank.stores.s3.user_credentials import key_in_file
from cinderbank.system.process import secret_files


class ClusterBankFile(NamedTuple):
    fields: dict[str, Any]
    contents: Mapping[str, bytes]
    """The contents of the files that `fields` names."""
    title: str
    reread: Callable[[], S3Credentials] | None = None
    """Reads the Secret with the S3 keys again."""


class ClusterBankSurvey(NamedTuple):
    """What Kubernetes knows of the banks of a ClusterBackupBank."""

    name: str
    api: KubeApi
    served: frozenset[str]
    unserved: frozenset[str]
    others: tuple[str, ...]
    """If the user has named no bank: the other ClusterBackupBanks, and the BackupBanks that belong to none."""


def _connect(place: ClusterBank) -> Cluster:
    if place.membership:
        return Cluster(place.membership.api, place.namespace or "")
    try:
        api, namespace = kube_context.connect(place.kubeconfig, place.context)
    except InvalidSpec as error:
        problem = f"there is no bank configuration file {place.name}." if place.name else "no bank is specified."
        raise InvalidSpec(
            f"{problem} Give --bank FILE or --bank s3://BUCKET/PREFIX, or set {FILE_VARIABLE}. For a directory, give"
            f" --bank ./{place.name or 'DIRECTORY'}. For a BackupBank: {error.message}"
        ) from None
    kube_context.announce()
    return Cluster(api, place.namespace or namespace)


def find_bank(cluster: Cluster, name: str | None) -> tuple[Raw, Cluster]:
    """Return a BackupBank, and the namespace of its Secrets. Raises InvalidSpec and what `KubeApi` raises.

    The spec of a cluster's bank is computed from its ClusterBackupBank, because a team could forge one that sends the
    administrator's credentials to its own server. Such a bank needs neither its object nor its namespace."""
    try:
        raw = cluster.bank(name)
    except InvalidSpec:
        if not is_site(cluster.namespace) or (not name and any(cluster.all(BACKUP_BANK))):  # both are DNS labels
            raise
        parents = {it["metadata"]["name"]: it["spec"] for it in cluster.all_if_served(CLUSTER_BACKUP_BANK)}
        specs = {
            each: ClusterBackupBankSpec.read(it, "spec").bank_for(each, cluster.namespace)
            for each, it in parents.items()
        }
        if len(names := default_banks({each: it for each, it in specs.items() if name in (None, each)})) != 1:
            raise
        raw = {"kind": BACKUP_BANK, "metadata": {"name": names[0]}, "spec": {"clusterBank": names[0]}}
    if not (parent := BackupBank(raw).spec.cluster_bank):
        return raw, cluster
    if parent != raw["metadata"]["name"]:
        raise InvalidSpec(f"ClusterBackupBank {parent} did not create {title(raw)}; use --bank {parent}")
    with administrators_only(parent):
        spec, home = cluster.cluster_bank(parent)
    return raw | {"spec": spec.bank_for(parent, cluster.namespace).dump()}, home


def _find_bank_at(place: ClusterBank, cluster: Cluster) -> tuple[Raw, Cluster]:
    """Like `find_bank`, but a reference with a membership never leads to a team's own BackupBank."""
    if not (place.membership and place.name):
        return find_bank(cluster, place.name)
    with administrators_only(place.name):
        parent, home = cluster.cluster_bank(place.name)
    spec = parent.bank_for(place.name, place.namespace) if place.namespace else parent.bank
    child = BackupBank(cluster.get(BACKUP_BANK, place.name) if place.membership.is_served else None)
    status = child.raw.get("status") if child.spec.cluster_bank == place.name else None
    return {"kind": BACKUP_BANK, "metadata": {"name": place.name}, "spec": spec.dump(), "status": status or {}}, home


def survey_cluster_bank(place: ClusterBank) -> ClusterBankSurvey:
    """Find the ClusterBackupBank that `place` names, or the default one. Raises InvalidSpec and what `KubeApi` raises."""
    cluster = _connect(place)
    try:
        parents = {raw["metadata"]["name"]: ClusterBackupBank(raw) for raw in cluster.all(CLUSTER_BACKUP_BANK)}
        banks = [BackupBank(raw) for raw in cluster.all(BACKUP_BANK, everywhere=True)]
    except SourceGone:  # the CRD is optional
        parents = {}
        banks = []
    except Forbidden as error:
        error.message += f". Only an administrator can use --all-namespaces. {TEAM_ADVICE}"
        raise
    name = _choose_parent(place.name, parents)
    unserved = frozenset(parents[name].status.unserved_banks or ())
    children = [each for each in banks if each.metadata.name == name and each.spec.cluster_bank == name]
    served = frozenset(each.metadata.namespace for each in children) - unserved
    others = [f"cbank/{each}" for each in parents if each != name]
    own_banks = [each.metadata for each in banks if not each.spec.cluster_bank]
    others += (f"bank/{each.name} of namespace {each.namespace}" for each in own_banks)
    return ClusterBankSurvey(name, cluster.api, served, unserved, () if place.name else tuple(others))


def _choose_parent(name: str | None, parents: Mapping[str, ClusterBackupBank]) -> str:
    if not parents:
        raise InvalidSpec(
            "--all-namespaces opens the banks of a ClusterBackupBank, and this cluster has none; choose a namespace"
            " with --namespace"
        )
    specs = {
        each: view_as(BackupBankSpec, {**raw_json(it.spec.bank), "clusterBank": each}) for each, it in parents.items()
    }
    candidates = [name] if name else default_banks(specs)
    if len(candidates) != 1 or candidates[0] not in parents:
        problem = f"there is no ClusterBackupBank {name!r}" if name else "there are several ClusterBackupBanks"
        raise InvalidSpec(
            f"--all-namespaces: {problem}; choose one with --bank, or with --to for a target: {format_names(parents)}"
        )
    return candidates[0]


@contextmanager
def load_bank_file(place: ClusterBank) -> Iterator[ClusterBankFile]:
    """Yield a BackupBank as a bank configuration file, whose keys stay in memory. With a web identity, it names no S3
    credentials, so the user's own are used. Raises InvalidSpec and what `KubeApi` raises."""
    raw, cluster = _find_bank_at(place, _connect(place))
    spec, status = BackupBankSpec.read(raw["spec"], "spec"), BackupBank(raw).status
    s3, key_status = spec.s3, status.encryption
    secret = s3.credentials_secret_ref
    access = _read_s3_secret(cluster, secret.name) if secret else {}
    keys = _read_secret(cluster, spec.encryption.key_secret_ref.name) if spec.encryption else {}
    removed = key_status.removed_key_ids if key_status else ()
    if keys and not (keys := {name: key for name, key in keys.items() if parse_kek(key, name).id not in removed}):
        raise InvalidSpec(f"all keys of {title(raw)} were removed from the bank", reason="BankKeyRetired")
    ca = _read_secret(cluster, s3.ca_secret_ref.name, s3.ca_secret_ref.key) if s3.ca_secret_ref else {}
    with secret_files({"ca": b"".join(ca.values())}) as folder:
        fields = {
            "endpoint": s3.endpoint,
            "bucket": s3.bucket,
            "prefix": s3.prefix or "",
            "region": s3.region or "",
            "addressing": s3.addressing.value,
            "site": spec.site,
            "bankID": status.bank_id,
            "readOnly": spec.access_mode is AccessMode.READ_ONLY,
            **dict(zip(("accessKeyIDFile", "secretAccessKeyFile", "sessionTokenFile"), access, strict=False)),
            "caFile": str(folder / "ca") if ca else None,
            "insecureSkipVerify": s3.insecure_skip_verify,
            "keyFiles": list(keys),
            "plainBackups": bool(spec.encryption and spec.encryption.plain_backups is PlainBackups.READABLE),
            "newestDataKeyID": key_status.newest_data_key_id if key_status else None,
            "patches": spec.patches,
            "families": spec.families,
            "readBackDays": spec.read_back_days,
            "lock": spec.lock and spec.lock.dump(),
            "at": spec.at,
            "serverSideEncryption": s3.server_side_encryption and s3.server_side_encryption.dump(),
            "storageClass": s3.storage_class or "",
            "listingConsistency": s3.listing_consistency,
            "concurrentRequests": spec.limits.concurrent_requests,
        }
        yield ClusterBankFile(
            fields, access | keys, title(raw), partial(_read_s3_keys, cluster, secret.name) if secret else None
        )


def _read_s3_secret(cluster: Cluster, name: str) -> dict[str, bytes]:
    """Return the entries for the access key, the secret key and any session token, in that order."""
    return _read_secret(cluster, name, ACCESS_KEY_ID, SECRET_ACCESS_KEY, optional=SESSION_TOKEN)


def _read_s3_keys(cluster: Cluster, name: str) -> S3Credentials:
    access, secret, *token = (key_in_file(content, where) for where, content in _read_s3_secret(cluster, name).items())
    if not access or not secret:
        raise InvalidSpec(f"Secret {cluster.namespace}/{name} has an empty key", reason="SecretKeyMissing")
    return S3Credentials(access, secret, "".join(token) or None)


def _read_secret(cluster: Cluster, name: str, *required: str, optional: str = "") -> dict[str, bytes]:
    """Return the requested entries of a Secret (by default all), keyed by "Secret NAMESPACE/NAME, KEY"."""
    where, data = f"Secret {cluster.namespace}/{name}", cluster.secret(name)
    if not data or (missing := [key for key in required if key not in data]):
        problem = (
            f"has no key {missing[0]}, only {', '.join(sorted(data)[:20])}" if data else "does not exist, or is empty"
        )
        raise InvalidSpec(f"{where} {problem}; `cinderbank init` writes it", reason="SecretNotFound")
    return {f"{where}, {key}": data[key] for key in (*(required or data), optional) if key in data}


def volume_backups_by_id(place: ClusterBank) -> Mapping[str, str]:
    found = ((VolumeBackup(raw).status.backup_id, title(raw)) for raw in _connect(place).all(VOLUME_BACKUP))
    return {backup_id: name for backup_id, name in found if backup_id}


def committed_backups(place: ClusterBank) -> frozenset[SessionRef]:
    """Return the backups that the Completed VolumeBackups of this BackupBank describe."""
    cluster = _connect(place)
    bank_name = place.name if place.membership else find_bank(cluster, place.name)[0]["metadata"]["name"]
    found = set()
    with suppress(Forbidden):  # a Role for the bank commands needs only the BackupBank and its Secrets
        for raw in cluster.all(VOLUME_BACKUP):
            committed = summarize(raw).committed
            spec = VolumeBackup(raw).spec
            if place.membership and not spec.cloud_credentials_ref.cluster_bank:
                continue  # it is in a team's own bank, which may have the same name
            if committed is not None and spec.bank_ref.name == bank_name:
                site, backup_id, _ = committed
                found.add(SessionRef(site, backup_id))
    return frozenset(found)


def writer_and_namespaces(place: ClusterBank, namespaces: Set[str]) -> tuple[str, set[str]]:
    """Return the writer ID of the BackupBank's operator, and which of `namespaces`, other than its own, may exist."""
    cluster = _connect(place)
    others = {each for each in namespaces if each != cluster.namespace and namespace_may_exist(cluster.api, each)}
    bank = BackupBank(find_bank(cluster, place.name)[0])
    if bank.spec.cluster_bank and not bank.status.writer_id:  # an unserved bank has no status
        return AnyKind(cluster.api.get(namespace_path("kube-system"))).metadata.uid, others
    return bank.status.writer_id or "", others


def resolve_namespace(place: ClusterBank) -> str:
    return _connect(place).namespace


def resolve_backup(place: ClusterBank, given: str) -> tuple[ClusterBank, str, str]:
    """Return bank, site and ID of backup/NAME or point/NAME. Prefer a bank that `place` names: it may have a copy."""
    cluster, (kind, name) = _connect(place), split_kind_name(given)
    if kind is None or (raw := cluster.get(kind, name)) is None:
        raise SourceGone(
            f"namespace {cluster.namespace} has no {given}; `cinderbank get` lists them", reason="BackupNotFound"
        )
    if kind == VOLUME_BACKUP:
        backup = VolumeBackup(raw)
        bank, site, backup_id = backup.spec.bank_ref.name, backup.status.site, backup.status.backup_id
        if backup.status.phase != "Completed":
            backup_id = None
    else:
        point = RecoveryPoint(raw).spec
        bank, site, backup_id = point.bank_ref.name, point.site, point.backup_id
    if not (site and backup_id):
        raise SourceGone(f"{given} is not completed; `cinderbank describe {given}` shows why", reason="BackupNotFound")
    return place._replace(name=place.name or bank), site, backup_id
