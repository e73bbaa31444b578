"""Builds the documents for setting up a bucket: the least permissions of a site, and the lifecycle rule."""

import re
from typing import Any

from cinderbank.bank import layout
from cinderbank.bank.object_lock.locks import LockSetting
from cinderbank.bank.store import redundancy

NONCURRENT_DAYS = 7
"""How long an unlocked version outlasts its deletion: the time to notice that an attacker deleted older backups."""
Document = dict[str, Any]


def access_policy(
    bucket: str,
    folder: str,
    site: str | None,
    lock: LockSetting | None,
    principal: str | None = None,
    partition: str = "aws",
) -> Document:
    """Return the policy of a site that backs up; with None for `site`, of one that only restores. With a `principal` it
    is a bucket policy, else the policy of a user or role."""
    tenant, _, name = bucket.rpartition(":")
    bucket_arn = f"arn:{partition}:s3::{tenant}:{name}"
    root = f"{bucket_arn}/{_escape(folder)}/" if folder else f"{bucket_arn}/"
    bucket_actions = ["ListBucket", "ListBucketVersions", "GetBucketVersioning", "GetBucketObjectLockConfiguration"]
    statements = [
        _statement("List", "Allow", bucket_actions, [bucket_arn]),
        _statement("Read", "Allow", ["GetObject", "GetObjectVersion", "GetObjectRetention"], [f"{root}*"]),
    ]
    if site is not None:
        writable = [
            *redundancy.both_keys(layout.BANK, f"{layout.KEYS}*"),
            f"{layout.site_prefix(site)}*",
            f"{layout.scrubs_prefix(site)}*",
        ]
        writes = ["PutObject", "DeleteObject", *(["PutObjectRetention"] if lock else [])]
        statements.append(_statement("Write", "Allow", writes, [root + each for each in writable]))
    # MinIO grants the first of these with DeleteObject, so leaving it out is not enough.
    statements.append(
        _statement("KeepVersions", "Deny", ["DeleteObjectVersion", "BypassGovernanceRetention"], [f"{root}*"])
    )
    if site is not None:
        # An attacker could lock new objects for a century. Ceph lets an object's writer lock it, unless that is denied.
        limit = _statement("LimitLocks", "Deny", ["PutObjectRetention"], [f"{root}*"])
        if lock is not None:
            max_days = str(lock.max_days + 1)  # one more for clocks and rounding
            limit["Condition"] = {"NumericGreaterThan": {"s3:object-lock-remaining-retention-days": max_days}}
        statements.append(limit)
    principal_field = {"Principal": {"AWS": [principal]}} if principal else {}
    return {"Version": "2012-10-17", "Statement": [{**each, **principal_field} for each in statements]}


def _statement(name: str, effect: str, actions: list[str], resources: list[str]) -> Document:
    return {"Sid": name, "Effect": effect, "Action": [f"s3:{each}" for each in actions], "Resource": resources}


def _escape(text: str) -> str:
    """Escape the characters that are wildcards or begin a variable in a policy."""
    return re.sub(r"[*?$]", r"${\g<0>}", text)


def lifecycle_configuration(folder: str) -> Document:
    """Return the only lifecycle rule that a bank tolerates. It never touches a current or a locked version."""
    rule = {
        "ID": f"cinderbank {folder}".strip()[:255],
        "Status": "Enabled",
        "Filter": {"Prefix": f"{folder}/" if folder else ""},
        "NoncurrentVersionExpiration": {"NoncurrentDays": NONCURRENT_DAYS},
        "Expiration": {"ExpiredObjectDeleteMarker": True},
    }
    return {"Rules": [rule]}
