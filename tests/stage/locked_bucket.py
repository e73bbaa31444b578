"""A new bucket with object lock in a real S3 server, the keys of a site under the printed policy, and an aged bank."""

import io
import json
import time
import uuid
from contextlib import redirect_stdout
from datetime import UTC, datetime, timedelta
from functools import partial

from minio import Minio, S3Error
from minio.deleteobjects import DeleteObject

from cinderbank import cli
from cinderbank.errors import CinderbankError
from cinderbank.stores.s3.signed_http import S3Credentials, S3Location
from cinderbank.stores.s3.store import S3Store
from tests.contract.bank.extra_server import EXTRA
from tests.fakes.backups import SITE
from tests.fakes.locked_site import DAY, LOCK, LockedSite, ravage
from tests.rig import s3 as rig_s3
from tests.rig.openstack import ceph
from tests.rig.rig import Rig

PREFIX = "team a"


class LockedBucket:
    def __init__(self, server, *, has_lock=True):
        self.server, self.name = server, f"locked-{uuid.uuid4().hex}"
        # In Ceph even the owner of a bucket needs a policy for the objects of others.
        everything = [f"arn:aws:s3:::{self.name}", f"arn:aws:s3:::{self.name}/*"]
        owner = {"AWS": [f"arn:aws:iam:::user/{ceph.RADOSGW_USER}"]}
        self._statements = [{"Effect": "Allow", "Principal": owner, "Action": ["s3:*"], "Resource": everything}]
        self._clients = {}
        self.owner = self.client(server.keys)
        self.owner.make_bucket(self.name, object_lock=has_lock)

    def client(self, keys):
        host = self.server.endpoint.partition("://")[2]
        if keys not in self._clients:
            self._clients[keys] = Minio(host, keys.access_key, keys.secret_key, secure=False, region=self.server.region)
        return self._clients[keys]

    def url(self, **fields):
        query = "&".join(f"{name}={value}" for name, value in {"endpoint": self.server.endpoint, **fields}.items())
        return f"s3://{self.name}/{PREFIX}?{query}"

    def keys(self, *words, lock=LOCK):
        """New keys with the rights that `cinderbank bank policy` prints."""
        fields = {"lock.mode": lock.mode, "lock.days": lock.days} if lock else {}

        def printed(*more):
            with redirect_stdout(io.StringIO()) as stdout:
                assert cli.main(["bank", "policy", "--bank", self.url(site=SITE, **fields), *words, *more]) == 0
            return json.loads(stdout.getvalue())

        if self.server.server == rig_s3.MINIO:
            return rig_s3.restricted_keys(self.server, printed())
        keys = rig_s3.Keys(f"user{uuid.uuid4().hex}", uuid.uuid4().hex)
        add_user = EXTRA.add_user if EXTRA else partial(ceph.add_radosgw_user, Rig.open())
        add_user(keys.access_key, keys.access_key, keys.secret_key)
        policy = printed("--principal", f"arn:aws:iam:::user/{keys.access_key}")
        self._statements += [{**each, "Sid": each["Sid"] + keys.access_key} for each in policy["Statement"]]
        self.owner.set_bucket_policy(self.name, json.dumps({**policy, "Statement": self._statements}))
        return keys

    def store(self, keys=None):
        keys = keys or self.server.keys
        location = S3Location(self.server.endpoint, self.name, PREFIX, self.server.region, "path")
        return S3Store(location, S3Credentials(keys.access_key, keys.secret_key))

    def destroy(self, version, keys=None):
        """Tries both requests that delete a version: a store may check only one of them."""
        client, name = self.client(keys or self.server.keys), f"{PREFIX}/{version.key}"
        for delete in (
            lambda: client.remove_object(self.name, name, version.id),
            lambda: list(client.remove_objects(self.name, [DeleteObject(name, version.id)])),
        ):
            try:
                delete()
            except S3Error as error:
                assert error.code in ("AccessDenied", "InvalidRequest")

    def ravage(self, keys=None):
        """By default with the keys of the bucket's owner."""
        ravage(self.store(keys), lambda version: self.destroy(version, keys), datetime.now(UTC))


def aged_bank(server, *, chunks, old, young, is_encrypted, seconds):
    """Returns a bucket, the site's keys, the site, and the ids of its young backups, once the locks of the old ones have ended.

    A store's clock cannot be set. So the site makes the old backups with a clock that is 41 days slow, and the volume's
    id puts the end of their generation some `seconds` ahead. If they take longer, it begins again with more time.
    """
    bucket = LockedBucket(server)
    keys, length = bucket.keys(), int(LOCK.generation_days * DAY.total_seconds())
    end = datetime.now(UTC).replace(microsecond=0) + timedelta(seconds=seconds)
    volume_id = str(uuid.UUID(int=uuid.uuid4().int // length * length + int(end.timestamp()) % length))
    options = {"is_encrypted": is_encrypted, "volume_id": volume_id, "part_entries": 1024, "in_flight": 4}
    site = LockedSite(bucket.store(keys), chunks, now=lambda: datetime.now(UTC), **options)
    site.bank().open()
    try:
        for night in range(old):
            site.options["now"] = lambda night=night: (
                end - LOCK.most_days * DAY + timedelta(seconds=1, milliseconds=night)
            )
            assert site.claim(site.back_up()).retention.until == end
    except CinderbankError, AssertionError:
        if datetime.now(UTC) < end or seconds > 600:
            raise
        return aged_bank(server, chunks=chunks, old=old, young=young, is_encrypted=is_encrypted, seconds=3 * seconds)
    site.options["now"] = lambda: datetime.now(UTC)
    made = [site.back_up() for _ in range(young)]
    time.sleep(max(0, end.timestamp() + 3 - time.time()))  # until the locks have ended
    return bucket, keys, site, made
