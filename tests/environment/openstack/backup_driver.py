"""Backs up a file with cinder-backup's own driver. It runs in Cinder's environment: `python THIS DISK FOLDER`.

Each line on stdin makes one backup, incremental but for the first, and is answered with the folder of its objects. The
driver is the one for files, with the sizes of the one for S3. Both are the same ChunkedBackupDriver, which decides every
byte; they differ in where they put an object.
"""

import os
import sys

import oslo_messaging
from cinder import context, objects, rpc
from cinder.backup.drivers import posix, s3
from cinder.common import config
from cinder.db import api as db
from cinder.db import migration


def main(disk: str, folder: str) -> None:
    objects.register_all()
    settings = config.CONF
    settings([], project="cinder", default_config_files=[], default_config_dirs=[])
    settings.set_override("connection", f"sqlite:///{folder}/cinder.db", "database")
    settings.set_override("sqlite_synchronous", False, "database")
    settings.set_override("backup_compression_algorithm", "zstd")
    settings.set_override("backup_file_size", settings.backup_s3_object_size)
    settings.set_override("backup_sha_block_size_bytes", settings.backup_s3_block_size)
    settings.set_override("backup_enable_progress_timer", False)
    assert issubclass(posix.PosixBackupDriver, s3.S3BackupDriver.__base__)
    oslo_messaging.get_rpc_transport(settings, "fake:/")  # registers the option below
    settings.set_override("transport_url", "fake:/")
    rpc.init(settings)
    migration.db_sync()
    admin, size_gib = context.get_admin_context(), os.path.getsize(disk) >> 30
    [volume_type] = db.volume_type_get_all(admin).values()
    volume = db.volume_create(admin, {"size": size_gib, "status": "available", "volume_type_id": volume_type["id"]})
    driver, parent_id = posix.PosixBackupDriver(admin, folder), None
    for _ in sys.stdin:
        owner = {"user_id": "bench", "project_id": "bench"}
        backup = objects.Backup(admin, volume_id=volume["id"], size=size_gib, parent_id=parent_id, **owner)
        backup.create()
        with open(disk, "rb") as file:
            driver.backup(backup, file)
        parent_id = backup.id
        print(os.path.join(folder, backup.container), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
