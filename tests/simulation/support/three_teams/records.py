"""Which backups exist, according to the snapshots that Cinder took and the objects in the buckets.

Nothing here asks the operator or uses its code. The backups are read by tests/independent_reader.
"""

import base64
import re
from collections import ChainMap, defaultdict
from dataclasses import dataclass
from fnmatch import fnmatchcase
from types import SimpleNamespace

from tests.independent_reader.read_bank import Bank, Refused
from tests.simulation.support.shared_cluster import SECRETS
from tests.simulation.support.three_teams.bit_flips import Rot
from tests.simulation.support.three_teams.site import MAIN_BUCKET

KEY = base64.b64decode(SECRETS["bank-key"]["key"])
COMMIT_RECORD = re.compile(r"(?P<prefix>.*)sites/(?P<site>[^/]+)/seals/(?P<id>\w{26})\.[\w-]+")


@dataclass(frozen=True)
class Snapshot:
    volume_id: str
    at: float


@dataclass(frozen=True)
class Backup:
    bucket: str
    prefix: str
    site: str
    id: str

    @property
    def tombstone(self):
        return f"{self.prefix}sites/{self.site}/tombs/{self.id}"


class _Snapshots(dict):
    """The snapshots of a fake cloud. Applications write all the time, so each has a content of its own. Only the
    `unchanging` volumes always have the same, which is as recent as their last snapshot."""

    def __init__(self, clock):
        self.clock = clock
        self.by_content = {}
        self.unchanging = set()

    def __setitem__(self, snapshot_id, snapshot):
        snapshot.content = f"the data in snapshot {snapshot_id}"
        if snapshot.volume_id in self.unchanging:
            snapshot.content = f"the data in volume {snapshot.volume_id}"
        self.by_content[snapshot.content] = Snapshot(snapshot.volume_id, self.clock.seconds)
        super().__setitem__(snapshot_id, snapshot)


class _Path:
    """A key of a bucket, with the methods of a path that the reader uses. It notes the objects that are read."""

    def __init__(self, objects, key, read):
        self.objects = objects
        self.key = key
        self.read = read

    def __truediv__(self, name):
        return _Path(self.objects, f"{self.key}/{name}".lstrip("/"), self.read)

    @property
    def name(self):
        return self.key.rpartition("/")[2]

    def exists(self):
        return self.key in self.objects

    is_file = exists

    def stat(self):
        return SimpleNamespace(st_size=len(self.objects[self.key]))

    def read_bytes(self):
        self.read[self.key] = self.objects[self.key]
        return bytes(self.objects[self.key])

    def glob(self, pattern):
        keys = [key for key in self.objects if fnmatchcase(key, f"{self.key}/{pattern}")]
        return [_Path(self.objects, key, self.read) for key in keys]


class Records:
    def __init__(self, site):
        self.buckets = site.stores
        self.snapshots = _Snapshots(site.clock)
        site.cloud.snapshots = self.snapshots
        self.rot = Rot(site.stores[MAIN_BUCKET])
        self.enlargements = defaultdict(list)
        """By the ID of the volume: when its PVC was enlarged, and what it requested before."""
        self._contents = {}
        """For each backup that was read: its content, and the objects that this took."""

    def committed(self, bucket):
        """Returns all backups that the bucket has ever had."""
        keys = self.buckets[bucket].written_at
        # Garbage collection also writes a commit record, a void one, for a session that never got a manifest.
        with_manifest = {key.split("/")[-2] for key in keys if key.endswith("/manifest")}
        matches = filter(None, map(COMMIT_RECORD.fullmatch, keys))
        return [Backup(bucket, **each.groupdict()) for each in matches if each["id"] in with_manifest]

    def deleted_at(self, backup):
        """Returns None if it has never had a tombstone."""
        return self.buckets[backup.bucket].written_at.get(backup.tombstone)

    def snapshot_in(self, backup):
        """Returns None if the backup cannot be restored, or has data that is from no volume of the cluster's cloud."""
        return self.snapshots.by_content.get(self.content_of(backup))

    def has_data_of(self, backup, volume_id):
        snapshot = self.snapshot_in(backup)
        return snapshot is not None and snapshot.volume_id == volume_id

    def chunk_keys_of(self, backup):
        """Returns the objects that hold the data of a backup that `content_of` has read."""
        _, read = self._contents[backup]
        return sorted(key for key in read if "/chunks/" in key)

    def content_of(self, backup):
        """Returns None if the backup cannot be restored. Damage that is excused does not count."""
        objects = self.buckets[backup.bucket].objects
        if backup.bucket == MAIN_BUCKET and self.rot.flips:
            objects = ChainMap(self.rot.excused(), objects)
        if backup.tombstone in objects:
            return None
        if backup in self._contents:
            content, read = self._contents[backup]
            if all(objects.get(key) is body for key, body in read.items()):
                return content
        read = {}
        try:
            bank = Bank(_Path(objects, backup.prefix.rstrip("/"), read), [KEY])
            first_chunk = next(bank.read(backup.site, backup.id))  # the rest of a fake volume is empty
        except Refused:
            return None
        content = first_chunk[:256].rstrip(b"\0").decode()
        self._contents[backup] = content, read
        return content
