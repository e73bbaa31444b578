"""Part `text`: the size and the speed of a first backup of source code, logs and a database. It needs root only."""

from dataclasses import replace

from tests.bench import cinder_driver, daily_backups, imports, names, recording
from tests.bench.bench import Bench
from tests.bench.measurement import Measurement
from tests.environment import apt


def run(bench: Bench, _stage: object) -> None:
    """cinder-backup runs once, whatever `rounds` says, because only its bytes are compared."""
    about = Measurement(names.IMPORT, "", names.TEXT, size_gib=recording.DISK_BYTES >> 30)
    with daily_backups.installer() as test_env, imports.temporary_folder() as folder:
        apt.ensure(test_env, ("postgresql", "e2fsprogs"))
        with open(disk := folder / "disk", "wb") as file:
            file.truncate(recording.DISK_BYTES)
        recording.changes(daily_backups.recorded(bench, names.TEXT, 0), 0).write(disk)
        tools = imports.install_tools(bench)
        imports.compare(bench, about, {name: tools[name] for name in (names.OWN, names.BORG, names.RESTIC)}, folder)
        bench.versions[names.ZSTD] = cinder_driver.install(test_env)
        with cinder_driver.cinder_driver(test_env, disk) as back_up:
            bench.note(replace(about, tool=names.ZSTD, counts={names.STORED_BYTES: sum(back_up())}))
