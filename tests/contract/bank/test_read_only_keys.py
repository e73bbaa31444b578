"""Tests that S3 keys without write access can read a bank, and that a refused write names the missing right."""

from dataclasses import replace

import pytest

from cinderbank.bank.data.reader import BackupReader
from cinderbank.bank.verify.store_check import validate
from cinderbank.errors import Forbidden
from cinderbank.stores.s3.signed_http import S3Credentials
from cinderbank.stores.s3.store import S3Store
from tests.contract.bank.conftest import credentials_of, emptied, location_of, nightly, ready
from tests.environment import s3 as env_s3
from tests.fakes.backups import BACKUP, SITE, back_up, bank_on, sample

CONTENT = sample("trz", tail=10)


@pytest.mark.parametrize("allowed", [(), nightly(("s3:PutObject",))])
def test_keys_that_can_not_write(allowed: tuple[str, ...]) -> None:
    """Nothing of ours may write; or may put, and not delete."""
    server = ready(env_s3.MINIO)
    location = location_of(server)
    bucket = f"arn:aws:s3:::{server.bucket}"
    statements = [
        {"Effect": "Allow", "Action": ["s3:ListBucket"], "Resource": [bucket]},
        {"Effect": "Allow", "Action": ["s3:GetObject", *allowed], "Resource": [f"{bucket}/{location.prefix}/*"]},
    ]
    keys = env_s3.restricted_keys(server, {"Version": "2012-10-17", "Statement": statements})
    with emptied(location, credentials_of(server)) as store:
        bank_id = back_up(store, CONTENT).open().bank_id
        found = S3Store(location, S3Credentials(keys.access_key, keys.secret_key))
        bank = bank_on(found, read_only=True)
        assert (validate(bank).problems, bank.open().bank_id) == ((), bank_id)
        reader = BackupReader.open(found, SITE, BACKUP)
        for entry in reader.entries():
            if not entry.is_hole:
                reader.read_chunk(entry)
        with pytest.raises(Forbidden) as caught:
            validate(bank_on(found))
        found.close()
        assert caught.value.reason == "BankNotWritable"
        assert "accessMode: ReadOnly" in caught.value.message
        assert keys.secret_key not in caught.value.message
        # An empty place is told in the same words, by who would have to begin the bank there.
        nowhere = replace(location, prefix=f"{location.prefix}/sub")
        begins = S3Store(nowhere, S3Credentials(keys.access_key, keys.secret_key))
        if not allowed:
            with pytest.raises(Forbidden) as refused:
                validate(bank_on(begins))
            assert refused.value.reason == "BankNotWritable"
        begins.close()
