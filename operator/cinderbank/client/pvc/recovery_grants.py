"""Decides which backups a restore of all namespaces uses if a name has had several owners, and makes its grants."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime

from cinderbank.api.view import EPOCH, AnyKind
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.catalog.backup import newest_first
from cinderbank.bank.catalog.listing import BackupFilter, list_backup_keys
from cinderbank.bank.successions import find_visibility, list_successions
from cinderbank.bank.visible_bank import VisibleBank
from cinderbank.client import grants
from cinderbank.client.catalog.from_bank import history_in_bank
from cinderbank.client.cluster import Cluster
from cinderbank.errors import Forbidden, InvalidSpec, format_names
from cinderbank.kube.namespace_grants import NamespaceGrants
from cinderbank.kube.objects import BACKUP_BANK, Raw
from cinderbank.kube.paths import namespace_path
from cinderbank.ports.visibility import NOT_GRANTED, Grant, Succession, Tenure, Visibility


class RecoveryGrants:
    """A namespace that the command creates gets what the last owner of its name saw. One that exists gets no grant,
    because it may belong to another team. `home` is the operator's namespace. Raises CinderbankError."""

    def __init__(self, home: Cluster) -> None:
        self._api = home.api
        self._records = NamespaceGrants(home.api, home.namespace)
        self._first_owners: dict[str, str] = {}
        with suppress(Forbidden):  # `require_granted` then finds the successors, after the confirmation
            self._first_owners = self._records.first_owners()
        self._kept: dict[str, set[str]] = {}
        """The `Grant.kept` of each namespace that has hidden backups."""
        self._later_owners: dict[str, frozenset[str]] = {}
        """The `Grant.later_owners` of each namespace that the command creates for an earlier owner."""
        self._granted: set[str] = set()

    def visible_part(self, name: str, bank: StoredBank, site: str | None) -> StoredBank:
        """Return what the namespace will see of its bank. It is a `VisibleBank` only if a backup is hidden. `site` is
        the one whose backups are wanted."""
        stored = list_successions(bank)
        if not stored and name not in self._first_owners:
            return bank
        namespace = self._api.get(namespace_path(name))
        tenure = self._tenure(name, namespace)
        if namespace is None and site and (later_owners := _later_owners(bank, site, stored)):
            # The lost site went on with the earlier owner. That is what it had, so that is what comes back.
            self._later_owners[name] = later_owners
            tenure = replace(tenure, grants=(Grant(EPOCH, later_owners=later_owners),))
        visibility = find_visibility(bank, tenure, stored)
        if visibility is None or not (visible := VisibleBank(bank, visibility)).hides_any():
            return bank
        if visibility.needs_grant:
            raise _not_granted_error(name)
        if not any(list_backup_keys(visible.store)):
            if namespace is None and name in self._first_owners:
                return bank  # this cluster had that owner, which is gone too, and has left nothing
            raise _only_hidden_error(name)
        if site and _has_backups_of(bank, site) and not _has_backups_of(visible, site):
            # The namespace exists, and only a person knows which of the two owners it belongs to.
            raise _other_owner_error(name, site, visibility)
        self._kept[name] = {each.namespace_uid for each in visibility.successions}
        return visible

    def _tenure(self, name: str, namespace: Raw | None) -> Tenure:
        if namespace is None:
            return Tenure(name, "not created yet", datetime.now(UTC))
        with suppress(Forbidden):
            return self._records.read_tenure(namespace)
        metadata = AnyKind(namespace).metadata
        return Tenure(name, metadata.uid, metadata.creation_timestamp or EPOCH)

    def on_created(self, namespace: Raw) -> None:
        """Grant at once, because a repeated command could not tell this namespace from one of a new team."""
        metadata = AnyKind(namespace).metadata
        later_owners = self._later_owners.get(metadata.name, ())
        if metadata.name in self._first_owners or later_owners:
            self._records.grant(metadata.name, metadata.uid, self._kept.get(metadata.name, ()), later_owners)
            self._granted.add(metadata.name)

    def require_granted(self, cluster: Cluster, bank_name: str) -> None:
        """Call it when the BackupBank is ready. The operator may have opened that before the grant was stored."""
        bank = cluster.get(BACKUP_BANK, bank_name)
        visibility = grants.read_visibility(bank)
        if bank is None or visibility is None:
            return
        if cluster.namespace in self._later_owners:
            grants.wait_until_granted(cluster, bank, self._kept.get(cluster.namespace, ()))
            return
        if not visibility.needs_grant:
            return
        if cluster.namespace in self._granted:
            grants.wait_until_granted(cluster, bank, self._kept.get(cluster.namespace, ()))
        elif visibility.hides_backups:
            raise _not_granted_error(cluster.namespace)


def _later_owners(bank: StoredBank, site: str, successions: Sequence[Succession]) -> frozenset[str]:
    """Return the UIDs of the Namespaces that got the name elsewhere, while the last one at `site` already had it."""
    elsewhere = [each for each in successions if each.site != site]
    of_site = [each for each in history_in_bank(bank, None) if each.site == site and each.owner] if elsewhere else []
    if not of_site:
        return frozenset()
    last_owner = newest_first(of_site)[0].owner
    since = min(each.at for each in of_site if each.owner == last_owner)
    return frozenset(each.namespace_uid for each in elsewhere if since < each.since)


def _has_backups_of(bank: StoredBank, site: str) -> bool:
    return any(list_backup_keys(bank.store, BackupFilter(site)))


def _other_owner_error(name: str, site: str, visibility: Visibility) -> InvalidSpec:
    return InvalidSpec(
        f"its backups of {site} are hidden, because it was created again at"
        f" {format_names([each.site for each in visibility.successions])} since. If both belong to the same team, run"
        f" `cinderbank grant -n {name}`, and repeat this command. If the namespace is still empty here, you can instead"
        f" delete it, so that this command creates it for the owner at {site}. Otherwise add --exclude-namespace {name}",
        reason=NOT_GRANTED,
    )


def _not_granted_error(name: str) -> InvalidSpec:
    return InvalidSpec(
        f"it was created again, and may belong to another team than the earlier backups of its name. If it does not, run"
        f" `cinderbank grant -n {name}`, and repeat this command. Otherwise add --exclude-namespace {name}",
        reason=NOT_GRANTED,
    )


def _only_hidden_error(name: str) -> InvalidSpec:
    return InvalidSpec(
        f"it was created again at its site, and all its backups are those of the earlier namespace. If both belong to"
        f" the same team, create the namespace, run `cinderbank grant -n {name}`, and repeat this command. Otherwise add"
        f" --exclude-namespace {name}",
        reason=NOT_GRANTED,
    )
