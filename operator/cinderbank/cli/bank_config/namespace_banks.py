"""Finds the banks that --all-namespaces means: one for each namespace, in a folder below a common prefix."""

import os
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from cinderbank.bank.bank import find_header
from cinderbank.cli.bank_config.file import BankFile, open_store
from cinderbank.cli.bank_config.location import BankPlace, ClusterBank, Membership
from cinderbank.errors import CinderbankError, InvalidSpec
from cinderbank.stores import directories
from cinderbank.stores.filesystem import FilesystemStore
from cinderbank.stores.namespace_banks import PREFIX_IS_BANK, list_namespace_banks


@dataclass(frozen=True, slots=True)
class NamespaceBanks:
    """The banks of a ClusterBackupBank, or those below the location of a bank configuration file, URL or directory."""

    root: ClusterBank | BankFile
    where: str
    stored: frozenset[str]
    """The folders that the store has now. The status of a ClusterBackupBank may be outdated, or cut."""
    is_prepared: bool
    """True if the location is known to be no typing error: it is a ClusterBackupBank, or an existing directory."""
    served: frozenset[str] = frozenset()
    unserved: frozenset[str] = frozenset()
    """status.unservedBanks."""
    others: tuple[str, ...] = ()
    """The banks of the cluster that are not among these, as titles."""

    @property
    def namespaces(self) -> list[str]:
        return sorted(self.stored | self.served | self.unserved)

    @property
    def cluster_bank(self) -> str | None:
        return self.root.name if isinstance(self.root, ClusterBank) else None

    def is_served(self, namespace: str) -> bool | None:
        """Return None if there is no cluster to ask."""
        return namespace in self.served if self.cluster_bank else None

    def is_foreign_folder(self, namespace: str) -> bool:
        """Return True if another program has put this folder below the prefix: it has no object of a bank."""
        if namespace in self.served or namespace not in self.stored:
            return False
        try:
            with open_store(self.place_of(namespace)) as (_, store):
                return find_header(store) is None
        except CinderbankError:  # in doubt it is a bank, so that its failure is reported
            return False

    def place_of(self, namespace: str) -> BankPlace:
        if isinstance(self.root, BankFile):
            return self.root.url_of_folder(namespace)
        assert self.root.membership is not None
        membership = self.root.membership._replace(is_served=namespace in self.served)
        return self.root._replace(namespace=namespace, membership=membership)


def find_namespace_banks(place: BankPlace, at: datetime | None = None) -> NamespaceBanks:
    """Return the banks at `place`, as of `at`. Raises InvalidSpec, and the errors of Kubernetes and of the store."""
    if isinstance(place, ClusterBank):
        return _find_in_cluster(place, at)
    return _find_below(place, at)


def find_target_banks(place: BankPlace, *, creates: bool) -> NamespaceBanks:
    """Like `find_namespace_banks`. With `creates`, a missing directory is created wherever that of a bank would be."""
    banks = find_namespace_banks(place)
    if creates and not banks.is_prepared:
        with open_store(place) as (_, store):
            if isinstance(store, FilesystemStore):
                directories.prepare_directory(store, creates=True)
    return banks


def _find_in_cluster(place: ClusterBank, at: datetime | None) -> NamespaceBanks:
    from cinderbank.cli.bank_config.from_cluster import survey_cluster_bank  # Kubernetes is slow to import

    found = survey_cluster_bank(place)
    root = place._replace(name=found.name, namespace=None, membership=Membership(found.api, is_served=False))
    _, where, stored = _list_folders(root, at)
    return NamespaceBanks(
        root, where, stored, is_prepared=True, served=found.served, unserved=found.unserved, others=found.others
    )


def _find_below(place: Path | str, at: datetime | None) -> NamespaceBanks:
    file, where, stored = _list_folders(place, at)
    if file.bank_id is not None:
        raise InvalidSpec("--all-namespaces opens several banks, but bankID names one; remove that field")
    is_directory = file.directory is not None and os.path.isdir(where)
    return NamespaceBanks(file, where, stored, is_prepared=is_directory)


def _list_folders(place: BankPlace, at: datetime | None) -> tuple[BankFile, str, frozenset[str]]:
    with open_store(place) as (file, store):
        if isinstance(store, FilesystemStore) and not os.path.isdir(store.path):
            return file, store.path, frozenset()
        where = store.path if isinstance(store, FilesystemStore) else store.where()
        try:
            return file, where, frozenset(list_namespace_banks(file.bank(store, writes=False, at=at).store))
        except InvalidSpec as error:
            if error.reason == PREFIX_IS_BANK:
                error.message = (
                    f"{where} is a single bank. --all-namespaces needs the name of a ClusterBackupBank, or a location"
                    " with a folder for each namespace"
                )
            raise
