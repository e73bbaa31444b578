"""Renews the S3 keys of a running job: its runner updates the job file, which the job rereads if its keys fail.

Only stored keys change, and only for a bank at the same location. The job keeps all its other settings.
"""

import json
from dataclasses import asdict
from pathlib import Path

from cinderbank.jobs.job import Job, JobAccess, load_job
from cinderbank.stores.s3.signed_http import S3Credentials

RENEWAL_WAIT_SECONDS = 180.0
"""How long a job of the operator waits for new keys: a minute until the next reconciliation of a check or a copy, and
up to two until the kubelet has the changed Secret."""
_BANK_FIELDS = ("bank", "target")


def new_keys(old: JobAccess, new: JobAccess) -> dict[int, S3Credentials]:
    """Return the keys of `new` that replace those of `old`, by the position in `banks`."""
    pairs = zip(old.banks, new.banks, old.places, new.places, strict=False)
    return {
        position: new_bank.credentials
        for position, (old_bank, new_bank, old_place, new_place) in enumerate(pairs)
        if isinstance(old_bank.credentials, S3Credentials) and isinstance(new_bank.credentials, S3Credentials)
        if old_place == new_place and old_bank.credentials != new_bank.credentials
    }


def job_file_with_new_keys(content: bytes, access: JobAccess) -> bytes | None:
    """Return the job file with the S3 keys of `access`, or None if it has them. Raises ValueError if it is invalid."""
    if not (keys := new_keys(Job.model_validate_json(content).access, access)):
        return None
    # Edit the JSON, not the model: a job of an earlier release would reject fields that it does not know.
    file = json.loads(content)
    for position, each in keys.items():
        file["access"][_BANK_FIELDS[position]]["credentials"] = asdict(each)
    return json.dumps(file).encode()


def load_credentials(file: Path, started_with: JobAccess, position: int) -> object:
    """Return the credentials that the job file has now for one of the job's banks. Raises InvalidSpec."""
    return new_keys(started_with, load_job(file).access).get(position, started_with.banks[position].credentials)
