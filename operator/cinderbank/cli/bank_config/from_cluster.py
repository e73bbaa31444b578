"""Reads a BackupBank and its Secrets as a bank file, with the rights of the user's kubeconfig."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Set
from contextlib import contextmanager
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
from cinderbank.api.view import BackupBank, RecoveryPoint, VolumeBackup
from cinderbank.bank.format.crypto import parse_kek
from cinderbank.cli import kube_context
from cinderbank.cli.bank_config.location import FILE_VARIABLE, ClusterBank
from cinderbank.client.cluster import Cluster, kind_and_name, title
from cinderbank.errors import InvalidSpec, SourceGone
from cinderbank.kube.client import may_exist
from cinderbank.kube.objects import VOLUME_BACKUP
from cinderbank.process import secret_files
from cinderbank.stores.s3.signed_http import S3Credentials
from cinderbank.stores.s3.user_credentials import key_in_file


class AsFile(NamedTuple):
    fields: dict[str, Any]
    """Of a bank file."""
    contents: Mapping[str, bytes]
    """Of the files that these name."""
    title: str
    reread: Callable[[], S3Credentials] | None = None
    """Reads the Secret with the S3 keys again."""


def _cluster(place: ClusterBank) -> Cluster:
    try:
        api, namespace = kube_context.connect(place.kubeconfig, place.context)
    except InvalidSpec as error:
        asked = f"there is no bank configuration file {place.name}." if place.name else "no bank is specified."
        raise InvalidSpec(
            f"{asked} Give --bank FILE or --bank s3://BUCKET/PREFIX, or set {FILE_VARIABLE}. For a directory, give"
            f" --bank ./{place.name or 'DIRECTORY'}. For a BackupBank: {error.message}"
        ) from None
    kube_context.announce()
    return Cluster(api, place.namespace or namespace)


@contextmanager
def bank_file_of(place: ClusterBank) -> Iterator[AsFile]:
    """Keys stay in memory. For a bank with a web identity it names no S3 keys, so the user's own count.

    Raises InvalidSpec, and what KubeApi raises."""
    cluster = _cluster(place)
    raw = cluster.bank(place.name)
    spec, status = BackupBankSpec.read(raw["spec"], "spec"), BackupBank(raw).status
    s3, known = spec.s3, status.encryption
    secret = s3.credentials_secret_ref
    access = _s3_entries(cluster, secret.name) if secret else {}
    keys = _entries(cluster, spec.encryption.key_secret_ref.name) if spec.encryption else {}
    removed = known.removed_key_ids if known else ()
    if keys and not (keys := {name: key for name, key in keys.items() if parse_kek(key, name).id not in removed}):
        raise InvalidSpec(f"all keys of {title(raw)} were removed from the bank", reason="BankKeyRetired")
    ca = _entries(cluster, s3.ca_secret_ref.name, s3.ca_secret_ref.key) if s3.ca_secret_ref else {}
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
            "newestDataKeyID": known.newest_data_key_id if known else None,
            "patches": spec.patches,
            "lock": spec.lock and spec.lock.dump(),
            "at": spec.at,
            "serverSideEncryption": s3.server_side_encryption and s3.server_side_encryption.dump(),
            "storageClass": s3.storage_class or "",
            "concurrentRequests": spec.limits.concurrent_requests,
        }
        yield AsFile(fields, access | keys, title(raw), partial(_s3_keys, cluster, secret.name) if secret else None)


def _s3_entries(cluster: Cluster, name: str) -> dict[str, bytes]:
    """Access key, secret key, and the session token if there is one."""
    return _entries(cluster, name, ACCESS_KEY_ID, SECRET_ACCESS_KEY, optional=SESSION_TOKEN)


def _s3_keys(cluster: Cluster, name: str) -> S3Credentials:
    access, secret, *token = (key_in_file(content, where) for where, content in _s3_entries(cluster, name).items())
    if not access or not secret:
        raise InvalidSpec(f"Secret {cluster.namespace}/{name} has an empty key", reason="SecretKeyMissing")
    return S3Credentials(access, secret, "".join(token) or None)


def _entries(cluster: Cluster, name: str, *wanted: str, optional: str = "") -> dict[str, bytes]:
    """These entries of a Secret, or all, by names that tell where they are from."""
    where, data = f"Secret {cluster.namespace}/{name}", cluster.secret(name)
    if not data or (missing := [key for key in wanted if key not in data]):
        why = f"has no key {missing[0]}, only {', '.join(sorted(data)[:20])}" if data else "does not exist, or is empty"
        raise InvalidSpec(f"{where} {why}; `cinderbank init` writes it", reason="SecretNotFound")
    return {f"{where}, {key}": data[key] for key in (*(wanted or data), optional) if key in data}


def objects_of(place: ClusterBank) -> Mapping[str, str]:
    """The VolumeBackups of the namespace, by the id of their backup."""
    found = ((VolumeBackup(raw).status.backup_id, title(raw)) for raw in _cluster(place).all(VOLUME_BACKUP))
    return {backup_id: name for backup_id, name in found if backup_id}


def writer_of(place: ClusterBank, namespaces: Set[str]) -> tuple[str, set[str]]:
    """Returns the id with which the operator of the BackupBank signs, and those of `namespaces` that may exist beside its
    own."""
    cluster = _cluster(place)
    others = {each for each in namespaces if each != cluster.namespace and may_exist(cluster.api, each)}
    return BackupBank(cluster.bank(place.name)).status.writer_id or "", others


def namespace_of(place: ClusterBank) -> str:
    return _cluster(place).namespace


def backup_of(place: ClusterBank, given: str) -> tuple[ClusterBank, str, str]:
    """Returns bank, site and id of backup/NAME or point/NAME. A bank that `place` names goes first: it may have a copy."""
    cluster, (kind, name) = _cluster(place), kind_and_name(given)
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
