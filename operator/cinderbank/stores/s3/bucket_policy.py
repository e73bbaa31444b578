"""The documents with which the owner of a store sets up a bucket: the least rights of a site, and the lifecycle rule."""

from __future__ import annotations

import re
from typing import Any

from cinderbank.bank import layout
from cinderbank.bank.object_lock.locks import Lock
from cinderbank.bank.store import redundancy

NONCURRENT_DAYS = 7
"""How long a version that is not locked outlasts its deletion: the time to notice a theft of older backups."""
Document = dict[str, Any]


def rights(bucket: str, folder: str, site: str | None, lock: Lock | None, principal: str | None = None) -> Document:
    """Return the policy of a site that backs up; with None for `site`, of one that only restores. With a `principal` it
    is a bucket policy, else the policy of a user or role."""
    tenant, _, name = bucket.rpartition(":")
    whole = f"arn:aws:s3::{tenant}:{name}"
    root = f"{whole}/{_literal(folder)}/" if folder else f"{whole}/"
    of_bucket = ["ListBucket", "ListBucketVersions", "GetBucketVersioning", "GetBucketObjectLockConfiguration"]
    statements = [
        _statement("List", "Allow", of_bucket, [whole]),
        _statement("Read", "Allow", ["GetObject", "GetObjectVersion", "GetObjectRetention"], [f"{root}*"]),
    ]
    if site is not None:
        own = [
            *redundancy.both(layout.BANK, f"{layout.KEYS}*"),
            f"{layout.site_prefix(site)}*",
            f"{layout.scrubs_prefix(site)}*",
        ]
        writes = ["PutObject", "DeleteObject", *(["PutObjectRetention"] if lock else [])]
        statements.append(_statement("Write", "Allow", writes, [root + each for each in own]))
    # MinIO grants the first of these with DeleteObject, so leaving it out is not enough.
    statements.append(
        _statement("KeepVersions", "Deny", ["DeleteObjectVersion", "BypassGovernanceRetention"], [f"{root}*"])
    )
    if site is not None:
        # A thief could lock what he writes for a century. Ceph lets the writer of an object lock it, unless it is denied.
        limit = _statement("LimitLocks", "Deny", ["PutObjectRetention"], [f"{root}*"])
        if lock is not None:
            most_days = str(lock.most_days + 1)  # one more for clocks and rounding
            limit["Condition"] = {"NumericGreaterThan": {"s3:object-lock-remaining-retention-days": most_days}}
        statements.append(limit)
    who = {"Principal": {"AWS": [principal]}} if principal else {}
    return {"Version": "2012-10-17", "Statement": [{**each, **who} for each in statements]}


def _statement(name: str, effect: str, actions: list[str], resources: list[str]) -> Document:
    return {"Sid": name, "Effect": effect, "Action": [f"s3:{each}" for each in actions], "Resource": resources}


def _literal(text: str) -> str:
    """In a policy these characters are wildcards, or begin a variable."""
    return re.sub(r"[*?$]", r"${\g<0>}", text)


def lifecycle(folder: str) -> Document:
    """Return the only lifecycle rule that a bank tolerates. It never touches a current or a locked version."""
    rule = {
        "ID": f"cinderbank {folder}".strip()[:255],
        "Status": "Enabled",
        "Filter": {"Prefix": f"{folder}/" if folder else ""},
        "NoncurrentVersionExpiration": {"NoncurrentDays": NONCURRENT_DAYS},
        "Expiration": {"ExpiredObjectDeleteMarker": True},
    }
    return {"Rules": [rule]}
