"""The shell commands with which cinderbank, restic and borg do the same things in part `commands`.

Each tool has a repository, and a second one with another key for its copies. The name of a disk's file is always
DISK, and its folder names its volume.
"""

import base64
import json
import os
import shlex
from collections.abc import Mapping
from pathlib import Path
from shlex import quote
from typing import Any

from tests.bench import disk_tools, names, shell
from tests.bench.local_store import LocalStore
from tests.bench.machine import SHA_INSTRUCTIONS, describe
from tests.bench.names import LAST_RELEASE
from tests.bench.versions import Version
from tests.environment import conda
from tests.environment.paths import cache
from tests.environment.s3 import BUCKET

DISK = "disk"
OWNER = "bench"
SITE = "shell"


class Tool:
    environment: Mapping[str, str]

    def __init__(self, name: str, within: Path, store: LocalStore | None) -> None:
        """Without a store, the repositories are in the tool's folder."""
        self.name = name
        self.store = store
        self.prefix = f"bench-{os.urandom(4).hex()}"
        self.folder = within / self.prefix
        self.folder.mkdir()

    def back_up(self, disk: Path, relative: Path | None = None) -> str:
        """`relative` is a disk with much of the same data, which has a backup."""
        raise NotImplementedError

    def copy(self) -> str:
        """Copy the last backup."""
        raise NotImplementedError

    def export(self, disk: Path) -> str:
        """Write the newest backup of the disk to the file `exported`."""
        raise NotImplementedError

    def export_copy(self, disk: Path) -> str:
        raise NotImplementedError

    def check(self, level: str) -> str:
        raise NotImplementedError

    def list_newest(self) -> str:
        """List up to 100 backups."""
        raise NotImplementedError

    def list_all(self) -> str:
        raise NotImplementedError

    def stats(self) -> str:
        raise NotImplementedError

    def delete_oldest(self) -> str:
        raise NotImplementedError

    def prune(self, keep: int) -> str:
        """Keep the newest backups of each volume, and free the space of the others."""
        raise NotImplementedError

    def gc(self) -> str:
        raise NotImplementedError

    def count_backups(self) -> int:
        raise NotImplementedError

    @property
    def exported(self) -> Path:
        return self.folder / DISK

    def in_folder(self, words: str) -> str:
        return f"cd {quote(str(self.folder))} && {words}"

    def run(self, words: str) -> None:
        shell.run(self.in_folder(words), self.environment, self.folder)

    def _json_of(self, words: str) -> Any:
        self.run(f"{words} > answer.json")
        return json.loads((self.folder / "answer.json").read_text())


class Cinderbank(Tool):
    def __init__(self, version: Version, within: Path, store: LocalStore | None, read_back_days: int = 0) -> None:
        super().__init__(version.tool, within, store)
        self.environment = {"CINDERBANK_OWNER": OWNER, **(store.keys if store else {})}
        self._bank = shlex.join(version.command("bank"))
        for bank in ("main", "copies"):
            place = {"directory": bank}
            if store:
                place = {"endpoint": store.endpoint, "bucket": BUCKET, "prefix": f"{self.prefix}/{bank}"}
            settings = {**place, "site": SITE, "keyFiles": [f"{bank}.key"]}
            if version.tool != LAST_RELEASE:  # which has no read-back
                settings["readBackDays"] = read_back_days
            (self.folder / f"{bank}.yaml").write_text(json.dumps(settings))
            (self.folder / f"{bank}.key").touch(mode=0o600)
            (self.folder / f"{bank}.key").write_bytes(base64.b64encode(os.urandom(32)))

    @property
    def key_file(self) -> Path:
        return self.folder / "main.key"

    def back_up(self, disk: Path, relative: Path | None = None) -> str:
        words = f"import {quote(str(disk))} --name {disk.parent.name}"
        if relative:
            words += f" --related-to {relative.parent.name}"
        return f"{self._in_main(words)} -o json > imported.json"

    def copy(self) -> str:
        [backup] = json.loads((self.folder / "imported.json").read_text())["backups"]
        return f"{self._bank} copy {backup['backupID']} --from main.yaml --to copies.yaml --create"

    def export(self, disk: Path) -> str:
        return self._in_main(f"export {disk.parent.name} {DISK}")

    def export_copy(self, disk: Path) -> str:
        return f"{self._bank} export {disk.parent.name} {DISK} --bank copies.yaml"

    def check(self, level: str) -> str:
        return self._in_main(f"check --level {level}")

    def list_newest(self) -> str:
        return self._in_main("list")

    def list_all(self) -> str:
        return self._in_main("list --limit 10000")

    def stats(self) -> str:
        return self._in_main("stats")

    def delete_oldest(self) -> str:
        return self._in_main(f"delete {min(self._backup_ids())} --yes")

    def prune(self, keep: int) -> str:
        return self._in_main(f"prune --keep-last {keep} --max-deletes 10000 --yes")

    def gc(self) -> str:
        return self._in_main("gc --run")

    def count_backups(self) -> int:
        return len(self._backup_ids())

    def _in_main(self, words: str) -> str:
        return f"{self._bank} {words} --bank main.yaml"

    def _backup_ids(self) -> list[str]:
        """From the names of the commit records, because the list of release 0.6.0 takes long."""
        commits = f"main/sites/{SITE}/seals/"
        if self.store:
            paths = [Path(key) for key in self.store.sizes(f"{self.prefix}/{commits}")]
        else:
            paths = list((self.folder / commits).iterdir())
        return [path.stem for path in paths]


class Restic(Tool):
    """With its defaults, and with the cache that its earlier commands have filled. The host of a snapshot is its volume."""

    store: LocalStore

    def __init__(self, store: LocalStore) -> None:
        """Call it when nothing else is under way: restic fits its key derivation to the speed of the machine."""
        super().__init__(names.RESTIC, store.folder, store)
        self.program = quote(str(conda.install(disk_tools.RESTIC, cache()) / "restic"))
        self.environment = {"RESTIC_PASSWORD": "bench", "RESTIC_FROM_PASSWORD": "bench", **store.keys}
        self.run(f"{self.at('main')} init")

    def at(self, repository: str) -> str:
        return f"{self.program} -q -r {self._url(repository)}"

    def back_up(self, disk: Path, relative: Path | None = None) -> str:
        # A real disk has no modification time by which restic could skip it.
        return f"cd {quote(str(disk.parent))} && {self.at('main')} backup --force --host {disk.parent.name} {DISK}"

    def copy(self) -> str:
        source = f"--from-repo {self._url('main')}"
        if not self.store.sizes(f"{self.prefix}/copies/config"):
            self.run(f"{self.at('copies')} init {source} --copy-chunker-params")
        return f"{self.at('copies')} copy {source} latest"

    def export(self, disk: Path) -> str:
        return f"{self.at('main')} restore latest --host {disk.parent.name} --target . && sync {DISK}"

    def export_copy(self, disk: Path) -> str:
        return f"{self.at('copies')} restore latest --host {disk.parent.name} --target ."

    def check(self, level: str) -> str:
        options = {"existence": "", "sample=10%": "--read-data-subset=10%", "full": "--read-data"}
        return f"{self.at('main')} check {options[level]}"

    def list_newest(self) -> str:
        return f"{self.at('main')} snapshots --latest 10"

    def list_all(self) -> str:
        return f"{self.at('main')} snapshots"

    def stats(self) -> str:
        return f"{self.at('main')} stats --mode raw-data"

    def delete_oldest(self) -> str:
        return f"{self.at('main')} forget {self.snapshots()[0]['id']}"

    def prune(self, keep: int) -> str:
        return f"{self.at('main')} forget --keep-last {keep} --prune"

    def gc(self) -> str:
        return f"{self.at('main')} prune"

    def count_backups(self) -> int:
        return len(self.store.sizes(f"{self.prefix}/main/snapshots/"))

    def snapshots(self) -> list[dict[str, Any]]:
        """The oldest comes first."""
        return self._json_of(f"{self.at('main')} snapshots --json --no-lock")

    def _url(self, repository: str) -> str:
        return f"s3:{self.store.endpoint}/{BUCKET}/{self.prefix}/{repository}"


class Borg(Tool):
    """With its default compression, and with the hash that is faster on this processor. It has one volume, and no copies."""

    def __init__(self, within: Path) -> None:
        super().__init__(names.BORG, within, None)
        self.environment = {"BORG_REPO": str(self.folder / "main"), "BORG_PASSPHRASE": "bench"}
        self._archives: list[str] = []
        self.run(f"borg init -e {'repokey' if describe()[SHA_INSTRUCTIONS] == 'yes' else 'repokey-blake2'}")

    def back_up(self, disk: Path, relative: Path | None = None) -> str:
        self._archives.append(f"day-{len(self._archives)}")
        return f"cd {quote(str(disk.parent))} && borg create --files-cache=disabled ::{self._archives[-1]} {DISK}"

    def export(self, disk: Path) -> str:
        return f"borg extract ::{self._archives[-1]} && sync {DISK}"

    def check(self, level: str) -> str:
        # Without --archives-only, borg would read all data once more for its checksums.
        options = {"existence": "", "full": "--verify-data"}
        return f"borg check --archives-only {options[level]}"

    def list_newest(self) -> str:
        return "borg list --last 100"

    def list_all(self) -> str:
        return "borg list"

    def stats(self) -> str:
        return "borg info"

    def delete_oldest(self) -> str:
        return f"borg delete ::{self._archives[0]}"

    def prune(self, keep: int) -> str:
        return f"borg prune --keep-last {keep} && borg compact"

    def gc(self) -> str:
        return "borg compact"

    def count_backups(self) -> int:
        return len(self._json_of("borg list --json")["archives"])
