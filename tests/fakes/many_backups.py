"""Creates thousands of backups without chunks, for tests of listings."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

from cinderbank.bank import layout
from cinderbank.bank.catalog import listing
from cinderbank.bank.format import manifest as manifests
from cinderbank.bank.format.index import Geometry
from cinderbank.bank.format.manifest import Manifest, PartRef
from cinderbank.bank.format.records import CommitRecord
from cinderbank.bank.layout import SessionRef
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.facts import BackupId, PointKey, VolumeId
from tests.fakes.backups import CHUNK, NOW, SITE, VOLUME, describe

BANK_ID = "77777777-2222-4333-8444-555555555555"


def numbered_id(number: int) -> BackupId:
    """Begun `number` seconds after NOW."""
    moment = NOW + timedelta(seconds=number)
    return BackupId(f"{listing.first_id(moment)[:10]}{number:016d}")


def numbered(number: int, site: str = SITE, volume_id: VolumeId = VOLUME) -> PointKey:
    return PointKey(site, numbered_id(number), volume_id)


def commit_one(store: ObjectStore, key: PointKey, **about: Any) -> None:
    """Put manifest and commit record of `key`; `about` replaces what its manifest says of the backup."""
    described = replace(
        describe(bytes(CHUNK)),
        backup_id=key.backup_id,
        volume_id=key.volume_id,
        site=key.site,
        snapshot_at=listing.begun_at(key.backup_id),
        **about,
    )
    manifest = Manifest(
        description=described,
        geometry=Geometry(CHUNK, CHUNK, 3),
        parts=(PartRef(1, "0" * 64),),
        sessions=(SessionRef(key.site, key.backup_id),),
        bank_id=BANK_ID,
    )
    commit_record_body(store, key, manifests.dump(manifest))


def commit_record_body(store: ObjectStore, key: PointKey, body: bytes) -> None:
    """Put `body` as the manifest of `key`, whatever it is, and a commit record that names it."""
    store.put(layout.manifest(*key), body)
    commit_record = CommitRecord("OK", manifests.object_digest(body), CHUNK, 0)
    store.put(layout.commit_record(*key), commit_record.dump())
