"""Measures a backup and a restore with Cinder's own backup service and its S3 driver."""

import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

from tests.bench.bench import Done
from tests.bench.cost import Watch
from tests.environment.openstack.cinder_backup import BUCKET, service_name
from tests.fixtures.bucket import Bucket
from tests.fixtures.cloud import Cloud, until
from tests.fixtures.site import RealSite

LIMIT_SECONDS = 1800
POLL_SECONDS = 0.25
# Availability zones of backups.
MICROVERSION = "3.51"


class PeerFailed(Exception):
    """Cinder refused, or what it did ended in error."""


class CinderBackupJob:
    """Backups and restores of one volume by the service with that compression."""

    def __init__(self, site: RealSite, compression: str) -> None:
        self.tool = f"cinder-backup {compression}"
        self._zone = compression
        self._site = site
        self._volume_id = ""
        self._backups: list[str] = []
        self._restored: list[str] = []

    @property
    def _cloud(self) -> Cloud:
        return self._site.cloud

    def begin(self, volume_id: str) -> None:
        self._volume_id = volume_id

    def full(self) -> Done:
        return self._backup([self._volume_id], incremental=False)

    def incremental(self) -> Done:
        return self._backup([self._volume_id], incremental=True)

    def restore(self) -> Done:
        """Of the full backup, into a new volume."""
        return self._restore(self._backups[:1])

    def back_up_all(self, volume_ids: Sequence[str]) -> Done:
        """Full backups, all ordered before the first is waited for."""
        return self._backup(volume_ids, incremental=False)

    def restore_all(self) -> Done:
        return self._restore(self._backups)

    @property
    def restored_volumes(self) -> Sequence[str]:
        return self._restored

    @property
    def restored_volume(self) -> str:
        return self._restored[-1]

    def stored_bytes(self) -> int:
        """Return the size of the newest backup's objects, including its metadata. Their keys contain its ID."""
        client = Bucket(self._site.stage.environment).client
        objects = client.list_objects(BUCKET, recursive=True)
        return sum(each.size for each in objects if self._backups[-1] in each.object_name)

    def delete_restored(self) -> None:
        delete_volumes(self._cloud, self._restored)

    def end(self) -> None:
        """Newest first: Cinder keeps a backup that others build upon."""
        self.delete_restored()
        while self._backups:
            self._delete(self._backups.pop())

    def watch(self) -> Watch:
        """The service with its children."""
        pid = self._site.stage.test_env.supervisor.pid(service_name(self._site.letter, self._zone))
        return Watch(lambda look: look.session == pid)

    def warm_up(self, volume_id: str) -> None:
        """Until Cinder's scheduler has heard of the service; a backup ends in error before that."""
        self.begin(volume_id)

        def works() -> bool:
            try:
                self.full()
                return True
            except PeerFailed:
                return False
            finally:
                self.end()

        until(works, 120, f"{self.tool} known to the scheduler")

    def _backup(self, volume_ids: Sequence[str], incremental: bool) -> Done:
        wanted = {"name": "bench", "incremental": incremental, "availability_zone": self._zone}
        for volume_id in volume_ids:
            answer = self._call("POST", "/backups", {"backup": {**wanted, "volume_id": volume_id}})
            self._backups.append(str(answer["backup"]["id"]))
        for backup_id in self._backups[-len(volume_ids) :]:
            self._await_backup(backup_id)
        return Done()

    def _restore(self, backup_ids: Sequence[str]) -> Done:
        def order(backup_id: str) -> str:
            answer = self._call("POST", f"/backups/{backup_id}/restore", {"restore": {"name": "bench-peer-back"}})
            return str(answer["restore"]["volume_id"])

        # Cinder answers only once it has made the new volume, so one order after the other would hold it back.
        with ThreadPoolExecutor(len(backup_ids)) as pool:
            self._restored.extend(pool.map(order, backup_ids))
        for backup_id, volume_id in zip(backup_ids, self._restored[-len(backup_ids) :], strict=True):
            poll(partial(self._is_restored, volume_id), f"restored volume {volume_id}")
            self._await_backup(backup_id)
        return Done()

    def _is_restored(self, volume_id: str) -> bool:
        status = self._cloud.volume(volume_id).status
        if status.startswith("error"):
            raise PeerFailed(f"the restored volume is in {status}")
        return bool(status == "available")

    def _await_backup(self, backup_id: str) -> None:
        def is_there() -> bool:
            found = self._call("GET", f"/backups/{backup_id}")["backup"]
            if found["status"] == "error":
                raise PeerFailed(f"backup {backup_id}: {found['fail_reason']}")
            return bool(found["status"] == "available")

        poll(is_there, f"backup {backup_id}")

    def _delete(self, backup_id: str) -> None:
        self._call("DELETE", f"/backups/{backup_id}")

        def is_gone() -> bool:
            answer = self._cloud.connection.block_storage.get(f"/backups/{backup_id}")
            return bool(answer.status_code == 404)

        poll(is_gone, f"deletion of backup {backup_id}")

    def _call(self, method: str, path: str, body: dict[str, Any] | None = None) -> Any:
        cinder = self._cloud.connection.block_storage
        answer = cinder.request(path, method, json=body, microversion=MICROVERSION)
        if answer.status_code >= 300:
            raise PeerFailed(f"{method} {path}: {answer.status_code} {answer.text[:300]}")
        return answer.json() if answer.content else None


def delete_volumes(cloud: Cloud, volume_ids: list[str]) -> None:
    """Returns when all of them are gone, and empties the list: the next tool is not to pay for it."""
    for volume_id in volume_ids:
        cloud.delete_volume(volume_id)

    def is_gone(volume_id: str) -> bool:
        found = cloud.connection.block_storage.find_volume(volume_id)
        if found is not None and found.status.startswith("error"):
            raise PeerFailed(f"volume {volume_id} is in {found.status}")
        return found is None

    while volume_ids:
        poll(lambda: is_gone(volume_ids[0]), f"deletion of volume {volume_ids[0]}")
        volume_ids.pop(0)


def poll(awaited: Any, what: str) -> None:
    """As `until`, at a rate that is neither seen in the result nor felt by the cloud."""
    deadline = time.monotonic() + LIMIT_SECONDS
    while not awaited():
        if time.monotonic() > deadline:
            raise PeerFailed(f"{what}: not after {LIMIT_SECONDS} s")
        time.sleep(POLL_SECONDS)
