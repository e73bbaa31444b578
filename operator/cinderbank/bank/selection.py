"""Finds the backup that a selector describes, with a limited number of requests.

The volume's id is in the key of a seal. Names, tags and times are in manifests, and each costs a GET. So keys are
listed (one LIST per 1000), the newest MAX_KEYS of them are kept, and at most MAX_MANIFESTS manifests are read, volume
by volume, newest first:

| the selector names | manifests read |
|---|---|
| volume_id | of this volume, until one matches |
| volume_name | one of each volume, and of the volume with that name until one matches |
| neither | of each volume until one matches: all of them where none does |

"Newest" means started last; an id that claims to be of the future counts as the oldest. A volume belongs to one site:
another site may have a volume with the same id. Its name is the one in its newest readable backup that is not later
than asOf. Backups that cannot be read are skipped and counted, so they hide no other backup. When a limit was reached
before it was certain that no other volume matches, no backup is selected.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

from cinderbank.bank import catalog, scrub, state
from cinderbank.bank.inventory import Volume
from cinderbank.bank.keyring import Keyring
from cinderbank.bank.layout import SealKey
from cinderbank.bank.scrub import Damage
from cinderbank.bank.store import ObjectStore, OutOfTime
from cinderbank.errors import CinderbankError, DataCorrupt, InvalidSpec
from cinderbank.facts import BackupSelector, Chosen, ChunksFound, NoneChosen, Selection
from cinderbank.ports import BackupDescription

MAX_KEYS = 20_000
"""Some 300 bytes each."""
MAX_MANIFESTS = 2_000
"""One GET each: some 5 ms with a nearby store."""
MAX_VERIFIED = 20
"""The maximum number of backups whose chunks are checked when only verified ones are wanted."""
CLOCK_SKEW = timedelta(hours=1)
"""Tolerance for `asOf`: the id of a backup has the time of our clock, its snapshot that of the cloud's clock."""


@dataclass
class Search:
    """One search for a backup; call `select` once."""

    store: ObjectStore
    here: str
    """Our own site."""
    selector: BackupSelector
    keyring: Keyring | None
    find_chunks: Callable[[SealKey], ChunksFound]
    now: datetime
    _damage: Damage = field(default_factory=Damage)
    """The known damage of the listed backups; damaged ones are not selected."""
    _keys: int = 0
    _is_cut: bool = False
    """True when a limit was reached: other backups may match too."""
    _late: str = ""
    """The error message when the time limit was reached."""
    _manifests: int = 0
    _verified: int = 0
    _skipped: int = 0
    _first_problem: str = ""
    _key_problem: InvalidSpec | None = None
    _near: str = ""
    """The newest backup that nearly matches, and why it does not."""

    def select(self) -> Selection:
        """Search the bank. Raises what the store raises when the store itself fails, and InvalidSpec (BankKeyMissing,
        BankKeyWrong, ...) when nothing matches and some backups could not be read for lack of a key."""
        fitting: dict[Volume, Chosen] = {}
        try:
            self._look(fitting)
        except OutOfTime as error:
            self._is_cut, self._late = True, error.message
        if len(fitting) > 1:
            return self._ambiguous(fitting)
        if not fitting:
            return self._none()
        (((site, volume_id), chosen),) = fitting.items()
        if self._is_cut and None in (self.selector.volume_id, self.selector.site):
            return self._too_wide(
                f"backup {chosen.backup_id} of volume {volume_id} (site {site}) matches, but one of another volume"
                f" may match too: add volumeID: {volume_id} and site: {site} if that is the volume"
            )
        return chosen

    def _look(self, fitting: dict[Volume, Chosen]) -> None:
        """Search volume by volume, until the result is certain."""
        volumes = self._by_volume()
        listed = {key.session for backups in volumes.values() for key in backups}
        self._damage = scrub.known_damage(self.store, listed, self.here, skips_unreadable=True)
        for volume, backups in volumes.items():
            chosen = self._first_good(backups)
            if chosen is not None:
                fitting[volume] = chosen
            if len(fitting) > 1:
                return
            if self._manifests >= MAX_MANIFESTS:
                self._is_cut = True
                return

    def _by_volume(self) -> dict[Volume, list[SealKey]]:
        """Return the backups of each volume, newest first; the volumes are in the same order."""
        wanted = catalog.Filter(self.selector.site, self.selector.volume_id, until=self._until())
        keys = catalog.sealed_keys(self.store, wanted)
        limit = self.now + catalog.FUTURE
        newest = heapq.nlargest(MAX_KEYS + 1, keys, key=lambda key: catalog.rank(key, limit))
        self._is_cut = len(newest) > MAX_KEYS
        self._keys = min(len(newest), MAX_KEYS)
        found: dict[Volume, list[SealKey]] = {}
        for key in newest[:MAX_KEYS]:
            found.setdefault((key.site, key.volume_id), []).append(key)
        return found

    def _until(self) -> datetime | None:
        if self.selector.as_of is None:
            return None
        latest = datetime.max.replace(tzinfo=UTC) - 2 * CLOCK_SKEW
        return min(self.selector.as_of.astimezone(UTC), latest) + CLOCK_SKEW

    def _first_good(self, backups: list[SealKey]) -> Chosen | None:
        """Return the newest backup of one volume that matches and is not damaged."""
        wanted, is_named = self.selector, self.selector.volume_name is None
        for key in backups:
            if self._manifests >= MAX_MANIFESTS:
                self._is_cut = True
                return None
            about = self._read(key)
            if about is None:
                continue
            if not is_named and about.volume_name != wanted.volume_name:
                if self._is_later(about):
                    continue
                return None
            if self._is_later(about):
                if self._has_names(about):
                    self._nearly(about, "its snapshot is later than asOf")
                continue
            is_named = True
            if not self._has_names(about):
                continue
            problem = self._problem(key)
            if not problem:
                return Chosen(about.backup_id, about.site, about.snapshot_at, self._looked(about))
            self._nearly(about, problem)
        return None

    def _read(self, key: SealKey) -> BackupDescription | None:
        """Read a manifest. Returns None, and counts the backup, when it cannot be read."""
        try:
            read = state.read_manifest(self.store, *key, self.keyring, state.MAX_CATALOG_MANIFEST_BYTES)
            if read is None:
                raise DataCorrupt(f"backup {key.backup_id} of site {key.site} has no manifest")
            # Checked before its names are used: a forged manifest could claim any volume name.
            state.refuse_plain(read[0], self.keyring)
        except CinderbankError as error:
            self._skip(error)
            read = None
        self._manifests += 1
        return None if read is None else read[0].description

    def _skip(self, error: CinderbankError) -> str:
        """Count a backup that cannot be read, and return the message. Raises the error again when the store itself
        fails."""
        if state.is_of_store(error):
            raise error
        self._skipped += 1
        self._first_problem = self._first_problem or error.message
        if isinstance(error, InvalidSpec):
            self._key_problem = self._key_problem or error
        return error.message

    def _is_later(self, about: BackupDescription) -> bool:
        return self.selector.as_of is not None and about.snapshot_at > self.selector.as_of

    def _has_names(self, about: BackupDescription) -> bool:
        wanted = self.selector
        return wanted.backup_name in (None, about.backup_name) and all(
            about.tags.get(name) == value for name, value in wanted.tags.items()
        )

    def _problem(self, key: SealKey) -> str:
        """Return why this backup cannot be selected; empty when it can."""
        if self._damage.has_backup(*key.session):
            return "a check or a restore drill found it damaged"
        try:
            if not state.open_manifest(self.store, key, self.keyring, state.MAX_CATALOG_MANIFEST_BYTES):
                return "it is not committed, or was deleted in the meantime"
            return self._unverified(key) if self.selector.require_verified else ""
        except CinderbankError as error:
            return self._skip(error)

    def _unverified(self, key: SealKey) -> str:
        if self._verified >= MAX_VERIFIED:
            self._is_cut = True
            return f"{MAX_VERIFIED} others were checked before it, and none of them is complete"
        self._verified += 1
        look = self.find_chunks(key)
        if look.is_whole:
            return ""
        return look.problem or f"{look.looked} of {look.total} chunks were checked, and {look.missing} are lost"

    def _nearly(self, about: BackupDescription, why: str) -> None:
        self._near = self._near or f"the closest is {_shown(about)}: {why}"

    def _looked(self, about: BackupDescription | None = None) -> str:
        """Describe the search for the user, and the selected backup, if any."""
        said = "" if about is None else f"{_shown(about)}, is the newest that matches; "
        said += f"{self._manifests} of {self._keys} backups were read"
        if self._skipped:
            said += f", {self._skipped} could not be read (the first: {self._first_problem[:500]})"
        return said

    def _ambiguous(self, fitting: dict[Volume, Chosen]) -> NoneChosen:
        both = " and ".join(
            f"backup {chosen.backup_id} of volume {volume_id} (site {site})"
            for (site, volume_id), chosen in fitting.items()
        )
        sites, volumes = zip(*fitting, strict=True)
        tell = [name for name, of in (("volumeID", volumes), ("site", sites)) if len(set(of)) > 1]
        return NoneChosen(
            "SelectorAmbiguous",
            f"spec.source.bank.selector matches different volumes: {both}. Select one with {' or '.join(tell)} in"
            " a new VolumeRestore",
        )

    def _too_wide(self, what: str) -> NoneChosen:
        late = f"The time limit was reached: {self._late}. " if self._late else ""
        return NoneChosen(
            "SelectorTooWide",
            f"spec.source.bank.selector is too wide for this bank: {self._looked()}, which is not all, and"
            f" {what}. {late}Add volumeID or site, or name the backup by backupID",
        )

    def _none(self) -> NoneChosen:
        if self._key_problem is not None:
            raise self._key_problem
        near = self._near or "none is similar"
        if self.selector.as_of is not None and not self._near:
            near += " among those up to asOf, so try a later time"
        if self._is_cut:
            return self._too_wide(f"none of them matches; {near}")
        return NoneChosen(
            "NoBackupFits",
            f"no backup matches spec.source.bank.selector: {self._looked()}; {near}. Check the bank's bucket"
            " and prefix and the selector, and make a new VolumeRestore",
        )


def _shown(about: BackupDescription) -> str:
    """Describe a backup in a message; the volume's name comes from a manifest and is shortened."""
    name = about.volume_name if len(about.volume_name) <= 80 else f"{about.volume_name[:79]}…"
    return f"backup {about.backup_id} of volume {about.volume_id} ({name!r}), of {about.snapshot_at.isoformat()}"
